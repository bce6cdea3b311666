"""Reports a node's state: to the health endpoint, to systemd, and to the log on SIGQUIT."""

from __future__ import annotations

import asyncio
import logging
import os
import socket
from collections import Counter
from collections.abc import Callable, Collection, MutableMapping, Sequence
from pathlib import Path
from typing import Final, TypeVar

from dkronpy.api.base.job_json import JobJsonCache
from dkronpy.core.model.faults import Faults
from dkronpy.core.model.nodes.messages import ExecutionStatus
from dkronpy.core.model.records import DEFAULT_GROUP_SLOTS
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Trigger, execution_id
from dkronpy.core.model.runs.explanation import explain_reason
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import MILLISECOND, SECOND, TimeNs, format_approximate_duration
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.util.periodic import run_periodically
from dkronpy.util.threads import DaemonThreadPool

log = logging.getLogger(__name__)

# ---- Whether a node is healthy. Brief faults don't count.

MIN_FAULT_SECONDS: Final = 10.0
"""A fault must last this long before the node counts as unhealthy. A change of leader takes less."""
HEALTH_CHECK_INTERVAL_SECONDS: Final = 1.0


class NodeHealthMonitor:
    """Tracks which faults last. `faults` returns the current faults by component. `awaited` returns the components that
    are only waiting for other servers: their faults count as issues, but aren't logged as errors."""

    def __init__(self, faults: Callable[[], Faults], awaited: Callable[[], Collection[str]] = tuple) -> None:
        self._faults = faults
        self._awaited = awaited
        self._since: dict[str, float] = {}
        self._logged: set[str] = set()
        self.issues: list[str] = []
        """The faults that have lasted for at least `MIN_FAULT_SECONDS`."""

    async def run(self) -> None:
        """Check regularly until cancelled."""
        clock = asyncio.get_running_loop().time
        await run_periodically(lambda: self.check(clock()), HEALTH_CHECK_INTERVAL_SECONDS)

    def check(self, now: float) -> None:
        """Update `issues`. `now` is in seconds of a monotonic clock."""
        current = {component: faults for component, faults in self._faults().items() if faults}
        self._since = {component: self._since.get(component, now) for component in current}
        lasting = [component for component, since in self._since.items() if now - since >= MIN_FAULT_SECONDS]
        self.issues = [fault for component in lasting for fault in current[component]]
        errors = [component for component in lasting if component not in self._awaited()]
        if not self._logged.issuperset(errors):
            log.error("unhealthy: %s", "; ".join(fault for component in errors for fault in current[component]))
        elif self._logged and not errors:
            log.info("healthy again")
        self._logged = set(errors)


# ---- Whether the disk of the data directory has room.

# A disk is nearly full if it is below both the share and the absolute number.
MIN_FREE_SHARE: Final = 0.05
MIN_FREE_BYTES: Final = 5 << 30
MIN_FREE_INODES: Final = 10_000
DISK_CHECK_INTERVAL_SECONDS: Final = 5.0


class DiskMonitor:
    """Checks regularly whether the disk of a directory is nearly full."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._thread = DaemonThreadPool("the disk of the data directory")
        self.faults: list[str] = []

    async def run(self) -> None:
        await run_periodically(self._check, DISK_CHECK_INTERVAL_SECONDS)

    async def _check(self) -> None:
        try:
            self.faults = await self._thread.run(check_free_space, self._directory)
        except OSError as error:  # the components that use the directory report this error
            log.debug("can't look at the disk: %s", error)


def check_free_space(directory: Path) -> list[str]:
    """Return a message each if the directory's disk is short of space or of inodes. Raises OSError."""
    disk = os.statvfs(directory)
    free = disk.f_bavail * disk.f_frsize
    faults: list[str] = []
    if free < MIN_FREE_BYTES and disk.f_bavail < disk.f_blocks * MIN_FREE_SHARE:
        faults.append(f"the disk of {directory} has {free >> 20} MB left")
    if disk.f_favail < min(MIN_FREE_INODES, disk.f_files * MIN_FREE_SHARE):
        faults.append(f"the disk of {directory} has room for {disk.f_favail} more files (inodes)")
    return faults


# ---- Notifies systemd of the node's state with datagrams to `NOTIFY_SOCKET`, as sd_notify(3) describes.


class SystemdNotifier:
    """Sends notifications to systemd. It does nothing if systemd has not asked for them."""

    def __init__(self, environment: MutableMapping[str, str]) -> None:
        """Read systemd's variables, and remove them from the environment so that jobs don't inherit them."""
        self._address = environment.pop("NOTIFY_SOCKET", "")
        self._has_watchdog = bool(environment.pop("WATCHDOG_USEC", ""))
        environment.pop("WATCHDOG_PID", None)

    def notify_ready(self) -> None:
        self._notify("READY=1")

    def notify_alive(self) -> None:
        """Keep systemd from restarting the node (`WatchdogSec=`)."""
        if self._has_watchdog:
            self._notify("WATCHDOG=1")

    def notify_stopping(self) -> None:
        self._notify("STOPPING=1")

    def _notify(self, state: str) -> None:
        if not self._address:
            return
        # A leading @ stands for a socket in Linux's abstract namespace.
        address = f"\0{self._address[1:]}" if self._address.startswith("@") else self._address
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock:
                sock.sendto(state.encode(), socket.MSG_DONTWAIT, address)
        except OSError as error:
            log.warning("can't notify systemd of %s at %s: %s", state, self._address, error)


# ---- The status that SIGQUIT logs: running, queued and upcoming runs.

MAX_LINES_PER_LIST: Final = 50
_Item = TypeVar("_Item")


async def log_cluster(mirror: Mirror, jobs: JobJsonCache, now: TimeNs) -> None:
    """Log the running, queued and upcoming runs of the whole cluster, from `mirror`, the server's copy of the store."""
    if mirror.fault is not None:
        log.warning("%s: what follows may be out of date", mirror.fault)
    runs = sorted(mirror.in_flight(), key=lambda run: (run.started or run.decided, run.key))
    active = [run for run in runs if run.state is not ExecutionState.QUEUED]
    waiting = [run for run in runs if run.state is ExecutionState.QUEUED]
    upcoming = [(time, job, Trigger.SCHEDULE) for time, job in await jobs.upcoming()]
    upcoming += [(trigger.value.at, job, trigger.value.kind) for (job, _), trigger in mirror.triggers.items()]
    paused = "; all scheduling is paused" if mirror.pause is not None and mirror.pause.value.is_active else ""
    log.info("%d in flight, %d waiting, %d to come%s", len(active), len(waiting), len(upcoming), paused)

    # A run takes one slot of its concurrency group, even if it has executions on several nodes.
    used = Counter({(run.job, run.group): run.concurrency_group for run in active}.values())

    def describe_slots(run: Execution) -> str:
        if not (name := run.concurrency_group):
            return ""
        group = mirror.concurrency_groups.get(name)
        slots = DEFAULT_GROUP_SLOTS if group is None else group.value.max
        return f"; {used[name]} of {slots} places in {name} are taken"

    _log_items(active, lambda run: (run.job, run.id, f"{_describe_progress(run, now)}{describe_slots(run)}"))
    _log_items(waiting, lambda run: (run.job, run.id, _describe_wait(run, now)))
    _log_items(sorted(upcoming), lambda run: (run[1], "", f"next run ({run[2]}) {_format_time(run[0], now)}"))


def log_node(running: Sequence[ExecutionStatus], now: TimeNs) -> None:
    """Log the executions on this node. A worker node knows nothing of the other nodes' runs."""
    log.info("%d in flight on this node", len(running))

    def describe(run: ExecutionStatus) -> tuple[str, str, str]:
        text = "starting" if run.started is None else f"running {_format_time(run.started, now)}"
        return run.key[0], execution_id(*run.key[1:]), text

    _log_items(sorted(running, key=lambda run: (run.started or now, run.key)), describe)


def _log_items(items: Sequence[_Item], describe: Callable[[_Item], tuple[str, str, str]]) -> None:
    """Log a line for each of the first items. `describe` returns an item's (job, execution id, text)."""
    for job, execution, text in map(describe, items[:MAX_LINES_PER_LIST]):
        log.info("%s", text, extra={"job": job} | ({"execution": execution} if execution else {}))
    if len(items) > MAX_LINES_PER_LIST:
        log.info("and %d more", len(items) - MAX_LINES_PER_LIST)


def _describe_progress(run: Execution, now: TimeNs) -> str:
    if run.started is None:
        return f"starting on {run.node}"
    return f"running on {run.node} {_format_time(run.started, now)}"


def _describe_wait(run: Execution, now: TimeNs) -> str:
    if run.is_waiting:
        return f"waiting {_format_time(run.decided, now)}: {explain_reason(run)}"
    return f"attempt {run.attempt} on {run.node} {_format_time(run.not_before, now)}"


def _format_time(time: TimeNs, now: TimeNs) -> str:
    """Return a time and its distance: `since 2026-11-21T07:00:00Z (5m)`, `at 2026-11-21T07:10:00Z (in 5m)`."""
    shown = format_rfc3339(time - time % MILLISECOND)
    span = format_approximate_duration(abs(time - now) / SECOND)
    return f"at {shown} (in {span})" if time > now else f"since {shown} ({span})"
