"""Logs each execution that failed, was lost or was missed. When there are many, it logs some and then the number of the
others."""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Iterable
from typing import Final

from dkronpy.core.model.runs.execution import Execution, Reason, State
from dkronpy.core.model.runs.explanation import VERBS
from dkronpy.core.values.units import SECOND, format_duration

log = logging.getLogger(__name__)

PERIOD: Final = 60.0
"""Seconds after which the number of unlogged failures is logged."""
LINES, LINES_OF_JOB = 30, 3
"""The most lines in a period: in total, and for one job."""
NAMED: Final = 5
"""Jobs that are named with the number of unlogged failures."""
LONGEST: Final = 200
"""Characters of an error."""

_UNWANTED: Final = frozenset({Reason.NO_TARGET, Reason.TOO_MANY_TARGETS})
"""Reasons for skipping a fire that point to a mistake."""


class FailureLog:
    """Logs the failures of the whole cluster while this server leads."""

    def __init__(self) -> None:
        self._lines: Counter[str] = Counter()
        self._more: Counter[str] = Counter()
        """Failures without a line, by job."""
        self._timer: asyncio.TimerHandle | None = None

    def add(self, executions: Iterable[Execution]) -> None:
        """Log the failures among these ended executions."""
        for execution in executions:
            if (message := _message(execution)) is None:
                continue
            if self._timer is None:
                self._timer = asyncio.get_running_loop().call_later(PERIOD, self.close)
            job = execution.job
            if self._lines.total() >= LINES or self._lines[job] >= LINES_OF_JOB:
                self._more[job] += execution.count
            else:
                self._lines[job] += 1
                log.warning("%s", message, extra={"job": job, "execution": execution.id})

    def close(self) -> None:
        """End the period, and log the number of the other failures."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self._more:
            most = ", ".join(f"{job} ({count})" for job, count in self._more.most_common(NAMED))
            others = f" and {len(self._more) - NAMED} other jobs" if len(self._more) > NAMED else ""
            log.warning("%d more runs failed, were lost or missed: %s%s", self._more.total(), most, others)
        self._lines.clear()
        self._more.clear()


def _message(execution: Execution) -> str | None:
    """Return what went wrong, if anything did."""
    state, error = execution.state, execution.error[:LONGEST]
    if state is State.MISSED or (state is State.SKIPPED and execution.reason in _UNWANTED):
        fires = "a fire was" if execution.count == 1 else f"{execution.count} fires were"
        return f"{fires} {state.value}: {error or execution.reason.replace('_', ' ')}"
    if state not in VERBS:
        return None
    message = f"an execution {VERBS[state]} on {execution.node}"
    if execution.started is not None and execution.finished is not None and state is not State.LOST:
        took = max(execution.finished - execution.started, 0)
        message += f" after {format_duration(took - took % (SECOND // 1000))}"
    if execution.exit_code is not None:
        message += f", exit code {execution.exit_code}"
    return f"{message}: {error}" if error else message
