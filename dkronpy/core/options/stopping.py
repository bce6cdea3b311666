"""Makes a text of several lines stop at its first failed line, by writing `set -e` into it when the job is saved. So
everybody sees what will happen, and a node of any release does it."""

import re
from collections.abc import Container, Mapping
from typing import Final

from dkronpy.core.options.container_commands import find_shell_option
from dkronpy.core.options.options import GO_TRUE_WORDS
from dkronpy.core.options.script import find_script_option, has_shebang

STOP_LINE: Final = "set -e\n"
_ERREXIT_PATTERN: Final = re.compile(r"(?:^|[;&]) *set +(?:[-+]\w+ +(?:\w+ +)?){0,9}(?:[-+][a-df-z]*e|[-+]o +errexit)")
_SURVIVES_PATTERN: Final = re.compile(r"\|\||\btrap\b")
"""After these, `$?` is read with `set -e`, too."""


def with_stop_line(
    executor: str, config: dict[str, str], old: Mapping[str, str], intended: Container[str]
) -> dict[str, str]:
    """Return an `executor_config` whose text begins with `set -e`, unless it is `intended` as it is, or is the text
    in the `old` options."""
    option = _find_shell_text(executor, config)
    text = config.get(option, "")
    if "\n" not in text or text == old.get(option) or has_shebang(text) or f"executor_config.{option}" in intended:
        return config
    lines = [line for line in map(str.strip, re.sub(r"\\\r?\n", " ", text).split("\n")) if line and line[0] != "#"]
    if len(lines) < 2 or any(map(_handles_errors, lines)):
        return config
    return config | {option: STOP_LINE + text.removeprefix("\ufeff")}


def _find_shell_text(executor: str, config: Mapping[str, str]) -> str:
    """Return the option whose text /bin/sh runs, or ""."""
    if executor == "shell":
        return find_script_option(config) or ("command" if config.get("shell") in GO_TRUE_WORDS else "")
    option = find_shell_option(executor, config)
    return "" if re.match(r'\s*\[\s*"[^"]*"\s*,', config.get(option, "")) else option  # a list of words


def _handles_errors(line: str) -> bool:
    """Whether a line chooses what a failure does, or reads the exit code of a command that `set -e` would end at."""
    before, status, _ = line.partition("$?")
    return bool(_ERREXIT_PATTERN.search(line) or (status and not _SURVIVES_PATTERN.search(before)))
