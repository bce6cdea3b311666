"""Writes about one job and its problem."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from typing import Final, NamedTuple
from urllib.parse import quote

from dkronpy.model.execution import OF_FIRES, Execution, Reason, State
from dkronpy.model.explanation import VERBS, advice, why
from dkronpy.model.job import Job
from dkronpy.model.notification import Problem
from dkronpy.model.units import SECOND
from dkronpy.notify.facts import Facts, JobFacts
from dkronpy.notify.message import Clock, Link, Section, clock, span

# ---- Says in a few words what is wrong with a job.

_STILL: Final = {
    Problem.FAILED: "still fails",
    Problem.MISSED: "still does not run",
    Problem.LATE: "is still late",
    Problem.LONG: "still runs",
    Problem.UNUSUAL: "still looks unusual",
}
_EXIT_CODES: Final = {126: "the command is not executable", 127: "the command was not found"}


class Words(NamedTuple):
    """Together: `failed`, ` on db1`, `exit code 1`. `where` and `reason` may be empty."""

    verb: str
    where: str
    reason: str

    @property
    def because(self) -> str:
        """The reason after a colon, if there is one."""
        return f": {self.reason}" if self.reason else ""


def describe(facts: JobFacts, now: int, *, reminder: bool = False) -> Words:
    """Return what happened to the job."""
    outage = facts.subject.outage
    description = _WRITERS[outage.problem](facts, outage.ended or now)
    if reminder and not outage.ended and outage.problem in _STILL:
        return description._replace(verb=_STILL[outage.problem], where=f" after {span(now - outage.since)}")
    return description


def _failed(facts: JobFacts, _: int) -> Words:
    outage, failed = facts.subject.outage, facts.failed
    if not failed:
        return Words("failed", f" on {outage.node}" if outage.node else "", outage.detail)
    first = failed[0]
    where = f" on {first.node}" if len(failed) == 1 else f" on {len(failed)} of {len(facts.run)} nodes"
    verb = VERBS.get(first.state, "failed") if first.state.ran else "did not run"
    return Words(verb, where, failure(first))


def failure(execution: Execution) -> str:
    """Return why an execution failed."""
    if execution.state is State.MISSED:
        return execution.error or why(execution)
    code = execution.exit_code
    if execution.error or code is None or execution.state is not State.FAILED:
        return execution.error
    if execution.check:
        return f"{execution.check} (exit code {code})"
    meaning = _EXIT_CODES.get(code) or _signal(code - 128)
    return f"exit code {code} ({meaning})" if meaning else f"exit code {code}"


def _signal(number: int) -> str:
    try:
        return f"ended by {signal.Signals(number).name}" if number > 0 else ""
    except ValueError:
        return ""


def _missed(facts: JobFacts, _: int) -> Words:
    outage = facts.subject.outage
    if facts.job is not None and facts.job.external:
        return Words("has not reported a run", "", "")
    reason = f"{outage.node} was away" if outage.node else outage.detail
    if not reason and facts.failed:
        reason = why(facts.failed[0])
    return Words("did not run", "", reason)


def _late(facts: JobFacts, now: int) -> Words:
    outage = facts.subject.outage
    first = facts.run[0] if facts.run else None
    if first is not None and first.started:
        return Words("started late", f" on {first.node}", f"{span(first.started - first.fire)} after it was due")
    reason = why(first) if first is not None and first.waits else outage.detail
    return Words("has not started", "", reason or f"it was due {span(now - outage.since)} ago")


def _long(facts: JobFacts, now: int) -> Words:
    running = next((execution for execution in facts.run if execution.started), None)
    if running is None or running.started is None:
        return Words("has been running too long", "", facts.subject.outage.detail)
    took = span((running.finished or now) - running.started)
    expected = facts.job.expected if facts.job is not None else 0
    usual = facts.success.finished - facts.success.started if facts.success is not None else 0
    than = f", {span(expected)} expected" if expected else f", {span(usual)} the last time" if usual else ""
    if running.finished:
        return Words("took too long", f" on {running.node}", f"{took}{than}")
    return Words("has been running too long", f" on {running.node}", f"{took} so far{than}")


def _unusual(facts: JobFacts, _: int) -> Words:
    return Words("succeeded, but looks unusual", "", facts.subject.outage.detail)


def _fault(facts: JobFacts, _: int) -> Words:
    return Words("has a fault", "", facts.subject.outage.detail)


_WRITERS: Final = {
    Problem.FAILED: _failed,
    Problem.MISSED: _missed,
    Problem.LATE: _late,
    Problem.LONG: _long,
    Problem.UNUSUAL: _unusual,
    Problem.FAULT: _fault,
    Problem.TEST: _fault,
}


# ---- Writes about one job: a headline, and everything that helps to find the cause.

_NAMED: Final = 10
"""How many nodes or fields are named."""
_CHANGES: Final = 5
"""How many edits are shown, the newest ones."""
RECOVERED: Final = (
    "You don't have to do anything. Failed runs are not repeated: if their work is missing, start new ones."
)


def headline(facts: Facts, job: JobFacts) -> str:
    """Return what happened, in one line."""
    outage, name = job.subject.outage, job.subject.name
    if facts.is_known(job):
        return f"{name} works again after {span(outage.ended - outage.since)}"
    words = describe(job, facts.now, reminder=facts.notification.reminder)
    again = ", but works again" if outage.ended else ""
    return f"{name} {words.verb}{words.where}{again}{words.because}"


def details(facts: Facts, job: JobFacts, title: str = "") -> Section:
    """Return everything that is known about one job. If people already know that it failed, only say that it works
    again."""
    show = clock(job.job, facts.now)
    ended = bool(job.subject.outage.ended)
    first = job.failed[0] if job.failed and not facts.is_known(job) else None
    return Section(
        title,
        facts=tuple(_rows(job, first, show)),
        caption="Changed since it last worked:",
        items=() if ended else tuple(_changes(job, first, show)),
        output=job.output if first is not None else "",
        advice=RECOVERED if ended else " ".join(_advice(facts, job, first, show)),
        links=_links(facts, job, first),
    )


def _rows(job: JobFacts, first: Execution | None, show: Clock) -> Iterator[tuple[str, str]]:
    outage = job.subject.outage
    if job.job is not None and job.job.displayname:
        yield "Job", job.job.displayname
    if job.job is not None and job.job.owner:
        yield "Owner", job.job.owner
    if first is not None:
        yield from _run(job, first, show)
    runs = "1 run" if outage.count == 1 else f"{outage.count} runs"
    if outage.ended:
        yield "Failed from", f"{show(outage.since)} ({runs})"
        yield "Working since", f"{show(outage.ended)}, {span(outage.ended - outage.since)} later"
    elif outage.count > 1:
        yield "Failing since" if outage.problem is Problem.FAILED else "Since", f"{show(outage.since)} ({runs})"
    if job.success is not None and not outage.ended:
        yield "Last worked", show(job.success.finished) + (", with the same definition" if job.changes == () else "")


def _run(job: JobFacts, first: Execution, show: Clock) -> Iterator[tuple[str, str]]:
    """Say where the run was, when it was due, how late it was, and how long it took."""
    if len(job.run) == 1 and first.node:
        yield "Node", first.node
    elif len(job.run) > 1:
        nodes = [execution.node for execution in job.failed]
        more = f" and {len(nodes) - _NAMED} more" if len(nodes) > _NAMED else ""
        yield "Failed on" if first.state.final else "Runs on", ", ".join(nodes[:_NAMED]) + more
    by = f" by {first.origin.by}" if first.origin is not None and first.origin.by else ""
    late = first.started - first.fire if first.started and first.fire else 0
    delay = f", started {span(late)} late" if late >= SECOND else ""
    yield "Due" if first.trigger in OF_FIRES else "Triggered", show(first.fire or first.group) + by + delay
    if first.started and first.finished and first.state is not State.LOST:
        yield "Ran for", span(first.finished - first.started)
    if first.attempt > 1:
        yield "Attempts", str(first.attempt)


def _changes(job: JobFacts, first: Execution | None, show: Clock) -> Iterator[str]:
    """Say what is different from the last success: the definition, the node, the duration."""
    for change in (job.changes or ())[-_CHANGES:]:
        more = f" and {len(change.fields) - _NAMED} more fields" if len(change.fields) > _NAMED else ""
        fields = ", ".join(change.fields[:_NAMED]) + more
        yield f"{change.edit.by or 'Someone'} changed {fields} on {show(change.edit.since)}."
    good = job.success
    if good is None or first is None or len(job.run) != 1 or not first.node:
        return
    if good.node != first.node:
        yield f"It ran on {good.node} then, and on {first.node} now."
    if first.started and first.finished and good.started:
        now, then = first.finished - first.started, good.finished - good.started
        if max(now, then) > SECOND and not then / 2 <= now <= then * 2:
            yield f"It took {span(then)} then, and {span(now)} now."


def _advice(facts: Facts, job: JobFacts, first: Execution | None, show: Clock) -> Iterator[str]:
    """Say what to do next."""
    outage = job.subject.outage
    if job.job is None:
        yield "The job has been deleted since."
        return
    match outage.problem:
        case Problem.LONG:
            yield "Check whether it still makes progress, and kill it if it hangs."
            yield "If it needs that long, raise expected in its definition."
            return
        case Problem.LATE if first is not None and first.started:
            yield "You don't have to do anything. If such delays are normal, raise grace in its definition."
            return
        case Problem.LATE:
            yield "It starts as soon as it can. Check what it waits for."
            return
        case Problem.FAILED if first is not None and first.state is State.LOST:
            yield "Check whether it did its work before you run it again."
        case Problem.FAILED:
            yield "Fix the cause, then run the job again."
        case Problem.UNUSUAL:
            yield "Check whether it did its work."
        case _ if outage.node:
            yield f"Start {outage.node} again."
        case _:
            yield advice("" if first is None else first.reason)
    if job.next is not None:
        yield f"Its next run is due on {show(job.next)}."
    if not facts.public_url and _may_run(job.job, first):
        yield f"To run it now: dkron job run {job.subject.name}"


def _links(facts: Facts, job: JobFacts, first: Execution | None) -> tuple[Link, ...]:
    """Return links to the run, and to the dialog that runs the job again if that is possible."""
    if not facts.public_url or job.job is None:
        return ()
    page = job_url(facts, job)
    ran = first is not None and first.state.ran and not first.waits
    about = Link("Details", f"{page}/executions/{quote(first.id)}" if first is not None and ran else page)
    return (about, Link("Run it now", f"{page}?dialog=run")) if _may_run(job.job, first) else (about,)


def _may_run(job: Job, first: Execution | None) -> bool:
    """Whether the job can be run now: not if it runs elsewhere, or if an earlier run is in its way."""
    return not job.external and (first is None or (first.state.final and first.reason != Reason.OVERLAP))


def job_url(facts: Facts, job: JobFacts | None) -> str:
    """Return the address of a job in the dashboard, or that of the overview; empty without `public-url`."""
    page = "" if job is None or job.job is None else f"jobs/{quote(job.subject.name)}"
    return f"{facts.public_url}/ui/#/{page}" if facts.public_url else ""
