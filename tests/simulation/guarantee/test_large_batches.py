"""A busy leader enlarges its steps as far as the store allows, and still runs each fire once."""

import asyncio
import random
import time
from collections.abc import Sequence

import pytest

from dkronpy.cluster.leader.batch_size import BASE_CHANGES
from dkronpy.core.model.job import Catchup, Job
from dkronpy.core.values.fields import MAX_NAME_CHARS
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import HOUR, SECOND
from dkronpy.storage.store.contract import MAX_COMMIT_BYTES, Operation, operation_bytes
from dkronpy.storage.store.embedded.store import SqliteStore
from tests.conftest import seeds
from tests.simulation.guarantee.leaders import Leaders
from tests.support.virtual_time import on_virtual_clocks


async def run_burst(seed: int, *, faults_above: int) -> list[Sequence[Operation]]:
    """Fire 2,000 jobs with the longest names at once, check that each runs once, and return the commits. Faults begin
    with the first commit that has more than `faults_above` operations."""
    leaders = Leaders(random.Random(seed))
    leaders.store.max_parts = SqliteStore.max_parts
    names = [f"{number:04}".ljust(MAX_NAME_CHARS, "𐐨") for number in range(2000)]
    schedule = f"@at {format_rfc3339((time.time_ns() // SECOND + 30) * SECOND)}"
    commits = []
    commit = leaders.store.commit

    async def record_and_commit(guards, operations):
        commits.append(operations)
        return await commit(guards, operations)

    async with leaders.running():
        for name in names:
            job = Job(
                name, 0, schedule=schedule, executor="shell", executor_config={"command": name}, catchup=Catchup(HOUR)
            )
            await leaders.catalog.jobs.put(job, by="test")
        leaders.store.commit = record_and_commit
        leaders.has_faults = lambda: any(len(operations) > faults_above for operations in commits)
        await asyncio.sleep(40)
        leaders.has_faults = lambda: False
        await asyncio.sleep(30)

    assert {len(leaders.node.runs(name)) for name in names} == {1}
    assert not leaders.mirror.run_records
    return commits


@pytest.mark.parametrize("seed", seeds(2, full=20))
@on_virtual_clocks
async def test_steps_grow_during_a_burst(seed: int, monkeypatch) -> None:
    monkeypatch.setattr(time, "perf_counter", time.monotonic)  # Planning takes no virtual time.
    commits = await run_burst(seed, faults_above=BASE_CHANGES + 1)
    assert max(map(len, commits)) > BASE_CHANGES + 1  # The cursor is one more operation.


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(2, full=20))
@on_virtual_clocks
async def test_the_largest_steps_fit_into_the_store(seed: int, monkeypatch) -> None:
    """A burst is over before the steps have grown to the store's limit, so they start there."""
    monkeypatch.setattr("dkronpy.cluster.leader.leader.next_batch_size", lambda *_: SqliteStore.max_parts)
    commits = await run_burst(seed, faults_above=3 * BASE_CHANGES)
    assert max(map(len, commits)) > 3 * BASE_CHANGES
    assert max(sum(map(operation_bytes, operations)) for operations in commits) > MAX_COMMIT_BYTES
