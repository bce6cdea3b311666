"""`dkron apply` and `dkron job apply`: create or replace jobs, groups, calendars, channels, roles and settings from
files.

The server checks and writes the jobs, all with one request. Everything is checked before anything is written."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, Any, Final, cast

from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.base.output import Format, Listing, plain, state_style
from dkronpy.cli.base.parser import add_command
from dkronpy.cli.base.terminal import Progress
from dkronpy.cli.jobs.schedules import describe_fire
from dkronpy.cli.jobs.shadows import require_shadows
from dkronpy.client import NotFound, Refused, Unavailable

if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Iterator, Mapping, Sequence

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.cli.jobs.apply_kinds import Plan
    from dkronpy.client import Applied, WhatIf
    from dkronpy.util.files.documents import Document

_MORE = """\
Files are YAML or JSON: one job, a list of jobs, or several documents; - reads
standard input. A directory stands for all .yml, .yaml and .json files in it.
Documents with kind: group, calendar, channel, role or settings define those.

Fields that a file leaves out get their defaults, but a shadow stays one. Jobs
that no file names stay as they are. If anything is invalid, nothing is written.
A job that someone else changes in the meantime is not overwritten."""
_KINDS: Final = ("group", "calendar", "channel", "role", "settings")
_MANY: Final = 1000
"""With at least this many jobs, the server needs seconds, so show what it is doing."""
_MAX_WARNINGS: Final = 20
"""The most warnings that are printed. The output for programs has all of them."""
_ERROR_PLACE: Final = re.compile(r"jobs\.([0-9]+)\.?")


def add_commands(commands: Subcommands) -> None:
    _add(commands, "dkron apply", "create or replace jobs, groups, calendars, channels, roles and settings from files")


def add_commands_to(group: Subcommands) -> None:
    _add(group, "dkron job apply", "create or replace jobs from files")


def _add(commands: Subcommands, name: str, about: str) -> None:
    command = add_command(
        commands,
        "apply",
        apply_files,
        about,
        more=_MORE,
        examples=[f"{name} jobs.yml --dry-run", f"dkron job show backup --format yaml | sed 's/30 2/30 3/' | {name} -"],
    )
    command.add_argument("files", metavar="FILE", nargs="+")
    command.add_argument(
        "--dry-run", action="store_true", help="only show what would change, also in the next month's runs"
    )


def apply_files(context: Context, arguments: Namespace) -> Exit:
    problems: list[str] = []
    jobs, plans = sort_documents(context, read_files(arguments.files), problems)
    rows: list[Any] = []
    if arguments.dry_run or problems or any(plan.old != plan.new for plan in plans):
        rows = _send(context, jobs, problems, dry_run=True, plans=plans)
    if arguments.dry_run:
        _print_dry_run(context, jobs, plans, rows)
        return Exit.OK
    done: list[Any] = []
    try:
        for plan in _prerequisites(plans):
            _write(context, plan)
        for plan in plans:
            _write(context, plan)
            done.append(plan.row())
        done += _send(context, jobs, [], dry_run=False, plans=plans)
    finally:
        if done:
            print_changes(context, [row for row in done if row["action"] != "failed"], detailed=False)
    if failed := [row for row in done if row["action"] == "failed"]:
        left = f"{len(failed)} jobs were not written: apply again"
        raise CommandError(failed[0]["problem"], Exit.UNREACHABLE, (left,))
    return Exit.FAILED if any("problem" in row for row in done) else Exit.OK


def _print_dry_run(context: Context, jobs: Sequence[Document], plans: Sequence[Plan], rows: Sequence[Any]) -> None:
    """Print the changes to the definitions, and to the runs. The tabular format has no place for the latter."""
    answer = None if context.output.form is Format.TABULAR else _changed_runs(context, jobs, plans, rows)
    runs = {job["name"]: {"runs": job} for job in answer["jobs"]} if answer else {}
    rows = [*(plan.row() for plan in plans), *(row | runs.get(row["name"], {}) for row in rows)]
    print_changes(context, rows, detailed=True)
    if answer and context.output.form is Format.PRETTY:
        from dkronpy.cli.jobs.whatif_report import print_report

        context.output.line()
        print_report(context, answer)


def _changed_runs(
    context: Context, jobs: Sequence[Document], plans: Sequence[Plan], rows: Sequence[Any]
) -> WhatIf | None:
    """Return what would happen to the next month's runs; None if no job or calendar would be written, or if the server
    doesn't tell."""
    left = {row["name"] for row in rows if row["action"] not in ("created", "changed")}
    question: dict[str, Any] = {
        "jobs": [job.value for job in jobs if str(job.value["name"]) not in left],
        "calendars": {plan.name: plan.written for plan in plans if plan.kind == "calendar" and plan.old != plan.new},
    }
    if not any(question.values()):
        return None
    try:
        return context.client.what_if(question | ({"busiest": 0} if context.output.form.structured else {}))
    except Refused as error:
        why = f"{context.client.url} runs an older version" if isinstance(error, NotFound) else error
        context.note(plain(f"dkron: the changes to the next month's runs are not shown: {why}"))
        return None


def read_files(names: Sequence[str]) -> list[Document]:
    """Return the documents of these files and directories. Raises CommandError."""
    from dkronpy.cli.base.files import documents_in

    return [document for name in names for file in documents_in(name) for document in _read(file)]


def _read(name: str) -> list[Document]:
    """Return the documents of a file. Raises CommandError if it can't be read, or belongs to another program."""
    from dkronpy.cli.base.files import display_name, read_argument
    from dkronpy.util.files.documents import read_documents
    from dkronpy.util.files.kinds import kind_of_document, kind_of_text

    source, text = display_name(name), read_argument(name)
    if kind := kind_of_text(text, source):
        raise CommandError(f"{source} is {kind}", Exit.USAGE)
    try:
        with Progress(f"reading {source}, kB") as progress:
            documents = read_documents(text, source, lambda done, total: progress.update(done >> 10, total >> 10))
    except ValueError as error:
        raise CommandError(str(error), Exit.USAGE) from error
    for document in documents:
        if kind := kind_of_document(document.value, source):
            raise CommandError(f"{document.place} is {kind}", Exit.USAGE)
    if not documents:
        raise CommandError(f"{source} is empty", Exit.USAGE)
    return [part for document in documents for part in _unwrapped(document)]


def _unwrapped(document: Document) -> list[Document]:
    """Return the jobs of an object that contains only `jobs: […]`. Raises CommandError."""
    if not isinstance(document.value, dict) or "name" in document.value:
        return [document]
    value = cast("dict[Any, Any]", document.value)
    jobs: object = value.get("jobs", value)
    if isinstance(jobs, list) and len(value) == 1:
        items = enumerate(cast("list[object]", jobs), 1)
        return [document._replace(place=f"{document.place}, item {index}", value=item) for index, item in items]
    if isinstance(jobs, dict) and (named := _name_before_job(cast("dict[Any, Any]", jobs))):
        problem = f"write a list of jobs, each with its name: - name: {named}"
    elif "jobs" not in value:
        return [document]
    elif isinstance(jobs, list):
        others = ", ".join(str(key) for key in value if key != "jobs")
        problem = f"remove {others}, or write the jobs in a file of their own"
    else:
        problem = "jobs: must be a list of jobs, each with a name"
    raise CommandError(f"{document.place}: {problem}", Exit.USAGE)


def _name_before_job(fields: dict[Any, Any]) -> str:
    """Return the first key whose value is a job."""
    jobs = (key for key, job in fields.items() if isinstance(job, dict) and ("schedule" in job or "executor" in job))
    return str(next(jobs, ""))


def sort_documents(
    context: Context, documents: Sequence[Document], problems: list[str]
) -> tuple[list[Document], list[Plan]]:
    """Return the documents of jobs, and the plans of all others. Adds to the problems."""
    jobs: list[Document] = []
    plans: list[Plan] = []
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
        kind, name = str(data.get("kind", "job")), data.get("name", "")
        label = str(name) if kind == "job" else f"{kind}/{name}"
        if kind not in ("job", *_KINDS):
            problems.append(f"{place}: kind: unknown kind {kind!r}; use job, {', '.join(_KINDS)}")
        elif name and (kind, str(name)) in places:
            problems.append(f"{place}: {label}: is also in {places[kind, str(name)]}; keep one of them")
        elif kind == "job":
            jobs.append(document._replace(value={key: data[key] for key in data if key != "kind"}))
        else:
            from dkronpy.cli.jobs.apply_kinds import planned

            try:
                plans.append(planned(context.client, document, channels))
            except ValueError as error:
                problems.extend(f"{place}: {line}" for line in str(error).splitlines())
        places.setdefault((kind, str(name)), place)
    return jobs, plans


def _send(
    context: Context, jobs: Sequence[Document], problems: list[str], *, dry_run: bool, plans: Sequence[Plan]
) -> list[Any]:
    """Send the jobs to the server. Return what it did or would do. Raises CommandError with every problem."""
    named: dict[str, Any] = {}
    if dry_run:
        named["calendars"] = {plan.name: plan.written for plan in plans if plan.kind == "calendar"}
        named["channels"] = [plan.name for plan in plans if plan.kind == "channel"]
    rows: list[Any] = []
    try:
        if jobs:
            with Progress("checking jobs:" if dry_run else "checking and writing jobs:") as progress:
                if len(jobs) >= _MANY:
                    progress.update(len(jobs))
                rows = _apply(context, [job.value for job in jobs], dry_run=dry_run, **named)
    except Refused as error:
        if error.status != 400 or not error.errors:
            raise
        problems += [placed_problem(field.field, field.message, jobs) for field in error.errors]
    if problems:
        what = "nothing was written" if dry_run or not plans else "no job was written"
        raise CommandError(f"{what}: the files have errors", Exit.USAGE, tuple(problems))
    return rows


def _apply(context: Context, jobs: Sequence[Mapping[str, Any]], **options: Any) -> list[Applied]:
    if any(job.get("shadow") for job in jobs):
        require_shadows(context)
    try:
        return [*context.client.apply(jobs, **options)]
    except NotFound:
        message = f"{context.client.url} runs an older version, which can't check jobs in this way: upgrade it"
        raise CommandError(message, Exit.FAILED) from None


class InvalidJob(Exception):
    """A job has errors: the field and the message of each. The exception's text has a line for each."""

    def __init__(self, errors: Sequence[tuple[str, str]]) -> None:
        super().__init__("\n".join(f"{field}: {message}" if field else message for field, message in errors))
        self.errors = errors


def check_job(context: Context, job: Mapping[str, Any], secrets: Sequence[str] = ()) -> Applied:
    """Return what writing a job would change, once these `secrets` exist. Raises InvalidJob."""
    try:
        return _apply(context, [job], dry_run=True, secrets=secrets)[0]
    except Refused as error:
        if error.status != 400 or not error.errors:
            raise
        raise InvalidJob([(_ERROR_PLACE.sub("", field.field), field.message) for field in error.errors]) from error


def placed_problem(field: str, message: str, jobs: Sequence[Document]) -> str:
    """Return the server's message with the place in the file."""
    match = _ERROR_PLACE.match(field)
    if match is None:
        return f"{field}: {message}" if field else message
    place, value = jobs[int(match[1])]
    name = value.get("name")
    return f"{place}: {f'{name}: ' if name else ''}{field[match.end() :] or 'the job'}: {message}"


def _prerequisites(plans: Sequence[Plan]) -> list[Plan]:
    """Return the new channels to which others escalate. They are first written without their own escalations, because
    two channels may name each other."""
    channels = [plan for plan in plans if plan.kind == "channel"]
    named = {name for plan in channels for name in (plan.new.get("escalate") or {}).get("to", ())}
    return [plan.without("escalate") for plan in channels if plan.old is None and plan.name in named]


def _write(context: Context, plan: Plan) -> None:
    """Write a group, calendar, channel or the settings."""
    from dkronpy.cli.jobs.apply_kinds import write

    if plan.old == plan.new:
        return
    try:
        write(context.client, plan)
    except Unavailable:
        raise
    except Refused as error:
        plan.problem = "; ".join(f"{field.field}: {field.message}" for field in error.errors) or str(error)


def print_changes(context: Context, rows: Sequence[Mapping[str, Any]], *, detailed: bool) -> None:
    """Print what happened to each object, or what would happen."""
    output = context.output
    if output.form.structured:
        output.data(rows)
    elif output.form is Format.TABULAR:
        shown = ({"name": _label(row), "action": row["action"], "fields": ",".join(_fields(row))} for row in rows)
        output.rows(shown, Listing((), ("name", "action", "fields")), "")
    else:
        for row in rows:
            fields = f" ({', '.join(_fields(row))})" if row["action"] == "changed" and not detailed else ""
            output.line(plain(f"{row['action']:9} {_label(row)}{fields}"), state_style(row["action"]))
            if detailed:
                for text, style in difference(row):
                    output.line(text, style)
    for row in rows:
        if "problem" in row:
            context.note(plain(f"dkron: {_label(row)}: {row['problem']}"))
    warnings = [(_label(row), warning) for row in rows for warning in row.get("warnings", ())]
    for label, warning in warnings[:_MAX_WARNINGS]:
        context.note(plain(f"dkron: warning: {label}: {warning['field']}: {warning['message']}"))
    if len(warnings) > _MAX_WARNINGS:
        context.note(f"dkron: {len(warnings) - _MAX_WARNINGS} more warnings: --format json shows all")


def _label(row: Mapping[str, Any]) -> str:
    """Return the name, with the kind unless it is a job: `group/database`."""
    return row["name"] if row["kind"] == "job" else f"{row['kind']}/{row['name']}"


def _fields(row: Mapping[str, Any]) -> list[str]:
    return [change["field"] for change in row["changes"]]


def difference(row: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield lines for an object's changes and fires, with their styles."""
    for change in row["changes"]:
        yield f"    {plain(change['field'])}:", ""
        for sign, style, value in (("-", "red", change["old"]), ("+", "green", change["new"])):
            if value not in (None, ""):
                lines = (value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)).split("\n")
                yield from ((f"      {sign} {plain(line)}".rstrip(), style) for line in lines)
    fires = row.get("fires", {})
    before, after = ([describe_fire(fire) for fire in fires.get(key, ())] for key in ("old", "new"))
    if before or after:
        yield "    next fires:", ""
    if before == after:
        yield from ((f"        {fire}", "dim") for fire in after)
    else:
        yield from ((f"      - {fire}", "red") for fire in before)
        yield from ((f"      + {fire}", "green") for fire in after)
