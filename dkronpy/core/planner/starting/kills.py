"""Carries out requests to end executions, to drop queued runs and to cancel triggers."""

from msgspec.structs import replace

from dkronpy.core.model.nodes.messages import KillExecution
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState, Reason
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.results import endings
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.attempts import killed_before_start
from dkronpy.core.planner.starting.queued import skip_queued_run
from dkronpy.core.planner.starting.triggers import cancel_trigger
from dkronpy.core.planner.why_not import WhyNot
from dkronpy.core.values.units import TimeNs


def forward_kills(scheduler: SchedulerState) -> None:
    """Extend each kill to the executions that took its target's place before the leader saw the request. The request
    stays in the store until they have ended, so that the next leader does the same."""
    unhandled = set(scheduler.kills.unhandled)
    for key, by in list(scheduler.kills.items()):
        execution = scheduler.runs.execution(key)
        if execution is not None and not execution.state.is_final:
            continue
        successors = scheduler.runs.unfinished_successors(key)
        for successor in successors:
            scheduler.kills.request(successor, by)
        if not successors and key not in unhandled:
            scheduler.kills.unhandled.append(key)


def apply_kills(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """End executions, drop queued runs and cancel triggers, as requested."""
    postponed: list[ExecutionKey] = []
    while scheduler.kills.unhandled and batch.has_room(Cost.RESULT):
        key = scheduler.kills.unhandled.popleft()
        execution = scheduler.runs.execution(key)
        if execution is None and not cancel_trigger(scheduler, batch, key, now):
            postponed.append(key)
        elif execution is None or execution.state.is_final:
            if execution is not None and execution.state is ExecutionState.LOST:  # Its node may just have returned.
                batch.kills.append(KillExecution(key))
            if not scheduler.runs.unfinished_successors(key):
                scheduler.kills.pop(key, None)
                batch.handled_requests.add(("kills", key))
        elif execution.is_waiting:
            cancelled = replace(execution, ended_by=scheduler.kills.pop(key))
            skip_queued_run(scheduler, batch, cancelled, WhyNot(Reason.CANCELLED), now)
            batch.handled_requests.add(("kills", key))
        elif execution.steps is not None:
            scheduler.chain_runs.to_advance[key.run_key] = None
        elif execution.state is ExecutionState.QUEUED or execution.is_unsent:
            endings.end_execution(scheduler, batch, killed_before_start(execution, now), now)
        else:
            batch.kills.append(KillExecution(key, key in scheduler.kills.forced))
            scheduler.runs.slots.check_rollouts(key.job)
    scheduler.kills.unhandled.extend(postponed)
