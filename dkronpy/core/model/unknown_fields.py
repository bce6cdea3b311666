"""Finds misspelt fields in what users write. Records ignore unknown fields, so a misspelt one would silently do
nothing."""

from __future__ import annotations

import functools
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Set
from difflib import get_close_matches
from itertools import islice
from typing import Any, Final, cast, get_args, get_origin

from dkronpy.core.model.job import Job
from dkronpy.core.options import executors, processors
from dkronpy.core.options.options import OptionReader, PluginDescription, option_types
from dkronpy.core.values.document import Document, writable_fields
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.scalars import as_choice

MAX_REPORTED_FIELDS: Final = 50
_MAX_FIELD_NAME_CHARS: Final = 64
_SYNONYMS: Final[Mapping[str, tuple[str, ...]]] = {
    "after": ("depends_on",),
    "annotations": ("metadata",),
    "attempts": ("retries",),
    "backoff": ("factor", "retry"),
    "cmd": ("command",),
    "concurrency_policy": ("concurrency",),
    "cron": ("schedule",),
    "crontab": ("schedule",),
    "delay": ("initial", "spread"),
    "dependencies": ("depends_on",),
    "description": ("displayname",),
    "directory": ("cwd",),
    "email": ("owner_email",),
    "end": ("expires_at", "to"),
    "end_date": ("expires_at",),
    "environment": ("env",),
    "expression": ("schedule",),
    "for": ("after",),
    "input": ("payload",),
    "interval": ("schedule", "every"),
    "jitter": ("spread",),
    "labels": ("metadata",),
    "limit": ("max",),
    "maximum": ("max",),
    "max": ("maximum",),
    "memory": ("mem_limit",),
    "multiplier": ("factor",),
    "needs": ("depends_on",),
    "notifications": ("notify",),
    "overlap": ("concurrency",),
    "parent": ("parent_job",),
    "repeat_interval": ("every",),
    "retrys": ("retries",),
    "run_as": ("su",),
    "script": ("command",),
    "severity": ("level",),
    "since": ("starts_at", "from"),
    "splay": ("spread",),
    "start": ("starts_at", "from"),
    "start_date": ("starts_at",),
    "stdin": ("payload",),
    "suspend": ("disabled",),
    "threshold": ("after",),
    "title": ("displayname",),
    "tz": ("timezone",),
    "until": ("expires_at", "end", "to"),
    "urgency": ("level",),
    "urgent": ("level",),
    "user": ("su",),
    "variables": ("env",),
    "working_directory": ("cwd",),
    "zone": ("timezone",),
}
"""Other systems' names for our fields."""
_OPPOSITES: Final = {
    **dict.fromkeys(("active", "enable", "enabled"), "disabled"),
    **dict.fromkeys(
        ("sslverify", "tlsverify", "tlsverifypeer", "verify", "verifypeer", "verifytls"), "tlsNoVerifyPeer"
    ),
}
"""Other systems' names for boolean fields that mean the opposite of ours."""


def find_unknown_fields(
    record: type[Document], data: object, ignored: Collection[str] = frozenset()
) -> list[tuple[str, str]]:
    """Return (path, message with a suggestion) for each field of a decoded object, at any depth, that the record type
    doesn't have. For a job, this includes the options of its executor and processors. The `ignored` fields are allowed
    at the top level."""
    if not isinstance(data, dict):
        return []
    fields: dict[Any, Any] = data
    names = _inspect_record(record)[0]
    if not fields.keys() <= names:
        fields = {key: fields[key] for key in fields if key in names or key not in ignored}
    return list(islice(_check_object(record, fields, "", ()), MAX_REPORTED_FIELDS))


def reject_synonyms(data: Mapping[str, object], known: Collection[str]) -> None:
    """Raise SpecError if a known field is missing but a synonym is given, such as `until` for `to`. Use this for
    requests in which falling back to the field's default would do harm."""
    names = {_normalize(name): name for name in known if name not in data}
    errors: list[tuple[str, str]] = []
    for key in data:
        synonyms = () if key in known else _NORMALIZED_SYNONYMS.get(_normalize(key), ())
        errors += [(key, f"unknown field; did you mean {names[name]}?") for name in synonyms if name in names]
    if errors:
        raise SpecError(errors)


def suggest_field(name: str, known: Collection[str]) -> str:
    """Return the known field that a misspelt one probably means; empty if none is close. Known fields may be paths."""
    names = {_normalize(path.rpartition(".")[2]): path for path in reversed([*known])}
    words = [word for word in re.split(r"[\W_]+", name) if word]
    normalized = _normalize(name)
    for guess in (normalized, *_NORMALIZED_SYNONYMS.get(normalized, ()), *(_normalize(word) for word in words[:0:-1])):
        if guess in names:
            return names[guess]
    return next((names[close] for close in get_close_matches(normalized, names, 1)), "")


def _normalize(name: str) -> str:
    """Return the name without what differs between `time_zone`, `timeZone` and `timezone`."""
    return re.sub(r"[\W_]+", "", name[:_MAX_FIELD_NAME_CHARS]).lower()


_NORMALIZED_SYNONYMS: Final = {_normalize(name): tuple(map(_normalize, fields)) for name, fields in _SYNONYMS.items()}


def _check_object(
    record: type[Document], data: dict[Any, Any], path: str, top_level: Collection[str]
) -> Iterator[tuple[str, str]]:
    names, records = _inspect_record(record)
    if not data.keys() <= names:
        inner: list[str] = []
        for name in _single_record_fields(record):
            inner += [f"{name}.{field}" for field in sorted(_inspect_record(records[name])[0])]
        if record is Job:
            inner = [
                f"executor_config.{option}" for option in _executor_options(_find_executor(data.get("executor")))
            ] + inner
        yield from _check_keys(data, names, path, inner, top_level)
    for name, nested_type in records.items():
        if name not in data:
            continue
        value = nested_type.expand_shorthand(data[name])
        if isinstance(value, dict):
            yield from _check_object(nested_type, cast("dict[Any, Any]", value), f"{path}{name}.", top_level or names)
        elif isinstance(value, list):
            for index, item in enumerate(cast("list[object]", value)):
                if isinstance(item, dict):
                    item_path = f"{path}{name}.{index}."
                    yield from _check_object(nested_type, cast("dict[Any, Any]", item), item_path, top_level or names)
    if record is Job:
        yield from _check_options(data, names)


def _check_options(job: dict[Any, Any], top_level: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield a problem for each option that the job's executor or processor does not read. The options of an unknown
    executor can't be checked."""
    executor = job.get("executor")
    config = job.get("executor_config")
    configs = job.get("processors")
    description = _find_executor(executor)
    if isinstance(config, dict) and (not executor or description or _find_executor(as_choice(executor))):
        known = _executor_options(description)
        yield from _check_keys(config, known, "executor_config.", (), top_level, _hint_other_executors)
    if isinstance(configs, dict):
        for name, options in cast("dict[Any, Any]", configs).items():
            if isinstance(options, dict) and name in processors.BUILT_IN_PROCESSORS:
                known = _processor_options(name)
                yield from _check_keys(cast("dict[Any, Any]", options), known, f"processors.{name}.", (), ())


def _check_keys(
    data: dict[Any, Any],
    known: Collection[str],
    path: str,
    inner: Collection[str],
    top_level: Collection[str],
    hint: Callable[[str], str] = lambda _: "",
) -> Iterator[tuple[str, str]]:
    """Yield a problem for each unknown key. A key may just be indented wrongly, so it is also compared with the paths
    of nested fields (`inner`) and with the `top_level` fields. `hint` explains a key that resembles no field."""
    for key in data:
        if key in known:
            continue
        name = str(key) or "''"
        if name in top_level:
            fix = f"; {name} belongs at the top level: indent it less"
        elif (field_name := _OPPOSITES.get(_normalize(name))) in known:
            fix = f"; write {field_name} with the opposite value"
        else:
            field_name = suggest_field(name, [*sorted(known), *inner])
            synonym = next((other for other in _SYNONYMS.get(name, ()) if other in known and other != field_name), "")
            suggestion = f"{synonym} or {field_name}" if synonym and field_name.endswith(f".{name}") else field_name
            fix = f"; did you mean {suggestion}?" if field_name else hint(name)
        yield f"{path}{name[:_MAX_FIELD_NAME_CHARS]}", f"unknown field{fix}"


@functools.cache
def _inspect_record(record: type[Document]) -> tuple[frozenset[str], dict[str, type[Document]]]:
    """Return the names of a record's fields, and the record type of each field that holds nested records."""
    fields = writable_fields(record)
    nested_type = {field.encode_name: inner for field in fields if (inner := _find_record_type(field.type)) is not None}
    return frozenset(field.encode_name for field in fields), nested_type


@functools.cache
def _single_record_fields(record: type[Document]) -> tuple[str, ...]:
    """Return the names of the fields that contain one record, not a list of them."""
    fields = {field.encode_name: field.type for field in writable_fields(record)}
    return tuple(name for name in _inspect_record(record)[1] if not _is_list(fields[name]))


def _is_list(annotation: Any) -> bool:
    return get_origin(annotation) is tuple or any(map(_is_list, get_args(annotation)))


def _find_record_type(annotation: Any) -> type[Document] | None:
    """Return the record that a field or the items of its list contain; None if there is none."""
    if isinstance(annotation, type) and issubclass(annotation, Document):
        return annotation
    if get_origin(annotation) is dict:
        return None
    return next((record for part in get_args(annotation) if (record := _find_record_type(part)) is not None), None)


class _RecordingOptions(dict[str, str]):
    """An empty dictionary that records which keys are requested, to find out which options a processor reads."""

    def __init__(self) -> None:
        super().__init__()
        self.names: set[str] = set()

    def get(self, key: str, default: Any = None, /) -> Any:
        self.names.add(key)
        return default


def _executor_options(executor: PluginDescription | None) -> Set[str]:
    """Return the options of an executor. If it is missing or unknown, return those of all executors."""
    if executor is not None:
        return option_types(executor).keys()
    return {option.name for description in executors.known_executors().values() for option in description.options}


def _find_executor(executor: object) -> PluginDescription | None:
    return executors.find_executor(executor) if isinstance(executor, str) else None


def _hint_other_executors(option: str) -> str:
    """Return the end of a message that names the executors which do have this option."""
    owners = [
        name
        for name, executor in sorted(executors.known_executors().items())
        if option in {each.name for each in executor.options}
    ]
    return f"; it is an option of {' and '.join(owners)}" if owners else ""


@functools.cache
def _processor_options(processor: str) -> frozenset[str]:
    options = _RecordingOptions()
    processors.BUILT_IN_PROCESSORS[processor](OptionReader("", options))
    return frozenset(options.names)
