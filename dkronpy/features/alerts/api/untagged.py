"""/v1/untagged: a job without tags runs on every node, so it begins to run several times when a second node joins.
These routes list such jobs, and let an administrator choose between `one` node and `all` nodes."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request
from msgspec.structs import replace

from dkronpy.api.base.access import author_of
from dkronpy.api.base.parameters import InBody
from dkronpy.api.base.responses import invalid
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.cluster.join_command import nodes_of
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import (
    CHOICE,
    List,
    Name,
)
from dkronpy.features.alerts.kinds import SINGLE_NODE_JOBS
from dkronpy.features.alerts.model import untagged as model
from dkronpy.features.alerts.store.alarms import AlarmWriter
from dkronpy.storage.catalog.writing import JobNotFoundError
from dkronpy.util.time_slices import cooperatively

MAX_CHANGED_JOBS: Final = 500
_MAX_CONCURRENT_WRITES: Final = 25


class UntaggedPlacement(StrEnum):
    ONE = "one"
    ALL = "all"


class UntaggedRequest(Document, frozen=True, gc=False, omit_defaults=True):
    run_on: Annotated[UntaggedPlacement, CHOICE]
    jobs: List[Name] = ()


_ChoiceBody = Annotated[UntaggedRequest, InBody(required=True)]


class UntaggedJobSchema(msgspec.Struct, frozen=True, gc=False):
    """A job without tags that was made for a single node."""

    name: str
    obstacle: str
    """Why `one` can't change it, and what to do instead; else empty."""


class UntaggedSchema(msgspec.Struct, frozen=True):
    """The jobs that run more than once when a cluster of one node grows."""

    nodes: list[str]
    """The nodes that are alive."""
    jobs: list[UntaggedJobSchema]
    """With one node, all jobs without tags. With several, those from the time when there was one, unless somebody has
    chosen `all` for them."""


class UntaggedChoiceSchema(msgspec.Struct, frozen=True):
    """What a choice for jobs without tags has done."""

    jobs: list[str]
    """The jobs that run once from now on, or with `all`, that stay on every node."""
    unchanged: list[UntaggedJobSchema]
    """The jobs that `one` can't change."""
    more: bool
    """Whether there are too many jobs for one request, so that it has to be repeated."""


@dataclass(eq=False, repr=False)
class UntaggedRoutes(ContextResource, tag="cluster"):
    _alarms: AlarmWriter

    @route("GET /v1/untagged", Permission.VIEW_ALL)
    async def untagged(self, request: Request) -> UntaggedSchema:
        """The jobs without tags, by name. They run more than once when a cluster of one node grows."""
        nodes = nodes_of(self._cluster)
        undecided = cooperatively(self._undecided_jobs())
        jobs = [UntaggedJobSchema(job.name, model.explain_untaggable(job, nodes)) async for job in undecided]
        return UntaggedSchema([node.name for node in nodes if node.is_alive], jobs)

    @route("POST /v1/untagged", Permission.ADMIN, errors=[404, 409, 503, 507])
    async def choose_for_untagged(self, request: Request, body: _ChoiceBody) -> UntaggedChoiceSchema:
        """Choose where these jobs run. That ends the alarm `untagged`.

        run_on: `one` gives each job the tag `dkron_server: true:1`. `all` leaves them on every node.
        jobs: With `one`, change only these jobs. They may be any without tags.
        200: What was done. Repeat the request while `more` is true."""
        if body.run_on is UntaggedPlacement.ONE:
            return await self._limit_to_one_node(body.jobs, author_of(request))
        if body.jobs:
            raise invalid("jobs", "can't be given with all: choose one for the others first, then all for the rest")
        jobs = self._undecided_jobs()
        if jobs:
            await self._alarms.accept_untagged(max(job.created for job in jobs), by=author_of(request))
        await self._alarms.end(model.UNTAGGED_ALARM, "Jobs without tags are meant to run on every node.")
        return UntaggedChoiceSchema([job.name for job in jobs], [], more=False)

    def _undecided_jobs(self) -> list[Job]:
        """Return the jobs without tags for which nobody has chosen yet, sorted by name."""
        jobs = (job.value for job in self._context.job_json.jobs())
        if model.is_single_node(nodes_of(self._cluster)):
            return [*filter(model.is_untagged, jobs)]
        growth = self._mirror.get(SINGLE_NODE_JOBS, None)
        return (model.SingleNodeJobs() if growth is None else growth.value).find_undecided(jobs)

    async def _limit_to_one_node(self, named: Sequence[str], author: str) -> UntaggedChoiceSchema:
        """Tag the `named` jobs, or else all undecided jobs, so that each runs on one server."""
        nodes = nodes_of(self._cluster)
        jobs = [self._context.require_job(name).value for name in dict.fromkeys(named)] or self._undecided_jobs()
        untagged = cooperatively(filter(model.is_untagged, jobs))
        obstacles = {job.name: model.explain_untaggable(job, nodes) async for job in untagged}
        names = [name for name, why in obstacles.items() if not why]
        changed: list[str] = []
        for start in range(0, min(len(names), MAX_CHANGED_JOBS), _MAX_CONCURRENT_WRITES):
            part = names[start : start + _MAX_CONCURRENT_WRITES]
            changed += filter(None, await asyncio.gather(*(self._tag(name, author) for name in part)))
        if not model.find_multiplied_jobs(self._undecided_jobs(), nodes):
            await self._alarms.end(model.UNTAGGED_ALARM)
        unchanged = [UntaggedJobSchema(name, why) for name, why in obstacles.items() if why]
        return UntaggedChoiceSchema(changed, unchanged, more=len(names) > MAX_CHANGED_JOBS)

    async def _tag(self, name: str, author: str) -> str | None:
        """Tag a job unless it has tags by now. Return its name, or None if it has been deleted meanwhile."""
        try:
            await self._catalog.jobs.change(
                name, lambda job: replace(job, tags=job.tags or model.ANY_SERVER_TAGS), by=author
            )
        except JobNotFoundError:
            return None
        return name
