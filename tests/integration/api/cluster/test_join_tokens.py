"""Join tokens, from the route that issues them to the RPC service that redeems them."""

import asyncio
import base64
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from aiohttp import web
from aiohttp.test_utils import TestClient, TestServer
from msgspec.structs import replace

from dkronpy.api.cluster.join_command import SERVICE_VARIABLE
from dkronpy.api.cluster.join_grants import JoinGranter
from dkronpy.cluster.config import diff_settings, load
from dkronpy.cluster.gossip.gossip import KeyReport
from dkronpy.cluster.rpc.join_token import PATH, JoinError, JoinGrant, JoinToken, redeem_join_token
from dkronpy.core.model.auth.credentials import derive_join_secret
from dkronpy.core.values.units import DAY, MINUTE
from tests.integration.api.auth.test_audit_of_routes import leaves
from tests.integration.api.conftest import NOW, problem
from tests.support.agents.api_node import NODE, ApiNode, FakeKeyring

KEY = bytes(range(32))
KEY_TEXT = base64.b64encode(KEY).decode()


class Cluster:
    def __init__(self, node: ApiNode, api: TestClient) -> None:
        self.node = node
        self.api = api
        self.keys = [KEY]
        self.address = ""

    def configure(self, *options: str) -> None:
        own = ["--server", f"--node-name={NODE}", "--bind-addr=192.0.2.1", f"--encrypt={KEY_TEXT}"]
        self.node.settings = load([*own, *options], {}, search=[]).settings

    async def words(self, **spec: object) -> list[str]:
        return (await (await self.api.post("/v1/join-command", json=spec)).json())["command"]["arguments"]

    async def issue(self, **spec: object) -> JoinToken:
        token = JoinToken.parse((await self.words(service=True, **spec))[-1])
        assert token.addresses == ["192.0.2.1:6868"]
        return replace(token, addresses=[self.address])


@pytest.fixture
async def cluster(node: ApiNode, api: TestClient) -> AsyncIterator[Cluster]:
    made = Cluster(node, api)
    made.configure()
    node.now = NOW
    node.cluster.keys = FakeKeyring(KeyReport(1, 1, primary={KEY_TEXT: 1}))
    granter = JoinGranter(
        lambda: node.settings, node.cluster.members, lambda: made.keys, node.mirror, node.catalog, lambda: node.now
    )
    app = web.Application()
    app.router.add_get(PATH, granter.handle)
    async with TestServer(app) as server:
        made.address = f"127.0.0.1:{server.port}"
        yield made


async def redeem(token: JoinToken) -> JoinGrant:
    with ThreadPoolExecutor(1) as machine:  # The server needs the loop's own threads.
        return await asyncio.wrap_future(machine.submit(redeem_join_token, token, "new"))


async def test_a_token_serves_many_machines_until_it_expires(cluster: Cluster, node: ApiNode) -> None:
    token = await cluster.issue(ttl="5m")
    for grant in await asyncio.gather(*(redeem(token) for _ in range(30))):
        assert KEY_TEXT in grant.arguments
    node.now = NOW + 5 * MINUTE
    with pytest.raises(JoinError, match="expired at"):
        await redeem(token)
    await leaves(node, set(), (node.mirror.tokens[token.name].value.by, "127.0.0.1", "created", "token", token.name))
    for action in ("read", "refused"):
        await leaves(node, set(), (token.name, "127.0.0.1", action, "keyring", ""))
    node.now += DAY
    assert [(await cluster.issue()).name] == [*node.mirror.tokens]


async def test_a_token_is_revoked_like_others(cluster: Cluster, api: TestClient) -> None:
    token = await cluster.issue()
    assert (await api.delete(f"/v1/tokens/{token.name}")).ok
    with pytest.raises(JoinError, match="revoked at"):
        await redeem(token)


async def test_only_servers_get_passwords_and_files(cluster: Cluster, node: ApiNode, tmp_path: Path) -> None:
    for_server = await cluster.issue()
    for_agent = await cluster.issue(agent=True, gossip=True)
    (tokens := tmp_path / "tokens").write_text("write hunter2 admin")
    cluster.configure(
        *("--backend=redis", "--backend-machine=r1", "--backend-password= hunter2", f"--http-token-file={tokens}"),
        *("--history=mysql://u:hunter2@db/d", "--webhook-headers=Key: hunter2, b", "--webhook-payload=a\nb"),
    )
    grant = await redeem(for_server)
    assert grant.files == {"http-token-file": tokens.read_bytes()}
    assert "hunter2" not in repr([grant.notes, await redeem(for_agent)])
    new = load([*grant.arguments, "--advertise-addr=192.0.2.2"], {}, search=[]).settings
    assert diff_settings(node.settings, new) == (set(), {"node-name", "bind-addr", "advertise-addr", "retry-join"})
    tokens.unlink()
    with pytest.raises(JoinError, match=r"can't read .*/tokens"):
        await redeem(for_server)


async def test_a_secret_only_fits_its_own_join_token(cluster: Cluster, node: ApiNode) -> None:
    token = await cluster.issue(agent=True, gossip=True)
    _, record = await node.catalog.tokens.create("ci", ["admin"], 0, by="anna")
    for wrong in (
        replace(token, name=(await cluster.issue()).name),
        replace(token, name="join-server-0", secret=b""),
        replace(token, secret=KEY),
        replace(token, name="ci", secret=derive_join_secret(KEY, "ci", record)),
    ):
        with pytest.raises(JoinError, match="another cluster"):
            await redeem(wrong)
    await leaves(node, set(), ("", "127.0.0.1", "refused", "keyring", ""))


async def test_a_token_yields_the_new_key_and_ends_with_the_old_one(cluster: Cluster) -> None:
    token = await cluster.issue()
    cluster.keys = [bytes(32), KEY]
    assert base64.b64encode(bytes(32)).decode() in (await redeem(token)).arguments
    while cluster.keys:
        cluster.keys.pop()
        with pytest.raises(JoinError, match="does not know the token"):
            await redeem(token)


async def test_old_and_stopped_servers_are_passed_over(cluster: Cluster) -> None:
    token = await cluster.issue()
    async with TestServer(web.Application()) as old:
        token.addresses.insert(0, f"127.0.0.1:{old.port}")
        assert await redeem(token)
    assert await redeem(token)


def test_every_truncation_and_typo_is_noticed() -> None:
    text = JoinToken("join-agent-1", bytes(20), ["[fd00::1]:6868"]).to_text()
    assert not JoinToken.parse(f" {text}\n").server
    for index in range(len(text)):
        for wrong in {text[:index], *(text[:index] + typo + text[index + 1 :] for typo in "A…")} - {text}:
            with pytest.raises(JoinError, match="incomplete or mistyped"):
                JoinToken.parse(wrong)


async def test_the_line_follows_how_the_server_was_installed(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    assert (await cluster.words())[0] == "agent"
    monkeypatch.setenv(SERVICE_VARIABLE, "user")
    assert (await cluster.words())[:-1] == ["service", "install", "--user", "--server", "--join-token"]
    assert (await cluster.words(service=False))[0] == "agent"
    cluster.configure("--rpc-cert-file=/c", "--rpc-key-file=/k", "--rpc-ca-file=/a", "--mail-password=hunter2")
    assert (await cluster.words())[-6:] == ["--rpc-cert-file", "/c", "--rpc-key-file", "/k", "--rpc-ca-file", "/a"]
    text = await (await cluster.api.post("/v1/join-command", json={})).text()
    assert KEY_TEXT not in text
    assert "hunter2" not in text


async def test_the_answer_says_why_there_is_no_token(cluster: Cluster, node: ApiNode, api: TestClient) -> None:
    for ttl in ("0s", "8d", "soon"):
        assert "ttl" in await problem(await api.post("/v1/join-command", json={"ttl": ttl}), 400)
    cluster.configure("--bind-addr=127.0.0.1")
    assert "loopback" in await problem(await api.post("/v1/join-command", json={"service": True}), 409)
    cluster.configure("--mail-password=hunter2")
    node.cluster.keys = None
    text = await (await api.post("/v1/join-command", json={"service": True})).text()
    assert "the cluster has no key" in text
    assert "hunter2" not in text
    assert not node.mirror.tokens
