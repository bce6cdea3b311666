"""Implements `dkron replay`, a test before an upgrade. It runs this release's scheduler over a past period of a
cluster, and shows where its decisions differ from the recorded ones. It also names what this release's rules refuse."""

from argparse import Namespace
from collections import Counter
from collections.abc import Iterator
from itertools import groupby
from operator import itemgetter
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from dkronpy.console.context import CommandContext, CommandError, ExitCode, UsageError, as_usage_error
from dkronpy.console.output import Column, Listing, OutputFormat
from dkronpy.console.parser import CommandParser, add_time
from dkronpy.console.terminal import TIME_FORMATS_HELP, ProgressLine, format_time
from dkronpy.core.values.units import TimeNs
from dkronpy.util.plain_text import join_names, pluralize

if TYPE_CHECKING:
    from dkronpy.features.replay.findings import ReplayFindings
    from dkronpy.features.replay.recording import ClusterRecording

_MAX_DIFFERENCES_PER_JOB_AND_TOPIC: Final = 5
_MAX_LISTED_JOBS: Final = 3
_HEADINGS_BY_EFFECT: Final = {
    "broken": "These don't work in this release until you fix them:",
    "disabled": "These are disabled, and need a fix before you enable them:",
    "refused": "These keep working, but are refused in a new job, or when you change that field:",
    "unchecked_pipe": "These aren't strict, so a failure before a | goes unnoticed. After the upgrade, you can run:",
}
_DIFFERENCES_LISTING: Final = Listing(
    Column("TIME", lambda row: format_time(row["at"]), keep_whole=True),
    Column("JOB", "job", min_width=12),
    Column("ABOUT", "about", drop_rank=1),
    Column("RECORDED", "recorded"),
    Column("THIS RELEASE", "replayed", style="yellow"),
    keys="at job about recorded replayed",
)


def add_commands(commands: CommandParser) -> None:
    command = commands.add_command(
        "replay", show_replay, "check what this release would refuse, or would have scheduled differently"
    )
    command.details = (
        "Before an upgrade, run this command from the new release against the old cluster or its backup. "
        "It changes nothing. The exit code is 1 if a decision would differ, or if a stored job, a role or the "
        "cluster's settings would not work.\n"
        f"A TIME is {TIME_FORMATS_HELP}."
    )
    command.examples = [
        "dkron replay --from 7d",
        "dkron replay --from 2026-10-24 --to 2026-10-26 --backup dkron.backup",
    ]
    command.add_argument("jobs", metavar="JOB", nargs="*", help="only these jobs (default: all)")
    add_time(command, "--from", "the period's start", dest="start", required=True)
    add_time(command, "--to", "the period's end (default: now)", dest="end", default="now")
    command.add_argument("--backup", metavar="FILE", type=Path, help="read this backup instead of asking a server")
    command.add_argument(
        "--timezone", metavar="ZONE", default="", help="the cluster's time zone, if the server or backup lacks it"
    )


def show_replay(context: CommandContext, arguments: Namespace) -> ExitCode:
    from dkronpy import __version__
    from dkronpy.core.schedule.zones import get_zone
    from dkronpy.core.values.times import parse_rfc3339
    from dkronpy.features.replay.findings import NEVER_CHECKED_TEXT
    from dkronpy.features.replay.period import replay
    from dkronpy.features.replay.rules import ViolationEffect, check_documents

    with as_usage_error():
        start = parse_rfc3339(arguments.start)
        end = parse_rfc3339(arguments.end)
        if arguments.timezone:
            get_zone(arguments.timezone)
    if not 0 < start < end:
        raise UsageError("--from must be before --to, and after 1970")
    recording = _read_recording(context, arguments, start)
    if unknown := [name for name in arguments.jobs if name not in recording.jobs and name not in recording.unreadable]:
        raise CommandError(f"{recording.source} has no job {unknown[0]!r}", ExitCode.NOT_FOUND)
    names = [name for name in recording.jobs if not arguments.jobs or name in arguments.jobs]
    findings = replay(recording, names, start, end, arguments.timezone)
    violations = check_documents(recording.documents, arguments.jobs)
    result = {
        "from": arguments.start,
        "to": arguments.end,
        "source": recording.source,
        "recorded_by": recording.version,
        "replayed_by": __version__,
        "timezone": arguments.timezone or ("" if recording.zone is None else recording.zone.name),
        "jobs": len(names),
        **_serialize_findings(findings),
        "never_checked": NEVER_CHECKED_TEXT,
        "violations": [violation._asdict() for violation in violations],
    }
    _print_result(context, result)
    is_broken = any(violation.effect is ViolationEffect.BROKEN for violation in violations)
    return ExitCode.FAILED if findings.deviations or is_broken else ExitCode.OK


def _read_recording(context: CommandContext, arguments: Namespace, start: TimeNs) -> ClusterRecording:
    if arguments.backup is None:
        from dkronpy.features.replay.servers import read_recording_from_api

        with ProgressLine("reading job") as progress:
            return read_recording_from_api(context.client, arguments.jobs, start, progress.update)
    from dkronpy.features.replay.backups import read_recording_from_backup
    from dkronpy.storage.backup.file import BackupError, read_backup

    try:
        return read_recording_from_backup(read_backup(arguments.backup), str(arguments.backup), start)
    except BackupError as error:
        raise UsageError(str(error)) from error


def _serialize_findings(findings: ReplayFindings) -> dict[str, Any]:
    from dkronpy.core.values.times import format_rfc3339
    from dkronpy.features.replay.findings import GAP_MESSAGES

    return {
        "checked": findings.checked.total(),
        "differences": [
            {"at": format_rfc3339(at), "job": job, "about": topic.value, "recorded": recorded, "replayed": replayed}
            for at, job, topic, recorded, replayed in findings.deviations
        ],
        "not_checked": [
            {"reason": gap.value, "message": text, "decisions": jobs.total(), "jobs": sorted(jobs)}
            for gap, text in GAP_MESSAGES.items()
            if (jobs := findings.gaps.get(gap))
        ],
    }


def _print_result(context: CommandContext, result: dict[str, Any]) -> None:
    """Print the result. Tabular output has only the differences; the rest goes to standard error."""
    output = context.output
    if output.format.is_structured:
        output.print_data(result)
        return
    differences = result["differences"]
    pretty = output.format is OutputFormat.PRETTY
    if differences or not pretty:
        shown = _limit_differences(differences) if pretty else differences
        output.print_rows(shown, _DIFFERENCES_LISTING, "")
        if len(shown) < len(differences):
            output.print_line(f"and {len(differences) - len(shown)} more of these jobs; --format tabular shows all")
    verdict = f"{len(differences) or 'none'} of them differently" if result["checked"] else "so this proves nothing"
    period = f"{format_time(result['from'])} to {format_time(result['to'])}"
    lines = [
        f"{result['source']} (release {result['recorded_by']}), {period}, {pluralize(result['jobs'], 'job')}:",
        f"Release {result['replayed_by']} made {pluralize(result['checked'], 'decision')} again, {verdict}.",
        "Not checked:",
        *(f"  {_describe_gap(gap)}: {gap['message']}" for gap in result["not_checked"]),
        f"  always: {result['never_checked']}",
        *_describe_violations(result["violations"]),
    ]
    if differences and pretty:
        output.print_line()
    for line in lines:
        context.remark(line)


def _describe_violations(violations: list[dict[str, Any]]) -> Iterator[str]:
    from dkronpy.features.replay.rules import RuleViolation

    if not violations:
        yield "Its rules accept everything that was read."
    for effect, rows in groupby(violations, itemgetter("effect")):
        yield _HEADINGS_BY_EFFECT[effect]
        yield from (f"  {RuleViolation(**row).describe()}" for row in rows)


def _limit_differences(differences: list[dict[str, str]]) -> list[dict[str, str]]:
    counts = Counter[tuple[str, str]]()
    shown: list[dict[str, str]] = []
    for row in differences:
        counts[row["job"], row["about"]] += 1
        if counts[row["job"], row["about"]] <= _MAX_DIFFERENCES_PER_JOB_AND_TOPIC:
            shown.append(row)
    return shown


def _describe_gap(gap: dict[str, Any]) -> str:
    """Say how many decisions of which jobs could not be checked."""
    names = join_names(gap["jobs"], _MAX_LISTED_JOBS)
    return f"{pluralize(gap['decisions'], 'decision')} of {names}" if gap["decisions"] else names
