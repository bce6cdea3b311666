"""Removes what is left of deleted jobs and of deleted histories."""

from msgspec.structs import replace

from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.results.counters import reset_counters
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.timing.backlog import MAX_EDIT_DELAY_NS
from dkronpy.core.planner.timing.early_fires import early_fires
from dkronpy.core.values.units import SECOND, TimeNs

TRIAL_RETENTION_NS = 600 * SECOND
"""How long the result of a trial run can be read."""


def purge_deleted_jobs(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """Delete the histories of deleted jobs that have no runs left, then their states."""
    scheduler.purges.advance(now)
    for name, until in list(scheduler.purges.due.items()):
        state = scheduler.state(name)
        last_fire = max((fires[-1] for fires in (state.settled, early_fires(state)) if fires), default=None)
        if last_fire is not None and last_fire + MAX_EDIT_DELAY_NS > now:
            # A new job of this name may still arrive, and must not repeat these fires.
            scheduler.purges.postpone(name, until, resume_at=last_fire + MAX_EDIT_DELAY_NS)
            continue
        if name not in scheduler.jobs and state.told is not None and state.told.after.heard:
            continue  # The alerts need the state to close the job's open incidents.
        if state.trial and now < until + TRIAL_RETENTION_NS:
            continue
        if last_fire is not None and state.has_adopted_deletion and not scheduler.awaits_edit(name, now):
            until = max(until, last_fire)  # These fires ran early, or before the leader saw the deletion.
        if all(min(run.run_id, run.decided_at) > until for run in scheduler.runs.of_job(name)):
            batch.purge.append((name, until))
            del scheduler.purges.due[name]
        else:
            scheduler.purges.postpone(name, until)
    while scheduler.inbox.purged and batch.has_room(Cost.RECORD):
        name, until = scheduler.inbox.purged.popleft()
        state = scheduler.states.get(name)
        if state is None or state.purge > until or scheduler.purges.until(name) is not None:
            continue  # The job has been deleted again, and that purge will be reported too.
        scheduler.digest_positions.pop(name, None)
        if name in scheduler.jobs or name in scheduler.backlogs or name in scheduler.upcoming_edits:
            batch.set_state(scheduler.states, name, replace(state, purge=0, kept=False))
        else:
            del scheduler.states[name]
            batch.states[name] = None


def reset_cleared_counters(scheduler: SchedulerState, batch: Batch) -> None:
    """Reset the counters of jobs whose history was deleted on request."""
    while scheduler.inbox.cleared and batch.has_room(Cost.RUN):
        name, until = scheduler.inbox.cleared.popleft()
        batch.handled_requests.add(("clears", name))
        job = scheduler.known_job(name)
        is_for_predecessor = job is not None and until < job.created
        if name in scheduler.states and not is_for_predecessor:
            batch.set_state(scheduler.states, name, reset_counters(scheduler.states[name], until))
