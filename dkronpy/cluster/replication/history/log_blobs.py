"""Keeps the content of the log's large entries in blobs, for as long as these entries are in the log."""

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from dkronpy.cluster.replication.history.blobs import BlobError, Blobs
from dkronpy.cluster.replication.history.entries import ResolvedEntry, encode_reference, referenced_blob
from dkronpy.cluster.replication.history.log import START_POSITION, HistoryLog

APPENDED_WITHIN_SECONDS = 60.0
"""The entry of a blob is in the log after this time, or it never will be. Writers give up much earlier."""
_MAX_PAGE_BYTES: Final = 4_000_000


@dataclass(eq=False, repr=False)
class LogBlobs:
    """The blobs of one era's log."""

    _log: HistoryLog
    _blobs: Blobs
    _peer_addresses: Callable[[], Mapping[str, str]]

    def __post_init__(self) -> None:
        self._last_entries: dict[str, int] = {}
        """For a blob of this server, the number of the last entry that may refer to it, once that is known."""

    def _peers(self) -> dict[str, str]:
        """Return the peers' addresses, first those that are furthest in the log: they are likely to work."""
        checkpoints, addresses = self._log.checkpoints, self._peer_addresses()
        return dict(sorted(addresses.items(), key=lambda peer: checkpoints.get(peer[0], START_POSITION), reverse=True))

    async def put(self, content: bytes) -> bytes:
        """Replicate the content of an entry, and return the entry that stands for it. Raises BlobError."""
        return encode_reference(await self._blobs.put(content, self._peers()))

    async def resolve(self, entries: Sequence[tuple[int, bytes]]) -> list[ResolvedEntry]:
        """Return the first of these numbered entries with their contents, a few megabytes at most. Raises BlobError if
        the content of the very first is unavailable."""
        resolved: list[ResolvedEntry] = []
        size = 0
        for number, entry in entries:
            content = entry
            if name := referenced_blob(entry):
                if size > _MAX_PAGE_BYTES:
                    break
                try:
                    content = await self._blobs.get(name, self._peers())
                except BlobError:
                    if resolved:
                        break
                    raise
                if name in self._blobs.stored_at:
                    self._last_entries[name] = number
            resolved.append((number, entry, content))
            size += len(content)
        return resolved

    async def trim(self) -> None:
        """Delete the blobs to which no entry refers any more. Raises StoreError."""
        cutoff = time.monotonic() - APPENDED_WITHIN_SECONDS
        # These are from failed writes, from before a restart, or of entries that this server has not applied.
        if old := [
            name for name, at in self._blobs.stored_at.items() if at < cutoff and name not in self._last_entries
        ]:
            await self._log.load()
            self._last_entries = dict.fromkeys(old, self._log.head.number) | self._last_entries
        if unused := [name for name, number in self._last_entries.items() if number <= self._log.tail.number]:
            for name in unused:
                del self._last_entries[name]
            await self._blobs.delete(unused)
