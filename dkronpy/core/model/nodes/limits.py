"""The limits that the settings `allow-su`, `allow-executors`, `allow-commands` and `job-user` put on a node's jobs.

The node enforces them before it starts a job, and the servers use the same rules to choose nodes."""

import re
from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase
from functools import cache
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from dkronpy.core.options.executors import BUILT_IN_EXECUTORS
from dkronpy.core.options.options import ExecutorConfigError
from dkronpy.core.options.script import find_file_option
from dkronpy.core.options.shell import SHELL_ARGV, SHELL_DESCRIPTION, parse_shell
from dkronpy.core.options.strict import STOP_LINE
from dkronpy.core.values.words import split_shell_words

# ---- An entry of `allow-commands`: variables that the job may set, the program, and its arguments.

_VARIABLE_PATTERN: Final = re.compile(r"([A-Za-z_]\w*)=(\S*)(?:\s+|$)", re.ASCII)
_PLAIN_LINE_PATTERN: Final = re.compile(r"[\w./][\w+./-]*( +[\w@%+=:,./-]+)*", re.ASCII)
"""A line that a shell only splits at its blanks."""


class AllowedCommand(NamedTuple):
    """One entry. `variables` maps each allowed variable to a pattern for its value, `words` are the patterns for the
    program and its arguments, and `shell_lines` are the exact texts that may be passed to `sh -c`."""

    variables: Mapping[str, str]
    words: Sequence[str]
    shell_lines: Sequence[str]

    def allows(self, argv: Sequence[str]) -> bool:
        """Return whether the entry allows this command. A shell line with special characters must match exactly,
        because a pattern can't predict what the shell does with them."""
        if _words_match(argv, self.words):
            return True
        if len(argv) < 3 or tuple(argv[:2]) != SHELL_ARGV:
            return False
        line = argv[2].removeprefix(STOP_LINE)
        is_plain = _PLAIN_LINE_PATTERN.fullmatch(line) is not None
        return (
            line in self.shell_lines
            or argv[2] in self.shell_lines
            or (is_plain and _words_match(line.split(), self.words))
        )

    def allows_variable(self, name: str, value: str) -> bool:
        return name in self.variables and fnmatchcase(value, self.variables[name])


@cache
def parse_allowed_command(text: str) -> AllowedCommand:
    """Parse an entry of `allow-commands`. Raises ValueError."""
    variables: dict[str, str] = {}
    rest = text.strip()
    while match := _VARIABLE_PATTERN.match(rest):
        variables[match[1]] = match[2]
        rest = rest[match.end() :]
    try:
        words = split_shell_words(rest)
    except ValueError as error:
        raise ValueError(f'"{text}" can\'t be split into words ({error}): close the quote') from None
    if not words:
        raise ValueError(f'"{text}" names no program')
    return AllowedCommand(variables, words, (rest, text.strip()))


def _words_match(words: Sequence[str], patterns: Sequence[str]) -> bool:
    """Return whether each word matches its pattern. A final `*` matches any further words."""
    if len(patterns) > 1 and patterns[-1] == "*":
        patterns = patterns[:-1]
        words = words[: len(patterns)]
    if len(words) != len(patterns):
        return False
    return _program_matches(words[0], patterns[0]) and all(map(fnmatchcase, words[1:], patterns[1:]))


def _program_matches(path: str, pattern: str) -> bool:
    """Return whether a path matches. A wildcard never matches `/` or `..`, so it can't leave its directory."""
    parts = path.split("/")
    globs = pattern.split("/")
    return len(parts) == len(globs) and all(
        part == glob or (part not in ("", ".", "..") and fnmatchcase(part, glob))
        for part, glob in zip(parts, globs, strict=True)
    )


# ---- The limits of a node. Each `refusal` method returns why they forbid something, or "" if they allow it.

MAX_ANNOUNCED_BYTES: Final = 30_000
"""The leader stores the limits that a node announces, so they must fit into one commit."""
_COMMAND_OPTIONS: Final = ("command", "shell", "append_run")


class NodeLimits(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The users, executors and commands that a node allows. None allows everything, and an empty tuple nothing."""

    users: tuple[str, ...] | None = None
    executors: tuple[str, ...] | None = None
    commands: tuple[str, ...] | None = None
    agent_user: str = ""
    """With `users`: the name of the user as which jobs without `su` run. Empty if it is unknown."""
    job_user: str = ""
    """The user of jobs without `su`, unless that is the agent's own."""

    def __post_init__(self) -> None:
        for command in self.commands or ():
            parse_allowed_command(command)

    @property
    def checked_options(self) -> Sequence[str]:
        """The options of a job whose values `refusal` compares."""
        options = ("su",) if self.users is not None or self.job_user else ()
        return options if self.commands is None else (*options, *_COMMAND_OPTIONS)

    def refusal(self, executor: str, config: Mapping[str, str]) -> str:
        """Return why the node would refuse every run of a job. This leaves out what only the node can check: numeric
        user ids, groups, variables, and the arguments that the option `append_run` adds."""
        if executor != SHELL_DESCRIPTION.name:
            return self.executor_refusal(executor) if executor else ""
        return self.executor_refusal(executor) or self._su_refusal(config.get("su", "")) or self._line_refusal(config)

    def executor_refusal(self, executor: str) -> str:
        """Return why the executor is forbidden. Plug-in executors have no `su` and can't be inspected, so
        any limit on users or commands forbids them unless `allow-executors` names them."""
        if self.executors is not None:
            return "" if executor in self.executors else f"allow-executors does not have {executor}"
        if executor in BUILT_IN_EXECUTORS or (self.users is None and self.commands is None):
            return ""
        return f"allow-su or allow-commands restrict it, so allow-executors must name {executor}"

    def job_user_refusal(self, su: str) -> str:
        """Return why a job may not leave the job user. With `su`, it could otherwise become the agent's user."""
        if self.users is not None or not self.job_user or su in ("", self.job_user):
            return ""
        return f"job-user is {self.job_user}, so allow-su must name {su.partition(':')[0]}"

    def user_refusal(self, name: str, *, is_agent_user: bool) -> str:
        if self.users is None:
            return ""
        is_default = name == self.job_user if self.job_user else is_agent_user
        allowed = any(fnmatchcase(name, pattern) for pattern in self.users) if self.users else is_default
        return "" if allowed else f"allow-su does not let jobs run as {name}"

    def command_refusal(self, argv: Sequence[str]) -> str:
        return "" if self.commands is None or self.entries_for(argv) else "allow-commands does not have this command"

    def option_refusal(self, config: Mapping[str, str]) -> str:
        """Return why an option of a `shell` job is forbidden. No entry can vouch for a script or a file's variables."""
        option = "" if self.commands is None else find_file_option(config)
        return f"allow-commands does not let jobs have the option {option}" if option else ""

    def entries_for(self, argv: Sequence[str]) -> list[AllowedCommand]:
        """Return the entries of `allow-commands` that allow this command."""
        return [entry for entry in map(parse_allowed_command, self.commands or ()) if entry.allows(argv)]

    def _su_refusal(self, su: str) -> str:
        if self.users is None:
            return self.job_user_refusal(su)
        user = su.partition(":")[0]
        needs_agent_user = not (user and self.users)
        if user.isdecimal() or (needs_agent_user and not self.agent_user):
            return ""
        name = user or self.agent_user
        return self.user_refusal(name, is_agent_user=name == self.agent_user)

    def _line_refusal(self, config: Mapping[str, str]) -> str:
        if self.commands is None:
            return ""
        if reason := self.option_refusal(config):
            return reason
        try:
            parsed = parse_shell({option: config[option] for option in _COMMAND_OPTIONS if option in config})
        except ExecutorConfigError:
            return ""  # The node reports the invalid option when the job runs.
        return "" if parsed.append_run else self.command_refusal(parsed.argv)

    def for_announcement(self) -> NodeLimits:
        """Return the limits to send to the leader. A list that is too long is left out entirely, because a truncated
        list would forbid what the missing entries allow."""
        limits = self
        for setting in ("commands", "users", "executors"):
            if len(msgspec.json.encode(limits)) > MAX_ANNOUNCED_BYTES:
                limits = replace(limits, **{setting: None})
        return limits


NO_LIMITS: Final = NodeLimits()
