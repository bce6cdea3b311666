"""Runs the benchmarks behind docs/reference/performance.md, one after another.

    python -m bench [NAME ...]

Each program explains its method and its other options with `python -m bench.NAME_bench --help`. They need the servers
that `tests/setup-system.sh` installs, and an idle machine."""

import argparse
import os
import subprocess
import sys

from bench.agent import ROOT

ARGUMENTS = {
    "callbacks": "",
    "fires": "--seconds 10 --sweep",
    "api": "--seconds 5",
    "writes": "",
    "chains": "",
    "files": "",
    "start": "",
    "idle": "",
    "slow_input": "--seconds 2",
    "storms": "dependents --seconds 20",
    "cluster": "--servers 3 --agents 0 --jobs 3000 --stores own --http --saturate",
    "failover": "--kills 10",
    "store": "--seconds 1",
    "history": "--seconds 2",
    "reading": "",
    "rollout": "",
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", metavar="NAME", nargs="*", choices=ARGUMENTS, help="default: all")
    os.environ["PATH"] = f"{ROOT / '.cache/system/bin'}:{os.environ['PATH']}:/usr/sbin:/sbin"
    failed = []
    for name in parser.parse_args().names or ARGUMENTS:
        words = ["-m", f"bench.{name}_bench", *ARGUMENTS[name].split()]
        print("\n$ python", *words, flush=True)
        if subprocess.run([sys.executable, *words], cwd=ROOT, check=False).returncode:
            failed.append(name)
    if failed:
        print("\nfailed:", *failed)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
