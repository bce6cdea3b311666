"""Implements `dkron import dsari` and `dsari-history`, which import the jobs and past runs of the scheduler dsari."""

import time
from argparse import Namespace, _ActionsContainer
from collections.abc import Container, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from dkronpy.console.context import CommandContext, CommandError, ExitCode, UsageError
from dkronpy.console.output import Listing, OutputFormat, sanitize
from dkronpy.console.parser import CommandParser, add_flag, add_pairs
from dkronpy.console.terminal import ProgressLine
from dkronpy.features.migration.commands.import_jobs import IMPORT_HELP_DETAILS, import_jobs, translate_read_errors

if TYPE_CHECKING:
    from dkronpy.client import Job
    from dkronpy.features.migration.importer.plan import ImportPlan
    from dkronpy.features.migration.sources.dsari.importer import DsariImport
    from dkronpy.features.migration.sources.dsari.runs import DsariRunIndex

_RETENTION_HINT: Final = (
    "These limits are in the jobs' `retention` (--with-history --replace removes them) or in the servers' settings. "
    "A history in the store has fixed limits: use a database. See docs/reference/history.md"
)
_HISTORY_KEY_SUFFIXES: Final = (": data_dir", ": database")
"""These suffixes identify warnings about the keys of dsari's configuration that locate its past runs."""
_WRITING_ACTIONS: Final = ("created", "changed")


def add_commands(group: CommandParser) -> list[CommandParser]:
    """Add both commands. Return only the command that imports jobs, to which the caller adds the shared options."""
    dsari = group.add_command(
        "dsari", import_dsari, "import a configuration directory of dsari, optionally with its history"
    )
    dsari.details = (
        f"{IMPORT_HELP_DETAILS}\n\nTo keep jobs in sync with the files, start the servers with --job-dir instead."
    )
    dsari.examples = [
        "dkron import dsari /etc/dsari --tag role=batch:1 --dry-run",
        "dkron import dsari /etc/dsari --with-history",
    ]
    dsari.add_argument("directory", metavar="DIR", type=Path)
    add_pairs(dsari, "--tag", "run the jobs on nodes with this tag")
    history = dsari.add_argument_group("history")
    add_flag(history, "--with-history", "also import all runs with their output, and keep them for ever")
    history.add_argument(
        "--data-dir", type=Path, metavar="DIR", help="dsari's data directory, if it isn't where the configuration says"
    )
    history.add_argument(
        "--database", metavar="FILE|URL", default="", help="dsari's database, if it isn't where the configuration says"
    )
    _add_timezone(history)
    add_flag(history, "--allow-loss", "continue even if the history here can't keep everything")
    runs = group.add_command("dsari-history", import_dsari_history, "import the runs that dsari has recorded")
    runs.details = (
        "Import the jobs first, with `dkron import dsari`: runs of unknown jobs are not imported.\n"
        "The database is only read. Importing again is safe."
    )
    runs.examples = [
        "dkron import dsari-history /var/lib/dsari/dsari.sqlite3 --data-dir /var/lib/dsari",
        "dkron import dsari-history postgresql://dsari@10.0.0.9/dsari --dry-run",
    ]
    runs.add_argument("dsn", metavar="FILE|URL", help="dsari.sqlite3, or postgresql://, mysql:// or mongodb://…")
    runs.add_argument("--data-dir", type=Path, metavar="DIR", help="dsari's data directory, for the runs' output")
    _add_timezone(runs)
    add_flag(runs, "--dry-run", "only show what would change")
    return [dsari]


def _add_timezone(command: _ActionsContainer) -> None:
    command.add_argument(
        "--timezone",
        metavar="ZONE",
        default="",
        help="the zone of the times in PostgreSQL (default: that server's) or MySQL (default: this host's)",
    )


def import_dsari(context: CommandContext, arguments: Namespace) -> ExitCode:
    from dkronpy.core.model.cluster_zone import ClusterZone
    from dkronpy.core.schedule.zones import override_default_zone
    from dkronpy.features.dsari.values import DsariConfigError
    from dkronpy.features.migration.sources.dsari.importer import read_dsari

    stored = context.client.jobs()
    try:
        with override_default_zone(ClusterZone.from_name(context.client.index()["agent"].get("timezone", ""))):
            imported = read_dsari(arguments.directory, dict(arguments.tag), stored)
    except DsariConfigError as error:
        problems = tuple(map(str, error.problems))
        raise UsageError(f"nothing was changed: {arguments.directory} is invalid", problems) from error
    for warning in imported.warnings:
        # The warnings say that these keys are ignored, which is not true with --with-history.
        if not (arguments.with_history and warning.location.endswith(_HISTORY_KEY_SUFFIXES)):
            context.warn(str(warning))
    if arguments.with_history:
        return _import_with_history(context, arguments, imported, stored)
    code = import_jobs(context, arguments, lambda _now: imported.jobs, stored=stored)
    _define_groups(context, arguments, imported.groups)
    return code


def _define_groups(context: CommandContext, arguments: Namespace, groups: Mapping[str, int]) -> None:
    defined = {group["name"] for group in context.client.groups() if group["defined"]}
    for name, slots in groups.items():
        if name in defined:
            context.note(f"dkron: the concurrency group {name!r} already exists and stays as it is")
        elif not arguments.dry_run:
            context.client.define_group(name, slots)


def _import_with_history(
    context: CommandContext, arguments: Namespace, imported: DsariImport, jobs: Sequence[Job]
) -> ExitCode:
    """Import the jobs, then their runs. Unless --allow-loss is given, import nothing if a part would be lost."""
    from dkronpy.features.migration.sources.dsari.importer import assign_job_names, find_data_location, with_runs
    from dkronpy.features.migration.sources.dsari.runs import read_rows

    with translate_read_errors():
        location = find_data_location(arguments.directory, imported.values, arguments.data_dir, arguments.database)
        unfinished = {job for (job,) in read_rows(location.database, "runs_running", ("job_name",), arguments.timezone)}
    if unfinished:
        text = f"runs without an end are left out, of {', '.join(sorted(unfinished))}"
        context.warn(f"{text}. If dsari still runs, stop it and import again")
    with _read_runs(location.database, arguments.timezone) as runs:
        names = assign_job_names(runs.jobs, imported.names)
        planned = with_runs(imported.jobs, runs.jobs, names, replace=arguments.replace)
        targets: dict[str, Any] = {}
        lost: list[str] = []

        def check(plans: Sequence[ImportPlan], stored: Mapping[str, Job]) -> None:
            """Find the job that receives the runs of each dsari job, and stop the import if runs would be lost."""
            written = {plan.job.name: plan.job.document for plan in plans if plan.action in _WRITING_ACTIONS}
            resulting_jobs = {**stored, **written}
            targets.update({job: resulting_jobs[name] for job, name in names.items() if name in resulting_jobs})
            lost.extend(f"{names[job]}: can't be imported, so its runs can't either" for job in names.keys() - targets)
            lost.extend(_describe_losses(context, runs, targets, stored, location.data_dir))
            if lost and not arguments.dry_run and not arguments.allow_loss:
                text = "nothing was changed, because a part of dsari's history would be lost"
                raise CommandError(text, notes=(*lost, "To import what fits, use --allow-loss"))
            for line in lost:
                context.warn(line)
            if any(plan.action == "created" for plan in plans):
                context.note("dkron: new jobs keep all runs, as in dsari. To change that, set their `retention`")

        code = import_jobs(context, arguments, lambda _now: planned, check=check, stored=jobs)
        _define_groups(context, arguments, imported.groups)
        if arguments.dry_run:
            return ExitCode.FAILED if lost else code
        return max(code, _import_runs(context, runs, targets, location.data_dir, lossy=bool(lost)))


def import_dsari_history(context: CommandContext, arguments: Namespace) -> ExitCode:
    from dkronpy.features.migration.sources.dsari.importer import find_stored_name

    with _read_runs(arguments.dsn, arguments.timezone) as runs:
        stored = {job["name"]: job for job in context.client.jobs()}
        names = {job: find_stored_name(job, stored) for job in runs.jobs}
        targets = {job: stored[name] for job, name in names.items() if name in stored}
        lost = _describe_losses(context, runs, targets, stored, arguments.data_dir)
        for line in lost:
            context.warn(line)
        code = ExitCode.OK
        if not arguments.dry_run:
            code = _import_runs(context, runs, targets, arguments.data_dir, lossy=bool(lost))
        records = [
            {"name": names[job], "executions": count.total, "action": "taken over" if job in targets else "left out"}
            for job, count in runs.jobs.items()
        ]
    output = context.output
    if output.format is OutputFormat.PRETTY:
        for record in records:
            output.print_line(sanitize(f"{record['action']:10} {record['name']}  {record['executions']} executions"))
    else:
        output.print_rows(records, Listing(keys="name executions action"), "")
    left_out = names.keys() - targets.keys()
    for job in sorted(left_out):
        context.warn(f"{names[job]}: no such job here; its executions were not imported")
    return ExitCode.FAILED if left_out else code


def _read_runs(database: str, timezone: str) -> DsariRunIndex:
    from dkronpy.features.migration.sources.dsari.runs import RUN_COLUMNS, DsariRunIndex, read_rows

    with translate_read_errors(), ProgressLine("reading run") as progress:
        return DsariRunIndex(progress.track(read_rows(database, "runs", RUN_COLUMNS, timezone)))


def _describe_losses(
    context: CommandContext, runs: DsariRunIndex, jobs: Mapping[str, Any], stored: Container[str], data_dir: Path | None
) -> list[str]:
    """Return lines about the runs and output that exceed the cluster's retention limits, and a hint on raising them."""
    from dkronpy.features.migration.sources.dsari.transfer import predict_losses

    with translate_read_errors():
        lost = sorted(predict_losses(context.client, runs, jobs, stored, data_dir, time.time_ns()))
    return [*(f"{job}: the history here {text}" for job, text in lost), _RETENTION_HINT] if lost else []


def _import_runs(
    context: CommandContext, runs: DsariRunIndex, jobs: Mapping[str, Any], data_dir: Path | None, *, lossy: bool
) -> ExitCode:
    """Import the runs of `jobs`, which is keyed by their names in dsari, and print a count. A missing run is a failure,
    unless `lossy` says that the user was warned of it."""
    from dkronpy.features.migration.sources.dsari.transfer import transfer_runs

    total = sum(runs.jobs[job].total for job in jobs)
    new = missing = 0
    unreadable: list[tuple[str, str]] = []
    with ProgressLine("writing run") as progress:
        for original, job in jobs.items():
            result = transfer_runs(context.client, job["name"], progress.track(runs.for_job(original), total), data_dir)
            new += result.new
            missing += result.missing
            unreadable += [(job["name"], reason) for reason in result.unreadable]
    for name, reason in unreadable:
        context.warn(f"{name}: a run was imported without its output: {reason}")
    context.note(f"dkron: {total - missing} of {total} runs in {len(jobs)} jobs are here now, {new} of them new")
    return ExitCode.FAILED if unreadable or (missing and not lossy) else ExitCode.OK
