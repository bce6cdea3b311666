"""Finds out whether a job has a further run. Without one, a rule that waits for several bad runs would wait forever."""

from typing import Final

from dkronpy.core.model.job import Job
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.timing.fires import next_fire
from dkronpy.core.schedule.base import END_OF_SCHEDULES_NS
from dkronpy.core.values.units import TimeNs

ON_REQUEST: Final = END_OF_SCHEDULES_NS
"""Stands for the time of a next run that depends on a user, who triggers or enables a job."""


class NextRuns:
    """Estimates when jobs run next, without regard to calendars. Use a new instance for each question."""

    def __init__(self, scheduler: SchedulerState) -> None:
        self._scheduler = scheduler
        self._times: dict[str, TimeNs | None] = {}

    def of_job(self, name: str) -> TimeNs | None:
        """Return the earliest time for a further result of the job, or None if it has had its last run."""
        scheduler = self._scheduler
        if name in scheduler.runs.in_flight or name in scheduler.queue.by_job:
            return scheduler.now
        if name not in self._times:
            self._times[name] = None  # This ends the recursion if the parents form a loop.
            if (job := scheduler.known_job(name)) is not None:
                self._times[name] = self.after_parents(job) if job.parents or job.first_step else self._by_schedule(job)
        return self._times[name]

    def after_parents(self, job: Job) -> TimeNs | None:
        """Return the earliest time at which the job's parents start it again, or None if they never will."""
        if job.first_step:
            return self.of_job(job.chain)
        if (dependency := job.dependency) is None or self._scheduler.is_finished_ephemeral(job.name):
            return None
        now = self._scheduler.now
        waiting = {run.job for run in self._scheduler.state(job.name).met}
        estimates = [now if name in waiting else self.of_job(name) for name in dependency.names]
        times = [time for time in estimates if time is not None]
        if not times or (len(times) < len(estimates) and not dependency.needs_only_one_parent):
            return None
        time = min(times) if dependency.needs_only_one_parent else max(times)
        if job.expires_at is None:
            return time
        return min(time, job.expires_at) if now < job.expires_at else None

    def _by_schedule(self, job: Job) -> TimeNs | None:
        scheduler = self._scheduler
        state = scheduler.state(job.name)
        if job.ephemeral and (state.spent or job.runs_only_on_request):
            return None
        if job.runs_only_on_request or not job.is_scheduled or (schedule := scheduler.schedule(job)) is None:
            return ON_REQUEST
        fire = next_fire(job, schedule, max(scheduler.cursor.decided_until(job.name), job.since, state.status_run_id))
        return None if fire is None else max(fire, scheduler.now)
