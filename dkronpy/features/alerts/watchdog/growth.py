"""Notices when jobs that were made for a single node begin to run on several."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Final

from dkronpy.cluster.config import Backend
from dkronpy.cluster.gossip.files import GossipFiles
from dkronpy.core.model.faults import Fault
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member
from dkronpy.features.alerts.kinds import GROWTH
from dkronpy.features.alerts.model.untagged import ALARM, Growth, is_alone, is_untagged, multiplied
from dkronpy.features.alerts.store.alarms import Alarms
from dkronpy.features.alerts.watchdog.alarms import WITHIN
from dkronpy.features.alerts.watchdog.cluster_faults import multiplied_jobs
from dkronpy.storage.catalog.mirror import Change, Mirror
from dkronpy.storage.store.contract import StoreError

log = logging.getLogger(__name__)

SETTLED: Final = 600.0
"""Seconds after which a leader that has met no other node assumes that there is none."""


def was_alone(backend: Backend, data_dir: Path) -> bool:
    """Whether it is certain that this server was the only node before its start. Call it before gossip starts.

    With an outside store, a server may start with a new data directory each time, and then remembers nobody."""
    return backend is Backend.EMBEDDED and not GossipFiles(data_dir / "gossip").load().members


class GrowthWatcher:
    """Records in the store which jobs without tags have been in a cluster of one node.

    A server that has just started can't tell from gossip whether there are others. So jobs only count if they are
    written while it leads alone, if it was `alone_before` its start, or if nothing is recorded yet and it stays alone
    for `SETTLED` seconds."""

    def __init__(
        self,
        mirror: Mirror,
        alarms: Alarms,
        *,
        nodes: Callable[[], Sequence[Member]],
        leading: Callable[[], bool],
        alone_before: bool,
    ) -> None:
        self._mirror = mirror
        self._alarms = alarms
        self._nodes = nodes
        self._leading = leading
        self._alone_before = alone_before
        self._alone_since: float | None = None
        """When (monotonic) this server first led alone."""
        self._newest = 0
        """When (ns) the newest job that counts was created."""
        self._undecided: list[Job] | None = None
        """Kept until jobs or the record change, because there may be many."""

    def start(self) -> None:
        """Begin to watch. The mirror must be loaded."""
        self._mirror.subscribe(self._changed, GROWTH, self._mirror.keys.job)
        if self._alone_before and is_alone(self._nodes()):
            self._count_all()

    async def record(self, clock: float) -> None:
        """Write what is new. `clock` is monotonic."""
        growth, alone = self._growth, is_alone(self._nodes())
        if not (alone and self._leading()):
            self._alone_since = None
        elif self._alone_since is None:
            self._alone_since = clock
        elif growth is None and clock - self._alone_since >= SETTLED:
            self._count_all()
        # An empty record says that the jobs so far know several nodes.
        began_with_several = growth is None and not alone and self._leading()
        if began_with_several or self._newest > (growth or Growth()).alone:
            try:
                async with asyncio.timeout(WITHIN):
                    await self._alarms.note_alone(self._newest)
            except (StoreError, TimeoutError) as error:
                log.debug("can't record which jobs were made for one node; trying again: %r", error)

    def faults(self) -> dict[str, Fault]:
        """Return the fault that such jobs run more than once, by the name of its alarm."""
        growth, nodes = self._growth, self._nodes()
        if growth is None or growth.alone <= growth.accepted or is_alone(nodes):
            return {}
        if self._undecided is None:
            self._undecided = growth.undecided(job.value for job in self._mirror.jobs.values())
        names = multiplied(self._undecided, nodes)
        return {ALARM: multiplied_jobs(names)} if names else {}

    @property
    def _growth(self) -> Growth | None:
        stored = self._mirror.get(GROWTH, None)
        return None if stored is None else stored.value

    def _count_all(self) -> None:
        self._count(job.value for job in self._mirror.jobs.values() if is_untagged(job.value))

    def _count(self, untagged: Iterable[Job]) -> None:
        self._newest = max([self._newest, *[job.created for job in untagged]])

    def _changed(self, changes: Sequence[Change]) -> None:
        written: list[Job] = []
        for change in changes:
            if change.kind == "growth" or (change.old is not None and is_untagged(change.old)):
                self._undecided = None
            if change.kind == "jobs" and change.new is not None and is_untagged(change.new):
                self._undecided = None
                written.append(change.new)
        if written and self._leading() and is_alone(self._nodes()):
            self._count(written)
