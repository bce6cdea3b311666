"""Writes about one job: everything that helps to find the cause, and what to do."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator
from typing import Final
from urllib.parse import quote

from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import Flapping, Problem, Trend
from dkronpy.core.model.runs.execution import OF_FIRES, Execution, Reason, State
from dkronpy.core.model.runs.explanation import advice, failure
from dkronpy.core.planner.missing_nodes import listed
from dkronpy.core.schedule.wording import Clock, clock, span
from dkronpy.core.values.units import DAY, SECOND, parse_duration
from dkronpy.features.alerts.messages.facts import Facts, JobFacts, Presence
from dkronpy.features.alerts.messages.message import Link, Section, counted, sentence
from dkronpy.features.alerts.messages.one_job import Standing, describe, headline, remark
from dkronpy.util.plain_text import MAX_LINE, plain

Row = tuple[str, str]


def details(facts: Facts, job: JobFacts, title: str = "") -> Iterator[Section]:
    """Yield everything that is known about one job. If people already know of its trouble, only say that it is over."""
    show, subject = clock(job.job, facts.now), job.subject
    told = subject.ended > 0 and (facts.is_known(job) or subject.flapping is not None)
    first = job.failed[0] if job.failed and not told else None
    yield Section(
        title,
        text=sentence(remark(facts, job)),
        facts=tuple(_rows(facts, job, first, show)),
        caption="Changed since it last worked:",
        items=() if subject.outage.ended else tuple(_changes(job, first, show)),
        output=job.output if first is not None else "",
        advice=" ".join(filter(None, _advice(facts, job, first, show))),
        links=tuple(_links(facts, job, first)),
    )
    if not facts.public_url and job.job is not None and not subject.ended and subject.trend is None:
        run = (("To run it now", f"dkron job run {subject.name}"),) if _may_run(job, first) else ()
        above = (("To see why", f"dkron job explain {_obstacle(job)}"),) if _obstacle(job) else ()
        yield Section(facts=(*above, *run, *(commands(subject.name) if job.may_be_taken else ())))


# ---- What happened.

_NAMED: Final = 10
"""How many nodes or fields are named."""
_CHANGES: Final = 5
"""How many edits are shown, the newest ones."""
_NOTES: Final = 3
"""How many lines of the job's notes are shown."""


def _rows(facts: Facts, job: JobFacts, first: Execution | None, show: Clock) -> Iterator[Row]:
    subject = job.subject
    if job.job is not None:
        rows = {"Job": job.job.displayname, "Owner": owner(job.job), "Notes": "" if subject.ended else notes(job.job)}
        yield from (row for row in rows.items() if row[1])
    if subject.trend is not None:
        yield "Took", f"{span(subject.trend.first)} on {show(subject.trend.since)}"
        yield "Takes now", f"{span(subject.trend.last)}, about {span(_daily(facts, subject.trend))} more each day"
        return
    if subject.flapping is not None:
        yield from _flapping(facts, job, subject.flapping, show)
    if first is not None:
        yield from _run(job, first, show)
        if subject.outage.cause:
            yield "Cause", subject.outage.cause
    yield from _outage(facts, job, show)


def owner(job: Job) -> str:
    """Return the job's owner with their address; either may be missing."""
    return f"{job.owner} ({job.owner_email})" if job.owner and job.owner_email else job.owner or job.owner_email


def notes(job: Job) -> str:
    """Return the first lines of the job's notes as one line, without Markdown's headings and fences."""
    lines = [line.strip() for line in plain(job.notes).split("\n")]
    lines = [line for line in lines if line.strip("#=-*_") and not line.startswith(("```", "~~~"))]
    first = [f"{line.strip('# :')}:" if line.lstrip("#").startswith(" ") else line for line in lines[:_NOTES]]
    text = " ".join([*first, "…"] if len(lines) > _NOTES else first)
    return textwrap.shorten(text, MAX_LINE, placeholder=" …", break_on_hyphens=False)


def _flapping(facts: Facts, job: JobFacts, flapping: Flapping, show: Clock) -> Iterator[Row]:
    row = max(flapping.longest, flapping.streak)
    runs = f"{flapping.failures} of {counted(flapping.runs, 'run')} since {show(flapping.since)}"
    yield "Went wrong", runs + (f", up to {row} in a row" if row > 1 else "")
    if not flapping.ended:
        yield "Last time", describe(job, facts.now).of("It")


def _outage(facts: Facts, job: JobFacts, show: Clock) -> Iterator[Row]:
    """Say from when until when the job did not work."""
    subject, outage = job.subject, job.subject.outage
    failed = outage.problem is Problem.FAILED
    since = show(outage.since) + ("" if outage.blocked_by else f" ({counted(outage.count, 'run')})")
    if not outage.ended:
        if outage.count > 1 or outage.blocked_by:
            yield "Failing since" if failed else "Since", since
        if job.success is not None:
            same = ", with the same definition" if job.changes == () else ""
            yield "Last worked", show(job.success.finished) + same
        return
    works = not job.relapsed and headline(facts, job).standing not in (Standing.CLOSED, Standing.UNBLOCKED)
    if subject.flapping is None:
        yield "Failed from" if failed else "From", since
        yield "Working since" if works else "Until", f"{show(outage.ended)}, {span(outage.ended - outage.since)} later"
    elif works:
        yield "Working since", show(outage.ended)


def _run(job: JobFacts, first: Execution, show: Clock) -> Iterator[Row]:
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
    if job.error_line and first.exit_code is not None:  # otherwise the subject has it
        yield "Result", failure(first)
    if first.attempt > 1 or job.retry_cancelled:
        yield "Attempts", f"{first.attempt}{'; the next one was cancelled' if job.retry_cancelled else ''}"


def _changes(job: JobFacts, first: Execution | None, show: Clock) -> Iterator[str]:
    """Say what is different from the last success: the definition, the node, the duration."""
    for change in (job.changes or ())[-_CHANGES:]:
        more = f" and {counted(len(change.fields) - _NAMED, 'more field')}" if len(change.fields) > _NAMED else ""
        fields = ", ".join(change.fields[:_NAMED]) + more
        yield f"{change.edit.by or 'Someone'} changed {fields} on {show(change.edit.since)}."
    good = job.success
    if good is None or first is None or len(job.run) != 1 or not first.node:
        return
    if good.node != first.node:
        yield f"It ran on {good.node} then, and on {first.node} now."
    if first.started and first.finished and good.started and first.state is not State.LOST:
        now, then = first.finished - first.started, good.finished - good.started
        if max(now, then) > SECOND and not then / 2 <= now <= then * 2:
            yield f"It took {span(then)} then, and {span(now)} now."


# ---- What to do.

NOTHING_TO_DO: Final = "You don't have to do anything."
NOT_REPEATED: Final = "Runs that failed or were missed are not repeated: if their work is missing, start new ones."
_FORESEEN: Final = 365
"""For how many days a trend is continued."""


def _advice(facts: Facts, job: JobFacts, first: Execution | None, show: Clock) -> Iterator[str]:
    """Say what to do next."""
    subject, standing = job.subject, headline(facts, job).standing
    if standing is Standing.CLOSED:
        yield "It had not recovered."
    elif standing is Standing.RELAPSED:
        yield "Its newest run shows what is wrong now."
    elif standing.good:
        yield recovery_advice(facts, [job])
    elif job.job is None:
        yield "The job has been deleted since."
    elif subject.trend is not None:
        yield from _outlook(facts, job, job.job, subject.trend)
    else:
        yield waiting(job) and f"{waiting(job)}."
        yield from _remedy(facts, job, first)
        if job.job.disabled:
            yield "The job is disabled now."
        elif job.next is not None and subject.outage.problem not in (Problem.LATE, Problem.LONG):
            yield f"Its next run is due on {show(job.next)}."


def recovery_advice(facts: Facts, jobs: Iterable[JobFacts]) -> str:
    """Say what is left to do about jobs that work again."""
    gaps = any(job.subject.outage.problem in (Problem.FAILED, Problem.MISSED) for job in jobs)
    return " ".join(advice for advice, holds in ((NOTHING_TO_DO, facts.reassures), (NOT_REPEATED, gaps)) if holds)


def waiting(job: JobFacts) -> str:
    """Say which jobs don't run because of this one; nothing if there are none."""
    return f"{listed(job.blocked, 'waits', 'wait')} for this" if job.blocked else ""


def _remedy(facts: Facts, job: JobFacts, first: Execution | None) -> Iterator[str]:
    outage, standing = job.subject.outage, describe(job, facts.now).standing
    if outage.node:
        yield node_advice(outage.node, job.presence)
    match standing:
        case Standing.UNUSUAL:
            yield "Check whether it did its work."
        case _ if outage.ended:  # it flaps
            yield "It works at the moment. Look for what the bad runs have in common."
        case Standing.BLOCKED if outage.problem is Problem.LATE:
            yield f"Check why {outage.blocked_by} takes so long: this job runs after it."
        case Standing.BLOCKED:
            yield f"Fix {outage.blocked_by} and run it again: this job runs after it."
        case Standing.REPLACED:
            yield "Check whether it hangs. If it needs that long, run it less often, or change its concurrency."
        case Standing.MISSED if first is not None and first.reason == Reason.PAUSED:
            yield "The end of the pause does not bring this run back: if its work is needed, run the job."
        case Standing.RUNNING:
            yield "Check whether it still makes progress, and kill it if it hangs."
            yield "If it needs that long, raise expected in its definition."
        case Standing.LONG:
            yield "If it needs that long, raise expected in its definition."
        case Standing.LATE:
            yield "If such delays are normal, raise grace in its definition."
        case Standing.WAITING:
            yield "It starts as soon as it can."
            yield "" if outage.node else "Check what it waits for."
        case Standing.FAILED if outage.node or (first is not None and first.state is State.LOST):
            yield "Check whether it did its work before you run it again."
        case Standing.FAILED:
            yield "Fix the cause, then run the job again."
        case _ if not outage.node:
            yield advice("" if first is None else first.reason)
        case _:
            yield advice("") if job.presence is Presence.BACK else ""


def node_advice(node: str, presence: Presence) -> str:
    """Say what to do about a node that was away."""
    return {
        Presence.AWAY: f"Start {node} again.",
        Presence.DRAINED: f'To let {node} take runs again, enter "dkron node undrain {node}".',
        Presence.BACK: f"{node} is back.",
        Presence.UNKNOWN: f"Check that {node} can take runs.",
    }[presence]


def _outlook(facts: Facts, job: JobFacts, definition: Job, trend: Trend) -> Iterator[str]:
    """Say where a trend leads."""
    limits = {
        "its timeout": _timeout(definition),
        "its expected time": definition.expected,
        "the time between two runs": job.interval,
    }
    daily, coming = _daily(facts, trend), list[str]()
    for name, limit in sorted(limits.items(), key=lambda pair: pair[1]):
        if 0 < limit <= trend.last:
            yield f"It already takes longer than {name} ({span(limit)})."
        elif limit and daily and (days := round((limit - trend.last) / daily)) <= _FORESEEN:
            coming.append(f"{name} ({span(limit)}) in about {counted(max(days, 1), 'day')}")
    if coming:
        yield f"At this rate, it will reach {', and '.join(coming)}."
    yield "Find out what grows, such as its input or a table that it reads."


def _daily(facts: Facts, trend: Trend) -> int:
    """Return by how much (ns) the runs get longer each day."""
    return max(trend.last - trend.first, 0) * DAY // max(facts.notification.made - trend.since, DAY)


def _timeout(job: Job) -> int:
    """Return after how long (ns) a run is ended; 0 if it never is, or if no node could read that either."""
    try:
        return parse_duration(job.executor_config.get("timeout") or "0s")
    except ValueError:
        return 0


# ---- Where to do it.

_SILENCE_FOR: Final = "2h"


def _links(facts: Facts, job: JobFacts, first: Execution | None) -> Iterator[Link]:
    """Yield links to the run, and to what can be done about it."""
    if not facts.public_url or job.job is None:
        return
    page = job_url(facts, job)
    ran = first is not None and first.state.ran and not first.waits and not job.relapsed
    yield Link("Details", f"{page}/executions/{quote(first.id)}" if first is not None and ran else page)
    if above := _obstacle(job):
        yield Link(f"Open {above}", _page(facts, above))
    if job.take_url:
        yield Link("Take it", job.take_url)
    if _may_run(job, first):
        yield Link("Run it now", f"{page}?dialog=run")
    if job.may_be_taken:
        yield Link("Silence", f"{page}?dialog=silence")


def commands(name: str) -> tuple[Row, ...]:
    """Return the commands that take a job's failure and that silence it."""
    return ("To take it", f"dkron job ack {name}"), ("To silence it", f"dkron job silence {name} --for {_SILENCE_FOR}")


def _obstacle(job: JobFacts) -> str:
    """Return the job that still blocks this one, if there is one."""
    return "" if job.subject.outage.ended else job.subject.outage.blocked_by


def _may_run(job: JobFacts, first: Execution | None) -> bool:
    """Whether running the job now can help: not if it runs elsewhere, or if another run or job is in its way."""
    if job.job is None or job.job.external or job.subject.trend is not None or _obstacle(job):
        return False
    return first is None or (first.state.final and first.reason not in (Reason.OVERLAP, Reason.QUEUE_FULL))


def job_url(facts: Facts, job: JobFacts | None) -> str:
    """Return the address of a job in the dashboard, or that of the overview; empty without `public-url`."""
    return _page(facts, "" if job is None or job.job is None else job.subject.name)


def _page(facts: Facts, job: str) -> str:
    page = job and f"jobs/{quote(job)}"
    return f"{facts.public_url}/ui/#/{page}" if facts.public_url else ""
