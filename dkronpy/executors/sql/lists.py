"""Reads the value of a variable in `IN (…)`. As one text, a list would match no row, and `NOT IN` every row."""

import re
from typing import Final

import msgspec

from dkronpy.core.values.places import NULL_TYPE, Value, is_json

_LIST_START_PATTERN: Final = re.compile(r"(?i)\bin\s*+\((?!\s*+(?:select|with)\b)(?:[^()]*,)?\s*+\Z")
_ITEM_END_PATTERN: Final = re.compile(r"\s*+[,)]")
_SEVERAL_PATTERN: Final = re.compile(r"[,\n]|\A[0-9]++ [0-9 ]++\Z|\A\Z")
_CONTEXT_CHARS: Final = 1000


def is_list_item(before: str, after: str) -> bool:
    """Whether a value between these parts of a statement is a whole item of `IN (…)`."""
    return bool(_ITEM_END_PATTERN.match(after) and _LIST_START_PATTERN.search(before[-_CONTEXT_CHARS:]))


def read_items(value: Value, variable: str, *, is_quoted: bool) -> list[Value] | None:
    """Return the items of a JSON list, or None for a single value. Raises ValueError if it could be either."""
    if value.type == NULL_TYPE or (is_quoted and value.type != "json"):
        return None
    if value.text.lstrip().startswith("[") and is_json(value.text):
        if not (items := msgspec.json.decode(value.text, type=list[msgspec.Raw])):
            raise ValueError(f"{variable} is an empty list, which IN (…) can't take: give it at least one item")
        return [_read_item(bytes(item).decode(), variable) for item in items]
    if value.type == "json":
        raise ValueError(f"{variable} is an object, which IN (…) can't take: give it a list such as [1, 3]")
    if _SEVERAL_PATTERN.search(value.text):
        fix = f"give it a JSON list such as [1, 3], or write '{variable}' if it is one text"
        raise ValueError(f"{variable} would be a single item of IN (…): {fix}")
    return None


def _read_item(text: str, variable: str) -> Value:
    match text[0]:
        case "[" | "{" | "n":  # One NULL makes NOT IN match no row.
            raise ValueError(f"{variable} has an item that IN (…) can't take: give it only numbers and strings")
        case '"':
            return Value(msgspec.json.decode(text, type=str), "string")
        case "t" | "f":
            return Value(text, "boolean")
        case _:
            return Value(text, "integer" if text.lstrip("-").isdigit() else "number")
