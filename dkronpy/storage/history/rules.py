"""The rules that every history follows: which record wins, what is counted, what is kept, which records are merged."""

from __future__ import annotations

from collections import Counter
from datetime import UTC, datetime
from functools import lru_cache
from typing import TYPE_CHECKING

import msgspec

from dkronpy.core.model.runs.execution import Execution, Obstacle, State
from dkronpy.core.values.units import DAY
from dkronpy.storage.history.contract import DayCount

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from dkronpy.storage.history.contract import Query, Retention

IDLE = tuple(state for state in State if not state.ran)
"""States of fires that did not run: skipped and missed."""
RAN = tuple(state for state in State if state.ran)
FAILED = tuple(state for state in RAN if state.final and state is not State.SUCCESS)
"""States that `Retention.failed_count` and `failed_age` apply to."""
ENDED = (State.SUCCESS, *FAILED)
"""States that count in the statistics of days."""
_NOT_FAILED = tuple(state for state in RAN if state not in FAILED)

"""Nanoseconds."""
LOWEST, HIGHEST = -(1 << 63), (1 << 63) - 1
_FEW = 30
"""Up to so many jobs are looked up one by one."""


def bounds(query: Query) -> tuple[int, int]:
    """Return the first and last group that the query allows, as int64. If it allows none, first > last."""
    since = LOWEST if query.since is None else query.since
    until = HIGHEST if query.until is None else query.until
    if query.group is not None:
        since, until = max(since, query.group), min(until, query.group)
    if since > HIGHEST or until < LOWEST:
        return 1, 0
    return max(since, LOWEST), min(until, HIGHEST)


def parts_of(query: Query) -> list[Query]:
    """Return queries that together find the same, each with its own executions: one for each of a few jobs. They are
    found sooner in the indexes of their jobs than among the executions of all."""
    if query.jobs is None or query.job is not None or not 0 < len(query.jobs) <= _FEW:
        return [query]
    return [msgspec.structs.replace(query, job=job, jobs=None) for job in sorted(query.jobs)]


def newest_first(execution: Execution) -> tuple[int, int, str, str]:
    """The order of a query, as a sort key."""
    return (-execution.group, -execution.attempt, execution.node, execution.job)


def keeps(old: Execution, new: Execution) -> bool:
    """Whether the stored record `old` stays when `new`, with the same key, is written."""
    if new.recalled and old.state in ENDED and old.state is not State.LOST:
        return True  # the store went back to older data, but the history did not
    return old == new or not replaces(new.state, old.state) or covers(old, new) or _is_incomplete(new, old)


def _is_incomplete(new: Execution, old: Execution) -> bool:
    """Whether a record only lacks details that another has. That happens after a change of leader, if the store had no
    room for them. The nodes report them again, but don't know who ended an execution."""
    return new in (old.outline, msgspec.structs.replace(old, ended_by="", spool="", replaced=(), declined=()))


def replaces(new: State, old: State) -> bool:
    """Whether a record in state `new` may replace one in state `old` with the same key."""
    if not old.final:
        return True
    return new.final and (new is not State.LOST or old is State.LOST)


def ended(execution: Execution) -> int | None:
    """Return the time (ns) from which a final record ages; None if it is not final."""
    if not execution.state.final:
        return None
    return execution.finished or execution.decided or execution.group


def deleted(execution: Execution, until: int) -> bool:
    """Whether `History.delete` with this `until` (ns) deletes the execution."""
    return execution.group <= until or (execution.state is State.SKIPPED and (ended(execution) or until) < until)


def outcome(execution: Execution) -> tuple[str, int, int] | None:
    """Return the execution's contribution to its UTC day, as (YYYY-MM-DD, successes, failures); None if it has none."""
    state = execution.state
    if not (state.final and state.ran) or execution.finished is None:
        return None
    success = execution.success
    return _date(execution.finished // DAY), int(success), int(not success)


@lru_cache(maxsize=64)
def _date(day: int) -> str:
    """Return the date that is `day` days after 1970-01-01."""
    return datetime.fromtimestamp(day * 86_400, UTC).date().isoformat()


def span_of(dates: Sequence[str]) -> tuple[int, int]:
    """Return the first and the last time (ns) of consecutive UTC days."""
    first, last = (int(datetime.fromisoformat(f"{day}T00:00Z").timestamp()) for day in (dates[0], dates[-1]))
    return first * 1_000_000_000, last * 1_000_000_000 + DAY - 1


def counted(dates: Sequence[str], ends: Iterable[tuple[int, State, int]]) -> list[DayCount]:
    """Return the counts of these UTC days. `ends` says how many executions ended at a time (ns), as (time, state,
    number)."""
    counts: Counter[tuple[str, bool]] = Counter()
    for time, state, number in ends:
        counts[_date(time // DAY), state is State.SUCCESS] += number
    return [DayCount(date, counts[date, True], counts[date, False]) for date in dates]


def covers(record: Execution, execution: Execution) -> bool:
    """Whether `record` is a merged one that already includes the fires of `execution`."""
    return (
        record.count > 1
        and _alike(record, execution)
        and record.group <= execution.group
        and _end(execution) <= record.last
    )


def merged(older: Execution, newer: Execution) -> Execution | None:
    """Return one record for two neighbouring records of a job; None unless both are fires that did not run for the same
    reason."""
    if not _alike(older, newer):
        return None
    return Execution(
        job=older.job,
        group=older.group,
        attempt=older.attempt,
        node=older.node,
        state=older.state,
        reason=older.reason,
        trigger=older.trigger,
        fire=older.fire,
        decided=newer.decided,
        finished=newer.finished,
        epoch=newer.epoch,
        last=max(_end(older), _end(newer)),
        count=older.count + newer.count,
        obstacle=Obstacle(otherwise=otherwise) if (otherwise := _otherwise(older)) else None,
    )


def _alike(one: Execution, other: Execution) -> bool:
    """Whether both are fires of the same job that did not run for the same reason."""
    return one.state in IDLE and _kind(one) == _kind(other)


def _kind(record: Execution) -> tuple[object, ...]:
    return record.job, record.attempt, record.node, record.state, record.reason, _otherwise(record)


def _otherwise(record: Execution) -> str:
    """Return why a shadow would not have run. A comparison with a copy of old records needs that for every fire."""
    return "" if record.obstacle is None else record.obstacle.otherwise


def _end(execution: Execution) -> int:
    return max(execution.last, execution.group)


def age_of(execution: Execution, retention: Retention) -> int | None:
    """Return the age (ns) up to which the execution is kept; None if it has no limit."""
    failed = execution.state in FAILED and retention.failed_age is not None
    return retention.failed_age if failed else retention.age


def due(records: Sequence[Execution], retention: Retention) -> int | None:
    """Return the time (ns) after which the first of `records` is too old."""
    ends = ((ended(record), age_of(record, retention)) for record in records)
    return min((end + age for end, age in ends if end is not None and age is not None), default=None)


def excess(records: Sequence[Execution], retention: Retention, *, now: int) -> list[Execution]:
    """Return the records that `retention` does not keep, in the order in which to delete them. `records` are all those
    of one job, oldest first.

    Skipped and missed fires are deleted by age only. Those beyond the count are merged instead."""
    aged: list[tuple[int, int]] = []
    for number, record in enumerate(records):
        age, end = age_of(record, retention), ended(record)
        if age is not None and end is not None and end < now - age:
            aged.append((end, number))
    gone = {number: None for _, number in sorted(aged)}
    for count, counted, deleted_states in counts(retention):
        groups = sorted({r.group for n, r in enumerate(records) if n not in gone and r.state in counted})
        too_many = groups[: max(len(groups) - count, 0)]
        if too_many:
            gone |= _until(too_many[-1], deleted_states, records, gone)
    if retention.size is not None:
        sizes: Counter[int] = Counter()
        for n, r in enumerate(records):
            if n not in gone and r.output_size > 0:
                sizes[r.group] += min(r.output_size, retention.output)
        total = 0
        for place, group in enumerate(sorted(sizes, reverse=True)):
            total += sizes[group]
            if place and total > retention.size:
                gone |= _until(group, RAN, records, gone)
                break
    return [records[number] for number in gone]


def counts(retention: Retention) -> list[tuple[int, Sequence[State], Sequence[State]]]:
    """Return the limits on the number of runs: (limit, states counted, states deleted beyond it)."""
    if retention.failed_count is None:
        return [(retention.count, RAN, RAN)]
    return [(retention.count, RAN, _NOT_FAILED), (retention.failed_count, FAILED, FAILED)]


def ages(retention: Retention) -> list[tuple[int | None, Sequence[State]]]:
    """Return how old (ns) executions may get: (limit, states)."""
    failed_age = retention.age if retention.failed_age is None else retention.failed_age
    return [(retention.age, (*_NOT_FAILED, *IDLE)), (failed_age, FAILED)]


def _until(group: int, states: Sequence[State], records: Sequence[Execution], gone: dict[int, None]) -> dict[int, None]:
    """Return the numbers of the records in `states` up to `group` that are not yet in `gone`."""
    return {n: None for n, r in enumerate(records) if n not in gone and r.state in states and r.group <= group}
