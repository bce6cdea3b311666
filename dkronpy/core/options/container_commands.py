"""Checks the commands of hosted executors, which run them without a shell unless the option `shell` is true."""

import re
import shlex
from collections.abc import Iterator, Mapping
from typing import Final

import msgspec

from dkronpy.core.options.options import GO_TRUE_WORDS, FieldProblem, OptionType, PluginDescription, option_types
from dkronpy.core.options.shell_syntax import (
    LIST_FIX,
    SHELL_FIX,
    describe_shell_syntax,
    find_operator_items,
    find_operators,
    find_shell_syntax,
)

COMMAND_OPTIONS: Final = {"docker": "command", "kubernetes": "command", "ecs": "overrides"}
"""The option that `shell` applies to, by executor."""
_INLINE_SCRIPT_PATTERN: Final = re.compile(r",\s*-[a-z]*[ce]\s*,.*", re.DOTALL)
"""The script argument in a comma-separated command such as `sh, -c, a && b`, where shell syntax is fine."""
_NO_SHELL_FIX: Final = "run it with sh -c '…', or put plain text in single quotes"
_OVERRIDES_FIX: Final = "write the command as one text, and set executor_config.shell to true"


def find_shell_option(executor: str, config: Mapping[str, str]) -> str:
    """Return the option that a hosted executor runs with /bin/sh, or ""."""
    if executor == "ssh":
        return "command" if (config.get("shell") or "true") in GO_TRUE_WORDS else ""
    return COMMAND_OPTIONS.get(executor, "") if config.get("shell") in GO_TRUE_WORDS else ""


def keep_shell_command_whole(executor: str, config: Mapping[str, str]) -> Mapping[str, str]:
    """Return a config in which a command for a shell is a list of one item, so that it is not split into words."""
    option = COMMAND_OPTIONS.get(executor)
    if option is None or config.get("shell") not in GO_TRUE_WORDS or not config.get(option, "").strip():
        return config
    return {**config, option: msgspec.json.encode([join_shell_command(config[option])]).decode()}


def join_shell_command(text: str) -> str:
    """Return the code that a container's shell gets for a command, which may be a list."""
    words = _parse_json_list(text) or [text]
    return shlex.join(words) if words[1:] else words[0]


def find_command_problems(
    executor: PluginDescription, config: Mapping[str, str], *, expansions: bool = False
) -> Iterator[FieldProblem]:
    """Yield a problem for each command with operators that no shell will read, or also with `expansions`."""
    types = option_types(executor)
    shell_option = COMMAND_OPTIONS.get(executor.name, "command" if "shell" in types else "")
    for option, text in config.items():
        is_list = option == "overrides" == shell_option
        if types.get(option) is not OptionType.COMMAND and not is_list:
            continue
        words = _parse_json_list(text)
        if option == shell_option and config.get("shell") in GO_TRUE_WORDS and len(words) < 2:
            continue
        head = words[0] if words else _INLINE_SCRIPT_PATTERN.sub("", text)
        if not words and (is_list or "," in "".join(text.split()[:1])):
            words = [word.strip() for word in text.split(",")]
        if not words:
            syntax = find_shell_syntax(text) if expansions else find_operators(text)
        elif expansions and not config.get("entrypoint"):  # An entrypoint such as `sh -c` may read the first item.
            syntax = find_shell_syntax(head) or find_operator_items(words)
        else:
            syntax = find_operator_items(words)
        if syntax:
            fix = _OVERRIDES_FIX if is_list else LIST_FIX if words else SHELL_FIX
            fix = fix if option == shell_option else _NO_SHELL_FIX
            yield f"executor_config.{option}", describe_shell_syntax(syntax, fix)


def _parse_json_list(text: str) -> list[str]:
    """Return the items of a JSON list; none for any other text, such as `[ -f a ] && b`."""
    try:
        return msgspec.json.decode(text, type=list[str])
    except msgspec.DecodeError, RecursionError:
        return []
