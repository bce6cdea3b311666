"""What an operator does with a chain, on the real API and leader."""

import asyncio
import time

from dkronpy.client.short_form import Part, expand_in_file
from tests.simulation.chains.touched.cluster import Cluster
from tests.simulation.chains.touched.story import Result
from tests.simulation.chains.touched.users import without_threads
from tests.support.virtual_time import on_virtual_clocks

PLAIN = Part((), {"strict": False})
"""The node then gets each command as it was written."""
SERVICE = ("stop", "work", {"name": "start", "on": "always"})


class Operator:
    def __init__(self, directory):
        self.ledger = []
        self.cluster = Cluster(0, directory, self.ledger)
        self.results = self.cluster.node.results = {}
        self.call = self.cluster.call

    @property
    def ran(self):
        return [entry.command for entry in self.ledger]

    async def post(self, path, body=None):
        return (await self.call("POST", path, body)).require()

    async def get(self, path):
        return (await self.call("GET", path)).require()

    async def apply(self, *steps, others=(), options=None, **fields):
        listed = [{"name": each} if isinstance(each, str) else each for each in steps]
        file = {"name": "etl", **fields, "steps": [{"command": each["name"], **each} for each in listed]}
        jobs = [job.fields for each in (file, *others) for job in expand_in_file(Part((), each), PLAIN)]
        return {row["name"]: row for row in await self.post("/v1/apply", {"jobs": jobs, **(options or {})})}

    async def run(self, seconds, name="etl", **body):
        run_id = (await self.post(f"/v1/jobs/{name}/run", body))["run"]["run_id"]
        await asyncio.sleep(seconds)
        return run_id

    async def outcomes(self, name="etl"):
        executions = await self.get(f"/v1/executions?job={name}")
        return [each["reason"] or each["state"] for each in reversed(executions)]


def scenario(test):
    @on_virtual_clocks
    async def run(tmp_path):
        operator = Operator(tmp_path)
        async with operator.cluster.running():
            await asyncio.sleep(1)
            with without_threads():
                await test(operator)

    return run


@scenario
async def test_a_rerun_withdraws_the_approval_that_the_old_try_waits_for(ops):
    await ops.apply("count", {"name": "send", "approval": "admin"}, {"name": "tidy", "on": "always"})
    first = await ops.run(3)
    [old] = await ops.get("/v1/approvals?job=etl")
    count = (await ops.get("/v1/jobs/etl-count/executions"))[0]["run_id"]
    again = await ops.post(f"/v1/jobs/etl-count/runs/{count}/rerun")
    await asyncio.sleep(3)
    assert [each["run_id"] for each in await ops.get("/v1/approvals")] != [old["run_id"]]
    assert (await ops.call("POST", f"/v1/jobs/etl-send/runs/{old['run_id']}/approve")).status == 409
    await ops.post(f"/v1/jobs/etl/runs/{again['run']['run_id']}/approve")
    await asyncio.sleep(3)
    assert (ops.ran, await ops.outcomes()) == (["count", "count", "send", "tidy"], ["superseded", "success"])
    [night] = (await ops.get("/v1/chain-runs?job=etl"))["etl"]["runs"]
    assert (night["run_id"], night["state"]) == (first, "success")


@scenario
async def test_a_rerun_keeps_what_has_succeeded_unless_a_handler_has_undone_it(ops):
    await ops.apply("fetch", "load", "check", {"name": "unload", "on": "failure", "undoes": "load"})
    ops.results["check"] = Result.FAILED
    await ops.run(5)
    assert ops.cluster.node.variables["unload"]["CHAIN_STATUS"] == "failed"
    ops.results.clear()
    await ops.apply("fetch", "load", "check")  # The record still knows what the handler has undone.
    await asyncio.sleep(1)
    answer = await ops.post("/v1/jobs/etl/rerun")
    assert [answer[key] for key in ("kept_steps", "handlers_run")] == [["etl-fetch"], ["etl-unload"]]
    await asyncio.sleep(5)
    assert (ops.ran[4:], await ops.outcomes()) == (["load", "check"], ["failed", "success"])


@scenario
async def test_a_dry_run_does_not_hide_the_failed_night(ops):
    await ops.apply("a", "b", parameters=[{"name": "DRY_RUN", "type": "boolean", "default": False}])
    ops.results["b"] = Result.FAILED
    failed = await ops.run(3)
    ops.results.clear()
    await ops.run(3, parameters={"DRY_RUN": True})
    assert (await ops.post("/v1/jobs/etl/rerun"))["rerun_of"] == failed
    await asyncio.sleep(2)
    assert (ops.ran[4:], ops.cluster.node.variables["b"]["DRY_RUN"]) == (["b"], "false")


@scenario
async def test_a_rerun_with_other_values_leaves_the_night_failed(ops):
    ops.results["b"] = Result.FAILED
    await ops.apply("a", "b", schedule="0 * * * * *", parameters=[{"name": "DRY_RUN", "default": "no"}])
    await asyncio.sleep(63 - time.time_ns() / 1e9 % 60)
    ops.results.clear()
    await ops.post("/v1/jobs/etl/rerun", {"parameters": {"DRY_RUN": "yes"}})
    await asyncio.sleep(3)
    [night] = (await ops.get("/v1/chain-runs?job=etl"))["etl"]["runs"]
    chosen = await ops.post("/v1/jobs/etl/backfill", {"from": night["time"], "policy": "failed", "dry_run": True})
    assert (await ops.outcomes(), night["state"], chosen["fires"]) == (["failed", "success"], "failed", [night["time"]])


@scenario
async def test_a_backfill_leaves_out_the_nights_from_before_a_job_became_a_chain(ops):
    await ops.post("/v1/apply", {"jobs": [{"name": "etl", "command": "a", "strict": False, "schedule": "0 * * * * *"}]})
    await asyncio.sleep(63 - time.time_ns() / 1e9 % 60)
    [night] = await ops.get("/v1/jobs/etl/executions")
    await ops.apply({"name": "a", "renamed_from": "etl"}, "b", schedule="0 * * * * *")
    await asyncio.sleep(1)
    chosen = await ops.post("/v1/jobs/etl/backfill", {"from": night["fire_time"], "dry_run": True})
    assert (chosen["fires"], chosen["left_out"]) == ([], {"succeeded": 1})


@scenario
async def test_a_chain_that_owes_a_clean_up_is_only_deleted_after_a_kill(ops):
    await ops.apply(*SERVICE)
    run_id = await ops.run(1.5)
    assert "dkron job kill etl" in (await ops.call("DELETE", "/v1/jobs/etl")).body["detail"]
    await ops.post(f"/v1/jobs/etl/executions/{run_id}-1/kill")
    await asyncio.sleep(0.5)
    again = await ops.call("POST", f"/v1/jobs/etl/executions/{run_id}-1/kill")
    assert "dkron job kill etl-start" in again.body["detail"]
    await asyncio.sleep(2)
    assert (ops.ran, await ops.outcomes()) == (["stop", "work", "start"], ["cancelled"])
    (await ops.call("DELETE", "/v1/jobs/etl")).require()
    assert await ops.get("/v1/jobs") == []
    await asyncio.sleep(2)
    await ops.post("/v1/deleted-jobs/etl/undelete")
    await ops.run(4)
    assert await ops.outcomes() == ["cancelled", "success"]


@scenario
async def test_a_pruned_chain_stays_until_its_run_has_ended(ops):
    await ops.apply(*SERVICE, options={"applied_set": "shop"})
    await ops.run(0.5)
    await ops.post("/v1/apply", {"jobs": [], "applied_set": "shop", "prune": True, "delete": True, "force": True})
    assert (await ops.get("/v1/jobs/etl"))["retired"]
    await asyncio.sleep(4)
    assert (ops.ran, await ops.get("/v1/jobs")) == (["stop", "work", "start"], [])


@scenario
async def test_an_apply_names_the_runs_with_the_old_version_and_can_end_them(ops):
    await ops.apply(*SERVICE)
    run_id = await ops.run(0.2)
    assert run_id in (await ops.apply("stop", "other", SERVICE[2]))["etl"]["notes"][0]
    await ops.apply("stop", "third", SERVICE[2], options={"end_runs": True})
    await asyncio.sleep(3)
    assert (ops.ran, await ops.outcomes()) == (["stop", "start"], ["cancelled"])
    assert [job["name"] for job in await ops.get("/v1/jobs")] == ["etl", "etl-start", "etl-stop", "etl-third"]


@scenario
async def test_a_chain_that_is_renamed_while_it_runs_goes_on(ops):
    await ops.apply(*SERVICE)
    await ops.run(0.5)
    await ops.post("/v1/jobs/etl/rename", {"name": "feed"})
    await asyncio.sleep(5)
    assert (ops.ran, await ops.outcomes("feed")) == (["stop", "work", "start"], ["success"])


@scenario
async def test_other_jobs_come_before_and_after_the_whole_chain(ops):
    others = [{"name": "feed", "command": "feed"}, {"name": "report", "command": "report", "depends_on": "etl"}]
    await ops.apply(*SERVICE, depends_on="feed", others=others)
    run_id = await ops.run(6, "feed")
    assert ops.ran == ["feed", "stop", "work", "start", "report"]
    assert ops.cluster.node.variables["stop"]["PARENT_JOB"] == "feed"
    view = await ops.get(f"/v1/jobs/feed/runs/{run_id}/chain")
    assert (view["state"], [(step["job_name"], *step["parents"]) for step in view["steps"]]) == (
        "success",
        [("feed",), ("etl-stop", "feed"), ("etl-work", "etl-stop"), ("etl-start", "etl-work"), ("report", "etl-start")],
    )


@scenario
async def test_a_step_that_is_run_by_hand_is_found_under_the_id_that_the_caller_got(ops):
    await ops.apply(*SERVICE, approval="admin")
    run_id = await ops.run(1, "etl-work")
    assert (await ops.get(f"/v1/jobs/etl-work/runs/{run_id}"))["state"] == "waiting"
    await ops.post(f"/v1/jobs/etl-work/runs/{run_id}/approve")
    await asyncio.sleep(3)
    assert (ops.ran, (await ops.get(f"/v1/jobs/etl-work/runs/{run_id}"))["success"]) == (["work", "start"], True)


@scenario
async def test_a_run_that_begins_after_an_approval_asks_for_it_unless_it_keeps_what_was_approved(ops):
    await ops.apply(
        {"name": "a"}, {"name": "check", "approval": "admin"}, "pay", parameters=[{"name": "SUM", "default": "1"}]
    )
    await ops.run(2, "etl-pay")
    [asked] = await ops.get("/v1/approvals")
    assert (asked["job_name"], asked["role"], ops.ran) == ("etl-pay", "admin", [])
    await ops.post(f"/v1/jobs/etl-pay/runs/{asked['run_id']}/reject")
    ops.results["pay"] = Result.FAILED
    run_id = await ops.run(2)
    await ops.post(f"/v1/jobs/etl/runs/{run_id}/approve")
    for body in ({}, {"parameters": {"SUM": "9999"}}):
        await asyncio.sleep(3)
        await ops.post("/v1/jobs/etl/rerun", body)
    await asyncio.sleep(3)
    assert (ops.ran, [each["env"] for each in await ops.get("/v1/approvals")]) == (
        ["a", "check", "pay", "pay"],
        [{"SUM": "9999"}],
    )


@scenario
async def test_a_line_of_200_steps_runs_and_is_rerun_from_its_last_step(ops):
    names = [f"s{number}" for number in range(200)]
    await ops.apply(*names)
    ops.results["s199"] = Result.FAILED
    await ops.run(210)
    ops.results.clear()
    await ops.post("/v1/jobs/etl/rerun")
    await asyncio.sleep(3)
    assert (ops.ran, await ops.outcomes()) == ([*names, "s199"], ["failed", "success"])
