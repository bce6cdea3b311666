"""A stored chain as one entry of the list of jobs, and its history."""

from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.values.units import SECOND
from tests.integration.api.conftest import job
from tests.integration.api.runs.test_executions import NOW, create, listed, ran


async def test_a_chain_is_listed_once_and_its_runs_from_before_it_had_records_are_paged(node, api) -> None:
    steps = [job(chain="etl", first_step=True), job("after", schedule="", parent_job="job1", chain="etl")]
    assert await (await api.post("/v1/apply", json={"jobs": steps, "chains": ["etl"]})).json()
    await create(api, name="alone")
    assert [job["name"] for job in await listed(api, "/v1/jobs?fold_chains=true")] == ["alone", "etl"]
    assert [job["name"] for job in await listed(api, "/v1/jobs?fold_chains=true&q=after")] == ["etl"]
    assert (await api.patch("/v1/jobs/etl", json={"disabled": True})).status == 200
    assert [job["name"] for job in await listed(api, "/v1/jobs?fold_chains=true&disabled=false")] == ["alone"]
    assert [job["name"] for job in await listed(api, "/v1/jobs?fold_chains=true&disabled=true&q=after")] == ["etl"]
    for age in (3, 2, 1):
        await node.finish(ran(NOW - age * 60 * SECOND, ExecutionState.FAILED), b"")
    path = "/v1/chain-runs?job=job1&job=after&job=alone&limit=2"
    [(first, newest)] = (await (await api.get(path)).json()).items()
    assert (first, newest["steps"], [run["state"] for run in newest["runs"]]) == (
        "job1",
        ["after", "job1"],
        ["failed"] * 2,
    )
    assert {(run["job_name"], run["outcome"], run["error"]) for run in newest["runs"]} == {
        ("job1", "failed", "job1 did not succeed")
    }
    older = (await (await api.get(f"{path}&until={newest['older']}")).json())["job1"]
    assert ([run["run_id"] for run in older["runs"]], older["older"]) == ([str(NOW - 180 * SECOND)], None)
