"""/v1/drill, with servers that only say what the test tells them."""

from dataclasses import dataclass, field
from typing import Any

import pytest
from aiohttp.test_utils import TestClient

from dkronpy.core.model.names import DRILL_JOB_NAME
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.model.records import Epoch
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.features.drill.model import SETTLE_TIMEOUT_NS, DrillFault, DrillServerStatus, FaultInjection
from dkronpy.features.drill.service import DrillService
from dkronpy.features.reports.receivers import end_report_receivers
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Put
from tests.integration.api.conftest import NOW, SECOND, create, problem, recorded
from tests.support.agents.api_node import NODE, ApiNode

KILL = {"fault": "kill"}
AT = NOW + 2_900_000_000
OTHER = Member("node2", "127.0.0.2", 8946, {"server": "true"})
BACK = NOW + 4 * SECOND
FIRES = range(NOW + SECOND, NOW + 7 * SECOND, SECOND)
"""Those of the probe, if the server is back at `BACK`."""


@dataclass
class FakeServers:
    conditions: dict[str, DrillServerStatus] = field(default_factory=dict)
    strikes: list[FaultInjection] = field(default_factory=list)

    async def ask(self, server: Member, strike: FaultInjection | None) -> DrillServerStatus:
        self.strikes += [] if strike is None else [strike]
        return self.conditions.get(server.name, DrillServerStatus(100))


@pytest.fixture
def servers(monkeypatch: pytest.MonkeyPatch) -> FakeServers:
    servers = FakeServers()
    monkeypatch.setattr(DrillService, "request_status", servers.ask)
    return servers


@pytest.fixture(autouse=True)
async def _two_servers(servers: FakeServers, node: ApiNode) -> None:
    node.servers = servers
    node.cluster.others = [OTHER]
    await node.write(Put(node.keys.epoch(), encode(Epoch(1, NODE, 0))))


async def begin(api: TestClient, **fields: Any) -> Any:
    async with api.post("/v1/drill", json=KILL | fields) as response:
        assert response.status == 200, await response.text()
        return await response.json()


async def result(api: TestClient) -> Any:
    async with api.get("/v1/drill") as response:
        assert response.status in (200, 204), await response.text()
        return await response.json() if response.status == 200 else None


async def probed(node: ApiNode) -> None:
    for fire in FIRES:
        await node.finish(
            Execution(
                DRILL_JOB_NAME, fire, 1, OTHER.name, ExecutionState.SUCCESS, fire=fire, started=fire, finished=fire
            )
        )


async def test_a_dry_run_changes_nothing(node: ApiNode, api: TestClient) -> None:
    drill = await begin(api, fault="freeze", dry_run=True)
    assert (drill["node"], drill["others"], drill["duration"], drill["no_probe"]) == (NODE, ["node2"], "10s", "")
    assert (node.servers.strikes, dict(node.mirror.jobs)) == ([], {})


async def test_a_drill_is_recorded_and_its_probe_expires_and_tells_nobody(node: ApiNode, api: TestClient) -> None:
    await begin(api, fault="freeze", duration="5s", node=NODE)
    assert node.servers.strikes == [FaultInjection(DrillFault.FREEZE, NODE, 1, AT, 5 * SECOND)]
    probe = node.mirror.jobs[DRILL_JOB_NAME].value
    assert (probe.notify.to, probe.expires_at) == ((), AT + 67 * SECOND)
    hooked = node.settings.with_values(cronitor_endpoint="http://127.0.0.1:1")
    assert [*end_report_receivers(hooked, probe)] == []
    act = ("drilled", NODE, "freeze for 5s")
    await recorded(
        node, lambda: act in [(a.value.action, a.value.name, a.value.detail) for a in node.mirror.audit_events.values()]
    )
    assert "another drill is under way" in await problem(await api.post("/v1/drill", json=KILL), 409)


@pytest.mark.parametrize(
    ("body", "field"),
    [
        ({}, "fault"),
        ({"fault": ["kill"]}, "fault"),
        (KILL | {"dryrun": True}, "dryrun"),
        (KILL | {"dry_run": "true"}, "dry_run"),
        (KILL | {"node": 1}, "node"),
        (KILL | {"duration": "5s"}, "duration"),
        ({"fault": "freeze", "duration": "1h"}, "duration"),
        ({"fault": "freeze", "duration": 5}, "duration"),
    ],
)
async def test_mistakes_harm_nobody(node: ApiNode, api: TestClient, body: dict[str, Any], field: str) -> None:
    assert await problem(await api.post("/v1/drill", json=body), 400, field)
    assert node.servers.strikes == []


async def test_a_cluster_that_is_not_fit_is_refused(node: ApiNode, api: TestClient) -> None:
    async def refusal(**fields: str) -> str:
        return await problem(await api.post("/v1/drill", json=KILL | fields), 409)

    assert "node1 leads now, not node2" in await refusal(node="node2")
    node.servers.conditions[NODE] = DrillServerStatus(1)
    assert "process 1" in await refusal()
    node.cluster.leader_name = None
    assert "no server leads" in await refusal()
    node.servers.conditions["node2"] = DrillServerStatus(7, ("its clock is wrong",))
    assert "node2: its clock is wrong" in await refusal()
    node.cluster.others = [OTHER.with_status(MemberStatus.FAILED)]
    assert "node2: it is not alive" in await refusal()
    await node.catalog.controls.pause(reason="", by="anna")
    assert "paused" in await refusal()
    node.cluster.others = [OTHER.with_status(MemberStatus.LEFT)]
    assert "no other server" in await refusal()
    await create(api, DRILL_JOB_NAME)
    assert "give that job another name" in await refusal()
    assert node.servers.strikes == []


async def test_the_probe_is_off_where_it_could_not_run(node: ApiNode, api: TestClient) -> None:
    node.servers.conditions["node2"] = DrillServerStatus(7, no_probe="allow-commands does not have this command")
    assert (await begin(api))["no_probe"] == "on node2, allow-commands does not have this command"
    assert node.mirror.jobs[DRILL_JOB_NAME].value.disabled


async def test_the_result_waits_for_the_server_and_for_every_fire(node: ApiNode, api: TestClient) -> None:
    assert await problem(await api.get("/v1/drill"), 404)
    await create(api, "mine", schedule="*/5 * * * * *")
    await begin(api)
    await probed(node)
    await node.write(Put(node.keys.epoch(), encode(Epoch(2, "node2", AT + SECOND // 4))))
    node.now = BACK + 3 * SECOND
    assert await result(api) is None
    node.servers.conditions = {
        NODE: DrillServerStatus(8, awake=BACK),
        "node2": DrillServerStatus(7, ledger=(*FIRES, FIRES[2])),
    }
    assert await result(api) is None
    node.now += SETTLE_TIMEOUT_NS
    shown = await result(api)
    assert [(one["job"], one["count"], one["first"]) for one in shown["missed"] + shown["twice"]] == [
        ("mine", 1, "2026-11-18T11:06:45Z"),
        (DRILL_JOB_NAME, 1, "2026-11-18T11:06:43Z"),
    ]
    figures = ("passed", "leader", "takeover_seconds", "back_seconds", "pid", "fires", "witnessed")
    assert [shown[name] for name in figures] == [False, "node2", 0.25, 1.1, 8, 7, 7]


@pytest.mark.parametrize(
    ("retention", "is_missed"),
    [
        ({"age": "10s"}, False),
        ({"failed_age": "10s"}, False),
        ({"failed_count": 1}, False),
        ({"size": "15B"}, False),
        ({"age": "1h", "failed_age": "1h", "failed_count": 2, "size": "1MB"}, True),
    ],
)
async def test_a_run_that_the_retention_may_have_deleted_is_not_missed(
    node: ApiNode, api: TestClient, retention: dict[str, Any], is_missed: bool
) -> None:
    await create(api, "mine", schedule="*/3 * * * * *", retention=retention)
    await begin(api)
    await probed(node)
    fire = NOW + 5 * SECOND  # the second of its two fires
    await node.finish(
        Execution("mine", fire, 1, NODE, ExecutionState.FAILED, fire=fire, started=fire, finished=fire, output_size=10)
    )
    node.servers.conditions[NODE] = DrillServerStatus(8, awake=BACK)
    node.now = BACK + 3 * SECOND + SETTLE_TIMEOUT_NS
    shown = await result(api)
    assert (shown["passed"], [one["job"] for one in shown["missed"]]) == (not is_missed, ["mine"] * is_missed)


async def test_a_server_that_stays_away_fails_the_drill(node: ApiNode, api: TestClient) -> None:
    await node.catalog.controls.drain("node2", by="anna")
    assert (await begin(api))["no_probe"] == "the other servers are drained"
    await node.finish(Execution("long", 5, 1, NODE, ExecutionState.LOST, finished=BACK, error="its runner is gone"))
    node.now = node.servers.strikes[0].latest_end
    shown = await result(api)
    assert (shown["passed"], shown["back_seconds"], shown["missed"]) == (False, None, [])
    assert [(one["job"], one["detail"]) for one in shown["lost"]] == [("long", "on node1: its runner is gone")]


async def test_a_drill_without_a_fault_has_no_result(node: ApiNode, api: TestClient) -> None:
    await begin(api)
    node.now, node.servers.conditions[NODE] = BACK, DrillServerStatus(7, spared="it no longer leads")
    assert "unharmed: it no longer leads" in await problem(await api.get("/v1/drill"), 409)
