"""How a node reports its state: to health checks, to systemd, and to the log on QUIT."""

from __future__ import annotations

import asyncio
import logging
import os
import socket
from collections import Counter
from collections.abc import Callable, Collection, MutableMapping, Sequence
from pathlib import Path
from typing import Final, TypeVar

from dkronpy.api.base.job_json import JobJson
from dkronpy.core.model.faults import Faults
from dkronpy.core.model.nodes.order import ExecutionStatus
from dkronpy.core.model.runs.execution import Execution, State, Trigger, execution_id
from dkronpy.core.model.runs.explanation import why
from dkronpy.core.planner.run import UNDEFINED
from dkronpy.core.values.times import rfc3339
from dkronpy.core.values.units import SECOND, show_span
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.util.threads import Threads

log = logging.getLogger(__name__)

# ---- Whether a node is healthy. Brief faults don't count.

PATIENCE: Final = 10.0
"""Seconds that a fault must last before the node counts as unhealthy. A change of leader takes less."""
INTERVAL: Final = 1.0
"""Seconds between two checks."""


class Health:
    """`faults` returns the current faults, and `awaited` the parts whose faults only mean that the node is waiting.
    Those are issues, but no errors in the log."""

    def __init__(self, faults: Callable[[], Faults], awaited: Callable[[], Collection[str]] = tuple) -> None:
        self._faults = faults
        self._awaited = awaited
        self._since: dict[str, float] = {}
        self._logged: set[str] = set()
        self.issues: list[str] = []
        """The faults that have lasted for at least `PATIENCE`."""

    async def run(self) -> None:
        """Check regularly until cancelled."""
        clock = asyncio.get_running_loop().time
        while True:
            self.check(clock())
            await asyncio.sleep(INTERVAL)

    def check(self, now: float) -> None:
        """Update `issues`. `now` is in seconds of a monotonic clock."""
        current = {part: faults for part, faults in self._faults().items() if faults}
        self._since = {part: self._since.get(part, now) for part in current}
        lasting = [part for part, since in self._since.items() if now - since >= PATIENCE]
        self.issues = [fault for part in lasting for fault in current[part]]
        errors = [part for part in lasting if part not in self._awaited()]
        if not self._logged.issuperset(errors):
            log.error("unhealthy: %s", "; ".join(fault for part in errors for fault in current[part]))
        elif self._logged and not errors:
            log.info("healthy again")
        self._logged = set(errors)


# ---- Whether the disk of the data directory has room.

FREE_SHARE, FREE_BYTES, FREE_FILES = 0.05, 5 << 30, 10_000
"""A disk is nearly full if less than this share is free, and fewer than these bytes or files."""
DISK_INTERVAL: Final = 5.0
"""Seconds between two looks."""


class Disk:
    """Looks at the disk of a directory."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._thread = Threads("the disk of the data directory")
        self.faults: list[str] = []

    async def run(self) -> None:
        """Look regularly until cancelled."""
        while True:
            try:
                self.faults = await self._thread.run(lack_of_room, self._directory)
            except OSError as error:  # whatever needs the directory reports that
                log.debug("can't look at the disk: %s", error)
            await asyncio.sleep(DISK_INTERVAL)


def lack_of_room(directory: Path) -> list[str]:
    """Return what the disk of a directory runs out of. Raises OSError."""
    disk = os.statvfs(directory)
    free = disk.f_bavail * disk.f_frsize
    faults: list[str] = []
    if free < FREE_BYTES and disk.f_bavail < disk.f_blocks * FREE_SHARE:
        faults.append(f"the disk of {directory} has {free >> 20} MB left")
    if disk.f_favail < min(FREE_FILES, disk.f_files * FREE_SHARE):
        faults.append(f"the disk of {directory} has room for {disk.f_favail} more files (inodes)")
    return faults


# ---- Notifies systemd of the node's state with datagrams to `NOTIFY_SOCKET`, as sd_notify(3) describes.


class Systemd:
    """Does nothing if systemd did not start this node or wants no notifications."""

    def __init__(self, environment: MutableMapping[str, str]) -> None:
        """Remove the variables from the environment, which the runs inherit."""
        self._address = environment.pop("NOTIFY_SOCKET", "")
        self._watches = bool(environment.pop("WATCHDOG_USEC", ""))
        environment.pop("WATCHDOG_PID", None)

    def ready(self) -> None:
        self._notify("READY=1")

    def alive(self) -> None:
        """Keep systemd from restarting the node (`WatchdogSec=`)."""
        if self._watches:
            self._notify("WATCHDOG=1")

    def stopping(self) -> None:
        self._notify("STOPPING=1")

    def _notify(self, state: str) -> None:
        if not self._address:
            return
        address = f"\0{self._address[1:]}" if self._address.startswith("@") else self._address
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as to:
                to.sendto(state.encode(), socket.MSG_DONTWAIT, address)
        except OSError as error:
            log.warning("can't notify systemd of %s at %s: %s", state, self._address, error)


# ---- What QUIT logs: the runs in flight, those that wait, and what comes next.

SHOWN: Final = 50
"""The most lines about runs in flight, about those that wait, and about those to come."""
_MILLISECOND: Final = SECOND // 1000
_Item = TypeVar("_Item")


async def log_cluster(mirror: Mirror, jobs: JobJson, now: int) -> None:
    """Log what the whole cluster does."""
    if mirror.fault is not None:
        log.warning("%s: what follows may be out of date", mirror.fault)
    runs = sorted(mirror.in_flight(), key=lambda run: (run.started or run.decided, run.key))
    flying = [run for run in runs if run.state is not State.QUEUED]
    waiting = [run for run in runs if run.state is State.QUEUED]
    coming = [(time, job, Trigger.SCHEDULE) for time, job in await jobs.upcoming()]
    coming += [(trigger.value.at, job, trigger.value.kind) for (job, _), trigger in mirror.triggers.items()]
    paused = "; all scheduling is paused" if mirror.pause is not None and mirror.pause.value.holds else ""
    log.info("%d in flight, %d waiting, %d to come%s", len(flying), len(waiting), len(coming), paused)

    taken = Counter({(run.job, run.group): run.concurrency_group for run in flying}.values())

    def places(run: Execution) -> str:
        if not (name := run.concurrency_group):
            return ""
        group = mirror.concurrency_groups.get(name)
        return f"; {taken[name]} of {UNDEFINED if group is None else group.value.max} places in {name} are taken"

    _log(flying, lambda run: (run.job, run.id, f"{_progress(run, now)}{places(run)}"))
    _log(waiting, lambda run: (run.job, run.id, _wait(run, now)))
    _log(sorted(coming), lambda run: (run[1], "", f"next run ({run[2]}) {_at(run[0], now)}"))


def log_node(running: Sequence[ExecutionStatus], now: int) -> None:
    """Log what runs on this node, which knows nothing of the others."""
    log.info("%d in flight on this node", len(running))

    def tell(run: ExecutionStatus) -> tuple[str, str, str]:
        text = "starting" if run.started is None else f"running {_at(run.started, now)}"
        return run.key[0], execution_id(*run.key[1:]), text

    _log(sorted(running, key=lambda run: (run.started or now, run.key)), tell)


def _log(items: Sequence[_Item], tell: Callable[[_Item], tuple[str, str, str]]) -> None:
    """Log a line for each of the first items. `tell` returns its job, its execution, and the text."""
    for job, execution, text in map(tell, items[:SHOWN]):
        log.info("%s", text, extra={"job": job} | ({"execution": execution} if execution else {}))
    if len(items) > SHOWN:
        log.info("and %d more", len(items) - SHOWN)


def _progress(run: Execution, now: int) -> str:
    return f"starting on {run.node}" if run.started is None else f"running on {run.node} {_at(run.started, now)}"


def _wait(run: Execution, now: int) -> str:
    if run.waits:
        return f"waiting {_at(run.decided, now)}: {why(run)}"
    return f"attempt {run.attempt} on {run.node} {_at(run.not_before, now)}"


def _at(time: int, now: int) -> str:
    """Return a time and its distance: `since 2026-11-21T07:00:00Z (5m)`, `at 2026-11-21T07:10:00Z (in 5m)`."""
    shown = rfc3339(time - time % _MILLISECOND)
    span = show_span(abs(time - now) / SECOND)
    return f"at {shown} (in {span})" if time > now else f"since {shown} ({span})"
