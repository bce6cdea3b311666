"""The receipts of requests with an Idempotency-Key. `Writer` commits each one together with its request's effect."""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from collections.abc import Callable
from typing import Final

from dkronpy.core.model.records import Receipt
from dkronpy.core.values.units import SECOND
from dkronpy.storage.catalog.writing import Writer
from dkronpy.storage.store.contract import Delete, StoreError, batches

log = logging.getLogger(__name__)

KEPT: Final = 24 * 3600 * SECOND
"""For how long (ns) a receipt is kept."""
MOST_OF_CALLER: Final = 50_000
"""How many receipts a caller keeps, so that a flood of keys can't fill the store or displace those of others."""
SWEEPING: Final = 600.0
"""Seconds between two searches for old receipts."""


class Receipts(Writer):
    """Servers don't mirror receipts: there may be many, and few are ever read."""

    async def find(self, id: tuple[str, str]) -> Receipt | None:
        """Return a receipt once the mirror shows what its request has done. Raises StoreError."""
        entry = await self._store.get(self._keys.receipt(*id))
        if entry is None:
            return None
        await self._mirror.reached(entry.revision)
        return self._keys.receipt.decode(entry.value)

    async def run(self, leading: Callable[[], bool]) -> None:
        """Delete old receipts while this server leads, until cancelled."""
        while True:
            await asyncio.sleep(SWEEPING)
            try:
                if leading():
                    await self.sweep()
            except StoreError as error:
                log.warning("can't delete old idempotency keys yet: %s", error)

    async def sweep(self) -> None:
        """Delete the receipts that have expired, and the oldest of callers who have too many. Raises StoreError."""
        keys, after = self._keys, ""
        by_caller = defaultdict[str, list[tuple[int, str]]](list)
        while entries := (await self._store.list(f"{keys.root}{keys.receipt.name}/", after=after)).entries:
            after = entries[-1].key
            for entry in entries:
                by_caller[keys.split(entry.key)[1]].append((keys.receipt.decode(entry.value).at, entry.key))
            await asyncio.sleep(0)
        expired = self._now() - KEPT
        for receipts in by_caller.values():
            receipts.sort(reverse=True)
            old = (key for place, (at, key) in enumerate(receipts) if at < expired or place >= MOST_OF_CALLER)
            for batch in batches(map(Delete, old)):
                await self._store.commit([], batch)
