"""Parses the options of the executor `shell`, with which a job runs a command.

Despite the name, the command only runs through a shell if the option `shell` is true."""

import base64
import functools
import re
from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec

from dkronpy.core.options.checks import NAGIOS
from dkronpy.core.options.options import (
    OptionReader,
    OptionType,
    PluginDescription,
    PluginOption,
    parse_boolean,
    reject_nul,
)
from dkronpy.core.options.process_limits import NO_PROCESS_LIMITS, ProcessLimits, read_process_limits
from dkronpy.core.options.script import Script, find_script_option, parse_script
from dkronpy.core.options.shell_syntax import describe_shell_syntax, find_operators
from dkronpy.core.options.strict import STRICT, STRICT_DESCRIPTION, find_strict_text
from dkronpy.core.values.environment import parse_environment
from dkronpy.core.values.placeholders import find_file_paths, find_variable_names
from dkronpy.core.values.units import SECOND, DurationNs, parse_bytes, parse_duration
from dkronpy.core.values.words import split_shell_words

SHELL_ARGV: Final = ("/bin/sh", "-c")
"""The arguments that precede the command if the option `shell` is true."""
_MAX_ARG_BYTES: Final = 131_071  # bytes: Linux' MAX_ARG_STRLEN less the closing NUL
DEFAULT_FILES_LIMIT_BYTES: Final = 100 << 20
HOME_PATTERN: Final = re.compile(r"^(?:~|\$HOME|\$\{HOME\})(?=/|$)")
"""Stands for the home of the job's user in a path."""
_ACCOUNT_PATTERN: Final = re.compile(r"[^\s:\0]+")


class ShellConfig(msgspec.Struct, frozen=True, gc=False):
    """The parsed options of the executor `shell`. `memory` is in bytes. A limit of 0 means no limit."""

    argv: tuple[str, ...]
    user: str = ""
    """The name or number of the user to run as. Empty: the runner's user."""
    group: str = ""
    """The name or number of the group to run as. Empty: the user's primary group."""
    env: dict[str, str] = {}
    cwd: str = ""
    """The working directory. Empty: the user's home."""
    payload: bytes | None = None
    """The standard input of the process. None: /dev/null."""
    timeout: DurationNs = 0
    memory: int = 0
    grace: DurationNs = 10 * SECOND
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
    script: Script | None = None
    """With a script, `argv` is its interpreter."""
    env_file: str = ""
    files_limit: int = DEFAULT_FILES_LIMIT_BYTES
    limits: ProcessLimits = NO_PROCESS_LIMITS
    depends_on_node: bool = False
    """Whether `cwd` or `env` can only be completed on the node, once the job's user is known. It is decided before the
    secrets are filled in, so that a placeholder in one of them stays text."""
    strict: bool = False
    """Whether the node replaces /bin/sh in `argv` with a shell that stops at the first failure."""


def parse_shell(config: Mapping[str, str]) -> ShellConfig:
    """Parse an `executor_config`. Raises ExecutorConfigError with every problem found."""
    reader = OptionReader("executor_config", config)
    through_shell = reader.read("shell", parse_boolean, False)
    user, group = reader.read("su", _parse_account, ("", ""))
    script = None
    if option := find_script_option(config):
        script = reader.read(option, parse_script, None)
        argv = script.interpreter if script else ()
    else:
        reader.require("command", "write the command to run, or a script")
        argv = reader.read("command", _wrap_in_shell if through_shell else _split_command, ())
    limits = read_process_limits(reader)
    strict = reader.read(STRICT, parse_boolean, False) and bool(find_strict_text(SHELL_DESCRIPTION.name, config))
    given = reader.read_given(_SHELL_OPTIONS)
    parsed = ShellConfig(argv, user, group, script=script, limits=limits, strict=strict, **given)
    env_file = HOME_PATTERN.sub("/", parsed.env_file)
    if env_file and env_file[0] != "/" and (not parsed.cwd or env_file[0] in "~$"):
        fix = "write its whole path on the node, such as /etc/app.env, or one relative to cwd"
        reader.add_problem("env_file", f"is not an absolute path: {fix}")
    if (exit_codes := reader.read("exit_codes", str, NAGIOS)) != NAGIOS:
        fix = f"write {NAGIOS}, or leave it empty: 0 is a success, anything else a failure"
        reader.add_problem("exit_codes", f"{exit_codes[:80]!r} is not known: {fix}")
    if parsed.jenkins_env and not parsed.run_dir:
        reader.add_problem("jenkins_env", "needs run_dir, which is its WORKSPACE: set run_dir to true")
    if parsed.output_file and not parsed.run_dir:
        reader.add_problem("output_file", "needs run_dir, where the file is: set run_dir to true")
    reader.raise_problems()
    return msgspec.structs.replace(parsed, depends_on_node=True) if _depends_on_node(parsed) else parsed


def _depends_on_node(config: ShellConfig) -> bool:
    if HOME_PATTERN.match(config.cwd) or HOME_PATTERN.match(config.env_file):
        return True
    return any(find_variable_names(text) or find_file_paths(text) for text in config.env.values() if "{{" in text)


def expand_home(path: str, home: str) -> str:
    return HOME_PATTERN.sub(lambda _: home, path)


def read_files_limit(config: Mapping[str, str]) -> int:
    """Return how many bytes of files an execution may leave, or 0 for any amount."""
    return OptionReader("executor_config", config).read("files_limit", parse_bytes, DEFAULT_FILES_LIMIT_BYTES)


def _validate_argument(text: str) -> str:
    if len(reject_nul(text).encode(errors="surrogatepass")) > _MAX_ARG_BYTES:
        fix = "put it into a script on the node"
        raise ValueError(f"is longer than {_MAX_ARG_BYTES} bytes, the most that Linux accepts: {fix}")
    return text


def _wrap_in_shell(text: str) -> tuple[str, ...]:
    return (*SHELL_ARGV, _validate_argument(text))


@functools.lru_cache(64)
def _split_command(text: str) -> tuple[str, ...]:
    if operators := find_operators(_validate_argument(text)):
        raise ValueError(describe_shell_syntax(operators))
    try:
        return tuple(split_shell_words(text))
    except ValueError as error:
        raise ValueError(f"can't be split into words ({error}): close the quote or set shell to true") from None


def _parse_account(text: str) -> tuple[str, str]:
    user, colon, group = text.partition(":")
    if not _ACCOUNT_PATTERN.fullmatch(user) or (colon and not _ACCOUNT_PATTERN.fullmatch(group)):
        raise ValueError(f"{text[:80]!r} is not an account: write user or user:group")
    return user, group


def _decode_base64(text: str) -> bytes:
    try:
        return base64.b64decode("".join(text.split()), validate=True)
    except ValueError as error:
        raise ValueError(f"is not base64 ({error}): write the input encoded by `base64`") from None


_FLAGS: Final = ("clean_env", "run_dir", "output_file", "append_run", "jenkins_env", "kill_on_shutdown")
_SHELL_OPTIONS: Final[dict[str, tuple[str, Callable[[str], Any]]]] = {
    "env": ("env", parse_environment),
    "env_file": ("env_file", reject_nul),
    "cwd": ("cwd", reject_nul),
    "payload": ("payload", _decode_base64),
    "timeout": ("timeout", parse_duration),
    "mem_limit": ("memory", parse_bytes),
    "files_limit": ("files_limit", parse_bytes),
    "kill_grace": ("grace", parse_duration),
    **{flag: (flag, parse_boolean) for flag in _FLAGS},
}
"""The options that stand for one field of `ShellConfig` each: the field, and the function that reads it."""

SHELL_DESCRIPTION: Final = PluginDescription(
    "shell",
    "Runs a command on the node.",
    (
        PluginOption(
            "command",
            description="The command, as text or as a list of arguments. By default it runs without a shell. With a #! "
            "line, it runs as a script.",
        ),
        PluginOption(
            "script",
            description="A script to run instead of a command. Without a #! line, a shell runs it.",
        ),
        PluginOption(
            "shell",
            OptionType.BOOLEAN,
            "Runs the command with a shell. Needed for pipes, >, &&, ;, $HOME, * and several lines.",
        ),
        PluginOption(STRICT, OptionType.BOOLEAN, STRICT_DESCRIPTION),
        PluginOption("env", OptionType.MAP, "Environment variables. A value may extend another: $PATH:/opt/bin."),
        PluginOption("env_file", description="A file on the node with NAME=VALUE lines, which is read at each start."),
        PluginOption(
            "cwd",
            description="The working directory, which may begin with ~ or $HOME. Default: the user's home, or / if "
            "that is missing or is the node's data directory.",
        ),
        PluginOption("su", description="The user or user:group to run as. The agent must be allowed to change users."),
        PluginOption("payload", description="Standard input, in base64."),
        PluginOption(
            "timeout",
            OptionType.DURATION,
            "How long a run may take. Then its process group gets TERM, and KILL after kill_grace.",
        ),
        PluginOption("kill_grace", OptionType.DURATION, "The time between TERM and KILL.", default="10s"),
        PluginOption(
            "mem_limit",
            OptionType.SIZE,
            "The memory limit for all of the run's processes together. A run that exceeds it is killed.",
        ),
        PluginOption(
            "files_limit",
            OptionType.SIZE,
            "How much a run may leave in $RETURN_FILES_DIR. A run that leaves more fails.",
            default="100MB",
        ),
        PluginOption("cpu_limit", OptionType.NUMBER, "How many CPUs the run may use, such as 0.5. Needs a cgroup."),
        PluginOption("max_processes", OptionType.INTEGER, "The most processes and threads of a run. Needs a cgroup."),
        PluginOption("nice", OptionType.INTEGER, "The CPU priority, from -20 (highest) to 19 (lowest)."),
        PluginOption(
            "ulimits",
            OptionType.MAP,
            "Limits of each process, with the names and units of prlimit, such as nofile=1024:4096,core=unlimited. A "
            "value is SOFT:HARD, SOFT:, :HARD or one number for both.",
        ),
        PluginOption(
            "exit_codes", description="Set to nagios to treat the command as a Nagios check.", choices=(NAGIOS,)
        ),
        PluginOption("clean_env", OptionType.BOOLEAN, "Inherits nothing from the agent's environment."),
        PluginOption("run_dir", OptionType.BOOLEAN, "Gives each run a directory of its own."),
        PluginOption("output_file", OptionType.BOOLEAN, "Also writes the output to output.txt in the run's directory."),
        PluginOption("append_run", OptionType.BOOLEAN, "Appends the job's name and the run's id to the command."),
        PluginOption("jenkins_env", OptionType.BOOLEAN, "Sets the variables of a Jenkins build."),
        PluginOption("kill_on_shutdown", OptionType.BOOLEAN, "Ends the run when its node's agent is stopped."),
    ),
)
