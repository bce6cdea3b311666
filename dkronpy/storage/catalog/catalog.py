"""Bundles the writers of all core records for the API, and runs their background tasks. The writers read from the
mirror, which is the server's in-memory copy of the store."""

import asyncio
import functools
from collections.abc import Callable, Sequence
from typing import Any, Final

from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.catalog.pins import MirrorPins
from dkronpy.storage.catalog.recent_edits import RecentEdits
from dkronpy.storage.catalog.writers.accounts import RoleWriter, TokenWriter, WebSessionWriter
from dkronpy.storage.catalog.writers.audit import Archive, ArchivedStore, Auditor
from dkronpy.storage.catalog.writers.authorities import AuthorityWriter
from dkronpy.storage.catalog.writers.backfills import BackfillWriter
from dkronpy.storage.catalog.writers.chains import ChainWriter
from dkronpy.storage.catalog.writers.cluster_zone import ClusterZoneWriter
from dkronpy.storage.catalog.writers.controls import (
    CalendarWriter,
    ConcurrencyGroupWriter,
    ControlWriter,
    ExecutorDescriptionWriter,
)
from dkronpy.storage.catalog.writers.enrolments import EnrolmentWriter
from dkronpy.storage.catalog.writers.external_runs import ExternalRunWriter
from dkronpy.storage.catalog.writers.idempotency import IdempotencyRecords
from dkronpy.storage.catalog.writers.jobs import JobRecordWriter
from dkronpy.storage.catalog.writers.links import LinkWriter
from dkronpy.storage.catalog.writers.pings import PingWriter
from dkronpy.storage.catalog.writers.renames import RenameWriter
from dkronpy.storage.catalog.writers.requests import LeaderRequestWriter
from dkronpy.storage.catalog.writers.secrets import EncryptedRecords, JobSecretWriter, SecretCipher
from dkronpy.storage.catalog.writers.trash import TrashWriter
from dkronpy.storage.catalog.writers.trials import TrialWriter
from dkronpy.storage.catalog.writers.users import UserWriter
from dkronpy.storage.catalog.writing import Now, WriteHooks
from dkronpy.storage.history.contract import History
from dkronpy.storage.store.contract import Store, StoreError
from dkronpy.util.periodic import run_periodically
from dkronpy.util.tasks import start_critical_task

_KEY_CHECK_INTERVAL_SECONDS: Final = 10.0
_USAGE_FLUSH_INTERVAL_SECONDS: Final = 5.0
_PRUNE_INTERVAL_SECONDS: Final = 600.0


class Catalog:
    """The writers of the core's records. Build it before the mirror loads, because writers subscribe to the mirror.

    `now` returns the time that the servers agree on. `archive` gets a copy of each audit event. Features build their
    own writers from `store`, `cipher` and `hooks`."""

    def __init__(
        self,
        store: Store,
        mirror: Mirror,
        history: History,
        now: Now,
        cipher: SecretCipher,
        archive: Archive | None = None,
        hooks: Sequence[WriteHooks] = (),
    ) -> None:
        self.mirror = mirror
        self.now = now
        self._history = history
        self.feed = OutputFeed()
        history.listen(self.feed.notify)
        history.pins = MirrorPins(mirror)
        self.auditor = Auditor(store, mirror, now, archive)
        if archive is not None:
            store = ArchivedStore(store, mirror.keys, archive)
        self.store = store
        self.cipher = cipher
        self.hooks = hooks
        self.jobs = JobRecordWriter(store, mirror, now, hooks)
        self.chains = ChainWriter(mirror, self.jobs)
        self.trash = TrashWriter(store, mirror, now)
        self.recent_edits = RecentEdits(mirror)
        self.renames = RenameWriter(store, mirror, now, hooks)
        self.requests = LeaderRequestWriter(store, mirror, now)
        self.idempotency_records = IdempotencyRecords(store, mirror, now)
        self.trials = TrialWriter(store, mirror, now)
        self.backfills = BackfillWriter(store, mirror, now)
        self.links = LinkWriter(store, mirror, now, self.requests)
        self.controls = ControlWriter(store, mirror, now)
        self.zones = ClusterZoneWriter(store, mirror, now)
        self.calendars = CalendarWriter(store, mirror, now)
        self.groups = ConcurrencyGroupWriter(store, mirror, now)
        self.secrets = JobSecretWriter(store, mirror, now, cipher, hooks)
        self.roles = RoleWriter(store, mirror, now, hooks)
        self.tokens = TokenWriter(store, mirror, now)
        self.sessions = WebSessionWriter(store, mirror, now)
        self.users = UserWriter(store, mirror, now, cipher)
        self.external_runs = ExternalRunWriter(store, mirror, now, history, self.feed)
        self.pings = PingWriter(store, mirror, now, self.external_runs)
        self.executors = ExecutorDescriptionWriter(store, mirror, now)
        self.authority = AuthorityWriter(store, mirror, now, cipher)
        self.enrolments = EnrolmentWriter(store, mirror, now)
        self.encrypted_writers: list[EncryptedRecords[Any]] = [self.secrets]
        """The writers of secrets that users enter. Features add their own, so that key rotation reaches them."""

    async def run(self, is_leader: Callable[[], bool]) -> None:
        """Do the writes that no request waits for, until the task is cancelled."""
        repeat = functools.partial(run_periodically, wait_first=True, retry_on=StoreError)
        async with asyncio.TaskGroup() as group:
            start_critical_task(group, self.auditor.run(), "the audit entries")
            if not self._history.notices_all_writes:
                start_critical_task(group, self.feed.poll(self._history), "the output of other servers")
            # Requests only note their credentials' use in memory, which saves a commit for each request.
            for flush, subject in (
                (self.sessions.uses.flush, "the last use of sessions"),
                (self.tokens.uses.flush, "the last use of tokens"),
                (self.users.flush_visits, "the visit of a person"),
            ):
                flushing = repeat(flush, _USAGE_FLUSH_INTERVAL_SECONDS, warning=f"{subject} can't be written")
                start_critical_task(group, flushing, subject)
            warning = "can't delete old idempotency keys yet"
            pruning = repeat(
                self.idempotency_records.prune, _PRUNE_INTERVAL_SECONDS, only_if=is_leader, warning=warning
            )
            start_critical_task(group, pruning, "the deletion of old idempotency keys")
            start_critical_task(group, self._follow_key_rotation(is_leader), "the encryption with the newest key")

    async def reencrypt(self, *, only_private: bool = False) -> None:
        """Encrypt all secrets with the primary key, so that older keys can be removed. With `only_private`, do that
        only for secrets that no other server can read. Raises StoreError."""
        for writer in (*self.encrypted_writers, self.users, self.authority):
            await writer.reencrypt(only_private=only_private)

    async def _follow_key_rotation(self, is_leader: Callable[[], bool]) -> None:
        await self.mirror.loaded.wait()
        # Only the leader follows a new primary key. Servers that disagree about it would undo each other's work.
        await run_periodically(
            lambda: self.reencrypt(only_private=not is_leader()),
            _KEY_CHECK_INTERVAL_SECONDS,
            retry_on=StoreError,
            warning="secrets are still encrypted with an old key",
        )
