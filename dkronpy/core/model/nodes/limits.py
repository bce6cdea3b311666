"""What a node's settings let run there. The node checks its orders by these rules, and the servers choose nodes by
them."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase
from functools import cache
from typing import Final, NamedTuple

import msgspec

from dkronpy.core.options.executors import BUILT_IN
from dkronpy.core.options.options import ConfigError
from dkronpy.core.options.shell import SHELL, parse_shell

# ---- An entry of `allow-commands`: variables that the job may set, the program, and its arguments.

_THROUGH_SHELL: Final = ("/bin/sh", "-c")
"""How a command line begins that runs through a shell."""
_VARIABLE: Final = re.compile(r"([A-Za-z_]\w*)=(\S*)(?:\s+|$)", re.ASCII)
_PLAIN: Final = re.compile(r"[\w./][\w+./-]*( +[\w@%+=:,./-]+)*", re.ASCII)
"""A line that a shell only splits at its blanks."""


class AllowedCommand(NamedTuple):
    """`variables` has the patterns for their values. `lines` are the texts that also fit as they are, for a shell."""

    variables: Mapping[str, str]
    words: Sequence[str]
    lines: Sequence[str]

    def fits(self, argv: Sequence[str]) -> bool:
        """Whether the entry allows this command. A line for a shell must be exactly the same, unless it only has plain
        words, because patterns can't tell what a shell does with others."""
        if _fit(argv, self.words):
            return True
        if tuple(argv[:2]) != _THROUGH_SHELL:
            return False
        line = argv[2]
        return line in self.lines or (_PLAIN.fullmatch(line) is not None and _fit(line.split(), self.words))

    def lets_set(self, name: str, value: str) -> bool:
        """Whether a job with this command may set a variable to this value."""
        return name in self.variables and fnmatchcase(value, self.variables[name])


@cache
def parse_command(text: str) -> AllowedCommand:
    """Read an entry. Raises ValueError."""
    variables: dict[str, str] = {}
    rest = text.strip()
    while match := _VARIABLE.match(rest):
        variables[match[1]] = match[2]
        rest = rest[match.end() :]
    try:
        words = shlex.split(rest)
    except ValueError as error:
        raise ValueError(f'"{text}" can\'t be split into words ({error}): close the quote') from None
    if not words:
        raise ValueError(f'"{text}" names no program')
    return AllowedCommand(variables, words, (rest, text.strip()))


def _fit(words: Sequence[str], patterns: Sequence[str]) -> bool:
    """Whether each word fits its pattern. A `*` at the end stands for any further words."""
    if len(patterns) > 1 and patterns[-1] == "*":
        patterns = patterns[:-1]
        words = words[: len(patterns)]
    return (
        len(words) == len(patterns)
        and _is_program(words[0], patterns[0])
        and all(map(fnmatchcase, words[1:], patterns[1:]))
    )


def _is_program(path: str, pattern: str) -> bool:
    """Whether a path fits a pattern whose `*` does not lead into other directories."""
    parts, wanted = path.split("/"), pattern.split("/")
    return len(parts) == len(wanted) and all(
        part == glob or (part not in ("", ".", "..") and fnmatchcase(part, glob))
        for part, glob in zip(parts, wanted, strict=True)
    )


# ---- The limits of a node. Each `refusal` says why they forbid something, and is "" if they don't.

MAX_ANNOUNCED: Final = 30_000
"""The most bytes of the limits that a node tells the leader. They must fit into one of its steps."""
_COMMAND_OPTIONS: Final = ("command", "shell", "append_run")


class Limits(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """What `allow-su`, `allow-executors` and `allow-commands` let run on a node. None: everything; empty: nothing."""

    users: tuple[str, ...] | None = None
    executors: tuple[str, ...] | None = None
    commands: tuple[str, ...] | None = None
    agent_user: str = ""
    """With `users`: the name of the agent's user, as which jobs without `su` run. Empty if it is unknown."""

    def __post_init__(self) -> None:
        for command in self.commands or ():
            parse_command(command)

    @property
    def options(self) -> Sequence[str]:
        """The options of a job that `refusal` reads."""
        return (*(() if self.users is None else ("su",)), *(() if self.commands is None else _COMMAND_OPTIONS))

    def refusal(self, executor: str, config: Mapping[str, str]) -> str:
        """Return the refusal that every run of a job would get. Only the node can tell what depends on its user
        database or on the run: users' numbers, groups, variables, and arguments that `append_run` adds."""
        if executor != SHELL.name:
            return self.executor_refusal(executor) if executor else ""
        return self.executor_refusal(executor) or self._su_refusal(config.get("su", "")) or self._line_refusal(config)

    def executor_refusal(self, executor: str) -> str:
        """Executors of packages run as the agent's user, and what they do can't be checked. So limits on users or
        commands forbid them, too, unless they are allowed by name."""
        if self.executors is not None:
            return "" if executor in self.executors else f"allow-executors does not have {executor}"
        if executor in BUILT_IN or (self.users is None and self.commands is None):
            return ""
        return f"allow-su or allow-commands restrict it, so allow-executors must name {executor}"

    def user_refusal(self, name: str, *, own: bool) -> str:
        """`own` says whether that is the agent's user."""
        if self.users is None or (any(fnmatchcase(name, pattern) for pattern in self.users) if self.users else own):
            return ""
        return f"allow-su does not let jobs run as {name}"

    def command_refusal(self, argv: Sequence[str]) -> str:
        return "" if self.commands is None or self.entries_for(argv) else "allow-commands does not have this command"

    def entries_for(self, argv: Sequence[str]) -> list[AllowedCommand]:
        """Return the entries of `allow-commands` that allow this command."""
        return [entry for entry in map(parse_command, self.commands or ()) if entry.fits(argv)]

    def _su_refusal(self, su: str) -> str:
        user = su.partition(":")[0]
        needs_agent_user = not (user and self.users)
        if user.isdecimal() or (needs_agent_user and not self.agent_user):
            return ""
        name = user or self.agent_user
        return self.user_refusal(name, own=name == self.agent_user)

    def _line_refusal(self, config: Mapping[str, str]) -> str:
        if self.commands is None:
            return ""
        try:
            parsed = parse_shell({option: config[option] for option in _COMMAND_OPTIONS if option in config})
        except ConfigError:
            return ""  # the node says what is wrong
        return "" if parsed.append_run else self.command_refusal(parsed.argv)

    def announced(self) -> Limits:
        """Return what the leader hears. A list that is too long is left out as a whole: a part of it would forbid
        what the rest allows."""
        limits = self
        for setting in ("commands", "users", "executors"):
            if len(msgspec.json.encode(limits)) > MAX_ANNOUNCED:
                limits = msgspec.structs.replace(limits, **{setting: None})
        return limits


NO_LIMITS: Final = Limits()
