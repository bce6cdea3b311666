"""The rules that all history backends share: which record replaces another, and what is counted, kept and merged.

An execution's `run_id` is the id of its run, and also a time. Fires that were skipped or missed have records too, and
consecutive records of that kind can be merged into one."""

from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime, timedelta
from functools import lru_cache

import msgspec

from dkronpy.core.model.runs.cut_output import head_bytes
from dkronpy.core.model.runs.execution import Execution, ExecutionState, ReasonDetails
from dkronpy.core.model.runs.trial import is_trial
from dkronpy.core.values.units import DAY, SECOND, DurationNs, TimeNs
from dkronpy.storage.history.contract import DayCount, ExecutionQuery, PagePosition, RetentionPolicy

NOT_RUN_STATES = tuple(state for state in ExecutionState if not state.may_have_run)
RAN_STATES = tuple(state for state in ExecutionState if state.may_have_run)
FAILED_STATES = tuple(state for state in RAN_STATES if state.is_final and state is not ExecutionState.SUCCESS)
"""States that `RetentionPolicy.failed_count` and `failed_age` apply to."""
ENDED_STATES = (ExecutionState.SUCCESS, *FAILED_STATES)
"""The states that count in the daily statistics."""
_NOT_FAILED_STATES = tuple(state for state in RAN_STATES if state not in FAILED_STATES)

MIN_INT64 = -(1 << 63)
MAX_INT64 = (1 << 63) - 1
MAX_SPLIT_JOBS = 30
"""A query for up to this many jobs is split into one query per job."""


def run_id_bounds(query: ExecutionQuery) -> tuple[int, int]:
    """Return the first and last group that the query allows, as int64. If it allows none, first > last."""
    since = MIN_INT64 if query.since is None else query.since
    until = MAX_INT64 if query.until is None else query.until
    if query.run_id is not None:
        since = max(since, query.run_id)
        until = min(until, query.run_id)
    if since > MAX_INT64 or until < MIN_INT64:
        return 1, 0
    return max(since, MIN_INT64), min(until, MAX_INT64)


def split_by_job(query: ExecutionQuery) -> list[ExecutionQuery]:
    """Split a query for a few jobs into one query per job, and return any other query unchanged. Each job's own index
    finds its executions faster than a scan of all jobs' executions."""
    if query.jobs is None or query.job is not None or not 0 < len(query.jobs) <= MAX_SPLIT_JOBS:
        return [query]
    return [msgspec.structs.replace(query, job=job, jobs=None) for job in sorted(query.jobs)]


def newest_first(execution: Execution | PagePosition) -> tuple[int, int, str, str]:
    """Return the sort key that gives executions and cursors the order of a query's results."""
    return (-execution.run_id, -execution.attempt, execution.node, execution.job)


def should_keep_stored(old: Execution, new: Execution) -> bool:
    """Return whether the stored record `old` stays when `new`, with the same key, is written."""
    if new.is_recalled and old.state in ENDED_STATES and old.state is not ExecutionState.LOST:
        return True  # the store went back to older data, but the history did not
    return old == new or precedence(new.state) < precedence(old.state) or covers(old, new) or _is_incomplete(new, old)


def _is_incomplete(new: Execution, old: Execution) -> bool:
    """Return whether `new` is `old` with fewer details. That happens after a change of leader, if the store had no room
    for the details. The nodes report the execution again, but don't know who ended it."""
    return new in (old.without_details, msgspec.structs.replace(old, ended_by="", spool="", replaced=(), declined=()))


def precedence(state: ExecutionState) -> int:
    """Rank a state. A record only replaces a record whose state has the same or a lower rank."""
    if state is ExecutionState.LOST:
        return 1
    return 2 if state.is_final else 0


def end_time(execution: Execution) -> TimeNs | None:
    """Return the time from which a record's age is measured, or None if the record is not final."""
    if not execution.state.is_final:
        return None
    return execution.finished or execution.decided or execution.run_id


def is_deleted_until(execution: Execution, until: TimeNs) -> bool:
    """Return whether `History.delete` with this `until` deletes the execution."""
    return execution.run_id <= until or (
        execution.state is ExecutionState.SKIPPED and (end_time(execution) or until) < until
    )


def day_contribution(execution: Execution) -> tuple[str, int, int] | None:
    """Return what the execution adds to its UTC day, as (YYYY-MM-DD, successes, failures), or None."""
    state = execution.state
    if not (state.is_final and state.may_have_run) or execution.finished is None or is_trial(execution.job):
        return None
    if execution.steps is not None:  # The steps of a chain count instead.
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


def time_range_of_days(dates: Sequence[str]) -> tuple[TimeNs, TimeNs]:
    """Return the first and the last nanosecond of consecutive UTC days."""
    first, last = (int(datetime.fromisoformat(f"{day}T00:00Z").timestamp()) for day in (dates[0], dates[-1]))
    return first * SECOND, last * SECOND + DAY - 1


def count_by_day(dates: Sequence[str], ends: Iterable[tuple[TimeNs, ExecutionState, int]]) -> list[DayCount]:
    """Return the counts of these UTC days. Each item of `ends` is (end time, state, number of executions)."""
    counts: Counter[tuple[str, bool]] = Counter()
    for time, state, number in ends:
        counts[_format_day(time // DAY), state is ExecutionState.SUCCESS] += number
    return [DayCount(date, counts[date, True], counts[date, False]) for date in dates]


def covers(record: Execution, execution: Execution) -> bool:
    """Return whether `record` is a merged record that already includes the fires of `execution`."""
    return (
        record.count > 1
        and _can_merge(record, execution)
        and record.run_id <= execution.run_id
        and _last_fire(execution) <= record.last
    )


def merge_records(older: Execution, newer: Execution) -> Execution | None:
    """Merge two neighbouring records of a job if both are fires that did not run for the same reason."""
    if not _can_merge(older, newer):
        return None
    return Execution(
        job=older.job,
        run_id=older.run_id,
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
        obstacle=_merge_obstacles(older, newer),
    )


def _merge_obstacles(older: Execution, newer: Execution) -> ReasonDetails | None:
    """Return the details that hold for all fires of both records."""
    if otherwise := _shadow_skip_reason(older):
        return ReasonDetails(otherwise=otherwise)
    if older.obstacle and newer.obstacle and older.obstacle.behind and newer.obstacle.behind:
        return ReasonDetails(behind=newer.obstacle.behind)
    return None


def _can_merge(one: Execution, other: Execution) -> bool:
    """Return whether both are fires of the same job that did not run for the same reason."""
    return one.state in NOT_RUN_STATES and _merge_key(one) == _merge_key(other)


def _merge_key(record: Execution) -> tuple[object, ...]:
    return record.job, record.attempt, record.node, record.state, record.reason, _shadow_skip_reason(record)


def _shadow_skip_reason(record: Execution) -> str:
    """Return why the fire of a shadow job, which never starts anything, would not have run even for a normal job.
    Merging keeps this reason, because comparisons with the job's old scheduler need it for every fire."""
    return "" if record.obstacle is None else record.obstacle.otherwise


def _last_fire(execution: Execution) -> int:
    return max(execution.last, execution.run_id)


def max_age(execution: Execution, retention: RetentionPolicy) -> DurationNs | None:
    """Return the age up to which the execution is kept, or None if there is no limit."""
    failed = execution.state in FAILED_STATES and retention.failed_age is not None
    return retention.failed_age if failed else retention.age


def next_expiry(records: Sequence[Execution], retention: RetentionPolicy) -> TimeNs | None:
    """Return the time after which the first of `records` is too old."""
    ends = ((end_time(record), max_age(record, retention)) for record in records)
    return min((end + age for end, age in ends if end is not None and age is not None), default=None)


def select_for_deletion(records: Sequence[Execution], retention: RetentionPolicy, *, now: TimeNs) -> list[Execution]:
    """Return the records that `retention` does not keep, in the order in which to delete them. `records` must be all
    records of one job, oldest first.

    Skipped and missed fires are only deleted by age. Beyond the count limit they are merged instead."""
    expired: list[Execution] = []
    kept: list[Execution] = []
    for record in records:
        age = max_age(record, retention)
        end = end_time(record)
        if age is not None and end is not None and end < now - age:
            expired.append(record)
        else:
            kept.append(record)
    to_delete = sorted(expired, key=lambda record: end_time(record) or 0)

    def delete_up_to(run_id: int, states: Sequence[ExecutionState]) -> None:
        to_delete.extend(record for record in kept if record.state in states and record.run_id <= run_id)
        kept[:] = [record for record in kept if record.state not in states or record.run_id > run_id]

    for count, counted_states, deleted_states in count_limits(retention):
        run_ids = sorted({record.run_id for record in kept if record.state in counted_states}, reverse=True)
        if len(run_ids) > count:
            delete_up_to(run_ids[count], deleted_states)
    if retention.size is not None:
        sizes: Counter[int] = Counter()
        for record in kept:
            if record.output_size > 0:
                sizes[record.run_id] += min(record.output_size, retention.output + head_bytes(retention.output))
        total = 0
        for rank, run_id in enumerate(sorted(sizes, reverse=True)):
            total += sizes[run_id]
            # The newest run with output is always kept.
            if rank and total > retention.size:
                delete_up_to(run_id, RAN_STATES)
                break
    return to_delete


def count_limits(retention: RetentionPolicy) -> list[tuple[int, Sequence[ExecutionState], Sequence[ExecutionState]]]:
    """Return the limits on the number of runs: (limit, states counted, states deleted beyond it)."""
    failed_count = retention.count if retention.failed_count is None else retention.failed_count
    return [(retention.count, RAN_STATES, _NOT_FAILED_STATES), (failed_count, FAILED_STATES, FAILED_STATES)]


def age_limits(retention: RetentionPolicy) -> list[tuple[DurationNs | None, Sequence[ExecutionState]]]:
    """Return the age limits as (limit, states to which it applies)."""
    failed_age = retention.age if retention.failed_age is None else retention.failed_age
    return [(retention.age, (*_NOT_FAILED_STATES, *NOT_RUN_STATES)), (failed_age, FAILED_STATES)]
