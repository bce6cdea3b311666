"""Notifications through Apprise, sent to a real server."""

import re
import sys

import pytest
from aiohttp import web

from dkronpy.features.alerts.messages.http import DeliveryError, PermanentDeliveryError
from tests.support.features.notifying import World, failed, notification
from tests.support.outside.receiver import Receiver, receiver

pytestmark = pytest.mark.filterwarnings("ignore:.imghdr. is deprecated:DeprecationWarning")  # Apprise uses it


async def world(server: Receiver, scheme: str) -> World:
    made = World()
    made.channel("ops", apprise=f"{scheme}://{server.url.removeprefix('http://')}/3ccdd113474722377935511fc85d3dd4")
    made.job("backup")
    await made.ran("backup", output=b"@everyone <!channel> [click](http://evil.example) {{7*7}} :smile: \\n\n")
    return made


async def why(here: World) -> str:
    with pytest.raises(DeliveryError) as caught:
        await here.messenger.send("id", notification(failed("backup")))
    assert "3ccdd1134" not in str(caught.value)
    return str(caught.value)


@pytest.mark.parametrize(("scheme", "field"), [("json", "message"), ("mmost", "text"), ("ntfy", "message")])
async def test_services_get_plain_text(scheme: str, field: str) -> None:
    with receiver() as server:
        here = await world(server, scheme)
        await here.messenger.send("id", notification(failed("backup")))
        text = server.requests[0].json[field]
        assert r"{{7*7}} :smile: \n" in text
        assert "everyone" in text
        assert not any(command in text for command in ("@everyone", "<!channel", "](http"))


async def test_a_service_that_fails() -> None:
    with receiver() as server:
        here = await world(server, "json")
        server.status = 500
        assert re.search(r"json:// .*Failed to send", await why(here))
        here.channel("ops", apprise="nothing://3ccdd113474722377935511fc85d3dd4")
        assert re.search(r"nothing:// .*URL", await why(here))


@pytest.mark.parametrize(("status", "is_final"), [(400, True), (403, False), (503, False)])
async def test_a_retry_only_goes_to_the_service_that_lacks_the_message(status: int, is_final: bool) -> None:
    with receiver() as server:
        here = await world(server, "json")
        host = server.url.removeprefix("http://")
        here.channel("ops", apprise=f"json://{host}/refuses, json://{host}/works")
        server.reply = lambda request: web.Response(status=200 if request.path == "/works" else status)
        for _ in range(2):
            assert (await here.messenger.try_send("id", notification(failed("backup")))).rejected is is_final
        here.channel("ops", apprise=f"json://{host}/works")
        assert not (await here.messenger.try_send("id", notification(failed("backup")))).error
        paths = [request.path for request in server.requests]
        assert (paths.count("/works"), paths.count("/refuses")) == (1, 1 if is_final else 2)


async def test_a_chat_that_has_blocked_the_bot_causes_no_repetition(monkeypatch: pytest.MonkeyPatch) -> None:
    with receiver() as server:
        monkeypatch.setattr("apprise.plugins.telegram.NotifyTelegram.notify_url", f"{server.url}/")
        here = await world(server, "json")
        here.channel("ops", apprise="tgram://123456789:3ccdd113474722377935511fc85d3dd4/111/222")
        server.reply = lambda request: web.json_response({}, status=403 if request.json["chat_id"] == 111 else 200)
        with pytest.raises(PermanentDeliveryError):
            await here.messenger.send("id", notification(failed("backup")))
        assert len(server.requests) == 2


async def test_without_the_extra(monkeypatch: pytest.MonkeyPatch) -> None:
    with receiver() as server:
        here = await world(server, "json")
        monkeypatch.setitem(sys.modules, "apprise", None)
        assert "pip install 'dkronpy[apprise]'" in await why(here)


@pytest.mark.parametrize(("scheme", "field", "limit"), [("mmost", "text", 4000), ("ntfy", "message", 4096)])
async def test_a_long_message_is_shortened_to_the_limit_of_its_service(scheme: str, field: str, limit: int) -> None:
    with receiver() as server:
        here = await world(server, scheme)
        here.job("import")
        await here.ran("import", output=(b"x" * 290 + b"\n") * 30 + b"the last line\n")
        await here.messenger.send("id", notification(failed("import")))
        (request,) = server.requests
        assert limit / 2 < len(request.json[field].encode()) <= limit
        assert "the last line" in request.json[field]


async def test_discord_gets_no_more_than_it_takes(monkeypatch: pytest.MonkeyPatch) -> None:
    with receiver() as server:
        monkeypatch.setattr("apprise.plugins.discord.NotifyDiscord.notify_url", server.url)
        here = World(public_url="https://cron.example.com")
        here.channel("ops", apprise="discord://1234567890/3ccdd113474722377935511fc85d3dd4")
        here.job("backup")
        await here.ran("backup", output=(b"x" * 290 + b"\n") * 30 + b"the last line\n")
        await here.messenger.send("id", notification(failed("backup")))
        (request,) = server.requests
        text = request.json["content"]
        assert len(text) <= 2000
        assert all(part in text for part in ("backup failed on db1", "the last line", "Details: https://cron"))
