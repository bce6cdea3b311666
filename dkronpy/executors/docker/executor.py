"""Runs containers."""

from __future__ import annotations

import asyncio
import math
import os
import re
import sys
from contextlib import suppress
from typing import Any, Final

import aiohttp
import msgspec

from dkronpy.core.values.units import format_size
from dkronpy.executors.contract import Context, Executor, Failed
from dkronpy.executors.docker.engine import AwayError, Engine, EngineError, explained
from dkronpy.executors.docker.images import provide
from dkronpy.executors.docker.options import DockerOptions, container, find_address
from dkronpy.executors.owner import is_gone, this_run

# ---- The output of a container, as the engine sends it.

_HEADER: Final = 8
"""The bytes before each piece of output: which stream it is from, and in the last four its size."""
_MANY: Final = 8 << 20
"""The container is paused if more bytes of its output wait in memory."""
_MOST: Final = 32 << 20
"""No more is read then, because the engine can't pause."""


class Frames:
    """Takes the output out of the frames in which the engine wraps it. The data may be cut anywhere."""

    def __init__(self) -> None:
        self._header = b""
        self._left = 0
        """The bytes of the current frame that are still to come."""

    def feed(self, data: bytes) -> bytes:
        """Return the output in the next piece of data."""
        pieces: list[bytes] = []
        at = 0
        while at < len(data):
            if not self._left:
                more = data[at : at + _HEADER - len(self._header)]
                self._header += more
                at += len(more)
                if len(self._header) == _HEADER:
                    self._left, self._header = int.from_bytes(self._header[4:]), b""
                continue
            pieces.append(data[at : at + self._left])
            at += len(pieces[-1])
            self._left -= len(pieces[-1])
        return b"".join(pieces)


class OutputWriter:
    """Writes to this process's output in the background: that may block, and the run must still be able to end."""

    def __init__(self) -> None:
        self._waiting = bytearray()
        self._task: asyncio.Task[None] | None = None

    @property
    def waiting(self) -> int:
        """The bytes that nobody has begun to take."""
        return len(self._waiting)

    def write(self, data: bytes) -> None:
        self._waiting += data
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._write(), name="write")

    async def written(self) -> None:
        """Wait until everything is written."""
        if self._task is not None:
            await asyncio.shield(self._task)

    async def _write(self) -> None:
        while self._waiting:
            data, self._waiting = self._waiting, bytearray()
            await asyncio.to_thread(_write, data)


def _write(data: bytearray) -> None:
    sys.stdout.buffer.write(data)
    sys.stdout.buffer.flush()


async def copy(output: aiohttp.ClientResponse, engine: Engine, path: str, *, framed: bool) -> None:
    """Write the output of the container with this path in the API to this process's, until it ends.

    If nobody takes the output, the container is paused. To read no further would not do: an engine drops what is unread
    2 s after the container's end."""
    frames, writer = Frames(), OutputWriter()
    held: asyncio.Task[None] | None = None
    async for data in output.content.iter_any():
        writer.write(frames.feed(data) if framed else data)
        if writer.waiting > _MANY and (held is None or held.done()):
            held = asyncio.create_task(_hold(engine, path, writer), name="hold")
        if writer.waiting > _MOST:
            await writer.written()
    await writer.written()
    if held is not None:
        await held


async def _hold(engine: Engine, path: str, writer: OutputWriter) -> None:
    """Pause a container until its output is written."""
    try:
        await engine.call("POST", f"{path}/pause")
    except EngineError:  # it has ended, or the engine can't pause
        await writer.written()
        return
    await writer.written()
    await engine.insist("POST", f"{path}/unpause")


# ---- Removes containers whose runs ended without doing so: their processes were killed, or the machine was restarted.
#
# Labels say whose a container is.

_SPOOL: Final = "dkron.spool"
_MARK: Final = "dkron.mark"


def labels(context: Context) -> dict[str, str]:
    """Return the labels of a run's container."""
    owner = this_run()
    named = {"dkron.job": context.job, "dkron.run": context.run_id, "dkron.node": context.node}
    return {**named, _SPOOL: owner.spool, _MARK: owner.mark}


async def remove_left_behind(engine: Engine) -> None:
    """Remove what earlier runs of this node have left. Raises EngineError."""
    filters = msgspec.json.encode({"label": [f"{_SPOOL}={this_run().spool}"]}).decode()
    containers = await engine.call("GET", "/containers/json", all="true", filters=filters)
    left = [item["Id"] for item in containers if is_gone(item["Labels"][_MARK])]
    await asyncio.gather(*(remove(engine, f"/containers/{container}") for container in left))


async def remove(engine: Engine, path: str) -> None:
    """Remove the container with this path in the API, even if it runs. If that fails, a later run tries again."""
    with suppress(EngineError):
        await engine.call("DELETE", path, force="true", v="true")


# ---- Runs a container and follows it to its end.

_KILLED: Final = 137
"""The exit code after SIGKILL."""


class Docker(Executor[DockerOptions]):
    """Runs a container on the node, by Docker or Podman."""

    def __init__(self, options: DockerOptions, context: Context) -> None:
        super().__init__(options, context)
        self._started: asyncio.Future[tuple[Engine, str]] | None = None
        """The engine, and the container's path in its API. None until the image is there."""
        self._ending = False

    @classmethod
    def missing(cls) -> str:
        try:
            find_address("", os.environ)
        except ValueError as error:
            return str(error)
        return ""

    async def run(self) -> int | None:
        try:
            async with Engine(find_address(self.options.host, os.environ)) as engine:
                await remove_left_behind(engine)
                await provide(engine, self.options)
                return await self._run(engine)
        except (EngineError, ValueError) as error:
            raise Failed(str(error)) from error

    async def end(self, grace: float) -> None:
        if self._started is None:
            await super().end(grace)
            return
        engine, path = await self._started
        self._ending = True
        if grace:
            await engine.insist("POST", f"{path}/stop", t=math.ceil(grace))
        else:
            await engine.insist("POST", f"{path}/kill")

    async def _run(self, engine: Engine) -> int:
        """Create the container, and remove it in the end."""
        self._started = asyncio.get_running_loop().create_future()
        context = self.context
        name = self.options.name or re.sub(r"[^a-zA-Z0-9_.-]", "-", f"dkron-{context.job}-{context.run_id}")
        body = container(self.options, context.env, labels(context))
        try:
            path = f"/containers/{(await engine.call('POST', '/containers/create', body, name=name))['Id']}"
        except EngineError as error:
            raise explained(error) from error
        try:
            output = await self._start(engine, path)
            self._started.set_result((engine, path))
            return self._result(await self._follow(engine, path, output))
        finally:
            await remove(engine, path)

    async def _start(self, engine: Engine, path: str) -> aiohttp.ClientResponse:
        """Start the container, and return its output from the first byte on."""
        try:
            output = await _attach(engine, path)
            try:
                await engine.call("POST", f"{path}/start")
            except BaseException:
                output.close()
                raise
        except EngineError as error:
            raise explained(error) from error
        return output

    async def _follow(self, engine: Engine, path: str, output: aiohttp.ClientResponse) -> dict[str, Any]:
        """Copy the output until the container has ended, and return its state."""
        while True:
            async with output:
                await copy(output, engine, path, framed=not self.options.tty)
            with suppress(AwayError):
                await engine.call("POST", f"{path}/wait")
            state = (await engine.get_when_back(f"{path}/json"))["State"]
            if not state["Running"]:
                return state
            output = await _attach(engine, path)  # first, so that nothing is missing after the note
            print("dkron: the engine was restarted: some output may be missing here")

    def _result(self, state: dict[str, Any]) -> int:
        """Return the exit code. Raises Failed if the container was killed for its memory.

        The engine may never learn of that: it starts to listen for the kernel's notice after the container has started,
        and may handle the container's end first."""
        code, limit = int(state["ExitCode"]), self.options.mem_limit
        used = f"more memory than its mem_limit of {format_size(limit)}" if limit else "too much memory"
        if code and state.get("OOMKilled"):
            raise Failed(f"a process was killed because the container used {used}", code)
        if code == _KILLED and limit and not self._ending:
            raise Failed(f"a process was killed, probably because the container used {used}", code)
        return code


async def _attach(engine: Engine, path: str) -> aiohttp.ClientResponse:
    return await engine.open("POST", f"{path}/attach", stream="true", stdout="true", stderr="true")
