"""Bundles the writers of all core records for the API, and runs their background tasks. The writers read from the
mirror, which is the server's in-memory copy of the store."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Callable, Sequence
from typing import Any, Final

from dkronpy.core.values.units import TimeNs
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
from dkronpy.util.periodic import run_periodically
from dkronpy.util.tasks import needed

_KEY_CHECK_INTERVAL_SECONDS: Final = 10.0
_USAGE_FLUSH_INTERVAL_SECONDS: Final = 5.0
_IDEMPOTENCY_PRUNE_INTERVAL_SECONDS: Final = 600.0


class Catalog:
    """The writers of the core's records. Build it before the mirror loads, because writers subscribe to the mirror.

    `now` returns the time that the servers agree on. `archive` gets a copy of each audit event. Features build their
    own writers from `store`, `cipher` and `hooks`."""

    def __init__(
        self,
        store: Store,
        mirror: Mirror,
        history: History,
        now: Callable[[], TimeNs],
        cipher: Sealing,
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
        self.sealing = cipher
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
        self.secrets = JobSecrets(store, mirror, now, cipher, hooks)
        self.roles = Roles(store, mirror, now, hooks)
        self.tokens = Tokens(store, mirror, now)
        self.sessions = WebSessions(store, mirror, now)
        self.people = People(store, mirror, now, cipher)
        self.external_runs = ExternalRuns(store, mirror, now, history, self.feed)
        self.pings = Pings(store, mirror, now, self.external_runs)
        self.executors = ExecutorDescriptions(store, mirror, now)
        self.sealed: list[SealedRecords[Any]] = [self.secrets]
        """The writers of secrets that users enter. Features add their writers, so that key rotation reaches them
        all."""

    async def run(self, is_leader: Callable[[], bool]) -> None:
        """Do the writes that no request waits for, until the task is cancelled."""
        repeat = functools.partial(run_periodically, wait_first=True, retry_on=StoreError)
        async with asyncio.TaskGroup() as group:
            needed(group, self.auditor.run(), "the audit entries")
            # Requests only note their credentials' use in memory, which saves a commit for each request.
            for flush, subject in (
                (self.sessions.uses.write, "the last use of sessions"),
                (self.tokens.uses.write, "the last use of tokens"),
                (self.people.write_visits, "the visit of a person"),
            ):
                flushing = repeat(flush, _USAGE_FLUSH_INTERVAL_SECONDS, warning=f"{subject} can't be written")
                needed(group, flushing, subject)
            warning = "can't delete old idempotency keys yet"
            pruning = repeat(
                self.receipts.sweep, _IDEMPOTENCY_PRUNE_INTERVAL_SECONDS, only_if=is_leader, warning=warning
            )
            needed(group, pruning, "the deletion of old idempotency keys")
            needed(group, self._follow_key_rotation(is_leader), "the encryption with the newest key")

    async def seal_again(self, *, only_private: bool = False) -> None:
        """Encrypt all secrets with the primary key, so that older keys can be removed. With `only_private`, do that
        only for secrets that no other server can read. Raises StoreError."""
        for writer in (*self.sealed, self.people):
            await writer.seal_again(only_private=only_private)

    async def _follow_key_rotation(self, is_leader: Callable[[], bool]) -> None:
        await self.mirror.loaded.wait()
        # Only the leader follows a new primary key. Servers that disagree about it would undo each other's work.
        await run_periodically(
            lambda: self.seal_again(only_private=not is_leader()),
            _KEY_CHECK_INTERVAL_SECONDS,
            retry_on=StoreError,
            warning="secrets are still encrypted with an old key",
        )
