"""Keeps a server's history file up to date: from the replication log if possible, or else with a peer's copy.

Each server publishes its position in the log as a checkpoint, so that only applied entries are deleted."""

import asyncio
import logging
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from dkronpy.cluster.replication.history.blobs import BlobError
from dkronpy.cluster.replication.history.entries import ResolvedEntry
from dkronpy.cluster.replication.history.log import RETRY_DELAY_SECONDS, START_POSITION, HistoryLog, LogPosition
from dkronpy.cluster.replication.history.log_blobs import LogBlobs
from dkronpy.cluster.replication.history.replica_file import AppliedPart, ReplicaFile
from dkronpy.cluster.replication.history.resync import ReplicaResync
from dkronpy.cluster.replication.history.transfer import FetchFile
from dkronpy.storage.history.contract import HistoryDamagedError, HistoryError
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.backoff import Backoff
from dkronpy.util.logs import FirstFailureLogger
from dkronpy.util.periodic import run_periodically

log = logging.getLogger(__name__)

CHECKPOINT_INTERVAL_SECONDS = 1.0
IDLE_ROUNDS_PER_DAMAGE_CHECK = 5
"""A file to which nothing is written is checked less often, because each check needs another thread."""
MAX_LAG_SECONDS = 30.0
"""How long a file may stay behind its peers' files and still count as up to date."""
MAX_BLOB_WAIT_SECONDS = 30.0
"""An entry whose blob no server provides for this long counts as lost."""
FIRST_RETRY_SECONDS = 0.1
MAX_RETRY_SECONDS = 10.0
FIRST_REPAIR_RETRY_SECONDS = 5.0
"""A damaged file that still takes writes is repaired less eagerly: each attempt may copy a whole file in vain."""
MAX_REPAIR_RETRY_SECONDS = 600.0


@dataclass(eq=False, repr=False)
class LogFollower:
    """Applies the log to the file, and keeps the event `_up_to_date` set while the file is complete and current."""

    log: HistoryLog
    blobs: LogBlobs
    _file: ReplicaFile
    _name: str
    _peer_addresses: Callable[[], Mapping[str, str]]
    _up_to_date: asyncio.Event

    def __post_init__(self) -> None:
        self._position: LogPosition | None = None
        """The file's position in the log. It is None if unknown, or if the log does not continue from there."""
        self._behind_since: float | None = None
        self._lacks_blob_since: float | None = None
        self._copying = False
        self._backing_off = False
        self._follows = False
        self._resync = ReplicaResync(self.log, self._file, self._peer_addresses, self._report_progress)
        self._checked_position: LogPosition | None = None
        self._idle_rounds = 0
        self._next_repair = 0.0
        self._repair_backoff = Backoff(FIRST_REPAIR_RETRY_SECONDS, MAX_REPAIR_RETRY_SECONDS)
        self._repair_error = ""
        """Why the last attempt to replace a damaged file has failed."""
        self.error: HistoryError | None = None
        """Why the file does not follow the log at the moment."""
        self.last_own_part: AppliedPart | None = None
        """This server's newest entry in the file."""

    @property
    def is_state_known(self) -> bool:
        """Whether it is known yet if the file can follow the log."""
        return self._follows or self.error is not None

    @property
    def fault(self) -> str:
        """What is wrong with the file, or nothing."""
        return self._repair_error or str(self.error or self._file.damage)

    async def wait_for_entry(self, number: int) -> None:
        """Wait until the file has the entries up to this number. Raises HistoryError if it can't."""

        def reached() -> bool:
            return self._position is not None and self._position.number >= number

        await self.log.wait_until(lambda: reached() or self.error is not None)
        if not reached():
            self.raise_if_failing()

    def raise_if_failing(self) -> None:
        """Raise HistoryError if the file does not follow the log at the moment."""
        if self.error is not None:
            raise type(self.error)(*self.error.args)

    # ---- the file

    async def follow(self, fetch: FetchFile) -> None:
        """Keep the file up to date, until cancelled."""
        failures = FirstFailureLogger(log)
        backoff = Backoff(FIRST_RETRY_SECONDS, MAX_RETRY_SECONDS)
        await self.log.wait_until(lambda: self.log.is_loaded)
        while True:
            try:
                with self._file.recording_damage():
                    await self._advance(fetch)
            except StoreError as error:  # the mirror reports the store's faults
                log.debug("can't read the history's log, trying again: %s", error)
                await asyncio.sleep(RETRY_DELAY_SECONDS)
            except HistoryError as error:
                failures.failed("this server's history is not up to date, trying again: %s", error)
                self._set_error(error)
                self._backing_off = True
                await asyncio.sleep(backoff.next_delay())
                self._backing_off = False
            else:
                failures.succeeded()
                backoff.reset()
                await self.log.wait_until(lambda: self._position != self.log.head or self._is_repair_due)

    async def _advance(self, fetch: FetchFile) -> None:
        """Apply the next entries, or get another file."""
        if self._behind_since is None:
            self._behind_since = time.monotonic()
        if self._position is not None and self._is_repair_due:
            await self._repair(fetch)
        if self._position is None:
            self._position = await self._resync.find_position()
        if self._position is None:
            self._up_to_date.clear()
            await self._replace_file(fetch)
            return
        head = self.log.head
        if not self.log.may_contain(self._position):
            self._position = None
            return
        if self._position < head:
            if not (entries := await self._read_entries(self._position.number)):
                # The next entries are no longer in the log, so only a peer's file can fill the gap.
                await self.log.load()
                self._resync.missing_entry = self._position.number + 1
                self._position = None
                return
            self._position, applied = await self._file.apply(entries)
            own_parts = (entry for entry in reversed(applied) if entry.server == self._name)
            self.last_own_part = next(own_parts, self.last_own_part)
        if self._position >= head:
            self._behind_since = None
            self._up_to_date.set()
        self._follows = True
        self._set_error(None)

    async def _read_entries(self, after: int) -> list[ResolvedEntry]:
        """Return the entries that follow this number, or none if the next ones are lost."""
        entries = await self.log.read(after)
        since, self._lacks_blob_since = self._lacks_blob_since or time.monotonic(), None
        if not entries or entries[-1][0] != after + len(entries):
            return []
        try:
            return await self.blobs.resolve(entries)
        except BlobError as error:
            if time.monotonic() - since >= MAX_BLOB_WAIT_SECONDS:
                return []
            self._lacks_blob_since = since
            raise HistoryError(str(error)) from error

    @property
    def _is_repair_due(self) -> bool:
        stuck = isinstance(self.error, HistoryDamagedError)
        return bool(self._file.damage) and (stuck or time.monotonic() >= self._next_repair)

    async def _repair(self, fetch: FetchFile) -> None:
        """Replace a damaged file. Until that works, the server uses what is left of it: all servers may have the same
        damage, and jobs must go on."""
        self._next_repair = time.monotonic() + self._repair_backoff.next_delay()
        position = self._position
        try:
            await self._replace_file(fetch)
        except HistoryError as error:
            if self._file.damage:  # it is still the same file
                self._position = position
            if str(error) != self._repair_error:
                log.warning("%s", error)
            self._repair_error = str(error)

    async def _replace_file(self, fetch: FetchFile) -> None:
        """Download a peer's file. Meanwhile, a checkpoint at the log's start keeps the peers from trimming the log."""
        self._copying = True
        self._position = None
        try:
            await self.log.write_checkpoint(self._name, START_POSITION)
            await self._resync.replace_file(fetch)
            self._repair_error = ""
        finally:
            self._copying = False
            await self._file.discard_copy()

    def _report_progress(self, progress: str) -> None:
        self._repair_error = ""
        self._set_error(HistoryError(progress))

    def _set_error(self, error: HistoryError | None) -> None:
        self.error = error
        self.log.notify_waiters()

    # ---- the log

    async def run_maintenance(self) -> None:
        """Regularly write the checkpoint, trim the log, and check the file for lag and damage, until cancelled."""
        await self.log.wait_until(lambda: self.log.is_loaded)
        await run_periodically(self._maintain, CHECKPOINT_INTERVAL_SECONDS, wait_first=True)

    async def _maintain(self) -> None:
        late = self._behind_since is not None and time.monotonic() - self._behind_since > MAX_LAG_SECONDS
        position = self._position or START_POSITION
        if late and any(checkpoint > position for checkpoint in self.log.checkpoints.values()):
            self._up_to_date.clear()
        is_idle = self._position == self._checked_position and self.error is None and not self._file.damage
        self._checked_position = self._position
        self._idle_rounds = self._idle_rounds + 1 if is_idle else 0
        if self._idle_rounds % IDLE_ROUNDS_PER_DAMAGE_CHECK == 0:
            await self._look_for_damage()
        try:
            await self._update_checkpoint()
            await self.log.trim({self._name, *self._peer_addresses()})
            await self.blobs.trim()
        except StoreError as error:  # writers report a log that is too long
            log.debug("can't trim the history's log, trying again: %s", error)

    async def _update_checkpoint(self) -> None:
        """Tell the peers which entries this server needs. After a start or a copy, the old checkpoint stays until the
        file's position is known. Without it, the peers would delete the next entries and force another copy."""
        is_finding_position = self._position is None and not self._backing_off
        if self._copying:
            await self.log.write_checkpoint(self._name, START_POSITION)
        elif not is_finding_position and self._position != self.log.checkpoints.get(self._name):
            await self.log.write_checkpoint(self._name, self._position)

    async def _look_for_damage(self) -> None:
        try:
            await self._file.check_for_damage()
        except HistoryError as error:  # `follow` reports errors that persist
            log.debug("can't check the history's file: %s", error)
        if self._file.damage:
            if await self._file.is_chosen():
                self._next_repair = 0.0
            self.log.notify_waiters()
