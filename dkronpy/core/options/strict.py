"""The option `strict`: which jobs have a text that a shell runs, and whether it stops at its first failure.
`strict_code.py` makes it stop."""

from collections.abc import Mapping
from typing import Final

from dkronpy.core.options.container_commands import find_shell_option, join_shell_command
from dkronpy.core.options.options import GO_FALSE_WORDS, GO_TRUE_WORDS
from dkronpy.core.options.script import MAX_SCRIPT_BYTES, find_script_option, has_shebang
from dkronpy.core.options.strict_code import build_remote_code
from dkronpy.core.values.placeholders import has_placeholders

STRICT: Final = "strict"
STRICT_DESCRIPTION: Final = (
    "Stops the shell at the first command that fails, also in a pipe, and uses bash where there is one. A #! line "
    "turns it off. A new job is saved with true."
)
STOP_LINE: Final = "set -e\n"
"""Release 0.6.0 stored this as the first line of texts with several lines."""


def find_shell_text(executor: str, config: Mapping[str, str]) -> tuple[str, str]:
    """Return the option whose text a shell runs, and that text. Both are "" without a shell, or with a #! line."""
    if executor == "shell":
        option = find_script_option(config) or ("command" if config.get("shell") in GO_TRUE_WORDS else "")
    else:
        option = find_shell_option(executor, config)
    text = config.get(option, "")
    if not text or has_shebang(text):
        return "", ""
    return option, text.removeprefix("\ufeff") if executor in ("shell", "ssh") else join_shell_command(text)


def find_strict_text(executor: str, config: Mapping[str, str]) -> str:
    """Return the text that runs strictly, or ""."""
    return find_shell_text(executor, config)[1] if config.get(STRICT) in GO_TRUE_WORDS else ""


def has_shell_text(executor: str, config: Mapping[str, str]) -> bool:
    """Whether the option means anything for a job."""
    return bool(find_shell_text(executor, config)[0])


def with_explicit_way(executor: str, config: dict[str, str]) -> dict[str, str]:
    """Return options that keep their way when they are saved as a new job."""
    return config if config.get(STRICT) or not has_shell_text(executor, config) else config | {STRICT: "false"}


def with_old_way(executor: str, config: dict[str, str], old_executor: str, old: Mapping[str, str]) -> dict[str, str]:
    """Return the options to save in place of `old` ones, if those were saved without the option."""
    if old.get(STRICT) or not (has_shell_text(old_executor, old) and has_shell_text(executor, config)):
        return config
    if config.get(STRICT) in GO_FALSE_WORDS:  # An export says so, which is no edit.
        return {name: value for name, value in config.items() if name != STRICT}
    option, text = find_shell_text(executor, config)
    # The job's file lacks the line that release 0.6.0 has put into the stored text.
    has_lost_line = find_shell_text(old_executor, old)[1].startswith(STOP_LINE) and not text.startswith("set -e")
    return config | {option: STOP_LINE + text} if has_lost_line and not config.get(STRICT) else config


def is_unsafe_in_last_release(executor: str, config: Mapping[str, str]) -> bool:
    """Whether a text that the last release would have given `set -e` relies on the option instead."""
    return "\n" in find_strict_text(executor, config).strip()


def for_last_release(executor: str, config: dict[str, str], *, has_allowed_commands: bool) -> dict[str, str]:
    """Return options with which a node that doesn't know `strict` runs the text in the same way. If it would refuse
    such code, or would fill values into its quotes, the text only stops as in that release."""
    if not (text := find_strict_text(executor, config)):
        return config
    code = build_remote_code(text, hidden=executor == "ssh")
    if has_allowed_commands or has_placeholders(text) or len(code.encode()) > MAX_SCRIPT_BYTES:
        code = STOP_LINE + text
    return config | {find_shell_text(executor, config)[0]: code}
