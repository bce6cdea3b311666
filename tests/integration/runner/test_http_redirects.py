"""A redirect takes an `http` job's request along whole, and its secrets to no other server."""

import json

import pytest
from msgspec.structs import replace

from dkronpy.core.options.http import parse_http
from dkronpy.runner.http.redirects import follow_redirect
from dkronpy.runner.http.request import build_request
from tests.integration.runner.conftest import Agent
from tests.integration.runner.test_http_calls import NEW, verify
from tests.support.outside.threaded_server import threaded_server


async def run(agent: Agent, url: str, method: str = "POST", **config: str):
    order = agent.order(executor="http", method=method, url=url, **config)
    await agent.runner.start([replace(order, secrets={"key": "hunter2"})])
    return await agent.end(order.key)


@pytest.mark.parametrize(
    ("first", "status", "second", "body"),
    [
        ("POST", 301, "POST", b"x"),
        ("POST", 307, "POST", b"x"),
        ("POST", 308, "POST", b"x"),
        ("POST", 303, "GET", b""),
        ("GET", 302, "GET", b"x"),
    ],
)
async def test_a_redirect_is_followed_and_shown(agent: Agent, first: str, status: int, second: str, body: bytes):
    with threaded_server(lambda seen: (status, {"Location": "b/?sig=1"}) if seen.target == "/b" else (200, {})) as site:
        ended = await run(agent, f"{site.url}/b", first, body="x")
    assert (ended.error, ended.tail.decode()) == ("", f"dkron: redirected ({status}) to {second} {site.url}/b/\n")
    assert (site.calls[1].method, site.calls[1].target, site.calls[1].body) == (second, "/b/?sig=1", body)


async def test_a_302_fails_a_post_unless_the_job_expects_it(agent: Agent):
    with threaded_server(lambda _: (302, {"Location": "/login"})) as site:
        error = (await run(agent, site.url)).error
        assert f"redirects the POST to {site.url}/login" in error
        assert "expectCode 302" in error
        assert (await run(agent, site.url, expectCode="200,302")).error == ""
    assert [seen.target for seen in site.calls] == ["/", "/"]


async def test_only_the_same_server_gets_the_secrets(agent: Agent):
    places = {}
    with threaded_server() as other, threaded_server(lambda seen: (307, {"Location": places[seen.target]})) as site:
        places |= {"/a/b": "c%2Fd", "/a/c%2Fd": f"{site.url}/e f", "/e%20f": other.url}
        headers = json.dumps(["X-Shop: {{secret: key}}", "X-A: b"])
        url = site.url.replace("//", "//ann:pw@") + "/a/b"
        ended = await run(agent, url, body="x", headers=headers, signingSecret=NEW)
    assert ended.tail.endswith(b"which does not get the login, X-Shop, the signature\n")
    for seen in site.calls:
        verify(NEW, seen)
        assert (seen.headers["authorization"], seen.headers["x-shop"]) == ("Basic YW5uOnB3", "hunter2")
    (last,) = other.calls
    assert (last.body, last.headers["x-a"]) == (b"x", "b")
    assert last.headers["webhook-id"] == site.calls[0].headers["webhook-id"]
    assert not last.headers.keys() & {"authorization", "x-shop", "webhook-signature", "webhook-timestamp"}


async def test_a_redirects_cookie_lasts_for_that_call(agent: Agent):
    answers = {"/a": (302, {"Location": "/b", "Set-Cookie": "session=n/e=w; Path=/"}), "/b": (200, {})}
    with threaded_server(lambda seen: answers[seen.target]) as site:
        await run(agent, f"{site.url}/a", "GET", headers=json.dumps(["Cookie: session=old; own=1"]))
        await run(agent, f"{site.url}/b", "GET")
    assert [seen.headers.get("cookie") for seen in site.calls] == ["session=old; own=1", "own=1; session=n/e=w", None]


@pytest.mark.parametrize(
    ("path", "content_type", "config", "fails"),
    [
        ("/", "text/html; charset=utf-8", {}, True),
        ("/users/sign_in", "text/plain", {}, True),
        ("/report.csv", "text/csv", {}, False),
        ("/login", "text/html", {"expectBody": ".*"}, False),
        ("/login", "text/html", {"headers": "[]"}, False),
    ],
)
async def test_a_login_page_is_no_success(agent: Agent, path: str, content_type: str, config: dict, fails: bool):
    with (
        threaded_server(lambda _: (200, {"Content-Type": content_type})) as other,
        threaded_server(lambda _: (302, {"Location": other.url + path})) as site,
    ):
        ended = await run(agent, site.url, "GET", **{"headers": json.dumps(["X-Key: {{secret: key}}"]), **config})
    assert "login page, since it did not get X-Key" in ended.error if fails else not ended.error


async def test_a_body_with_a_secret_goes_to_no_other_server(agent: Agent):
    with threaded_server() as other, threaded_server(lambda _: (308, {"Location": other.url})) as site:
        assert "the body has a secret" in (await run(agent, site.url, body="{{secret: key}}")).error
    assert other.calls == []


@pytest.mark.parametrize(
    ("url", "location", "kept"),
    [
        ("http://a.test/", "/b", "Host Authorization X-Api-Key Cookie X-Stored X-A"),
        ("http://a.test/", "https://A.test/", "Host Authorization X-Api-Key Cookie X-Stored X-A"),
        ("http://a.test/", "http://a.test:81/", "Host Authorization X-Api-Key Cookie X-A"),
        ("https://a.test/", "http://a.test/", "Host X-A"),
        ("https://a.test/", "https://b.test/", "X-A"),
    ],
)
def test_the_headers_that_follow(url: str, location: str, kept: str):
    headers = [f"{name}: value" for name in ("Host", "Authorization", "X-Api-Key", "Cookie", "X-Stored", "X-A")]
    config = parse_http({"method": "GET", "url": url, "headers": json.dumps(headers)})
    config = replace(config, secret_headers=("X-Stored",))
    request, _ = follow_redirect(config, build_request(config), 302, location)
    assert [name for name, _ in request.headers] == kept.split()
