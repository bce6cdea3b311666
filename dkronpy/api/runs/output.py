"""GET /v1/jobs/{job}/executions/{execution}/output: an execution's stored output, or a live stream of it."""

import asyncio
import codecs
import logging
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from typing import Annotated, Final

from aiohttp.web import Request, Response, StreamResponse

from dkronpy.api.base.describe import STRING, HttpHeader, MediaTypes, schema_ref
from dkronpy.api.base.parameters import Deferred, JobName
from dkronpy.api.base.query import Alias, SwitchFlag, integer
from dkronpy.api.base.responses import encode
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import describe_execution
from dkronpy.api.base.streams import SseStream, encode_event
from dkronpy.api.runs.executions import ExecutionId, require_execution
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.runs.cut_output import format_gap
from dkronpy.core.model.runs.execution import Execution, ExecutionKey
from dkronpy.core.model.runs.output_marks import OutputMarks
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.storage.catalog.job_names import find_new_name
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.storage.history.contract import HistoryError, StoredOutput

log = logging.getLogger(__name__)

_EVENT_BYTES: Final = 1 << 18
_DOWNLOAD_PART_BYTES: Final = 1 << 20
_LATE_OUTPUT_TIMEOUT_SECONDS: Final = 5.0
"""How many seconds a stream waits for the rest of the output after the execution has ended. The output is stored
shortly after the end is known, or never if the node lost it."""
_Offset = Deferred[Annotated[int | None, integer(-(2**53)), Alias("offset")]]
_OUTPUT_PATH: Final = "/v1/jobs/{job}/executions/{execution}/output"
_LAST_EVENT_ID: Final = HttpHeader("Last-Event-ID", "Resumes after the event with this id.")
_OutputResponse = Annotated[
    StreamResponse,
    MediaTypes({"text/plain": STRING, "text/event-stream": schema_ref("Event")}),
    HttpHeader("X-Output-Start", "The offset of the first returned byte: above `offset` if earlier bytes are gone."),
    HttpHeader("X-Output-Size", "The end of what is stored, in bytes."),
]


class OutputRoutes(ContextResource, tag="executions"):
    @route(f"GET {_OUTPUT_PATH}", Permission.OUTPUT, errors=[503], headers=[_LAST_EVENT_ID])
    async def get_output(
        self, request: Request, name: JobName, id: ExecutionId, start: _Offset, follow: SwitchFlag, times: SwitchFlag
    ) -> _OutputResponse:
        """An execution's output, byte for byte, or a live stream of it.

        offset: The first byte to return. A negative number counts from the end. With `follow`, one that asks for more
            than the kept end of a cut output gets its beginning too.
        follow: Answer with server-sent events: `output` with `{"offset": 0, "data": "text"}`, and at the end `end` with
            the execution. An event's id is the offset at which to resume.
        times: With `follow`: send the event `times` before `end`, if the execution has time stamps. Its data is
            `{"lines": 120, "precision_seconds": 1, "marks": [{"line": 1, "time": "2026-11-01T02:30:00Z"}]}`. `lines`
            counts all lines, also those that are no longer stored. A mark says when a line began. The lines up to the
            next mark began less than `precision_seconds` later.
        200: Without `offset`: all stored output, with a line in place of missing bytes that says how many they are.
            With `offset`: the stored output from there up to the first byte that is missing."""
        execution = await require_execution(self._context, request, name, id)
        key = execution.key
        offset = start()
        if follow and request.method == "GET":
            if offset is None or -offset > self._history.output_limit(key.job):
                offset = 0
            resumed = request.headers.get(_LAST_EVENT_ID.name, "")
            if resumed.isascii() and resumed.isdigit() and len(resumed) < 16:
                offset = int(resumed)
            return await self._context.streams.serve(request, lambda to: self._follow(to, key, offset, times=times))
        await self._executions.wait_for_output([execution])
        return await self._send_stored(request, key, offset)

    async def _send_stored(self, request: Request, key: ExecutionKey, offset: int | None) -> StreamResponse:
        """Return the stored output from the offset up to the first gap, or all of it. A long one is sent in parts."""
        chunk = await self._read(key, offset or 0, _DOWNLOAD_PART_BYTES)
        end = chunk.start + len(chunk.data)
        headers = {
            "Content-Type": "text/plain; charset=utf-8",
            "X-Content-Type-Options": "nosniff",
            "X-Output-Start": str(chunk.start),
            "X-Output-Size": str(chunk.size),
        }
        if end >= chunk.size:
            return Response(body=chunk.data, headers=headers)
        response = StreamResponse(headers=headers)
        await self._context.streams.begin(request, response)
        if request.method == "HEAD":
            return response
        try:
            while chunk.data:
                await response.write(chunk.data)
                chunk = await self._read(key, end, _DOWNLOAD_PART_BYTES)
                if chunk.start != end:
                    if offset is not None or not chunk.data:
                        break
                    await response.write(format_gap(chunk.start - end))
                end = chunk.start + len(chunk.data)
        except HistoryError as error:  # too late for another status: the client sees that the end is missing
            log.warning("can't read the rest of an output: %s", error, extra={"job": key.job})
            if request.transport is not None:
                request.transport.abort()
        return response

    async def _follow(self, stream: SseStream, key: ExecutionKey, offset: int, *, times: bool) -> None:
        """Send the output in order, without gaps or repeats, then the record of the finished execution.

        An event's id is the offset at which to resume. An incomplete character is held back until its other bytes
        arrive. With `times`, the time stamps come before the record, unless the output is cut short or was replaced."""
        decoder = codecs.getincrementaldecoder("utf-8")("replace")
        clock = asyncio.get_running_loop().time
        deadline = clock() + _LATE_OUTPUT_TIMEOUT_SECONDS
        with self._watch_execution(key) as changed:
            alive = True
            while alive:
                execution = await self._executions.get(key)
                if execution is None and find_new_name(self._mirror, key.job):
                    return  # Without an `end`, the client reconnects and is told the new name.
                has_ended = execution is None or execution.state.is_final
                before = offset
                while (chunk := await self._read(key, offset, _EVENT_BYTES)).data:
                    # After a gap in the output, the bytes of an incomplete character are useless.
                    if chunk.start != offset:
                        decoder.reset()
                    undecoded = len(decoder.getstate()[0])
                    text = decoder.decode(chunk.data)
                    offset = chunk.start + len(chunk.data)
                    await self._send(stream, chunk.start - undecoded, text, offset - len(decoder.getstate()[0]))
                if not has_ended or offset != before:
                    deadline = clock() + _LATE_OUTPUT_TIMEOUT_SECONDS
                offset = max(offset, 0)
                if execution is None or (has_ended and (offset >= execution.output_size or clock() > deadline)):
                    undecoded = len(decoder.getstate()[0])
                    await self._send(stream, offset - undecoded, decoder.decode(b"", final=True), offset)
                    if times and execution is not None and execution.output_marks and offset == execution.output_size:
                        await stream.write(encode_event("times", _encode_times(execution), str(offset)))
                    record = None if execution is None else describe_execution(execution, None, with_output=False)
                    await stream.write(encode_event("end", encode(record), str(offset)))
                    return
                alive = await stream.wait(changed)

    @contextmanager
    def _watch_execution(self, key: ExecutionKey) -> Generator[asyncio.Event]:
        """Yield an event that is set whenever the execution's output or record changes."""

        def listen(changes: Sequence[RecordChange]) -> None:
            for change in changes:
                if change.kind == "renames" or (change.kind == "runs" and (change.new or change.old).key == key):
                    changed.set()

        with self._catalog.feed.follow(key) as changed, self._mirror.subscribed(listen):
            yield changed

    @staticmethod
    async def _send(stream: SseStream, offset: int, text: str, next_offset: int) -> None:
        if text:
            await stream.write(encode_event("output", encode({"offset": offset, "data": text}), str(next_offset)))

    async def _read(self, key: ExecutionKey, offset: int, limit: int) -> StoredOutput:
        return await self._history.read_output(*key, offset=offset, limit=limit)


def _encode_times(execution: Execution) -> bytes:
    decoded = OutputMarks.decode(execution.output_marks)
    marks = [{"line": line, "time": format_rfc3339(second * SECOND)} for line, second in decoded.marks]
    return encode({"lines": decoded.lines, "precision_seconds": decoded.step, "marks": marks})
