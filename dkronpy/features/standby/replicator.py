"""Syncs an active cluster and its standby. The leader of each cluster polls the other cluster. The standby copies the
records from the responses, and both make sure that only one of them schedules jobs."""

import asyncio
import logging
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.config import Settings
from dkronpy.cluster.election.claims import LeadershipLostError
from dkronpy.cluster.rpc.join_token import list_server_urls
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.values.units import TimeNs
from dkronpy.features.standby import rules
from dkronpy.features.standby.agents import SharedAgents
from dkronpy.features.standby.copier import RecordCopier
from dkronpy.features.standby.hold import PeerUpdates
from dkronpy.features.standby.model import Pairing, SyncRequest, SyncResponse, must_step_down
from dkronpy.features.standby.peer_client import PeerClusterClient
from dkronpy.features.standby.store import PairingWriter, pairing_of
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writing import JobError
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.periodic import aligned_delay
from dkronpy.util.time_slices import TimeSlicer

log = logging.getLogger(__name__)

SYNC_INTERVAL_SECONDS: Final = 1.0
"""Runs that the active cluster starts within this time before it dies are repeated after the takeover."""
CATCH_UP_INTERVAL_SECONDS: Final = 0.1
"""This interval applies while a user's request to take over is pending, or while a copy is incomplete."""
PLACEMENT_CHECK_INTERVAL_SECONDS: Final = 5.0
_PLACEMENT_CHECKS_PER_SECOND: Final = 5000
"""The interval grows with the number of jobs, because no sync is made while they are checked."""


@dataclass(eq=False, repr=False)
class StandbyReplicator:
    """The sync loop of one server. The constructor raises ValueError if the token or the certificates are invalid."""

    _settings: Settings
    _catalog: Catalog
    _pairings: PairingWriter
    _copier: RecordCopier
    _nodes: Callable[[], Sequence[Member]]
    _is_leader: Callable[[], bool]

    def __post_init__(self) -> None:
        self._mirror = self._catalog.mirror
        self.peer_updates = PeerUpdates(self._copier.states)
        self.agents = SharedAgents(self._catalog, lambda: list_server_urls(self._settings.public_url, self._nodes()))
        self._partner = PeerClusterClient(self._settings.standby_of, self._settings.standby_token)
        self._downtime = rules.PeerDowntime()
        self._role_since: TimeNs = 0
        """The time when this cluster got its role, as of the last sync. A new role begins with a full copy."""
        self._placement_warnings: list[str] = []
        self._next_placement_check = 0.0

    async def close(self) -> None:
        await self._partner.close()

    async def determine_role(self) -> None:
        """Determine this cluster's role before a new or stalled leader decides anything. A new cluster becomes the
        standby. An active cluster asks its peer, which may have taken over. A store error ends the leadership."""
        if not self._settings.standby_of:
            return
        # A new cluster has never scheduled, and its only jobs are loaded from a directory (`source`).
        new = self._mirror.cursor is None and all(job.value.source for job in self._mirror.jobs.values())
        try:
            await self._pairings.create(standby=new)
            if (pairing := pairing_of(self._mirror)) is not None and not pairing.value.is_dormant:
                await self._sync(pairing)
        except StoreError as error:
            raise LeadershipLostError(f"can't record whether this cluster stands by: {error}") from error

    async def run(self) -> None:
        """Sync with the other cluster whenever this server leads, until cancelled."""
        while True:
            pairing = pairing_of(self._mirror)
            complete = True
            if pairing is None or not self._is_leader():
                self._start_over()
                self.peer_updates.states.clear()  # another leader may write newer ones
            else:
                try:
                    complete = await self._sync(pairing)
                except (StoreError, JobError) as error:
                    log.warning("can't follow the other cluster, trying again: %s", error)
                    self._start_over()
            is_catching_up = not complete or (pairing is not None and pairing.value.asked is not None)
            await asyncio.sleep(CATCH_UP_INTERVAL_SECONDS if is_catching_up else aligned_delay(SYNC_INTERVAL_SECONDS))

    def _start_over(self) -> None:
        self._downtime = rules.PeerDowntime()
        self._copier.revision = 0
        self.agents.start_over()

    async def _sync(self, stored: Versioned[Pairing]) -> bool:
        """Sync once. Return false if another sync should follow at once. Raises StoreError and JobError."""
        pairing = stored.value
        now = self._catalog.now
        if pairing.since != self._role_since:
            self._role_since = pairing.since
            self._copier.revision = 0
            self.agents.start_over()
        status = rules.status_to_send(pairing, now())
        request = SyncRequest(status)
        if pairing.standby:
            request = replace(self._copier.next_request(status), agents=self.agents.summarize())
        response = await self._partner.exchange(request)
        if isinstance(response, SyncResponse):
            response = rules.find_mismatch(pairing, response.stance) or response
        is_peer_down = isinstance(response, rules.SyncFailure) and response.is_peer_down
        self._downtime.record_attempt(time.monotonic_ns(), is_peer_down=is_peer_down)
        if isinstance(response, rules.SyncFailure):
            self._copier.was_interrupted = True
            new = rules.apply_failure(pairing, response, self._downtime.duration, self._settings.standby_after, now())
        elif must_step_down(pairing, response.stance):
            await self._pairings.step_down_if_needed(response.stance)
            return True
        elif not rules.should_copy(pairing, response.stance):
            if not pairing.standby and response.stance.other == pairing.id:
                await self._apply_standby_results(response)
            new = rules.apply_response(pairing, response, None, now())
        elif (copied := await self._copier.copy(response, stored)) is None:
            await self._pairings.replace(stored, rules.apply_partial_copy(pairing))
            return False
        else:
            missing = (*copied.missing, *await self.agents.follow(response, stored), *await self._check_placement())
            new = rules.apply_response(pairing, response, copied._replace(missing=missing), now())
        if not await self._pairings.replace(stored, new):
            return False
        if bool(new.trouble) != bool(pairing.trouble):
            log.warning("standby: %s", new.trouble or "the two clusters are in touch again")
        return True

    async def _apply_standby_results(self, response: SyncResponse) -> None:
        """Accept the results of runs that ended on the standby, and the backfills that users cancelled there."""
        self.peer_updates.leftovers.update(response.leftovers)
        for cancellation in response.cancellations:
            stored = self._mirror.backfills.get(cancellation.job)
            if stored is not None and stored.value.since == cancellation.since and not stored.value.cancelled:
                await self._catalog.backfills.cancel(cancellation.job, by=cancellation.by)

    async def _check_placement(self) -> list[str]:
        """Return warnings about jobs that no node here could run. They are cached, because all jobs are checked."""
        if time.monotonic() >= self._next_placement_check:
            jobs = [*self._mirror.definitions.values()]
            interval = max(PLACEMENT_CHECK_INTERVAL_SECONDS, len(jobs) / _PLACEMENT_CHECKS_PER_SECOND)
            self._next_placement_check = time.monotonic() + interval
            self._placement_warnings = await TimeSlicer().run(rules.find_placement_problems(jobs, self._nodes()))
        return self._placement_warnings
