"""`python -m tests.support.faults.few_runs agent ...` runs a server that has room for a single unfinished run."""

import sys

from dkronpy.cli.main import main
from dkronpy.core.planner.admission import control

if __name__ == "__main__":
    control.MAX_RUNS_IN_FLIGHT = 1
    sys.exit(main())
