"""Converts the options of executors and processors to text that every release reads."""

from __future__ import annotations

import functools
import re
import shlex
from collections.abc import Callable, Mapping
from typing import Any, Final, cast

import msgspec

from dkronpy.core.options.executors import BUILT_IN, EXTERNAL, find, known
from dkronpy.core.options.options import Description, OptionType, boolean
from dkronpy.core.options.shell import SHELL
from dkronpy.core.values.environment import as_placeholder, environment_text, with_usual_placeholders
from dkronpy.core.values.scalars import as_choice, as_switch, as_text, kind
from dkronpy.core.values.units import format_duration, format_size, parse_bytes, parse_duration

_Readers = Mapping[str, Callable[[Any], Any]]
_DURATION: Final = re.compile(r"(?:(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[nuµμm]?s|[mhd]))+|0")
_SIZE: Final = re.compile(r"\s*[0-9]{1,15}(?:\.[0-9]{1,9})?\s*[KMGT]?B\s*", re.IGNORECASE | re.ASCII)
"""The durations and sizes that 0.1.0 reads."""


def options_as_text(data: object) -> tuple[object, list[tuple[str, str]]]:
    """Return a job's JSON object with the options of its executor and processors as text, and the problems as (field,
    message). Options with a problem are left out. Texts that every release reads stay as they are."""
    if not isinstance(data, dict):
        return data, []
    job: dict[str, Any] = data
    errors: list[tuple[str, str]] = []
    config, processors = job.get("executor_config"), job.get("processors")
    executor = job.get("executor")
    if isinstance(executor, str) and find(executor) is None and as_choice(executor) in (*known(), EXTERNAL):
        job = {**job, "executor": as_choice(executor)}
    if isinstance(config, dict) and config:
        readers = _readers(find(str(job.get("executor"))) or SHELL)
        options = _plain(config, readers, "executor_config", errors)
        job = job if options is config else {**job, "executor_config": options}
    if isinstance(processors, dict) and processors:
        plain = {
            name: _plain(cast("dict[str, Any]", options), _PROCESSOR, f"processors.{name}", errors)
            if isinstance(options, dict)
            else options
            for name, options in cast("dict[str, object]", processors).items()
        }
        job = {**job, "processors": plain}
    return job, errors


def _plain(options: dict[str, Any], readers: _Readers, path: str, errors: list[tuple[str, str]]) -> dict[str, Any]:
    found = options
    for name, value in options.items():
        if (read := readers.get(name)) is None or value is None:
            continue
        try:
            plain = read(value)
        except ValueError as error:
            errors.append((f"{path}.{name}", str(error)))
            found = {other: kept for other, kept in found.items() if other != name}
        else:
            if plain is not value:
                found = {**found, name: plain}
    return found


def _switch(value: Any) -> Any:
    text = as_text(value)
    try:
        boolean(text)
    except (ValueError, TypeError):
        return as_text(as_switch(text))
    return text


@functools.lru_cache(4096)
def _duration_text(text: str) -> str:
    return text if not text or _DURATION.fullmatch(text) else format_duration(parse_duration(text))


def _duration(value: Any) -> Any:
    text = as_text(value)
    return _duration_text(text) if isinstance(text, str) else text


def _seconds(value: Any) -> Any:
    """Keep a number without a unit: it has always meant seconds here."""
    text = as_text(value)
    return text if isinstance(text, str) and text.isdigit() else _duration(text)


def _size(value: Any) -> Any:
    text = as_text(value)
    if not isinstance(text, str) or not text or _SIZE.fullmatch(text):
        return text
    return format_size(parse_bytes(text))


def _command(value: Any) -> Any:
    """Quote the words of a list, so that the program gets exactly these."""
    if not isinstance(value, list):
        return value
    words = [as_text(word) for word in cast("list[object]", value)]
    if words and isinstance(words[0], str) and words[0][:1] != "/" and len(words[0].split()) > 1:
        raise ValueError(
            f"{words[0][:80]!r} is not a program: write each word as an item, or several commands as lines of a text"
        )
    return shlex.join(words) if all(isinstance(word, str) for word in words) else value


def _codes(value: Any) -> Any:
    return ",".join(map(str, cast("list[object]", value))) if isinstance(value, list) else value


def _body(value: Any) -> Any:
    """Write an object or a list as JSON."""
    return msgspec.json.encode(value, enc_hook=float).decode() if isinstance(value, (dict, list)) else value


def _text(value: Any) -> Any:
    """Write `{secret: NAME}` as a placeholder, and any other object or a list as JSON."""
    return _body(as_placeholder(value))


def _url(value: Any) -> Any:
    text = as_placeholder(value)
    return with_usual_placeholders(text) if isinstance(text, str) else text


def _headers(value: Any) -> Any:
    if isinstance(value, str) and value.strip()[:1] not in ("", "[", "{"):
        value = [line.strip() for line in value.split("\n") if line.strip()]
    if isinstance(value, dict):
        headers = {name: as_text(as_placeholder(text)) for name, text in cast("dict[str, object]", value).items()}
        if wrong := next((name for name, text in headers.items() if not isinstance(text, str)), None):
            raise ValueError(f'{wrong[:80]} must be a string, not {kind(headers[wrong])}: write "" for an empty one')
        value = [f"{name}: {text}" for name, text in headers.items()]
    return msgspec.json.encode(value).decode() if isinstance(value, list) else value


def _texts(value: Any) -> Any:
    """Write a list as JSON, with texts for its items."""
    if not isinstance(value, list):
        return value
    return msgspec.json.encode([as_text(item) for item in cast("list[object]", value)]).decode()


_BY_TYPE: Final[Mapping[OptionType, Callable[[Any], Any]]] = {
    OptionType.BOOLEAN: _switch,
    OptionType.DURATION: _duration,
    OptionType.SIZE: _size,
    OptionType.LIST: _texts,
    OptionType.COMMAND: _texts,
    OptionType.MAP: environment_text,
    OptionType.SECRET: _text,
    OptionType.KEY: _text,
}
_OWN: Final[Mapping[str, _Readers]] = {
    "shell": {"command": _command},
    "http": {"url": _url, "headers": _headers, "body": _body, "timeout": _seconds, "expectCode": _codes},
    "grpc": {"headers": _headers, "timeout": _seconds},
}
"""The options of which people write other forms than their type has."""


@functools.lru_cache(100)
def _readers(executor: Description) -> _Readers:
    by_type = _BY_TYPE if executor.name in BUILT_IN else {**_BY_TYPE, OptionType.TEXT: _text}
    readers = {option.name: by_type[option.type] for option in executor.options if option.type in by_type}
    return {**readers, **_OWN.get(executor.name, {})}


_PROCESSOR: Final[_Readers] = dict.fromkeys(("forward", "onSuccess"), _switch)
