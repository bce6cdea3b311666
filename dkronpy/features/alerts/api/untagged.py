"""/v1/untagged: when a second node joins, a job without tags either begins to run several times, or stays on the first
node. These routes list such jobs, and let an administrator choose where they run."""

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
from dkronpy.api.base.responses import HttpError, invalid
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.cluster.join_command import nodes_of
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.home import is_untagged, runs_anywhere
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import (
    CHOICE,
    List,
    Name,
)
from dkronpy.features.alerts.kinds import SINGLE_NODE_JOBS
from dkronpy.features.alerts.model import untagged as model
from dkronpy.features.alerts.store.alarms import AlarmWriter
from dkronpy.storage.catalog.home import find_home, read_home
from dkronpy.storage.catalog.writing import JobNotFoundError
from dkronpy.util.time_slices import cooperatively

MAX_CHANGED_JOBS: Final = 500
_MAX_CONCURRENT_WRITES: Final = 25


class UntaggedPlacement(StrEnum):
    ONE = "one"
    STAY = "stay"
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
    stays_on: str
    """The node that runs it until somebody chooses. Empty if it runs on every node."""


class UntaggedSchema(msgspec.Struct, frozen=True):
    """The jobs that need a choice when a cluster of one node grows."""

    nodes: list[str]
    """The nodes that are alive."""
    jobs: list[UntaggedJobSchema]
    """With one node, all jobs without tags. With several, those from the time when there was one, unless somebody has
    chosen `all` for them."""


class UntaggedChoiceSchema(msgspec.Struct, frozen=True):
    """What a choice for jobs without tags has done."""

    jobs: list[str]
    """The jobs that run once from now on, or with `all`, that may use every node."""
    unchanged: list[UntaggedJobSchema]
    """The jobs that `one` can't change."""
    more: bool
    """Whether there are too many jobs for one request, so that it has to be repeated."""


@dataclass(eq=False, repr=False)
class UntaggedRoutes(ContextResource, tag="cluster"):
    _alarms: AlarmWriter

    @route("GET /v1/untagged", Permission.VIEW_ALL)
    async def untagged(self, request: Request) -> UntaggedSchema:
        """The jobs without tags that need a choice when a cluster of one node grows, by name."""
        nodes = nodes_of(self._cluster)
        undecided = cooperatively(self._undecided_jobs())
        jobs = [self._describe(job, model.explain_untaggable(job, nodes)) async for job in undecided]
        return UntaggedSchema([node.name for node in nodes if node.is_alive], jobs)

    @route("POST /v1/untagged", Permission.ADMIN, errors=[404, 409, 503, 507])
    async def choose_for_untagged(self, request: Request, body: _ChoiceBody) -> UntaggedChoiceSchema:
        """Choose where these jobs run. That ends the alarm `untagged`.

        run_on: `one` gives each job the tag `dkron_server: true:1`, and `stay` the tag `node` with the first node's
            name. `all` changes no job, and lets each use all nodes.
        jobs: With `one` or `stay`, change only these jobs. They may be any without tags.
        200: What was done. Repeat the request while `more` is true."""
        if body.run_on is not UntaggedPlacement.ALL:
            return await self._limit_to_one_node(self._find_tags(body.run_on), body.jobs, author_of(request))
        if body.jobs:
            raise invalid("jobs", "can't be given with all: choose one for the others first, then all for the rest")
        jobs = self._undecided_jobs()
        if jobs:
            await self._alarms.accept_untagged(max(job.created for job in jobs), by=author_of(request))
        await self._alarms.end(model.UNTAGGED_ALARM, "Jobs without tags are meant to use every node.")
        return UntaggedChoiceSchema([job.name for job in jobs], [], more=False)

    def _describe(self, job: Job, obstacle: str) -> UntaggedJobSchema:
        home = read_home(self._mirror)
        return UntaggedJobSchema(job.name, obstacle, home.node if home and home.keeps(job) else "")

    def _undecided_jobs(self) -> list[Job]:
        """Return the jobs without tags for which nobody has chosen yet, sorted by name."""
        nodes = nodes_of(self._cluster)
        is_single = model.is_single_node(nodes)
        home = find_home(self._mirror, nodes)
        growth = self._mirror.get(SINGLE_NODE_JOBS, None)
        record = model.SingleNodeJobs() if growth is None else growth.value
        is_multiplied = is_untagged if is_single else record.is_undecided
        jobs = (job.value for job in self._context.job_json.jobs())
        return [job for job in jobs if is_multiplied(job) or (home is not None and home.keeps(job))]

    def _find_tags(self, choice: UntaggedPlacement) -> dict[str, str]:
        if choice is UntaggedPlacement.ONE:
            return model.ANY_SERVER_TAGS
        if (home := find_home(self._mirror, nodes_of(self._cluster))) is None:
            raise HttpError(409, "the jobs have no node to stay on: give them the tag node=NAME with dkron job edit")
        return {"node": home.node}

    async def _limit_to_one_node(self, tags: dict[str, str], named: Sequence[str], author: str) -> UntaggedChoiceSchema:
        """Give these tags to the `named` jobs, or else to all undecided jobs."""
        nodes = nodes_of(self._cluster)
        jobs = [self._context.require_job(name).value for name in dict.fromkeys(named)] or self._undecided_jobs()
        untagged = cooperatively(job for job in jobs if is_untagged(job) or runs_anywhere(job))
        described = [self._describe(job, model.explain_untaggable(job, nodes)) async for job in untagged]
        names = [job.name for job in described if not job.obstacle]
        changed: list[str] = []
        for start in range(0, min(len(names), MAX_CHANGED_JOBS), _MAX_CONCURRENT_WRITES):
            part = names[start : start + _MAX_CONCURRENT_WRITES]
            changed += filter(None, await asyncio.gather(*(self._tag(name, tags, author) for name in part)))
        undecided = self._undecided_jobs()
        if not (any(map(runs_anywhere, undecided)) or model.find_multiplied_jobs(undecided, nodes)):
            await self._alarms.end(model.UNTAGGED_ALARM)
        unchanged = [job for job in described if job.obstacle]
        return UntaggedChoiceSchema(changed, unchanged, more=len(names) > MAX_CHANGED_JOBS)

    async def _tag(self, name: str, tags: dict[str, str], author: str) -> str | None:
        """Tag a job unless it has tags by now. Return its name, or None if it has been deleted meanwhile."""
        try:
            await self._catalog.jobs.change(name, lambda job: replace(job, tags=job.tags or tags), by=author)
        except JobNotFoundError:
            return None
        return name
