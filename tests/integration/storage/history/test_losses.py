"""A node that comes back shows which of its lost executions never started."""

import asyncio
from unittest.mock import AsyncMock

import msgspec

from dkronpy.cluster.leader.history_writer import MAX_BATCH_ITEMS, HistoryWriter
from dkronpy.core.model.nodes.messages import ExecutionStatus, Inventory
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.core.planner.results.executions import OUT_OF_CONTACT_ERROR, mark_lost
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.storage.history.contract import ExecutionQuery, History


def given_up(
    job: str, group: int = 5, *, at: int = 90, error: str = OUT_OF_CONTACT_ERROR, **changes: object
) -> Execution:
    return mark_lost(msgspec.structs.replace(Execution(job, group, 1, "n1", spool="spool"), **changes), at, error)


async def test_only_what_certainly_never_started_becomes_missed(history: History) -> None:
    unstarted = [given_up("unstarted", group) for group in range(1, MAX_BATCH_ITEMS + 2)]
    uncertain = [
        given_up("in-the-spool"),
        given_up("seen-to-start", started=6),
        given_up("on-another-disk", spool="old"),
        given_up("on-another-node", node="n2"),
        given_up("lost-by-the-runner", error="the runner died, so it is unknown how the process ended"),
        given_up("lost-after-the-inventory", at=101),
    ]
    writer = HistoryWriter(history, OutputFeed(), lambda _: None, AsyncMock(), lambda _: None)
    for execution in (*unstarted, *uncertain):
        writer.add_result(execution, None)
    writer.add_inventory("n1", Inventory("spool", (ExecutionStatus(uncertain[0].key, None, 0),)), 100)
    running = asyncio.create_task(writer.run())
    async with asyncio.timeout(60):
        while await history.count(ExecutionQuery(states=frozenset({ExecutionState.MISSED}))) < len(unstarted):  # noqa: ASYNC110
            await asyncio.sleep(0.01)
    running.cancel()
    await asyncio.wait([running])

    still_lost = await history.query(ExecutionQuery(states=frozenset({ExecutionState.LOST})))
    assert {execution.job for execution in still_lost.executions} == {execution.job for execution in uncertain}
    missed = await history.get(*unstarted[0].key)
    assert missed is not None
    assert (missed.reason, missed.error) == (Reason.NO_TARGET, "n1 was away")
    assert missed.replaced == (f"lost at 90: {OUT_OF_CONTACT_ERROR}",)
