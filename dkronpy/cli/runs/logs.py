"""Implements `dkron job logs`, and prints or follows the output of runs for other commands.

A run, which is identified by its `group` number, has one execution for each node and attempt."""

import time
import zlib
from argparse import ArgumentTypeError, Namespace
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Final

from dkronpy.cli.runs.chain_parts import has_ended, list_own_steps
from dkronpy.cli.runs.progress import ProgressPrinter
from dkronpy.client import NotFound, Unavailable, Unreachable
from dkronpy.client.transport import Waiting
from dkronpy.console.chain_names import fetch_step_names
from dkronpy.console.context import CommandContext, CommandError, ExitCode
from dkronpy.console.parser import CommandParser
from dkronpy.core.model.runs.cut_output import format_gap

if TYPE_CHECKING:
    from dkronpy.client import Client, Execution, RunResult


ACTIVE_STATES: Final = ("queued", "dispatched", "running")
"""The states of executions that have not ended."""
ENDED_STATES: Final = ("success", "failed", "timed_out", "killed", "lost")
"""States of executions that have run and ended."""
_UNSTARTED_STATES: Final = ("queued", "skipped", "missed")
_OUTPUT_POLL_SECONDS: Final = 0.5
_MAX_POLL_SECONDS: Final = 2.0
_PREFIX_COLOURS: Final = ("cyan", "green", "yellow", "blue", "magenta", "bright_red", "bright_green", "bright_blue")


def follow_output(context: CommandContext, job: str, execution: str) -> None:
    """Print an execution's output as it appears, until the execution ends."""
    context.output.print_run_output(_follow_pieces(context, job, execution))


def _follow_pieces(context: CommandContext, job: str, execution: str) -> Iterator[bytes]:
    waiting = Waiting()
    offset = 0
    while True:
        try:
            for piece in context.client.follow(job, execution, offset):
                waiting.answered()
                yield _mark_gap(context, offset, piece.offset) + piece.data.encode()
                offset = piece.end
            return
        except (Unreachable, Unavailable) as error:
            time.sleep(waiting.failed(error))


def _mark_gap(context: CommandContext, requested_offset: int, received_offset: int) -> bytes:
    """Return the line that stands for bytes missing between two parts. A missing beginning only gets a note."""
    if 0 < requested_offset < received_offset:
        return format_gap(received_offset - requested_offset)
    if received_offset > requested_offset:
        context.note(f"dkron: bytes {requested_offset} to {received_offset} of the output are no longer kept")
    return b""


def print_output(context: CommandContext, job: str, execution: str) -> None:
    """Print the output that an execution has written so far."""
    context.output.print_run_output(_read_pieces(context, job, execution))


def _read_pieces(context: CommandContext, job: str, execution: str) -> Iterator[bytes]:
    end = 0
    for chunk in context.client.output(job, execution):
        yield _mark_gap(context, end, chunk.offset) + chunk.data
        end = chunk.offset + len(chunk.data)


def fetch_newest_execution(client: Client, job: str) -> Execution | None:
    """Return the newest execution of a job that has started; None if there is none."""
    query = {"status": ",".join((*ACTIVE_STATES, *ENDED_STATES)), "output_size_limit": "0"}
    executions = client.executions(job, query)
    # Attempt 0 is a record of a run that has not started. A queue of them can fill several pages.
    return next((execution for execution in executions if execution["attempt"]), None)


def announce_execution(context: CommandContext, execution: Execution) -> None:
    """Print which execution the following output belongs to."""
    context.note(f"dkron: {execution['job_name']} {execution['id']} on {execution['node_name']}")


def print_run(context: CommandContext, job: str, group: int) -> None:
    """Print what a run has written so far, on all its nodes and in all its attempts."""
    executions = _fetch_sorted_run(context.client, job, group)["executions"]
    if _has_several_nodes(executions):
        printer = InterleavedPrinter(context)
        printer.show(filter_started(executions))
        printer.show([])  # prints last lines that lack a line break
        return
    for execution in filter_started(executions):
        announce_execution(context, execution)
        print_output(context, job, execution["id"])


def follow_run(context: CommandContext, job: str, group: int) -> Iterator[RunResult]:
    """Print the output of a run as it is written, on all its nodes and in all its attempts, until all have ended.

    Yields the state of the run after each poll, with its executions sorted by attempt."""
    shown = set[str]()
    while True:
        new: list[Execution] = []
        for run in poll(lambda: _fetch_sorted_run(context.client, job, group)):
            yield run
            if _has_several_nodes(run["executions"]):
                yield from follow_lines(context, job, group)
                return
            new = [execution for execution in filter_started(run["executions"]) if execution["id"] not in shown]
            if new or run["state"] == "ended":
                break
        if not new:
            return
        announce_execution(context, new[0])
        try:
            follow_output(context, job, new[0]["id"])
        except NotFound:
            if not _may_change_node(new[0]):
                raise
        shown.add(new[0]["id"])


def follow_lines(context: CommandContext, job: str, group: int, label: str = "") -> Iterator[RunResult]:
    """Like `follow_run`, with the node before each line. With a `label`, the job's name is not shown."""
    printer = InterleavedPrinter(context, with_job=not label)
    progress = ProgressPrinter(context, label or job)

    def fetch() -> RunResult:
        run = _fetch_sorted_run(context.client, job, group)
        printer.show(filter_started(run["executions"]))
        progress.show(run["executions"])
        return run

    for run in poll(fetch, _OUTPUT_POLL_SECONDS):
        yield run
        if run["state"] == "ended":
            return


def follow_all(context: CommandContext) -> None:
    """Print the output of all running executions, with job and node before each line, until interrupted."""
    printer = InterleavedPrinter(context)
    for _ in poll(lambda: printer.show(context.client.busy()), _OUTPUT_POLL_SECONDS):
        pass


def poll[T](fetch: Callable[[], T], max_seconds: float = _MAX_POLL_SECONDS) -> Iterator[T]:
    """Call `fetch` endlessly at intervals that grow to `max_seconds`, and yield its results, across server restarts."""
    waiting = Waiting()
    while True:
        try:
            result = fetch()
        except (Unreachable, Unavailable) as error:
            time.sleep(waiting.failed(error))
            continue
        pause = min(waiting.answered(), max_seconds)
        yield result
        time.sleep(pause)


def _fetch_sorted_run(client: Client, job: str, group: int) -> RunResult:
    """Fetch a run, and sort its executions by attempt and node."""
    run = client.run_result(job, group, output=False)
    run["executions"].sort(key=lambda execution: (execution["attempt"], execution["node_name"]))
    return run


def filter_started(run: Iterable[Execution]) -> list[Execution]:
    return [execution for execution in run if execution["attempt"] and execution["state"] not in _UNSTARTED_STATES]


def _may_change_node(execution: Execution) -> bool:
    """Return whether the node may still decline the execution. It is then reassigned, and gets another id."""
    return execution["state"] == "dispatched"


def _has_several_nodes(run: Iterable[Execution]) -> bool:
    return sum(execution["attempt"] == 1 for execution in run) > 1


class _OutputCursor:
    """How much of an execution's output has been read. `rest` is the start of a line that has not ended yet."""

    def __init__(self, execution: Execution) -> None:
        self.execution = execution
        self.offset = 0
        self.rest = b""


class InterleavedPrinter:
    """Prints the lines of several executions as they are written, with job and node before each."""

    def __init__(self, context: CommandContext, *, with_job: bool = True) -> None:
        self._context = context
        self._with_job = with_job
        self._cursors: dict[tuple[str, str], _OutputCursor] = {}
        self._ended: set[tuple[str, str]] = set()

    def show(self, executions: Iterable[Execution]) -> None:
        """Print the output that is new since the last call. An execution that is no longer passed counts as ended."""
        current = {(execution["job_name"], execution["id"]): execution for execution in executions}
        for key, execution in current.items():
            if key not in self._ended:
                self._cursors.setdefault(key, _OutputCursor(execution))
        self._ended &= current.keys()
        for key, cursor in list(self._cursors.items()):
            self._read(cursor)
            if key not in current or current[key]["state"] not in ACTIVE_STATES:
                self._write(cursor, b"\n" if cursor.rest else b"")
                del self._cursors[key]
                self._ended.add(key)
        self._context.output.flush()

    def _read(self, cursor: _OutputCursor) -> None:
        """Print what has been written since the last request."""
        try:
            for chunk in self._context.client.output(
                cursor.execution["job_name"], cursor.execution["id"], cursor.offset
            ):
                gap = _mark_gap(self._context, cursor.offset, chunk.offset)
                cursor.offset = chunk.offset + len(chunk.data)
                self._write(cursor, gap + chunk.data)
        except NotFound:
            if cursor.offset or not _may_change_node(cursor.execution):
                self._context.note(f"dkron: {cursor.execution['job_name']} {cursor.execution['id']} was deleted")

    def _write(self, cursor: _OutputCursor, data: bytes) -> None:
        *lines, cursor.rest = (cursor.rest + data).split(b"\n")
        node = cursor.execution["node_name"]
        source = f"{cursor.execution['job_name']} {node}" if self._with_job else node
        colour = _PREFIX_COLOURS[zlib.crc32(source.encode()) % len(_PREFIX_COLOURS)]
        for line in lines:
            prefix = self._context.output.apply_style(f"{source} | ", colour)
            self._context.output.print_line(prefix + line.decode(errors="replace"))


# ---- `dkron job logs`: print the output of a job's runs.


def add_commands_to(group: CommandParser) -> None:
    logs = group.add_command("logs", show_logs, "print the output of a job's newest run, or of another one")
    logs.details = (
        "Prints the output of all attempts, and of all steps of a chain. If the run has several nodes, each line "
        "begins with its node."
    )
    logs.examples = ["dkron job logs backup", "dkron job logs backup --follow"]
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
        type=_parse_run_id,
        help="the GROUP of a run, or the ID of one execution, as `dkron execution list` shows them",
    )


def _parse_run_id(text: str) -> str:
    """Check a group or an execution's id."""
    if not text.partition("-")[0].isdecimal():
        raise ArgumentTypeError(f"{text!r} is neither a run's group nor an execution's id: see dkron execution list")
    return text


def show_logs(context: CommandContext, arguments: Namespace) -> None:
    job = arguments.name
    run = arguments.group
    if fetch_step_names(context.client, job):
        print_chain_output(context, job, run or "", follow=arguments.follow)
        return
    if run and "-" in run:
        (follow_output if arguments.follow else print_output)(context, job, run)
        return
    group = int(run) if run else _fetch_newest_group(context, job, wait=arguments.follow)
    if arguments.follow:
        for _ in follow_run(context, job, group):
            pass
    else:
        print_run(context, job, group)


def print_chain_output(context: CommandContext, job: str, run: str, *, follow: bool) -> None:
    """Print the output of all steps. `run` is the id of a run or of its execution, or empty for the newest."""
    group = run.partition("-")[0] or _fetch_newest_group(context, job, wait=follow)
    printers = defaultdict[str, InterleavedPrinter](lambda: InterleavedPrinter(context))
    for chain in poll(lambda: context.client.chain(job, group)):
        for step in (each for each in list_own_steps(chain, job) if each["chain"]):
            executions = filter_started(execution for run in step["runs"] for execution in run["executions"])
            printers[step["job_name"]].show(executions)
        if has_ended(chain, job) or not follow:
            break
    for printer in printers.values():
        printer.show([])  # prints last lines that lack a line break


def _fetch_newest_group(context: CommandContext, job: str, *, wait: bool) -> int:
    """Return the group of the job's newest run. With `wait`, wait for a first run instead of failing."""
    execution = fetch_newest_execution(context.client, job)
    if not execution and wait:
        context.note(f"dkron: {job} has not run yet; waiting for its first run")
        execution = next(filter(None, poll(lambda: fetch_newest_execution(context.client, job))))
    if not execution:
        raise CommandError(f"{job} has not run yet", ExitCode.NOT_FOUND, (f"Run it now: dkron job run {job} --follow",))
    return execution["group"]
