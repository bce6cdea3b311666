"""Names the variables with the values of a job's parents, and finds those that a job's options use."""

import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

import msgspec

from dkronpy.core.values.placeholders import find_variable_names, without_placeholders

_UNUSABLE_CHAR_PATTERN: Final = re.compile(r"[^A-Za-z0-9]")
_SHELL_OPTIONS: Final = ("command", "script")
_SHELL_PART_PATTERN: Final = re.compile(
    r"""(?P<comment>(?<![^\s;&|(])\#[^\n]*)
    | (?<!<)<<-?[ ]*(?P<quote>['"\\]?)(?P<end>[A-Za-z_]\w*)['"]?(?P<rest>[^\n]*)(?P<body>.*?)(?:\n\t*(?P=end)$|\Z)
    | sh[ ]-\w*c[ ]+'[^']*'
    | (?P<literal>\\.|'[^']*')
    | "(?:[^"\\]|\\.)*"
    """,
    re.VERBOSE | re.DOTALL | re.MULTILINE,
)
"""A comment, a here-document, the text of another shell, plain text, or text in double quotes."""
_MENTION: Final = r"""(?P<test>(?:\[|\btest|&&|\|\||!|-[ao])[ ]+-[nzd][ ]+"?|\[[ ]+"?(?=\$\{?\w+\}?"?[ ]+\]))?
    (?P<dollar>(?<!\\)\$[{(]?)?\b(?P<name>%s)(?P<default>:?[-=+])?"""
_PARENT_MENTION_PATTERN: Final = re.compile(_MENTION % r"PARENT_\w+", re.ASCII | re.VERBOSE)
_ANY_MENTION_PATTERN: Final = re.compile(_MENTION % r"\w+", re.ASCII | re.VERBOSE)
_VALUE_NAME_PATTERN: Final = re.compile(r"_(DATA|PARAM)(_|$)|^PARENT_FILES_DIR$")


class ParentVariables(NamedTuple):
    needed: frozenset[str] = frozenset()
    """The variables with a parent's data, parameters or files that the job can't do without."""
    mentioned: frozenset[str] = frozenset()
    """All variables about parents that it names outside comments."""


def variable_name(*parts: str) -> str:
    return _UNUSABLE_CHAR_PATTERN.sub("_", "_".join(("PARENT", *parts))).upper()


def names_of_parent(name: str, chain: str) -> set[str]:
    """Return the names under which a step of `chain` finds a job's values: within the chain, also its step's name."""
    return {name, name.removeprefix(f"{chain}-") if chain else name}


def find_parent_variables(config: Mapping[str, str]) -> ParentVariables:
    needed, mentioned = _find_uses(config, "PARENT_", _PARENT_MENTION_PATTERN)
    return ParentVariables(frozenset(filter(_VALUE_NAME_PATTERN.search, needed)), frozenset(mentioned))


def find_needed_variables(config: Mapping[str, str]) -> set[str]:
    return _find_uses(config, "", _ANY_MENTION_PATTERN)[0]


def _find_uses(config: Mapping[str, str], prefix: str, pattern: re.Pattern[str]) -> tuple[set[str], set[str]]:
    """Return the needed variables, and all that are mentioned.

    A variable is needed if an option expands it, as in `$PARENT_DATA_ID`, unless the job also gives it a default,
    as in `${PARENT_DATA_ID:-0}`, tests it, as in `[ -n "$PARENT_DATA_ID" ]`, or sets or reads it by name."""
    expanded, optional, mentioned = set[str](), set[str](), set[str]()
    for option, text in config.items():
        if prefix not in text:
            continue
        expanded.update(name for name in find_variable_names(text) if name.startswith(prefix))
        text = without_placeholders(text)
        for part in _split_list(text) if option in _SHELL_OPTIONS else (text,):
            active, inert = _separate(part) if option in _SHELL_OPTIONS else (part, "")
            mentioned.update(match["name"] for match in pattern.finditer(inert))
            for match in pattern.finditer(active):
                has_default = match["default"] and match["dollar"] != "$"
                (optional if match["test"] or has_default or not match["dollar"] else expanded).add(match["name"])
    return expanded - optional, expanded | optional | mentioned


def _split_list(command: str) -> Iterator[str]:
    """Yield the arguments of a command that is a list, or else the command."""
    try:
        yield from msgspec.json.decode(command, type=list[str])
    except msgspec.DecodeError:
        yield command


def _separate(script: str) -> tuple[str, str]:
    """Return the text in which a shell expands variables, and that in which it doesn't. Comments are in neither."""
    inert: list[str] = []

    def keep_active(part: re.Match[str]) -> str:
        if part["literal"] or part["quote"]:
            inert.append(part["literal"] or part["body"])
            return part["rest"] or " "
        return " " if part["comment"] else part[0]

    return _SHELL_PART_PATTERN.sub(keep_active, script), " ".join(inert)
