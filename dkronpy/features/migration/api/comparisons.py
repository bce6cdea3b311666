"""/v1/comparisons: how jobs compare with their old schedulers."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

import msgspec
from aiohttp import web

from dkronpy.api.base.access import by, forbidden, needs
from dkronpy.api.base.context import Context
from dkronpy.api.base.requests import duration, read_body
from dkronpy.api.base.responses import Problem, answer, invalid, no_job
from dkronpy.core.model.auth.activity import Action, ObjectKind
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.job import Job
from dkronpy.features.migration.api.shapes import comparison_shape, details_shape
from dkronpy.features.migration.compare.assessing import AGREED_FOR, NO_COUNTERPART, Assessment, assess, following
from dkronpy.features.migration.model.comparison import ComparisonRecord
from dkronpy.features.migration.model.move import Observation
from dkronpy.features.migration.store.comparisons import Comparisons
from dkronpy.features.migration.store.moves import move_of, roots_of

_LATEST: Final = 2**63 - 1
_MAX_NODE: Final = 255
_FEW: Final = 20
"""Up to so many records are read one by one."""


class _Observed(msgspec.Struct, forbid_unknown_fields=True):
    observations: list[Observation]


class ComparisonRoutes:
    def __init__(self, context: Context, comparisons: Comparisons) -> None:
        self._context = context
        self._mirror = context.services.mirror
        self._comparisons = comparisons

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/comparisons", self.all),
            web.post("/v1/comparisons", self.add),
            web.get("/v1/jobs/{job}/comparison", self.get),
        ]

    @needs(Need.VIEW)
    async def all(self, request: web.Request) -> web.Response:
        """List the comparisons, the worst first."""
        if named := request.query.getall("job", ()):
            jobs = [self._compared(request, name) for name in dict.fromkeys(named)]
        else:
            jobs = [job.value for job in self._context.jobs(request) if self._is_compared(job.value)]
        assessments, _ = await self._assess(request, jobs)
        jobs.sort(key=lambda job: (assessments[job.name].rank, job.name))
        shapes = [comparison_shape(job, move_of(self._mirror, job.name), assessments[job.name]) for job in jobs]
        return answer(request, shapes)

    @needs(Need.VIEW)
    async def get(self, request: web.Request) -> web.Response:
        job = self._compared(request, request.match_info["job"])
        assessments, records = await self._assess(request, [job])
        output = self._context.visibility(request).allows(Need.OUTPUT, job.name)
        move = move_of(self._mirror, job.name)
        return answer(request, details_shape(job, move, assessments[job.name], records.get(job.name), output=output))

    @needs(Need.EDIT)
    async def add(self, request: web.Request) -> web.Response:
        """Take in observations from a copy of an old scheduler's records."""
        try:
            observations = msgspec.json.decode(await read_body(request), type=_Observed).observations
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise invalid(("", f'{error}: send {{"observations": [...]}}, as dkron compare --log does')) from None
        for index, seen in enumerate(observations):
            job = self._compared(request, seen.job)
            if not self._context.visibility(request).allows(Need.EDIT, job.name):
                raise forbidden(Need.EDIT, job.name)
            if move_of(self._mirror, job.name) is None:
                raise _not_compared(job.name)
            if errors := [(f"observations.{index}.{field}", message) for field, message in _faults(seen)]:
                raise invalid(*errors)
        await self._comparisons.add(observations, copied=True)
        for name in dict.fromkeys(seen.job for seen in observations):
            self._context.services.catalog.auditor.note(by(request), Action.IMPORTED, ObjectKind.JOB, name, "old runs")
        return web.Response(status=204)

    def _compared(self, request: web.Request, name: str) -> Job:
        """Return a job that has a comparison. Raises Problem 404."""
        if not self._context.visibility(request).sees(name):
            raise no_job(name)
        job = self._context.job(name).value
        if not self._is_compared(job):
            raise _not_compared(name)
        return job

    def _is_compared(self, job: Job) -> bool:
        return job.shadow or move_of(self._mirror, job.name) is not None

    async def _assess(
        self, request: web.Request, jobs: list[Job]
    ) -> tuple[dict[str, Assessment], Mapping[str, ComparisonRecord]]:
        """Return where the jobs stand, and the records that say so."""
        agreed_for = duration(request, "agreed_for")
        agreed_for = AGREED_FOR if agreed_for is None else agreed_for
        roots = {job.name: self._roots(job) for job in jobs}
        moving = {root.name: root for some in roots.values() for root in some}
        records = await self._comparisons.records(list(moving) if len(moving) <= _FEW else None)
        now, own = self._context.services.now(), dict.fromkeys(moving, NO_COUNTERPART)
        for name, job in moving.items():
            if (move := move_of(self._mirror, name)) is not None:
                own[name] = assess(job, move, records.get(name), agreed_for, now)
        dependents = {job.name: following(own[root.name] for root in roots[job.name]) for job in jobs if job.parents}
        return own | dependents, records

    def _roots(self, job: Job) -> list[Job]:
        """Return the compared jobs without parents that start this one, or else the job itself."""
        return [root for root in roots_of(self._mirror, job) if self._is_compared(root)] if job.parents else [job]


def _faults(seen: Observation) -> Iterator[tuple[str, str]]:
    if not 0 <= seen.since <= seen.until <= _LATEST:
        yield "until", "must be a time in ns since the epoch, and not before since"
    if any(len(node) > _MAX_NODE for node in (seen.node, *(run.node for run in seen.runs))):
        yield "node", f"may have at most {_MAX_NODE} characters"
    if not all(0 <= (time or 0) <= _LATEST for run in seen.runs for time in (run.started, run.fire, run.finished)):
        yield "runs", "must have times in ns since the epoch"
    if not all(abs(run.exit_code or 0) < 2**32 for run in seen.runs):
        yield "runs", "must have exit codes of at most 32 bits"


def _not_compared(name: str) -> Problem:
    return Problem(404, f"job {name!r} is not compared with an old scheduler: import it with --shadow")
