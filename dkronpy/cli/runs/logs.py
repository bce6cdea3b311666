"""Printing the output of runs."""

from __future__ import annotations

import time
import zlib
from argparse import ArgumentTypeError
from typing import TYPE_CHECKING, Final, TypeVar

from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.base.parser import add_command
from dkronpy.client import NotFound, Unavailable, Unreachable
from dkronpy.client.transport import Waiting

if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Callable, Iterable, Iterator

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import Client, Execution, RunResult

# ---- Print the output of executions and runs, also as it is written, across restarts of the server.

_T = TypeVar("_T")
OPEN: Final = ("queued", "dispatched", "running")
"""The states of executions that have not ended."""
_INTERVAL: Final = 0.5
"""The most seconds between two requests for the lines of several executions."""
_SLOWEST: Final = 2.0
"""The most seconds between two requests for something else."""
_COLOURS: Final = ("cyan", "green", "yellow", "blue", "magenta", "bright_red", "bright_green", "bright_blue")


def follow(context: Context, job: str, execution: str) -> None:
    """Print an execution's output as it appears, until the execution ends."""
    waiting, offset = Waiting(), 0
    while True:
        try:
            for piece in context.client.follow(job, execution, offset):
                waiting.answered()
                note_gap(context, offset, piece.offset)
                context.output.write(piece.data)
                context.output.flush()
                offset = piece.end
            return
        except (Unreachable, Unavailable) as error:
            time.sleep(waiting.failed(error))


def note_gap(context: Context, asked: int, got: int) -> None:
    """Report output that is no longer kept."""
    if got > asked:
        context.note(f"dkron: bytes {asked} to {got} of the output are no longer kept")


def print_output(context: Context, job: str, execution: str) -> None:
    """Print the output that an execution has written so far, byte for byte."""
    end = 0
    for chunk in context.client.output(job, execution):
        note_gap(context, end, chunk.offset)
        context.output.write_bytes(chunk.data)
        end = chunk.offset + len(chunk.data)


def newest(client: Client, job: str) -> Execution | None:
    """Return the newest execution of a job that has started; None if there is none."""
    executions = client.executions(job, {"output_size_limit": "0"}, limit=100)
    return next((execution for execution in executions if execution["attempt"]), None)


def await_first(context: Context, job: str) -> Execution:
    """Return the newest execution of a job. Waits for its first one."""
    return next(execution for execution in looks(lambda: newest(context.client, job)) if execution)


def note_execution(context: Context, execution: Execution) -> None:
    """Say whose output follows."""
    context.note(f"dkron: {execution['job_name']} {execution['id']} on {execution['node_name']}")


def print_run(context: Context, job: str, group: int) -> None:
    """Print what a run has written so far, on all its nodes and in all its attempts."""
    executions = _sorted_run(context.client, job, group)["executions"]
    if _on_several_nodes(executions):
        lines = _Lines(context)
        lines.show(_started(executions))
        lines.show([])
        return
    for execution in _started(executions):
        note_execution(context, execution)
        print_output(context, job, execution["id"])


def follow_run(context: Context, job: str, group: int) -> Iterator[RunResult]:
    """Print the output of a run as it is written, on all its nodes and in all its attempts, until all have ended.

    Yields the run, the first attempts first, each time it has asked for it."""
    shown = set[str]()
    while True:
        new: list[Execution] = []
        for run in looks(lambda: _sorted_run(context.client, job, group)):
            yield run
            if _on_several_nodes(run["executions"]):
                yield from _follow_lines(context, job, group)
                return
            new = [execution for execution in _started(run["executions"]) if execution["id"] not in shown]
            if new or run["state"] == "ended":
                break
        if not new:
            return
        note_execution(context, new[0])
        try:
            follow(context, job, new[0]["id"])
        except NotFound:
            if not _may_change_node(new[0]):
                raise
        shown.add(new[0]["id"])


def _follow_lines(context: Context, job: str, group: int) -> Iterator[RunResult]:
    lines = _Lines(context)

    def look() -> RunResult:
        run = _sorted_run(context.client, job, group)
        lines.show(_started(run["executions"]))
        return run

    for run in looks(look, _INTERVAL):
        yield run
        if run["state"] == "ended":
            return


def follow_all(context: Context) -> None:
    """Print the output of all running executions, with job and node before each line, until interrupted."""
    lines = _Lines(context)
    for _ in looks(lambda: lines.show(context.client.busy()), _INTERVAL):
        pass


def looks(look: Callable[[], _T], longest: float = _SLOWEST) -> Iterator[_T]:
    """Yield what `look` returns, again and again: at first often, later every `longest` seconds. Waits for a server
    that restarts."""
    waiting = Waiting()
    while True:
        try:
            seen = look()
        except (Unreachable, Unavailable) as error:
            time.sleep(waiting.failed(error))
            continue
        pause = min(waiting.answered(), longest)
        yield seen
        time.sleep(pause)


def _sorted_run(client: Client, job: str, group: int) -> RunResult:
    """Return a run with its first attempts first."""
    run = client.run_result(job, group, output=False)
    run["executions"].sort(key=lambda execution: (execution["attempt"], execution["node_name"]))
    return run


def _started(run: Iterable[Execution]) -> list[Execution]:
    return [execution for execution in run if execution["attempt"] and execution["state"] != "queued"]


def _may_change_node(execution: Execution) -> bool:
    """Whether its node may still decline it. The run then goes on elsewhere, under another id."""
    return execution["state"] == "dispatched"


def _on_several_nodes(run: Iterable[Execution]) -> bool:
    return sum(execution["attempt"] == 1 for execution in run) > 1


class _Watched:
    """An execution whose lines are shown: the position in its output, and the start of an unfinished line."""

    def __init__(self, execution: Execution) -> None:
        self.execution = execution
        self.offset = 0
        self.rest = b""


class _Lines:
    """Prints the lines of several executions as they are written, with job and node before each."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._watched: dict[tuple[str, str], _Watched] = {}
        self._ended: set[tuple[str, str]] = set()

    def show(self, executions: Iterable[Execution]) -> None:
        """Print what these executions have written since the last call. Those that are no longer among them have
        ended."""
        found = {(execution["job_name"], execution["id"]): execution for execution in executions}
        for key, execution in found.items():
            if key not in self._ended:
                self._watched.setdefault(key, _Watched(execution))
        self._ended &= found.keys()
        for key, watch in list(self._watched.items()):
            self._read(watch)
            if key not in found or found[key]["state"] not in OPEN:
                self._write(watch, watch.rest and b"\n")
                del self._watched[key]
                self._ended.add(key)
        self._context.output.flush()

    def _read(self, watch: _Watched) -> None:
        """Print what has been written since the last request."""
        try:
            for chunk in self._context.client.output(watch.execution["job_name"], watch.execution["id"], watch.offset):
                note_gap(self._context, watch.offset, chunk.offset)
                watch.offset = chunk.offset + len(chunk.data)
                self._write(watch, chunk.data)
        except NotFound:
            if watch.offset or not _may_change_node(watch.execution):
                self._context.note(f"dkron: {watch.execution['job_name']} {watch.execution['id']} was deleted")

    def _write(self, watch: _Watched, data: bytes) -> None:
        *lines, watch.rest = (watch.rest + data).split(b"\n")
        source = f"{watch.execution['job_name']} {watch.execution['node_name']}"
        colour = _COLOURS[zlib.crc32(source.encode()) % len(_COLOURS)]
        for line in lines:
            prefix = self._context.output.styled(f"{source} | ", colour)
            self._context.output.line(prefix + line.decode(errors="replace"))


# ---- `dkron job logs`: print the output of a job's runs.


def add_commands_to(group: Subcommands) -> None:
    """Add `dkron job logs`."""
    logs = add_command(
        group,
        "logs",
        show_logs,
        "print the output of a job's newest run, or of another one",
        more="Prints the output of all attempts. If the run has several nodes, each line begins with its node.",
        examples=["dkron job logs backup", "dkron job logs backup --follow"],
    )
    logs.add_argument("name", metavar="JOB")
    logs.add_argument(
        "--follow",
        "-f",
        action="store_true",
        help="continue until the run ends; if the job has not run yet, wait for its first run",
    )
    logs.add_argument(
        "--run",
        dest="group",
        metavar="RUN",
        type=_run,
        help="the GROUP of a run, or the ID of one execution, as `dkron execution list` shows them",
    )


def _run(text: str) -> str:
    """Check a group or an execution's id."""
    if not text.partition("-")[0].isdecimal():
        raise ArgumentTypeError(f"{text!r} is neither a run's group nor an execution's id: see dkron execution list")
    return text


def show_logs(context: Context, arguments: Namespace) -> Exit:
    job, run = arguments.name, arguments.group
    if run and "-" in run:
        (follow if arguments.follow else print_output)(context, job, run)
        return Exit.OK
    group = int(run) if run else _newest(context, job, wait=arguments.follow)
    if arguments.follow:
        for _ in follow_run(context, job, group):
            pass
    else:
        print_run(context, job, group)
    return Exit.OK


def _newest(context: Context, job: str, *, wait: bool) -> int:
    """Return the group of the job's newest run. Can wait for its first one."""
    execution = newest(context.client, job)
    if not execution and wait:
        context.note(f"dkron: {job} has not run yet; waiting for its first run")
        execution = await_first(context, job)
    if not execution:
        raise CommandError(f"{job} has not run yet", Exit.NOT_FOUND, (f"Run it now: dkron job run {job} --follow",))
    return execution["group"]
