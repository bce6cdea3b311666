"""`dkron silence …`, `silence` and `unsilence` of jobs, nodes and channels, and `dkron job ack` and `unack`."""

from __future__ import annotations

import re
from argparse import ArgumentTypeError, BooleanOptionalAction
from datetime import datetime, time, timedelta
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any, Final, Literal, TypeAlias

from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.base.output import Column, Field, Listing, plain
from dkronpy.cli.base.parser import add_command, add_group, when
from dkronpy.cli.base.terminal import show_blackout, show_relative, show_time

if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Callable, Iterable, Sequence

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import Silence

# ---- Silences in words.

_Kind: TypeAlias = Literal["job", "node", "channel"]


def _conditions(silence: Silence) -> dict[_Kind, list[str]]:
    """Return the names and patterns that a silence has, by their kind. The first kind is what it is about."""
    named: dict[_Kind, list[str]] = {"job": silence["jobs"], "node": silence["nodes"], "channel": silence["channels"]}
    return {kind: names for kind, names in named.items() if names}


def _what(silence: Silence) -> str:
    """Return what is silenced, such as `jobs db-* on node n2 for channel ops`."""
    words: list[str] = []
    for kind, names in _conditions(silence).items():
        several = len(names) > 1 or "*" in names[0]
        words += [("on" if kind == "node" else "for") if words else "", kind + "s" * several, ", ".join(names)]
    return " ".join(filter(None, words))


def _how_long(silence: Silence, now: datetime) -> str:
    """Return when a silence applies, such as `until 2026-11-21 15:00:00 (in 2h) or until it works again`."""

    def moment(text: str) -> str:
        return f"{show_time(text)} ({show_relative(text, now)})"

    ends = [moment(silence["until"])] if silence["until"] else []
    ends += ["it works again"] if silence["until_success"] else []
    end = " or ".join(f"until {one}" for one in ends)
    if not silence["windows"]:
        return end
    parts = [f"at {' and '.join(map(show_blackout, silence['windows']))}"]
    if silence["active_until"]:
        parts.append(f"now until {moment(silence['active_until'])}")
    elif silence["next_window_at"]:
        parts.append(f"next at {moment(silence['next_window_at'])}")
    return ", ".join([*parts, f"repeated {end}"] if end else parts)


def silence_fields(silences: Sequence[Silence], now: datetime) -> list[Field]:
    """Return what is silenced and what is taken: until when, by whom and why."""

    def line(silence: Silence) -> str:
        why = f": {silence['reason']}" if silence["reason"] else ""
        return plain(f"{_what(silence)} {_how_long(silence, now)}, by {silence['created_by']}{why}")

    return [
        Field("Taken", "\n".join(line(one) for one in silences if one["taken"]), "yellow"),
        Field("Silenced", "\n".join(line(one) for one in silences if one["active"] and not one["taken"]), "yellow"),
        Field("Maintenance", "\n".join(line(one) for one in silences if not one["active"])),
    ]


# ---- The commands and their options.

_HELD_BACK: Final[dict[_Kind, str]] = {
    "job": "hold back the messages about jobs",
    "node": "hold back the messages about nodes, and about runs that fail only there",
    "channel": "hold back all messages to channels",
}
_EXAMPLES: Final[dict[_Kind, tuple[str, ...]]] = {
    "job": (
        "backup --for 2h --reason 'replacing the disk'",
        "'db-*' report --until 07:00",
        "'db-*' --schedule '0 2 * * SUN' --for 2h --reason patching",
    ),
    "node": ("n2 --for 1h --reason 'new kernel'", "'web-*' --schedule '0 4 * * *' --for 20m"),
    "channel": ("ops --for 30m",),
}
_MORE: Final = """\
Runs and checks go on. When the silence ends, people are told what is still
broken. In a name, * stands for any text; each name gets a silence of its own.

With --schedule, it is a maintenance window: it begins at each fire, lasts for
--for, and repeats until --until or `dkron silence delete`."""
_OF_JOBS: Final = """

The silence of a job that is broken now also ends when the job works again, and
so does one without --for and --until."""


def add_commands(commands: Subcommands) -> None:
    group = add_group(commands, "silence", "show and end silences; job, node and channel silence begin them")
    listing = add_command(group, "list", list_silences, "list silences, maintenance windows and taken failures")
    listing.add_argument("--job", metavar="JOB", default="", help="only those that name this job, also by a pattern")
    delete = add_command(group, "delete", delete_silences, "end silences, maintenance windows and taken failures")
    delete.add_argument("ids", metavar="ID", nargs="+")


def add_commands_to(group: Subcommands) -> None:
    """Add the commands of `dkron job`."""
    add_silencing(group, "job")
    take = add_command(
        group,
        "ack",
        acknowledge,
        "take a job's failure: say that you work on it",
        more="Reminders and escalations stop, and others see who has it. If the job is still broken when the time is "
        "over, everybody is told again.",
        examples=["dkron job ack backup", "dkron job ack backup --for 1d --reason 'waiting for a new disk'"],
    )
    take.add_argument("--for", dest="duration", metavar="DURATION", help="for how long (default: 4h)")
    take.add_argument("--reason", metavar="TEXT", help="what your colleagues should know")
    give_back = add_command(group, "unack", unacknowledge, "give a taken failure back to everybody")
    for command in (take, give_back):
        command.add_argument("name", metavar="JOB")


def add_silencing(group: Subcommands, kind: _Kind) -> None:
    """Add `silence` and `unsilence` to the commands of jobs, nodes or channels."""
    begin = add_command(
        group,
        "silence",
        create_silences,
        _HELD_BACK[kind],
        more=_MORE + _OF_JOBS * (kind == "job"),
        examples=[f"dkron {kind} silence {example}" for example in _EXAMPLES[kind]],
    )
    begin.set_defaults(node=None, channel=None, until_success=None)
    begin.add_argument("--for", dest="duration", metavar="DURATION", help="for how long, such as 2h")
    begin.add_argument("--until", type=_end, metavar="TIME", help="when it ends: 07:00, 2026-11-21T07:30 or RFC 3339")
    begin.add_argument("--reason", metavar="TEXT", help="why, for your colleagues")
    begin.add_argument("--schedule", metavar="SCHEDULE", help="when each window begins, such as '0 2 * * SUN'")
    begin.add_argument("--timezone", metavar="ZONE", help="of the schedule (default: servers')")
    if kind == "job":
        begin.add_argument("--until-success", action=BooleanOptionalAction, help="whether a success ends it")
        begin.add_argument("--node", action="append", metavar="NODE", help="only failures on this node; repeatable")
    if kind != "channel":
        begin.add_argument("--channel", action="append", metavar="CHANNEL", help="only to this channel; repeatable")
    end = add_command(
        group,
        "unsilence",
        end_silences,
        f"end the silences of {kind}s",
        more="Write the names and patterns as you did to silence them. Maintenance windows stay: `dkron silence "
        "delete` ends those.",
    )
    for command in (begin, end):
        command.set_defaults(kind=kind)
        command.add_argument("names", metavar=kind.upper(), nargs="+")


def _end(text: str) -> str:
    """Parse a time argument. A time of day is the next such time."""
    if match := re.fullmatch(r"([01]?\d|2[0-3]):([0-5]\d)", text):
        now = datetime.now().astimezone()
        of_day = time(int(match[1]), int(match[2]))
        return when(datetime.combine(now.date() + timedelta(days=of_day <= now.time()), of_day).isoformat())
    if text[:1] != "+" and text[4:5] != "-":
        raise ArgumentTypeError(f"{text!r} is not a time: write 07:00 or 2026-11-21T07:30, or a duration in --for")
    return when(text)


# ---- What they do.


def create_silences(context: Context, arguments: Namespace) -> Exit:
    body = _request(arguments)
    made = (context.client.create_silence(body | {f"{arguments.kind}s": [name]}) for name in arguments.names)
    return _report(context, made, lambda silence: f"Silenced {_what(silence)} {_how_long(silence, context.now)}.")


def _request(arguments: Namespace) -> dict[str, Any]:
    """Return what the options say about each silence. Raises CommandError."""
    if arguments.schedule and not arguments.duration:
        raise CommandError("--schedule needs --for, which says how long each window lasts", Exit.USAGE)
    if arguments.timezone and not arguments.schedule:
        raise CommandError("--timezone is that of --schedule: add a schedule, or leave it out", Exit.USAGE)
    if arguments.duration and arguments.until and not arguments.schedule:
        raise CommandError("--for and --until both say when it ends: give one of them", Exit.USAGE)
    single = arguments.kind == "job" and not any("*" in name for name in arguments.names)
    if arguments.until_success and not single:
        raise CommandError("--until-success is not for patterns: write the names of the jobs", Exit.USAGE)
    if not (arguments.duration or arguments.until or (single and arguments.until_success is not False)):
        raise CommandError("say when the silence ends, such as --for 2h or --until 07:00", Exit.USAGE)
    window = _given(schedule=arguments.schedule, duration=arguments.duration, timezone=arguments.timezone)
    return _given(
        **{"windows": [window]} if arguments.schedule else {"for": arguments.duration},
        until=arguments.until,
        until_success=arguments.until_success,
        nodes=arguments.node,
        channels=arguments.channel,
        reason=arguments.reason,
    )


def _given(**fields: Any) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None}


def end_silences(context: Context, arguments: Namespace) -> Exit:
    kind: _Kind = arguments.kind
    client = context.client
    names = [client.job(name)["name"] if kind == "job" and "*" not in name else name for name in arguments.names]
    about = [silence for silence in client.silences() if next(iter(_conditions(silence)), "") == kind]
    own = [
        silence
        for silence in about
        if {*_conditions(silence)[kind]} <= {*names} and not (silence["windows"] or silence["taken"])
    ]
    others = [
        f"{_what(silence)} stays {'taken' if silence['taken'] else 'silenced'} {_how_long(silence, context.now)}. "
        f"To end that: dkron silence delete {silence['id']}"
        for silence in about
        if silence not in own and any(_overlap(name, other) for name in names for other in _conditions(silence)[kind])
    ]
    if not own:
        raise CommandError(f"there is no silence to end for {kind} {', '.join(names)}", Exit.NOT_FOUND, (*others,))
    _report(context, (client.delete_silence(silence["id"]) for silence in own), _ended)
    for other in others:
        context.note(plain(f"dkron: {other}"))
    return Exit.OK


def _overlap(one: str, other: str) -> bool:
    """Whether one of two names or patterns covers the other."""
    return fnmatchcase(one, other) or fnmatchcase(other, one)


def delete_silences(context: Context, arguments: Namespace) -> Exit:
    return _report(context, map(context.client.delete_silence, arguments.ids), _ended)


def _ended(silence: Silence) -> str:
    if silence["taken"]:
        return f"Gave the failure of {_what(silence)} back to everybody."
    if silence["windows"]:
        return f"Deleted the maintenance window of {_what(silence)}."
    return f"Ended the silence of {_what(silence)}."


def _report(context: Context, silences: Iterable[Silence], sentence: Callable[[Silence], str]) -> Exit:
    """Print a sentence for each silence, also if an error ends the iteration."""
    done: list[Silence] = []
    try:
        done.extend(silences)
    finally:
        context.output.done(done, "\n".join(map(sentence, done)))
    return Exit.OK


def acknowledge(context: Context, arguments: Namespace) -> Exit:
    silence = context.client.acknowledge(arguments.name, _given(**{"for": arguments.duration}, reason=arguments.reason))
    said = f"You have taken the failure of {_what(silence)} {_how_long(silence, context.now)}."
    context.output.done(silence, f"{said} Reminders and escalations stop.")
    return Exit.OK


def unacknowledge(context: Context, arguments: Namespace) -> Exit:
    silence = context.client.unacknowledge(arguments.name)
    context.output.done(silence, _ended(silence))
    return Exit.OK


def list_silences(context: Context, arguments: Namespace) -> Exit:
    listing = Listing(
        (
            Column("ID", lambda silence: silence["id"], whole=True),
            Column("WHAT", _what),
            Column("STATE", lambda one: "taken" if one["taken"] else "silenced" if one["active"] else "scheduled"),
            Column("ENDS", lambda silence: _ends(silence, context.now)),
            Column("WINDOWS", lambda silence: ", ".join(map(show_blackout, silence["windows"])), rank=3),
            Column("NEXT", lambda one: show_relative(at, context.now) if (at := one["next_window_at"]) else "", rank=4),
            Column("BY", lambda silence: silence["created_by"], rank=1),
            Column("REASON", lambda silence: silence["reason"], rank=2, least=12),
        ),
        (
            *("id", "jobs", "nodes", "channels", "taken", "active", "active_until", "until", "until_success"),
            *("windows", "next_window_at", "created_at", "created_by", "reason"),
        ),
    )
    empty = "Nothing is silenced. To silence a job: dkron job silence JOB --for 2h"
    context.output.rows(context.client.silences(arguments.job), listing, empty)
    return Exit.OK


def _ends(silence: Silence, now: datetime) -> str:
    """Return in short when a silence ends, or its current window."""
    end = silence["active_until"] or silence["until"]
    ends = (show_relative(end, now) if end else "", "at a success" if silence["until_success"] else "")
    return " or ".join(filter(None, ends)) or "-"
