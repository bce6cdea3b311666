"""The counters that a restore brings along: a new job has them at once, the leader adds them to any other."""

import pytest

from dkronpy.core.model.job_state import JobState
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Put
from tests.support.storage.memory_store import MemoryData
from tests.unit.storage.catalog.server import JOB, KEYS, server

BACKUP = JobState(success_count=5, last_success=7)


async def test_a_new_job_has_them_at_once() -> None:
    async with server(MemoryData()) as (_, mirror, jobs):
        await jobs.put(JOB, by="me", state=BACKUP)
        assert mirror.states["a"].value.success_count == 5
        assert (await jobs.list_edits("a"))[-1].restored == BACKUP  # It tells the leader which fires are decided.


@pytest.mark.parametrize(
    ("held", "sent"),
    [
        (None, True),
        (JobState(adopted=1), True),
        (JobState(adopted=5_000, success_count=4, last_success=9), True),
        (JobState(adopted=5_000, success_count=6, last_success=9), False),
        (JobState(adopted=1, success_count=6, last_success=9), True),  # of a deleted job
    ],
)
async def test_an_existing_job_gets_them_from_the_leader(held: JobState | None, sent: bool) -> None:
    data = MemoryData()
    async with server(data) as (_, mirror, jobs):
        await jobs.put(JOB, by="me")
        if held is not None:
            await mirror.wait_for_revision(data.commit([], [Put(KEYS.state("a"), encode(held))]))
        await jobs.put(JOB, by="you", state=BACKUP)
        edits = await jobs.list_edits("a")
        assert [edit.restored for edit in edits] == ([None, BACKUP] if sent else [None])


async def test_a_job_that_replaces_a_deleted_one() -> None:
    async with server(MemoryData()) as (_, _, jobs):
        await jobs.put(JOB, by="me")
        await jobs.delete("a", by="me")
        await jobs.put(JOB, by="me", state=BACKUP)
        assert (await jobs.list_edits("a"))[-1].restored == BACKUP
