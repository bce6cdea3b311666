"""Writes the headline about a job in an alert message, such as `backup failed on db1: exit code 1`.

An outage lasts from a job's first failure until it works again. The *occasion* is why a message is sent now: as news,
as a reminder, after a silence, and so on."""

from __future__ import annotations

from enum import Enum
from typing import Final, NamedTuple

from dkronpy.core.model.outage import Flapping, Occasion, Problem
from dkronpy.core.model.runs.execution import State
from dkronpy.core.model.runs.explanation import VERBS, failure, why
from dkronpy.core.schedule.wording import day, span
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.messages.facts import Facts, JobFacts, Presence
from dkronpy.features.alerts.messages.message import counted


class Standing(Enum):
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
    TAKEN = "Taken", "is taken", "are taken"
    WELL = "Work again", "works again", "work again"
    UNBLOCKED = "No longer blocked", "is no longer blocked", "are no longer blocked"
    STEADY = "Have stayed well", "has stayed well", "have stayed well"
    CLOSED = "No longer watched", "is no longer watched", "are no longer watched"

    def __init__(self, title: str, one: str, several: str) -> None:
        self.title, self.one, self.several = title, one, several

    @property
    def good(self) -> bool:
        return self in (Standing.WELL, Standing.UNBLOCKED, Standing.STEADY, Standing.CLOSED)


class Words(NamedTuple):
    """The parts of a headline, such as `failed`, ` on db1` and `exit code 1`. `where` and `reason` may be empty."""

    standing: Standing
    verb: str
    where: str = ""
    reason: str = ""

    def of(self, name: str) -> str:
        """Return the whole sentence about a job."""
        reason = f": {self.reason}" if self.reason else ""
        return f"{name} {self.verb}{self.where}{reason}"


# ---- What went wrong in the job's last bad run.


def describe(facts: JobFacts, now: TimeNs) -> Words:
    outage = facts.subject.outage
    if outage.blocked_by and outage.ended:
        return Words(Standing.BLOCKED, "was blocked", "", f"it waited for {outage.blocked_by}")
    if outage.blocked_by:
        return Words(Standing.BLOCKED, "is blocked", "", outage.detail)
    return _DESCRIBERS_BY_PROBLEM[outage.problem](facts, now)


def _describe_failure(facts: JobFacts, _: TimeNs) -> Words:
    outage, failed = facts.subject.outage, facts.failed
    if not failed:
        return Words(Standing.FAILED, "failed", outage.node and f" on {outage.node}", outage.detail or outage.cause)
    first = failed[0]
    where = f" on {len(failed)} of {len(facts.run)} nodes" if len(failed) > 1 else first.node and f" on {first.node}"
    if not first.state.ran:
        return Words(Standing.MISSED, "did not run", where, _describe_absence(facts) or failure(first) or why(first))
    return Words(Standing.FAILED, VERBS.get(first.state, "failed"), where, facts.error_line or failure(first))


def _describe_absence(facts: JobFacts) -> str:
    """Return a clause about the absent node that caused the outage, or "" if the outage has another cause."""
    node = facts.subject.outage.node
    return node and f"{node} {'is drained' if facts.presence is Presence.DRAINED else 'was away'}"


def _describe_missed_run(facts: JobFacts, _: TimeNs) -> Words:
    outage = facts.subject.outage
    if facts.job is not None and facts.job.external:
        return Words(Standing.MISSED, "did not report a run" if outage.ended else "has not reported a run")
    if facts.failed and (first := facts.failed[0]).state is State.KILLED:
        return Words(Standing.REPLACED, "did not finish", f" on {first.node}", outage.detail or first.error)
    reason = _describe_absence(facts) or outage.detail or (why(facts.failed[0]) if facts.failed else "")
    return Words(Standing.MISSED, "did not run", "", reason)


def _describe_late_run(facts: JobFacts, now: TimeNs) -> Words:
    # `outage.detail` is out of date: it says how late the run was when the leader noticed the delay.
    first = facts.run[0] if facts.run else None
    if first is not None and first.started:
        delay = f"{span(first.started - first.fire)} after it was due"
        return Words(Standing.LATE, "started late", f" on {first.node}", delay)
    if first is None or first.state.final or facts.subject.outage.ended:
        return Words(Standing.LATE, "was late", "", _describe_absence(facts))
    reason = _describe_absence(facts) or (why(first) if first.waits else "")
    return Words(Standing.WAITING, "has not started", "", reason or f"it was due {span(now - first.fire)} ago")


def _describe_long_run(facts: JobFacts, now: TimeNs) -> Words:
    started = (execution for execution in facts.run if execution.started)
    slowest = max(started, key=lambda one: (not one.finished, (one.finished or now) - (one.started or 0)), default=None)
    over = facts.subject.outage.ended > 0 if slowest is None else bool(slowest.finished)
    problem = Words(Standing.LONG, "took too long") if over else Words(Standing.RUNNING, "has been running too long")
    if slowest is None or slowest.started is None:
        return problem
    took = span((slowest.finished or now) - slowest.started) + ("" if over else " so far")
    expected = facts.job.expected if facts.job is not None else 0
    usual = facts.success.finished - facts.success.started if facts.success is not None else 0
    if expected:
        took += f", {span(expected)} expected"
    elif usual:
        took += f", {span(usual)} the last time"
    return problem._replace(where=f" on {slowest.node}", reason=took)


def _describe_unusual_run(facts: JobFacts, now: TimeNs) -> Words:
    if (trend := facts.subject.trend) is not None:
        growth = f"from {span(trend.first)} to {span(trend.last)} since {day(facts.job, now, trend.since)}"
        return Words(Standing.SLOWER, "takes longer each day", "", growth)
    outage = facts.subject.outage
    return Words(Standing.UNUSUAL, f"succeeded, but {'looked' if outage.ended else 'looks'} unusual", "", outage.detail)


def _describe_fault(facts: JobFacts, _: TimeNs) -> Words:
    return Words(Standing.FAILED, "has a fault", "", facts.subject.outage.detail)


_DESCRIBERS_BY_PROBLEM: Final = {
    Problem.FAILED: _describe_failure,
    Problem.MISSED: _describe_missed_run,
    Problem.LATE: _describe_late_run,
    Problem.LONG: _describe_long_run,
    Problem.UNUSUAL: _describe_unusual_run,
    Problem.FAULT: _describe_fault,
    Problem.TEST: _describe_fault,
}


# ---- The job's current condition, for a receiver that may have been notified before.

_REPEAT_OCCASIONS: Final = frozenset({Occasion.REMINDER, Occasion.UNSILENCED, Occasion.RETURNED})
_STILL_BROKEN_VERBS: Final = {
    Standing.FAILED: "still fails",
    Standing.MISSED: "still does not run",
    Standing.REPLACED: "still does not finish",
}
_FLAPPING_VERBS: Final = {Problem.MISSED: "misses", Problem.LATE: "is late for", Problem.LONG: "takes too long in"}
_ORDINALS: Final = ("second", "third", "fourth", "fifth", "sixth", "seventh", "eighth", "ninth", "tenth")


def headline(facts: Facts, job: JobFacts) -> Words:
    subject, occasion = job.subject, facts.occasion(job)
    problem = describe(job, facts.now)
    if occasion is Occasion.CLOSED:
        closed = Words(Standing.CLOSED, "is no longer watched")
        if job.job is None:
            return closed._replace(reason="it was deleted")
        return closed._replace(reason="it was disabled") if job.job.disabled else closed
    if problem.standing in (Standing.UNUSUAL, Standing.SLOWER) and subject.flapping is None:
        return problem
    if subject.ended:
        return _describe_recovery(facts, job, problem)
    if occasion is Occasion.TAKEN:
        return Words(Standing.TAKEN, f"is taken by {subject.by or 'somebody'}")
    is_repeat = occasion in _REPEAT_OCCASIONS and job.job is not None and not job.job.disabled
    if subject.flapping is not None:
        pattern = f"{_FLAPPING_VERBS.get(subject.flapping.problem, 'fails')} {_describe_failure_rate(subject.flapping)}"
        since = day(job.job, facts.now, subject.flapping.since)
        return Words(Standing.FLAPPING, f"{'still ' if is_repeat else ''}{pattern} since {since}")
    if is_repeat and problem.standing is Standing.BLOCKED:
        return problem._replace(verb="is still blocked")
    if is_repeat and problem.standing in _STILL_BROKEN_VERBS:
        return _describe_still_broken(facts, job, problem)
    return problem


def _describe_recovery(facts: Facts, job: JobFacts, problem: Words) -> Words:
    outage = job.subject.outage
    if job.relapsed:
        return Words(Standing.RELAPSED, "worked for a while, but is broken again")
    if job.subject.flapping is not None:
        return Words(Standing.STEADY, f"has stayed well since {day(job.job, facts.now, job.subject.ended)}")
    if outage.blocked_by:
        return problem._replace(standing=Standing.UNBLOCKED, verb=Standing.UNBLOCKED.one)
    slow = problem.standing in (Standing.LATE, Standing.LONG) and len(job.run) > 0 and not job.failed
    if not facts.is_known(job):
        again = ", but succeeded" if slow else ", but works again"
        return problem._replace(standing=Standing.WELL, where=problem.where + again)
    if slow:
        return Words(Standing.WELL, "has succeeded", f" after it {problem.verb}")
    return Words(Standing.WELL, "works again", f" after {span(outage.ended - outage.since)}")


def _describe_still_broken(facts: Facts, job: JobFacts, problem: Words) -> Words:
    """Say that a job is still broken. "Still fails" would be wrong for a job that has only run and failed once."""
    outage = job.subject.outage
    if outage.count == 1:
        return problem._replace(standing=Standing.STILL_BROKEN, where=f"{problem.where} and is still broken")
    runs = f"{counted(outage.count, 'run')} since {day(job.job, facts.now, outage.since)}"
    return Words(
        Standing.STILL_BROKEN, _STILL_BROKEN_VERBS[problem.standing], f"{problem.where} ({runs})", problem.reason
    )


def _describe_failure_rate(flapping: Flapping) -> str:
    """Return a phrase such as `about every third run` for a job that keeps failing and recovering."""
    every = int(flapping.runs / max(flapping.failures, 1) + 0.5)
    if every < 2:
        return "most runs"
    return f"about every {_ORDINALS[every - 2]} run" if every - 2 < len(_ORDINALS) else f"about one run in {every}"


def remark(facts: Facts, job: JobFacts) -> str:
    """Say who has acknowledged the failure, or why the receiver is notified now. Return "" for ordinary news."""
    by = job.subject.by and f" by {job.subject.by}"
    if job.subject.ended or facts.occasion(job) is Occasion.TAKEN:
        return ""
    if job.taken_by is not None:
        return f"it is taken by {job.taken_by or 'somebody'}"
    return {
        Occasion.ESCALATED: "others were told, but nobody has taken it",
        Occasion.UNSILENCED: f"the silence{by} has ended",
        Occasion.RETURNED: f"it was taken{by}, but nobody has it now",
    }.get(facts.occasion(job), "")
