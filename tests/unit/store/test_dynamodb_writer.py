"""Commits to DynamoDB when all tasks of the event loop are cancelled, as at its end."""

from __future__ import annotations

import asyncio

import pytest

from dkronpy.store.contract import OutcomeUnknown, Put
from dkronpy.store.dynamodb.batch import WaitingCommit
from dkronpy.store.dynamodb.writer import TransactionQueue


class Table:
    """Accepts every transaction, once it `answers`."""

    place = "a table"

    def __init__(self) -> None:
        self.answers = asyncio.Event()

    async def newest(self) -> int:
        await self.answers.wait()
        return 0

    async def transact(self, _: object) -> None:
        pass


def commit() -> WaitingCommit:
    return WaitingCommit([], [Put("k", b"")], asyncio.get_running_loop().create_future())


async def test_commits_end_with_their_task() -> None:
    queue = TransactionQueue(Table(), seconds=60, wrote=lambda _: None)
    waiting = [queue.submit(commit()), queue.submit(commit())]
    await asyncio.sleep(0)
    queue._working.cancel()
    for future in waiting:
        with pytest.raises(OutcomeUnknown, match="the event loop ends"):
            await asyncio.wait_for(future, 5)


async def test_a_task_that_never_began_is_replaced() -> None:
    table = Table()
    table.answers.set()
    queue = TransactionQueue(table, seconds=60, wrote=lambda _: None)
    first = queue.submit(commit())
    queue._working.cancel()
    await queue.finish()
    second = queue.submit(commit())
    assert await asyncio.wait_for(asyncio.gather(first, second), 5)
