"""Keeps the output of all jobs within a total limit, and keeps a history in a file from filling its disk.

A server limits its own file, without the store and without a leader, because a full disk stops both."""

import asyncio
import logging
import time
from collections import Counter
from collections.abc import Callable, Collection
from itertools import product
from typing import Final

from dkronpy.core.model.runs.execution import OutputChunk
from dkronpy.core.values.units import format_size
from dkronpy.storage.history.contract import History, HistoryError, HistoryFullError, HistorySpace
from dkronpy.util.backoff import Backoff
from dkronpy.util.disk_space import reserved_bytes
from dkronpy.util.logs import FirstFailureLogger
from dkronpy.util.periodic import aligned_delay
from dkronpy.util.tasks import start_critical_task

log = logging.getLogger(__name__)

DEFAULT_TOTAL_BYTES: Final = 10 << 30
FAULT_SECONDS: Final = 86_400.0
"""How long dropped output is reported."""
_MARGIN_DIVISOR: Final = 10
"""A history that has reached a limit is cut to a tenth below it, because finding the largest jobs reads all output."""
_MAX_GROWTH_BYTES_PER_SECOND: Final = 50_000_000
"""The next check comes before output at this rate could reach a limit."""
_MIN_INTERVAL_SECONDS: Final = 0.5
_USUAL_INTERVAL_SECONDS: Final = 10.0
_PAUSE_PER_SCAN_SECOND: Final = 20
_FIRST_REBUILD_SECONDS: Final = 5.0
_MAX_REBUILD_SECONDS: Final = 3600.0


class TotalLimit:
    """Drops the oldest output of the largest jobs. `setting` is `retention-total`, or None for the default."""

    def __init__(self, history: History, setting: int | None) -> None:
        self._history = history
        self._limit = setting or DEFAULT_TOTAL_BYTES
        self._is_default = setting is None
        self._is_exempt = self._is_default
        """Whether the history has not grown into the default limit, but came with more, as after an upgrade."""
        self._copies_at_scan = history.copies
        self._max_used: int | None = None
        """The file's size when its disk ran low. Another program that fills the disk must not wipe the history."""
        self._used_at_scan = 0
        self._room = self._limit
        """How much output could be added at the last scan."""
        self._lock = asyncio.Lock()
        self._is_full = False
        """Whether the last scan couldn't drop enough."""
        self._fault = ""
        self._fault_ends_at = 0.0

    def faults(self) -> list[str]:
        if time.monotonic() < self._fault_ends_at:
            return [self._fault]
        if self._is_exempt and self._used_at_scan:
            default = format_size(self._limit)
            return [f"the history has more output than the default limit of {default}, which is not applied to it"]
        return []

    async def run(self, is_leader: Callable[[], bool]) -> None:
        """Work until cancelled. Only the leader limits a shared database."""
        failures = FirstFailureLogger(log)
        async with asyncio.TaskGroup() as group:
            start_critical_task(group, self._rebuild(), "rebuilding the history")
            while True:
                pause = _USUAL_INTERVAL_SECONDS
                try:
                    if is_leader() or await self._history.measure_space():
                        pause = await self.check()
                    failures.succeeded()
                except HistoryError as error:
                    failures.failed("can't limit the size of the history, trying again: %s", error)
                await asyncio.sleep(aligned_delay(pause) if pause == _USUAL_INTERVAL_SECONDS else pause)

    async def _rebuild(self) -> None:
        """It is tried again and again, because a server may copy the file of a peer that has not converted it."""
        failures = FirstFailureLogger(log)
        backoff = Backoff(_FIRST_REBUILD_SECONDS, _MAX_REBUILD_SECONDS)
        while True:
            await asyncio.sleep(backoff.next_delay())
            try:
                await self._history.rebuild_if_old()
            except HistoryError as error:
                failures.failed("can't convert the history to its smaller layout, trying again later: %s", error)

    async def store_files(self, part: OutputChunk, size: int) -> None:
        """Write a part of an archive of `size` bytes, and drop older output if it needs the room. Raises
        HistoryFullError if the archive would itself be dropped for lack of room, and HistoryError."""
        if size > self._limit and not self._is_exempt:
            raise HistoryFullError(f"its files exceed the history's retention-total of {format_size(self._limit)}")
        space = await self._history.measure_space()
        if space is not None and size > space.used + max(space.disk_free - reserved_bytes(space.disk_size), 0):
            raise HistoryFullError("the history's disk is nearly full: free some space on it")
        await self._history.write_output(part)
        if (space := await self._history.measure_space()) is None:
            self._room -= len(part.data)
        if self._room <= 0 or (space is not None and self._is_scan_due(space)):
            await self.check()
            if self._is_full:
                raise HistoryFullError("the history has no room for them: free its disk, or raise retention-total")

    async def check(self) -> float:
        """Drop what exceeds a limit, and return the seconds until the next check. Raises HistoryError."""
        async with self._lock:
            return await self._check()

    async def _check(self) -> float:
        self._is_full = False
        await self._history.give_space_back()
        space = await self._history.measure_space()
        if space is None:
            pause = await self._scan(0)
            return max(pause, self._room / _MAX_GROWTH_BYTES_PER_SECOND, _USUAL_INTERVAL_SECONDS)
        pause = _MIN_INTERVAL_SECONDS
        if self._is_scan_due(space):
            pause = max(await self._scan(self._find_excess_on_disk(space)), pause)
        elif not self._used_at_scan:
            self._is_exempt = False
        room = min(self._room - (space.used - self._used_at_scan), space.disk_free - reserved_bytes(space.disk_size))
        return max(pause, min(room / _MAX_GROWTH_BYTES_PER_SECOND, _USUAL_INTERVAL_SECONDS))

    def _is_scan_due(self, space: HistorySpace) -> bool:
        return self._find_excess_on_disk(space) > 0 or abs(space.used - self._used_at_scan) >= self._room

    def _find_excess_on_disk(self, space: HistorySpace) -> int:
        reserve = reserved_bytes(space.disk_size)
        if space.disk_free < reserve:
            self._max_used = self._max_used or space.used
        elif space.disk_free > 2 * reserve:
            self._max_used = None
        missing = space.spare - space.writable if space.writable < space.spare // 2 else 0
        if self._max_used is None or space.used < self._max_used:
            return missing
        return max(space.used - self._max_used + min(self._max_used // _MARGIN_DIVISOR, reserve // 2), missing)

    async def _scan(self, excess_on_disk: int) -> float:
        """Measure the output, and drop what is too much. Return the pause that keeps scans from loading the history."""
        started = time.monotonic()
        sizes = await self._history.measure_outputs()
        pause = (time.monotonic() - started) * _PAUSE_PER_SCAN_SECOND
        total = sum(sizes.values())
        margin = self._limit // _MARGIN_DIVISOR
        is_copy = self._history.copies != self._copies_at_scan and total > self._limit + margin
        self._copies_at_scan = self._history.copies
        self._is_exempt = self._is_default and total > self._limit and (self._is_exempt or is_copy)
        excess = total - self._limit + margin if total > self._limit and not self._is_exempt else 0
        if (wanted := max(excess, excess_on_disk)) and sizes:
            cause = "its disk is nearly full" if excess_on_disk else f"all output exceeded {format_size(self._limit)}"
            if dropped := await self._drop(sizes, wanted):
                self._report(cause, next(iter(dropped)))
            total -= dropped.total()
            await self._history.give_space_back()
        space = await self._history.measure_space()
        is_over_limit = total > self._limit and not self._is_exempt
        self._is_full = is_over_limit or (space is not None and self._find_excess_on_disk(space) > 0)
        self._used_at_scan = total if space is None else space.used
        self._room = margin if self._is_exempt else max(self._limit - total, margin // _MARGIN_DIVISOR)
        return pause

    async def _drop(self, sizes: dict[str, int], wanted: int) -> Counter[str]:
        """Drop this many bytes from the jobs with these `sizes`, and return how many each has lost. Only whole outputs
        are dropped, so a few jobs may be enough. Unfinished runs go last, because they then lose their later output."""
        dropped = Counter[str]()
        while sizes and wanted > 0:
            level = find_level(sizes.values(), wanted)
            largest = sorted((job for job in sizes if sizes[job] > level), key=sizes.__getitem__, reverse=True)
            for is_sparing, job in product((True, False), largest):
                if (size := min(sizes[job] - level, wanted)) > 0 and (
                    gone := await self._history.drop_oldest_output(job, size, finished_only=is_sparing)
                ):
                    sizes[job] -= gone
                    dropped[job] += gone
                    wanted -= gone
            # What is still above the level is pinned, so smaller jobs have to make up for it.
            sizes = {job: size for job, size in sizes.items() if 0 < size <= level}
        return dropped

    def _report(self, cause: str, largest: str) -> None:
        fault = f"the history has dropped the oldest output of the largest jobs, first of {largest}, because {cause}"
        if time.monotonic() >= self._fault_ends_at:
            log.warning("%s", fault)
        self._fault = fault
        self._fault_ends_at = time.monotonic() + FAULT_SECONDS


def find_level(sizes: Collection[int], excess: int) -> int:
    """Return the size to which the largest of `sizes` have to be cut, so that their sum shrinks by `excess`."""
    remaining = max(sum(sizes) - excess, 0)
    for number, size in enumerate(sorted(sizes)):
        if size > (level := remaining // (len(sizes) - number)):
            return level
        remaining -= size
    return max(sizes)
