"""Works out how far the jobs have come that follow each other because of `depends_on`. Here, each of them is a step.

Each run names the parents' runs that started it, and the state of a step without a run follows from those of its
parents. The steps of a chain come from the record of its run instead: see `recorded_steps.py`."""

from collections.abc import Collection, Iterable, Sequence
from enum import StrEnum
from typing import Final

import msgspec

from dkronpy.core.model.dependency import Dependency, Parent, ParentOutcome
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.chain_record import ChainRecord
from dkronpy.core.model.runs.execution import Execution, ParentRun, ParentStatus, Reason, TriggerOrigin
from dkronpy.core.planner.chains.conditions import SWITCHED_OFF_REASONS, meets, parent_status
from dkronpy.core.planner.run import Run
from dkronpy.core.values.units import SECOND, TimeNs

_TRIGGER_GRACE_NS: Final = 5 * SECOND
"""A parent may start and end while the chain is being read. For this long, its dependent's run is still expected."""


class StepState(StrEnum):
    """The state of a step. One that has several runs takes the state that comes first here."""

    RUNNING = "running"
    WAITING = "waiting"
    """It waits for earlier steps, for its turn or for a node."""
    WAITING_FOR_PARENT = "waiting_for_parent"
    """It waits for a parent that is not a step of this chain."""
    FAILED = "failed"
    """Its run did not succeed on every node, or could not start."""
    BLOCKED = "blocked"
    """It did not run, because an earlier step failed or was skipped."""
    SKIPPED = "skipped"
    UNKNOWN = "unknown"
    """The history does not have its run."""
    SUCCESS = "success"
    NOT_NEEDED = "not_needed"
    """Its condition was not met, although nothing went wrong."""
    ADDED_LATER = "added_later"
    """Its job was created after its parents had run."""


class ChainState(StrEnum):
    RUNNING = "running"
    WAITING = "waiting"
    SUCCESS = "success"
    FAILED = "failed"
    INCOMPLETE = "incomplete"


_ACTIVE: Final = (StepState.RUNNING, StepState.WAITING)
OPEN_STATES: Final = (*_ACTIVE, StepState.WAITING_FOR_PARENT)


class StepRun(msgspec.Struct, frozen=True):
    """A run of a step. It has no executions while it is a trigger, or if the history no longer has it."""

    job: str
    run_id: int
    origin: TriggerOrigin = TriggerOrigin()
    executions: tuple[Execution, ...] = ()
    is_trigger: bool = False
    untriggered: tuple[str, ...] = ()
    """The dependent jobs that the leader has yet to trigger."""

    @classmethod
    def of(cls, executions: Sequence[Execution], untriggered: tuple[str, ...] = ()) -> StepRun:
        first = executions[0]
        return cls(first.job, first.run_id, first.origin or TriggerOrigin(), tuple(executions), untriggered=untriggered)

    @property
    def key(self) -> tuple[str, int]:
        return self.job, self.run_id

    @property
    def ended_at(self) -> TimeNs:
        return max((execution.finished or self.run_id for execution in self.executions), default=self.run_id)

    @property
    def state(self) -> StepState:
        if not self.executions:
            return StepState.WAITING if self.is_trigger else StepState.UNKNOWN
        run = Run(self.executions)
        if not run.is_complete:
            return StepState.RUNNING if run.placeholder is None else StepState.WAITING
        if run.succeeded:
            return StepState.SUCCESS
        if run.first.reason in (Reason.BLOCKED, Reason.NOT_NEEDED):
            return StepState(run.first.reason)
        return StepState.FAILED if run.has_failed and run.first.reason != Reason.REJECTED else StepState.SKIPPED

    @property
    def record(self) -> ChainRecord | None:
        """That of a chain's run that has begun."""
        return self.executions[0].steps if self.executions else None

    def meets(self, outcome: ParentOutcome) -> bool:
        """Return whether the run has ended in the way that a dependent job requires."""
        return self.status is not None and meets(outcome, self.status)

    @property
    def status(self) -> ParentStatus | None:
        """How the run has ended, if it has."""
        run = Run(self.executions) if self.executions else None
        return parent_status(run) if run is not None and run.is_complete else None


class StepProgress(msgspec.Struct, frozen=True):
    """A job's part in one run of a chain. Its runs are sorted, the newest first."""

    job: str
    parents: tuple[Parent, ...]
    state: StepState
    causes: tuple[str, ...] = ()
    """The jobs that block it, for which it waits, or for lack of whose runs it was skipped."""
    runs: tuple[StepRun, ...] = ()
    earlier_runs: tuple[StepRun, ...] = ()
    """The runs that don't count, because this step or one before it ran again."""
    is_due: bool = False
    """Whether the leader is about to trigger it."""
    chain: str = ""
    """The chain whose record has it, if any."""

    @property
    def record(self) -> ChainRecord | None:
        return self.runs[0].record if self.runs else None

    @property
    def is_switched_off(self) -> bool:
        """Whether this is a later step that was skipped because its own definition says so."""
        reasons = {execution.reason for run in self.runs for execution in run.executions}
        return bool(self.parents and reasons) and reasons.issubset(SWITCHED_OFF_REASONS)


def chain_state(steps: Collection[StepProgress]) -> ChainState:
    """A chain counts with its own outcome. Its steps only say whether it waits for another job."""
    heads = {step.job for step in steps if step.record}
    waiting = {step.chain for step in steps if step.state is StepState.WAITING_FOR_PARENT}
    waiting -= {step.chain for step in steps if step.state is StepState.RUNNING}
    own = (step for step in steps if not step.is_switched_off and step.chain not in heads)
    states = {StepState.WAITING_FOR_PARENT if step.job in waiting else step.state for step in own}
    replaced = (run for step in steps for run in step.earlier_runs)
    is_busy = any(run.state in _ACTIVE or run.untriggered for run in replaced) or any(step.is_due for step in steps)
    if StepState.RUNNING in states or is_busy:
        return ChainState.RUNNING
    if StepState.WAITING_FOR_PARENT in states:
        return ChainState.WAITING
    if StepState.WAITING in states:
        return ChainState.RUNNING
    if StepState.FAILED in states:
        return ChainState.FAILED
    has_gaps = states & {StepState.BLOCKED, StepState.SKIPPED, StepState.UNKNOWN}
    return ChainState.INCOMPLETE if has_gaps else ChainState.SUCCESS


class ChainProgress:
    """The steps that follow from some first runs. Add each step after its parents."""

    def __init__(self, first_runs: Iterable[StepRun], now: TimeNs) -> None:
        self._first_run_ids = {run.job: run.run_id for run in first_runs}
        self._now = now
        self._counts: dict[tuple[str, int], bool] = {}
        """All runs of the chain, and whether each still counts."""
        self._active: set[tuple[str, int]] = set()
        self.steps: dict[str, StepProgress] = {}
        self.is_truncated = False
        """Whether a limit kept the reader from looking at all steps and runs."""

    def includes(self, run: StepRun) -> bool:
        if self._first_run_ids.get(run.job) == (run.origin.rerun_of or run.run_id):
            return True
        return any(parent.key in self._counts for parent in run.origin.parents)

    def add_step(self, job: Job, candidates: Iterable[StepRun], waiting: Sequence[ParentRun] = ()) -> None:
        """Add a job with those of the `candidates` that belong to this chain. `waiting` is its `JobState.met`."""
        own = [run for run in candidates if self.includes(run) and not self._is_ahead_of_parent(run)]
        own.sort(key=lambda run: -run.run_id)
        runs = self._pick_current(own)
        self._counts |= {run.key: run in runs for run in own}
        self._active |= {run.key for run in own if run.state in _ACTIVE}
        dependency = job.dependency
        # The job may have had other parents when it ran.
        by_name = {parent.job: Parent(parent.job) for run in own for parent in run.origin.parents}
        by_name |= {parent.job: parent for parent in (dependency.parents if dependency else ())}
        parents = tuple(parent for parent in by_name.values() if parent.job in self.steps)
        is_due = any(job.name in run.untriggered for parent in parents for run in self.steps[parent.job].runs)
        causes: Iterable[str] = ()
        if runs:
            state = min((run.state for run in runs), key=list(StepState).index)
            if state is StepState.BLOCKED and dependency is not None and not self.steps.keys().isdisjoint(job.parents):
                causes = self._check_parents(dependency)[1]
        elif dependency is None or self.steps.keys().isdisjoint(dependency.names):
            state = StepState.NOT_NEEDED
        else:
            state, causes = self._foresee(job, dependency, waiting, is_due=is_due)
        earlier = tuple(run for run in own if not self._counts[run.key])
        self.steps[job.name] = StepProgress(job.name, parents, state, tuple(sorted({*causes})), runs, earlier, is_due)

    def add_recorded(self, step: StepProgress) -> None:
        self._counts |= {run.key: run in step.runs for run in (*step.runs, *step.earlier_runs)}
        self._active |= {run.key for run in step.runs if run.state in _ACTIVE}
        self.steps[step.job] = step

    def _foresee(
        self, job: Job, dependency: Dependency, waiting: Sequence[ParentRun], *, is_due: bool
    ) -> tuple[StepState, Iterable[str]]:
        """Return the state of a step that has no run, and its causes."""
        foreseen = self._check_parents(dependency)
        if foreseen[0] is not StepState.SUCCESS:
            return foreseen
        return (StepState.WAITING, ()) if is_due else self._explain_absence(job, dependency, waiting)

    def _is_ahead_of_parent(self, run: StepRun) -> bool:
        """Return whether a parent's run had not ended when it was read. The steps are read one after another, and a
        chain must not show a step as having run before its parent."""
        return any(parent.key in self._active for parent in run.origin.parents)

    def _pick_current(self, newest_first: Sequence[StepRun]) -> tuple[StepRun, ...]:
        """Return the runs that count. A rerun has the parents of the run that it repeats, and replaces that run unless
        it was skipped."""

        def family(run: StepRun) -> frozenset[tuple[str, int]]:
            # A parent outside this chain may have run again, too. Its rerun has the same scheduled time.
            return frozenset(
                parent.key if parent.key in self._counts else (parent.job, parent.scheduled_time or parent.run_id)
                for parent in run.origin.parents
            )

        current: dict[frozenset[tuple[str, int]], StepRun] = {}
        for run in sorted(newest_first, key=lambda run: run.state is StepState.SKIPPED and not run.record):
            if all(self._counts.get(parent.key, True) for parent in run.origin.parents):
                current.setdefault(family(run), run)
        return tuple(run for run in newest_first if current.get(family(run)) is run)

    def _check_parents(self, dependency: Dependency) -> tuple[StepState, Iterable[str]]:
        """Return the state that a step has because of the steps before it, and its causes. SUCCESS lets it run."""
        verdicts = [self._check_parent(parent) for parent in dependency.parents if parent.job in self.steps]
        obstacles = [StepState.NOT_NEEDED, StepState.BLOCKED, StepState.ADDED_LATER, StepState.UNKNOWN]
        if dependency.needs_only_one_parent:
            order = [StepState.WAITING, StepState.SUCCESS, *reversed(obstacles)]
        else:
            order = [*obstacles, StepState.WAITING, StepState.SUCCESS]
        state = min((verdict for verdict, _ in verdicts), key=order.index)
        return state, [cause for verdict, causes in verdicts if verdict is state for cause in causes]

    def _check_parent(self, parent: Parent) -> tuple[StepState, Iterable[str]]:
        step = self.steps[parent.job]
        if step.state in OPEN_STATES:
            return StepState.WAITING, [step.job]
        if any(run.meets(parent.on) for run in step.runs):
            return StepState.SUCCESS, ()
        if step.state in (StepState.UNKNOWN, StepState.ADDED_LATER, StepState.NOT_NEEDED):
            return step.state, ()
        if step.runs and all(run.status is ParentStatus.NOTHING_TO_DO for run in step.runs):
            return StepState.NOT_NEEDED, ()
        if parent.on is ParentOutcome.FAILURE and step.state is not StepState.FAILED:
            return StepState.NOT_NEEDED, ()
        return StepState.BLOCKED, step.causes if step.state is StepState.BLOCKED else [step.job]

    def _explain_absence(
        self, job: Job, dependency: Dependency, waiting: Sequence[ParentRun]
    ) -> tuple[StepState, Iterable[str]]:
        """Return the state of a step that has no run, although the steps before it let it run."""
        ends = [run.ended_at for name in dependency.names if name in self.steps for run in self.steps[name].runs]
        if job.created > (max(ends) if dependency.needs_only_one_parent else min(ends)):
            return StepState.ADDED_LATER, ()
        outside = () if dependency.needs_only_one_parent else {*dependency.names} - self.steps.keys()
        unpaired = [run.at for run in waiting if self._counts.get(run.key)]
        if unpaired and outside:
            is_too_late = self._now > min(unpaired) + dependency.window
            missing = outside - {run.job for run in waiting} or outside
            return StepState.SKIPPED if is_too_late else StepState.WAITING_FOR_PARENT, missing
        if abs(self._now - max(ends)) < _TRIGGER_GRACE_NS:
            return StepState.WAITING, ()
        return StepState.UNKNOWN, ()
