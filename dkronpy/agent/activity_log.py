"""Archives each audit entry of this server: appends it to a file, or sends it to syslog."""

from __future__ import annotations

import asyncio
import errno
import logging
import os
import socket
from collections import deque
from datetime import UTC, datetime
from typing import Final

import msgspec

from dkronpy.agent.startup import StartError
from dkronpy.api.activity import act_shape
from dkronpy.config.values import SYSLOG
from dkronpy.logs import FirstFailure
from dkronpy.model.activity import AuditEntry
from dkronpy.model.units import SECOND
from dkronpy.reports.processors.syslog import connected, local_header, send
from dkronpy.threads import Threads

log = logging.getLogger(__name__)

KEPT: Final = 100_000
"""How many entries wait in memory while they can't be written."""
AGAIN: Final = 1.0
"""Seconds until a failed write is repeated."""
PATIENCE: Final = 10.0
"""Seconds that a syslog daemon has to take the entries, and until a file that hangs is a fault."""
_AT_END: Final = 3.0
"""Seconds that a stopping server has for the entries that are left."""
_AT_ONCE: Final = 500
_NOTICE, _WARNING = 10 << 3 | 5, 10 << 3 | 4
"""The facility authpriv, for entries that were allowed and for refusals."""

_Waiting = tuple[str, AuditEntry]


class ActivityLog:
    """`target` is the path of a file, `syslog` for the daemon of this machine, or udp:// or tcp://HOST:PORT."""

    def __init__(self, target: str, node: str) -> None:
        self._target = target
        self._node = node
        self._waiting = deque[_Waiting]()
        self._lost = 0
        self._writer = Threads(f"the activity log {target}")
        self._news = asyncio.Event()
        self.fault: str | None = None
        """Why entries can't be written now."""

    def check(self) -> None:
        """Raise StartError if the file can't be written."""
        if self._is_file:
            try:
                self._writer.start(_append, self._target, b"").result(PATIENCE)
            except TimeoutError:
                log.warning("activity-log: %s does not answer; acts are kept in memory until it does", self._target)
            except OSError as error:
                raise StartError(f"activity-log: can't write {self._target}: {error.strerror}") from error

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
        """Write entries until cancelled, and then those that are left."""
        failures = FirstFailure(log)
        try:
            while True:
                await self._news.wait()
                self._news.clear()
                try:
                    await self._write()
                except OSError as error:
                    self._blame(error.strerror)
                    failures.failed("%s; they are kept in memory", self.fault)
                    self._news.set()
                    await asyncio.sleep(AGAIN)
                else:
                    self.fault = None
                    failures.succeeded()
        finally:
            await self._finish()

    def _blame(self, reason: str | None = None) -> None:
        self.fault = f"acts can't be written to {self._target}: {reason or 'it does not answer'}"

    async def _finish(self) -> None:
        try:
            async with asyncio.timeout(_AT_END):
                await self._write()
        except OSError as error:
            log.error("%d acts are not in %s: %s", len(self._waiting), self._target, error.strerror or "no answer")

    async def _write(self) -> None:
        """Raises OSError."""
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
                header = f"{local_header(priority)}activity: " if local else _header(priority, entry.at)
                await send(connection, header, [self._line(id, entry).decode()])


def _header(priority: int, at: int) -> str:
    """Return the header of RFC 5424."""
    time = datetime.fromtimestamp(at / SECOND, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    return f"<{priority}>1 {time} {socket.gethostname()} dkron {os.getpid()} activity - "


def _append(path: str, data: bytes) -> None:
    """Append all of the data or nothing. The file is opened each time, because it may have been rotated. Raises
    OSError."""
    file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        size = os.fstat(file).st_size
        written = os.write(file, data)
        if written < len(data):
            os.ftruncate(file, size)
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
    finally:
        os.close(file)
