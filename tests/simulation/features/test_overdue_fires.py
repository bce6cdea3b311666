"""A follower suspects no leader that does its work, whatever users and nodes do."""

from types import SimpleNamespace
from typing import Any, cast

import pytest

from dkronpy.core.model.calendar import Blackout, Calendar
from dkronpy.core.model.job import Catchup, CatchupPolicy, Concurrency, Job
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.features.alerts.watchdog import overdue_fires
from dkronpy.features.alerts.watchdog.overdue_fires import OverdueFireDetector
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.history.contract import ExecutionQuery, ExecutionSlice
from tests.conftest import seeds
from tests.simulation.world import SECOND, World

LATE = 10 * SECOND
SEEDS = seeds(15, full=300)


class Follower:
    """Sees the store and the history of a simulated cluster."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._epoch = 0
        self.mirror = SimpleNamespace()
        self._look()
        self.fires = OverdueFireDetector(cast(Any, self.mirror), cast(Any, self), lambda: world.now)

    def _look(self) -> None:
        store = self._world.store
        held = {name: {id: Versioned(record, 1) for id, record in getattr(store, name).items()} for name in _TABLES}
        vars(self.mirror).update(held)
        self.mirror.definitions = dict(store.jobs)
        self.mirror.compiler = SimpleNamespace(exclusions=Exclusions(dict(store.calendars)))
        self.mirror.executions = dict.fromkeys(job for job, _ in store.runs)
        self.mirror.cursor = None if store.cursor is None else Versioned(store.cursor, 1)
        self.mirror.pause = None if store.pause is None else Versioned(store.pause, 1)

    async def catch_up(self) -> None:
        """The simulated cluster has only one history, which is never behind."""

    async def query(self, query: ExecutionQuery, *, limit: int) -> ExecutionSlice:
        found = [execution for key, execution in self._world.history.items() if key[0] == query.job]
        found.sort(key=lambda execution: execution.run_id, reverse=True)
        return ExecutionSlice(tuple(found[:limit]), None)

    async def check(self) -> dict[str, int]:
        self._look()
        if self._world.scheduler is None or self._world.epoch != self._epoch:
            self._epoch = self._world.epoch
            self.fires.restart()
        await self.fires.check()
        return self.fires.overdue


_TABLES = ("jobs", "states")


def some_job(world: World, name: str) -> Job:
    rng = world.rng
    return Job(
        name,
        0,
        schedule=rng.choice(["*/3 * * * * *", "*/20 * * * * *", "@every 7s", "@manually", "30 * * * * *"]),
        tags=rng.choice([{"node": "n1"}, {"node": "n2"}, {"node": "nobody"}, {}]),
        concurrency=rng.choice([*Concurrency]),
        disabled=rng.random() < 0.1,
        calendars=rng.choice([(), ("c",)]),
        catchup=Catchup(policy=rng.choice([*CatchupPolicy])),
        spread=rng.choice([0, 4 * SECOND]),
        ephemeral=rng.random() < 0.1,
        executor=rng.choice(["shell", "shell", "external"]),
        grace=rng.choice([0, 5 * SECOND]),
    )


@pytest.mark.parametrize("seed", SEEDS)
async def test_no_false_alarm(monkeypatch: pytest.MonkeyPatch, seed: int) -> None:
    monkeypatch.setattr(overdue_fires, "MAX_DECISION_DELAY_NS", LATE)
    world = World(seed, nodes=2)  # with odd seeds, the leader's clock changes
    world.take_lead()
    follower = Follower(world)
    rng = world.rng
    for _ in range(300):
        name = rng.choice("abcdef")
        match rng.randrange(40):
            case 0 | 1 | 2:
                world.put(some_job(world, name))
            case 3 if seed % 2:
                world.clock_off = rng.choice([0, 0, 40, 90, -3, 4]) * SECOND
            case 3 if name in world.store.jobs:
                world.delete(name)
            case 4:
                world.pause(on=rng.random() < 0.5)
            case 5:
                blackout = Blackout(start=world.now, end=world.now + 15 * SECOND)
                world.calendar("c", Calendar(blackouts=(blackout,)))
            case 6:
                world.drained ^= {"n1"}
            case 7 if name in world.store.jobs:
                world.trigger(name, world.now + SECOND)
            case _:
                pass
        if world.scheduler is None:
            world.take_lead()
        world.advance(SECOND, tick=SECOND)
        assert await follower.check() == {}


async def test_a_leader_that_has_lost_a_job_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(overdue_fires, "MAX_DECISION_DELAY_NS", LATE)
    world = World(1, faults=False)
    world.take_lead()
    for name in ("good", "lost"):
        world.put(Job(name, 0, schedule="*/5 * * * * *"))
    follower = Follower(world)
    found: dict[str, int] = {}
    for second in range(60):
        world.advance(SECOND, tick=SECOND)
        if second == 20 and world.scheduler is not None:
            world.scheduler.timeline.remove("lost")
        found |= await follower.check()
    assert set(found) == {"lost"}
