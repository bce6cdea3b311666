"""Handles runs that have no node: how long they wait for one, and what is recorded if none comes.

A run waits for its job's `wait_for_target`. Without that, it waits only for a matching node that is expected back, and
only until its job's catch-up window ends. Triggers wait by the same rules, except that the catch-up policy only applies
to scheduled fires."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from dkronpy.core.model.job import CatchupPolicy, Job, JobState, RetryTarget, last_of
from dkronpy.core.model.runs.execution import Execution, Obstacle, Reason, State, Trigger, parse_execution_id
from dkronpy.core.model.runs.explanation import as_error
from dkronpy.core.planner.board import Board
from dkronpy.core.planner.placement.targeting import ANYWHERE, Candidates
from dkronpy.core.planner.run import MAX_EXECUTIONS, most_executions
from dkronpy.core.planner.timing.fires import ON_TIME
from dkronpy.core.schedule import Schedule

MAX_AWAITING: Final = 1000
"""How many of a job's fires can wait for a node. When there are more, the oldest are given up."""
_FEW: Final = 50
"""For up to this number of nodes, a run always has room."""
_NAMED: Final = 5
"""How many nodes a record names."""


@dataclass(frozen=True, slots=True)
class Blocker:
    """The reason why a run can't start now. `detail` is a text only if nothing but people read it. `away` names
    matching nodes that are away but may come back."""

    reason: Reason
    detail: Obstacle | str | None = None
    away: Sequence[str] = ()

    def record(self, run: Execution, state: State, *, not_before: int = 0, finished: int | None = None) -> Execution:
        """Return the record of a run that this keeps from starting."""
        obstacle, error = None, self.detail or ""
        if isinstance(error, Obstacle):
            obstacle, error = error, as_error(error)
        return msgspec.structs.replace(
            run,
            state=state,
            reason=self.reason,
            error=error,
            obstacle=obstacle,
            not_before=not_before,
            finished=finished,
        )


def find_nodes(board: Board, job: Job, run: Execution | None = None) -> tuple[list[str], Blocker | None]:
    """Return the nodes for a new run of the job, or why there are none. `run` is its placeholder."""
    try:
        fit = board.candidates.of(job)
    except ValueError as error:
        # Tags are checked when a job is written. A job that entered the store another way must not stop the plan.
        return [], Blocker(Reason.NO_TARGET, f"tags: {error}")
    nodes = fit.pick(board.rng, board.passed_over(job.name))
    if not nodes:
        away = fit.away or last_node(board.state(job.name), board.candidates)
        return [], Blocker(Reason.NO_TARGET, lacking(job, fit.refusing), away)
    if len(nodes) > _FEW:
        most = MAX_EXECUTIONS
        if run is not None:
            group = max(job.concurrency_groups, key=len, default="")
            most = most_executions(msgspec.structs.replace(run, concurrency_group=group), nodes)
        if len(nodes) > most:
            detail = f"{len(nodes)} nodes match; a run can have at most {most}"
            if most < MAX_EXECUTIONS:
                detail += " with such long variables and names"
            return [], Blocker(Reason.TOO_MANY_TARGETS, detail)
    return nodes, None


def lacking(job: Job, refusing: Sequence[tuple[str, str]]) -> Obstacle | None:
    """Return why no node can run the job, if some are `refusing` it or nodes may lack its executor."""
    if job.executor in ANYWHERE and not refusing:
        return None
    by_reason: dict[str, list[str]] = {}
    for node, reason in refusing:
        by_reason.setdefault(reason, []).append(node)
    refusals = "; ".join(f"on {_named(nodes)}, {reason}" for reason, nodes in [*by_reason.items()][:_NAMED])
    return Obstacle(executor=job.executor, tagged=bool(job.tags), refusals=refusals)


def last_node(state: JobState, candidates: Candidates) -> Sequence[str]:
    """Return the node that ran the job last, if gossip doesn't know it. Servers that were restarted may not have met it
    yet, and gossip forgets a failed node after a day."""
    mark = last_of(state)
    node = "" if mark is None or mark.external_id else parse_execution_id(mark.id)[2]
    return (node,) if node and not candidates.knows(node) else ()


def waits_until(board: Board, job: Job, missing: Blocker, trigger: Trigger, now: int, *, since: int) -> int:
    """Return until when (ns) a run that should have started at `since` waits for a node. If that is not after `now`,
    the run doesn't wait."""
    if job.wait_for_target or not missing.away:
        return now + job.wait_for_target
    return since + longest_wait(job, board.schedule(job), trigger)


def longest_wait(job: Job, schedule: Schedule | None, trigger: Trigger) -> int:
    """Return how long (ns) a run waits for a node that is expected back."""
    return job.wait_for_target or _window(schedule, 0 if _on_time_only(job, trigger) else job.catchup.window)


def order_expired(board: Board, job: Job, execution: Execution, now: int) -> bool:
    """Whether it is too late to send an order that its node never got. Only the orders of fires expire, and not if the
    run has waited for its turn. The catch-up policy doesn't apply: it has let the fire run."""
    if execution.trigger is not Trigger.SCHEDULE or execution.attempt > 1:
        return False
    if execution.waited_for not in ("", Reason.NO_TARGET):
        return False
    ordered = execution.not_before or execution.decided
    return now - ordered > (job.wait_for_target or _window(board.schedule(job), job.catchup.window))


def awaits_its_node(board: Board, execution: Execution) -> bool:
    """Whether a fire that was not seen to start still waits for its absent node, as it would if it had been due a
    moment later. Once it is given up, it can't run any more, even if the node then shows that it never started."""
    job = board.job_of(execution)
    if job is None or execution.state is not State.DISPATCHED or execution.key in board.kills:
        return False
    if execution.trigger is not Trigger.SCHEDULE or (job.retries and job.retry.on is RetryTarget.ANY):
        return False
    try:
        fit = board.candidates.of(job)
    except ValueError:  # the tags are invalid: see `find_nodes`
        return False
    if execution.node in fit.in_session:  # no step has been planned since the node left, so `fit` is out of date
        return True
    until = execution.fire + longest_wait(job, board.schedule(job), execution.trigger)
    return board.now < until and not fit.in_session and (execution.node, "") in fit.absent


def _window(schedule: Schedule | None, window: int) -> int:
    """Return how late (ns) a run may be: `window`, unless the job's schedule has a limit of its own."""
    grace = None if schedule is None else schedule.grace
    return max(window if grace is None else grace, ON_TIME)


def await_node(run: Execution, missing: Blocker, until: int) -> Execution:
    """Return the placeholder of a run that waits for a node."""
    if missing.away:
        missing = Blocker(missing.reason, f"{listed(missing.away, 'is', 'are')} away")
    return missing.record(run, State.QUEUED, not_before=until)


def give_up(run: Execution, job: Job, missing: Blocker, now: int) -> Execution:
    """Return the record of a run that got no node in time."""
    if not missing.away:
        return missing.record(run, State.SKIPPED, finished=now)
    reason = Reason.NOT_WANTED if _on_time_only(job, run.trigger) else missing.reason
    return Blocker(reason, f"{listed(missing.away, 'was', 'were')} away").record(run, State.MISSED, finished=now)


def _on_time_only(job: Job, trigger: Trigger) -> bool:
    """Whether this is a fire of a job whose catch-up policy doesn't allow late ones."""
    return trigger is Trigger.SCHEDULE and job.catchup.policy is CatchupPolicy.NONE and not job.wait_for_target


def listed(names: Sequence[str], one: str, several: str) -> str:
    """Return the names followed by the verb, in its singular or plural form: `a is`, `a and b are`,
    `a, b, c, d, e and 7 more are`."""
    return f"{_named(names)} {one if len(names) == 1 else several}"


def _named(names: Sequence[str]) -> str:
    if len(names) == 1:
        return names[0]
    more = len(names) - _NAMED
    shown = [*names[:_NAMED], f"{more} more"] if more > 0 else names
    return f"{', '.join(shown[:-1])} and {shown[-1]}"
