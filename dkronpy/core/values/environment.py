"""Reads environment variables: the text that nodes read in a job's `env`, and the other forms that users write."""

import re
from collections.abc import Iterator
from typing import Any, Final, cast

import msgspec

from dkronpy.core.values.placeholders import as_placeholder
from dkronpy.core.values.scalars import as_text, describe_type

NODE_VARIABLES: Final = ("HOME", "PATH", "USER")
"""The variables of a job's user that its `env` may refer to. Each variable may also extend its own inherited value."""
_ASSIGNMENT_PATTERN: Final = re.compile(r"\s*([A-Za-z_][A-Za-z0-9_]*)=(.*)", re.DOTALL)
_SEPARATOR_PATTERN: Final = re.compile(r",\s*(?=[A-Za-z_][A-Za-z0-9_]*=)")
_ASSIGNMENT_LINE_PATTERN: Final = re.compile(r"\s*[A-Za-z_](?:[A-Za-z0-9_]*=(?!=?\s*$)|[A-Za-z0-9_]{0,30}=\s*$)")
"""A line that sets a variable. The last line of base64, such as `QQ==`, does not."""
_SUSPICIOUS_TAIL_PATTERN: Final = re.compile(
    r"\s([A-Za-z_][A-Za-z0-9_]{0,30}=(?!=?(?:\s|$))\S*)|^[^=;]*;\s*([A-Z_][A-Z0-9_]{0,30}=.*)|(?:^|\s)(#\s.*)"
)
"""A part of a value that was probably meant as another variable or as a comment."""
_REFERENCE_PATTERN: Final = re.compile(r"\$\{?([A-Za-z_][A-Za-z0-9_]*)\}?")
_REFERENCE_FIX: Final = "write its value, or intended: [executor_config.env] if it is plain text"
_FLOATS_AS_TEXT_DECODER: Final = msgspec.json.Decoder(float_hook=str)
_COMMON_VARIABLES: Final = frozenset((*NODE_VARIABLES, "HOSTNAME", "LD_LIBRARY_PATH", "PWD", "PYTHONPATH"))
"""Variables that users often refer to, as in `PATH=$PATH:/opt/bin`."""


def parse_environment(text: str) -> dict[str, str]:
    """Read `A=1,B=2` or a JSON object, as every release does. Raises ValueError."""
    if text.lstrip().startswith("{"):
        return _parse_json_object(text)
    env: dict[str, str] = {}
    if "\0" in text:
        raise ValueError("contains a NUL character: remove it")
    for part in _SEPARATOR_PATTERN.split(text):
        match = _ASSIGNMENT_PATTERN.fullmatch(part)
        if match is None:
            raise ValueError(f"{part[:80]!r} is not NAME=VALUE: write NAME=VALUE,NAME2=VALUE2")
        env[match[1]] = match[2]
    return env


def as_env(value: Any) -> Any:
    """Return the variables in a text, in lines or in a list (`["A=1"]`, `[{A: 1}]`, `[{name: A, value: 1}]`), and
    anything else as it is. `{A: {secret: NAME}}` becomes a placeholder. Raises ValueError."""
    if isinstance(value, str):
        return parse_environment(format_environment(value)) if value.strip() else {}
    if isinstance(value, dict):
        return {name: as_placeholder(text) for name, text in cast("dict[str, Any]", value).items()}
    if not isinstance(value, list):
        return value
    variables: dict[str, Any] = {}
    for item in cast("list[object]", value):
        for name, text in _parse_list_item(item):
            if name in variables:
                raise ValueError(f"{name[:80]} appears twice: remove one of them")
            variables[name] = as_placeholder(text)
    return variables


def format_environment(value: Any) -> str:
    """Return a job's `env` as text that `parse_environment` reads on every node. Raises ValueError."""
    if isinstance(value, str):
        if value.lstrip()[:1] == "{":
            return _stringify_json_values(value)
        return _join_lines(value) if "\n" in value or value.rstrip()[-1:] == "," else value
    variables = as_env(value)
    if not isinstance(variables, dict):
        raise ValueError(f"must be an object such as {{A: 1}}, a list or text, not {describe_type(value)}")
    env: dict[str, str] = {}
    for name, item in cast("dict[str, Any]", variables).items():
        text = as_text(as_placeholder(item, ("var", "file")))
        if not isinstance(text, str):
            fix = 'write "" for an empty one' if item is None else "write a single value"
            raise ValueError(f"{name[:80]} must be a string, not {describe_type(item)}: {fix}")
        env[name] = text
    return msgspec.json.encode(env).decode()


def _stringify_json_values(text: str) -> str:
    """Return a JSON object with strings for its numbers and booleans. If it has only strings, return it as it is."""
    try:
        if all(isinstance(value, str) for value in msgspec.json.decode(text).values()):
            return text
        return format_environment(_FLOATS_AS_TEXT_DECODER.decode(text))
    except msgspec.DecodeError, RecursionError:
        return text  # `parse_environment` says what is wrong


def find_env_mistakes(text: str) -> list[str]:
    """Return messages about likely mistakes in a job's `env`, each with its fix."""
    mistakes: list[str] = []
    env = parse_environment(text) if text else {}
    as_object = text.lstrip()[:1] == "{"
    for name, value in env.items():
        matches = _REFERENCE_PATTERN.finditer(value)
        reference = next((match[0] for match in matches if match[1] in env or match[1] in _COMMON_VARIABLES), "")
        if reference:
            mistakes.append(f"{reference} in the value of {name} is not replaced: {_REFERENCE_FIX}")
        elif as_object:
            continue
        elif len(value) > 1 and value[0] == value[-1] and value[0] in "'\"":
            mistakes.append(f"the quotes are part of the value of {name}: remove them, or write env as an object")
        elif tail := _SUSPICIOUS_TAIL_PATTERN.search(value):
            part = tail[tail.lastindex or 0]
            mistakes.append(f"{part[:40]!r} is part of the value of {name}: write env as an object")
    return mistakes


def _join_lines(text: str) -> str:
    """Separate variables on lines of their own by commas, and drop a comma at the end. Return any other text, such as a
    value with several lines, as it is."""
    lines = [line.strip().removesuffix(",") for line in text.split("\n") if line.strip() and line.strip()[0] != "#"]
    return ",".join(lines) if all(map(_ASSIGNMENT_LINE_PATTERN.match, lines)) else text


def _parse_list_item(item: object) -> Iterator[tuple[str, object]]:
    if isinstance(item, str):
        match = _ASSIGNMENT_PATTERN.fullmatch(item)
        if match is None:
            raise ValueError(f"{item[:80]!r} is not NAME=VALUE: write its value, too")
        yield match[1], match[2]
        return
    if not isinstance(item, dict):
        raise ValueError(f"must list variables such as A=1, not {describe_type(item)}")
    fields = cast("dict[str, object]", item)
    if "name" not in fields:
        yield from fields.items()
    elif fields.keys() == {"name", "value"} and isinstance(name := as_text(fields["name"]), str):
        yield name, fields["value"]
    else:
        raise ValueError(f"{str(fields.get('name'))[:80]!r} needs a value: write {{name: A, value: 1}}")


def _parse_json_object(text: str) -> dict[str, str]:
    try:
        env = msgspec.json.decode(text, type=dict[str, str])
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError(f"{error}: write a JSON object whose values are strings, or NAME=VALUE,NAME2=VALUE2") from None
    for name, value in env.items():
        if not name or "=" in name or "\0" in name or "\0" in value:
            rule = "names must not contain '=', and NUL is not allowed"
            raise ValueError(f"{name[:80]!r} can't be set in an environment: {rule}")
    return env
