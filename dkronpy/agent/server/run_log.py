"""Logs the running, queued and upcoming runs of the cluster, for SIGQUIT."""

import logging
from collections import Counter

from dkronpy.agent.run_log import format_time, log_items
from dkronpy.api.base.job_json import JobJsonCache
from dkronpy.core.model.records import DEFAULT_GROUP_SLOTS
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Trigger
from dkronpy.core.model.runs.explanation import explain_reason
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.mirror import Mirror

log = logging.getLogger(__name__)


async def log_cluster(mirror: Mirror, jobs: JobJsonCache, now: TimeNs) -> None:
    """Log the running, queued and upcoming runs of the whole cluster, from `mirror`, the server's copy of the store."""
    if mirror.fault is not None:
        log.warning("%s: what follows may be out of date", mirror.fault)
    runs = sorted(mirror.in_flight(), key=lambda run: (run.started or run.decided, run.key))
    active = [run for run in runs if run.state is not ExecutionState.QUEUED]
    waiting = [run for run in runs if run.state is ExecutionState.QUEUED]
    upcoming = [(time, job, Trigger.SCHEDULE) for time, job in await jobs.upcoming()]
    upcoming += [(trigger.value.at, job, trigger.value.kind) for (job, _), trigger in mirror.triggers.items()]
    paused = "; all scheduling is paused" if mirror.pause is not None and mirror.pause.value.is_active else ""
    log.info("%d in flight, %d waiting, %d to come%s", len(active), len(waiting), len(upcoming), paused)

    # A run takes one slot of its concurrency group, even if it has executions on several nodes.
    used = Counter({(run.job, run.run_id): run.concurrency_group for run in active}.values())

    def describe_slots(run: Execution) -> str:
        if not (name := run.concurrency_group):
            return ""
        group = mirror.concurrency_groups.get(name)
        slots = DEFAULT_GROUP_SLOTS if group is None else group.value.max
        return f"; {used[name]} of {slots} places in {name} are taken"

    log_items(active, lambda run: (run.job, run.id, f"{_describe_progress(run, now)}{describe_slots(run)}"))
    log_items(waiting, lambda run: (run.job, run.id, _describe_wait(run, now)))
    log_items(sorted(upcoming), lambda run: (run[1], "", f"next run ({run[2]}) {format_time(run[0], now)}"))


def _describe_progress(run: Execution, now: TimeNs) -> str:
    if run.started is None:
        return f"starting on {run.node}"
    return f"running on {run.node} {format_time(run.started, now)}"


def _describe_wait(run: Execution, now: TimeNs) -> str:
    if run.is_waiting or run.awaits_slot:
        return f"waiting {format_time(run.decided, now)}: {explain_reason(run)}"
    return f"attempt {run.attempt} on {run.node} {format_time(run.not_before, now)}"
