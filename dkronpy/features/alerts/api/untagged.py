"""/v1/untagged: a job without tags runs on every node, so it begins to run several times when a second node joins.
These routes list such jobs, and let an administrator choose between `one` node and `all` nodes."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated, Final

import msgspec
from aiohttp import web

from dkronpy.api.base.access import by
from dkronpy.api.base.parameters import InBody
from dkronpy.api.base.responses import invalid
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.cluster.joining import nodes_of
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.job import Job
from dkronpy.core.model.requests import Placement, UntaggedRequest
from dkronpy.features.alerts.kinds import GROWTH
from dkronpy.features.alerts.model.untagged import (
    ALARM,
    ANY_SERVER,
    Growth,
    is_alone,
    is_untagged,
    multiplied,
    obstacle,
)
from dkronpy.features.alerts.store.alarms import Alarms
from dkronpy.storage.catalog.writing import JobNotFound

MOST_CHANGED: Final = 500
_MAX_CONCURRENT_WRITES: Final = 25
_ChoiceBody = Annotated[UntaggedRequest, InBody(required=True, strict=True)]


class UntaggedJobShape(msgspec.Struct, frozen=True, gc=False):
    """A job without tags that was made for a single node."""

    name: str
    obstacle: str
    """Why `one` can't change it, and what to do instead; else empty."""


class UntaggedShape(msgspec.Struct, frozen=True):
    """The jobs that run more than once when a cluster of one node grows."""

    nodes: list[str]
    """The nodes that are alive."""
    jobs: list[UntaggedJobShape]
    """With one node, all jobs without tags. With several, those from the time when there was one, unless somebody has
    chosen `all` for them."""


class UntaggedChoiceShape(msgspec.Struct, frozen=True):
    """What a choice for jobs without tags has done."""

    jobs: list[str]
    """The jobs that run once from now on, or with `all`, that stay on every node."""
    unchanged: list[UntaggedJobShape]
    """The jobs that `one` can't change."""
    more: bool
    """Whether there are too many jobs for one request, so that it has to be repeated."""


@dataclass(eq=False, repr=False)
class UntaggedRoutes(ContextResource, tag="cluster"):
    _alarms: Alarms

    @route("GET /v1/untagged", Need.VIEW_ALL)
    async def untagged(self, request: web.Request) -> UntaggedShape:
        """The jobs that run more than once when a cluster of one node grows, because they have no tags. Sorted by
        name."""
        nodes = nodes_of(self._cluster)
        jobs = [UntaggedJobShape(job.name, obstacle(job, nodes)) for job in self._undecided_jobs()]
        return UntaggedShape([node.name for node in nodes if node.alive], jobs)

    @route("POST /v1/untagged", Need.ADMIN, errors=[404, 409, 503, 507])
    async def choose_for_untagged(self, request: web.Request, body: _ChoiceBody) -> UntaggedChoiceShape:
        """Choose where these jobs run. That ends the alarm `untagged`.

        run_on: `one` gives each job the tag `dkron_server: true:1`. `all` leaves them on every node.
        jobs: With `one`, change only these jobs. They may be any without tags.
        200: What was done. Repeat the request while `more` is true."""
        if body.run_on is Placement.ONE:
            return await self._limit_to_one_node(body.jobs, by(request))
        if body.jobs:
            raise invalid(("jobs", "can't be given with all: choose one for the others first, then all for the rest"))
        jobs = self._undecided_jobs()
        if jobs:
            await self._alarms.accept_untagged(max(job.created for job in jobs), by=by(request))
        await self._alarms.end(ALARM, "Jobs without tags are meant to run on every node.")
        return UntaggedChoiceShape([job.name for job in jobs], [], more=False)

    def _undecided_jobs(self) -> list[Job]:
        """Return the jobs without tags for which nobody has chosen yet, sorted by name."""
        jobs = (job.value for job in self._context.job_json.jobs())
        if is_alone(nodes_of(self._cluster)):
            return [*filter(is_untagged, jobs)]
        growth = self._mirror.get(GROWTH, None)
        return (Growth() if growth is None else growth.value).undecided(jobs)

    async def _limit_to_one_node(self, named: Sequence[str], author: str) -> UntaggedChoiceShape:
        """Tag the `named` jobs, or else all undecided jobs, so that each runs on one server."""
        nodes = nodes_of(self._cluster)
        jobs = [self._context.job(name).value for name in dict.fromkeys(named)] or self._undecided_jobs()
        obstacles = {job.name: obstacle(job, nodes) for job in jobs if is_untagged(job)}
        names = [name for name, why in obstacles.items() if not why]
        changed: list[str] = []
        for start in range(0, min(len(names), MOST_CHANGED), _MAX_CONCURRENT_WRITES):
            part = names[start : start + _MAX_CONCURRENT_WRITES]
            changed += filter(None, await asyncio.gather(*(self._tag(name, author) for name in part)))
        if not multiplied(self._undecided_jobs(), nodes):
            await self._alarms.end(ALARM)
        unchanged = [UntaggedJobShape(name, why) for name, why in obstacles.items() if why]
        return UntaggedChoiceShape(changed, unchanged, more=len(names) > MOST_CHANGED)

    async def _tag(self, name: str, author: str) -> str | None:
        """Tag a job unless it has tags by now. Return its name, or None if it has been deleted meanwhile."""
        try:
            await self._catalog.jobs.change(
                name, lambda job: msgspec.structs.replace(job, tags=job.tags or ANY_SERVER), by=author
            )
        except JobNotFound:
            return None
        return name
