"""Judges a drill: compares the fires that were due with what has started. Pure."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import pairwise
from typing import Final, NamedTuple

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import split_count
from dkronpy.core.model.runs.execution import Execution, Reason, State, Trigger
from dkronpy.core.model.runs.explanation import why
from dkronpy.core.planner.timing.fires import ON_TIME
from dkronpy.core.values.units import SECOND

_OWN_TURN: Final = frozenset({Reason.OVERLAP, Reason.GROUP_FULL})
"""Reasons for which a run waits because its job says so."""


class Mishap(StrEnum):
    """What can become of a fire, other than one start on time."""

    LATE = "late"
    SKIPPED = "skipped"
    """The job's own rules have left it out, for example because its previous run was still in flight."""
    MISSED = "missed"
    TWICE = "twice"
    LOST = "lost"
    """It ran, but its result is unknown."""


class Finding(NamedTuple):
    """What became of a job's fire (ns). `open`: it may still start."""

    mishap: Mishap
    job: str
    fire: int
    detail: str
    open: bool = False


@dataclass(frozen=True, slots=True)
class Evidence:
    """What is known about a job: the fires (ns) that were `due`, and its executions since the first of them.

    `ledger` has a (fire, node) for each process that has noted its own start. The history can't show that one execution
    started twice, or one that it never heard of. It keeps at least the newest `kept` executions."""

    job: Job
    due: Sequence[int]
    executions: Sequence[Execution]
    kept: int
    ledger: Sequence[tuple[int, str]] = ()


def judge(evidence: Evidence) -> Iterator[Finding]:
    """Yield what has gone wrong with a job's fires, oldest first."""
    scheduled = [execution for execution in evidence.executions if execution.trigger is Trigger.SCHEDULE]
    by_fire = defaultdict[int, list[Execution]](list)
    for execution in scheduled:
        by_fire[execution.fire].append(execution)
    spans = [execution for execution in scheduled if execution.count > 1]
    noted = defaultdict[int, Counter[str]](Counter)
    for fire, node in evidence.ledger:
        noted[fire][node] += 1
    pruned = len(evidence.executions) >= evidence.kept
    oldest = min(execution.group for execution in evidence.executions) if pruned else 0
    for fire in evidence.due:
        records = by_fire[fire] or [span for span in spans if span.fire <= fire <= span.last]
        if records or noted[fire] or fire >= oldest:
            yield from _of_fire(evidence.job, fire, records, noted[fire])


def _of_fire(job: Job, fire: int, records: Sequence[Execution], noted: Counter[str]) -> Iterator[Finding]:
    firsts = [record for record in records if record.attempt <= 1]  # a retry is meant to run again
    started = [record for record in firsts if record.started is not None]
    nodes = Counter(record.node for record in started) | noted
    if nodes.total() > 1 and (nodes.total() > _allowed(job, len(nodes)) or len({one.group for one in started}) > 1):
        yield Finding(Mishap.TWICE, job.name, fire, f"started on {', '.join(sorted(nodes.elements()))}")
    if not records and not noted:
        yield Finding(Mishap.MISSED, job.name, fire, "there is no record of it", open=True)
    for record in firsts:
        if record.started is not None:
            if record.started - fire >= ON_TIME and record.waited_for not in _OWN_TURN:
                yield Finding(Mishap.LATE, job.name, fire, f"by {(record.started - fire) / SECOND:.1f} s")
        elif record.state is State.SKIPPED:
            yield Finding(Mishap.SKIPPED, job.name, fire, why(record))
        elif record.state is State.MISSED:
            partly = f"it ran on {', '.join(sorted(nodes))}, but not on every node: {record.error}"
            yield Finding(Mishap.MISSED, job.name, fire, partly if nodes else why(record))
        elif record.state is State.LOST and not noted[record.node]:
            yield Finding(Mishap.MISSED, job.name, fire, f"it was lost on {record.node} before it was seen to start")
        elif not record.state.final and record.reason not in _OWN_TURN and not noted[record.node]:
            detail = why(record) or f"{record.node} has not started it"
            yield Finding(Mishap.MISSED, job.name, fire, detail, open=True)


def _allowed(job: Job, nodes: int) -> int:
    """Return how often a fire may start on this many nodes: once on each, up to the count in the job's tags."""
    return min([nodes, *(count for _, count in map(split_count, job.tags.values()) if count is not None)])


def silence(starts: Iterable[int], since: int, until: int, now: int) -> int:
    """Return the longest time (ns) without a start, of those that begin in [since, until)."""
    times = sorted([since, *(start for start in starts if start > since), now])
    return max((after - before for before, after in pairwise(times) if before < until), default=0)
