"""The output processor that writes an execution's output to the leader's log, line by line."""

from __future__ import annotations

import logging

from dkronpy.features.alerts.messages.http import NotSent
from dkronpy.features.reports.processors.result import TURN, Result, lines
from dkronpy.util.logs import written

log = logging.getLogger(__name__)


async def write_to_log(result: Result) -> str:
    """Log the output, and return a note that replaces it in the run history. Raises DeliveryError."""
    level = logging.INFO if result.execution.success else logging.WARNING
    if not log.isEnabledFor(level):
        raise NotSent("the log doesn't show it: set log-level to info on every server")
    fields = result.fields
    async for text in result.text(TURN):
        for line in lines(text, TURN):
            log.log(level, "%s", line, extra=fields)
        await written()
    return "Output in dkron log"
