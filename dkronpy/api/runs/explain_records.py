"""Looks up a job's definition, its fire (due time) and its runs at a given time, for `explain.py`."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from dkronpy.api.base.context import ContextUser
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Trigger
from dkronpy.core.planner.results.external_runs import MAX_EARLY_START_NS
from dkronpy.core.planner.run import group_by_run
from dkronpy.core.planner.timing.backlog import edit_in_force
from dkronpy.core.planner.timing.fires import next_fire, readable_schedule
from dkronpy.core.schedule import Schedule
from dkronpy.core.values.units import SECOND, DurationNs, TimeNs
from dkronpy.storage.history.contract import ExecutionQuery

_MAX_READ_EXECUTIONS: Final = 1000


@dataclass(frozen=True, slots=True)
class JobMoment:
    """What is known about a job in the period [start, end), which contains `at`: the edit whose definition applied, the
    job's fire in the period, and the executions."""

    at: TimeNs
    start: TimeNs
    end: TimeNs
    edit: Edit | None
    fire: TimeNs | None
    executions: list[Execution]

    @property
    def run(self) -> list[Execution]:
        """The executions of the fire's run, or else of the run that is closest to `at`."""
        runs = group_by_run(self.executions)
        return min(runs, key=lambda run: (run[0].fire != self.fire, abs(due_time(run[0]) - self.at)))

    @property
    def job(self) -> Job | None:
        return None if self.edit is None else self.edit.job

    @property
    def schedule(self) -> Schedule | None:
        return None if self.job is None else readable_schedule(self.job)


class MomentReader(ContextUser):
    """Looks up moments and runs in the store's mirror and the history."""

    async def read_moment(self, name: str, edits: Sequence[Edit], at: TimeNs, length: DurationNs) -> JobMoment:
        """Look up the second or the minute that contains `at`."""
        start = at - at % length
        end = start + length
        edit, fire = edit_in_force(edits, start, at if length == SECOND else end - 1, end)
        if fire is not None:
            start = fire - fire % SECOND
            end = start + SECOND
        executions = list[Execution]()
        if edit is not None and edit.job is not None and edit.job.is_external:
            executions = await self._find_external(edit.job, start, end)
        if not executions:
            executions = await self._find_backfilled(name, start, end)
            executions += await self._find_recorded(name, start, end, fire)
        if executions and fire is None:  # several runs may have been triggered in that minute
            start = min((due_time(execution) for execution in executions), key=lambda due: abs(due - at))
            start -= start % SECOND
            end = start + SECOND
            executions = [execution for execution in executions if start <= due_time(execution) < end]
        return JobMoment(at, start, end, edit, fire, executions)

    async def _find_recorded(self, name: str, start: TimeNs, end: TimeNs, fire: TimeNs | None) -> list[Execution]:
        """Return the executions of that time, or the shared record of several fires that includes it."""
        query = ExecutionQuery(job=name, since=start, until=end - 1)
        executions, _ = await self._executions.page(query, limit=_MAX_READ_EXECUTIONS)
        if executions or fire is None:
            return executions
        never_ran = frozenset({ExecutionState.SKIPPED, ExecutionState.MISSED})
        older, _ = await self._executions.page(ExecutionQuery(job=name, states=never_ran, until=fire), limit=1)
        return [execution for execution in older if execution.last >= fire]

    async def _find_external(self, job: Job, start: TimeNs, end: TimeNs) -> list[Execution]:
        """Return the external runs that belong to a fire in the period, or started in it. The history files them under
        their start times, so a wider range is read."""
        schedule = readable_schedule(job)
        following = None if schedule is None else next_fire(job, schedule, end)
        until = None if following is None else following + MAX_EARLY_START_NS
        query = ExecutionQuery(job=job.name, since=start - MAX_EARLY_START_NS, until=until)
        executions, _ = await self._executions.page(query, limit=_MAX_READ_EXECUTIONS)
        return [run for run in executions if run.reported and start <= run.fire < end]

    async def _find_backfilled(self, name: str, start: TimeNs, end: TimeNs) -> list[Execution]:
        """Return the executions with which the job's newest backfill ran fires of the period. The history files them
        under the later time of the backfill."""
        stored = self._mirror.backfills.get(name)
        if stored is None or not any(start <= fire < end for fire in stored.value.fires):
            return []
        runs = await self.read_runs(name, stored.value.since, None)
        return [one for run in runs for one in run if one.trigger is Trigger.BACKFILL and start <= one.fire < end]

    async def read_runs(self, name: str, since: TimeNs, until: TimeNs | None) -> list[list[Execution]]:
        """Return the job's runs between two times, newest first."""
        executions, _ = await self._executions.newest(ExecutionQuery(job=name, since=since, until=until))
        return group_by_run(executions)


def due_time(execution: Execution) -> TimeNs:
    """Return when a run should have started. For a backfill, that is long before the run was created."""
    return execution.fire or execution.run_id
