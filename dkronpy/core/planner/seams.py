"""How features take part in a plan. Each board has one observer and one hold; these base classes do nothing.

The planner calls them while it fills a step, so what they write is committed together with its cause, or not at all.
Like the planner, they do no I/O and read no clock."""

from __future__ import annotations

from collections.abc import Collection

import msgspec

from dkronpy.core.model.job import Job, JobState
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.step import Step


class Ending(msgspec.Struct, frozen=True, gc=False):
    """How the last execution of a run has ended."""

    result: Execution
    before: JobState
    """The job's state before the result was counted."""
    killed_by: str | None
    """Who asked to end it: a person, or "" for a newer run."""
    cause: str
    """What its output names as the cause of a failure."""


class Observer:
    """Is told what happens to jobs. For each event, it gets the job's state, and returns the one to be written."""

    def adopted(self, state: JobState, name: str, job: Job | None) -> JobState:
        """A definition is being adopted; None if the job was deleted."""
        return state

    def started_late(self, state: JobState, job: Job, fire: int, group: int) -> JobState:
        """A fire starts later than the job's `grace` allows."""
        return state

    def skipped(self, state: JobState, job: Job, result: Execution) -> JobState:
        """A run that no person has asked for is skipped by the rules, such as for a pause or an overlap."""
        return state

    def superseded(self, state: JobState, job: Job, result: Execution) -> JobState:
        """Such a run gives its place in the queue to a newer one."""
        return state

    def missed(self, state: JobState, job: Job, result: Execution, *, newest: bool) -> JobState:
        """A run should have taken place and did not. Unless it is the `newest`, the status is that of a later run."""
        return state

    def succeeded(self, state: JobState, job: Job, result: Execution) -> JobState:
        """An execution has succeeded. Others of its run may go on."""
        return state

    def run_ended(
        self, state: JobState, job: Job, run: Run, last: Ending | None, *, success: bool, newest: bool
    ) -> JobState:
        """A run has ended. `last` is None if its last execution was taken back. `newest` is as for `missed`."""
        return state

    def plan(self, step: Step, now: int) -> None:
        """Do the observer's own work while the step has room."""

    def wake_at(self, now: int) -> int | None:
        """Return when (ns) `plan` has something to do, or None if only an event can change that."""
        return None


class Hold:
    """Says whether another scheduler is in charge of the jobs, and exchanges their states with it."""

    active: bool = False
    """Whether it is. The board then gets no fires, and only finishes the runs that it has."""
    backfills: Collection[str] = ()
    """Jobs whose backfills must wait even if it is not, because they still have runs there."""

    def plan(self, step: Step, now: int) -> None:
        """Add the results of runs that have ended there, while the step has room."""

    def finish(self, step: Step) -> None:
        """Amend the step after all decisions."""
