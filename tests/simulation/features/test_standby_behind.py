"""A standby takes over from a cluster that is behind with its fires. It repeats none of them, and loses none."""

import asyncio
from collections import Counter

import pytest

from dkronpy.core.model.job import Catchup
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.planner.admission import control
from dkronpy.core.values.units import HOUR, MINUTE, SECOND
from dkronpy.features.standby.store import pairing_of
from tests.simulation.features.test_standby import BEGIN, add, reach
from tests.simulation.regions import Outside, Region, pair, region
from tests.support.virtual_time import on_virtual_clocks

BURST = [f"burst-{number:02}" for number in range(20)]
PERIOD = {"starts_at": BEGIN, "expires_at": BEGIN + 3 * MINUTE - 1, "catchup": Catchup(HOUR)}
DUE = dict.fromkeys([*BURST, "important"], 18)


@pytest.fixture(autouse=True)
def small_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let twenty jobs overload a cluster."""
    monkeypatch.setattr(control, "MAX_RUNS_IN_FLIGHT", 2)


async def overload(at: Region) -> None:
    at.store.max_parts = 12
    at.outside.takes = dict.fromkeys(BURST, 20)
    for name in BURST:
        await add(at, name, "*/10 * * * * *", **PERIOD)
    await add(at, "important", "*/10 * * * * *", priority=1, **PERIOD)


async def restart(at: Region) -> None:
    await at.kill()
    at.start()


async def kill_after_copy(active: Region) -> None:
    """Kill the server when it has started no run for so long that its standby knows of all."""
    starts = -1
    while starts != len(active.outside.starts):
        starts = len(active.outside.starts)
        await asyncio.sleep(2.5)
    await active.kill()


async def count_all_runs(outside: Outside) -> Counter[str]:
    outside.takes = {}
    await reach(8, 0)
    return Counter(job for job, _ in outside.starts)


@pytest.mark.slow
@on_virtual_clocks
async def test_planned_switches_repeat_no_fire_that_has_overtaken_others() -> None:
    async with pair(Outside()) as (east, west):
        await overload(east)
        await reach(0, 25)
        assert east.mirror.states["important"].value.early is not None
        await west.promote()
        await reach(0, 28)
        await east.promote()
        assert await count_all_runs(east.outside) == DUE


@pytest.mark.slow
@pytest.mark.parametrize("is_catching_up", [False, True])
@on_virtual_clocks
async def test_a_failover_repeats_no_fire_from_before_the_last_copy(is_catching_up: bool) -> None:
    async with pair(Outside()) as (east, west):
        await overload(east)
        await reach(1, 35)
        if is_catching_up:
            await restart(east)
        await reach(2, 15)
        await kill_after_copy(east)
        assert bool(east.mirror.cursor.value.sweeps) == is_catching_up
        await west.promote()
        assert await count_all_runs(east.outside) == DUE


@pytest.mark.slow
@on_virtual_clocks
async def test_a_planned_switch_hands_over_an_unfinished_catch_up() -> None:
    async with pair(Outside()) as (east, west):
        await overload(east)
        await reach(1, 35)
        await restart(east)
        await reach(2, 15)
        assert east.mirror.cursor.value.sweeps
        promotion = asyncio.create_task(west.promote())
        await east.pairings.wait_until(lambda pairing: pairing.standby)
        await restart(east)
        await promotion
        assert not pairing_of(west.mirror).value.unplanned
        assert await count_all_runs(east.outside) == DUE
        await east.promote()
        await reach(9, 0)
        assert len(east.outside.starts) == sum(DUE.values())


@pytest.mark.slow
@pytest.mark.parametrize("switch", ["planned", "there and back", "failover"])
@on_virtual_clocks
async def test_delayed_runs_that_waited_in_a_burst_are_not_too_late_after_a_switch(switch: str) -> None:
    async with pair(Outside(takes={"call": 20})) as (east, west):
        east.store.max_parts = west.store.max_parts = 12
        await add(east, "call")
        for _ in range(30):
            await east.catalog.requests.trigger("call", lambda _, now: TriggerRecord(BEGIN + 10 * SECOND, asked=now))
        await reach(2, 0)
        assert len(east.outside.starts) < 20
        if switch == "failover":
            await kill_after_copy(east)
        await west.promote()
        if switch == "there and back":
            await reach(2, 30)
            await east.promote()
        assert await count_all_runs(east.outside) == {"call": 30}


@on_virtual_clocks
async def test_a_new_standby_runs_the_fires_that_were_due_before_it_existed() -> None:
    outside = Outside()
    async with region(outside) as east, region(outside) as west:
        east.partner, west.partner = west, east
        await east.pairings.create(standby=False)
        east.start()
        await overload(east)
        await reach(1, 0)
        west.start()
        await reach(1, 5)
        await west.promote()
        assert await count_all_runs(outside) == DUE
