"""/v1/moves and a job's counterpart, take, give-back and switch: move jobs here from other schedulers, and back."""

from __future__ import annotations

from enum import StrEnum

import msgspec
from aiohttp import web

from dkronpy.api.base.access import by, needs, writable
from dkronpy.api.base.context import Context
from dkronpy.api.base.requests import json_object
from dkronpy.api.base.responses import Problem, answer, invalid
from dkronpy.api.base.shapes import Timestamp, time_or_null
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.job import Job
from dkronpy.core.model.unknown_fields import check_names
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import Time, validated
from dkronpy.features.migration.model.move import Counterpart, Move, OldScheduler
from dkronpy.features.migration.store.moves import Moves, move_of, moving_jobs, roots_of


class SwitchRequest(Document, frozen=True, gc=False, omit_defaults=True):
    """The body of a request to take a job or to give it back."""

    by_hand: bool = False


class CutRequest(Document, frozen=True, gc=False, omit_defaults=True):
    """The body of a request that ends a switch by hand."""

    at: Time = None


class Side(StrEnum):
    """Who runs a job that moves."""

    THERE = "there"
    """Its old scheduler. Here it is a shadow."""
    TAKING = "taking"
    HERE = "here"
    GIVING_BACK = "giving_back"


class MoveShape(msgspec.Struct, frozen=True):
    """A job that has a counterpart at its old scheduler."""

    job_name: str
    scheduler: OldScheduler
    side: Side
    by_hand: bool
    """Whether the switch waits for a person."""
    fires_wait_since: Timestamp | None
    """Since when its fires have been waiting for the end of the switch."""
    waiting: str
    """Why the switch is not done yet."""
    failure: str
    """Why the newest switch was called off."""
    cut: Timestamp | None
    """Where the newest switch has cut. One side has run the fires up to this time, the other runs the later ones."""


def side_of(job: Job, move: Move | None) -> Side:
    if move is None or move.switch is None:
        return Side.THERE if job.shadow else Side.HERE
    return Side.TAKING if job.shadow else Side.GIVING_BACK


def move_shape(job: Job, move: Move) -> MoveShape:
    switch = move.switch
    return MoveShape(
        job_name=job.name,
        scheduler=move.counterpart.scheduler,
        side=side_of(job, move),
        by_hand=switch is not None and switch.by_hand,
        fires_wait_since=time_or_null(job.since if job.waits else None),
        waiting="" if switch is None else switch.waiting,
        failure=move.failure,
        cut=time_or_null(move.cut),
    )


class MoveRoutes:
    def __init__(self, context: Context, moves: Moves) -> None:
        self._context = context
        self._mirror = context.services.mirror
        self._moves = moves

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/moves", self.all),
            web.put("/v1/jobs/{job}/counterpart", self.link),
            web.delete("/v1/jobs/{job}/counterpart", self.forget),
            web.post("/v1/jobs/{job}/take", self.take),
            web.post("/v1/jobs/{job}/give-back", self.give_back),
            web.post("/v1/jobs/{job}/switch", self.finish),
            web.delete("/v1/jobs/{job}/switch", self.call_off),
        ]

    @needs(Need.VIEW)
    async def all(self, request: web.Request) -> web.Response:
        visible = self._context.visibility(request).jobs
        return answer(
            request, [move_shape(job, move) for job, move in moving_jobs(self._mirror) if job.name in visible]
        )

    @needs(Need.ADMIN)
    async def link(self, request: web.Request) -> web.Response:
        """Only an admin may do this, because nodes read and change the files that a counterpart names."""
        name = self._job(request).name
        await self._moves.link(name, validated(Counterpart, await json_object(request)), by=by(request))
        return web.Response(status=204)

    @needs(Need.ADMIN)
    async def forget(self, request: web.Request) -> web.Response:
        await self._moves.link(self._job(request).name, None, by=by(request))
        return web.Response(status=204)

    @needs(Need.EDIT)
    async def take(self, request: web.Request) -> web.Response:
        return await self._ask(request, shadow=False)

    @needs(Need.EDIT)
    async def give_back(self, request: web.Request) -> web.Response:
        return await self._ask(request, shadow=True)

    @needs(Need.EDIT)
    async def finish(self, request: web.Request) -> web.Response:
        name, data = self._job(request).name, await json_object(request)
        check_names(data, ("at",))
        at, now = validated(CutRequest, data).at, self._context.services.now()
        if at is not None and at > now:
            raise invalid(("at", "is in the future: write when you have switched the old scheduler"))
        await self._moves.end_by_hand(name, now if at is None else at, by=by(request))
        return self._answer(request, name)

    @needs(Need.EDIT)
    async def call_off(self, request: web.Request) -> web.Response:
        name = self._job(request).name
        await self._moves.end_by_hand(name, None, by=by(request))
        return self._answer(request, name)

    async def _ask(self, request: web.Request, *, shadow: bool) -> web.Response:
        """Request a switch. A dependent job needs none, if its roots go the same way."""
        job, data = self._job(request), await json_object(request)
        check_names(data, ("by_hand",))
        by_hand = validated(SwitchRequest, data).by_hand
        if not job.parents or move_of(self._mirror, job.name) is None:
            await self._moves.ask(job.name, shadow=shadow, by=by(request), by_hand=by_hand)
            return self._answer(request, job.name, 202)
        going = (Side.THERE, Side.GIVING_BACK) if shadow else (Side.HERE, Side.TAKING)
        for root in roots_of(self._mirror, job):
            if side_of(root, move_of(self._mirror, root.name)) not in going:
                named = repr(root.name) if root.name in self._context.visibility(request).jobs else "another job"
                raise Problem(409, f"job {job.name!r} runs after {named}, and moves with it: switch that one")
        return self._answer(request, job.name, 202)

    def _job(self, request: web.Request) -> Job:
        """Return the job in the path, if the caller may write it."""
        job = self._context.job(request.match_info["job"]).value
        return writable(request, job, job)

    def _answer(self, request: web.Request, name: str, status: int = 200) -> web.Response:
        job, move = self._context.job(name).value, move_of(self._mirror, name)
        if move is None:
            raise Problem(409, f"job {name!r} no longer has an old scheduler")
        return answer(request, move_shape(job, move), status=status)
