"""Channels in the API: their secrets go in, and never come out."""

import base64
from typing import Any

import msgspec
import pytest
from aiohttp.test_utils import TestClient

from dkronpy.core.options.options import OptionType, PluginDescription, PluginOption
from dkronpy.core.options.processors import NOTIFIERS
from dkronpy.features.alerts.api.channels import channel_faults
from dkronpy.features.alerts.kinds import CHANNELS
from dkronpy.storage.catalog.writers.secrets import UnusableRecordError
from tests.integration.api.conftest import create, job, problem
from tests.support.agents.api_node import ApiNode, FakeKeyring
from tests.support.mentions import Mentions

MAIL = {"to": ["ops@example.com"], "host": "smtp.example.com", "username": "u", "password": "hunter2"}
HOOK = {"url": "https://hooks.example.com/T0KEN", "headers": {"Authorization": "Bearer T0KEN"}}


async def put(api: TestClient, name: str, status: int = 200, query: str = "", /, **fields: Any) -> dict[str, Any]:
    async with api.put(f"/v1/channels/{name}{query}", json=fields) as response:
        assert response.status == status, await response.text()
        return await response.json()


def opened(node: ApiNode, name: str) -> Any:
    return node.channels.decrypt_channel(name).to_document()


async def test_create_change_and_delete_a_channel(node: ApiNode, api: TestClient) -> None:
    made = await put(api, "ops", 201, mail=MAIL, default=True)
    assert made["mail"]["host"] == MAIL["host"]
    assert (made["type"], made["target"], made["secrets"]) == ("mail", "ops@example.com", ["mail.password"])
    async with api.get("/v1/channels/ops") as response:
        shown = await response.json()
    async with api.get("/v1/channels") as response:
        assert await response.json() == [shown]
    assert await put(api, "ops", **shown) == {**shown, "changed_secrets": []}
    async with api.delete("/v1/channels/ops") as response:
        assert (response.status, await response.json()) == (200, shown)
    for method in (api.get, api.delete):
        await problem(await method("/v1/channels/ops"), 404)


@pytest.mark.parametrize(
    ("fields", "target", "secrets"),
    [
        ({"mail": MAIL}, "ops@example.com", ["mail.password"]),
        ({"mail": "ops@example.com"}, "ops@example.com", []),
        ({"webhook": HOOK}, "https://hooks.example.com", ["webhook.url", "webhook.headers"]),
        ({"webhook": "https://u:T0KEN@example.com:8443/T0KEN"}, "https://example.com:8443", ["webhook.url"]),
        ({"apprise": "slack://T0KEN/T0KEN/T0KEN/#ops"}, "slack://", ["apprise"]),
        ({"slack": "https://hooks.example.com/T0KEN"}, "https://hooks.example.com", ["slack"]),
        (
            {"ntfy": {"url": "https://example.com/T0KEN", "token": "hunter2"}},
            "https://example.com",
            ["ntfy.url", "ntfy.token"],
        ),
        ({"opsgenie": {"key": "T0KEN", "server": "eu"}}, "Opsgenie", ["opsgenie.key"]),
    ],
)
async def test_no_answer_and_no_record_has_a_secret(
    node: ApiNode, api: TestClient, fields: dict[str, Any], target: str, secrets: list[str]
) -> None:
    made = await put(api, "ops", 201, **fields)
    assert (made["target"], made["secrets"], made["changed_secrets"]) == (target, secrets, secrets)
    before = opened(node, "ops")
    async with api.get("/v1/channels/ops") as response:
        text = await response.text()
        shown = await response.json()
    entry = await node.store.get(node.keys.of(CHANNELS)("ops"))
    assert entry is not None
    for secret in ("hunter2", "T0KEN"):
        assert secret not in text
        assert secret not in str(made)
        assert secret not in entry.value.decode()
    # What was read can be written back, and keeps the secrets.
    assert (await put(api, "ops", **shown | {"description": "new"}))["changed_secrets"] == []
    assert opened(node, "ops") == before | {"description": "new"}


async def test_a_secret_stays_with_its_server(node: ApiNode, api: TestClient) -> None:
    await put(api, "ops", 201, mail=MAIL)
    rest = {"to": ["ops@example.com"], "username": "u"}
    for moved in (
        {"host": "evil.example.com"},
        {"host": MAIL["host"], "port": 2525},
        {"host": MAIL["host"], "encryption": "none"},
    ):
        text = await problem(await api.put("/v1/channels/ops", json={"mail": rest | moved}), 400, "mail.password")
        assert "smtp.example.com" in text
    await put(api, "ops", mail=rest | {"host": "SMTP.example.com"})
    assert opened(node, "ops")["mail"]["password"] == "hunter2"
    await put(api, "ops", mail=rest | {"host": "evil.example.com", "password": ""})
    assert opened(node, "ops")["mail"]["password"] == ""

    await put(api, "hook", 201, webhook=HOOK)
    moved = {"url": "https://evil.example.com"}
    await problem(await api.put("/v1/channels/hook", json={"webhook": moved}), 400, "webhook.headers")
    await put(api, "hook", webhook={"url": "https://hooks.example.com/2"})
    assert opened(node, "hook")["webhook"]["headers"] == HOOK["headers"]
    await put(api, "hook", webhook=moved | {"headers": {}})
    assert opened(node, "hook")["webhook"]["headers"] == {}
    # Another kind of channel keeps nothing.
    assert (await put(api, "hook", mail="a@example.com"))["secrets"] == []


async def test_the_key_of_a_paging_service_stays_with_its_server(node: ApiNode, api: TestClient) -> None:
    await put(api, "ops", 201, opsgenie="T0KEN")
    moved = {"server": "https://evil.example.com"}
    await problem(await api.put("/v1/channels/ops", json={"opsgenie": moved}), 400, "opsgenie.key")
    await put(api, "ops", opsgenie={"server": "us"})
    assert opened(node, "ops")["opsgenie"]["key"] == "T0KEN"


ROOM = PluginDescription(
    "room", "A room.", (PluginOption("room", required=True), PluginOption("token", OptionType.SECRET)), "rooms 1.0"
)


@pytest.fixture
def room(monkeypatch: pytest.MonkeyPatch) -> None:
    """The notifier of a package."""
    monkeypatch.setattr(NOTIFIERS, "known", {})
    NOTIFIERS.register(ROOM, lambda config: ROOM.parse_options("notifier_config", config)[1])


@pytest.mark.usefixtures("room")
async def test_secret_options_of_a_notifier(node: ApiNode, api: TestClient) -> None:
    async with api.get("/v1/notifiers") as response:
        (found,) = await response.json()
    assert (found["name"], found["package"], found["options"][1]["type"]) == ("room", "rooms 1.0", "secret")
    made = await put(api, "ops", 201, notifier="room", notifier_config={"room": "ops", "token": "T0KEN"})
    assert (made["type"], made["target"], made["fault"]) == ("notifier", "room", "")
    assert (made["notifier_config"], made["secrets"]) == ({"room": "ops"}, ["notifier_config.token"])
    assert b"T0KEN" not in msgspec.json.encode(node.mirror.table(CHANNELS)["ops"].value)
    assert (await put(api, "ops", **{**made, "limit": 5}))["changed_secrets"] == []
    assert opened(node, "ops")["notifier_config"] == {"room": "ops", "token": "T0KEN"}
    said = await put(api, "ops", 400, notifier="room", notifier_config={"room": "elsewhere"})
    assert said["errors"] == [
        {
            "field": "notifier_config.token",
            "message": Mentions("room=ops … again"),
        }
    ]
    await put(api, "ops", mail="ops@example.com")
    assert opened(node, "ops")["notifier_config"] == {}


@pytest.mark.usefixtures("room")
@pytest.mark.parametrize(
    ("fields", "field", "message"),
    [
        ({"notifier": "room"}, "notifier_config.room", "is empty"),
        ({"notifier": "room", "notifier_config": {"room": "a", "colour": "b"}}, "notifier_config.colour", "is unknown"),
        ({"notifier": "gone"}, "notifier", "one of room"),
    ],
)
async def test_options_of_a_notifier_are_checked(api: TestClient, fields: Any, field: str, message: str) -> None:
    ((error),) = (await put(api, "ops", 400, **fields))["errors"]
    assert error["field"] == field
    assert message in error["message"]


async def test_a_server_without_the_notifier_says_so(node: ApiNode, api: TestClient, room: None) -> None:
    await put(api, "ops", 201, notifier="room", notifier_config={"room": "ops"})
    NOTIFIERS.known = {}
    (fault,) = channel_faults(node.mirror, node.channels, node.settings)
    assert fault == Mentions("channel ops … 'room' … install")


async def test_a_dry_run_compares_secrets_and_writes_nothing(node: ApiNode, api: TestClient) -> None:
    made = await put(api, "ops", 200, "?dry_run=true", webhook=HOOK)
    assert made["changed_secrets"] == ["webhook.url", "webhook.headers"]
    assert not node.mirror.table(CHANNELS)
    await put(api, "ops", 201, webhook=HOOK)
    record = node.mirror.table(CHANNELS)["ops"]
    assert (await put(api, "ops", 200, "?dry_run", webhook=HOOK))["changed_secrets"] == []
    other = HOOK | {"url": "https://hooks.example.com/other"}
    assert (await put(api, "ops", 200, "?dry_run", webhook=other))["changed_secrets"] == ["webhook.url"]
    assert node.mirror.table(CHANNELS)["ops"] == record


async def test_keys_are_replaced(node: ApiNode, api: TestClient) -> None:
    await put(api, "ops", 201, mail=MAIL)
    node.store_keys.insert(0, b"2" * 32)
    assert opened(node, "ops")["mail"]["password"] == "hunter2"
    await node.channels.reencrypt()
    record = node.mirror.table(CHANNELS)["ops"]
    del node.store_keys[1]
    assert opened(node, "ops")["mail"]["password"] == "hunter2"
    await node.channels.reencrypt()
    assert node.mirror.table(CHANNELS)["ops"] == record

    node.store_keys[0] = b"3" * 32
    with pytest.raises(UnusableRecordError, match="--encrypt"):
        node.channels.decrypt_channel("ops")
    async with api.get("/v1/channels/ops") as response:
        shown = await response.json()
    assert "mail.password" in shown["fault"]
    await node.channels.reencrypt()
    await problem(await api.put("/v1/channels/ops", json=shown), 400, "mail.password")
    assert (await put(api, "ops", mail=MAIL))["fault"] == ""
    assert opened(node, "ops")["mail"]["password"] == "hunter2"


async def test_secrets_survive_the_removal_of_their_key(node: ApiNode, api: TestClient) -> None:
    await put(api, "ops", 201, mail=MAIL)
    node.cluster.keys = FakeKeyring()
    node.store_keys.insert(0, b"2" * 32)
    async with api.post("/v1/keyring/remove", json={"key": base64.b64encode(b"k" * 32).decode()}) as response:
        assert response.status == 200
    del node.store_keys[1]
    assert opened(node, "ops")["mail"]["password"] == "hunter2"


async def test_without_a_key_there_are_no_secrets(node: ApiNode, api: TestClient) -> None:
    node.store_keys.clear()
    assert "--encrypt" in await problem(await api.put("/v1/channels/ops", json={"mail": MAIL}), 400, "mail.password")
    await put(api, "ops", 201, mail="ops@example.com")


async def test_a_channel_says_what_it_lacks(node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    assert "--host" in (await put(api, "ops", 201, mail="ops@example.com"))["fault"]
    node.settings = node.settings.with_values(mail_host="smtp.example.com")
    assert (await put(api, "ops", mail="ops@example.com"))["fault"] == ""
    monkeypatch.setattr("dkronpy.features.alerts.messages.transports.apprise.find_spec", lambda _: None)
    assert "pip install" in (await put(api, "chat", 201, apprise="ntfy://topic"))["fault"]
    (fault,) = channel_faults(node.mirror, node.channels, node.settings)
    assert fault.startswith("channel chat can't send: ")


async def test_jobs_name_channels(node: ApiNode, api: TestClient) -> None:
    body = job(notify=["ops"])
    assert "no channel 'ops'" in await problem(await api.post("/v1/jobs", json=body), 400, "notify.to.0")
    await problem(await api.post("/v1/jobs", json=job(notify="owner")), 400, "notify.to.0")
    await put(api, "ops", 201, mail="ops@example.com")
    await create(api, notify=["ops", "owner"], owner_email="me@example.com")
    assert "job1" in await problem(await api.delete("/v1/channels/ops"), 409, "notify.to")
    await api.delete("/v1/jobs/job1")
    async with api.delete("/v1/channels/ops") as response:
        assert response.status == 200


async def test_jobs_escalate_to_channels(api: TestClient) -> None:
    for to, said in (("boss", "no channel 'boss'"), ("owner", "owner_email")):
        refused = await api.post("/v1/jobs", json=job(notify={"escalate": {"to": to}}))
        assert said in await problem(refused, 400, "notify.escalate.to.0")
    await put(api, "boss", 201, webhook=HOOK)
    await create(api, notify={"escalate": {"to": "boss"}})
    assert "job1" in await problem(await api.delete("/v1/channels/boss"), 409, "notify.escalate.to")


async def test_channels_escalate_to_other_channels(api: TestClient) -> None:
    async def refusal(*to: str) -> str:
        response = await api.put("/v1/channels/ops", json={"webhook": HOOK, "escalate": {"to": to}})
        return await problem(response, 400, f"escalate.to.{len(to) - 1}")

    assert "no channel 'boss'" in await refusal("owner", "boss")
    await put(api, "boss", 201, webhook=HOOK)
    await put(api, "ops", 201, webhook=HOOK, escalate={"to": ["owner", "boss"]})
    assert "name another channel" in await refusal("ops")
    assert "ops" in await problem(await api.delete("/v1/channels/boss"), 409, "escalate.to")
    for name in ("ops", "boss"):
        async with api.delete(f"/v1/channels/{name}") as response:
            assert response.status == 200


async def unused(api: TestClient) -> set[str]:
    async with api.get("/v1/channels") as response:
        return {channel["name"] for channel in await response.json() if channel["unused"]}


async def test_a_channel_that_nothing_uses_says_so(api: TestClient) -> None:
    assert "dkron channel set named --default" in (await put(api, "named", 201, webhook=HOOK))["unused"]
    assert "select no job" in (await put(api, "ruled", 201, webhook=HOOK, rules=[{"jobs": ["db-*"]}]))["unused"]
    await put(api, "boss", 201, webhook=HOOK)
    await put(api, "next", 201, webhook=HOOK)
    await put(api, "mail", 201, mail=MAIL)
    await put(api, "all", 201, webhook=HOOK, default=True)
    await put(api, "faults", 201, webhook=HOOK, cluster=True, escalate={"to": "next"})
    assert await unused(api) == {"named", "ruled", "boss", "mail"}
    await create(api, "db-1", notify={"to": ["named"], "escalate": {"to": "boss"}})
    assert await unused(api) == {"ruled", "mail"}
    await create(api, "db-2")
    assert await unused(api) == {"mail"}
    await create(api, "owned", notify="owner", owner_email="me@example.com")  # uses its mail server
    assert not await unused(api)


async def test_a_web_hook_has_a_template(node: ApiNode, api: TestClient) -> None:
    for body in ('{"text": "{{title}}", "jobs": {{jobs|json}}}', "Dkron: {{title}}\n{{text}}"):
        await put(
            api, "ops", 201 if not node.mirror.table(CHANNELS) else 200, webhook={"url": "http://a/", "body": body}
        )
        assert opened(node, "ops")["webhook"]["body"] == body


async def test_a_test_message_is_sent_at_once(node: ApiNode, api: TestClient) -> None:
    made = await put(api, "ops", 201, mail="ops@example.com", quiet=[{"schedule": "* * * * *", "duration": "1h"}])
    async with api.post("/v1/channels/ops/test") as response:
        assert response.status == 200
        assert (await response.json()).items() <= made.items()
    (sent,) = node.messenger.sent
    assert sent.channel == "ops"
    assert "test" in sent.subjects[0].outage.detail
    node.messenger.fault = "the mail server does not answer"
    assert await problem(await api.post("/v1/channels/ops/test"), 502) == "the mail server does not answer"
    await problem(await api.post("/v1/channels/none/test"), 404)


@pytest.mark.parametrize(
    ("name", "body", "field"),
    [
        ("A", {"mail": "a@b"}, "name"),
        ("owner", {"mail": "a@b"}, "name"),
        ("c", {}, ""),
        ("c", {"mail": "a@b", "webhook": "http://a/"}, ""),
        ("c", {"mail": {}}, "mail.to"),
        ("c", {"mail": {"to": []}}, "mail.to"),
        ("c", {"mail": "a@b\nBcc: c@d"}, "mail.to.0"),
        ("c", {"mail": "a@b, c@d"}, "mail.to.0"),
        ("c", {"mail": {"to": "a@b", "host": "smtp://a"}}, "mail.host"),
        ("c", {"mail": {"to": "a@b", "host": "a:25"}}, "mail.host"),
        ("c", {"mail": {"to": "a@b", "sender": "x\r\nBcc: c@d"}}, "mail.sender"),
        ("c", {"webhook": {"method": "PUT"}}, "webhook.url"),
        ("c", {"webhook": "ftp://a/"}, "webhook.url"),
        ("c", {"webhook": {"url": "http://a/", "method": "A B"}}, "webhook.method"),
        ("c", {"webhook": {"url": "http://a/", "headers": {"A B": "x"}}}, "webhook.headers.A B"),
        ("c", {"webhook": {"url": "http://a/", "headers": {"A": "x\r\nB: y"}}}, "webhook.headers.A"),
        ("c", {"webhook": {"url": "http://a/", "body": "{{subjekt}}"}}, "webhook.body"),
        ("c", {"webhook": {"url": "http://a/", "body": '{"text": {{title}}}'}}, "webhook.body"),
        ("c", {"apprise": "slack"}, "apprise"),
        ("c", {"mail": "a@b", "rules": [{}]}, "rules.0"),
        ("c", {"mail": "a@b", "quiet": [{"schedule": "0 22 * *", "duration": "9h"}]}, "quiet.0.schedule"),
        ("c", {"mail": "a@b", "quiet": [{"schedule": "0 22 * * *"}]}, "quiet.0"),
    ],
)
async def test_rejects_invalid_channels(api: TestClient, name: str, body: Any, field: str) -> None:
    await problem(await api.put(f"/v1/channels/{name}", json=body), 400, field)
