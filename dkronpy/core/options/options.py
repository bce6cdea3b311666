"""Describes and parses the options of plug-ins: executors, notifiers and processors. Options are stored as text."""

import functools
import re
from collections.abc import Callable, Mapping, Sequence
from enum import StrEnum
from typing import Any, Final
from urllib.parse import urlsplit

import msgspec

from dkronpy.core.values.environment import parse_environment
from dkronpy.core.values.placeholders import respell_placeholders
from dkronpy.core.values.units import SECOND, parse_bytes, parse_duration
from dkronpy.core.values.words import split_shell_words
from dkronpy.util.net.urls import server_of

# ---- Reads the text options of executors and processors.

type FieldProblem = tuple[str, str]
"""A field's path, such as `executor_config.timeout`, and a message that names the fix."""
type Problems = Sequence[FieldProblem]
GO_TRUE_WORDS: Final = frozenset({"1", "t", "T", "TRUE", "true", "True"})  # what Go's strconv.ParseBool accepts
GO_FALSE_WORDS: Final = frozenset({"0", "f", "F", "FALSE", "false", "False"})
_BLANK_OR_CONTROL_PATTERN: Final = re.compile(r"[\0- \x7f]")


class ExecutorConfigError(ValueError):
    """Raised for an invalid `executor_config`."""

    def __init__(self, problems: list[FieldProblem]) -> None:
        super().__init__("; ".join(f"{field}: {message}" for field, message in problems))
        self.problems = problems


class OptionReader:
    """Reads options by name and collects all problems, each with the option's path below `path`."""

    def __init__(self, path: str, options: Mapping[str, str]) -> None:
        self._path = path
        self._options = options
        self.read_names: list[str] = []
        self.problems: list[FieldProblem] = []

    def read[T](self, name: str, parse: Callable[[str], T], default: T) -> T:
        """Return the value of an option, or `default` if it is missing, empty or invalid."""
        self.read_names.append(name)
        text = self._options.get(name)
        if not text:
            return default
        try:
            return parse(text)
        except ValueError as error:
            self.add_problem(name, str(error))
            return default

    def read_given(self, options: Mapping[str, tuple[str, Callable[[str], Any]]]) -> dict[str, Any]:
        """Return the values of the options that are given and valid. `options` maps each name to the key of its value
        in the result, and to the function that reads it."""
        self.read_names += options
        if options.keys().isdisjoint(self._options):
            return {}
        return {
            key: value
            for name, (key, parse) in options.items()
            if self._options.get(name) and (value := self.read(name, parse, None)) is not None
        }

    def require(self, name: str, fix: str) -> None:
        if not self._options.get(name, "").strip():
            self.add_problem(name, f"is empty: {fix}")

    def reject_unread(self) -> None:
        """Add a problem for each option that has not been read."""
        for name in self._options:
            if name not in self.read_names:
                choices = ", ".join(sorted(set(self.read_names)))
                self.add_problem(name[:80], f"is unknown: remove it, or write one of {choices}")

    def raise_problems(self) -> None:
        if self.problems:
            raise ExecutorConfigError(self.problems)

    def add_problem(self, name: str, message: str) -> None:
        self.problems.append((f"{self._path}.{name}", message))


def reject_nul(text: str) -> str:
    if "\0" in text:
        raise ValueError("contains a NUL character: remove it")
    return text


def parse_boolean(text: str) -> bool:
    if text in GO_TRUE_WORDS or text in GO_FALSE_WORDS:
        return text in GO_TRUE_WORDS
    raise ValueError(f"{text[:80]!r} is neither true nor false: write true or false")


def parse_integer(lowest: int, highest: int, text: str) -> int:
    if not re.fullmatch(r"[+-]?[0-9]{1,9}", text.strip()) or not lowest <= int(text) <= highest:
        raise ValueError(f"{text[:80]!r} is not a whole number from {lowest} to {highest}: write one such as 10")
    return int(text)


def validate_http_url(text: str) -> str:
    fix = "write http://host/path or https://host/path"
    if _BLANK_OR_CONTROL_PATTERN.search(text):
        raise ValueError(f"{text[:80]!r} contains white space or control characters: {fix}")
    try:
        parts = urlsplit(server_of(text))  # `urlsplit` has a cache, and many URLs have the same server.
        _ = parts.port  # Reading the port validates it.
    except ValueError as error:
        raise ValueError(f"{text[:80]!r} is not a URL ({error}): {fix}") from None
    if parts.scheme not in {"http", "https"} or not parts.hostname:
        raise ValueError(f"{text[:80]!r} has no host, or an unknown scheme: {fix}")
    return text


# ---- Describes an executor and its options. That is enough to check a job, to show a form and to document it, also on
# servers that lack the executor itself.


class OptionType(StrEnum):
    """What an option's text means. Jobs store all options as text."""

    TEXT = "text"
    INTEGER = "integer"
    NUMBER = "number"
    BOOLEAN = "boolean"
    DURATION = "duration"
    """A duration such as 10m, in seconds."""
    SIZE = "size"
    """A size such as 512MB, in bytes."""
    LIST = "list"
    """Texts: a JSON list, or separated by commas."""
    COMMAND = "command"
    """A program and its arguments: a JSON list, or words as in a shell."""
    MAP = "map"
    """Texts by name: a JSON object, or NAME=VALUE separated by commas."""
    SECRET = "secret"
    """A text that nobody can read back."""
    KEY = "key"
    """A private key, which nobody can read back, or the path of a file that has it."""

    @property
    def is_secret(self) -> bool:
        return self in (OptionType.SECRET, OptionType.KEY)

    @classmethod
    def _missing_(cls, value: object) -> OptionType:
        """Read types that only a newer release knows as text."""
        return cls.TEXT


class PluginOption(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """One option of a plug-in. `default` is the text that applies if the option is not given."""

    name: str
    type: OptionType = OptionType.TEXT
    description: str = ""
    required: bool = False
    default: str = ""
    choices: tuple[str, ...] = ()

    def parse(self, text: str) -> Any:
        if self.choices and text not in self.choices:
            raise ValueError(f"{text[:80]!r} is unknown: write {' or '.join(self.choices)}")
        return text if self.choices else _PARSERS_BY_TYPE[self.type](text)


class PluginDescription(msgspec.Struct, frozen=True, gc=False, omit_defaults=True, cache_hash=True):
    """The name and options of an executor, a notifier or a processor."""

    name: str
    description: str = ""
    options: tuple[PluginOption, ...] = ()
    package: str = ""
    """The package that it belongs to, with its version; empty if it comes with dkronpy."""

    def parse_options(self, path: str, config: Mapping[str, str]) -> tuple[dict[str, Any], list[FieldProblem]]:
        """Return the values of the valid options, and the problems of fields below `path`. Ignore unknown options."""
        reader = OptionReader(path, config)
        values: dict[str, Any] = {}
        for option in self.options:
            if option.required:
                reader.require(option.name, option.description[:1].lower() + option.description[1:] or "write it")
            if config.get(option.name) and (value := reader.read(option.name, option.parse, None)) is not None:
                values[option.name] = value
        return values, reader.problems


@functools.lru_cache(200)
def option_types(description: PluginDescription) -> Mapping[str, OptionType]:
    return {option.name: option.type for option in description.options}


def _parse_number(convert: Callable[[str], float], expected: str, text: str) -> float:
    try:
        return convert(text)
    except ValueError:
        raise ValueError(f"{text[:80]!r} is not {expected}") from None


def _parse_list(text: str) -> tuple[str, ...]:
    if text.lstrip()[:1] != "[":
        return tuple(part.strip() for part in text.split(",") if part.strip())
    try:
        return msgspec.json.decode(text, type=tuple[str, ...])
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError(f"{error}: write a JSON list of strings, or texts separated by commas") from None


def _parse_command(text: str) -> tuple[str, ...]:
    if text.lstrip()[:1] == "[":
        return _parse_list(text)
    try:
        joined = respell_placeholders(reject_nul(text), gap="\0")  # A placeholder is one word.
        words = tuple(word.replace("\0", " ") for word in split_shell_words(joined))
    except ValueError as error:
        raise ValueError(f"can't be split into words ({error}): close the quote, or write a list") from None
    return _parse_list(text) if words and "," in words[0] else words  # Dkron's form: `echo, some words`


_PARSERS_BY_TYPE: Final[Mapping[OptionType, Callable[[str], Any]]] = {
    OptionType.TEXT: reject_nul,
    OptionType.SECRET: reject_nul,
    OptionType.KEY: reject_nul,
    OptionType.INTEGER: functools.partial(_parse_number, int, "a whole number: write one such as 3"),
    OptionType.NUMBER: functools.partial(_parse_number, float, "a number: write one such as 0.5"),
    OptionType.BOOLEAN: parse_boolean,
    OptionType.DURATION: lambda text: parse_duration(text) / SECOND,
    OptionType.SIZE: parse_bytes,
    OptionType.LIST: _parse_list,
    OptionType.COMMAND: _parse_command,
    OptionType.MAP: parse_environment,
}
