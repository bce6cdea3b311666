"""Makes text from users and programs safe to show: no control characters, no terminal sequences, a sensible length."""

import re
import unicodedata
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

MAX_LINE_CHARS: Final = 300
MAX_LISTED_NAMES: Final = 10
_ESCAPE_SEQUENCE_PATTERN: Final = re.compile(
    r"\x1b\[[0-?]*[ -/]*[@-~]"  # colours, cursor
    r"|\x1b[\]PX^_].*?(?:\x1b\\|\x07|$)"  # titles, links, device control
    r"|\x1b[ -/]*[0-~]",
    re.MULTILINE,
)
_COLOUR_OR_CONTROL_PATTERN: Final = (
    rf"(?m)(?P<colour>\x1b\[[0-9;:]*m)|{_ESCAPE_SEQUENCE_PATTERN.pattern}|[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]"
)
_JOINERS: Final = "\u200c\u200d"
"""These invisible characters are kept, because some scripts and emoji need them."""


def sanitize_text(text: str) -> str:
    """Return the text without terminal sequences, and without characters that are invisible or reorder others. Line
    breaks and tabs stay. Of a line that was written over itself, as progress bars are, the last version stays."""
    return "\n".join(map(_sanitize_line, _ESCAPE_SEQUENCE_PATTERN.sub("", text).split("\n")))


def keep_only_colours(text: str) -> str:
    """Return the text without the codes that make a terminal move its cursor, set its title or clipboard, or type an
    answer. Colours, tabs, line breaks and carriage returns stay."""
    return text if text.isprintable() else re.sub(_COLOUR_OR_CONTROL_PATTERN, r"\g<colour>", text)


def _sanitize_line(line: str) -> str:
    if line.isprintable():
        return line
    versions = ("".join(map(_sanitize_char, version)) for version in reversed(line.split("\r")))
    return next((version for version in versions if version and not version.isspace()), "")


def _sanitize_char(char: str) -> str:
    if char == "\t" or char in _JOINERS or char.isprintable():
        return char
    if unicodedata.category(char).startswith("Z"):  # any kind of space
        return " "
    return "\ufffd" if "\ud800" <= char <= "\udfff" else ""


def to_single_line(text: str, limit: int = MAX_LINE_CHARS) -> str:
    """Return the text as one line of at most `limit` characters."""
    line = " ".join(sanitize_text(text.replace("\r", " ")).split())
    return line if len(line) <= limit else line[: limit - 1].rstrip() + "…"


def visible_lines(text: str) -> list[str]:
    """Return the lines of a program's output that are not blank, sanitized and each cut to a sensible length."""
    lines = (line.rstrip() for line in sanitize_text(text).split("\n"))
    return [line if len(line) <= MAX_LINE_CHARS else line[: MAX_LINE_CHARS - 1] + "…" for line in lines if line]


def pluralize(number: int, noun: str) -> str:
    """Return a count with its noun, such as `1 run` or `2 runs`."""
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def sort_naturally(names: Iterable[str]) -> list[str]:
    """Sort names by the value of their numbers: web2 before web10."""
    return sorted(names, key=lambda name: (re.sub(r"[0-9]+", lambda digits: digits[0].zfill(40), name), name))


def join_names(names: Sequence[str], limit: int = MAX_LISTED_NAMES) -> str:
    """Join at most `limit` names for a message, and count the rest: `a, b and 3 more`."""
    rest = f" and {len(names) - limit} more" if len(names) > limit else ""
    return ", ".join(names[:limit]) + rest


def describe_node_choice(nodes: Sequence[str], tags: Mapping[str, str]) -> str:
    """Return the nodes that a request has chosen: `web1, web2`, or `nodes with zone=a`."""
    wanted = " and ".join(f"{key}={value}" for key, value in tags.items())
    return f"{join_names(nodes) or 'nodes'}{' with ' if tags else ''}{wanted}"


def join_with_and(words: Sequence[str]) -> str:
    return _join_with("and", words)


def join_with_or(words: Sequence[str]) -> str:
    return _join_with("or", words)


def _join_with(conjunction: str, words: Sequence[str]) -> str:
    return f" {conjunction} ".join(filter(None, (", ".join(words[:-1]), words[-1])))
