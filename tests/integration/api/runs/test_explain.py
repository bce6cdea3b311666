"""Why a job ran, did not run, ran late or will run: the verdict, and what people read."""

from typing import Any

import msgspec
import pytest
from aiohttp.test_utils import TestClient

from dkronpy.api.app import MAINTENANCE_KEY
from dkronpy.cluster.node.reachability import PortReport
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.model.records import Cursor, Sweep
from dkronpy.core.model.runs.execution import (
    Execution,
    ExecutionState,
    ParentRun,
    Reason,
    ReasonDetails,
    Trigger,
    TriggerOrigin,
)
from dkronpy.core.model.runs.statistics import ExecutionSummary
from dkronpy.core.options import executors
from dkronpy.core.options.options import PluginDescription
from dkronpy.core.planner.why_not import WhyNot
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Put
from tests.integration.api.conftest import NOW, SECOND, create, problem
from tests.integration.api.runs.test_executions import ran
from tests.support.agents.api_node import NODE, ApiNode
from tests.support.mentions import Mentions

DUE = NOW + 10 * SECOND
"""The first fire of a job that runs every 10 s: 11:06:50."""


async def explain(api: TestClient, at: str = "", job: str = "job1", **query: str) -> dict[str, Any]:
    query = {**query, "at": at} if at else query
    async with api.get(f"/v1/jobs/{job}/explain", params=query) as response:
        assert response.status == 200, await response.text()
        return await response.json()


def idle(group: int, state: ExecutionState, reason: str, **fields: Any) -> Execution:
    return Execution("job1", group, state=state, reason=reason, fire=group, decided=group, **fields)


async def words(node: ApiNode, api: TestClient, *executions: Execution, at: str = "2026-11-18T11:06:50Z") -> str:
    """Return what the API says about these executions, without the time at the beginning."""
    await create(api)
    node.now = NOW + 65 * SECOND
    for execution in executions:
        await (node.finish(execution) if execution.state.is_final else node.fly(execution))
    return (await explain(api, at))["explanation"].removeprefix("Wed 18 Nov, 11:06:50 UTC: ")


async def test_a_future_fire(node: ApiNode, api: TestClient) -> None:
    await create(api)
    found = await explain(api)
    assert (found["verdict"], found["fire_time"]) == ("will_run", "2026-11-18T11:06:50Z")
    assert found["explanation"] == Mentions(f"Wed 18 Nov, 11:06:50 UTC … will run on {NODE}.")
    assert (found["definition"]["schedule"], found["definition_by"]) == ("@every 10s", "api")
    found = await explain(api, "2026-11-18T11:06:55Z")
    assert (found["verdict"], found["fire_time"], found["next"]) == ("no_fire", None, "2026-11-18T11:07:00Z")
    await api.post("/v1/pause", json={"reason": "moving house"})
    found = await explain(api)
    assert found["verdict"] == "will_not_run"
    assert found["explanation"] == Mentions("someone has paused … (moving house) … Resume")
    await api.post("/v1/unpause")
    await create(api, tags={"role": "web"})
    found = await explain(api)
    assert found["verdict"] == "will_not_run"
    assert found["explanation"] == Mentions("no live node … (role=web) … Start")
    await create(api, concurrency="forbid")
    await node.fly(ran(NOW, ExecutionState.RUNNING))
    node.cluster.leader_name = None
    found = await explain(api)
    assert found["verdict"] == "will_run"
    assert found["explanation"] == Mentions("server leads … still running … skipped")
    await node.state("job1", spent=True)
    assert (await explain(api))["verdict"] == "will_run", "the job is no longer ephemeral"
    await create(api, ephemeral=True)
    assert (await explain(api))["verdict"] == "will_not_run"


async def test_a_future_fire_without_its_node(node: ApiNode, api: TestClient) -> None:
    async def told(**fields: Any) -> str:
        await create(api, tags={"node": "db1"}, **fields)
        found = await explain(api)
        assert found["verdict"] == "will_not_run"
        return found["explanation"].partition("because ")[2]

    unknown = "no live node has the job's tags (node=db1). Start a node with these tags, or change the tags."
    assert await told() == unknown, "the fire does not wait for a node that nobody knows"
    executors.register_installed(PluginDescription("docker"))
    lacking = Mentions("no live node … docker … Start")
    assert await told(executor="docker", executor_config={}) == lacking
    mark = ExecutionSummary("5-1-db1", 5, 5, 6, 0)
    await node.state("job1", last_good=mark)
    assert await told() == Mentions("db1 is away … 1m")
    await node.state("job1", last_good=None)
    node.cluster.others = [Member("db1", "10.0.0.9", 8946, {"node": "db1"}, MemberStatus.FAILED)]
    assert await told(catchup={"window": "10m"}) == Mentions("db1 is away … 10m")
    assert await told(catchup={"policy": "none"}) == "db1 is away. Start it again."
    assert (await api.post("/v1/nodes/db1/drain")).status == 200
    assert await told() == Mentions("db1 (drained) is away … Start db1 … dkron node undrain db1")


@pytest.mark.parametrize(
    ("fields", "says"),
    [
        ({"disabled": True}, "the job is disabled."),
        (
            {"schedule": "", "parent_job": "p"},
            "no schedule … success of p",
        ),
        ({"starts_at": "2026-11-18T12:00:00Z"}, "starts … 18 Nov, 12:00 UTC"),
        ({"expires_at": "2026-11-18T11:06:45Z"}, "expired … 18 Nov, 11:06:45 UTC"),
        ({"schedule": "@every 7s"}, "is due … “Every 7s”."),
        (
            {"schedule": "0 30 2 * * *", "timezone": "Europe/Berlin"},
            "“At 02:30” in Europe/Berlin",
        ),
    ],
)
async def test_why_there_is_no_fire(api: TestClient, fields: dict[str, Any], says: str) -> None:
    await create(api, "p")
    await create(api, **fields)
    found = await explain(api, "2026-11-18T11:06:50Z", timezone="UTC")
    assert (found["verdict"], found["explanation"]) == ("no_fire", Mentions(f"11:06:50 UTC … {says}"))


async def test_a_change_that_removed_the_fire(node: ApiNode, api: TestClient) -> None:
    await create(api)
    node.now = NOW + 5 * SECOND
    await create(api, schedule="@every 1h")
    node.now = NOW + 15 * SECOND
    says = (await explain(api, "2026-11-18T11:06:50Z"))["explanation"]
    changed = "someone changed … 11:06:45"
    assert says == Mentions(f"was due … “Every 1h” … {changed}")
    await create(api, disabled=True)
    node.now = NOW + 25 * SECOND
    says = (await explain(api, "2026-11-18T11:07:00Z"))["explanation"]
    assert says == Mentions("someone disabled … 11:06:55")


async def test_a_past_fire(node: ApiNode, api: TestClient) -> None:
    await create(api)
    found = await explain(api, "2026-11-18T11:06:30Z")
    assert found["verdict"] == "no_job"
    assert found["explanation"] == Mentions("someone created … 11:06:40")
    node.now = NOW + 65 * SECOND
    assert (await explain(api, "2026-11-18T11:06:50Z"))["verdict"] == "undecided"
    await node.finish(ran(NOW + 10 * SECOND, ExecutionState.FAILED), b"x")
    await node.fly(ran(NOW + 20 * SECOND, ExecutionState.RUNNING))
    await node.finish(idle(NOW + 30 * SECOND, ExecutionState.SKIPPED, "overlap"))
    await node.finish(idle(NOW + 40 * SECOND, ExecutionState.MISSED, "outside_window", last=NOW + 50 * SECOND, count=2))
    found = await explain(api, "2026-11-18T11:06:50.5Z")
    assert (found["verdict"], found["fire_time"]) == ("ran", "2026-11-18T11:06:50Z")
    assert found["explanation"] == Mentions(f"11:06:50 … failed on {NODE} … exit code 3")
    assert [e["state"] for e in found["executions"]] == ["failed"]
    assert (await explain(api, "2026-11-18T11:07:00Z"))["verdict"] == "in_flight"
    assert (await explain(api, "2026-11-18T11:07:10Z"))["verdict"] == "skipped"
    for at in ("2026-11-18T11:07:20Z", "2026-11-18T11:07:30Z"):
        found = await explain(api, at)
        assert (found["verdict"], found["fire_time"]) == ("missed", at)
        assert found["explanation"] == Mentions("2 scheduled runs … 11:07:30")
    assert (await explain(api, "2026-11-18T11:07:25Z"))["verdict"] == "no_fire"


@pytest.mark.parametrize(
    ("reason", "detail", "says"),
    [
        (
            Reason.OVERLAP,
            ReasonDetails(in_flight=NOW),
            "11:06:40 … still running … overlap",
        ),
        (Reason.PAUSED, "", "all scheduling was paused."),
        (Reason.EXCLUDED, ReasonDetails(calendar="company"), "calendar company excludes that time."),
        (Reason.NO_TARGET, "", "no live node could … Start"),
        (Reason.NO_TARGET, ReasonDetails(executor="docker"), "no live node … docker … Start"),
        (
            Reason.OUTSIDE_WINDOW,
            "",
            "no server … catch-up window of 1m",
        ),
        (
            Reason.SUPERSEDED,
            ReasonDetails(newer=NOW),
            "11:06:40 … replaced … newest",
        ),
        (
            Reason.QUEUE_FULL,
            "5 of 5 runs wait",
            "queue_limit",
        ),
        (Reason.DELETED, "", "deleted"),
    ],
)
async def test_why_a_fire_did_not_run(
    node: ApiNode, api: TestClient, reason: Reason, detail: ReasonDetails | str, says: str
) -> None:
    skipped = WhyNot(reason, detail).apply_to(
        idle(DUE, ExecutionState.SKIPPED, reason), ExecutionState.SKIPPED, finished=DUE
    )
    assert (await words(node, api, skipped)) == Mentions(f"did not run … {says}")


async def test_a_missed_fire_names_the_nodes_that_were_away(node: ApiNode, api: TestClient) -> None:
    missed = idle(DUE, ExecutionState.MISSED, Reason.NO_TARGET, error="db1 was away", finished=DUE)
    says = Mentions("did not run … db1 was away … Start")
    assert (await words(node, api, missed)) == says


@pytest.mark.parametrize(
    ("reason", "detail", "until", "says"),
    [
        (Reason.OVERLAP, ReasonDetails(in_flight=NOW), 0, "11:06:40 … still running"),
        (Reason.GROUP_FULL, ReasonDetails(full_groups=("db", "web")), 0, "db, web … taken"),
        (
            Reason.NO_TARGET,
            "db1 is away",
            NOW + 80 * SECOND,
            "db1 is away … gives up … 11:08",
        ),
    ],
)
async def test_why_a_run_waits(
    node: ApiNode, api: TestClient, reason: Reason, detail: ReasonDetails | str, until: int, says: str
) -> None:
    waiting = WhyNot(reason, detail).apply_to(
        idle(DUE, ExecutionState.QUEUED, reason), ExecutionState.QUEUED, not_before=until
    )
    assert await words(node, api, waiting) == Mentions(f"waiting … {says}")


async def test_results_on_several_nodes(node: ApiNode, api: TestClient) -> None:
    first = [
        ran(DUE, ExecutionState.FAILED, node="c"),
        ran(DUE, ExecutionState.FAILED, node="d"),
        ran(DUE, node="a"),
        ran(DUE, node="b"),
    ]
    found = await words(node, api, *first, ran(DUE, node="d", attempt=2))
    assert found == Mentions("succeeded on a and b … failed on c (exit code 3) … succeeded on d at attempt 2")


async def test_when_a_retry_is_due(node: ApiNode, api: TestClient) -> None:
    queued = idle(DUE, ExecutionState.QUEUED, "", attempt=2, node="node1", not_before=DUE + 3600 * SECOND)
    found = await words(node, api, ran(DUE, ExecutionState.FAILED), queued)
    assert found == Mentions("waits to be tried again on node1 … due on Wed 18 Nov, 12:06:50")


async def test_a_result_that_has_replaced_a_loss(node: ApiNode, api: TestClient) -> None:
    late = msgspec.structs.replace(ran(DUE), replaced=(f"lost at {DUE}: out of contact",))
    assert await words(node, api, late) == Mentions("succeeded on node1 … already been counted as lost")


async def test_who_ended_a_run(node: ApiNode, api: TestClient) -> None:
    killed = msgspec.structs.replace(ran(DUE, ExecutionState.KILLED), ended_by="anna", error="killed on request")
    assert await words(node, api, killed) == "it was killed on node1 by anna."
    cancelled = idle(DUE + 10 * SECOND, ExecutionState.SKIPPED, Reason.CANCELLED, ended_by="anna")
    found = await words(node, api, cancelled, at="2026-11-18T11:07:00Z")
    assert found == Mentions("did not run … anna cancelled")


async def test_who_started_a_run(node: ApiNode, api: TestClient) -> None:
    runs = {
        Mentions("anna … by hand … succeeded"): (Trigger.MANUAL, TriggerOrigin("anna")),
        Mentions("after load … 11:06:40 … succeeded"): (
            Trigger.PARENT,
            TriggerOrigin(parents=(ParentRun("load", 5, NOW),)),
        ),
        Mentions("trigger file … succeeded"): (Trigger.FILE, TriggerOrigin("node1")),
    }
    for says, (trigger, origin) in runs.items():
        run = msgspec.structs.replace(ran(DUE), trigger=trigger, origin=origin)
        assert await words(node, api, run) == says


@pytest.mark.parametrize(
    ("decided", "waited_for", "sent", "says"),
    [
        (30, "", 0, "no server"),
        (0, Reason.OVERLAP, 30, "earlier run"),
        (0, Reason.GROUP_FULL, 30, "concurrency group"),
        (0, Reason.NO_TARGET, 1, "node1 did not start it earlier"),
        (0, "", 0, "node1 did not start it earlier"),
    ],
)
async def test_why_a_run_started_late(
    node: ApiNode, api: TestClient, decided: int, waited_for: str, sent: int, says: str
) -> None:
    run = msgspec.structs.replace(
        ran(DUE),
        decided=DUE + decided * SECOND,
        waited_for=waited_for,
        not_before=DUE + sent * SECOND if sent else 0,
        started=DUE + 31 * SECOND,
        finished=DUE + 40 * SECOND,
    )
    assert await words(node, api, run) == Mentions(f"succeeded … 31s late … {says}")


async def test_a_fire_that_is_no_longer_recorded(node: ApiNode, api: TestClient) -> None:
    await create(api)
    node.now = NOW + 25 * SECOND
    await node.state("job1", adopted=NOW)
    at = "2026-11-18T11:06:50Z"
    for cursor, verdict in (
        (Cursor(NOW + 15 * SECOND), "forgotten"),
        (Cursor(NOW + 5 * SECOND), "undecided"),
        (Cursor(NOW + 15 * SECOND, sweeps=(Sweep(NOW, "", NOW + 12 * SECOND),)), "undecided"),
    ):
        await node.write(Put(node.keys.cursor(), encode(cursor)))
        assert (await explain(api, at))["verdict"] == verdict
    await node.state("job1", decided=NOW + 11 * SECOND)
    assert (await explain(api, at))["verdict"] == "forgotten"


async def test_the_definition_of_that_time_applies(node: ApiNode, api: TestClient) -> None:
    await create(api, schedule="@every 10s")
    node.now = NOW + 30 * SECOND
    await create(api, schedule="@every 1h")
    assert (await explain(api, "2026-11-18T11:06:50Z"))["definition"]["schedule"] == "@every 10s"
    assert (await explain(api, "2026-11-18T11:07:20Z"))["verdict"] == "no_fire"


async def test_a_fire_in_the_same_second_as_an_edit(node: ApiNode, api: TestClient) -> None:
    await create(api, schedule="@every 10s")
    node.now = NOW + 10 * SECOND + SECOND // 2
    await create(api, schedule="@every 5s")
    found = await explain(api, "2026-11-18T11:06:50.9Z")
    assert (found["fire_time"], found["definition"]["schedule"]) == ("2026-11-18T11:06:50Z", "@every 10s")
    node.now = NOW + 15 * SECOND + SECOND // 2
    await create(api, schedule="@every 1h")
    found = await explain(api, "2026-11-18T11:06:55.9Z")
    assert (found["fire_time"], found["definition"]["schedule"]) == ("2026-11-18T11:06:55Z", "@every 5s")
    await create(api, "made-later", schedule="@every 5s")
    assert (await explain(api, "2026-11-18T11:06:55.9Z", "made-later"))["verdict"] == "no_fire"


async def test_the_whole_minute(node: ApiNode, api: TestClient) -> None:
    await create(api, schedule="7 30 2 * * *", timezone="Europe/Berlin")
    at = "2026-11-19T01:30:00Z"
    assert (await explain(api, at))["verdict"] == "no_fire"
    found = await explain(api, at, minute="true")
    assert (found["verdict"], found["at"], found["fire_time"]) == ("will_run", at, "2026-11-19T01:30:07Z")
    assert found["explanation"].startswith("Thu 19 Nov, 02:30:07 CET: ")
    found = await explain(api, at, minute="true", timezone="America/New_York")
    assert found["explanation"].startswith("Wed 18 Nov, 20:30:07 EST: ")
    assert (await explain(api, "2026-11-19T01:31:00Z", minute="true"))["verdict"] == "no_fire"
    # a run without a fire counts, too
    by_hand = msgspec.structs.replace(ran(NOW - 20 * SECOND), trigger=Trigger.MANUAL)
    await node.finish(by_hand)
    assert (await explain(api, "2026-11-18T11:06:00Z", minute="true"))["verdict"] == "ran"


async def test_the_fires_around_a_time(node: ApiNode, api: TestClient) -> None:
    await create(api)
    node.now = NOW + 45 * SECOND
    await node.finish(ran(NOW + 10 * SECOND, ExecutionState.FAILED, node="a"))
    await node.finish(ran(NOW + 10 * SECOND, node="b"))
    await node.finish(idle(NOW + 20 * SECOND, ExecutionState.SKIPPED, "overlap"))
    await node.finish(ran(NOW + 30 * SECOND))

    def fires(found: list[dict[str, Any]]) -> list[tuple[str, str, str | None]]:
        return [(fire["at"][14:19], fire["verdict"], fire["state"]) for fire in found]

    found = await explain(api, "2026-11-18T11:07:05Z", around="3")
    assert fires(found["before"]) == [("07:00", "skipped", "skipped"), ("06:50", "ran", "failed")]
    assert fires(found["after"]) == [
        ("07:10", "ran", "success"),
        ("07:20", "undecided", None),
        ("07:30", "will_run", None),
    ]
    found = await explain(api, "2026-11-18T11:07:45Z", around="2")
    assert fires(found["before"]) == [("07:40", "will_run", None), ("07:30", "will_run", None)]
    assert fires((await explain(api, "2026-11-18T11:07:05Z", around="1"))["after"]) == [("07:10", "ran", "success")]
    assert (await explain(api))["before"] == []


async def test_rejects_invalid_parameters(api: TestClient) -> None:
    await create(api)
    await problem(await api.get("/v1/jobs/job1/explain?at=yesterday"), 400, "at")
    await problem(await api.get("/v1/jobs/job1/explain?around=21"), 400, "around")
    await problem(await api.get("/v1/jobs/job1/explain?minute=x"), 400, "minute")
    await problem(await api.get("/v1/jobs/job1/explain?timezone=Europe/Berlino"), 400, "timezone")
    await problem(await api.get("/v1/jobs/nobody/explain"), 404)
    assert (await explain(api, "2026-11-18T12:06:50+01:00"))["verdict"] == "will_run"


async def test_a_run_long_after_a_time(node: ApiNode, api: TestClient) -> None:
    await create(api, schedule="@manually")
    node.now = NOW + 7200 * SECOND
    await node.finish(ran(NOW + 3000 * SECOND))
    await node.finish(ran(NOW + 7000 * SECOND, ExecutionState.FAILED))
    found = await explain(api, "2026-11-18T11:07:05Z", around="1")
    assert [(fire["at"], fire["state"]) for fire in found["after"]] == [("2026-11-18T11:56:40Z", "success")]


@pytest.mark.parametrize("status", [MemberStatus.ALIVE, MemberStatus.FAILED])
async def test_closed_ports_are_the_reason(node: ApiNode, api: TestClient, status: MemberStatus) -> None:
    node.cluster.others = [Member("db1", "10.0.0.9", 8946, {"node": "db1"}, status)]
    node.app[MAINTENANCE_KEY]._services.closed_ports["db1"] = PortReport("open TCP port 6868", blocks_runs=True)
    missed = idle(DUE, ExecutionState.MISSED, Reason.NO_TARGET, error="db1 was away", finished=DUE)
    assert await words(node, api, missed) == Mentions("did not run … 6868")
    assert (await explain(api))["explanation"] == Mentions("will run … db1 is unreachable")
    await create(api, tags={"node": "db1"})
    assert (await explain(api))["explanation"] == Mentions("will not run … 6868")
