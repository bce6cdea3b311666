"""The texts that explain to users why a run failed, waits or did not take place, and what to do about it."""

import signal
from collections.abc import Callable
from typing import Final

from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, ReasonDetails

FAILURE_VERBS: Final = {
    ExecutionState.FAILED: "failed",
    ExecutionState.TIMED_OUT: "timed out",
    ExecutionState.KILLED: "was killed",
    ExecutionState.LOST: "was lost",
}
"""What happened to an execution that ran but did not succeed."""
REPLACED_ERROR: Final = "a newer run replaced it"
"""The `error` of an execution that the leader has killed for a newer run."""
NO_NODE_TEXT: Final = "no live node"
_REASON_TEXTS: Final[dict[str, str]] = {
    Reason.OVERLAP: "{earlier} was still running, and the job does not allow overlap",
    Reason.PAUSED: "all scheduling was paused",
    Reason.EXCLUDED: "a calendar or a blackout excludes that time",
    Reason.NO_TARGET: f"{NO_NODE_TEXT} had the job's tags",
    Reason.OUTSIDE_WINDOW: "no server could start it in time, and then it was too late for the job's catch-up window",
    Reason.SUPERSEDED: "{newer} replaced it, and the job only runs the newest",
    Reason.NOT_WANTED: "it could not start on time, and the job's catch-up policy allows no late runs",
    Reason.TOO_MANY_TARGETS: "more nodes had the job's tags than a run can use: limit them with a count, as in web:10",
    Reason.QUEUE_FULL: "as many runs as the job's queue_limit allows were already waiting",
    Reason.GROUP_FULL: "all places in its concurrency groups are taken, or promised to runs that came first",
    Reason.ROLLOUT: "other nodes of the rollout go first",
    Reason.ROLLOUT_STOPPED: "the rollout was stopped",
    Reason.NODE_GONE: "its node was gone before its turn",
    Reason.CANCELLED: "it was cancelled while it waited",
    Reason.DELETED: "the job was deleted while it waited",
    Reason.NO_REPORT: "no host reported a run in time",
    Reason.DISABLED: "the job was disabled, or outside starts_at and expires_at",
    Reason.SHADOW: "the job was a shadow",
    Reason.MISSING_DATA: "it lacked a value that it needs",
    Reason.BLOCKED: "an earlier step did not succeed",
    Reason.NOT_NEEDED: "its condition was not met",
    Reason.NOTHING_TO_DO: "it had nothing to do",
    Reason.APPROVAL: "somebody has to approve it",
    Reason.REJECTED: "it was rejected",
    Reason.NO_ANSWER: "nobody approved or rejected it in time",
    Reason.JOB_CHANGED: "the job was edited or restored from a backup, and this run has no approval for that",
    Reason.CATCHING_UP: "late runs of the job go first",
    Reason.UNKNOWN_OUTCOME: "a backup was restored, and it may have run since that backup",
}
_WAITING_TEXTS: Final[dict[str, str]] = {
    **_REASON_TEXTS,
    Reason.OVERLAP: "{earlier} is still running",
    Reason.NO_TARGET: f"{NO_NODE_TEXT} has the job's tags",
    Reason.NO_REPORT: "no host has reported a run yet",
    Reason.PAUSED: "all scheduling is paused",
}
_EXCLUSION_TEXTS: Final = {
    ExecutionState.SKIPPED: "excludes that time",
    ExecutionState.MISSED: "held it back for too long",
}
_BOTTLENECK_TEXTS: Final = {
    "nodes": "its nodes could not start or finish runs fast enough",
    "leader": "its leader had no processor time left",
    "store": "its store could not commit fast enough",
    "history": "its history could not be written fast enough",
}
_BEHIND_TEXTS: Final[dict[str, str]] = {
    Reason.OUTSIDE_WINDOW: "there was no time for it within the job's catch-up window",
    Reason.SUPERSEDED: "the job only runs the newest of its late runs",
    Reason.NOT_WANTED: "the job's catch-up policy allows no late runs",
}
_REASONS_WITH_NODES: Final = frozenset({Reason.NO_TARGET, Reason.NOT_WANTED, Reason.SHADOW})
"""The reasons for which an execution's `error` names nodes, and is appended to the explanation."""
_SELF_EXPLAINING_REASONS: Final = frozenset(
    {Reason.CANCELLED, Reason.EXCLUDED, Reason.NO_TARGET, Reason.MISSING_DATA, Reason.REJECTED}
    | {Reason.BLOCKED, Reason.NOT_NEEDED, Reason.ROLLOUT_STOPPED, Reason.NODE_GONE}
)
"""For these reasons, a skipped execution's `error` is already the whole explanation."""
_EXIT_CODE_TEXTS: Final = {126: "the command is not executable", 127: "the command was not found"}
_DEFAULT_ADVICE: Final = "If its work can't wait, run it again for that time."
_ADVICE: Final[dict[str, str]] = {
    Reason.OVERLAP: "Check whether the earlier run hangs.",
    Reason.PAUSED: "Resume scheduling when you are ready.",
    Reason.NO_TARGET: "Start a node that can run it, or change the job's tags.",
    Reason.QUEUE_FULL: "Check why its runs take so long.",
    Reason.NO_REPORT: "Check that its host is up, and that its crontab still has the job.",
    Reason.OUTSIDE_WINDOW: f"{_DEFAULT_ADVICE} A longer catchup window lets such runs start late.",
    Reason.NOT_WANTED: f"{_DEFAULT_ADVICE} With another catchup policy, such runs start late.",
    Reason.UNKNOWN_OUTCOME: "Check whether its work was done. If not, run it again for that time.",
    Reason.SHADOW: "",
    Reason.MISSING_DATA: "",
    Reason.REJECTED: "",
    Reason.BLOCKED: "",
    Reason.NOT_NEEDED: "",
}


def describe_obstacle(obstacle: ReasonDetails) -> str:
    """Return the `error` text for an execution that waits or is skipped because of this obstacle."""
    if obstacle.behind:
        return f"the cluster was behind ({_BOTTLENECK_TEXTS.get(obstacle.behind, obstacle.behind)})"
    if obstacle.missing_data:
        return obstacle.missing_data
    if obstacle.nodes:
        return f"it would have run on {', '.join(obstacle.nodes)}"
    if obstacle.otherwise:
        skipped = Execution("", 0, state=ExecutionState.SKIPPED, reason=obstacle.otherwise)
        return f"it would not have run anyway: {explain_reason(skipped)}"
    if obstacle.step:
        return f"the chain's step {obstacle.step} has not ended"
    if obstacle.in_flight:
        return f"run {obstacle.in_flight} is in flight"
    if obstacle.ahead:
        return f"run {obstacle.ahead} is ahead of it in the queue"
    if obstacle.newer:
        return f"run {obstacle.newer} replaced it"
    if obstacle.full_groups:
        return f"no free place in {', '.join(obstacle.full_groups)}"
    if obstacle.executor:
        what = f"it: {obstacle.refusals}" if obstacle.refusals else obstacle.executor
        return f"{NO_NODE_TEXT} {'with its tags ' if obstacle.tagged else ''}can run {what}"
    return f"{describe_exclusion(obstacle.calendar)} excludes it"


def describe_exclusion(calendar: str) -> str:
    """Name the calendar that excludes a scheduled run. An empty name stands for a blackout of the job."""
    return f"calendar {calendar}" if calendar else "a blackout of the job"


def explain_reason(execution: Execution, name_run: Callable[[int], str] | None = None) -> str:
    """Explain why a run waits or did not take place. `name_run` returns a label for another run of the job, given its
    id. A reason that only another release knows is returned unchanged."""
    obstacle = execution.obstacle or ReasonDetails()
    reason = execution.reason
    error = execution.error
    if obstacle.behind and execution.is_waiting and reason == Reason.NO_TARGET:
        return "its nodes are busy with other runs"
    if obstacle.behind and reason in _BEHIND_TEXTS:
        return f"{describe_obstacle(obstacle)}, and {_BEHIND_TEXTS[reason]}"
    if obstacle.calendar or obstacle.blackout:
        return f"{describe_exclusion(obstacle.calendar)} {_EXCLUSION_TEXTS.get(execution.state, 'holds it back')}"
    if error and reason == Reason.JOB_CHANGED:
        return error
    if execution.awaits_slot and reason == Reason.GROUP_FULL:
        return f"all places in {' or '.join(execution.node_groups)} are taken on {execution.node}"
    if obstacle.full_groups and reason == Reason.GROUP_FULL:
        return f"all places in {', '.join(obstacle.full_groups)} are taken"
    if obstacle.ahead and name_run:
        return f"{name_run(obstacle.ahead)} {'comes first' if execution.is_waiting else 'was already waiting'}"
    if error and (
        obstacle.executor or (execution.state is ExecutionState.SKIPPED and reason in _SELF_EXPLAINING_REASONS)
    ):
        return error
    if (template := (_WAITING_TEXTS if execution.is_waiting else _REASON_TEXTS).get(reason)) is None:
        return reason
    earlier = f"the chain's step {obstacle.step}" if obstacle.step else "an earlier run"
    text = template.format(
        earlier=name_run(obstacle.in_flight) if name_run and obstacle.in_flight else earlier,
        newer=name_run(obstacle.newer) if name_run and obstacle.newer else "a newer run",
    )
    return f"{text} ({error})" if error and reason in _REASONS_WITH_NODES else text


def advice_for_reason(reason: str) -> str:
    """Return what to do about a run that did not take place."""
    return _ADVICE.get(reason, _DEFAULT_ADVICE)


def explain_failure(execution: Execution) -> str:
    if not execution.state.may_have_run:
        return execution.error or explain_reason(execution)
    code = execution.exit_code
    if execution.error or code is None or execution.state is not ExecutionState.FAILED:
        return execution.error
    if execution.check:  # the status of a Nagios check, such as "critical"
        return f"{execution.check} (exit code {code})"
    return describe_exit_code(code)


def describe_exit_code(code: int) -> str:
    meaning = _EXIT_CODE_TEXTS.get(code) or describe_signal(code)
    return f"exit code {code} ({meaning})" if meaning else f"exit code {code}"


def describe_signal(exit_code: int) -> str:
    """Name the signal that an exit code above 128 stands for. Return an empty string for other codes."""
    try:
        return f"ended by {signal.Signals(exit_code - 128).name}" if exit_code > 128 else ""
    except ValueError:
        return ""
