"""`dkron take`, `dkron give-back`: switch jobs from their old scheduler to this cluster, and back."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Final, NamedTuple

from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.base.output import Column, Listing, plain
from dkronpy.cli.base.parser import add_command, count, when
from dkronpy.cli.base.terminal import show_time
from dkronpy.client import Refused, Unavailable, Unreachable

if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Callable, Mapping, Sequence

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import Move

_POLL: Final = 0.25
"""Seconds between two looks at the switches."""
_MORE: Final = """\
The leader carries out the switch, also if this command or the leader itself
dies. Each fire runs on one side; one that is due meanwhile may start late.
Dependent jobs move with their parents. See docs/migration.md."""


class _Way(NamedTuple):
    """A command, the side that jobs end on, the side that they show meanwhile, and what a person does there."""

    command: str
    side: str
    meanwhile: str
    verb: str


_TAKE: Final = _Way("take", "here", "taking", "stop")
_GIVE_BACK: Final = _Way("give-back", "there", "giving_back", "start")


def add_commands(commands: Subcommands) -> None:
    for way, summary, example in (
        (_TAKE, "stop shadows at their old scheduler, and run them here", "dkron take $(dkron compare --green)"),
        (_GIVE_BACK, "return jobs to their old scheduler, and keep them as shadows", "dkron give-back backup"),
    ):
        command = add_command(commands, way.command, switch, summary, more=_MORE, examples=[example])
        command.set_defaults(way=way)
        command.add_argument("names", metavar="JOB", nargs="+")
        step = command.add_mutually_exclusive_group()
        step.add_argument(
            "--by-hand", action="store_true", help=f"only let the fires wait, while you {way.verb} the jobs there"
        )
        step.add_argument("--done", action="store_true", help="end a switch by hand: you have done your part")
        step.add_argument("--cancel", action="store_true", help="call a switch off: the old scheduler is as it was")
        command.add_argument("--at", type=when, metavar="TIME", help="with --done: when you did it (default: now)")
        command.add_argument(
            "--timeout", type=count, default=120, metavar="SECONDS", help="how long to wait (default: %(default)s)"
        )


def switch(context: Context, arguments: Namespace) -> Exit:
    way: _Way = arguments.way
    if arguments.at and not arguments.done:
        raise CommandError("--at belongs to --done", Exit.USAGE)
    jobs = {job["name"]: job for job in context.client.jobs()}
    names = [name if name in jobs else context.client.job(name)["name"] for name in dict.fromkeys(arguments.names)]
    dependent = {name for name in names if jobs[name]["parent_job"] or jobs[name]["depends_on"]}
    send = _request(context, arguments)
    moves: dict[str, Move] = {}
    for name in sorted(names, key=dependent.__contains__):
        if name in dependent and (arguments.done or arguments.cancel):
            continue
        try:
            moves[name] = send(name)
        except Refused as error:
            if error.status not in (400, 409):
                raise
            context.note(f"dkron: {plain(str(error))}")
    refused = len(moves) < len(names) - (len(dependent) if arguments.done or arguments.cancel else 0)
    if not (arguments.by_hand or arguments.cancel):
        _wait(context, way, moves, dependent, arguments.timeout)
    shown = [moves[name] for name in names if name in moves]
    if shown:
        context.output.rows(shown, _LISTING, "")
    _advise(context, way, shown)
    reached = arguments.by_hand or arguments.cancel or all(move["side"] == way.side for move in shown)
    return Exit.OK if reached and not refused else Exit.FAILED


def _request(context: Context, arguments: Namespace) -> Callable[[str], Move]:
    """Return what to ask of the server for each job."""
    client = context.client
    if arguments.done:
        return lambda name: client.finish_switch(name, at=arguments.at)
    if arguments.cancel:
        return client.cancel_switch
    ask = client.take_over if arguments.way is _TAKE else client.give_back
    return lambda name: ask(name, by_hand=arguments.by_hand)


def _wait(context: Context, way: _Way, moves: dict[str, Move], dependent: set[str], timeout: float) -> None:
    """Update the moves until their switches have ended, or the time is up. The server may be away meanwhile."""
    deadline = time.monotonic() + timeout
    said: set[str] = set()
    while _unfinished(way, moves, dependent) and time.monotonic() < deadline:
        time.sleep(_POLL)
        try:
            moves.update((move["job_name"], move) for move in context.client.moves() if move["job_name"] in moves)
            reasons = {move["waiting"] for move in moves.values() if move["waiting"]}
        except (Unreachable, Unavailable) as error:
            reasons = {str(error)}
        for reason in sorted(reasons - said):
            context.note(f"dkron: waiting: {plain(reason)}")
        said |= reasons


def _unfinished(way: _Way, moves: Mapping[str, Move], dependent: set[str]) -> bool:
    if any(move["side"] == way.meanwhile and not move["by_hand"] for move in moves.values()):
        return True
    behind = {name for name, move in moves.items() if move["side"] != way.side}
    return bool(behind) and behind <= dependent


def _advise(context: Context, way: _Way, moves: Sequence[Move]) -> None:
    """Say what is left to do."""
    pending = [move for move in moves if move["side"] == way.meanwhile]
    if names := " ".join(move["job_name"] for move in pending if move["by_hand"]):
        context.note(f"dkron: their fires wait now. {way.verb.title()} the jobs there between two fires, and then run:")
        context.note(f"  dkron {way.command} --done {names}")
    if any(not move["by_hand"] for move in pending):
        context.note(f"dkron: the cluster goes on with the switch: dkron {way.command} with these jobs waits for it")


def _remark(move: Move) -> str:
    if move["failure"]:
        return f"called off: {move['failure']}"
    if move["side"] in (_TAKE.meanwhile, _GIVE_BACK.meanwhile):
        return "waits for you" if move["by_hand"] else move["waiting"]
    return f"runs its fires after {show_time(move['cut'])}" if move["cut"] else ""


_LISTING: Final = Listing(
    (
        Column("JOB", lambda move: move["job_name"], whole=True),
        Column("FROM", lambda move: move["scheduler"], rank=1),
        Column("SIDE", lambda move: move["side"].replace("_", " ")),
        Column("REMARK", _remark, whole=True),
    ),
    ("job_name", "scheduler", "side", "cut", "waiting", "failure"),
)
