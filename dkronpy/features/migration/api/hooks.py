"""Lets lists of jobs be filtered by whether a job has a counterpart in an old scheduler."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from dkronpy.api.base.context import ApiHooks
from dkronpy.core.model.job import Job
from dkronpy.features.migration.store.migrations import get_migration
from dkronpy.storage.catalog.mirror import Mirror


class MigrationHooks(ApiHooks):
    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror

    def job_filters(self, counterpart: bool | None) -> Iterable[Callable[[Job], bool]]:
        if counterpart is not None:
            yield lambda job: (get_migration(self._mirror, job.name) is not None) is counterpart
