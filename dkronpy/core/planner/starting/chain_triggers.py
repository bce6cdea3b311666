"""Turns the trigger of a step into one of its chain, and makes way for a rerun."""

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import ChainStart, Execution, NodeChoice, Reason
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.steps import stop_run


def as_chain_trigger(step: Job, record: TriggerRecord) -> TriggerRecord:
    """Return the trigger of a run of the chain that begins at this step."""
    chain = Execution(step.chain, 0, trigger=record.kind, fire=record.at, origin=record.origin).chain
    nodes = {step.name: NodeChoice(record.nodes, record.kept)} if record.nodes else {}
    if step.first_step:
        return replace(record, chain=replace(chain, start=ChainStart(named=step.name, nodes=nodes)), nodes=(), kept=())
    # Only a rerun that a server of 0.6.0 has accepted brings earlier runs along.
    kept = (*chain.side_runs, *(replace(run, chain=replace(run.chain, shared=chain.shared)) for run in record.parents))
    chain = replace(chain, start=ChainStart(step.name, step.name, kept, nodes), shared=None, side_runs=())
    return replace(record, chain=chain, parents=(), nodes=(), kept=())


def end_earlier_try(scheduler: SchedulerState, batch: Batch, name: str, record: TriggerRecord) -> bool:
    """Stop the open try that a rerun replaces, if any. Return False if that has gone on since the rerun was planned."""
    replaces = record.chain and record.chain.start and record.chain.start.replaces
    if not replaces:
        return True
    run_id, ended = replaces
    chain = scheduler.chain_runs.get(name, run_id)
    if chain is None or chain.list_executing() or chain.count_ended() != ended:
        return False
    stop_run(scheduler, batch, chain, Reason.SUPERSEDED)
    return True
