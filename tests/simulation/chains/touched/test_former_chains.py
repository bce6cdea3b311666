"""The first leader of this release converts what 0.6.0 has stored about a chain. `test_released.py` has open runs."""

import asyncio
import time

from msgspec.structs import replace

from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.records import Cursor
from dkronpy.core.model.runs.execution import (
    ChainContext,
    Execution,
    ExecutionState,
    ParentRun,
    SharedContext,
    Trigger,
    TriggerOrigin,
)
from dkronpy.core.values.units import HOUR
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Put
from tests.simulation.chains.touched.test_scenarios import scenario
from tests.support.agents.api_node import NODE


async def go_back_to_0_6(ops, schedule, *executions):
    """Store the steps `a` and `b` as that release did, and let the next leader follow one of its."""
    api = ops.cluster.api
    ops.cluster.fail_over(1)
    first = Job("etl-a", created := time.time_ns() - 3 * HOUR, created, chain="etl", first_step=True, schedule=schedule)
    later = replace(first, name="etl-b", first_step=False, schedule="", parent_job="etl-a")
    for job in (first, later):
        job = replace(job, executor="shell", executor_config={"command": job.name[-1]}, since=time.time_ns())
        await api.write(
            Put(api.keys.job(job.name), encode(job)),
            Put(api.keys.edit(job.name, job.since), encode(Edit(job.since, job=job))),
        )
    await api.write(Put(api.keys.cursor(), encode(Cursor(time.time_ns()))))
    await api.history.write(executions, ())
    await asyncio.sleep(2)


def night(at, state):
    first = Execution(
        "etl-a", at, 1, NODE, ExecutionState.SUCCESS, fire=at, started=at, finished=at + 1, epoch=1, spool="s"
    )
    chain = ChainContext(at, {"etl-a": at}, shared=SharedContext("etl"))
    origin = TriggerOrigin(parents=(ParentRun("etl-a", at, status="success"),), chain=chain)
    return first, replace(first, job="etl-b", run_id=at + 2, state=state, trigger=Trigger.PARENT, origin=origin)


@scenario
async def test_the_failed_nights_of_0_6_count_and_can_be_rerun(ops):
    older, last = time.time_ns() - 2 * HOUR, time.time_ns() - HOUR
    await go_back_to_0_6(ops, "@yearly", *night(older, ExecutionState.FAILED), *night(last, ExecutionState.FAILED))
    head = await ops.get("/v1/jobs/etl")
    assert (head["status"], head["last_success"], await ops.outcomes()) == ("failed", None, ["failed"])
    for path in ("/v1/jobs/etl/rerun", f"/v1/jobs/etl/runs/{older}/rerun"):
        assert (await ops.post(path))["kept_steps"] == ["etl-a"]
        await asyncio.sleep(2)
    nights = (await ops.get("/v1/chain-runs?job=etl"))["etl"]["runs"]
    assert (ops.ran, [(each["run_id"], each["state"]) for each in nights]) == (
        ["b", "b"],
        [(str(last), "success"), (str(older), "success")],
    )


@scenario
async def test_each_fire_runs_once_and_a_job_keeps_its_name(ops):
    await ops.post("/v1/jobs", {"name": "etl", "command": "other"})
    await go_back_to_0_6(ops, "* * * * * *")
    await asyncio.sleep(5)
    assert (await ops.get("/v1/jobs/etl-chain"))["steps"] == ["etl-a", "etl-b"]
    fires = [entry.night for entry in ops.ledger if entry.command == "a"]
    assert sorted(fires) == [*range(min(fires), min(fires) + len(fires))]
    assert len(fires) >= 7
