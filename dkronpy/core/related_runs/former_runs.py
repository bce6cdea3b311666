"""Gives a chain's run from before release 0.7.0 the record that it would have got. Only its steps had runs."""

from collections.abc import Container, Mapping

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import ChainStart, Execution, ParentStatus, TriggerOrigin
from dkronpy.core.planner.chains.chain_run import ChainRun, begin_record
from dkronpy.core.planner.run import Run


def build_former_run(head: Job, first: Execution, runs: Mapping[str, Run], lacking: Container[str] = ()) -> Execution:
    """`first` is the execution with which it began, and `runs` are the newest of each step. The other steps count as
    not needed, unless they are `lacking`."""
    origin = first.origin
    if not (is_first := first.job == head.steps[0]):
        chain = replace(first.chain, shared=None, start=ChainStart(first.job))
        origin = replace(origin or TriggerOrigin(), chain=chain, parents=())
    began = replace(first.without_details, job=head.name, node="", origin=origin, exit_code=None, output_size=0)
    if is_first and len(runs) == 1 and not runs[first.job].may_have_run:
        return replace(began, error=first.error)
    run = ChainRun(Run([replace(began, attempt=1, steps=begin_record(head, began))]))
    run.runs = {name: each for name, each in runs.items() if each.is_complete}
    for position in [*run.list_unended()]:
        run.drop_step(position, ParentStatus.SKIPPED if run.steps[position].job in lacking else ParentStatus.NOT_NEEDED)
    state, reason, error = run.find_outcome()
    finished = max((each.ended_at for each in run.runs.values()), default=None)
    return replace(run.head.first, state=state, reason=reason, error=error, finished=finished, steps=run.summarize())
