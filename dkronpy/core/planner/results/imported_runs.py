"""Counts runs that were imported from another system in the statistics of their jobs, each of them once.

An import sends a job's runs in the order in which they ended, and the job's state remembers the last one. So an
import can be repeated, or continued when the other system has run the job again."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.model.records import ImportedRuns
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.results.counters import count_execution
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.state.state_table import DigestPosition
from dkronpy.core.values.units import TimeNs

MAX_RUNS_PER_IMPORT: Final = 500
"""A job's statistics can hold the durations of several such requests."""
_STATISTICS_FIELDS: Final = ("state", "fire", "started", "finished", "exit_code", "output_size", "reported")
_MAX_IMPORT_BYTES: Final = 200_000
"""Every store accepts records of 350 kB."""


def split_import_requests(executions: Iterable[Execution]) -> Iterator[ImportedRuns]:
    """Yield the requests that count these executions of one job, in the order in which to store them. An execution
    whose output came in parts appears several times, and counts once."""
    batch: list[Execution] = []
    size = 0
    for execution in sorted({execution.key: execution for execution in executions}.values(), key=_import_position):
        run = Execution(*execution.key, **{field: getattr(execution, field) for field in _STATISTICS_FIELDS})
        length = len(msgspec.json.encode(run))
        if batch and (len(batch) == MAX_RUNS_PER_IMPORT or size + length > _MAX_IMPORT_BYTES):
            yield ImportedRuns(tuple(batch))
            batch = []
            size = 0
        batch.append(run)
        size += length
    if batch:
        yield ImportedRuns(tuple(batch))


def count_imported(scheduler: SchedulerState, batch: Batch) -> None:
    """Add the waiting imported runs to their jobs' statistics, while the batch has room."""
    for name in list(scheduler.jobs_ready_for_import()):
        if not batch.has_room(Cost.RUN):
            return
        runs = scheduler.imported_runs.pop(name).executions
        batch.handled_requests.add(("imported", name))
        if name in scheduler.jobs:
            state = _count_new_runs(scheduler.state(name), runs, scheduler.digest_position(name))
            batch.set_state(scheduler.states, name, state)


def _count_new_runs(state: JobState, runs: Sequence[Execution], digested: DigestPosition) -> JobState:
    """Return the job's state with the runs counted that come after the last imported one."""
    new = [run for run in runs if _import_position(run) > state.imported]
    for run in new:
        state = count_execution(state, run, digested)
    if not new:
        return state
    newest = max(new, key=lambda run: run.run_id)
    if newest.run_id > state.status_run_id:
        status = JobStatus.SUCCESS if newest.success else JobStatus.FAILED
        state = replace(state, status=status, status_run_id=newest.run_id, status_time=0)
    return replace(state, imported=_import_position(new[-1]))


def _import_position(run: Execution) -> tuple[TimeNs, str]:
    """Return the sort key of an imported run: its end time and its id."""
    return run.finished or run.started or run.run_id, run.reported or run.id
