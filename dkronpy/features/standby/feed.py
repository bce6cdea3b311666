"""Tracks which records a standby has yet to receive, so that a sync only has to look at the changed records."""

import heapq
from collections.abc import Iterable, Sequence
from typing import Any, Final, NamedTuple

from dkronpy.core.values.units import HOUR
from dkronpy.features.standby.store import is_replicated, replicated_kinds
from dkronpy.storage.catalog.kinds import AnyKind
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange, Versioned

MAX_SORTED_PER_READ: Final = 50_000
"""A full copy begins with empty pages while the records are sorted, because sorting them all would block the server."""
MAX_UNREAD_DELETIONS: Final = 500_000
MAX_UNREAD_NS: Final = HOUR

_Entry = tuple[int, str, Any]
"""The revision of a change, and the kind and the id of its record."""


class ChangePage(NamedTuple):
    """The changes up to the revision `until`, as (kind, id, value). The value of a deleted record is None."""

    changes: Sequence[tuple[AnyKind, Any, Any]]
    until: int
    more: bool


class StandbyFeed:
    """The records of a mirror in the order of their revisions, followed by all later changes. A feed closes itself if
    nobody reads it."""

    def __init__(self, mirror: Mirror, deleted: Iterable[tuple[AnyKind, Any]]) -> None:
        """`deleted` has the kinds and ids of earlier records that the reader may still have."""
        self._mirror = mirror
        self._kinds = replicated_kinds(mirror.keys)
        self._unsorted = {name: dict(mirror.table(kind)) for name, kind in self._kinds.items()}
        for kind, id in deleted:
            self._unsorted[kind.name].setdefault(id, Versioned(None, mirror.revision))
        self._heap: list[_Entry] = []
        self._unconfirmed: list[_Entry] = []
        """The last page, which is sent again if the next read shows that it was lost."""
        self._after = self._until = 0
        """The range of revisions that the last page covers."""
        self._read_at = mirror.last_change
        self._unread_deletions = 0
        self._numbering = mirror.numbering
        self.is_open = True
        self._unsubscribe = mirror.subscribe(self._on_change, *self._kinds.values())

    def close(self) -> None:
        if self.is_open:
            self.is_open = False
            self._unsubscribe()
            self._unsorted.clear()
            self._heap.clear()
            self._unconfirmed.clear()

    def can_read(self, after: int) -> bool:
        return self.is_open and self._numbering == self._mirror.numbering and after >= self._after

    def can_resume(self, after: int) -> bool:
        """Return whether a reader is known to have got as far as `after` in this store. A store that was restored uses
        the same revisions again for other changes."""
        return self.can_read(after) and self._after > 0 and after <= self._until

    def read(self, after: int, limit: int) -> ChangePage:
        """Return about `limit` changes that follow the revision `after`."""
        self._read_at = self._mirror.last_change
        self._unread_deletions = 0
        self._after = self._until = after
        for entry in self._unconfirmed:
            self._queue(entry)
        self._unconfirmed = []
        if not self._sort_some():
            return ChangePage((), after, more=True)
        changes: list[tuple[AnyKind, Any, Any]] = []
        # A page ends with a whole revision, because the next one begins after that revision.
        while self._heap and not (limit <= len(changes) and self._heap[0][0] > self._until):
            revision, name, id = entry = heapq.heappop(self._heap)
            record = self._get(kind := self._kinds[name], id)
            if revision > after and (record is None or record.revision == revision):
                changes.append((kind, id, None if record is None else record.value))
                self._unconfirmed.append(entry)
                self._until = revision
        if not self._heap:
            self._until = self._mirror.revision
        return ChangePage(changes, self._until, more=bool(self._heap))

    def _sort_some(self) -> bool:
        """Move changes to the heap, and return whether none is left."""
        room = MAX_SORTED_PER_READ
        for name, records in self._unsorted.items():
            while records and room:
                id, record = records.popitem()
                self._queue((record.revision, name, id))
                room -= 1
            if records:
                return False
            records.clear()  # Only this frees the memory of a large dict.
        return True

    def _queue(self, entry: _Entry) -> None:
        if entry[0] > self._after:
            heapq.heappush(self._heap, entry)

    def _get(self, kind: AnyKind, id: Any) -> Versioned[Any] | None:
        record = self._mirror.get(kind, id)
        return record if record is not None and is_replicated(self._mirror.keys, kind, record) else None

    def _on_change(self, changes: Sequence[RecordChange]) -> None:
        mirror = self._mirror
        deletion = Versioned(None, mirror.revision)
        for change in changes:
            kind = self._kinds[change.kind]
            id = kind.id(change.name, change.key)
            self._unsorted[change.kind][id] = mirror.get(kind, id) or deletion
            self._unread_deletions += change.new is None
        if self._unread_deletions > MAX_UNREAD_DELETIONS or mirror.last_change - self._read_at > MAX_UNREAD_NS:
            self.close()
