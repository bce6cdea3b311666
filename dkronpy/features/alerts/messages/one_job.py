"""Says in a few words how a job stands."""

from __future__ import annotations

from enum import Enum
from typing import Final, NamedTuple

from dkronpy.core.model.outage import Flapping, Occasion, Problem, Trend
from dkronpy.core.model.runs.execution import State
from dkronpy.core.model.runs.explanation import VERBS, failure, why
from dkronpy.core.schedule.wording import day, span
from dkronpy.features.alerts.messages.facts import Facts, JobFacts, Presence
from dkronpy.features.alerts.messages.message import counted


class Standing(Enum):
    """How jobs stand, the gravest first: the title of a list of them, what one of them does, and what several do."""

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
        """Whether nobody has to do anything."""
        return self in (Standing.WELL, Standing.UNBLOCKED, Standing.STEADY, Standing.CLOSED)


class Words(NamedTuple):
    """Together: `failed`, ` on db1`, `exit code 1`. `where` and `reason` may be empty."""

    standing: Standing
    verb: str
    where: str = ""
    reason: str = ""

    @property
    def because(self) -> str:
        """The reason after a colon, if there is one."""
        return f": {self.reason}" if self.reason else ""

    def of(self, name: str) -> str:
        """Return the whole sentence about a job."""
        return f"{name} {self.verb}{self.where}{self.because}"


# ---- What went wrong in the job's last bad run.


def describe(facts: JobFacts, now: int) -> Words:
    """Return what happened to the job."""
    outage = facts.subject.outage
    if outage.blocked_by and outage.ended:
        return Words(Standing.BLOCKED, "was blocked", "", f"it waited for {outage.blocked_by}")
    if outage.blocked_by:
        return Words(Standing.BLOCKED, "is blocked", "", outage.detail)
    return _WRITERS[outage.problem](facts, now)


def _failed(facts: JobFacts, _: int) -> Words:
    outage, failed = facts.subject.outage, facts.failed
    if not failed:
        return Words(Standing.FAILED, "failed", outage.node and f" on {outage.node}", outage.detail or outage.cause)
    first = failed[0]
    where = f" on {len(failed)} of {len(facts.run)} nodes" if len(failed) > 1 else first.node and f" on {first.node}"
    if not first.state.ran:
        return Words(Standing.MISSED, "did not run", where, _absence(facts) or failure(first) or why(first))
    return Words(Standing.FAILED, VERBS.get(first.state, "failed"), where, facts.error_line or failure(first))


def _absence(facts: JobFacts) -> str:
    """Say that the job's node is or was away; nothing if that is not the reason."""
    node = facts.subject.outage.node
    return node and f"{node} {'is drained' if facts.presence is Presence.DRAINED else 'was away'}"


def _missed(facts: JobFacts, _: int) -> Words:
    outage = facts.subject.outage
    if facts.job is not None and facts.job.external:
        return Words(Standing.MISSED, "did not report a run" if outage.ended else "has not reported a run")
    if facts.failed and (first := facts.failed[0]).state is State.KILLED:
        return Words(Standing.REPLACED, "did not finish", f" on {first.node}", outage.detail or first.error)
    reason = _absence(facts) or outage.detail or (why(facts.failed[0]) if facts.failed else "")
    return Words(Standing.MISSED, "did not run", "", reason)


def _late(facts: JobFacts, now: int) -> Words:
    """The outage's detail is of no use: it says how late the run was when that was noticed."""
    first = facts.run[0] if facts.run else None
    if first is not None and first.started:
        delay = f"{span(first.started - first.fire)} after it was due"
        return Words(Standing.LATE, "started late", f" on {first.node}", delay)
    if first is None or first.state.final or facts.subject.outage.ended:
        return Words(Standing.LATE, "was late", "", _absence(facts))
    reason = _absence(facts) or (why(first) if first.waits else "")
    return Words(Standing.WAITING, "has not started", "", reason or f"it was due {span(now - first.fire)} ago")


def _long(facts: JobFacts, now: int) -> Words:
    started = (execution for execution in facts.run if execution.started)
    slowest = max(started, key=lambda one: (not one.finished, (one.finished or now) - (one.started or 0)), default=None)
    over = facts.subject.outage.ended > 0 if slowest is None else bool(slowest.finished)
    words = Words(Standing.LONG, "took too long") if over else Words(Standing.RUNNING, "has been running too long")
    if slowest is None or slowest.started is None:
        return words
    took = span((slowest.finished or now) - slowest.started) + ("" if over else " so far")
    expected = facts.job.expected if facts.job is not None else 0
    usual = facts.success.finished - facts.success.started if facts.success is not None else 0
    than = f", {span(expected)} expected" if expected else f", {span(usual)} the last time" if usual else ""
    return words._replace(where=f" on {slowest.node}", reason=took + than)


def _unusual(facts: JobFacts, now: int) -> Words:
    if (trend := facts.subject.trend) is not None:
        return Words(Standing.SLOWER, "takes longer each day", "", _growth(facts, trend, now))
    outage = facts.subject.outage
    return Words(Standing.UNUSUAL, f"succeeded, but {'looked' if outage.ended else 'looks'} unusual", "", outage.detail)


def _growth(facts: JobFacts, trend: Trend, now: int) -> str:
    return f"from {span(trend.first)} to {span(trend.last)} since {day(facts.job, now, trend.since)}"


def _fault(facts: JobFacts, _: int) -> Words:
    return Words(Standing.FAILED, "has a fault", "", facts.subject.outage.detail)


_WRITERS: Final = {
    Problem.FAILED: _failed,
    Problem.MISSED: _missed,
    Problem.LATE: _late,
    Problem.LONG: _long,
    Problem.UNUSUAL: _unusual,
    Problem.FAULT: _fault,
    Problem.TEST: _fault,
}


# ---- How the job stands now, for a receiver that may have heard of it before.

_LASTING: Final = frozenset({Occasion.REMINDER, Occasion.UNSILENCED, Occasion.RETURNED})
_STILL: Final = {
    Standing.FAILED: "still fails",
    Standing.MISSED: "still does not run",
    Standing.REPLACED: "still does not finish",
}
_HABITS: Final = {Problem.MISSED: "misses", Problem.LATE: "is late for", Problem.LONG: "takes too long in"}
_ORDINALS: Final = ("second", "third", "fourth", "fifth", "sixth", "seventh", "eighth", "ninth", "tenth")


def headline(facts: Facts, job: JobFacts) -> Words:
    """Return what the message says about the job."""
    subject, occasion = job.subject, facts.occasion(job)
    words = describe(job, facts.now)
    if occasion is Occasion.CLOSED:
        reason = "it was deleted" if job.job is None else "it was disabled" if job.job.disabled else ""
        return Words(Standing.CLOSED, "is no longer watched", "", reason)
    if words.standing in (Standing.UNUSUAL, Standing.SLOWER) and subject.flapping is None:
        return words
    if subject.ended:
        return _ended(facts, job, words)
    if occasion is Occasion.TAKEN:
        return Words(Standing.TAKEN, f"is taken by {subject.by or 'somebody'}")
    lasts = occasion in _LASTING and job.job is not None and not job.job.disabled
    if subject.flapping is not None:
        habit = f"{_HABITS.get(subject.flapping.problem, 'fails')} {_share(subject.flapping)}"
        since = day(job.job, facts.now, subject.flapping.since)
        return Words(Standing.FLAPPING, f"{'still ' if lasts else ''}{habit} since {since}")
    if lasts and words.standing is Standing.BLOCKED:
        return words._replace(verb="is still blocked")
    if lasts and words.standing in _STILL:
        return _still(facts, job, words)
    return words


def _ended(facts: Facts, job: JobFacts, words: Words) -> Words:
    outage = job.subject.outage
    if job.relapsed:
        return Words(Standing.RELAPSED, "worked for a while, but is broken again")
    if job.subject.flapping is not None:
        return Words(Standing.STEADY, f"has stayed well since {day(job.job, facts.now, job.subject.ended)}")
    if outage.blocked_by:
        return words._replace(standing=Standing.UNBLOCKED, verb=Standing.UNBLOCKED.one)
    slow = words.standing in (Standing.LATE, Standing.LONG) and len(job.run) > 0 and not job.failed
    if not facts.is_known(job):
        again = ", but succeeded" if slow else ", but works again"
        return words._replace(standing=Standing.WELL, where=words.where + again)
    if slow:
        return Words(Standing.WELL, "has succeeded", f" after it {words.verb}")
    return Words(Standing.WELL, "works again", f" after {span(outage.ended - outage.since)}")


def _still(facts: Facts, job: JobFacts, words: Words) -> Words:
    """Say that a job is still broken. One that failed once does not keep failing."""
    outage = job.subject.outage
    if outage.count == 1:
        return words._replace(standing=Standing.STILL_BROKEN, where=f"{words.where} and is still broken")
    runs = f"{counted(outage.count, 'run')} since {day(job.job, facts.now, outage.since)}"
    return Words(Standing.STILL_BROKEN, _STILL[words.standing], f"{words.where} ({runs})", words.reason)


def _share(flapping: Flapping) -> str:
    """Say how many of the runs go wrong."""
    every = int(flapping.runs / max(flapping.failures, 1) + 0.5)
    if every < 2:
        return "most runs"
    return f"about every {_ORDINALS[every - 2]} run" if every - 2 < len(_ORDINALS) else f"about one run in {every}"


def remark(facts: Facts, job: JobFacts) -> str:
    """Say who has the failure, or why the receiver hears of it now; nothing if it is simply news."""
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
