"""A leader that has prepared its timeline as a follower has the same fires as one that starts from nothing."""

import asyncio
import random
from contextlib import asynccontextmanager

import pytest

from dkronpy.cluster.leader import succession
from dkronpy.cluster.leader.state_sync import take_snapshot
from dkronpy.core.model.cluster_zone import ClusterZone
from dkronpy.core.model.job import Job
from dkronpy.core.model.records import Cursor
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.timing import preparation
from dkronpy.core.schedule.zones import override_default_zone
from dkronpy.core.values.units import HOUR, MINUTE
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Delete, Put
from dkronpy.util.tasks import cancel_and_wait
from tests.conftest import seeds
from tests.support.storage.memory_store import MemoryData
from tests.unit.storage.catalog.server import KEYS, server

NOW = 1_800_000_000_000_000_000
NAMES = "abcdefghijkl"
SCHEDULES = ["@hourly", "@daily", "H * * * *", "@every 7m", "@manually", "@at 2027-01-15T10:00:00Z"]
OPTIONS = [{}, {}, {"spread": HOUR}, {"disabled": True}, {"shadow": True}, {"parent_job": "z"}, {"expires_at": NOW}]


@pytest.fixture(autouse=True)
def interruptible(monkeypatch):
    """Let the follower handle one job in each iteration of the event loop."""
    monkeypatch.setattr("dkronpy.util.time_slices.SLICE_SECONDS", -1)
    monkeypatch.setattr(preparation, "_QUICK_JOBS_PER_YIELD", 1)
    monkeypatch.setattr(succession, "UPDATE_INTERVAL_SECONDS", 0)
    with override_default_zone(None):
        yield


@asynccontextmanager
async def follower():
    async with server(MemoryData()) as (store, mirror, _):

        async def write(key, record):
            operation = Delete(key) if record is None else Put(key, encode(record))
            await mirror.wait_for_revision(await store.commit([], [operation]))

        await write(KEYS.cursor(), Cursor(NOW))
        keeper = succession.TimelineKeeper(mirror, lambda: True)
        async with asyncio.TaskGroup() as group:
            task = group.create_task(keeper.run())
            yield mirror, keeper, write
            await cancel_and_wait(task)


async def iterate_loop(times):
    for _ in range(times):
        await asyncio.sleep(0)


def take_over(mirror, prepared):
    """Return the new leader's first fires and indexes."""
    now = mirror.cursor.value.time
    state = SchedulerState(take_snapshot(mirror, {}, now), epoch=1, rng=random.Random(1), now=now, prepared=prepared)
    fires = []
    while (head := state.timeline.peek()) is not None:
        fires.append((head, state.timeline.definition(head[1])[0]))
        state.timeline.remove(head[1])
    return fires, state.dependents, state.shadows, state.cursor


@pytest.mark.parametrize("seed", seeds(2, full=200))
async def test_changes_at_any_moment_reach_the_prepared_timeline(seed):
    rng = random.Random(seed)
    async with follower() as (mirror, keeper, write):
        for _ in range(400):
            name = rng.choice(NAMES)
            now = mirror.cursor.value.time
            match rng.choices(["put", "delete", "cursor", "zone", "lead"], [10, 2, 8, 1, 2])[0]:
                case "put":
                    since = now + rng.randint(-2, 1) * HOUR
                    await write(KEYS.job(name), Job(name, since, schedule=rng.choice(SCHEDULES), **rng.choice(OPTIONS)))
                case "delete" if name in mirror.jobs:
                    await write(KEYS.job(name), None)
                case "cursor":
                    await write(KEYS.cursor(), Cursor(now + rng.randint(-1, 4) * 30 * MINUTE, name))
                case "zone":
                    await write(KEYS.zone(), ClusterZone.from_name(rng.choice(["UTC", "Asia/Kolkata"])))
                case "lead":
                    assert take_over(mirror, keeper.take()) == take_over(mirror, None)
            await iterate_loop(rng.choice([0, 0, 3, 30]))


async def test_a_new_leader_compiles_no_schedule_that_it_has_prepared(monkeypatch):
    async with follower() as (mirror, keeper, write):
        for name in NAMES:
            await write(KEYS.job(name), Job(name, 1, schedule="H * * * *"))
        await iterate_loop(3 * len(NAMES))
        monkeypatch.delattr(preparation, "compile_or_log")
        await write(KEYS.cursor(), Cursor(NOW + HOUR))
        fires, *_ = take_over(mirror, keeper.take())
    assert [(fire - NOW) // HOUR for (fire, _), _ in fires] == [1] * len(NAMES)
