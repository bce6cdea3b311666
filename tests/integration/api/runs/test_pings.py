"""/v1/ping/KEY: jobs that run elsewhere report their runs without a token."""

import hashlib
import logging
from io import BytesIO
from typing import Any

import pytest
from aiohttp.test_utils import TestClient

from dkronpy.cluster.config import FileToken, TokenScope
from dkronpy.core.model.runs.external_runs import HostReport
from tests.integration.api.conftest import NOW, SECOND, create, problem
from tests.integration.api.runs.test_records import external
from tests.support.agents.api_node import ApiNode


async def ping_path(api: TestClient, name: str = "job1") -> str:
    async with api.get(f"/v1/jobs/{name}/ping") as response:
        assert response.status == 200, await response.text()
        return (await response.json())["path"]


async def ping(api: TestClient, path: str, body: bytes | None = None, **headers: str) -> None:
    method, data = ("GET", None) if body is None else ("POST", BytesIO(body))
    async with api.request(method, path, data=data, headers=headers) as response:
        assert (response.status, await response.text()) == (200, "OK")


def _token(letter: str, scope: TokenScope) -> FileToken:
    return FileToken(scope, letter, hashlib.sha256(letter.encode() * 32).digest())


def reports(node: ApiNode) -> list[HostReport]:
    return sorted((held.value for held in node.mirror.host_reports.values()), key=lambda report: report.at)


async def output(node: ApiNode, report: HostReport) -> bytes:
    return (await node.history.read_output("job1", report.run_id, 1, report.host)).data


def later(node: ApiNode, seconds: int) -> None:
    node.now = (node.now or NOW) + seconds * SECOND


async def test_a_start_and_a_success_give_a_duration(api: TestClient, node: ApiNode) -> None:
    await external(api)
    path = await ping_path(api)
    await ping(api, f"{path}/start", b"begin\n")
    await ping(api, f"{path}/start")  # curl has sent it again
    later(node, 600)
    await ping(api, f"{path}/log", b"half\n")
    await ping(api, path, b"done\n")
    await ping(api, path)
    (report,) = reports(node)
    assert (report.started, report.finished, report.exit_code) == (NOW, NOW + 600 * SECOND, 0)
    assert (report.host, report.by, report.output_size) == ("127.0.0.1", "ping", 16)
    assert await output(node, report) == b"begin\nhalf\ndone\n"


async def test_how_runs_end(api: TestClient, node: ApiNode) -> None:
    await external(api)
    path = await ping_path(api)
    for signal in ("", "/0", "/3", "/fail"):
        await ping(api, path + signal)
        later(node, 60)
    await ping(api, f"{path}/log", b"nothing runs")
    assert [(report.started, report.success, report.exit_code) for report in reports(node)] == [
        (None, True, 0),
        (None, True, 0),
        (None, False, 3),
        (None, False, None),
    ]
    async with api.head(path) as response:
        assert response.status == 200
    assert len(reports(node)) == 5


async def test_a_run_that_never_ended_is_lost_when_the_next_one_starts(api: TestClient, node: ApiNode) -> None:
    await external(api)
    path = await ping_path(api)
    await ping(api, f"{path}/start")
    later(node, 3600)
    await ping(api, f"{path}/start")
    later(node, 5)
    await ping(api, path)
    lost, whole = reports(node)
    assert (lost.finished, bool(lost.lost)) == (None, True)
    assert (whole.started, whole.finished) == (NOW + 3600 * SECOND, NOW + 3605 * SECOND)


async def test_overlapping_runs_are_told_apart(api: TestClient, node: ApiNode) -> None:
    await external(api)
    path = await ping_path(api)
    for signal, run in (("/start", "a"), ("/start", "b"), ("", "a"), ("/1", "b"), ("", "a")):
        later(node, 60)
        await ping(api, f"{path}{signal}?rid={run}")
    first, second = reports(node)
    assert (first.started, first.finished, first.exit_code) == (NOW + 60 * SECOND, NOW + 180 * SECOND, 0)
    assert (second.started, second.finished, second.exit_code) == (NOW + 120 * SECOND, NOW + 240 * SECOND, 1)
    await problem(await api.get(f"{path}?rid=a_b"), 400, "rid")


async def test_long_output_keeps_its_end(api: TestClient, node: ApiNode) -> None:
    await external(api)
    path, body = await ping_path(api), b"0123456789" * 300_000 + b"the end\n"
    await ping(api, f"{path}/start", body)
    await ping(api, path, b"done\n")
    (report,) = reports(node)
    assert await output(node, report) == body[-100_000:] + b"done\n"
    assert report.output_size == len(body) + 5


async def test_a_failure_names_a_cause_that_does_not_depend_on_its_machine(api: TestClient, node: ApiNode) -> None:
    await external(api)
    path, refused = await ping_path(api), b"ssh: connect to host db9 port 22: Connection refused\n"
    for signal, body in (
        ("fail?rid=a", b"row\n" * 50_000 + refused),
        ("start?rid=b", None),
        ("log?rid=b", refused),
        ("1?rid=b", None),
        ("0?rid=c", refused),
        ("1?rid=d", b"gzip: stdout: No space left on device\n"),
    ):
        later(node, 1)
        await ping(api, f"{path}/{signal}", body)
    assert [report.cause for report in reports(node)] == ["db9 can't be reached"] * 2 + [""] * 2


async def test_a_ping_needs_no_token_and_may_use_any_host_name(api: TestClient, node: ApiNode) -> None:
    await external(api)
    path = await ping_path(api)
    await ping(api, path, Host="cron.example.com")
    node.settings = node.settings.with_values(tokens=(_token("w", TokenScope.WRITE), _token("r", TokenScope.READ)))
    await ping(api, path, Host="cron.example.com")
    await problem(await api.get("/v1/jobs/job1/ping"), 401)
    await problem(await api.get("/v1/jobs/job1/ping", headers={"Authorization": f"Bearer {'r' * 32}"}), 403)
    async with api.get("/v1/jobs/job1/ping", headers={"Authorization": f"Bearer {'w' * 32}"}) as response:
        assert (await response.json())["path"] == path


async def test_the_url_can_be_renewed_and_ends_with_its_job(api: TestClient, node: ApiNode) -> None:
    await external(api)
    old = await ping_path(api)
    assert await ping_path(api) == old
    async with api.post("/v1/jobs/job1/ping") as response:
        new = (await response.json())["path"]
    await problem(await api.get(old), 404)
    await ping(api, new)
    async with api.delete("/v1/jobs/job1") as response:
        assert response.status == 200
    await problem(await api.get(new), 404)
    later(node, 1)
    await external(api)
    await problem(await api.get(new), 404)
    assert await ping_path(api) != new


async def test_pings_that_are_rejected(api: TestClient, node: ApiNode) -> None:
    await create(api)
    await problem(await api.get("/v1/jobs/job1/ping"), 409)
    await problem(await api.get("/v1/jobs/none/ping"), 404)
    await problem(await api.get("/v1/ping/none"), 404)
    await external(api, name="job2")
    path = await ping_path(api, "job2")
    for signal in ("256", "-1", "begin", "٣"):
        await problem(await api.get(f"{path}/{signal}"), 404)
    assert not reports(node)


async def test_no_log_has_the_key(
    api: TestClient, node: ApiNode, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    await external(api)
    path = await ping_path(api)

    async def fail(*_: Any) -> None:
        raise RuntimeError("broken")

    monkeypatch.setattr(node.store, "commit", fail)
    caplog.set_level(logging.DEBUG)
    await problem(await api.get(f"{path}/start"), 500)
    assert "a request failed" in caplog.text
    records = [
        f"{record.getMessage()} {vars(record)}" for record in caplog.records if record.name.startswith("dkronpy")
    ]
    assert not any(path[9:] in record for record in records)
