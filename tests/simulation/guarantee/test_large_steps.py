"""A busy leader enlarges its steps as far as the store allows, and still runs each fire once."""

from __future__ import annotations

import asyncio
import random
import time

import pytest

from dkronpy.cluster.leader.step_size import BASE_CHANGES
from dkronpy.core.model.job import Catchup, Job
from dkronpy.core.values.fields import MAX_NAME_CHARS
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import HOUR, SECOND
from dkronpy.storage.store.embedded.store import SqliteStore
from tests.conftest import seeds
from tests.simulation.guarantee.leaders import Leaders
from tests.support.virtual_time import on_virtual_clocks


@pytest.mark.parametrize("seed", seeds(2, full=20))
@on_virtual_clocks
async def test_a_burst_of_jobs_with_long_names_runs_once_in_large_steps(seed: int, monkeypatch) -> None:
    monkeypatch.setattr(time, "perf_counter", time.monotonic)  # Planning takes no virtual time.
    leaders = Leaders(random.Random(seed))
    leaders.store.max_parts = SqliteStore.max_parts
    names = [f"{number:04}".ljust(MAX_NAME_CHARS, "𐐨") for number in range(2000)]
    schedule = f"@at {format_rfc3339((time.time_ns() // SECOND + 30) * SECOND)}"
    sizes = []
    commit = leaders.store.commit

    async def measure_and_commit(guards, operations):
        sizes.append(len(operations))
        return await commit(guards, operations)

    async with leaders.running():
        for name in names:
            job = Job(
                name, 0, schedule=schedule, executor="shell", executor_config={"command": name}, catchup=Catchup(HOUR)
            )
            await leaders.catalog.jobs.put(job, by="test")
        leaders.store.commit = measure_and_commit
        leaders.has_faults = lambda: len(sizes) % 3 == 0
        await asyncio.sleep(40)
        leaders.has_faults = lambda: False
        await asyncio.sleep(30)

    assert {len(leaders.node.runs(name)) for name in names} == {1}
    assert not leaders.mirror.run_records
    assert max(sizes) > BASE_CHANGES + 1  # The cursor is one more operation.
