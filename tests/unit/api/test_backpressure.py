"""Requests take turns with the scheduler. A fake clock says how long their steps take."""

import asyncio
from types import SimpleNamespace

import pytest

from dkronpy.api.base import backpressure
from dkronpy.api.base.backpressure import LoopBackpressure
from dkronpy.util import time_slices


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    fake = SimpleNamespace(now=0.0)
    fake.monotonic = lambda: fake.now
    for module in (backpressure, time_slices):
        monkeypatch.setattr(module, "time", fake)
    return fake


@pytest.mark.parametrize(("seconds", "expected"), [(0.001, "rrrs"), (0.2, "rsrr")])
async def test_the_scheduler_gets_all_its_turns_after_a_slow_step(
    clock: SimpleNamespace, seconds: float, expected: str
) -> None:
    shared = LoopBackpressure()
    order: list[str] = []

    async def request(number: int) -> int:
        clock.now += seconds
        order.append("r")
        return number

    async def scheduler() -> None:
        for _ in range(3):
            await asyncio.sleep(0)
        order.append("s")

    results = await asyncio.gather(*(shared.run(request(number)) for number in range(3)), scheduler())
    assert results == [0, 1, 2, None]
    assert "".join(order) == expected


@pytest.mark.parametrize("turns", [1, 3], ids=["while it waits for something", "during a pause"])
async def test_a_cancelled_request_cleans_up(clock: SimpleNamespace, turns: int) -> None:
    cleaned = asyncio.Event()

    async def request() -> None:
        try:
            clock.now += 1
            await asyncio.sleep(0)
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            cleaned.set()

    task = asyncio.ensure_future(LoopBackpressure().run(request()))
    for _ in range(turns):
        await asyncio.sleep(0)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert cleaned.is_set()


async def test_each_slow_item_ends_a_turn(clock: SimpleNamespace) -> None:
    order: list[object] = []
    async for seconds in time_slices.cooperatively([0, 1, 0]):
        asyncio.get_running_loop().call_soon(order.append, "other")
        clock.now += seconds
        order.append(seconds)
    assert order == [0, 1, "other", "other", 0]
