"""Reads the output of ended executions from the run history, for their reports."""

import asyncio
import logging
from collections import OrderedDict
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Final

from dkronpy.core.model.runs.execution import Execution, ExecutionKey
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.history.contract import History, HistoryError, StoredOutput
from dkronpy.util.tasks import wait_for_event

log = logging.getLogger(__name__)

REPORTED_OUTPUT_BYTES: Final = 256_000
"""A report contains this much of the end of the output, as in Dkron."""
SHORT_OUTPUT_BYTES: Final = 4096
"""An output up to this size stays in memory while its report waits. A longer one is read when it is sent."""
OUTPUT_WAIT_SECONDS: Final = 60.0
"""Seconds to wait for more of an output that its node is still sending."""
SWEEP_INTERVAL_SECONDS: Final = 5.0
HISTORY_RETRY_SECONDS: Final = 1.0
MAX_OUTPUTS_PER_READ: Final = 500
MAX_BYTES_PER_READ: Final = 4_000_000
"""Some histories load a whole output to return its end."""


@dataclass(eq=False, repr=False, slots=True)
class ReportedOutput:
    """The output of one execution."""

    execution: Execution
    _history: History
    cached: bytes | None = None
    """The whole output, if it is short."""
    is_replaced: bool = False
    """Whether an earlier leader has already run the processors, and replaced the output with their note."""

    async def read(self) -> StoredOutput:
        """Return the end of the output. Wait until the history can be read."""
        if self.cached is not None:
            return StoredOutput(0, self.cached, len(self.cached))
        size = REPORTED_OUTPUT_BYTES
        while True:
            try:
                return await self._history.read_output(*self.execution.key, offset=-size, limit=size)
            except HistoryError:
                await asyncio.sleep(HISTORY_RETRY_SECONDS)


@dataclass(eq=False, slots=True)
class _AwaitedOutput:
    execution: Execution
    on_ready: Callable[[ReportedOutput], None]
    deadline: float


class OutputWaiter:
    """Waits until the history has an execution's whole output, or until no more of it arrives: the node may be gone.
    There is no time limit while `is_delayed` says that a node's output is waiting for the history.

    Outputs are checked in batches, because thousands of separate tasks and reads would stall the leader."""

    def __init__(self, history: History, feed: OutputFeed, is_delayed: Callable[[str], bool]) -> None:
        self._history = history
        self._feed = feed
        self._is_delayed = is_delayed
        self._clock = asyncio.get_running_loop().time
        self._awaited: dict[ExecutionKey, list[_AwaitedOutput]] = {}
        """An execution has several entries if its result has changed."""
        self._to_check = OrderedDict[ExecutionKey, None]()
        self._wake = asyncio.Event()

    def add(self, execution: Execution, on_ready: Callable[[ReportedOutput], None]) -> None:
        self._awaited.setdefault(execution.key, []).append(_AwaitedOutput(execution, on_ready, 0))
        self._restart_wait(execution.key)

    def _restart_wait(self, key: ExecutionKey) -> None:
        for awaited in self._awaited.get(key, ()):
            awaited.deadline = self._clock() + OUTPUT_WAIT_SECONDS
            self._to_check[key] = None
            self._wake.set()

    async def run(self) -> None:
        """Check the outputs that are added, until cancelled."""
        next_sweep = 0.0
        with self._feed.follow_all(self._restart_wait):
            while True:
                if self._clock() >= next_sweep:
                    self._sweep_deadlines()
                    next_sweep = self._clock() + SWEEP_INTERVAL_SECONDS
                if self._to_check:
                    await self._check_batch()
                else:
                    self._wake.clear()
                    await wait_for_event(self._wake, SWEEP_INTERVAL_SECONDS if self._awaited else None)

    def _sweep_deadlines(self) -> None:
        """Extend the deadlines of delayed outputs, and queue overdue outputs for their last check."""
        now = self._clock()
        is_delayed = cache(self._is_delayed)
        for key, entries in self._awaited.items():
            for awaited in entries:
                if is_delayed(awaited.execution.node):
                    awaited.deadline = now + OUTPUT_WAIT_SECONDS
                elif awaited.deadline <= now:
                    self._to_check[key] = None

    def _take_batch(self) -> list[ExecutionKey]:
        keys: list[ExecutionKey] = []
        size = 0
        while self._to_check and len(keys) < MAX_OUTPUTS_PER_READ and size < MAX_BYTES_PER_READ:
            key, _ = self._to_check.popitem(last=False)
            keys.append(key)
            size += self._awaited[key][-1].execution.output_size
        return keys

    async def _check_batch(self) -> None:
        keys = self._take_batch()
        try:
            tails = await self._history.read_tails(keys, tail=SHORT_OUTPUT_BYTES)
        except Exception as error:  # noqa: BLE001 -- the separate reads retry or log the failure
            log.debug("can't read a batch of outputs for reports: %s", error)
            await self._check_separately(keys)
            await asyncio.sleep(HISTORY_RETRY_SECONDS)
            return
        for key in keys:
            self._release_if_ready(key, tails[key])

    async def _check_separately(self, keys: Sequence[ExecutionKey]) -> None:
        """Read each output by itself, so that an unreadable one can't block the others."""
        for key in keys:
            try:
                tail = await self._history.read_output(*key, offset=-SHORT_OUTPUT_BYTES, limit=SHORT_OUTPUT_BYTES)
            except HistoryError:
                self._restart_wait(key)
                continue
            except Exception:  # the leader must go on
                log.exception("a report failed", extra={"job": key.job})
                tail = None
            self._release_if_ready(key, tail)

    def _release_if_ready(self, key: ExecutionKey, tail: StoredOutput | None) -> None:
        """`tail` is the end of the stored output, or None if it will never be readable."""
        if key in self._to_check:  # The output has changed during the read.
            return
        for awaited in self._awaited.pop(key):
            size = awaited.execution.output_size
            if tail is not None and tail.size >= size:
                cached = tail.data if len(tail.data) == tail.size else None
                is_replaced = tail.start >= size > 0
                awaited.on_ready(ReportedOutput(awaited.execution, self._history, cached, is_replaced))
            elif tail is None or awaited.deadline <= self._clock():
                awaited.on_ready(ReportedOutput(awaited.execution, self._history))
            else:
                self._awaited.setdefault(key, []).append(awaited)
