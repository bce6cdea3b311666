"""`dkron compare`: how jobs compare with their old schedulers."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final

from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.base.output import Column, Field, Format, Listing, plain
from dkronpy.cli.base.parser import add_command
from dkronpy.cli.base.terminal import show_time, wrapped
from dkronpy.core.values.units import parse_duration, show_span

if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Mapping, Sequence
    from typing import Any

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import Comparison, ComparisonDetails

_SHOWN: Final = 10
"""How many differences of a job pretty output shows."""
_NAMED: Final = 5
_MORE: Final = """\
Without a job, it lists all shadows and all jobs that have a counterpart, the
worst first. The exit code is 0 only if all are green. See docs/migration.md."""
_STYLES: Final = {"green": "green", "differs": "red", "unwatched": "yellow", "no counterpart": "yellow"}
_COUNTS: Final = {
    "both": "on both sides",
    "only_there": "only there",
    "only_here": "only here",
    "earlier": "earlier there",
    "later": "later there",
    "once": "ran once after a switch",
    "twice": "RAN TWICE",
    "missed": "RAN NOWHERE",
    "results": "results compared",
    "exit_code": "with another exit code",
    "output": "with another output",
}


def add_commands(commands: Subcommands) -> None:
    command = add_command(
        commands,
        "compare",
        compare,
        "compare jobs with what their old scheduler did",
        more=_MORE,
        examples=["dkron compare --agreed-for 1d", "dkron take $(dkron compare --green)", "dkron compare --log syslog"],
    )
    command.add_argument("names", metavar="JOB", nargs="*", help="show these jobs with their differences")
    command.add_argument(
        "--agreed-for", default="", metavar="DURATION", help="how long a green job must have agreed (default: 7d)"
    )
    action = command.add_mutually_exclusive_group()
    action.add_argument("--green", action="store_true", help="only print the names of the green jobs")
    action.add_argument("--forget", action="store_true", help="end the comparison of these jobs")
    command.add_argument(
        "--log",
        action="append",
        default=[],
        metavar="FILE",
        help="first read a copy of the old scheduler's records; - is standard input; repeatable",
    )
    command.add_argument("--node", default="", help="with --log: the node that the records' machine stands for")
    command.add_argument("--timezone", default="", metavar="ZONE", help="with --log: the zone of its times")


def compare(context: Context, arguments: Namespace) -> Exit:
    _check(arguments)
    client, names, agreed_for = context.client, list(dict.fromkeys(arguments.names)), arguments.agreed_for
    if arguments.forget:
        return _forget(context, names)
    if arguments.log:
        from dkronpy.cli.migration.compare_logs import send_logs

        send_logs(context, arguments.log, names, node=arguments.node, timezone=arguments.timezone)
    if lacking := client.refresh_comparisons():
        context.note(f"dkron: this may not be current: {plain(lacking)}")
    details = [client.comparison(name, agreed_for=agreed_for) for name in names]
    shown: Sequence[Comparison] = details or client.comparisons(agreed_for=agreed_for)
    green = [each["job"] for each in shown if each["status"] == "green"]
    if arguments.green:
        context.output.done(green, "\n".join(green))
    elif details and context.output.form is Format.PRETTY:
        for number, each in enumerate(details):
            context.output.write("\n" if number else "")
            context.output.fields(each, _fields(each))
    else:
        _list(context, shown)
    if twice := [each["job"] for each in shown if (each["difference"] or {}).get("kind") == "twice"]:
        context.note(f"dkron: RAN TWICE: {_some(twice)}: the old scheduler runs what was taken from it")
    return Exit.OK if green and len(green) == len(shown) else Exit.FAILED


def _check(arguments: Namespace) -> None:
    if (arguments.node or arguments.timezone) and not arguments.log:
        raise CommandError("--node and --timezone belong to --log", Exit.USAGE)
    if arguments.forget and (arguments.log or not arguments.names):
        raise CommandError("--forget takes the names of jobs, and no --log", Exit.USAGE)
    try:
        parse_duration(arguments.agreed_for or "0s")
    except ValueError as error:
        raise CommandError(f"--agreed-for: {error}", Exit.USAGE) from error


def _forget(context: Context, names: Sequence[str]) -> Exit:
    comparisons = [context.client.comparison(name) for name in names]
    for name in names:
        context.client.forget_counterpart(name)
    lines = [
        f"{each['job']} is no longer compared{', and stays a shadow' if each['side'] == 'there' else ''}."
        for each in comparisons
    ]
    context.output.done(names, "\n".join(lines))
    return Exit.OK


# ---- Many jobs: a table, and below it each cause once.


def _list(context: Context, comparisons: Sequence[Comparison]) -> None:
    output = context.output
    rows: Sequence[Mapping[str, Any]] = comparisons
    if output.form is Format.TABULAR:
        rows = [{**each, **each["counts"], "cause": (each["difference"] or {}).get("cause")} for each in comparisons]
    output.rows(rows, _LISTING, "No jobs are compared. Import them with --shadow first.")
    if output.form is not Format.PRETTY or not comparisons:
        return
    causes: dict[str, list[str]] = {}
    for each in comparisons:
        if each["status"] not in ("green", "waiting") and not each["follows"]:
            causes.setdefault(each["summary"], []).append(each["job"])
    for summary, names in causes.items():
        output.line()
        output.line(_some(names), "bold")
        for line in wrapped(plain(summary), max(output.terminal.size[0] - 2, 20)):
            output.line(f"  {line}")
    output.line()
    output.line(", ".join(f"{status}: {count}" for status, count in Counter(map(_status, comparisons)).items()))


def _status(comparison: Comparison) -> str:
    return comparison["status"].replace("_", " ")


def _why(comparison: Comparison) -> str:
    if comparison["follows"]:
        return f"follows {_some(comparison['follows'])}"
    if (move := comparison["move"]) is not None and (move["waiting"] or move["failure"]):
        return "the switch waits" if move["waiting"] else "the switch was called off"
    if (difference := comparison["difference"]) is None:
        return "no fire yet" if comparison["status"] == "waiting" and not comparison["counts"]["both"] else ""
    kind, offset = difference["kind"], difference["offset_seconds"]
    what = f"{kind} by {show_span(abs(offset))}" if offset and kind in ("earlier", "later") else kind.replace("_", " ")
    return f"{_COUNTS[kind] if kind in ('twice', 'missed') else what}: {difference['cause'].replace('_', ' ')}"


def _count(comparison: Comparison, *names: str) -> str:
    counts: Mapping[str, Any] = comparison["counts"]
    return str(sum(counts[name] for name in names) or "")


def _agreed(comparison: Comparison) -> str:
    return show_span(comparison["agreed_seconds"]) if comparison["agreed_seconds"] >= 1 else ""


def _some(names: Sequence[str]) -> str:
    return ", ".join(names[:_NAMED]) + (f" and {len(names) - _NAMED} more" if len(names) > _NAMED else "")


_LISTING: Final = Listing(
    (
        Column("JOB", lambda each: each["job"], whole=True),
        Column("STATUS", _status, style=lambda status: _STYLES.get(status, ""), whole=True),
        Column("RUNS", lambda each: each["side"].replace("_", " "), rank=2),
        Column("AGREED", _agreed, rank=1, right=True),
        Column("BOTH", lambda each: _count(each, "both"), rank=2, right=True),
        Column("THERE", lambda each: _count(each, "only_there"), rank=3, right=True),
        Column("HERE", lambda each: _count(each, "only_here"), rank=3, right=True),
        Column("SHIFTED", lambda each: _count(each, "earlier", "later"), rank=3, right=True),
        Column("ONCE", lambda each: _count(each, "once"), rank=4, right=True),
        Column("TWICE", lambda each: _count(each, "twice"), rank=1, right=True, style="red"),
        Column("MISSED", lambda each: _count(each, "missed"), rank=1, right=True, style="red"),
        Column("WHY", _why),
    ),
    ("job", "status", "side", "agreed_seconds", *_COUNTS, "cause", "summary"),
)

# ---- One job.


def _fields(details: ComparisonDetails) -> list[Field]:
    move, outputs = details["move"], details["outputs"]
    differences = [
        f"{show_time(each['at'])}  {each['node'] + '  ' if each['node'] else ''}{each['message']}"
        for each in details["differences"]
    ]
    if len(differences) > _SHOWN:
        differences[_SHOWN:] = [f"and {len(differences) - _SHOWN} more: see --format json"]
    return [
        Field("Job", details["job"]),
        Field("Status", f"{_status(details)}. {details['summary']}", _STYLES.get(_status(details), "")),
        Field("Runs", details["side"].replace("_", " ")),
        Field("Follows", ", ".join(details["follows"])),
        Field("Counterpart", _counterpart(details)),
        Field("Switched", show_time(move["cut"]) if move and move["cut"] else ""),
        Field("Switch waits", move["waiting"] if move else ""),
        Field("Called off", move["failure"] if move else "", "red"),
        Field("Compared", _period(details) if details["watched_until"] else ""),
        Field("Agreed for", _agreed(details)),
        Field("Fires", _counts(details["counts"])),
        Field("Machines", "\n".join(map(_machine, details["machines"]))),
        Field("Notes", "\n".join(details["notes"])),
        Field("Differences", "\n".join(differences)),
        Field("Output there", outputs["there"] or "(none)" if outputs else ""),
        Field("Output here", outputs["here"] or "(none)" if outputs else ""),
    ]


def _counterpart(details: ComparisonDetails) -> str:
    if (there := details["counterpart"]) is None:
        return ""
    return "  ".join(part for part in (there["scheduler"], there["place"], there["schedule"], there["name"]) if part)


def _period(details: ComparisonDetails) -> str:
    return f"{show_time(details['since'])} to {show_time(details['watched_until'])}"


def _counts(counts: Mapping[str, Any]) -> str:
    return ", ".join(f"{counts[name]} {words}" for name, words in _COUNTS.items() if counts[name])


def _machine(machine: Mapping[str, Any]) -> str:
    delay = machine["most_delay_seconds"]
    facts = (
        machine["problem"] or ("doesn't have the job" if machine["absent"] else ""),
        _counts(machine["counts"]),
        f"up to {show_span(delay)} later there" if delay and delay > 0 else "",
        machine["timezone"],
        "from a file" if machine["from_file"] else "",
    )
    return f"{machine['node'] or 'all'}: {'; '.join(filter(None, facts)) or 'no fire yet'}"
