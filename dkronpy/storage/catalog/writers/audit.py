"""Audit entries that have no commit of their own, and the archive of all entries."""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

import msgspec

from dkronpy.core.model.auth.activity import MAX_DETAIL, Action, AuditEntry, ObjectKind
from dkronpy.core.values.units import SECOND
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writing import ORIGIN, Writer, audit_id
from dkronpy.storage.store.contract import MAX_PARTS, OutcomeUnknown, Put, Store, StoreError
from dkronpy.util.logs import FirstFailure

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Sequence

    from dkronpy.storage.store.contract import Entry, Event, Guard, Operation, Page

log = logging.getLogger(__name__)

# ---- Entries for what changes nothing in the store, such as requests that were refused.

ROW: Final = 600 * SECOND
"""For how long (ns) repetitions are counted in one entry."""
OF_ADDRESS: Final = 20
"""How many records the refusals of one address can make meanwhile. Further ones are only counted, so that strangers
can't fill the store."""
OF_ALL: Final = 200
"""The same for all refusals."""
PAUSE: Final = 0.5
"""Seconds between two commits, and before a failed one is repeated."""
LAST: Final = 3.0
"""Seconds that a stopping server has for its last entries."""
_AT_ONCE: Final = MAX_PARTS // 2
_MAX_NAME: Final = 200

Archive = Callable[[str, AuditEntry], None]
"""Keeps an entry, given with its id, outside of the store."""


class Auditor(Writer):
    """Writes entries in the background: no request waits for them, or fails with them."""

    def __init__(self, store: Store, mirror: Mirror, now: Callable[[], int], archive: Archive | None = None) -> None:
        super().__init__(store, mirror, now)
        self._archive = archive
        self._began = 0
        self._rows: dict[AuditEntry, str] = {}
        """The id of each record, by the entry without its time."""
        self._refused = Counter[str]()
        """The number of records of refusals, by address."""
        self._counted: dict[str, AuditEntry] = {}
        """The entries of this row by id, as they are now."""
        self._unwritten: dict[str, AuditEntry] = {}
        self._news = asyncio.Event()

    def note(self, by: str, action: Action, kind: ObjectKind, name: str = "", detail: str = "") -> None:
        """Record what somebody did. If the same was done before in a row, only count it."""
        now = self._now()
        if not self._began <= now < self._began + ROW:
            self._began = now
            self._rows.clear()
            self._refused.clear()
            self._counted.clear()
        row = AuditEntry(
            0, _printable(by), action, kind, _printable(name), "", _printable(detail)[:MAX_DETAIL], ORIGIN.get()
        )
        if not row.allowed:
            row = self._limited(row)
        if (id := self._rows.get(row)) is None:
            entry = msgspec.structs.replace(row, at=now)
            id = self._rows[row] = audit_id(entry)
        else:
            entry = self._counted[id]
            entry = msgspec.structs.replace(entry, count=entry.count + 1)
        self._counted[id] = self._unwritten[id] = entry
        # Of many refusals, only the 1st, 2nd, 4th, 8th … is archived.
        if self._archive is not None and (entry.allowed or entry.count & (entry.count - 1) == 0):
            self._archive(id, entry)
        self._news.set()

    def _limited(self, row: AuditEntry) -> AuditEntry:
        """Return the row in which a refusal is counted."""
        if row not in self._rows and self._refused[row.origin] >= OF_ADDRESS:
            row = AuditEntry(0, row.by, row.action, row.kind, origin=row.origin)
        if row not in self._rows and self._refused.total() >= OF_ALL:
            row = AuditEntry(0, "", row.action, row.kind)
        if row not in self._rows:
            self._refused[row.origin] += 1
        return row

    async def run(self) -> None:
        """Write what is noted until cancelled, and then what is left if the store takes it soon."""
        failures = FirstFailure(log)
        try:
            while True:
                await self._news.wait()
                self._news.clear()
                try:
                    await self._flush()
                    failures.succeeded()
                except StoreError as error:
                    failures.failed("can't record acts in the store, trying again: %s", error)
                    self._news.set()
                await asyncio.sleep(PAUSE)
        finally:
            await self._finish()

    async def _finish(self) -> None:
        try:
            async with asyncio.timeout(LAST):
                await self._flush()
        except (StoreError, TimeoutError) as error:
            log.warning("%d acts are not in the store: %s", len(self._unwritten), error or "it does not answer")

    async def _flush(self) -> None:
        """Write what has been noted. Raises StoreError."""
        while part := dict(list(self._unwritten.items())[:_AT_ONCE]):
            puts = [Put(self._keys.audit_entry(id), encode(entry)) for id, entry in part.items()]
            await self._commit_unless_emptied([], puts)
            for id, entry in part.items():
                if self._unwritten[id] is entry:
                    del self._unwritten[id]


def _printable(text: str) -> str:
    """Return the beginning of a text, without what JSON or a database can't hold."""
    return text[:_MAX_NAME].encode("utf-8", "replace").decode().replace("\0", "�")


# ---- Archiving the entries that writers commit.


class ArchivedStore(Store):
    """Passes every call on to `store`, and each entry that was committed to `archive`."""

    def __init__(self, store: Store, keys: Keys, archive: Archive) -> None:
        self._store = store
        self._kind = keys.audit_entry
        self._prefix = keys.audit_entry("")
        self._archive = archive

    async def open(self) -> None:
        await self._store.open()

    async def close(self) -> None:
        await self._store.close()

    async def get(self, key: str) -> Entry | None:
        return await self._store.get(key)

    async def list(self, prefix: str, *, after: str = "", limit: int = 1000) -> Page:
        return await self._store.list(prefix, after=after, limit=limit)

    def watch(self, prefix: str, revision: int) -> AsyncIterator[Sequence[Event]]:
        return self._store.watch(prefix, revision)

    async def commit(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        try:
            revision = await self._store.commit(guards, operations)
        except OutcomeUnknown:
            self._pass_on(operations)  # better an entry too many than one too few
            raise
        self._pass_on(operations)
        return revision

    def _pass_on(self, operations: Sequence[Operation]) -> None:
        for operation in operations:
            if isinstance(operation, Put) and operation.key.startswith(self._prefix):
                self._archive(operation.key.removeprefix(self._prefix), self._kind.decode(operation.value))
