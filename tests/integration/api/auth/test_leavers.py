"""Links end with the token or the person that they belong to, unless an administrator takes them over."""

import hashlib
import time
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import Any

import pytest
from aiohttp.test_utils import TestClient
from msgspec.structs import replace

from dkronpy.api.app import MAINTENANCE_KEY
from dkronpy.cluster.config import FileToken, TokenScope
from dkronpy.features.standby.copier import RecordCopier
from dkronpy.features.standby.kinds import PAIRING
from dkronpy.features.standby.model import Pairing, PairingStatus, SyncRequest
from dkronpy.features.standby.responder import SyncResponder
from dkronpy.features.standby.store import pairing_of
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.writers.secrets import SecretCipher
from dkronpy.storage.store.contract import Delete, Put
from tests.integration.api.auth.test_sign_in import browser, change, sign_in
from tests.integration.api.conftest import SECOND, problem
from tests.support.agents.api_node import ApiNode, api_node
from tests.support.agents.signed_in import TOKENS, SignedIn
from tests.support.mentions import Mentions
from tests.support.outside.identity_provider import IdentityProvider, identity_provider

DAY = 86_400 * SECOND
OWN_PAGE = {"Sec-Fetch-Site": "same-origin"}
PROXY = {"auth_proxy_header": "Remote-User", "auth_proxy_groups_header": "Remote-Groups"}


@pytest.fixture
async def node(tmp_path: Path) -> AsyncGenerator[ApiNode]:
    async with api_node(tmp_path, tokens=TOKENS) as node:
        yield node


@pytest.fixture
async def cluster(node: ApiNode) -> AsyncGenerator[SignedIn]:
    """It has the job `a-deploy`, and the role `team` for it, which the group `staff` has."""
    async with browser(node) as api:
        cluster = SignedIn(node, api)
        await cluster.job("a-deploy")
        await cluster.role("team", level="editor", jobs=["a-*"], groups=["staff"])
        yield cluster


@pytest.fixture
async def provider(node: ApiNode) -> AsyncGenerator[IdentityProvider]:
    async with identity_provider() as provider:
        change(node, **provider.settings())
        yield provider


async def link(maker: Any, headers: dict[str, str] = OWN_PAGE, **fields: Any) -> dict[str, Any]:
    async with maker.post("/v1/jobs/a-deploy/links", json={"valid_for": "365d", **fields}, headers=headers) as response:
        assert response.status == 201, await response.text()
        return await response.json()


async def listed(cluster: SignedIn, made: dict[str, Any]) -> dict[str, Any]:
    return next(each for each in await (await cluster.admin.get("/v1/links")).json() if each["id"] == made["id"])


async def fault(cluster: SignedIn, made: dict[str, Any]) -> str | None:
    """Use a link, and return why the list says that it does not work. Both must agree."""
    why = (await listed(cluster, made))["fault"]
    for method in (cluster.api.get, cluster.api.post):
        assert (await method(made["path"])).status == (200 if why is None else 410), why
    return why


async def store(node: ApiNode, made: dict[str, Any], **fields: Any) -> None:
    """Rewrite a link's record."""
    record = node.mirror.links["a-deploy"][made["id"]].value
    await node.write(Put(node.keys.link("a-deploy", made["id"]), encode(replace(record, **fields))))


def in_file(name: str, text: str) -> FileToken:
    return FileToken(TokenScope.WRITE, name, hashlib.sha256(text.encode()).digest())


def pass_days(node: ApiNode, days: int) -> None:
    node.now = (node.now or time.time_ns()) + days * DAY


async def has_session(api: TestClient) -> bool:
    return (await api.get("/v1/whoami")).status == 200


# ---- Tokens.


async def test_a_link_ends_with_its_token_and_stays_ended(cluster: SignedIn) -> None:
    made, other = await link(await cluster.token("ci", "team")), await link(cluster.admin)
    assert await fault(cluster, made) is None
    await cluster.admin.delete("/v1/tokens/ci")
    assert await fault(cluster, made) == "token ci was revoked"
    assert "ci" not in (await problem(await cluster.api.post(made["path"]), 410)).split()
    await cluster.token("ci", "team")
    assert await fault(cluster, made) == "token ci was revoked"
    await cluster.admin.delete("/v1/tokens/ci")
    pass_days(cluster.node, 31)
    await cluster.token("another", "team")
    assert "ci" not in cluster.node.mirror.tokens
    assert await fault(cluster, made) == "token ci was revoked"
    assert await fault(cluster, other) is None


async def test_a_link_ends_when_its_token_expires(cluster: SignedIn) -> None:
    made = await link(await cluster.token("ci", "team", expires_in="24h"))
    pass_days(cluster.node, 1)
    assert await fault(cluster, made) == "token ci has expired"


async def test_a_link_ends_when_its_token_leaves_the_file(cluster: SignedIn) -> None:
    change(cluster.node, tokens=(*TOKENS, in_file("ben", "first")))
    made = await link(cluster.with_token("first"))
    change(cluster.node, tokens=(*TOKENS, in_file("renamed", "first")))
    assert await fault(cluster, made) is None
    change(cluster.node, tokens=(*TOKENS, in_file("ben", "second")))
    assert await fault(cluster, made) == Mentions("ben … token file")


async def test_a_link_does_only_what_its_owner_may_still_do(cluster: SignedIn) -> None:
    ci = await cluster.token("ci", "team")
    plain, with_env = await link(ci), await link(ci, env={"LD_PRELOAD": "x"})
    await cluster.role("team", level="runner", jobs=["a-*"])
    assert await fault(cluster, plain) is None
    assert await fault(cluster, with_env) == Mentions("roles of ci … variables")
    await cluster.role("team", level="editor", jobs=["b-*"])
    assert await fault(cluster, plain) == Mentions("roles of ci … running")


async def test_a_link_only_passes_on_secrets_that_its_owner_may_still_use(cluster: SignedIn) -> None:
    await cluster.admin.put("/v1/secrets/a-key", json={"value": "hidden"})
    made = await link(await cluster.token("ci", "team"), env={"KEY": "{{secret: a-key}}"})
    await cluster.role("team", level="editor", jobs=["a-deploy"])
    assert await fault(cluster, made) == Mentions("roles of ci … variables")


async def test_revoking_a_token_names_what_ends_and_what_stays(cluster: SignedIn) -> None:
    await cluster.job("a-far", executor="external", executor_config={})
    ben = await cluster.token("ben", "admin")
    made, _ = await link(ben), await link(cluster.admin)
    await ben.post("/v1/tokens", json={"name": "spare", "roles": ["admin"]})
    await ben.get("/v1/jobs/a-far/ping")
    left = await (await cluster.admin.delete("/v1/tokens/ben")).json()
    assert [(each["id"], each["fault"]) for each in left["links"]] == [(made["id"], "token ben was revoked")]
    assert (left["name"], left["made_tokens"], left["ping_jobs"]) == ("ben", ["spare"], ["a-far"])
    assert "token file" in await problem(await cluster.admin.delete("/v1/tokens/root"), 404)


# ---- Taking over.


@pytest.mark.parametrize("before", [True, False])
async def test_an_administrator_takes_a_link_over(cluster: SignedIn, before: bool) -> None:
    ci, ben = await cluster.token("ci", "team"), await cluster.token("ben", "admin")
    made = await link(ci, description="release")
    path = f"/v1/jobs/a-deploy/links/{made['id']}/owner"
    assert (await ci.put(path)).status == 403
    for request in [ben.put(path), ben.delete("/v1/tokens/ci")][:: 1 if before else -1]:
        assert (await request).status == 200
    shown = await listed(cluster, made)
    assert (shown["created_by"], shown["owner"], shown["owner_via"]) == ("ci", "ben", "token")
    assert await fault(cluster, made) is None
    acts = [act.value for act in cluster.node.mirror.audit_events.values() if act.value.kind == "link"]
    assert [(act.by, act.action, act.detail) for act in sorted(acts, key=lambda act: act.at)][1:] == [
        ("ben", "changed", Mentions(f"{made['id']} … from ci")),
        (made["id"], "used", Mentions("by ci … by ben: release")),
    ]
    await cluster.admin.delete("/v1/tokens/ben")
    assert await fault(cluster, made) == "token ben was revoked"
    await problem(await cluster.admin.put("/v1/jobs/a-deploy/links/none/owner"), 404)


async def test_the_use_of_a_link_names_its_maker(cluster: SignedIn) -> None:
    made = await link(await cluster.token("ci", "team"))
    await cluster.api.post(made["path"])
    (act,) = await (await cluster.admin.get("/v1/activity", params={"action": "used"})).json()
    assert (act["by"], act["detail"]) == (made["id"], "made by ci")


# ---- Links that don't say whose they are.


async def test_links_of_earlier_releases_belong_to_whoever_had_the_name(cluster: SignedIn) -> None:
    node = cluster.node
    ci, old = await cluster.token("ci", "team"), await cluster.token("old", "team")
    of_ci, of_root, of_old = await link(ci), await link(cluster.admin), await link(old)
    await cluster.admin.delete("/v1/tokens/old")
    await cluster.token("old", "team")
    for made in (of_ci, of_root, of_old):
        await store(node, made, owner=None, lapse="")
    assert [await fault(cluster, made) for made in (of_ci, of_root, of_old)] == [None, None, "token old was revoked"]
    await node.app[MAINTENANCE_KEY].update_owners()
    change(node, tokens=(in_file("root", "another"), in_file("old", "new")))
    assert (await cluster.api.post(of_ci["path"])).status == 200
    assert [(await cluster.api.post(made["path"])).status for made in (of_root, of_old)] == [410, 410]


async def test_an_earlier_link_may_be_of_a_person(cluster: SignedIn, provider: IdentityProvider) -> None:
    of_anna, of_ben, of_ci = [await link(cluster.admin) for _ in range(2)] + [
        await link(await cluster.token("ci", "team"))
    ]
    for made, name in ((of_anna, "anna"), (of_ben, "ben"), (of_ci, "ci")):
        await store(cluster.node, made, owner=None, by=name)
    assert (await fault(cluster, of_anna), (await listed(cluster, of_anna))["owner"]) == (None, None)
    await sign_in(cluster.api)
    assert (await listed(cluster, of_anna))["owner_via"] == "provider"
    await cluster.admin.delete("/v1/people/ben")
    await cluster.admin.delete("/v1/tokens/ci")
    await cluster.token("ci", "team")
    assert [await fault(cluster, made) is None for made in (of_anna, of_ben, of_ci)] == [True, False, False]


async def test_a_link_made_without_a_sign_in_has_no_owner(cluster: SignedIn) -> None:
    change(cluster.node, tokens=())
    made = await link(cluster.api)
    change(cluster.node, tokens=TOKENS)
    await cluster.node.app[MAINTENANCE_KEY].update_owners()
    assert (await fault(cluster, made), (await listed(cluster, made))["owner"]) == (None, None)


async def test_a_standby_keeps_the_verdict_of_the_cluster_that_knows_the_owners(
    cluster: SignedIn, tmp_path: Path
) -> None:
    east = cluster.node
    stays, leaves = await link(await cluster.token("ci", "team")), await link(await cluster.token("ben", "team"))
    await cluster.admin.delete("/v1/tokens/ben")
    async with api_node(tmp_path / "west", tokens=TOKENS) as west, browser(west) as api:
        await west.pairings.create(standby=True)
        whole = SyncResponder(east.mirror).respond(
            Pairing("east"), SyncRequest(PairingStatus.of(Pairing("west")), 0), 0
        )
        assert pairing_of(west.mirror) is not None
        copier = RecordCopier(west.store, west.mirror, west.catalog.now, SecretCipher(list))
        assert await copier.copy(whole, pairing_of(west.mirror)) is not None
        await west.write(Delete(west.keys.of(PAIRING)()))
        promoted = SignedIn(west, api)
        await promoted.token("ci", "viewer")
        await west.app[MAINTENANCE_KEY].update_owners()
        assert [await fault(promoted, made) for made in (stays, leaves)] == [None, "token ben was revoked"]
        await promoted.admin.put(f"/v1/jobs/a-deploy/links/{leaves['id']}/owner")
        assert await fault(promoted, leaves) is None


# ---- People.


async def test_signing_out_ends_no_link(cluster: SignedIn, provider: IdentityProvider) -> None:
    await sign_in(cluster.api)
    made = await link(cluster.api)
    assert (await cluster.api.post("/v1/sign-out", headers=OWN_PAGE)).status == 200
    await cluster.api.post("/v1/sign-in/ended", data={"logout_token": provider.logout_token(sub="1")})
    for _ in range(2):  # each refresh token works once
        await cluster.node.app[MAINTENANCE_KEY].ask_provider()
    assert provider.asked.count("/token") == 3
    assert await fault(cluster, made) is None
    stored = await cluster.node.store.list(cluster.node.keys.root)
    assert not [entry.key for entry in stored.entries if b"refresh-" in entry.value]


@pytest.mark.parametrize("secret", ["plain", "a+b c"])
async def test_who_has_gone_at_the_provider_is_out(cluster: SignedIn, provider: IdentityProvider, secret: str) -> None:
    provider.secret = secret
    change(cluster.node, oidc_client_secret=secret)
    await sign_in(cluster.api)
    made = await link(cluster.api)
    provider.refresh_tokens.clear()
    await cluster.node.app[MAINTENANCE_KEY].ask_provider()
    assert await fault(cluster, made) == Mentions("identity provider … anna")
    assert not await has_session(cluster.api)
    provider.claims["sub"] = "somebody else of that name"
    await sign_in(cluster.api)
    assert await fault(cluster, made) is not None
    del provider.claims["sub"]
    await sign_in(cluster.api)
    assert await fault(cluster, made) is None


@pytest.mark.parametrize("trouble", [{"broken": True}, {"secret": "another"}])
async def test_trouble_with_the_provider_ends_nothing(
    cluster: SignedIn, provider: IdentityProvider, trouble: dict[str, Any]
) -> None:
    await sign_in(cluster.api)
    made = await link(cluster.api)
    vars(provider).update(trouble)
    await cluster.node.app[MAINTENANCE_KEY].ask_provider()
    assert await has_session(cluster.api)
    pass_days(cluster.node, 40)
    await cluster.node.app[MAINTENANCE_KEY].ask_provider()
    assert await fault(cluster, made) is None


@pytest.mark.parametrize(
    ("habits", "attempts"),
    [
        ({}, [(None, None)]),
        ({"needs_consent": True}, [(None, None), ("consent", None)]),
        (
            {"needs_consent": True, "scopes": ["openid", "profile", "email"]},
            [(None, "offline"), ("consent", "offline")],
        ),
        ({"refusal": (400, "invalid_request")}, [(None, None)]),
    ],
    ids=["Entra ID", "standard", "Google", "Dex"],
)
async def test_each_provider_ends_the_session_of_a_disabled_user(
    cluster: SignedIn, provider: IdentityProvider, habits: dict[str, Any], attempts: list[tuple[Any, Any]]
) -> None:
    vars(provider).update(habits)
    assert (await sign_in(cluster.api, "#/jobs")).headers["Location"] == "../../ui/#/jobs"
    assert [(each.get("prompt"), each.get("access_type")) for each in provider.attempts] == attempts
    await cluster.node.app[MAINTENANCE_KEY].ask_provider()
    assert await has_session(cluster.api)
    provider.refresh_tokens.clear()
    await cluster.node.app[MAINTENANCE_KEY].ask_provider()
    assert not await has_session(cluster.api)


async def test_keycloak_is_asked_for_offline_access_second_and_once(cluster, provider) -> None:
    provider.authorize_path = "protocol/openid-connect/auth"
    for _ in range(2):
        assert (await sign_in(cluster.api, "#/jobs")).headers["Location"] == "../../ui/#/jobs"
        await cluster.node.app[MAINTENANCE_KEY].ask_provider()
        assert await has_session(cluster.api)
    assert ["offline_access" in each["scope"] for each in provider.attempts] == [False, True, False]
    provider.refresh_tokens.clear()
    await cluster.node.app[MAINTENANCE_KEY].ask_provider()
    assert not await has_session(cluster.api)


@pytest.mark.parametrize("revokes_all", [False, True])
async def test_refresh_tokens_that_are_no_longer_used_are_revoked(cluster, provider, revokes_all: bool) -> None:
    provider.revokes_all = revokes_all
    for _ in range(2):
        await sign_in(cluster.api)
        await cluster.node.app[MAINTENANCE_KEY].ask_provider()
        assert (len(provider.refresh_tokens), await has_session(cluster.api)) == (1, True)
    pass_days(cluster.node, 1)
    await cluster.node.app[MAINTENANCE_KEY].update_owners()
    assert not provider.refresh_tokens


@pytest.mark.parametrize("is_disabled", [False, True])
async def test_a_lost_answer_ends_no_link(cluster, provider, is_disabled: bool) -> None:
    await sign_in(cluster.api)
    made = await link(cluster.api)
    (first,) = provider.refresh_tokens
    provider.loses_answers = True
    await cluster.node.app[MAINTENANCE_KEY].ask_provider()
    provider.loses_answers = False
    if is_disabled:  # The provider had kept the token, so a refusal after the next answer counts.
        provider.refresh_tokens.add(first)
        await cluster.node.app[MAINTENANCE_KEY].ask_provider()
        provider.refresh_tokens.clear()
    await cluster.node.app[MAINTENANCE_KEY].ask_provider()
    assert not await has_session(cluster.api)
    assert (await fault(cluster, made) is not None) is is_disabled


async def test_a_user_whom_dex_cannot_find_is_out_after_a_while(cluster: SignedIn, provider: IdentityProvider) -> None:
    await sign_in(cluster.api)
    provider.refusal = 500, "invalid_request"
    provider.refresh_tokens.clear()
    for is_signed_in in (True, False):
        await cluster.node.app[MAINTENANCE_KEY].ask_provider()
        assert await has_session(cluster.api) is is_signed_in
        pass_days(cluster.node, 1)


async def test_a_session_ends_with_the_loss_of_a_group(cluster: SignedIn, provider: IdentityProvider) -> None:
    await sign_in(cluster.api)
    for groups, is_signed_in in ((["guests", "staff"], True), (["guests"], False)):
        provider.claims["groups"] = groups
        await cluster.node.app[MAINTENANCE_KEY].ask_provider()
        assert await has_session(cluster.api) is is_signed_in


async def test_too_many_groups_are_an_error(cluster: SignedIn, provider: IdentityProvider) -> None:
    provider.claims = {"preferred_username": "anna", "_claim_names": {"groups": "src1"}}
    answer = await sign_in(cluster.api)
    assert (answer.status, "too many" in await answer.text(), await has_session(cluster.api)) == (400, True, False)


async def test_links_follow_the_groups_at_the_provider(cluster: SignedIn, provider: IdentityProvider) -> None:
    await sign_in(cluster.api)
    made = await link(cluster.api)
    provider.claims["groups"] = ["alumni"]
    await cluster.node.app[MAINTENANCE_KEY].ask_provider()
    assert await fault(cluster, made) == Mentions("roles of anna … running")


@pytest.mark.parametrize("lacking", ["scope", "grant", "key", "later key", "issuer"])
async def test_without_a_refresh_token_a_sign_in_counts_for_30_days(
    cluster: SignedIn, provider: IdentityProvider, lacking: str
) -> None:
    node = cluster.node
    provider.grants_offline = lacking != "grant"
    if lacking == "scope":
        change(node, oidc_scopes=["openid"])
    if lacking == "key":
        node.store_keys = []
    await sign_in(cluster.api)
    made = await link(cluster.api)
    if lacking == "later key":
        node.store_keys = [b"o" * 32]
    if lacking == "issuer":
        change(node, oidc_issuer=f"{provider.url}/another")
    provider.asked.clear()
    pass_days(node, 29)
    await node.app[MAINTENANCE_KEY].ask_provider()
    assert (provider.asked, await fault(cluster, made)) == ([], None)
    pass_days(node, 1)
    assert await fault(cluster, made) == Mentions("anna … 30 days")


async def test_a_refresh_token_outlasts_a_change_of_the_key(cluster: SignedIn, provider: IdentityProvider) -> None:
    node = cluster.node
    await sign_in(cluster.api)
    node.store_keys = [b"n" * 32, *node.store_keys]
    await node.catalog.reencrypt()
    del node.store_keys[1:]
    await node.app[MAINTENANCE_KEY].ask_provider()
    assert provider.asked.count("/token") == 2


async def test_people_without_links_and_sessions_are_forgotten(cluster: SignedIn, provider: IdentityProvider) -> None:
    await sign_in(cluster.api)
    await link(cluster.api)
    provider.claims |= {"sub": "2", "preferred_username": "ben"}
    await sign_in(cluster.api)
    pass_days(cluster.node, 1)
    await cluster.node.app[MAINTENANCE_KEY].update_owners()
    assert [person.value.name for person in cluster.node.mirror.users.values()] == ["anna"]


async def test_behind_a_proxy_each_visit_counts(cluster: SignedIn) -> None:
    node = cluster.node
    change(node, **PROXY, auth_proxy_from=["127.0.0.1"])

    async def visit(groups: str) -> None:
        await cluster.api.get("/v1/whoami", headers={"Remote-User": "anna", "Remote-Groups": groups})
        await node.catalog.users.flush_visits()

    made = await link(cluster.api, {**OWN_PAGE, "Remote-User": "anna", "Remote-Groups": "staff"})
    pass_days(node, 20)
    await visit("staff")
    pass_days(node, 29)
    assert await fault(cluster, made) is None
    pass_days(node, 1)
    assert await fault(cluster, made) == Mentions("anna … 30 days")
    await visit("alumni")
    assert await fault(cluster, made) == Mentions("roles of anna … running")


async def test_one_request_ends_everything_of_a_person(cluster: SignedIn, provider: IdentityProvider) -> None:
    await sign_in(cluster.api)
    token = await cluster.token("anna", "team")
    links = [await link(cluster.api), await link(token)]
    other = await link(cluster.admin)
    assert (await token.delete("/v1/people/anna")).status == 403
    ended = await (await cluster.admin.delete("/v1/people/anna")).json()
    assert (ended["sessions"], ended["token"], ended["in_token_file"]) == (1, True, False)
    assert [each["id"] for each in ended["links"]] == [each["id"] for each in links]
    assert not await has_session(cluster.api)
    assert (await token.get("/v1/whoami")).status == 401
    assert not cluster.node.mirror.users
    await sign_in(cluster.api)
    assert [await fault(cluster, made) for made in (*links, other)] == [
        Mentions("administrator … anna"),
        "token anna was revoked",
        None,
    ]
    await problem(await cluster.admin.delete("/v1/people/nobody"), 404)


async def test_whoami_says_how_and_until_when(cluster: SignedIn, provider: IdentityProvider) -> None:
    ci = await cluster.token("ci", "team", expires_at="2100-01-01T00:00:00Z")
    await sign_in(cluster.api)
    (session,) = await (await cluster.admin.get("/v1/sessions")).json()
    answers = [await (await who.get("/v1/whoami")).json() for who in (ci, cluster.admin, cluster.api)]
    assert [(me["via"], me["expires_at"]) for me in answers] == [
        ("token", "2100-01-01T00:00:00Z"),
        ("token-file", None),
        ("provider", session["expires_at"]),
    ]
