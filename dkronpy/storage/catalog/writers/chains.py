"""Deletes jobs that may be chains or their steps. What an open run still needs is retired instead, and the leader
deletes it later."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.chain_version import as_retired
from dkronpy.core.model.dependency import topological_layers
from dkronpy.core.model.job import Job
from dkronpy.storage.catalog import writing
from dkronpy.storage.catalog.chain_runs import list_open_runs
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.versions import find_head
from dkronpy.storage.catalog.writers.jobs import JobRecordWriter, check_no_dependents
from dkronpy.util.plain_text import join_names

_LEADER_WAIT_SECONDS: Final = 5.0


class ChainWriter:
    def __init__(self, mirror: Mirror, jobs: JobRecordWriter) -> None:
        self._mirror = mirror
        self._jobs = jobs

    async def delete(
        self,
        name: str,
        *,
        by: str,
        expect: int | None = None,
        take: bool = False,
        force: bool = False,
        can_see: Callable[[str], bool] = lambda _: True,
    ) -> None:
        """Delete a job, or a chain with its steps, or retire a step. Without `force`, a chain stays while a run owes a
        clean-up. Raises what `JobRecordWriter.delete` raises."""
        job = self._mirror.definitions.get(name) or Job(name)
        if (head := find_head(self._mirror, job)) is not None and name in head.steps:
            check_no_dependents(self._mirror, name, can_see)
            await self.retire(name, by=by, expect=expect, take=take)
            return
        steps = {**self._mirror.chains.get(name, {})} if job.steps else {}
        for step in steps:
            check_no_dependents(self._mirror, step, can_see, besides=steps)
        if steps and not force:
            self._check_nothing_owed(name)
        await self._delete(job, by=by, expect=expect, take=take, can_see=can_see)
        for layer in reversed(topological_layers({step.name: step.parents for step in steps.values()})):
            for step in filter(self._mirror.jobs.__contains__, layer):  # The leader may have deleted a retired one.
                await self._delete(steps[step], by=by, expect=None, take=take, can_see=can_see)

    async def retire(self, name: str, *, by: str, expect: int | None, take: bool = False) -> None:
        """Have a step or a whole chain deleted once no run needs it. Wait for that unless the chain has an open run."""

        def retire(job: Job) -> Job:
            return replace(job, disabled=True, pruned=True, retired_by=by) if job.steps else as_retired(job, by)

        mirror = self._mirror
        job = (await self._jobs.change(name, retire, by=by, expect=expect, take=take)).job.value
        with suppress(TimeoutError):  # The next leader deletes it.
            async with asyncio.timeout(_LEADER_WAIT_SECONDS):
                while mirror.definitions.get(name) == job and not list_open_runs(mirror, job.chain_name):
                    await mirror.wait_for_revision(mirror.revision + 1)

    def _check_nothing_owed(self, name: str) -> None:
        for run in list_open_runs(self._mirror, name):
            if owed := run.list_owed_handlers():
                fix = f"end it with dkron job kill {name}, which still runs that, or delete with --force"
                raise writing.HasDependentsError("steps", f"a run of {name} has yet to run {join_names(owed)}: {fix}")

    async def _delete(
        self, job: Job, *, by: str, expect: int | None, take: bool, can_see: Callable[[str], bool]
    ) -> None:
        edits = await self._jobs.list_edits(job.name) if job.retired_by else []
        in_trash = next((edit.job for edit in reversed(edits) if edit.job and not edit.job.retired_by), None)
        await self._jobs.delete(job.name, by=by, expect=expect, take=take, can_see=can_see, in_trash=in_trash)
