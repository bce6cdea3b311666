"""Says in plain English what became of a run or a fire, for `explain.py`. The argument `show` formats a time in the
reader's zone."""

from collections.abc import Iterable, Sequence
from enum import StrEnum
from itertools import pairwise
from typing import Final, NamedTuple

from dkronpy.api.base.access import ANONYMOUS
from dkronpy.api.jobs.graph import describe_dependency
from dkronpy.api.jobs.schedules import describe_schedule
from dkronpy.core.model.dependency import Dependency
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.nodes.member import has_zero_count, strip_tag_count
from dkronpy.core.model.records import Pause
from dkronpy.core.model.runs.execution import Execution, ExecutionState, ParentRun, Reason, Trigger
from dkronpy.core.model.runs.explanation import (
    FAILURE_VERBS,
    advice_for_reason,
    describe_obstacle,
    explain_failure,
    explain_reason,
)
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.timing.backlog import first_fire_between
from dkronpy.core.planner.timing.fires import catchup_window, readable_schedule
from dkronpy.core.schedule.wording import TimeFormatter, format_span
from dkronpy.core.values.units import SECOND, TimeNs, format_duration
from dkronpy.util.plain_text import describe_node_choice, join_names, join_with_and

_MAX_NAMED_NODES: Final = 5
_MIN_EXPLAINED_DELAY_NS: Final = 5 * SECOND
_WAIT_WORDS: Final = {
    Reason.PAUSED: "it waited for the end of a pause",
    Reason.EXCLUDED: "it waited for the end of a blackout",
    Reason.CATCHING_UP: "it waited for late runs of the job",
    Reason.OVERLAP: "it waited for an earlier run to end",
    Reason.GROUP_FULL: "it waited for a place in its concurrency group",
    Reason.NO_TARGET: "it waited for a node with the job's tags",
}
_TRIGGER_WORDS: Final = {
    Trigger.SCHEDULE: "",
    Trigger.MANUAL: "{by} started it by hand",
    Trigger.PARENT: "its parents started it",
    Trigger.BACKFILL: "a backfill ran it",
    Trigger.CREATE: "it ran because the job had been created",
    Trigger.FILE: "a trigger file started it",
    Trigger.LINK: "a signed link started it",
}
_STATE_WORDS: Final = {
    **FAILURE_VERBS,
    ExecutionState.SUCCESS: "succeeded",
    ExecutionState.RUNNING: "is running",
    ExecutionState.DISPATCHED: "is about to start",
    ExecutionState.QUEUED: "waits to be tried again",
    ExecutionState.MISSED: "could not start",
    ExecutionState.SKIPPED: "could not start",
}
_SLOT_WORDS: Final[dict[str, str]] = {
    Reason.ROLLOUT: "waits for its turn in the rollout",
    Reason.GROUP_FULL: "waits for a place in its concurrency group",
    Reason.ROLLOUT_STOPPED: "was skipped",
    Reason.NODE_GONE: "was skipped",
    Reason.CANCELLED: "was cancelled",
}


class FireVerdict(StrEnum):
    """What happened or will happen at that time."""

    RAN = "ran"
    """At least one execution has ended."""
    IN_FLIGHT = "in_flight"
    """The run has been decided, but has not ended."""
    WAITING = "waiting"
    """The run has been decided, and waits for its turn or for a node."""
    SKIPPED = "skipped"
    MISSED = "missed"
    UNDECIDED = "undecided"
    """The fire is due, but no leader has decided it yet."""
    FORGOTTEN = "forgotten"
    """There was a fire, but its record is no longer kept."""
    WILL_RUN = "will_run"
    WILL_NOT_RUN = "will_not_run"
    NO_FIRE = "no_fire"
    """The job's definition has no fire at that time."""
    NO_JOB = "no_job"
    """The job did not exist at that time."""


class VerdictText(NamedTuple):
    """A verdict with its text. `words` follows a time and a colon, and `details` has further whole sentences."""

    verdict: FireVerdict
    words: str
    details: str = ""


def user_name(by: str) -> str:
    """Return who did something. Requests without a token have no name."""
    return "someone" if by in ("", ANONYMOUS) else by


def explain_run(run: Sequence[Execution], job: Job | None, pause: Pause | None, show: TimeFormatter) -> VerdictText:
    """Describe a run. `job` is its definition, if that is still known, and `pause` is the cluster's newest pause."""
    first = min(run, key=lambda execution: execution.attempt)
    if first.is_waiting:
        until = f"It gives up on {show(first.deadline)}." if first.deadline else ""
        return VerdictText(FireVerdict.WAITING, f"it is waiting, because {_describe_reason(first, job, show)}", until)
    if not first.attempt and not first.state.may_have_run:
        verdict = FireVerdict.SKIPPED if first.state is ExecutionState.SKIPPED else FireVerdict.MISSED
        because = _describe_reason(first, job, show)
        more = advice_for_reason(first.reason)
        if first.reason == Reason.PAUSED and pause is not None and (covering := pause.find(first.fire)):
            because = explain_pause(covering)
            more = advice_for_reason(first.reason if covering.is_active else "")
        if first.count > 1:
            more = f"The same is true of all {first.count} scheduled runs until {show(first.last)}. {more}"
        return VerdictText(verdict, f"it did not run, because {because}", more)
    whole = Run(run)
    last = whole.last_attempts()
    verdict = FireVerdict.RAN if any(execution.state.is_final for execution in run) else FireVerdict.IN_FLIGHT
    details = _explain_delay(first)
    if any(execution.replaced and execution.success for execution in last):
        details = f"{details} When its result arrived, it had already been counted as lost.".strip()
    waiting = (execution for execution in last if execution.state is ExecutionState.QUEUED)
    if retry_times := [execution.not_before for execution in waiting if not execution.awaits_slot]:
        details = f"{details} The next attempt is due on {show(min(retry_times))}.".strip()
    if drained := whole.drained_nodes:
        details = f"{details} It left out what was drained: {join_names(drained)}.".strip()
    results = _describe_results([*last, *whole.excused])
    return VerdictText(verdict, f"{_describe_trigger(first, show)}it {results}", details)


def _describe_reason(record: Execution, job: Job | None, show: TimeFormatter) -> str:
    """Return why a run waits or did not take place. Other runs are named by their times instead of their ids."""
    words = explain_reason(record, lambda run_id: f"the run of {show(run_id)}")
    if record.reason == Reason.CANCELLED and record.ended_by:
        return f"{user_name(record.ended_by)} cancelled it while it waited"
    if job is None:
        return words
    if record.reason == Reason.NO_TARGET and not record.error:
        return f"{words} ({format_tags(job)})" if job.tags else "no live node could run it"
    if record.reason == Reason.OUTSIDE_WINDOW:
        return f"{words} of {format_duration(catchup_window(job, readable_schedule(job), record.fire))}"
    return words


def explain_pause(pause: Pause) -> str:
    """Say who paused all scheduling, and why."""
    has = "has" if pause.is_active else "had"
    return f"{user_name(pause.by)} {has} paused all scheduling" + (f" ({pause.reason})" if pause.reason else "")


def _describe_trigger(execution: Execution, show: TimeFormatter) -> str:
    """Say what started a run, unless that was the schedule."""
    origin = execution.origin
    if execution.reported:
        return "its host reported that "
    if origin is not None and origin.rerun_of:
        return f"{user_name(origin.by)} ran it again for {show(execution.scheduled_time)}, and "
    if origin is not None and origin.parents:
        past = f" for {show(execution.scheduled_time)}" if execution.is_for_past else ""
        return f"it ran{past} after {_describe_parents(origin.parents, show)}, and "
    words = _TRIGGER_WORDS[execution.trigger].format(by=user_name(origin.by if origin is not None else ""))
    if execution.trigger is Trigger.BACKFILL:
        words += f" on {show(execution.run_id)}"
    if only := origin and origin.only:
        words += f" for {describe_node_choice(only.nodes, only.tags)}"
    return f"{words}, and " if words else ""


def _describe_parents(runs: Iterable[ParentRun], show: TimeFormatter) -> str:
    return " and ".join(f"{run.job}, which ended on {show(run.at)}" if run.at else run.job for run in runs)


def _describe_results(executions: Sequence[Execution]) -> str:
    """Say how a run ended on its nodes: `succeeded on a and b, and failed on c (exit code 1)`."""
    nodes: dict[tuple[str, str], list[str]] = {}
    for execution in executions:
        more = f" at attempt {execution.attempt}" if execution.attempt > 1 else ""
        if execution.ended_by:
            more += f" by {user_name(execution.ended_by)}"
        elif execution.state.is_final and (reason := explain_failure(execution)) and not execution.success:
            more += f" ({reason})"
        words = _SLOT_WORDS.get(execution.reason) or _STATE_WORDS[execution.state]
        if execution.steps is not None:
            words = "was rejected" if execution.reason == Reason.REJECTED else _STATE_WORDS[execution.state]
        if execution.is_unsent and not execution.reason and len(executions) > 1:
            words = "waits for the node to connect before it starts"
        nodes.setdefault((words, more), []).append(execution.node)
    return ", and ".join(f"{result}{_name_nodes(found)}{more}" for (result, more), found in nodes.items())


def _name_nodes(nodes: Sequence[str]) -> str:
    if not any(nodes):  # The run of a chain has none.
        return ""
    return f" on {f'{len(nodes)} nodes' if len(nodes) > _MAX_NAMED_NODES else join_with_and(nodes)}"


def _explain_delay(first: Execution) -> str:
    """Say why a scheduled run started late. The longest of the three stages before its start is named as the reason."""
    delay = first.start_delay
    if delay is None or first.started is None or delay < _MIN_EXPLAINED_DELAY_NS:
        return ""
    sent = first.not_before if first.waited_for else first.decided
    waited = next((words for reason, words in _WAIT_WORDS.items() if reason == first.waited_for), "it had to wait")
    undecided = "no server could start it earlier" if first.obstacle is None else describe_obstacle(first.obstacle)
    _, reason = max(
        (first.decided - first.fire, undecided),
        (sent - first.decided, waited),
        (first.started - sent, f"{first.node} did not start it earlier"),
    )
    return f"It started {format_span(delay)} late, because {reason}."


def format_tags(job: Job) -> str:
    """Return the tags that a node needs. A count is left out, unless it is 0 and so the reason that no node fits."""
    return ", ".join(f"{name}={tag if has_zero_count(tag) else strip_tag_count(tag)}" for name, tag in job.tags.items())


# ---- times without a fire


def explain_no_job(edits: Sequence[Edit], at: TimeNs, show: TimeFormatter) -> VerdictText:
    """Describe a time at which the job did not exist."""
    deletion = next((edit for edit in reversed(edits) if edit.since <= at), None)
    if deletion is not None:
        reason = f"{user_name(deletion.by)} had deleted it on {show(deletion.since)}"
        return VerdictText(FireVerdict.NO_JOB, f"the job did not exist: {reason}")
    creation = f": {user_name(edits[0].by)} created it on {show(edits[0].since)}" if edits else ""
    return VerdictText(FireVerdict.NO_JOB, f"the job did not exist yet{creation}")


def explain_no_fire(
    job: Job, edits: Sequence[Edit], start: TimeNs, end: TimeNs, now: TimeNs, show: TimeFormatter
) -> str:
    """Say why a definition has no fire in [start, end). `edits` are the changes of the job up to that time."""
    was = "was" if end <= now else "is"
    if job.pruned:
        return f"the job {was} disabled, because the set {job.applied_set} was applied without it"
    if job.removed_from:
        return f"the job {was} disabled, because it was removed from {job.removed_from} on {show(job.since)}"
    if job.disabled:
        return f"the job {was} disabled{_describe_disabling(edits, show)}"
    if job.awaits_cutover:
        verb = "waited" if end <= now else "wait"
        return f"the job {was} being switched between two schedulers, and its runs {verb} for that"
    timing = _describe_timing(job, start, end, show)
    return f"no run {was} due. {timing}{_describe_removed_fire(edits, start, end, show)}"


def _describe_timing(job: Job, start: TimeNs, end: TimeNs, show: TimeFormatter) -> str:
    """Say when the job runs instead of in [start, end)."""
    if job.first_step:
        return f"The job has no schedule: it is the first step of the chain {job.chain}"
    if job.dependency is not None:
        return f"The job has no schedule: it runs after {describe_dependency(job.dependency)}"
    if job.starts_at is not None and end <= job.starts_at:
        return f"The job starts on {show(job.starts_at)}"
    if job.expires_at is not None and start > job.expires_at:
        return f"The job expired on {show(job.expires_at)}"
    if job.runs_only_on_request:
        return "The job only runs when someone starts it"
    if readable_schedule(job) is None:
        return "This server can't read the job's schedule"
    zone = f" in {job.timezone}" if job.timezone else ""
    return f"The job's schedule is “{describe_schedule(job)}”{zone}"


def _describe_disabling(edits: Sequence[Edit], show: TimeFormatter) -> str:
    """Say who disabled the job, and when. Returns "" if it never was enabled."""
    by: Edit | None = None
    for edit in reversed(edits):
        if edit.job is None or not edit.job.disabled:
            return "" if by is None else f": {user_name(by.by)} disabled it on {show(by.since)}"
        by = edit
    return ""


def _describe_removed_fire(edits: Sequence[Edit], start: TimeNs, end: TimeNs, show: TimeFormatter) -> str:
    """Say which change of the job removed its fire from [start, end), if any did."""
    for edit, change in reversed([*pairwise(edits)]):
        if first_fire_between(edit.job, start - 1, end) is not None:
            changed = f"{user_name(change.by)} changed the job on {show(change.since)}"
            return f". It had a run at this time until {changed}"
    return ""


def describe_parent_progress(dependency: Dependency, runs: Sequence[ParentRun], show: TimeFormatter) -> str:
    """Say which parents have met their condition and which have not; "" if one parent suffices to start the job. `runs`
    is sorted oldest first, and each parent's oldest run counts."""
    if dependency.needs_only_one_parent:
        return ""
    done = {run.job: run for run in reversed(runs)}
    left = ", ".join(name for name in dependency.names if name not in done) or "runs that belong together"
    return f"Done: {_describe_parents(done.values(), show) or 'none'}. Still waiting for {left}."
