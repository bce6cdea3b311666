"""Keeps the definitions of steps that an edit replaces, and the steps that an apply removes, while a run needs them."""

from collections.abc import Sequence
from typing import Final

from dkronpy.core.model.job import Job
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.values.units import TimeNs

FORMER_STEPS: Final = "formersteps"
"""The kind of record."""


def keep_former_steps(scheduler: SchedulerState, batch: Batch, definitions: Sequence[Job | None]) -> None:
    """Store those definitions of a job that the last of them replaces, if a chain or an open run names them."""
    newest = definitions[-1]
    for job in filter(None, definitions):
        if not job.chain_name:
            continue
        scheduler.chain_runs.note_change(job.chain_name)
        is_replaced = job.chain and newest is not None and (job.stamp != newest.stamp or not newest.chain)
        if is_replaced and (job.name, job.stamp) in _list_named_steps(scheduler, job.chain):
            scheduler.chain_runs.keep(job)
            batch.put(FORMER_STEPS, (job.name, job.stamp), job)


def _list_named_steps(scheduler: SchedulerState, chain: str) -> set[tuple[str, TimeNs]]:
    heads = (scheduler.current(chain), *(edit.job for edit in scheduler.upcoming_edits.get(chain, ())))
    versions = [*(head.version for head in heads if head), *(run.steps for run in scheduler.chain_runs.of_chain(chain))]
    return {(step.job, step.stamp) for version in versions for step in version}


def tidy_chains(scheduler: SchedulerState, batch: Batch) -> None:
    """Delete the former definitions, retired steps and retired chains that nothing needs any more."""
    table = scheduler.chain_runs
    for chain in [*table.to_tidy]:
        former = table.former_steps.get(chain, {})
        retired = [step for step in scheduler.chains.get(chain, {}).values() if step.retired_by]
        named = _list_named_steps(scheduler, chain) if former or retired else set[tuple[str, TimeNs]]()
        for key in former.keys() - named:
            if not batch.has_room(Cost.RECORD):
                return
            del former[key]
            batch.put(FORMER_STEPS, key, None)
        if not former:
            table.former_steps.pop(chain, None)
        needed = {name for name, _ in named}
        batch.retired += [step for step in retired if step.name not in needed]
        if (head := scheduler.current(chain)) and head.retired_by and not any(table.of_chain(chain)):
            batch.retired.append(head)
        del table.to_tidy[chain]
