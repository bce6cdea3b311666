"""Keeps a server's file up to date: from the log if that reaches back far enough, or else from another server."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Mapping

from dkronpy.cluster.replication.history.file import AppliedPart, ReplicaFile
from dkronpy.cluster.replication.history.log import RETRY, START, HistoryLog, LogPlace
from dkronpy.cluster.replication.history.renewal import FileRenewal
from dkronpy.cluster.replication.history.transfer import Fetch
from dkronpy.storage.history.contract import HistoryDamaged, HistoryError
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.logs import FirstFailure

log = logging.getLogger(__name__)

MARKING = 1.0
"""Seconds between a server's marks, and between its attempts to trim the log."""
BEHIND = 30.0
"""Seconds for which a file may stay behind those of others and still count as whole."""
PAUSE_FIRST, PAUSE_MAX = 0.1, 10.0
"""Seconds between attempts while the file can't be written or copied."""
REPAIR_PAUSE_FIRST, REPAIR_PAUSE_MAX = 5.0, 600.0
"""Seconds between attempts to replace a damaged file that still takes writes. Each may copy a whole file in vain."""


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
        self._renewal = FileRenewal(history_log, file, others, self._progress)
        self._next_repair, self._repair_pause = 0.0, REPAIR_PAUSE_FIRST
        self._unrepaired = ""
        """Why the last attempt to replace a damaged file has failed."""
        self.trouble: HistoryError | None = None
        """Why the file does not follow the log at the moment."""
        self.own: AppliedPart | None = None
        """This server's newest entry in the file."""

    @property
    def settled(self) -> bool:
        """Whether it is known yet if the file can follow the log."""
        return self._follows or self.trouble is not None

    @property
    def fault(self) -> str:
        """What is wrong with the file, or nothing."""
        return self._unrepaired or str(self.trouble or self._file.damage)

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
                with self._file.noting_damage():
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
                await self.log.until(lambda: self._place != self.log.head or self._repair_due)

    async def _advance(self, fetch: Fetch) -> None:
        """Apply the next entries, or get another file."""
        if self._behind_since is None:
            self._behind_since = time.monotonic()
        if self._place is not None and self._repair_due:
            await self._repair(fetch)
        if self._place is None:
            self._place = await self._renewal.place()
        if self._place is None:
            self._whole.clear()
            await self._renew(fetch)
            return
        goal = self.log.head
        if not self.log.may_pass(self._place):
            self._place = None
            return
        if self._place < goal:
            entries = await self.log.read(self._place.number)
            if not entries or entries[-1][0] != self._place.number + len(entries):
                await self.log.load()
                self._renewal.gap, self._place = self._place.number + 1, None
                return
            self._place, applied = await self._file.apply(entries)
            self.own = next((one for one in reversed(applied) if one.part.server == self._name), self.own)
        if self._place >= goal:
            self._behind_since = None
            self._whole.set()
        self._follows = True
        self._report(None)

    @property
    def _repair_due(self) -> bool:
        stuck = isinstance(self.trouble, HistoryDamaged)
        return bool(self._file.damage) and (stuck or time.monotonic() >= self._next_repair)

    async def _repair(self, fetch: Fetch) -> None:
        """Replace a damaged file. Until that works, the server uses what is left of it: all servers may have the same
        damage, and jobs must go on."""
        self._next_repair = time.monotonic() + self._repair_pause
        self._repair_pause = min(self._repair_pause * 2, REPAIR_PAUSE_MAX)
        place = self._place
        try:
            await self._renew(fetch)
        except HistoryError as error:
            if self._file.damage:  # it is still the same file
                self._place = place
            if str(error) != self._unrepaired:
                log.warning("%s", error)
            self._unrepaired = str(error)

    async def _renew(self, fetch: Fetch) -> None:
        """Get another file. Meanwhile, this server's mark at the log's start keeps the others from trimming."""
        self._copying, self._place = True, None
        try:
            await self.log.mark(self._name, START)
            await self._renewal.renew(fetch)
            self._unrepaired = ""
        finally:
            self._copying = False
            await self._file.discard_copy()

    def _progress(self, progress: str) -> None:
        self._unrepaired = ""
        self._report(HistoryError(progress))

    def _report(self, trouble: HistoryError | None) -> None:
        self.trouble = trouble
        self.log.announce()

    # ---- the log

    async def tend(self) -> None:
        """Mark how far the file is, trim the log, and notice when the file stays behind or is damaged, until
        cancelled."""
        await self.log.until(lambda: self.log.loaded)
        while True:
            await asyncio.sleep(MARKING)
            late = self._behind_since is not None and time.monotonic() - self._behind_since > BEHIND
            if late and any(mark > (self._place or START) for mark in self.log.marks.values()):
                self._whole.clear()
            await self._look_for_damage()
            try:
                if self._copying:
                    await self.log.mark(self._name, START)
                elif self._place != self.log.marks.get(self._name):
                    await self.log.mark(self._name, self._place)
                await self.log.trim({self._name, *self._others()})
            except StoreError as error:  # writers report a log that is too long
                log.debug("can't trim the history's log, trying again: %s", error)

    async def _look_for_damage(self) -> None:
        try:
            await self._file.check()
        except HistoryError as error:  # `follow` reports what lasts
            log.debug("can't check the history's file: %s", error)
        if self._file.damage:
            if await self._file.is_chosen():
                self._next_repair = 0.0
            self.log.announce()
