"""Deleted jobs can be brought back with their versions and runs, and the audit log keeps their values."""

from types import SimpleNamespace

import pytest

from dkronpy.api.jobs import trash as trash_routes
from dkronpy.cluster.leader.maintenance import AuditArchiver
from dkronpy.cluster.leader.trash import TrashKeeper
from dkronpy.core.model.deleted_job import TRASH_RETENTION_NS
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.history.contract import AuditQuery, ExecutionQuery
from dkronpy.storage.store.contract import Delete, Put
from tests.integration.api.conftest import NOW, SECOND, create, problem
from tests.integration.api.jobs.test_rename import answer, rename
from tests.support.agents.api_node import NODE


class Leader:
    """Does a leader's part, step by step."""

    def __init__(self, node):
        self.node = node
        self.keeper = TrashKeeper(SimpleNamespace(**vars(node), holds_lease=lambda: True))

    async def adopt(self, name):
        """Adopt the newest edit under a name, and purge the deleted jobs that had it."""
        node = self.node
        edits = await node.catalog.jobs.list_edits(name)
        deleted = dict([(name, edit.since) for edit in edits if edit.job is None][-1:])
        await self.keeper.keep(deleted)
        await node.history.delete_many(deleted)
        await node.catalog.jobs.purge(deleted)
        key = node.keys.state(name)
        await node.write(Delete(key) if edits[-1].job is None else Put(key, encode(JobState(edits[-1].since))))
        node.now += SECOND

    async def settle(self):
        return await self.keeper.settle(self.node.now)

    async def run(self, name, output):
        self.node.now += SECOND
        now = self.node.now
        await self.node.finish(Execution(name, now, 1, NODE, ExecutionState.SUCCESS, started=now, finished=now), output)
        self.node.now += SECOND


@pytest.fixture
async def leader(node, api, monkeypatch):
    """A leader with the job `a`, which has two versions and a run."""
    monkeypatch.setattr(trash_routes, "WAIT_SECONDS", 0)
    node.now = NOW
    leader = Leader(node)
    await create(api, "a", metadata={"team": "old"})
    await answer(api.patch("/v1/jobs/a", json={"retries": 2}))
    await leader.adopt("a")
    await leader.run("a", b"old")
    return leader


def undelete(api, name="a"):
    return api.post(f"/v1/deleted-jobs/{name}/undelete")


async def outputs(api, path="/v1/jobs/a/executions"):
    return sorted(run["output"] for run in await answer(api.get(path)))


async def actions(api):
    return [change["action"] for change in reversed(await answer(api.get("/v1/jobs/a/changes")))]


async def leftovers(node):
    kinds = {node.keys.split(entry.key)[0] for entry in (await node.store.list("")).entries}
    return kinds & {"trash", "oldedits"}, await node.history.count(ExecutionQuery())


@pytest.mark.parametrize("was_purged", [True, False])
async def test_a_job_comes_back_with_its_counters_versions_and_runs(node, api, leader, was_purged):
    await node.state("a", success_count=7)
    await answer(api.delete("/v1/jobs/a"))
    if was_purged:
        await leader.adopt("a")
    (deleted,) = await answer(api.get("/v1/deleted-jobs"))
    assert (deleted["name"], deleted["deleted_by"]) == ("a", "api")
    assert (await answer(undelete(api)))["retries"] == 2
    assert await answer(api.get("/v1/deleted-jobs")) == []
    counters = node.mirror.states["a"].value if was_purged else (await node.catalog.jobs.list_edits("a"))[-1].restored
    assert counters.success_count == 7
    assert await leader.settle(), "the leader has yet to adopt the job"
    assert "still being brought back" in await problem(await rename(api, "a", "b"), 409)
    await leader.adopt("a")
    assert not await leader.settle()
    assert await outputs(api) == ["old"]
    assert await actions(api) == ["created", "changed", "deleted", "created"]
    assert await leftovers(node) == (set(), 1)


async def test_a_deleted_job_is_gone_and_a_new_one_has_nothing_of_it(node, api, leader):
    await create(api, "other")
    await leader.run("other", b"other")
    for _ in range(5):
        await leader.run("a", b"old")
    await answer(api.delete("/v1/jobs/a"))
    await leader.adopt("a")
    for path in ("", "/executions", "/changes"):
        await problem(await api.get(f"/v1/jobs/a{path}"), 404)
    assert [run["job_name"] for run in await answer(api.get("/v1/executions?limit=1"))] == ["other"]

    await create(api, "a")
    await leader.adopt("a")
    await leader.run("a", b"new")
    assert (await outputs(api), await actions(api)) == (["new"], ["created"])
    assert "rename that first" in await problem(await undelete(api), 409)
    await answer(rename(api, "a", "b"))
    await answer(undelete(api))
    await leader.adopt("a")
    await leader.settle()
    assert (await outputs(api), await outputs(api, "/v1/jobs/b/executions")) == (["old"] * 6, ["new"])


async def test_two_jobs_of_one_name_are_kept_apart(api, leader):
    await answer(api.delete("/v1/jobs/a"))
    await create(api, "a")
    await leader.run("a", b"second")
    await answer(api.delete("/v1/jobs/a"))
    await leader.adopt("a")
    await answer(undelete(api))
    await leader.adopt("a")
    await leader.settle()
    assert (await outputs(api), await actions(api)) == (["second"], ["created", "deleted", "created"])


async def test_many_jobs_move_together_whether_they_have_run_or_not(node, api, leader):
    names = [*(f"job{number}" for number in range(70)), "a"]
    for name in names:
        if name != "a":
            await create(api, name)
        await answer(api.delete(f"/v1/jobs/{name}"))
    await leader.keeper.keep(dict.fromkeys(names, node.now + SECOND))
    assert [record.value.is_moved for record in node.mirror.trash.values()] == [True] * len(names)
    assert await node.history.count(ExecutionQuery(job="a")) == 0
    assert await leftovers(node) == ({"trash", "oldedits"}, 1)


async def test_the_values_of_a_deleted_job_reach_events_that_were_archived(node, api, leader):
    archiver = AuditArchiver(node.store, node.mirror, node.history.audit_log, None)
    await archiver.archive_once(0)
    await answer(api.delete("/v1/jobs/a"))
    await leader.adopt("a")
    await node.write(Put(node.keys.state("other"), encode(JobState())))  # The mirror catches up.
    await archiver.archive_once(0)
    archived = await node.history.audit_log.list_newest(AuditQuery(), 10)
    assert [bool(event.changes) for _, event in archived] == [True] * 3


async def test_a_job_that_is_deleted_again_before_its_runs_are_back_loses_none(node, api, leader):
    for _ in range(2):
        await answer(api.delete("/v1/jobs/a"))
        await leader.adopt("a")
        await answer(undelete(api))
        await leader.run("a", b"later")
    await leader.adopt("a")
    await leader.settle()
    assert await outputs(api) == ["later", "later", "old"]
    assert await leftovers(node) == (set(), 3)


@pytest.mark.parametrize("ending", ["purged", "expired"])
async def test_only_the_audit_log_outlasts_a_job(node, api, leader, ending):
    await answer(rename(api, "a", "b"))
    node.now += SECOND
    await answer(api.delete("/v1/jobs/b"))
    before = await answer(api.get("/v1/activity?job_values=true"))
    assert [bool(event["changes"]) for event in before if event["action"] != "renamed"] == [True] * 3
    if ending == "purged":
        await answer(api.delete("/v1/deleted-jobs/b"))
        assert await leader.settle(), "the values have yet to be saved"
    await leader.adopt("b")
    if ending == "expired":
        await leader.settle()
        assert await leftovers(node) == ({"trash", "oldedits"}, 1)
        node.now += TRASH_RETENTION_NS
    await problem(await undelete(api, "b"), 404)
    while await leader.settle():
        pass
    assert await leftovers(node) == (set(), 0)
    after = await answer(api.get("/v1/activity?job_values=true"))
    assert [event for event in after if event["action"] != "cleared"] == before


async def test_a_job_needs_its_parent_and_follows_its_rename(api, leader):
    await create(api, "child", schedule="", parent_job="a")
    await answer(api.delete("/v1/jobs/child"))
    leader.node.now += SECOND
    await answer(rename(api, "a", "b"))
    await answer(api.delete("/v1/jobs/b"))
    assert "'b' does not exist" in await (await undelete(api, "child")).text()
    await answer(undelete(api, "b"))
    assert (await answer(undelete(api, "child")))["parent_job"] == "b"


async def test_a_job_does_not_come_back_without_its_calendar(api, leader):
    await answer(api.put("/v1/calendars/off", json={"days": ["12-25"]}))
    await answer(api.patch("/v1/jobs/a", json={"calendars": ["off"]}))
    await answer(api.delete("/v1/jobs/a"))
    await answer(api.delete("/v1/calendars/off"))
    assert "no calendar 'off'" in await problem(await undelete(api), 409)


async def test_another_team_gets_nothing_of_a_deleted_job(api, leader, request):
    await answer(api.delete("/v1/jobs/a"))
    await leader.adopt("a")
    await create(api, "a", metadata={"team": "new"})
    signed_in = request.getfixturevalue("signed_in")
    await signed_in.role("new", level="editor", metadata={"team": "new"})
    bob = await signed_in.token("bob", "new")
    assert await answer(bob.get("/v1/deleted-jobs")) == []
    await problem(await undelete(bob), 404)
    await problem(await bob.delete("/v1/deleted-jobs/a"), 404)
    events = await answer(bob.get("/v1/activity?job_values=true"))
    assert [event["changes"]["metadata.team"]["new"] for event in events if event["changes"]] == ["new"]
