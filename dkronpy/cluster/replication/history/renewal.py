"""Decides whether a server's file can follow the log, and gets the server another file if it can't."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from functools import partial

from dkronpy.cluster.replication.history.entries import digest
from dkronpy.cluster.replication.history.file import ReplicaFile, Standing
from dkronpy.cluster.replication.history.log import START, HistoryLog, LogPlace
from dkronpy.cluster.replication.history.transfer import Fetch, FileWanted, megabytes
from dkronpy.storage.history.contract import HistoryDamaged, HistoryError

log = logging.getLogger(__name__)


class FileRenewal:
    """`others` returns the other members' RPC addresses by name. `progress` is told how far a copy is. Methods raise
    HistoryError and StoreError."""

    def __init__(
        self,
        history_log: HistoryLog,
        file: ReplicaFile,
        others: Callable[[], Mapping[str, str]],
        progress: Callable[[str], None],
    ) -> None:
        self._log = history_log
        self._file = file
        self._others = others
        self._progress = progress
        self.gap = 0
        """The number of an entry that the log has lost. A file needs to have it already."""
        self._asked = False
        """Whether the last renewal has failed, and so has asked an operator to choose a file."""

    @property
    def _needed(self) -> int:
        """The number of the newest entry that the log can't give."""
        return max(self._log.tail.number, self.gap)

    async def place(self) -> LogPlace | None:
        """Return the file's place if the log continues from there."""
        file = self._file
        try:
            with file.noting_damage():
                standing = await file.standing()
        except HistoryDamaged:  # `renew` reports it
            return None
        if standing is None or standing.era != self._log.era:
            return None
        file.diverged = file.diverged or await self._has_diverged(standing)
        return None if file.diverged or standing.place.number < self._needed else standing.place

    async def _has_diverged(self, standing: Standing) -> bool:
        """Whether a file has entries that the log never had, or no longer has because disks have gone back in time."""
        place = standing.place
        await self._log.load()  # a file can be ahead of the watch
        if place.number < self._log.origin.number or not self._log.may_pass(place):
            return True
        entry = None if standing.last is None else await self._log.entry(place.number)
        return entry is not None and digest(entry) != standing.last

    async def renew(self, fetch: Fetch) -> None:
        """Replace the file by that of another server. If none gives one, an operator may choose this one.

        A choice only counts once this server has asked for it. An earlier one may be months old, and would replace the
        history of servers that merely don't answer yet."""
        file, reasons = self._file, list[str]()
        if not self._asked:
            await file.discard_choice()
        chosen = await file.is_chosen()  # so that every other server is asked after the choice
        addresses = self._others()
        for source in sorted(addresses, key=lambda name: self._log.marks.get(name, START), reverse=True):
            try:
                await self._fetch(fetch, source, addresses[source])
            except HistoryError as error:
                reasons.append(f"{source} ({error})")
                await file.discard_copy()
            else:
                await self.place()  # the log may have got a new origin meanwhile: then this file has to be kept
                await file.replace(self._log.era)
                log.info("copied the history from %s", source)
                break
        else:
            if not chosen:
                self._asked = True
                raise HistoryError(self._no_source(reasons))
            await self._make_origin()
        self._asked = False
        await file.discard_choice()

    async def _fetch(self, fetch: Fetch, source: str, address: str) -> None:
        if not address:
            raise HistoryError("its address is unknown")
        wanted = FileWanted(self._log.era, self._needed)
        await fetch(address, wanted, self._file.incoming, partial(self._arrived, source))
        standing = await self._file.standing_of_copy()
        if standing is None or await self._has_diverged(standing):
            raise HistoryError("its file does not fit the log")
        if standing.place.number < self._needed:
            raise HistoryError("the copy was out of date when it had arrived")

    def _arrived(self, source: str, arrived: int, size: int) -> None:
        self._progress(f"copies the history from {source} ({megabytes(arrived)} of {megabytes(size)} MB)")

    def _no_source(self, reasons: list[str]) -> str:
        """Return why this server needs a copy and gets none, and the fix."""
        file = self._file
        cause = file.damage or ("this server's history does not fit the store's log" if file.diverged else "")
        sources = " or ".join(reasons) or "another server: none is known"
        then = "an empty history" if file.damage else "this server's history"
        return (
            f"{cause}{'; ' if cause else ''}can't copy the history from {sources}: let a server that has it answer; if "
            f"all have lost it, create the file {file.choice_marker}, and the cluster continues with {then}"
        )

    async def _make_origin(self) -> None:
        """Make this file the cluster's history. The other servers then put theirs aside, and copy it."""
        file = self._file
        if file.damage:
            await file.start_empty(self._log.era)
        standing = await file.standing()
        await file.begin(self._log.era, await self._log.restart(0 if standing is None else standing.place.number))
        log.warning("the cluster continues with this server's history, because %s was created", file.choice_marker)
