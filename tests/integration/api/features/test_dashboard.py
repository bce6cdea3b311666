"""Compact answers for the dashboard: the overview, recent runs, a job's history, nodes, and selected events."""

import time

import msgspec
import pytest
from aiohttp.test_utils import TestClient

from dkronpy.api.app import MAINTENANCE_KEY
from dkronpy.cluster.node.reachability import PortReport
from dkronpy.core.model.job_state import EarlyFires
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.model.outage import Flapping, Outage, OutageKind
from dkronpy.core.model.records import Backfill, BackfillPolicy, Drain
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, Trigger
from dkronpy.core.planner.timing.early_fires import pack_fires
from dkronpy.features.alerts.kinds import ALARMS, NOTIFICATIONS
from dkronpy.features.alerts.model.notification import Alarm, Notification
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.history.contract import HistoryError
from dkronpy.storage.store.contract import Delete, Put
from tests.integration.api.conftest import NOW, SECOND, create, events, problem
from tests.support.agents.api_node import NODE, SEEN, ApiNode

MINUTE = 60 * SECOND


def run(
    name: str, ago: int, state: ExecutionState = ExecutionState.SUCCESS, late: int = 0, node: str = NODE
) -> Execution:
    """Return a run that was due this many ns ago, started `late` ns late and took a second."""
    due = NOW - ago
    if not state.may_have_run:
        return Execution(name, due, 0, "", state, Reason.OVERLAP, fire=due, decided=due)
    end = due + late + SECOND if state.is_final else None
    return Execution(name, due, 1, node, state, fire=due, decided=due, started=due + late, finished=end)


async def test_overview_reports_an_unavailable_history(
    node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("dkronpy.api.cluster.monitoring.CHECK_INTERVAL_SECONDS", 0.0)
    assert (await (await api.get("/v1/overview")).json())["history"] == "ok"

    async def away(*_: object) -> None:
        raise HistoryError("connection refused")

    monkeypatch.setattr(node.history, "get", away)
    assert (await (await api.get("/v1/overview")).json())["history"] == "unavailable"
    node.warnings.append("a certificate expires")
    told = await (await api.get("/v1/overview")).json()
    assert told["warnings"] == ["a certificate expires"]


async def test_overview_counts_runs_of_the_past_day_and_current_ones(node: ApiNode, api: TestClient) -> None:
    began = node.now = time.time_ns()  # counting starts with the server
    await create(api)
    await create(api, "off", disabled=True)
    await node.history.write(
        [
            run("job1", NOW - began + 10 * MINUTE, ExecutionState.FAILED, late=3 * SECOND),
            run("job1", NOW - began + 48 * 60 * MINUTE),
        ],
        [],
    )
    node.cluster.others = [
        Member("a1", "127.0.0.2", 8946, {}, MemberStatus.FAILED),
        Member("a2", "127.0.0.3", 8946, {}),
    ]
    first = await (await api.get("/v1/overview")).json()
    assert first["day"] == {"success": 0, "failed": 1, "killed": 0, "skipped": 0, "missed": 0}
    assert first["complete"]
    assert first["jobs"] == {"total": 2, "disabled": 1, "failing": 0, "in_outage": 0, "shadow": 0, "moving": 0}
    assert first["members"] == {"alive": 2, "failed": 1, "left": 0, "servers": 1, "drained": 0}
    assert (first["leader"], first["store"], first["issues"], first["pause"]) == (NODE, "ok", [], {"paused": False})
    assert [fire["job"] for fire in first["upcoming"]] == ["job1"]
    assert [problem["job_name"] for problem in first["problems"]] == ["job1"]
    minutes = first["minutes"]
    assert {len(column) for name, column in minutes.items() if name != "start"} == {60}
    assert minutes["failed"][49:51] in ([1, 0], [0, 1])
    assert 3.0 in minutes["late"][49:51]

    flying = run("job1", NOW - began + SECOND, ExecutionState.RUNNING)
    await node.fly(flying)
    await node.fly(run("off", NOW - began + 2 * SECOND, ExecutionState.SKIPPED))
    second = await (await api.get("/v1/overview")).json()
    assert second["in_flight"] == {"running": 1, "dispatched": 0, "queued": 0}
    assert [(found["state"], found["usual_seconds"]) for found in second["runs"]] == [("running", None)]
    await node.state("job1", durations=(7 * SECOND,) * 5)
    assert second["day"]["skipped"] == 0, "fires skipped before this server started are not counted"
    node.now = began + 2 * MINUTE
    await node.fly(run("job1", NOW - began - MINUTE, ExecutionState.RUNNING))
    await node.fly(run("job1", NOW - began - MINUTE, ExecutionState.LOST))
    await node.fly(run("off", NOW - began - MINUTE, ExecutionState.MISSED))
    third = await (await api.get("/v1/overview")).json()
    assert {found["usual_seconds"] for found in third["runs"]} == {7.0}
    assert third["day"] == {"success": 0, "failed": 2, "killed": 0, "skipped": 0, "missed": 1}
    assert [(found["job_name"], found["state"]) for found in third["problems"]] == [("job1", "lost"), ("off", "missed")]
    await api.delete("/v1/jobs/off")
    assert [found["job_name"] for found in (await (await api.get("/v1/overview")).json())["problems"]] == ["job1"]
    node.now = began + 25 * 60 * MINUTE
    assert (await (await api.get("/v1/overview")).json())["problems"] == [], "problems of another day are not shown"


async def test_overview_shows_how_late_the_leader_is(node: ApiNode, api: TestClient) -> None:
    await create(api)
    assert (await (await api.get("/v1/overview")).json())["lag"] == 0
    node.now = NOW + 45 * SECOND
    assert (await (await api.get("/v1/overview")).json())["lag"] == 35.0, "the first fire, due after 10 s, is undecided"
    await node.state("job1", early=EarlyFires(0, 0, pack_fires([NOW + 10 * SECOND])))
    assert (await (await api.get("/v1/overview")).json())["lag"] == 0, "it has overtaken the cursor"


async def test_overview_recovers_after_the_history_was_unavailable(node: ApiNode, api: TestClient) -> None:
    await create(api)
    query, node.history.query = node.history.query, away  # type: ignore[method-assign]
    assert (await api.get("/v1/overview")).status == 503
    node.history.query = query  # type: ignore[method-assign]
    assert (await api.get("/v1/overview")).status == 200


async def away(*_: object, **__: object) -> None:
    raise HistoryError("away")


async def test_recent_runs_of_some_jobs(node: ApiNode, api: TestClient) -> None:
    await create(api)
    for number in range(1, 5):
        await node.history.write(
            [run("job1", number * MINUTE, ExecutionState.FAILED if number == 2 else ExecutionState.SUCCESS)], []
        )
    await node.fly(run("job1", SECOND, ExecutionState.RUNNING))
    found = await (await api.get("/v1/recent?job=job1&job=none&limit=3")).json()
    assert [tick["state"] for tick in found["job1"]] == ["running", "success", "failed"]
    assert [tick["seconds"] for tick in found["job1"]] == [None, 1.0, 1.0]
    assert found["none"] == []
    many = "&".join(f"job=j{number}" for number in range(201))
    await problem(await api.get(f"/v1/recent?{many}"), 400, "job")


async def test_history_of_a_job_as_columns(node: ApiNode, api: TestClient) -> None:
    await create(api)
    await node.history.write([run("job1", number * MINUTE) for number in range(1, 6)], [])
    found = await (await api.get("/v1/jobs/job1/history?limit=3")).json()
    assert found["more"] is True
    assert found["state"] == ["success"] * 3
    assert found["fire"] == [(NOW - number * MINUTE) // 1_000_000 for number in (1, 2, 3)]
    assert {len(column) for name, column in found.items() if name != "more"} == {3}
    assert found["start_delay"] == [0] * 3
    by_hand = msgspec.structs.replace(run("job1", SECOND), trigger=Trigger.MANUAL)
    late = run("job1", 2 * SECOND, late=2 * SECOND)
    await node.history.write([by_hand, late, msgspec.structs.replace(late, attempt=2)], [])
    found = await (await api.get("/v1/jobs/job1/history?limit=3")).json()
    assert found["start_delay"] == [None, None, 2000], "only first attempts of the schedule have one"
    assert (await (await api.get("/v1/jobs/job1/history")).json())["more"] is False
    await problem(await api.get("/v1/jobs/none/history"), 404)


async def test_nodes_and_their_matching_jobs(node: ApiNode, api: TestClient) -> None:
    await create(api, "anywhere")
    await create(api, "gpus", tags={"gpu": "yes:1"})
    gpu = Member("gpu1", "127.0.0.2", 8946, {"gpu": "yes", "version": "9"})
    node.cluster.others = [gpu, Member("gone", "127.0.0.3", 8946, {"gpu": "yes"}, MemberStatus.FAILED)]
    await node.fly(run("gpus", SECOND, ExecutionState.RUNNING, node="gpu1"))
    await node.fly(run("anywhere", SECOND, ExecutionState.DISPATCHED, node="gpu1"))
    found = {one["name"]: one for one in await (await api.get("/v1/nodes")).json()}
    assert list(found) == ["gone", "gpu1", NODE]
    assert (found["gpu1"]["running"], found["gpu1"]["ordered"], found["gpu1"]["version"]) == (1, 1, "9")
    assert (found[NODE]["leader"], found[NODE]["server"], found["gone"]["status"]) == (True, True, "failed")
    fitting = await (await api.get("/v1/nodes?tags[gpu]=yes:1")).json()
    assert [one["name"] for one in fitting] == ["gpu1"]
    one = await (await api.get("/v1/nodes/gpu1")).json()
    assert (one["jobs"], one["jobs_total"]) == (["anywhere", "gpus"], 2)
    assert (await (await api.get(f"/v1/nodes/{NODE}")).json())["jobs"] == ["anywhere"]
    await api.post("/v1/nodes/gpu1/drain")
    assert (await (await api.get("/v1/nodes/gpu1")).json())["jobs"] == []
    assert await (await api.get("/v1/nodes?tags[gpu]=yes")).json() == []
    await problem(await api.get("/v1/nodes/none"), 404)


async def test_events_can_be_filtered_by_name_and_job(node: ApiNode, api: TestClient) -> None:
    await create(api, "seen")
    await create(api, "unseen")
    async with api.get("/v1/events?only=execution&job=seen") as response:
        stream = events(response)
        assert (await anext(stream))[0] == "ready"
        await node.fly(run("unseen", SECOND, ExecutionState.RUNNING))
        await node.state("seen", success_count=3)
        await node.fly(run("seen", SECOND, ExecutionState.RUNNING))
        name, data, _ = await anext(stream)
        assert (name, data["job_name"]) == ("execution", "seen")
    await problem(await api.get("/v1/events?only=nothing"), 400, "only")
    many = "&".join(f"job=j{number}" for number in range(201))
    await problem(await api.get(f"/v1/events?{many}"), 400, "job")


async def test_events_for_changes_by_users(node: ApiNode, api: TestClient) -> None:
    await create(api, "asked")
    await create(api, "other")
    async with api.get(
        "/v1/events?only=trigger,backfill,drain,group,calendar,channel,notification&job=asked"
    ) as response:
        stream = events(response)
        assert (await anext(stream))[0] == "ready"
        await api.post("/v1/jobs/other/run")
        async with api.post("/v1/jobs/asked/run") as answer:
            group = (await answer.json())["run"]["group"]
        trigger = {"job_name": "asked", "group": group, "run_id": str(group)}
        assert (await anext(stream))[:2] == ("trigger", {"change": "created", **trigger})
        await node.write(Delete(node.keys.trigger("asked", group)))
        assert (await anext(stream))[:2] == ("trigger", {"change": "deleted", **trigger})
        await node.write(
            Put(node.keys.backfill("asked"), encode(Backfill(NOW, "b", 1, 2, BackfillPolicy.ALL, 1, (2,))))
        )
        assert (await anext(stream))[:2] == ("backfill", {"change": "created", "job_name": "asked"})
        await node.write(Put(node.keys.drain("rack/7"), encode(Drain(NOW))))
        assert (await anext(stream))[:2] == ("drain", {"node": "rack/7", "drained": True})
        await node.write(Delete(node.keys.drain("rack/7")))
        assert (await anext(stream))[:2] == ("drain", {"node": "rack/7", "drained": False})
        for places, change in ((1, "created"), (2, "changed")):
            await api.put("/v1/groups/a%20b", json={"max": places})
            assert (await anext(stream))[:2] == ("group", {"change": change, "name": "a b"})
        for days, change in ((["12-25"], "created"), ([], "changed")):
            await api.put("/v1/calendars/grün", json={"days": days})
            assert (await anext(stream))[:2] == ("calendar", {"change": change, "name": "grün"})
        await api.delete("/v1/calendars/grün")
        assert (await anext(stream))[:2] == ("calendar", {"change": "deleted", "name": "grün"})
        await api.put("/v1/channels/ops", json={"mail": "ops@example.com"})
        assert (await anext(stream))[:2] == ("channel", {"change": "created", "name": "ops"})
        await node.write(Put(node.keys.of(NOTIFICATIONS)("7"), encode(Notification("ops", NOW, ()))))
        assert (await anext(stream))[:2] == ("notification", {"change": "created", "id": "7"})


async def test_overview_events_are_sent_first_and_on_changes(node: ApiNode, api: TestClient) -> None:
    await create(api)
    async with api.get("/v1/events?only=overview") as response, api.get("/v1/events?only=overview,pause") as other:
        stream, second = events(response), events(other)
        for reader in (stream, second):
            assert (await anext(reader))[0] == "ready"
            name, data, _ = await anext(reader)
            assert (name, data["node"]) == ("overview", NODE)
        await node.fly(run("job1", SECOND, ExecutionState.RUNNING))
        while not data["runs"]:
            name, data, _ = await anext(stream)
        assert data["runs"][0]["job_name"] == "job1"
    async with api.get("/v1/events") as response:
        stream = events(response)
        assert (await anext(stream))[0] == "ready"
        await node.catalog.controls.pause(reason="r", by="b")
        assert (await anext(stream))[0] == "pause", "the overview is only sent on request"


async def test_selects_the_jobs_that_flap(node: ApiNode, api: TestClient) -> None:
    for name, outages in (("often", 3), ("twice", 2)):
        await create(api, name)
        await node.state(name, flapping=Flapping(SEEN, outages))
    for wanted, name in (("true", "often"), ("false", "twice")):
        assert [job["name"] for job in await (await api.get(f"/v1/jobs?flapping={wanted}")).json()] == [name]


async def test_reports_alarms_and_outages(node: ApiNode, api: TestClient) -> None:
    """While either is there, no answer says that all is well."""
    assert (await (await api.get("/v1/overview")).json())["alarms"] == []
    assert not {"alarms", "jobs_in_outage"} & (await (await api.get("/health")).json()).keys()
    await node.write(
        Put(node.keys.of(ALARMS)("disk-n1"), encode(Alarm("The disk of n1 is full.", SEEN, "n1"))),
        Put(node.keys.of(ALARMS)("node-n2"), encode(Alarm("The node n2 is gone.", SEEN, "n1", ended=SEEN + 1))),
    )
    await create(api, "job1")
    await create(api, "job2")
    broken = Outage(OutageKind.MISSED, since=SEEN, due=SEEN, node="n2")
    await node.state("job1", outage=broken)
    await node.state("job2", outage=msgspec.structs.replace(broken, ended=SEEN + 1))
    found = await (await api.get("/v1/overview")).json()
    since = "2023-11-14T22:13:20Z"
    assert found["alarms"] == [
        {"name": "disk-n1", "text": "The disk of n1 is full.", "since": since, "by": "n1", "node": ""}
    ]
    assert found["jobs"]["in_outage"] == 1
    assert found["outages"] == [
        {"job": "job1", "problem": "missed", "since": since, "count": 1, "node": "n2", "detail": ""}
        | {"silence": None, "flapping": False, "urgent": False, "blocks": 0, "blocked": False}
    ]
    for wanted, name in (("true", "job1"), ("false", "job2")):
        assert [job["name"] for job in await (await api.get(f"/v1/jobs?outage={wanted}")).json()] == [name]
    answer = await api.get("/health")
    health = await answer.json()
    assert (answer.status, health["status"]) == (200, "healthy"), "load balancers must not take out this server"
    assert (health["alarms"], health["jobs_in_outage"]) == (["disk-n1"], 1)
    await node.state("job1", outage=None)
    assert "jobs_in_outage" not in await (await api.get("/health")).json()


async def test_only_the_overview_names_the_addresses_of_closed_ports(node: ApiNode, api: TestClient) -> None:
    node.app[MAINTENANCE_KEY]._services.closed_ports["db1"] = PortReport("can't reach 10.0.0.9")
    assert (await (await api.get("/v1/overview")).json())["warnings"] == ["can't reach 10.0.0.9"]
    assert "10.0.0.9" not in await (await api.get("/health")).text()
