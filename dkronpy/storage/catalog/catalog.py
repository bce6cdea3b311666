"""What a server writes to the store, in one object."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from typing import Any, Final

from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.catalog.writers.accounts import Roles, Tokens, WebSessions
from dkronpy.storage.catalog.writers.audit import Archive, ArchivedStore, Auditor
from dkronpy.storage.catalog.writers.cluster_zone import ClusterZones
from dkronpy.storage.catalog.writers.controls import Calendars, ConcurrencyGroups, Controls, ExecutorDescriptions
from dkronpy.storage.catalog.writers.external_runs import ExternalRuns, Pings
from dkronpy.storage.catalog.writers.jobs import Jobs
from dkronpy.storage.catalog.writers.people import People
from dkronpy.storage.catalog.writers.receipts import Receipts
from dkronpy.storage.catalog.writers.requests import Backfills, Links, Requests
from dkronpy.storage.catalog.writers.secrets import JobSecrets, SealedRecords, Sealing
from dkronpy.storage.catalog.writing import WriteHooks
from dkronpy.storage.history.contract import History
from dkronpy.storage.store.contract import Store, StoreError
from dkronpy.util.tasks import needed

log = logging.getLogger(__name__)

SEALING: Final = 10.0
"""Seconds between checks whether the cluster's key has changed."""


class Catalog:
    """The writers of the core's records. Build it before the mirror loads, because writers follow its changes.

    `now` returns the time (ns) that the servers agree on. `archive` also gets each audit entry. Features build
    their own writers on `store`, `sealing` and `hooks`."""

    def __init__(
        self,
        store: Store,
        mirror: Mirror,
        history: History,
        now: Callable[[], int],
        sealing: Sealing,
        archive: Archive | None = None,
        hooks: Sequence[WriteHooks] = (),
    ) -> None:
        self.mirror = mirror
        self.now = now
        self.feed = OutputFeed()
        history.listen(self.feed.grew)
        self.auditor = Auditor(store, mirror, now, archive)
        if archive is not None:
            store = ArchivedStore(store, mirror.keys, archive)
        self.store = store
        self.sealing = sealing
        self.hooks = hooks
        self.jobs = Jobs(store, mirror, now, hooks)
        self.requests = Requests(store, mirror, now)
        self.receipts = Receipts(store, mirror, now)
        self.backfills = Backfills(store, mirror, now)
        self.links = Links(store, mirror, now, self.requests)
        self.controls = Controls(store, mirror, now)
        self.zones = ClusterZones(store, mirror, now)
        self.calendars = Calendars(store, mirror, now)
        self.groups = ConcurrencyGroups(store, mirror, now)
        self.secrets = JobSecrets(store, mirror, now, sealing, hooks)
        self.roles = Roles(store, mirror, now, hooks)
        self.tokens = Tokens(store, mirror, now)
        self.sessions = WebSessions(store, mirror, now)
        self.people = People(store, mirror, now, sealing)
        self.external_runs = ExternalRuns(store, mirror, now, history, self.feed)
        self.pings = Pings(store, mirror, now, self.external_runs)
        self.executors = ExecutorDescriptions(store, mirror, now)
        self.sealed: list[SealedRecords[Any]] = [self.secrets]
        """The writers of the secrets that users enter. Features add theirs, so that a new key reaches all of them."""

    async def run(self, leading: Callable[[], bool]) -> None:
        """Do the writes that no request waits for, until cancelled. `leading` says whether this server leads."""
        async with asyncio.TaskGroup() as group:
            needed(group, self.auditor.run(), "the audit entries")
            needed(group, self.sessions.uses.run(), "the uses of sessions")
            needed(group, self.tokens.uses.run(), "the uses of tokens")
            needed(group, self.people.run(), "the visits of people")
            needed(group, self.receipts.run(leading), "the deletion of old idempotency keys")
            needed(group, self._keep_sealed(leading), "the encryption with the newest key")

    async def seal_again(self, *, only_private: bool = False) -> None:
        """Encrypt all secrets with the primary key, so that older keys can be removed, or only those that no other
        server can read. Raises StoreError."""
        for writer in (*self.sealed, self.people):
            await writer.seal_again(only_private=only_private)

    async def _keep_sealed(self, leading: Callable[[], bool]) -> None:
        """Only the leader follows a change of the primary key: servers that disagree about it would undo each other's
        work."""
        await self.mirror.loaded.wait()
        while True:
            try:
                await self.seal_again(only_private=not leading())
            except StoreError as error:
                log.warning("secrets are still encrypted with an old key: %s", error)
            await asyncio.sleep(SEALING)
