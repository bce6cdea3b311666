"""A job's counters, figures and usual duration."""

from __future__ import annotations

from typing import Final, TypeAlias

import msgspec

from dkronpy.core.model.job import JobState, JobStatus
from dkronpy.core.model.runs.execution import Execution, State
from dkronpy.core.model.runs.figures import Figures, RunMark
from dkronpy.core.options.checks import CheckStatus

# ---- How long a job's successful runs usually take.

KNOWN: Final = 5
"""How many runs it takes to know what is usual for a job."""


def usual_duration(state: JobState) -> int | None:
    """Return how long (ns) a successful run of the job usually takes: the median of the newest ones. None while too few
    are known."""
    known = _durations(state)
    return sorted(known)[KNOWN // 2] if len(known) == KNOWN else None


def with_duration(state: JobState, duration: int) -> tuple[int, ...]:
    """Return the newest durations after another successful run."""
    return (*_durations(state), duration)[-KNOWN:]


def _durations(state: JobState) -> tuple[int, ...]:
    """Return the newest durations. Release 0.1 kept only the average of all runs, which stands in for them."""
    figures = state.figures
    if state.durations or min(state.success_count, figures.observed) < KNOWN:
        return state.durations
    return (figures.run_time // figures.observed,) * KNOWN


# ---- A job's counters and figures, which its state in the store holds.

Folded: TypeAlias = tuple[int, int]
"""How many of a job's observations the digests in the history hold, as (origin of the figures, number)."""


def counted(state: JobState, execution: Execution, folded: Folded) -> JobState:
    """Return the job's state with one more execution that ended, or that should have run and was given up. `folded`
    observations are dropped from the state, because the history holds them."""
    finished = execution.finished or 0
    if not execution.state.ran:
        return msgspec.structs.replace(
            state,
            missed_count=state.missed_count + execution.count,
            last_missed=max(state.last_missed or 0, finished),
        )
    figures = _observe(state.figures, execution, folded)
    mark = RunMark(
        execution.id,
        execution.fire,
        execution.started,
        finished,
        execution.exit_code,
        execution.usage,
        execution.reported,
    )
    if execution.success:
        started = execution.started
        return msgspec.structs.replace(
            state,
            success_count=state.success_count + 1,
            last_success=max(state.last_success or 0, finished),
            last_good=_later(state.last_good, mark),
            figures=figures,
            longest=max(state.longest, finished - (started or finished)),
            durations=state.durations if started is None else with_duration(state, max(finished - started, 0)),
            outputs=state.outputs + 1 if execution.output_size else 0,
        )
    return msgspec.structs.replace(
        state,
        error_count=state.error_count + 1,
        last_error=max(state.last_error or 0, finished),
        last_bad=_later(state.last_bad, mark),
        figures=figures,
    )


def _observe(figures: Figures, execution: Execution, folded: Folded) -> Figures:
    """Add an execution to the figures, with its duration and latency if they are known."""
    state = execution.state
    figures = msgspec.structs.replace(
        figures,
        changes=figures.changes + 1,
        timed_out=figures.timed_out + (state is State.TIMED_OUT),
        killed=figures.killed + (state is State.KILLED),
        lost=figures.lost + (state is State.LOST),
        cpu=figures.cpu + (execution.usage.cpu if execution.usage else 0),
    )
    if state is State.LOST or execution.started is None or execution.finished is None:
        return figures
    duration = max(execution.finished - execution.started, 0)
    latency = max(execution.started - execution.fire, 0)
    return figures.observing(duration, latency, folded=folded[1] if folded[0] == figures.origin else 0)


def _later(old: RunMark | None, new: RunMark) -> RunMark:
    return new if old is None or new.finished >= old.finished else old


def added(state: JobState, new: JobState, old: JobState) -> JobState:
    """Return the job's state with the executions by which another state has grown from `old` to `new`."""
    successes = new.success_count - old.success_count
    durations = new.durations[-successes:] if successes > 0 else ()
    state = msgspec.structs.replace(
        state,
        success_count=state.success_count + successes,
        error_count=state.error_count + new.error_count - old.error_count,
        missed_count=state.missed_count + new.missed_count - old.missed_count,
        figures=state.figures.plus(new.figures, old.figures),
        longest=max(state.longest, new.longest),
        durations=(*_durations(state), *durations)[-KNOWN:],
    )
    return msgspec.structs.replace(
        _with_later_times(state, new),
        last_good=state.last_good if new.last_good is None else _later(state.last_good, new.last_good),
        last_bad=state.last_bad if new.last_bad is None else _later(state.last_bad, new.last_bad),
    )


def _with_later_times(state: JobState, other: JobState) -> JobState:
    return msgspec.structs.replace(
        state,
        last_success=max(state.last_success or 0, other.last_success or 0) or None,
        last_error=max(state.last_error or 0, other.last_error or 0) or None,
        last_missed=max(state.last_missed or 0, other.last_missed or 0) or None,
    )


def restored(state: JobState, backup: JobState) -> JobState:
    """Return the job's state with the counters of a backup. As in Dkron, the larger counts and the later times win."""
    return msgspec.structs.replace(
        _with_later_times(state, backup),
        success_count=max(state.success_count, backup.success_count),
        error_count=max(state.error_count, backup.error_count),
        missed_count=max(state.missed_count, backup.missed_count),
        status=state.status or backup.status,
    )


def uncounted(state: JobState, now: int) -> JobState:
    """Return the job's state with its counters reset at `now` (ns)."""
    return msgspec.structs.replace(
        state,
        success_count=0,
        error_count=0,
        last_success=None,
        last_error=None,
        missed_count=0,
        last_missed=None,
        last_good=None,
        last_bad=None,
        status=JobStatus.UNTRIGGERED,
        status_group=0,
        figures=Figures(origin=now),
        check=CheckStatus.NONE,
        longest=0,
        durations=(),
        outputs=0,
        imported=(0, ""),
    )
