"""The options `nice` and `ulimits` with real processes."""

from __future__ import annotations

import os
import resource

import pytest

from dkronpy.core.model.runs.execution import ExecutionState
from tests.integration.runner.conftest import Agent

root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")


async def printed(agent: Agent, command: str, **config: str) -> list[str]:
    ended = await agent.run(command, **config)
    assert ended.state is ExecutionState.SUCCESS
    return ended.tail.decode().splitlines()


async def test_a_job_gets_its_priority_and_limits_and_the_next_one_does_not(agent: Agent):
    command = "nice; ulimit -Sn; ulimit -Hn; ulimit -St; ulimit -Ht"
    before = await printed(agent, command)
    assert await printed(agent, command, nice="19", ulimits="nofile=100:200,cpu=50:") == [
        "19",
        "100",
        "200",
        "50",
        before[4],
    ]
    assert await printed(agent, command, ulimits="nofile=:64") == [before[0], "64", "64", *before[3:]]
    assert await printed(agent, command) == before


@root
async def test_the_priority_is_raised_before_the_user_changes(agent: Agent):
    assert await printed(agent, "id -un; nice", su="nobody", nice="-3") == ["nobody", "-3"]


async def test_a_limit_that_the_node_cannot_give_is_named_in_the_output(agent: Agent):
    hard = str(resource.getrlimit(resource.RLIMIT_NOFILE)[1])
    note, *values = await printed(agent, "ulimit -Sn; ulimit -Hn", ulimits=f"nofile=100:{1 << 40}")
    assert f"ulimits: nofile is at most {hard}" in note
    assert values == ["100", hard]


async def test_a_stored_job_with_an_invalid_value_runs_and_says_so(agent: Agent):
    note, value = await printed(agent, "ulimit -n", nice="low", ulimits="nofile=99")
    assert "executor_config.nice is ignored" in note
    assert value == "99"
