"""Triggers the jobs that depend on a run that has ended, and then removes the run from the store.

The commit that ends a run also lists the dependent jobs to trigger, so a change of leader can't lose any. They start
in that batch if it has room, or else in the next ones. A job that needs several parents collects their runs in
`JobState.met`."""

from collections.abc import Collection, Iterator, Sequence

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import NO_CHAIN, ChainContext, ParentRun, Reason, Trigger
from dkronpy.core.model.runs.node_results import NodeResult
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.chains.conditions import is_triggered_by, with_nodes
from dkronpy.core.planner.chains.graph import find_side_parents
from dkronpy.core.planner.chains.kinship import Kinship
from dkronpy.core.planner.chains.matching import Cycle, Join, inherit_chain
from dkronpy.core.planner.chains.outside_parents import with_parent_run
from dkronpy.core.planner.chains.parent_runs import as_parent_run, fit_into_record, with_side_runs
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.values.units import TimeNs


def remove_from_store(scheduler: SchedulerState, batch: Batch, run: Run) -> None:
    """Remove a run that is no longer needed. An ephemeral job that has succeeded is only deleted now, because the
    reports about its run need its definition."""
    scheduler.runs.remove_run(run.job, run.run_id)
    scheduler.purges.resume(run.job)
    batch.drop_run(run.job, run.run_id)
    was_awaited = run.may_have_run or scheduler.state(run.job).has_earlier_work(run.first.fire)
    if was_awaited and scheduler.may_delete_itself(run.job):
        batch.finished_ephemeral_jobs.append(run.job)


def remember_dependents(scheduler: SchedulerState, run: Run, job: Job) -> None:
    """Note in a complete run which dependent jobs it triggers. Those in its own chain are left to `steps.py`."""
    if run.job not in scheduler.dependents or not run.may_have_run:
        return
    if all(each.is_recalled or each.reason == Reason.UNKNOWN_OUTCOME for each in run.last_attempts()):
        return  # The dependents were triggered before the store went back to older data, and would run twice.
    names = scheduler.dependents[run.job].difference(scheduler.chains.get(job.chain, ()))
    if (chain := scheduler.chain_runs.of_step(run.first)) is not None:
        names -= chain.positions.keys()
    names = sorted(names, key=lambda name: (not scheduler.names_important_job(name), name))
    dependents = filter(None, map(scheduler.current, names))
    run.dependents = tuple(dependent.name for dependent in dependents if is_triggered_by(dependent, run))
    if run.dependents:
        scheduler.add_ended_run(run)


def start_dependents(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """Start the dependent jobs of runs that have ended, while the batch has room. A run waits until the edits of its
    dependent jobs are adopted, because a job whose parents change forgets which conditions were met."""
    for ended_runs in scheduler.ended_runs.values():
        postponed: list[tuple[str, int]] = []
        while ended_runs and batch.has_room(Cost.REQUEST):
            run = scheduler.runs[ended_runs[0]]
            if edited := [*filter(scheduler.has_unadopted_edit, run.dependents)]:
                scheduler.await_backlog(edited[0])
                postponed.append(ended_runs.popleft())
                continue
            _trigger_dependents(scheduler, batch, run, now)
            if not run.dependents:
                ended_runs.popleft()
        ended_runs.extendleft(reversed(postponed))


def _trigger_dependents(scheduler: SchedulerState, batch: Batch, run: Run, now: TimeNs) -> None:
    parent = as_parent_run(run, scheduler.known_job(run.job))
    parent = replace(parent, traceparent=scheduler.tracing.of_run(run.first))
    while run.dependents and batch.has_room(Cost.REQUEST):
        name = run.dependents[0]
        run.dependents = run.dependents[1:]
        if (dependent := scheduler.jobs.get(name)) is not None:
            trigger_dependent(scheduler, batch, name, with_nodes(dependent, run, parent), now)
    scheduler.runs.waiting_dependents.put((run.job, run.run_id), run.job, len(run.dependents))
    batch.put_run(run)
    if run.may_leave_store:
        remove_from_store(scheduler, batch, run)


def trigger_dependent(scheduler: SchedulerState, batch: Batch, name: str, parent: ParentRun, at: TimeNs) -> None:
    """Trigger a dependent job because a parent's run has met its condition. If other parents have yet to meet theirs,
    store the run in the job's state until then."""
    job = scheduler.jobs.get(name)
    dependency = None if job is None else job.dependency
    if job is None or dependency is None or parent.job not in dependency.names:
        return  # The job was edited or deleted in the meantime.
    needed = find_side_parents(name, scheduler.known_job, scheduler.dependents) if parent.chain.side_runs else ()
    sides = [run for run in parent.chain.side_runs if run.job in needed]
    state = scheduler.state(name)
    if scheduler.head_of(job) is not None:
        batch.set_state(scheduler.states, name, replace(state, met=with_parent_run(state.met, parent)))
        scheduler.chain_runs.note_change(job.chain)
    elif dependency.needs_only_one_parent:
        _add_trigger(scheduler, batch, job, [parent], inherit_chain([Cycle([with_side_runs(parent, sides)])]), at)
    elif scheduler.other_cluster.is_in_charge:
        # Another cluster is scheduling, and only that one knows the other parents' runs.
        batch.set_state(scheduler.states, name, replace(state, met=(*state.met, parent)))
    else:
        kinship = Kinship(dependency, scheduler.known_job)
        related = kinship.lines_of(kinship.related)
        arrived = {run.key for run in (*state.met, parent)}
        under_way = [run for run in runs_under_way(scheduler, related) if run.key not in arrived]
        join = Join(dependency, kinship, under_way)
        if name in scheduler.dependents:
            parent = join.note_sampled(state.met, parent)
        waiting, cycles = join.match(state.met, parent)
        parent_runs = join.limit([with_side_runs(run, sides) if run is parent else run for run in waiting])
        batch.set_state(scheduler.states, name, replace(state, met=parent_runs))
        if cycles:
            runs = {run.job: run for cycle in cycles for run in cycle.runs}
            _add_trigger(scheduler, batch, job, [runs[each] for each in dependency.names], inherit_chain(cycles), at)


def _add_trigger(
    scheduler: SchedulerState, batch: Batch, job: Job, parents: Sequence[ParentRun], chain: ChainContext, at: TimeNs
) -> None:
    runs = fit_into_record([*(replace(run, chain=NO_CHAIN) for run in parents), *chain.side_runs])
    chain = replace(chain, side_runs=runs[len(parents) :], shared=None)
    # The job has not done its work on these nodes, so the steps after it must not take its run for a success.
    kept = tuple(NodeResult(node, False) for run in parents for node in run.left_out)
    by = ", ".join(f"{run.job}/{run.run_id}" for run in parents)
    record = TriggerRecord(at, Trigger.PARENT, by, parents=runs[: len(parents)], chain=chain, kept=kept)
    name = job.name
    run_id = scheduler.unused_run_id(name, scheduler.now)
    batch.put_trigger(name, run_id, record)
    scheduler.add_trigger(name, run_id, record)
    scheduler.triggers.own.add((name, run_id))


def runs_under_way(scheduler: SchedulerState, jobs: Collection[str]) -> Iterator[ParentRun]:
    """Yield the runs of these jobs that are about to start, have not ended, or have yet to trigger their dependents."""
    for name in jobs:
        for run in scheduler.runs.of_job(name):
            if run.dependents or not run.is_complete:
                yield ParentRun(name, run.run_id, chain=run.first.chain)
        for run_id, chain in scheduler.triggers.chained.get(name, {}).items():
            yield ParentRun(name, run_id, chain=chain)
