"""Holds the state that all modules of a server's store replication share."""

import asyncio
import logging
import random
import time
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import asynccontextmanager
from typing import Final
from urllib.parse import urlsplit

from msgspec.structs import replace

from dkronpy.cluster.config import Settings
from dkronpy.cluster.gossip.local_keys import LocalKeys
from dkronpy.cluster.replication import rules
from dkronpy.cluster.replication.data_directory import DataDirectory, Membership, StoreStage
from dkronpy.cluster.replication.diagnostics import KEY_MISMATCH_REASON, ClusterView
from dkronpy.cluster.replication.etcd.local import LocalEtcd
from dkronpy.cluster.replication.key_mismatches import KeyMismatchTracker
from dkronpy.cluster.replication.movable_store import MovableStore
from dkronpy.cluster.replication.peer_probe import PeerProbe
from dkronpy.cluster.replication.rules import DataProgress, EtcdState, PeerStatus
from dkronpy.cluster.rpc.channel import KeyProvider
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.store_id import generations_by_member
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.kinds import OnJoin
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.util.periodic import aligned_delay
from dkronpy.util.tasks import wait_for_event

log = logging.getLogger(__name__)

POLL_INTERVAL_SECONDS: Final = 1.0
"""The interval at which a server checks its etcd and the other servers."""
FAST_POLL_INTERVAL_SECONDS: Final = 0.1
"""The interval while a server joins, or waits for a quorum."""
IDLE_POLL_INTERVAL_SECONDS: Final = 5.0
"""The interval while the store is idle."""
QUIET_SECONDS_UNTIL_IDLE: Final = 10.0
"""This is long enough for several comparisons of the members' records after each disturbance."""
MAX_MEMBER_WAIT_SECONDS: Final = 60.0
"""How long maintenance waits for an absent member before it proceeds anyway."""
JOIN_GRACE_SECONDS: Final = 60.0
"""How long a join may take on a busy machine before something counts as wrong."""
_PROBLEM_LOG_DELAY_SECONDS: Final = 2.0


def build_basic_status(settings: Settings, stage: StoreStage, started: TimeNs) -> PeerStatus:
    """Return the part of a server's status that doesn't depend on its store."""
    return PeerStatus(settings.node_name, stage, joins=bool(settings.join or settings.retry_join), started=started)


def common_settings(settings: Settings) -> dict[str, str]:
    """Return the settings that must be the same on all servers, without passwords and paths."""
    history = settings.history_server or settings.history.partition(":")[0]
    if settings.history_server is not None:  # servers may reach the same database by different names
        history += f"://…{urlsplit(settings.history).path}"
    return {"keyspace": settings.keyspace, "history": history}


class ReplicationContext:
    """This server's store, etcd and membership, and what it knows about the other servers.

    `nodes` returns the nodes that gossip knows, and `now` the time that the servers agree on. `mirror`, the in-memory
    copy of `store`, has to be set before any other use."""

    mirror: Mirror

    def __init__(
        self,
        settings: Settings,
        nodes: Callable[[], Sequence[Member]],
        keys: KeyProvider,
        now: Callable[[], TimeNs],
        key_mismatches: KeyMismatchTracker,
        local_keys: Callable[[], LocalKeys | None] = lambda: None,
    ) -> None:
        self.settings = settings
        self.name = settings.node_name
        self.nodes = nodes
        self.keys = keys
        self.now = now
        self.directory = DataDirectory(settings.data_dir)
        self.store = MovableStore()
        self.etcd = LocalEtcd(settings, self.directory, keys, self.wake, local_keys)
        self.probe = PeerProbe(self.name, nodes, keys)
        self.key_mismatches = key_mismatches
        self.membership = Membership()
        self.etcd_state: EtcdState | None = None
        """The last status of this server's etcd, or None if etcd did not answer."""
        self.etcd_error = ""
        """Why this server's etcd does not run."""
        self.is_deadlocked = False
        self.progress_on_disk: DataProgress | None = None
        """How recent the data in etcd's file is. It is only read while there is no quorum."""
        self.caught_up_at = time.monotonic()
        """The monotonic time at which this member was last known to be up to date."""
        self.differing_peers: tuple[str, ...] = ()
        self.last_snapshot_at = 0
        self.problem = ""
        """Why this server can't use its store."""
        self.warnings: dict[str, str] = {}
        """What else is wrong, by subject."""
        self.quiet_seconds = 0.0
        """For how long all members have been sound and nothing has happened. The member's supervisor counts this."""
        self._started = time.time_ns()
        self._woken = asyncio.Event()
        self._local_maintenance_lock = asyncio.Lock()
        self._holds_maintenance_lock = False
        self._problem_since = 0.0
        self._logged_problem: tuple[int, str] | None = None
        self._join_expected_by = time.monotonic() + JOIN_GRACE_SECONDS

    @property
    def me(self) -> PeerStatus:
        """This server's current status."""
        membership = self.membership
        return replace(
            build_basic_status(self.settings, membership.stage, self._started),
            cluster=membership.cluster,
            generation=membership.generation,
            era=membership.era,
            used=bool(self.mirror.jobs or self.mirror.concurrency_groups) or self._has_user_records(),
            url=self.etcd.url,
            etcd=self.etcd_state,
            serving=self.store.has_backend,
            wants_turn=self._local_maintenance_lock.locked(),
            has_turn=self._holds_maintenance_lock,
            snapshot=self.last_snapshot_at,
            problem=self.problem,
            voters=tuple(membership.voters),
            seats={member.name: member.id for member in membership.seats},
            newest=membership.newest,
            version=membership.version,
            etcd_down=bool(self.etcd_error),
            deadlocked=self.is_deadlocked,
            progress=self._progress(),
            lag=time.monotonic() - self.caught_up_at if self.has_quorum else 0.0,
            differs=self.differing_peers,
            trusts_removed_key=self.etcd.trusts_removed_key,
            replaceable=self._is_replaceable(),
            loading=membership.stage is StoreStage.ALONE and not self.mirror.loaded.is_set(),
        )

    def _progress(self) -> DataProgress | None:
        if self.etcd_state is None or not self.etcd_state.quorum:
            return self.progress_on_disk
        cursor = self.mirror.cursor if self.store.has_backend else None
        return DataProgress(self.etcd_state.revision, 0 if cursor is None else cursor.value.time)

    def _has_user_records(self) -> bool:
        """Whether the store may have anything from users that a job directory can't define."""
        mirror = self.mirror
        protected = (kind for kind in mirror.keys.kinds.values() if kind.life_cycle.growth is OnJoin.PROTECTED)
        has_user_time_zone = mirror.zone is not None and mirror.zone.by and not mirror.zone.follows
        return not mirror.loaded.is_set() or bool(has_user_time_zone) or any(map(mirror.table, protected))

    def _is_replaceable(self) -> bool:
        stage = self.membership.stage
        # The job directory of a cluster may be on another member.
        has_directory = stage is StoreStage.MEMBER or (stage is StoreStage.ALONE and self.settings.job_dir is not None)
        if not has_directory or self._has_user_records() or self.mirror.jobs_with_source < len(self.mirror.jobs):
            return False
        return all(group.value.source for group in self.mirror.concurrency_groups.values())

    def view(self, me: PeerStatus | None = None) -> ClusterView:
        """Return the status of all servers. `me` replaces this server's own status with a more complete one."""
        probe = self.probe
        me = me or self.me
        known = self.membership.addresses.keys() | probe.alive_addresses().keys()
        refusal_reasons = {name: reason for name, reason in probe.refusal_reasons.items() if name in known}
        unanswered = known - {other.name for other in probe.others}
        refusal_reasons |= dict.fromkeys(self.key_mismatches.callers_among(unanswered), KEY_MISMATCH_REASON)
        if me.lacks_usable_store and not refusal_reasons:
            refusal_reasons = dict.fromkeys(self.key_mismatches.describe_by_address(), KEY_MISMATCH_REASON)
        return ClusterView(me, probe.others, probe.unresponsive, refusal_reasons)

    @property
    def has_quorum(self) -> bool:
        return self.etcd_state is not None and self.etcd_state.quorum

    @property
    def is_idle(self) -> bool:
        """Whether the store has been quiet for so long that the members need to be checked less often."""
        return self.quiet_seconds >= QUIET_SECONDS_UNTIL_IDLE

    @property
    def peers(self) -> list[PeerStatus]:
        """The other members of this etcd cluster that answered the last probe."""
        return rules.find_peers(self.membership, self.probe.others)

    @property
    def members(self) -> list[PeerStatus]:
        return [self.me, *self.peers]

    @property
    def is_coordinator(self) -> bool:
        """Whether this server does the cluster-wide tasks, as the working member with the first name."""
        return all(self.name < peer.name for peer in self.peers if peer.has_quorum)

    def rpc_addresses(self) -> dict[str, str]:
        """Return the other voters with their RPC addresses; "" if unknown."""
        known = self.membership.addresses | self.probe.addresses
        return {name: known.get(name, "") for name in self.membership.voters if name != self.name}

    async def probe_all_servers(self) -> list[PeerStatus]:
        """Request the status of all servers, including members that gossip doesn't know or considers dead."""
        return await self.probe.refresh(self.membership.addresses)

    def save_membership(self, membership: Membership) -> None:
        """Save the membership to disk and adopt it. If saving raises OSError, nothing changes."""
        membership = replace(membership, address=self.settings.advertise_rpc_addr)
        if membership != self.membership:
            self.directory.save_membership(membership)
            self.membership = membership

    def try_save_membership(self, membership: Membership) -> None:
        """Adopt the membership even if it can't be saved. Use this only for changes that a restart may lose."""
        try:
            self.save_membership(membership)
        except OSError as error:
            log.warning("can't write cluster.json in %s: %s", self.directory.path, error.strerror)
            self.membership = membership

    def track_recoveries(self) -> None:
        """Remember if any node, alive or not, has seen a later recovery of the cluster than this server has."""
        membership = self.membership
        announced = [*generations_by_member(membership.cluster, self.nodes()).values()]
        announced += [max(s.generation, s.newest) for s in self.probe.others if s.cluster == membership.cluster]
        if (newest := max(announced, default=0)) > max(membership.generation, membership.newest):
            self.try_save_membership(replace(membership, newest=newest))

    def set_problem(self, problem: str) -> None:
        """Record why this server can't use its store; "" if it can. Brief problems are not logged, and a new
        server's first wait is no warning."""
        now = time.monotonic()
        if problem != self.problem:
            self.problem = problem
            self._problem_since = now
        is_joining = not (self.membership.settled or self.store.has_backend) and now < self._join_expected_by
        level = logging.INFO if is_joining else logging.WARNING
        if not problem:
            if self._logged_problem:
                log.info("this server can use its store")
            self._logged_problem = None
        elif (level, problem) != self._logged_problem and now - self._problem_since >= _PROBLEM_LOG_DELAY_SECONDS:
            log.log(level, "%s", problem)
            self._logged_problem = level, problem

    def set_warning(self, subject: str, warning: str) -> None:
        """Record a warning about a subject; "" clears it."""
        if warning and warning != self.warnings.get(subject):
            log.warning("%s", warning)
        self.warnings[subject] = warning

    def note_activity(self) -> None:
        """Return to the usual intervals if the store is idle."""
        self.quiet_seconds = 0.0

    def wake(self) -> None:
        """End the current or the next `sleep` early."""
        self.note_activity()
        self._woken.set()

    async def sleep(self, seconds: float) -> None:
        await wait_for_event(self._woken, aligned_delay(seconds))
        self._woken.clear()

    @asynccontextmanager
    async def maintenance_lock(self) -> AsyncGenerator[None]:
        """Hold the cluster-wide lock that lets one member at a time be unavailable.

        The lock can't live in etcd, which accepts no writes when it is full. Instead, a member sets a flag in its
        status, and then checks that no peer has set the flag too."""
        async with self._local_maintenance_lock:
            self.note_activity()
            deadline = time.monotonic() + MAX_MEMBER_WAIT_SECONDS
            try:
                while True:
                    await self.probe_all_servers()
                    urgent = time.monotonic() > deadline or self.etcd.trusts_removed_key
                    may_proceed = urgent or not rules.find_absent_voters(self.membership, self.members)
                    if may_proceed and rules.is_next_for_maintenance(self.me, self.peers):
                        self._holds_maintenance_lock = True
                        await self.probe_all_servers()
                        if not any(peer.has_turn for peer in self.peers):
                            break
                        self._holds_maintenance_lock = False
                    # The delay is random, so that two members that have both backed off don't collide again.
                    await asyncio.sleep(random.uniform(FAST_POLL_INTERVAL_SECONDS, POLL_INTERVAL_SECONDS / 2))
                yield
            finally:
                self._holds_maintenance_lock = False
