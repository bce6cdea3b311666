"""Notifications through Apprise, sent to a real server."""

from __future__ import annotations

import sys

import pytest

from dkronpy.notify.http import NotSent
from tests.support.notifying import World, failed, notification
from tests.support.receiver import Receiver, receiver

pytestmark = pytest.mark.filterwarnings("ignore:.imghdr. is deprecated:DeprecationWarning")  # Apprise uses it


async def world(server: Receiver, scheme: str) -> World:
    made = World()
    made.channel("ops", apprise=f"{scheme}://{server.url.removeprefix('http://')}/3ccdd113474722377935511fc85d3dd4")
    made.job("backup")
    await made.ran("backup", output=b"@everyone <!channel> [click](http://evil.example) {{7*7}} :smile: \\n\n")
    return made


async def why(here: World) -> str:
    with pytest.raises(NotSent) as caught:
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
        assert (await why(here)).startswith("the service json:// did not take the message: Failed to send")
        here.channel("ops", apprise="nothing://3ccdd113474722377935511fc85d3dd4")
        assert "the service nothing:// can't be used: check the URL" in await why(here)


async def test_without_the_extra(monkeypatch: pytest.MonkeyPatch) -> None:
    with receiver() as server:
        here = await world(server, "json")
        monkeypatch.setitem(sys.modules, "apprise", None)
        assert "pip install 'dkronpy[apprise]'" in await why(here)
