"""Reads the value in a line `export NAME=VALUE` as a shell does. What would take a real shell is an error."""

import re
from collections.abc import Callable
from typing import Final

NEEDS_SHELL: Final = (
    "has a $ or ` that needs a shell, and nothing is executed here: write the value, $NAME, ${NAME} or "
    "${NAME:-default}, or put plain text in single quotes"
)
IS_COMMAND: Final = "is a shell's command: write one variable on each line, or put the value in quotes"
_WORD_PATTERN: Final = re.compile(
    r"""(?P<word>(?: '[^']*+' | "(?:[^"\\]|\\[\s\S])*+" | \\\r\n | \\[\s\S] | \$\{(?:\$\{\w++\}|[^{}\n]){0,2000}+\}
                   | [^\s'"\\;&|<>()] )*+)
        (?P<end>[^\S\n]*+ ;? [^\S\n]*+ (?:(?<=[\s;])\#.*)? $)?""",
    re.VERBOSE | re.MULTILINE | re.ASCII,
)
_REFERENCE: Final = (
    r"""\$\{(?P<name>[A-Za-z_]\w*+)(?:(?P<operator>:?-)(?P<default>(?:\$\{\w++\}|[^{}'"\\]){0,2000}+))?\}"""
    r"|\$(?P<plain>[A-Za-z_]\w*+)|(?P<code>\$[\d{(\[$?!#@*'\"-]|`)"
)
_QUOTED_PATTERN: Final = re.compile(rf"""\\(?P<escaped>\r?\n|[$`"\\])|{_REFERENCE}""", re.ASCII)
_BARE_PATTERN: Final = re.compile(
    rf"""\\(?P<escaped>\r\n|[\s\S])|'(?P<single>[^']*+)'|"(?P<double>(?:[^"\\]|\\[\s\S])*+)\""""
    rf"|(?P<home>(?:^|:)~)(?P<user>[\w+.-]*+)(?=[/:]|\Z)|{_REFERENCE}",
    re.ASCII,
)


def read_exported_value(text: str, start: int, look_up: Callable[[str], str | None]) -> tuple[str, int]:
    """Return the value that begins at `start`, and where its line ends. Raises ValueError."""

    def expand(match: re.Match[str]) -> str:
        found = match.groupdict()
        if escaped := found["escaped"]:
            return "" if escaped.endswith("\n") else escaped
        if found.get("single") is not None:
            return found["single"]
        if found.get("double") is not None:
            return _QUOTED_PATTERN.sub(expand, found["double"])
        if found.get("home"):
            if found["user"] or (home := look_up("HOME")) is None:
                raise ValueError("has a ~ whose directory is unknown: write the path, or put the value in quotes")
            return found["home"][:-1] + home
        if found["code"]:
            raise ValueError(NEEDS_SHELL)
        value = look_up(found["name"] or found["plain"])
        if found["operator"] and (value is None or (not value and found["operator"] == ":-")):
            return match.re.sub(expand, found["default"])
        return value or ""

    match = _WORD_PATTERN.match(text, start)
    if match is None or text.startswith((*"“”„‘",), start) or text.startswith(("'", '"'), match.end()):
        raise ValueError("has wrong quotes: put the whole value in one pair of plain quotes")
    if match["end"] is None:
        raise ValueError(NEEDS_SHELL if match["word"].endswith("$") or "`" in match["word"] else IS_COMMAND)
    return _BARE_PATTERN.sub(expand, match["word"]), match.end()
