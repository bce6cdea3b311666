"""Finds what a trial gets from the job's parents, which don't run for it."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.api.base.context import ContextUser
from dkronpy.api.base.responses import invalid
from dkronpy.api.base.visibility import Visibility
from dkronpy.api.runs.chain_tries import ChainTryReader
from dkronpy.api.runs.related_runs import RelatedRunReader
from dkronpy.api.runs.routes import parse_run_id
from dkronpy.core.model.chain_version import find_earlier_steps
from dkronpy.core.model.dependency import Parent, ParentOutcome
from dkronpy.core.model.job import Job
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import NO_CHAIN, ChainContext, ExecutionState, ParentRun, SharedContext
from dkronpy.core.planner.chains.conditions import meets, parent_status
from dkronpy.core.planner.chains.parent_runs import as_parent_run, as_parent_step, fit_into_record
from dkronpy.core.planner.chains.sharing import merge_shared
from dkronpy.storage.history.contract import ExecutionQuery
from dkronpy.storage.history.rules import FAILED_STATES

_MAX_SEARCHED_EXECUTIONS: Final = 100
_STATES_BY_OUTCOME: Final = {
    ParentOutcome.SUCCESS: frozenset({ExecutionState.SUCCESS}),
    ParentOutcome.FAILURE: frozenset(FAILED_STATES),
    ParentOutcome.COMPLETION: frozenset({ExecutionState.SUCCESS, *FAILED_STATES}),
}


class TrialInputs(ContextUser):
    async def add_to(self, trigger: TriggerRecord, job: Job, run_id: object, visibility: Visibility) -> TriggerRecord:
        """Return the trigger with the times and the parents' results that the job's run `run_id` had. The other parents
        give their newest results. Parents whose output the caller may not read are left out."""
        chain = None
        shared = None
        earlier: dict[str, ParentRun] = {}
        if run_id:
            run = await RelatedRunReader(self._context).read_run(job.name, parse_run_id(str(run_id)))
            if run is None or job.name not in visibility.jobs:
                raise invalid("inputs_of", "the job has no such run: name one that is still kept, or none")
            chain = ChainContext(run.first.chain_time, past_time=run.first.scheduled_time)
            earlier = {parent.job: parent for parent in run.origin.parents} if run.origin else {}
            shared = run.first.shared
        if job.dependency is None:
            return replace(trigger, chain=chain)
        hidden = visibility.with_hidden_output(job.parents)
        readable = [parent for parent in job.dependency.parents if parent.job not in hidden]
        runs = [
            found
            for parent in readable
            if (found := earlier.get(parent.job) or await self._find_newest(parent, job.chain))
        ]
        runs.sort(key=lambda run: (run.job in earlier, run.at), reverse=True)
        if job.dependency.needs_only_one_parent:
            del runs[1:]
        if runs and chain is None:
            chain = ChainContext(runs[0].chain.time, past_time=runs[0].chain.past_time)
        if chain is not None and job.is_later_step:
            shared = shared or merge_shared(job.chain, runs)
            shared = replace(shared, run_id=0, stamp=0, data=shared.data | await self._read_earlier_data(job, runs))
            chain = replace(chain, shared=_without_hidden(shared, visibility))
        return replace(trigger, chain=chain, parents=fit_into_record([replace(run, chain=NO_CHAIN) for run in runs]))

    async def _read_earlier_data(self, job: Job, parents: Sequence[ParentRun]) -> dict[str, dict[str, str]]:
        """Return the data of the steps before the parents, by job and node."""
        data: dict[str, dict[str, str]] = {}
        reader = RelatedRunReader(self._context)
        for parent in reversed(parents):
            run = await reader.read_run(parent.job, parent.run_id)
            if run is None or (shared := run.first.shared) is None or shared.chain != job.chain:
                continue
            data |= shared.data
            if (head := await reader.read_run(shared.chain, shared.run_id)) is None:
                continue
            found = await ChainTryReader(self._context).read_newest(head.first)
            positions = [at for at, step in enumerate(found.steps) if step.job == parent.job]
            for name in (
                found.steps[at].job for position in positions for at in find_earlier_steps(found.steps, position)
            ):
                if name in found.runs and name not in job.parents:
                    data[name] = as_parent_run(found.runs[name], None).return_data
        return {name: values for name, values in data.items() if values}

    async def _find_newest(self, parent: Parent, chain: str) -> ParentRun | None:
        query = ExecutionQuery(job=parent.job, states=_STATES_BY_OUTCOME[parent.on])
        executions, _ = await self._executions.newest(query, _MAX_SEARCHED_EXECUTIONS)
        for run_id in dict.fromkeys(execution.run_id for execution in executions):
            run = await RelatedRunReader(self._context).read_run(parent.job, run_id)
            if run is not None and run.is_complete and meets(parent.on, parent_status(run)):
                job = self._mirror.definitions.get(parent.job)
                return (
                    as_parent_step(run, job)
                    if job is not None and job.chain == chain != ""
                    else as_parent_run(run, job)
                )
        return None


def _without_hidden(shared: SharedContext, visibility: Visibility) -> SharedContext:
    hidden = visibility.with_hidden_output((*shared.data, *(job for job, _ in shared.files)))
    data = {job: values for job, values in shared.data.items() if job not in hidden}
    return replace(shared, data=data, files=(), lacks_files=True) if hidden else shared


def find_missing_inputs(job: Job, trigger: TriggerRecord, visibility: Visibility) -> list[tuple[str, str]]:
    """Return a warning, as (field, message), for each parent whose results a real run would have, unlike the trial."""
    if job.dependency is None or (job.dependency.needs_only_one_parent and trigger.parents):
        return []
    hidden = visibility.with_hidden_output(job.parents)
    warnings: list[tuple[str, str]] = []
    for name in sorted(set(job.parents) - {run.job for run in trigger.parents}):
        why = "your roles don't show its output" if name in hidden else "it has no run yet that would start this step"
        warnings.append(("inputs_of", f"the trial gets nothing from {name}, because {why}"))
    return warnings
