"""With `job-user`, no job can become the agent's user unless `allow-su` says so."""

import asyncio
import os
import pwd
from unittest.mock import AsyncMock, Mock

import pytest

from dkronpy.agent.startup import read_limits
from dkronpy.cluster.config import Settings
from dkronpy.cluster.node.dispatch_queue import DispatchQueue
from dkronpy.cluster.node.limits import why_migration_forbidden
from dkronpy.core.model.nodes.limits import NO_LIMITS
from dkronpy.core.model.nodes.messages import Dispatch

OWN_USER = pwd.getpwuid(os.geteuid()).pw_name


async def started_as(limits, su):
    """Return the job user that the runner is told, or None if the node refuses the run."""
    outcome = asyncio.get_running_loop().create_future()
    reporter = Mock(executions={})
    reporter.send = lambda _refusal: outcome.set_result(None)
    reporter.runner().start = AsyncMock(side_effect=lambda batch: outcome.set_result(batch[0].job_user) or {})
    queue = DispatchQueue("n1", reporter, lambda: True, lambda: 0, None, AsyncMock())
    queue.add(Dispatch("a", 1, 1, "n1", "shell", {"command": "true", "su": su}, job_user="the leader's"), limits)
    async with asyncio.TaskGroup() as group:
        running = group.create_task(queue.run())
        await outcome
        running.cancel()
    return outcome.result()


@pytest.mark.parametrize(
    ("settings", "su", "is_allowed"),
    [
        ({}, "", True),
        ({}, "nobody", True),
        ({}, OWN_USER, False),
        ({}, "nobody:root", False),
        ({"allow_commands": ["true"]}, OWN_USER, False),
        ({"allow_su": ["none"]}, "", True),
        ({"allow_su": ["none"]}, OWN_USER, False),
        ({"allow_su": ["daemon"]}, "", False),
        ({"allow_su": ["daemon"]}, "daemon", True),
        ({"allow_su": ["nobody"]}, "", True),
    ],
)
async def test_other_users_need_allow_su(settings, su, is_allowed):
    limits = await read_limits(Settings(job_user="nobody", **settings))
    assert await started_as(limits, su) == ("nobody" if is_allowed else None)
    assert bool(limits.refusal("shell", {"command": "true", "su": su})) is not is_allowed, "the leader knows it, too"


async def test_the_agents_own_user_is_no_job_user():
    assert await read_limits(Settings(job_user=OWN_USER)) == NO_LIMITS
    assert await started_as(NO_LIMITS, "daemon") == ""


async def test_a_restricted_node_does_not_read_old_schedulers_as_the_agents_user():
    assert why_migration_forbidden(await read_limits(Settings(job_user="nobody", allow_su=["nobody"])))
