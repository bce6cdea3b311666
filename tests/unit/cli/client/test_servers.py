"""Both clients and the command line with several servers."""

import asyncio
import inspect
import socket

import pytest

from dkronpy.client import AsyncClient, Client, NotFound, Unavailable, Unreachable
from tests.support.outside.fake_api import Answer, make_job, problem, serving

JOB = {"name": "a", "schedule": "@daily", "command": "date"}
FAULTS = {"cut": (Answer({}, cut=5), Unreachable), "unavailable": (problem(503, "no leader"), Unavailable)}
ROUTES = [*((method, "/v1/jobs/a") for method in ("GET", "PUT", "DELETE")), ("POST", "/v1/jobs/a/run")]
ROUTES += [("PUT", "/v1/views/a")]


@pytest.fixture(params=[Client, AsyncClient])
def connect(request):
    """Return a function that calls the methods of a new client of either kind."""
    with asyncio.Runner() as runner:

        def finish(result):
            return runner.run(result) if inspect.iscoroutine(result) else result

        clients = []

        def make(urls):
            clients.append(client := request.param(urls))
            return lambda use: finish(use(client))

        yield make
        for client in clients:
            finish(client.close())


@pytest.fixture
def down():
    """Two URLs on whose ports nothing listens."""
    with socket.socket() as first, socket.socket() as second:
        for each in (first, second):
            each.bind(("127.0.0.1", 0))
        yield [f"http://127.0.0.1:{each.getsockname()[1]}" for each in (first, second)]


@pytest.fixture
def good():
    with serving() as fake:
        for route in ROUTES:
            fake.on(*route, make_job("a", run={"group": "7"}))
        yield fake


def test_any_request_goes_on_if_it_was_not_sent(connect, down, good):
    call = connect([*down, good.url])
    assert call(lambda client: client.delete_job("a"))["name"] == "a"
    assert call(lambda client: client.url) == good.url


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize(
    "use",
    [
        lambda client: client.job("a"),
        lambda client: client.put_job(JOB),
        lambda client: client.put_job(JOB, etag='"1"'),
        lambda client: client.put_job(JOB | {"schedule": "now"}, create=True),
        lambda client: client.run_job("a"),
    ],
)
def test_a_repeatable_request_goes_on_with_the_same_key(connect, server, good, fault, use):
    for route in ROUTES:
        server.on(*route, FAULTS[fault][0])
    call = connect(f"{server.url}, {good.url}")
    call(use)
    (first,), (second,) = server.requests, good.requests
    assert (first.body, first.headers.get("Idempotency-Key")) == (second.body, second.headers.get("Idempotency-Key"))
    assert first.method == "GET" or "Idempotency-Key" in first.headers
    call(use)
    assert (len(server.requests), len(good.requests)) == (1, 2)


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize(
    "use",
    [
        lambda client: client.delete_job("a"),
        lambda client: client.put_view("a", "#/jobs"),
    ],
)
def test_another_write_is_not_repeated_but_the_next_request_goes_on(connect, server, good, fault, use):
    answer, error = FAULTS[fault]
    for route in ROUTES:
        server.on(*route, answer)
    call = connect([server.url, good.url])
    with pytest.raises(error):
        call(use)
    assert good.requests == []
    call(use)
    assert len(good.requests) == 1


def test_the_report_of_an_external_run_goes_on(connect, server, good):
    server.on("PUT", "/v1/jobs/a/records/r1", FAULTS["cut"][0])
    good.on("PUT", "/v1/jobs/a/records/r1", {})
    connect([server.url, good.url])(lambda client: client.put_record("a", "r1", {}))
    assert len(good.requests) == 1


def test_a_job_that_may_fire_late_is_not_created_twice(connect, good):
    connect(good.url)(lambda client: client.put_job(JOB | {"schedule": "@after 2030-01-01T00:00:00Z <PT1H"}))
    assert "Idempotency-Key" in good.requests[0].headers


def test_a_refusal_is_final(connect, server, good):
    with pytest.raises(NotFound):
        connect([server.url, good.url])(lambda client: client.job("a"))
    assert good.requests == []


def test_the_error_covers_all_servers(connect, down, server):
    with pytest.raises(Unreachable, match=".*".join(down)) as raised:
        connect(down)(lambda client: client.delete_job("a"))
    assert not raised.value.was_sent
    server.on("GET", "/v1/jobs/a", problem(503, "no leader"))
    with pytest.raises(Unavailable, match="no leader"):
        connect([server.url, *down])(lambda client: client.job("a"))


async def test_streams_go_on(down, good):
    good.on("GET", "/v1/jobs/a/executions/1/output", Answer(b"event: end\ndata: {}\n\n"))
    with Client([*down, good.url]) as client:
        assert [*client.follow("a", "1")] == []
    async with AsyncClient([*down, good.url]) as client:
        assert [piece async for piece in client.follow("a", "1")] == []
    assert len(good.requests) == 2


def test_the_command_line_takes_several_servers(dkron, down, good, monkeypatch):
    good.on("GET", "/v1/jobs", [make_job("a")])
    good.on("GET", "/v1", {"agent": {"name": "n2"}})
    monkeypatch.setenv("DKRON_API_URL", f"{down[0]},{good.url}")
    assert dkron("job", "list").code == 0
    assert dkron("job", "list", "--api", ",".join(down)).code == 4
    result = dkron("leave")  # It would stop whichever server answers.
    assert (result.code, "name the one" in result.err, good.seen("POST")) == (2, True, [])
