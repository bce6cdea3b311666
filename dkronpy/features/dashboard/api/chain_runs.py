"""GET /v1/chain-runs: the history of stored chains, with one outcome for each run."""

from collections.abc import Container
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.query import JobNames, QueryTime, integer, with_default
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import RunId, Timestamp, time_or_null
from dkronpy.api.runs.related_runs import RelatedRunReader
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.related_runs.chain_progress import ChainProgress, ChainState, StepState, chain_state
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.history.contract import ExecutionQuery

_MAX_RUNS: Final = 20
_RunLimit = Annotated[int, with_default(integer(1, _MAX_RUNS), 10)]


class ChainOutcomeSchema(msgspec.Struct, frozen=True):
    """One run of a chain, including the reruns of its steps."""

    run_id: RunId
    """That of its first step."""
    time: Timestamp
    """The time that it runs for."""
    state: ChainState
    started_at: Timestamp | None
    finished_at: Timestamp | None
    steps: dict[str, StepState]
    """Each step comes after its parents."""
    needs_approval: list[str]
    """The steps that wait for an approval."""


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
        """The latest runs of the chains that these jobs begin, each with its outcome. Other jobs are left out, and so
        are steps that the caller may not see.

        limit: Runs of each chain.
        until: Only runs that began at this time or before.
        200: By the name of the first step."""
        sees = self._visibility_of(request).sees
        histories: dict[str, ChainHistorySchema] = {}
        for name in dict.fromkeys(names):
            job = self._mirror.definitions.get(name)
            if job is not None and job.first_step and sees(name):
                steps = sorted(filter(sees, self._mirror.chains.steps_of(job)))
                histories[name] = await self._read_history(name, steps, limit, until)
        return histories

    async def _read_history(self, first: str, steps: list[str], limit: int, until: TimeNs | None) -> ChainHistorySchema:
        reader = RelatedRunReader(self._context)
        runs: dict[int, ChainOutcomeSchema] = {}
        while newest := (await self._executions.page(ExecutionQuery(job=first, until=until), limit=1))[0]:
            if len(runs) == limit:
                return ChainHistorySchema(steps, [*runs.values()], time_or_null(until))
            run_id = newest[0].run_id
            origin = newest[0].origin
            is_repetition = origin is not None and origin.rerun_of  # It counts for the run that it repeats.
            if not is_repetition and (chain := await reader.read_chain(first, run_id)) is not None:
                runs[run_id] = _describe(chain, run_id, newest[0].chain_time or run_id, steps)
            until = run_id - 1
        return ChainHistorySchema(steps, [*runs.values()], None)


def _describe(chain: ChainProgress, run_id: int, time: TimeNs, members: Container[str]) -> ChainOutcomeSchema:
    steps = [step for step in chain.steps.values() if step.job in members]
    executions = [execution for step in steps for run in step.runs for execution in run.executions]
    state = chain_state(steps)
    has_ended = state not in (ChainState.RUNNING, ChainState.WAITING)
    return ChainOutcomeSchema(
        run_id=str(run_id),
        time=format_rfc3339(time),
        state=state,
        started_at=time_or_null(min((each.started for each in executions if each.started), default=None)),
        finished_at=time_or_null(max((each.finished or 0 for each in executions), default=0) if has_ended else None),
        steps={step.job: step.state for step in steps},
        needs_approval=[each.job for each in executions if each.awaits_approval],
    )
