"""Reads and prunes idempotency records, which show that a request with an Idempotency-Key header was carried out.
`Writer` commits each record together with its request's effect."""

import asyncio
from collections import defaultdict
from typing import Final

from dkronpy.core.model.records import IdempotencyRecord
from dkronpy.core.values.units import DAY, TimeNs
from dkronpy.storage.catalog.writing import Writer
from dkronpy.storage.store.contract import Delete, list_pages, split_into_commits

RETENTION_NS: Final = DAY
MAX_RECORDS_PER_CALLER: Final = 50_000
"""The limit is per caller, so that a flood of keys can neither fill the store nor displace other callers' records."""


class IdempotencyRecords(Writer):
    """Reads the records from the store. Servers don't keep them in memory, because few of them are ever read."""

    async def find(self, id: tuple[str, str]) -> IdempotencyRecord | None:
        """Return a record once this server's copy of the store shows the request's effect. Raises StoreError."""
        entry = await self._catch_up(self._keys.idempotency_record(*id))
        return None if entry is None else self._keys.idempotency_record.decode(entry.value)

    async def prune(self) -> None:
        """Delete expired records, and the oldest records of callers who have too many. Raises StoreError."""
        keys = self._keys
        by_caller = defaultdict[str, list[tuple[TimeNs, str]]](list)
        async for page in list_pages(self._store, f"{keys.root}{keys.idempotency_record.name}/"):
            for entry in page.entries:
                by_caller[keys.split(entry.key)[1]].append((keys.idempotency_record.decode(entry.value).at, entry.key))
            await asyncio.sleep(0)
        cutoff = self._now() - RETENTION_NS
        for records in by_caller.values():
            records.sort(reverse=True)
            old = (key for rank, (at, key) in enumerate(records) if at < cutoff or rank >= MAX_RECORDS_PER_CALLER)
            for batch in split_into_commits(map(Delete, old)):
                await self._store.commit([], batch)
