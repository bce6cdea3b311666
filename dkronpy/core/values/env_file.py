"""Parses files of variables as python-dotenv does, and what files for systemd and shells have in addition: `$NAME`,
continued lines, and single quotes in which nothing is replaced. That library has none of these, and skips a line that
it can't read. Here, such a line is an error, as is a shell's command. A line with `export` is read as a shell
reads it. Errors never quote the file."""

import re
from collections.abc import Mapping
from functools import partial
from typing import Final

from dkronpy.core.values.export_line import IS_COMMAND, NEEDS_SHELL, read_exported_value

MAX_ENV_FILE_BYTES: Final = 128_000
_NAME: Final = r"(?P<export>export[ \t]++)?(?P<name>\w[\w.-]*+)[^\S\n]*+"
_BLANK_PATTERN: Final = re.compile(rf"(?:[\s\ufeff]|[#;].*|{_NAME}(?:#.*)?$)*+", re.MULTILINE | re.ASCII)
"""Comments, and names without a value."""
_NAME_PATTERN: Final = re.compile(f"{_NAME}=", re.ASCII)
_VALUE_PATTERN: Final = re.compile(
    r"""[^\S\n]*+ (?: '(?P<single>(?:'\\''|[^'])*)' | '(?P<escaped>(?:\\'|[^'])*+)'
          | "(?P<double>(?:[^"\\]|\\[\s\S])*+)" ) [^\S\n]*+ (?:\#.*)? $
        | (?![^\S\n]*+["'“”„‘]) (?P<bare>(?:\\\n(?!\n|\#|(?:export\ )?\w++=|\Z)|[^\n\#]|(?<!\s)\#)*+) (?:\#.*)? $""",
    re.VERBOSE | re.MULTILINE,
)
_REFERENCE: Final = (
    r"\$\{(?P<name>\w++)(?:(?P<operator>:?-)(?P<default>(?:\$\{\w++\}|[^{}]){0,2000}+))?\}|\$(?P<plain>[A-Za-z_]\w*+)"
    r"|(?P<code>\$\{\w++[:#%/?+=-]|\$\(\(?[\w./$-]++[ )<]|`[\w./-]++(?: [^`]{0,2000}+)?`)"
)
_BARE_PATTERN: Final = re.compile(rf"\\(?P<escaped>[\n$])|{_REFERENCE}", re.ASCII)
_DOUBLE_QUOTED_PATTERN: Final = re.compile(rf"""\\(?P<escaped>[\n$`"'\\nrt])|{_REFERENCE}""", re.ASCII)
_ESCAPES: Final = {"\n": "", "n": "\n", "r": "\r", "t": "\t"}
_NEXT_COMMAND_PATTERN: Final = re.compile(r"(?:;|&&)\s*+export\s")


def parse_env_file(text: str, inherited: Mapping[str, str]) -> dict[str, str]:
    """Return the variables of a file. They may refer to earlier and to `inherited` ones. Raises ValueError."""
    variables: dict[str, str] = {}
    inserted_chars = 0

    def look_up(name: str) -> str | None:
        nonlocal inserted_chars
        value = variables.get(name, inherited.get(name))
        inserted_chars += len(value or "")
        if inserted_chars > MAX_ENV_FILE_BYTES:
            raise ValueError("makes the variables too large: refer to fewer others")
        return value

    def expand(own_name: str, match: re.Match[str]) -> str:
        if escaped := match["escaped"]:
            return _ESCAPES.get(escaped, escaped)
        if match["code"]:
            raise ValueError(NEEDS_SHELL)
        name = match["name"] or match["plain"]
        value = look_up(name)
        if match["operator"] and (value is None or (not value and match["operator"] == ":-")):
            return match.re.sub(partial(expand, own_name), match["default"])
        if value is None and match["plain"] and name != own_name and not name.endswith("PATH"):
            return match[0]  # It may be a part of a password.
        return value or ""

    position = 0
    try:
        while (blank := _BLANK_PATTERN.match(text, position)) and (position := blank.end()) < len(text):
            if not (start := _NAME_PATTERN.match(text, position)):
                raise ValueError("is not NAME=VALUE: correct it, or begin it with #")
            name = start["name"]
            if start["export"]:
                if start.end("name") + 1 < start.end():
                    raise ValueError("has a blank before its =, which a shell refuses: remove it")
                variables[name], position = read_exported_value(text, start.end(), look_up)
                continue
            if not (value := _VALUE_PATTERN.match(text, start.end())):
                raise ValueError("has wrong quotes: put the whole value in one pair of plain quotes")
            if value["single"] is not None:
                variables[name] = value["single"].replace("'\\''", "'")
            elif value["escaped"] is not None:
                variables[name] = value["escaped"].replace("\\'", "'")
            elif value["double"] is not None:
                variables[name] = _DOUBLE_QUOTED_PATTERN.sub(partial(expand, name), value["double"])
            elif _NEXT_COMMAND_PATTERN.search(bare := value["bare"].strip()):
                raise ValueError(IS_COMMAND)
            else:
                variables[name] = _BARE_PATTERN.sub(partial(expand, name), bare)
            position = value.end()
    except ValueError as error:
        line = text.count("\n", 0, position) + 1
        raise ValueError(f"line {line} {error}") from None
    return variables
