"""Sends a node's requests for the parts of archives to the leader, and repeats them until a leader has answered."""

import asyncio
import logging
import time
from collections import deque
from collections.abc import AsyncGenerator, Callable
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.nodes.messages import ArchiveRequest, ArchiveResponse
from dkronpy.core.model.runs.files import MAX_OPEN_REQUESTS, MAX_PART_BYTES, FilesError
from dkronpy.util.backoff import Backoff
from dkronpy.util.tasks import cancel_and_wait

log = logging.getLogger(__name__)

_MIN_PART_BYTES: Final = 16 << 10
_SLOW_PART_SECONDS: Final = 1.0
"""Parts shrink on a slow line, because the session's pings and start leases wait behind them."""
_FIRST_RETRY_SECONDS: Final = 0.1
_MAX_RETRY_SECONDS: Final = 5.0

type RequestBuilder = Callable[[int, int], ArchiveRequest]
"""Returns the request that stores or reads the part with this offset and size."""


class ArchiveRequests:
    """All transfers take turns. Several requests are open at once, so that the node, the line and the history work at
    the same time."""

    def __init__(self, send: Callable[[ArchiveRequest], None]) -> None:
        self._send = send
        self._turns = asyncio.Semaphore(MAX_OPEN_REQUESTS)
        self._open: dict[int, asyncio.Future[ArchiveResponse]] = {}
        """Each has a turn. It keeps that after its transfer is cancelled, because the leader still has the request."""
        self._has_session = asyncio.Event()
        self._number = 0
        self._part_bytes = _MIN_PART_BYTES

    def on_session_start(self) -> None:
        self._has_session.set()

    def on_session_end(self) -> None:
        self._has_session.clear()
        self._part_bytes = _MIN_PART_BYTES
        for number in list(self._open):
            self.receive(ArchiveResponse(number, error="the session has ended"))

    def receive(self, response: ArchiveResponse) -> None:
        if (answer := self._open.pop(response.number, None)) is not None:
            self._turns.release()
            if not answer.cancelled():
                answer.set_result(response)

    async def stream(
        self, build: RequestBuilder, size: int, stalled_seconds: float | None = None
    ) -> AsyncGenerator[bytes]:
        """Move an archive's first `size` bytes, and yield what the leader returns, in order. Raises FilesError."""
        moves = deque[asyncio.Task[bytes]]()
        try:
            for start in range(0, size, MAX_PART_BYTES):
                end = min(start + MAX_PART_BYTES, size)
                moves.append(asyncio.create_task(self.move(build, start, end, stalled_seconds)))
                if len(moves) == MAX_OPEN_REQUESTS:
                    yield await moves.popleft()
            while moves:
                yield await moves.popleft()
        finally:
            await cancel_and_wait(*moves)

    async def move(self, build: RequestBuilder, start: int, end: int, stalled_seconds: float | None = None) -> bytes:
        """Move the bytes [start, end) part by part, and return what the leader returns. Raises FilesError, also if a
        part takes longer than `stalled_seconds`."""
        parts: list[bytes] = []
        while start < end:
            try:
                async with asyncio.timeout(stalled_seconds):
                    size, data = await self._move_part(build, start, end)
            except TimeoutError:
                raise FilesError(f"nothing has arrived for {stalled_seconds:g} seconds") from None
            parts.append(data)
            start += size
        return b"".join(parts)

    async def _move_part(self, build: RequestBuilder, start: int, end: int) -> tuple[int, bytes]:
        """Return the size of the part, and what the leader returns."""
        backoff = Backoff(_FIRST_RETRY_SECONDS, _MAX_RETRY_SECONDS)
        while True:
            request, answer = await self._ask(build, start, end)
            sent_at = time.monotonic()
            response = await answer
            if response.is_final:
                raise FilesError(response.error)
            if not response.error:
                size = len(request.data) + request.size
                self._adapt_part_size(size, time.monotonic() - sent_at)
                return size, response.data
            log.info("files have to wait: %s", response.error, extra={"job": request.key.job})
            await asyncio.sleep(backoff.next_delay())

    async def _ask(
        self, build: RequestBuilder, start: int, end: int
    ) -> tuple[ArchiveRequest, asyncio.Future[ArchiveResponse]]:
        """Wait for a turn, and only then build and send the request, so that waiting transfers take no memory."""
        await self._turns.acquire()
        try:
            while not self._has_session.is_set():
                await self._has_session.wait()
            request = build(start, min(end - start, self._part_bytes))
        except BaseException:
            self._turns.release()
            raise
        self._number += 1
        answer = self._open[self._number] = asyncio.get_running_loop().create_future()
        self._send(replace(request, number=self._number))
        return request, answer

    def _adapt_part_size(self, size: int, seconds: float) -> None:
        if seconds > _SLOW_PART_SECONDS:
            self._part_bytes = max(self._part_bytes // 2, _MIN_PART_BYTES)
        elif seconds < _SLOW_PART_SECONDS / 2 and size == self._part_bytes:
            self._part_bytes = min(self._part_bytes * 2, MAX_PART_BYTES)
