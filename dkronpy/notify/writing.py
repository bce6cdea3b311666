"""Writes the message of a notification, for people and as JSON."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Any, Final

from dkronpy.model.execution import Execution
from dkronpy.model.notification import Notification, Problem, title_of
from dkronpy.model.times import rfc3339
from dkronpy.model.units import SECOND
from dkronpy.notify.facts import Facts, JobFacts, topic
from dkronpy.notify.message import Link, Message, Section, Tone, as_text, clock, span
from dkronpy.notify.one_job import RECOVERED, describe, details, headline, job_url
from dkronpy.planning.missing_nodes import listed

# ---- Writes about several jobs and faults: a summary, a list for each reason, and details of the first few.

MAX_LISTED: Final = 50
"""How many jobs a list has."""
_NAMED: Final = 3
"""How many jobs the summary names."""
_TITLES: Final = {
    Problem.FAILED: "Failed",
    Problem.MISSED: "Did not run",
    Problem.LATE: "Late",
    Problem.LONG: "Running too long",
    Problem.UNUSUAL: "Succeeded, but unusual",
}


class Subjects:
    """The subjects of a notification, by what they have in common."""

    def __init__(self, facts: Facts) -> None:
        jobs = [job for job in facts.jobs if job.subject.outage.problem is not Problem.FAULT]
        self.faults = [job for job in facts.jobs if job.subject.outage.problem is Problem.FAULT]
        self.well = [job for job in jobs if job.subject.outage.ended]
        self.failing = [job for job in jobs if not job.subject.outage.ended and not job.subject.outage.node]
        self.by_node: dict[str, list[JobFacts]] = {}
        for job in jobs:
            if job.subject.outage.node and not job.subject.outage.ended:
                self.by_node.setdefault(job.subject.outage.node, []).append(job)


def summary(facts: Facts) -> str:
    """Return the subject of the message."""
    subjects, more = Subjects(facts), facts.notification.more
    parts: list[str] = []
    if subjects.by_node:
        number = sum(map(len, subjects.by_node.values())) + more
        parts.append(f"{listed([*subjects.by_node], 'is', 'are')} away: {_count(number)} affected")
        more = 0
    else:
        parts += [short(fault) for fault in subjects.faults[:1]]
    if subjects.failing:
        missed = all(job.subject.outage.problem is Problem.MISSED for job in subjects.failing)
        verb = "still fail" if facts.notification.reminder else "did not run" if missed else "failed"
        parts.append(f"{_count(len(subjects.failing) + more)} {verb}: {_names(subjects.failing, more)}")
        more = 0
    if subjects.well:
        number = len(subjects.well) + more
        parts.append(f"{_count(number)} {'works' if number == 1 else 'work'} again: {_names(subjects.well, more)}")
    return "; ".join(parts)


def sections(facts: Facts) -> Iterator[Section]:
    """Return the lists, the reason that concerns most people first."""
    subjects, more = Subjects(facts), facts.notification.more
    for fault in subjects.faults:
        yield Section("Resolved" if fault.subject.outage.ended else "", text=fault.subject.outage.detail)
    for node, jobs in subjects.by_node.items():
        yield _list(f"{node} is away", [_missed(facts, job) for job in jobs], f"Start {node} again.")
    for problem, title in _TITLES.items():
        jobs = [job for job in subjects.failing if job.subject.outage.problem is problem]
        if jobs:
            yield _list(title, [_line(facts, job) for job in jobs])
    if subjects.well:
        yield _list("Work again", [_recovered(facts, job) for job in subjects.well], RECOVERED)
    if more:
        yield Section(text=f"{more} more {'job is' if more == 1 else 'jobs are'} affected.")
    # Jobs that failed in the same way need no details of their own.
    different = {
        (describe(job, facts.now).reason, job.output): job for job in reversed(subjects.failing) if job.detailed
    }
    yield from (details(facts, job, headline(facts, job)) for job in reversed(different.values()))
    if facts.public_url:
        yield Section(links=(Link("Dashboard", job_url(facts, None)),))


def _list(title: str, lines: Sequence[str], advice: str = "") -> Section:
    more = len(lines) - MAX_LISTED
    return Section(title, items=(*lines[:MAX_LISTED], *([f"and {more} more"] if more > 0 else ())), advice=advice)


def _missed(facts: Facts, job: JobFacts) -> str:
    return f"{job.subject.name} {describe(job, facts.now).verb} ({clock(job.job, facts.now)(job.subject.outage.since)})"


def _line(facts: Facts, job: JobFacts) -> str:
    words = describe(job, facts.now)
    return f"{job.subject.name}{words.where}{words.because}"


def _recovered(facts: Facts, job: JobFacts) -> str:
    outage, words = job.subject.outage, describe(job, facts.now)
    line = f"{job.subject.name}, after {span(outage.ended - outage.since)}"
    if facts.is_known(job):
        return line
    return f"{line} ({words.verb}{words.where}{words.because})"


def short(fault: JobFacts) -> str:
    """Return the title of a fault of the cluster."""
    outage = fault.subject.outage
    title = title_of(outage.title, outage.detail).rstrip(".") or fault.subject.name
    return f"Resolved: {title}" if outage.ended else title


def _count(number: int) -> str:
    return f"{number} job{'' if number == 1 else 's'}"


def _names(jobs: Sequence[JobFacts], more: int) -> str:
    names = ", ".join(job.subject.name for job in jobs[:_NAMED])
    return f"{names} …" if len(jobs) + more > _NAMED else names


# ---- Writes the message of a notification from its facts.

DELAYED: Final = 300 * SECOND
"""A message that is sent this much later than it was made says so."""


def write(facts: Facts) -> Message:
    """Return the message."""
    first, alone = facts.jobs[0], len(facts.jobs) == 1 and not facts.notification.more
    if not alone:
        subject, parts = summary(facts), tuple(sections(facts))
    elif not first.subject.outage.of_job:
        subject, parts = short(first), (_fault(facts, first),)
    else:
        subject, parts = headline(facts, first), (details(facts, first),)
    good = all(job.subject.outage.ended or job.subject.outage.problem is Problem.TEST for job in facts.jobs)
    tone = Tone.GOOD if good else Tone.BAD
    return Message(subject, tone, parts, tuple(_notes(facts)))


def _fault(facts: Facts, fault: JobFacts) -> Section:
    """Write about a fault of the cluster. Its text already says what to do, and its title is the subject."""
    outage, show = fault.subject.outage, clock(None, facts.now)
    rows: list[tuple[str, str]] = []
    if outage.ended:
        rows = [
            ("From", show(outage.since)),
            ("To", f"{show(outage.ended)}, {span(outage.ended - outage.since)} later"),
        ]
    elif facts.now - outage.since > SECOND:
        rows = [("Since", f"{show(outage.since)}, {span(facts.now - outage.since)} ago")]
    links = (Link("Dashboard", job_url(facts, None)),) if facts.public_url else ()
    rest = outage.detail[len(title_of(outage.title, outage.detail)) :].lstrip()
    text = "You don't have to do anything." if outage.ended else rest
    return Section(text=text, facts=tuple(rows), links=links)


def _notes(facts: Facts) -> Iterator[str]:
    """Return remarks about the message itself."""
    notification = facts.notification
    outages = [job.subject.outage for job in facts.jobs]
    away = {outage.node for outage in outages if outage.of_job and not outage.ended} - {""}
    back = {job.subject.outage.node for job in facts.jobs if facts.is_known(job)} - {""} - away
    if away:
        yield f"Until {_all(away)} is back, there are no messages about other jobs that fail because of it."
    if back:
        yield f"There are no messages when other jobs that failed because of {_all(back)} work again."
    if facts.now - notification.made > DELAYED:
        made = clock(facts.jobs[0].job, facts.now)(notification.made)
        yield f"This message is from {made}. It was held back, or could not be sent earlier."
    if notification.last:
        yield "This channel has reached its limit of messages an hour. Later ones are held back for some time."
    if not facts.complete:
        yield "Some details are missing, because the store or the history could not be read."


def _all(nodes: Collection[str]) -> str:
    return " and ".join(sorted(nodes))


# ---- A notification as JSON, for programs. Receivers rely on the names: fields may be added, but not removed.


def payload(id: str, facts: Facts, message: Message) -> dict[str, Any]:
    """Return everything that the notification says. Times are RFC 3339 in UTC, or None."""
    notification = facts.notification
    alone = facts.jobs[0] if len(facts.jobs) == 1 and not notification.more else None
    ended = all(job.subject.outage.ended for job in facts.jobs)
    return {
        "id": id,
        "event": _event(notification, ended=ended),
        "topic": topic(notification) or id,
        "channel": notification.channel,
        "title": message.title,
        "text": as_text(message),
        "url": job_url(facts, alone),
        "job": "" if alone is None else alone.subject.name,
        "jobs": [_job(facts, job) for job in facts.jobs],
        "more": notification.more,
        "made_at": rfc3339(notification.made),
    }


def _event(notification: Notification, *, ended: bool) -> str:
    if notification.subjects[0].outage.problem is Problem.TEST:
        return "test"
    return "recovery" if ended else "reminder" if notification.reminder else "failure"


def _job(facts: Facts, job: JobFacts) -> dict[str, Any]:
    outage, words = job.subject.outage, describe(job, facts.now)
    return {
        "name": job.subject.name,
        "displayname": job.job.displayname if job.job is not None else "",
        "owner": job.job.owner if job.job is not None else "",
        "problem": outage.problem,
        "reason": words.reason,
        "away_node": outage.node,
        "since": rfc3339(outage.since),
        "ended_at": _time(outage.ended),
        "count": outage.count,
        "executions": [_execution(execution) for execution in job.run],
        "output": job.output,
        "url": job_url(facts, job),
    }


def _execution(execution: Execution) -> dict[str, Any]:
    """Return the execution with the names that it has in the API."""
    return {
        "id": execution.id,
        "node_name": execution.node,
        "attempt": execution.attempt,
        "state": execution.state,
        "reason": execution.reason,
        "error": execution.error,
        "exit_code": execution.exit_code,
        "fire_time": _time(execution.fire),
        "started_at": _time(execution.started),
        "finished_at": _time(execution.finished),
    }


def _time(ns: int | None) -> str | None:
    return rfc3339(ns) if ns else None
