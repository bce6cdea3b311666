"""Implements `dkron compare`, which shows during a migration whether jobs are due when their old scheduler runs them.

In the API and the output, `here` is this cluster and `there` is the old scheduler, whose copy of a job is its
counterpart. A job is `green` once both sides have agreed for long enough. `move` is the state of its cutover."""

from __future__ import annotations

from argparse import Namespace
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from dkronpy.cli.base.context import CommandError, Context, Exit, as_usage_error
from dkronpy.cli.base.output import Column, Field, Format, Listing, plain
from dkronpy.cli.base.parser import Subcommands, add_command, add_repeatable
from dkronpy.cli.base.terminal import show_time, wrapped
from dkronpy.core.values.units import parse_duration, show_span
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.client import Comparison, ComparisonDetails

_MAX_SHOWN_DIFFERENCES: Final = 10
_MAX_LISTED_JOBS: Final = 5
_HELP_DETAILS: Final = """\
Without a job, it lists all shadows and all jobs that have a counterpart, the
worst first. The exit code is 0 only if all are green. See docs/migration.md."""
_STATUS_STYLES: Final = {"green": "green", "differs": "red", "unwatched": "yellow", "no counterpart": "yellow"}
_COUNT_LABELS: Final = {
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
        more=_HELP_DETAILS,
        examples=["dkron compare --agreed-for 1d", "dkron take $(dkron compare --green)", "dkron compare --log syslog"],
    )
    command.add_argument("names", metavar="JOB", nargs="*", help="show these jobs with their differences")
    command.add_argument(
        "--agreed-for", default="", metavar="DURATION", help="how long a green job must have agreed (default: 7d)"
    )
    action = command.add_mutually_exclusive_group()
    action.add_argument("--green", action="store_true", help="only print the names of the green jobs")
    action.add_argument("--forget", action="store_true", help="end the comparison of these jobs")
    add_repeatable(
        command, "--log", "FILE", "first read a copy of the old scheduler's records; - is standard input", default=[]
    )
    command.add_argument("--node", default="", help="with --log: the node that the records' machine stands for")
    command.add_argument("--timezone", default="", metavar="ZONE", help="with --log: the zone of its times")


def compare(context: Context, arguments: Namespace) -> Exit:
    _validate_options(arguments)
    client, names, agreed_for = context.client, list(dict.fromkeys(arguments.names)), arguments.agreed_for
    if arguments.forget:
        _forget_counterparts(context, names)
        return Exit.OK
    if arguments.log:
        from dkronpy.cli.migration.compare_logs import send_logs

        send_logs(context, arguments.log, names, node=arguments.node, timezone=arguments.timezone)
    if stale_reason := client.refresh_comparisons():
        context.warn(f"this may not be current: {stale_reason}")
    details = [client.comparison(name, agreed_for=agreed_for) for name in names]
    shown: Sequence[Comparison] = details or client.comparisons(agreed_for=agreed_for)
    green = [row["job"] for row in shown if row["status"] == "green"]
    if arguments.green:
        context.output.done(green, "\n".join(green))
    elif details and context.output.form is Format.PRETTY:
        for number, row in enumerate(details):
            context.output.write("\n" if number else "")
            context.output.fields(row, _describe_comparison(row))
    else:
        _print_table(context, shown)
    if ran_twice := [row["job"] for row in shown if (row["difference"] or {}).get("kind") == "twice"]:
        listed = join_names(ran_twice, _MAX_LISTED_JOBS)
        context.note(f"dkron: RAN TWICE: {listed}: the old scheduler runs what was taken from it")
    return Exit.OK if green and len(green) == len(shown) else Exit.FAILED


def _validate_options(arguments: Namespace) -> None:
    if (arguments.node or arguments.timezone) and not arguments.log:
        raise CommandError("--node and --timezone belong to --log", Exit.USAGE)
    if arguments.forget and (arguments.log or not arguments.names):
        raise CommandError("--forget takes the names of jobs, and no --log", Exit.USAGE)
    with as_usage_error("--agreed-for: "):
        parse_duration(arguments.agreed_for or "0s")


def _forget_counterparts(context: Context, names: Sequence[str]) -> None:
    comparisons = [context.client.comparison(name) for name in names]
    for name in names:
        context.client.forget_counterpart(name)
    lines = [
        f"{row['job']} is no longer compared{', and stays a shadow' if row['side'] == 'there' else ''}."
        for row in comparisons
    ]
    context.output.done(names, "\n".join(lines))


# ---- The table of all jobs. Below it, the jobs that differ are grouped by cause.


def _print_table(context: Context, comparisons: Sequence[Comparison]) -> None:
    output = context.output
    rows: Sequence[Mapping[str, Any]] = comparisons
    if output.form is Format.TABULAR:
        rows = [{**row, **row["counts"], "cause": (row["difference"] or {}).get("cause")} for row in comparisons]
    output.rows(rows, _LISTING, "No jobs are compared. Import them with --shadow first.")
    if output.form is not Format.PRETTY or not comparisons:
        return
    causes: dict[str, list[str]] = {}
    for row in comparisons:
        if row["status"] not in ("green", "waiting") and not row["follows"]:
            causes.setdefault(row["summary"], []).append(row["job"])
    for summary, names in causes.items():
        output.line()
        output.line(join_names(names, _MAX_LISTED_JOBS), "bold")
        for line in wrapped(plain(summary), max(output.terminal.size[0] - 2, 20)):
            output.line(f"  {line}")
    output.line()
    output.line(", ".join(f"{status}: {count}" for status, count in Counter(map(_format_status, comparisons)).items()))


def _format_status(comparison: Comparison) -> str:
    return comparison["status"].replace("_", " ")


def _explain_status(comparison: Comparison) -> str:
    # A dependent job has no schedule to compare, so it takes the status of its parents.
    if comparison["follows"]:
        return f"follows {join_names(comparison['follows'], _MAX_LISTED_JOBS)}"
    if (cutover := comparison["move"]) is not None and (cutover["waiting"] or cutover["failure"]):
        return "the switch waits" if cutover["waiting"] else "the switch was called off"
    if (difference := comparison["difference"]) is None:
        return "no fire yet" if comparison["status"] == "waiting" and not comparison["counts"]["both"] else ""
    kind, offset = difference["kind"], difference["offset_seconds"]
    what = f"{kind} by {show_span(abs(offset))}" if offset and kind in ("earlier", "later") else kind.replace("_", " ")
    return f"{_COUNT_LABELS[kind] if kind in ('twice', 'missed') else what}: {difference['cause'].replace('_', ' ')}"


def _sum_counts(comparison: Comparison, *names: str) -> str:
    counts: Mapping[str, Any] = comparison["counts"]
    return str(sum(counts[name] for name in names) or "")


def _format_agreement(comparison: Comparison) -> str:
    return show_span(comparison["agreed_seconds"]) if comparison["agreed_seconds"] >= 1 else ""


_LISTING: Final = Listing(
    (
        Column("JOB", "job", whole=True),
        Column("STATUS", _format_status, style=lambda status: _STATUS_STYLES.get(status, ""), whole=True),
        Column("RUNS", lambda row: row["side"].replace("_", " "), rank=2),
        Column("AGREED", _format_agreement, rank=1, right=True),
        Column("BOTH", lambda row: _sum_counts(row, "both"), rank=2, right=True),
        Column("THERE", lambda row: _sum_counts(row, "only_there"), rank=3, right=True),
        Column("HERE", lambda row: _sum_counts(row, "only_here"), rank=3, right=True),
        Column("SHIFTED", lambda row: _sum_counts(row, "earlier", "later"), rank=3, right=True),
        Column("ONCE", lambda row: _sum_counts(row, "once"), rank=4, right=True),
        Column("TWICE", lambda row: _sum_counts(row, "twice"), rank=1, right=True, style="red"),
        Column("MISSED", lambda row: _sum_counts(row, "missed"), rank=1, right=True, style="red"),
        Column("WHY", _explain_status),
    ),
    ("job", "status", "side", "agreed_seconds", *_COUNT_LABELS, "cause", "summary"),
)

# ---- The details of one job.


def _describe_comparison(details: ComparisonDetails) -> list[Field]:
    cutover, outputs = details["move"], details["outputs"]
    differences = [
        f"{show_time(row['at'])}  {row['node'] + '  ' if row['node'] else ''}{row['message']}"
        for row in details["differences"]
    ]
    if omitted := differences[_MAX_SHOWN_DIFFERENCES:]:
        differences[_MAX_SHOWN_DIFFERENCES:] = [f"and {len(omitted)} more: see --format json"]
    status = _format_status(details)
    return [
        Field("Job", details["job"]),
        Field("Status", f"{status}. {details['summary']}", _STATUS_STYLES.get(status, "")),
        Field("Runs", details["side"].replace("_", " ")),
        Field("Follows", ", ".join(details["follows"])),
        Field("Counterpart", _describe_counterpart(details)),
        Field("Switched", show_time(cutover["cut"]) if cutover and cutover["cut"] else ""),
        Field("Switch waits", cutover["waiting"] if cutover else ""),
        Field("Called off", cutover["failure"] if cutover else "", "red"),
        Field("Compared", _format_period(details) if details["watched_until"] else ""),
        Field("Agreed for", _format_agreement(details)),
        Field("Fires", _format_counts(details["counts"])),
        Field("Machines", "\n".join(map(_describe_machine, details["machines"]))),
        Field("Notes", "\n".join(details["notes"])),
        Field("Differences", "\n".join(differences)),
        Field("Output there", outputs["there"] or "(none)" if outputs else ""),
        Field("Output here", outputs["here"] or "(none)" if outputs else ""),
    ]


def _describe_counterpart(details: ComparisonDetails) -> str:
    if (counterpart := details["counterpart"]) is None:
        return ""
    return "  ".join(counterpart[key] for key in ("scheduler", "place", "schedule", "name") if counterpart[key])


def _format_period(details: ComparisonDetails) -> str:
    return f"{show_time(details['since'])} to {show_time(details['watched_until'])}"


def _format_counts(counts: Mapping[str, Any]) -> str:
    return ", ".join(f"{counts[name]} {words}" for name, words in _COUNT_LABELS.items() if counts[name])


def _describe_machine(machine: Mapping[str, Any]) -> str:
    delay = machine["most_delay_seconds"]
    facts = (
        machine["problem"] or ("doesn't have the job" if machine["absent"] else ""),
        _format_counts(machine["counts"]),
        f"up to {show_span(delay)} later there" if delay and delay > 0 else "",
        machine["timezone"],
        "from a file" if machine["from_file"] else "",
    )
    return f"{machine['node'] or 'all'}: {'; '.join(filter(None, facts)) or 'no fire yet'}"
