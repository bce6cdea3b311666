"""Parses the option `script` of the executor `shell`: a program's text, which is stored with the job.

The node starts the interpreter itself instead of executing the file, which a `noexec` mount would forbid."""

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from dkronpy.core.options.options import reject_nul
from dkronpy.core.values.placeholders import find_file_paths
from dkronpy.core.values.words import split_shell_words

MAX_SCRIPT_BYTES: Final = 64_000
"""Half of a job's largest size, which leaves room for escapes and for the other fields."""
_SHEBANG_PATTERN: Final = re.compile(r"\ufeff?\s*#!(.*)")
_ENV_PATTERN: Final = re.compile(r"((?:/usr)?/bin/env)(?:\s++|$)(?:-S\s*+|--split-string[= ])?(.*)")
_ENV_SYNTAX_PATTERN: Final = re.compile(r"^-|^\w+=|[$\\]")
_PYTHON_PATTERN: Final = re.compile(r"\b(?:python[\d.]*|uv|pipx)(?:\s|$)")


class Script(NamedTuple):
    """A script with Unix line ends. `interpreter` is the command that gets the path of its file."""

    content: bytes
    interpreter: tuple[str, ...]

    @property
    def file_name(self) -> str:
        # Without the suffix, `uv run` would execute the file, and so start itself over and over.
        return "job-script.py" if _PYTHON_PATTERN.search(" ".join(self.interpreter)) else "job-script"


def find_script_option(config: Mapping[str, str]) -> str:
    """Return the option that has the script of a `shell` job, or "". A command with a #! line is a script, too."""
    command = config.get("command", "")
    if not command.strip():
        return "script" if config.get("script") else ""
    return "command" if has_shebang(command) and "\n" in command.strip() else ""


def runs_script(config: Mapping[str, str]) -> bool:
    return bool(find_script_option(config))


def has_shebang(text: str) -> bool:
    return _SHEBANG_PATTERN.match(text) is not None


def parse_script(text: str) -> Script:
    """Raises ValueError."""
    text = reject_nul(text).removeprefix("\ufeff").replace("\r\n", "\n")
    if text.endswith("\r") and "\n" not in text:
        raise ValueError("has only carriage returns as line ends: save it with those of Unix")
    if not text.strip():
        raise ValueError("is empty: write the script's text")
    content = text.encode()
    if len(content) > MAX_SCRIPT_BYTES:
        fix = "install it on the nodes, and name it in command"
        raise ValueError(f"has {len(content)} bytes, but at most {MAX_SCRIPT_BYTES} are allowed: {fix}")
    shebang = _SHEBANG_PATTERN.match(text)
    return Script(content, _parse_interpreter(shebang[1].strip()) if shebang else ("/bin/sh",))


def _parse_interpreter(line: str) -> tuple[str, ...]:
    """Split a `#!` line into words, as macOS does. Linux would pass `uv run` to `env` as one word."""
    if env := _ENV_PATTERN.fullmatch(line):
        if _ENV_SYNTAX_PATTERN.search(env[2]):
            return env[1], f"-S {env[2]}"
        line = env[2]  # The node searches PATH itself, and so can say that the interpreter is missing.
    try:
        words = split_shell_words(line)
    except ValueError as error:
        raise ValueError(f"its #! line can't be split into words ({error}): close the quote") from None
    if not words:
        raise ValueError("its #! line names no interpreter: write one such as #!/bin/bash")
    return tuple(words)


def find_file_option(config: Mapping[str, str]) -> str:
    """Return the option with which a `shell` job brings a script or reads a file, or ""."""
    if runs_script(config):
        return "script"
    if find_file_paths(config.get("env", "")):
        return "env with a file"
    return "env_file" if config.get("env_file") else ""
