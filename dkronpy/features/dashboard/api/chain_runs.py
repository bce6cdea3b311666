"""GET /v1/chain-runs: the history of stored chains, with one outcome for each run."""

from collections.abc import AsyncIterator, Callable
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.query import JobNames, QueryTime, integer, with_default
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import RunId, StateName, Timestamp, time_or_null
from dkronpy.api.runs.chain_tries import ChainTryReader
from dkronpy.api.runs.former_chain_runs import read_former_try
from dkronpy.api.runs.related_runs import MAX_SEARCHED_EXECUTIONS, RelatedRunReader
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.related_runs.chain_progress import (
    ChainState,
    StepProgress,
    StepRun,
    StepState,
    chain_state,
)
from dkronpy.core.related_runs.chain_reruns import ChainTry
from dkronpy.core.related_runs.recorded_steps import list_recorded_steps
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.history.contract import ExecutionQuery

_MAX_RUNS: Final = 20
_RunLimit = Annotated[int, with_default(integer(1, _MAX_RUNS), 10)]


class ChainOutcomeSchema(msgspec.Struct, frozen=True):
    """One run of a chain, including the reruns of its steps."""

    run_id: RunId
    """That of its first try."""
    job_name: str
    """The job that has this run: the chain, or its first step if the run is from before 0.7.0."""
    time: Timestamp
    """The time that it runs for."""
    state: ChainState
    outcome: StateName
    """The state of the execution of its newest try. `reason` and `error` are from that, too."""
    reason: str
    error: str
    started_at: Timestamp | None
    finished_at: Timestamp | None
    steps: dict[str, StepState]
    """Each step comes after its parents."""
    needs_approval: list[str]
    """The steps that wait for an approval, or the chain itself."""


class ChainHistorySchema(msgspec.Struct, frozen=True):
    """A stored chain and its latest runs."""

    steps: list[str]
    runs: list[ChainOutcomeSchema]
    """The newest first."""
    older: Timestamp | None
    """The `until` for the runs before these; null if there are none."""


class ChainRunRoutes(ContextResource, tag="executions"):
    @route("GET /v1/chain-runs", Permission.VIEW, errors=[503])
    async def chain_runs(
        self, request: Request, names: JobNames, limit: _RunLimit, until: QueryTime
    ) -> dict[str, ChainHistorySchema]:
        """The latest runs of these chains, each with its outcome. The name of the first step also stands for a chain.
        Other jobs are left out, and so are steps that the caller may not see.

        limit: Runs of each chain.
        until: Only runs that began at this time or before.
        200: By the names in the request."""
        sees = self._visibility_of(request).sees
        jobs = self._mirror.definitions
        histories: dict[str, ChainHistorySchema] = {}
        for job in filter(None, map(jobs.get, dict.fromkeys(names))):
            if (head := jobs.get(job.chain, job) if job.first_step else job).steps and sees(head.name):
                tries = [each async for each in self._list_tries(head, limit + 1, until)]
                runs = [self._describe(first, last, sees) for first, last in tries[:limit]]
                older = time_or_null(tries[limit - 1][0].run_id - 1 if len(tries) > limit else None)
                histories[job.name] = ChainHistorySchema(sorted(filter(sees, head.steps)), runs, older)
        return histories

    async def _list_tries(
        self, head: Job, limit: int, until: TimeNs | None
    ) -> AsyncIterator[tuple[Execution, ChainTry]]:
        """Yield the first and the newest try of each run, the newest run first."""
        reader = ChainTryReader(self._context)
        reruns: list[Execution] = []
        if until is not None:
            later, _ = await self._executions.newest(
                ExecutionQuery(job=head.name, since=until + 1), MAX_SEARCHED_EXECUTIONS
            )
            reruns += (each for each in later if each.rerun_of)
        oldest = until
        for name in (head.name, head.steps[0]):  # Before 0.7.0, only the steps had runs.
            while limit and (
                page := (await self._executions.page(ExecutionQuery(job=name, until=oldest), limit=limit))[0]
            ):
                for run in {each.run_id: each for each in page}.values():
                    if name != head.name and run.follows_step:
                        return
                    oldest = run.run_id - 1
                    if run.rerun_of:
                        reruns.append(run)
                        continue
                    last = next((each for each in reruns if _replaces(each, run)), run)
                    if last.job != head.name:
                        found = await read_former_try(RelatedRunReader(self._context), head, name, run.run_id)
                    else:
                        found = ChainTry(last, {}) if last.state.is_final else await reader.read_newest(last)
                    if found is not None:
                        limit -= 1
                        yield run, found

    def _describe(self, first: Execution, last: ChainTry, sees: Callable[[str], bool]) -> ChainOutcomeSchema:
        run = StepRun.of([last.head])
        steps = [*list_recorded_steps(last, (), self._mirror.definitions)]
        executions = (last.head, *(each.first for each in last.runs.values()))
        return ChainOutcomeSchema(
            run_id=str(first.run_id),
            job_name=first.job,
            time=format_rfc3339(first.chain_time or first.run_id),
            state=chain_state([StepProgress(run.job, (), run.state, runs=(run,)), *steps]),
            outcome=last.head.state,
            reason=last.head.reason,
            error=last.head.error,
            started_at=time_or_null(last.head.started),
            finished_at=time_or_null(last.head.finished),
            steps={step.job: step.state for step in steps if sees(step.job)},
            needs_approval=[each.job for each in executions if each.awaits_approval and sees(each.job)],
        )


def _replaces(rerun: Execution, run: Execution) -> bool:
    """A rerun that was skipped, or had other values, says nothing about the run."""
    has_begun = rerun.steps is not None or rerun.is_waiting
    return rerun.rerun_of == run.run_id and has_begun and rerun.shared is None and rerun.has_values_of(run)
