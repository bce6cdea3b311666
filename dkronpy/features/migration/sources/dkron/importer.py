"""Turns the jobs and executions of Dkron and dkronpy into what this server takes."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, cast

from dkronpy.core.model.job import Job
from dkronpy.core.model.names import name_for
from dkronpy.core.model.nodes.member import selects_none
from dkronpy.core.model.requests import ENDED, Counters, ExecutionSpec
from dkronpy.core.options import executors
from dkronpy.core.options.option_texts import options_as_text
from dkronpy.core.options.options import GO_TRUE
from dkronpy.core.options.processors import check
from dkronpy.core.planner.dkron_compat import lenient, lenient_schedule
from dkronpy.core.values.document import written_fields
from dkronpy.core.values.scalars import as_switch
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.features.migration.importer.changes import ChangeKind, ImportChange
from dkronpy.features.migration.importer.dump import SWITCHED, Dialect, Dump, Json, dialect_of
from dkronpy.features.migration.importer.mapped import Mapped, SourceFires
from dkronpy.features.migration.model.move import Counterpart, OldScheduler
from dkronpy.features.migration.sources.dkron.schedules import fires, translated

# ---- Takes the jobs and executions of another dkronpy server as they are.

_JOB: Final = (*(field.name for field in written_fields(Job)), *Counters.__struct_fields__)
_EXECUTION: Final = ExecutionSpec.__struct_fields__


def is_ours(job: Json) -> bool:
    """Whether a dkronpy server has shown this job."""
    return "catchup" in job


def taken_as_is(job: Json, executions: Iterable[Json]) -> Mapped:
    """Return a job with its executions that have ended."""
    name = str(job.get("name"))
    ended = [run for run in executions if run.get("job_name") == name and run.get("state") in ENDED]
    return Mapped(
        name,
        _only(_JOB, job),
        "dkronpy",
        schedule=job.get("schedule") or "",
        executions=tuple(_only(_EXECUTION, run) for run in ended),
    )


def _only(names: Iterable[str], record: Json) -> Json:
    return {name: record[name] for name in names if record.get(name) is not None}


# ---- Turns Dkron's jobs and executions into what `/v1/restore` and `/v1/jobs/{job}/executions` accept.

_KEPT: Final = (
    *("displayname", "timezone", "owner", "owner_email", "disabled", "metadata", "retries", "concurrency", "executor"),
    *("executor_config", "ephemeral", "starts_at", "expires_at"),
    *("success_count", "error_count", "last_success", "last_error"),
)
"""Keys whose values are copied."""
_PATTERN: Final = re.compile(r"[\\^$*+?()\[\]{}|]")
"""Marks a tag's value as a regular expression. A dot does not: addresses and versions contain dots."""
_BASE64: Final = re.compile(r"(?:[A-Za-z0-9+/]{4})*+(?:[A-Za-z0-9+/]{2}[A-Za-z0-9+/=]=)?")
_OVER: Final = frozenset({"success", "failed", "partially_failed"})
_SWITCHES: Final = ("shell", "tlsNoVerifyPeer", "tlsInsecureSkipVerify")
"""The options that allow more if they are true."""
_KINDS: Final = {"tags": ChangeKind.COUNT, "processors": ChangeKind.PROCESSOR, "schedule": ChangeKind.FIELDS}
"""The kinds of the changes that `lenient` makes, by field."""


def mapped(dump: Dump, *, now: int) -> list[Mapped]:
    """Return every job with its executions. `now` is in ns."""
    names = frozenset(str(job.get("name")) for job in dump.jobs)
    taken: dict[str, str] = {}

    def convert(source: Json) -> Mapped:
        original = str(source.get("name"))
        if is_ours(source):
            return taken_as_is(source, dump.executions.get(original, ()))
        name, dialect = name_for(original), dialect_of(source)
        try:
            if (other := taken.setdefault(name, original)) != original:
                raise ValueError(
                    f"name: {original!r} and {other!r} would both be named {name!r} here: rename one of them"
                )
            document, changes = _job(source, dialect, names, now)
            executions = executions_of(dump.executions.get(original, ()), original)
            document["status"] = _status(source, dialect, executions)
            source_fires = None if document.get("parent_job") else _source_fires(source, document, dialect)
            schedule = source.get("schedule") or ""
            return Mapped(name, document, "Dkron", "", schedule, executions, tuple(changes), source_fires=source_fires)
        except ValueError as error:
            return Mapped(name, {}, "Dkron", problem=str(error))

    def linked(source: Json) -> Mapped:
        job = convert(source)
        if job.problem:
            return job
        there = Counterpart(OldScheduler.DKRON, str(source.get("name")), dump.url, schedule=job.schedule)
        return replace(job, counterpart=there)

    return [*map(linked, dump.jobs)]


def _source_fires(source: Json, document: Json, dialect: Dialect) -> SourceFires:
    """Return the job's fires by Dkron's rules."""
    schedule, timezone = source.get("schedule") or "", document.get("timezone") or ""
    starts, expires = (parse_rfc3339(text) if (text := document.get(key)) else 0 for key in ("starts_at", "expires_at"))

    def read(after: int, count: int) -> list[int]:
        try:
            times = fires(
                schedule,
                timezone,
                dialect,
                job=str(source["name"]),
                after=max(after, starts - 1),
                count=count,
                next_fire=(parse_rfc3339(text) or None) if (text := _text(source, "next")) else None,
            )
        except ValueError:  # its parent is missing, so Dkron never read the schedule, or it fires after 2262
            return []
        return [fire for fire in times if not expires or fire <= expires]

    return read


def _job(source: Json, dialect: Dialect, names: frozenset[str], now: int) -> tuple[Json, list[ImportChange]]:
    """Return a job's document and its changes. Raises ValueError, which names the field."""
    original = _text(source, "name")
    name = name_for(original)
    changes: list[ImportChange] = []
    document: Json = {"name": name} | {key: source[key] for key in _KEPT if source.get(key) is not None}
    if SWITCHED in (metadata := _map(source.get("metadata"), "metadata")):
        document["metadata"] = {key: value for key, value in metadata.items() if key != SWITCHED}
    if name != original:
        document["displayname"] = document.get("displayname") or original
        document["hash_id"] = original
        changes.append(
            ImportChange(
                ChangeKind.NAME,
                f"{original!r} is not a valid name here: the job is named {name!r} and displayed as before",
            )
        )
    parent, schedule = _text(source, "parent_job"), _text(source, "schedule")
    if parent in names:
        document["parent_job"] = name_for(parent)
    elif parent:
        document["schedule"] = "@manually"
        changes.append(
            ImportChange(
                ChangeKind.PARENT, f"its parent {parent!r} does not exist, so nothing starts it: it becomes @manually"
            )
        )
    else:
        try:
            document["schedule"], changed = translated(
                schedule, _text(source, "timezone"), dialect, job=original, now=now
            )
        except ValueError as error:
            if lenient_schedule(schedule, original) is None:
                raise ValueError(f"schedule: {error}") from error
            document["schedule"], changed = schedule, list[ImportChange]()  # `lenient` rewrites it
        changes += changed
    if source.get("executor_config") is not None:
        document["executor_config"], changed = _config(_texts(source, "executor_config"))
        changes += changed
    document["tags"], changed = _tags(_texts(source, "tags"), dialect)
    changes += changed
    document["processors"] = {
        processor: {key: _as_text(value) for key, value in _map(config, processor).items() if key != "reporting_node"}
        for processor, config in _map(source.get("processors"), "processors").items()
    }
    document, notes = lenient(document, stored=True)
    changes += [
        ImportChange(_KINDS.get(field.partition(".")[0], ChangeKind.MEANING), f"{field}: {note}")
        for field, note in (*notes, *_failing(document))
    ]
    changes += [
        ImportChange(ChangeKind.PROCESSOR, f"{field}: {problem}") for field, problem in check(document["processors"])
    ]
    if source.get("executor") == "http" and not _texts(source, "executor_config").get("expectCode"):
        changes.append(
            ImportChange(ChangeKind.CODES, "without expectCode, every HTTP status was a success; here only 2xx is")
        )
    return document, changes


def _config(config: Mapping[str, str]) -> tuple[dict[str, str], list[ImportChange]]:
    """Return the executor's options without the switches that were off in Dkron but would be on here, such as `yes`."""
    off = [key for key in _SWITCHES if as_switch(config.get(key)) is True and config[key] not in GO_TRUE]
    text = "executor_config.{}: Dkron read {!r} as false, so it is left out"
    changes = [ImportChange(ChangeKind.MEANING, text.format(key, config[key])) for key in off]
    return {key: value for key, value in config.items() if key not in off}, changes


def _failing(document: Json) -> list[tuple[str, str]]:
    """Return why every run of the job will fail, as (field, message). Only knows the executors that all nodes have."""
    executor = _text(document, "executor")
    if executor and executor not in executors.BUILT_IN:
        return []
    readable = cast("Json", options_as_text(document)[0])
    return [*executors.failures(executor, readable.get("executor_config", {}))]


def _tags(tags: Mapping[str, str], dialect: Dialect) -> tuple[dict[str, str], list[ImportChange]]:
    written: dict[str, str] = {}
    changes: list[ImportChange] = []
    counted = 0
    for key, value in tags.items():
        text, *rest = value.split(":")
        written[key] = value
        if len(rest) == 1 and rest[0].isascii() and rest[0].isdigit() and int(rest[0]):
            counted += 1
        elif len(rest) == 1 and dialect is Dialect.V1 and rest[0] in ("", "0"):
            written[key] = text
            changes.append(
                ImportChange(
                    ChangeKind.COUNT, f"tag {key}: {value!r} selected all matching nodes, so it becomes {text!r}"
                )
            )
        elif rest and dialect is Dialect.V4 and len(rest) > 1:
            written[key] = text
            changes.append(
                ImportChange(
                    ChangeKind.COUNT, f"tag {key}: Dkron only used the {text!r} of {value!r}, so it becomes {text!r}"
                )
            )
        elif rest and dialect is Dialect.V4:  # `lenient` rewrites invalid counts
            if selects_none(value):
                changes.append(ImportChange(ChangeKind.COUNT, f"tag {key}: {value!r} selects no node, as in Dkron"))
        elif rest:
            raise ValueError(f"tags.{key}: {value!r} has an invalid count: write a number from 1")
        elif dialect is Dialect.V1 and _PATTERN.search(value):
            text = f"tag {key}: {value!r} was a regular expression; here it only matches nodes with exactly this value"
            changes.append(ImportChange(ChangeKind.PATTERN, text))
    if counted > 1 and dialect is Dialect.V1:
        text = "several tags have counts: Dkron applied them to one list of nodes, but here the smallest one applies"
        changes.append(ImportChange(ChangeKind.COUNT, text))
    return written, changes


def executions_of(sources: Sequence[Json], job: str) -> tuple[Json, ...]:
    """Return the job's executions. If two have the same group, attempt and node, keep the one that ended last. Dkron's
    list also has executions of jobs whose names only begin with this job's name: skip those."""
    converted: dict[tuple[Any, ...], Json] = {}
    # Early versions show the output in base64. Later ones show text, but only since 3.1 with an id.
    encoded = all(_BASE64.fullmatch(str(source.get("output") or "")) for source in sources if "id" not in source)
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
        if document["attempt"] != 1 and not document["success"] and _ended(document) < _time(document, "started_at"):
            document["finished_at"] = None  # a running retry still has the end of the attempt before it
        key = (document["group"], document["attempt"], document["node_name"])
        if key not in converted or _ended(document) >= _ended(converted[key]):
            converted[key] = document
    return tuple(converted.values())


def _ended(execution: Json) -> int:
    """Return when an execution ended (ns); 0 if it has not."""
    return _time(execution, "finished_at")


def _time(source: Json, key: str) -> int:
    return parse_rfc3339(_text(source, key)) if source.get(key) else 0


def _status(source: Json, dialect: Dialect, executions: Sequence[Json]) -> str:
    """Return how the newest run ended, by Dkron's rule, in which each attempt counts. Dkron before 2.0 did not store
    this, so derive it."""
    over = [execution for execution in executions if _ended(execution)]
    if dialect is Dialect.V4 or not over:
        status = _text(source, "status")
        triggered = source.get("success_count") or source.get("error_count")
        return status if status in _OVER and triggered else ""
    newest = max(execution["group"] for execution in over)
    ends = {bool(execution["success"]) for execution in over if execution["group"] == newest}
    return "partially_failed" if len(ends) > 1 else "success" if ends == {True} else "failed"


def _text(source: Json, key: str) -> str:
    """Return a text; "" if there is none. Raises ValueError for other values."""
    value = source.get(key) or ""
    if not isinstance(value, str):
        raise ValueError(f"{key}: must be a string")
    return value


def _map(value: object, key: str) -> Mapping[str, Any]:
    if value is None:
        return {}
    if not isinstance(value, dict):
        raise ValueError(f"{key}: must be an object")
    return value


def _texts(source: Json, key: str) -> Mapping[str, str]:
    """Return an object of texts. Other programs write some of them as numbers or booleans. Raises ValueError."""
    mapping = _map(source.get(key), key)
    if any(isinstance(value, (dict, list)) for value in mapping.values()):
        raise ValueError(f"{key}: must be an object of strings")
    return {name: _as_text(value) for name, value in mapping.items() if value is not None}


def _as_text(value: object) -> str:
    """Return a processor's setting as newer Dkrons write it: as text, with other values in JSON."""
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
