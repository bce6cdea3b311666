"""Writes the headline about a job in an alert message, such as `backup failed on db1: exit code 1`.

An outage lasts from a job's first failure until it works again. The *occasion* is why a message is sent now: as news,
as a reminder, after a silence, and so on."""

from enum import Enum
from typing import Final, NamedTuple

from dkronpy.api.runs.explain_words import user_name
from dkronpy.core.model.outage import Flapping, NotificationReason, OutageKind
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.model.runs.explanation import FAILURE_VERBS, explain_failure, explain_reason
from dkronpy.core.schedule.wording import format_since, format_span, job_time_formatter
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.messages.facts import MessageFacts, NodePresence, SubjectFacts
from dkronpy.util.plain_text import pluralize, to_single_line

_MAX_VALUES_CHARS: Final = 50


class JobCondition(Enum):
    """The conditions of jobs, worst first. Each has a list title, a phrase for one job, and a phrase for several."""

    FAILED = "Failed", "failed", "failed"
    MISSED = "Did not run", "did not run", "did not run"
    REPLACED = "Did not finish", "did not finish", "did not finish"
    BLOCKED = "Blocked", "is blocked", "are blocked"
    WAITING = "Not started", "has not started", "have not started"
    RUNNING = "Running too long", "has been running too long", "have been running too long"
    STILL_BROKEN = "Still broken", "is still broken", "are still broken"
    RELAPSED = "Broken again", "is broken again", "are broken again"
    FLAPPING = "Unreliable", "is unreliable", "are unreliable"
    LONG = "Took too long", "took too long", "took too long"
    LATE = "Late", "was late", "were late"
    UNUSUAL = "Succeeded, but unusual", "had an unusual run", "had an unusual run"
    SLOWER = "Slower each day", "takes longer each day", "take longer each day"
    UNAPPROVED = "Waiting for approval", "waits for approval", "wait for approval"
    ACKNOWLEDGED = "Acknowledged", "is acknowledged", "are acknowledged"
    RECOVERED = "Work again", "works again", "work again"
    UNBLOCKED = "No longer blocked", "is no longer blocked", "are no longer blocked"
    STABLE = "Have stayed well", "has stayed well", "have stayed well"
    CLOSED = "No longer watched", "is no longer watched", "are no longer watched"

    def __init__(self, title: str, one: str, several: str) -> None:
        self.title = title
        self.singular = one
        self.plural = several

    @property
    def is_good(self) -> bool:
        return self in (JobCondition.RECOVERED, JobCondition.UNBLOCKED, JobCondition.STABLE, JobCondition.CLOSED)


class Headline(NamedTuple):
    """The parts of a headline, such as `failed`, ` on db1` and `exit code 1`. `where` and `reason` may be empty."""

    condition: JobCondition
    verb: str
    where: str = ""
    reason: str = ""
    values: str = ""
    """The run's parameters that differ from the defaults."""

    def format_for(self, name: str) -> str:
        """Return the whole sentence about a job."""
        reason = f": {self.reason}" if self.reason else ""
        values = f" ({to_single_line(self.values, _MAX_VALUES_CHARS)})" if self.values else ""
        return f"{name}{values} {self.verb}{self.where}{reason}"


# ---- What went wrong in the job's last bad run.


def describe_problem(facts: SubjectFacts, now: TimeNs) -> Headline:
    outage = facts.outage
    if facts.subject.request is not None:
        return Headline(JobCondition.UNAPPROVED, JobCondition.UNAPPROVED.singular, reason=f"run {outage.run_id}")
    if outage.blocked_by and outage.ended:
        return Headline(JobCondition.BLOCKED, "was blocked", reason=f"it waited for {outage.blocked_by}")
    if outage.blocked_by:
        return Headline(JobCondition.BLOCKED, "is blocked", reason=outage.detail)
    match outage.problem:
        case OutageKind.FAILED:
            return _describe_failure(facts)
        case OutageKind.MISSED:
            return _describe_missed_run(facts)
        case OutageKind.LATE:
            return _describe_late_run(facts, now)
        case OutageKind.LONG:
            return _describe_long_run(facts, now)
        case OutageKind.UNUSUAL:
            return _describe_unusual_run(facts, now)
        case OutageKind.FAULT | OutageKind.TEST:
            return Headline(JobCondition.FAILED, "has a fault", reason=outage.detail)


def _describe_failure(facts: SubjectFacts) -> Headline:
    outage = facts.outage
    failed = facts.failed_executions
    if not failed:
        where = outage.node and f" on {outage.node}"
        if facts.has_late_success:
            return Headline(JobCondition.FAILED, "was lost", f"{where}, but has since reported success")
        return Headline(JobCondition.FAILED, "failed", where, outage.detail or outage.cause)
    first = failed[0]
    where = f" on {len(failed)} of {len(facts.run)} nodes" if len(failed) > 1 else _on_node(first)
    if not first.state.may_have_run:
        reason = _describe_absence(facts) or explain_failure(first) or explain_reason(first)
        verb = "could not be retried" if first.attempt > 1 else "did not run"
        return Headline(JobCondition.MISSED, verb, where, reason)
    reason = facts.error_line or explain_failure(first)
    return Headline(JobCondition.FAILED, FAILURE_VERBS.get(first.state, "failed"), where, reason)


def _on_node(execution: Execution) -> str:
    return execution.node and f" on {execution.node}"


def _describe_absence(facts: SubjectFacts) -> str:
    """Return a clause about the absent node that caused the outage, or "" if the outage has another cause."""
    node = facts.outage.node
    if facts.presence in (NodePresence.DRAINED, NodePresence.DRAINED_AND_AWAY):
        return f"{node} is drained"
    return node and f"{node} {'is unreachable' if facts.presence is NodePresence.UNREACHABLE else 'was away'}"


def _describe_missed_run(facts: SubjectFacts) -> Headline:
    outage = facts.outage
    if facts.job is not None and facts.job.is_external:
        return Headline(JobCondition.MISSED, "did not report a run" if outage.ended else "has not reported a run")
    first = next(iter(facts.failed_executions), None)
    if first is not None and first.state is ExecutionState.KILLED:
        return Headline(JobCondition.REPLACED, "did not finish", _on_node(first), outage.detail or first.error)
    reason = _describe_absence(facts) or outage.detail or (explain_reason(first) if first is not None else "")
    return Headline(JobCondition.MISSED, "did not run", reason=reason)


def _describe_late_run(facts: SubjectFacts, now: TimeNs) -> Headline:
    # `outage.detail` is out of date: it says how late the run was when the leader noticed the delay.
    first = next((execution for execution in facts.run if execution.attempt <= 1), None)
    if first is not None and first.started:
        delay = f"{format_span(first.started - first.fire)} after it was due"
        return Headline(JobCondition.LATE, "started late", _on_node(first), delay)
    if first is None or first.state.is_final or facts.outage.ended:
        return Headline(JobCondition.LATE, "was late", reason=_describe_absence(facts))
    reason = _describe_absence(facts) or (explain_reason(first) if first.is_waiting else "")
    delay = f"it was due {format_span(now - first.fire)} ago"
    return Headline(JobCondition.WAITING, "has not started", reason=reason or delay)


def _describe_long_run(facts: SubjectFacts, now: TimeNs) -> Headline:
    started = (execution for execution in facts.run if execution.started)
    slowest = max(started, key=lambda one: (not one.finished, (one.finished or now) - (one.started or 0)), default=None)
    over = facts.outage.ended > 0 if slowest is None else bool(slowest.finished)
    condition = JobCondition.LONG if over else JobCondition.RUNNING
    if slowest is None or slowest.started is None:
        return Headline(condition, condition.singular)
    took = format_span((slowest.finished or now) - slowest.started) + ("" if over else " so far")
    expected = facts.job.expected if facts.job is not None else 0
    usual = facts.last_success.finished - facts.last_success.started if facts.last_success is not None else 0
    if expected:
        took += f", {format_span(expected)} expected"
    elif usual:
        took += f", {format_span(usual)} the last time"
    return Headline(condition, condition.singular, _on_node(slowest), took)


def _describe_unusual_run(facts: SubjectFacts, now: TimeNs) -> Headline:
    if (trend := facts.subject.trend) is not None:
        since = format_since(facts.job, now, trend.since)
        growth = f"from {format_span(trend.first)} to {format_span(trend.last)} since {since}"
        return Headline(JobCondition.SLOWER, "takes longer each day", reason=growth)
    verb = f"succeeded, but {'looked' if facts.outage.ended else 'looks'} unusual"
    return Headline(JobCondition.UNUSUAL, verb, reason=facts.outage.detail)


# ---- The job's current condition, for a receiver that may have been notified before.

_REPEAT_OCCASIONS: Final = (NotificationReason.REMINDER, NotificationReason.UNSILENCED, NotificationReason.RETURNED)
_STILL_BROKEN_VERBS: Final = {
    JobCondition.FAILED: "still fails",
    JobCondition.MISSED: "still does not run",
    JobCondition.REPLACED: "still does not finish",
}
_FLAPPING_VERBS: Final = {
    OutageKind.MISSED: "misses",
    OutageKind.LATE: "is late for",
    OutageKind.LONG: "takes too long in",
}
_ORDINALS: Final = ("second", "third", "fourth", "fifth", "sixth", "seventh", "eighth", "ninth", "tenth")


def write_headline(facts: MessageFacts, job: SubjectFacts) -> Headline:
    headline = _describe_condition(facts, job)
    # A failure that has lapsed was never repeated, so its values must not seem to work again.
    has_lapsed = job.outage.ended and job.outage.spares_schedule and facts.was_outage_notified(job)
    return headline if has_lapsed or job.subject.flapping else headline._replace(values=job.outage.label)


def _describe_condition(facts: MessageFacts, job: SubjectFacts) -> Headline:
    subject = job.subject
    occasion = facts.occasion(job)
    problem = describe_problem(job, facts.now)
    if occasion is NotificationReason.CLOSED:
        closed = Headline(JobCondition.CLOSED, "is no longer watched")
        if job.job is None:
            return closed._replace(reason="it was deleted")
        return closed._replace(reason="it was disabled") if job.job.disabled else closed
    if (
        problem.condition in (JobCondition.UNUSUAL, JobCondition.SLOWER, JobCondition.UNAPPROVED)
        and subject.flapping is None
    ):
        return problem
    if subject.ended:
        return _describe_recovery(facts, job, problem)
    if occasion is NotificationReason.TAKEN:
        return Headline(JobCondition.ACKNOWLEDGED, f"is acknowledged by {user_name(subject.by)}")
    is_repeat = occasion in _REPEAT_OCCASIONS and job.job is not None and not job.job.disabled
    if subject.flapping is not None:
        pattern = f"{_FLAPPING_VERBS.get(subject.flapping.problem, 'fails')} {_describe_failure_rate(subject.flapping)}"
        since = format_since(job.job, facts.now, subject.flapping.since)
        return Headline(JobCondition.FLAPPING, f"{'still ' if is_repeat else ''}{pattern} since {since}")
    if is_repeat and problem.condition is JobCondition.BLOCKED:
        return problem._replace(verb="is still blocked")
    if is_repeat and problem.condition in _STILL_BROKEN_VERBS and not job.has_late_success:
        return _describe_still_broken(facts, job, problem)
    return problem


def _describe_recovery(facts: MessageFacts, job: SubjectFacts, problem: Headline) -> Headline:
    outage = job.outage
    if job.is_broken_again:
        return Headline(JobCondition.RELAPSED, "worked for a while, but is broken again")
    if job.subject.flapping is not None:
        since = format_since(job.job, facts.now, job.subject.ended)
        return Headline(JobCondition.STABLE, f"has stayed well since {since}")
    format_time = job_time_formatter(job.job, facts.now)
    mended = f"it has run for {format_time(outage.mended_for)}" if outage.mended_for else ""
    if outage.blocked_by:
        return Headline(JobCondition.UNBLOCKED, JobCondition.UNBLOCKED.singular, reason=mended or problem.reason)
    slow = problem.condition in (JobCondition.LATE, JobCondition.LONG) and job.run and not job.failed_executions
    if not facts.was_outage_notified(job):
        again = ", but succeeded" if slow else ", but works again"
        if job.has_failed_for_past:
            again = f" for {format_time(job.run[0].scheduled_time)}, but its newest run has succeeded"
        elif mended:
            again += f" ({mended})"
        return problem._replace(condition=JobCondition.RECOVERED, where=problem.where + again)
    if slow:
        return Headline(JobCondition.RECOVERED, "has succeeded", f" after it {problem.verb}")
    return Headline(JobCondition.RECOVERED, "works again", f" after {format_span(outage.ended - outage.since)}", mended)


def _describe_still_broken(facts: MessageFacts, job: SubjectFacts, problem: Headline) -> Headline:
    """Say that a job is still broken. "Still fails" would be wrong for a job that has only run and failed once."""
    if job.outage.count == 1:
        return problem._replace(condition=JobCondition.STILL_BROKEN, where=f"{problem.where} and is still broken")
    runs = f"{pluralize(job.outage.count, 'run')} since {format_since(job.job, facts.now, job.outage.since)}"
    verb = _STILL_BROKEN_VERBS[problem.condition]
    return Headline(JobCondition.STILL_BROKEN, verb, f"{problem.where} ({runs})", problem.reason)


def _describe_failure_rate(flapping: Flapping) -> str:
    """Return a phrase such as `about every third run` for a job that keeps failing and recovering."""
    every = int(flapping.runs / max(flapping.failures, 1) + 0.5)
    if every < 2:
        return "most runs"
    return f"about every {_ORDINALS[every - 2]} run" if every - 2 < len(_ORDINALS) else f"about one run in {every}"


def explain_occasion(facts: MessageFacts, job: SubjectFacts) -> str:
    """Say who has acknowledged the failure, or why the receiver is notified now. Return "" for ordinary news."""
    by = job.subject.by and f" by {user_name(job.subject.by)}"
    if job.subject.ended or facts.occasion(job) is NotificationReason.TAKEN:
        return ""
    if job.acknowledged_by is not None:
        return f"it is acknowledged by {user_name(job.acknowledged_by)}"
    return {
        NotificationReason.ESCALATED: "others were told, but nobody has acknowledged it",
        NotificationReason.UNSILENCED: f"the silence{by} has ended",
        NotificationReason.RETURNED: f"it was acknowledged{by}, but nobody has it now",
    }.get(facts.occasion(job), "")
