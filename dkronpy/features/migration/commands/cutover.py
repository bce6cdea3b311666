"""Implements `dkron cut-over`, which moves jobs here from their old scheduler, and its reverse, `dkron give-back`.

The API calls a job's migration a move, and a cutover or rollback a switch. A job's `side` says who runs it: `here` is
this cluster, and `there` is the old scheduler."""

import time
from argparse import Namespace
from collections.abc import Callable, Mapping, Sequence
from itertools import takewhile
from typing import TYPE_CHECKING, Final, NamedTuple

from dkronpy.client import Refused, Unavailable, Unreachable
from dkronpy.console.context import CommandContext, ExitCode, UsageError
from dkronpy.console.output import Column, Listing
from dkronpy.console.parser import CommandParser, add_flag, add_time, parse_count
from dkronpy.console.terminal import format_time

if TYPE_CHECKING:
    from dkronpy.client import Move

_POLL_INTERVAL_SECONDS: Final = 0.25
_HELP_DETAILS: Final = """\
The cluster completes the switch even if this command or the leader dies. Each
scheduled run happens in only one scheduler if the clocks agree within two
seconds, but may start late during the switch. Dependent jobs move with their
parents. Exits with 1 if a job has not moved within --timeout."""


class _CutoverDirection(NamedTuple):
    """A cutover or a rollback. Jobs show `pending_side` until they reach `side`. `verb` is what the user must do to
    them in the old scheduler with --by-hand."""

    command: str
    side: str
    pending_side: str
    verb: str
    aliases: tuple[str, ...] = ()


_CUT_OVER: Final = _CutoverDirection("cut-over", "here", "taking", "stop", ("cutover",))
_ROLL_BACK: Final = _CutoverDirection("give-back", "there", "giving_back", "start")


def add_commands(commands: CommandParser) -> None:
    for direction, summary, example in (
        (
            _CUT_OVER,
            "disable jobs in their old scheduler, and run them here",
            "dkron cut-over $(dkron compare --green)",
        ),
        (_ROLL_BACK, "roll jobs back to their old scheduler, and keep them as shadows", "dkron give-back backup"),
    ):
        command = commands.add_command(direction.command, run_cutover, summary, aliases=direction.aliases)
        command.details = _HELP_DETAILS
        command.examples = [example]
        command.set_defaults(direction=direction)
        command.add_argument("names", metavar="JOB", nargs="+")
        step = command.add_mutually_exclusive_group()
        add_flag(step, "--by-hand", f"hold scheduled runs while you {direction.verb} the jobs there")
        add_flag(step, "--done", "complete a switch that you began with --by-hand")
        add_flag(step, "--cancel", "cancel a switch; the old scheduler must be in its original state")
        add_time(command, "--at", "with --done: when you changed the old scheduler (default: now)")
        timeout_help = "how long to wait (default: %(default)s)"
        command.add_argument("--timeout", type=parse_count, default=120, metavar="SECONDS", help=timeout_help)


def run_cutover(context: CommandContext, arguments: Namespace) -> ExitCode:
    direction: _CutoverDirection = arguments.direction
    if arguments.at and not arguments.done:
        raise UsageError("--at only works with --done")
    jobs = {job["name"]: job for job in context.client.jobs()}
    names = [name if name in jobs else context.client.job(name)["name"] for name in dict.fromkeys(arguments.names)]
    dependent = {name for name in names if jobs[name]["parent_job"] or jobs[name]["depends_on"]}
    if arguments.by_hand and direction is _CUT_OVER:
        context.client.refresh_comparisons()  # the server refuses what its newest poll has found
    if direction is _ROLL_BACK and not (arguments.done or arguments.cancel):
        _warn_of_edits(context, [name for name in names if jobs[name].get("shadow") is False])
    send = _choose_request(context, arguments)
    moves: dict[str, Move] = {}
    # Parents go first. Dependent jobs follow their parents, so they have no cutover of their own to finish or cancel.
    for name in sorted(names, key=lambda name: name in dependent):
        if name in dependent and (arguments.done or arguments.cancel):
            continue
        try:
            moves[name] = send(name)
        except Refused as error:
            if error.status not in (400, 409):
                raise
            context.warn(str(error))
    refused = len(moves) < len(names) - (len(dependent) if arguments.done or arguments.cancel else 0)
    begun = [name for name, move in moves.items() if move["side"] == direction.pending_side]
    if not (arguments.by_hand or arguments.cancel):
        _wait(context, direction, moves, dependent, arguments.timeout)
    shown = [moves[name] for name in names if name in moves]
    if shown:
        context.output.print_rows(shown, _LISTING, "")
    _print_next_steps(context, direction, shown)
    for name in (move["job_name"] for move in shown if move["side"] == direction.side):
        if jobs[name].get("disabled") and not arguments.cancel:
            context.warn(f"warning: {name} is disabled here, so no side runs it until you enable it")
    reached = arguments.by_hand or arguments.cancel or all(move["side"] == direction.side for move in shown)
    # A shadow is on the old scheduler's side even if its counterpart could not be resumed.
    # An ephemeral job deletes itself as soon as it has succeeded here.
    called_off = any(moves[name]["failure"] if name in moves else not jobs[name]["ephemeral"] for name in begun)
    return ExitCode.OK if reached and not (refused or called_off) else ExitCode.FAILED


def _choose_request(context: CommandContext, arguments: Namespace) -> Callable[[str], Move]:
    """Return the client call that the options ask for. It takes the name of a job."""
    client = context.client
    if arguments.done:
        return lambda name: client.finish_switch(name, at=arguments.at)
    if arguments.cancel:
        return client.cancel_switch
    start = client.take_over if arguments.direction is _CUT_OVER else client.give_back
    return lambda name: start(name, by_hand=arguments.by_hand)


def _warn_of_edits(context: CommandContext, names: Sequence[str]) -> None:
    """Warn of the edits since the jobs' cutovers, which their old schedulers don't have."""
    for name in names:
        edits = takewhile(lambda edit: "shadow" not in edit["changes"], context.client.changes(name))
        if fields := sorted({field for edit in edits for field in edit["changes"]} - {"disabled"}):
            edited = f"{name} was edited here ({', '.join(fields)}), but the old scheduler runs its own definition"
            context.warn(f"warning: {edited}: make the same change there")


def _wait(
    context: CommandContext, direction: _CutoverDirection, moves: dict[str, Move], dependent: set[str], timeout: float
) -> None:
    """Poll the server and update `moves` until the cutovers end or time out. Tolerates an unreachable server."""
    deadline = time.monotonic() + timeout
    printed: set[str] = set()
    while _is_in_progress(direction, moves, dependent) and time.monotonic() < deadline:
        time.sleep(_POLL_INTERVAL_SECONDS)
        try:
            current = {move["job_name"]: move for move in context.client.moves() if move["job_name"] in moves}
            for name in sorted(moves.keys() - current.keys()):
                context.warn(f"{name} has been deleted, or no longer has an old scheduler")
            moves.clear()
            moves.update(current)
            reasons = {move["waiting"] for move in moves.values() if move["waiting"]}
        except (Unreachable, Unavailable) as error:
            reasons = {str(error)}
        for reason in sorted(reasons - printed):
            context.warn(f"waiting: {reason}")
        printed |= reasons


def _is_in_progress(direction: _CutoverDirection, moves: Mapping[str, Move], dependent: set[str]) -> bool:
    if any(move["side"] == direction.pending_side and not move["by_hand"] for move in moves.values()):
        return True
    # If only dependent jobs are left, they are about to follow their parents.
    behind = {name for name, move in moves.items() if move["side"] != direction.side}
    return bool(behind) and behind <= dependent


def _print_next_steps(context: CommandContext, direction: _CutoverDirection, moves: Sequence[Move]) -> None:
    pending = [move for move in moves if move["side"] == direction.pending_side]
    if names := " ".join(move["job_name"] for move in pending if move["by_hand"]):
        context.warn(f"their fires wait now. {direction.verb.title()} the jobs there between two fires, and then run:")
        context.note(f"  dkron {direction.command} --done {names}")
    if any(not move["by_hand"] for move in pending):
        context.warn(f"the cluster goes on with the switch: dkron {direction.command} with these jobs waits for it")


def _describe_progress(move: Move) -> str:
    if move["failure"]:
        return f"called off: {move['failure']}"
    if move["side"] in (_CUT_OVER.pending_side, _ROLL_BACK.pending_side):
        return "waits for you" if move["by_hand"] else move["waiting"]
    return f"runs its fires after {format_time(move['cut'])}" if move["cut"] else ""


_LISTING: Final = Listing(
    Column("JOB", "job_name", keep_whole=True),
    Column("FROM", "scheduler", drop_rank=1),
    Column("SIDE", lambda move: move["side"].replace("_", " ")),
    Column("REMARK", _describe_progress, keep_whole=True),
    keys="job_name scheduler side cut waiting failure",
)
