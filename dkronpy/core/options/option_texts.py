"""Normalizes the options of a job's executor and processors before the job is stored.

Users may write lists, objects and forms such as `5 min`, but options are stored as text that the nodes of every release
can read. Each converter returns a value that it doesn't understand unchanged, for validation to report."""

import functools
import re
import shlex
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final, cast

import msgspec

from dkronpy.core.options.executors import BUILT_IN_EXECUTORS, EXTERNAL_EXECUTOR, find_executor, known_executors
from dkronpy.core.options.options import FieldProblem, OptionType, PluginDescription, parse_boolean
from dkronpy.core.options.shell import SHELL_DESCRIPTION
from dkronpy.core.options.shell_syntax import LIST_FIX, describe_shell_syntax, find_operator_items
from dkronpy.core.values.environment import format_environment
from dkronpy.core.values.placeholders import ALL_KINDS, BODY_OPTIONS, as_placeholder, respell_placeholders
from dkronpy.core.values.scalars import as_bool, as_choice, as_text, describe_type
from dkronpy.core.values.units import format_duration, format_size, parse_bytes, parse_duration

_Converters = Mapping[str, Callable[[Any], Any]]
_PLAIN_DURATION_PATTERN: Final = re.compile(r"(?:(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:[nuµμm]?s|[mhd]))+|0")
_PLAIN_SIZE_PATTERN: Final = re.compile(r"\s*[0-9]{1,15}(?:\.[0-9]{1,9})?\s*[KMGT]?B\s*", re.IGNORECASE | re.ASCII)
"""Durations and sizes that are stored as they were written. Others, such as `5 min`, are stored in the usual form."""


def options_as_text(data: object) -> tuple[object, list[tuple[str, str]]]:
    """Return a job's JSON object with the options of its executor and processors as text, and the problems as (field,
    message). Options with a problem are left out. Texts in the usual form stay as they are."""
    if not isinstance(data, dict):
        return data, []
    job: dict[str, Any] = data
    errors: list[tuple[str, str]] = []
    config = job.get("executor_config")
    processors = job.get("processors")
    executor = job.get("executor")
    is_unknown = isinstance(executor, str) and find_executor(executor) is None
    if is_unknown and as_choice(executor) in (*known_executors(), EXTERNAL_EXECUTOR):
        job = {**job, "executor": as_choice(executor)}
    if isinstance(config, dict) and config:
        converters = _converters_for(find_executor(str(job.get("executor"))) or SHELL_DESCRIPTION)
        options = _convert_options(config, converters, "executor_config", errors)
        job = job if options is config else {**job, "executor_config": options}
    if isinstance(processors, dict) and processors:
        converted = {
            name: _convert_options(options, _PROCESSOR_CONVERTERS, f"processors.{name}", errors)
            for name, options in cast("dict[str, object]", processors).items()
        }
        job = {**job, "processors": converted}
    return job, errors


def _convert_options(options: object, converters: _Converters, path: str, errors: list[FieldProblem]) -> object:
    if not isinstance(options, dict):
        return options
    result = given = cast("dict[str, Any]", options)  # They are only copied if one of them changes.
    for name, value in given.items():
        if (convert := converters.get(name)) is None or value is None:
            continue
        try:
            converted = convert(value)
        except ValueError as error:
            errors.append((f"{path}.{name}", str(error)))
            result = {other: kept for other, kept in result.items() if other != name}
        else:
            if converted is not value:
                result = {**result, name: converted}
    return result


def _convert_boolean(value: Any) -> Any:
    text = as_text(value)
    try:
        parse_boolean(text)
    except ValueError, TypeError:
        return as_text(as_bool(text))
    return text


@functools.lru_cache(4096)
def _duration_text(text: str) -> str:
    return text if not text or _PLAIN_DURATION_PATTERN.fullmatch(text) else format_duration(parse_duration(text))


def _convert_duration(value: Any) -> Any:
    text = as_text(value)
    return _duration_text(text) if isinstance(text, str) else text


def _convert_seconds(value: Any) -> Any:
    """Convert a duration, but keep a bare number, which means seconds for these options."""
    text = as_text(value)
    return text if isinstance(text, str) and text.isdigit() else _convert_duration(text)


def _convert_size(value: Any) -> Any:
    text = as_text(value)
    if not isinstance(text, str) or not text or _PLAIN_SIZE_PATTERN.fullmatch(text):
        return text
    return format_size(parse_bytes(text))


def _convert_command(value: Any) -> Any:
    """Quote the words of a list, so that the program gets exactly these."""
    if not isinstance(value, list):
        return value
    words = [as_text(as_placeholder(word, ALL_KINDS)) for word in cast("list[object]", value)]
    if words and isinstance(words[0], str) and words[0][:1] != "/" and len(words[0].split()) > 1:
        fix = "write each word as an item, or several commands as lines of a text"
        raise ValueError(f"{words[0][:80]!r} is not a program: {fix}")
    for number, word in enumerate(words, 1):
        if not isinstance(word, str):
            raise ValueError(f"item {number} must be a string, not {describe_type(word)}: put it in quotes")
    if operators := find_operator_items(words):
        raise ValueError(describe_shell_syntax(operators, LIST_FIX))
    return shlex.join(words)


def _convert_status_codes(value: Any) -> Any:
    return ",".join(map(str, cast("list[object]", value))) if isinstance(value, list) else value


def _convert_body(value: Any) -> Any:
    """Write an object or a list as JSON."""
    return msgspec.json.encode(value, enc_hook=_encode_number).decode() if isinstance(value, (dict, list)) else value


def _encode_number(number: float) -> float | msgspec.Raw:
    """Return a decimal number as a float, unless that would lose digits. `str(number)` is the text that was written."""
    from decimal import Decimal, InvalidOperation  # The import is deferred to keep agents small.

    with suppress(InvalidOperation):  # The exponent is too large even for a Decimal.
        if (exact := Decimal(str(number))).is_finite() and exact != Decimal(repr(float(number))):
            return msgspec.Raw(str(exact).encode())
    return float(number)


def _convert_message(value: Any) -> Any:
    """Write `{secret: NAME}` as a placeholder, and any other object or a list as JSON."""
    return _convert_body(as_placeholder(value))


def _convert_text(value: Any) -> Any:
    return _convert_body(as_placeholder(value, ALL_KINDS))


def _convert_key(value: Any) -> Any:
    """The option takes a file's path as it is."""
    is_file = as_placeholder(value, ("file",)) is not value
    return value["file"] if is_file else _convert_text(value)


def _convert_url(value: Any) -> Any:
    text = as_placeholder(value, ALL_KINDS)
    return respell_placeholders(text) if isinstance(text, str) else text


def _convert_signing_secrets(value: Any) -> Any:
    """Write one secret or a list of them, each as a text or as `{secret: NAME}`, with blanks between them."""
    given = cast("list[object]", value) if isinstance(value, list) else [value]
    items = [as_placeholder(item, ALL_KINDS) for item in given]
    return " ".join(items) if all(isinstance(item, str) for item in items) else value


def _convert_headers(value: Any) -> Any:
    if isinstance(value, str) and value.strip()[:1] not in ("", "[", "{"):
        value = [line.strip() for line in value.split("\n") if line.strip()]
    if isinstance(value, dict):
        given = cast("dict[str, object]", value)
        headers = {name: as_text(as_placeholder(text, ALL_KINDS)) for name, text in given.items()}
        if wrong := next((name for name, text in headers.items() if not isinstance(text, str)), None):
            kind = describe_type(headers[wrong])
            raise ValueError(f'{wrong[:80]} must be a string, not {kind}: write "" for an empty one')
        value = [f"{name}: {text}" for name, text in headers.items()]
    return msgspec.json.encode(value).decode() if isinstance(value, list) else value


def _convert_list(value: Any) -> Any:
    """Write a list as JSON, with texts for its items."""
    if not isinstance(value, list):
        return value
    items = [as_text(as_placeholder(item, ALL_KINDS)) for item in cast("list[object]", value)]
    return msgspec.json.encode(items).decode()


_TYPE_CONVERTERS: Final[Mapping[OptionType, Callable[[Any], Any]]] = {
    OptionType.BOOLEAN: _convert_boolean,
    OptionType.DURATION: _convert_duration,
    OptionType.SIZE: _convert_size,
    OptionType.LIST: _convert_list,
    OptionType.COMMAND: _convert_list,
    OptionType.MAP: format_environment,
    OptionType.SECRET: _convert_text,
    OptionType.KEY: _convert_key,
}
_SPECIAL_CONVERTERS: Final[Mapping[str, _Converters]] = {
    "shell": {"command": _convert_command},
    "http": {
        "url": _convert_url,
        "headers": _convert_headers,
        "body": _convert_body,
        "timeout": _convert_seconds,
        "expectCode": _convert_status_codes,
        "signingSecret": _convert_signing_secrets,
    },
    "grpc": {"headers": _convert_headers, "timeout": _convert_seconds},
}
"""By executor, the options that accept other forms than their type does."""


@functools.lru_cache(100)
def _converters_for(executor: PluginDescription) -> _Converters:
    by_type = dict(_TYPE_CONVERTERS)
    if executor.name not in BUILT_IN_EXECUTORS:
        by_type[OptionType.TEXT] = _convert_text
    converters = {option.name: by_type[option.type] for option in executor.options if option.type in by_type}
    converters |= {name: _convert_message for name in BODY_OPTIONS if converters.get(name) is _convert_text}
    return {**converters, **_SPECIAL_CONVERTERS.get(executor.name, {})}


_PROCESSOR_CONVERTERS: Final[_Converters] = dict.fromkeys(("forward", "onSuccess"), _convert_boolean)
