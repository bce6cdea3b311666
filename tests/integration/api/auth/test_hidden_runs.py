"""What somebody learns of runs whose roles cover only some jobs: no more than if the cluster had no others."""

from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest
from aiohttp.test_utils import TestClient, TestServer

from dkronpy.core.model.outage import Outage, OutageKind
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason
from dkronpy.features.alerts.kinds import ALARMS, NOTIFICATIONS
from dkronpy.features.alerts.model.notification import Alarm, Notification, NotificationSubject
from dkronpy.features.dashboard.api import period
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.store.contract import Put
from tests.integration.api.conftest import NOW, SECOND, create
from tests.support.agents.api_node import NODE, ApiNode, api_node
from tests.support.agents.signed_in import TOKENS, Person, SignedIn

MINUTE = 60 * SECOND
MINE, THEIRS = ("a-1", "a-2", "a-3"), ("b-1", "b-2", "b-secret")
SECRET = "what b wrote"


@pytest.fixture(autouse=True)
def _fresh(monkeypatch: pytest.MonkeyPatch) -> None:
    """The servers start at `NOW`, and answers are not kept."""
    monkeypatch.setattr("time.time_ns", lambda: NOW)
    monkeypatch.setattr(period, "CACHE_SECONDS", -1.0)


@pytest.fixture
async def alone(tmp_path: Path) -> AsyncIterator[TestClient]:
    """A cluster that only has `MINE`, for everybody."""
    (tmp_path / "alone").mkdir()
    async with api_node(tmp_path / "alone") as node, TestClient(TestServer(node.app)) as api:
        node.now = NOW
        await fill(node, api, MINE)
        yield api


@pytest.fixture
async def shared(node: ApiNode, api: TestClient) -> SignedIn:
    """A cluster that also has `THEIRS`, and demands a sign-in."""
    await fill(node, api, MINE + THEIRS)
    node.settings = node.settings.with_values(tokens=TOKENS)
    signed_in = SignedIn(node, api)
    await signed_in.role("a-team", level="runner", jobs=["a-*"])
    await signed_in.role("a-visitor", level="viewer", jobs=["a-*"])
    return signed_in


@pytest.fixture
async def mine(shared: SignedIn) -> Person:
    return await shared.token("ann", "a-team")


def run(job: str, ago: int, state: ExecutionState = ExecutionState.SUCCESS, **fields: Any) -> Execution:
    """Return a run that was due this many minutes ago."""
    due = NOW - ago * MINUTE
    if not state.may_have_run:
        return Execution(job, due, 0, "", state, Reason.OVERLAP, fire=due, decided=due)
    ends = (
        {"finished": due + 2 * SECOND, "exit_code": int(state is not ExecutionState.SUCCESS)} if state.is_final else {}
    )
    ends |= (
        {"output_size": 7 + len(job) + len(SECRET), "output_sha256": "5e", "return_data": '{"key":1}'} if ends else {}
    )
    return Execution(job, due, 1, NODE, state, fire=due, decided=due, started=due + SECOND, **ends | fields)


async def fill(node: ApiNode, api: TestClient, jobs: tuple[str, ...]) -> None:
    for name in jobs:
        await create(api, name, schedule=f"@every {len(name)}m", tags={"team": "x"}, owner_email="o@example.com")
        text = SECRET if name in THEIRS else "what a wrote"
        for ago, state in enumerate(
            (
                ExecutionState.SUCCESS,
                ExecutionState.FAILED,
                ExecutionState.LOST,
                ExecutionState.SUCCESS,
                ExecutionState.KILLED,
            ),
            3,
        ):
            await node.finish(run(name, 10 * ago, state), f"line 1\n{text}".encode())
        await node.finish(run(name, 100, reported=f"pid {name}"), text.encode())
        await node.finish(run(name, 20, ExecutionState.SKIPPED))
        await node.finish(run(name, 15, ExecutionState.MISSED))
        await node.fly(run(name, 2, ExecutionState.RUNNING))
    failing = [name for name in jobs if name.endswith(("-1", "-secret"))]
    subjects = [
        NotificationSubject(name, Outage(OutageKind.FAILED, NOW - MINUTE, NOW, last=NOW - 25 * MINUTE, detail=name))
        for name in failing
    ]
    for name, subject in zip(failing, subjects, strict=True):
        await node.state(name, outage=subject.outage)
    for id, about in (("1", subjects), ("2", subjects[1:]), ("3", subjects[:1]), ("4", subjects[1:])):
        if about:
            notification = Notification("ops", NOW, tuple(about), more=3 if len(jobs) > len(MINE) else 0)
            await node.write(Put(node.keys.of(NOTIFICATIONS)(id), encode(notification)))


def paths() -> Iterator[str]:
    """The routes whose paths name no job, as both clusters are asked."""
    both = "job=a-1&job=b-1&job=none"
    for query in (
        "",
        "output_size_limit=3&last_line=true",
        "job=a-2",
        "job=b-2",
        "status=failed,lost",
        f"node={NODE}",
        "tags[team]=x",
        f"run_id={NOW - 30 * MINUTE}",
        "output=wrote",
        "output=what%20b",
        "exit_code=1",
        "trigger=schedule",
        "_sort=job_name&_order=ASC",
    ):
        yield f"executions?{query}"
    yield f"executions/{run('', 30).id}"  # both teams have one
    yield from ("executions/pid%20a-1", "executions/pid%20b-1", "executions/1-1-none")
    yield from ("busy", "stats", f"recent?{both}", "overview", "period", "period?since=2026-11-01T00:00:00Z")
    yield from ("schedule/heatmap?jobs=true", "schedule/heatmap?minutes=5", f"recipients?{both}")
    yield from ("timeline", "timeline?by=node", "timeline?by=group", f"timeline?{both}", "timeline/overlaps")
    yield from ("stats/jobs", "stats/jobs?limit=3", "stats/jobs?job=b-1")
    yield from ("notifications", "notifications?limit=1", "notifications?job=b-1")


async def answered(api: TestClient | Person, path: str) -> tuple[int, dict[str, str], Any]:
    async with api.get(f"/v1/{path}") as response:
        headers = {name: value for name, value in response.headers.items() if name not in ("Date", "Server")}
        return response.status, headers, await response.json(content_type=None)


@pytest.mark.parametrize("path", [*paths()])
async def test_answers_are_those_of_a_cluster_without_the_hidden_jobs(
    alone: TestClient, mine: Person, path: str
) -> None:
    assert await answered(mine, path) == await answered(alone, path)


@pytest.mark.parametrize("query", ["limit=2", "limit=2&output=wrote", "limit=1&status=failed", "limit=3&tags[team]=x"])
async def test_pages_and_cursors_tell_nothing_of_hidden_runs(alone: TestClient, mine: Person, query: str) -> None:
    cursor, pages = "", 0
    while cursor or not pages:
        path = f"executions?{query}&cursor={cursor}"
        found = await answered(mine, path)
        assert found == await answered(alone, path)
        cursor, pages = found[1].get("X-Next-Cursor", ""), pages + 1
    assert pages > 2


async def test_those_who_see_everything_get_everything(shared: SignedIn) -> None:
    """Also if roles are the reason, and not a token of the token file."""
    reader = await shared.token("rob", "admin")
    for path in paths():
        assert await answered(reader, path) == await answered(shared.admin, path)
    _, _, found = await answered(reader, "executions")
    assert {execution["job_name"] for execution in found} == {*MINE, *THEIRS}
    _, _, overview = await answered(reader, "overview")
    assert overview["jobs"]["total"] == 6
    _, _, stats = await answered(reader, "stats?days=1")
    assert stats["stats"] == [{"date": "2026-11-18T00:00:00Z", "success_count": 18, "failed_count": 18}]


@pytest.mark.parametrize("role", ["a-visitor", "viewer"])
async def test_runs_without_their_output(shared: SignedIn, role: str) -> None:
    """Even if the role covers all jobs."""
    visitor = await shared.token("vic", role)
    name = run("", 30).id
    for path in (
        "executions?last_line=true",
        "executions?job=a-1",
        "executions/pid%20a-1",
        "jobs/a-1/executions?last_line=true",
        f"jobs/a-1/executions/{name}",
        f"jobs/a-1/runs/{NOW - 30 * MINUTE}?last_line=true",
        "period",
        "overview",
        "busy",
        "notifications",
    ):
        status, _, found = await answered(visitor, path)
        assert status == 200
        text = msgspec.json.encode(found).decode()
        assert "a-1" in text, path
        assert "wrote" not in text, path
        assert '"key"' not in text, path
        assert '"5e"' not in text, path
    for path in ("executions?output=wrote", "jobs/a-1/executions?output=wrote"):
        assert (await answered(visitor, path))[2] == []
    assert (await answered(visitor, f"jobs/a-1/executions/{name}/output"))[0] == 403


async def test_roles_that_show_the_output_of_some_jobs(shared: SignedIn) -> None:
    """Somebody may see all jobs, but the output of a few."""
    both = await shared.token("bea", "viewer", "a-team")
    _, _, found = await answered(both, "executions")
    assert {execution["job_name"] for execution in found if execution["output"]} == {*MINE}
    assert {execution["job_name"] for execution in found} == {*MINE, *THEIRS}
    _, _, found = await answered(both, "executions?output=wrote")
    assert {execution["job_name"] for execution in found} == {*MINE}
    _, _, found = await answered(both, "period")
    assert {job["job"]: job["last_line"] for job in found["broken"]} == {
        "a-1": "what a wrote",
        "b-1": "",
        "b-secret": "",
    }


async def test_the_overview_follows_jobs_that_change_hands(shared: SignedIn) -> None:
    await shared.role("owner", level="viewer", owners=["ann"])
    owner = await shared.token("ann", "owner")
    for name, count in (("ann", 6), ("bob", 0), ("ann", 6)):
        await shared.job("b-1", owner=name)
        _, _, found = await answered(owner, "overview")
        assert sum(found["day"][result] for result in ("success", "failed")) == count
        assert found["jobs"]["total"] == (count > 0)
        _, _, found = await answered(owner, "period")
        assert found["total"]["success"] == count / 2


async def test_the_overview_counts_runs_that_end_now(shared: SignedIn, mine: Person) -> None:
    _, _, before = await answered(mine, "overview")
    for name in ("a-1", "b-1"):
        await shared.node.fly(run(name, 2, finished=NOW))
    _, _, after = await answered(mine, "overview")
    assert after["day"]["success"] == before["day"]["success"] + 1


async def test_alarms_name_no_jobs_to_those_who_do_not_see_all(shared: SignedIn, mine: Person) -> None:
    alarm = Alarm("node1 does not start all jobs. These were due: b-secret. Restart it.", NOW, NODE)
    await shared.node.write(Put(shared.node.keys.of(ALARMS)("scheduling"), encode(alarm)))
    texts = [(await answered(person, "overview"))[2]["alarms"][0]["text"] for person in (mine, shared.admin)]
    assert texts == ["node1 does not start all jobs.", alarm.text]


async def test_only_its_owners_see_and_kill_the_run_of_a_deleted_job(shared: SignedIn, mine: Person) -> None:
    await shared.role("owner", level="runner", owners=["bob"])
    owner = await shared.token("bob", "owner")
    await shared.job("gone", owner="bob")
    await shared.node.fly(execution := run("gone", 0, ExecutionState.RUNNING))
    async with shared.admin.delete("/v1/jobs/gone") as response:
        assert response.status == 200
    for person, allowed in ((mine, False), (owner, True)):
        _, _, busy = await answered(person, "busy")
        assert any(each["job_name"] == "gone" for each in busy) is allowed
        async with person.post(f"/v1/jobs/gone/executions/{execution.id}/kill") as response:
            assert response.status == (200 if allowed else 404)
        assert (execution.key in shared.node.mirror.kills) is allowed


async def test_only_its_owners_read_the_result_of_a_finished_ephemeral_job(shared: SignedIn, mine: Person) -> None:
    await shared.role("owner", level="runner", owners=["bob"])
    await shared.role("guest", level="viewer", owners=["bob"])
    owner, guest = await shared.token("bob", "owner"), await shared.token("gus", "guest")
    await shared.job("call", owner="bob", ephemeral=True)
    await shared.node.finish(execution := run("call", 0), b"answer")
    await shared.node.finish(of_former_job := run("call", 5), SECRET.encode())
    await shared.node.catalog.jobs.delete("call", by=NODE)
    for person, output in ((owner, "answer"), (guest, "")):
        _, _, result = await answered(person, f"jobs/call/runs/{execution.run_id}?last_line=true")
        assert (result["success"], result["executions"][0]["last_line"]) == (True, output)
        for path in (f"jobs/call/executions/{execution.id}", f"executions/{execution.id}"):
            _, _, result = await answered(person, path)
            assert result["output"] == output
        _, _, results = await answered(person, "executions?job=call")
        assert [(result["id"], result["output"]) for result in results] == [(execution.id, output)]
        _, _, results = await answered(person, "executions?job=call&output=answer")
        assert len(results) == bool(output)
    assert (await answered(mine, "executions?job=call"))[2] == []
    async with owner.get(f"/v1/jobs/call/executions/{execution.id}/output") as response:
        assert await response.text() == "answer"
    async with guest.get(f"/v1/jobs/call/executions/{execution.id}/output") as response:
        assert response.status == 403
    for person, hidden in ((mine, execution), (owner, of_former_job)):
        for path in (f"runs/{hidden.run_id}", f"executions/{hidden.id}", f"executions/{hidden.id}/output"):
            status, _, body = await answered(person, f"jobs/call/{path}")
            assert (status, body["detail"]) == (404, "there is no job 'call'")
        assert (await answered(person, f"executions/{hidden.id}"))[0] == 404


async def test_a_team_lists_the_runs_of_its_deleted_job(shared: SignedIn, mine: Person) -> None:
    for name in ("a-2", "b-2"):
        await shared.node.catalog.jobs.delete(name, by=NODE)
    for query in ("job=a-2", "job=a-2&output=wrote"):
        _, _, executions = await answered(mine, f"executions?{query}")
        assert executions
        assert executions == (await answered(shared.admin, f"executions?{query}"))[2]
    assert (await answered(mine, "executions?job=b-2"))[2] == []
