"""The rules that all history backends share: which record replaces another, and what is counted, kept and merged.

An execution's `group` is the id of its run, and also a time. A fire is a time at which a job was due. Fires that were
skipped or missed have records too, and consecutive records of that kind can be merged into one."""

from __future__ import annotations

from collections import Counter
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from typing import TYPE_CHECKING

import msgspec

from dkronpy.core.model.runs.execution import Execution, Obstacle, State
from dkronpy.core.values.units import DAY, SECOND, DurationNs, TimeNs
from dkronpy.storage.history.contract import DayCount

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from dkronpy.storage.history.contract import Query, Retention

IDLE = tuple(state for state in State if not state.ran)
RAN = tuple(state for state in State if state.ran)
FAILED = tuple(state for state in RAN if state.final and state is not State.SUCCESS)
"""States that `RetentionPolicy.failed_count` and `failed_age` apply to."""
ENDED = (State.SUCCESS, *FAILED)
"""The states that count in the daily statistics."""
_NOT_FAILED_STATES = tuple(state for state in RAN if state not in FAILED)

LOWEST, HIGHEST = -(1 << 63), (1 << 63) - 1
_MAX_SPLIT_JOBS = 30
"""A query for up to this many jobs is split into one query per job."""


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
    """Split a query for a few jobs into one query per job, and return any other query unchanged. Each job's own index
    finds its executions faster than a scan of all jobs' executions."""
    if query.jobs is None or query.job is not None or not 0 < len(query.jobs) <= _MAX_SPLIT_JOBS:
        return [query]
    return [msgspec.structs.replace(query, job=job, jobs=None) for job in sorted(query.jobs)]


def newest_first(execution: Execution) -> tuple[int, int, str, str]:
    """Return the sort key that gives executions the order of a query's results."""
    return (-execution.group, -execution.attempt, execution.node, execution.job)


def keeps(old: Execution, new: Execution) -> bool:
    """Return whether the stored record `old` stays when `new`, with the same key, is written."""
    if new.recalled and old.state in ENDED and old.state is not State.LOST:
        return True  # the store went back to older data, but the history did not
    return old == new or not replaces(new.state, old.state) or covers(old, new) or _is_incomplete(new, old)


def _is_incomplete(new: Execution, old: Execution) -> bool:
    """Return whether `new` is `old` with fewer details. That happens after a change of leader, if the store had no room
    for the details. The nodes report the execution again, but don't know who ended it."""
    return new in (old.outline, msgspec.structs.replace(old, ended_by="", spool="", replaced=(), declined=()))


def replaces(new: State, old: State) -> bool:
    """Return whether a record in state `new` may replace one in state `old` with the same key."""
    if not old.final:
        return True
    return new.final and (new is not State.LOST or old is State.LOST)


def ended(execution: Execution) -> TimeNs | None:
    """Return the time from which a record's age is measured, or None if the record is not final."""
    if not execution.state.final:
        return None
    return execution.finished or execution.decided or execution.group


def deleted(execution: Execution, until: TimeNs) -> bool:
    """Return whether `History.delete` with this `until` deletes the execution."""
    return execution.group <= until or (execution.state is State.SKIPPED and (ended(execution) or until) < until)


def outcome(execution: Execution) -> tuple[str, int, int] | None:
    """Return the execution's contribution to its UTC day, as (YYYY-MM-DD, successes, failures), or None if it has
    none."""
    state = execution.state
    if not (state.final and state.ran) or execution.finished is None:
        return None
    success = execution.success
    return _format_day(execution.finished // DAY), int(success), int(not success)


@lru_cache(maxsize=64)
def _format_day(day: int) -> str:
    """Return the date that is `day` days after 1970-01-01."""
    return datetime.fromtimestamp(day * 86_400, UTC).date().isoformat()


def recent_dates(days: int, today: str) -> list[str]:
    """Return the dates (YYYY-MM-DD) of the last `days` days up to `today`, oldest first."""
    return [(datetime.fromisoformat(today) - timedelta(back)).date().isoformat() for back in reversed(range(days))]


def span_of(dates: Sequence[str]) -> tuple[TimeNs, TimeNs]:
    """Return the first and the last nanosecond of consecutive UTC days."""
    first, last = (int(datetime.fromisoformat(f"{day}T00:00Z").timestamp()) for day in (dates[0], dates[-1]))
    return first * SECOND, last * SECOND + DAY - 1


def counted(dates: Sequence[str], ends: Iterable[tuple[TimeNs, State, int]]) -> list[DayCount]:
    """Return the counts of these UTC days. Each item of `ends` is (end time, state, number of executions)."""
    counts: Counter[tuple[str, bool]] = Counter()
    for time, state, number in ends:
        counts[_format_day(time // DAY), state is State.SUCCESS] += number
    return [DayCount(date, counts[date, True], counts[date, False]) for date in dates]


def covers(record: Execution, execution: Execution) -> bool:
    """Return whether `record` is a merged record that already includes the fires of `execution`."""
    return (
        record.count > 1
        and _can_merge(record, execution)
        and record.group <= execution.group
        and _last_fire(execution) <= record.last
    )


def merged(older: Execution, newer: Execution) -> Execution | None:
    """Merge two neighbouring records of a job. Return None unless both are fires that did not run for the same
    reason."""
    if not _can_merge(older, newer):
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
        last=max(_last_fire(older), _last_fire(newer)),
        count=older.count + newer.count,
        obstacle=Obstacle(otherwise=otherwise) if (otherwise := _shadow_skip_reason(older)) else None,
    )


def _can_merge(one: Execution, other: Execution) -> bool:
    """Return whether both are fires of the same job that did not run for the same reason."""
    return one.state in IDLE and _merge_key(one) == _merge_key(other)


def _merge_key(record: Execution) -> tuple[object, ...]:
    return record.job, record.attempt, record.node, record.state, record.reason, _shadow_skip_reason(record)


def _shadow_skip_reason(record: Execution) -> str:
    """Return why the fire of a shadow job, which never starts anything, would not have run even for a normal job.
    Merging keeps this reason, because comparisons with the job's old scheduler need it for every fire."""
    return "" if record.obstacle is None else record.obstacle.otherwise


def _last_fire(execution: Execution) -> int:
    return max(execution.last, execution.group)


def age_of(execution: Execution, retention: Retention) -> DurationNs | None:
    """Return the age up to which the execution is kept, or None if there is no limit."""
    failed = execution.state in FAILED and retention.failed_age is not None
    return retention.failed_age if failed else retention.age


def due(records: Sequence[Execution], retention: Retention) -> TimeNs | None:
    """Return the time after which the first of `records` is too old."""
    ends = ((ended(record), age_of(record, retention)) for record in records)
    return min((end + age for end, age in ends if end is not None and age is not None), default=None)


def excess(records: Sequence[Execution], retention: Retention, *, now: TimeNs) -> list[Execution]:
    """Return the records that `retention` does not keep, in the order in which to delete them. `records` must be all
    records of one job, oldest first.

    Skipped and missed fires are only deleted by age. Beyond the count limit they are merged instead."""
    expired: list[tuple[int, int]] = []
    for index, record in enumerate(records):
        age, end = age_of(record, retention), ended(record)
        if age is not None and end is not None and end < now - age:
            expired.append((end, index))
    to_delete = {index: None for _, index in sorted(expired)}
    for count, counted_states, deleted_states in counts(retention):
        groups = sorted(
            {
                record.group
                for index, record in enumerate(records)
                if index not in to_delete and record.state in counted_states
            }
        )
        too_many = groups[: max(len(groups) - count, 0)]
        if too_many:
            to_delete |= _select_up_to(too_many[-1], deleted_states, records, to_delete)
    if retention.size is not None:
        sizes: Counter[int] = Counter()
        for index, record in enumerate(records):
            if index not in to_delete and record.output_size > 0:
                sizes[record.group] += min(record.output_size, retention.output)
        total = 0
        for rank, group in enumerate(sorted(sizes, reverse=True)):
            total += sizes[group]
            # The newest run with output is always kept.
            if rank and total > retention.size:
                to_delete |= _select_up_to(group, RAN, records, to_delete)
                break
    return [records[index] for index in to_delete]


def counts(retention: Retention) -> list[tuple[int, Sequence[State], Sequence[State]]]:
    """Return the limits on the number of runs: (limit, states counted, states deleted beyond it)."""
    if retention.failed_count is None:
        return [(retention.count, RAN, RAN)]
    return [(retention.count, RAN, _NOT_FAILED_STATES), (retention.failed_count, FAILED, FAILED)]


def ages(retention: Retention) -> list[tuple[DurationNs | None, Sequence[State]]]:
    """Return the age limits as (limit, states to which it applies)."""
    failed_age = retention.age if retention.failed_age is None else retention.failed_age
    return [(retention.age, (*_NOT_FAILED_STATES, *IDLE)), (failed_age, FAILED)]


def _select_up_to(
    group: int, states: Sequence[State], records: Sequence[Execution], to_delete: dict[int, None]
) -> dict[int, None]:
    """Return the indexes of the records in `states` up to `group` that are not yet in `to_delete`."""
    return {
        index: None
        for index, record in enumerate(records)
        if index not in to_delete and record.state in states and record.group <= group
    }
