"""A busy leader lets results gather between its batches, unless another job waits for one."""

import asyncio

import pytest

from dkronpy.cluster.leader import leader
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.runs.execution import ExecutionState
from tests.support.virtual_time import on_virtual_clocks
from tests.support.waiting import eventually
from tests.unit.cluster.leader.test_sessions import leading

PAUSE_SECONDS = 3


@pytest.mark.parametrize("has_dependent", [True, False])
@on_virtual_clocks
async def test_only_the_result_of_a_parent_ends_the_pause(has_dependent, monkeypatch):
    monkeypatch.setattr(leader, "BATCH_INTERVAL_PER_RUN_SECONDS", PAUSE_SECONDS)
    monkeypatch.setattr(leader, "MAX_BATCH_INTERVAL_SECONDS", PAUSE_SECONDS)
    clock = asyncio.get_running_loop().time
    async with leading() as bench:
        session = bench.attach()
        await bench.jobs.put(Job("job", 0, schedule="@manually", executor="shell"), by="test")
        if has_dependent:
            await bench.jobs.put(Job("next", 0, parent_job="job", executor="shell"), by="test")
        await bench.ask()
        await eventually(session.orders)
        key = session.orders()[0].key
        ended_at = clock()
        bench.leader.sessions.receive(session, ExecutionEnded(key, ExecutionState.SUCCESS, 1, 2, 0))
        while await bench.history.get(*key) is None:  # noqa: ASYNC110 -- the clock is virtual
            await asyncio.sleep(0.01)
        assert (clock() - ended_at < PAUSE_SECONDS / 2) == has_dependent
        assert [run.job for run in session.orders()] == (["job", "next"] if has_dependent else ["job"])
