"""How the leader treats output that piles up on a node."""

import asyncio
import time

import pytest

from dkronpy.cluster.leader.output_backlogs import REPORT_LIFETIME_SECONDS, OutputBacklogs
from dkronpy.core.model.nodes.messages import ExecutionEnded, OutputPart, OutputStored
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState
from dkronpy.core.planner.admission.load import MAX_WAITING_OUTPUTS
from dkronpy.core.planner.state.rename import Rename, RenameStage
from dkronpy.storage.history.contract import HistoryError
from tests.support.virtual_time import on_virtual_clocks
from tests.unit.cluster.leader.test_endings import dispatch, stored_state
from tests.unit.cluster.leader.test_sessions import leading

OTHER_KEY = ExecutionKey("other", 1, 1, "n1")


async def is_busy_after(bench, session, waiting, seconds=1):
    bench.leader.sessions.receive(session, OutputPart(OTHER_KEY, 0, b"x", waiting))
    await asyncio.sleep(seconds)
    return "n1" in bench.leader._scheduler.load.busy_nodes


@on_virtual_clocks
async def test_a_node_is_busy_while_it_reports_a_large_backlog():
    async with leading() as bench:
        session = bench.attach()
        assert not await is_busy_after(bench, session, 0)
        assert await is_busy_after(bench, session, MAX_WAITING_OUTPUTS)
        assert not await is_busy_after(bench, session, MAX_WAITING_OUTPUTS - 1)
        assert bench.leader.sessions.is_output_delayed("n1")
        assert not await is_busy_after(bench, session, MAX_WAITING_OUTPUTS, REPORT_LIFETIME_SECONDS + 1)
        assert not bench.leader.sessions.is_output_delayed("n1")


@pytest.mark.parametrize("outage", ["history", "session"])
@on_virtual_clocks
async def test_the_backlog_of_an_outage_delays_no_run(outage):
    async with leading() as bench:
        session = bench.attach()
        assert not await is_busy_after(bench, session, 0)
        if outage == "history":
            bench.history.broken = HistoryError("it is away")
            assert not await is_busy_after(bench, session, 0)
            assert not await is_busy_after(bench, session, MAX_WAITING_OUTPUTS)
            assert bench.leader.sessions.is_output_delayed("n1")
            bench.history.broken = None
            await asyncio.sleep(10)
        else:
            session = bench.attach()
        assert not await is_busy_after(bench, session, 5 * MAX_WAITING_OUTPUTS)
        assert not await is_busy_after(bench, session, 2 * MAX_WAITING_OUTPUTS)
        assert await is_busy_after(bench, session, 3 * MAX_WAITING_OUTPUTS)


@on_virtual_clocks
async def test_an_outage_does_not_excuse_an_earlier_backlog():
    async with leading() as bench:
        session = bench.attach()
        assert not await is_busy_after(bench, session, 0)
        assert await is_busy_after(bench, session, MAX_WAITING_OUTPUTS)
        bench.history.broken = HistoryError("it is away")
        assert not await is_busy_after(bench, session, MAX_WAITING_OUTPUTS)
        bench.history.broken = None
        await asyncio.sleep(10)
        assert await is_busy_after(bench, session, MAX_WAITING_OUTPUTS + 100)
        assert not await is_busy_after(bench, session, MAX_WAITING_OUTPUTS + 99)


def test_the_expired_report_of_a_departed_node_is_dropped():
    now = 0.0
    backlogs = OutputBacklogs(lambda: now)
    backlogs.record("departed", 5)
    backlogs.record("connected", 5)
    backlogs.note_session_end("departed")
    assert backlogs.has_backlog("departed")
    now += REPORT_LIFETIME_SECONDS
    backlogs.note_session_end("other")
    assert backlogs._reports.keys() == {"connected"}


@pytest.mark.parametrize("run", ["in flight", "stored", "deleted", "being renamed"])
@on_virtual_clocks
async def test_late_output_is_dropped_only_if_its_run_was_deleted(run):
    async with leading() as bench:
        session, key = await dispatch(bench)
        if run != "in flight":
            result = ExecutionEnded(key, ExecutionState.SUCCESS, 1, 2, size=4, tail_start=4)
            bench.leader.sessions.receive(session, result)
            assert await stored_state(bench, key, 10) is ExecutionState.SUCCESS
            if run != "stored":
                await bench.history.delete("job", until=time.time_ns())
            if run == "being renamed":
                bench.leader._resources.mirror.open_renames["1"] = Rename("old", "job", stage=RenameStage.HISTORY)
            bench.leader.sessions.receive(session, result)  # Nodes repeat their results in each new session.
            await asyncio.sleep(10)
        assert any(isinstance(message, OutputStored) for message in session.sent) is (run == "deleted")
        session.sent.clear()
        bench.leader.sessions.receive(session, OutputPart(key, 0, b"late", waiting=1))
        await asyncio.sleep(1)
        assert OutputStored(key, 4) in session.sent
        assert (await bench.history.read_output(*key)).data == (b"" if run == "deleted" else b"late")
