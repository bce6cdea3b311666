"""Implements `dkron silence`, the `silence` and `unsilence` subcommands, and `dkron job ack` and `unack`.

A silence holds back notifications about jobs or nodes, or to channels. A silence that recurs is a maintenance window.
Acknowledging a failure also creates a silence, which the API calls `taken`."""

import re
from argparse import ArgumentTypeError, BooleanOptionalAction, Namespace
from collections.abc import Iterator, Sequence
from datetime import datetime, time, timedelta
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any, Final, Literal

from dkronpy.console.chain_names import fetch_steps
from dkronpy.console.context import CommandContext, CommandError, ExitCode, UsageError
from dkronpy.console.output import Column, Detail, Listing, sanitize
from dkronpy.console.parser import CommandParser, add_repeatable, parse_time
from dkronpy.console.terminal import format_blackout, format_moment, format_relative

if TYPE_CHECKING:
    from dkronpy.client import Client, Silence

# ---- Descriptions of silences.

type _TargetKind = Literal["job", "node", "channel"]


def _get_targets(silence: Silence) -> dict[str, list[str]]:
    """Return the silence's names and patterns by kind. The first kind is its main target, and the others narrow it."""
    targets = {"job": silence["jobs"], "node": silence["nodes"], "channel": silence["channels"]}
    return {kind: names for kind, names in targets.items() if names}


def _describe_targets(silence: Silence) -> str:
    """Return what is silenced, such as `jobs db-* on node n2 for channel ops`."""
    words: list[str] = []
    for kind, names in _get_targets(silence).items():
        several = len(names) > 1 or "*" in names[0]
        if words:
            words.append("on" if kind == "node" else "for")
        words += [f"{kind}s" if several else kind, ", ".join(names)]
    return " ".join(filter(None, words))


def _describe_period(silence: Silence, now: datetime) -> str:
    """Return when a silence applies, such as `until 2026-11-21 15:00:00 (in 2h) or until it works again`."""
    ends = [format_moment(silence["until"], now)] if silence["until"] else []
    ends += ["it works again"] if silence["until_success"] else []
    end = " or ".join(f"until {one}" for one in ends)
    if not silence["windows"]:
        return end
    parts = [f"at {' and '.join(map(format_blackout, silence['windows']))}"]
    if silence["active_until"]:
        parts.append(f"now until {format_moment(silence['active_until'], now)}")
    elif silence["next_window_at"]:
        parts.append(f"next at {format_moment(silence['next_window_at'], now)}")
    return ", ".join([*parts, f"repeated {end}"] if end else parts)


def describe_silences(silences: Sequence[Silence], now: datetime) -> list[Detail]:
    """Describe acknowledgements, active silences and upcoming maintenance windows: until when, by whom and why."""

    def line(silence: Silence) -> str:
        why = f": {silence['reason']}" if silence["reason"] else ""
        period = _describe_period(silence, now)
        return sanitize(f"{_describe_targets(silence)} {period}, by {silence['created_by']}{why}")

    return [
        Detail("Acknowledged", "\n".join(line(one) for one in silences if one["taken"]), "yellow"),
        Detail("Silenced", "\n".join(line(one) for one in silences if one["active"] and not one["taken"]), "yellow"),
        Detail("Maintenance", "\n".join(line(one) for one in silences if not one["active"])),
    ]


# ---- The commands and their options.

_SUMMARIES: Final[dict[_TargetKind, str]] = {
    "job": "mute notifications about jobs",
    "node": "mute notifications about nodes, and about runs that fail only there",
    "channel": "mute all notifications to channels",
}
_EXAMPLES: Final[dict[_TargetKind, tuple[str, ...]]] = {
    "job": (
        "backup --for 2h --reason 'replacing the disk'",
        "'db-*' report --until 07:00",
        "'db-*' --schedule '0 2 * * SUN' --for 2h --reason patching",
    ),
    "node": ("n2 --for 1h --reason 'new kernel'", "'web-*' --schedule '0 4 * * *' --for 20m"),
    "channel": ("ops --for 30m",),
}
_HELP_DETAILS: Final = """\
Jobs keep running. When the silence ends, channels are notified of what is still
broken. Each name gets its own silence, and may contain the wildcard `*`.

--schedule creates a recurring maintenance window, and --for sets its length.
The window repeats until the time in --until, or until you delete it."""
_JOB_HELP_DETAILS: Final = """

The job's next success ends the silence if the job is broken now, or if you give
neither --for nor --until."""


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("silence", "list and end silences (to add one: dkron job silence)")
    listing = group.add_command("list", list_silences, "list silences, maintenance windows and acknowledgements")
    listing.add_argument("--job", metavar="JOB", default="", help="only silences that match this job")
    delete = group.add_command("delete", delete_silences, "end silences, maintenance windows and acknowledgements")
    delete.add_argument("ids", metavar="ID", nargs="+")


def add_commands_to(group: CommandParser) -> None:
    """Add the commands of `dkron job`."""
    add_silence_commands(group, "job")
    ack = group.add_command(
        "ack", acknowledge, "acknowledge a job's failure, to show that you are working on it", aliases=["acknowledge"]
    )
    ack.details = (
        "Reminders and escalations stop, and others see your name. If the job is still broken when the "
        "acknowledgement expires, notifications resume."
    )
    ack.examples = ["dkron job ack backup", "dkron job ack backup --for 1d --reason 'waiting for a new disk'"]
    ack.add_argument("--for", dest="duration", metavar="DURATION", help="for how long (default: 4h)")
    ack.add_argument("--reason", metavar="TEXT", help="what your colleagues should know")
    unack = group.add_command(
        "unack", unacknowledge, "withdraw the acknowledgement of a failure", aliases=["unacknowledge"]
    )
    for command in (ack, unack):
        command.add_argument("name", metavar="JOB")


def add_silence_commands(group: CommandParser, kind: _TargetKind) -> None:
    """Add `silence` and `unsilence` to the commands of jobs, nodes or channels."""
    begin = group.add_command("silence", create_silences, _SUMMARIES[kind])
    begin.details = _HELP_DETAILS + (_JOB_HELP_DETAILS if kind == "job" else "")
    begin.examples = [f"dkron {kind} silence {example}" for example in _EXAMPLES[kind]]
    begin.set_defaults(node=None, channel=None, until_success=None)
    begin.add_argument("--for", dest="duration", metavar="DURATION", help="for how long, such as 2h")
    begin.add_argument(
        "--until", type=_parse_end_time, metavar="TIME", help="the end, in local time (07:00) or RFC 3339"
    )
    begin.add_argument("--reason", metavar="TEXT", help="a note for your colleagues")
    begin.add_argument("--schedule", metavar="SCHEDULE", help="when each window begins, such as '0 2 * * SUN'")
    begin.add_argument("--timezone", metavar="ZONE", help="the schedule's time zone (default: the cluster's)")
    if kind == "job":
        begin.add_argument(
            "--until-success", action=BooleanOptionalAction, help="end the silence when the job succeeds"
        )
        add_repeatable(begin, "--node", "NODE", "only failures on this node")
    if kind != "channel":
        add_repeatable(begin, "--channel", "CHANNEL", "only to this channel")
    end = group.add_command("unsilence", end_silences, f"end the silences of {kind}s")
    end.details = (
        "Write the names and patterns as you did to silence them. Maintenance windows and acknowledgements stay: "
        "`dkron silence delete` ends those. Exits with 3 if there is no such silence."
    )
    for command in (begin, end):
        command.set_defaults(kind=kind)
        command.add_argument("names", metavar=kind.upper(), nargs="+")


def _parse_end_time(text: str) -> str:
    """Parse the value of --until. A time of day such as 07:00 means its next occurrence."""
    if match := re.fullmatch(r"([01]?\d|2[0-3]):([0-5]\d)", text):
        now = datetime.now().astimezone()
        of_day = time(int(match[1]), int(match[2]))
        return parse_time(datetime.combine(now.date() + timedelta(days=of_day <= now.time()), of_day).isoformat())
    # Accept only `+2h` or a date. A bare `2h` would be read as two hours ago.
    if text[:1] != "+" and text[4:5] != "-":
        raise ArgumentTypeError(f"{text!r} is not a time: write 07:00 or 2026-11-21T07:30, or a duration in --for")
    return parse_time(text)


# ---- The handlers of the commands.


def create_silences(context: CommandContext, arguments: Namespace) -> None:
    body = _build_request(arguments)
    for node in arguments.names if arguments.kind == "node" else arguments.node or ():
        if not any(fnmatchcase(member["Name"], node) for member in context.client.members()):
            context.warn(f"warning: no node is called {node} now: dkron node list shows the names")
    names = _expand_chains(context.client, arguments.names) if arguments.kind == "job" else arguments.names
    created = (context.client.create_silence(body | {f"{arguments.kind}s": [name]}) for name in names)
    context.output.print_each(
        created, lambda silence: f"Silenced {_describe_targets(silence)} {_describe_period(silence, context.now)}."
    )


def _expand_chains(client: Client, names: Sequence[str]) -> Iterator[str]:
    for name in names:
        yield from [step["name"] for step in fetch_steps(client, "" if "*" in name else name)] or [name]


def _build_request(arguments: Namespace) -> dict[str, Any]:
    """Validate the options, and return the fields that all the new silences share. Raises CommandError."""
    if arguments.schedule and not arguments.duration:
        raise UsageError("--schedule needs --for, which says how long each window lasts")
    if arguments.timezone and not arguments.schedule:
        raise UsageError("--timezone only applies to --schedule: add a schedule, or leave it out")
    if arguments.duration and arguments.until and not arguments.schedule:
        raise UsageError("--for and --until both say when it ends: give one of them")
    has_only_job_names = arguments.kind == "job" and not any("*" in name for name in arguments.names)
    if arguments.until_success and not has_only_job_names:
        raise UsageError("--until-success can't be used with patterns: write the names of the jobs")
    if not (arguments.duration or arguments.until or (has_only_job_names and arguments.until_success is not False)):
        raise UsageError("say when the silence ends, such as --for 2h or --until 07:00")
    window = _drop_none(schedule=arguments.schedule, duration=arguments.duration, timezone=arguments.timezone)
    return _drop_none(
        **{"windows": [window]} if arguments.schedule else {"for": arguments.duration},
        until=arguments.until,
        until_success=arguments.until_success,
        nodes=arguments.node,
        channels=arguments.channel,
        reason=arguments.reason,
    )


def _drop_none(**fields: Any) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None}


def end_silences(context: CommandContext, arguments: Namespace) -> None:
    kind: _TargetKind = arguments.kind
    client = context.client
    # An imported job can be addressed by its former name, so the server resolves the names.
    names = arguments.names
    if kind == "job":
        names = [name if "*" in name else client.job(name)["name"] for name in _expand_chains(client, names)]
    same_kind = [silence for silence in client.silences() if next(iter(_get_targets(silence)), "") == kind]
    to_delete = [
        silence
        for silence in same_kind
        if {*_get_targets(silence)[kind]} <= {*names} and not (silence["windows"] or silence["taken"])
    ]
    remaining = [
        f"{_describe_targets(silence)} stays {'acknowledged' if silence['taken'] else 'silenced'} "
        f"{_describe_period(silence, context.now)}. To end that: dkron silence delete {silence['id']}"
        for silence in same_kind
        if silence not in to_delete
        and any(_is_overlapping(name, other) for name in names for other in _get_targets(silence)[kind])
    ]
    if not to_delete:
        raise CommandError(f"there is no silence to end for {kind} {', '.join(names)}", ExitCode.NOT_FOUND, remaining)
    context.output.print_each((client.delete_silence(silence["id"]) for silence in to_delete), _describe_deletion)
    for other in remaining:
        context.warn(other)


def _is_overlapping(one: str, other: str) -> bool:
    """Return whether either of two names or patterns matches the other."""
    return fnmatchcase(one, other) or fnmatchcase(other, one)


def delete_silences(context: CommandContext, arguments: Namespace) -> None:
    context.output.print_each(map(context.client.delete_silence, arguments.ids), _describe_deletion)


def _describe_deletion(silence: Silence) -> str:
    if silence["taken"]:
        return f"The failure of {_describe_targets(silence)} is no longer acknowledged."
    if silence["windows"]:
        return f"Deleted the maintenance window of {_describe_targets(silence)}."
    return f"Ended the silence of {_describe_targets(silence)}."


def _describe_state(silence: Silence) -> str:
    if silence["taken"]:
        return "acknowledged"
    return "silenced" if silence["active"] else "scheduled"


def acknowledge(context: CommandContext, arguments: Namespace) -> None:
    body = _drop_none(**{"for": arguments.duration}, reason=arguments.reason)
    silence = context.client.acknowledge(arguments.name, body)
    message = f"Acknowledged the failure of {_describe_targets(silence)} {_describe_period(silence, context.now)}."
    context.output.print_result(silence, f"{message} Reminders and escalations stop.")


def unacknowledge(context: CommandContext, arguments: Namespace) -> None:
    silence = context.client.unacknowledge(arguments.name)
    context.output.print_result(silence, _describe_deletion(silence))


def list_silences(context: CommandContext, arguments: Namespace) -> None:
    listing = Listing(
        Column("ID", "id", keep_whole=True),
        Column("WHAT", _describe_targets),
        Column("STATE", _describe_state),
        Column("ENDS", lambda silence: _describe_end(silence, context.now)),
        Column("WINDOWS", lambda silence: ", ".join(map(format_blackout, silence["windows"])), drop_rank=3),
        Column("NEXT", lambda silence: format_relative(silence["next_window_at"], context.now, ""), drop_rank=4),
        Column("BY", "created_by", drop_rank=1),
        Column("REASON", "reason", drop_rank=2, min_width=12),
        keys="id jobs nodes channels taken active active_until until until_success windows next_window_at created_at "
        "created_by reason",
    )
    empty = "Nothing is silenced. To silence a job: dkron job silence JOB --for 2h"
    context.output.print_rows(context.client.silences(arguments.job), listing, empty)


def _describe_end(silence: Silence, now: datetime) -> str:
    """Say briefly when a silence ends. For a maintenance window that is open, say when it closes."""
    end = silence["active_until"] or silence["until"]
    ends = (format_relative(end, now) if end else "", "at a success" if silence["until_success"] else "")
    return " or ".join(filter(None, ends)) or "-"
