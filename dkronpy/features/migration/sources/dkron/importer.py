"""Converts jobs and executions that were read from Dkron, or from another dkronpy cluster, for an import.

Values that are merely invalid here are left to `core/dkron_compat.py`, which the API uses, too. The rules in
this module can't be shared with the API. They depend on Dkron's version (schedules, tags) or on its other jobs (a
missing parent). Or they rewrite values that the API must read differently (`shell: yes`, the tag `a:b:2`, a null tag)
or must reject (a name with invalid characters)."""

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, cast

from dkronpy.core.dkron_compat import amend_dkron_job, amend_schedule
from dkronpy.core.model.backup_fields import BackupCounters
from dkronpy.core.model.job import Job
from dkronpy.core.model.names import replace_invalid_chars, to_job_name
from dkronpy.core.model.nodes.member import has_zero_count, strip_tag_count
from dkronpy.core.model.runs.execution_spec import IMPORTABLE_STATES, ExecutionSpec
from dkronpy.core.options import executors
from dkronpy.core.options.dkron_compat import amend_command
from dkronpy.core.options.option_texts import options_as_text
from dkronpy.core.options.options import GO_TRUE_WORDS
from dkronpy.core.options.processors import check_processors
from dkronpy.core.values.document import writable_fields
from dkronpy.core.values.fields import MAX_NAME_CHARS
from dkronpy.core.values.scalars import as_bool
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.features.migration.importer.changes import ChangeKind
from dkronpy.features.migration.importer.dump import CUTOVER_METADATA_KEY, DkronDialect, DkronDump, Json, detect_dialect
from dkronpy.features.migration.importer.imported_job import ImportedJob, SourceFires
from dkronpy.features.migration.model.migration import Counterpart, OldScheduler
from dkronpy.features.migration.sources.dkron.definitions import fingerprint_job
from dkronpy.features.migration.sources.dkron.schedules import dkron_fires, translate_schedule
from dkronpy.features.migration.sources.dkron.tags import convert_own_tags

# ---- Takes the jobs and executions of another dkronpy server as they are.

_JOB_FIELDS: Final = (*(field.name for field in writable_fields(Job)), *BackupCounters.__struct_fields__)
_EXECUTION_FIELDS: Final = ExecutionSpec.__struct_fields__


def is_dkronpy_job(job: Json) -> bool:
    return "catchup" in job


def copy_dkronpy_job(job: Json, executions: Iterable[Json]) -> ImportedJob:
    """Return a job with its executions that have ended."""
    name = str(job.get("name"))
    ended = [run for run in executions if run.get("job_name") == name and run.get("state") in IMPORTABLE_STATES]
    copies = tuple(_pick_fields(_EXECUTION_FIELDS, run) for run in ended)
    schedule = job.get("schedule") or ""
    return ImportedJob(name, _pick_fields(_JOB_FIELDS, job), "dkronpy", schedule=schedule, executions=copies)


def _pick_fields(names: Iterable[str], record: Json) -> Json:
    return {name: record[name] for name in names if record.get(name) is not None}


# ---- Turns Dkron's jobs and executions into what `/v1/restore` and `/v1/jobs/{job}/executions` accept.

_COPIED_FIELDS: Final = (
    *("displayname", "timezone", "owner", "owner_email", "disabled", "metadata", "retries", "concurrency", "executor"),
    *("executor_config", "ephemeral", "starts_at", "expires_at"),
    *("success_count", "error_count", "last_success", "last_error"),
)
_REGEX_CHAR_PATTERN: Final = re.compile(r"[\\^$*+?()\[\]{}|]")
"""Marks a tag's value as a regular expression. A dot does not: addresses and versions contain dots."""
_BASE64_PATTERN: Final = re.compile(r"(?:[A-Za-z0-9+/]{4})*+(?:[A-Za-z0-9+/]{2}[A-Za-z0-9+/=]=)?")
_REDIRECT_CODE_PATTERN: Final = re.compile(r"30[12378]")
_FINAL_STATUSES: Final = frozenset({"success", "failed", "partially_failed"})
_PERMISSIVE_FLAGS: Final = ("shell", "tlsNoVerifyPeer", "tlsInsecureSkipVerify")
"""The options that allow more if they are true."""
_CHANGE_KINDS: Final = {
    "name": ChangeKind.NAME,
    "parent_job": ChangeKind.NAME,
    "tags": ChangeKind.COUNT,
    "processors": ChangeKind.PROCESSOR,
    "schedule": ChangeKind.FIELDS,
}
"""The kinds of the changes that `dkron_compat` makes, by field."""


def convert_dump(dump: DkronDump, *, now: TimeNs) -> list[ImportedJob]:
    """Return every job with its executions."""
    names = frozenset(str(job.get("name")) for job in dump.jobs)
    original_names: dict[str, str] = {}

    def convert(source: Json) -> ImportedJob:
        original = str(source.get("name"))
        if is_dkronpy_job(source):
            return copy_dkronpy_job(source, dump.executions.get(original, ()))
        name = to_job_name(original)
        dialect = detect_dialect(source)
        try:
            if (other := original_names.setdefault(name, original)) != original:
                fix = "rename one of them"
                raise ValueError(f"name: {original!r} and {other!r} would both be named {name!r} here: {fix}")
            draft = _convert_job(source, dialect, names, now)
            executions = convert_executions(dump.executions.get(original, ()), original)
            convert_own_tags(draft, dialect, executions)
            draft.document["status"] = _status(source, dialect, executions)
            if not draft.document.get("parent_job"):
                draft.source_fires = _source_fires(source, draft.document, dialect)
            return replace(draft.build(), executions=executions)
        except ValueError as error:
            return ImportedJob(name, {}, "Dkron", problem=str(error))

    jobs = [*map(convert, dump.jobs)]
    for source, job in zip(dump.jobs, jobs, strict=True):
        if not job.problem:
            name = str(source.get("name"))
            definition = fingerprint_job(source) if dump.url else {}  # only a running Dkron is watched
            job.counterpart = Counterpart(
                OldScheduler.DKRON, name, dump.url, schedule=job.schedule, definition=definition
            )
    return jobs


def _source_fires(source: Json, document: Json, dialect: DkronDialect) -> SourceFires:
    name = str(source.get("name"))
    schedule = source.get("schedule") or ""
    timezone = document.get("timezone") or ""
    starts = read_time_field(document, "starts_at")
    expires = read_time_field(document, "expires_at")

    def read(after: TimeNs, count: int) -> list[TimeNs]:
        after = max(after, starts - 1)
        try:
            due = read_time_field(source, "next") or None
            times = dkron_fires(schedule, timezone, dialect, job=name, after=after, count=count, next_fire=due)
        except ValueError:  # its parent is missing, so Dkron never read the schedule, or it fires after 2262
            return []
        return [fire for fire in times if not expires or fire <= expires]

    return read


def _convert_job(source: Json, dialect: DkronDialect, names: frozenset[str], now: TimeNs) -> ImportedJob:
    """Convert a job of Dkron. `names` are those of all its jobs. Raises ValueError, which names the field."""
    original = _get_text(source, "name")
    name = _convert_name(original)
    document: Json = {"name": name} | _pick_fields(_COPIED_FIELDS, source)
    draft = ImportedJob(to_job_name(str(source.get("name"))), document, "Dkron")
    if CUTOVER_METADATA_KEY in (metadata := _as_mapping(source.get("metadata"), "metadata")):
        document["metadata"] = {key: value for key, value in metadata.items() if key != CUTOVER_METADATA_KEY}
        draft.was_cut_over = bool(document.get("disabled"))
    if name != original:
        document["displayname"] = document.get("displayname") or original
        document["hash_id"] = original
        text = f"{original!r} is not a valid name here: the job is named {name!r} and displayed as before"
        draft.add_change(ChangeKind.NAME, text)
    parent = _get_text(source, "parent_job")
    draft.schedule = schedule = _get_text(source, "schedule")
    if parent in names:
        document["parent_job"] = _convert_name(parent)
    elif parent:
        document["schedule"] = "@manually"
        text = f"its parent {parent!r} does not exist, so nothing starts it: it becomes @manually"
        draft.add_change(ChangeKind.PARENT, text)
    else:
        try:
            timezone = _get_text(source, "timezone")
            document["schedule"], changes = translate_schedule(schedule, timezone, dialect, job=original, now=now)
            draft.changes += tuple(changes)
        except ValueError as error:
            if amend_schedule(schedule, original) is None:
                raise ValueError(f"schedule: {error}") from error
            document["schedule"] = schedule  # `dkron_compat` rewrites it below
    if source.get("executor_config") is not None:
        document["executor_config"] = _convert_config(draft, source)
    document["tags"] = _convert_tags(draft, _get_texts(source, "tags"), dialect)
    document["processors"] = Json()
    for processor, config in _as_mapping(source.get("processors"), "processors").items():
        options = _as_mapping(config, processor).items()
        document["processors"][processor] = {key: _as_text(value) for key, value in options if key != "reporting_node"}
    draft.document, notes = amend_dkron_job(document, stored=True)
    draft.document = amend_command(draft.document, notes, stored=True)
    for field, note in (*notes, *_predict_failures(draft.document)):
        draft.add_change(_CHANGE_KINDS.get(field.partition(".")[0], ChangeKind.MEANING), f"{field}: {note}")
    for field, problem in check_processors(draft.document["processors"]):
        draft.add_change(ChangeKind.PROCESSOR, f"{field}: {problem}")
    if source.get("executor") == "http":
        _convert_http(draft)
    return draft


def _convert_http(draft: ImportedJob) -> None:
    config: Json = draft.document.get("executor_config") or {}
    if not (codes := config.get("expectCode")):
        draft.add_change(ChangeKind.CODES, "without expectCode, every HTTP status was a success; here only 2xx is")
    elif _REDIRECT_CODE_PATTERN.search(codes):
        text = "expectCode has a redirect, which Dkron followed; here it ends the run: remove that code to follow it"
        draft.add_change(ChangeKind.CODES, text)
    if config:  # Dkron's executor ignores the proxy of its environment.
        draft.document["executor_config"] = {"noProxy": "true"} | config


def _convert_name(name: str) -> str:
    """Return a valid name, unless the name is only too long: `dkron_compat` shortens it."""
    return name if len(name) > MAX_NAME_CHARS and replace_invalid_chars(name) == name else to_job_name(name)


def _convert_config(draft: ImportedJob, source: Json) -> Json:
    """Return the executor's options without the flags that were off in Dkron but would be on here, such as `yes`."""
    texts = _get_texts(source, "executor_config")
    config: Json = {**source["executor_config"], **texts}  # null options stay, for `dkron_compat` to remove
    off = [key for key in _PERMISSIVE_FLAGS if as_bool(config.get(key)) is True and config[key] not in GO_TRUE_WORDS]
    for key in off:
        note = f"executor_config.{key}: Dkron read {config[key]!r} as false, so it is left out"
        draft.add_change(ChangeKind.MEANING, note)
    return {key: value for key, value in config.items() if key not in off}


def _predict_failures(document: Json) -> list[tuple[str, str]]:
    """Return why every run of the job will fail, as (field, message). Only built-in executors are checked."""
    executor = _get_text(document, "executor")
    if executor and executor not in executors.BUILT_IN_EXECUTORS:
        return []
    readable = cast("Json", options_as_text(document)[0])
    return [*executors.config_warnings(executor, readable.get("executor_config", {}))]


def _convert_tags(draft: ImportedJob, tags: Mapping[str, str], dialect: DkronDialect) -> dict[str, str]:
    """Return tags that select the same nodes as in Dkron. A value can end with a count of nodes, as in `web:2`."""
    converted: dict[str, str] = {}
    counted = 0
    for key, value in tags.items():
        text, *rest = value.split(":")
        converted[key] = value
        if len(rest) == 1 and rest[0].isascii() and rest[0].isdigit() and int(rest[0]):
            counted += 1
        elif len(rest) == 1 and dialect is DkronDialect.V1 and rest[0] in ("", "0"):
            converted[key] = text
            note = f"tag {key}: {value!r} selected all matching nodes, so it becomes {text!r}"
            draft.add_change(ChangeKind.COUNT, note)
        elif len(rest) > 1 and dialect is DkronDialect.V4 and strip_tag_count(value) != value:  # such as `a:b:2`
            converted[key] = text
            note = f"tag {key}: Dkron only used the {text!r} of {value!r}, so it becomes {text!r}"
            draft.add_change(ChangeKind.COUNT, note)
        elif rest and dialect is DkronDialect.V4:  # `dkron_compat` rewrites invalid counts
            if has_zero_count(value):
                draft.add_change(ChangeKind.COUNT, f"tag {key}: {value!r} selects no node, as in Dkron")
        elif rest:
            raise ValueError(f"tags.{key}: {value!r} has an invalid count: write a number from 1")
        elif dialect is DkronDialect.V1 and _REGEX_CHAR_PATTERN.search(value):
            text = f"tag {key}: {value!r} was a regular expression; here it only matches nodes with exactly this value"
            draft.add_change(ChangeKind.PATTERN, text)
    if counted > 1 and dialect is DkronDialect.V1:
        text = "several tags have counts: Dkron applied them to one list of nodes, but here the smallest one applies"
        draft.add_change(ChangeKind.COUNT, text)
    return converted


def convert_executions(sources: Sequence[Json], job: str) -> tuple[Json, ...]:
    """Return the job's executions. If two have the same group, attempt and node, keep the one that ended last. Dkron's
    list also has executions of jobs whose names only begin with this job's name: skip those."""
    converted: dict[tuple[Any, ...], Json] = {}
    # Early versions send the output in base64, and later ones as text. Only since 3.1 does an `id` reveal which.
    outputs = (str(source.get("output") or "") for source in sources if "id" not in source)
    encoded = all(map(_BASE64_PATTERN.fullmatch, outputs))
    for source in sources:
        if source.get("job_name") != job:
            continue
        document: Json = {
            "group": source.get("group"),
            "attempt": source.get("attempt", 1),
            "node_name": source.get("node_name", ""),
            "started_at": source.get("started_at"),
            "finished_at": source.get("finished_at"),
            "success": source.get("success", False),
            "output_base64" if encoded and "id" not in source else "output": source.get("output", ""),
        }
        is_retry = document["attempt"] != 1
        if is_retry and not document["success"] and _end_time(document) < read_time_field(document, "started_at"):
            document["finished_at"] = None  # a running retry still has the end of the attempt before it
        key = (document["group"], document["attempt"], document["node_name"])
        if key not in converted or _end_time(document) >= _end_time(converted[key]):
            converted[key] = document
    return tuple(converted.values())


def _end_time(execution: Json) -> TimeNs:
    """Return when an execution ended; 0 if it has not."""
    return read_time_field(execution, "finished_at")


def read_time_field(source: Json, key: str) -> TimeNs:
    """Return a time of a job or an execution; 0 if it has none. Raises ValueError."""
    return parse_rfc3339(_get_text(source, key)) if source.get(key) else 0


def _status(source: Json, dialect: DkronDialect, executions: Sequence[Json]) -> str:
    """Return how the newest run ended, by Dkron's rule, in which each attempt counts. Dkron before 2.0 did not store
    this, so derive it."""
    finished = [execution for execution in executions if _end_time(execution)]
    if dialect is DkronDialect.V4 or not finished:
        status = _get_text(source, "status")
        triggered = source.get("success_count") or source.get("error_count")
        return status if status in _FINAL_STATUSES and triggered else ""
    newest = max(execution["group"] for execution in finished)
    return run_status({bool(execution["success"]) for execution in finished if execution["group"] == newest})


def run_status(successes: set[bool]) -> str:
    """Return Dkron's status for a run, given the `success` values of its executions."""
    if len(successes) > 1:
        return "partially_failed"
    return "success" if all(successes) else "failed"


def _get_text(source: Json, key: str) -> str:
    """Return a text; "" if there is none. Raises ValueError for other values."""
    value = source.get(key) or ""
    if not isinstance(value, str):
        raise ValueError(f"{key}: must be a string")
    return value


def _as_mapping(value: object, key: str) -> Mapping[str, Any]:
    if value is None:
        return {}
    if not isinstance(value, dict):
        raise ValueError(f"{key}: must be an object")
    return value


def _get_texts(source: Json, key: str) -> Mapping[str, str]:
    """Return an object of texts. Other programs write some of them as numbers or booleans. Raises ValueError."""
    mapping = _as_mapping(source.get(key), key)
    if any(isinstance(value, (dict, list)) for value in mapping.values()):
        raise ValueError(f"{key}: must be an object of strings")
    return {name: _as_text(value) for name, value in mapping.items() if value is not None}


def _as_text(value: object) -> str:
    """Return a processor's setting as newer Dkrons write it: as text, with other values in JSON."""
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
