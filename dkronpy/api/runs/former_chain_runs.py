"""Reads the runs of a chain from before release 0.7.0, of which the history only has the steps."""

from dkronpy.api.runs.related_runs import RelatedRunReader
from dkronpy.core.model.job import Job
from dkronpy.core.planner.run import Run
from dkronpy.core.related_runs.chain_progress import StepState
from dkronpy.core.related_runs.chain_reruns import ChainTry
from dkronpy.core.related_runs.former_runs import build_former_run


async def read_former_try(reader: RelatedRunReader, head: Job, step: str, run_id: int) -> ChainTry | None:
    """Return the try to which a step's run belongs, with the record that it would have got."""
    progress = await reader.read_chain(step, run_id)
    steps = [progress.steps[name] for name in head.steps if progress and name in progress.steps]
    runs = {each.job: Run(each.runs[0].executions) for each in steps if each.runs and each.runs[0].executions}
    if (root := next((each for each in steps if each.job in runs), None)) is None:
        return None
    first = min((run for run in (*root.runs, *root.earlier_runs) if run.executions), key=lambda run: run.run_id)
    lacking = {each.job for each in steps if each.state not in (StepState.NOT_NEEDED, StepState.ADDED_LATER)}
    run = build_former_run(head, first.executions[0], runs, lacking)
    return ChainTry(run, runs if run.steps else {})
