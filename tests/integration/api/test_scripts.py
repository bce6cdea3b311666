"""The forms in which the API takes scripts, and who may try an unsaved job."""

from typing import Any

import pytest
from aiohttp.test_utils import TestClient

from dkronpy.api.jobs.dialects import Dialect
from dkronpy.core.model.runs.execution import Execution, ExecutionState, ParentRun, TriggerOrigin
from dkronpy.core.values.fields import SpecError
from tests.integration.api.conftest import problem
from tests.support.agents.api_node import ApiNode
from tests.support.agents.signed_in import SignedIn
from tests.support.valid_job import valid_job

JOB = {"name": "a", "schedule": "@daily"}


async def test_a_top_level_script_is_stored_patched_and_found(api: TestClient) -> None:
    created = await (await api.post("/v1/jobs", json={**JOB, "script": "date\n"})).json()
    assert (created["executor"], created["executor_config"]) == ("shell", {"script": "date\n", "strict": "true"})
    assert "warnings" not in created
    patched = await (await api.patch("/v1/jobs/a", json={"script": "export PGPASSWORD=hunter22\npg_dump\n"})).json()
    assert [warning["field"] for warning in patched["warnings"]] == ["executor_config.script"]
    (found,) = await (await api.get("/v1/jobs?search=pg_dump&scripts=false")).json()
    assert found["executor_config"] == {"strict": "true"}


@pytest.mark.parametrize(
    ("fields", "option", "fix"),
    [
        ({"script": "./backup.sh"}, "script", "dkron apply"),
        ({"script_file": "backup.sh"}, "script_file", "dkron apply"),
        ({"script": "date", "executor": "docker", "executor_config": {"image": "a"}}, "script", "shell to true"),
    ],
)
async def test_a_wrong_guess_gets_the_fix(api: TestClient, fields: dict[str, Any], option: str, fix: str) -> None:
    field = f"executor_config.{option}"
    assert fix in await problem(await api.post("/v1/jobs", json=JOB | fields), 400, field)
    assert fix in await problem(await api.post("/v1/apply", json={"jobs": [JOB | fields]}), 400, f"jobs.0.{field}")


def test_a_restore_stores_no_name_of_a_file() -> None:
    with pytest.raises(SpecError, match="script_file"):
        valid_job({**JOB, "script_file": "notes.txt"}, Dialect.BACKUP)


async def test_roles_apply_to_a_trial_as_to_the_saved_job(signed_in: SignedIn) -> None:
    await signed_in.role("ours", level="editor", jobs=["a", "taken"], owners=["ann"], users=["ann"])
    await signed_in.role("theirs", level="editor", owners=["bob"])
    await signed_in.job("taken", owner="bob")
    ann, bob = await signed_in.token("ann", "ours"), await signed_in.token("bob", "theirs")
    runner = await signed_in.token("runner", "runner")
    job = {"name": "a", "owner": "ann", "script": "whoami", "executor_config": {"su": "ann", "env": "A=private"}}

    await problem(await runner.post("/v1/trials", json=job), 403)
    await problem(await ann.post("/v1/trials", json={**job, "executor_config": {}}), 403, "executor_config.su")
    await problem(await ann.post("/v1/trials", json={**job, "name": "taken"}), 403, "name")
    with_secret = {**job, "executor_config": {"su": "ann", "env": {"A": "{{secret: b}}"}}}
    await problem(await ann.post("/v1/trials", json=with_secret), 400)

    trial = await (await ann.post("/v1/trials", json=job)).json()
    path = f"/v1/jobs/{trial['job_name']}/runs/{trial['run_id']}"
    assert (await (await ann.get(path)).json())["state"] == "waiting"
    await problem(await bob.get(path), 404)
    execution = Execution(trial["job_name"], trial["group"], 1, "node1", ExecutionState.RUNNING)
    await signed_in.node.fly(execution)
    assert "run" in (await (await ann.get("/v1/whoami", params={"job": trial["job_name"]})).json())["allows"]
    kill = f"/v1/jobs/{trial['job_name']}/executions/{execution.id}/kill"
    assert [(await person.post(kill)).status for person in (bob, ann)] == [404, 200]
    (event,) = (each.value for each in signed_in.node.mirror.audit_events.values() if each.value.action == "ran")
    values = {change.field: change.new for change in event.changes}
    assert (event.by, values["executor_config.script"], values["executor_config.env.A"]) == ("ann", "whoami", "***")


async def test_a_repeated_request_starts_one_trial(api: TestClient, node: ApiNode) -> None:
    request: dict[str, Any] = {"json": {**JOB, "script": "date"}, "headers": {"Idempotency-Key": "once"}}
    first, second = [await (await api.post("/v1/trials", **request)).json() for _ in range(2)]
    assert (first, len(node.mirror.triggers)) == (second, 1)


async def test_a_trial_that_cannot_run_is_refused(api: TestClient, node: ApiNode) -> None:
    job = {**JOB, "executor": "shell", "executor_config": {"command": "date"}}
    assert "tags" in await problem(await api.post("/v1/trials", json={**job, "tags": {"no": "where"}}), 409)
    assert not node.mirror.states


# ---- What a trial gets from the job's parents.

STEP = {"name": "step", "script": "date", "parent_job": "a"}


async def finish_parent(node: ApiNode, group: int, state: ExecutionState, host: str = "x") -> None:
    await node.finish(Execution("a", group, 1, host, state, fire=group, finished=group, return_data=str(group)))


async def try_step(api: Any, node: ApiNode, **fields: Any) -> tuple[TriggerOrigin, list[str]]:
    """Return what the trial gets, and its warnings."""
    trial = await (await api.post("/v1/trials", json=STEP | fields)).json()
    trigger = node.mirror.triggers[trial["job_name"], trial["group"]].value
    return trigger.origin, [warning["message"] for warning in trial["warnings"]]


async def test_a_trial_gets_the_newest_run_that_meets_its_condition(api: TestClient, node: ApiNode) -> None:
    await api.post("/v1/jobs", json={**JOB, "script": "date"})
    origin, (warning,) = await try_step(api, node)
    assert not origin.parents
    assert "nothing from a" in warning
    for group in (1, 2, 3):
        await finish_parent(node, group, ExecutionState.SUCCESS)
    await finish_parent(node, 3, ExecutionState.FAILED, "y")
    await finish_parent(node, 4, ExecutionState.SKIPPED)
    origin, warnings = await try_step(api, node)
    assert origin.chain is not None
    assert ([run.return_data for run in origin.parents], origin.chain.time, warnings) == ([{"x": "2"}], 2, [])
    origin, _ = await try_step(api, node, parent_job="", depends_on=[{"job": "a", "on": "failure"}])
    assert [run.run_id for run in origin.parents] == [3]


async def test_a_trial_gets_what_an_earlier_run_got(api: TestClient, node: ApiNode) -> None:
    await api.post("/v1/jobs", json={**JOB, "script": "date"})
    await api.post("/v1/jobs", json=STEP)
    parents = (ParentRun("a", 1, return_data={"x": "1"}),)
    await node.finish(
        Execution("step", 2, 1, "x", ExecutionState.FAILED, fire=2, origin=TriggerOrigin(parents=parents))
    )
    await finish_parent(node, 3, ExecutionState.SUCCESS)
    origin, warnings = await try_step(api, node, inputs_of="2")
    assert origin.chain is not None
    assert (origin.parents, origin.chain.past_time, warnings) == (parents, 2, [])
    for wrong in ("7", "x", "9" * 30, [2]):
        await problem(await api.post("/v1/trials", json={**STEP, "inputs_of": wrong}), 400, "inputs_of")


async def test_a_trial_gets_no_results_that_its_user_may_not_read(signed_in: SignedIn) -> None:
    await signed_in.role("ours", level="editor", jobs=["step"])
    await signed_in.role("glance", level="viewer", jobs=["a"], output=False)
    await signed_in.job("a")
    await finish_parent(signed_in.node, 1, ExecutionState.SUCCESS)
    origin, (warning,) = await try_step(await signed_in.token("ann", "ours", "glance"), signed_in.node)
    assert not origin.parents
    assert "roles" in warning


@pytest.mark.parametrize("path", ["/v1/jobs", "/v1/apply"])
async def test_a_saved_step_notes_the_parents_that_its_author_may_not_read(signed_in: SignedIn, path: str) -> None:
    await signed_in.role("ours", level="editor", jobs=["step"])
    await signed_in.role("glance", level="viewer", jobs=["a"], output=False)
    await signed_in.role("read", level="viewer", jobs=["a"], output=True)
    await signed_in.job("a")
    for role, private in (("glance", ("a",)), ("read", ())):
        user = await signed_in.token(role, "ours", role)
        step = {**STEP, "script": f"echo {role} $PARENT_DATA\n"}
        response = await user.post(path, json=step if path == "/v1/jobs" else {"jobs": [step]})
        assert ("no return data from a" in await response.text()) == bool(private)
        assert signed_in.node.mirror.jobs["step"].value.private_parents == private
