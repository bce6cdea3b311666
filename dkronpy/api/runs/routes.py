"""The routes of runs and of triggers. A trigger is a request to run a job outside its schedule."""

import asyncio
from collections.abc import Iterator, Sequence
from enum import StrEnum
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.access import RUN_PATH, author_of
from dkronpy.api.base.describe import Doc, schema_ref
from dkronpy.api.base.parameters import InPath, JobName
from dkronpy.api.base.query import Alias, integer
from dkronpy.api.base.responses import CountedList, HttpError, JsonResponse, no_job, respond, respond_counted
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import ExecutionSchema, Int64, RawObject, RunId, Timestamp, time_or_null
from dkronpy.api.jobs.node_filters import NodeFilterSchema, describe_node_filter
from dkronpy.api.runs.chain_tries import ChainTryReader
from dkronpy.api.runs.executions import (
    MAX_RUN_ID,
    DeferredLimit,
    LastLineFlag,
    allows_run,
    describe_with_output,
    output_tail,
)
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, Reason, Trigger
from dkronpy.core.planner.run import Run
from dkronpy.storage.catalog.job_names import find_new_name
from dkronpy.util.time_slices import cooperatively

RunInPath = Annotated[str, InPath(schema_ref("RunId")), Doc("The run's `run_id`.")]


def parse_run_id(text: str) -> int:
    """Return the group of the run with this id. An invalid id gives 0, which no run has."""
    number = int(text) if text.isascii() and text.isdigit() and len(text) < 20 else 0
    return number if number <= MAX_RUN_ID else 0


def no_run(name: str, id: str) -> HttpError:
    return HttpError(404, f"job {name[:80]!r} has no run {id[:40]!r}")


# ---- GET /v1/jobs/{job}/runs/{run}: a run, from the moment it is triggered until its history is deleted.


class RunProgress(StrEnum):
    WAITING = "waiting"
    """It is still a trigger, or waits for its turn or for a node."""
    RUNNING = "running"
    ENDED = "ended"
    """All its nodes are done, and no retry is left."""


class RunResultSchema(msgspec.Struct, frozen=True):
    """A run and its executions."""

    job_name: str
    group: Int64
    run_id: RunId
    state: RunProgress
    """`waiting` until a node is chosen, and while absent nodes hold the run up. `ended` once all nodes are done and
    no retry is left."""
    success: bool
    """Whether the run has ended and every node succeeded, apart from those that are gone."""
    executions: list[ExecutionSchema]
    only: NodeFilterSchema | None


class RunRoutes(ContextResource, tag="executions"):
    @route(f"GET {RUN_PATH}", Permission.VIEW, errors=[503])
    async def get_run(
        self, request: Request, name: JobName, id: RunInPath, limit: DeferredLimit, last_line: LastLineFlag
    ) -> RunResultSchema:
        """The state of a run, and its executions. A run is available from the moment it is triggered.

        An ephemeral job's run is still found for 10 minutes after the job was deleted, unless its name is reused."""
        run_id = parse_run_id(id)
        if not await allows_run(self._context, request, Permission.VIEW, name, run_id):
            raise no_job(name)
        found = await self._find(name, run_id)
        if found is None:  # another server may just have stored it
            await self._catalog.requests.wait_for_run(name, run_id)
            found = await self._find(name, run_id)
        self._context.check_not_moving(run_id, name)
        if found is None:
            self._context.require_job(name)
            raise no_run(name, id)
        trigger = self._mirror.triggers.get((name, run_id))
        tail = output_tail(limit(), len(found))
        shown = await allows_run(self._context, request, Permission.OUTPUT, name, run_id)
        executions = await describe_with_output(self._context, request, found, tail, last_line, shown=shown)
        run = Run(found) if found else None
        success = run is not None and run.succeeded
        only = describe_node_filter(run.first.only if run else trigger.value.only if trigger else None)
        return RunResultSchema(name, run_id, str(run_id), _progress_of(run, executions), success, executions, only)

    async def _find(self, name: str, run_id: int) -> Sequence[Execution] | None:
        """Return the run's executions, which are empty while its trigger waits. Return None if there is no such run."""
        tries = ChainTryReader(self._context)
        if tries.has_trigger(name, run_id):
            return ()
        head = await tries.find_before_step(name, run_id)  # It is read first, because it starts the step's run.
        if executions := await self._executions.of_run(name, run_id):
            return executions
        return None if head is None else () if head.state is ExecutionState.RUNNING else [head]


def _progress_of(run: Run | None, executions: Sequence[ExecutionSchema]) -> RunProgress:
    if run is None or run.placeholder is not None:
        return RunProgress.WAITING
    if run.is_complete:
        return RunProgress.ENDED
    active = [each for each in executions if each.state in (ExecutionState.DISPATCHED, ExecutionState.RUNNING)]
    return RunProgress.WAITING if active and all(each.node_is_away is True for each in active) else RunProgress.RUNNING


# ---- /v1/triggers and /v1/jobs/{job}/triggers: list and cancel triggers whose runs have not started.

CANCEL_TIMEOUT_SECONDS: Final = 5.0
"""If the leader takes longer to cancel the trigger, the response is 202."""


class TriggerSchema(msgspec.Struct, frozen=True):
    """A trigger whose run has not started."""

    job_name: str
    group: Int64
    """The group of its run."""
    run_id: RunId
    at: Timestamp | None
    """When to run."""
    trigger: Trigger
    trigger_type: str
    trigger_description: str
    trigger_data: RawObject | None
    triggered_by: str
    triggered_at: Timestamp | None
    """When it was asked for."""
    env: dict[str, str]
    only: NodeFilterSchema | None


class _TriggerPage(msgspec.Struct, kw_only=True):
    start: Annotated[int | None, integer(), Alias("_start")]
    """First trigger of the slice, counted from 0."""
    end: Annotated[int | None, integer(), Alias("_end")]
    """The slice ends before this trigger."""


class TriggerRoutes(ContextResource, tag="jobs"):
    @route("GET /v1/triggers", Permission.VIEW)
    async def triggers(self, request: Request, page: _TriggerPage) -> CountedList[TriggerSchema]:
        """The triggers of all jobs whose runs have not started, the earliest first."""
        visible = self._visibility_of(request).jobs
        return await self._list(request, [name for name in self._mirror.triggers_by_job if name in visible], page)

    @route("GET /v1/jobs/{job}/triggers", Permission.VIEW)
    async def job_triggers(self, request: Request, name: JobName, page: _TriggerPage) -> CountedList[TriggerSchema]:
        """A job's triggers whose runs have not started, the earliest first."""
        self._context.require_job(name)
        return await self._list(request, [name], page)

    @route("DELETE /v1/jobs/{job}/triggers/{group}", Permission.RUN, errors=[409, 503, 507])
    async def cancel_trigger(self, request: Request, name: JobName, id: RunInPath) -> JsonResponse[TriggerSchema]:
        """Cancel a trigger whose run has not started. It is recorded as skipped, with the reason `cancelled`.

        200: The cancelled trigger.
        202: The leader has not cancelled it yet."""
        self._context.require_job(name)
        run_id = parse_run_id(id)
        trigger = self._mirror.triggers.get((name, run_id))
        if trigger is None:
            raise HttpError(404, f"job {name!r} has no waiting trigger {id[:40]!r}")
        body = _describe_trigger(name, run_id, trigger.value)
        # A run that never got a node is recorded as attempt 0 without a node's name.
        key = ExecutionKey(name, run_id, 0, "")
        await self._catalog.requests.cancel(name, run_id, by=author_of(request))
        try:
            async with asyncio.timeout(CANCEL_TIMEOUT_SECONDS):
                await self._mirror.wait_until_absent(self._mirror.keys.kill, key)
        except TimeoutError:
            return respond(request, body, status=202)
        if find_new_name(self._mirror, name):  # The request has moved to the new name.
            return respond(request, body, status=202)
        ended = await self._executions.get(key)
        if ended is None or ended.reason != Reason.CANCELLED:
            raise HttpError(409, "the run started before it could be cancelled; if it still ran, it was killed")
        return respond(request, body)

    async def _list(self, request: Request, names: Sequence[str], page: _TriggerPage) -> CountedList[TriggerSchema]:
        waiting = [trigger async for trigger in cooperatively(self._find_waiting(names))]
        waiting.sort(key=lambda trigger: trigger[2].at)
        shown = waiting[page.start : page.end]
        return await respond_counted(request, shown, lambda trigger: _describe_trigger(*trigger), total=len(waiting))

    def _find_waiting(self, names: Sequence[str]) -> Iterator[tuple[str, int, TriggerRecord]]:
        """Yield the triggers of these jobs. The mirror may change between two of them."""
        for name in names:
            if (job := self._mirror.definitions.get(name)) is not None:
                for run_id, record in self._mirror.triggers_by_job.get(name, {}).copy().items():
                    if record.since >= job.created:  # An older trigger belongs to a deleted job of the same name.
                        yield name, run_id, record


def _describe_trigger(name: str, run_id: int, record: TriggerRecord) -> TriggerSchema:
    return TriggerSchema(
        job_name=name,
        group=run_id,
        run_id=str(run_id),
        at=time_or_null(record.at),
        trigger=record.kind,
        trigger_type=record.type or record.kind.value,
        trigger_description=record.description,
        trigger_data=msgspec.Raw(record.data.encode()) if record.data else None,
        triggered_by=record.by,
        triggered_at=time_or_null(record.since),
        env=record.env,
        only=describe_node_filter(record.only),
    )
