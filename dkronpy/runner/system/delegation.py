"""Takes over the cgroup (version 2) that systemd has delegated to the agent's unit, so that each run can get its own.

    dkron-agent.service/
        dkron-node/     the agent, its runners and its etcd
        run-…/          one run
        left-behind/    processes that have outlived their runs

A cgroup that gives controllers to its children can't have processes itself, and yet systemd starts the next agent
there. So the controllers are taken back when an agent ends. The next agent hands them out again, and the runners
restore the limits of their runs."""

import logging
import os
import subprocess
from collections.abc import Container, Generator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

from dkronpy.core.options.process_limits import ProcessLimits
from dkronpy.runner.command import DeclinedError
from dkronpy.runner.system.cgroups import NODE_CGROUP, Cgroup

log = logging.getLogger(__name__)

_MOUNT_POINTS: Final = ("/sys/fs/cgroup", "/sys/fs/cgroup/unified")
_FALLBACKS_BY_CONTROLLER: Final = {
    "memory": "mem_limit is checked by polling",
    "cpu": "jobs with cpu_limit are declined",
    "pids": "jobs with max_processes are declined",
}
_RELEASE_SCRIPT: Final = 'trap "" HUP INT TERM; read -r _; echo "$@" >cgroup.subtree_control'
"""Waits for the end of its input, which comes however the agent ends."""


@contextmanager
def claim_cgroup() -> Generator[None]:
    """Prepare this process's cgroup for runs, if it is delegated to it. Being inside a delegated cgroup is not enough:
    a terminal or a CI service may have started this process in theirs."""
    with ExitStack() as stack:
        if (path := _find_own_path()) is not None and _is_delegated(path) and _is_main_process(Cgroup(path)):
            try:
                _hand_out_controllers(Cgroup(path), stack)
            except OSError as error:
                log.warning("can't use the delegated cgroup %s: %s", path, error.strerror)
        yield


def _is_main_process(unit: Cgroup) -> bool:
    return os.environ.get("SYSTEMD_EXEC_PID") == str(os.getpid()) or unit.list_pids() == [os.getpid()]


def _hand_out_controllers(unit: Cgroup, stack: ExitStack) -> None:
    """Enable the controllers for the unit's children, until the stack is closed or the agent dies. Raises OSError."""
    unit.move_processes(unit.path / NODE_CGROUP)  # including the runners and jobs of a release that used no cgroups
    if controllers := _FALLBACKS_BY_CONTROLLER.keys() & unit.read("cgroup.controllers").split():
        command = ("/bin/sh", "-c", _RELEASE_SCRIPT, "release-controllers", *(f"-{name}" for name in controllers))
        stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, cwd=unit.path, env={}))
        unit.write("cgroup.subtree_control", " ".join(f"+{name}" for name in controllers))


def find_claimed_cgroup() -> Path | None:
    """Return the cgroup that this process, or the agent that has started it, has claimed."""
    path = _find_own_path()
    return path.parent if path is not None and path.name == NODE_CGROUP and _is_delegated(path.parent) else None


def list_controllers() -> list[str]:
    """Return the controllers that enforce the limits of this node's runs."""
    path = find_claimed_cgroup()
    return [] if path is None else Cgroup(path).read("cgroup.subtree_control").split()


def require_controllers(limits: ProcessLimits, controllers: Container[str]) -> None:
    """Raise DeclinedError if a job has a limit that these controllers can't enforce."""
    for option, controller in (("cpu_limit", "cpu"), ("max_processes", "pids")):
        if getattr(limits, option) and controller not in controllers:
            fix = "remove the option, or run the agent in a systemd unit with Delegate=yes (dkron service install)"
            raise DeclinedError(f"{option}: this node has no cgroup that could enforce it: {fix}")


def describe_enforcement() -> str:
    """Say how this node enforces the limits of its runs."""
    controllers = list_controllers()
    fallbacks = ", ".join(text for name, text in _FALLBACKS_BY_CONTROLLER.items() if name not in controllers)
    if find_claimed_cgroup() is None:
        return f"runs get no cgroups, because none is delegated to this node: {fallbacks}"
    if fallbacks:
        return f"each run gets a cgroup, but controllers are missing: {fallbacks}"
    return "each run gets a cgroup, which enforces mem_limit, cpu_limit and max_processes"


def _find_own_path() -> Path | None:
    with suppress(OSError):
        relative = Path("/proc/self/cgroup").read_text(errors="replace").rpartition("0::/")[2].strip()
        for mount_point in _MOUNT_POINTS:
            if os.getpid() in Cgroup(path := Path(mount_point, relative)).list_pids():
                return path
    return None


def _is_delegated(path: Path) -> bool:
    """Whether systemd has marked the cgroup as delegated. Before version 251, only root can read its mark. Other users
    can tell because they own the cgroup, but not its parent."""
    for mark in ("user.delegate", "trusted.delegate"):
        with suppress(OSError):
            return os.getxattr(path, mark) == b"1"
    return os.geteuid() != 0 and path.stat().st_uid == os.geteuid() != path.parent.stat().st_uid
