"""Starts a run of a job for each file that appears in the trigger directory, as the scheduler dsari does."""

import asyncio
import errno
import logging
import os
import re
import stat
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple
from urllib.parse import quote, unquote

from dkronpy.core.model.runs.execution import Trigger
from dkronpy.core.model.trigger_requests import to_trigger
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.units import MILLISECOND, MINUTE, TimeNs
from dkronpy.features.dsari.kinds import FILE_MARKS
from dkronpy.features.dsari.model import FileMark
from dkronpy.features.dsari.trigger_parser import MAX_FILE_BYTES, parse_trigger_file
from dkronpy.storage.catalog.job_names import find_job
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writers.requests import LeaderRequestWriter
from dkronpy.storage.catalog.writing import JobError, JobNotFoundError
from dkronpy.storage.store.contract import Guard, Put, Store, StoreError
from dkronpy.util.periodic import aligned_delay
from dkronpy.util.tasks import wait_for_event
from dkronpy.util.threads import DaemonThreadPool

log = logging.getLogger(__name__)

# ---- File operations. Several servers can share the directory.
#
# Files are named `<directory>/<job>/trigger.json`, `.yaml` or `.yml`. A server claims one by renaming it, so only one
# server succeeds. The new name holds the server's name and a number. Calls may block. None follows symbolic links, as
# other users can create files there.

TRIGGER_FILE_NAMES: Final = ("trigger.json", "trigger.yaml", "trigger.yml")
INVALID_FILES_DIR: Final = "bad"
"""The subdirectory for invalid files, each with its error beside it."""
MAX_INVALID_FILES_PER_JOB: Final = 100
_OPEN_DIRECTORY_FLAGS: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC
_CLAIM_NAME_PATTERN: Final = re.compile(r"\.claim-([0-9]{20})-([A-Za-z0-9_.~%-]+)(\.json|\.yaml)", re.ASCII)


class UnclaimedFile(NamedTuple):
    job: str
    name: str
    written_at: TimeNs


class ClaimedFile(NamedTuple):
    """A file that a server has claimed. `number` grows with each of its claims."""

    job: str
    node: str
    number: int
    suffix: str
    since: TimeNs = 0
    """The time of the claim, by the clock of the file system."""

    @property
    def name(self) -> str:
        return f".claim-{self.number:020d}-{quote(self.node, safe='')}{self.suffix}"


class _NoJobDirectoryError(FileNotFoundError):
    """A job's trigger directory is gone, or is not a real directory."""


class TriggerDirectory:
    """A directory of trigger files. All methods can raise OSError."""

    def __init__(self, directory: Path, data_dir: Path | None = None) -> None:
        self._directory = directory
        self._is_in_data_dir = directory.parent == data_dir

    def is_known_missing(self) -> bool:
        """Return whether the data directory lacks this directory, as it does on most servers. The event loop may call
        this, because it doesn't touch the directory itself, which may be a network drive."""
        return self._is_in_data_dir and self._directory.name not in os.listdir(self._directory.parent)

    def scan(self) -> tuple[list[ClaimedFile], list[UnclaimedFile]]:
        """Return the claimed and the unclaimed files, oldest first."""
        files: list[ClaimedFile | UnclaimedFile | None] = []
        for job in self._list_jobs():
            try:
                with suppress(_NoJobDirectoryError), self._open_job_dir(job) as directory:
                    files += (self._classify(job, name, directory) for name in os.listdir(directory))
            except PermissionError as error:  # skip only this job
                log.debug("cannot read the trigger directory of %s: %s", ascii(job), error)
        claims = sorted((file for file in files if isinstance(file, ClaimedFile)), key=lambda claim: claim.number)
        unclaimed = (file for file in files if isinstance(file, UnclaimedFile))
        return claims, sorted(unclaimed, key=lambda file: (file.written_at, file.job, file.name))

    def _classify(self, job: str, name: str, directory: int) -> ClaimedFile | UnclaimedFile | None:
        match = _CLAIM_NAME_PATTERN.fullmatch(name)
        if match is None and name not in TRIGGER_FILE_NAMES:
            return None
        try:
            status = os.stat(name, dir_fd=directory, follow_symlinks=False)
        except FileNotFoundError:
            return None
        if match is None:
            return UnclaimedFile(job, name, status.st_mtime_ns)
        claim = ClaimedFile(job, unquote(match[2]), int(match[1]), match[3], status.st_ctime_ns)
        return claim if claim.name == name else None

    def claim(self, file: UnclaimedFile, node: str, number: int) -> ClaimedFile | None:
        """Claim a file. Returns None if another server was faster."""
        suffix = ".json" if file.name.endswith(".json") else ".yaml"
        claim = ClaimedFile(file.job, node, number, suffix)
        try:
            with self._open_job_dir(file.job) as directory:
                os.rename(file.name, claim.name, src_dir_fd=directory, dst_dir_fd=directory)
        except FileNotFoundError:
            return None
        return claim

    def read(self, claim: ClaimedFile) -> tuple[bytes, TimeNs] | None:
        """Return a claimed file's content and when it was written. Returns None if it is gone because another
        server has handled it. Raises ValueError if it can't be read or is not a regular file."""
        with suppress(FileNotFoundError), self._open_job_dir(claim.job) as directory:
            try:
                flags = os.O_RDONLY | os.O_NONBLOCK | os.O_NOFOLLOW | os.O_CLOEXEC
                descriptor = os.open(claim.name, flags, dir_fd=directory)
            except OSError as error:
                if error.errno not in (errno.ELOOP, errno.ENXIO, errno.EACCES, errno.EPERM):
                    raise
                raise ValueError(f"can't be read: {error.strerror}") from None
            status = os.fstat(descriptor)
            if not stat.S_ISREG(status.st_mode):
                os.close(descriptor)
                raise ValueError("is not a regular file")
            with open(descriptor, "rb") as file:
                return file.read(MAX_FILE_BYTES + 1), status.st_mtime_ns
        return None

    def remove(self, claim: ClaimedFile) -> None:
        # Another server may have deleted the file already.
        with suppress(FileNotFoundError), self._open_job_dir(claim.job) as directory:
            os.unlink(claim.name, dir_fd=directory)

    def set_aside(self, claim: ClaimedFile, error: str) -> str:
        """Move an invalid file to the subdirectory `bad`, with its error beside it. Returns its new path."""
        with suppress(_NoJobDirectoryError), self._open_job_dir(claim.job) as directory:
            with suppress(FileExistsError):
                os.mkdir(INVALID_FILES_DIR, 0o755, dir_fd=directory)
            bad = os.open(INVALID_FILES_DIR, _OPEN_DIRECTORY_FLAGS, dir_fd=directory)
            try:
                stem = f"{claim.number:020d}-{quote(claim.node, safe='')}"
                flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
                with open(os.open(f"{stem}.error", flags, 0o644, dir_fd=bad), "wb") as file:
                    file.write(f"{error}\n".encode("utf-8", "backslashreplace"))
                with suppress(FileNotFoundError):  # another server has done so
                    os.rename(claim.name, stem + claim.suffix, src_dir_fd=directory, dst_dir_fd=bad)
                for name in sorted(os.listdir(bad))[: -2 * MAX_INVALID_FILES_PER_JOB]:
                    if not stat.S_ISDIR(os.stat(name, dir_fd=bad, follow_symlinks=False).st_mode):
                        os.unlink(name, dir_fd=bad)
            finally:
                os.close(bad)
            return str(self._directory / claim.job / INVALID_FILES_DIR / (stem + claim.suffix))
        return ""

    def _list_jobs(self) -> list[str]:
        try:
            with os.scandir(self._directory) as entries:
                return sorted(entry.name for entry in entries if entry.is_dir(follow_symlinks=False))
        except FileNotFoundError:
            return []

    @contextmanager
    def _open_job_dir(self, job: str) -> Generator[int]:
        """Open a job's directory, and yield its file descriptor."""
        try:
            descriptor = os.open(self._directory / job, _OPEN_DIRECTORY_FLAGS)
        except OSError as error:
            if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.ELOOP):
                raise _NoJobDirectoryError from error
            raise
        try:
            yield descriptor
        finally:
            os.close(descriptor)


# ---- Turns the files into runs, each exactly once, even if servers share the directory and crash.
#
# A server handles its claims in order. The commit that triggers the run also stores the claim's number as the server's
# mark (`FileMark`), and fails if the mark has changed. The file is deleted afterwards. So if a claimed file is still
# there and its number is not above its server's mark, its run has already been triggered. Otherwise any server can
# handle the file, because only one can commit.

SCAN_INTERVAL_SECONDS: Final = 1.0
MIN_FILE_AGE_NS: Final = 500 * MILLISECOND
"""A file must be unchanged for this time, because its author may still be writing it."""
ORPHANED_CLAIM_AGE_NS: Final = MINUTE
"""After this time, a server assumes that the server which claimed a file has stopped, and handles the file itself."""
MAX_CLAIM_NUMBER: Final = 1 << 63
"""Claims from this number on are ignored. No server made them, because its numbers are timestamps."""


@dataclass(eq=False)
class TriggerWatcher:
    """Handles trigger files on the server `node`."""

    directory: TriggerDirectory
    node: str
    store: Store
    mirror: Mirror
    requests: LeaderRequestWriter
    now: Callable[[], TimeNs]

    def __post_init__(self) -> None:
        self._threads = DaemonThreadPool("the trigger directory")
        self._wake = asyncio.Event()
        self.fault = ""
        """Why the last scan failed; empty if it did not."""
        self._stuck: set[str] = set()

    def wake(self) -> None:
        """Scan the directory at once."""
        self._wake.set()

    async def run(self) -> None:
        """Scan the directory regularly, until cancelled."""
        await self.mirror.loaded.wait()
        while True:
            self._wake.clear()
            try:
                if self.mirror.healthy and not self.directory.is_known_missing():
                    await self.scan()
                self.fault = ""
            except (OSError, StoreError) as error:
                if str(error) not in ("", self.fault):
                    log.warning("cannot handle trigger files, retrying: %s", ascii(str(error)))
                self.fault = str(error)
            await wait_for_event(self._wake, aligned_delay(SCAN_INTERVAL_SECONDS))

    async def scan(self) -> None:
        """Handle all files. Raises OSError or StoreError; the next scan then continues."""
        claims, unclaimed = await self._threads.run(self.directory.scan)
        last = 0
        for claim in claims:
            if claim.number >= MAX_CLAIM_NUMBER:
                continue
            is_own = claim.node == self.node
            last = claim.number if is_own else last
            if is_own or not 0 <= self.now() - claim.since < ORPHANED_CLAIM_AGE_NS:
                await self._try_handle(claim)
        for file in unclaimed:
            if 0 <= self.now() - file.written_at < MIN_FILE_AGE_NS:
                continue
            # After a clock is set back, numbers must still be above the mark.
            number = max(self.now(), last + 1, 1 + (await self._read_mark(self.node))[0])
            claim = await self._threads.run(self.directory.claim, file, self.node, number)
            if claim is not None:
                await self._try_handle(claim)
                last = number

    async def _try_handle(self, claim: ClaimedFile) -> None:
        """Handle a claim, and only log it if its file can't be accessed. Once a later claim raises the server's mark,
        this claim counts as handled, too."""
        try:
            await self._handle(claim)
            self._stuck.discard(claim.name)
        except OSError as error:
            if claim.name not in self._stuck:
                log.warning("cannot access a trigger file, retrying: %a", str(error), extra={"job": ascii(claim.job)})
            self._stuck.add(claim.name)

    async def _handle(self, claim: ClaimedFile) -> None:
        while True:
            mark, revision = await self._read_mark(claim.node)
            if claim.number <= mark:
                break
            try:
                read = await self._threads.run(self.directory.read, claim)
                if read is None:
                    return  # another server has handled it
                run_id = await self._trigger(claim, revision, *read)
            except (SpecError, JobError, ValueError) as error:
                new_path = await self._threads.run(self.directory.set_aside, claim, str(error))
                extra = {"job": ascii(claim.job), "file": ascii(new_path)}
                log.warning("invalid trigger file moved aside: %s", ascii(str(error)), extra=extra)
                return
            if run_id is not None:
                log.info("run triggered by a file", extra={"job": claim.job, "group": run_id})
                break
        await self._threads.run(self.directory.remove, claim)

    async def _trigger(self, claim: ClaimedFile, revision: int, content: bytes, written_at: TimeNs) -> int | None:
        """Trigger the run if the server's mark still has this revision. Return the run's number, or None if something
        has changed in the meantime. Raises SpecError, JobError or ValueError for an invalid file."""
        target = find_job(self.mirror, claim.job)
        if target is None:
            raise JobNotFoundError(claim.job)
        now = self.now()
        timezone = target.value.timezone
        spec, data, warnings = await asyncio.to_thread(
            parse_trigger_file, content, claim.suffix, written_at=min(written_at, now), now=now, timezone=timezone
        )
        for warning in warnings:
            log.warning("trigger file: %s", ascii(warning), extra={"job": claim.job})
        build_trigger = partial(to_trigger, spec, by=claim.node, kind=Trigger.FILE, data=data, allow_past=True)
        key = self.mirror.keys.of(FILE_MARKS)(claim.node)
        return await self.requests.trigger(
            target.value.name,
            lambda job, now: build_trigger(job.parameters, now=now),
            guards=[Guard(key, revision)],
            extra_operations=[Put(key, encode(FileMark(claim.number)))],
        )

    async def _read_mark(self, node: str) -> tuple[int, int]:
        """Return a server's mark and its revision."""
        entry = await self.store.get(self.mirror.keys.of(FILE_MARKS)(node))
        return (0, 0) if entry is None else (FILE_MARKS.decode(entry.value).claim, entry.revision)
