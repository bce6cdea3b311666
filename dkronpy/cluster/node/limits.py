"""What this node refuses to run, whatever the servers order. It adds what only the node knows to
`core/model/nodes/limits.py`."""

from __future__ import annotations

import grp
import os
import pwd
from collections.abc import Iterator
from functools import lru_cache

from dkronpy.core.model.nodes.limits import Limits
from dkronpy.core.model.nodes.order import Order
from dkronpy.core.options.executors import parse as parse_config
from dkronpy.core.options.options import ConfigError
from dkronpy.core.options.shell import ShellConfig
from dkronpy.core.planner.placement.targeting import AUTOMATIC
from dkronpy.runner.shell import arguments, given
from dkronpy.runner.system.users import groups_of
from dkronpy.util.threads import Threads


def refusal(order: Order, limits: Limits) -> str:
    """Return why the limits forbid the order; "" if they don't. Looks up users, which may take long."""
    if reason := limits.executor_refusal(order.executor):
        return reason
    try:
        config = parse_config(order.executor, order.config)
    except ConfigError:
        return ""  # the runner says what is wrong, and starts nothing
    if not isinstance(config, ShellConfig):
        return ""
    if limits.users is not None and (reason := _refused_user(config, limits)):
        return reason
    return "" if limits.commands is None else _refused_command(order, config, limits)


async def verdict(order: Order, limits: Limits) -> str:
    """Return the `refusal`. A user whose look-up hangs only holds up the orders for that user."""
    try:
        return await _thread_for(order.executor, order.config.get("su", "")).run(refusal, order, limits)
    except OSError as error:
        return f"limits can't be checked: {error.strerror}"


@lru_cache(maxsize=1000)
def _thread_for(_executor: str, _user: str) -> Threads:
    return Threads("the user database")


def refused_questions(limits: Limits) -> str:
    """Return why the limits forbid questions about old schedulers; "" if they don't. Looks up users.

    The answers come from files and programs that a server names. So it may only ask if it could as well run any command
    as the agent's user."""
    if limits.commands is not None:
        return "allow-commands limits what may run"
    return refusal(Order("", 0, 1, "", "shell", {"command": "true"}), limits)


def _refused_user(config: ShellConfig, limits: Limits) -> str:
    own = os.geteuid()
    user = config.user or str(own)
    try:
        entry = pwd.getpwuid(int(user)) if user.isdecimal() else pwd.getpwnam(user)
    except (KeyError, OverflowError):  # a container's own user may have no entry
        entry, uid, name = None, (own if user == str(own) else None), user
    else:
        uid, name = entry.pw_uid, entry.pw_name
    if reason := limits.user_refusal(name, own=uid == own):
        return reason
    if config.group and _group(config.group) not in (groups_of(name, entry.pw_gid) if entry else [os.getegid()]):
        return f"allow-su does not let {name} have the group {config.group}, of which it is no member"
    return ""


def _group(name: str) -> int | None:
    try:
        return int(name) if name.isdecimal() else grp.getgrnam(name).gr_gid
    except KeyError:
        return None


def _refused_command(order: Order, config: ShellConfig, limits: Limits) -> str:
    argv = arguments(config, order)
    if reason := limits.command_refusal(argv):
        return reason
    variables = list(_variables(order, config))
    left = [
        [name for name, value in variables if not entry.lets_set(name, value)] for entry in limits.entries_for(argv)
    ]
    fewest = min(left, key=len)
    return f"allow-commands does not let this command have {', '.join(fewest)}" if fewest else ""


def _variables(order: Order, config: ShellConfig) -> Iterator[tuple[str, str]]:
    """Yield the variables that users have set. PWD is the working directory, in which many programs read files."""
    for name, value in given(config, order).items():
        if name not in AUTOMATIC:
            yield name, os.path.normpath(value) if name == "PWD" else value
    if config.cwd:
        yield "PWD", os.path.normpath(config.cwd)
