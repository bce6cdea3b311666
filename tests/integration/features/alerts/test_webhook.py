"""Notifications to webhooks, sent to a real server."""

import re

import pytest

from dkronpy.features.alerts.messages import http
from dkronpy.features.alerts.messages.http import DeliveryError
from tests.support.features.notifying import World, failed, notification
from tests.support.outside.receiver import Receiver, receiver


async def world(server: Receiver, **hook: object) -> World:
    made = World(public_url="https://cron.example.com")
    made.channel("ops", webhook={"url": f"{server.url}/hook/geheim?token=t0psecret", **hook})
    made.job("backup")
    await made.ran("backup", output=b'"no" space\n')
    return made


async def why(here: World) -> str:
    with pytest.raises(DeliveryError) as caught:
        await here.messenger.send("0001-ops", notification(failed("backup")))
    message = str(caught.value)
    assert not any(secret in message for secret in ("geheim", "t0psecret", "Bearer", "abcdef"))
    return message


async def test_without_a_template_it_says_everything() -> None:
    with receiver() as server:
        here = await world(server, headers={"Authorization": "Bearer abcdef"})
        await here.messenger.send("0001-ops", notification(failed("backup")))
        (request,) = server.requests
        assert (request.method, request.path) == ("POST", "/hook/geheim?token=t0psecret")
        assert request.headers["Idempotency-Key"] == "0001-ops"
        assert request.headers["Authorization"] == "Bearer abcdef"
        assert request.headers["Content-Type"] == "application/json"
        said = request.json
        assert (said["event"], said["job"], said["topic"]) == ("failure", "backup", "job backup")
        page = "https://cron.example.com/ui/#/jobs/backup/executions/1797730200000000000-1-db1"
        assert said["url"] == said["jobs"][0]["url"] == page
        assert said["jobs"][0]["executions"][0]["exit_code"] == 1
        assert said["jobs"][0]["output"] == '"no" space'


async def test_a_template() -> None:
    with receiver() as server:
        body = '{"text": "{{title}}: {{text}}", "all": {{jobs|json}}}'
        here = await world(server, method="put", body=body)
        await here.messenger.send("id", notification(failed("backup")))
        assert server.requests[0].method == "PUT"
        assert '"no" space' in server.requests[0].json["text"]
        assert server.requests[0].json["all"][0]["name"] == "backup"


async def test_a_server_that_fails_hangs_and_recovers(monkeypatch: pytest.MonkeyPatch) -> None:
    with receiver() as server:
        here = await world(server, headers={"Authorization": "Bearer abcdef"})
        name = f"the webhook at {server.url.removeprefix('http://')}"
        server.status, server.answer = 500, "the disk is full"
        assert await why(here) == f"{name} answered 500: the disk is full"
        server.answer = "no rights for /hook/geheim"
        assert await why(here) == f"{name} answered 500"
        server.status, server.answer = 404, ""
        assert re.fullmatch(rf"{name} .*404: [^:]*", await why(here)), "the response is not quoted"
        server.status, server.headers = 302, {"Location": f"{server.url}/elsewhere"}
        assert "redirects are not followed" in await why(here)
        assert all(request.path.startswith("/hook") for request in server.requests)
        server.status, server.hanging = 200, True
        monkeypatch.setattr(http, "READ_TIMEOUT_SECONDS", 0.2)
        assert "does not answer" in await why(here)
        server.hanging = False
        monkeypatch.undo()
        await here.messenger.send("id", notification(failed("backup")))
        here.channel("ops", webhook=server.url.replace("http", "https"))
        assert "does not speak TLS" in await why(here)
        here = await world(server)
    assert re.fullmatch(rf"{name} [^/]*Connection refused[^/]*", await why(here))


async def test_an_invalid_template() -> None:
    with receiver() as server:
        here = await world(server, body="{{sbject}}")
        assert re.search(r"\{\{sbject}}.*id, event, topic", await why(here))
        assert server.requests == []
