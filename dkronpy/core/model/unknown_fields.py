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
from dkronpy.core.options.options import Description, OptionReader, option_types
from dkronpy.core.values.document import Document, written_fields
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.scalars import as_choice

MAX_FOUND: Final = 50
"""The most unknown fields that are reported for one object."""
_LONGEST: Final = 64
"""How many characters of an unknown field are shown."""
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
"""Other names of switches that mean the opposite of ours."""


def unknown_fields(
    record: type[Document], data: object, ignored: Collection[str] = frozenset()
) -> list[tuple[str, str]]:
    """Return the fields of a decoded object that the record doesn't have, at every level, as (path, message with what
    was meant). For a job, these include the options of its executor and processors. The object itself may also have the
    `ignored` fields."""
    if not isinstance(data, dict):
        return []
    fields: dict[Any, Any] = data
    names = _form(record)[0]
    if not fields.keys() <= names:
        fields = {key: fields[key] for key in fields if key in names or key not in ignored}
    return list(islice(_unknown(record, fields, "", ()), MAX_FOUND))


def check_names(data: Mapping[str, object], known: Collection[str]) -> None:
    """Raise SpecError if one of the known fields is missing, but is given under another name, such as `until` for `to`.
    For requests in which its default does harm."""
    names = {_plain(name): name for name in known if name not in data}
    pairs = ((key, names.get(ours)) for key in data if key not in known for ours in _OTHER_NAMES.get(_plain(key), ()))
    if errors := [(key, f"unknown field; did you mean {ours}?") for key, ours in pairs if ours]:
        raise SpecError(errors)


def suggested_field(name: str, known: Collection[str]) -> str:
    """Return the known field that a misspelt one probably means; empty if none is close. Known fields may be paths."""
    names = {_plain(path.rpartition(".")[2]): path for path in reversed([*known])}
    words = [word for word in re.split(r"[\W_]+", name) if word]
    wanted = _plain(name)
    for guess in (wanted, *_OTHER_NAMES.get(wanted, ()), *(_plain(word) for word in words[:0:-1])):
        if guess in names:
            return names[guess]
    return next((names[close] for close in get_close_matches(wanted, names, 1)), "")


def _plain(name: str) -> str:
    """Return the name without what differs between `time_zone`, `timeZone` and `timezone`."""
    return re.sub(r"[\W_]+", "", name[:_LONGEST]).lower()


_OTHER_NAMES: Final = {_plain(name): tuple(map(_plain, ours)) for name, ours in _SYNONYMS.items()}


def _unknown(
    record: type[Document], data: dict[Any, Any], path: str, outer: Collection[str]
) -> Iterator[tuple[str, str]]:
    names, records = _form(record)
    if not data.keys() <= names:
        inner = [f"{name}.{field}" for name in _single(record) for field in sorted(_form(records[name])[0])]
        if record is Job:
            inner = [
                f"executor_config.{option}" for option in _executor_options(_described(data.get("executor")))
            ] + inner
        yield from _problems(data, names, path, inner, outer)
    for name, inside in records.items():
        if name not in data:
            continue
        value = inside.expanded(data[name])
        if isinstance(value, dict):
            yield from _unknown(inside, cast("dict[Any, Any]", value), f"{path}{name}.", outer or names)
        elif isinstance(value, list):
            for index, item in enumerate(cast("list[object]", value)):
                if isinstance(item, dict):
                    yield from _unknown(inside, cast("dict[Any, Any]", item), f"{path}{name}.{index}.", outer or names)
    if record is Job:
        yield from _unknown_options(data, names)


def _unknown_options(job: dict[Any, Any], outer: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield the options that neither the job's executor nor its processors read. Those of an unknown executor are not
    known either."""
    executor, config, configs = job.get("executor"), job.get("executor_config"), job.get("processors")
    described = _described(executor)
    if isinstance(config, dict) and (not executor or described or _described(as_choice(executor))):
        known = _executor_options(described)
        yield from _problems(config, known, "executor_config.", (), outer, _of_others)
    if isinstance(configs, dict):
        for name, options in cast("dict[Any, Any]", configs).items():
            if isinstance(options, dict) and name in processors.READERS:
                known = _processor_options(name)
                yield from _problems(cast("dict[Any, Any]", options), known, f"processors.{name}.", (), ())


def _problems(
    data: dict[Any, Any],
    known: Collection[str],
    path: str,
    inner: Collection[str],
    outer: Collection[str],
    hint: Callable[[str], str] = lambda _: "",
) -> Iterator[tuple[str, str]]:
    """Yield a problem for each key that is not known. `inner` holds the paths of fields in nested objects, `outer` the
    fields of the whole object: a line may only be indented wrongly. `hint` explains a key that resembles none."""
    for key in data:
        if key in known:
            continue
        name = str(key) or "''"
        if name in outer:
            fix = f"; {name} belongs at the top level: indent it less"
        elif (ours := _OPPOSITES.get(_plain(name))) in known:
            fix = f"; write {ours} with the opposite value"
        else:
            ours = suggested_field(name, [*sorted(known), *inner])
            also = next((other for other in _SYNONYMS.get(name, ()) if other in known and other != ours), "")
            meant = f"{also} or {ours}" if also and ours.endswith(f".{name}") else ours
            fix = f"; did you mean {meant}?" if ours else hint(name)
        yield f"{path}{name[:_LONGEST]}", f"unknown field{fix}"


@functools.cache
def _form(record: type[Document]) -> tuple[frozenset[str], dict[str, type[Document]]]:
    """Return the names of a record's fields, and the records that these contain."""
    fields = written_fields(record)
    inside = {field.encode_name: inner for field in fields if (inner := _record_in(field.type)) is not None}
    return frozenset(field.encode_name for field in fields), inside


@functools.cache
def _single(record: type[Document]) -> tuple[str, ...]:
    """Return the names of the fields that contain one record, not a list of them."""
    fields = {field.encode_name: field.type for field in written_fields(record)}
    return tuple(name for name in _form(record)[1] if not _is_list(fields[name]))


def _is_list(annotation: Any) -> bool:
    return get_origin(annotation) is tuple or any(map(_is_list, get_args(annotation)))


def _record_in(annotation: Any) -> type[Document] | None:
    """Return the record that a field or the items of its list contain; None if there is none."""
    if isinstance(annotation, type) and issubclass(annotation, Document):
        return annotation
    if get_origin(annotation) is dict:
        return None
    return next((record for part in get_args(annotation) if (record := _record_in(part)) is not None), None)


class _Asked(dict[str, str]):
    """Empty options that remember which ones a reader asks for."""

    def __init__(self) -> None:
        super().__init__()
        self.names: set[str] = set()

    def get(self, key: str, default: Any = None, /) -> Any:
        self.names.add(key)
        return default


def _executor_options(executor: Description | None) -> Set[str]:
    """Return the options of an executor. If it is missing or unknown, return those of all executors."""
    if executor is not None:
        return option_types(executor).keys()
    return {option.name for description in executors.known().values() for option in description.options}


def _described(executor: object) -> Description | None:
    return executors.find(executor) if isinstance(executor, str) else None


def _of_others(option: str) -> str:
    """Say which executors have an option."""
    having = [
        name
        for name, executor in sorted(executors.known().items())
        if option in {each.name for each in executor.options}
    ]
    return f"; it is an option of {' and '.join(having)}" if having else ""


@functools.cache
def _processor_options(processor: str) -> frozenset[str]:
    asked = _Asked()
    processors.READERS[processor](OptionReader("", asked))
    return frozenset(asked.names)
