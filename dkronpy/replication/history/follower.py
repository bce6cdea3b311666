"""Keeps a server's file up to date: from the log if that reaches back far enough, or else from another server."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Mapping
from functools import partial

from dkronpy.history.contract import HistoryError
from dkronpy.logs import FirstFailure
from dkronpy.replication.history.file import AppliedPart, ReplicaFile
from dkronpy.replication.history.log import RETRY, START, HistoryLog, LogPlace
from dkronpy.replication.history.transfer import Fetch, FileWanted, megabytes
from dkronpy.store.contract import StoreError

log = logging.getLogger(__name__)

MARKING = 1.0
"""Seconds between a server's marks, and between its attempts to trim the log."""
BEHIND = 30.0
"""Seconds for which a file may stay behind those of others and still count as whole."""
PAUSE_FIRST, PAUSE_MAX = 0.1, 10.0
"""Seconds between attempts while the file can't be written or copied."""


class LogFollower:
    """Sets and clears `whole`. `others` returns the other members' RPC addresses by name."""

    def __init__(
        self,
        history_log: HistoryLog,
        file: ReplicaFile,
        name: str,
        others: Callable[[], Mapping[str, str]],
        whole: asyncio.Event,
    ) -> None:
        self.log = history_log
        self._file = file
        self._name = name
        self._others = others
        self._whole = whole
        self._place: LogPlace | None = None
        """How far the file is; None if that is unknown, or if the log does not continue from there."""
        self._behind_since: float | None = None
        self._copying = False
        self._follows = False
        self.trouble: HistoryError | None = None
        """Why the file does not follow the log at the moment."""
        self.own: AppliedPart | None = None
        """This server's newest entry in the file."""

    @property
    def settled(self) -> bool:
        """Whether it is known yet if the file can follow the log."""
        return self._follows or self.trouble is not None

    async def reach(self, number: int) -> None:
        """Wait until the file has the entries up to this number. Raises HistoryError if it can't."""

        def reached() -> bool:
            return self._place is not None and self._place.number >= number

        await self.log.until(lambda: reached() or self.trouble is not None)
        if not reached():
            self.check()

    def check(self) -> None:
        """Raise HistoryError if the file does not follow the log at the moment."""
        if self.trouble is not None:
            raise type(self.trouble)(*self.trouble.args)

    # ---- the file

    async def follow(self, fetch: Fetch) -> None:
        """Keep the file up to date, until cancelled."""
        failures, pause = FirstFailure(log), PAUSE_FIRST
        await self.log.until(lambda: self.log.loaded)
        while True:
            try:
                await self._advance(fetch)
            except StoreError as error:  # the mirror reports the store's faults
                log.debug("can't read the history's log, trying again: %s", error)
                await asyncio.sleep(RETRY)
            except HistoryError as error:
                failures.failed("this server's history is not up to date, trying again: %s", error)
                self._report(error)
                await asyncio.sleep(pause)
                pause = min(pause * 2, PAUSE_MAX)
            else:
                failures.succeeded()
                pause = PAUSE_FIRST
                await self.log.until(lambda: self._place != self.log.head)

    async def _advance(self, fetch: Fetch) -> None:
        """Apply the next entries, or copy the file."""
        if self._behind_since is None:
            self._behind_since = time.monotonic()
        if self._place is None:
            self._place = await self._place_in_log() or await self._copy(fetch)
        goal = self.log.head
        if self._place > goal:  # a copy can be ahead of the watch
            await self.log.load()
            if self._place > self.log.head:
                raise HistoryError("the store has lost entries of the history's log: run `dkron cluster recover`")
        elif self._place < goal:
            entries = await self.log.read(self._place.number)
            if not entries or entries[-1][0] != self._place.number + len(entries):
                await self._confirm_gap(self._place)
                return
            self._place, applied = await self._file.apply(entries)
            self.own = next((one for one in reversed(applied) if one.part.server == self._name), self.own)
        if self._place >= goal:
            self._behind_since = None
            self._whole.set()
        self._follows = True
        self._report(None)

    async def _place_in_log(self) -> LogPlace | None:
        """Return the file's place if the log continues from there."""
        standing = await self._file.standing()
        if standing is None or standing.era != self.log.era or standing.place.number < self.log.tail.number:
            return None
        return standing.place

    async def _confirm_gap(self, place: LogPlace) -> None:
        """Forget the file's place, because the entries after it have been trimmed."""
        await self.log.load()
        if place.number >= self.log.tail.number:
            raise HistoryError("somebody has deleted entries of the history's log: run `dkron cluster recover`")
        self._place = None

    async def _copy(self, fetch: Fetch) -> LogPlace:
        """Replace the file by that of another server, and return its place. Meanwhile, this server's mark at the log's
        start keeps the others from trimming."""
        self._whole.clear()
        self._copying = True
        try:
            await self.log.mark(self._name, START)
            source = await self._fetch_any(fetch)
            await self._file.replace(self.log.era)
            place = await self._place_in_log()
        finally:
            self._copying = False
            await self._file.discard_copy()
        if place is None:
            raise HistoryError(f"the copy of the history from {source} was out of date when it had arrived")
        log.info("copied the history from %s", source)
        return place

    async def _fetch_any(self, fetch: Fetch) -> str:
        """Fetch the file of the first server that gives it, and return its name. Those that are furthest come first."""
        addresses, reasons = self._others(), list[str]()
        for source in sorted(addresses, key=lambda name: self.log.marks.get(name, START), reverse=True):
            if not addresses[source]:
                reasons.append(f"{source} (its address is unknown)")
                continue
            wanted = FileWanted(self.log.era, self.log.tail.number)
            try:
                await fetch(addresses[source], wanted, self._file.incoming, partial(self._progress, source))
            except HistoryError as error:
                reasons.append(f"{source} ({error})")
                await self._file.discard_copy()
            else:
                return source
        raise HistoryError(f"can't copy the history from {' or '.join(reasons) or 'another server: none is known'}")

    def _progress(self, source: str, arrived: int, size: int) -> None:
        self._report(HistoryError(f"copies the history from {source} ({megabytes(arrived)} of {megabytes(size)} MB)"))

    def _report(self, trouble: HistoryError | None) -> None:
        self.trouble = trouble
        self.log.announce()

    # ---- the log

    async def tend(self) -> None:
        """Mark how far the file is, trim the log, and notice when the file stays behind, until cancelled."""
        await self.log.until(lambda: self.log.loaded)
        while True:
            await asyncio.sleep(MARKING)
            late = self._behind_since is not None and time.monotonic() - self._behind_since > BEHIND
            if late and any(mark > (self._place or START) for mark in self.log.marks.values()):
                self._whole.clear()
            try:
                if self._copying:
                    await self.log.mark(self._name, START)
                elif self._place != self.log.marks.get(self._name):
                    await self.log.mark(self._name, self._place)
                await self.log.trim({self._name, *self._others()})
            except StoreError as error:  # writers report a log that is too long
                log.debug("can't trim the history's log, trying again: %s", error)
