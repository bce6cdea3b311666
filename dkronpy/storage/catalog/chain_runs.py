"""Finds the runs of chains that have begun and not ended. They are in the store, so any server has them."""

from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.chains.chain_run import ChainRun
from dkronpy.core.planner.run import Run
from dkronpy.storage.catalog.job_names import unfinished_executions
from dkronpy.storage.catalog.mirror import Mirror


def list_open_runs(mirror: Mirror, chain: str) -> list[ChainRun]:
    """Return them oldest first."""
    heads = sorted((each for each in unfinished_executions(mirror, chain) if each.steps), key=lambda each: each.run_id)
    return [load_open_run(mirror, head) for head in heads]


def load_open_run(mirror: Mirror, head: Execution) -> ChainRun:
    chain = ChainRun(Run([head]))
    for name in chain.positions:
        executions = (stored.value for stored in mirror.executions.get(name, {}).values())
        if own := [each for each in executions if each.shared is not None and each.shared.run_id == head.run_id]:
            chain.runs[name] = Run(own)
    return chain
