"""Adopts edits of jobs: switches the leader to a job's new definition, or removes a deleted job.

The leader sees an edit some time after it was made. So it first decides the job's past fires, each by the definition
that applied at that time."""

from collections.abc import Sequence
from itertools import islice, pairwise, zip_longest
from math import inf

from msgspec.structs import replace

from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import AdoptionProgress, JobState
from dkronpy.core.model.runs.statistics import RunStatistics
from dkronpy.core.planner.admission.control import AdmissionResult
from dkronpy.core.planner.admission.fair_queue import Ticket, Work
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.definitions.former_steps import keep_former_steps
from dkronpy.core.planner.results.counters import restore_counters
from dkronpy.core.planner.scheduler_state import DOWNTIME, SchedulerState
from dkronpy.core.planner.starting.decisions import apply_decision
from dkronpy.core.planner.state.definitions import JobBacklog, find_renewal
from dkronpy.core.planner.timing.backlog import BacklogSpan, decide_span, was_slow_to_count
from dkronpy.core.planner.timing.fires import ON_TIME_TOLERANCE_NS
from dkronpy.core.planner.timing.follow_ups import keep_earlier_work
from dkronpy.core.values.units import TimeNs

_MAX_DECISIONS_PER_PORTION = 20


def adopt_edits(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """Adopt new edits while the batch has room. A job that has to catch up first gets a ticket."""
    for name in [*islice(scheduler.newly_edited, batch.max_changes)]:
        if not batch.has_room(Cost.REQUEST):
            return
        del scheduler.newly_edited[name]
        if name not in scheduler.backlogs:
            continue
        edits = scheduler.edits_to_adopt(name)
        spans = scheduler.backlog_spans(name, edits)
        # Jobs that are late already must not delay the edits of those that are on time.
        is_late = bool(spans) and spans[0].has_fire_until(now - ON_TIME_TOLERANCE_NS)
        ticket = Ticket(name, Work.BACKLOG, "late edit" if is_late else "edit")
        if not spans:
            _adopt(scheduler, batch, name, edits)
        elif not is_late and scheduler.admit(spans[0].job) is AdmissionResult.ADMITTED:
            catch_up(scheduler, batch, ticket, may_run=True)
        if name in scheduler.backlogs:
            scheduler.enqueue(ticket)
    if scheduler.cursor.sweeps and not scheduler.backlogs:
        batch.cursor = scheduler.cursor = replace(scheduler.cursor, sweeps=())


def catch_up(scheduler: SchedulerState, batch: Batch, ticket: Ticket, *, may_run: bool) -> bool:
    """Decide a portion of the job's past fires. If none are left, adopt its edits."""
    name = ticket.job
    if name not in scheduler.backlogs:
        return True
    edits = scheduler.edits_to_adopt(name)
    if spans := scheduler.backlog_spans(name, edits):
        may_run = may_run or _delays_chain(scheduler, name)
        if not _decide_portion(scheduler, batch, ticket, spans[0], edits, may_run=may_run):
            return False
        spans = scheduler.backlog_spans(name, edits)
        if not spans and batch.has_room(Cost.REQUEST):
            _adopt(scheduler, batch, name, edits)
    else:
        _adopt(scheduler, batch, name, edits)
    if name in scheduler.backlogs:
        if ticket.source == DOWNTIME:  # An edit keeps its place, because the cursor waits for it.
            is_in_order = scheduler.is_in_order(ticket)
            ticket = ticket._replace(due=(spans[0].first_fire if spans else 0) if is_in_order else scheduler.now)
        scheduler.enqueue(ticket)
    return True


def _delays_chain(scheduler: SchedulerState, name: str) -> bool:
    """Return whether a chain may be waiting for the job's backlog. If an edit has reversed that chain, waiting for the
    job's own dependents would block both forever."""
    ended = (scheduler.runs[key] for keys in scheduler.ended_runs.values() for key in keys)
    return name in scheduler.triggers.chained or any(name in run.dependents for run in ended)


def _decide_portion(
    scheduler: SchedulerState, batch: Batch, ticket: Ticket, span: BacklogSpan, edits: Sequence[Edit], *, may_run: bool
) -> bool:
    """Decide the span's oldest fires, and record the progress in the job's state. Return whether there was any."""
    now = scheduler.now
    limit = min(batch.max_changes - batch.changes - 1, _MAX_DECISIONS_PER_PORTION if may_run else 1)
    runs_until = ticket.due if scheduler.is_in_order(ticket) else inf
    decisions, position = decide_span(span, now, scheduler.pause, scheduler.exclusions, limit, runs_until)
    if was_slow_to_count(span, decisions):
        scheduler.fair_queue.close(scheduler.first_flow_of(ticket))
    if decisions and decisions[0].reason is None and not may_run:
        return False
    for decision, following in zip_longest(decisions, decisions[1:]):
        apply_decision(scheduler, batch, decision, now)
        is_refused = (
            following and following.reason is None and scheduler.admit(span.job) is not AdmissionResult.ADMITTED
        )
        if is_refused or (following and not batch.has_room(Cost.REQUEST)):  # A run on many nodes may fill the batch.
            position = decision.last or decision.fire
            break
    state = scheduler.state(ticket.job)
    if edits:
        state = replace(state, adopting=AdoptionProgress(edits[-1].since, position))
    else:
        state = replace(state, decided=position)
    batch.set_state(scheduler.states, ticket.job, state)
    return True


def _adopt(scheduler: SchedulerState, batch: Batch, name: str, edits: Sequence[Edit]) -> None:
    """Switch the job to the last of these edits. All its past fires must have been decided."""
    backlog = scheduler.backlogs[name]
    state = scheduler.state(name)
    scheduler.queue.check_again(name)
    scheduler.gate_timers.expire_job(name)
    for line in scheduler.triggers.lines.get(name, {}).values():
        scheduler.enqueue(line.ticket)
    if not edits:
        scheduler.remove_backlog(name)
        keep_former_steps(scheduler, batch, [backlog.adopted])
        return
    since = edits[-1].since
    newest = edits[-1].job
    decided_fires = scheduler.decided_fires(name, edits)
    settled = () if decided_fires is None else decided_fires.fires_after(since)
    if _parent_conditions(backlog.adopted) != _parent_conditions(newest):
        state = replace(state, met=())
    deletions = [edit.since for edit in edits if edit.job is None]
    if deletions:
        state = JobState(
            purge=deletions[-1],
            kept=state.spent,
            early=state.early,
            told=state.told,
            # A new job of this name may have missed fires already.
            outage=state.outage if state.outage is not None and state.outage.last > deletions[-1] else None,
            figures=RunStatistics(origin=deletions[-1]),
        )
    for edit in edits:
        if edit.restored is not None and (not deletions or edit.since > deletions[-1]):
            state = restore_counters(state, edit.restored)
    definitions = [backlog.adopted, *(edit.job for edit in edits)]
    keep_former_steps(scheduler, batch, definitions)
    state = _apply_shadow_changes(state, definitions)
    if not deletions and (backlog.adopted is not None or len(edits) > 1):  # New and deleted jobs have none.
        state = keep_earlier_work(state, scheduler.runs.of_job(name), definitions)
    decided = max((sweep.to for sweep in scheduler.cursor.sweeps), default=0)
    spent = state.spent and newest is not None and newest.ephemeral and not find_renewal(backlog.adopted, edits)
    state = replace(state, adopted=since, adopting=None, decided=decided, settled=settled, spent=spent)
    state = scheduler.observer.on_adopted(state, name, newest)
    batch.set_state(scheduler.states, name, state)  # `adopt` must not see the state of a deleted job of this name.
    if newest is None:
        scheduler.forget(name)
    else:
        scheduler.adopt(newest)
    if deletions or name in scheduler.purges.kept:
        scheduler.plan_purge(name, state)
    scheduler.remove_backlog(name)
    if later_edits := backlog.edits[len(edits) :]:
        scheduler.set_backlog(name, JobBacklog(newest, later_edits))
    # An ephemeral parent can't be deleted until its last dependent job has left it.
    parents = () if backlog.adopted is None else backlog.adopted.parents
    freed = [parent for parent in parents if parent not in scheduler.dependents]
    batch.finished_ephemeral_jobs += filter(scheduler.may_delete_itself, (name, *freed))


def _apply_shadow_changes(state: JobState, definitions: Sequence[Job | None]) -> JobState:
    """Update the state for each change of `Job.shadow` in these definitions, which are ordered oldest first."""
    for old, new in pairwise(definitions):
        if old is None or new is None or old.shadow == new.shadow:
            continue
        if old.shadow:
            state = replace(state, shadow_until=new.since)
        if state.figures.changes:
            # The history's copy of the statistics has the shadow flag, and is only rewritten if this number grows.
            state = replace(state, figures=replace(state.figures, changes=state.figures.changes + 1))
    return state


def _parent_conditions(job: Job | None) -> object:
    """Return what the job requires of its parents. When that changes, the parents' earlier runs no longer count."""
    dependency = None if job is None else job.dependency
    return None if dependency is None else (dependency.parents, dependency.require)
