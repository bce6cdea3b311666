"""How the leader ends executions: after their output, and on nodes that were away during a kill."""

import asyncio
from unittest.mock import Mock

import pytest

from dkronpy.cluster.leader.held_results import MAX_OUTPUT_STALL_SECONDS
from dkronpy.cluster.metrics.statsd import Statsd
from dkronpy.core.model.nodes import messages
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState
from dkronpy.storage.history.contract import HistoryError
from tests.support.virtual_time import on_virtual_clocks
from tests.support.waiting import eventually
from tests.unit.cluster.leader.test_sessions import Bench, RecordingSession, leading


async def dispatch(bench: Bench) -> tuple[RecordingSession, ExecutionKey]:
    session = bench.attach()
    await bench.ask_for_a_run()
    await eventually(session.orders)
    return session, session.orders()[0].key


async def stored_state(bench: Bench, key: ExecutionKey, after: float = 1) -> ExecutionState | None:
    await asyncio.sleep(after)
    execution = await bench.history.get(*key)
    return None if execution is None else execution.state


@pytest.mark.parametrize("rest", ["arrives", "stalls", "dies with the node"])
@on_virtual_clocks
async def test_a_result_waits_for_its_output(rest: str) -> None:
    async with leading() as bench:
        sessions = bench.leader.sessions
        session, key = await dispatch(bench)
        sessions.receive(session, messages.ExecutionEnded(key, ExecutionState.SUCCESS, 1, 2, 0, size=10, tail_start=10))
        for offset in range(9):
            sessions.receive(session, messages.OutputPart(key, offset, b"x"))
            assert await stored_state(bench, key) is None
        if rest == "arrives":
            sessions.receive(session, messages.OutputPart(key, 9, b"x"))
        elif rest == "stalls":
            await asyncio.sleep(MAX_OUTPUT_STALL_SECONDS)
        else:
            sessions.detach(session)
        assert await stored_state(bench, key, 0.1) is ExecutionState.SUCCESS


@on_virtual_clocks
async def test_output_that_follows_its_result_leaves_nothing_in_memory() -> None:
    async with leading() as bench:
        sessions = bench.leader.sessions
        session, key = await dispatch(bench)
        sessions.receive(session, messages.ExecutionEnded(key, ExecutionState.SUCCESS, 1, 2, 0, size=2, tail_start=2))
        assert await stored_state(bench, key, MAX_OUTPUT_STALL_SECONDS + 1) is ExecutionState.SUCCESS
        for offset in range(2):
            sessions.receive(session, messages.OutputPart(key, offset, b"x"))
            await asyncio.sleep(1)
        assert messages.OutputStored(key, 2) in session.sent
        assert not any(table for table in vars(sessions._results["n1"]).values() if isinstance(table, dict))


@on_virtual_clocks
async def test_a_run_is_lost_if_its_node_accepts_connections_but_begins_no_session() -> None:
    async with leading(lost_after=5) as bench:
        session, key = await dispatch(bench)
        for _ in range(20):
            bench.leader.sessions.detach(session)
            await asyncio.sleep(0.7)
            session = bench.attach(spool=None)
        assert await stored_state(bench, key) is ExecutionState.LOST


@on_virtual_clocks
async def test_a_run_is_kept_if_its_node_keeps_returning_in_time() -> None:
    async with leading(lost_after=5) as bench:
        session, key = await dispatch(bench)
        for _ in range(5):
            bench.leader.sessions.detach(session)
            await asyncio.sleep(3)
            session = bench.attach(spool=None)
            bench.leader.sessions.receive(session, messages.Inventory("spool", (messages.ExecutionStatus(key, 1, 0),)))
        assert await stored_state(bench, key) is None


@on_virtual_clocks
async def test_a_killed_dispatch_that_the_node_never_got_is_not_sent_again() -> None:
    async with leading() as bench:
        session, key = await dispatch(bench)
        bench.leader.sessions.detach(session)
        await bench.leader._resources.catalog.requests.kill(key, by="anna")
        session = bench.attach()
        assert await stored_state(bench, key) is ExecutionState.KILLED
        assert not session.orders()


@on_virtual_clocks
async def test_a_second_kill_is_sent_again() -> None:
    async with leading() as bench:
        session, key = await dispatch(bench)
        for count in (1, 2):
            await bench.leader._resources.catalog.requests.kill(key, by="anna")
            await asyncio.sleep(1)
            assert session.sent.count(messages.KillExecution(key)) == count


@pytest.mark.parametrize("killed", [False, True])
@on_virtual_clocks
async def test_a_kill_reaches_a_node_that_returns_after_it_was_given_up(killed: bool) -> None:
    async with leading(lost_after=5) as bench:
        session, key = await dispatch(bench)
        bench.leader.sessions.detach(session)
        if killed:
            await bench.leader._resources.catalog.requests.kill(key, by="anna")
        assert await stored_state(bench, key, 10) is ExecutionState.LOST
        session = bench.attach(spool=None)
        bench.leader.sessions.receive(session, messages.Inventory("spool", (messages.ExecutionStatus(key, 1, 0),)))
        await asyncio.sleep(1)
        assert (messages.KillExecution(key) in session.sent) is killed


@pytest.mark.parametrize("state", [ExecutionState.FAILED, ExecutionState.LOST])
@on_virtual_clocks
async def test_a_result_that_its_node_repeats_counts_once(state, caplog):
    """A node repeats its results in every new session, until the history has them."""
    async with leading() as bench:
        session, key = await dispatch(bench)
        statsd = Mock(spec=Statsd)
        bench.leader._resources.metrics.sinks = [statsd]
        bench.history.broken = HistoryError("it is away")
        result = messages.ExecutionEnded(key, state, 1, 2, error="the runner died")
        bench.leader.sessions.receive(session, result)
        await asyncio.sleep(1)
        bench.leader.sessions.detach(session)
        session = bench.attach(spool=None)
        status = messages.ExecutionStatus(key, 1, 0, result)
        bench.leader.sessions.receive(session, messages.Inventory("spool", (status,)))
        await asyncio.sleep(1)
        bench.history.broken = None
        assert await stored_state(bench, key, 60) is state
        assert any(key in sent.keys for sent in session.sent if isinstance(sent, messages.ResultsStored))
        assert statsd.record_execution.call_count == 1
        assert sum("the runner died" in message for message in caplog.messages) == 1
        assert (await bench.history.get(*key)).replaced == ()
