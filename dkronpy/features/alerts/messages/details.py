"""Writes the detailed part of an alert message about one job: what happened, what to do next, and links.

A job's outage lasts from its first failure until it works again. A job is flapping if it has many short outages. In
this module, `execution` is the failed execution that the message describes, or None if there is none."""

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
from dkronpy.core.values.units import DAY, SECOND, DurationNs, parse_duration
from dkronpy.features.alerts.messages.facts import Facts, JobFacts, Presence
from dkronpy.features.alerts.messages.message import Link, Section, counted, sentence
from dkronpy.features.alerts.messages.one_job import Standing, describe, headline, remark
from dkronpy.util.plain_text import MAX_LINE, join_names, plain

Row = tuple[str, str]


def details(facts: Facts, job: JobFacts, title: str = "") -> Iterator[Section]:
    """Yield the sections of a message that describe one job."""
    format_time, subject = clock(job.job, facts.now), job.subject
    # A receiver that was notified of the failure only needs to learn that it is over.
    is_known_recovery = subject.ended > 0 and (facts.is_known(job) or subject.flapping is not None)
    execution = job.failed[0] if job.failed and not is_known_recovery else None
    yield Section(
        title,
        text=sentence(remark(facts, job)),
        facts=tuple(_job_rows(facts, job, execution, format_time)),
        caption="Changed since it last worked:",
        items=() if subject.outage.ended else tuple(_describe_changes(job, execution, format_time)),
        output=job.output if execution is not None else "",
        advice=" ".join(filter(None, _advise(facts, job, execution, format_time))),
        links=tuple(_build_links(facts, job, execution)),
    )
    # Without the dashboard's address there are no links, so the message shows commands instead.
    if not facts.public_url and job.job is not None and not subject.ended and subject.trend is None:
        rows: list[Row] = []
        if blocker := _blocking_job(job):
            rows.append(("To see why", f"dkron job explain {blocker}"))
        if _can_rerun_help(job, execution):
            rows.append(("To run it now", f"dkron job run {subject.name}"))
        if job.may_be_taken:
            rows += commands(subject.name)
        yield Section(facts=tuple(rows))


# ---- What happened.

_MAX_LISTED_FIELDS: Final = 10
_MAX_SHOWN_EDITS: Final = 5
_MAX_NOTE_LINES: Final = 3


def _job_rows(facts: Facts, job: JobFacts, execution: Execution | None, format_time: Clock) -> Iterator[Row]:
    subject = job.subject
    if job.job is not None:
        rows = {"Job": job.job.displayname, "Owner": owner(job.job), "Notes": "" if subject.ended else notes(job.job)}
        yield from (row for row in rows.items() if row[1])
    if subject.trend is not None:
        yield "Took", f"{span(subject.trend.first)} on {format_time(subject.trend.since)}"
        slowdown = span(_daily_slowdown(facts, subject.trend))
        yield "Takes now", f"{span(subject.trend.last)}, about {slowdown} more each day"
        return
    if subject.flapping is not None:
        yield from _flapping_rows(facts, job, subject.flapping, format_time)
    if execution is not None:
        yield from _execution_rows(job, execution, format_time)
        if subject.outage.cause:
            yield "Cause", subject.outage.cause
    yield from _outage_rows(facts, job, format_time)


def owner(job: Job) -> str:
    """Return the name and mail address of the job's owner. Either may be missing."""
    return f"{job.owner} ({job.owner_email})" if job.owner and job.owner_email else job.owner or job.owner_email


def notes(job: Job) -> str:
    """Return the first lines of the job's notes as one line, without Markdown's headings and fences."""
    lines = [line.strip() for line in plain(job.notes).split("\n")]
    lines = [line for line in lines if line.strip("#=-*_") and not line.startswith(("```", "~~~"))]
    first_lines = [
        f"{line.strip('# :')}:" if line.lstrip("#").startswith(" ") else line for line in lines[:_MAX_NOTE_LINES]
    ]
    text = " ".join([*first_lines, "…"] if len(lines) > _MAX_NOTE_LINES else first_lines)
    return textwrap.shorten(text, MAX_LINE, placeholder=" …", break_on_hyphens=False)


def _flapping_rows(facts: Facts, job: JobFacts, flapping: Flapping, format_time: Clock) -> Iterator[Row]:
    longest_streak = max(flapping.longest, flapping.streak)
    runs = f"{flapping.failures} of {counted(flapping.runs, 'run')} since {format_time(flapping.since)}"
    yield "Went wrong", runs + (f", up to {longest_streak} in a row" if longest_streak > 1 else "")
    if not flapping.ended:
        yield "Last time", describe(job, facts.now).of("It")


def _outage_rows(facts: Facts, job: JobFacts, format_time: Clock) -> Iterator[Row]:
    """Yield the rows that say from when until when the job did not work."""
    subject, outage = job.subject, job.subject.outage
    failed = outage.problem is Problem.FAILED
    since = format_time(outage.since) + ("" if outage.blocked_by else f" ({counted(outage.count, 'run')})")
    if not outage.ended:
        if outage.count > 1 or outage.blocked_by:
            yield "Failing since" if failed else "Since", since
        if job.success is not None:
            same = ", with the same definition" if job.changes == () else ""
            yield "Last worked", format_time(job.success.finished) + same
        return
    works = not job.relapsed and headline(facts, job).standing not in (Standing.CLOSED, Standing.UNBLOCKED)
    if subject.flapping is None:
        yield "Failed from" if failed else "From", since
        duration = span(outage.ended - outage.since)
        yield "Working since" if works else "Until", f"{format_time(outage.ended)}, {duration} later"
    elif works:
        yield "Working since", format_time(outage.ended)


def _execution_rows(job: JobFacts, execution: Execution, format_time: Clock) -> Iterator[Row]:
    """Yield the rows that say where the execution ran, when it was due, how late it was, and how long it took."""
    if len(job.run) == 1 and execution.node:
        yield "Node", execution.node
    elif len(job.run) > 1:
        nodes = [failed.node for failed in job.failed]
        yield "Failed on" if execution.state.final else "Runs on", join_names(nodes)
    by = f" by {execution.origin.by}" if execution.origin is not None and execution.origin.by else ""
    late = execution.started - execution.fire if execution.started and execution.fire else 0
    delay = f", started {span(late)} late" if late >= SECOND else ""
    label = "Due" if execution.trigger in OF_FIRES else "Triggered"
    yield label, format_time(execution.fire or execution.group) + by + delay
    if execution.started and execution.finished and execution.state is not State.LOST:
        yield "Ran for", span(execution.finished - execution.started)
    if job.error_line and execution.exit_code is not None:  # otherwise the subject line shows the result
        yield "Result", failure(execution)
    if execution.attempt > 1 or job.retry_cancelled:
        yield "Attempts", f"{execution.attempt}{'; the next one was cancelled' if job.retry_cancelled else ''}"


def _describe_changes(job: JobFacts, execution: Execution | None, format_time: Clock) -> Iterator[str]:
    """Yield a sentence for each difference from the job's last success: its definition, node and duration."""
    for change in (job.changes or ())[-_MAX_SHOWN_EDITS:]:
        fields = ", ".join(change.fields[:_MAX_LISTED_FIELDS])
        if len(change.fields) > _MAX_LISTED_FIELDS:
            fields += f" and {counted(len(change.fields) - _MAX_LISTED_FIELDS, 'more field')}"
        yield f"{change.edit.by or 'Someone'} changed {fields} on {format_time(change.edit.since)}."
    success = job.success
    if success is None or execution is None or len(job.run) != 1 or not execution.node:
        return
    if success.node != execution.node:
        yield f"It ran on {success.node} then, and on {execution.node} now."
    if execution.started and execution.finished and success.started and execution.state is not State.LOST:
        duration, earlier_duration = execution.finished - execution.started, success.finished - success.started
        if max(duration, earlier_duration) > SECOND and not earlier_duration / 2 <= duration <= earlier_duration * 2:
            yield f"It took {span(earlier_duration)} then, and {span(duration)} now."


# ---- What to do.

NOTHING_TO_DO: Final = "You don't have to do anything."
NOT_REPEATED: Final = "Runs that failed or were missed are not repeated: if their work is missing, start new ones."
_MAX_FORECAST_DAYS: Final = 365


def _advise(facts: Facts, job: JobFacts, execution: Execution | None, format_time: Clock) -> Iterator[str]:
    """Yield sentences that tell the reader what to do next. Some may be empty."""
    subject, condition = job.subject, headline(facts, job).standing
    if condition is Standing.CLOSED:
        yield "It had not recovered."
    elif condition is Standing.RELAPSED:
        yield "Its newest run shows what is wrong now."
    elif condition.good:
        yield recovery_advice(facts, [job])
    elif job.job is None:
        yield "The job has been deleted since."
    elif subject.trend is not None:
        yield from _extrapolate_trend(facts, job, job.job, subject.trend)
    else:
        yield waiting(job) and f"{waiting(job)}."
        yield from _suggest_fix(facts, job, execution)
        if job.job.disabled:
            yield "The job is disabled now."
        elif job.next is not None and subject.outage.problem not in (Problem.LATE, Problem.LONG):
            yield f"Its next run is due on {format_time(job.next)}."


def recovery_advice(facts: Facts, jobs: Iterable[JobFacts]) -> str:
    """Return what is left to do about jobs that work again."""
    sentences = [NOTHING_TO_DO] if facts.reassures else []
    if any(job.subject.outage.problem in (Problem.FAILED, Problem.MISSED) for job in jobs):
        sentences.append(NOT_REPEATED)
    return " ".join(sentences)


def waiting(job: JobFacts) -> str:
    """Return a clause that names the jobs that wait for `job`, or "" if there are none."""
    return f"{listed(job.blocked, 'waits', 'wait')} for this" if job.blocked else ""


def _suggest_fix(facts: Facts, job: JobFacts, execution: Execution | None) -> Iterator[str]:
    outage, condition = job.subject.outage, describe(job, facts.now).standing
    if outage.node:
        yield node_advice(outage.node, job.presence)
    match condition:
        case Standing.UNUSUAL:
            yield "Check whether it did its work."
        case _ if outage.ended:  # the job is flapping, and is between two outages
            yield "It works at the moment. Look for what the bad runs have in common."
        case Standing.BLOCKED if outage.problem is Problem.LATE:
            yield f"Check why {outage.blocked_by} takes so long: this job runs after it."
        case Standing.BLOCKED:
            yield f"Fix {outage.blocked_by} and run it again: this job runs after it."
        case Standing.REPLACED:
            yield "Check whether it hangs. If it needs that long, run it less often, or change its concurrency."
        case Standing.MISSED if execution is not None and execution.reason == Reason.PAUSED:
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
        case Standing.FAILED if outage.node or (execution is not None and execution.state is State.LOST):
            yield "Check whether it did its work before you run it again."
        case Standing.FAILED:
            yield "Fix the cause, then run the job again."
        case _ if not outage.node:
            yield advice("" if execution is None else execution.reason)
        case _:
            yield advice("") if job.presence is Presence.BACK else ""


def node_advice(node: str, presence: Presence) -> str:
    """Return what to do about a node whose absence caused an outage."""
    return {
        Presence.AWAY: f"Start {node} again.",
        Presence.DRAINED: f'To let {node} take runs again, enter "dkron node undrain {node}".',
        Presence.BACK: f"{node} is back.",
        Presence.UNKNOWN: f"Check that {node} can take runs.",
    }[presence]


def _extrapolate_trend(facts: Facts, job: JobFacts, definition: Job, trend: Trend) -> Iterator[str]:
    """Yield sentences that predict when a job that gets slower each day will reach its time limits."""
    limits = {
        "its timeout": _read_timeout(definition),
        "its expected time": definition.expected,
        "the time between two runs": job.interval,
    }
    daily, coming = _daily_slowdown(facts, trend), list[str]()
    for name, limit in sorted(limits.items(), key=lambda pair: pair[1]):
        if 0 < limit <= trend.last:
            yield f"It already takes longer than {name} ({span(limit)})."
        elif limit and daily and (days := round((limit - trend.last) / daily)) <= _MAX_FORECAST_DAYS:
            coming.append(f"{name} ({span(limit)}) in about {counted(max(days, 1), 'day')}")
    if coming:
        yield f"At this rate, it will reach {', and '.join(coming)}."
    yield "Find out what grows, such as its input or a table that it reads."


def _daily_slowdown(facts: Facts, trend: Trend) -> DurationNs:
    """Return by how much the job's runs get longer each day."""
    return max(trend.last - trend.first, 0) * DAY // max(facts.notification.made - trend.since, DAY)


def _read_timeout(job: Job) -> DurationNs:
    """Return the job's timeout, or 0 if the timeout is missing or invalid."""
    try:
        return parse_duration(job.executor_config.get("timeout") or "0s")
    except ValueError:
        return 0


# ---- Links and commands.

_SUGGESTED_SILENCE_DURATION: Final = "2h"


def _build_links(facts: Facts, job: JobFacts, execution: Execution | None) -> Iterator[Link]:
    """Yield links to the failed execution, and to the actions that the reader can take."""
    if not facts.public_url or job.job is None:
        return
    page = job_url(facts, job)
    ran = execution is not None and execution.state.ran and not execution.waits and not job.relapsed
    yield Link("Details", f"{page}/executions/{quote(execution.id)}" if execution is not None and ran else page)
    if blocker := _blocking_job(job):
        yield Link(f"Open {blocker}", _dashboard_url(facts, blocker))
    if job.take_url:
        yield Link("Take it", job.take_url)
    if _can_rerun_help(job, execution):
        yield Link("Run it now", f"{page}?dialog=run")
    if job.may_be_taken:
        yield Link("Silence", f"{page}?dialog=silence")


def commands(name: str) -> tuple[Row, ...]:
    """Return the commands that acknowledge a job's failure and that silence the job."""
    silence = f"dkron job silence {name} --for {_SUGGESTED_SILENCE_DURATION}"
    return ("To take it", f"dkron job ack {name}"), ("To silence it", silence)


def _blocking_job(job: JobFacts) -> str:
    """Return the name of the broken job for which `job` still waits, or ""."""
    return "" if job.subject.outage.ended else job.subject.outage.blocked_by


def _can_rerun_help(job: JobFacts, execution: Execution | None) -> bool:
    """Return false if the job is started outside the cluster, is only slow, or waits for another run or job."""
    if job.job is None or job.job.external or job.subject.trend is not None or _blocking_job(job):
        return False
    return execution is None or (execution.state.final and execution.reason not in (Reason.OVERLAP, Reason.QUEUE_FULL))


def job_url(facts: Facts, job: JobFacts | None) -> str:
    """Return the dashboard's URL for a job, or else for the overview. Return "" if `public-url` is not set."""
    return _dashboard_url(facts, "" if job is None or job.job is None else job.subject.name)


def _dashboard_url(facts: Facts, job: str) -> str:
    page = job and f"jobs/{quote(job)}"
    return f"{facts.public_url}/ui/#/{page}" if facts.public_url else ""
