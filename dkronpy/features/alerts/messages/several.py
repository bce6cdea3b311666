"""Writes about several jobs and faults: a summary, a list for each reason, and details of the first few."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from dkronpy.core.model.outage import Problem
from dkronpy.core.schedule.wording import clock
from dkronpy.features.alerts.messages.details import (
    NOT_REPEATED,
    commands,
    details,
    job_url,
    node_advice,
    owner,
    recovery_advice,
    waiting,
)
from dkronpy.features.alerts.messages.facts import Facts, JobFacts, Presence
from dkronpy.features.alerts.messages.faults import fault_details, fault_title, is_well
from dkronpy.features.alerts.messages.message import Link, Section, counted
from dkronpy.features.alerts.messages.one_job import Standing, describe, headline, remark
from dkronpy.util.plain_text import one_line

MAX_LISTED: Final = 50
"""How many jobs a list has."""
MAX_LINKED: Final = 10
"""How many of the listed jobs get a link of their own. The dashboard has the others."""
_NAMED: Final = 3
"""How many jobs the summary names."""
_REASON: Final = 150
"""The most characters of a reason in a list."""
_ABSENCES: Final = {
    Presence.AWAY: "is away",
    Presence.DRAINED: "is drained",
    Presence.BACK: "was away, but is back",
    Presence.UNKNOWN: "was away",
}
_GRAVITY: Final = {standing: rank for rank, standing in enumerate(Standing)}


class Heading(NamedTuple):
    """What jobs have in common: how they stand, and a cause. Without a `standing`, it is the node that was away."""

    standing: Standing | None = None
    cause: str = ""
    node: str = ""
    presence: Presence = Presence.UNKNOWN


def _grouped(facts: Facts) -> dict[Heading, list[JobFacts]]:
    """Return the jobs by what they have in common: urgent ones first, and then the gravest."""
    jobs = [job for job in facts.jobs if job.subject.outage.of_job]
    headings = [_heading(facts, job) for job in jobs]
    sizes = Counter(headings)
    groups: dict[Heading, list[JobFacts]] = {}
    for job, heading in sorted(zip(jobs, headings, strict=True), key=lambda pair: not pair[0].urgent):
        shared = heading if sizes[heading] > 1 else heading._replace(cause="")
        groups.setdefault(shared, []).append(job)

    def rank(heading: Heading) -> tuple[bool, int, bool]:
        gravity = -1 if heading.standing is None else _GRAVITY[heading.standing]
        return not groups[heading][0].urgent, gravity, not heading.cause

    return {heading: groups[heading] for heading in sorted(groups, key=rank)}


def _heading(facts: Facts, job: JobFacts) -> Heading:
    outage, standing = job.subject.outage, headline(facts, job).standing
    if not job.broken or standing in (Standing.FLAPPING, Standing.TAKEN):
        return Heading(standing)
    if outage.node:
        return Heading(node=outage.node, presence=job.presence)
    return Heading(standing, outage.cause if outage.problem is Problem.FAILED else "")


def _faults(facts: Facts) -> list[JobFacts]:
    """Return the faults of the cluster, those that last first."""
    return sorted((job for job in facts.jobs if not job.subject.outage.of_job), key=is_well)


# ---- The summary.


def summary(facts: Facts, *, brief: bool) -> str:
    """Return the subject of the message. A `brief` one says less of each group, so that all of them fit."""
    groups, more = _grouped(facts), facts.notification.more
    nodes = {heading.node for heading in groups} - {""}
    faults = [fault for fault in _faults(facts) if fault.subject.outage.node not in nodes]
    alarms = [fault_title(fault) for fault in faults[:2]]
    if len(faults) > 2:
        alarms[1] = counted(len(faults) - 1, "more alarm")
    parts = [_part(facts, heading, jobs, brief=brief) for heading, jobs in groups.items()]
    urgent = sum(jobs[0].urgent for jobs in groups.values())
    lasting = len(faults) > 0 and not is_well(faults[0])
    place = urgent if lasting else len(parts)
    return "; ".join([*parts[:place], *alarms, *parts[place:], *([counted(more, "more job")] if more else ())])


def _part(facts: Facts, heading: Heading, jobs: Sequence[JobFacts], *, brief: bool) -> str:
    """Say what one group of jobs does."""
    first, number = jobs[0], counted(len(jobs), "job")
    names = ", ".join(job.subject.name for job in jobs[:_NAMED]) + (" …" if len(jobs) > _NAMED else "")
    among = f", among them {first.subject.name}" if first.urgent else ""
    if heading.standing is None:
        return f"{_title(heading)}: {number + ' affected' + among if len(jobs) > 1 else names + ' is affected'}"
    if len(jobs) == 1:
        return f"{names} {heading.standing.one}" if brief else headline(facts, first)._replace(reason="").of(names)
    if heading.cause:
        return f"{number} {heading.standing.several}{among}: {heading.cause}"
    return f"{number} {heading.standing.several}{among if brief else f': {names}'}"


def _title(heading: Heading) -> str:
    if heading.standing is None:
        return f"{heading.node} {_ABSENCES[heading.presence]}"
    return f"{heading.standing.title}: {heading.cause}" if heading.cause else heading.standing.title


# ---- The lists and the details.


def sections(facts: Facts) -> Iterator[Section]:
    """Yield the lists, the one that matters most first, and then details."""
    groups, more = _grouped(facts), facts.notification.more
    jobs = [job for group in groups.values() for job in group]
    described = _described(facts, jobs)
    linked = [job for job in jobs if job.may_be_taken and job not in described][:MAX_LINKED]
    lists = [_list(facts, heading, group, linked) for heading, group in groups.items()]
    urgent = sum(group[0].urgent for group in groups.values())
    yield from lists[:urgent]
    yield from (fault_details(facts, fault, fault_title(fault)) for fault in _faults(facts))
    yield from lists[urgent:]
    if more:
        yield Section(text=f"{more} more {'job is' if more == 1 else 'jobs are'} affected.")
    for job in described:
        yield from details(facts, job, headline(facts, job).of(job.subject.name))
    if linked and not facts.public_url:
        yield Section("For each job", facts=(("To see it", "dkron job show NAME"), *commands("NAME")))


def _described(facts: Facts, jobs: Sequence[JobFacts]) -> list[JobFacts]:
    """Return the jobs that get details. Unless they are urgent, those that failed in the same way need none."""
    different: dict[object, JobFacts] = {}
    for job in jobs:
        if job.detailed and not job.subject.ended and (job.urgent or not job.subject.outage.node):
            own = job.urgent or job.changes or (job.job is not None and job.job.notes)
            different.setdefault(job.subject.name if own else (describe(job, facts.now).reason, job.output), job)
    return [*different.values()]


def _list(facts: Facts, heading: Heading, jobs: Sequence[JobFacts], linked: Sequence[JobFacts]) -> Section:
    lines = [_line(facts, heading, job) for job in jobs[:MAX_LISTED]]
    if len(jobs) > MAX_LISTED:
        lines.append(f"and {len(jobs) - MAX_LISTED} more")
    advice = ""
    if heading.standing is None:
        advice = NOT_REPEATED if heading.presence is Presence.BACK else node_advice(heading.node, heading.presence)
    elif heading.standing is Standing.WELL:
        advice = recovery_advice(facts, jobs)
    links = tuple(_link(facts, job) for job in jobs if job in linked) if facts.public_url else ()
    return Section(_title(heading), items=tuple(lines), advice=advice, links=links)


def _line(facts: Facts, heading: Heading, job: JobFacts) -> str:
    """Say how one job stands, and what else people need to know of it."""
    words, name = headline(facts, job), job.subject.name + (" (urgent)" if job.urgent else "")
    reason = one_line(words.reason, _REASON)
    if heading.node:
        words, reason = describe(job, facts.now), ""
        name = f"{clock(job.job, facts.now)(job.subject.outage.since)}: {name}"
    whose = owner(job.job) if job.job is not None and job.broken else ""
    remarks = remark(facts, job), waiting(job), whose and f"owner: {whose}"
    return "; ".join(filter(None, (words._replace(reason=reason).of(name), *remarks)))


def _link(facts: Facts, job: JobFacts) -> Link:
    name = job.subject.name
    return Link(f"Take {name}", job.take_url) if job.take_url else Link(f"Open {name}", job_url(facts, job))
