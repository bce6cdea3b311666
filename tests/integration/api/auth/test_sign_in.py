"""Signing in at an identity provider, sessions, and how they end."""

import time
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import Any

import pytest
from aiohttp import ClientResponse, CookieJar
from aiohttp.test_utils import TestClient, TestServer
from joserfc.jwk import RSAKey

from dkronpy.cluster.config import Settings
from dkronpy.core.model.auth.roles import Role, RoleLevel
from tests.integration.api.conftest import SECOND, job, problem
from tests.support.agents.api_node import ApiNode, api_node
from tests.support.mentions import Mentions
from tests.support.outside.identity_provider import IdentityProvider, identity_provider
from tests.support.storage.memory_store import MemoryStore

COMES_BACK = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}


@pytest.fixture
async def provider() -> AsyncGenerator[IdentityProvider]:
    async with identity_provider() as provider:
        yield provider


@pytest.fixture
async def node(tmp_path: Path, provider: IdentityProvider) -> AsyncGenerator[ApiNode]:
    async with api_node(tmp_path, **provider.settings(sign_in_admins=["staff"])) as node:
        yield node


def browser(node: ApiNode) -> TestClient:
    return TestClient(TestServer(node.app), cookie_jar=CookieJar(unsafe=True))


@pytest.fixture
async def api(node: ApiNode) -> AsyncGenerator[TestClient]:
    async with browser(node) as client:
        yield client


def change(node: ApiNode, **settings: Any) -> None:
    node.settings = Settings(**{**dict(node.settings), **settings})


async def sign_in(api: TestClient, page: str = "") -> ClientResponse:
    """Go through the provider, and return the server's answer when the browser comes back."""
    answer = await api.get("/v1/sign-in/start", params={"page": page}, allow_redirects=False)
    assert answer.status == 302, await answer.text()
    while "/auth" in answer.headers.get("Location", ""):
        at_provider = await api.session.get(answer.headers["Location"], allow_redirects=False)
        query = at_provider.headers["Location"].partition("?")[2]
        answer = await api.get(f"/v1/sign-in/callback?{query}", headers=COMES_BACK, allow_redirects=False)
    return answer


@pytest.mark.parametrize("decodes", [True, False])
async def test_a_client_secret_with_any_characters(
    node: ApiNode, api: TestClient, provider: IdentityProvider, decodes: bool
) -> None:
    provider.secret, provider.decodes = "a+b%41 c:d/=", decodes
    change(node, oidc_client_secret=provider.secret)
    assert (await sign_in(api)).status == 302
    assert (await api.get("/v1/jobs")).status == 200


async def test_somebody_signs_in_acts_and_signs_out(node: ApiNode, api: TestClient, provider: IdentityProvider) -> None:
    assert "sign in" in await problem(await api.get("/v1/jobs"), 401)
    offer = await (await api.get("/v1/sign-in")).json()
    assert offer == {"tokens": True, "provider": {"name": "127.0.0.1", "url": "sign-in/start"}}
    answer = await sign_in(api, "#/jobs/a")
    assert (answer.status, answer.headers["Location"]) == (302, "../../ui/#/jobs/a")
    cookie = next(text for text in answer.headers.getall("Set-Cookie") if text.startswith("dkron_session="))
    assert "HttpOnly" in cookie
    assert "SameSite=Lax" in cookie
    assert "Path=/v1;" in cookie
    assert "Secure" not in cookie
    me = await (await api.get("/v1/whoami")).json()
    assert (me["name"], me["groups"], me["session"], me["write"]) == ("anna", ["staff"], True, True)
    assert [role["name"] for role in me["roles"]] == ["admin"]
    created = await api.post("/v1/jobs", json=job(), headers={"Origin": f"http://127.0.0.1:{api.port}"})
    assert created.status == 201
    acts = [(act.by, act.action, act.kind) for act in (held.value for held in node.mirror.audit_events.values())]
    assert sorted(acts) == [("anna", "created", "job"), ("anna", "signed-in", "session")]
    (id, held), *_ = node.mirror.sessions.items()
    secret = cookie.partition("=")[2].partition(";")[0]
    assert secret not in str(held.value) + id

    left = await api.post("/v1/sign-out", headers={"Sec-Fetch-Site": "same-origin"})
    url = (await left.json())["url"]
    assert url.startswith(f"{provider.url}/logout?id_token_hint=")
    assert f"post_logout_redirect_uri=http%3A%2F%2F127.0.0.1%3A{api.port}%2Fui%2F" in url
    assert not node.mirror.sessions
    assert newest_act(node) == ("anna", "signed-out", "session")
    assert (await api.get("/v1/jobs")).status == 401


def newest_act(node: ApiNode) -> tuple[str, str, str]:
    act = node.mirror.audit_events[max(node.mirror.audit_events)].value
    return act.by, act.action, act.kind


async def test_the_address_that_people_use_is_that_of_public_url(node: ApiNode, api: TestClient) -> None:
    change(node, public_url="https://cron.example/east", oidc_name="Example")
    offer = await (await api.get("/v1/sign-in")).json()
    assert offer["provider"] == {"name": "Example", "url": "https://cron.example/east/v1/sign-in/start"}
    begun = await api.get("/v1/sign-in/start", allow_redirects=False)
    assert "redirect_uri=https%3A%2F%2Fcron.example%2Feast%2Fv1%2Fsign-in%2Fcallback" in begun.headers["Location"]
    cookie = begun.headers["Set-Cookie"]
    assert "Path=/east/v1;" in cookie
    assert "Secure" in cookie


async def test_an_administrator_ends_a_session(node: ApiNode, api: TestClient) -> None:
    await sign_in(api)
    async with browser(node) as other:
        await sign_in(other)
        sessions = await (await api.get("/v1/sessions")).json()
        assert [(one["name"], one["roles"], one["from"]) for one in sessions] == [("anna", ["admin"], "127.0.0.1")] * 2
        own = {"Sec-Fetch-Site": "same-origin"}
        assert (await api.delete(f"/v1/sessions/{sessions[0]['id']}", headers=own)).status == 200
        assert "no session" in await problem(await api.delete(f"/v1/sessions/{sessions[0]['id']}", headers=own), 404)
        assert (await other.get("/v1/jobs")).status == 401
    assert (await api.get("/v1/jobs")).status == 200


async def test_a_stream_ends_with_its_session(api: TestClient) -> None:
    await sign_in(api)
    async with api.get("/v1/events") as stream:
        await stream.content.readuntil(b"event: ready")
        (session,) = await (await api.get("/v1/sessions")).json()
        await api.delete(f"/v1/sessions/{session['id']}", headers={"Sec-Fetch-Site": "same-origin"})
        await api.get("/v1/sign-in")
        rest = await stream.content.read()
    assert b"activity" not in rest


async def test_the_provider_ends_a_session(node: ApiNode, api: TestClient, provider: IdentityProvider) -> None:
    async def told(token: str) -> ClientResponse:
        return await api.post("/v1/sign-in/ended", data={"logout_token": token})

    await sign_in(api)
    hour_ago = int(time.time()) - 3600
    for wrong in (
        provider.signed(sub="1"),
        provider.logout_token(sub="1", nonce="n"),
        provider.logout_token(),
        provider.logout_token(sub="1", aud="other"),
        provider.logout_token(sub="1", iat=hour_ago),
        "nonsense",
        "",
    ):
        await problem(await told(wrong), 400)
    assert await (await told(provider.logout_token(sid="another"))).json() == {"ended": 0}
    assert (await api.get("/v1/jobs")).status == 200
    assert await (await told(provider.logout_token(sid="session1"))).json() == {"ended": 1}
    assert (await api.get("/v1/jobs")).status == 401
    await sign_in(api)
    assert await (await told(provider.logout_token(sub="1"))).json() == {"ended": 1}


@pytest.mark.parametrize(
    ("kind", "body"),
    [
        ("multipart/form-data", b"no boundary"),
        ("multipart/form-data; boundary=a", b"no parts"),
        ("application/x-www-form-urlencoded", b"logout_token=\xff"),
        ("application/x-www-form-urlencoded; charset=unknown", b"logout_token=a"),
    ],
)
async def test_a_logout_with_a_malformed_form_is_refused(api: TestClient, kind: str, body: bytes) -> None:
    answer = await api.post("/v1/sign-in/ended", data=body, headers={"Content-Type": kind})
    assert await problem(answer, 400) == Mentions("form … logout_token")


async def test_every_server_knows_a_session(tmp_path: Path, provider: IdentityProvider) -> None:
    store, settings = MemoryStore(), provider.settings(sign_in_admins=["*"])
    async with (
        api_node(tmp_path, store=store, **settings) as first,
        api_node(tmp_path, store=store, **settings) as second,
        browser(first) as client,
        TestClient(TestServer(second.app)) as other,
    ):
        begun = await sign_in(client)
        cookie = {"Cookie": begun.headers.getall("Set-Cookie")[-1].partition(";")[0]}
        await second.mirror.wait_for_revision(first.mirror.revision)
        assert (await other.get("/v1/jobs", headers=cookie)).status == 200
        assert (await other.post("/v1/sign-out", headers={**cookie, "Sec-Fetch-Site": "same-origin"})).status == 200
        await first.mirror.wait_for_revision(second.mirror.revision)
        assert (await client.get("/v1/jobs")).status == 401


async def test_a_proxy_signs_people_in(tmp_path: Path) -> None:
    proxy = {"auth_proxy_header": "Remote-User", "auth_proxy_from": ["127.0.0.1"], "sign_in_admins": ["user:anna"]}
    async with api_node(tmp_path, **proxy) as node, TestClient(TestServer(node.app)) as api:
        anna, bert = {"Remote-User": "anna"}, {"Remote-User": "bert"}
        assert (await api.get("/v1/jobs")).status == 401
        assert (await api.get("/v1/jobs", headers=bert)).status == 403
        own = {"Sec-Fetch-Site": "same-origin"}
        assert (await api.post("/v1/jobs", json=job(), headers={**anna, **own})).status == 201
        acts = [(held.value.by, held.value.action) for _, held in sorted(node.mirror.audit_events.items())]
        assert acts == [("bert", "refused"), ("anna", "created")]
        assert "no session to end" in await problem(await api.post("/v1/sign-out", headers={**anna, **own}), 409)
        # The proxy adds the header to the requests of any page.
        change(node, cors_origin=("*",))
        other = {**anna, "Origin": "https://evil.example"}
        assert (await api.post("/v1/jobs", json=job("job2"), headers=other)).status == 401
        assert (await api.get("/v1/jobs", headers={**anna, "Host": "evil.example"})).status == 421
        change(node, auth_proxy_from=("10.0.0.5",))
        assert "auth-proxy-from" in await problem(await api.get("/v1/jobs", headers=anna), 401)


async def test_acts_and_pings_behind_a_proxy_have_the_senders_address(tmp_path: Path) -> None:
    async with api_node(tmp_path) as node, TestClient(TestServer(node.app)) as api:
        forwarded = {"X-Forwarded-For": "192.0.2.7"}
        assert (await api.post("/v1/jobs", json=job("before"), headers=forwarded)).status == 201
        change(node, trusted_proxies=("127.0.0.1",))
        elsewhere = {"name": "after", "executor": "external"}
        assert (await api.post("/v1/jobs", json=elsewhere, headers=forwarded)).status == 201
        origins = {act.value.name: act.value.origin for act in node.mirror.audit_events.values()}
        assert origins == {"before": "127.0.0.1", "after": "192.0.2.7"}
        url = await (await api.get("/v1/jobs/after/ping")).json()
        assert (await api.post(url["path"], headers=forwarded)).status == 200
        assert [report.value.host for report in node.mirror.host_reports.values()] == ["192.0.2.7"]


async def test_a_session_expires(node: ApiNode, api: TestClient, provider: IdentityProvider) -> None:
    change(node, session_lifetime="1h")
    await sign_in(api)
    node.now = time.time_ns() + 3599 * SECOND
    assert (await api.get("/v1/jobs")).status == 200
    node.now += 2 * SECOND
    assert (await api.get("/v1/jobs")).status == 401
    assert len(node.mirror.sessions) == 1
    provider.claims |= {"iat": node.now // SECOND, "exp": node.now // SECOND + 60}
    await sign_in(api)
    assert len(node.mirror.sessions) == 1  # the old one has been deleted


async def test_a_provider_that_is_down_is_named(api: TestClient, provider: IdentityProvider) -> None:
    provider.broken = True
    answer = await api.get("/v1/sign-in/start", allow_redirects=False)
    assert answer.status == 502
    text = await answer.text()
    assert "The identity provider at 127.0.0.1" in text
    assert "answered 503: try again later" in text


async def test_a_sign_in_that_this_browser_did_not_begin_counts_for_nothing(node: ApiNode, api: TestClient) -> None:
    begun = await api.get("/v1/sign-in/start", allow_redirects=False)
    at_provider = await api.session.get(begun.headers["Location"], allow_redirects=False)
    back = "/v1/sign-in/callback?" + at_provider.headers["Location"].partition("?")[2]
    async with browser(node) as other:
        assert "another browser" in await (await other.get(back)).text()
    wrong = await api.get(back.replace("state=", "state=x"))
    assert wrong.status == 400
    assert not node.mirror.sessions


@pytest.mark.parametrize(
    ("claims", "reason"),
    [
        ({"aud": "other"}, "aud"),
        ({"aud": ["other", "third"]}, "aud"),
        ({"iss": "https://other.example"}, "iss"),
        ({"exp": 1_700_000_000}, "expired"),
        ({"nonce": "another"}, "nonce"),
        ({"preferred_username": None}, "sent no user name"),
        ({"preferred_username": None, "email": "a@b", "email_verified": False}, "sent no user name"),
    ],
)
async def test_rejects_statements_that_are_not_for_this_sign_in(
    node: ApiNode, api: TestClient, provider: IdentityProvider, claims: dict[str, Any], reason: str
) -> None:
    provider.claims |= claims
    answer = await sign_in(api)
    assert answer.status == 400
    assert reason in await answer.text()
    assert not node.mirror.sessions


async def test_the_clock_of_the_provider_may_differ(api: TestClient, provider: IdentityProvider) -> None:
    provider.claims["exp"] = int(time.time()) - 30
    assert (await sign_in(api)).status == 302


async def test_new_keys_of_the_provider_are_found(
    api: TestClient, provider: IdentityProvider, monkeypatch: Any
) -> None:
    monkeypatch.setattr("dkronpy.api.auth.oidc.provider.MIN_KEY_FETCH_INTERVAL_SECONDS", 0.0)
    assert (await sign_in(api)).status == 302
    assert (await sign_in(api)).status == 302
    assert provider.asked.count("/keys") == 1
    provider.key = provider.signer = RSAKey.generate_key(2048, {"kid": "second"})
    assert (await sign_in(api)).status == 302
    provider.signer = RSAKey.generate_key(2048, {"kid": "second"})
    assert (await sign_in(api)).status == 400


@pytest.mark.parametrize(
    ("page", "place"),
    [
        ("#/jobs/a%20b?tab=runs&x=1", "#/jobs/a%20b?tab=runs&x=1"),
        ("#/a\r\nSet-Cookie: x=1", "#/a%0D%0ASet-Cookie:%20x=1"),
        ("https://evil.example", ""),
        ("//evil.example", ""),
    ],
)
async def test_people_return_to_a_view_of_the_dashboard_only(api: TestClient, page: str, place: str) -> None:
    assert (await sign_in(api, page)).headers["Location"] == f"../../ui/{place}"


async def test_groups_may_come_from_userinfo(api: TestClient, provider: IdentityProvider) -> None:
    provider.claims = {"email": "anna@example.com", "email_verified": True}
    provider.userinfo = {"groups": ["staff", "dev"]}
    await sign_in(api)
    me = await (await api.get("/v1/whoami")).json()
    assert (me["name"], me["groups"]) == ("anna@example.com", ["staff", "dev"])


async def test_people_without_a_role_learn_their_groups(api: TestClient, provider: IdentityProvider) -> None:
    provider.claims["groups"] = ["guests", "user:admin"]
    await sign_in(api)
    me = await (await api.get("/v1/whoami")).json()
    assert (me["roles"], me["groups"]) == ([], ["guests", "user:admin"])
    assert (await api.get("/v1/jobs")).status == 403


async def test_groups_and_names_become_roles(node: ApiNode, api: TestClient, provider: IdentityProvider) -> None:
    provider.claims["groups"] = ["guests"]
    await sign_in(api)
    for role, groups in (("guest", ["gue*"]), ("annas", ["user:anna"]), ("others", ["user:bert", "staff"])):
        await node.catalog.roles.put(Role(role, RoleLevel.VIEWER, groups=tuple(groups)), by="test")
    assert [role["name"] for role in (await (await api.get("/v1/whoami")).json())["roles"]] == ["annas", "guest"]
    assert (await api.get("/v1/jobs")).status == 200


async def test_nobody_gets_a_role_by_a_name_like_a_group(
    node: ApiNode, api: TestClient, provider: IdentityProvider
) -> None:
    change(node, sign_in_admins=("*-admins", "us*-admins"))
    await node.catalog.roles.put(Role("all-teams", RoleLevel.EDITOR, groups=("*team*",)), by="test")
    provider.claims = {"preferred_username": "my-team-admins", "groups": ["user:bert"]}
    await sign_in(api)
    assert (await (await api.get("/v1/whoami")).json())["roles"] == []
    change(node, sign_in_admins=("user:bert",))
    assert (await (await api.get("/v1/whoami")).json())["roles"] == []


@pytest.mark.parametrize("shared", [(), ("*",), ("https://evil.example",)])
async def test_a_cookie_does_not_count_for_pages_of_other_sites(
    node: ApiNode, api: TestClient, shared: tuple[str, ...]
) -> None:
    await sign_in(api)
    change(node, cors_origin=shared)
    for headers in (
        {"Origin": "https://evil.example"},
        {"Origin": "https://evil.example", "Sec-Fetch-Site": "same-site"},
        {"Sec-Fetch-Site": "same-site"},
    ):
        for method, path in (("POST", "/v1/jobs"), ("GET", "/v1/jobs"), ("GET", "/v1/events")):
            assert (await api.request(method, path, json=job(), headers=headers)).status in (401, 403)
    assert (await api.post("/v1/jobs", json=job())).status == 401  # a browser would say where it comes from
    assert not node.mirror.jobs


async def test_a_sign_in_records_groups_and_roles(node: ApiNode, api: TestClient) -> None:
    await node.catalog.roles.put(Role("shop", RoleLevel.EDITOR, groups=("user:*",)), by="root")
    await node.catalog.roles.put(Role("other", RoleLevel.EDITOR, groups=("other",)), by="root")
    await sign_in(api)
    (act,) = await (await api.get("/v1/activity", params={"action": "signed-in"})).json()
    (session,) = await (await api.get("/v1/sessions")).json()
    assert {field: one["new"] for field, one in act["changes"].items()} == {
        "groups": ["staff"],
        "roles": ["admin", "shop"],
        "expires_at": session["expires_at"],
    }
