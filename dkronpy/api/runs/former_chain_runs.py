"""Reads the runs of a chain from before release 0.7.0, of which the history only has the steps."""

from msgspec.structs import replace

from dkronpy.api.runs.related_runs import RelatedRunReader
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import ChainStart, ParentStatus, TriggerOrigin
from dkronpy.core.planner.chains.chain_run import ChainRun, begin_record
from dkronpy.core.planner.run import Run
from dkronpy.core.related_runs.chain_progress import ChainProgress, StepState
from dkronpy.core.related_runs.chain_reruns import ChainTry


async def read_former_try(reader: RelatedRunReader, head: Job, step: str, run_id: int) -> ChainTry | None:
    """Return the try to which a step's run belongs, with the record that it would have got."""
    progress = await reader.read_chain(step, run_id)
    steps = [each for name in head.steps if progress and (each := progress.steps.get(name)) and each.runs]
    runs = {each.job: Run(each.runs[0].executions) for each in steps if each.runs[0].executions}
    if not runs:
        return None
    root = next(each for each in steps if each.job in runs)
    first = min(
        (run for run in (*root.runs, *root.earlier_runs) if run.executions), key=lambda run: run.run_id
    ).executions[0]
    origin = first.origin
    if not (is_first := first.job == head.steps[0]):
        chain = replace(first.chain, shared=None, start=ChainStart(first.job))
        origin = replace(origin or TriggerOrigin(), chain=chain, parents=())
    began = replace(first.without_details, job=head.name, node="", origin=origin)
    if is_first and len(runs) == 1 and not runs[first.job].may_have_run:
        return ChainTry(replace(began, error=first.error), {})
    chain_run = ChainRun(Run([replace(began, attempt=1, steps=begin_record(head, began))]))
    chain_run.runs = {name: run for name, run in runs.items() if run.is_complete}
    for position in [*chain_run.list_unended()]:
        chain_run.drop_step(
            position, ParentStatus.NOT_NEEDED if _is_needless(progress, head, position) else ParentStatus.SKIPPED
        )
    state, reason, error = chain_run.find_outcome()
    finished = max(run.ended_at for run in chain_run.runs.values()) if chain_run.runs else None
    ended = replace(chain_run.head.first, state=state, reason=reason, error=error, finished=finished)
    return ChainTry(replace(ended, steps=chain_run.summarize()), runs)


def _is_needless(progress: ChainProgress | None, head: Job, position: int) -> bool:
    step = None if progress is None else progress.steps.get(head.version[position].job)
    return step is None or step.state in (StepState.NOT_NEEDED, StepState.ADDED_LATER)
