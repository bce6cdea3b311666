"""Implements `dkron apply` and `dkron job apply`, which create or replace jobs and related objects from files.

Everything is validated before anything is written. The server validates and writes all jobs in one request. For each
other object, such as a calendar, `kinds.py` plans the change. A row is the report on one object."""

from argparse import Namespace
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from dkronpy.cli.jobs.apply.changes import print_changes
from dkronpy.client import Refused, Unavailable
from dkronpy.console.context import CommandContext, CommandError, ExitCode, UsageError, as_usage_error
from dkronpy.console.output import OutputFormat
from dkronpy.console.parser import CommandParser, add_flag, add_repeatable
from dkronpy.console.terminal import ProgressLine
from dkronpy.console.unfinished_runs import note_disabled_by_changes
from dkronpy.core.values.environment import as_env
from dkronpy.features.documents.files import (
    JOB_INDEX_PATTERN,
    FileObject,
    locate_problems,
    locate_warnings,
    note_manual_jobs,
    read_files,
    split_documents,
)

if TYPE_CHECKING:
    from dkronpy.client import Applied, WhatIf
    from dkronpy.features.documents.kinds import PlannedChange

_HELP_DETAILS = """\
Files are YAML or JSON: one job, a list of jobs, or several documents; - reads
standard input. A directory stands for all .yml, .yaml and .json files in it. A
document is a job, unless its `kind` is group, calendar, channel, role or
settings. The path in `script_file` is relative to the job's file.

A job needs a `name`, and a `command`, `script` or `url`. Without a `schedule`
or a parent, it is manual. A list of `steps` becomes a chain, whose open runs
end with the steps that they began with. `defaults` apply to the list of `jobs`
beside them.

Fields that a file leaves out get their defaults, but a job keeps `shadow` and
`approval`. Without --prune, jobs that no file names stay as they are. If anything
is invalid, nothing is written. A job that someone else changes in the meantime
is not overwritten.

`renamed_from: OLD` renames a job and keeps its history. `intended: [FIELD]`
turns off the warnings about a field."""
_OPTIONS_BY_FIELD: Final = {
    "strict": "--strict",
    "applied_set": "--set",
    "prune": "--prune",
    "delete": "--delete",
    "force": "--force",
    "end_runs": "--end-runs",
}
"""The options that the server carries out."""
_MIN_JOBS_FOR_PROGRESS: Final = 1000
"""The server needs seconds for this many jobs, so the command shows a progress line."""


def add_commands(commands: CommandParser) -> None:
    summary = "create or replace jobs, groups, calendars, channels, roles and settings from files"
    _add_apply(commands, "dkron apply", summary)


def add_commands_to(group: CommandParser) -> None:
    _add_apply(group, "dkron job apply", "create or replace jobs from files")


def _add_apply(commands: CommandParser, name: str, summary: str) -> None:
    command = commands.add_command("apply", apply_files, summary)
    command.details = _HELP_DETAILS
    command.examples = [
        f"{name} jobs.yml --dry-run",
        f"{name} jobs/ --strict --set shop --prune",
        f"dkron job show backup --format yaml | sed 's/30 2/30 3/' | {name} -",
    ]
    command.add_argument("files", metavar="FILE", nargs="*")
    add_repeatable(command, "-f", "FILE", "the same as FILE", dest="more_files", default=[])
    add_flag(command, "--dry-run", "only show what would change, including next month's runs")
    add_flag(command, "--check", "only check the files, without a server")
    add_flag(command, "--strict", "treat warnings as errors, and write nothing if there are any")
    command.add_argument(
        "--set", dest="applied_set", metavar="NAME", help="a name for this set of jobs, used by --prune"
    )
    add_flag(command, "--prune", "disable the jobs of the set that no file names any more")
    add_flag(command, "--delete", "with --prune: delete them instead")
    add_flag(command, "--force", "allow pruning most of the set, or the parent of a remaining job")
    add_flag(command, "--end-runs", "kill the open runs of chains that change; their steps with `on` still run")


def _check_options(arguments: Namespace) -> None:
    if arguments.check and arguments.dry_run:
        raise UsageError("--check works offline, and --dry-run needs a server: use one of them")
    if not (arguments.files or arguments.more_files):
        raise UsageError("name a FILE or a directory, or - for standard input")
    if arguments.applied_set == "":
        raise UsageError("--set: the name is empty")
    if arguments.applied_set:
        from dkronpy.core.values.fields import check_name

        with as_usage_error("--set: "):
            check_name(arguments.applied_set)
    if arguments.prune and not arguments.applied_set:
        raise UsageError("--prune only removes what the same set has applied before: add --set NAME")
    if (arguments.delete or arguments.force) and not arguments.prune:
        raise UsageError("--delete and --force need --prune")


def apply_files(context: CommandContext, arguments: Namespace) -> ExitCode:
    _check_options(arguments)
    files = [*arguments.files, *arguments.more_files]
    if arguments.check:
        from dkronpy.cli.jobs.apply.check import check_files

        return check_files(context, files, strict=arguments.strict)
    options = {field: getattr(arguments, field) for field in _OPTIONS_BY_FIELD}
    problems: list[str] = []
    jobs, plans = split_documents(context, read_files(context, files, strict=arguments.strict), problems)
    if arguments.strict:
        problems += locate_warnings(plans)
    rows: list[Any] = []
    # Other objects are written before the jobs, so the jobs need a dry run first. Jobs alone need none, because the
    # server writes no job if one is invalid.
    if arguments.dry_run or problems or any(plan.old != plan.new for plan in plans):
        rows = _send_jobs(context, jobs, options, problems, dry_run=True, plans=plans)
    if arguments.dry_run:
        _print_dry_run(context, jobs, plans, rows)
        note_manual_jobs(context, jobs)
        return ExitCode.OK
    results: list[Any] = []
    try:
        for plan in _plan_escalation_targets(plans):
            _write_plan(context, plan)
        for plan in plans:
            _write_plan(context, plan)
            results.append(plan.to_row())
        results += _send_jobs(context, jobs, options, [], dry_run=False, plans=plans)
    finally:
        if results:
            print_changes(context, [row for row in results if row["action"] != "failed"], detailed=False)
            note_disabled_by_changes(context, results)
    note_manual_jobs(context, jobs)
    if failed := [row for row in results if row["action"] == "failed"]:
        hint = f"{len(failed)} jobs were not written: apply again"
        raise CommandError(failed[0]["problem"], ExitCode.UNREACHABLE, (hint,))
    return ExitCode.FAILED if any("problem" in row for row in results) else ExitCode.OK


def _print_dry_run(
    context: CommandContext, jobs: Sequence[FileObject], plans: Sequence[PlannedChange], rows: Sequence[Any]
) -> None:
    """Print the changes to the definitions, and to the runs. A table only gets a summary of these, as a note."""
    from dkronpy.features.whatif.commands.whatif_report import print_report, summarize_report

    response = _fetch_run_changes(context, jobs, plans, rows)
    runs = {job["name"]: {"runs": job} for job in response["jobs"]} if response else {}
    rows = [*(plan.to_row() for plan in plans), *(row | runs.get(row["name"], {}) for row in rows)]
    print_changes(context, rows, detailed=True, with_new_jobs=False)
    if response and context.output.format is OutputFormat.PRETTY:
        context.output.print_line()
        print_report(context, response)
    elif response and context.output.format is OutputFormat.TABULAR:
        context.note(summarize_report(response))


def _fetch_run_changes(
    context: CommandContext, jobs: Sequence[FileObject], plans: Sequence[PlannedChange], rows: Sequence[Any]
) -> WhatIf | None:
    """Ask the server how the next month's runs would change. Return None if no job or calendar would be written, or if
    the server refuses the request."""
    unaffected = {row["name"] for row in rows if row["action"] not in ("created", "changed", "renamed")}
    request: dict[str, Any] = {
        "jobs": [job.value for job in jobs if str(job.value["name"]) not in unaffected],
        "deleted_jobs": [row["name"] for row in rows if row["action"] in ("pruned", "deleted")],
        "calendars": {plan.name: plan.document for plan in plans if plan.kind == "calendar" and plan.old != plan.new},
    }
    if not any(request.values()):
        return None
    if context.output.format is not OutputFormat.PRETTY:
        request["busiest"] = 0  # The other formats have no place for the busiest minutes.
    try:
        return context.client.what_if(request)
    except Refused as error:
        context.warn(f"the changes to the next month's runs are not shown: {error}")
        return None


def _send_jobs(
    context: CommandContext,
    jobs: Sequence[FileObject],
    options: Mapping[str, Any],
    problems: list[str],
    *,
    dry_run: bool,
    plans: Sequence[PlannedChange],
) -> list[Any]:
    """Send the jobs, and return a row for each. Raises CommandError with the earlier `problems` and the server's."""
    pending_objects: dict[str, Any] = {}
    if dry_run:
        # The jobs may refer to calendars, channels, groups, roles and variables that have not been written yet.
        pending_objects["calendars"] = {plan.name: plan.document for plan in plans if plan.kind == "calendar"}
        pending_objects["channels"] = [plan.name for plan in plans if plan.kind == "channel"]
        pending_objects["groups"] = [plan.name for plan in plans if plan.kind == "group" and plan.old is None]
        pending_objects["roles"] = [plan.name for plan in plans if plan.kind == "role" and plan.old is None]
        envs = (plan.document.get("env") for plan in plans if plan.kind == "settings")
        pending_objects["variables"] = [name for env in envs for name in as_env(env or {})]
    rows: list[Any] = []
    try:
        if jobs or options["prune"]:
            with ProgressLine("checking jobs:" if dry_run else "checking and writing jobs:") as progress:
                if len(jobs) >= _MIN_JOBS_FOR_PROGRESS:
                    progress.update(len(jobs))
                rows = apply_jobs(context, [job.value for job in jobs], dry_run=dry_run, **options, **pending_objects)
    except InvalidJobError as error:
        problems += locate_problems([(_OPTIONS_BY_FIELD.get(field, field), text) for field, text in error.errors], jobs)
    if problems:
        outcome = "nothing was written" if dry_run or not plans else "no job was written"
        raise UsageError(f"{outcome}: the files have errors{' or warnings' if options['strict'] else ''}", problems)
    return rows


def apply_jobs(context: CommandContext, jobs: Sequence[Mapping[str, Any]], **options: Any) -> list[Applied]:
    """Raises InvalidJobError, or CommandError if the server is too old for the request."""
    try:
        return [*context.client.apply(jobs, **options)]
    except Refused as error:
        if error.status != 400 or not error.errors:
            raise
        raise InvalidJobError(error.errors) from error


class InvalidJobError(Exception):
    """A job is invalid. `errors` holds pairs of a field and a message."""

    def __init__(self, errors: Sequence[tuple[str, str]]) -> None:
        super().__init__("\n".join(f"{field}: {message}" if field else message for field, message in errors))
        self.errors = errors


def check_job(context: CommandContext, job: Mapping[str, Any], secrets: Sequence[str] = ()) -> Applied:
    """Validate a job on the server as if `secrets` existed, and return what would change. Raises InvalidJobError."""
    try:
        return apply_jobs(context, [job], dry_run=True, secrets=secrets)[0]
    except InvalidJobError as error:
        problems = [(JOB_INDEX_PATTERN.sub("", field), message) for field, message in error.errors]
        raise InvalidJobError(problems) from error


def _plan_escalation_targets(plans: Sequence[PlannedChange]) -> list[PlannedChange]:
    """Return plans that create the new channels to which other channels escalate, because those must exist first. The
    plans leave out the channels' own escalations, since two channels may name each other."""
    channels = [plan for plan in plans if plan.kind == "channel"]
    targets = {name for plan in channels for name in (plan.new.get("escalate") or {}).get("to", ())}
    return [plan.without("escalate") for plan in channels if plan.old is None and plan.name in targets]


def _write_plan(context: CommandContext, plan: PlannedChange) -> None:
    """Write an object other than a job, if it has changed. Record a refusal in `plan.problem`."""
    from dkronpy.features.documents.kinds import write_change

    if plan.old == plan.new:
        return
    try:
        write_change(context.client, plan)
    except Unavailable:
        raise
    except Refused as error:
        plan.problem = "; ".join(f"{field.field}: {field.message}" for field in error.errors) or str(error)
