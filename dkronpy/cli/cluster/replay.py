"""Implements `dkron replay`, a test before an upgrade. It runs this release's scheduler over a past period of a
cluster, and shows where its decisions differ from the recorded ones."""

from __future__ import annotations

from argparse import Namespace
from collections import Counter
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from dkronpy.cli.base.context import CommandError, Context, Exit, as_usage_error
from dkronpy.cli.base.output import Column, Format, Listing, pluralize
from dkronpy.cli.base.parser import Subcommands, add_command, when
from dkronpy.cli.base.terminal import WHEN, Progress, show_time
from dkronpy.core.values.units import TimeNs
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.features.replay.findings import Findings
    from dkronpy.features.replay.recording import Recording

_MAX_DIFFERENCES_PER_JOB_AND_TOPIC: Final = 5
_MAX_LISTED_JOBS: Final = 3
_DIFFERENCES_LISTING: Final = Listing(
    (
        Column("TIME", lambda row: show_time(row["at"]), whole=True),
        Column("JOB", "job", least=12),
        Column("ABOUT", "about", rank=1),
        Column("RECORDED", "recorded"),
        Column("THIS RELEASE", "replayed", style="yellow"),
    ),
    ("at", "job", "about", "recorded", "replayed"),
)


def add_commands(commands: Subcommands) -> None:
    command = add_command(
        commands,
        "replay",
        show_replay,
        "decide a recorded period again with this release, and show what would differ",
        more="The test before an upgrade: run the new release's command against the cluster that still has the old\n"
        "one, or against its backup. It changes nothing. The exit code is 1 if a decision would differ.\n"
        f"A TIME is {WHEN}.",
        examples=["dkron replay --from 7d", "dkron replay --from 2026-10-24 --to 2026-10-26 --backup dkron.backup"],
    )
    command.add_argument("jobs", metavar="JOB", nargs="*", help="only these jobs (default: all)")
    command.add_argument("--from", dest="start", metavar="TIME", type=when, required=True, help="the period's start")
    command.add_argument("--to", dest="end", metavar="TIME", type=when, default="now", help="its end (default: now)")
    command.add_argument("--backup", metavar="FILE", type=Path, help="read this backup instead of asking a server")
    command.add_argument(
        "--timezone", metavar="ZONE", default="", help="the cluster's time zone, which 0.1.0 and old backups don't tell"
    )


def show_replay(context: Context, arguments: Namespace) -> Exit:
    from dkronpy import __version__
    from dkronpy.core.schedule.zones import zone
    from dkronpy.core.values.times import parse_rfc3339
    from dkronpy.features.replay.findings import NEVER_CHECKED
    from dkronpy.features.replay.period import replay

    with as_usage_error():
        start, end = parse_rfc3339(arguments.start), parse_rfc3339(arguments.end)
        if arguments.timezone:
            zone(arguments.timezone)
    if not 0 < start < end:
        raise CommandError("--from must be before --to, and after 1970", Exit.USAGE)
    recording = _read_recording(context, arguments, start)
    if unknown := [name for name in arguments.jobs if name not in recording.jobs and name not in recording.unreadable]:
        raise CommandError(f"{recording.source} has no job {unknown[0]!r}", Exit.NOT_FOUND)
    names = [name for name in recording.jobs if not arguments.jobs or name in arguments.jobs]
    findings = replay(recording, names, start, end, arguments.timezone)
    result = {
        "from": arguments.start,
        "to": arguments.end,
        "source": recording.source,
        "recorded_by": recording.version,
        "replayed_by": __version__,
        "timezone": arguments.timezone or ("" if recording.zone is None else recording.zone.name),
        "jobs": len(names),
        **_serialize_findings(findings),
        "never_checked": NEVER_CHECKED,
    }
    _print_result(context, result)
    return Exit.FAILED if findings.deviations else Exit.OK


def _read_recording(context: Context, arguments: Namespace, start: TimeNs) -> Recording:
    if arguments.backup is None:
        from dkronpy.features.replay.servers import from_api

        with Progress("reading job") as progress:
            return from_api(context.client, arguments.jobs, start, progress.update)
    from dkronpy.features.replay.backups import from_backup
    from dkronpy.storage.backup.file import BackupError, read

    try:
        return from_backup(read(arguments.backup), str(arguments.backup), start)
    except BackupError as error:
        raise CommandError(str(error), Exit.USAGE) from error


def _serialize_findings(findings: Findings) -> dict[str, Any]:
    from dkronpy.core.values.times import rfc3339
    from dkronpy.features.replay.findings import GAPS

    return {
        "checked": findings.checked.total(),
        "differences": [
            dict(zip(_DIFFERENCES_LISTING.keys, (rfc3339(at), job, topic.value, recorded, replayed), strict=True))
            for at, job, topic, recorded, replayed in findings.deviations
        ],
        "not_checked": [
            {"reason": gap.value, "message": text, "decisions": jobs.total(), "jobs": sorted(jobs)}
            for gap, text in GAPS.items()
            if (jobs := findings.gaps.get(gap))
        ],
    }


def _print_result(context: Context, result: dict[str, Any]) -> None:
    """Print the result. Tabular output has only the differences; the rest goes to standard error."""
    output = context.output
    if output.form.structured:
        output.data(result)
        return
    differences, pretty = result["differences"], output.form is Format.PRETTY
    if differences or not pretty:
        shown = _limit_differences(differences) if pretty else differences
        output.rows(shown, _DIFFERENCES_LISTING, "")
        if len(shown) < len(differences):
            output.line(f"and {len(differences) - len(shown)} more of these jobs; --format tabular shows all")
    verdict = f"{len(differences) or 'none'} of them differently" if result["checked"] else "so this proves nothing"
    period = f"{show_time(result['from'])} to {show_time(result['to'])}"
    lines = [
        f"{result['source']} (release {result['recorded_by']}), {period}, {pluralize(result['jobs'], 'job')}:",
        f"Release {result['replayed_by']} made {pluralize(result['checked'], 'decision')} again, {verdict}.",
        "Not checked:",
        *(f"  {_describe_gap(gap)}: {gap['message']}" for gap in result["not_checked"]),
        f"  always: {result['never_checked']}",
    ]
    if differences and pretty:
        output.line()
    print_line = output.line if pretty else context.note
    for line in lines:
        print_line(line)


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
