"""Records outages in a job's state. An outage lasts from the job's first failure until it works again.

The functions return a new `JobState`, which the leader commits together with the run's result, so no failure is stored
without its pending notification. Giving an outage a new `due` time causes a new notification. A `run_id` is the id of a
run, and `by_hand` marks runs that a user started."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from dkronpy.core.model.alert_state import StagedNotificationLog
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.model.outage import SLOW_OUTAGE_KINDS, FailedWork, NotifyEvent, Outage, OutageKind, shorten_nodes
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, Trigger
from dkronpy.core.model.runs.statistics import ExecutionSummary
from dkronpy.core.planner.missing_nodes import unknown_last_node
from dkronpy.core.planner.results.counters import DURATION_SAMPLE_SIZE, usual_duration
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.timing.fires import next_fire
from dkronpy.core.values.units import SECOND, TimeNs, format_whole_seconds
from dkronpy.features.alerts.routing import failed_work
from dkronpy.features.alerts.routing.chains import (
    find_step_outages,
    is_by_hand,
    is_needless_handler,
    was_ended_on_purpose,
)
from dkronpy.features.alerts.routing.next_run import NextRuns
from dkronpy.features.alerts.routing.work import identify_work
from dkronpy.features.alerts.state import patterns
from dkronpy.features.alerts.state.alerts import AlertState
from dkronpy.features.alerts.state.chains import list_reporting_steps
from dkronpy.features.alerts.state.patterns import FLAPPING_WINDOW_NS, LONG_OUTAGE_FAILURES, flapping_problem
from dkronpy.features.alerts.state.timing import MESSAGE_SPACING_NS, meets_threshold

DISPLACED_RUNS_THRESHOLD: Final = 3
"""How many runs in a row must be skipped or replaced before that is an outage, unless the job is urgent."""
_MAX_REPORTING_STEPS: Final = 10
_SHORT_RUN_DIVISOR: Final = 10
"""A run is unusually short if it takes less than a tenth of the usual time."""
_MIN_USUAL_DURATION_NS: Final = 10 * SECOND
"""A job that usually takes less time than this never has unusually short runs."""
_PROBLEM_SEVERITY: Final = {
    OutageKind.UNUSUAL: 0,
    OutageKind.LATE: 1,
    OutageKind.LONG: 1,
    OutageKind.MISSED: 1,
    OutageKind.FAILED: 2,
}
"""During an outage, only a more severe problem causes another notification."""


class RunProblem(NamedTuple):
    """A problem of one or more `runs` on the nodes in `where`. `node` is an absent node that caused it."""

    kind: OutageKind
    run_id: int
    since: TimeNs
    detail: str = ""
    node: str = ""
    where: Sequence[str] = ()
    cause: str = ""
    by_hand: bool = False
    runs: int = 1
    is_news: bool = False
    """Whether users must be notified even if they know of an outage that is as severe."""
    is_overdue: bool = False
    """Whether the run waits, so that no further failure may come to reach the job's `notify.after`."""
    work: FailedWork | None = None
    steps: tuple[str, ...] = ()


def record_problem(alerts: AlertState, state: JobState, job: str, problem: RunProblem) -> JobState:
    """Begin or continue the job's outage."""
    kind, run_id, since, detail, node, where, cause, by_hand, count, is_news, is_overdue, work, steps = problem
    scheduler = alerts.scheduler
    if is_shadow_job(scheduler, job):
        return state
    pending = alerts.pending
    old = state.outage
    now = scheduler.now
    if not is_covered(old, OutageKind.MISSED):
        count += state.overlaps  # the runs that were skipped or replaced just before the outage belong to it
    where = shorten_nodes(where or [*filter(None, [node])])
    new = Outage(kind, since, pending.due_time(now), run_id, run_id, count, node, detail)
    is_overdue = is_overdue or kind in SLOW_OUTAGE_KINDS
    new = replace(new, noticed=now, where=where, cause=cause, by_hand=by_hand, overdue=is_overdue, steps=steps)
    is_news = is_news or (old is not None and len(old.steps) > 0 and not steps)  # No step tells of this problem.
    if work is not None:
        known = failed_work.list_failed_work(scheduler, job, old)
        new = replace(new, work=failed_work.add_failure(known, work, by_hand=by_hand))
        if old is not None and _PROBLEM_SEVERITY[kind] >= _PROBLEM_SEVERITY[old.problem]:
            is_news = is_news or failed_work.is_unheard_of(known, work, is_quiet=old.due + MESSAGE_SPACING_NS <= now)
    elif old is not None and not old.ended:
        new = replace(new, work=old.work)
    if old is None or (old.ended and not _should_reopen(alerts, job, state, old)):
        outage = mark_relapse(alerts, job, old, new)
        state = replace(state, told=state.told or StagedNotificationLog())
    else:
        count = 0 if run_id == old.last else count
        outage = _merge_outage(old, replace(new, count=count), is_news=is_news)
        if _meets_threshold(scheduler, job, outage) and not _meets_threshold(scheduler, job, old):
            outage = replace(outage, due=new.due)  # notify even if the job recovers before the next batch
    if outage.due == new.due or (old is not None and old.ended) or job in pending.watched_jobs:
        pending.add((job,), now)
    if outage.count >= LONG_OUTAGE_FAILURES and not state.is_flapping:
        state = replace(state, flapping=None)
    elif (flapping := state.flapping) is not None and flapping.problem is flapping_problem(new) and not by_hand:
        flapping = replace(flapping, failures=flapping.failures + count, runs=flapping.runs + count)
        state = replace(state, flapping=flapping)
    return replace(state, outage=outage)


def _merge_outage(old: Outage, new: Outage, *, is_news: bool) -> Outage:
    """Merge a new problem into an open outage. The result gets the new `due` if users must be notified again."""
    count = old.count + new.count
    by_hand = old.by_hand and new.by_hand
    overdue = old.overdue or new.overdue
    if is_news or _is_worse(old, new.problem, new.node) or old.blocked_by or by_hand != old.by_hand:
        first_run = old.run_id or new.run_id
        return replace(new, since=old.since, run_id=first_run, count=count, by_hand=by_hand, overdue=overdue)
    continued = replace(old, count=count, overdue=overdue, ended=0, recovery_due=0, mended_for=0, work=new.work)
    continued = replace(continued, steps=new.steps)
    newest = None if new.problem is old.problem else new.problem
    return replace(continued, last=new.last, noticed=new.noticed, where=new.where, cause=new.cause, newest=newest)


def mark_relapse(alerts: AlertState, job: str, old: Outage | None, new: Outage) -> Outage:
    """Return the outage `new`, marked as a relapse if the previous outage has only just ended."""
    if old is None or old.by_hand or new.by_hand:
        return new
    if old.ended + MESSAGE_SPACING_NS <= alerts.scheduler.now or not _meets_threshold(alerts.scheduler, job, old):
        return new
    # If the recovery was never sent, receivers still believe that the job is broken, and need no new message.
    is_repetition = old.relapse and not _is_worse(old, new.problem, new.node)
    known = is_repetition and not alerts.outbox.may_have_notified(job, old.ended)
    return replace(new, relapse=True, continues=(old.continues or old.due) if known else 0)


def _should_reopen(alerts: AlertState, name: str, state: JobState, ended: Outage) -> bool:
    """Return whether a failure reopens an ended outage, because nobody has been notified of the recovery yet.

    If the job has a threshold (`notify.after`), a success resets the count. The outage is then only reopened if it had
    reached the threshold and still awaits its notification."""
    if state.is_flapping:
        return False
    job = alerts.scheduler.known_job(name)
    if job is not None and job.notify.after:
        return is_awaiting_notification(alerts, job, ended)
    return alerts.pending.is_pending(ended) and not alerts.outbox.may_have_notified(name, ended.ended)


def is_awaiting_notification(alerts: AlertState, job: Job, outage: Outage | None) -> bool:
    """Return whether the outage has reached the job's threshold, but no notification batch has handled it yet."""
    is_unhandled = outage is not None and outage.due > alerts.pending.last_batch_id
    return is_unhandled and meets_threshold(job, outage, alerts.scheduler.now)


def _meets_threshold(scheduler: SchedulerState, name: str, outage: Outage) -> bool:
    job = scheduler.known_job(name)
    return job is None or meets_threshold(job, outage, scheduler.now)


def is_shadow_job(scheduler: SchedulerState, name: str) -> bool:
    """Return whether the job is a shadow, whose fires start nothing and cause no notifications."""
    job = scheduler.jobs.get(name)
    # With pending edits, the problem may belong to a newer definition. If that is a shadow too, applying the edit
    # deletes the outage anyway.
    return job is not None and job.shadow and not scheduler.has_unadopted_edit(name)


def is_covered(outage: Outage | None, problem: OutageKind, node: str = "") -> bool:
    """Return whether the outage is open and at least as bad as the problem, which the absent `node` may have caused."""
    return outage is not None and not outage.ended and not _is_worse(outage, problem, node)


def _is_worse(outage: Outage, problem: OutageKind, node: str) -> bool:
    """Return whether a problem is more severe than the outage, or shows that an absent node is not the cause."""
    # Runs that take too long and runs that are lost with their node can alternate for days.
    if node and outage.problem is OutageKind.LONG:
        return False
    is_own_failure = problem in (OutageKind.FAILED, OutageKind.LONG) and not node
    return _PROBLEM_SEVERITY[problem] > _PROBLEM_SEVERITY[outage.problem] or (is_own_failure and outage.node != "")


def record_success(
    alerts: AlertState, state: JobState, job: str, *, by_hand: bool = False, past_time: TimeNs = 0
) -> JobState:
    old = state.outage
    pending = alerts.pending
    now = alerts.scheduler.now
    if (flapping := state.flapping) is not None:
        is_over = not flapping.is_active and now > flapping.failed + FLAPPING_WINDOW_NS and job not in pending.open_jobs
        state = replace(state, flapping=None if is_over else replace(flapping, runs=flapping.runs + 1))
    if job in pending.awaiting_success:
        pending.add((job,), now)
    if old is None or old.ended or (old.blocked_by and state.status_run_id < old.noticed):
        return state  # a run from before the job was blocked doesn't end the outage
    pending.add((job,), now)
    # If nobody knows of the outage yet, the message about it also says that it has ended.
    was_notified = old.due <= pending.last_batch_id and old.problem is not OutageKind.UNUSUAL
    recovery_due = pending.due_time(now) if was_notified else 0
    outage = replace(old, ended=now, recovery_due=recovery_due, by_hand=old.by_hand or by_hand, mended_for=past_time)
    if was_notified and _is_notification_overdue(alerts, job, state, outage):
        outage = replace(outage, due=pending.due_time(now), recovery_due=0, continues=old.continues or old.due)
    return replace(state, outage=outage)


def resolve_needless_handler(alerts: AlertState, state: JobState, name: str) -> JobState:
    """Return the state of a broken handler as working, if its chain has worked since. Others stay as they are."""
    job = alerts.scheduler.known_job(name)
    if job is None or not is_needless_handler(alerts.scheduler, job, state.outage):
        return state
    return record_success(alerts, failed_work.as_working(state), name)


def drop_lapsed_work(alerts: AlertState, state: JobState, job: str) -> tuple[JobState, TimeNs | None]:
    """Return the job's state without the failures that have lapsed, and when the next one does."""
    if (outage := state.outage) is None or outage.ended or not outage.work:
        return state, None
    now = alerts.scheduler.now
    definition = alerts.scheduler.known_job(job) or Job(job)
    silences = [one for name in (job, definition.chain) for one in alerts.pending.silence_index.of_job(name).values()]
    times = {one: failed_work.find_lapse_time(one, silences) for one in outage.work}
    steps = [alerts.scheduler.state(name).outage for name in list_reporting_steps(definition, outage)]
    if times[outage.work[-1]] and steps and all(each and each.ended and each.spares_schedule for each in steps):
        times[outage.work[-1]] = now  # The failure of a chain lapses with that of its steps.
    left = {one: time for one, time in times.items() if time is None or time > now}
    if not left:
        return record_success(alerts, failed_work.as_working(state), job), None
    if len(left) < len(times):
        state = failed_work.with_work(state, outage, tuple(left))
    return state, min(filter(None, left.values()), default=None)


def _is_notification_overdue(alerts: AlertState, name: str, state: JobState, outage: Outage) -> bool:
    """Return whether the outage has lasted for the job's `notify.after`, but nobody was notified. That happens if a
    change of leader or a flood delays the notification batch."""
    job = alerts.scheduler.known_job(name)
    if job is None or not job.notify.min_outage_duration or state.told is None:
        return False
    notified = state.told.log_at(alerts.pending.last_batch_id).heard
    return meets_threshold(job, outage, alerts.scheduler.now) and all(entry.about != outage.due for entry in notified)


def record_duration(alerts: AlertState, state: JobState, job: str, result: Execution | ExecutionSummary) -> JobState:
    """Return the job's state with the duration of an execution that succeeded."""
    definition = alerts.scheduler.known_job(job)
    if result.started is None or result.finished is None or (definition is not None and definition.steps):
        return state  # The time of a chain includes its waits, and its steps report their own.
    durations = patterns.update_daily_durations(state.pace, result.finished - result.started, alerts.scheduler.now)
    if durations is state.pace:
        return state
    if durations is not None and durations.noticed == alerts.scheduler.now:
        alerts.pending.add((job,), alerts.scheduler.now)
    return replace(state, pace=durations)


def record_failed_run(
    alerts: AlertState, state: JobState, job: Job, run: Run, *, killed_by: str | None, cause: str
) -> JobState:
    """Return the job's state after a run that did not succeed on all nodes.

    `killed_by` and `cause` describe the execution that ended last. `killed_by` is a user's name, "" if a newer run
    replaced the execution, or None if it was not killed. A run that a user has killed is no outage."""
    failed = [*filter(is_failure, run.last_attempts())]
    if not failed and run.first.limits is not None:  # A user has cancelled the nodes that were waiting.
        return state
    if failed and all(was_ended_on_purpose(alerts.scheduler, execution) for execution in failed):
        return state
    if killed_by is not None and all(execution.state is ExecutionState.KILLED for execution in failed):
        if killed_by:
            return state
        if all(execution.attempt == 1 for execution in failed):  # otherwise it has failed, and lost its retry
            why = "the next run was due before it had finished"
            return record_displaced_run(alerts, state, job, failed[0], "replaced", why)
    problem = describe_failure(alerts.scheduler, run, failed, run.ended_at)
    work = identify_work(alerts.scheduler, job, run.first).failure
    problem = problem._replace(cause=cause, work=work)
    if reports := find_step_outages(alerts.scheduler, run.first):
        where = [*dict.fromkeys(node for each in reports.values() for node in each.where)]
        problem = problem._replace(where=where, steps=tuple(reports)[:_MAX_REPORTING_STEPS])
    return record_problem(alerts, state, run.job, problem)


def is_failure(execution: Execution) -> bool:
    """Return whether an execution has ended without success, and not because its run was stopped before its turn."""
    was_stopped = execution.reason in (Reason.ROLLOUT_STOPPED, Reason.CANCELLED) and execution.steps is None
    return execution.state.is_final and not (execution.success or was_stopped)


def describe_failure(scheduler: SchedulerState, run: Run, failed: Sequence[Execution], since: TimeNs) -> RunProblem:
    lost_on = [
        execution.node for execution in failed if execution.state in (ExecutionState.LOST, ExecutionState.MISSED)
    ]
    away = [node for node in lost_on if node not in scheduler.nodes.spools]  # only connected nodes have an entry
    node = away[0] if away and len(away) == len(failed) else ""
    where = [execution.node for execution in failed if execution.steps is None]
    return RunProblem(OutageKind.FAILED, run.run_id, since, "", node, where, by_hand=is_by_hand(run.first))


def reconcile_older_run(alerts: AlertState, job: Job, run: Execution, before: JobState, after: JobState) -> JobState:
    """Correct the state `after` the failure of a run that ended after a newer run's success: if that did the same work,
    the outage ends at once, but is still reported. A finished ephemeral job also ends an older outage, which its
    deletion would drop."""
    outage = after.outage
    is_overtaken = before.status is JobStatus.SUCCESS and not (run.is_for_past or before.spent)
    if is_overtaken and outage is not None and outage.is_broken() and outage.last == run.run_id:
        work = identify_work(alerts.scheduler, job, run)
        if before.status_work not in (work.key, work.failure.key):
            *others, own = failed_work.list_failed_work(alerts.scheduler, job.name, outage)
            after = failed_work.with_work(after, outage, (*others, replace(own, is_overtaken=True)))
            return replace(after, status=JobStatus.FAILED)
    works = before.status is JobStatus.SUCCESS and (before.outage is None or before.outage.ended > 0 or before.spent)
    return record_success(alerts, after, job.name) if works else after


def record_missed_run(alerts: AlertState, state: JobState, job: Job, result: Execution, detail: str = "") -> JobState:
    """Return the job's state after fires that should have run but did not."""
    lacks_node = result.state is ExecutionState.MISSED and result.reason == Reason.SUPERSEDED
    lacks_node = lacks_node or result.reason in (Reason.NO_TARGET, Reason.NOT_WANTED)
    node = find_absent_node(alerts.scheduler, state, job) if lacks_node else ""
    since = result.run_id if result.trigger is Trigger.BACKFILL else result.fire
    by_hand = is_by_hand(result)
    problem = RunProblem(OutageKind.MISSED, result.run_id, since, detail, node, by_hand=by_hand, runs=result.count)
    problem = problem._replace(work=identify_work(alerts.scheduler, job, result).failure)
    # Users who heard that the run is late expect it to start, and no later fire will show them that it did not.
    was_late = state.outage is not None and state.outage.problem is OutageKind.LATE
    if was_late and _is_last_fire(alerts.scheduler, job, result):
        problem = problem._replace(is_news=True)
    return record_problem(alerts, state, job.name, problem)


def find_absent_node(scheduler: SchedulerState, state: JobState, job: Job) -> str:
    """Return the first node that could run the job and may come back; "" if there is none."""
    if job.steps:
        return ""
    try:
        absent = scheduler.nodes.candidates.for_job(job).absent
    except ValueError:  # the tags are invalid: see `find_nodes`
        return ""
    return absent[0][0] if absent else next(iter(unknown_last_node(state, scheduler.nodes.candidates)), "")


def record_displaced_run(
    alerts: AlertState, state: JobState, job: Job, result: Execution, verb: str, why: str
) -> JobState:
    """Return the job's state after a run was skipped or replaced, as the job's settings allow. That becomes an outage
    if it keeps happening. For an urgent job, it counts like a failure."""
    count = state.overlaps + result.count
    urgent = not is_by_hand(result) and alerts.scheduler.is_urgent(job)
    outage = state.outage if is_covered(state.outage, OutageKind.MISSED) else None
    keeps_happening = count >= (job.notify.min_failures if urgent else DISPLACED_RUNS_THRESHOLD)
    if outage is not None and not keeps_happening and outage.count + result.count < job.notify.min_failures:
        # Only count it. Recording a missed run would notify at once, regardless of the job's `notify.after`.
        state = replace(state, outage=replace(outage, count=outage.count + result.count, noticed=alerts.scheduler.now))
        alerts.pending.add((job.name,), alerts.scheduler.now)
    elif outage is not None or keeps_happening:
        which = f"{count} runs in a row were" if count > 1 else "a run was"
        state = record_missed_run(alerts, state, job, result, f"{which} {verb}: {why}")
    return replace(state, overlaps=count)


def record_overlap_skip(alerts: AlertState, state: JobState, job: Job, result: Execution) -> JobState:
    """Return the job's state after a fire that was skipped because an earlier run is in flight."""
    oldest_run = min(alerts.scheduler.runs.in_flight.get(job.name, ()), default=0)
    executions = alerts.scheduler.runs[job.name, oldest_run].executions.values() if oldest_run else ()
    for execution in executions:
        if execution.state is ExecutionState.RUNNING and execution.started:
            took = format_whole_seconds(alerts.scheduler.now - execution.started)
            where = execution.node and f" on {execution.node}"
            return _record_skip(alerts, state, job, result, f"a run has been going on for {took}{where}")
    return _record_skip(alerts, state, job, result, result.error)


def record_pause_skip(alerts: AlertState, state: JobState, job: Job, result: Execution) -> JobState:
    """Return the job's state after fires that were skipped because the cluster is paused. Users expect such skips, so
    they only count for urgent jobs and for runs that no later one makes up for."""
    scheduler = alerts.scheduler
    pause = scheduler.pause
    if pause is None or (pause.find(result.fire) or pause).restored or job.is_external:
        return state  # the fires ran outside this cluster
    if job.disabled or not job.is_in_period(result.fire) or scheduler.exclusions.find(job, result.fire) is not None:
        return state  # the fires would not have run anyway
    matters = alerts.scheduler.is_urgent(job) or result.is_planned or _is_last_fire(scheduler, job, result)
    return _record_skip(alerts, state, job, result, "all scheduling was paused") if matters else state


def _record_skip(alerts: AlertState, state: JobState, job: Job, result: Execution, why: str) -> JobState:
    if result.is_planned:
        return record_missed_run(alerts, state, job, result, f"a delayed run was skipped: {why}")
    if _is_last_fire(alerts.scheduler, job, result):
        return record_missed_run(alerts, state, job, result, f"its last scheduled run was skipped: {why}")
    return record_displaced_run(alerts, state, job, result, "skipped", why)


def _is_last_fire(scheduler: SchedulerState, job: Job, result: Execution) -> bool:
    """Return whether no automatic run follows this one. A dependent job's fires are the triggers by its parents."""
    if result.trigger is Trigger.PARENT:
        return NextRuns(scheduler).after_parents(job) is None
    schedule = scheduler.schedule(job) if result.trigger is Trigger.SCHEDULE and job.is_scheduled else None
    return schedule is not None and next_fire(job, schedule, max(result.fire, result.last)) is None


def describe_anomaly(job: Job, before: JobState, result: Execution) -> str:
    """Return what is unusual about a successful execution. Return "" if nothing is, or if the job doesn't subscribe to
    such events. `before` is the job's state before this result."""
    if job.steps or NotifyEvent.UNUSUAL not in job.notify.on or result.started is None or result.finished is None:
        return ""
    if not result.output_size and before.outputs >= DURATION_SAMPLE_SIZE:
        return f"it wrote no output, unlike the {before.outputs} runs before it"
    usual = usual_duration(before)
    took = result.finished - result.started
    if usual is not None and usual >= _MIN_USUAL_DURATION_NS and 0 <= took * _SHORT_RUN_DIVISOR < usual:
        return f"it took {format_whole_seconds(took)}; usually it takes {format_whole_seconds(usual)}"
    return ""
