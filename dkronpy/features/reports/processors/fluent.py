"""The output processor that sends an execution's output to Fluentd or Fluent Bit, by the forward protocol.

https://github.com/fluent/fluentd/wiki/Forward-Protocol-Specification-v1"""

import asyncio
import os
import struct
import uuid
from typing import Final

import msgspec

from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.values.units import SECOND
from dkronpy.features.alerts.messages.http import DeliveryError
from dkronpy.features.reports.processors.result import ProcessorInput
from dkronpy.util.net.hosts import join_host_port

DEFAULT_PORT: Final = 24224
TIMEOUT_SECONDS: Final = 30.0
"""This limit applies to connecting, and to the acknowledgement of each record."""
_MAX_RECORD_CHARS: Final = 1 << 20
"""Fluent Bit rejects records of more than 6 MB."""
_MAX_ACK_BYTES: Final = 4096
_EVENT_TIME_EXT_TYPE: Final = 0
"""The type of msgpack extension that stands for a time."""


async def send_to_fluent(result: ProcessorInput) -> str:
    """Send the output, and return a note that replaces it in the run history. Raises DeliveryError."""
    host = os.environ.get("FLUENTBIT_HOST", "")
    port = os.environ.get("FLUENTBIT_PORT", "") or str(DEFAULT_PORT)
    if not host or not port.isdecimal():
        raise DeliveryError("set FLUENTBIT_HOST and FLUENTBIT_PORT in the environment of every server")
    where = f"Fluentd at {join_host_port(host, port)}, which FLUENTBIT_HOST and FLUENTBIT_PORT name,"
    try:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            reader, writer = await asyncio.open_connection(host, int(port))
        try:
            async for text in result.text(_MAX_RECORD_CHARS):
                async with asyncio.timeout(TIMEOUT_SECONDS):
                    await _send(reader, writer, result.execution, text)
        finally:
            writer.close()
    except TimeoutError:
        raise DeliveryError(f"{where} does not answer") from None
    except (OSError, OverflowError, msgspec.DecodeError) as error:
        raise DeliveryError(f"{where} does not take the output: {error}") from None
    return "Output sent to Fluent"


async def _send(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, execution: Execution, text: str) -> None:
    """Send a record, and wait until it is acknowledged. Raises OSError and msgspec.DecodeError."""
    seconds, ns = divmod(execution.finished or execution.run_id, SECOND)
    time = msgspec.msgpack.Ext(_EVENT_TIME_EXT_TYPE, struct.pack(">II", seconds, ns))
    record = {
        "host": execution.node,
        "job_name": execution.job,
        "execution": execution.id,
        "success": execution.success,
        "message": text,
    }
    tag = os.environ.get("FLUENTBIT_TAG", "") or "dkron"
    chunk = uuid.uuid4().hex
    writer.write(msgspec.msgpack.encode([tag, [[time, record]], {"chunk": chunk, "size": 1}]))
    await writer.drain()
    response = b""
    while not response.endswith(chunk.encode()):
        data = await reader.read(_MAX_ACK_BYTES)
        response += data
        if not data or len(response) > _MAX_ACK_BYTES:
            raise ConnectionError("it closed the connection or answered something else than an acknowledgement")
    if msgspec.msgpack.decode(response, type=dict[str, str]).get("ack") != chunk:
        raise ConnectionError("it acknowledged another record")
