"""What `dkron replay` reads through the API."""

import asyncio

import pytest

from dkronpy.client import Client
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.values.units import DAY
from dkronpy.features.replay import servers
from tests.integration.api.conftest import NOW, SECOND, create
from tests.support.agents.api_node import NODE

SUCCESS, FAILED = ExecutionState.SUCCESS, ExecutionState.FAILED


@pytest.mark.parametrize("busy_runs", [2, 30], ids=["all in one page", "one job fills the page"])
async def test_each_job_has_its_newest_success_and_failure_from_before_the_period(node, api, busy_runs):
    runs = [("rare", FAILED), ("rare", SUCCESS), ("rare", SUCCESS), *[("busy", SUCCESS)] * busy_runs]
    for name in ("rare", "busy", "idle"):
        await create(api, name)
    for number, (name, state) in enumerate(runs):
        at = NOW + number * SECOND
        await node.finish(Execution(name, at, 1, NODE, state, started=at, finished=at))

    def read():
        with Client(str(api.make_url(""))) as client:
            return servers.read_recording_from_api(client, (), NOW + 2 * DAY, lambda *_: None)

    jobs = (await asyncio.to_thread(read)).jobs
    numbers = {name: [(each.run_id - NOW) // SECOND for each in job.executions] for name, job in jobs.items()}
    assert numbers == {"rare": [2, 0], "busy": [len(runs) - 1], "idle": []}
