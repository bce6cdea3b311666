"""`python -m tests.support.faults.few_runs agent ...` runs a server that a single unfinished run swamps."""

import sys

from dkronpy.cli.main import main
from dkronpy.core.planner.admission import load

if __name__ == "__main__":
    load.MAX_RUNS_IN_FLIGHT = load.HEADROOM_FACTOR = 1
    sys.exit(main())
