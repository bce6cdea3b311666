"""Applying a chain replaces it, and no write loses a job's approval or its place in a chain by accident."""

import pytest

from dkronpy.client.short_form import Part, expand_in_file
from tests.integration.api.conftest import create, job, problem


def chain(*steps, name="etl", **fields):
    listed = [
        {"name": step, "command": "date"} if isinstance(step, str) else {"command": "date", **step} for step in steps
    ]
    return {"name": name, **fields, "steps": listed}


async def send(api, *documents, **options):
    jobs = [each for document in documents for each in expand_in_file(Part((), document))]
    chains = sorted({each.chain for each in jobs} - {""})
    return await api.post("/v1/apply", json={"jobs": [each.fields for each in jobs], "chains": chains, **options})


async def apply(api, *documents, **options):
    response = await send(api, *documents, **options)
    assert response.status == 200, await response.text()
    return {row["name"]: row["action"] for row in await response.json()}


async def refusal(api, *documents, **options):
    return await problem(await send(api, *documents, **options), 400)


async def test_steps_that_are_gone_from_the_file_go_to_the_trash(node, api):
    await apply(api, chain("a", "b", "c"))
    assert await apply(api, chain("b", "c"), dry_run=True) == {
        "etl-a": "deleted",
        "etl-b": "changed",
        "etl-c": "unchanged",
    }
    await apply(api, chain("b", "c"))
    assert ([*node.mirror.trash_by_job], node.mirror.chains.first_step("etl").name) == (["etl-a"], "etl-b")


async def test_a_step_by_itself_replaces_nothing_and_stays_a_step(node, api):
    await apply(api, chain("a", "b", {"name": "c", "on": "always"}))
    await apply(api, {"name": "etl-c", "depends_on": "etl-b", "command": "true"})
    await create(api, "etl-b", schedule="", parent_job="etl-a")
    assert [
        (step.name, step.on) for step in sorted(node.mirror.chains["etl"].values(), key=lambda step: step.name)
    ] == [*[("etl-a", "success"), ("etl-b", "success"), ("etl-c", "always")]]
    assert (await api.patch("/v1/jobs/etl-c", json={"chain": None})).status == 200
    assert sorted(node.mirror.chains["etl"]) == ["etl-a", "etl-b"]


async def test_a_step_that_another_job_needs_is_not_removed(api):
    await apply(api, chain("a", "b"), {"name": "report", "depends_on": "etl-b", "command": "date"})
    assert "report" in await refusal(api, chain("a"))


async def test_a_name_of_another_chain_is_refused(api):
    await apply(api, chain("a", "b-c"))
    assert "step of the chain etl" in await refusal(api, chain("c", name="etl-b"))


async def test_a_job_and_a_chain_only_replace_each_other_within_a_set(api):
    one = {"name": "etl", "command": "date"}
    await apply(api, one, applied_set="shop")
    assert "renamed_from: etl" in await refusal(api, chain("a", "b"))
    assert (await apply(api, chain("a", "b"), applied_set="shop"))["etl"] == "deleted"
    assert "renamed_from: etl-a" in await refusal(api, one)
    assert await apply(api, one, applied_set="shop") == {"etl": "created", "etl-a": "deleted", "etl-b": "deleted"}


async def test_a_handler_after_a_step_that_may_never_end_is_refused(api):
    await create(api, "rates")
    steps = "a", {"name": "b", "depends_on": ["a", "rates"]}, {"name": "c", "on": "always"}
    assert "may never end" in await refusal(api, chain(*steps))
    assert await apply(api, chain("a", steps[2], depends_on="rates"))


@pytest.mark.parametrize(
    ("variable", "arrives"),
    [
        *[("PARENT_DATA_X", True), ("PARENT_A_DATA_X", True), ("PARENT_ETL_A_DATA", True), ("PARENT_PARAM_DAY", True)],
        *[("PARENT_Z_DATA_X", False), ("PARENT_PARAM_DAYS", False), ("PARENT_A_PARAM_DAY", False)],
    ],
)
async def test_a_value_that_never_arrives_is_refused(api, variable, arrives):
    document = chain(
        "a", "b", {"name": "c", "command": f"echo ${variable}"}, parameters=[{"name": "DAY", "default": "1"}]
    )
    assert (await send(api, document)).status == (200 if arrives else 400)


async def test_no_edit_and_no_rename_takes_a_value_from_another_job(api):
    await create(api, "export", parameters=[{"name": "DAY", "default": "1"}])
    await apply(
        api, {"name": "load", "depends_on": "export", "command": "echo $PARENT_PARAM_DAY ${PARENT_EXPORT_DATA:-}"}
    )
    assert "PARENT_PARAM_DAY" in await problem(await api.post("/v1/jobs", json=job("export")), 400)
    assert "PARENT_EXPORT_DATA" in await problem(await api.post("/v1/jobs/export/rename", json={"name": "fetch"}), 400)


# ---- Approvals.


@pytest.fixture
async def editor(signed_in):
    await signed_in.role("finance", level="viewer")
    await create(signed_in.admin, "payout", approval="finance")
    return await signed_in.token("ed", "editor")


async def test_a_write_that_omits_the_approval_keeps_it(node, editor):
    assert (await editor.post("/v1/jobs", json=job("payout", retries=1))).status == 201
    assert (await editor.put("/v1/jobs/payout", json=job("payout", retries=2))).status == 200
    await apply(editor, job("payout", retries=3))
    assert (node.mirror.definitions["payout"].retries, node.mirror.definitions["payout"].approval.role) == (
        3,
        "finance",
    )


@pytest.mark.parametrize("approval", [None, "editor", {"role": "finance", "timeout": "5s"}])
async def test_only_its_role_and_administrators_may_change_an_approval(node, signed_in, editor, approval):
    assert "finance" in await problem(await editor.patch("/v1/jobs/payout", json={"approval": approval}), 403)
    assert "finance" in await problem(await editor.post("/v1/jobs", json=job("payout", approval=approval)), 403)
    assert await apply(editor, job("payout", approval=approval)) == {"payout": "refused"}
    before = node.mirror.definitions["payout"].approval
    holder = await signed_in.token("ann", "editor", "finance")
    assert (await holder.patch("/v1/jobs/payout", json={"approval": approval})).status == 200
    assert node.mirror.definitions["payout"].approval != before


async def test_a_role_that_approves_is_not_deleted(signed_in, editor):
    assert "payout" in await problem(await signed_in.admin.delete("/v1/roles/finance"), 409)


async def test_only_an_edit_of_what_runs_ends_the_revision(node, editor):
    revisions = []
    for change in ({}, {"notes": "call the bank"}, {"owner": "ann"}, {"retries": 1}):
        node.now += 1000
        await editor.patch("/v1/jobs/payout", json=change)
        revisions.append(node.mirror.definitions["payout"].revision)
    assert revisions[0] == revisions[1] == revisions[2] < revisions[3]


async def test_a_chain_keeps_its_approval_when_it_gets_another_first_step(node, signed_in, editor):
    await apply(signed_in.admin, chain("b", "c", approval="finance"))
    assert set((await apply(editor, chain("a", "b", "c"))).values()) == {"refused", "unchanged"}
    assert "finance" in await problem(await editor.patch("/v1/jobs/etl-c", json={"chain": ""}), 403)
    await apply(signed_in.admin, chain("a", "b", "c"))
    assert [name for name, step in node.mirror.chains["etl"].items() if step.approval] == ["etl-a"]


async def test_an_edit_of_a_step_needs_the_right_to_edit_all(signed_in):
    await apply(signed_in.admin, chain("a", "b"))
    await signed_in.role("part", level="editor", jobs=["etl-b", "own"], users=["*"])
    person = await signed_in.token("pat", "part", "viewer")
    assert "may not edit" in await problem(await person.patch("/v1/jobs/etl-b", json={"retries": 1}), 403)
    joining = job("own", schedule="", parent_job="etl-a", chain="etl")
    assert "may not edit" in await problem(await person.post("/v1/jobs", json=joining), 403)
