"""Reads the output of ended executions from the run history, for their reports."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from dkronpy.core.model.runs.execution import Execution
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.history.contract import History, HistoryError, StoredOutput

log = logging.getLogger(__name__)

REPORTED_OUTPUT_BYTES: Final = 256_000
"""A report contains this much of the end of the output, as in Dkron."""
SHORT_OUTPUT_BYTES: Final = 4096
"""An output up to this size stays in memory while its report waits. A longer one is read when it is sent."""
OUTPUT_WAIT_SECONDS: Final = 60.0
"""Seconds to wait for more of an output that its node is still sending."""
HISTORY_RETRY_SECONDS: Final = 1.0


@dataclass(eq=False, repr=False, slots=True)
class ReportedOutput:
    """The output of one execution. Its methods wait until the history can be read."""

    execution: Execution
    _history: History
    cached: bytes | None = None
    """The whole output, if it is short."""

    async def wait_until_complete(self, feed: OutputFeed) -> None:
        """Wait until the history has the whole output, or until no more of it arrives: the node may be gone."""
        if self.cached is not None or not self.execution.output_size:
            return
        with suppress(TimeoutError), feed.follow(self.execution.key) as grown:
            while self.execution.output_size > (await self._read_history(1)).size:
                async with asyncio.timeout(OUTPUT_WAIT_SECONDS):
                    await grown.wait()
                grown.clear()

    async def is_replaced(self) -> bool:
        """Return whether an earlier leader has already run the processors, and replaced the output with their note."""
        return self.cached is None and (await self._read_history(1)).start >= self.execution.output_size > 0

    async def read(self) -> StoredOutput:
        """Return the end of the output."""
        if self.cached is not None:
            return StoredOutput(0, self.cached, len(self.cached))
        return await self._read_history(REPORTED_OUTPUT_BYTES)

    async def _read_history(self, size: int) -> StoredOutput:
        while True:
            try:
                return await self._history.read_output(*self.execution.key, offset=-size, limit=size)
            except HistoryError:
                await asyncio.sleep(HISTORY_RETRY_SECONDS)


async def cache_short_outputs(history: History, outputs: Sequence[ReportedOutput]) -> None:
    """Read the short outputs with one query, because separate reads would cost more than their runs."""
    short = {one.execution.key: one for one in outputs if one.execution.output_size <= SHORT_OUTPUT_BYTES}
    try:
        tails = await history.read_tails(short, tail=SHORT_OUTPUT_BYTES)
    except Exception as error:  # noqa: BLE001 -- each report repeats the read, and then retries it or logs the failure
        log.debug("can't read the outputs for reports in advance: %s", error)
        return
    for key, tail in tails.items():
        if tail.start == 0 and tail.size >= short[key].execution.output_size:
            short[key].cached = tail.data
