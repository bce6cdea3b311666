"""What a node refuses to run."""

from __future__ import annotations

import grp
import os
import pwd
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from functools import cache, lru_cache
from typing import Final, NamedTuple

from dkronpy.model.executors import BUILT_IN
from dkronpy.model.executors import parse as parse_config
from dkronpy.model.options import ConfigError
from dkronpy.model.order import Order
from dkronpy.model.shell import ShellConfig
from dkronpy.planning.targeting import AUTOMATIC
from dkronpy.runner.shell import arguments, given
from dkronpy.runner.users import groups_of
from dkronpy.threads import Threads

# ---- An entry of `allow-commands`: variables that the job may set, the program, and its arguments.

SHELL: Final = ("/bin/sh", "-c")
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
        if tuple(argv[:2]) != SHELL:
            return False
        line = argv[2]
        return line in self.lines or (_PLAIN.fullmatch(line) is not None and _fit(line.split(), self.words))

    def lets_set(self, name: str, value: str) -> bool:
        """Whether a job with this command may set a variable to this value."""
        return name in self.variables and fnmatchcase(value, self.variables[name])


@cache
def parse(text: str) -> AllowedCommand:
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


# ---- What this node refuses to run, whatever the servers order.


class Limits(NamedTuple):
    """What `allow-su`, `allow-executors` and `allow-commands` let run here. None: everything; empty: nothing."""

    users: Sequence[str] | None = None
    executors: Sequence[str] | None = None
    commands: Sequence[str] | None = None


def refusal(order: Order, limits: Limits) -> str:
    """Return why the limits forbid the order; "" if they don't. Looks up users, which may take long."""
    if reason := refused_executor(order.executor, limits):
        return reason
    try:
        config = parse_config(order.executor, order.config)
    except ConfigError:
        return ""  # the runner says what is wrong, and starts nothing
    if not isinstance(config, ShellConfig):
        return ""
    if limits.users is not None and (reason := _refused_user(config, limits.users)):
        return reason
    return "" if limits.commands is None else _refused_command(order, config, limits.commands)


async def verdict(order: Order, limits: Limits) -> str:
    """Return the `refusal`. A user whose look-up hangs only holds up the orders for that user."""
    try:
        return await _thread_for(order.executor, order.config.get("su", "")).run(refusal, order, limits)
    except OSError as error:
        return f"limits can't be checked: {error.strerror}"


@lru_cache(maxsize=1000)
def _thread_for(_executor: str, _user: str) -> Threads:
    return Threads("the user database")


def refused_executor(executor: str, limits: Limits) -> str:
    """Return why the limits forbid an executor; "" if they don't.

    Executors of packages run as the agent's user, and what they do can't be checked. So limits on users or commands
    forbid them, too, unless they are allowed by name."""
    if limits.executors is not None:
        return "" if executor in limits.executors else f"allow-executors does not have {executor}"
    if executor in BUILT_IN or (limits.users is None and limits.commands is None):
        return ""
    return f"allow-su or allow-commands restrict it, so allow-executors must name {executor}"


def refused_questions(limits: Limits) -> str:
    """Return why the limits forbid questions about old schedulers; "" if they don't. Looks up users.

    The answers come from files and programs that a server names. So it may only ask if it could as well run any command
    as the agent's user."""
    if limits.commands is not None:
        return "allow-commands limits what may run"
    return refusal(Order("", 0, 1, "", "shell", {"command": "true"}), limits)


def _refused_user(config: ShellConfig, allowed: Sequence[str]) -> str:
    own = os.geteuid()
    user = config.user or str(own)
    try:
        entry = pwd.getpwuid(int(user)) if user.isdecimal() else pwd.getpwnam(user)
    except (KeyError, OverflowError):  # a container's own user may have no entry
        entry, uid, name = None, (own if user == str(own) else None), user
    else:
        uid, name = entry.pw_uid, entry.pw_name
    if not (any(fnmatchcase(name, pattern) for pattern in allowed) if allowed else uid == own):
        return f"allow-su does not let jobs run as {name}"
    if config.group and _group(config.group) not in (groups_of(name, entry.pw_gid) if entry else [os.getegid()]):
        return f"allow-su does not let {name} have the group {config.group}, of which it is no member"
    return ""


def _group(name: str) -> int | None:
    try:
        return int(name) if name.isdecimal() else grp.getgrnam(name).gr_gid
    except KeyError:
        return None


def _refused_command(order: Order, config: ShellConfig, allowed: Sequence[str]) -> str:
    fitting = [entry for entry in map(parse, allowed) if entry.fits(arguments(config, order))]
    if not fitting:
        return "allow-commands does not have this command"
    variables = list(_variables(order, config))
    left = [[name for name, value in variables if not entry.lets_set(name, value)] for entry in fitting]
    fewest = min(left, key=len)
    return f"allow-commands does not let this command have {', '.join(fewest)}" if fewest else ""


def _variables(order: Order, config: ShellConfig) -> Iterator[tuple[str, str]]:
    """Yield the variables that users have set. PWD is the working directory, in which many programs read files."""
    for name, value in given(config, order).items():
        if name not in AUTOMATIC:
            yield name, os.path.normpath(value) if name == "PWD" else value
    if config.cwd:
        yield "PWD", os.path.normpath(config.cwd)
