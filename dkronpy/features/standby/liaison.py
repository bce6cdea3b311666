"""Syncs an active cluster and its standby. The leader of each cluster polls the other cluster. The standby copies the
records from the responses, and both make sure that only one of them schedules jobs."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from dkronpy.cluster.config import Settings
from dkronpy.cluster.election.claims import Deposed
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.values.units import TimeNs
from dkronpy.features.standby import rules
from dkronpy.features.standby.copier import Copier
from dkronpy.features.standby.hold import FromOther
from dkronpy.features.standby.model import Bulletin, Inquiry, Pairing, gives_way
from dkronpy.features.standby.partner import Partner
from dkronpy.features.standby.store import Pairings, pairing_of
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.mirror import Versioned
from dkronpy.storage.catalog.writing import JobError
from dkronpy.storage.store.contract import StoreError

log = logging.getLogger(__name__)

INTERVAL: Final = 1.0
"""Runs that the active cluster starts within this time before it dies are repeated after the takeover."""
HURRIED: Final = 0.1
"""This interval applies while a user's request to take over is pending, or while a copy is incomplete."""
REVIEW: Final = 5.0


@dataclass(eq=False, repr=False)
class Liaison:
    """The sync loop of one server. The constructor raises ValueError if the token or the certificates are invalid."""

    _settings: Settings
    _catalog: Catalog
    _pairings: Pairings
    _copier: Copier
    _nodes: Callable[[], Sequence[Member]]
    _is_leader: Callable[[], bool]

    def __post_init__(self) -> None:
        self._mirror = self._catalog.mirror
        self.from_other = FromOther(self._copier.states)
        self._partner = Partner(self._settings.standby_of, self._settings.standby_token)
        self._downtime = rules.Silence()
        self._role_since: TimeNs = 0
        """The time when this cluster got its role, as of the last sync. A new role begins with a full copy."""
        self._placement_warnings: list[str] = []
        self._next_placement_check = 0.0

    async def close(self) -> None:
        await self._partner.close()

    async def find_role(self) -> None:
        """Determine this cluster's role before a new or stalled leader decides anything. A new cluster becomes the
        standby. An active cluster asks its peer, which may have taken over. A store error ends the leadership."""
        mirror = self._mirror
        if not self._settings.standby_of:
            return
        # A new cluster has never scheduled, and its only jobs are loaded from a directory (`source`).
        new = mirror.cursor is None and all(job.value.source for job in mirror.jobs.values())
        try:
            await self._pairings.begin(standby=new)
            if (pairing := pairing_of(mirror)) is not None and not pairing.value.dormant:
                await self._sync(pairing)
        except StoreError as error:
            raise Deposed(f"can't record whether this cluster stands by: {error}") from error

    async def run(self) -> None:
        """Sync with the other cluster whenever this server leads, until cancelled."""
        while True:
            pairing, complete = pairing_of(self._mirror), True
            if pairing is None or not self._is_leader():
                self._start_over()
                self.from_other.states.clear()  # another leader may write newer ones
            else:
                try:
                    complete = await self._sync(pairing)
                except (StoreError, JobError) as error:
                    log.warning("can't follow the other cluster, trying again: %s", error)
                    self._start_over()
            is_catching_up = not complete or (pairing is not None and pairing.value.asked is not None)
            await asyncio.sleep(HURRIED if is_catching_up else INTERVAL)

    def _start_over(self) -> None:
        self._downtime = rules.Silence()
        self._copier.revision = 0

    async def _sync(self, stored: Versioned[Pairing]) -> bool:
        """Sync once. Return false if another sync should follow at once. Raises StoreError and JobError."""
        pairing, now = stored.value, self._catalog.now
        if pairing.since != self._role_since:
            self._role_since, self._copier.revision = pairing.since, 0
        status = rules.claim(pairing, now())
        response = await self._partner.exchange(self._copier.inquiry(status) if pairing.standby else Inquiry(status))
        if isinstance(response, Bulletin):
            response = rules.objection(pairing, response.stance) or response
        self._downtime.note(time.monotonic_ns(), silent=isinstance(response, rules.Setback) and response.silent)
        if isinstance(response, rules.Setback):
            self._copier.revision = 0
            new = rules.unanswered(pairing, response, self._downtime.lasted, self._settings.standby_after, now())
        elif gives_way(pairing, response.stance):
            await self._pairings.meet(response.stance)
            return True
        elif not rules.wants_copy(pairing, response.stance):
            if not pairing.standby and response.stance.other == pairing.id:
                await self._apply_standby_results(response)
            new = rules.answered(pairing, response, None, now())
        elif (copied := await self._copier.copy(response, stored)) is None:
            return False
        else:
            missing = (*copied.missing, *self._check_placement())
            new = rules.answered(pairing, response, copied._replace(missing=missing), now())
        if not await self._pairings.replace(stored, new):
            return False
        if bool(new.trouble) != bool(pairing.trouble):
            log.warning("standby: %s", new.trouble or "the two clusters are in touch again")
        return True

    async def _apply_standby_results(self, response: Bulletin) -> None:
        """Accept the results of runs that ended on the standby, and the backfills that users cancelled there."""
        self.from_other.leftovers.update(response.leftovers)
        for cancellation in response.cancellations:
            stored = self._mirror.backfills.get(cancellation.job)
            if stored is not None and stored.value.since == cancellation.since and not stored.value.cancelled:
                await self._catalog.backfills.cancel(cancellation.job, by=cancellation.by)

    def _check_placement(self) -> list[str]:
        """Return warnings about jobs that no node here could run. They are cached, because all jobs are checked."""
        if time.monotonic() >= self._next_placement_check:
            self._next_placement_check = time.monotonic() + REVIEW
            jobs = [job.value for job in self._mirror.jobs.values()]
            self._placement_warnings = rules.unfit(jobs, self._nodes())
        return self._placement_warnings
