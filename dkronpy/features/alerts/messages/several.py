"""Writes an alert message that covers several jobs and cluster faults. The jobs are grouped by what went wrong. The
message has a subject line, a list for each group, and details of the first few jobs."""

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
MAX_LINKED: Final = 10
_MAX_JOBS_IN_TITLE: Final = 3
_MAX_REASON_CHARS: Final = 150
_PRESENCE_PHRASES: Final = {
    Presence.AWAY: "is away",
    Presence.DRAINED: "is drained",
    Presence.BACK: "was away, but is back",
    Presence.UNKNOWN: "was away",
}
_SEVERITY_RANKS: Final = {condition: rank for rank, condition in enumerate(Standing)}


class Heading(NamedTuple):
    """What the jobs of a group share: either a condition with an optional cause, or a node that was away."""

    standing: Standing | None = None
    cause: str = ""
    node: str = ""
    presence: Presence = Presence.UNKNOWN


def _group_jobs(facts: Facts) -> dict[Heading, list[JobFacts]]:
    """Group the jobs by their heading. Groups with urgent jobs come first, then the worst conditions."""
    jobs = [job for job in facts.jobs if job.subject.outage.of_job]
    headings = [_choose_heading(facts, job) for job in jobs]
    sizes = Counter(headings)
    groups: dict[Heading, list[JobFacts]] = {}
    for job, heading in sorted(zip(jobs, headings, strict=True), key=lambda pair: not pair[0].urgent):
        shared = heading if sizes[heading] > 1 else heading._replace(cause="")
        groups.setdefault(shared, []).append(job)

    def rank(heading: Heading) -> tuple[bool, int, bool]:
        severity = -1 if heading.standing is None else _SEVERITY_RANKS[heading.standing]
        return not groups[heading][0].urgent, severity, not heading.cause

    return {heading: groups[heading] for heading in sorted(groups, key=rank)}


def _choose_heading(facts: Facts, job: JobFacts) -> Heading:
    outage, condition = job.subject.outage, headline(facts, job).standing
    if not job.broken or condition in (Standing.FLAPPING, Standing.TAKEN):
        return Heading(condition)
    if outage.node:
        return Heading(node=outage.node, presence=job.presence)
    return Heading(condition, outage.cause if outage.problem is Problem.FAILED else "")


def _cluster_faults(facts: Facts) -> list[JobFacts]:
    """Return the cluster faults in the message, unresolved faults first."""
    return sorted((job for job in facts.jobs if not job.subject.outage.of_job), key=is_well)


# ---- The summary.


def summary(facts: Facts, *, brief: bool) -> str:
    """Return the subject line. With `brief`, say less about each group, so that all groups fit."""
    groups, more = _group_jobs(facts), facts.notification.more
    nodes = {heading.node for heading in groups} - {""}
    # The alarm about an absent node is left out if a group's heading already names that node.
    faults = [fault for fault in _cluster_faults(facts) if fault.subject.outage.node not in nodes]
    alarms = [fault_title(fault) for fault in faults[:2]]
    if len(faults) > 2:
        alarms[1] = counted(len(faults) - 1, "more alarm")
    parts = [_summarize_group(facts, heading, jobs, brief=brief) for heading, jobs in groups.items()]
    urgent = sum(jobs[0].urgent for jobs in groups.values())
    has_open_fault = len(faults) > 0 and not is_well(faults[0])
    index = urgent if has_open_fault else len(parts)
    return "; ".join([*parts[:index], *alarms, *parts[index:], *([counted(more, "more job")] if more else ())])


def _summarize_group(facts: Facts, heading: Heading, jobs: Sequence[JobFacts], *, brief: bool) -> str:
    """Return the part of the subject line about one group of jobs."""
    first, number = jobs[0], counted(len(jobs), "job")
    names = ", ".join(job.subject.name for job in jobs[:_MAX_JOBS_IN_TITLE])
    if len(jobs) > _MAX_JOBS_IN_TITLE:
        names += " …"
    among = f", among them {first.subject.name}" if first.urgent else ""
    if heading.standing is None:
        affected = f"{number} affected{among}" if len(jobs) > 1 else f"{names} is affected"
        return f"{_format_heading(heading)}: {affected}"
    if len(jobs) == 1:
        return f"{names} {heading.standing.one}" if brief else headline(facts, first)._replace(reason="").of(names)
    if heading.cause:
        return f"{number} {heading.standing.several}{among}: {heading.cause}"
    return f"{number} {heading.standing.several}{among if brief else f': {names}'}"


def _format_heading(heading: Heading) -> str:
    if heading.standing is None:
        return f"{heading.node} {_PRESENCE_PHRASES[heading.presence]}"
    return f"{heading.standing.title}: {heading.cause}" if heading.cause else heading.standing.title


# ---- The lists and the details.


def sections(facts: Facts) -> Iterator[Section]:
    """Yield the lists of jobs and the cluster faults, most important first, and then the details of some jobs."""
    groups, more = _group_jobs(facts), facts.notification.more
    jobs = [job for group in groups.values() for job in group]
    described = _select_detailed_jobs(facts, jobs)
    linked = [job for job in jobs if job.may_be_taken and job not in described][:MAX_LINKED]
    lists = [_group_section(facts, heading, group, linked) for heading, group in groups.items()]
    urgent = sum(group[0].urgent for group in groups.values())
    yield from lists[:urgent]
    yield from (fault_details(facts, fault, fault_title(fault)) for fault in _cluster_faults(facts))
    yield from lists[urgent:]
    if more:
        yield Section(text=f"{more} more {'job is' if more == 1 else 'jobs are'} affected.")
    for job in described:
        yield from details(facts, job, headline(facts, job).of(job.subject.name))
    if linked and not facts.public_url:
        yield Section("For each job", facts=(("To see it", "dkron job show NAME"), *commands("NAME")))


def _select_detailed_jobs(facts: Facts, jobs: Sequence[JobFacts]) -> list[JobFacts]:
    """Return the jobs that get details. Of jobs that failed in the same way, only the first does, unless the others are
    urgent, were edited or have notes."""
    different: dict[object, JobFacts] = {}
    for job in jobs:
        if job.detailed and not job.subject.ended and (job.urgent or not job.subject.outage.node):
            is_special = job.urgent or job.changes or (job.job is not None and job.job.notes)
            different.setdefault(job.subject.name if is_special else (describe(job, facts.now).reason, job.output), job)
    return [*different.values()]


def _group_section(facts: Facts, heading: Heading, jobs: Sequence[JobFacts], linked: Sequence[JobFacts]) -> Section:
    lines = [_format_job_line(facts, heading, job) for job in jobs[:MAX_LISTED]]
    if len(jobs) > MAX_LISTED:
        lines.append(f"and {len(jobs) - MAX_LISTED} more")
    advice = ""
    if heading.standing is None:
        advice = NOT_REPEATED if heading.presence is Presence.BACK else node_advice(heading.node, heading.presence)
    elif heading.standing is Standing.WELL:
        advice = recovery_advice(facts, jobs)
    links = tuple(_job_link(facts, job) for job in jobs if job in linked) if facts.public_url else ()
    return Section(_format_heading(heading), items=tuple(lines), advice=advice, links=links)


def _format_job_line(facts: Facts, heading: Heading, job: JobFacts) -> str:
    """Return a job's line in a list: its headline, who has acknowledged it, which jobs it blocks, and its owner."""
    description, name = headline(facts, job), job.subject.name + (" (urgent)" if job.urgent else "")
    reason = one_line(description.reason, _MAX_REASON_CHARS)
    if heading.node:
        description, reason = describe(job, facts.now), ""
        name = f"{clock(job.job, facts.now)(job.subject.outage.since)}: {name}"
    owner_text = owner(job.job) if job.job is not None and job.broken else ""
    remarks = remark(facts, job), waiting(job), owner_text and f"owner: {owner_text}"
    return "; ".join(filter(None, (description._replace(reason=reason).of(name), *remarks)))


def _job_link(facts: Facts, job: JobFacts) -> Link:
    name = job.subject.name
    return Link(f"Take {name}", job.take_url) if job.take_url else Link(f"Open {name}", job_url(facts, job))
