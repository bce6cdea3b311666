"""Applies users' answers to the runs that wait for approval, and ends those whose job has changed.

Such a run has a placeholder like a queued run, but only joins the queue once it is approved, so it is in nobody's way.
`decisions.py` makes it wait, and `queued.py` ends it at its deadline."""

from msgspec.structs import replace

from dkronpy.core.model.records import ApprovalAnswer
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, RunApproval
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.results.endings import replace_execution
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.concurrency import find_wait
from dkronpy.core.planner.starting.queued import skip_queued_run
from dkronpy.core.planner.why_not import WhyNot
from dkronpy.core.values.units import TimeNs


def apply_answers(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """An answer is deleted in the commit that applies it, and is dropped if its run no longer waits for one."""
    answers = scheduler.inbox.answers
    while answers and batch.has_room(Cost.REQUEST):
        name, run_id, answer = answers.popleft()
        batch.handled_requests.add(("answers", (name, run_id)))
        if run_id in scheduler.queue.unapproved.get(name, ()):
            _apply_answer(scheduler, batch, scheduler.runs.placeholder(name, run_id), answer, now)


def _apply_answer(scheduler: SchedulerState, batch: Batch, run: Execution, answer: ApprovalAnswer, now: TimeNs) -> None:
    run = replace(run, approval=RunApproval(answer.revision, answer.at, answer.by, answer.comment), not_before=0)
    if not answer.approves:
        why = ": ".join(filter(None, (f"{answer.by} rejected it", answer.comment)))
        skip_queued_run(scheduler, batch, run, WhyNot(Reason.REJECTED, why), now)
        return
    job = scheduler.job_of(run)
    why_not = WhyNot(Reason.PAUSED) if scheduler.is_paused else job and find_wait(scheduler, job, new=False)
    scheduler.queue.remove(run.job, run.run_id)
    replace_execution(scheduler, batch, why_not.apply_to(run, ExecutionState.QUEUED) if why_not else run)
    scheduler.queue.add(run.job, run.run_id, for_past=run.is_for_past)


def end_outdated_requests(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """End the runs that wait for the approval of a definition that has been replaced or deleted."""
    queue = scheduler.queue
    for name in [*queue.to_review]:
        # While edits wait, a run may be for a newer definition than the adopted one. The adoption asks again.
        for run_id in () if name in scheduler.backlogs else [*queue.unapproved.get(name, ())]:
            run = scheduler.runs.placeholder(name, run_id)
            job = scheduler.job_of(run)
            if job is not None and run.approval is not None and run.approval.revision == job.revision:
                continue
            if not batch.has_room(Cost.RUN):
                return
            reason = Reason.DELETED if job is None else Reason.DISABLED if job.disabled else Reason.JOB_CHANGED
            skip_queued_run(scheduler, batch, run, WhyNot(reason), now)
        del queue.to_review[name]
