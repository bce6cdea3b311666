"""The leader tells a node how much of an output it needs."""

import pytest

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.messages import OutputPart, OutputStored
from dkronpy.core.model.runs.cut_output import MAX_HEAD_BYTES
from tests.support.virtual_time import on_virtual_clocks
from tests.support.waiting import eventually
from tests.unit.cluster.leader.test_sessions import leading


@pytest.mark.parametrize(
    ("size", "processors", "limit"),
    [(MAX_HEAD_BYTES, {}, 500_000), (MAX_HEAD_BYTES - 1, {}, 0), (MAX_HEAD_BYTES, {"log": {}}, 0)],
)
@on_virtual_clocks
async def test_a_node_may_skip_after_the_head_unless_processors_need_all(size, processors, limit):
    async with leading() as bench:
        bench.history.output_limit = lambda _: 500_000
        session = bench.attach()
        await bench.jobs.put(Job("job", 0, schedule="@manually", executor="shell", processors=processors), by="test")
        await bench.ask()
        await eventually(session.orders)
        key = session.orders()[0].key
        bench.leader.sessions.receive(session, OutputPart(key, 0, bytes(size)))
        await eventually(lambda: isinstance(session.sent[-1], OutputStored))
        assert session.sent[-1] == OutputStored(key, size, limit)
