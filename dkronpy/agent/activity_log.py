"""Archives each audit entry of this server: appends it to a file, or sends it to syslog."""

from __future__ import annotations

import asyncio
import errno
import json
import logging
import os
import socket
from collections import deque
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import msgspec

from dkronpy.api.jobs.activity import act_shape
from dkronpy.cluster.config.values import SYSLOG
from dkronpy.core.model.auth.activity import AuditEntry
from dkronpy.core.values.units import SECOND
from dkronpy.features.reports.processors.syslog import connected, local_header, send
from dkronpy.runner.spool import replace_file
from dkronpy.util.logs import FirstFailure
from dkronpy.util.threads import Threads

log = logging.getLogger(__name__)

KEPT: Final = 100_000
"""How many entries wait in memory while they can't be written."""
AGAIN: Final = 1.0
"""Seconds until a failed write is repeated."""
LOOK_EVERY: Final = 10.0
"""Seconds between two looks at a file for which there are no entries."""
UNWRITTEN: Final = "unwritten-acts.json"
"""The file in the data directory that keeps the waiting entries while the server is stopped."""
PATIENCE: Final = 10.0
"""Seconds that a syslog daemon has to take the entries, and until a file that hangs is a fault."""
_AT_END: Final = 3.0
"""Seconds that a stopping server has for the entries that are left."""
_AT_ONCE: Final = 500
_NOTICE, _WARNING = 10 << 3 | 5, 10 << 3 | 4
"""The facility authpriv, for entries that were allowed and for refusals."""

_TAG: Final = "dkron"

_Waiting = tuple[str, AuditEntry]


class ActivityLog:
    """`target` is the path of a file, `syslog` for the daemon of this machine, or udp:// or tcp://HOST:PORT."""

    def __init__(self, target: str, node: str, data_dir: Path) -> None:
        self._target = target
        self._node = node
        self._waiting = deque[_Waiting]()
        self._unwritten = data_dir / UNWRITTEN
        self._lost = 0
        self._ending = False
        self._writer = Threads(f"the activity log {target}")
        self._news = asyncio.Event()
        self.fault: str | None = None
        """Why entries can't be written now."""

    @property
    def _is_file(self) -> bool:
        return self._target != SYSLOG and "://" not in self._target

    def add(self, id: str, entry: AuditEntry) -> None:
        """Write an entry soon."""
        if len(self._waiting) >= KEPT:
            self._waiting.popleft()
            self._lost += 1
        self._waiting.append((id, entry))
        self._news.set()

    async def run(self) -> None:
        """Write entries until cancelled, and then those that are left. If that fails, the next start gets them."""
        self._resume()
        writing = asyncio.create_task(self._keep_writing())
        try:
            await asyncio.shield(writing)  # nobody could tell whether a cancelled write has happened
        finally:
            self._ending = True
            self._news.set()
            await asyncio.wait([writing], timeout=_AT_END)
            writing.cancel()
            self._put_aside()

    async def _keep_writing(self) -> None:
        failures, last = FirstFailure(log), False
        while not last:
            last = self._ending
            self._news.clear()
            try:
                await self._write()
            except OSError as error:
                self._blame(error.strerror)
                failures.failed("%s; they wait until that works again", self.fault)
                await asyncio.sleep(0 if self._ending else AGAIN)
                continue
            self.fault = None
            failures.succeeded()
            with suppress(TimeoutError):
                async with asyncio.timeout(0 if self._ending else LOOK_EVERY):
                    await self._news.wait()

    def _blame(self, reason: str | None = None) -> None:
        self.fault = f"acts can't be written to {self._target}: {reason or 'it does not answer'}"

    def _resume(self) -> None:
        """Take the entries that were waiting when this server stopped."""
        try:
            self._waiting.extendleft(reversed(msgspec.json.decode(self._unwritten.read_bytes(), type=list[_Waiting])))
            self._unwritten.unlink()
        except FileNotFoundError:
            pass  # there were none
        except (OSError, msgspec.DecodeError) as error:
            log.error("can't take the acts that wait in %s: %s", self._unwritten, error)

    def _put_aside(self) -> None:
        if not self._waiting:
            return
        missing = f"{len(self._waiting)} acts are not in {self._target}"
        try:
            replace_file(self._unwritten, json.dumps(msgspec.to_builtins([*self._waiting])))
        except OSError as error:
            log.error("%s, and can't wait in %s: %s", missing, self._unwritten, error.strerror)
        else:
            log.warning("%s yet: they wait in %s for the next start", missing, self._unwritten)

    async def _write(self) -> None:
        """Write all entries. If there are none, find out whether the file could take them. Raises OSError."""
        if self._is_file and not self._waiting and not self._ending:
            await self._append([])
        while self._waiting:
            part = [self._waiting[n] for n in range(min(len(self._waiting), _AT_ONCE))]
            lost = self._lost
            if self._is_file:
                await self._append(part)
            else:
                async with asyncio.timeout(PATIENCE):
                    await self._send(part)
            for _ in range(len(part) - (self._lost - lost)):  # more may have been dropped meanwhile
                self._waiting.popleft()
            if self._lost:
                log.error("%d acts are not in %s: it could not be written for too long", self._lost, self._target)
                self._lost = 0

    def _line(self, id: str, entry: AuditEntry) -> bytes:
        return msgspec.json.encode({**msgspec.to_builtins(act_shape(id, entry)), "node": self._node})

    async def _append(self, part: list[_Waiting]) -> None:
        """Wait however long it takes: a write that hangs may still happen, so it must not be repeated."""
        late = asyncio.get_running_loop().call_later(PATIENCE, self._blame)
        try:
            await self._writer.run(_append, self._target, b"".join(self._line(*each) + b"\n" for each in part))
        finally:
            late.cancel()

    async def _send(self, part: list[_Waiting]) -> None:
        with await connected("" if self._target == SYSLOG else self._target) as connection:
            local = connection.family == socket.AF_UNIX
            for id, entry in part:
                priority = _NOTICE if entry.allowed else _WARNING
                header = f"{local_header(priority, _TAG)}activity: " if local else _header(priority, entry.at)
                await send(connection, header, [self._line(id, entry).decode()])


def _header(priority: int, at: int) -> str:
    """Return the header of RFC 5424."""
    time = datetime.fromtimestamp(at / SECOND, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    return f"<{priority}>1 {time} {socket.gethostname()} {_TAG} {os.getpid()} activity - "


def _append(path: str, data: bytes) -> None:
    """Append all of the data or nothing. The file is opened each time, because it may have been rotated. Raises
    OSError."""
    file = _open(path)
    try:
        size = os.fstat(file).st_size
        written = os.write(file, data)
        if written < len(data):
            os.ftruncate(file, size)
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
    finally:
        os.close(file)


def _open(path: str) -> int:
    """Create the file and its directory if they are missing, but nothing above that: it may be a drive that is not
    mounted, which would later hide the file. Raises OSError."""
    flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC
    with suppress(FileNotFoundError):
        return os.open(path, flags, 0o600)
    try:
        Path(path).parent.mkdir(0o750, exist_ok=True)
    except OSError as error:
        raise OSError(error.errno, f"its directory is missing and can't be created: {error.strerror}") from error
    file = os.open(path, flags, 0o600)
    log.warning("the directory of the activity log %s was missing, and is created", path)
    return file
