"""Implements `dkron apply` and `dkron job apply`, which create or replace jobs and related objects from files.

Everything is validated before anything is written. The server validates and writes all jobs in one request. For each
other object, such as a calendar, `apply_kinds.py` plans the change. A row is the report on one object."""

from __future__ import annotations

import json
import os
import re
from argparse import Namespace
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final, cast

from dkronpy.cli.base.context import CommandContext, CommandError, ExitCode, UsageError, as_usage_error
from dkronpy.cli.base.output import Listing, OutputFormat, sanitize, state_style
from dkronpy.cli.base.parser import CommandParser, add_flag
from dkronpy.cli.base.terminal import ProgressLine
from dkronpy.cli.base.unfinished_runs import note_disabled_by_changes
from dkronpy.cli.jobs.schedules import describe_fire
from dkronpy.cli.jobs.scripts import embed_script, find_local_file
from dkronpy.cli.jobs.shadows import require_shadow_support
from dkronpy.client import NotFound, Refused, Unavailable

if TYPE_CHECKING:
    from dkronpy.cli.jobs.apply_kinds import PlannedChange
    from dkronpy.client import Applied, WhatIf
    from dkronpy.util.files.documents import FileDocument

_HELP_DETAILS = """\
Files are YAML or JSON: one job, a list of jobs, or several documents; - reads
standard input. A directory stands for all .yml, .yaml and .json files in it.
Documents with kind: group, calendar, channel, role or settings define those.
A job's script_file names a script by its path from the job's file.

Fields that a file leaves out get their defaults, but a shadow stays one. Jobs
that no file names stay as they are. If anything is invalid, nothing is written.
A job that someone else changes in the meantime is not overwritten."""
_NON_JOB_KINDS: Final = ("group", "calendar", "channel", "role", "settings")
_MIN_JOBS_FOR_PROGRESS: Final = 1000
"""The server needs seconds for this many jobs, so the command shows a progress line."""
_DIFF_STYLES: Final = {"-": "red", "+": "green", " ": "dim", "@": "cyan"}
_MAX_PRINTED_WARNINGS: Final = 20
_JOB_INDEX_PATTERN: Final = re.compile(r"jobs\.([0-9]+)\.?")
"""Matches the start of a field path in the server's errors, such as `jobs.3.` for the fourth job of the request."""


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
        f"dkron job show backup --format yaml | sed 's/30 2/30 3/' | {name} -",
    ]
    command.add_argument("files", metavar="FILE", nargs="+")
    add_flag(command, "--dry-run", "only show what would change, also in the next month's runs")


def apply_files(context: CommandContext, arguments: Namespace) -> ExitCode:
    problems: list[str] = []
    jobs, plans = split_documents(context, read_files(context, arguments.files), problems)
    rows: list[Any] = []
    # Other objects are written before the jobs, so the jobs need a dry run first. Jobs alone need none, because the
    # server writes no job if one is invalid.
    if arguments.dry_run or problems or any(plan.old != plan.new for plan in plans):
        rows = _send_jobs(context, jobs, problems, dry_run=True, plans=plans)
    if arguments.dry_run:
        _print_dry_run(context, jobs, plans, rows)
        return ExitCode.OK
    results: list[Any] = []
    try:
        for plan in _plan_escalation_targets(plans):
            _write_plan(context, plan)
        for plan in plans:
            _write_plan(context, plan)
            results.append(plan.to_row())
        results += _send_jobs(context, jobs, [], dry_run=False, plans=plans)
    finally:
        if results:
            print_changes(context, [row for row in results if row["action"] != "failed"], detailed=False)
            note_disabled_by_changes(context, results)
    if failed := [row for row in results if row["action"] == "failed"]:
        hint = f"{len(failed)} jobs were not written: apply again"
        raise CommandError(failed[0]["problem"], ExitCode.UNREACHABLE, (hint,))
    return ExitCode.FAILED if any("problem" in row for row in results) else ExitCode.OK


def _print_dry_run(
    context: CommandContext, jobs: Sequence[FileDocument], plans: Sequence[PlannedChange], rows: Sequence[Any]
) -> None:
    """Print the changes to the definitions, and to the runs. The tabular format has no place for the latter."""
    response = None if context.output.format is OutputFormat.TABULAR else _fetch_run_changes(context, jobs, plans, rows)
    runs = {job["name"]: {"runs": job} for job in response["jobs"]} if response else {}
    rows = [*(plan.to_row() for plan in plans), *(row | runs.get(row["name"], {}) for row in rows)]
    print_changes(context, rows, detailed=True)
    if response and context.output.format is OutputFormat.PRETTY:
        from dkronpy.cli.jobs.whatif_report import print_report

        context.output.print_line()
        print_report(context, response)


def _fetch_run_changes(
    context: CommandContext, jobs: Sequence[FileDocument], plans: Sequence[PlannedChange], rows: Sequence[Any]
) -> WhatIf | None:
    """Ask the server how the next month's runs would change. Return None if no job or calendar would be written, or if
    the server refuses the request."""
    unaffected = {row["name"] for row in rows if row["action"] not in ("created", "changed")}
    request: dict[str, Any] = {
        "jobs": [job.value for job in jobs if str(job.value["name"]) not in unaffected],
        "calendars": {plan.name: plan.document for plan in plans if plan.kind == "calendar" and plan.old != plan.new},
    }
    if not any(request.values()):
        return None
    try:
        # JSON and YAML output has no place for the busiest minutes, so the server need not count them.
        return context.client.what_if(request | ({"busiest": 0} if context.output.format.is_structured else {}))
    except Refused as error:
        why = f"{context.client.url} runs an older version" if isinstance(error, NotFound) else error
        context.warn(f"the changes to the next month's runs are not shown: {why}")
        return None


def read_files(context: CommandContext, names: Sequence[str]) -> list[FileDocument]:
    """Return the documents of these files and directories, with the scripts that they name. Raises CommandError."""
    from dkronpy.cli.base.files import list_document_files

    files = [file for name in names for file in list_document_files(name)]
    return [_with_script(context, document, os.path.dirname(file)) for file in files for document in _read_file(file)]


def _with_script(context: CommandContext, document: FileDocument, folder: str) -> FileDocument:
    place, job = document
    if not isinstance(job, dict) or job.get("kind", "job") != "job":
        return document
    try:
        job = embed_script(job, folder)
    except UsageError as error:
        raise UsageError(f"{place}: {error}") from error
    if file := find_local_file(job, folder):
        fix = f"To send it along, write script_file: {file} instead"
        context.warn(f"warning: {place}: {file} is a file here, which nodes won't find. {fix}")
    return document._replace(value=job)


def _read_file(name: str) -> list[FileDocument]:
    """Return the documents of a file. Raises CommandError if it is unreadable, or for example a crontab."""
    from dkronpy.cli.base.files import display_name, read_input_file
    from dkronpy.util.files.documents import read_documents
    from dkronpy.util.files.kinds import kind_of_document, kind_of_text

    source = display_name(name)
    text = read_input_file(name)
    if kind := kind_of_text(text, source):
        raise UsageError(f"{source} is {kind}")
    with as_usage_error(), ProgressLine(f"reading {source}, kB") as progress:
        documents = read_documents(text, source, lambda done, total: progress.update(done >> 10, total >> 10))
    for document in documents:
        if kind := kind_of_document(document.value, source):
            raise UsageError(f"{document.location} is {kind}")
    if not documents:
        raise UsageError(f"{source} is empty")
    return [part for document in documents for part in _unwrap_job_list(document)]


def _unwrap_job_list(document: FileDocument) -> list[FileDocument]:
    """Split `jobs: […]` into a document for each job. Raises CommandError for similar layouts that aren't supported."""
    if not isinstance(document.value, dict) or "name" in document.value:
        return [document]
    value = cast("dict[Any, Any]", document.value)
    jobs: object = value.get("jobs", value)
    if isinstance(jobs, list) and len(value) == 1:
        items = enumerate(cast("list[object]", jobs), 1)
        return [document._replace(location=f"{document.location}, item {index}", value=item) for index, item in items]
    if isinstance(jobs, dict) and (job_key := _find_job_key(cast("dict[Any, Any]", jobs))):
        problem = f"write a list of jobs, each with its name: - name: {job_key}"
    elif "jobs" not in value:
        return [document]
    elif isinstance(jobs, list):
        others = ", ".join(str(key) for key in value if key != "jobs")
        problem = f"remove {others}, or write the jobs in a file of their own"
    else:
        problem = "jobs: must be a list of jobs, each with a name"
    raise UsageError(f"{document.location}: {problem}")


def _find_job_key(fields: dict[Any, Any]) -> str:
    """Detect jobs that are written as a mapping from name to job. Return the first such name, or an empty text."""
    jobs = (key for key, job in fields.items() if isinstance(job, dict) and ("schedule" in job or "executor" in job))
    return str(next(jobs, ""))


def split_documents(
    context: CommandContext, documents: Sequence[FileDocument], problems: list[str]
) -> tuple[list[FileDocument], list[PlannedChange]]:
    """Return the documents that are jobs, and a planned change for each other document. Append errors to `problems`."""
    jobs: list[FileDocument] = []
    plans: list[PlannedChange] = []
    places: dict[tuple[str, object], str] = {}
    objects = (document.value for document in documents if isinstance(document.value, dict))
    channels = {str(value.get("name")) for value in objects if value.get("kind") == "channel"}
    for document in documents:
        place, value = document
        if not isinstance(value, dict):
            fix = "YAML or JSON that begins with a name" if isinstance(value, str) else "an object with a name"
            problems.append(f"{place}: not a job: write {fix}")
            continue
        data = cast("dict[str, Any]", value)
        kind = str(data.get("kind", "job"))
        name = data.get("name", "")
        label = str(name) if kind == "job" else f"{kind}/{name}"
        if kind not in ("job", *_NON_JOB_KINDS):
            problems.append(f"{place}: kind: unknown kind {kind!r}; use job, {', '.join(_NON_JOB_KINDS)}")
        elif name and (kind, str(name)) in places:
            problems.append(f"{place}: {label}: is also in {places[kind, str(name)]}; keep one of them")
        elif kind == "job":
            jobs.append(document._replace(value={key: data[key] for key in data if key != "kind"}))
        else:
            from dkronpy.cli.jobs.apply_kinds import plan_change

            try:
                plans.append(plan_change(context.client, document, channels))
            except ValueError as error:
                problems.extend(f"{place}: {line}" for line in str(error).splitlines())
        places.setdefault((kind, str(name)), place)
    return jobs, plans


def _send_jobs(
    context: CommandContext,
    jobs: Sequence[FileDocument],
    problems: list[str],
    *,
    dry_run: bool,
    plans: Sequence[PlannedChange],
) -> list[Any]:
    """Send the jobs, and return a row for each. Raises CommandError with the earlier `problems` and the server's."""
    pending_objects: dict[str, Any] = {}
    if dry_run:
        # The jobs may refer to calendars and channels that have not been written yet.
        pending_objects["calendars"] = {plan.name: plan.document for plan in plans if plan.kind == "calendar"}
        pending_objects["channels"] = [plan.name for plan in plans if plan.kind == "channel"]
    rows: list[Any] = []
    try:
        if jobs:
            with ProgressLine("checking jobs:" if dry_run else "checking and writing jobs:") as progress:
                if len(jobs) >= _MIN_JOBS_FOR_PROGRESS:
                    progress.update(len(jobs))
                rows = _apply(context, [job.value for job in jobs], dry_run=dry_run, **pending_objects)
    except Refused as error:
        if error.status != 400 or not error.errors:
            raise
        problems += [locate_problem(field.field, field.message, jobs) for field in error.errors]
    if problems:
        outcome = "nothing was written" if dry_run or not plans else "no job was written"
        raise UsageError(f"{outcome}: the files have errors", problems)
    return rows


def _apply(context: CommandContext, jobs: Sequence[Mapping[str, Any]], **options: Any) -> list[Applied]:
    if any(job.get("shadow") for job in jobs):
        require_shadow_support(context)
    try:
        return [*context.client.apply(jobs, **options)]
    except NotFound:
        message = f"{context.client.url} runs an older version, which can't check jobs in this way: upgrade it"
        raise CommandError(message, ExitCode.FAILED) from None
    except Refused as error:
        for option in ("script", "env_file"):
            if any(field.endswith(f".{option}") for field, _ in error.errors) and not _knows_option(context, option):
                raise CommandError(f"{context.client.url} runs an older version without {option}: upgrade it") from None
        raise


def _knows_option(context: CommandContext, name: str) -> bool:
    return any(option["name"] == name for option in context.client.executor("shell")["options"])


class InvalidJobError(Exception):
    """A job is invalid. `errors` holds pairs of a field and a message."""

    def __init__(self, errors: Sequence[tuple[str, str]]) -> None:
        super().__init__("\n".join(f"{field}: {message}" if field else message for field, message in errors))
        self.errors = errors


def check_job(context: CommandContext, job: Mapping[str, Any], secrets: Sequence[str] = ()) -> Applied:
    """Validate a job on the server as if `secrets` existed, and return what would change. Raises InvalidJobError."""
    try:
        return _apply(context, [job], dry_run=True, secrets=secrets)[0]
    except Refused as error:
        if error.status != 400 or not error.errors:
            raise
        problems = [(_JOB_INDEX_PATTERN.sub("", field), message) for field, message in error.errors]
        raise InvalidJobError(problems) from error


def locate_problem(field: str, message: str, jobs: Sequence[FileDocument]) -> str:
    """Prefix an error from the server with the file position and the name of the job that it concerns."""
    match = _JOB_INDEX_PATTERN.match(field)
    if match is None:
        return f"{field}: {message}" if field else message
    place, value = jobs[int(match[1])]
    name = value.get("name")
    return f"{place}: {f'{name}: ' if name else ''}{field[match.end() :] or 'the job'}: {message}"


def _plan_escalation_targets(plans: Sequence[PlannedChange]) -> list[PlannedChange]:
    """Return plans that create the new channels to which other channels escalate, because those must exist first. The
    plans leave out the channels' own escalations, since two channels may name each other."""
    channels = [plan for plan in plans if plan.kind == "channel"]
    targets = {name for plan in channels for name in (plan.new.get("escalate") or {}).get("to", ())}
    return [plan.without("escalate") for plan in channels if plan.old is None and plan.name in targets]


def _write_plan(context: CommandContext, plan: PlannedChange) -> None:
    """Write an object other than a job, if it has changed. Record a refusal in `plan.problem`."""
    from dkronpy.cli.jobs.apply_kinds import write_change

    if plan.old == plan.new:
        return
    try:
        write_change(context.client, plan)
    except Unavailable:
        raise
    except Refused as error:
        plan.problem = "; ".join(f"{field.field}: {field.message}" for field in error.errors) or str(error)


def print_changes(context: CommandContext, rows: Sequence[Mapping[str, Any]], *, detailed: bool) -> None:
    """Print what happened to each object, or what would happen."""
    output = context.output
    if output.format.is_structured:
        output.print_data(rows)
    elif output.format is OutputFormat.TABULAR:
        shown = ({**row, "name": _format_label(row), "fields": ",".join(_list_fields(row))} for row in rows)
        output.print_rows(shown, Listing(keys="name action fields"), "")
    else:
        for row in rows:
            fields = f" ({', '.join(_list_fields(row))})" if row["action"] == "changed" and not detailed else ""
            output.print_line(sanitize(f"{row['action']:9} {_format_label(row)}{fields}"), state_style(row["action"]))
            if detailed:
                for text, style in format_diff(row):
                    output.print_line(text, style)
    for row in rows:
        if "problem" in row:
            context.warn(f"{_format_label(row)}: {row['problem']}")
    warnings = [(_format_label(row), warning) for row in rows for warning in row.get("warnings", ())]
    for label, warning in warnings[:_MAX_PRINTED_WARNINGS]:
        context.warn(f"warning: {label}: {warning['field']}: {warning['message']}")
    if len(warnings) > _MAX_PRINTED_WARNINGS:
        context.note(f"dkron: {len(warnings) - _MAX_PRINTED_WARNINGS} more warnings: --format json shows all")


def _format_label(row: Mapping[str, Any]) -> str:
    """Return the name, with the kind unless it is a job: `group/database`."""
    return row["name"] if row["kind"] == "job" else f"{row['kind']}/{row['name']}"


def _list_fields(row: Mapping[str, Any]) -> list[str]:
    return [change["field"] for change in row["changes"]]


def _diff_lines(old: object, new: object) -> list[str]:
    """Return the lines of two values, each after a sign. Of two texts, only the surroundings of changes remain."""
    from difflib import unified_diff

    before = _lines_of(old)
    after = _lines_of(new)
    if before == after or len(before) < 2 or len(after) < 2:
        return [*(f"-{line}" for line in before), *(f"+{line}" for line in after)]
    _, _, *lines = unified_diff(before, after, lineterm="")
    return [re.sub(r"^@@ \S+ \+(\d+).*", r"@line \1", line) for line in lines]


def _lines_of(value: object) -> list[str]:
    if value in (None, ""):
        return []
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
    return text.removesuffix("\n").expandtabs(4).split("\n")


def format_diff(row: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield (line, style) pairs that show the old and new values of an object, and the next times that a job is due."""
    for change in row["changes"]:
        yield f"    {sanitize(change['field'])}:", ""
        for line in _diff_lines(change["old"], change["new"]):
            yield f"      {line[0]} {sanitize(line[1:])}".rstrip(), _DIFF_STYLES[line[0]]
    fires = row.get("fires", {})
    before, after = ([describe_fire(fire) for fire in fires.get(key, ())] for key in ("old", "new"))
    if before or after:
        yield "    next fires:", ""
    if before == after:
        yield from ((f"        {fire}", "dim") for fire in after)
    else:
        yield from ((f"      - {fire}", "red") for fire in before)
        yield from ((f"      + {fire}", "green") for fire in after)
