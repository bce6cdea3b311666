"""GET /v1/activity: who changed, ran, ended or paused what."""

from typing import Any

import pytest
from aiohttp.test_utils import TestClient

from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.storage.store.contract import Delete
from tests.integration.api.conftest import NOW, SECOND, create, events, job, problem, recorded
from tests.support.agents.api_node import NODE, ApiNode
from tests.support.agents.signed_in import Person, SignedIn


async def _activity(api: TestClient, **query: str) -> list[dict[str, Any]]:
    async with api.get("/v1/activity", params=query) as response:
        assert response.status == 200, await response.text()
        return await response.json()


async def _told(api: TestClient, **query: str) -> list[tuple[str, str, str, str]]:
    """Return what the log says, oldest first."""
    return [(act["action"], act["kind"], act["name"], act["detail"]) for act in reversed(await _activity(api, **query))]


async def test_everything_that_users_change(node: ApiNode, api: TestClient) -> None:
    """Each request makes one act, and a request that changes nothing makes none."""
    hook = {"webhook": "https://hooks.example/secret"}
    steps: list[tuple[str, str, Any, tuple[str, str, str, str] | None]] = [
        ("POST", "/v1/jobs", job("a"), ("created", "job", "a", "")),
        ("POST", "/v1/jobs", job("a"), None),
        ("PATCH", "/v1/jobs/a", {"owner": "Shop", "retries": 2}, ("changed", "job", "a", "owner, retries")),
        ("POST", "/v1/jobs/a/toggle", None, ("disabled", "job", "a", "")),
        ("POST", "/v1/jobs/a/toggle", None, ("enabled", "job", "a", "")),
        ("POST", "/v1/restore", [job("b")], ("created", "job", "b", "")),
        ("PUT", "/v1/groups/db", {"max": 2}, ("created", "group", "db", "")),
        ("PUT", "/v1/groups/db", {"max": 3}, ("changed", "group", "db", "max")),
        ("DELETE", "/v1/groups/db", None, ("deleted", "group", "db", "")),
        ("PUT", "/v1/calendars/off", {"days": ["2026-12-24"]}, ("created", "calendar", "off", "")),
        ("PUT", "/v1/calendars/off", {"days": ["2026-12-25"]}, ("changed", "calendar", "off", "days")),
        ("DELETE", "/v1/calendars/off", None, ("deleted", "calendar", "off", "")),
        ("PUT", "/v1/channels/ops", hook, ("created", "channel", "ops", "")),
        ("PUT", "/v1/channels/ops", {**hook, "default": True}, ("changed", "channel", "ops", "default")),
        ("PUT", "/v1/channels/ops", {**hook, "default": True}, None),
        ("DELETE", "/v1/channels/ops", None, ("deleted", "channel", "ops", "")),
        ("PUT", "/v1/settings", {"env": {"TOKEN": "hidden"}}, ("changed", "settings", "", "TOKEN")),
        ("POST", "/v1/jobs/a/links", {"description": "for Ben"}, ("created", "link", "a", "for Ben")),
        ("POST", "/v1/pause", {"reason": "moving"}, ("paused", "scheduling", "", "moving")),
        ("POST", "/v1/pause", {"reason": "again"}, None),
        ("POST", "/v1/unpause", None, ("resumed", "scheduling", "", "")),
        ("POST", f"/v1/nodes/{NODE}/drain", None, ("drained", "node", NODE, "")),
        ("POST", f"/v1/nodes/{NODE}/undrain", None, ("undrained", "node", NODE, "")),
        ("POST", "/v1/jobs/a/run", {"description": "by hand"}, ("ran", "run", "a", "by hand")),
        ("POST", "/v1/jobs/a/run", {"at": "2030-01-01T00:00:00Z"}, ("ran", "run", "a", "for 2030-01-01T00:00:00Z")),
        ("DELETE", "/v1/jobs/b", None, ("deleted", "job", "b", "")),
    ]
    for method, path, body, _ in steps:
        node.now += SECOND
        async with api.request(method, path, json=body) as response:
            assert response.status < 300, (path, await response.text())
    assert await _told(api) == [told for *_, told in steps if told]
    assert {act["by"] for act in await _activity(api)} == {"api"}


async def test_runs_that_users_start_and_end(node: ApiNode, api: TestClient) -> None:
    await create(api, "job1")
    node.now += SECOND
    async with api.post("/v1/jobs?runoncreate=true", json=job("job2")) as response:
        group = (await response.json())["run"]["run_id"]
    running = Execution("job1", NOW, 1, NODE, ExecutionState.RUNNING, decided=NOW)
    await node.fly(running)
    node.now += SECOND
    for _ in range(2):  # the second request changes nothing
        async with api.post(f"/v1/jobs/job1/executions/{running.id}/kill") as response:
            assert response.status == 200
    ended, *others = await _activity(api, kind="run")
    assert (ended["action"], ended["run_id"], ended["execution"]) == ("ended", str(NOW), running.id)
    assert [(act["action"], act["run_id"], act["execution"]) for act in others] == [("ran", group, "")]


async def test_links_and_their_use(node: ApiNode, api: TestClient) -> None:
    await create(api)
    node.now += SECOND
    async with api.post("/v1/jobs/job1/links", json={}) as response:
        link = await response.json()
    node.now += SECOND
    async with api.post(link["path"]) as response:
        assert response.status < 300
    node.now += SECOND
    async with api.delete(f"/v1/jobs/job1/links/{link['id']}") as response:
        assert response.status == 200
    acts = [("created", "link", "job1", ""), ("used", "link", "job1", "made by api"), ("deleted", "link", "job1", "")]
    assert await _told(api, kind="link") == acts
    assert [act["by"] for act in await _activity(api, action="used")] == [link["id"]]


async def test_filters_and_pages(node: ApiNode, api: TestClient) -> None:
    for index in range(5):
        node.now = NOW + index * SECOND
        await create(api, f"job{index}")
    times = ("2026-11-18T11:06:41Z", "2026-11-18T11:06:43Z")
    assert [name for _, _, name, _ in await _told(api, since=times[0], until=times[1])] == ["job1", "job2", "job3"]
    assert await _told(api, name="job2", action="created", by="api") == [("created", "job", "job2", "")]
    assert await _told(api, by="anna") == await _told(api, action="deleted") == await _told(api, kind="run") == []
    names: list[str] = []
    cursor = ""
    while True:
        async with api.get("/v1/activity", params={"limit": "2", "cursor": cursor}) as response:
            names += [act["name"] for act in await response.json()]
            cursor = response.headers.get("X-Next-Cursor", "")
        if not cursor:
            break
    assert names == ["job4", "job3", "job2", "job1", "job0"]


@pytest.mark.parametrize(
    ("field", "value", "said"),
    [
        ("action", "made", "created, changed, enabled"),
        ("kind", "jobs", "job, run, backfill"),
        ("since", "yesterday", "is not a time"),
        ("until", "1", "is not a time"),
        ("limit", "0", "from 1 to 1000"),
        ("cursor", "2", "X-Next-Cursor"),
    ],
)
async def test_wrong_filters(api: TestClient, field: str, value: str, said: str) -> None:
    assert said in await problem(await api.get("/v1/activity", params={field: value}), 400, field)


async def test_events_are_sent_to_those_who_ask(api: TestClient) -> None:
    async with api.get("/v1/events?only=activity") as response, api.get("/v1/events") as other:
        stream, usual = events(response), events(other)
        for each in (stream, usual):
            assert (await anext(each))[0] == "ready"
        await create(api)
        name, act, _ = await anext(stream)
        assert (name, act["action"], act["name"]) == ("activity", "created", "job1")
        assert [act] == await _activity(api)
        await create(api, "job2")
        names = [(await anext(usual))[0] for _ in range(2)]
        assert names == ["job", "job"]


# ---- refusals, and who sees what


async def _acts(person: Person, **query: str) -> list[dict[str, Any]]:
    async with person.get("/v1/activity", params=query) as response:
        assert response.status == 200, await response.text()
        return await response.json()


async def test_refusals_are_recorded(signed_in: SignedIn) -> None:
    node, admin = signed_in.node, signed_in.admin
    await signed_in.role("shop", level="editor", jobs=["shop-*"])
    shop, reader = await signed_in.token("shop", "shop"), await signed_in.token("reader", "viewer")
    await signed_in.job("payroll")
    stranger, nobody = signed_in.with_token("stolen"), signed_in.api
    refused = [
        (reader, "POST", "/v1/jobs/payroll/run", 403, ("reader", "job", "payroll", "POST /v1/jobs/{job}/run")),
        (shop, "DELETE", "/v1/jobs/payroll", 404, ("shop", "job", "payroll", "DELETE /v1/jobs/{job}")),
        (shop, "GET", "/v1/keyring", 403, ("shop", "keyring", "", "GET /v1/keyring")),
        (shop, "PUT", "/v1/channels/ops", 403, ("shop", "channel", "ops", "PUT /v1/channels/{channel}")),
        (stranger, "GET", "/v1/jobs", 401, ("", "job", "", "GET /v1/jobs")),
        (nobody, "DELETE", "/v1/jobs/payroll", 401, ("", "job", "payroll", "DELETE /v1/jobs/{job}")),
        (nobody, "POST", "/v1/links/payroll/0.secret", 404, ("", "link", "payroll", "POST /v1/links/{job}/{token}")),
    ]
    unrecorded = [
        (nobody, "GET", "/v1/jobs", 401),  # has yet to sign in
        (shop, "GET", "/v1/jobs/payroll", 404),  # changes nothing
        (shop, "DELETE", "/v1/jobs/shop-b", 404),  # there is no such job
    ]
    for person, method, path, status, *_ in (*unrecorded, *refused):
        assert node.now is not None
        node.now += SECOND
        async with person.request(method, path, json={}) as response:
            assert response.status == status, (path, await response.text())
    await recorded(node, lambda: _refusals(node) == len(refused))
    found = await _acts(admin, allowed="false")
    told = [(act["by"], act["kind"], act["name"], act["detail"]) for act in reversed(found)]
    assert told == [act for *_, act in refused]
    assert {(act["action"], act["from"], act["count"]) for act in found} == {("refused", "127.0.0.1", 1)}
    assert await _acts(admin, **{"from": "127.0.0.1", "allowed": "false"}) == found
    assert await _acts(admin, **{"from": "192.0.2.1"}) == []
    assert {act["action"] for act in await _acts(admin, allowed="true")} == {"created"}


def _refusals(node: ApiNode) -> int:
    return sum(not held.value.was_allowed for held in node.mirror.audit_events.values())


async def test_jobs_that_apply_refuses_are_recorded(signed_in: SignedIn) -> None:
    await signed_in.role("shop", level="editor", jobs=["shop-*"])
    shop, node = await signed_in.token("shop", "shop"), signed_in.node
    for name, dry_run, query in (
        ("typed", True, "?preview=true"), ("checked", True, ""), ("written", False, "?preview=true"),
    ):  # fmt: skip
        jobs = [{"name": each, "executor": "external"} for each in (name, "shop-a")]
        async with shop.post(f"/v1/apply{query}", json={"jobs": jobs, "dry_run": dry_run}) as response:
            assert [row["action"] for row in await response.json()] == ["refused", "created"]

    def refused() -> set[tuple[str, str]]:
        return {
            (act.value.by, act.value.name) for act in node.mirror.audit_events.values() if not act.value.was_allowed
        }

    await recorded(node, lambda: ("shop", "written") in refused())
    assert refused() == {("shop", "checked"), ("shop", "written")}


async def test_callers_see_the_acts_on_their_jobs(signed_in: SignedIn) -> None:
    admin = signed_in.admin
    await signed_in.role("shop", level="editor", jobs=["shop-*"])
    shop, reader = await signed_in.token("shop", "shop"), await signed_in.token("reader", "viewer")
    for name in ("shop-a", "payroll", "shop-b"):
        await signed_in.job(name)
    for method, path in (("DELETE", "/v1/jobs/shop-b"), ("POST", "/v1/jobs/shop-a/links"), ("POST", "/v1/pause")):
        async with admin.request(method, path, json={}) as response:
            assert response.status < 300, await response.text()
    seen = [(act["action"], act["name"]) for act in await _acts(shop)]
    assert sorted(seen) == [("created", "shop-a"), ("created", "shop-a"), ("created", "shop-b"), ("deleted", "shop-b")]
    assert await _acts(shop, name="payroll") == await _acts(shop, kind="scheduling") == []
    assert len(await _acts(reader)) == len(await _acts(admin)) == 9


async def test_acts_in_the_store_and_in_the_history(node: ApiNode, api: TestClient) -> None:
    """Pages go through both, and have each act once."""
    for number in range(9):
        node.now += SECOND
        await create(api, f"job{number}")
    held = {id: act.value for id, act in node.mirror.audit_events.items()}
    assert node.history.audit_log is not None
    await node.history.audit_log.write(held)
    await node.write(*(Delete(node.keys.audit_event(id)) for id in sorted(held)[:6]))
    names: list[str] = []
    cursor = ""
    while True:
        async with api.get("/v1/activity", params={"limit": "2", "cursor": cursor}) as response:
            names += [act["name"] for act in await response.json()]
            if not (cursor := response.headers.get("X-Next-Cursor", "")):
                break
    assert names == [f"job{number}" for number in reversed(range(9))]
    assert [act["name"] for act in await _activity(api, name="job1")] == ["job1"]
