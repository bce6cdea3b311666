"""What a run hands on to the jobs that depend on it, within the size that the store allows."""

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import (
    ChainContext,
    Execution,
    ExecutionState,
    ParentRun,
    ParentStatus,
    tells_of_lost_data,
)
from dkronpy.core.model.runs.files import bundle_archives
from dkronpy.core.planner.chains.conditions import parent_status, step_status
from dkronpy.core.planner.chains.sharing import hand_on
from dkronpy.core.planner.run import Run
from dkronpy.core.values.differences import json_size

MAX_PARENT_RUNS_BYTES: Final = 48_000
"""The limit for the parents' runs in one record: a trigger, a run or a job's state."""
MAX_RUN_BYTES_WITH_DATA: Final = 150_000
"""A run with a larger record hands on no data, because one commit must hold both."""
_MAX_NODES_WITHOUT_DATA: Final = 10
"""The names of this many failed nodes are handed on even if there is no room for data."""


def as_parent_run(run: Run, job: Job | None) -> ParentRun:
    """Return a finished run of the job as its dependents see it."""
    names = () if job is None else [parameter.name for parameter in job.parameters]
    results = run.node_results()
    skipped = {each.node for each in run.last_attempts() if each.state is ExecutionState.SKIPPED}
    parent = ParentRun(
        run.job,
        run.run_id,
        run.ended_at,
        scheduled_time=run.first.scheduled_time,
        status=parent_status(run).value,
        parameters={name: run.env[name] for name in names if name in run.env},
        return_data={result.node: result.return_data for result in results if result.return_data},
        incomplete=any(map(_has_lost_data, run.last_attempts())),
        chain=run.first.chain if run.origin is None else replace(run.first.chain, shared=None, start=None),
        files=tuple(result.archive for result in results if result.archive),
        failed_nodes=tuple(result.node for result in results if not result.success and result.node not in skipped),
    )
    return parent if run.size <= MAX_RUN_BYTES_WITH_DATA else _without_data(parent)


def _has_lost_data(execution: Execution) -> bool:
    if execution.steps is not None:
        return any(not result.node for result in execution.steps.results)
    if execution.error:
        return tells_of_lost_data(execution.error)
    # The previous leader may have stored a very large run without its results' details.
    return execution.success and not execution.reported and execution == execution.without_details


def as_parent_step(run: Run, job: Job) -> ParentRun:
    """Like `as_parent_run`, for the next steps of the job's chain."""
    status = step_status(run)
    shared = hand_on(run, job, has_failed=status in (ParentStatus.FAILED, ParentStatus.PARTIALLY_FAILED))
    parent = replace(
        as_parent_run(run, job),
        status=status.value,
        chain=ChainContext(run.first.chain_time, past_time=run.first.chain.past_time, shared=shared),
    )
    return parent if run.size <= MAX_RUN_BYTES_WITH_DATA else _without_data(parent)


def with_side_runs(run: ParentRun, sides: Iterable[ParentRun]) -> ParentRun:
    return replace(run, chain=replace(run.chain, side_runs=tuple(sides)))


def fit_into_record(runs: Sequence[ParentRun], max_bytes: int = MAX_PARENT_RUNS_BYTES) -> tuple[ParentRun, ...]:
    """Return as much of the runs as fits, given the most important first. Their data is left out before any run is."""
    if json_size(runs) <= max_bytes:
        return tuple(runs)
    kept: list[ParentRun] = []
    room = max_bytes
    for run in map(_without_data, runs):
        if (size := json_size(run)) > room:
            break
        kept.append(run)
        room -= size
    for index, run in enumerate(kept):
        if (size := json_size(runs[index]) - json_size(run)) <= room:
            kept[index] = runs[index]
            room -= size
    return tuple(kept)


def _without_data(run: ParentRun) -> ParentRun:
    if (shared := run.chain.shared) is not None:
        shared = replace(shared, files=(), lacks_files=shared.lacks_files or bool(shared.files))
        run = replace(run, chain=replace(run.chain, shared=shared))
    if len(run.failed_nodes) > _MAX_NODES_WITHOUT_DATA:
        run = replace(run, failed_nodes=())
    if run.parameters or run.return_data:
        run = replace(run, parameters={}, return_data={}, incomplete=True)
    if len(run.files) > 1:  # A bundle can't stand for the files of other runs, which a rerun may have kept.
        is_own = all(archive.run_id == run.run_id for archive in run.files)
        run = replace(
            run, files=(bundle_archives(run.files),) if is_own else (), incomplete=run.incomplete or not is_own
        )
    return with_side_runs(run, map(_without_data, run.chain.side_runs)) if run.chain.side_runs else run
