"""What a node does if it can't get the files of a run's parents."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from dkronpy.cluster.node.dispatch_queue import DispatchQueue
from dkronpy.core.model.nodes.limits import NO_LIMITS
from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.model.runs.files import NO_FILES_PATH, FilesError

HANDLER = {"CHAIN_STATUS": "failed"}


@pytest.mark.parametrize(
    ("chain_env", "command", "expected"),
    [(HANDLER, "./clean", NO_FILES_PATH), (HANDLER, 'ls "$PARENT_FILES_DIR"', "full"), ({}, "./load", "full")],
)
async def test_only_a_handler_that_does_not_name_the_files_starts_without_them(chain_env, command, expected):
    outcome = asyncio.get_running_loop().create_future()

    async def start(batch):
        outcome.set_result(batch[0].chain_env["PARENT_FILES_DIR"])
        return {}

    reporter = Mock(executions={})
    reporter.runner().start = start
    queue = DispatchQueue("n1", reporter, lambda: True, lambda: 0, None, AsyncMock(side_effect=FilesError("full")))
    queue._fail = lambda _key, reason, **_options: outcome.set_result(reason)
    config = {"command": command, "shell": "true"}
    queue.add(Dispatch("a", 1, 1, "n1", "shell", config, chain_env=chain_env, parent_files=(("b", Mock()),)), NO_LIMITS)
    async with asyncio.TaskGroup() as group:
        running = group.create_task(queue.run())
        assert await outcome == expected
        running.cancel()
