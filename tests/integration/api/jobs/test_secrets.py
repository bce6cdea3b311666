"""Secrets of jobs in the API: they go in, and never come out."""

import base64
from typing import Any

import pytest
from aiohttp.test_utils import TestClient

from dkronpy.api.auth.callers import Authenticator
from dkronpy.api.base.access import ApiCaller
from dkronpy.cluster.config import Settings
from dkronpy.core.model.auth.roles import Access, Role, RoleLevel
from dkronpy.storage.catalog.writers.secrets import UnusableRecordError
from tests.integration.api.conftest import create, job, problem
from tests.support.agents.api_node import ApiNode, FakeKeyring

VALUE = "hunter2"
USE = {"command": "date", "env": {"PASSWORD": {"secret": "db"}}}


async def put(api: TestClient, name: str = "db", status: int = 201, /, **fields: Any) -> dict[str, Any]:
    async with api.put(f"/v1/secrets/{name}", json=fields) as response:
        assert response.status == status, await response.text()
        return await response.json()


async def listed(api: TestClient) -> list[dict[str, Any]]:
    async with api.get("/v1/secrets") as response:
        assert response.status == 200
        return await response.json()


@pytest.fixture
def team(node: ApiNode, monkeypatch: pytest.MonkeyPatch) -> Any:
    """Return a function that gives all callers a role for the jobs and secrets of team A."""

    def sign_in(level: RoleLevel = RoleLevel.EDITOR) -> None:
        access = Access((Role("a", level, jobs=("team-a-*",), users=("*",)),))
        monkeypatch.setattr(Authenticator, "authenticate", lambda *_: ApiCaller("ann", access))
        monkeypatch.setattr(Settings, "requires_authentication", True)
        node.settings = node.settings.with_values()  # Settings are immutable, so the server only reads new ones.

    return sign_in


async def test_create_use_change_and_delete_a_secret(node: ApiNode, api: TestClient) -> None:
    made = await put(api, value=VALUE, description="of the database")
    assert await listed(api) == [made]
    assert (made["name"], made["description"], made["jobs"]) == ("db", "of the database", [])
    await create(api, executor_config=USE)
    assert (await listed(api))[0]["jobs"] == ["job1"]
    assert "job1" in await problem(await api.delete("/v1/secrets/db"), 409, "name")
    assert (await put(api, "db", 200, value="hunter3"))["description"] == "of the database"
    assert node.catalog.secrets.read_value("db") == "hunter3"
    await put(api, "db", 200, description="")
    assert node.catalog.secrets.read_value("db") == "hunter3"
    async with api.delete("/v1/jobs/job1"), api.delete("/v1/secrets/db") as response:
        assert (response.status, (await response.json())["name"]) == (200, "db")
    await problem(await api.delete("/v1/secrets/db"), 404)
    acts = {
        (act.value.action, act.value.detail) for act in node.mirror.audit_events.values() if act.value.kind == "secret"
    }
    assert acts == {("created", ""), ("changed", "value"), ("changed", "description"), ("deleted", "")}


async def test_the_store_has_no_value(node: ApiNode, api: TestClient) -> None:
    assert VALUE not in str(await put(api, value=VALUE))
    for entry in (await node.store.list("dkron/")).entries:
        assert VALUE not in entry.value.decode()


@pytest.mark.parametrize(
    ("name", "fields", "field"),
    [
        ("db", {}, "value"),
        ("db", {"value": ""}, "value"),
        ("db", {"value": "a\0b"}, "value"),
        ("db", {"value": "x" * 20_001}, "value"),
        ("DB", {"value": VALUE}, "name"),
    ],
)
async def test_invalid_secrets_are_rejected(api: TestClient, name: str, fields: dict[str, Any], field: str) -> None:
    await problem(await api.put(f"/v1/secrets/{name}", json=fields), 400, field)


async def test_a_short_secret_is_accepted_with_a_warning(api: TestClient) -> None:
    made = await put(api, value="123")
    assert [warning["field"] for warning in made["warnings"]] == ["value"]


async def test_secrets_need_a_key(node: ApiNode, api: TestClient) -> None:
    await put(api, value=VALUE)
    node.store_keys = [b"n" * 32, *node.store_keys]
    node.cluster.keys = FakeKeyring()
    async with api.post("/v1/keyring/remove", json={"key": base64.b64encode(b"k" * 32).decode()}) as response:
        assert response.status == 200
    node.store_keys = node.store_keys[:1]
    assert node.catalog.secrets.read_value("db") == VALUE
    node.store_keys = []
    assert "--encrypt" in await problem(await api.put("/v1/secrets/db", json={"value": "new"}), 400, "value")
    with pytest.raises(UnusableRecordError, match="set it again"):
        node.catalog.secrets.read_value("db")
    assert [("db" in fault) for fault in node.catalog.secrets.faults()] == [True]


@pytest.mark.parametrize(
    ("fields", "field"),
    [
        ({"executor_config": USE}, "executor_config.env"),
        ({"executor_config": {"command": "date", "env": "A=x,B={{secret: db}}"}}, "executor_config.env"),
        (
            {"executor": "http", "executor_config": {"method": "GET", "url": "http://a", "body": "{{ secret:db }}"}},
            "executor_config.body",
        ),
        (
            {
                "executor": "http",
                "executor_config": {"method": "GET", "url": "http://a", "headers": {"X": {"secret": "db"}}},
            },
            "executor_config.headers",
        ),
        ({"schedules": [{"schedule": "@daily", "env": [{"A": {"secret": "db"}}]}]}, "schedules.0.env.A"),
        ({"parameters": [{"name": "P", "default": {"secret": "db"}}]}, "parameters.0.default"),
    ],
)
async def test_jobs_can_only_name_secrets_that_exist(api: TestClient, fields: dict[str, Any], field: str) -> None:
    for answer in (
        await api.post("/v1/jobs", json=job(**fields)),
        await api.put("/v1/jobs/job1", json=job(**fields)),
    ):
        assert "no secret 'db'" in await problem(answer, 400, field)
    await problem(await api.post("/v1/apply", json={"jobs": [job(**fields)]}), 400, f"jobs.0.{field}")
    await put(api, value=VALUE)
    made = await create(api, **fields)
    assert "{{secret: db}}" in str(made).replace("{{ secret:db }}", "{{secret: db}}")
    async with api.put("/v1/jobs/job1", json=made) as response:  # as older clients write it back
        assert (await response.json())["updated_at"] == made["updated_at"]


async def test_triggers_and_links_name_secrets_but_not_the_cluster(api: TestClient) -> None:
    await create(api)
    env = {"env": {"A": {"secret": "db"}}}
    for path in ("/v1/jobs/job1/run", "/v1/jobs/job1/links"):
        await problem(await api.post(path, json=env), 400, "env.A")
    await put(api, value=VALUE)
    for path in ("/v1/jobs/job1/run", "/v1/jobs/job1/links"):
        async with api.post(path, json=env) as response:
            assert response.status in (200, 201), await response.text()
    await problem(await api.put("/v1/settings", json=env), 400, "env.A")


async def test_a_role_covers_the_secrets_whose_names_fit(api: TestClient, team: Any) -> None:
    await put(api, "db", value=VALUE)
    await create(api, "other", executor_config={"command": "date", "env": {"A": {"secret": "db"}}})
    team()
    mine = await put(api, "team-a-db", value=VALUE)
    assert await listed(api) == [mine]
    await problem(await api.put("/v1/secrets/db", json={"value": "stolen"}), 403)
    unknown = await problem(await api.delete("/v1/secrets/none"), 404)
    assert await problem(await api.delete("/v1/secrets/db"), 404) == unknown.replace("none", "db")
    use = {"command": "date", "env": {"A": {"secret": "db"}}}
    await problem(await api.post("/v1/jobs", json=job("team-a-job", executor_config=use)), 400, "executor_config.env")
    await create(api, "team-a-job", executor_config=use | {"env": {"A": {"secret": "team-a-db"}}})
    team(RoleLevel.RUNNER)
    wanted = job("team-a-job", executor_config=use | {"env": {"A": {"secret": "team-a-db"}}})
    async with api.post("/v1/apply", json={"jobs": [wanted], "dry_run": True}) as response:
        assert [row["action"] for row in await response.json()] == ["unchanged"]
    await problem(await api.get("/v1/secrets"), 403)
    env = {"env": {"A": {"secret": "team-a-db"}}}
    await problem(await api.post("/v1/jobs/team-a-job/run", json=env), 403, "env.A")
