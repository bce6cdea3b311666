"""Lets lists of jobs be filtered by whether a job has a counterpart in an old scheduler."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from aiohttp import web

from dkronpy.api.context import Hooks
from dkronpy.api.requests import switch
from dkronpy.catalog.mirror import Mirror
from dkronpy.catalog.moves import move_of
from dkronpy.model.job import Job


class MigrationHooks(Hooks):
    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror

    def job_filters(self, request: web.Request) -> Iterable[Callable[[Job], bool]]:
        if (wanted := switch(request, "counterpart")) is not None:
            yield lambda job: (move_of(self._mirror, job.name) is not None) is wanted
