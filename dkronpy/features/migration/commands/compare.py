"""Implements `dkron compare`, which shows during a migration whether jobs are due when their old scheduler runs them.

In the API and the output, `here` is this cluster and `there` is the old scheduler, whose copy of a job is its
counterpart. A job is `green` once both sides have agreed for long enough. `move` is the state of its cutover."""

from argparse import Namespace
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from dkronpy.console.context import CommandContext, ExitCode, UsageError, as_usage_error
from dkronpy.console.output import Column, Detail, Listing, OutputFormat, sanitize
from dkronpy.console.parser import CommandParser, add_flag, add_repeatable
from dkronpy.console.terminal import format_time, wrap_text
from dkronpy.core.values.units import format_approximate_duration, parse_duration
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.client import Comparison, ComparisonDetails

_MAX_SHOWN_DIFFERENCES: Final = 10
_MAX_LISTED_JOBS: Final = 5
_HELP_DETAILS: Final = """\
Without JOB, lists all shadow jobs and all jobs that are being migrated, worst
first. A job is green once both schedulers have agreed for long enough. The exit
code is 0 only if all jobs are green.

Pass all --log files of a machine at once, or the oldest first. A file may have
64 MB. If it is gzipped, it may expand to 1 GB."""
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


def add_commands(commands: CommandParser) -> None:
    command = commands.add_command("compare", compare_jobs, "compare jobs with what their old scheduler did")
    command.details = _HELP_DETAILS
    command.examples = [
        "dkron compare --agreed-for 1d",
        "dkron cut-over $(dkron compare --green)",
        "dkron compare --log syslog",
    ]
    command.add_argument("names", metavar="JOB", nargs="*", help="show these jobs with their differences")
    command.add_argument(
        "--agreed-for", default="", metavar="DURATION", help="how long both schedulers must agree (default: 7d)"
    )
    action = command.add_mutually_exclusive_group()
    add_flag(action, "--green", "only print the names of the green jobs")
    add_flag(action, "--forget", "end the comparison of these jobs")
    add_repeatable(
        command, "--log", "FILE", "first read this log of the old scheduler; - is standard input", default=[]
    )
    command.add_argument("--node", default="", help="with --log: the node that the log came from")
    command.add_argument("--timezone", default="", metavar="ZONE", help="with --log: the log's time zone")


def compare_jobs(context: CommandContext, arguments: Namespace) -> ExitCode:
    _validate_options(arguments)
    client = context.client
    names = list(dict.fromkeys(arguments.names))
    if arguments.forget:
        _forget_counterparts(context, names)
        return ExitCode.OK
    if arguments.log:
        from dkronpy.features.migration.commands.compare_logs import send_logs

        send_logs(context, arguments.log, names, node=arguments.node, timezone=arguments.timezone)
    if stale_reason := client.refresh_comparisons():
        context.warn(f"this may not be current: {stale_reason}")
    details = [client.comparison(name, agreed_for=arguments.agreed_for) for name in names]
    shown: Sequence[Comparison] = details or client.comparisons(agreed_for=arguments.agreed_for)
    green = [row["job"] for row in shown if row["status"] == "green"]
    if arguments.green:
        context.output.print_result(green, "\n".join(green))
    elif details and context.output.format is OutputFormat.PRETTY:
        for number, row in enumerate(details):
            context.output.write("\n" if number else "")
            context.output.print_details(row, *_describe_comparison(row))
    else:
        _print_table(context, shown)
    if ran_twice := [row["job"] for row in shown if (row["difference"] or {}).get("kind") == "twice"]:
        listed = join_names(ran_twice, _MAX_LISTED_JOBS)
        context.note(f"dkron: RAN TWICE: {listed}: the old scheduler runs jobs that were cut over")
    return ExitCode.OK if green and len(green) == len(shown) else ExitCode.FAILED


def _validate_options(arguments: Namespace) -> None:
    if (arguments.node or arguments.timezone) and not arguments.log:
        raise UsageError("--node and --timezone only work with --log")
    if arguments.forget and (arguments.log or not arguments.names):
        raise UsageError("--forget takes the names of jobs, and no --log")
    with as_usage_error("--agreed-for: "):
        parse_duration(arguments.agreed_for or "0s")


def _forget_counterparts(context: CommandContext, names: Sequence[str]) -> None:
    comparisons = [context.client.comparison(name) for name in names]
    for name in names:
        context.client.forget_counterpart(name)
    lines = [
        f"{row['job']} is no longer compared{', and stays a shadow' if row['side'] == 'there' else ''}."
        for row in comparisons
    ]
    context.output.print_result(names, "\n".join(lines))


# ---- The table of all jobs. Below it, the jobs that differ are grouped by cause.


def _print_table(context: CommandContext, comparisons: Sequence[Comparison]) -> None:
    output = context.output
    rows: Sequence[Mapping[str, Any]] = comparisons
    if output.format is OutputFormat.TABULAR:
        rows = [{**row, **row["counts"], "cause": (row["difference"] or {}).get("cause")} for row in comparisons]
    output.print_rows(rows, _LISTING, "No jobs are compared. Import them with --shadow first.")
    if output.format is not OutputFormat.PRETTY or not comparisons:
        return
    causes: dict[str, list[str]] = {}
    for row in comparisons:
        if row["status"] not in ("green", "waiting") and not row["follows"]:
            causes.setdefault(row["summary"], []).append(row["job"])
    for summary, names in causes.items():
        output.print_line()
        output.print_line(join_names(names, _MAX_LISTED_JOBS), "bold")
        for line in wrap_text(sanitize(summary), max(output.terminal.size[0] - 2, 20)):
            output.print_line(f"  {line}")
    output.print_line()
    counts = Counter(map(_format_status, comparisons))
    output.print_line(", ".join(f"{status}: {count}" for status, count in counts.items()))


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
    kind = difference["kind"]
    offset = difference["offset_seconds"]
    what = _COUNT_LABELS[kind] if kind in ("twice", "missed") else kind.replace("_", " ")
    if offset and kind in ("earlier", "later"):
        what += f" by {format_approximate_duration(abs(offset))}"
    return f"{what}: {difference['cause'].replace('_', ' ')}"


def _sum_counts(comparison: Comparison, *names: str) -> str:
    counts: Mapping[str, Any] = comparison["counts"]
    return str(sum(counts[name] for name in names) or "")


def _format_agreement(comparison: Comparison) -> str:
    return format_approximate_duration(comparison["agreed_seconds"]) if comparison["agreed_seconds"] >= 1 else ""


_LISTING: Final = Listing(
    Column("JOB", "job", keep_whole=True),
    Column("STATUS", _format_status, style=lambda status: _STATUS_STYLES.get(status, ""), keep_whole=True),
    Column("RUNS", lambda row: row["side"].replace("_", " "), drop_rank=2),
    Column("AGREED", _format_agreement, drop_rank=1, align_right=True),
    Column("BOTH", lambda row: _sum_counts(row, "both"), drop_rank=2, align_right=True),
    Column("THERE", lambda row: _sum_counts(row, "only_there"), drop_rank=3, align_right=True),
    Column("HERE", lambda row: _sum_counts(row, "only_here"), drop_rank=3, align_right=True),
    Column("SHIFTED", lambda row: _sum_counts(row, "earlier", "later"), drop_rank=3, align_right=True),
    Column("ONCE", lambda row: _sum_counts(row, "once"), drop_rank=4, align_right=True),
    Column("TWICE", lambda row: _sum_counts(row, "twice"), drop_rank=1, align_right=True, style="red"),
    Column("MISSED", lambda row: _sum_counts(row, "missed"), drop_rank=1, align_right=True, style="red"),
    Column("WHY", _explain_status),
    keys=f"job status side agreed_seconds {' '.join(_COUNT_LABELS)} cause summary",
)

# ---- The details of one job.


def _describe_comparison(details: ComparisonDetails) -> list[Detail]:
    cutover = details["move"]
    outputs = details["outputs"]
    differences = [
        f"{format_time(row['at'])}  {row['node'] + '  ' if row['node'] else ''}{row['message']}"
        for row in details["differences"]
    ]
    if omitted := differences[_MAX_SHOWN_DIFFERENCES:]:
        differences[_MAX_SHOWN_DIFFERENCES:] = [f"and {len(omitted)} more: see --format json"]
    status = _format_status(details)
    return [
        Detail("Job", details["job"]),
        Detail("Status", f"{status}. {details['summary']}", _STATUS_STYLES.get(status, "")),
        Detail("Runs", details["side"].replace("_", " ")),
        Detail("Follows", ", ".join(details["follows"])),
        Detail("Counterpart", _describe_counterpart(details)),
        Detail("Switched", format_time(cutover["cut"]) if cutover and cutover["cut"] else ""),
        Detail("Switch waits", cutover["waiting"] if cutover else ""),
        Detail("Called off", cutover["failure"] if cutover else "", "red"),
        Detail("Compared", _format_period(details) if details["watched_until"] else ""),
        Detail("Agreed for", _format_agreement(details)),
        Detail("Fires", _format_counts(details["counts"])),
        Detail("Machines", "\n".join(map(_describe_machine, details["machines"]))),
        Detail("Notes", "\n".join(details["notes"])),
        Detail("Differences", "\n".join(differences)),
        Detail("Output there", outputs["there"] or "(none)" if outputs else ""),
        Detail("Output here", outputs["here"] or "(none)" if outputs else ""),
    ]


def _describe_counterpart(details: ComparisonDetails) -> str:
    if (counterpart := details["counterpart"]) is None:
        return ""
    return "  ".join(counterpart[key] for key in ("scheduler", "place", "schedule", "name") if counterpart[key])


def _format_period(details: ComparisonDetails) -> str:
    return f"{format_time(details['since'])} to {format_time(details['watched_until'])}"


def _format_counts(counts: Mapping[str, Any]) -> str:
    return ", ".join(f"{counts[name]} {words}" for name, words in _COUNT_LABELS.items() if counts[name])


def _describe_machine(machine: Mapping[str, Any]) -> str:
    delay = machine["most_delay_seconds"]
    facts = (
        machine["problem"] or ("doesn't have the job" if machine["absent"] else ""),
        _format_counts(machine["counts"]),
        f"up to {format_approximate_duration(delay)} later there" if delay and delay > 0 else "",
        machine["timezone"],
        "from a file" if machine["from_file"] else "",
    )
    return f"{machine['node'] or 'all'}: {'; '.join(filter(None, facts)) or 'no fire yet'}"
