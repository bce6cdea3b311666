"""Gives the default catch-up window to jobs that release 0.4.0 has stored with a minute that nobody chose.

That was its default, and it wrote it out whenever a job was changed as it had been read, as by `dkron job enable`."""

import contextlib
import logging
from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.leader.resources import LeaderResources
from dkronpy.cluster.leader.retry import retry
from dkronpy.core.model.auth.audit import changed_fields
from dkronpy.core.model.job import Edit, Job
from dkronpy.core.values.units import MINUTE
from dkronpy.storage.catalog.writing import JobError
from dkronpy.storage.store.contract import MAX_BACKGROUND_REQUESTS, StoreError
from dkronpy.util.tasks import run_for_each
from dkronpy.util.time_slices import cooperatively

log = logging.getLogger(__name__)

_AUTHOR: Final = "upgrade"
_RETRY_SECONDS: Final = 1.0


async def reset_former_windows(resources: LeaderResources) -> None:
    """Edit those jobs, unless a leader has done so before. A standby gets the edits from the active cluster."""
    mirror = resources.mirror
    if mirror.cursor is None or mirror.cursor.value.windows_reset or resources.suspension.reason:
        return
    jobs = resources.catalog.jobs

    async def reset(name: str) -> None:
        stored = mirror.jobs.get(name)
        if stored is not None and is_unchosen_minute(await jobs.list_edits(name)):
            with contextlib.suppress(JobError):  # Somebody is changing the job, and has seen its window.
                await jobs.change(name, _with_default_window, by=_AUTHOR, expect=stored.revision)
                log.info("the catch-up window is now the default instead of 1m", extra={"job": name})

    all_jobs = cooperatively([*mirror.definitions.values()])
    names = [job.name async for job in all_jobs if job.catchup.window == MINUTE and not job.source]
    warning = "can't reset catch-up windows yet"
    await retry(
        lambda: run_for_each(names, reset, MAX_BACKGROUND_REQUESTS), StoreError, warning, lambda: _RETRY_SECONDS
    )


def is_unchosen_minute(edits: Sequence[Edit]) -> bool:
    """Return whether the job's window has become a minute as a side effect of an edit that changed something else."""
    jobs = [edit.job for edit in edits if edit.job is not None and edit.job.handover is None]
    for new, old in pairwise(reversed(jobs)):
        if new.catchup.window != MINUTE or new.created != old.created:
            break
        if old.catchup.window != MINUTE:
            return old.catchup.window is None and bool(changed_fields(old, _with_default_window(new)))
    return False


def _with_default_window(job: Job) -> Job:
    return replace(job, catchup=replace(job.catchup, window=None))
