"""Finds the places where YAML makes another command of the one that stands in a job's file."""

import re
from collections.abc import Mapping
from itertools import pairwise
from typing import Any, Final

import yaml

COMMAND_KEYS: Final = frozenset({"command", "script", "statement"})
_QUOTED_PATTERN: Final = re.compile(r"""\\.|'[^']*+'|"(?:[^"\\]|\\.)*+\"""", re.DOTALL)
_TRAILING_COMMENT_PATTERN: Final = re.compile(r"[ \t]++#(\S?)")
_SHELL_COMMENT_PATTERN: Final = re.compile(r"(?<!\S)#")
_SQL_COMMENT_PATTERN: Final = re.compile(r"--")
_GOES_ON_PATTERN: Final = re.compile(r"(?:[\\|&;{(]|\b(?:do|then|else|in))$")
_ESCAPED_CONTROL_PATTERN: Final = re.compile("[\a\b\f\v]")
_FULL_LINE_CHARS: Final = 60
_LITERAL_FIX: Final = "write | instead of >, and \\ at the end of each line that goes on"


def has_shell(fields: Mapping[str, Any], parent_key: str) -> bool:
    """Whether a shell reads the command among the fields of a job, or among its options."""
    config = fields.get("executor_config")
    shell: object = (config if isinstance(config, dict) else fields).get("shell")
    if shell is not None:
        return str(shell).lower() in ("true", "yes", "on", "1")
    return "host" in fields if parent_key == "executor_config" else fields.get("executor") in (None, "shell", "ssh")


def find_change(key: str, event: yaml.ScalarEvent, text: str, *, is_for_shell: bool) -> str:
    """Return how YAML has changed the value of one of the `COMMAND_KEYS` in a file's `text`, and the fix, or ""."""
    start, end = event.start_mark, event.end_mark
    assert start is not None
    assert end is not None
    if problem := find_cut(key, event, text):
        return problem
    if event.style == '"' and _ESCAPED_CONTROL_PATTERN.search(event.value):
        return (
            f"YAML reads \\b, \\a, \\f or \\v in double quotes as a control character: put the {key} in single quotes"
        )
    if not event.style and start.line != end.line and _lacks_bar(text, start.index, end.index):
        return f"YAML joins these lines into one: write | after {key}: to keep them apart, or > to join them"
    if event.style in ("|", '"') or start.line == end.line:
        return ""
    lines = text[start.index : end.index].split("\n")[event.style == ">" :]
    return _find_joined_lines(key, lines, event.value) or (_find_kept_break(key, event.value) if is_for_shell else "")


def find_cut(key: str, event: yaml.ScalarEvent, text: str) -> str:
    """Return the problem if a # ends a value without quotes, and doesn't look like a comment, or else ""."""
    assert event.end_mark is not None
    comment = None if event.style else _TRAILING_COMMENT_PATTERN.match(text, event.end_mark.index)
    if comment and (
        comment[1] not in ("", "#") or (key in COMMAND_KEYS and re.search("['\"]", _mask_quotes(event.value)))
    ):
        return f"YAML drops the rest of {key} from # on: put it in quotes, or a blank after the # of a comment"
    return ""


def _lacks_bar(text: str, start: int, end: int) -> bool:
    """Whether lines stand below their key as after a |. Programs that write YAML only break lines that are full."""
    if text[text.rfind("\n", 0, start) + 1 : start].strip():
        return False
    lines = [line.strip() for line in text[start:end].split("\n") if line.strip()]
    return any(
        len(line) + len(following.split()[0]) < _FULL_LINE_CHARS
        and not (_GOES_ON_PATTERN.search(line) or following[0] in "-|&>")
        for line, following in pairwise(lines)
    )


def _find_joined_lines(key: str, written: list[str], value: str) -> str:
    comment_pattern = _SQL_COMMENT_PATTERN if key == "statement" else _SHELL_COMMENT_PATTERN
    masked = _mask_quotes(value)
    position = 0
    for line in filter(None, map(str.strip, written)):
        if (start := value.find(line, position)) < 0:  # It has YAML's quotes.
            continue
        position = start + len(line)
        if value[position : position + 1] != " " or not value[position:].partition("\n")[0].strip():
            continue
        if comment_pattern.search(masked, start, position):
            return f"YAML joins these lines, so a comment takes in the rest of the {key}: {_LITERAL_FIX}"
        if line.endswith("\\"):
            return f"YAML joins these lines, so the \\ becomes a part of the next word: remove it, or {_LITERAL_FIX}"
    return ""


def _find_kept_break(key: str, value: str) -> str:
    if key == "statement" or "<<" in value:  # A here-document has lines of any kind.
        return ""
    for line, following in pairwise(_mask_quotes(value.replace("\\\n", "")).split("\n")):
        is_kept = line.strip() and following.strip() and (line[0].isspace() or following[0].isspace())
        is_new_argument = following.lstrip().startswith("-") or (following[:1].isspace() and not line[:1].isspace())
        if is_kept and is_new_argument and not _GOES_ON_PATTERN.search(line.rstrip()):
            return f"YAML doesn't join an indented line, so it runs as another {key}: indent all lines alike"
    return ""


def _mask_quotes(text: str) -> str:
    return _QUOTED_PATTERN.sub(lambda quoted: "x" * len(quoted[0]), text)
