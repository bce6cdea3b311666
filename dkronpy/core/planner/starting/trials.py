"""Starts trials, which are single runs of unsaved definitions (`core/model/runs/trial.py`), and ends forgotten ones."""

import dataclasses
from typing import Final

from dkronpy.core.model.job import Job, tried_definition
from dkronpy.core.model.parameter import with_defaults
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.missing_nodes import executor_obstacle, find_absent_nodes, find_nodes, required_nodes
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.concurrency import find_wait
from dkronpy.core.planner.starting.decisions import add_run, launch_run
from dkronpy.core.planner.starting.gate import GateAnswer, ask_gate
from dkronpy.core.planner.why_not import WhyNot
from dkronpy.core.values.units import HOUR, TimeNs

MAX_TRIAL_DURATION_NS: Final = HOUR


def plan_trials(scheduler: SchedulerState, batch: Batch, now: TimeNs) -> None:
    """This must come before `start_trigger`, which would drop a trial's trigger because it has no job."""
    for name in scheduler.purges.due:
        state = scheduler.state(name)
        if not state.trial:
            continue
        run_id = state.purge
        if scheduler.triggers.get(name, run_id) and batch.has_room(Cost.RUN) and (job := tried_definition(state)):
            _start(scheduler, batch, job, name, run_id, now)
        for execution in scheduler.runs.executions_in_flight(name):
            scheduler.purges.due[name] = max(now, run_id)  # The result is kept for a while from the run's end on.
            if not execution.awaits_slot and now - (execution.not_before or run_id) > MAX_TRIAL_DURATION_NS:
                scheduler.kills.request(execution.key, "the time limit of trials")


def _start(scheduler: SchedulerState, batch: Batch, job: Job, name: str, run_id: int, now: TimeNs) -> None:
    """Start the trial, or record why it can't start now. Only its nodes can wait."""
    record = scheduler.triggers.pop(name, run_id)
    batch.triggers[name, run_id] = None
    env = with_defaults(job.parameters, record.env)
    template = Execution(name, run_id, trigger=record.kind, fire=record.at, decided=now, env=env, origin=record.origin)
    nodes, no_node = (find_nodes if record.only else _find_one_node)(scheduler, job, template)
    absent: list[str] = []
    if record.only and (no_node is None or no_node.absent_nodes):
        absent = find_absent_nodes(scheduler, job, template, nodes)
        no_node = None if absent else no_node  # After a failover, the nodes need a moment to connect.
    if (answer := ask_gate(scheduler, job, template)) is None:
        if (why_not := no_node or find_wait(scheduler, job, new=False)) is None:
            launch_run(scheduler, batch, job, template, nodes, absent)
            return
        answer = GateAnswer(ExecutionState.SKIPPED, why_not)
    result = answer.apply_to(template, now)
    add_run(scheduler, batch, [result])
    batch.results.append((result, None))


def _find_one_node(scheduler: SchedulerState, job: Job, trial: Execution) -> tuple[list[str], WhyNot | None]:
    matches = dataclasses.replace(scheduler.nodes.candidates.for_job(job), limit=1)
    nodes = matches.pick(scheduler.rng, scheduler.nodes.deprioritized(job.name, scheduler.now))
    if required := required_nodes(scheduler, job, trial):
        nodes = [node for node in required if node in matches.in_session][:1]
    return nodes, None if nodes else WhyNot(Reason.NO_TARGET, executor_obstacle(job, matches.refusing))
