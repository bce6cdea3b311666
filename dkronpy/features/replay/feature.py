"""Raises an alarm for stored jobs, roles and settings that don't work in this release, before a run fails."""

import asyncio
import math
from collections.abc import Sequence
from itertools import batched
from typing import Final

from dkronpy.core.model.faults import ClusterCheck, Fault
from dkronpy.features.feature import Feature, FeatureHost
from dkronpy.features.replay.rules import RuleViolation, ViolationEffect, check_job, check_role, check_settings
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.util.periodic import run_periodically
from dkronpy.util.plain_text import pluralize

ALARM_NAME: Final = "rules"
CHECK_INTERVAL_SECONDS: Final = 5.0
_BATCH_SIZE: Final = 100
_BATCH_PAUSE_SECONDS: Final = 0.02
"""The pauses leave most of the processor to the scheduler, which has much to do after a start."""
_MAX_LISTED_VIOLATIONS: Final = 5
_TITLE: Final = "Some stored jobs, roles or settings don't work in this release."
_LIST_COMMAND: Final = "dkron replay --from 1h"


class RulesFeature(Feature):
    """This release validates what it writes. So everything is only checked when a server has started, and when the
    servers' releases have changed. In between, it checks again what has failed. Once any job has, it also checks every
    job that is written, because a rename, an undelete or enabling a job brings back an old definition."""

    def __init__(self, host: FeatureHost) -> None:
        super().__init__(host)
        self._violations: list[RuleViolation] = []
        self._checked_releases: set[str] | None = None
        self._has_found_job = False
        self._written_jobs: set[str] = set()
        self.tasks = (self._run,)
        self.checks = (
            ClusterCheck(
                name=ALARM_NAME,
                description="An enabled job, a role or the cluster's settings were stored in a form that doesn't work "
                "in this release. Raised at once after a server's start.",
                page="docs/guides/upgrade.md",
                probe=self._find_faults,
                resolved_text="All stored jobs, roles and settings work in this release",
            ),
        )

    def warnings(self) -> list[str]:
        return [f"{_TITLE} To list them: {_LIST_COMMAND}"] if self._violations else []

    async def _run(self) -> None:
        mirror = self._host.mirror
        await mirror.loaded.wait()
        with mirror.subscribed(self._note_writes, mirror.keys.job):
            await run_periodically(self._check, CHECK_INTERVAL_SECONDS)

    def _note_writes(self, changes: Sequence[RecordChange]) -> None:
        if self._has_found_job:
            self._written_jobs.update(change.name for change in changes)

    async def _check(self) -> None:
        mirror = self._host.mirror
        releases = {node.tags.get("version", "") for node in self._host.nodes() if node.is_server}
        roles = {each.name for each in self._violations if each.kind == "role"}
        jobs = {each.name for each in self._violations if each.kind == "job"} | self._written_jobs
        self._written_jobs = set()
        if releases != self._checked_releases:
            roles, jobs = [*mirror.roles], [*mirror.definitions]
        elif not (self._violations or jobs):
            return
        violations = check_settings({} if mirror.settings is None else mirror.settings.value.env)
        for names in batched(roles, _BATCH_SIZE, strict=False):
            for stored in filter(None, map(mirror.roles.get, names)):
                violations += check_role(stored.value.to_document())
            await asyncio.sleep(_BATCH_PAUSE_SECONDS)
        for names in batched(jobs, _BATCH_SIZE, strict=False):
            for job in filter(None, map(mirror.definitions.get, names)):
                if found := check_job(job):
                    self._has_found_job = True
                    violations += [each for each in found if each.effect is ViolationEffect.BROKEN]
            await asyncio.sleep(_BATCH_PAUSE_SECONDS)
        self._violations, self._checked_releases = sorted(violations), releases

    def _find_faults(self) -> dict[str, Fault]:
        if self._checked_releases is None:  # Until the first check has ended, an alarm is neither raised nor ended.
            return {ALARM_NAME: Fault(_TITLE, "", alarm_after_seconds=math.inf)}
        if not self._violations:
            return {}
        details = " ".join(f"{violation.describe()}." for violation in self._violations[:_MAX_LISTED_VIOLATIONS])
        if (more := len(self._violations) - _MAX_LISTED_VIOLATIONS) > 0:
            details += f" To see {pluralize(more, 'further problem')}: {_LIST_COMMAND}"
        return {ALARM_NAME: Fault(_TITLE, details, updates_alarm=True)}
