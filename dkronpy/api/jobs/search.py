"""GET /v1/search: the jobs that fit some words best."""

from __future__ import annotations

import heapq
from collections.abc import Sequence
from typing import Final

from aiohttp import web

from dkronpy.api.base.access import needs
from dkronpy.api.base.context import Context
from dkronpy.api.base.requests import integer
from dkronpy.api.base.responses import answer_bytes
from dkronpy.api.jobs.folders import selected
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.job import Job

MAX_LIMIT: Final = 100


class JobSearchRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v1/search", self.get)]

    @needs(Need.VIEW)
    async def get(self, request: web.Request) -> web.Response:
        limit = integer(request, "limit", 10, least=1, most=MAX_LIMIT)
        words = request.query.get("search", "").lower().split()
        jobs = selected(request, self._context)
        best = heapq.nsmallest(limit, jobs, key=lambda stored: _distance(stored.value, words))
        body = await self._context.job_json.array(best, self._context.visibility(request))
        return answer_bytes(request, body, headers={"X-Total-Count": str(len(jobs))})


def _distance(job: Job, words: Sequence[str]) -> int:
    """Return 0 if the words are the job's name or display name, 1 if they begin it, 2 if they are in it, or else 3."""
    name, title = job.name, job.displayname.lower()
    as_name, as_title = "-".join(words), " ".join(words)
    if name == as_name or title == as_title:
        return 0
    if name.startswith(as_name) or title.startswith(as_title):
        return 1
    return 2 if all(word in name or word in title for word in words) else 3
