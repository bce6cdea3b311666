"""Lets lists of jobs be filtered by whether a job has a counterpart in an old scheduler."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from aiohttp import web

from dkronpy.api.base.context import Hooks
from dkronpy.api.base.requests import switch
from dkronpy.core.model.job import Job
from dkronpy.features.migration.store.moves import move_of
from dkronpy.storage.catalog.mirror import Mirror


class MigrationHooks(Hooks):
    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror

    def job_filters(self, request: web.Request) -> Iterable[Callable[[Job], bool]]:
        if (wanted := switch(request, "counterpart")) is not None:
            yield lambda job: (move_of(self._mirror, job.name) is not None) is wanted
