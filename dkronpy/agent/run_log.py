"""Logs the runs of this node, for SIGQUIT."""

import logging
from collections.abc import Callable, Sequence
from typing import Final

from dkronpy.core.model.nodes.messages import ExecutionStatus
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import MILLISECOND, SECOND, TimeNs, format_approximate_duration

log = logging.getLogger(__name__)

MAX_LINES_PER_LIST: Final = 50


def log_node(running: Sequence[ExecutionStatus], now: TimeNs) -> None:
    """Log the executions on this node. A worker node knows nothing of the other nodes' runs."""
    log.info("%d runs are in flight on this node", len(running))

    def describe(run: ExecutionStatus) -> tuple[str, str, str]:
        text = "starting" if run.started is None else f"running {format_time(run.started, now)}"
        return run.key.job, run.key.id, text

    log_items(sorted(running, key=lambda run: (run.started or now, run.key)), describe)


def log_items[Item](items: Sequence[Item], describe: Callable[[Item], tuple[str, str, str]]) -> None:
    """Log a line for each of the first items. `describe` returns an item's (job, execution id, text)."""
    for job, execution, text in map(describe, items[:MAX_LINES_PER_LIST]):
        log.info("%s", text, extra={"job": job} | ({"execution": execution} if execution else {}))
    if len(items) > MAX_LINES_PER_LIST:
        log.info("and %d more", len(items) - MAX_LINES_PER_LIST)


def format_time(time: TimeNs, now: TimeNs) -> str:
    """Return a time and its distance: `since 2026-11-21T07:00:00Z (5m)`, `at 2026-11-21T07:10:00Z (in 5m)`."""
    shown = format_rfc3339(time - time % MILLISECOND)
    span = format_approximate_duration(abs(time - now) / SECOND)
    return f"at {shown} (in {span})" if time > now else f"since {shown} ({span})"
