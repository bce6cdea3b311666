"""Parses YAML, JSON and TOML files that users write, such as job definitions and settings.

Values stay as written. Only null, booleans and numbers are more than text: `on`, `12:30`, `0815` and dates stay text,
as in the core schema of YAML 1.2, and a number such as `1.10` keeps its last zero."""

import json
import re
from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple, cast

import yaml

from dkronpy.util.files.commands import COMMAND_KEYS, find_change, find_cut, has_shell
from dkronpy.util.files.mistakes import explain_json_error, explain_yaml_error
from dkronpy.util.files.text import FormatError

MAX_NESTING_DEPTH: Final = 100
MAX_INTEGER_DIGITS: Final = 1000
"""Python itself refuses to parse more than 4,300 digits."""
MAX_ALIASED_VALUES: Final = 200_000
"""This keeps a small YAML file from expanding exponentially through aliases."""
_CHARS_PER_VALUE: Final = 300
"""A long text counts as several values, because each alias of it is written out in JSON."""
_SURROGATE_PATTERN: Final = re.compile(r"\\u[dD][89a-fA-F]")
INVISIBLE_CHARS: Final = "\u00a0\u2007\u202f\u200b\u2060\ufeff"
"""Characters that users copy from web pages together with a name, without seeing them."""
_NON_SPACE_PATTERN: Final = re.compile(r"\S")


class VerbatimFloat(float):
    """A number with a fraction or an exponent. Its text is the one that was written."""

    __slots__ = ("_text",)
    _text: str

    def __new__(cls, text: str | float) -> VerbatimFloat:
        number = super().__new__(cls, text)
        number._text = str(text)
        return number

    def __str__(self) -> str:
        return self._text


class FileDocument(NamedTuple):
    """A value, and its location for error messages: `jobs.yml, document 2`."""

    location: str
    value: Any


def read_documents(text: str, source: str) -> list[FileDocument]:
    """Return the documents of the file `source`, with lists split into their items and without empty documents.

    Raises FormatError with the name of the file."""
    try:
        values = parse_documents(text, ".json" if source.endswith(".json") else "")
    except FormatError as error:
        raise FormatError(f"{source}: {error}") from error
    documents: list[FileDocument] = []
    for number, value in enumerate(values, 1):
        location = f"{source}, document {number}"
        if isinstance(value, list):
            items: list[Any] = value
            documents += (FileDocument(f"{location}, item {index}", item) for index, item in enumerate(items, 1))
        elif value is not None:
            documents.append(FileDocument(location, value))
    return documents


def parse_documents(
    text: str, suffix: str = "", progress: Callable[[int, int], None] | None = None, *, has_jobs: bool = False
) -> list[Any]:
    """Return the documents of a file, with None for an empty document. Calls `progress(characters read, total)`.

    `suffix` is `.json` or `.toml` if only that is allowed. Anything else is YAML, which includes JSON. If the file
    `has_jobs`, YAML must not change their commands. Raises FormatError."""
    if suffix == ".toml":
        return [_parse_toml(text)]
    if suffix == ".json" or text.lstrip()[:1] in ("{", "["):
        try:
            documents = list(_parse_json(text))
            _check_depth(documents)
            if _SURROGATE_PATTERN.search(text):
                _check_characters(documents)
            return documents
        except json.JSONDecodeError as error:
            if suffix == ".json":
                raise FormatError(explain_json_error(error)) from None
        except RecursionError:
            raise _depth_error() from None
    return _parse_yaml(text, progress, has_jobs=has_jobs)


def parse_single_document(text: str, suffix: str = "", *, has_jobs: bool = False) -> Any:
    """Return the only document of a file; None if it is empty. Raises FormatError."""
    documents = [value for value in parse_documents(text, suffix, has_jobs=has_jobs) if value is not None]
    if len(documents) > 1:
        raise FormatError("has more than one document: keep one")
    return documents[0] if documents else None


def floats_to_text(value: Any) -> Any:
    """Return a value in which numbers with a fraction are texts, as they were written: 1.10."""
    return map_floats(value, str)


def map_floats(value: Any, convert: Callable[[float], object]) -> Any:
    """Return a deep copy of a value, with `convert` applied to each number with a fraction."""
    if isinstance(value, dict):
        return {key: map_floats(part, convert) for key, part in cast("dict[str, Any]", value).items()}
    if isinstance(value, list):
        return [map_floats(part, convert) for part in cast("list[Any]", value)]
    return convert(value) if isinstance(value, float) else value


def _depth_error() -> FormatError:
    return FormatError(f"lists and objects are nested deeper than {MAX_NESTING_DEPTH}")


def _check_depth(value: object, levels_left: int = MAX_NESTING_DEPTH) -> None:
    if levels_left < 0:
        raise _depth_error()
    if isinstance(value, dict):
        value = [*cast("dict[object, object]", value).values()]
    if isinstance(value, list):
        for part in cast("list[object]", value):
            if isinstance(part, (dict, list)):
                _check_depth(cast("object", part), levels_left - 1)


def _check_characters(value: object) -> None:
    """Raise FormatError for a lone surrogate, which JSON can express but UTF-8 can't."""
    try:
        json.dumps(value, ensure_ascii=False).encode()
    except UnicodeEncodeError as error:
        half = error.object[error.start]
        raise FormatError(f"\\u{ord(half):x} is half of a character: write the character itself") from None


def _parse_toml(text: str) -> object:
    import tomllib  # The runner never reads TOML.

    try:
        table = tomllib.loads(text, parse_float=VerbatimFloat)
    except ValueError as error:  # This includes a number with too many digits.
        raise FormatError(str(error)) from None
    except RecursionError:
        raise _depth_error() from None
    _check_depth(table)
    return table


def _parse_json(text: str) -> Iterator[object]:
    """Yield the JSON values of a text, which are separated only by white space."""
    decoder = json.JSONDecoder(
        object_pairs_hook=_dict_without_duplicates,
        parse_int=_parse_int,
        parse_float=VerbatimFloat,
        parse_constant=_reject_constant,
    )
    end = 0
    while start := _NON_SPACE_PATTERN.search(text, end):
        value, end = decoder.raw_decode(text, start.start())
        yield value


def _dict_without_duplicates(items: list[tuple[str, Any]]) -> dict[str, Any]:
    mapping = dict(items)
    if len(mapping) < len(items):
        seen: set[str] = set()
        for key, _ in items:
            if key in seen:
                raise FormatError(_duplicate_key_message(key))
            seen.add(key)
    return mapping


def _duplicate_key_message(key: object) -> str:
    return f"the key {str(key)[:80]!r} is given twice in one object: keep one of them"


def _parse_int(text: str) -> int:
    if len(text) > MAX_INTEGER_DIGITS:
        raise FormatError(f"a number has more than {MAX_INTEGER_DIGITS:,} digits: put it in quotes")
    return int(text)


def _reject_constant(text: str) -> object:
    raise FormatError(f"{text} is not a number in JSON: write a finite one")


def _parse_yaml(text: str, progress: Callable[[int, int], None] | None, *, has_jobs: bool) -> list[Any]:
    loader = yaml.CSafeLoader(text if progress is None else cast("str", _ProgressStream(text, progress)))
    try:
        return list(_YamlBuilder(loader.get_event, text if has_jobs else ""))
    except yaml.MarkedYAMLError as error:
        if "nesting depth" in (error.problem or ""):  # libyaml reads ahead, and may reach its own, higher limit first.
            raise _depth_error() from None
        raise FormatError(explain_yaml_error(error, text)) from None
    except yaml.reader.ReaderError as error:
        line = text.count("\n", 0, error.position) + 1
        character = chr(cast("int", error.character))
        raise FormatError(f"line {line} contains the character {character!r}: remove it") from None
    finally:
        loader.dispose()


class _ProgressStream:
    """A text that reports how much of it has been read."""

    def __init__(self, text: str, progress: Callable[[int, int], None]) -> None:
        self._text = text
        self._progress = progress
        self._position = 0

    def read(self, size: int) -> str:
        self._progress(self._position, len(self._text))
        part = self._text[self._position : self._position + size]
        self._position += size
        return part


class _YamlBuilder:
    """Builds the values of YAML documents from libyaml's events. PyYAML's own constructor takes twice the time and
    three times the memory, and drops how numbers are written."""

    def __init__(self, next_event: Callable[[], Any], job_file: str) -> None:
        self._next_event = next_event
        self._job_file = job_file
        """The file's text if its commands are to be checked, or else ""."""
        self._anchors: dict[str, tuple[Any, int]] = {}
        """The values that have an anchor, and how many values each contains."""
        self._value_count = 0
        self._aliased_count = 0

    def __iter__(self) -> Iterator[Any]:
        while not isinstance(event := self._next_event(), yaml.StreamEndEvent):
            if isinstance(event, yaml.DocumentStartEvent):
                self._anchors = {}
                yield self._build_value(self._next_event(), 0)

    def _build_value(self, event: Any, depth: int, key: str = "") -> Any:
        """Return the value of `key` that begins with an event. Raises yaml.MarkedYAMLError, or FormatError."""
        kind = type(event)
        before = self._value_count
        self._value_count += 1
        if kind is yaml.ScalarEvent:
            value = _build_scalar(event)
            self._value_count += len(event.value) // _CHARS_PER_VALUE
            if event.anchor is not None and value is None:
                raise _error_at(event, "a value can't begin with &")
            if self._job_file and event.tag == "!":
                raise _error_at(event, "a value can't begin with !")
        elif kind is yaml.AliasEvent:
            return self._resolve_alias(event)
        elif depth == MAX_NESTING_DEPTH + 1:
            raise _depth_error()
        elif event.tag not in _COLLECTION_TAGS:
            raise _error_at(event, "tags are not supported: remove what begins with !")
        elif kind is yaml.SequenceStartEvent:
            value: Any = []
            while type(item := self._next_event()) is not yaml.SequenceEndEvent:
                value.append(self._build_value(item, depth + 1))
                if key in COMMAND_KEYS:
                    self._check_command(key, item, is_for_shell=False)
        else:
            value = self._build_mapping(depth + 1, key)
        if event.anchor is not None:
            self._anchors[event.anchor] = value, self._value_count - before
        return value

    def _build_mapping(self, depth: int, parent_key: str) -> dict[Any, Any]:
        commands: list[tuple[str, Any]] = []
        mapping: dict[Any, Any] = {}
        merged: list[dict[Any, Any]] = []
        while type(event := self._next_event()) is not yaml.MappingEndEvent:
            is_scalar = type(event) is yaml.ScalarEvent
            # A scalar key always stays text. It is only built as a value to register its anchor.
            key: object = None if is_scalar and event.anchor is None else self._build_value(event, depth)
            if is_scalar:
                key = event.value
                self._value_count += len(event.value) // _CHARS_PER_VALUE
            if not isinstance(key, str):
                raise _error_at(event, "a key must be text: put the value in quotes if it begins with {")
            if not key.isascii() and is_scalar and event.implicit[0] and key.strip(INVISIBLE_CHARS) != key:
                raise _error_at(event, "a no-break space or an invisible character is part of the name: remove it")
            value_event = self._next_event()
            value = self._build_value(value_event, depth, key)
            if key in COMMAND_KEYS and parent_key not in _DATA_KEYS:
                commands.append((key, value_event))
            elif self._job_file and parent_key in ("env", "headers") and type(value_event) is yaml.ScalarEvent:
                self._check_variable(key, value_event)
            if key == "<<" and is_scalar and event.implicit[0]:
                parts: list[Any] = value if isinstance(value, list) else [value]
                if not all(isinstance(part, dict) for part in parts):
                    raise _error_at(value_event, "<< needs an object, or a list of them")
                merged += parts
            elif key in mapping:
                raise _error_at(event, _duplicate_key_message(key))
            else:
                mapping[key] = value
        for key, event in commands:
            self._check_command(key, event, is_for_shell=key == "script" or has_shell(mapping, parent_key))
        if not merged:
            return mapping
        return {key: value for part in (*reversed(merged), mapping) for key, value in part.items()}

    def _check_command(self, key: str, event: Any, *, is_for_shell: bool) -> None:
        is_checked = self._job_file and type(event) is yaml.ScalarEvent
        if is_checked and (problem := find_change(key, event, self._job_file, is_for_shell=is_for_shell)):
            raise _error_at(event, problem)

    def _check_variable(self, key: str, event: Any) -> None:
        if problem := find_cut(key, event, self._job_file):
            raise _error_at(event, problem)

    def _resolve_alias(self, event: Any) -> Any:
        """Return a copy of the value with an anchor."""
        if event.anchor not in self._anchors:
            raise _error_at(event, "a value can't begin with *")
        value, size = self._anchors[event.anchor]
        self._aliased_count += size
        self._value_count += size
        if self._aliased_count > MAX_ALIASED_VALUES:
            raise FormatError(f"aliases repeat more than {MAX_ALIASED_VALUES:,} values: write fewer")
        return map_floats(value, lambda number: number)


def _build_scalar(event: Any) -> Any:
    """Return the value of a scalar. Errors don't show it, because it may be a secret."""
    text: str = event.value
    if event.implicit[0]:  # without quotes and tag
        for pattern, make in _RESOLVERS_BY_FIRST_CHAR.get(text[:1], ()):
            if pattern.match(text):
                return make(text)
        return text
    if event.tag is None or event.tag == "!":
        return text
    make = _SCALAR_CONSTRUCTORS.get(event.tag)
    if make is None:
        raise _error_at(event, "a value can't begin with !")
    try:
        return make(text)
    except ValueError:
        raise _error_at(event, "the value does not fit its tag: remove what begins with !") from None


def _error_at(event: Any, problem: str) -> yaml.MarkedYAMLError:
    return yaml.MarkedYAMLError(None, None, problem, event.start_mark)


_DATA_KEYS: Final = ("body", "env", "headers", "message", "metadata")
"""The fields of a job whose keys are the user's own."""
_COLLECTION_TAGS: Final = (None, "!", "tag:yaml.org,2002:seq", "tag:yaml.org,2002:map")
_SCALAR_CONSTRUCTORS: Final[dict[str, Callable[[str], object]]] = {
    "tag:yaml.org,2002:str": str,
    "tag:yaml.org,2002:null": lambda _: None,
    "tag:yaml.org,2002:bool": lambda text: {"true": True, "false": False}.get(text, text),  # `True` stays as written
    "tag:yaml.org,2002:int": int,
    "tag:yaml.org,2002:float": VerbatimFloat,
}
_FLOAT_PATTERN: Final = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+\.[0-9]*|[0-9]+(?=[eE]))(?:[eE][-+]?[0-9]+)?$")
SCALAR_RESOLVERS: Final = (
    ("null", re.compile(r"(?:~|null|Null|NULL|)$"), ["~", "n", "N", ""]),
    ("bool", re.compile(r"(?:true|True|TRUE|false|False|FALSE)$"), list("tTfF")),
    ("int", re.compile(r"(?:0|-?[1-9][0-9]{0,999})$"), list("-0123456789")),
    ("float", _FLOAT_PATTERN, list("-+.0123456789")),
    ("merge", re.compile(r"<<$"), ["<"]),
)
"""The unquoted scalars that are not strings, as (type, pattern, possible first characters)."""
_RESOLVERS_BY_FIRST_CHAR: Final = {
    first: [
        (pattern, _SCALAR_CONSTRUCTORS[f"tag:yaml.org,2002:{kind}"])
        for kind, pattern, starts in SCALAR_RESOLVERS
        if first in starts and kind != "merge"
    ]
    for _, _, characters in SCALAR_RESOLVERS
    for first in characters
}
