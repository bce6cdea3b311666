"""Records which node is the home of the jobs without tags (see `core/model/nodes/home.py`), and which jobs it keeps."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.faults import Fault
from dkronpy.core.model.nodes.home import Home
from dkronpy.core.model.nodes.member import CONNECTION_TAG, Member
from dkronpy.core.planner.placement.targeting import EXPECTED_STATUSES
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.model.untagged import UNTAGGED_ALARM
from dkronpy.features.alerts.store.alarms import AlarmWriter
from dkronpy.features.alerts.watchdog.cluster_faults import MAX_LISTED_DUPLICATE_JOBS
from dkronpy.storage.catalog.home import find_home, read_home
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.periodic import run_periodically
from dkronpy.util.plain_text import join_names
from dkronpy.util.time_slices import cooperatively

_CHECK_INTERVAL_SECONDS: Final = 1.0


@dataclass(eq=False, repr=False)
class HomeKeeper:
    """`name` is this server's."""

    name: str
    mirror: Mirror
    writer: AlarmWriter
    nodes: Callable[[], Sequence[Member]]
    now: Callable[[], TimeNs]
    is_standby: Callable[[], bool] = lambda: False

    def __post_init__(self) -> None:
        self._alone_at: TimeNs = 0
        self._searched: Home | None = None
        """The home for which `_kept` was last filled. That means scanning all jobs."""
        self._kept: set[str] = set()

    async def run(self, is_leader: Callable[[], bool]) -> None:
        warning = "can't record where jobs without tags run"
        with self.mirror.subscribed(self._on_jobs_changed, self.mirror.keys.job):
            await run_periodically(
                self.record, _CHECK_INTERVAL_SECONDS, only_if=is_leader, retry_on=StoreError, warning=warning
            )

    def find_faults(self) -> dict[str, Fault]:
        """Return a fault if jobs stay on their node, although the cluster has grown."""
        if not self._kept or (home := find_home(self.mirror, self.nodes())) is None or home != self._searched:
            return {}
        details = (
            f"The cluster has grown, and these may need the files of {home.node}, so they don't run while it is down: "
            f"{join_names(sorted(self._kept), MAX_LISTED_DUPLICATE_JOBS)}. "
            'To let any server run them, enter "dkron cluster untagged one". '
            'To leave them there, enter "dkron cluster untagged stay".'
        )
        return {UNTAGGED_ALARM: Fault(f"Jobs without tags only run on {home.node}.", details, updates_alarm=True)}

    async def record(self) -> None:
        """Bring the stored record up to date. Only the leader calls this. Raises StoreError."""
        old = read_home(self.mirror)
        if (new := await self._follow(old)) != old:
            await self.writer.replace_home(old, new)

    async def _follow(self, home: Home | None) -> Home:
        if self.is_standby():  # Its jobs were made for the nodes of another cluster.
            return home or Home("", until=self.now())
        if self._is_alone():
            self._alone_at = self.now()
            if home is None:
                return Home(self.name)
            # The jobs of a larger cluster, which has shrunk or was restored, were made to run anywhere.
            return Home(self.name, home.since if home.node == self.name or not home.until else self._alone_at)
        if home is None:
            return Home("", until=self.now())
        if not home.until:
            return replace(home, until=self._alone_at or self.now())
        if home.node and home != self._searched:
            self._searched = home
            self._kept.clear()
            async for name in cooperatively([*self.mirror.jobs]):
                self._check_job(name)
        return home if self._kept else replace(home, node="")

    def _is_alone(self) -> bool:
        nodes = self.nodes()
        roster = self.mirror.table(self.mirror.keys.roster)
        known = (name for name, node in roster.items() if CONNECTION_TAG not in node.value.tags)
        expected = (node.name for node in nodes if node.status in EXPECTED_STATUSES and not node.dials_out)
        return all(name == self.name for names in (expected, known) for name in names)

    def _on_jobs_changed(self, changes: Sequence[RecordChange]) -> None:
        if self._searched is not None and self._searched.node:
            for change in changes:
                self._check_job(change.name)

    def _check_job(self, name: str) -> None:
        job = self.mirror.jobs.get(name)
        if job is not None and self._searched is not None and self._searched.keeps(job.value):
            self._kept.add(name)
        else:
            self._kept.discard(name)
