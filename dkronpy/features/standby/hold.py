"""Keeps the states of jobs (counters, status, outages) consistent between an active cluster and its standby.

Only the active cluster changes a job's state and notifies users. The standby holds copies. But a cluster that has just
become the standby still finishes its runs. It stores their effects on the state separately, as *leftovers*, which the
active cluster merges and then marks as `absorbed`. All this happens in the leader's *batches* (commits)."""

from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job_state import JobState, JobStatus, StandbyResults
from dkronpy.core.model.outage import OutageKind
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.chains.matching import MAX_WAITING_RUNS_PER_PARENT
from dkronpy.core.planner.chains.parent_runs import fit_into_record
from dkronpy.core.planner.hooks import OtherCluster
from dkronpy.core.planner.results.counters import add_counter_difference
from dkronpy.core.planner.results.dependents import trigger_dependent
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.routing.observer import AlertObserver
from dkronpy.features.alerts.routing.outages import RunProblem, record_duration, record_problem, record_success
from dkronpy.features.alerts.state.alerts import AlertState
from dkronpy.features.standby.model import with_replicated_fields

_MAX_LEFTOVER_RUNS_BYTES: Final = 20_000
"""The limit for the parents' runs in leftovers, which share a record with the runs that already wait."""


@dataclass(slots=True)
class PeerUpdates:
    """The data from the other cluster that the leader has yet to write, by job. It outlives a reload of the scheduler
    state, because a job's state is only sent when it changes."""

    states: dict[str, JobState] = field(default_factory=dict[str, JobState])
    """The job states that the active cluster has sent."""
    leftovers: dict[str, StandbyResults] = field(default_factory=dict[str, StandbyResults])
    """The leftovers that the standby has sent."""


class PairedCluster(OtherCluster):
    """The planner's hook for a pair of clusters. If the other `is_in_charge`, this is the standby."""

    def __init__(self, scheduler: SchedulerState, updates: PeerUpdates, *, is_in_charge: bool) -> None:
        self.is_in_charge = is_in_charge
        self._scheduler = scheduler
        self._peer_updates = updates
        self._own_leftovers = [name for name, state in scheduler.states.notable().items() if state.leftovers]
        """Jobs that have leftovers from when this cluster stood by."""

    def plan(self, batch: Batch, now: TimeNs) -> None:
        """Merge leftovers: first this cluster's own, from when it was the standby, and then the other cluster's."""
        if self.is_in_charge:
            return
        scheduler = self._scheduler
        while self._own_leftovers and batch.has_room(Cost.RECORD + MAX_WAITING_RUNS_PER_PARENT):
            state = scheduler.state(name := self._own_leftovers.pop())
            if state.leftovers is not None:
                batch.set_state(scheduler.states, name, replace(state, leftovers=None))
                _merge_leftovers(scheduler, batch, name, state.leftovers, now)
        while self._peer_updates.leftovers and batch.has_room(Cost.RECORD + MAX_WAITING_RUNS_PER_PARENT):
            _merge_leftovers(scheduler, batch, *self._peer_updates.leftovers.popitem(), now)

    def finish(self, batch: Batch) -> None:
        if self.is_in_charge:
            _finish_standby_batch(self._scheduler, batch, self._peer_updates.states)


# ---- The standby.


def _finish_standby_batch(scheduler: SchedulerState, batch: Batch, copies: dict[str, JobState]) -> None:
    """End a batch of a standby: turn its changes of states into leftovers, and write the copies that have arrived."""
    batch.finished_ephemeral_jobs.clear()  # the active cluster deletes run-once jobs when it learns of their success
    for name, before in batch.former_states.items():
        after = scheduler.states.get(name)
        if after is not None and after.purge <= before.purge:
            leftovers = _extend_leftovers(before, after, scheduler.now)
            batch.set_state(scheduler.states, name, replace(with_replicated_fields(after, before), leftovers=leftovers))
    # Wait until the leader has applied all job edits (`backlogs`), because applying a deletion would undo a copy.
    while copies and not scheduler.backlogs and batch.has_room(Cost.RECORD):
        name, copy = copies.popitem()
        state = with_replicated_fields(old := scheduler.state(name), copy)
        if state.leftovers == state.absorbed:
            state = replace(state, leftovers=None)
        if state != old and (name in scheduler.states or name in scheduler.upcoming_edits):
            batch.set_state(scheduler.states, name, state)


def _extend_leftovers(before: JobState, after: JobState, now: TimeNs) -> StandbyResults | None:
    """Return the job's leftovers, extended by what its runs have changed from `before` to `after`."""
    previous = before.leftovers
    own = JobState() if previous is None else previous.state
    new = add_counter_difference(own, after, before) if after.ended_count > before.ended_count else own
    if after.status_run_id > before.status_run_id and after.status_run_id >= own.status_run_id:
        new = _with_status(new, after)
    if after.outage is not None and (before.outage is None or after.outage.noticed != before.outage.noticed):
        new = replace(new, outage=after.outage)
    # `met` lists the runs of parent jobs that count towards this job's next run.
    parent_runs = (*own.met, *(run for run in after.met if run not in before.met))
    parent_runs = fit_into_record(parent_runs[::-1][:MAX_WAITING_RUNS_PER_PARENT], _MAX_LEFTOVER_RUNS_BYTES)[::-1]
    new = replace(new, met=parent_runs, spent=own.spent or after.spent > before.spent)
    if new == own:
        return previous
    if previous is not None:
        return StandbyResults(previous.since, previous.changes + 1, new)
    return StandbyResults(now if before.absorbed is None else max(now, before.absorbed.since + 1), 1, new)


def _with_status(state: JobState, source: JobState) -> JobState:
    return replace(
        state,
        status=source.status,
        status_run_id=source.status_run_id,
        status_time=source.status_time,
        status_for_past=source.status_for_past,
        status_work=source.status_work,
        check=source.check,
    )


# ---- The active cluster.


def _merge_leftovers(
    scheduler: SchedulerState, batch: Batch, name: str, leftovers: StandbyResults, now: TimeNs
) -> None:
    """Add the part of the leftovers to the job's state that was not merged before. They may arrive repeatedly."""
    job = scheduler.jobs.get(name)
    state = scheduler.state(name)
    merged = state.absorbed
    if job is None or leftovers.since < job.created or (merged is not None and leftovers.version <= merged.version):
        return
    new = leftovers.state
    old = merged.state if merged is not None and merged.since == leftovers.since else JobState()
    state = add_counter_difference(state, new, old)
    works = False
    if new.status_run_id > old.status_run_id and new.status_run_id >= state.status_run_id:
        state = _with_status(state, new)
        works = new.status is JobStatus.SUCCESS
    if isinstance(scheduler.observer, AlertObserver):
        state = _merge_outage(scheduler.observer.alerts, name, state, new, old, works=works)
        if new.last_good is not None and new.success_count > old.success_count:
            state = record_duration(scheduler.observer.alerts, state, name, new.last_good)
    if new.spent and not old.spent and job.ephemeral and not state.spent:
        state = replace(state, spent=True)
        scheduler.timeline.remove(name)
        batch.finished_ephemeral_jobs.append(name)
    batch.set_state(scheduler.states, name, replace(state, absorbed=leftovers))
    for parent in new.met:
        if all(parent.key != run.key for run in old.met):
            trigger_dependent(scheduler, batch, name, parent, now)


def _merge_outage(
    alerts: AlertState, job: str, state: JobState, new: JobState, old: JobState, *, works: bool
) -> JobState:
    """Record the failure or recovery by which the leftovers have changed from `old` to `new`. `works` says that they
    contain the job's newest run, and that it succeeded. The failure of an older run is reported, but doesn't leave a
    working job broken."""
    if (outage := new.outage) is not None and outage != old.outage:
        if outage.problem is OutageKind.UNUSUAL or outage.last > state.status_run_id:
            works = False
        elif outage.problem is OutageKind.FAILED and outage.last < state.status_run_id:
            works = works or state.outage is None or state.outage.ended > 0
        since = outage.since if outage.run_id == outage.last else outage.noticed
        problem = RunProblem(
            outage.problem, outage.last, since, outage.detail, outage.node, outage.where, outage.cause, outage.by_hand
        )
        problem = problem._replace(work=outage.work[-1] if outage.work else None, steps=outage.steps)
        state = record_problem(alerts, state, job, problem)
    return record_success(alerts, state, job) if works else state
