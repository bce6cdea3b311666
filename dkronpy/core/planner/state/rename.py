"""The record of a job's rename, and what it changes in other records. `cluster/leader/renames.py` carries it out."""

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from enum import StrEnum
from operator import attrgetter

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import RunPart, RunRecord, TriggerRecord
from dkronpy.core.model.runs.chain_record import ChainStep
from dkronpy.core.model.runs.execution import (
    ChainContext,
    ChainStart,
    Execution,
    ParentRun,
    SharedContext,
    TriggerOrigin,
)
from dkronpy.core.model.runs.node_results import Archive, NodeResult
from dkronpy.core.schedule.parser import depends_on_job
from dkronpy.core.values.units import TimeNs


class RenameStage(StrEnum):
    REQUESTED = "requested"
    RECORDS = "records"
    """The job has its new name. Nothing is scheduled until the other records in the store have it, too."""
    HISTORY = "history"
    """The job is scheduled again, while its past runs and revisions move."""
    ENDED = "ended"


class Rename(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A rename of the job that was `created` at that time. The methods that take a record return it with the new
    name in place of the old one, so applying them twice does no harm."""

    old: str
    new: str
    created: TimeNs = 0
    stage: RenameStage = RenameStage.REQUESTED
    at: TimeNs = 0
    """When the name changed, or 0 if it has not. Nodes know the runs with ids up to this time by the old name."""
    refusal: str = ""
    """Why the rename has ended without taking place."""
    is_repetition: bool = False
    """Whether a standby repeats a rename that the active cluster has allowed."""

    def involves(self, *names: str) -> bool:
        return self.old in names or self.new in names

    def name(self, name: str) -> str:
        return self.new if name == self.old else name

    def names(self, names: Iterable[str]) -> tuple[str, ...]:
        return tuple(map(self.name, names))

    def job(self, job: Job) -> Job:
        if job.name == self.old:
            # If its times moved with its name, a daily job could run twice on this day, or not at all.
            schedules = (job.schedule, *(entry.schedule for entry in job.schedules))
            is_hashed = job.spread or any(depends_on_job(text, job.hash) for text in schedules)
            hash_id = job.hash_id or (self.old if is_hashed else "")
            return replace(job, name=self.new, hash_id="" if hash_id == self.new else hash_id)
        if self.old in job.steps:
            job = replace(job, steps=self.names(job.steps), version=self._steps(job.version))
        if job.chain == self.old or self.old in job.undoes:
            job = replace(job, chain=self.name(job.chain), undoes=self.names(job.undoes))
        if self.old not in job.parents and self.old not in job.private_parents:
            return job
        if job.depends_on is not None:
            parents = tuple(replace(parent, job=self.name(parent.job)) for parent in job.depends_on.parents)
            job = replace(job, depends_on=replace(job.depends_on, parents=parents))
        private_parents = tuple(sorted(self.names(job.private_parents)))
        return replace(job, parent_job=self.name(job.parent_job), private_parents=private_parents)

    def state(self, state: JobState) -> JobState:
        if (outage := state.outage) is not None:
            state = replace(state, outage=replace(outage, blocked_by=self.name(outage.blocked_by)))
        if (leftovers := state.leftovers) is not None:
            state = replace(state, leftovers=replace(leftovers, state=self.state(leftovers.state)))
        if (absorbed := state.absorbed) is not None:
            state = replace(state, absorbed=replace(absorbed, state=self.state(absorbed.state)))
        return replace(state, met=self._parent_runs(state.met))

    def own_state(self, state: JobState) -> JobState:
        """Return the state of the renamed job itself, which notes the name that its open incidents have."""
        if (notified := state.told) is None:
            return state
        after = replace(notified.after, opened_as=notified.after.opened_as or self.old)
        before = replace(notified.before, opened_as=notified.before.opened_as or self.old)
        return replace(state, told=replace(notified, after=after, before=before))

    def run(self, run: RunRecord) -> RunRecord:
        executions = tuple(map(self.execution, run.executions))
        origin = run.origin and self.trigger(run.origin)
        return replace(run, executions=executions, origin=origin, children=self.names(run.children))

    def run_part(self, part: RunPart) -> RunPart:
        return replace(part, execution=self.execution(part.execution))

    def execution(self, execution: Execution) -> Execution:
        origin = execution.origin and self.trigger(execution.origin)
        if (record := execution.steps) is not None:
            record = replace(record, steps=self._steps(record.steps), results=self._results(record.results))
        return replace(execution, job=self.name(execution.job), origin=origin, steps=record)

    def _steps(self, steps: Iterable[ChainStep]) -> tuple[ChainStep, ...]:
        return tuple(replace(step, job=self.name(step.job)) for step in steps)

    def _results(self, results: Iterable[NodeResult]) -> tuple[NodeResult, ...]:
        return tuple(replace(each, archive=each.archive and self._archive(each.archive)) for each in results)

    def _archive(self, archive: Archive) -> Archive:
        return replace(archive, job=self.name(archive.job))

    def trigger[Trigger: (TriggerRecord, TriggerOrigin)](self, trigger: Trigger) -> Trigger:
        if not trigger.parents and trigger.chain is None:
            return trigger
        by = trigger.by
        for run in trigger.parents:
            by = ", ".join(
                f"{self.new}/{run.run_id}" if part == f"{self.old}/{run.run_id}" else part for part in by.split(", ")
            )
        chain = trigger.chain and self._chain(trigger.chain)
        return replace(trigger, by=by, parents=self._parent_runs(trigger.parents), chain=chain)

    def _parent_runs(self, runs: Iterable[ParentRun]) -> tuple[ParentRun, ...]:
        return tuple(
            replace(run, job=self.name(run.job), chain=self._chain(run.chain), files=(*map(self._archive, run.files),))
            for run in runs
        )

    def _chain(self, chain: ChainContext) -> ChainContext:
        renamed = replace(
            chain,
            ancestors={self.name(job): run_id for job, run_id in chain.ancestors.items()},
            sampled=self.names(chain.sampled),
            backfill=self.name(chain.backfill),
            side_runs=self._parent_runs(chain.side_runs),
            shared=chain.shared and self._shared(chain.shared),
            start=chain.start and self._start(chain.start),
        )
        return chain if renamed == chain else renamed  # Only the default object itself is left out of the JSON.

    def _start(self, start: ChainStart) -> ChainStart:
        first, named = self.names((start.first, start.named))
        nodes = {self.name(job): choice for job, choice in start.nodes.items()}
        return replace(start, first=first, named=named, kept=self._parent_runs(start.kept), nodes=nodes)

    def _shared(self, shared: SharedContext) -> SharedContext:
        return replace(
            shared,
            chain=self.name(shared.chain),
            data={self.name(job): data for job, data in shared.data.items()},
            files=tuple((self.name(job), archive) for job, archive in shared.files),
            failed=self.name(shared.failed),
        )


def follow_renames(renames: Sequence[Rename], name: str, time: TimeNs, *, backwards: bool = False) -> str:
    """Return the present name of the job that had `name` at a time. With `backwards`, take its present name and return
    the name that it had then. The renames are sorted oldest first.

    The two names are swapped, so each direction undoes the other even if a name is reused and a clock is behind."""
    later = renames[bisect_left(renames, time, key=attrgetter("at")) :]
    for rename in reversed(later) if backwards else later:
        name = rename.old if name == rename.new else rename.name(name)
    return name
