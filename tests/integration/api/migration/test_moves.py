"""Taking jobs and giving them back, with the leader's switcher and old schedulers that the test plays."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from typing import Any

import pytest
from aiohttp.test_utils import TestClient

from dkronpy.client.short_form import Part, expand_in_file
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.values.times import format_rfc3339, parse_rfc3339
from dkronpy.features.migration.cutover import coordinator
from dkronpy.features.migration.cutover.coordinator import CutoverCoordinator
from dkronpy.features.migration.health import find_cutover_faults
from dkronpy.features.migration.model.migration import (
    CutoverResult,
    DriverOperation,
    DriverRequest,
    DriverResponse,
    Observation,
)
from dkronpy.features.migration.store.migrations import migrating_jobs
from tests.integration.api.conftest import NOW, SECOND, create, problem
from tests.support.agents.api_node import NODE, ApiNode
from tests.support.agents.signed_in import SignedIn
from tests.support.mentions import Mentions
from tests.support.waiting import waiting

COUNTERPART = {"scheduler": "cron", "name": "date", "place": "/etc/crontab"}


@dataclass
class Stage:
    """Plays the old schedulers, the leader's adoption of edits, and the clock."""

    node: ApiNode
    api: TestClient
    answers: dict[tuple[str, DriverOperation], dict[str, Any]] = field(default_factory=dict)
    """What a node answers instead of success."""
    asked: list[tuple[str, DriverOperation, str]] = field(default_factory=list)
    posting: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Nodes wait for the API's response, which could otherwise show a cutover that has already ended."""

    async def ask(self, question: DriverRequest) -> DriverResponse:
        async with self.posting:
            names = [subject.job.name for subject in question.subjects]
        self.asked += [(question.node, question.errand, name) for name in names]
        success = {"cut": self.node.now} if question.errand in (DriverOperation.STOP, DriverOperation.RESUME) else {}
        answer = self.answers.get((question.node, question.errand), success)
        self.node.now += 1
        return DriverResponse(switched=tuple(CutoverResult(name, **answer) for name in names))

    async def add(self, name: str = "a", **fields: Any) -> None:
        await create(self.api, name, **{"schedule": "* * * * * *", "shadow": True, **fields})
        async with self.api.put(f"/v1/jobs/{name}/counterpart", json=COUNTERPART) as response:
            assert response.status == 204

    async def post(self, path: str, **body: Any) -> dict[str, Any]:
        async with self.posting, self.api.post(f"/v1/jobs/{path}", json=body) as response:
            assert response.status in (200, 202), await response.text()
            return await response.json()

    async def move(self, name: str = "a") -> dict[str, Any]:
        async with self.api.get("/v1/moves") as response:
            return next(move for move in await response.json() if move["job_name"] == name)

    async def until(self, name: str = "a", **wanted: Any) -> dict[str, Any]:
        async with waiting(60, f"the move has {wanted}"):
            while not wanted.items() <= (move := await self.move(name)).items():
                self.node.now += SECOND // 2 + 7
                for job in list(self.node.mirror.jobs.values()):
                    await self.node.state(job.value.name, adopted=job.value.since)
                await asyncio.sleep(coordinator.POLL_INTERVAL_SECONDS)
        return move

    async def sides(self, name: str = "a") -> list[bool | None]:
        """Return whether each revision is a shadow; None for one whose fires wait."""
        return [
            None if edit.job.awaits_cutover else edit.job.shadow
            for edit in await self.node.catalog.jobs.list_edits(name)
        ]


@pytest.fixture
async def stage(node: ApiNode, api: TestClient, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Stage]:
    monkeypatch.setattr(coordinator, "POLL_INTERVAL_SECONDS", 0.002)
    monkeypatch.setattr(coordinator, "RETRY_DELAY_SECONDS", 0.002)
    stage = Stage(node, api)
    running = asyncio.create_task(CutoverCoordinator(node.catalog, stage.ask, node.cluster.members).run())
    yield stage
    assert running.cancel(), running.exception()
    await asyncio.wait([running])


async def test_take_and_give_back(stage: Stage) -> None:
    await stage.add()
    assert (await stage.post("a/take"))["side"] == "taking"
    taken = await stage.until(side="here")
    assert parse_rfc3339(taken["cut"]) > NOW + 2 * SECOND
    assert (await stage.post("a/take")) == taken
    await stage.post("a/give-back")
    await stage.until(side="there")
    assert [errand for _, errand, _ in stage.asked] == ["check_stop", "stop", "check_resume", "resume"]
    sides = await stage.sides()
    assert (sides[:3], sides[-1], sides.count(None)) == ([True, None, True], True, 2)
    acts = [act.value.detail for act in stage.node.mirror.audit_events.values() if act.value.action == "switched"]
    assert acts == [
        Mentions("asked … from cron"),
        "cut over from cron",
        Mentions("asked … back to cron"),
        "given back to cron",
    ]


@pytest.mark.parametrize(
    ("errand", "answer", "failure"),
    [
        (DriverOperation.CHECK_STOP, {"refused": "no right"}, f"{NODE}: no right"),
        (DriverOperation.STOP, {"refused": "no right"}, f"{NODE}: no right"),
        (
            DriverOperation.CHECK_STOP,
            {"absent": True},
            Mentions(f"{NODE} … import … --by-hand"),
        ),
    ],
)
async def test_a_refused_switch_leaves_the_job_where_it_is(stage: Stage, errand, answer, failure) -> None:
    await stage.add()
    stage.answers[NODE, errand] = answer
    await stage.post("a/take")
    assert (await stage.until(side="there"))["failure"] == failure
    assert False not in await stage.sides()
    assert not stage.node.mirror.jobs["a"].value.awaits_cutover


async def test_a_job_is_not_taken_if_nobody_would_run_it(stage: Stage) -> None:
    await stage.add(tags={"role": "db"})
    await stage.post("a/take")
    assert "no live node here" in (await stage.until(side="there"))["failure"]
    await stage.node.catalog.controls.pause(reason="", by="me")
    await stage.add("b")
    await stage.post("b/take")
    assert "dkron unpause" in (await stage.until("b", side="there"))["failure"]
    assert stage.asked == []


async def test_fires_wait_for_a_machine_that_does_not_answer(stage: Stage, api: TestClient) -> None:
    stage.node.cluster.others += [Member(name, "127.0.0.2", 8946, {}) for name in ("far", "without")]
    stage.answers["without", DriverOperation.CHECK_STOP] = {"absent": True}
    stage.answers["far", DriverOperation.STOP] = {"refused": "the disk is full"}
    await stage.add()
    await stage.post("a/take")
    move = await stage.until(waiting="far: the disk is full")
    assert (move["side"], bool(move["fires_wait_since"])) == ("taking", True)
    assert "far: the disk is full" in find_cutover_faults(migrating_jobs(stage.node.mirror))["switch"].details
    for method, path in (("PATCH", "a"), ("DELETE", "a"), ("DELETE", "a/counterpart"), ("POST", "a/give-back")):
        async with api.request(method, f"/v1/jobs/{path}", json={}) as response:
            assert "is being switched" in await problem(response, 409)
    async with api.delete("/v1/jobs/a/switch") as response:
        assert "--by-hand" in await problem(response, 409)
    del stage.answers["far", DriverOperation.STOP]
    await stage.until(side="here", waiting="")
    assert ("without", DriverOperation.STOP, "a") not in stage.asked
    assert find_cutover_faults(migrating_jobs(stage.node.mirror)) == {}


async def test_a_switch_waits_for_a_quiet_moment(stage: Stage) -> None:
    await stage.add(schedule="45 * * * * *", shadow=False, concurrency="forbid")
    run = Execution("a", NOW, 1, NODE, ExecutionState.RUNNING)
    await stage.node.fly(run)
    await stage.post("a/give-back")
    await stage.until(waiting=Mentions("in flight here … overlap"))
    stage.node.now = NOW + 58 * SECOND
    await stage.node.finish(run)
    await stage.until(waiting="it is about to run")
    await stage.until(side="there")
    assert await stage.sides() == [False, None, True]


@pytest.mark.parametrize(
    ("schedule", "concurrency", "skipped"),
    [("* * * * * *", "forbid", True), ("* * * * * *", "allow", False), ("42 * * * * *", "forbid", False)],
)
async def test_fires_that_have_waited_never_overlap_with_the_old_scheduler(
    stage: Stage, schedule: str, concurrency: str, skipped: bool
) -> None:
    await stage.add(schedule=schedule, shadow=False, concurrency=concurrency)
    await stage.node.state("a", durations=(SECOND,))
    await stage.post("a/give-back", by_hand=True)
    stage.node.now += 5 * SECOND
    await stage.post("a/switch")
    *_, late, last = (edit.job for edit in await stage.node.catalog.jobs.list_edits("a"))
    assert (late.shadow, late.handover.would_overlap, last.shadow) == (False, skipped, True)


async def test_a_rollback_waits_for_a_dependent_that_must_not_overlap(stage: Stage) -> None:
    await stage.add(shadow=False)
    await stage.add("b", schedule="", parent_job="a", shadow=False, concurrency="forbid")
    run = Execution("b", NOW, 1, NODE, ExecutionState.RUNNING)
    await stage.node.fly(run)
    await stage.post("a/give-back")
    await stage.until(waiting=Mentions("in flight here … overlap"))
    assert stage.asked == []
    await stage.node.finish(run)
    await stage.until(side="there")


@pytest.mark.parametrize("refusal", ["", "no right"])
async def test_a_shadow_whose_old_job_is_stopped_is_given_back(stage: Stage, api: TestClient, refusal: str) -> None:
    await stage.add()
    assert (await stage.post("a/give-back"))["side"] == "there"
    await stage.node.comparisons.add([Observation("a", NOW, NOW + 1, node=NODE, stopped=True)])
    async with api.get("/v1/jobs/a/comparison") as response:
        comparison = await response.json()
    assert (comparison["status"], comparison["summary"]) == ("differs", Mentions("Nothing runs it … give-back"))

    if refusal:
        stage.answers[NODE, DriverOperation.RESUME] = {"refused": refusal}
    assert (await stage.post("a/give-back"))["side"] == "giving_back"
    move = await stage.until(side="there")
    assert (move["failure"], bool(move["cut"])) == (refusal and f"{NODE}: {refusal}", not refusal)
    assert (stage.asked, await stage.sides()) == ([(NODE, DriverOperation.RESUME, "a")], [True])
    assert (await stage.post("a/give-back"))["side"] == ("giving_back" if refusal else "there")


async def test_by_hand(stage: Stage, api: TestClient) -> None:
    await stage.add()
    assert (await stage.post("a/take", by_hand=True))["by_hand"]
    stage.node.now = NOW + 10 * SECOND
    for at, status in ((NOW - SECOND, 409), (NOW + 11 * SECOND, 400)):
        async with api.post("/v1/jobs/a/switch", json={"at": format_rfc3339(at)}) as response:
            await problem(response, status, "at")
    move = await stage.post("a/switch", at=format_rfc3339(NOW + 4 * SECOND))
    assert (move["side"], move["cut"]) == ("here", format_rfc3339(NOW + 4 * SECOND))
    await stage.post("a/give-back", by_hand=True)
    stage.node.now += 3 * SECOND
    async with api.delete("/v1/jobs/a/switch") as response:
        assert (await response.json())["side"] == "here"
    assert await stage.sides() == [True, None, True, False, False, None, False, False]
    assert stage.asked == []


async def test_by_hand_refuses_what_the_newest_poll_has_found(stage: Stage, api: TestClient) -> None:
    await stage.add()
    await stage.node.comparisons.add([Observation("a", node=NODE, changed="it has changed")])
    async with api.post("/v1/jobs/a/take", json={"by_hand": True}) as response:
        assert "it has changed" in await problem(response, 409)
    await stage.node.comparisons.add([Observation("a", node=NODE)])
    assert (await stage.post("a/take", by_hand=True))["by_hand"]


async def test_dependents_follow_their_parent(stage: Stage, api: TestClient) -> None:
    await stage.add()
    await stage.add("b", schedule="", parent_job="a")
    async with api.post("/v1/jobs/b/take") as response:
        assert "runs after 'a'" in await problem(response, 409)
    await stage.post("a/take")
    await stage.post("b/take")
    await stage.until(side="here")
    assert (await stage.move("b"))["side"] == "here"
    last = Execution("a", NOW, 1, NODE, ExecutionState.RUNNING)
    await stage.node.fly(last)
    await stage.post("a/give-back")
    await stage.until(side="there")
    assert (await stage.move("b"))["side"] == "here", "the last run here still has to start it"
    await stage.node.finish(last)
    await stage.until("b", side="there")
    assert {name for _, _, name in stage.asked} == {"a"}


async def test_an_edit_does_not_change_sides(stage: Stage, api: TestClient) -> None:
    await stage.add()
    async with api.patch("/v1/jobs/a", json={"shadow": False}) as response:
        assert "dkron cut-over a" in await problem(response, 409, "shadow")
    async with api.delete("/v1/jobs/a/counterpart") as response:
        assert response.status == 204
    async with api.post("/v1/jobs/a/take") as response:
        assert "has no old scheduler" in await problem(response, 409)
    async with api.patch("/v1/jobs/a", json={"shadow": False}) as response:
        assert response.status == 200


async def test_a_job_that_runs_on_both_sides_is_not_reported_as_taken(stage: Stage, api: TestClient) -> None:
    await stage.add(shadow=False)
    async with api.post("/v1/jobs/a/take") as response:
        assert "runs on both sides" in await problem(response, 409)


async def test_only_admins_name_counterparts(signed_in: SignedIn) -> None:
    await signed_in.job("a")
    await signed_in.role("team", level="editor", jobs=["a"])
    person = await signed_in.token("anna", "team")
    async with person.put("/v1/jobs/a/counterpart", json=COUNTERPART) as response:
        await problem(response, 403)


@pytest.mark.parametrize(
    ("counterpart", "imported_as", "status"),
    [
        ({**COUNTERPART, "user": "shop"}, "shop", 202),
        ({**COUNTERPART, "user": "data"}, "shop", 403),
        ({"scheduler": "systemd", "name": "a.timer"}, "shop", 202),
        ({"scheduler": "systemd", "name": "a.timer"}, "data", 403),
        ({"scheduler": "dkron", "name": "a", "place": "http://old:8080"}, "", 403),
    ],
)
async def test_a_team_only_switches_old_jobs_of_its_own_users(
    signed_in: SignedIn, counterpart: dict[str, str], imported_as: str, status: int
) -> None:
    await signed_in.job("a", shadow=True, executor_config={"command": "date", "su": imported_as})
    await signed_in.role("shop", level="editor", jobs=["a"], users=["shop"])
    person = await signed_in.token("anna", "shop")
    assert (await signed_in.admin.put("/v1/jobs/a/counterpart", json=counterpart)).status == 204
    assert (await person.patch("/v1/jobs/a", json={"executor_config": {"su": "shop"}})).status == 200
    for path in ("give-back", "take"):
        async with person.post(f"/v1/jobs/a/{path}") as response:
            assert response.status == status, await response.text()
    assert (await signed_in.admin.post("/v1/jobs/a/take")).status == 202


async def test_a_team_does_not_learn_of_the_dependents_of_others(signed_in: SignedIn) -> None:
    await signed_in.job("a", shadow=True)
    await signed_in.job("payroll", shadow=True, schedule="", parent_job="a")
    await signed_in.role("shop", level="editor", jobs=["a"])
    person = await signed_in.token("anna", "shop")
    assert (await signed_in.admin.put("/v1/jobs/a/counterpart", json=COUNTERPART)).status == 204
    node, reason = signed_in.node, "its dependent payroll has changed there"
    await node.comparisons.add([Observation("a", node=NODE, changed=reason)])
    await node.moves.request_cutover("a", shadow=False, by="anna", by_hand=False)
    await node.moves.cancel_cutover(node.mirror.jobs["a"].value, reason)
    for method, path in (
        ("GET", "moves"),
        ("GET", "comparisons"),
        ("GET", "jobs/a/comparison"),
        ("POST", "jobs/a/take"),
    ):
        for caller, is_named in ((person, False), (signed_in.admin, True)):
            async with caller.request(
                method, f"/v1/{path}", json={"by_hand": True} if method == "POST" else None
            ) as response:
                text = await response.text()
            assert ("payroll" in text, "One of its dependents" in text) == (is_named, not is_named), path


async def test_a_chain_is_not_cut_over_while_its_steps_would_not_run(signed_in: SignedIn) -> None:
    chain = {"name": "etl", "schedule": "@daily", "shadow": True, "steps": [{"name": "a", "command": "true"}]}
    admin = signed_in.admin
    await (await admin.post("/v1/apply", json={"jobs": [job.fields for job in expand_in_file(Part((), chain))]})).read()
    assert (await admin.put("/v1/jobs/etl/counterpart", json=COUNTERPART)).status == 204
    refusal = await admin.post("/v1/jobs/etl/take", json={"by_hand": True})
    assert "dkron job edit etl-a --set shadow=false" in await refusal.text()
    assert (await admin.patch("/v1/jobs/etl-a", json={"shadow": False})).status == 200
    assert (await admin.post("/v1/jobs/etl/take", json={"by_hand": True})).ok
