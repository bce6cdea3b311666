"""Finds misspelt fields in what users write. Records ignore unknown fields, so a typo would silently do nothing."""

import functools
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Set
from difflib import get_close_matches
from itertools import chain, islice
from typing import Any, Final, NamedTuple, cast, get_args, get_origin

from dkronpy.client.short_form import ALL_OPTIONS
from dkronpy.core.model.job import Job
from dkronpy.core.options import executors, processors
from dkronpy.core.options.options import FieldProblem, OptionReader, PluginDescription, option_types
from dkronpy.core.options.script_fields import find_script_mistakes, to_long_form
from dkronpy.core.values.document import Document, writable_fields
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.scalars import as_choice
from dkronpy.util.plain_text import join_with_and

_Object = dict[Any, Any]
MAX_REPORTED_FIELDS: Final = 50
_MAX_FIELD_NAME_CHARS: Final = 64
_SYNONYMS: Final[Mapping[str, tuple[str, ...]]] = {
    "displayname": ("title",),
    "owner_email": ("email",),
    "metadata": ("annotations", "labels"),
    "disabled": ("suspend",),
    "schedule": ("cron", "crontab", "expression", "interval"),
    "timezone": ("tz", "zone"),
    "starts_at": ("since", "start", "start_date"),
    "expires_at": ("end", "end_date", "until"),
    "end": ("until",),
    "from": ("since", "start"),
    "to": ("end", "until"),
    "depends_on": ("after", "dependencies", "needs"),
    "parent_job": ("parent",),
    "concurrency": ("concurrency_policy", "overlap"),
    "max": ("limit", "maximum"),
    "retries": ("attempts", "retrys"),
    "initial": ("delay",),
    "factor": ("backoff", "multiplier"),
    "maximum": ("max",),
    "retry": ("backoff",),
    "spread": ("delay", "jitter", "splay"),
    "notify": ("notifications",),
    "after": ("for", "threshold"),
    "every": ("interval", "repeat_interval"),
    "level": ("severity", "urgency", "urgent"),
    "command": ("cmd", "script"),
    "env_file": ("dotenv", "environment_file"),
    "cwd": ("directory", "working_directory"),
    "env": ("environment", "variables"),
    "mem_limit": ("memory",),
    "payload": ("input", "stdin"),
    "su": ("run_as", "user"),
    "parameters": ("args", "arguments", "inputs", "params"),
    "at": ("run_at", "when"),
    "status": ("state",),
}
"""Our fields, with other systems' names for them. If a name fits several fields, the first is suggested."""
_VERIFY_NAMES: Final = ("sslverify", "tlsverify", "tlsverifypeer", "verify", "verifypeer", "verifytls")
_ENABLED_NAMES: Final = ("active", "enable", "enabled")
_OPPOSITES: Final = dict.fromkeys(_ENABLED_NAMES, "disabled") | dict.fromkeys(_VERIFY_NAMES, "tlsNoVerifyPeer")
"""Other systems' names for boolean fields that mean the opposite of ours."""
_SAFEGUARDS: Final = frozenset({"dry", "dryrun", "job", "jobs", "node", "nodes", "preview", "simulate", "validateonly"})
"""Names with which users expect a write to change less, or nothing."""
_NOTES: Final = frozenset({"annotations", "labels", "title"})
"""Synonyms that only annotate a job, so it runs the same without them."""
_NEAR_MISS_SIMILARITY: Final = 0.8


class _UnknownField(NamedTuple):
    path: str
    message: str
    is_near_miss: bool


def find_unknown_fields(
    record: type[Document] | None, data: object, ignored: Collection[str] = (), *, only_near_misses: bool = False
) -> list[FieldProblem]:
    """Return (path, message with a suggestion) for each field of a decoded object, at any depth, that the record type
    doesn't have. For a job, this includes the options of its executor and processors. The `ignored` fields are allowed
    at the top level; without a `record`, they are the only ones."""
    if not isinstance(data, dict):
        return []
    if record is Job and _is_plain_job(data):
        return []
    fields: _Object = _with_nested_options(data) if record is Job else data
    if record is None:
        found = _check_keys(fields, ignored, "", (), ())
    else:
        names = inspect_record(record)[0]
        if not fields.keys() <= names:
            fields = {key: fields[key] for key in fields if key in names or key not in ignored}
        found = _check_object(record, fields, "", ())
    first = islice(found, MAX_REPORTED_FIELDS)
    return [(field.path, field.message) for field in first if field.is_near_miss or not only_near_misses]


def _with_nested_options(job: _Object) -> _Object:
    try:
        return to_long_form(job)
    except SpecError:  # The job's validation reports that.
        return {field: value for field, value in job.items() if field not in ALL_OPTIONS}


def has_option(job: Job, path: str) -> bool:
    """Whether the job has this option of its executor or of a processor."""
    table, _, option = path.partition(".")
    if table == "processors":
        processor, _, option = option.partition(".")
        return option in job.processors.get(processor, {})
    return table == "executor_config" and option in job.executor_config


def _is_plain_job(data: _Object) -> bool:
    """A quick check for the usual job, which has no nested records, and only known fields and options."""
    names, records = inspect_record(Job)
    if not (data.keys() <= names and records.keys().isdisjoint(data)) or "processors" in data:
        return False
    executor = _find_executor(data.get("executor"))
    config = data.get("executor_config")
    return executor is not None and isinstance(config, dict) and config.keys() <= _executor_options(executor)


def find_near_miss(name: str, known: Collection[str]) -> str:
    """Return the known name that was surely meant; empty if there is none. `suggest_field` also guesses."""
    names = {_normalize(each): each for each in known}
    normalized = _normalize(name)
    synonyms = () if normalized in _NOTES else _NORMALIZED_SYNONYMS.get(normalized, ())
    opposite = _normalize(_OPPOSITES.get(normalized, normalized))
    # A name with a further word is no typo. Terraform's provider for Dkron always sends `mem_limit_kb`.
    as_long = [each for each in names if abs(len(each) - len(normalized)) <= 1]
    guesses = (normalized, opposite, *synonyms, *get_close_matches(normalized, as_long, 1, _NEAR_MISS_SIMILARITY))
    return next((names[guess] for guess in guesses if guess in names), "")


def is_safeguard(name: str) -> bool:
    return _normalize(name) in _SAFEGUARDS


def describe_fix(name: str, meant: str) -> str:
    is_opposite = _OPPOSITES.get(_normalize(name)) == meant
    return f"write {meant} with the opposite value" if is_opposite else f"did you mean {meant}?"


def suggest_field(name: str, known: Collection[str]) -> str:
    """Return the known field that a misspelt one probably means; empty if none is close. Known fields may be paths."""
    names = {_normalize(path.rpartition(".")[2]): path for path in reversed([*known])}
    words = [word for word in re.split(r"[\W_]+", name[-_MAX_FIELD_NAME_CHARS:]) if word]
    normalized = _normalize(name)
    for guess in (normalized, *_NORMALIZED_SYNONYMS.get(normalized, ()), *(_normalize(word) for word in words[:0:-1])):
        if guess in names:
            return names[guess]
    return next((names[close] for close in get_close_matches(normalized, names, 1)), "")


def _normalize(name: str) -> str:
    """Return the name without what differs between `time_zone`, `timeZone` and `timezone`."""
    return re.sub(r"[\W_]+", "", name[:_MAX_FIELD_NAME_CHARS]).lower()


_NORMALIZED_SYNONYMS: Final = {
    _normalize(name): [_normalize(field) for field, synonyms in _SYNONYMS.items() if name in synonyms]
    for name in chain(*_SYNONYMS.values())
}


def _check_object(record: type[Document], data: _Object, path: str, outer: Collection[str]) -> Iterator[_UnknownField]:
    names, records = inspect_record(record)
    if not data.keys() <= names:
        inner: list[str] = []
        if record is Job:
            inner = [f"executor_config.{option}" for option in _executor_options(_find_executor(data.get("executor")))]
        for field in writable_fields(record):
            name = field.encode_name
            if name in records and not _is_list(field.type):
                inner += [f"{name}.{nested}" for nested in sorted(inspect_record(records[name])[0])]
        yield from _check_keys(data, names, path, inner, outer)
    for name, nested_type in records.items():
        if name not in data:
            continue
        value = nested_type.expand_shorthand(data[name])
        if isinstance(value, dict):
            yield from _check_object(nested_type, cast("_Object", value), f"{path}{name}.", outer or names)
        elif isinstance(value, list):
            for index, item in enumerate(cast("list[object]", value)):
                if isinstance(item, dict):
                    yield from _check_object(
                        nested_type, cast("_Object", item), f"{path}{name}.{index}.", outer or names
                    )
    if record is Job:
        yield from _check_options(data, names)


def _check_options(job: _Object, top_level: Collection[str]) -> Iterator[_UnknownField]:
    """Yield a problem for each option that the job's executor or processor does not read, if that is known."""
    executor = job.get("executor")
    config = job.get("executor_config")
    configs = job.get("processors")
    description = _find_executor(executor)
    if isinstance(config, dict) and (not executor or description or _find_executor(as_choice(executor))):
        known = _executor_options(description)
        mistakes = dict(find_script_mistakes(str(executor), config))
        for field in _check_keys(config, known, "executor_config.", (), top_level, _hint_other_executors):
            yield field._replace(message=mistakes.get(field.path, field.message))
    if isinstance(configs, dict):
        for name, options in cast("_Object", configs).items():
            if isinstance(options, dict) and name in processors.BUILT_IN_PROCESSORS:
                known = processor_options(name)
                yield from _check_keys(cast("_Object", options), known, f"processors.{name}.", (), ())


def _check_keys(
    data: _Object,
    known: Collection[str],
    path: str,
    inner: Collection[str],
    top_level: Collection[str],
    hint: Callable[[str], str] = lambda _: "",
) -> Iterator[_UnknownField]:
    """Yield a problem for each unknown key. A key may just be indented wrongly, so it is also compared with the paths
    of nested fields (`inner`) and with the `top_level` fields. `hint` explains a key that resembles no field."""
    for key in data:
        if key in known:
            continue
        name = str(key) or "''"
        if name in top_level:
            fix = f"; {name} belongs at the top level: indent it less"
        elif (field_name := _OPPOSITES.get(_normalize(name))) in known:
            fix = f"; {describe_fix(name, str(field_name))}"
        elif name in ("required", "optional") and "default" in known and "choices" in known:
            fix = '; remove it: a parameter without a default is required, and default: "" makes it optional'
        else:
            field_name = suggest_field(name, [*sorted(known), *inner])
            meanings = (other for other, synonyms in _SYNONYMS.items() if name in synonyms)
            synonym = next((other for other in meanings if other in known and other != field_name), "")
            suggestion = f"{synonym} or {field_name}" if synonym and field_name.endswith(f".{name}") else field_name
            fix = f"; did you mean {suggestion}?" if field_name else hint(name)
        is_near_miss = bool(find_near_miss(name, known)) or (not path and is_safeguard(name))
        yield _UnknownField(f"{path}{name[:_MAX_FIELD_NAME_CHARS]}", f"unknown field{fix}", is_near_miss)


@functools.cache
def inspect_record(record: type[Document]) -> tuple[frozenset[str], dict[str, type[Document]]]:
    """Return the names of a record's fields, and the record type of each field that holds nested records."""
    fields = writable_fields(record)
    nested_type = {field.encode_name: inner for field in fields if (inner := _find_record_type(field.type)) is not None}
    return frozenset(field.encode_name for field in fields), nested_type


def _is_list(annotation: Any) -> bool:
    return get_origin(annotation) is tuple or any(map(_is_list, get_args(annotation)))


def _find_record_type(annotation: Any) -> type[Document] | None:
    """Return the record that a field or the items of its list contain; None if there is none."""
    if isinstance(annotation, type) and issubclass(annotation, Document):
        return annotation
    if get_origin(annotation) is dict:
        return None
    return next((record for part in get_args(annotation) if (record := _find_record_type(part)) is not None), None)


def _executor_options(executor: PluginDescription | None) -> Set[str]:
    """Return the options of an executor. If it is missing or unknown, return those of all executors."""
    if executor is not None:
        return option_types(executor).keys()
    return {option.name for description in executors.known_executors().values() for option in description.options}


def _find_executor(executor: object) -> PluginDescription | None:
    return executors.find_executor(executor) if isinstance(executor, str) else None


def _hint_other_executors(option: str) -> str:
    """Return the end of a message that names the executors which do have this option."""
    owners = sorted(name for name, executor in executors.known_executors().items() if option in option_types(executor))
    return f"; it is an option of {join_with_and(owners)}" if owners else ""


@functools.cache
def processor_options(processor: str) -> frozenset[str]:
    reader = OptionReader("", {})
    processors.BUILT_IN_PROCESSORS[processor](reader)
    return frozenset(reader.read_names)
