"""The output processor that sends each line of output to a syslog daemon, in the same format as Dkron (RFC 3164)."""

import asyncio
import os
import socket
from datetime import datetime
from functools import partial
from typing import Final

from dkronpy.core.options.processors import SyslogProcessorConfig
from dkronpy.features.alerts.messages.http import DeliveryError
from dkronpy.features.reports.processors.result import CHARS_PER_YIELD, ProcessorInput, split_lines
from dkronpy.util.net.syslog import connect_to_syslog, local_header, send_lines

_PRIORITY: Final = 9 << 3 | 6
"""This is the facility cron (9) with the severity informational (6)."""
_TAG: Final = "[dkron]"
"""Dkron uses the same tag, so existing syslog filters keep working."""
_SEND_TIMEOUT_SECONDS: Final = 30.0


async def send_to_syslog(options: SyslogProcessorConfig, result: ProcessorInput) -> str:
    """Send the output, and return a note that replaces it in the run history, or "". Raises DeliveryError."""
    where = options.address or "the syslog daemon of this server"
    try:
        async with asyncio.timeout(_SEND_TIMEOUT_SECONDS):
            connection = await connect_to_syslog(options.address)
        with connection:
            is_local = connection.family == socket.AF_UNIX
            header = partial(local_header, _PRIORITY, _TAG) if is_local else _remote_header
            async for text in result.text(CHARS_PER_YIELD):
                async with asyncio.timeout(_SEND_TIMEOUT_SECONDS):
                    await send_lines(connection, f"{header()}{result.job.name}: ", split_lines(text, CHARS_PER_YIELD))
                await asyncio.sleep(0)  # a send that doesn't block never yields to the leader's other tasks
    except OSError as error:  # includes TimeoutError
        raise DeliveryError(f"can't reach {where}: {error.strerror or 'it does not answer'}") from None
    # Syslog has no acknowledgements. Only on a local socket does a successful send mean that the daemon has the line.
    return "Output in syslog" if is_local else ""


def _remote_header() -> str:
    now = datetime.now().astimezone().isoformat(timespec="seconds").replace("+00:00", "Z")
    return f"<{_PRIORITY}>{now} {socket.gethostname()} {_TAG}[{os.getpid()}]: "
