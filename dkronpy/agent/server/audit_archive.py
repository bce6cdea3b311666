"""Writes a copy of this server's audit events to a file or to syslog, as the setting `activity-log` asks."""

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

from dkronpy.api.jobs.audit_log import describe_audit_event
from dkronpy.cluster.config.values import SYSLOG
from dkronpy.core.model.auth.audit import AuditEvent
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.util.files.durable import replace_file
from dkronpy.util.logs import FirstFailureLogger
from dkronpy.util.net.syslog import connect_to_syslog, local_header, send_lines
from dkronpy.util.tasks import shielded, wait_for_event
from dkronpy.util.threads import DaemonThreadPool

log = logging.getLogger(__name__)

MAX_PENDING_EVENTS: Final = 100_000
"""While the target can't be written, the oldest events beyond this number are dropped."""
RETRY_DELAY_SECONDS: Final = 1.0
PROBE_INTERVAL_SECONDS: Final = 10.0
"""While there are no events, the file is tested at this interval, so that a fault shows early."""
PENDING_FILE_NAME: Final = "unwritten-acts.json"
"""This file in the data directory keeps the pending events while the server is stopped."""
WRITE_TIMEOUT_SECONDS: Final = 10.0
_SHUTDOWN_TIMEOUT_SECONDS: Final = 3.0
_MAX_BATCH_EVENTS: Final = 500
_AUTHPRIV_FACILITY: Final = 10 << 3
_NOTICE_PRIORITY: Final = _AUTHPRIV_FACILITY | 5
_WARNING_PRIORITY: Final = _AUTHPRIV_FACILITY | 4

_SYSLOG_TAG: Final = "dkron"

_PendingEvent = tuple[str, AuditEvent]


class AuditArchive:
    """Queues and writes audit events. `target` is a path, `syslog` (the local daemon), or udp:// or tcp://HOST:PORT."""

    def __init__(self, target: str, node: str, data_dir: Path) -> None:
        self._target = target
        self._is_file = target != SYSLOG and "://" not in target
        self._node = node
        self._pending = deque[_PendingEvent]()
        self._pending_file = data_dir / PENDING_FILE_NAME
        self._dropped = 0
        self._stopping = False
        self._writer = DaemonThreadPool(f"the activity log {target}")
        self._wakeup = asyncio.Event()
        self.fault: str | None = None
        """Why events can't be written now, if they can't."""

    def add(self, id: str, event: AuditEvent) -> None:
        if len(self._pending) >= MAX_PENDING_EVENTS:
            self._pending.popleft()
            self._dropped += 1
        self._pending.append((id, event))
        self._wakeup.set()

    async def run(self) -> None:
        """Write events until cancelled, and then flush the queue. If that fails, save the queue for the next start."""
        self._load_pending()
        writing = asyncio.create_task(self._keep_writing())
        try:
            await shielded(writing)  # a cancelled write might be lost, or be repeated later
        finally:
            self._stopping = True
            self._wakeup.set()
            await asyncio.wait([writing], timeout=_SHUTDOWN_TIMEOUT_SECONDS)
            writing.cancel()
            self._save_pending()

    async def _keep_writing(self) -> None:
        failures = FirstFailureLogger(log)
        is_last_round = False
        while not is_last_round:
            is_last_round = self._stopping
            self._wakeup.clear()
            try:
                await self._write()
            except OSError as error:
                self._set_fault(error.strerror)
                failures.failed("%s; they wait until that works again", self.fault)
                await asyncio.sleep(0 if self._stopping else RETRY_DELAY_SECONDS)
                continue
            self.fault = None
            failures.succeeded()
            await wait_for_event(self._wakeup, 0 if self._stopping else PROBE_INTERVAL_SECONDS)

    def _set_fault(self, reason: str | None = None) -> None:
        self.fault = f"acts can't be written to {self._target}: {reason or 'it does not answer'}"

    def _load_pending(self) -> None:
        """Load the events that were pending when this server stopped."""
        try:
            saved = msgspec.json.decode(self._pending_file.read_bytes(), type=list[_PendingEvent])
            self._pending.extendleft(reversed(saved))
            self._pending_file.unlink()
        except FileNotFoundError:
            pass  # there were none
        except (OSError, msgspec.DecodeError) as error:
            log.error("can't load the audit events that wait in %s: %s", self._pending_file, error)

    def _save_pending(self) -> None:
        if not self._pending:
            return
        missing = f"{len(self._pending)} acts are not in {self._target}"
        try:
            replace_file(self._pending_file, json.dumps(msgspec.to_builtins([*self._pending])))
        except OSError as error:
            log.error("%s, and can't wait in %s: %s", missing, self._pending_file, error.strerror)
        else:
            log.warning("%s yet: they wait in %s for the next start", missing, self._pending_file)

    async def _write(self) -> None:
        """Write all pending events. If there are none, test whether the file is writable. Raises OSError."""
        if self._is_file and not self._pending and not self._stopping:
            await self._append([])
        while self._pending:
            batch = [self._pending[n] for n in range(min(len(self._pending), _MAX_BATCH_EVENTS))]
            dropped = self._dropped
            if self._is_file:
                await self._append(batch)
            else:
                async with asyncio.timeout(WRITE_TIMEOUT_SECONDS):
                    await self._send(batch)
            for _ in range(len(batch) - (self._dropped - dropped)):  # `add` may have dropped some
                self._pending.popleft()
            if self._dropped:
                log.error(
                    "%d audit events are missing from %s, which was unwritable for too long",
                    self._dropped,
                    self._target,
                )
                self._dropped = 0

    def _encode(self, id: str, event: AuditEvent) -> bytes:
        return msgspec.json.encode({**msgspec.to_builtins(describe_audit_event(id, event)), "node": self._node})

    async def _append(self, batch: list[_PendingEvent]) -> None:
        """Append events to the file. A hanging write may still succeed, so it is neither timed out nor repeated."""
        fault_timer = asyncio.get_running_loop().call_later(WRITE_TIMEOUT_SECONDS, self._set_fault)
        try:
            await self._writer.run(_append, self._target, b"".join(self._encode(*each) + b"\n" for each in batch))
        finally:
            fault_timer.cancel()

    async def _send(self, batch: list[_PendingEvent]) -> None:
        with await connect_to_syslog("" if self._target == SYSLOG else self._target) as connection:
            for id, event in batch:
                priority = _NOTICE_PRIORITY if event.was_allowed else _WARNING_PRIORITY
                header = _format_header(priority, event.at)
                if connection.family == socket.AF_UNIX:
                    header = f"{local_header(priority, _SYSLOG_TAG)}activity: "
                await send_lines(connection, header, [self._encode(id, event).decode()])


def _format_header(priority: int, at: TimeNs) -> str:
    """Return the header of RFC 5424."""
    time = datetime.fromtimestamp(at / SECOND, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    return f"<{priority}>1 {time} {socket.gethostname()} {_SYSLOG_TAG} {os.getpid()} activity - "


def _append(path: str, data: bytes) -> None:
    """Append all of the data or nothing. Reopen the file each time, as it may have been rotated. Raises OSError."""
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
    """Open the file, and create it and its directory if needed. Higher directories aren't created: they may belong to a
    drive that isn't mounted yet, and would later hide the file. Raises OSError."""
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
