"""Reads the files of `dkron apply`, tells jobs from other documents, and knows which fields belong in a file."""

import functools
import json
import os
import re
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Final, NamedTuple, cast

import msgspec

from dkronpy.client import Job
from dkronpy.console.context import CommandContext, UsageError, as_usage_error
from dkronpy.console.scripts import embed_script, find_local_file
from dkronpy.console.terminal import ProgressLine
from dkronpy.core.options.options import PluginDescription
from dkronpy.core.options.script_fields import expand_script
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.client.short_form import FileJob, Path
    from dkronpy.features.documents.kinds import PlannedChange
    from dkronpy.util.files.lines import Lines

_NON_JOB_KINDS: Final = ("group", "calendar", "channel", "role", "settings")
JOB_INDEX_PATTERN: Final = re.compile(r"jobs\.([0-9]+)\.?")
"""Matches the start of a field path in the server's errors, such as `jobs.3.` for the fourth job of the request."""


class FileObject(NamedTuple):
    """An object in a file. `path` leads to it from the list of the file's documents. `written` is only set for jobs."""

    source: str
    value: Any
    lines: Lines | None = None
    path: Path = ()
    written: FileJob | None = None

    def locate(self, path: Path = ()) -> str:
        """Return the file and line of this object, or of another path in its file. The first call is slow."""
        path = path or self.path
        if self.lines is not None and (line := self.lines.find(path)):
            return f"{self.source}, line {line}"
        return self.position

    @property
    def position(self) -> str:
        """The place of the object without a line: `jobs.yml, document 2, item 1`."""
        numbers = (key + 1 for key in self.path if isinstance(key, int))
        places = (f"{word} {number}" for word, number in zip(("document", "item", "step"), numbers, strict=False))
        return ", ".join((self.source, *places))


def read_files(
    context: CommandContext, names: Sequence[str], *, strict: bool = False, offline: bool = False
) -> list[FileObject]:
    """Return the objects in these files and directories. Jobs are in the long form, with the scripts that they name.
    Raises CommandError, with `strict` also for a warning."""
    from dkronpy.console.files import list_document_files
    from dkronpy.features.documents.unused_defaults import without_unused_defaults

    @functools.cache
    def ask_server(executor: str) -> PluginDescription | None:
        found = () if offline else context.client.executors()
        return next((msgspec.convert(each, PluginDescription) for each in found if each["name"] == executor), None)

    def complete(document: FileObject, folder: str) -> FileObject:
        if document.written is None:
            return document
        job = without_unused_defaults(document.written, ask_server)
        return _with_script(context, document._replace(value=job), folder, strict=strict)

    files = [file for name in names for file in list_document_files(name)]
    problems: list[str] = []
    found = [(document, os.path.dirname(file)) for file in files for document in _read_file(file, problems)]
    if problems:
        raise UsageError("the files have errors", [*dict.fromkeys(problems)])
    return [complete(document, folder) for document, folder in found]


def _with_script(context: CommandContext, document: FileObject, folder: str, *, strict: bool) -> FileObject:
    try:
        job = embed_script(document.value, folder)
    except UsageError as error:
        field = "script_file" if "script_file" in expand_script(document.value)["executor_config"] else "script"
        raise UsageError(f"{_locate_field(document, f'executor_config.{field}')[0]}: {error}") from error
    if (file := find_local_file(job, folder)) and "executor_config.command" not in str(job.get("intended")):
        fix = f"To send it along, write script_file: {file} instead"
        place, _ = _locate_field(document, "executor_config.command")
        problem = f"{place}: {file} is a file here, which nodes won't find. {fix}"
        if strict:
            raise UsageError(problem, ["If the nodes have it too, write intended: [executor_config.command]"])
        context.warn(f"warning: {problem}")
    return document._replace(value=job)


def _read_file(name: str, problems: list[str]) -> Iterator[FileObject]:
    """Yield the objects in a file, and append mistakes in the short form to `problems`. Raises CommandError if the
    file is unreadable, or for example a crontab."""
    from dkronpy.console.files import display_name, read_input_file
    from dkronpy.util.files.documents import parse_documents
    from dkronpy.util.files.kinds import kind_of_document, kind_of_text
    from dkronpy.util.files.lines import Lines
    from dkronpy.util.files.text import decode_document

    source = display_name(name)
    text = read_input_file(name, decode_document)
    if kind := kind_of_text(text, source):
        raise UsageError(f"{source} is {kind}")
    suffix = ".json" if source.endswith(".json") else ""
    with as_usage_error(f"{source}: "), ProgressLine(f"reading {source}, kB") as progress:
        values = parse_documents(
            text, suffix, lambda done, total: progress.update(done >> 10, total >> 10), has_jobs=True
        )
    lines = Lines(text)
    whole = (FileObject(source, value, lines, (index,)) for index, value in enumerate(values) if value is not None)
    documents = [item for document in whole for item in _split_list(document)]
    if not documents:
        raise UsageError(f"{source} is empty")
    for document in documents:
        if kind := kind_of_document(document.value, source):
            raise UsageError(f"{document.position} is {kind}")
        yield from _expand(document, problems)


def _split_list(document: FileObject) -> list[FileObject]:
    if not isinstance(document.value, list):
        return [document]
    items: list[Any] = document.value
    return [document._replace(value=item, path=(*document.path, index)) for index, item in enumerate(items)]


def _expand(document: FileObject, problems: list[str]) -> Iterator[FileObject]:
    """Yield the objects that a document stands for, with jobs in the long form."""
    from dkronpy.client.short_form import Part, ShortFormError, expand_in_file, without_extensions

    if isinstance(document.value, dict):
        document = document._replace(value=without_extensions(document.value))
    items = [document]
    defaults = None
    if _wraps_jobs(document):
        items = _split_list(document._replace(value=document.value["jobs"], path=(*document.path, "jobs")))
        defaults = Part((*document.path, "defaults"), document.value.get("defaults") or {})
    for item in items:
        if not isinstance(item.value, dict) or item.value.get("kind", "job") != "job":
            yield item
            continue
        try:
            jobs = expand_in_file(Part(item.path, item.value), defaults if defaults and defaults.fields else None)
        except ShortFormError as error:
            problems.append(f"{item.locate(error.path)}: {error}")
        else:
            yield from (item._replace(value=job.fields, path=job.parts[0].path, written=job) for job in jobs)


def _wraps_jobs(document: FileObject) -> bool:
    """Return whether a document is `jobs: […]`. Raises CommandError for similar layouts that aren't supported."""
    if not isinstance(document.value, dict) or "name" in document.value:
        return False
    value = cast("dict[Any, Any]", document.value)
    jobs: object = value.get("jobs", value)
    others = ", ".join(str(key) for key in value if key not in ("jobs", "defaults", "description"))
    if not isinstance(value.get("defaults") or {}, dict):
        problem = "defaults: must be an object with fields of a job"
    elif "defaults" in value and "jobs" not in value:
        problem = "defaults: only applies to the list under jobs, in the same document: write the jobs there"
    elif isinstance(jobs, dict) and (job_key := _find_job_key(cast("dict[Any, Any]", jobs))):
        problem = f"write a list of jobs, each with its name: - name: {job_key}"
    elif "jobs" not in value:
        return False
    elif not isinstance(jobs, list):
        problem = "jobs: must be a list of jobs, each with a name"
    elif others == "default":
        problem = "default: unknown field; did you mean defaults?"
    elif others:
        problem = f"remove {others}, or move under defaults what all jobs share"
    else:
        return True
    raise UsageError(f"{document.locate()}: {problem}")


def _find_job_key(fields: dict[Any, Any]) -> str:
    """Detect jobs that are written as a mapping from name to job. Return the first such name, or an empty text."""
    signs = {"schedule", "executor", "command", "script", "steps"}
    jobs = (key for key, job in fields.items() if key != "executor_config" and isinstance(job, dict) and signs & {*job})
    return str(next(jobs, ""))


def split_documents(
    context: CommandContext, documents: Sequence[FileObject], problems: list[str], *, offline: bool = False
) -> tuple[list[FileObject], list[PlannedChange]]:
    """Return the documents that are jobs, and a planned change for each other document. Append errors to `problems`."""
    jobs: list[FileObject] = []
    plans: list[PlannedChange] = []
    places: dict[tuple[str, object], FileObject] = {}
    objects = (document.value for document in documents if isinstance(document.value, dict))
    channels = {str(value.get("name")) for value in objects if value.get("kind") == "channel"}
    for document in documents:
        value = document.value
        if not isinstance(value, dict):
            fix = "YAML or JSON that begins with a name" if isinstance(value, str) else "an object with a name"
            problems.append(f"{document.locate()}: not a job: write {fix}")
            continue
        data = cast("dict[str, Any]", value)
        kind = str(data.get("kind", "job"))
        name = data.get("name", "")
        label = str(name) if kind == "job" else f"{kind}/{name}"
        if kind not in ("job", *_NON_JOB_KINDS):
            problems.append(f"{document.locate()}: kind: unknown kind {kind!r}; use job, {', '.join(_NON_JOB_KINDS)}")
        elif name and (kind, str(name)) in places:
            other = places[kind, str(name)].locate()
            problems.append(f"{document.locate()}: {label}: is also in {other}; keep one of them")
        elif kind == "job":
            jobs.append(document._replace(value={key: data[key] for key in data if key != "kind"}))
        else:
            from dkronpy.features.documents.kinds import plan_change
            from dkronpy.util.files.documents import FileDocument

            place = document.position
            try:
                plans.append(plan_change(None if offline else context.client, FileDocument(place, value), channels))
                plans[-1].location = place
            except ValueError as error:
                problems.extend(f"{document.locate()}: {line}" for line in str(error).splitlines())
        places.setdefault((kind, str(name)), document)
    return jobs, plans


def locate_problems(problems: Iterable[tuple[str, str]], jobs: Sequence[FileObject]) -> list[str]:
    """Like `locate_problem`, but name a mistake only once that several jobs inherit from their chain or `defaults`."""
    from dkronpy.client.short_form import find_written

    lines: dict[tuple[object, ...], str] = {}
    for field, message in problems:
        origin: tuple[object, ...] = (field,)
        match = JOB_INDEX_PATTERN.match(field)
        if match is not None and (written := jobs[int(match[1])].written) is not None:
            name, *keys = field[match.end() :].split(".")
            parameters: Any = written.fields.get("parameters")
            if name == "parameters" and keys and keys[0].isdecimal() and isinstance(parameters, list):
                # Each step has a copy of its chain's parameters, at a position of its own.
                origin = written.chain or match[1], repr(cast("list[object]", parameters)[int(keys[0])]), *keys[1:]
            else:
                origin = jobs[int(match[1])].source, *find_written(written.parts, field[match.end() :])
        if (*origin, message) not in lines:
            lines[*origin, message] = locate_problem(field, message, jobs)
    return [*lines.values()]


def locate_problem(field: str, message: str, jobs: Sequence[FileObject]) -> str:
    """Prefix an error from the server with the line, the job and the field that it concerns, as they were written."""
    from dkronpy.client.short_form import ALL_OPTIONS

    match = JOB_INDEX_PATTERN.match(field)
    if match is None:
        return f"{field}: {message}" if field else message
    job = jobs[int(match[1])]
    place, field = _locate_field(job, field[match.end() :])
    if field == "executor" and message.startswith("is missing"):
        message += ". With a command, script or url, you can leave it out"
    elif message.startswith("unknown field") and "." not in field:
        message = re.sub(rf"executor_config\.(?=(?:{'|'.join(ALL_OPTIONS)})\?)", "", message)
    name = job.value.get("name")
    return f"{place}: {f'{name}: ' if name else ''}{field or 'the job'}: {message}"


def _locate_field(job: FileObject, field: str) -> tuple[str, str]:
    """Return the file and line of a field of the long form, and the name that it has there."""
    from dkronpy.client.short_form import find_written

    path, name = find_written(job.written.parts, field) if job.written else ((), field)
    return job.locate(path), name


def note_manual_jobs(context: CommandContext, jobs: Sequence[FileObject]) -> None:
    if names := [str(job.value["name"]) for job in jobs if job.written and job.written.is_manual_by_default]:
        context.warn(f"{join_names(names)}: manual (no schedule and no parent): start with dkron job run {names[0]}")


def locate_warnings(plans: Sequence[PlannedChange]) -> list[str]:
    return [f"{plan.location}: {each['field']}: {each['message']}" for plan in plans for each in plan.warnings]


def get_editable_fields(job: Job) -> dict[str, Any]:
    """Return the fields that a user has set, without counters, timestamps and defaults. Fields that only a newer server
    knows are kept. Environment variables, which the API returns as a JSON text, become an object."""
    from dkronpy.core.model.job import Job as Definition

    defaults = Definition(name="", every_node=False).to_document()
    editable = {field: value for field, value in job.items() if field in defaults or field not in Job.__annotations__}
    config = job["executor_config"]
    if job["executor"] == "shell" and (env := config.get("env", "")).startswith("{"):
        editable["executor_config"] = {**config, "env": json.loads(env)}
    return {field: value for field, value in editable.items() if value is not None and value != defaults.get(field)}
