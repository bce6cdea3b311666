"""Updates the counters and statistics in a job's state, and derives its usual run time from them."""

from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.model.runs.statistics import ExecutionSummary, RunStatistics
from dkronpy.core.planner.state.state_table import DigestPosition
from dkronpy.core.values.units import DurationNs, TimeNs

DURATION_SAMPLE_SIZE: Final = 5
"""The number of successful runs from which a job's usual duration is computed."""


def usual_duration(state: JobState) -> DurationNs | None:
    """Return the median duration of the job's newest successful runs, or None if there are too few."""
    durations = _recent_durations(state)
    return sorted(durations)[DURATION_SAMPLE_SIZE // 2] if len(durations) == DURATION_SAMPLE_SIZE else None


def _append_durations(state: JobState, *durations: DurationNs) -> tuple[DurationNs, ...]:
    return (*_recent_durations(state), *durations)[-DURATION_SAMPLE_SIZE:]


def _recent_durations(state: JobState) -> tuple[DurationNs, ...]:
    """Return the newest durations. Release 0.1 kept only the average of all runs, which stands in for them."""
    statistics = state.figures
    if state.durations or min(state.success_count, statistics.observed) < DURATION_SAMPLE_SIZE:
        return state.durations
    return (statistics.run_time // statistics.observed,) * DURATION_SAMPLE_SIZE


def count_execution(state: JobState, execution: Execution, digested: DigestPosition) -> JobState:
    """Return the job's state with one more execution counted, which has ended or was missed. The observations up to
    `digested` are dropped from the state, because the history holds them."""
    finished = execution.finished or 0
    if not execution.state.may_have_run:
        last_missed = max(state.last_missed or 0, finished)
        return replace(state, missed_count=state.missed_count + execution.count, last_missed=last_missed)
    statistics = _add_to_statistics(state.figures, execution, digested)
    started = execution.started
    has_usual_duration = started is not None and execution.reason != Reason.NOTHING_TO_DO
    summary = ExecutionSummary(
        execution.id,
        execution.scheduled_time,
        started,
        finished,
        execution.exit_code,
        execution.usage,
        execution.reported,
    )
    if execution.success:
        return replace(
            state,
            success_count=state.success_count + 1,
            last_success=max(state.last_success or 0, finished),
            last_good=_later_of(state.last_good, summary),
            figures=statistics,
            longest=max(state.longest, finished - (started or finished)),
            durations=_append_durations(state, max(finished - (started or 0), 0))
            if has_usual_duration
            else state.durations,
            outputs=state.outputs + 1 if execution.output_size else 0,
        )
    return replace(
        state,
        error_count=state.error_count + 1,
        last_error=max(state.last_error or 0, finished),
        last_bad=_later_of(state.last_bad, summary),
        figures=statistics,
    )


def _add_to_statistics(statistics: RunStatistics, execution: Execution, digested: DigestPosition) -> RunStatistics:
    """Add an execution to the statistics, with its duration and latency if they are known."""
    state = execution.state
    statistics = replace(
        statistics,
        changes=statistics.changes + 1,
        timed_out=statistics.timed_out + (state is ExecutionState.TIMED_OUT),
        killed=statistics.killed + (state is ExecutionState.KILLED),
        lost=statistics.lost + (state is ExecutionState.LOST),
        cpu=statistics.cpu + (execution.usage.cpu if execution.usage else 0),
    )
    if state is ExecutionState.LOST or execution.started is None or execution.finished is None:
        return statistics
    duration = max(execution.finished - execution.started, 0)
    latency = max(execution.started - execution.fire, 0)
    origin, number = digested
    return statistics.with_observation(duration, latency, digested=number if origin == statistics.origin else 0)


def _later_of(old: ExecutionSummary | None, new: ExecutionSummary) -> ExecutionSummary:
    return new if old is None or new.finished >= old.finished else old


def add_counter_difference(state: JobState, new: JobState, old: JobState) -> JobState:
    """Return the job's state with the executions added that `new` counts and `old` does not."""
    successes = new.success_count - old.success_count
    durations = new.durations[-successes:] if successes > 0 else ()
    return replace(
        _with_later_times(state, new),
        success_count=state.success_count + successes,
        error_count=state.error_count + new.error_count - old.error_count,
        missed_count=state.missed_count + new.missed_count - old.missed_count,
        figures=state.figures.add_difference(new.figures, old.figures),
        longest=max(state.longest, new.longest),
        durations=_append_durations(state, *durations),
        last_good=state.last_good if new.last_good is None else _later_of(state.last_good, new.last_good),
        last_bad=state.last_bad if new.last_bad is None else _later_of(state.last_bad, new.last_bad),
    )


def _with_later_times(state: JobState, other: JobState) -> JobState:
    return replace(
        state,
        last_success=max(state.last_success or 0, other.last_success or 0) or None,
        last_error=max(state.last_error or 0, other.last_error or 0) or None,
        last_missed=max(state.last_missed or 0, other.last_missed or 0) or None,
    )


def restore_counters(state: JobState, backup: JobState) -> JobState:
    """Return the job's state with the counters of a backup. As in Dkron, the larger counts and the later times win."""
    return replace(
        _with_later_times(state, backup),
        success_count=max(state.success_count, backup.success_count),
        error_count=max(state.error_count, backup.error_count),
        missed_count=max(state.missed_count, backup.missed_count),
        status=state.status or backup.status,
    )


def reset_counters(state: JobState, now: TimeNs) -> JobState:
    empty = JobState(figures=RunStatistics(origin=now))
    counts = ("success_count", "error_count", "missed_count", "figures", "longest", "durations", "outputs", "imported")
    results = (
        "last_success",
        "last_error",
        "last_missed",
        "last_good",
        "last_bad",
        "status",
        "status_run_id",
        "status_time",
        "check",
    )
    return replace(state, **{field: getattr(empty, field) for field in (*counts, *results)})
