"""The order in which the calls to a host begin."""

import asyncio

from dkronpy.runner.http.host_queue import UNTHROTTLED_CALLS, HostQueue


async def settle() -> None:
    for _ in range(3):
        await asyncio.sleep(0)


async def enter(queue: HostQueue, *limits: int) -> list[asyncio.Task[None]]:
    calls = [asyncio.create_task(queue.enter(limit)) for limit in limits]
    await settle()
    return calls


async def begun(calls: list[asyncio.Task[None]]) -> list[bool]:
    await settle()
    return [call.done() and not call.cancelled() for call in calls]


async def test_calls_begin_in_order_and_a_low_limit_is_not_overtaken() -> None:
    queue = HostQueue()
    calls = await enter(queue, 2, 2, 1, 5, 2)
    assert await begun(calls) == [True, True, False, False, False]
    queue.leave()
    assert await begun(calls) == [True, True, False, False, False]
    queue.leave()
    assert await begun(calls) == [True, True, True, True, False]
    queue.leave()
    assert all(await begun(calls))


async def test_a_cancelled_call_makes_way() -> None:
    queue = HostQueue()
    calls = await enter(queue, 1, 1, 2)
    calls[1].cancel()
    assert (await begun(calls), len(queue)) == ([True, False, True], 2)


async def test_a_call_that_is_cancelled_around_its_turn_passes_the_turn_on() -> None:
    queue = HostQueue()
    calls = await enter(queue, 1, 1, 1, 1)
    calls[1].cancel()
    queue.leave()
    calls[2].cancel()
    assert (await begun(calls), len(queue)) == ([True, False, False, True], 1)


async def test_a_burst_begins_even_if_no_call_ends() -> None:
    queue = HostQueue()
    calls = [asyncio.create_task(queue.enter(1000)) for _ in range(300)]
    await asyncio.sleep(0)
    assert sum(call.done() for call in calls) == UNTHROTTLED_CALLS
    await asyncio.gather(*calls)
    assert len(queue) == 300


async def test_a_host_that_has_become_fast_gets_its_backlog_over_few_connections() -> None:
    queue = HostQueue()
    calls = [asyncio.create_task(queue.enter(300)) for _ in range(1000)]
    await asyncio.gather(*calls[:300])
    for _ in range(600):
        queue.leave()
    await asyncio.sleep(0)
    assert sum(call.done() for call in calls) == 600 + UNTHROTTLED_CALLS
    for _ in range(100):
        queue.leave()
    await asyncio.gather(*calls)
