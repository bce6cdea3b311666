"""The leader's exchanges with the other cluster."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Sequence
from typing import Final

from dkronpy.cluster.config import Settings
from dkronpy.cluster.election.claims import Deposed
from dkronpy.core.model.nodes.member import Member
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
"""Seconds between two exchanges. Fires that the other cluster starts in this time before it dies run again here."""
HURRIED: Final = 0.1
"""Seconds between two exchanges during a promotion, or while a copy is incomplete."""
REVIEW: Final = 5.0
"""Seconds between two checks whether the jobs fit this cluster."""


class Liaison:
    """Copies the other cluster while this one stands by, and sees to it that only one of them schedules. `leading`
    says whether this server leads."""

    def __init__(
        self,
        settings: Settings,
        catalog: Catalog,
        pairings: Pairings,
        copier: Copier,
        nodes: Callable[[], Sequence[Member]],
        leading: Callable[[], bool],
    ) -> None:
        """Raises ValueError if the token or the certificates are invalid."""
        self._settings = settings
        self._catalog = catalog
        self._mirror = catalog.mirror
        self._pairings = pairings
        self._copier = copier
        self.from_other = FromOther(copier.states)
        """What the leader has yet to write."""
        self._nodes = nodes
        self._leading = leading
        self._partner = Partner(settings.standby_of, settings.standby_token)
        self._silence = rules.Silence()
        self._since = 0
        """Since when this cluster has had its role, as of the last exchange. A new role begins with a whole copy."""
        self._unfit: list[str] = []
        self._review_at = 0.0
        """When (monotonic) to compute `_unfit` again."""

    async def close(self) -> None:
        await self._partner.close()

    async def find_role(self) -> None:
        """Find out whether this cluster schedules, before a leader that is new or has stood still decides anything. A
        new cluster stands by. One that schedules asks the other, which may have taken over. Raises Deposed."""
        mirror = self._mirror
        if not self._settings.standby_of:
            return
        new = mirror.cursor is None and all(job.value.source for job in mirror.jobs.values())
        try:
            await self._pairings.begin(standby=new)
            if (mine := pairing_of(mirror)) is not None and not mine.value.dormant:
                await self._exchange(mine)
        except StoreError as error:
            raise Deposed(f"can't record whether this cluster stands by: {error}") from error

    async def run(self) -> None:
        """Keep in touch while this server leads, until cancelled."""
        while True:
            mine, complete = pairing_of(self._mirror), True
            if mine is None or not self._leading():
                self._start_over()
                self.from_other.states.clear()  # another leader may write newer ones
            else:
                try:
                    complete = await self._exchange(mine)
                except (StoreError, JobError) as error:
                    log.warning("can't follow the other cluster, trying again: %s", error)
                    self._start_over()
            hurried = not complete or (mine is not None and mine.value.asked is not None)
            await asyncio.sleep(HURRIED if hurried else INTERVAL)

    def _start_over(self) -> None:
        self._silence = rules.Silence()
        self._copier.revision = 0

    async def _exchange(self, stored: Versioned[Pairing]) -> bool:
        """Ask the other cluster, and act on the response. Return false if that has to be repeated. Raises StoreError
        and JobError."""
        mine, now = stored.value, self._catalog.now
        if mine.since != self._since:
            self._since, self._copier.revision = mine.since, 0
        claim = rules.claim(mine, now())
        answer = await self._partner.exchange(self._copier.inquiry(claim) if mine.standby else Inquiry(claim))
        if isinstance(answer, Bulletin):
            answer = rules.objection(mine, answer.stance) or answer
        self._silence.note(time.monotonic_ns(), silent=isinstance(answer, rules.Setback) and answer.silent)
        if isinstance(answer, rules.Setback):
            self._copier.revision = 0
            new = rules.unanswered(mine, answer, self._silence.lasted, self._settings.standby_after, now())
        elif gives_way(mine, answer.stance):
            await self._pairings.meet(answer.stance)
            return True
        elif not rules.wants_copy(mine, answer.stance):
            if not mine.standby and answer.stance.other == mine.id:
                await self._take_from_standby(answer)
            new = rules.answered(mine, answer, None, now())
        elif (copied := await self._copier.copy(answer, stored)) is None:
            return False
        else:
            missing = (*copied.missing, *self._review())
            new = rules.answered(mine, answer, copied._replace(missing=missing), now())
        if not await self._pairings.replace(stored, new):
            return False
        if bool(new.trouble) != bool(mine.trouble):
            log.warning("standby: %s", new.trouble or "the two clusters are in touch again")
        return True

    async def _take_from_standby(self, bulletin: Bulletin) -> None:
        """Accept the results of the runs that have ended there, and cancel what people have cancelled there."""
        self.from_other.leftovers.update(bulletin.leftovers)
        for cancellation in bulletin.cancellations:
            stored = self._mirror.backfills.get(cancellation.job)
            if stored is not None and stored.value.since == cancellation.since and not stored.value.cancelled:
                await self._catalog.backfills.cancel(cancellation.job, by=cancellation.by)

    def _review(self) -> list[str]:
        """Return why jobs would run differently here."""
        if time.monotonic() >= self._review_at:
            self._review_at = time.monotonic() + REVIEW
            jobs = [job.value for job in self._mirror.jobs.values()]
            self._unfit = rules.unfit(jobs, self._nodes())
        return self._unfit
