"""Judges a failover drill by comparing each fire with the runs that started."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import pairwise
from typing import Final, NamedTuple

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import split_tag_count
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, Trigger
from dkronpy.core.model.runs.explanation import explain_reason
from dkronpy.core.planner.timing.fires import ON_TIME_TOLERANCE_NS
from dkronpy.core.values.units import SECOND, DurationNs, TimeNs
from dkronpy.storage.history.contract import RetentionPolicy
from dkronpy.storage.history.rules import FAILED_STATES

_QUEUED_REASONS: Final = frozenset({Reason.OVERLAP, Reason.GROUP_FULL})
"""With these reasons, a run waits because of its job's own settings, which is not the drill's fault."""


class FireAnomaly(StrEnum):
    """What can become of a fire, other than one start on time."""

    LATE = "late"
    SKIPPED = "skipped"
    """The job's own rules skipped the fire, for example because its previous run was still in flight."""
    MISSED = "missed"
    TWICE = "twice"
    LOST = "lost"
    """The job ran, but its result is unknown."""


class FireFinding(NamedTuple):
    """Something that went wrong with one fire of a job."""

    anomaly: FireAnomaly
    job: str
    fire: TimeNs
    detail: str
    may_still_start: bool = False


@dataclass(frozen=True, slots=True)
class DrillEvidence:
    """The fires of a job that were `due` during the drill, and its executions since the first of them.

    `ledger` has a (fire, node) for each process that logged its own start, because the run history can't show double or
    unrecorded starts. The history keeps the newest `kept` executions, unless they were due before `pruned_before`."""

    job: Job
    due: Sequence[TimeNs]
    executions: Sequence[Execution]
    kept: int
    ledger: Sequence[tuple[TimeNs, str]] = ()
    pruned_before: TimeNs = 0


def find_pruning_horizon(policy: RetentionPolicy, executions: Sequence[Execution], now: TimeNs) -> TimeNs:
    """Return the time before which the limits other than `count` may have deleted some of a job's executions."""
    horizons = [now - age for age in (policy.age, policy.failed_age) if age is not None]
    failed = {execution.run_id for execution in executions if execution.state in FAILED_STATES}
    if policy.failed_count and len(failed) >= policy.failed_count:
        horizons.append(min(failed))
    size = sum(execution.output_size for execution in executions)
    if policy.size is not None and 2 * size > policy.size:  # Otherwise there is room for as much again.
        horizons.append(min(execution.run_id for execution in executions))
    return max(horizons, default=0)


def find_anomalies(evidence: DrillEvidence) -> Iterator[FireFinding]:
    """Yield what has gone wrong with a job's fires, oldest first."""
    scheduled = [execution for execution in evidence.executions if execution.trigger is Trigger.SCHEDULE]
    by_fire = defaultdict[int, list[Execution]](list)
    for execution in scheduled:
        by_fire[execution.fire].append(execution)
    # One record can stand for several fires in a row that did not run.
    spans = [execution for execution in scheduled if execution.count > 1]
    logged = defaultdict[int, Counter[str]](Counter)
    for fire, node in evidence.ledger:
        logged[fire][node] += 1
    pruned = len(evidence.executions) >= evidence.kept
    oldest = min(execution.run_id for execution in evidence.executions) if pruned else 0
    for fire in evidence.due:
        records = by_fire[fire] or [span for span in spans if span.fire <= fire <= span.last]
        # An old fire without a record proves nothing if the history has been pruned.
        if records or logged[fire] or fire >= max(oldest, evidence.pruned_before):
            yield from _check_fire(evidence.job, fire, records, logged[fire])


def _check_fire(job: Job, fire: TimeNs, records: Sequence[Execution], logged: Counter[str]) -> Iterator[FireFinding]:
    first_attempts = [record for record in records if record.attempt <= 1]  # a retry is meant to run again
    started = [record for record in first_attempts if record.started is not None]
    nodes = Counter(record.node for record in started) | logged
    run_ids = {record.run_id for record in started}
    if nodes.total() > 1 and (nodes.total() > _allowed_starts(job, len(nodes)) or len(run_ids) > 1):
        yield FireFinding(FireAnomaly.TWICE, job.name, fire, f"started on {', '.join(sorted(nodes.elements()))}")
    if not records and not logged:
        yield FireFinding(FireAnomaly.MISSED, job.name, fire, "there is no record of it", may_still_start=True)
    for record in first_attempts:
        if record.started is not None:
            if record.started - fire >= ON_TIME_TOLERANCE_NS and record.waited_for not in _QUEUED_REASONS:
                yield FireFinding(FireAnomaly.LATE, job.name, fire, f"by {(record.started - fire) / SECOND:.1f} s")
        elif record.state is ExecutionState.SKIPPED:
            yield FireFinding(FireAnomaly.SKIPPED, job.name, fire, explain_reason(record))
        elif record.state is ExecutionState.MISSED:
            partly = f"it ran on {', '.join(sorted(nodes))}, but not on every node: {record.error}"
            yield FireFinding(FireAnomaly.MISSED, job.name, fire, partly if nodes else explain_reason(record))
        elif record.state is ExecutionState.LOST and not logged[record.node]:
            detail = f"it was lost on {record.node} before it was seen to start"
            yield FireFinding(FireAnomaly.MISSED, job.name, fire, detail)
        elif not record.state.is_final and record.reason not in _QUEUED_REASONS and not logged[record.node]:
            detail = explain_reason(record) or f"{record.node} has not started it"
            yield FireFinding(FireAnomaly.MISSED, job.name, fire, detail, may_still_start=True)


def _allowed_starts(job: Job, nodes: int) -> int:
    """Return how often a fire may start on this many nodes: once on each, up to the count in the job's tags."""
    return min([nodes, *(count for _, count in map(split_tag_count, job.tags.values()) if count is not None)])


def longest_gap(starts: Iterable[TimeNs], since: TimeNs, until: TimeNs, now: TimeNs) -> DurationNs:
    """Return the longest gap between starts. Only gaps that begin in [since, until) count."""
    times = sorted([since, *(start for start in starts if start > since), now])
    return max((after - before for before, after in pairwise(times) if before < until), default=0)
