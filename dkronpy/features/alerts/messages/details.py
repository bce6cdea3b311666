"""Writes the detailed part of an alert message about one job: what happened, what to do next, and links.

A job's outage lasts from its first failure until it works again. A job is flapping if it has many short outages. In
this module, `execution` is the failed execution that the message describes, or None if there is none."""

import textwrap
from collections.abc import Iterable, Iterator
from typing import Final
from urllib.parse import quote

from dkronpy.api.runs.explain_words import user_name
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import DurationTrend, Outage, OutageKind
from dkronpy.core.model.runs.execution import FIRE_TRIGGERS, Execution, ExecutionState, Reason
from dkronpy.core.model.runs.explanation import advice_for_reason, explain_failure, explain_reason
from dkronpy.core.planner.missing_nodes import join_names_with_verb
from dkronpy.core.related_runs.reruns import rerun_command
from dkronpy.core.schedule.wording import TimeFormatter, format_span, job_time_formatter
from dkronpy.core.values.units import DAY, SECOND, DurationNs, TimeNs, parse_duration
from dkronpy.features.alerts.messages.facts import MessageFacts, NodePresence, SubjectFacts
from dkronpy.features.alerts.messages.headlines import JobCondition, describe_problem, explain_occasion, write_headline
from dkronpy.features.alerts.messages.message import MessageLink, MessageSection, to_sentence
from dkronpy.features.alerts.model.notification import ApprovalRequest
from dkronpy.util.plain_text import MAX_LINE_CHARS, join_names, pluralize, sanitize_text

LabelAndValue = tuple[str, str]


def job_sections(facts: MessageFacts, job: SubjectFacts, title: str = "") -> Iterator[MessageSection]:
    subject = job.subject
    if subject.request is not None:
        yield _request_section(facts, job, subject.request, title)
        return
    execution = _shown_execution(facts, job)
    yield MessageSection(
        title,
        text=to_sentence(explain_occasion(facts, job)),
        facts=tuple(_job_rows(facts, job, execution)),
        caption="Changed since it last worked:",
        items=() if subject.outage.ended else tuple(_describe_changes(facts, job, execution)),
        output=job.output if execution is not None else "",
        advice=" ".join(filter(None, _advise(facts, job, execution))),
        links=tuple(_build_links(facts, job, execution)),
    )
    is_open = not subject.ended or (execution is not None and job.has_failed_for_past)
    # Without the dashboard's address there are no links, so the message shows commands instead.
    if not facts.public_url and job.job is not None and is_open and subject.trend is None:
        rows: list[LabelAndValue] = []
        if blocker := _blocking_job(job):
            rows.append(("To see why", f"dkron job explain {blocker}"))
        if _can_rerun_help(job, execution):
            failed = _execution_to_repeat(job, execution)
            rows.append(("To run it again", rerun_command(failed) if failed else f"dkron job rerun {subject.name}"))
        if job.can_be_acknowledged:
            rows += mute_commands(subject.name)
        yield MessageSection(facts=tuple(rows))


def _shown_execution(facts: MessageFacts, job: SubjectFacts) -> Execution | None:
    # A receiver that was notified of the failure only needs to learn that it is over.
    is_known_recovery = job.subject.ended > 0 and (facts.was_outage_notified(job) or job.subject.flapping is not None)
    return job.failed_executions[0] if job.failed_executions and not is_known_recovery else None


def _request_section(facts: MessageFacts, job: SubjectFacts, request: ApprovalRequest, title: str) -> MessageSection:
    """Say who may answer a run that waits for approval. Its data is only shown to those who sign in."""
    run = f"{job.subject.name} {job.outage.run_id}"
    until = job_time_formatter(job.job, facts.now)(request.until)
    rows = (("Role", request.role), ("Answer by", until))
    if page := run_url(facts, job):
        return MessageSection(title, facts=rows, links=(MessageLink("Approve or reject", page),))
    commands = (("To see it", "approvals"), ("To approve", "approve"), ("To reject", "reject"))
    return MessageSection(title, facts=(*rows, *((label, f"dkron job {verb} {run}") for label, verb in commands)))


# ---- What happened.

_MAX_LISTED_FIELDS: Final = 10
_MAX_SHOWN_EDITS: Final = 5
_MAX_SHOWN_WORK: Final = 5
_MAX_NOTE_LINES: Final = 3


def _job_rows(facts: MessageFacts, job: SubjectFacts, execution: Execution | None) -> Iterator[LabelAndValue]:
    format_time = job_time_formatter(job.job, facts.now)
    subject = job.subject
    if job.job is not None:
        notes = "" if subject.ended else summarize_notes(job.job)
        rows = {"Job": job.job.displayname, "Owner": format_owner(job.job), "Notes": notes}
        yield from (row for row in rows.items() if row[1])
    if subject.trend is not None:
        yield "Took", f"{format_span(subject.trend.first)} on {format_time(subject.trend.since)}"
        slowdown = format_span(_daily_slowdown(facts, subject.trend))
        yield "Takes now", f"{format_span(subject.trend.last)}, about {slowdown} more each day"
        return
    if (flapping := subject.flapping) is not None:
        longest_streak = max(flapping.longest, flapping.streak)
        runs = f"{flapping.failures} of {pluralize(flapping.runs, 'run')} since {format_time(flapping.since)}"
        yield "Went wrong", runs + (f", up to {longest_streak} in a row" if longest_streak > 1 else "")
        if not flapping.ended:
            yield "Last time", describe_problem(job, facts.now).format_for("It")
    yield from _work_rows(subject.outage)
    if execution is not None:
        yield from _execution_rows(job, execution, format_time)
        if job.retry is not None:
            yield "Next attempt", _describe_retry(job.retry, facts.now, format_time)
        if subject.outage.cause:
            yield "Cause", subject.outage.cause
    yield from _outage_rows(facts, job, format_time)


def _work_rows(outage: Outage) -> Iterator[LabelAndValue]:
    if outage.label:
        yield "Never succeeded with" if outage.ended and outage.spares_schedule else "Parameters", outage.label
    if not outage.ended:
        for earlier in outage.work[:-1][-_MAX_SHOWN_WORK:]:
            yield "Also unresolved", f"run {earlier.run_id} with {earlier.label or 'the defaults'}"


def _describe_retry(retry: Execution, now: TimeNs, format_time: TimeFormatter) -> str:
    if retry.state is ExecutionState.RUNNING:
        return f"is running on {retry.node}"
    if retry.not_before > now:
        return format_time(retry.not_before)
    why = explain_reason(retry) if retry.reason else f"it waits for {retry.node}"
    return f"was due on {format_time(retry.not_before)}, but {why}"


def format_owner(job: Job) -> str:
    """Return the name and mail address of the job's owner. Either may be missing."""
    return f"{job.owner} ({job.owner_email})" if job.owner and job.owner_email else job.owner or job.owner_email


def summarize_notes(job: Job) -> str:
    """Return the first lines of the job's notes as one line, without Markdown's headings and fences."""
    lines = [line.strip() for line in sanitize_text(job.notes).split("\n")]
    lines = [line for line in lines if line.strip("#=-*_") and not line.startswith(("```", "~~~"))]
    # A heading such as `## Steps` becomes `Steps:`.
    shown = [f"{line.strip('# :')}:" if line.lstrip("#").startswith(" ") else line for line in lines[:_MAX_NOTE_LINES]]
    text = " ".join([*shown, "…"] if len(lines) > _MAX_NOTE_LINES else shown)
    return textwrap.shorten(text, MAX_LINE_CHARS, placeholder=" …", break_on_hyphens=False)


def _outage_rows(facts: MessageFacts, job: SubjectFacts, format_time: TimeFormatter) -> Iterator[LabelAndValue]:
    """Yield the rows that say from when until when the job did not work."""
    outage = job.outage
    failed = outage.problem is OutageKind.FAILED
    since = format_time(outage.since) + ("" if outage.blocked_by else f" ({pluralize(outage.count, 'run')})")
    if not outage.ended:
        if outage.count > 1 or outage.blocked_by:
            yield "Failing since" if failed else "Since", since
        if job.last_success is not None:
            same = ", with the same definition" if job.changes == () else ""
            yield "Last worked", format_time(job.last_success.finished) + same
        return
    condition = write_headline(facts, job).condition
    works = not job.is_broken_again and condition not in (JobCondition.CLOSED, JobCondition.UNBLOCKED)
    if job.subject.flapping is None:
        yield "Failed from" if failed else "From", since
        duration = format_span(outage.ended - outage.since)
        yield "Working since" if works else "Until", f"{format_time(outage.ended)}, {duration} later"
    elif works:
        yield "Working since", format_time(outage.ended)


def _execution_rows(job: SubjectFacts, execution: Execution, format_time: TimeFormatter) -> Iterator[LabelAndValue]:
    """Yield the rows that say where the execution ran, when it was due, how late it was, and how long it took."""
    if len(job.run) == 1 and execution.node:
        yield "Node", execution.node
    elif len(job.run) > 1:
        nodes = [failed.node for failed in job.failed_executions]
        yield "Failed on" if execution.state.is_final else "Runs on", join_names(nodes)
        if skipped := [each.node for each in job.run if each.reason == Reason.ROLLOUT_STOPPED]:
            yield "Rollout stopped before", join_names(skipped)
    by = f" by {user_name(execution.origin.by)}" if execution.origin is not None and execution.origin.by else ""
    late = execution.delay or 0
    delay = f", started {format_span(late)} late" if late >= SECOND else ""
    if execution.scheduled_time != execution.fire:
        yield "Ran again for" if execution.rerun_of else "Scheduled for", format_time(execution.scheduled_time)
    label = "Due" if execution.trigger in FIRE_TRIGGERS else "Triggered"
    yield label, format_time(execution.fire or execution.run_id) + by + delay
    if execution.started and execution.finished and execution.state is not ExecutionState.LOST:
        yield "Ran for", format_span(execution.finished - execution.started)
    if job.error_line and execution.exit_code is not None:  # otherwise the subject line shows the result
        yield "Result", explain_failure(execution)
    if execution.attempt > 1 or job.retry_cancelled:
        yield "Attempts", f"{execution.attempt}{'; the next one was cancelled' if job.retry_cancelled else ''}"


def _describe_changes(facts: MessageFacts, job: SubjectFacts, execution: Execution | None) -> Iterator[str]:
    """Yield a sentence for each difference from the job's last success: its definition, node and duration."""
    format_time = job_time_formatter(job.job, facts.now)
    for change in (job.changes or ())[-_MAX_SHOWN_EDITS:]:
        fields = ", ".join(change.fields[:_MAX_LISTED_FIELDS])
        if len(change.fields) > _MAX_LISTED_FIELDS:
            fields += f" and {pluralize(len(change.fields) - _MAX_LISTED_FIELDS, 'more field')}"
        yield f"{change.edit.by or 'Someone'} changed {fields} on {format_time(change.edit.since)}."
    success = job.last_success
    if success is None or execution is None or len(job.run) != 1 or not execution.node:
        return
    if success.node != execution.node:
        yield f"It ran on {success.node} then, and on {execution.node} now."
    if execution.started and execution.finished and success.started and execution.state is not ExecutionState.LOST:
        duration = execution.finished - execution.started
        earlier_duration = success.finished - success.started
        if max(duration, earlier_duration) > SECOND and not earlier_duration / 2 <= duration <= earlier_duration * 2:
            yield f"It took {format_span(earlier_duration)} then, and {format_span(duration)} now."


# ---- What to do.

NOTHING_TO_DO_ADVICE: Final = "You don't have to do anything."
NOT_REPEATED_ADVICE: Final = (
    "Runs that failed or were missed are not repeated: if their work is missing, run them again."
)
_MAX_FORECAST_DAYS: Final = 365


def _advise(facts: MessageFacts, job: SubjectFacts, execution: Execution | None) -> Iterator[str]:
    """Yield sentences that tell the reader what to do next. Some may be empty."""
    condition = write_headline(facts, job).condition
    if condition is JobCondition.CLOSED:
        yield "It had not recovered."
    elif condition is JobCondition.RELAPSED:
        yield "Its newest run shows what is wrong now."
    elif condition.is_good:
        yield recovery_advice(facts, [job])
    elif job.job is None:
        yield "The job has been deleted since."
    elif job.subject.trend is not None:
        yield from _extrapolate_trend(facts, job, job.job, job.subject.trend)
    else:
        yield describe_blocked_jobs(job) and f"{describe_blocked_jobs(job)}."
        yield from _suggest_fix(facts, job, execution)
        if job.outage.label and not job.outage.work[-1].is_scheduled:
            yield "If the run with these parameters is not needed, acknowledge it: then any success ends the alert."
        if job.job.disabled:
            yield "The job is disabled now."
        elif job.next_fire is not None and job.outage.problem not in (OutageKind.LATE, OutageKind.LONG):
            yield f"Its next run is due on {job_time_formatter(job.job, facts.now)(job.next_fire)}."


def recovery_advice(facts: MessageFacts, jobs: Iterable[SubjectFacts]) -> str:
    """Return what is left to do about jobs that work again."""
    outages = [job.outage for job in jobs if job.outage.problem in (OutageKind.FAILED, OutageKind.MISSED)]
    has_lapsed = any(outage.spares_schedule for outage in outages)
    sentences = [NOTHING_TO_DO_ADVICE] if facts.is_all_clear and not has_lapsed else []
    if any(not outage.mended_for for outage in outages):
        sentences.append(NOT_REPEATED_ADVICE)
    elif any(outage.count > 1 for outage in outages):
        return "If the work of other runs is missing too, run those again."
    return " ".join(sentences)


def describe_blocked_jobs(job: SubjectFacts) -> str:
    """Return a clause that names the jobs that wait for `job`, or "" if there are none."""
    return f"{join_names_with_verb(job.blocked_jobs, 'waits', 'wait')} for this" if job.blocked_jobs else ""


def _suggest_fix(facts: MessageFacts, job: SubjectFacts, execution: Execution | None) -> Iterator[str]:
    outage = job.outage
    condition = describe_problem(job, facts.now).condition
    if outage.node:
        yield node_advice(outage.node, job.presence)
    match condition:
        case JobCondition.UNUSUAL:
            yield "Check whether it did its work."
        case _ if outage.ended:  # the job is flapping, and is between two outages
            yield "It works at the moment. Look for what the bad runs have in common."
        case JobCondition.BLOCKED if outage.problem is OutageKind.LATE:
            yield f"Check why {outage.blocked_by} takes so long: this job runs after it."
        case JobCondition.BLOCKED:
            yield f"Fix {outage.blocked_by} and run it again: this job runs after it."
        case JobCondition.REPLACED:
            yield "Check whether it hangs. If it needs that long, run it less often, or change its concurrency."
        case JobCondition.MISSED if execution is not None and execution.reason == Reason.PAUSED:
            yield "The end of the pause does not bring this run back: if its work is needed, run it again."
        case JobCondition.RUNNING:
            yield "Check whether it still makes progress, and kill it if it hangs."
            yield "If it needs that long, raise expected in its definition."
        case JobCondition.LONG:
            yield "If it needs that long, raise expected in its definition."
        case JobCondition.LATE:
            yield "If such delays are normal, raise grace in its definition."
        case JobCondition.WAITING:
            yield "It starts as soon as it can."
            yield "" if outage.node else "Check what it waits for."
        case JobCondition.FAILED if job.retry is not None:
            yield "Fix the cause before the next attempt. If the work can't wait, kill this run and run the job again."
        case JobCondition.FAILED if job.has_late_success:
            yield "That run did its work, but the job counts as failed until its next success."
        case JobCondition.FAILED if execution is not None and execution.reason == Reason.UNKNOWN_OUTCOME:
            yield "Check what its steps have done, and whether one of them has to be undone, before you run it again."
        case JobCondition.FAILED if outage.node or (execution is not None and execution.state is ExecutionState.LOST):
            yield "Check whether it did its work before you run it again."
        case JobCondition.FAILED:
            yield "Fix the cause, then run the job again."
        case _ if not outage.node:
            yield advice_for_reason("" if execution is None else execution.reason)
        case _:
            yield advice_for_reason("") if job.presence is NodePresence.BACK else ""


def node_advice(node: str, presence: NodePresence) -> str:
    """Return what to do about a node whose absence caused an outage."""
    return {
        NodePresence.AWAY: f"Start {node} again.",
        NodePresence.UNREACHABLE: f'{node} is up, but unreachable. "dkron status" names the closed ports.',
        NodePresence.DRAINED: f'To let {node} take runs again, enter "dkron node undrain {node}".',
        NodePresence.DRAINED_AND_AWAY: f'Start {node} again, and enter "dkron node undrain {node}".',
        NodePresence.BACK: f"{node} is back.",
        NodePresence.UNKNOWN: f"Check that {node} can take runs.",
    }[presence]


def _extrapolate_trend(facts: MessageFacts, job: SubjectFacts, definition: Job, trend: DurationTrend) -> Iterator[str]:
    """Yield sentences that predict when a job that gets slower each day will reach its time limits."""
    limits = {
        "its timeout": _read_timeout(definition),
        "its expected time": definition.expected,
        "the time between two runs": job.interval,
    }
    daily = _daily_slowdown(facts, trend)
    coming = list[str]()
    for name, limit in sorted(limits.items(), key=lambda pair: pair[1]):
        if 0 < limit <= trend.last:
            yield f"It already takes longer than {name} ({format_span(limit)})."
        elif limit and daily and (days := round((limit - trend.last) / daily)) <= _MAX_FORECAST_DAYS:
            coming.append(f"{name} ({format_span(limit)}) in about {pluralize(max(days, 1), 'day')}")
    if coming:
        yield f"At this rate, it will reach {', and '.join(coming)}."
    yield "Find out what grows, such as its input or a table that it reads."


def _daily_slowdown(facts: MessageFacts, trend: DurationTrend) -> DurationNs:
    """Return by how much the job's runs get longer each day."""
    return max(trend.last - trend.first, 0) * DAY // max(facts.notification.made - trend.since, DAY)


def _read_timeout(job: Job) -> DurationNs:
    """Return the job's timeout, or 0 if the timeout is missing or invalid."""
    try:
        return parse_duration(job.executor_config.get("timeout") or "0s")
    except ValueError:
        return 0


# ---- Links and commands.


def _build_links(facts: MessageFacts, job: SubjectFacts, execution: Execution | None) -> Iterator[MessageLink]:
    """Yield links to the failed execution, and to the actions that the reader can take."""
    if not facts.public_url or job.job is None:
        return
    page = job_url(facts, job)
    yield MessageLink("Details", run_url(facts, job))
    if blocker := _blocking_job(job):
        yield MessageLink(f"Open {blocker}", _dashboard_url(facts, blocker))
    if job.acknowledge_url:
        yield MessageLink("Acknowledge", job.acknowledge_url)
    if _can_rerun_help(job, execution):
        run = f"&run={failed.run_id}" if (failed := _execution_to_repeat(job, execution)) else ""
        yield MessageLink("Run it again", f"{page}?dialog=rerun{run}")
    if job.can_be_acknowledged:
        yield MessageLink("Silence", f"{page}?dialog=silence")


def mute_commands(name: str) -> tuple[LabelAndValue, ...]:
    """Return the commands that acknowledge a job's failure and that silence the job."""
    return ("To acknowledge", f"dkron job ack {name}"), ("To silence", f"dkron job silence {name} --for 2h")


def _blocking_job(job: SubjectFacts) -> str:
    """Return the name of the broken job for which `job` still waits, or ""."""
    return "" if job.outage.ended else job.outage.blocked_by


def _can_rerun_help(job: SubjectFacts, execution: Execution | None) -> bool:
    """Return false if the job is started elsewhere, is only slow, waits for another run or job, or has run again."""
    if job.job is None or job.job.is_external or job.subject.trend is not None or _blocking_job(job):
        return False
    if job.outage.mended_for or job.retry is not None or (job.has_late_success and job.outage.count == 1):
        return False
    if execution is None:
        return job.outage.problem in (OutageKind.FAILED, OutageKind.MISSED) and not job.outage.blocked_by
    return execution.state.is_final and execution.reason not in (Reason.OVERLAP, Reason.QUEUE_FULL)


def _execution_to_repeat(job: SubjectFacts, execution: Execution | None) -> Execution | None:
    """Return None to let the server pick the run, if a user has only tried the job after a scheduled run failed."""
    return None if execution is not None and execution.chain.by_hand and not job.outage.by_hand else execution


def job_url(facts: MessageFacts, job: SubjectFacts | None) -> str:
    """Return the dashboard's URL for a job, or else for the overview. Return "" if `public-url` is not set."""
    return _dashboard_url(facts, "" if job is None or job.job is None else job.subject.name)


def run_url(facts: MessageFacts, job: SubjectFacts | None) -> str:
    """Return the URL of the run that a message is about. Without one that is worth a look, it is `job_url`."""
    page = job_url(facts, job)
    if not page or job is None or job.job is None:
        return page
    if job.subject.request:
        return f"{page}/runs/{job.outage.run_id}"
    execution = _shown_execution(facts, job)
    if execution is None or not execution.state.may_have_run or execution.is_waiting or job.is_broken_again:
        return page
    return f"{page}/runs/{execution.run_id}" if execution.steps else f"{page}/executions/{quote(execution.id)}"


def _dashboard_url(facts: MessageFacts, job: str) -> str:
    page = job and f"jobs/{quote(job)}"
    return f"{facts.public_url}/ui/#/{page}" if facts.public_url else ""
