"""The runner raises its own limit of open files. Runs have the agent's from their first instruction."""

from __future__ import annotations

import os
import resource
from collections.abc import Iterator

import pytest

from dkronpy.model.order import Started
from tests.integration.runner.conftest import Agent

LIMIT = 200

pytestmark = pytest.mark.own_interpreter


@pytest.fixture
def low_limit() -> Iterator[None]:
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (LIMIT, before[1]))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, before)


@pytest.mark.parametrize(("running", "su"), [(0, ""), (0, "nobody"), (LIMIT, "")])
async def test_a_run_has_the_agents_limit_from_the_start(low_limit: None, agent: Agent, running: int, su: str):
    if su and os.geteuid() != 0:
        pytest.skip("only root can change the user")
    long = [agent.order("exec sleep 600") for _ in range(running)]
    assert await agent.runner.start(long) == {}
    await agent.until(lambda: all(agent.heard(Started, order.key) for order in long))
    options = {"su": su} if su else {}
    orders = [agent.order("ulimit -n; ulimit -n 77; sleep 0.1; ulimit -n", **options) for _ in range(20)]
    assert await agent.runner.start(orders) == {}
    assert {(await agent.end(order.key)).tail for order in orders} == {b"%d\n77\n" % LIMIT}
    for order in long:
        await agent.runner.kill(order.key, force=True)
    for order in long:
        await agent.end(order.key)
