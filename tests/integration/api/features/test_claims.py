"""The API's summaries agree with the records that they sum up."""

import pytest
from aiohttp.test_utils import TestClient
from msgspec.structs import replace

from dkronpy.core.model.runs.execution import ExecutionState, Reason, Trigger
from dkronpy.core.values.times import format_rfc3339
from tests.integration.api.conftest import NOW, SECOND, create
from tests.integration.api.features.test_period import HOUR, MINUTE, _fresh, look, run  # noqa: F401
from tests.integration.api.runs.test_explain import explain
from tests.support.agents.api_node import ApiNode
from tests.support.agents.signed_in import SignedIn


async def test_fires_without_a_node_count_as_missed(node: ApiNode, api: TestClient) -> None:
    await create(api)
    overlap = run("job1", 2 * HOUR, ExecutionState.SKIPPED)
    five = replace(run("job1", HOUR, ExecutionState.SKIPPED), reason=Reason.NO_TARGET, count=5, last=NOW - MINUTE)
    await node.history.write([run("job1", 3 * HOUR, ExecutionState.MISSED), overlap, five], [])
    assert (await look(api))["total"] == {"success": 0, "failed": 0, "killed": 0, "missed": 6, "skipped": 1}
    for missed, counts in {"true": [5, 1], "false": [1]}.items():
        listed = await (await api.get("/v1/executions", params={"missed": missed})).json()
        assert [one["count"] for one in listed] == counts


async def test_a_question_about_a_second_is_not_answered_with_another_run(node: ApiNode, api: TestClient) -> None:
    await create(api, disabled=True)
    minute = NOW - NOW % MINUTE + MINUTE
    node.now = minute + MINUTE
    await node.finish(replace(run("job1", NOW - minute - 30 * SECOND), trigger=Trigger.MANUAL))
    assert (await explain(api, format_rfc3339(minute), minute="true"))["verdict"] == "ran"
    found = await explain(api, format_rfc3339(minute + 10 * SECOND), minute="true")
    assert found["verdict"] == "no_fire"
    assert "the job was disabled" in found["explanation"]


@pytest.mark.parametrize(
    ("state", "line"), [(ExecutionState.FAILED, "ERROR no quota"), (ExecutionState.SUCCESS, "cleanup done")]
)
async def test_a_failed_run_is_listed_with_its_error(
    node: ApiNode, api: TestClient, state: ExecutionState, line: str
) -> None:
    await create(api)
    await node.finish(run("job1", HOUR, state), b"ERROR no quota\n" + b"removing a file\n" * 20 + b"cleanup done\n")
    assert [one["last_line"] for one in await (await api.get("/v1/executions?last_line=true")).json()] == [line]


async def test_the_audit_log_names_a_revoked_token(signed_in: SignedIn) -> None:
    ci = await signed_in.token("ci", "viewer")
    await signed_in.admin.delete("/v1/tokens/ci")
    assert (await ci.get("/v1/jobs")).status == 401
    refusals = await (await signed_in.admin.get("/v1/activity?allowed=false")).json()
    assert [(one["by"], one["detail"]) for one in refusals] == [("ci", "GET /v1/jobs, with a revoked or expired token")]
