"""Which edits a new leader reads when it loads its scheduler state."""

from __future__ import annotations

import asyncio
import itertools
import time
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress

import pytest

from dkronpy.agent.features import FEATURE_KINDS
from dkronpy.cluster.leader import state_sync
from dkronpy.cluster.leader.state_sync import read_unadopted_edits
from dkronpy.core.model.job import Edit, Job
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writers.jobs import JobRecordWriter
from dkronpy.storage.store.contract import Page
from tests.support.storage.memory_store import MemoryStore
from tests.support.waiting import eventually
from tests.unit.cluster.leader.test_sessions import leading

KEYS = Keys("test", FEATURE_KINDS)


class BusyStore(MemoryStore):
    """A store that calls `meanwhile` just before a job's edits are read and again before the answer arrives."""

    jobs: JobRecordWriter
    quiet = True
    reads = 0

    async def meanwhile(self, name: str) -> None:
        await edit(self.jobs, name)

    async def list(self, prefix: str, *, after: str = "", limit: int = 1000) -> Page:
        if self.quiet or not prefix.startswith(f"{KEYS.root}edits/"):
            return await super().list(prefix, after=after, limit=limit)
        self.reads += 1
        name = prefix.split("/")[-2]
        self.quiet = True
        try:
            await self.meanwhile(name)
            page = await super().list(prefix, after=after, limit=limit)
            await self.meanwhile(name)
        finally:
            self.quiet = False
        return page


_edits = itertools.count()


async def edit(jobs: JobRecordWriter, name: str) -> None:
    """Change the job."""
    await jobs.put(Job(name, 0, schedule="@manually", executor="shell", owner=str(next(_edits))), by="")


async def stored(jobs: JobRecordWriter, *names: str) -> dict[str, list[Edit]]:
    return {name: await jobs.list_edits(name) for name in names}


@asynccontextmanager
async def catalog() -> AsyncGenerator[tuple[BusyStore, Mirror, JobRecordWriter]]:
    store = BusyStore()
    await store.open()
    mirror = Mirror(store, KEYS)
    jobs = store.jobs = JobRecordWriter(store, mirror, time.time_ns)
    watching = asyncio.create_task(mirror.run())
    try:
        await mirror.loaded.wait()
        yield store, mirror, jobs
    finally:
        watching.cancel()
        with suppress(asyncio.CancelledError):
            await watching
        await store.close()


async def test_loading_ends_even_if_jobs_are_edited_constantly() -> None:
    async with catalog() as (store, mirror, jobs):
        for name in ("a", "b"):
            for _ in range(2):
                await edit(jobs, name)
        store.quiet = False
        async with asyncio.timeout(30):
            found = await read_unadopted_edits(mirror, jobs)
        store.quiet = True
        assert store.reads == 2
        assert {name: len(edits) for name, edits in found.items()} == {"a": 4, "b": 4}
        assert {name: edits[-1].since for name, edits in found.items()} == {
            name: held.value.since for name, held in mirror.jobs.items()
        }
        assert found == await stored(jobs, "a", "b")


async def test_reads_jobs_that_change_while_others_are_read() -> None:
    async with catalog() as (store, mirror, jobs):
        for name in ("a", "b"):
            for _ in range(2):
                await edit(jobs, name)
        await edit(jobs, "new")

        async def meanwhile(name: str) -> None:
            if name == "a" and store.reads == 1:
                await edit(jobs, "new")
                await edit(jobs, "late")
                if "b" in mirror.jobs:
                    await jobs.delete("b", by="")

        store.meanwhile = meanwhile
        store.quiet = False
        found = await read_unadopted_edits(mirror, jobs)
        store.quiet = True
        assert found == await stored(jobs, "a", "b", "new", "late")
        assert found["b"][-1].job is None


async def test_edits_that_the_watch_missed_are_read() -> None:
    async with catalog() as (store, mirror, jobs):
        for name in ("a", "b"):
            for _ in range(2):
                await edit(jobs, name)

        async def meanwhile(name: str) -> None:
            """`a` is read already; this server's watch is cut, and does not tell of its next edit."""
            if name == "b" and mirror.reload_count == 0:
                other = MemoryStore(store.data)
                await other.open()
                elsewhere = Mirror(other, KEYS)
                watching = asyncio.create_task(elsewhere.run())
                await elsewhere.loaded.wait()
                store.cut()
                await edit(JobRecordWriter(other, elsewhere, time.time_ns), "a")
                store.connect()
                watching.cancel()
                with suppress(asyncio.CancelledError):
                    await watching
                await other.close()
                async with asyncio.timeout(30):
                    await mirror.wait_for_revision(store.data.revision)

        store.meanwhile = meanwhile
        store.quiet = False
        found = await read_unadopted_edits(mirror, jobs)
        store.quiet = True
        assert mirror.reload_count == 1
        assert found == await stored(jobs, "a", "b")
        assert len(found["a"]) == 3


async def test_other_tasks_go_on_while_the_state_loads_and_their_edits_reach_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("dkronpy.util.time_slices.SLICE_SECONDS", -1)
    async with leading() as bench:
        resources = bench.leader._resources
        for number in range(50):
            await edit(bench.jobs, f"job{number}")
        await eventually(lambda: len(resources.mirror.states) == 50)
        loading = asyncio.create_task(state_sync.load_scheduler_state(resources, 1))
        await asyncio.sleep(0)
        await edit(bench.jobs, "meanwhile")
        assert not loading.done()
        scheduler = await loading
        assert len(scheduler.jobs) == 50
        assert [name for name, _ in scheduler.inbox.edits] == ["meanwhile"]
