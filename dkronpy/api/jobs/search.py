"""GET /v1/search: the jobs that fit some words best."""

from __future__ import annotations

import heapq
from collections.abc import Sequence
from typing import Annotated, Final

from aiohttp import web

from dkronpy.api.base.describe import HttpHeader, JobDocument
from dkronpy.api.base.query import integer
from dkronpy.api.base.responses import JsonResponse, respond_bytes
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.jobs.folders import JobFilters
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job

MAX_RESULTS: Final = 100
_MATCH_COUNT: Final = HttpHeader("X-Total-Count", "How many jobs have the words.", schema={"type": "integer"})


class JobSearchRoutes(ContextResource, tag="jobs"):
    @route("GET /v1/search", Permission.VIEW, documented=("search", "limit"))
    async def search_jobs(
        self, request: web.Request, *, limit: Annotated[int, integer(1, MAX_RESULTS)] = 10, filters: JobFilters
    ) -> Annotated[JsonResponse[list[JobDocument]], _MATCH_COUNT]:
        """The jobs that fit some words best.

        It finds the same jobs as `GET /v1/jobs?search=`. First come those whose name or display name is the text, then
        those where it begins with it, then those where it has all the words."""
        words = filters.search.lower().split()
        jobs = filters.select(request, self._context)
        best = heapq.nsmallest(limit, jobs, key=lambda stored: _rank(stored.value, words))
        body = await self._context.job_json.array(best, self._context.visibility(request))
        return respond_bytes(request, body, headers={"X-Total-Count": str(len(jobs))})


def _rank(job: Job, words: Sequence[str]) -> int:
    """Return 0 if the words are the job's name or display name, 1 if they begin it, 2 if they are in it, or else 3."""
    name = job.name
    title = job.displayname.lower()
    as_name = "-".join(words)
    as_title = " ".join(words)
    if name == as_name or title == as_title:
        return 0
    if name.startswith(as_name) or title.startswith(as_title):
        return 1
    return 2 if all(word in name or word in title for word in words) else 3
