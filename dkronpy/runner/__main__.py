"""`python -m dkronpy.runner --spool DIR`: start a runner in the background.

Exits with 0 once the runner serves. Standard output then has the name of its slot, followed by the slots of earlier
runners that still have executions. Exits with 1 if the runner can't start, with the reason on standard error.

A runner may outlive the files it was started from. So it imports everything at the start, including modules that the
standard library would import on demand.
"""

from __future__ import annotations

import argparse
import asyncio
import encodings.idna  # noqa: F401
import faulthandler
import logging
import os
import sys
from pathlib import Path
from typing import Final, TextIO

from dkronpy.runner.deaths import describe_exception, describe_exit, record_cause, runner_died
from dkronpy.runner.protocol import RunnerError
from dkronpy.runner.runner import Runner
from dkronpy.runner.shell import inherited, prove_start
from dkronpy.runner.spool import Spool
from dkronpy.runner.system import rights
from dkronpy.runner.takeover import keep_spare, one_at_a_time, take_over
from dkronpy.util.loops import Separated

log = logging.getLogger(__name__)

_SERVES: Final = "serves"
_LONGEST_LOG: Final = 1 << 20  # bytes; a longer log is emptied at the start


class _RunnerLoop(Separated, asyncio.SelectorEventLoop):
    """The runner's event loop."""


def main() -> int:
    """Fork. The child becomes the runner, and the parent waits until it serves."""
    parser = argparse.ArgumentParser(prog="python -m dkronpy.runner", description="Run the jobs of a node.")
    parser.add_argument("--spool", type=Path, required=True, metavar="DIR", help="the spool directory")
    path: Path = parser.parse_args().spool.absolute()
    receiver, sender = os.pipe()
    child = os.fork()
    if not child:
        os.close(receiver)
        os.setsid()
        return _run(path, open(sender, "w", encoding="utf-8"))
    os.close(sender)
    with open(receiver, encoding="utf-8") as file:
        answer = file.read()
    if answer.startswith(_SERVES):
        sys.stdout.write(answer.removeprefix(_SERVES))
        return 0
    if not answer:
        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        answer = f"{runner_died(describe_exit(code))} while starting\n"
    sys.stderr.write(answer)
    return 1


def _run(path: Path, parent: TextIO) -> int:
    """Serve the spool, and report to `parent` that the runner has started or why it can't. Returns the exit status."""
    try:
        os.chdir("/")
        rights.withhold()
        with asyncio.Runner(loop_factory=_RunnerLoop) as loop:
            return loop.run(_serve(path, parent))
    except Exception as error:
        log.critical("the runner failed", exc_info=error)
        if parent.closed:
            record_cause(path, describe_exception(error))
        else:
            parent.write(f"{_why_not_started(path, error)}\n")
            parent.close()
        return 1


def _why_not_started(path: Path, error: Exception) -> str:
    match error:
        case RunnerError():
            return str(error)
        case OSError() | ValueError():
            return f"the runner can't serve {path}: {error}"
        case _:
            return f"{runner_died(describe_exception(error))} while starting"


async def _serve(path: Path, parent: TextIO) -> int:
    _write_log_to(path)
    environment = inherited(os.environ)
    prove_start(environment)
    with one_at_a_time(path):
        spool = Spool(path)
        takeover = await take_over(path)
        runner = Runner(spool, takeover, environment)
        await runner.listen()
        keep_spare(path)
    parent.write("\n".join([_SERVES, *(slot.name for slot in (takeover.slot, *takeover.earlier))]))
    parent.close()
    await runner.serve()
    return 1 if runner.failed else 0


def _write_log_to(spool: Path) -> None:
    """Send standard output, standard error and the log to a file in the spool. Make standard input empty."""
    spool.mkdir(mode=0o700, parents=True, exist_ok=True)
    log_file = os.open(spool / "runner.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    if os.fstat(log_file).st_size > _LONGEST_LOG:
        os.ftruncate(log_file, 0)
    nothing = os.open(os.devnull, os.O_RDONLY)
    for source, target in ((nothing, 0), (log_file, 1), (log_file, 2)):
        os.dup2(source, target, inheritable=False)
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    faulthandler.enable()  # a crash in C code leaves a traceback, too


if __name__ == "__main__":
    sys.exit(main())
