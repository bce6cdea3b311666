"""Turns the facts about a notification into a message for users, and into a JSON payload for webhooks.

A notification has one *subject* for each job or cluster alarm that it is about."""

from collections.abc import Iterator
from typing import Any, Final

from msgspec.structs import replace

from dkronpy.api.base.schemas import time_or_null
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import OWNER_CHANNEL, DurationTrend, Flapping, NotificationReason, OutageKind
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.missing_nodes import join_names_with_verb
from dkronpy.core.schedule.wording import format_span, job_time_formatter
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.features.alerts.messages import message
from dkronpy.features.alerts.messages.details import job_sections, job_url, run_url, summarize_notes
from dkronpy.features.alerts.messages.facts import MessageFacts, NodePresence, SubjectFacts, common_topic
from dkronpy.features.alerts.messages.faults import fault_section, fault_title, is_resolved
from dkronpy.features.alerts.messages.headlines import JobCondition, describe_problem, write_headline
from dkronpy.features.alerts.messages.message import AlertMessage, MessageLink, MessageSection, Tone
from dkronpy.features.alerts.messages.summaries import summary_sections, summary_title
from dkronpy.features.alerts.model.notification import ApprovalRequest
from dkronpy.features.alerts.state.patterns import FLAPPING_WINDOW_NS, LONG_OUTAGE_FAILURES, LONG_OUTAGE_NS
from dkronpy.features.alerts.state.timing import MESSAGE_SPACING_NS
from dkronpy.util.plain_text import pluralize

# ---- The message for users.

DELAY_NOTE_THRESHOLD_NS: Final = 300 * SECOND
"""A message mentions its delay if it is sent this long after its notification was created."""
_MAX_FALLBACK_NOTES: Final = 3


def write_message(facts: MessageFacts) -> AlertMessage:
    only = facts.only_subject
    if only is None:
        parts = [*summary_sections(facts)]
    elif only.outage.concerns_job:
        parts = [*job_sections(facts, only)]
    else:
        parts = [fault_section(facts, only)]
    if facts.public_url and (only is None or not only.outage.concerns_job):
        parts.append(MessageSection(links=(MessageLink("Dashboard", job_url(facts, None)),)))
    good = all(
        write_headline(facts, job).condition.is_good if job.outage.concerns_job else is_resolved(job)
        for job in facts.subjects
    )
    return AlertMessage(write_title(facts), Tone.GOOD if good else Tone.BAD, tuple(parts), tuple(_write_notes(facts)))


def write_title(facts: MessageFacts) -> str:
    only = facts.only_subject
    marks = _title_prefix(facts)
    if only is None:
        full = marks + summary_title(facts, brief=False)
        return full if len(full) <= message.MAX_SUBJECT_CHARS else marks + summary_title(facts, brief=True)
    of_job = only.outage.concerns_job
    return marks + (write_headline(facts, only).format_for(only.subject.name) if of_job else fault_title(only))


def _title_prefix(facts: MessageFacts) -> str:
    """Return the prefix of the title, such as `Urgent: `."""
    broken = [job for job in facts.subjects if job.is_broken]
    is_escalation = {facts.occasion(job) for job in broken} == {NotificationReason.ESCALATED}
    marks = {
        "urgent": any(job.is_urgent for job in facts.subjects),
        "not acknowledged": is_escalation and all(job.acknowledged_by is None for job in broken),
        "digest": facts.notification.digest,
    }
    prefix = ", ".join(mark for mark, applies in marks.items() if applies)
    return prefix and f"{prefix.capitalize()}: "


def _write_notes(facts: MessageFacts) -> Iterator[str]:
    """Yield the footnotes, which are about the message itself."""
    notification = facts.notification
    yield from _fallback_notes(facts)
    yield from _suppression_notes(facts)
    if notification.digest:
        yield "This digest covers the time when the channel was quiet."
    elif facts.now - notification.made > DELAY_NOTE_THRESHOLD_NS:
        made = job_time_formatter(facts.subjects[0].job, facts.now)(notification.made)
        if notification.attempts or facts.now - notification.not_before > DELAY_NOTE_THRESHOLD_NS:
            yield f"This message has waited since {made}, because it could not be sent."
        else:
            yield f"This message has waited since {made}, to collect further news."
    if notification.last:
        owners = {job.subject.owner for job in facts.subjects if job.outage.concerns_job and not job.subject.urgent}
        whose = "one of these owners" if len(owners) > 1 else "".join(owners) or (notification.team and "this team")
        yield (
            f"This channel has reached its limit of messages an hour{whose and f' for the jobs of {whose}'}. "
            "Later ones wait for some time, unless they are urgent or about the cluster."
        )
    if not facts.is_complete:
        yield "Some details are missing, because the store or the history could not be read."


def _fallback_notes(facts: MessageFacts) -> Iterator[str]:
    """Yield notes that name the channels for which this channel is the fallback, and why they were not notified."""
    names: dict[tuple[str, str], list[str]] = {}
    for subject in (job.subject for job in facts.subjects if job.subject.instead_of):
        names.setdefault((subject.instead_of, subject.undelivered), []).append(subject.name)
    for (channel, why), about in [*names.items()][:_MAX_FALLBACK_NOTES]:
        receiver = "the owner" if channel == OWNER_CHANNEL else channel
        jobs_are = join_names_with_verb(about, "is", "are")
        yield f"{jobs_are} reported here because {receiver} could not be told: {why.rstrip('.')}."
    if len(names) > _MAX_FALLBACK_NOTES:
        yield f"{pluralize(len(names) - _MAX_FALLBACK_NOTES, 'more receiver')} could not be told either."


def _suppression_notes(facts: MessageFacts) -> Iterator[str]:
    """Yield notes about messages that will be delayed or left out, so that nobody mistakes their absence for health."""
    flapping = [job for job in facts.subjects if write_headline(facts, job).condition is JobCondition.FLAPPING]
    broken = [job for job in facts.subjects if job.is_broken and job.subject.flapping is None]
    if flapping:
        jobs_are = join_names_with_verb([job.subject.name for job in flapping], "is", "are")
        yield (
            f"While {jobs_are} unreliable, single failures give no message. The next one comes when a job fails "
            f"{LONG_OUTAGE_FAILURES} times in a row or for {format_span(LONG_OUTAGE_NS)}, when it has not failed for "
            f"{format_span(FLAPPING_WINDOW_NS)}, or as a reminder."
        )
    spacing = format_span(MESSAGE_SPACING_NS)
    if relapsed := [job.subject.name for job in broken if job.outage.relapse]:
        cause = f"{join_names_with_verb(relapsed, 'has', 'have')} broken again soon after a recovery"
        yield f"{cause}, so the next recovery is only told once it has lasted {spacing}."
    if any(job.outage.cause or job.presence not in (NodePresence.BACK, NodePresence.UNKNOWN) for job in broken):
        yield f"Further jobs that fail for the same reason are collected for up to {spacing}, unless they are urgent."


# ---- A notification as JSON, for programs. Receivers rely on the names: fields may be added, but not removed.


def build_payload(id: str, facts: MessageFacts, alert: AlertMessage) -> dict[str, Any]:
    """Return the notification as JSON data. Times are RFC 3339 in UTC, or None."""
    notification = facts.notification
    only = facts.only_subject
    return {
        "id": id,
        "event": _event_name(facts),
        "topic": common_topic(notification) or id,
        "channel": notification.channel,
        "title": alert.title,
        "text": message.as_text(alert),
        "url": run_url(facts, only),
        "job": "" if only is None else only.subject.name,
        "jobs": [_job_json(facts, job) for job in facts.subjects],
        "more": notification.more,
        "made_at": format_rfc3339(notification.made),
        "urgent": any(job.is_urgent for job in facts.subjects),
        "digest": notification.digest,
        "take_url": "" if only is None else only.acknowledge_url,
    }


def _event_name(facts: MessageFacts) -> str:
    if facts.subjects[0].subject.outage.problem is OutageKind.TEST:
        return "test"
    if all(job.subject.request for job in facts.subjects):
        return "approval"
    if all(job.subject.ended for job in facts.subjects):
        return "recovery"
    return "reminder" if facts.notification.reminder else "failure"


def _job_json(facts: MessageFacts, job: SubjectFacts) -> dict[str, Any]:
    subject = job.subject
    outage = job.outage
    definition = job.job or Job(subject.name)  # an alarm or a deleted job gets empty values
    return {
        "name": subject.name,
        "displayname": definition.displayname,
        "owner": definition.owner,
        "owner_email": definition.owner_email,
        "notes": summarize_notes(definition),
        "occasion": facts.occasion(job),
        "by": subject.by,
        "urgent": subject.urgent,
        "problem": subject.problem,
        "reason": describe_problem(replace(job, error_line=""), facts.now).reason,
        "error_line": job.error_line,
        "parameters": outage.label,
        "cause": outage.cause,
        "away_node": outage.node,
        "since": format_rfc3339(outage.since),
        "ended_at": time_or_null(outage.ended),
        "count": outage.count,
        "flapping": None if subject.flapping is None else _flapping_json(subject.flapping),
        "trend": None if subject.trend is None else _trend_json(subject.trend),
        "approval": subject.request and _request_json(subject.request, outage.run_id),
        "blocked": [*job.blocked_jobs],
        "blocked_by": outage.blocked_by,
        "instead_of": subject.instead_of,
        "undelivered": subject.undelivered,
        "executions": [_execution_json(execution) for execution in job.run],
        "output": job.output,
        "url": run_url(facts, job),
        "take_url": job.acknowledge_url,
    }


def _flapping_json(flapping: Flapping) -> dict[str, Any]:
    return {
        "since": format_rfc3339(flapping.since),
        "ended_at": time_or_null(flapping.ended),
        "failures": flapping.failures,
        "runs": flapping.runs,
    }


def _trend_json(trend: DurationTrend) -> dict[str, Any]:
    since = format_rfc3339(trend.since)
    return {"since": since, "first_seconds": trend.first / SECOND, "last_seconds": trend.last / SECOND}


def _request_json(request: ApprovalRequest, run: int) -> dict[str, Any]:
    return {"run_id": str(run), "role": request.role, "expires_at": format_rfc3339(request.until)}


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
        "fire_time": time_or_null(execution.fire),
        "started_at": time_or_null(execution.started),
        "finished_at": time_or_null(execution.finished),
    }
