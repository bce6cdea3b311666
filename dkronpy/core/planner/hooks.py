"""The hooks through which features join in planning: alerts observe it, a standby stops it, traces name its runs.

These base classes do nothing. The planner calls them while it fills a batch (one commit), so what they write is
committed together with its cause, or not at all. Like the planner, they do no I/O and read no clock."""

from collections.abc import Collection

import msgspec

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.run import Run
from dkronpy.core.values.units import TimeNs


class RunEnding(msgspec.Struct, frozen=True, gc=False):
    """How the last execution of a run has ended."""

    result: Execution
    previous_state: JobState
    """The job's state before the result was counted."""
    killed_by: str | None
    """The user who killed the execution, "" if a newer run did, or None if it was not killed."""
    cause: str
    """The cause of a failure, if the output names one that other jobs may share."""


class PlanObserver:
    """Receives the events of jobs. Each `on_` method gets the job's state, and returns the state to be stored."""

    def on_adopted(self, state: JobState, name: str, job: Job | None) -> JobState:
        """Handle the leader's switch to a new definition. `job` is None if the job was deleted."""
        return state

    def on_started_late(self, state: JobState, job: Job, fire: TimeNs, run_id: int) -> JobState:
        """Handle a scheduled run that starts later than the job's `grace` allows."""
        return state

    def on_awaiting_approval(self, run: Execution) -> None:
        """Handle a run that begins to wait for approval."""

    def on_skipped(self, state: JobState, job: Job, result: Execution) -> JobState:
        """Handle an automatic or planned run that is skipped, for example because of a pause or an overlap."""
        return state

    def on_superseded(self, state: JobState, job: Job, result: Execution) -> JobState:
        """Handle an automatic run that a newer run replaces in the queue."""
        return state

    def on_missed(self, state: JobState, job: Job, result: Execution, *, newest: bool) -> JobState:
        """Handle a run that should have started but did not. `newest` is false if a later run has already ended."""
        return state

    def on_succeeded(self, state: JobState, job: Job, result: Execution) -> JobState:
        """Handle a successful execution. Other executions of its run may still be running."""
        return state

    def on_run_ended(
        self, state: JobState, job: Job, run: Run, last: RunEnding | None, *, success: bool, newest: bool
    ) -> JobState:
        """Handle the end of a run. `last` is None if its last execution was withdrawn before it started."""
        return state

    def plan(self, batch: Batch, now: TimeNs) -> None:
        """Do the observer's own work while the batch has room."""

    def wake_at(self, now: TimeNs) -> TimeNs | None:
        """Return when `plan` has something to do, or None if only an event can change that."""
        return None


class RunTracing:
    """Gives runs and executions their place in a trace, as a W3C `traceparent`, or "" if runs are not traced."""

    def of_run(self, execution: Execution) -> str:
        return ""

    def of_attempt(self, execution: Execution) -> str:
        return ""


class OtherCluster:
    """Suspends scheduling while another cluster is in charge of the jobs, and exchanges job states with it."""

    is_in_charge: bool = False
    """Whether the other cluster is in charge. This leader then only finishes the runs that it has."""
    backfills: Collection[str] = ()
    """The jobs whose backfills must wait in any case, because they still have runs on the other cluster."""

    def plan(self, batch: Batch, now: TimeNs) -> None:
        """Add the results of runs that have ended on the other cluster, while the batch has room."""

    def finish(self, batch: Batch) -> None:
        """Amend the batch after all decisions."""
