"""Warns when a cluster grows beyond one node, because jobs without tags then run several times: once on each node."""

import logging
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from dkronpy.cluster.config import Backend
from dkronpy.cluster.gossip.files import GossipFiles
from dkronpy.core.model.faults import Fault
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.home import is_untagged
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.kinds import SINGLE_NODE_JOBS
from dkronpy.features.alerts.model import untagged
from dkronpy.features.alerts.model.untagged import UNTAGGED_ALARM, SingleNodeJobs, is_single_node
from dkronpy.features.alerts.store.alarms import AlarmWriter
from dkronpy.features.alerts.watchdog.alarms import try_write
from dkronpy.features.alerts.watchdog.cluster_faults import MAX_LISTED_DUPLICATE_JOBS
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.util.plain_text import join_names

log = logging.getLogger(__name__)

SINGLE_NODE_WAIT_SECONDS: Final = 600.0
"""A leader that has seen no other node for this long assumes that there is none."""


def was_single_node(backend: Backend, data_dir: Path) -> bool:
    """Return whether this server was certainly the only node before its start. Call it before gossip starts.

    With an outside store, a server may start with a new data directory each time, and then remembers no peers."""
    return backend is Backend.EMBEDDED and not GossipFiles(data_dir / "gossip").load_members().members


@dataclass(eq=False, repr=False)
class GrowthWatcher:
    """Records in the store which jobs without tags have been in a cluster of one node.

    A server that has just started can't tell from gossip whether there are others. So jobs only count if they are
    written while it leads alone, if it was `alone_before` its start, or if nothing is recorded yet and it stays alone
    for `SINGLE_NODE_WAIT_SECONDS`."""

    mirror: Mirror
    alarms: AlarmWriter
    nodes: Callable[[], Sequence[Member]]
    is_leader: Callable[[], bool]
    alone_before: bool

    def __post_init__(self) -> None:
        self._alone_since: float | None = None
        """The monotonic time since which this server has been the leader and the only node."""
        self._newest_created: TimeNs = 0
        """The creation time of the newest untagged job that has been in a single-node cluster."""
        self._undecided: list[Job] | None = None
        """A cache of the single-node jobs that no user has decided on. Finding them means scanning all jobs."""

    def start(self) -> None:
        """Begin to watch the jobs. The mirror (the in-memory copy of the store) must be loaded."""
        self.mirror.subscribe(self._on_changes, SINGLE_NODE_JOBS, self.mirror.keys.job)
        if self.alone_before and is_single_node(self.nodes()):
            self._mark_all_jobs()

    async def record(self, clock: float) -> None:
        """Update the stored record if there are new single-node jobs. `clock` is monotonic."""
        record = self._stored_record
        alone = is_single_node(self.nodes())
        if not (alone and self.is_leader()):
            self._alone_since = None
        elif self._alone_since is None:
            self._alone_since = clock
        elif record is None and clock - self._alone_since >= SINGLE_NODE_WAIT_SECONDS:
            self._mark_all_jobs()
        # An empty record says that the existing jobs were created for a cluster of several nodes.
        began_with_several = record is None and not alone and self.is_leader()
        is_outdated = began_with_several or self._newest_created > (record or SingleNodeJobs()).alone
        if is_outdated and (error := await try_write(self.alarms.record_single_node_jobs(self._newest_created))):
            log.debug("can't record which jobs were made for one node; trying again: %s", error)

    def find_faults(self) -> dict[str, Fault]:
        """Return a fault, keyed by its alarm's name, if single-node jobs now run more than once."""
        record = self._stored_record
        nodes = self.nodes()
        if record is None or record.alone <= record.accepted or is_single_node(nodes):
            return {}
        if self._undecided is None:
            self._undecided = [job.value for job in self.mirror.jobs.values() if record.is_undecided(job.value)]
        names = untagged.find_multiplied_jobs(self._undecided, nodes)
        if not names:
            return {}
        listed = join_names(names, MAX_LISTED_DUPLICATE_JOBS)
        details = (
            f"The cluster has grown from one node, and every node runs them: {listed}. "
            'To run each on one server, enter "dkron cluster untagged one". '
            'To keep them on every node, enter "dkron cluster untagged all".'
        )
        return {UNTAGGED_ALARM: Fault("Jobs without tags now run more than once.", details, updates_alarm=True)}

    @property
    def _stored_record(self) -> SingleNodeJobs | None:
        stored = self.mirror.get(SINGLE_NODE_JOBS, None)
        return None if stored is None else stored.value

    def _mark_all_jobs(self) -> None:
        self._mark_jobs(job.value for job in self.mirror.jobs.values() if is_untagged(job.value))

    def _mark_jobs(self, jobs: Iterable[Job]) -> None:
        self._newest_created = max([self._newest_created, *[job.created for job in jobs]])

    def _on_changes(self, changes: Sequence[RecordChange]) -> None:
        written: list[Job] = []
        for change in changes:
            if change.kind == "growth" or (change.old is not None and is_untagged(change.old)):
                self._undecided = None
            if change.kind == "jobs" and change.new is not None and is_untagged(change.new):
                self._undecided = None
                written.append(change.new)
        if written and self.is_leader() and is_single_node(self.nodes()):
            self._mark_jobs(written)
