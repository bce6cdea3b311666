"""Logs the executions that failed, were lost or were missed. Beyond a rate limit, it only logs a summary."""

import asyncio
import logging
from collections import Counter
from collections.abc import Iterable
from typing import Final

from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.model.runs.explanation import FAILURE_VERBS
from dkronpy.core.model.runs.trial import is_trial
from dkronpy.core.values.units import MILLISECOND, format_duration

log = logging.getLogger(__name__)

SUMMARY_INTERVAL_SECONDS: Final = 60.0
MAX_LINES_PER_INTERVAL = 30
MAX_LINES_PER_JOB = 3
MAX_JOBS_IN_SUMMARY: Final = 5
MAX_ERROR_CHARS: Final = 200

_MISCONFIGURATION_REASONS: Final = frozenset({Reason.NO_TARGET, Reason.TOO_MANY_TARGETS})
"""A scheduled run that is skipped for one of these reasons is logged like a failure."""


class FailureLog:
    """Logs the failures of the whole cluster while this server leads."""

    def __init__(self) -> None:
        self._logged: Counter[str] = Counter()
        self._unlogged: Counter[str] = Counter()
        self._timer: asyncio.TimerHandle | None = None

    def add(self, executions: Iterable[Execution]) -> None:
        """Log the failures among these ended executions."""
        for execution in executions:
            if (message := _describe_failure(execution)) is None or is_trial(execution.job):
                continue
            if self._timer is None:
                self._timer = asyncio.get_running_loop().call_later(SUMMARY_INTERVAL_SECONDS, self.close)
            job = execution.job
            if self._logged.total() >= MAX_LINES_PER_INTERVAL or self._logged[job] >= MAX_LINES_PER_JOB:
                self._unlogged[job] += execution.count
            else:
                self._logged[job] += 1
                log.warning("%s", message, extra={"job": job, "execution": execution.id})

    def close(self) -> None:
        """End the current interval, and log a summary of the failures that were not logged."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self._unlogged:
            top_jobs = ", ".join(f"{job} ({count})" for job, count in self._unlogged.most_common(MAX_JOBS_IN_SUMMARY))
            unlisted = len(self._unlogged) - MAX_JOBS_IN_SUMMARY
            others = f" and {unlisted} other jobs" if unlisted > 0 else ""
            log.warning("%d more runs failed, were lost or missed: %s%s", self._unlogged.total(), top_jobs, others)
        self._logged.clear()
        self._unlogged.clear()


def _describe_failure(execution: Execution) -> str | None:
    """Return what went wrong, if anything did."""
    state = execution.state
    error = execution.error[:MAX_ERROR_CHARS]
    if state is ExecutionState.MISSED or (
        state is ExecutionState.SKIPPED and execution.reason in _MISCONFIGURATION_REASONS
    ):
        fires = "a fire was" if execution.count == 1 else f"{execution.count} fires were"
        return f"{fires} {state.value}: {error or execution.reason.replace('_', ' ')}"
    if state not in FAILURE_VERBS:
        return None
    if execution.steps is not None:
        is_wanted = execution.reason in (Reason.REJECTED, Reason.SUPERSEDED)
        return None if is_wanted else ": ".join(filter(None, (f"the chain's run {FAILURE_VERBS[state]}", error)))
    message = f"an execution {FAILURE_VERBS[state]} on {execution.node}"
    if execution.started is not None and execution.finished is not None and state is not ExecutionState.LOST:
        duration = max(execution.finished - execution.started, 0)
        message += f" after {format_duration(duration - duration % MILLISECOND)}"
    if execution.exit_code is not None:
        message += f", exit code {execution.exit_code}"
    return f"{message}: {error}" if error else message
