"""Tokens that administrators make and revoke."""

import asyncio
from pathlib import Path

from aiohttp.test_utils import TestClient, TestServer

from dkronpy.storage.catalog.writers.accounts import MIN_USE_INTERVAL_NS, REVOKED_TOKEN_RETENTION_NS
from tests.integration.api.conftest import NOW, SECOND, problem
from tests.support.agents.api_node import api_node
from tests.support.agents.signed_in import ADMIN, TOKENS, Person, SignedIn
from tests.support.storage.memory_store import MemoryStore

DAY = 86_400 * SECOND


async def test_make_use_and_revoke_a_token(signed_in: SignedIn) -> None:
    api, node = signed_in.admin, signed_in.node
    async with api.post("/v1/tokens", json={"name": "ci", "roles": ["runner"], "expires_in": "90d"}) as response:
        made = await response.json()
        assert response.status == 201
    text = made.pop("token")
    assert text.startswith("dkron_")
    assert len(text) == len("dkron_") + 43
    assert made == {
        "name": "ci", "roles": ["runner"], "created_at": "2026-11-18T11:06:40Z", "created_by": "root",
        "expires_at": "2027-02-16T11:06:40Z", "used_at": None, "used_from": "", "expired": False, "joins": None,
    }  # fmt: skip
    async with api.get("/v1/tokens") as response:
        assert await response.json() == [made]
    stored = await node.store.list(node.keys.root)
    assert not any(text.encode() in entry.value for entry in stored.entries)
    ci = signed_in.with_token(text)
    async with ci.get("/v1/whoami") as response:
        assert (await response.json())["name"] == "ci"
    await problem(await ci.post("/v1/jobs", json={"name": "a"}), 403)
    await problem(await ci.get("/v1/tokens"), 403)
    async with api.delete("/v1/tokens/ci") as response:
        assert (await response.json())["name"] == "ci"
    assert "was revoked at 2026-11-18" in await problem(await ci.get("/v1/jobs"), 401)
    await problem(await api.delete("/v1/tokens/ci"), 404)
    async with api.get("/v1/tokens") as response:
        assert await response.json() == []
    async with api.get("/v1/activity?kind=token&allowed=true") as response:
        acts = [(act["action"], act["name"], act["detail"]) for act in await response.json()]
    assert sorted(acts) == [("created", "ci", "runner"), ("deleted", "ci", "")]


async def test_an_expired_token_is_told_so(signed_in: SignedIn) -> None:
    api, node = signed_in.admin, signed_in.node
    ci = await signed_in.token("ci", "viewer", expires_at="2026-11-19T00:00:00+01:00")
    assert (await ci.get("/v1/jobs")).status == 200
    node.now = NOW + DAY
    assert "expired at 2026-11-18T23:00:00Z" in await problem(await ci.get("/v1/jobs"), 401)
    async with api.get("/v1/tokens") as response:
        assert [token["expired"] for token in await response.json()] == [True]


async def test_rejects_invalid_tokens(signed_in: SignedIn) -> None:
    for body, field in (
        ({"roles": ["viewer"]}, "name"),
        ({"name": "a"}, "roles"),
        ({"name": "a", "roles": []}, "roles"),
        ({"name": "a", "roles": ["viewer", "nobody"]}, "roles.1"),
        ({"name": "A b", "roles": ["viewer"]}, "name"),
        ({"name": "a", "roles": ["viewer"], "expires_in": "soon"}, "expires_in"),
        ({"name": "a", "roles": ["viewer"], "expires_in": "0s"}, ""),
        ({"name": "a", "roles": ["viewer"], "expires_at": "2020-01-01T00:00:00Z"}, "expires_at"),
        ({"name": "a", "roles": ["viewer"], "expires_in": "1d", "expires_at": "2030-01-01T00:00:00Z"}, ""),
        ({"name": "a", "roles": ["viewer"], "expires": "1d"}, "expires"),
    ):
        await problem(await signed_in.admin.post("/v1/tokens", json=body), 400, field)
    await signed_in.token("a", "viewer")
    body = {"name": "a", "roles": ["viewer"]}
    assert "revoke it" in await problem(await signed_in.admin.post("/v1/tokens", json=body), 409, "name")


async def test_a_server_that_lets_everybody_in_makes_no_tokens(api: TestClient) -> None:
    body = {"name": "a", "roles": ["viewer"]}
    assert "--http-token-file" in await problem(await api.post("/v1/tokens", json=body), 409)


async def test_a_role_stays_while_tokens_have_it(signed_in: SignedIn) -> None:
    await signed_in.role("ops", level="runner")
    await signed_in.token("ci", "ops")
    assert "ci" in await problem(await signed_in.admin.delete("/v1/roles/ops"), 409)
    await signed_in.admin.delete("/v1/tokens/ci")
    assert (await signed_in.admin.delete("/v1/roles/ops")).status == 200


async def test_a_role_is_not_deleted_while_a_token_is_made_with_it(signed_in: SignedIn) -> None:
    for number in range(10):
        await signed_in.role("ops", level="runner")
        body = {"name": f"ci{number}", "roles": ["ops"]}
        made, deleted = await asyncio.gather(
            signed_in.admin.post("/v1/tokens", json=body), signed_in.admin.delete("/v1/roles/ops")
        )
        assert (made.status, deleted.status) in ((201, 409), (400, 200))
        await signed_in.admin.delete(f"/v1/tokens/ci{number}")


async def test_the_last_use_is_written_every_few_minutes(signed_in: SignedIn) -> None:
    node = signed_in.node
    ci = await signed_in.token("ci", "viewer")

    async def use(after: int) -> tuple[str, str]:
        """Use the token at this time, and return its last use as it is stored then."""
        node.now = NOW + after
        await ci.get("/v1/jobs")
        await node.catalog.tokens.uses.flush()
        async with signed_in.admin.get("/v1/tokens") as response:
            (token,) = await response.json()
        return token["used_at"], token["used_from"]

    assert await use(SECOND) == ("2026-11-18T11:06:41Z", "127.0.0.1")
    assert await use(2 * SECOND) == ("2026-11-18T11:06:41Z", "127.0.0.1")
    node.now = NOW + MIN_USE_INTERVAL_NS + SECOND
    await node.catalog.tokens.uses.flush()
    assert node.mirror.tokens["ci"].value.used == NOW + 2 * SECOND
    revision = node.mirror.revision
    await node.catalog.tokens.uses.flush()
    assert node.mirror.revision == revision


async def test_revoked_tokens_are_forgotten_in_the_end(signed_in: SignedIn) -> None:
    for number in range(3):
        await signed_in.token(f"ci{number}", "viewer")
        await signed_in.admin.delete(f"/v1/tokens/ci{number}")
    signed_in.node.now = NOW + REVOKED_TOKEN_RETENTION_NS + 1
    await signed_in.token("new", "viewer")
    assert [*signed_in.node.mirror.tokens] == ["new"]


async def test_tokens_of_the_file_come_first(signed_in: SignedIn) -> None:
    async with signed_in.with_token(ADMIN).get("/v1/whoami") as response:
        body = await response.json()
    assert (body["name"], body["write"], [role["name"] for role in body["roles"]]) == ("root", True, ["admin"])


async def test_all_servers_know_a_token(tmp_path: Path) -> None:
    store = MemoryStore()
    async with (
        api_node(tmp_path / "1", store=store, tokens=TOKENS) as first,
        api_node(tmp_path / "2", store=store, tokens=TOKENS) as second,
        TestClient(TestServer(first.app)) as here,
        TestClient(TestServer(second.app)) as there,
    ):
        ci = await SignedIn(first, here).token("ci", "viewer")
        await second.mirror.wait_for_revision(first.mirror.revision)
        assert (await Person(there, ci.token).get("/v1/jobs")).status == 200
        await SignedIn(second, there).admin.delete("/v1/tokens/ci")
        await first.mirror.wait_for_revision(second.mirror.revision)
        assert "revoked" in await problem(await ci.get("/v1/jobs"), 401)
