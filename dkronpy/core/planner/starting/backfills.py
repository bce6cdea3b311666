"""Runs backfills: starts the next fire of each whenever the job can run, up to the requested number at a time.

A backfill never enters the run queue and never ends other runs. It waits until the job, its concurrency groups and a
node are free and the job has no queued run. Its progress is committed together with each run, so no other leader
starts the same fire again."""

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import Backfill, BackfillProgress
from dkronpy.core.model.runs.execution import Execution, Reason, Trigger, TriggerOrigin
from dkronpy.core.planner.admission.fair_queue import Ticket, Work
from dkronpy.core.planner.batch import Batch, Cost, Decision
from dkronpy.core.planner.chains.graph import find_steps
from dkronpy.core.planner.missing_nodes import find_nodes
from dkronpy.core.planner.results.dependents import runs_under_way
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.concurrency import find_wait, next_queued_run
from dkronpy.core.planner.starting.decisions import apply_decision
from dkronpy.core.planner.starting.gate import is_outcome_unknown
from dkronpy.core.planner.timing.fires import schedule_env, with_own_zone
from dkronpy.core.values.units import TimeNs


def backfill_progress(backfill: Backfill, state: JobState) -> BackfillProgress:
    """Return a backfill's progress. The state may still have that of the previous one."""
    progress = state.backfill
    return BackfillProgress(backfill.since) if progress is None or progress.since != backfill.since else progress


def check_backfills(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """Enqueue the backfills that can start a run, and end those that are complete."""
    for name, backfill in list(scheduler.backfills.items()):
        if (job := _job_to_backfill(scheduler, name)) is None or not batch.has_room(Cost.REQUEST):
            continue
        progress = old_progress = backfill_progress(backfill, scheduler.state(name))
        if job.shadow or is_outcome_unknown(scheduler, job, backfill.since):
            progress = replace(progress, stopped=True)
        is_exhausted = backfill.cancelled or progress.stopped or progress.started >= len(backfill.fires)
        if is_exhausted and not _count_in_flight(scheduler, name):
            progress = replace(progress, ended=now)
            del scheduler.backfills[name]
        elif Ticket(name, Work.BACKFILL, name) not in scheduler.fair_queue and _next_fire(scheduler, job) is not None:
            scheduler.enqueue(Ticket(name, Work.BACKFILL, name))
        if progress != old_progress:
            batch.set_state(scheduler.states, name, replace(scheduler.state(name), backfill=progress))


def start_backfill_run(scheduler: SchedulerState, batch: Batch, ticket: Ticket, *, may_run: bool) -> bool:
    name = ticket.job
    if (job := _job_to_backfill(scheduler, name)) is None or (fire := _next_fire(scheduler, job)) is None:
        return True
    if may_run:
        backfill = scheduler.backfills[name]
        run_id = scheduler.unused_run_id(name, scheduler.now)
        origin = TriggerOrigin(backfill.by, backfill.since)
        env = schedule_env(with_own_zone(job, fire), fire)
        decision = Decision(job, fire, Trigger.BACKFILL, run_id=run_id, env=env, origin=origin)
        apply_decision(scheduler, batch, decision, scheduler.now)
        state = scheduler.state(name)
        progress = backfill_progress(backfill, state)
        batch.set_state(
            scheduler.states, name, replace(state, backfill=replace(progress, started=progress.started + 1))
        )
        scheduler.enqueue(ticket)
    return may_run


def _job_to_backfill(scheduler: SchedulerState, name: str) -> Job | None:
    """Return the job if this leader can work on its backfill now."""
    job = scheduler.jobs.get(name)
    backfill = scheduler.backfills.get(name)
    if job is None or backfill is None or backfill.since < job.created or name in scheduler.backlogs:
        return None
    # Waiting for the runs on another cluster keeps the fires in order, and their number within `parallel`.
    return None if scheduler.other_cluster.is_in_charge or name in scheduler.other_cluster.backfills else job


def _next_fire(scheduler: SchedulerState, job: Job) -> TimeNs | None:
    """Return the next fire of the job's backfill, if it can start now."""
    name = job.name
    backfill = scheduler.backfills[name]
    progress = backfill_progress(backfill, scheduler.state(name))
    if job.shadow or backfill.cancelled or progress.stopped or progress.started >= len(backfill.fires):
        return None
    if _count_in_flight(scheduler, name) >= backfill.parallel or not _can_start(scheduler, job):
        return None
    fire = backfill.fires[progress.started]
    return None if name in scheduler.dependents and _waits_for_dependents(scheduler, name, backfill, fire) else fire


def _count_in_flight(scheduler: SchedulerState, name: str) -> int:
    return sum(any(map(is_backfill_in_flight, run.executions.values())) for run in scheduler.runs.of_job(name))


def is_backfill_in_flight(execution: Execution) -> bool:
    return execution.trigger is Trigger.BACKFILL and not execution.state.is_final


def _waits_for_dependents(scheduler: SchedulerState, name: str, backfill: Backfill, fire: TimeNs) -> bool:
    """Return whether the later steps have to catch up first. Otherwise runs would pile up in front of a slow step, or
    of one that also needs the runs of a slower backfill."""
    batches = find_steps(name, scheduler.dependents)
    unfinished = {run.chain.time for run in runs_under_way(scheduler, batches) if run.chain.backfill == name}
    if len(unfinished) > backfill.parallel:
        return True
    if not any(run.chain.backfill == name for job in batches for run in scheduler.state(job).met):
        return False  # This saves a search through all backfills.
    for other, theirs in scheduler.backfills.items():
        started = backfill_progress(theirs, scheduler.state(other)).started
        if other == name or theirs.cancelled or started == len(theirs.fires) or theirs.fires[started] >= fire:
            continue
        joins = batches & find_steps(other, scheduler.dependents)
        waiting = (run.chain.time for job in joins for run in scheduler.state(job).met if run.chain.backfill == name)
        if any(theirs.fires[started] <= time <= theirs.fires[-1] for time in waiting):
            return True
    return False


def _can_start(scheduler: SchedulerState, job: Job) -> bool:
    # The queue has just had its turn, so the runs of other jobs that remain in it can't use a slot that is still free.
    is_blocked = next_queued_run(scheduler, job) or find_wait(scheduler, job, new=False)
    if scheduler.is_paused or is_blocked:
        return False
    _, missing = find_nodes(scheduler, job)
    return missing is None or missing.reason is not Reason.NO_TARGET
