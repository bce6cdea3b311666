"""The routes of runs, and of the triggers that start them."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from enum import StrEnum
from typing import Final

import msgspec
from aiohttp import web

from dkronpy.api.base.access import by, needs
from dkronpy.api.base.context import Context
from dkronpy.api.base.requests import run_in_path
from dkronpy.api.base.responses import Problem, answer
from dkronpy.api.base.shapes import ExecutionShape, Int64, RawObject, RunId, Timestamp, time_or_null
from dkronpy.api.runs.executions import listed, output_tail
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import Execution, Reason, Trigger
from dkronpy.core.planner.run import Run
from dkronpy.storage.history.contract import Query

# ---- GET /v1/jobs/{job}/runs/{run}: a run, from the moment it is triggered until its history is deleted.


class Progress(StrEnum):
    """How far a run has come."""

    WAITING = "waiting"
    """It is still a trigger, or waits for its turn or for a node."""
    RUNNING = "running"
    ENDED = "ended"
    """All its nodes are done, and no retry is left."""


class RunResultShape(msgspec.Struct, frozen=True):
    """A run and its executions."""

    job_name: str
    group: Int64
    run_id: RunId
    state: Progress
    """`waiting` until a node is chosen, and `ended` once all nodes are done and no retry is left."""
    success: bool
    """Whether the run has ended and every node succeeded."""
    executions: list[ExecutionShape]


class RunRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v1/jobs/{job}/runs/{run}", self.get)]

    @needs(Need.VIEW)
    async def get(self, request: web.Request) -> web.Response:
        """Return a run. Its job need not exist any more."""
        name, group = request.match_info["job"], run_in_path(request, "run")
        found = await self._find(name, group)
        if found is None:  # another server may just have stored it
            await self._context.services.catalog.requests.reached(name, group)
            found = await self._find(name, group)
        if found is None:
            raise Problem(404, f"job {name[:80]!r} has no run {request.match_info['run'][:40]!r}")
        executions = await listed(self._context, request, found, output_tail(request, len(found)))
        run = Run(found) if found else None
        return answer(
            request,
            RunResultShape(name, group, str(group), _progress(run), run is not None and run.succeeded, executions),
        )

    async def _find(self, name: str, group: int) -> Sequence[Execution] | None:
        """Return the run's executions: none while it is a trigger. Return None if there is no such run."""
        if (name, group) in self._context.services.mirror.triggers:
            return ()
        executions, _ = await self._context.executions.newest(Query(job=name, group=group))
        return executions or None


def _progress(run: Run | None) -> Progress:
    if run is None or run.placeholder is not None:
        return Progress.WAITING
    return Progress.ENDED if run.complete else Progress.RUNNING


# ---- /v1/triggers and /v1/jobs/{job}/triggers: list and cancel triggers whose runs have not started.

CANCEL_WAIT: Final = 5.0
"""How many seconds to wait for the leader to cancel the trigger before responding with 202."""


class TriggerShape(msgspec.Struct, frozen=True):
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


class TriggerRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._mirror = context.services.mirror

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/triggers", self.of_all),
            web.get("/v1/jobs/{job}/triggers", self.of_job),
            web.delete("/v1/jobs/{job}/triggers/{group}", self.cancel),
        ]

    @needs(Need.VIEW)
    async def of_all(self, request: web.Request) -> web.Response:
        """Return all triggers whose runs have not started, the earliest first."""
        return self._list(request, self._context.visibility(request).jobs)

    @needs(Need.VIEW)
    async def of_job(self, request: web.Request) -> web.Response:
        self._context.job(name := request.match_info["job"])
        return self._list(request, [name])

    @needs(Need.RUN)
    async def cancel(self, request: web.Request) -> web.Response:
        """Cancel a trigger. Returns 202 if the leader has not done so yet, and 409 if the run has already started."""
        name = request.match_info["job"]
        self._context.job(name)
        group = run_in_path(request, "group")
        trigger = self._mirror.triggers.get((name, group))
        if trigger is None:
            raise Problem(404, f"job {name!r} has no waiting trigger {request.match_info['group'][:40]!r}")
        shape = _shape(name, group, trigger.value)
        key = (name, group, 0, "")
        await self._context.services.catalog.requests.cancel(name, group, by=by(request))
        try:
            async with asyncio.timeout(CANCEL_WAIT):
                await self._mirror.without(self._mirror.keys.kill, key)
        except TimeoutError:
            return answer(request, shape, status=202)
        ended = await self._context.executions.get(key)
        if ended is None or ended.reason != Reason.CANCELLED:
            raise Problem(409, "the run started before it could be cancelled: see the job's executions")
        return answer(request, shape)

    def _list(self, request: web.Request, names: Iterable[str]) -> web.Response:
        jobs = {name: self._mirror.jobs[name].value for name in names}
        waiting = [
            _shape(name, group, stored.value)
            for (name, group), stored in sorted(self._mirror.triggers.items(), key=lambda item: item[1].value.at)
            if name in jobs and stored.value.since >= jobs[name].created
        ]
        return answer(request, waiting, headers={"X-Total-Count": str(len(waiting))})


def _shape(name: str, group: int, record: TriggerRecord) -> TriggerShape:
    return TriggerShape(
        job_name=name,
        group=group,
        run_id=str(group),
        at=time_or_null(record.at),
        trigger=record.kind,
        trigger_type=record.type or record.kind.value,
        trigger_description=record.description,
        trigger_data=msgspec.Raw(record.data.encode()) if record.data else None,
        triggered_by=record.by,
        triggered_at=time_or_null(record.since),
        env=record.env,
    )
