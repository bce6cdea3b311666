"""Turns the facts about a notification into a message for users, and into a JSON payload for web hooks.

A notification has one *subject* for each job or cluster alarm that it is about."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from msgspec.structs import replace

from dkronpy.core.model.outage import OWNER, Flapping, Occasion, Problem, Trend
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.missing_nodes import listed
from dkronpy.core.schedule.wording import clock, span
from dkronpy.core.values.times import rfc3339
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.features.alerts.messages.details import details, job_url, notes
from dkronpy.features.alerts.messages.facts import Facts, JobFacts, Presence, topic
from dkronpy.features.alerts.messages.faults import fault_details, fault_title, is_well
from dkronpy.features.alerts.messages.message import MAX_SUBJECT, Link, Message, Section, Tone, as_text, counted
from dkronpy.features.alerts.messages.one_job import Standing, describe, headline
from dkronpy.features.alerts.messages.several import sections, summary
from dkronpy.features.alerts.state.patterns import BRIEF, CLOSE, IN_A_ROW
from dkronpy.features.alerts.state.timing import SPACING

# ---- The message for users.

DELAYED: Final = 300 * SECOND
"""A message mentions its delay if it is sent this long after its notification was created."""
_MAX_FALLBACK_NOTES: Final = 3


def write(facts: Facts) -> Message:
    only = facts.alone
    if only is None:
        parts = [*sections(facts)]
    elif only.subject.outage.of_job:
        parts = [*details(facts, only)]
    else:
        parts = [fault_details(facts, only)]
    if facts.public_url and (only is None or not only.subject.outage.of_job):
        parts.append(Section(links=(Link("Dashboard", job_url(facts, None)),)))
    good = all(headline(facts, job).standing.good if job.subject.outage.of_job else is_well(job) for job in facts.jobs)
    return Message(title(facts), Tone.GOOD if good else Tone.BAD, tuple(parts), tuple(_write_notes(facts)))


def title(facts: Facts) -> str:
    only, marks = facts.alone, _title_prefix(facts)
    if only is None:
        full = marks + summary(facts, brief=False)
        return full if len(full) <= MAX_SUBJECT else marks + summary(facts, brief=True)
    of_job = only.subject.outage.of_job
    return marks + (headline(facts, only).of(only.subject.name) if of_job else fault_title(only))


def _title_prefix(facts: Facts) -> str:
    """Return the prefix of the title, such as `Urgent: `."""
    unacknowledged = [
        facts.occasion(job) is Occasion.ESCALATED and job.taken_by is None for job in facts.jobs if job.broken
    ]
    marks = {
        "urgent": any(job.urgent for job in facts.jobs),
        "not taken": len(unacknowledged) > 0 and all(unacknowledged),
        "digest": facts.notification.digest,
    }
    prefix = ", ".join(mark for mark, applies in marks.items() if applies)
    return prefix and f"{prefix.capitalize()}: "


def _write_notes(facts: Facts) -> Iterator[str]:
    """Yield the footnotes, which are about the message itself."""
    notification = facts.notification
    yield from _fallback_notes(facts)
    yield from _suppression_notes(facts)
    if notification.digest:
        yield "This digest covers the time when the channel was quiet."
    elif facts.now - notification.made > DELAYED:
        made = clock(facts.jobs[0].job, facts.now)(notification.made)
        if notification.attempts or facts.now - notification.not_before > DELAYED:
            yield f"This message has waited since {made}, because it could not be sent."
        else:
            yield f"This message has waited since {made}, to collect further news."
    if notification.last:
        owners = {job.subject.owner for job in facts.jobs if job.subject.outage.of_job and not job.subject.urgent}
        whose = "one of these owners" if len(owners) > 1 else "".join(owners) or (notification.team and "this team")
        yield (
            f"This channel has reached its limit of messages an hour{whose and f' for the jobs of {whose}'}. "
            "Later ones wait for some time, unless they are urgent or about the cluster."
        )
    if not facts.complete:
        yield "Some details are missing, because the store or the history could not be read."


def _fallback_notes(facts: Facts) -> Iterator[str]:
    """Yield notes that name the channels for which this channel is the fallback, and why they were not notified."""
    names: dict[tuple[str, str], list[str]] = {}
    for subject in (job.subject for job in facts.jobs if job.subject.instead_of):
        names.setdefault((subject.instead_of, subject.undelivered), []).append(subject.name)
    for (channel, why), about in [*names.items()][:_MAX_FALLBACK_NOTES]:
        receiver = "the owner" if channel == OWNER else channel
        yield f"{listed(about, 'is', 'are')} reported here because {receiver} could not be told: {why.rstrip('.')}."
    if len(names) > _MAX_FALLBACK_NOTES:
        yield f"{counted(len(names) - _MAX_FALLBACK_NOTES, 'more receiver')} could not be told either."


def _suppression_notes(facts: Facts) -> Iterator[str]:
    """Yield notes about messages that will be delayed or left out, so that nobody mistakes their absence for health."""
    flapping = [job.subject.name for job in facts.jobs if headline(facts, job).standing is Standing.FLAPPING]
    broken = [job for job in facts.jobs if job.broken and job.subject.flapping is None]
    if flapping:
        yield (
            f"While {listed(flapping, 'is', 'are')} unreliable, single failures give no message. The next one comes "
            f"when a job fails {IN_A_ROW} times in a row or for {span(BRIEF)}, when it has not failed for "
            f"{span(CLOSE)}, or as a reminder."
        )
    if relapsed := [job.subject.name for job in broken if job.subject.outage.relapse]:
        yield (
            f"{listed(relapsed, 'has', 'have')} broken again soon after a recovery, so the next recovery is only told "
            f"once it has lasted {span(SPACING)}."
        )
    if any(job.subject.outage.cause or job.presence in (Presence.AWAY, Presence.DRAINED) for job in broken):
        yield (
            f"Further jobs that fail for the same reason are collected for up to {span(SPACING)}, "
            "unless they are urgent."
        )


# ---- A notification as JSON, for programs. Receivers rely on the names: fields may be added, but not removed.


def payload(id: str, facts: Facts, message: Message) -> dict[str, Any]:
    """Return the notification as JSON data. Times are RFC 3339 in UTC, or None."""
    notification, only = facts.notification, facts.alone
    return {
        "id": id,
        "event": _event_name(facts),
        "topic": topic(notification) or id,
        "channel": notification.channel,
        "title": message.title,
        "text": as_text(message),
        "url": job_url(facts, only),
        "job": "" if only is None else only.subject.name,
        "jobs": [_job_json(facts, job) for job in facts.jobs],
        "more": notification.more,
        "made_at": rfc3339(notification.made),
        "urgent": any(job.urgent for job in facts.jobs),
        "digest": notification.digest,
        "take_url": "" if only is None else only.take_url,
    }


def _event_name(facts: Facts) -> str:
    if facts.jobs[0].subject.outage.problem is Problem.TEST:
        return "test"
    if all(job.subject.ended for job in facts.jobs):
        return "recovery"
    return "reminder" if facts.notification.reminder else "failure"


def _job_json(facts: Facts, job: JobFacts) -> dict[str, Any]:
    subject, outage, definition = job.subject, job.subject.outage, job.job
    return {
        "name": subject.name,
        "displayname": "" if definition is None else definition.displayname,
        "owner": "" if definition is None else definition.owner,
        "owner_email": "" if definition is None else definition.owner_email,
        "notes": "" if definition is None else notes(definition),
        "occasion": facts.occasion(job),
        "by": subject.by,
        "urgent": subject.urgent,
        "problem": outage.problem,
        "reason": describe(replace(job, error_line=""), facts.now).reason,
        "error_line": job.error_line,
        "cause": outage.cause,
        "away_node": outage.node,
        "since": rfc3339(outage.since),
        "ended_at": _format_time(outage.ended),
        "count": outage.count,
        "flapping": None if subject.flapping is None else _flapping_json(subject.flapping),
        "trend": None if subject.trend is None else _trend_json(subject.trend),
        "blocked": [*job.blocked],
        "blocked_by": outage.blocked_by,
        "instead_of": subject.instead_of,
        "undelivered": subject.undelivered,
        "executions": [_execution_json(execution) for execution in job.run],
        "output": job.output,
        "url": job_url(facts, job),
        "take_url": job.take_url,
    }


def _flapping_json(flapping: Flapping) -> dict[str, Any]:
    return {
        "since": rfc3339(flapping.since),
        "ended_at": _format_time(flapping.ended),
        "failures": flapping.failures,
        "runs": flapping.runs,
    }


def _trend_json(trend: Trend) -> dict[str, Any]:
    return {"since": rfc3339(trend.since), "first_seconds": trend.first / SECOND, "last_seconds": trend.last / SECOND}


def _execution_json(execution: Execution) -> dict[str, Any]:
    """Return the execution with the names that it has in the API."""
    return {
        "id": execution.id,
        "node_name": execution.node,
        "attempt": execution.attempt,
        "state": execution.state,
        "reason": execution.reason,
        "error": execution.error,
        "exit_code": execution.exit_code,
        "fire_time": _format_time(execution.fire),
        "started_at": _format_time(execution.started),
        "finished_at": _format_time(execution.finished),
    }


def _format_time(time: TimeNs | None) -> str | None:
    return rfc3339(time) if time else None
