"""Who may answer a run that waits for approval, what they see, and when an answer is refused."""

import asyncio

import pytest

from dkronpy.core.model.runs.execution import (
    Execution,
    ExecutionState,
    ParentRun,
    Reason,
    RunApproval,
    Trigger,
    TriggerOrigin,
)
from dkronpy.features.approvals.store import ANSWERS
from tests.integration.api.conftest import NOW, SECOND, create, job, problem

RUN = f"/v1/jobs/payout/runs/{NOW}"
PARENT = ParentRun("export", 5, status="success", parameters={"DAY": "monday"}, return_data={"n1": '{"sum":42}'})


@pytest.fixture(autouse=True)
async def _waiting_run(node, signed_in, monkeypatch):
    monkeypatch.setattr("dkronpy.features.approvals.api.ANSWER_TIMEOUT_SECONDS", 0)  # No leader applies answers.
    await signed_in.role("finance", level="viewer", jobs=["payout", "export"], output=True)
    await create(signed_in.admin, "export")
    await create(signed_in.admin, "payout", approval="finance")
    waits = {"state": ExecutionState.QUEUED, "reason": Reason.APPROVAL, "not_before": NOW + 60 * SECOND}
    inputs = {"trigger": Trigger.PARENT, "env": {"TO": "ACME"}, "origin": TriggerOrigin(parents=(PARENT,))}
    revision = node.mirror.definitions["payout"].since
    await node.fly(Execution("payout", NOW, fire=NOW, approval=RunApproval(revision), **waits, **inputs))


async def listed(person):
    return await (await person.get("/v1/approvals")).json()


@pytest.mark.parametrize(("verb", "action"), [("approve", "approved"), ("reject", "rejected")])
async def test_the_audit_log_has_who_answered_and_why(node, signed_in, verb, action):
    ann = await signed_in.token("ann", "finance")
    assert (await ann.post(f"{RUN}/{verb}", json={"comment": "checked"})).status == 202
    assert node.mirror.get(ANSWERS, ("payout", NOW)).value.approves is (verb == "approve")
    [event] = [each.value for each in node.mirror.audit_events.values() if each.value.action == action]
    assert (event.by, event.name, event.run, event.detail) == ("ann", "payout", str(NOW), "checked")
    assert await listed(ann) == []


async def test_only_the_role_and_administrators_may_answer(node, signed_in):
    editor = await signed_in.token("ed", "editor")
    assert "finance" in await problem(await editor.post(f"{RUN}/approve"), 403)
    assert [each["may_answer"] for each in await listed(editor)] == [False]
    await signed_in.role("finance", level="viewer", jobs=["export"])
    elsewhere = await signed_in.token("eve", "finance", "viewer")
    await problem(await elsewhere.post(f"{RUN}/reject"), 403)
    assert not node.mirror.table(ANSWERS)
    assert (await signed_in.admin.post(f"{RUN}/approve")).status == 202


async def test_the_parents_data_needs_the_right_to_see_their_output(signed_in):
    [shown] = await listed(await signed_in.token("ann", "finance"))
    assert shown["env"] == {"TO": "ACME"}
    assert [(one["parameters"], one["return_data"]) for one in shown["parents"]] == [
        ({"DAY": "monday"}, {"n1": {"sum": 42}})
    ]
    viewer = await signed_in.token("vera", "viewer")
    [parent] = (await (await viewer.get(f"{RUN}/approval")).json())["parents"]
    assert (parent["parameters"], parent["return_data"]) == (None, None)
    await signed_in.role("shop", level="runner", jobs=["shop-*"])
    assert await listed(await signed_in.token("sam", "shop")) == []


async def test_one_of_several_simultaneous_answers_counts(signed_in):
    responses = await asyncio.gather(*(signed_in.admin.post(f"{RUN}/{verb}") for verb in ("approve", "reject") * 3))
    assert sorted(response.status for response in responses) == [202, 409, 409, 409, 409, 409]


async def test_no_answer_is_taken_in_advance_too_late_or_after_an_edit(node, signed_in):
    admin = signed_in.admin
    later = await (await admin.post("/v1/jobs/payout/run", json={"at": "2030-01-01T00:00:00Z"})).json()
    await problem(await admin.post(f"/v1/jobs/payout/runs/{later['run']['run_id']}/approve"), 409)
    await problem(await admin.post(f"{RUN}/approve", json={"comment": "x" * 201}), 400, "comment")
    node.now = NOW + 60 * SECOND
    await problem(await admin.post(f"{RUN}/approve"), 409)
    node.now = NOW
    assert (await admin.patch("/v1/jobs/payout", json={"retries": 1})).ok
    await problem(await admin.post(f"{RUN}/approve"), 409)
    assert not node.mirror.table(ANSWERS)


@pytest.mark.parametrize("dry_run", [True, False])
async def test_applying_an_edit_names_the_runs_that_it_ends(signed_in, dry_run):
    async def apply(job):
        return (await (await signed_in.admin.post("/v1/apply", json={"jobs": [job], "dry_run": dry_run})).json())[0]

    job = await (await signed_in.admin.get("/v1/jobs/payout")).json()
    assert "notes" not in await apply(job)
    assert "notes" not in await apply(job | {"owner": "me"})
    [note] = (await apply(job | {"retries": 1}))["notes"]
    assert note.endswith(f"need approval: {NOW}")


async def test_a_job_that_could_not_wait_is_refused(signed_in):
    external = job("far", executor="external", executor_config={}, approval="finance")
    await problem(await signed_in.admin.put("/v1/jobs/far", json=external), 400, "approval")
    nameless = job("new", approval={"timeout": "1h"})
    await problem(await signed_in.admin.put("/v1/jobs/new", json=nameless), 400, "approval.role")


async def test_a_misspelt_role_is_refused(signed_in):
    misspelt = job("new", approval="finanse")
    await problem(await signed_in.admin.put("/v1/jobs/new", json=misspelt), 400, "approval.role")
    request = {"jobs": [misspelt], "dry_run": True}
    await problem(await signed_in.admin.post("/v1/apply", json=request), 400, "jobs.0.approval.role")
    assert (await signed_in.admin.post("/v1/apply", json=request | {"roles": ["finanse"]})).status == 200
