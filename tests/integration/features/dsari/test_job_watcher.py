"""Jobs that follow a directory: changes, missing jobs, invalid files, and several servers."""

import asyncio
import hashlib
import json
import os
import time
from collections.abc import AsyncGenerator, AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import msgspec
import pytest
from aiohttp.test_utils import TestClient, TestServer

from dkronpy.features.dsari import job_watcher as module
from dkronpy.features.dsari.config_files import read_config_files
from dkronpy.features.dsari.job_watcher import DirectoryVersions, JobWatcher
from dkronpy.features.dsari.kinds import SOURCES
from dkronpy.features.dsari.model import SourceReport, SourceState
from dkronpy.storage.store.contract import StoreUnavailableError
from tests.integration.api.conftest import problem
from tests.support.agents.api_node import ApiNode, api_node
from tests.support.mentions import Mentions, each_mentions
from tests.support.storage.memory_store import MemoryStore
from tests.support.waiting import eventually

TWO: dict[str, Any] = {
    "jobs": {"Report": {"command": "report", "schedule": "H H * * *"}, "b": {"command": "b"}},
    "concurrency_groups": {"db": {"max": 2}},
}


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "POLL_INTERVAL_SECONDS", 0.01)
    monkeypatch.setattr(module, "RETRY_DELAY_SECONDS", 0.01)


@pytest.fixture
async def node(tmp_path: Path) -> AsyncIterator[ApiNode]:
    async with api_node(tmp_path / "data") as node:
        yield node


def directory(node: ApiNode, path: Path, name: str = "n1", source: str = "", *, delete: bool = False) -> JobWatcher:
    made = JobWatcher(path, name, node.catalog, keeps_files=True, delete=delete)
    if source:  # the same path on another machine
        made.report = SourceReport(source)
    return made


@asynccontextmanager
async def running(*directories: JobWatcher) -> AsyncGenerator[None]:
    tasks = [asyncio.create_task(one.run()) for one in directories]
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()
        for task in tasks:
            with pytest.raises(asyncio.CancelledError):
                await task


def write(path: Path, config: object, name: str = "dsari.json") -> None:
    """Replace the file as an editor does: atomically, and with a new time."""
    path.mkdir(exist_ok=True, parents=True)
    text = config if isinstance(config, str) else json.dumps(config)
    (path / "new").write_text(text)
    os.replace(path / "new", path / name)
    os.utime(path / name, ns=(0, next(times)))


def _times() -> Iterator[int]:
    yield from range(2_000_000_000_000_000_000, 2_100_000_000_000_000_000, 1_000_000_000)


times = _times()


def held(node: ApiNode) -> dict[str, str]:
    """Return the commands of the enabled jobs."""
    jobs = {name: held.value for name, held in node.mirror.jobs.items()}
    return {name: job.executor_config["command"] for name, job in jobs.items() if not job.disabled}


async def test_jobs_follow_the_directory(node: ApiNode, tmp_path: Path) -> None:
    path = tmp_path / "etc"
    write(path, TWO)
    one = directory(node, path)
    async with running(one):
        await eventually(lambda: one.report.state is SourceState.APPLIED)
        assert held(node) == {"report": "report", "b": "b"}
        assert {job.value.source for job in node.mirror.jobs.values()} == {str(path)}
        assert node.mirror.concurrency_groups["db"].value.max == 2
        assert one.report.jobs == ("b", "report")
        revisions = {name: job.revision for name, job in node.mirror.jobs.items()}
        write(path, TWO)
        one.reload()
        before = one.report.at
        await eventually(lambda: one.report.at > before)
        assert {name: job.revision for name, job in node.mirror.jobs.items()} == revisions, (
            "unchanged files should not change the jobs"
        )
        write(path, {"jobs": {"b": {"command": "changed"}, "c": {"command": "c"}}})
        await eventually(lambda: held(node) == {"b": "changed", "c": "c"})
        edits = await node.catalog.jobs.list_edits("b")
        assert [edit.by for edit in edits] == [f"directory {path} on n1"] * 2


async def test_a_missing_job_is_disabled_until_it_is_back(
    node: ApiNode, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("INFO")
    path = tmp_path / "etc"
    write(path, TWO)
    one = directory(node, path)
    async with running(one), TestClient(TestServer(node.app)) as api:
        await eventually(lambda: one.report.state is SourceState.APPLIED)
        before = node.mirror.jobs["report"].value
        write(path, {"jobs": {"b": {"command": "b"}}})
        await eventually(lambda: node.mirror.concurrency_groups["db"].value.removed_from)
        off = node.mirror.jobs["report"].value
        assert off == msgspec.structs.replace(
            before, since=off.since, disabled=True, source="", removed_from=str(path)
        ), "the rest of the job should not change"
        assert node.mirror.concurrency_groups["db"].value.max == 2, "the group must stay, because other jobs may use it"
        async with api.get("/v1/jobs/report") as response:
            document = await response.json()
        assert (document["disabled"], document["source"], document["removed_from"]) == (True, "", str(path))
        async with api.get("/v1/jobs/report/explain") as response:
            told = await response.json()
        assert told["explanation"] == Mentions(f"disabled … removed … {path}")
        assert told["definition_by"] == f"directory {path} on n1"

        write(path, TWO)
        await eventually(lambda: held(node) == {"report": "report", "b": "b"})
        back = node.mirror.jobs["report"].value
        assert back == msgspec.structs.replace(before, since=back.since)
        await eventually(lambda: node.mirror.concurrency_groups["db"].value.source == str(path))
    said = [(record.job, record.getMessage()) for record in caplog.records if hasattr(record, "job")]
    assert each_mentions(said, "'report' … disabled … history", "'report' … enabled")


async def test_a_briefly_missing_job_stays_enabled(
    node: ApiNode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "RETRY_DELAY_SECONDS", 600)
    path = tmp_path / "etc"
    write(path, TWO)
    one = directory(node, path)
    async with running(one):
        await eventually(lambda: one.report.state is SourceState.APPLIED)
        revisions = {name: job.revision for name, job in node.mirror.jobs.items()}
        write(path, {"jobs": {"b": {"command": "b"}}})
        await eventually(lambda: one.report.jobs == ("b",))
        write(path, TWO)
        one.reload()
        await eventually(lambda: one.report.jobs == ("b", "report"))
        assert {name: job.revision for name, job in node.mirror.jobs.items()} == revisions
        write(path, {"jobs": {"b": {"command": "b"}}})
        one.reload()  # does not wait for the retry
        await eventually(lambda: held(node) == {"b": "b"})


async def test_anyone_can_change_a_missing_job(node: ApiNode, tmp_path: Path) -> None:
    path, other = tmp_path / "etc", tmp_path / "other"
    jobs = {name: {"command": name} for name in ("deleted", "enabled", "moved", "written")}
    write(path, {"jobs": {"b": {"command": "b"}, **jobs}})
    one = directory(node, path)
    async with running(one), TestClient(TestServer(node.app)) as api:
        await eventually(lambda: len(held(node)) == 5)
        write(path, {"jobs": {"b": {"command": "b"}}})
        await eventually(lambda: held(node) == {"b": "b"})
        async with api.delete("/v1/jobs/deleted") as response:
            assert response.status == 200
        async with api.post("/v1/jobs/enabled/toggle") as response:
            assert [(await response.json())[field] for field in ("disabled", "removed_from")] == [False, ""]
        document = {"executor": "shell", "schedule": "@daily", "executor_config": {"command": "new"}}
        async with api.put("/v1/jobs/written", json=document) as response:
            assert [(await response.json())[field] for field in ("disabled", "removed_from")] == [False, ""]
        write(other, {"jobs": {"moved": {"command": "moved"}}})
        async with running(directory(node, other)):
            await eventually(lambda: held(node) == {"b": "b", "enabled": "enabled", "written": "new", "moved": "moved"})
        assert node.mirror.jobs["moved"].value.source == str(other)
        write(path, {"jobs": {"b": {"command": "b"}, **jobs}})
        await eventually(lambda: "deleted" in node.mirror.jobs and one.report.problems)
        assert [problem.partition(":")[0] for problem in one.report.problems] == ["job moved", "job written"]
        assert node.mirror.jobs["enabled"].value.source == str(path), "an equal job should belong to the directory"


async def test_jobs_keep_their_names_beside_similar_ones(node: ApiNode, tmp_path: Path) -> None:
    path = tmp_path / "etc"
    dotted, dashed = {"web.backup": {"command": "dotted"}}, {"web-backup": {"command": "dashed"}}
    write(path, {"jobs": dotted})
    async with running(directory(node, path)):
        await eventually(lambda: held(node) == {"web-backup": "dotted"})
        write(path, {"jobs": {**dashed, **dotted}})
        await eventually(lambda: held(node) == {"web-backup": "dotted", "web-backup-2": "dashed"})
        write(path, {"jobs": dashed})
        await eventually(lambda: held(node) == {"web-backup-2": "dashed"})
    assert node.mirror.jobs["web-backup-2"].value.hash_id == "web-backup"
    async with running(directory(node, path, "n2")):
        write(path, {"jobs": {**dashed, **dotted}})
        await eventually(lambda: held(node) == {"web-backup": "dotted", "web-backup-2": "dashed"})


async def test_missing_jobs_can_be_deleted(node: ApiNode, tmp_path: Path) -> None:
    path = tmp_path / "etc"
    write(path, TWO)
    one = directory(node, path)
    async with running(one):
        await eventually(lambda: one.report.state is SourceState.APPLIED)
        write(path, {"jobs": {"b": {"command": "b"}}})
        await eventually(lambda: node.mirror.concurrency_groups["db"].value.removed_from)
    async with running(directory(node, path, delete=True)):
        await eventually(lambda: "report" not in node.mirror.jobs and "db" not in node.mirror.concurrency_groups)
        write(path, {"jobs": {}})
        await eventually(lambda: not node.mirror.jobs)


async def test_servers_of_the_previous_version_delete_nothing(node: ApiNode, tmp_path: Path) -> None:
    path = tmp_path / "etc"
    write(path, TWO)
    one = directory(node, path)
    async with running(one):
        await eventually(lambda: one.report.state is SourceState.APPLIED)
    record = node.mirror.table(SOURCES)[str(path)].value
    merged = read_config_files(path)
    plain = hashlib.sha256(f"dsari.json\0{(path / 'dsari.json').stat().st_size}\0".encode())
    plain.update((path / "dsari.json").read_bytes())
    # Their digests of the same files, or of later ones, are neither the current one nor newer.
    assert plain.hexdigest() != merged.digest
    assert record.newest > merged.modified_at + 100 * 365 * 86_400 * 10**9
    assert record.newest < 1 << 64  # what they can decode


async def test_the_newest_release_decides_how_shared_files_are_read(node: ApiNode, tmp_path: Path) -> None:
    path = tmp_path / "etc"
    write(path, "jobs: {a: {command: release 1.10}}", "dsari.yaml")
    sources, written = DirectoryVersions(node.store, node.mirror, time.time_ns), read_config_files(path).modified_at

    async def older(changed: int) -> bool:
        """Claim as a server of the release before does, whose digests and times differ."""
        return await sources.claim(str(path), "f" * 64, changed - (1 << 61), by="old", force=False)

    assert await older(written)
    one = directory(node, path, "new")
    async with running(one):
        await eventually(lambda: one.report.state is SourceState.APPLIED)
        assert held(node) == {"a": "release 1.10"}
        assert not await older(written + 365 * 86_400 * 10**9), "it would change the jobs back"
        write(path, "jobs: {a: {command: release 1.20}}", "dsari.yaml")
        await eventually(lambda: held(node) == {"a": "release 1.20"})


async def test_an_invalid_directory_changes_nothing(node: ApiNode, tmp_path: Path) -> None:
    path = tmp_path / "etc"
    write(path, TWO)
    one = directory(node, path)
    async with running(one):
        await eventually(lambda: held(node))
        await eventually(lambda: one.report.state is SourceState.APPLIED)
        for content, told in (
            ("{", "dsari.json: line 1, column 2"),
            ({"jobs": {"b": {"command": "b", "schedule": "never"}}}, "dsari.json: jobs.b.schedule: "),
            ({"jobs": {"b": {}}}, "dsari.json: jobs.b.command: is missing"),
            ("", "dsari.json: is empty"),
            ({"jobs": None}, "jobs: has no value"),
        ):
            write(path, content)
            await eventually(
                lambda told=told: one.report.state is SourceState.REFUSED and told in one.report.problems[0]
            )
            assert held(node) == {"report": "report", "b": "b"}
            assert one.report.jobs == ("b", "report")
        os.remove(path / "dsari.json")
        await eventually(lambda: "contains no dsari.yaml" in one.report.problems[0])
        assert len(node.mirror.jobs) == 2
        write(path, "", "dsari.yaml")
        await eventually(lambda: "dsari.yaml: is empty" in one.report.problems[0])
        assert len(held(node)) == 2
        os.remove(path / "dsari.yaml")
        write(path, {"jobs": {"b": {"command": "b"}}})
        await eventually(lambda: held(node) == {"b": "b"})
        await eventually(lambda: one.report.problems == ())
        write(path, {"jobs": {}})
        await eventually(lambda: held(node) == {})


async def test_parents_are_created_first_and_deleted_last(node: ApiNode, tmp_path: Path) -> None:
    path = tmp_path / "etc"
    chain = {"a": "b", "b": "c", "c": "d"}
    jobs = {name: {"command": name, "dkron": {"parent_job": parent}} for name, parent in chain.items()}
    write(path, {"jobs": jobs | {"d": {"command": "d"}, "e": {"command": "e", "dkron": {"parent_job": "nobody"}}}})
    one = directory(node, path)
    async with running(one):
        await eventually(lambda: one.report.state is SourceState.APPLIED)
        assert set(held(node)) == {"a", "b", "c", "d"}
        assert len(one.report.problems) == 1
        assert "job e: " in one.report.problems[0]
        write(path, {"jobs": {"b": jobs["b"]}})
        await eventually(lambda: held(node) == {"b": "b"})
        await eventually(lambda: one.report.problems)
        assert each_mentions(one.report.problems, f"job b … parent c … disabled … {path}")
    async with running(directory(node, path, delete=True)):
        write(path, {"jobs": {}})
        await eventually(lambda: not node.mirror.jobs)


async def test_only_the_directory_changes_its_jobs(node: ApiNode, tmp_path: Path) -> None:
    path = tmp_path / "etc"
    write(path, TWO)
    one = directory(node, path)
    async with running(one), TestClient(TestServer(node.app)) as api:
        await eventually(lambda: one.report.state is SourceState.APPLIED)
        async with api.get("/v1/jobs/b") as response:
            document = await response.json()
        assert document["source"] == str(path)
        for method, route, body in (
            ("PUT", "/v1/jobs/b", document | {"owner": "me"}),
            ("POST", "/v1/jobs", document | {"owner": "me"}),
            ("PATCH", "/v1/jobs/b", {"owner": "me"}),
            ("PATCH", "/v1/jobs", {"name": "b", "owner": "me"}),
            ("POST", "/v1/jobs/b/toggle", None),
            ("DELETE", "/v1/jobs/b", None),
            ("POST", "/v1/restore", [document]),
        ):
            told = await problem(await api.request(method, route, json=body), 409, "source")
            assert f"directory {path}" in told
        async with api.post("/v1/jobs/b/run") as response:
            assert response.status == 200
        async with api.patch("/v1/jobs/b?take", json={"owner": "me"}) as response:
            assert ((await response.json())["source"], response.status) == ("", 200)
        async with api.delete("/v1/jobs/report?take=true") as response:
            assert response.status == 200
        before = one.report.at
        one.reload()
        await eventually(lambda: one.report.at > before)
        assert node.mirror.jobs["b"].value.owner == "me", "a change by a user should be kept"
        assert [told[:6] for told in one.report.problems] == ["job b:"]
        assert "exists outside this directory" in one.report.problems[0]
        assert "report" in node.mirror.jobs, "a deleted job should be created again"


async def test_only_the_directory_changes_its_groups(node: ApiNode, tmp_path: Path) -> None:
    path = tmp_path / "etc"
    write(path, TWO)
    one = directory(node, path)

    async def reloaded() -> None:
        before = one.report.at
        one.reload()
        await eventually(lambda: one.report.at > before)

    async with running(one), TestClient(TestServer(node.app)) as api:
        await eventually(lambda: one.report.state is SourceState.APPLIED)
        async with api.get("/v1/groups/db") as response:
            assert (await response.json())["source"] == str(path)
        for method, body in (("PUT", {"max": 7}), ("DELETE", None)):
            told = await problem(await api.request(method, "/v1/groups/db", json=body), 409, "source")
            assert f"directory {path}" in told
        assert node.mirror.concurrency_groups["db"].value.max == 2
        async with api.put("/v1/groups/db?take", json={"max": 7}) as response:
            assert ((await response.json())["source"], response.status) == ("", 200)
        await reloaded()
        assert node.mirror.concurrency_groups["db"].value.max == 7, "a change by a user should be kept"
        assert [told[:21] for told in one.report.problems] == ["concurrency group db:"]
        async with api.put("/v1/groups/db", json={"max": 2}) as response:
            assert response.status == 200
        await reloaded()
        assert (node.mirror.concurrency_groups["db"].value.source, one.report.problems) == (str(path), ()), (
            "it is alike"
        )
        async with api.delete("/v1/groups/db?take=true") as response:
            assert response.status == 200
        await reloaded()
        assert node.mirror.concurrency_groups["db"].value.max == 2, "a deleted job should be created again"


async def test_an_equal_job_is_adopted(node: ApiNode, tmp_path: Path) -> None:
    path = tmp_path / "etc"
    write(path, TWO)
    one = directory(node, path)
    async with running(one):
        await eventually(lambda: one.report.state is SourceState.APPLIED)
    await node.catalog.jobs.change("b", lambda job: job, by="me", take=True)
    assert node.mirror.jobs["b"].value.source == ""
    other = directory(node, path)
    async with running(other):
        await eventually(lambda: other.report.state is SourceState.APPLIED)
    assert (node.mirror.jobs["b"].value.source, other.report.problems) == (str(path), ())


async def test_the_newest_files_of_several_servers_win(node: ApiNode, tmp_path: Path) -> None:
    old, new = tmp_path / "old", tmp_path / "new"
    write(old, {"jobs": {"a": {"command": "old"}}})
    write(new, {"jobs": {"a": {"command": "new"}}})
    first = directory(node, old, "n1", "/etc/dsari")
    second = directory(node, new, "n2", "/etc/dsari")
    async with running(first, second):
        await eventually(lambda: second.report.state is SourceState.APPLIED)
        await eventually(lambda: held(node) == {"a": "new"})
        first.reload()  # HUP makes this server's content win
        await eventually(lambda: held(node) == {"a": "old"})
        second.reload()
        await eventually(lambda: held(node) == {"a": "new"})
    again = directory(node, old, "n1", "/etc/dsari")
    async with running(again):
        await eventually(lambda: again.report.state is SourceState.OUTDATED)
        assert "n2 has newer files" in again.report.problems[0]
        assert held(node) == {"a": "new"}
        write(old, {"jobs": {"a": {"command": "new"}}})  # the outdated file is updated
        await eventually(lambda: again.report.state is SourceState.APPLIED)
        assert held(node) == {"a": "new"}


async def test_a_change_wins_even_if_the_files_times_are_old(node: ApiNode, tmp_path: Path) -> None:
    path, mounted = tmp_path / "etc", {"jobs": {"b": {"command": "b"}}}
    write(path, {"jobs": {"a": {"command": "a"}}})
    one = directory(node, path)
    async with running(one):
        await eventually(lambda: held(node) == {"a": "a"})
        write(path, mounted, "config.json")
        (path / "config.json").rename(path / "dsari.json")
        os.utime(path / "dsari.json", ns=(1, 1))  # as after a late mount, or a copy that preserves times
        os.utime(path, ns=(1, 1))
        await eventually(lambda: held(node) == {"b": "b"})
    assert one.report.state is SourceState.APPLIED


async def test_a_change_while_the_server_was_down_wins_too(node: ApiNode, tmp_path: Path) -> None:
    """The old files were written while the clock was ahead. They changed after it had been corrected."""
    path = tmp_path / "etc"
    write(path, {"jobs": {"a": {"command": "old"}}})
    ahead = time.time_ns() + 365 * 86_400 * 10**9
    os.utime(path / "dsari.json", ns=(ahead, ahead))
    async with running(directory(node, path)):
        await eventually(lambda: held(node) == {"a": "old"})
    write(path, {"jobs": {"a": {"command": "new"}}})
    os.utime(path / "dsari.json")
    one = directory(node, path)
    async with running(one):
        await eventually(lambda: one.report.at)
        assert (one.report.state, held(node)) == (SourceState.APPLIED, {"a": "new"})


async def test_an_unavailable_store_is_retried(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    failures = iter([True, True, False, True])

    class Flaky(MemoryStore):
        async def commit(self, guards: Any, operations: Any) -> int:
            if next(failures, False):
                raise StoreUnavailableError("away")
            return await super().commit(guards, operations)

    async with api_node(tmp_path / "data", store=Flaky()) as node:
        path = tmp_path / "etc"
        write(path, TWO)
        one = directory(node, path)
        async with running(one):
            await eventually(lambda: one.report.state is SourceState.PENDING and one.report.problems)
            await eventually(lambda: one.report.state is SourceState.APPLIED)
            assert held(node) == {"report": "report", "b": "b"}


async def test_the_report_about_the_directory(node: ApiNode) -> None:
    node.sources.append(SourceReport("/etc/dsari", SourceState.REFUSED, 5, "d", ("f",), ("a",), ("broken",), ("odd",)))
    async with TestClient(TestServer(node.app)) as api, api.get("/v1/sources") as response:
        assert await response.json() == [
            {
                "directory": "/etc/dsari",
                "state": "refused",
                "looked_at": "1970-01-01T00:00:00.000000005Z",
                "digest": "d",
                "files": ["f"],
                "jobs": ["a"],
                "problems": ["broken"],
                "warnings": ["odd"],
            }
        ]


async def test_no_directory_content_stops_the_server(
    node: ApiNode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "etc"
    write(path, TWO)
    one = directory(node, path)
    async with running(one):
        with monkeypatch.context() as broken:
            broken.setattr(module, "load_job_directory", lambda path, *_, **__: path.nothing)
            await eventually(lambda: one.report.state is SourceState.REFUSED)
        assert "has no attribute 'nothing'" in one.report.problems[0]
        one.reload()
        await eventually(lambda: one.report.state is SourceState.APPLIED)


async def test_included_directories_are_watched_too(node: ApiNode, tmp_path: Path) -> None:
    path, more = tmp_path / "etc", tmp_path / "more"
    write(path, {"config_d": str(more)})
    write(more, {"jobs": {"a": {"command": "a"}}}, "a.json")
    async with running(directory(node, path)):
        await eventually(lambda: held(node) == {"a": "a"})
        write(more, {"jobs": {"a": {"command": "b"}}}, "a.json")
        await eventually(lambda: held(node) == {"a": "b"})


async def test_servers_that_write_at_the_same_time_agree(node: ApiNode, tmp_path: Path) -> None:
    path = tmp_path / "etc"
    servers = [directory(node, path, f"n{number}") for number in range(3)]
    config = {"jobs": {f"j{number}": {"command": "a"} for number in range(30)}}
    write(path, config)
    async with running(*servers):
        await eventually(lambda: all(one.report.state is SourceState.APPLIED for one in servers))
        assert len(node.mirror.jobs) == 30
        assert {len(await node.catalog.jobs.list_edits(name)) for name in node.mirror.jobs} == {1}, (
            "each job should be written once"
        )
        before = {one: one.report.digest for one in servers}
        write(path, {"jobs": {"j0": {"command": "b"}}})
        await eventually(lambda: all(one.report.digest != before[one] for one in servers))
        await eventually(lambda: held(node) == {"j0": "b"})
        assert {len(await node.catalog.jobs.list_edits(name)) for name in node.mirror.jobs} == {2}, (
            "each job should be disabled once"
        )
    assert [one.report.problems for one in servers] == [()] * 3


async def test_a_finished_ephemeral_job_stays(node: ApiNode, tmp_path: Path) -> None:
    write(tmp_path / "etc", {"jobs": {"a": {"command": "a", "schedule": "0 1 * * *", "dkron": {"ephemeral": True}}}})
    one = directory(node, tmp_path / "etc")
    async with running(one):
        await eventually(lambda: one.report.state is SourceState.APPLIED)
        stored = node.mirror.jobs["a"]
        await node.state("a", spent=True)
        # If the leader deleted the job, the next reading would create it again, and it would run twice.
        assert (await node.catalog.jobs.delete_ephemeral({"a": stored.value.since})).keys() == {"a"}
        assert node.mirror.jobs["a"] == stored


async def test_a_directory_that_names_a_missing_group_is_refused_until_that_exists(node: ApiNode, tmp_path: Path):
    path = tmp_path / "etc"
    extra = {"approval": "finance", "concurrency_groups": ["db"], "executor_config": {"env": {"A": {"secret": "key"}}}}
    write(path, {"jobs": {"b": {"command": "b", "dkron": extra}}})
    one = directory(node, path)
    async with running(one):
        await eventually(lambda: len(one.report.problems) == 3)
        write(path, {"jobs": {"b": {"command": "b", "dkron": {"concurrency_groups": ["db"]}}}})
        await eventually(lambda: len(one.report.problems) == 1)
        await node.catalog.groups.define("db", 1, "", by="test")
        await eventually(lambda: held(node) == {"b": "b"})
