"""The executor `shell`."""

from __future__ import annotations

import base64
import functools
import re
import shlex
from typing import TYPE_CHECKING, Any, Final

import msgspec

from dkronpy.core.options.checks import NAGIOS
from dkronpy.core.options.options import (
    ConfigError,
    Description,
    Option,
    OptionReader,
    OptionType,
    boolean,
    text_without_nul,
)
from dkronpy.core.values.environment import parse_environment
from dkronpy.core.values.units import SECOND, parse_bytes, parse_duration

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

# ---- Finds shell syntax in commands that run without a shell.

SH: Final = ("/bin/sh", "-c")
"""What runs a command with the option `shell`."""
SHELL_FIX: Final = "set executor_config.shell to true, or put plain text in single quotes"
_SPECIAL: Final = re.compile(r"[|&;<>$`*~#\n]")
_QUOTED: Final = re.compile(r"""\\(?:.|$)|'[^']*'|"(?:[^"\\]|\\.)*\"""", re.DOTALL)
_NOT_EXPANDED: Final = re.compile(r"\\.|[^$`{(\w]", re.DOTALL)
"""Plain text in double quotes, even for a shell."""
_READS_DOLLARS: Final = re.compile(
    r"(?:\S*/)?(?:(?:ba|da|z|k|a|fi|s|r)?sh|su|runuser|\w*awk|perl|php|sed|jq)", re.ASCII
)
"""Programs that interpret `$` themselves."""
_TAKES_PATTERN: Final = re.compile(r"-i?(?:name|path)|--(?:exclude|include)")
_SYNTAX: Final = re.compile(
    r"""(?P<operator>
        \|\|? | && | &(?!\S) | ;
        | (?:(?<!\S)(?:[0-9]|&)?|(?<=\w))(?:>>?|<<?)(?!=)
    )
    | (?P<expansion>\$[A-Za-z_{(] | ` | \* | (?<!\S)~(?=\w*(?:/|$)))
    | (?P<comment>(?<!\S)\#(?!\S))""",
    re.VERBOSE | re.ASCII,
)
_LOOKALIKE: Final = re.compile(r"(?<![^\s=])(?:[“”„‘‚]|[–—](?=\w))|[\u00a0\u202f\u200b\ufeff]")
"""Quotes, hyphens and blanks of web pages and word processors, where programs need plain ones."""


def lookalike(command: str) -> str:
    """Return the first character in a command that only looks like a quote, a hyphen or a blank; "" if there is none.
    What is in plain quotes is text."""
    match = None if command.isascii() else _LOOKALIKE.search(_QUOTED.sub("x", command))
    return match[0] if match else ""


def shell_syntax(command: str) -> tuple[str, ...]:
    """Return the parts of a command that need a shell: operators, `$`, `*`, `~`, backticks, and `line breaks`.

    Quoted and escaped text is plain, except for `$` and backticks in double quotes."""
    if not _SPECIAL.search(command):
        return ()
    words = _QUOTED.sub("x", command).split()
    expanding = not any(map(_READS_DOLLARS.fullmatch, words))
    plain = _QUOTED.sub(lambda quoted: _masked(quoted[0], expanding=expanding), command)
    syntax: dict[str, None] = {}
    before = ""
    for word in plain.split():
        for match in _SYNTAX.finditer(word):
            text = match[0] if match["operator"] else match[0][0]
            if not _is_text(text, word, before):
                syntax[text] = None
        before = word
    later = [line.strip() for line in plain.strip().split("\n")[1:]]
    if "\\" in plain or any(line and line[0] != "-" for line in later):
        syntax["line breaks"] = None
    return tuple(syntax)


def needs_shell(syntax: Sequence[str], fix: str = SHELL_FIX) -> str:
    """Return the warning about what `shell_syntax` has found."""
    *others, last = (part if part[0].isalpha() else f"'{part}'" for part in syntax)
    return f"contains {', '.join(others)}{' and ' * bool(others)}{last}, which only a shell understands: {fix}"


def _masked(quoted: str, *, expanding: bool) -> str:
    """Replace quoted text by letters, except for what a shell would expand in it. Keep the mark of a continued line."""
    if quoted == "\\\n":
        return "\\\n"
    return "x" + _NOT_EXPANDED.sub(".", quoted) if expanding and quoted[0] == '"' else "x"


def _is_text(syntax: str, word: str, before: str) -> bool:
    """Whether this is probably plain text in an argument, although a shell would interpret it."""
    if syntax == "*":
        return word.startswith("-") or _TAKES_PATTERN.fullmatch(before) is not None
    return syntax in ("&", ";") and ("://" in word or before == "{}")  # {} ends a command of find


# ---- The config of the executor `shell`, which runs a command.

_LONGEST_ARGUMENT: Final = 131_071  # bytes: Linux' MAX_ARG_STRLEN less the closing NUL
_WORD: Final = re.compile(r"[^ \t\r\n]+")  # separated by what shlex treats as white space
_QUOTING: Final = re.compile(r"""['"\\]""")
_ACCOUNT: Final = re.compile(r"[^\s:\0]+")


class ShellConfig(msgspec.Struct, frozen=True, gc=False):
    """Config of the executor `shell`. Durations in ns, sizes in bytes; 0 means no limit."""

    argv: tuple[str, ...]
    user: str = ""
    """The name or number of the user to run as. Empty: the runner's user."""
    group: str = ""
    """The name or number of the group to run as. Empty: the user's primary group."""
    env: dict[str, str] = {}
    cwd: str = ""
    """Empty: the runner's own, which is the root directory."""
    payload: bytes | None = None
    """The standard input of the process. None: /dev/null."""
    timeout: int = 0
    memory: int = 0
    grace: int = 10 * SECOND
    """The time between TERM and KILL."""
    clean_env: bool = False
    """Whether the process inherits nothing from the agent's environment."""
    run_dir: bool = False
    """Whether the run gets its own directory. It starts there unless `cwd` or a variable PWD names another."""
    output_file: bool = False
    """Whether that directory also gets the run's output, as `output.txt`."""
    append_run: bool = False
    """Whether the job's name and the run's id are appended to `argv`."""
    jenkins_env: bool = False
    """Whether the job gets the variables of a Jenkins build."""
    kill_on_shutdown: bool = False
    """Whether the run is killed when its node's agent is stopped."""


def parse_shell(config: Mapping[str, str]) -> ShellConfig:
    """Raises ConfigError with every problem found."""
    reader = OptionReader("executor_config", config)
    reader.require("command", "write the command to run")
    through_shell = reader.read("shell", boolean, False)
    user, group = reader.read("su", _account, ("", ""))
    argv = reader.read("command", _shell_command if through_shell else _command, ())
    parsed = ShellConfig(argv, user, group, **reader.read_given(_SHELL_OPTIONS))
    reader.read("exit_codes", _exit_codes, "")
    if parsed.jenkins_env and not parsed.run_dir:
        reader.complain("jenkins_env", "needs run_dir, which is its WORKSPACE: set run_dir to true")
    if parsed.output_file and not parsed.run_dir:
        reader.complain("output_file", "needs run_dir, where the file is: set run_dir to true")
    if reader.problems:
        raise ConfigError(reader.problems)
    return parsed


def _argument(text: str) -> str:
    if len(text_without_nul(text).encode(errors="surrogatepass")) > _LONGEST_ARGUMENT:
        raise ValueError(f"is longer than {_LONGEST_ARGUMENT} bytes, the most that Linux accepts: put it into a script")
    return text


def _shell_command(text: str) -> tuple[str, ...]:
    return (*SH, _argument(text))


@functools.lru_cache(64)
def _command(text: str) -> tuple[str, ...]:
    _argument(text)
    try:
        # shlex is slow: 40 µs for a short command
        return tuple(shlex.split(text) if _QUOTING.search(text) else _WORD.findall(text))
    except ValueError as error:
        raise ValueError(f"can't be split into words ({error}): close the quote or set shell to true") from None


def _exit_codes(text: str) -> str:
    if text != NAGIOS:
        raise ValueError(
            f"{text[:80]!r} is not known: write {NAGIOS}, or leave it empty: 0 is a success, anything else a failure"
        )
    return text


def _account(text: str) -> tuple[str, str]:
    user, colon, group = text.partition(":")
    if not _ACCOUNT.fullmatch(user) or (colon and not _ACCOUNT.fullmatch(group)):
        raise ValueError(f"{text[:80]!r} is not an account: write user or user:group")
    return user, group


def _base64(text: str) -> bytes:
    try:
        return base64.b64decode("".join(text.split()), validate=True)
    except ValueError as error:
        raise ValueError(f"is not base64 ({error}): write the input encoded by `base64`") from None


_SHELL_OPTIONS: Final[dict[str, tuple[str, Callable[[str], Any]]]] = {
    "env": ("env", parse_environment),
    "cwd": ("cwd", text_without_nul),
    "payload": ("payload", _base64),
    "timeout": ("timeout", parse_duration),
    "mem_limit": ("memory", parse_bytes),
    "kill_grace": ("grace", parse_duration),
    "clean_env": ("clean_env", boolean),
    "run_dir": ("run_dir", boolean),
    "output_file": ("output_file", boolean),
    "append_run": ("append_run", boolean),
    "jenkins_env": ("jenkins_env", boolean),
    "kill_on_shutdown": ("kill_on_shutdown", boolean),
}
"""The options that stand for one field of `ShellConfig` each: the field, and the function that reads it."""

SHELL: Final = Description(
    "shell",
    "Runs a command on the node.",
    (
        Option(
            "command",
            description="Split into words as in a shell, and run directly. A list has the words themselves.",
            required=True,
        ),
        Option(
            "shell",
            OptionType.BOOLEAN,
            "Runs the command by /bin/sh -c. Only then do pipes, >, &&, ;, $HOME, * and several lines work.",
        ),
        Option("env", OptionType.MAP, "Environment variables."),
        Option("cwd", description="The working directory."),
        Option("su", description="The user or user:group to run as. The agent must be allowed to change users."),
        Option("payload", description="Standard input, in base64."),
        Option(
            "timeout",
            OptionType.DURATION,
            "How long a run may take. Then its process group gets TERM, and KILL after kill_grace.",
        ),
        Option("kill_grace", OptionType.DURATION, "The time between TERM and KILL.", default="10s"),
        Option(
            "mem_limit",
            OptionType.SIZE,
            "The most memory that all its processes may use together. A run that exceeds it is killed.",
        ),
        Option("exit_codes", description="What exit codes mean: nagios makes the job a check.", choices=(NAGIOS,)),
        Option("clean_env", OptionType.BOOLEAN, "Inherits nothing from the agent's environment."),
        Option("run_dir", OptionType.BOOLEAN, "Gives each run a directory of its own."),
        Option("output_file", OptionType.BOOLEAN, "That directory also has the run's output, as output.txt."),
        Option("append_run", OptionType.BOOLEAN, "Appends the job's name and the run's id to the command."),
        Option("jenkins_env", OptionType.BOOLEAN, "Sets the variables of a Jenkins build."),
        Option("kill_on_shutdown", OptionType.BOOLEAN, "Ends the run when its node's agent is stopped."),
    ),
)
