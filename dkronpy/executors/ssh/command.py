"""A command on a host, from its start to its end."""

from __future__ import annotations

import asyncio
import re
import shlex
import sys
from collections.abc import Mapping
from contextlib import suppress
from signal import Signals
from typing import Final

import asyncssh

from dkronpy.executors.contract import Failed
from dkronpy.executors.ssh.login import UNREACHED

_SHELL: Final = (
    """exec /bin/sh -c 'eval "$1"' sh 'kill -s 0 -- -$$ 2>/dev/null || """
    """if command -v setsid >/dev/null; then exec setsid /bin/sh -c "$1" sh "$1"; fi; """
    """shift; eval "$(dd bs=1 count={size} 2>/dev/null)"'"""
)
"""Runs the script that standard input begins with. So neither variables nor secrets are in the host's list of
processes, and any login shell understands it. Dropbear starts no process group, so this does."""
_HEAD: Final = "echo dkron: group $$ >&2\nexec 2>&1\n"
"""Begins the script: tells the process group, then makes stdout and stderr one, as on a node."""
_GROUP: Final = re.compile(rb"dkron: group (\d+)\n")
_NAME: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_END: Final = (
    "exec /bin/sh -c 'exec 2>/dev/null; kill -s TERM -- -{group}; n={tries}; "
    "while [ $n -gt 0 ] && kill -s 0 -- -{group}; do sleep 0.2 || sleep 1; n=$((n-1)); done; kill -s KILL -- -{group}'"
)
"""Ends a process group there, even if the connection breaks meanwhile."""
_TRIES: Final = 5
"""How often a second `_END` looks whether the group has ended."""
_QUIET: Final = 2.0
"""Seconds without output after which the output of a command that has ended is complete."""
_PATIENCE: Final = 5
"""How many times `_QUIET` that may take."""
_LATE: Final = 5.0
"""How many seconds after its grace a command must have ended."""


class Command(asyncssh.SSHClientSession[bytes]):
    """Prints the command's output as it arrives."""

    def __init__(self, connection: asyncssh.SSHClientConnection, host: str) -> None:
        self._connection = connection
        self._host = host
        self._channel: asyncssh.SSHClientChannel[bytes] | None = None
        self._group = asyncio.Future[int]()
        """The command's process group there, which the script tells; 0 if there is no script."""
        self._code: int | None = None
        self._problem = ""
        """Why the exit code is not known."""
        self._size = 0
        self._over = asyncio.Event()
        """Set once there is an exit code or a problem."""
        self._closed = asyncio.Event()
        self._stopping: set[asyncio.Future[None]] = set()
        """One for each `stop`, until that has done its work."""

    async def start(self, command: str, env: Mapping[str, str], stdin: str, *, shell: bool) -> None:
        """Start the command. Without `shell`, the server may ignore the variables. Raises Failed."""
        script, accepted = b"", [f"{name}={value}" for name, value in env.items()]
        if shell:
            exports = "".join(f"export {name}={shlex.quote(env[name])}\n" for name in env if _NAME.fullmatch(name))
            script = f"{_HEAD}{exports}{command}\n".encode()
            command, accepted = _SHELL.format(size=len(script)), None
        else:
            self._group.set_result(0)
        try:
            channel, _ = await self._connection.create_session(
                lambda: self, command, env=accepted, send_env=None, request_pty=False, encoding=None
            )
            self._channel = channel
            with suppress(BrokenPipeError):  # the command may have ended without reading
                channel.write(script + stdin.encode())
                channel.write_eof()
        except asyncssh.Error as error:
            raise Failed(f"{self._host} doesn't start the command: {error.reason}", UNREACHED) from error

    async def result(self) -> int:
        """Return the exit code, once the command has ended and its output is here. Raises Failed."""
        await self._over.wait()
        await self._trailing_output()
        if self._stopping:
            await asyncio.wait(self._stopping)
        if self._code is None:
            raise Failed(self._problem, UNREACHED)
        return self._code

    async def _trailing_output(self) -> None:
        """Wait for the end of the output, but not for a process that the command has left behind."""
        for _ in range(_PATIENCE):
            size = self._size
            with suppress(TimeoutError):
                await asyncio.wait_for(self._closed.wait(), _QUIET)
            if self._closed.is_set() or self._size == size:
                return
        sys.stdout.write("dkron: output cut here: a process that the command left behind is still writing\n")

    async def stop(self, grace: float) -> None:
        """End the command with TERM, and with KILL after `grace` seconds."""
        stopped = asyncio.Future[None]()
        self._stopping.add(stopped)
        try:
            async with asyncio.timeout(grace + _LATE):
                if not await self._end_group(grace):
                    await self._signal(grace)
                await self._over.wait()
        except (TimeoutError, OSError, asyncssh.Error):
            self._ended(None, f"{self._host} doesn't end the command: it may still be running there")
        finally:
            stopped.set_result(None)

    async def _end_group(self, grace: float) -> bool:
        """End the command's processes by a second command. Return False if that is impossible."""
        try:
            group = await asyncio.wait_for(asyncio.shield(self._group), _QUIET)
            if group:
                await self._connection.run(_END.format(group=group, tries=round(grace * _TRIES)))
            return bool(group)
        except (TimeoutError, asyncssh.ChannelOpenError):
            return False

    async def _signal(self, grace: float) -> None:
        """Ask the server for signals, which many ignore."""
        for name, wait in (("TERM", grace), ("KILL", _QUIET)):
            if wait and self._channel is not None and not self._over.is_set():
                self._channel.send_signal(name)
                with suppress(TimeoutError):
                    await asyncio.wait_for(self._over.wait(), wait)

    def _ended(self, code: int | None, problem: str = "") -> None:
        if not self._over.is_set():
            self._code, self._problem = code, problem
            self._over.set()

    def data_received(self, data: bytes, datatype: int | None) -> None:
        if datatype == asyncssh.EXTENDED_DATA_STDERR and not self._group.done() and (match := _GROUP.search(data)):
            self._group.set_result(int(match[1]))
            data = data[: match.start()] + data[match.end() :]
        self._size += len(data)
        sys.stdout.buffer.write(data)
        sys.stdout.buffer.flush()

    def exit_status_received(self, status: int) -> None:
        self._ended(status)

    def exit_signal_received(self, signal: str, core_dumped: bool, msg: str, lang: str) -> None:
        number = Signals.__members__.get(f"SIG{signal}", Signals.SIGKILL)
        self._ended(128 + number)
        sys.stdout.write(f"dkron: ended there by signal {number} ({signal})\n")

    def connection_lost(self, exc: Exception | None) -> None:
        what = f"lost the connection to {self._host} ({exc})" if exc else f"{self._host} has closed the connection"
        self._ended(None, f"{what}: the command may still be running there, and its result is unknown")
        self._closed.set()
