"""A part of a rename is repeated although the rename has ended."""

from __future__ import annotations

import asyncio
import time
from types import SimpleNamespace

import pytest

from dkronpy.cluster.election.claims import claim_leadership
from dkronpy.cluster.leader.renames import Renamer
from dkronpy.core.model.job import Job
from dkronpy.core.planner.state.rename import Rename
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writers.secrets import SecretCipher
from dkronpy.storage.store.contract import StoreConflictError
from dkronpy.util.tasks import cancel_and_wait
from tests.support.storage.memory_history import MemoryHistory
from tests.support.storage.memory_store import MemoryStore
from tests.support.virtual_time import on_virtual_clocks


async def follow(store: MemoryStore, history: MemoryHistory) -> SimpleNamespace:
    """Return what a `Renamer` uses of a leader's resources, with a mirror of its own."""
    mirror = Mirror(store, Keys("test"))
    catalog = Catalog(store, mirror, history, time.time_ns, SecretCipher(lambda: [b"k" * 32]))
    watching = asyncio.create_task(mirror.run())
    await mirror.loaded.wait()
    parts = {"store": store, "mirror": mirror, "keys": mirror.keys, "history": history, "catalog": catalog}
    return SimpleNamespace(**parts, now=time.time_ns, holds_lease=lambda: True, watching=watching)


@on_virtual_clocks
async def test_a_leader_whose_mirror_lags_leaves_a_new_job_with_the_old_name_alone() -> None:
    """It repeats the last part if the commit that ended the rename got no answer."""
    store, history = MemoryStore(), MemoryHistory()
    await store.open()
    await history.open()
    current, lagging = await follow(store, history), await follow(store, history)
    epoch = await claim_leadership(store, current.keys, "s1", time.time_ns)
    job = Job("old", schedule="@manually", executor="shell")
    created = (await current.catalog.jobs.put(job, by="me")).job.value.created
    await current.catalog.renames.request(Rename("old", "new", created), by="me")
    await Renamer(current, epoch).rename_records()
    await lagging.mirror.wait_for_revision(current.mirror.revision)
    await cancel_and_wait(lagging.watching)

    await Renamer(current, epoch).move_histories(asyncio.Lock())
    await asyncio.sleep(1)
    successor = (await current.catalog.jobs.put(job, by="me")).job.value
    (id,) = lagging.mirror.open_renames
    with pytest.raises(StoreConflictError):
        await asyncio.wait_for(Renamer(lagging, epoch)._move_history(id), 10)
    assert [edit.job for edit in await current.catalog.jobs.list_edits("old")] == [successor]
    await cancel_and_wait(current.watching)
