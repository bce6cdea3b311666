"""Applying a chain replaces it, and no write loses a job's approval or its place in a chain by accident."""

import pytest
from msgspec.structs import replace

from dkronpy.client.short_form import Part, expand_in_file
from tests.integration.api.conftest import create, job, problem


def chain(*steps, name="etl", **fields):
    listed = [
        {"name": step, "command": "date"} if isinstance(step, str) else {"command": "date", **step} for step in steps
    ]
    return {"name": name, **fields, "steps": listed}


async def send(api, *documents, **options):
    jobs = [each for document in documents for each in expand_in_file(Part((), document))]
    return await api.post("/v1/apply", json={"jobs": [each.fields for each in jobs], **options})


async def apply(api, *documents, **options):
    response = await send(api, *documents, **options)
    assert response.status == 200, await response.text()
    return {row["name"]: row["action"] for row in await response.json()}


async def refusal(api, *documents, **options):
    return await problem(await send(api, *documents, **options), 400)


async def test_steps_that_are_gone_from_the_file_go_to_the_trash(node, api):
    await apply(api, chain("a", "b", "c"))
    assert await apply(api, chain("b", "c"), dry_run=True) == {
        "etl": "changed",
        "etl-a": "deleted",
        "etl-b": "changed",
        "etl-c": "unchanged",
    }
    await apply(api, chain("b", "c"))
    assert ([*node.mirror.trash_by_job], node.mirror.definitions["etl"].steps) == (["etl-a"], ("etl-b", "etl-c"))


async def test_a_deleted_step_comes_back_in_its_place(node, api):
    await apply(api, chain("a", {"name": "b", "on": "always"}))
    assert (await api.delete("/v1/jobs/etl-b")).status == 200
    assert (node.mirror.definitions["etl"].steps, "etl-b" in node.mirror.jobs) == (("etl-a",), False)
    assert (await api.post("/v1/deleted-jobs/etl-b/undelete")).status == 200
    assert [(step.job, step.on) for step in node.mirror.definitions["etl"].version] == [
        ("etl-a", ""),
        ("etl-b", "always"),
    ]


@pytest.mark.parametrize("change", [{"schedule": "@daily"}, {"disabled": True}, {"concurrency": "forbid"}])
async def test_a_field_of_the_chain_is_refused_in_its_first_step(api, change):
    await apply(api, chain("a", "b"))
    assert "change the job etl" in await problem(await api.patch("/v1/jobs/etl-a", json=change), 400)
    assert (await api.patch("/v1/jobs/etl", json=change)).status == 200


async def test_a_stopped_apply_leaves_the_old_version_and_the_chain_says_so(node, api):
    await apply(api, chain("a", "b"))
    version = node.mirror.definitions["etl"].version
    step = replace(node.mirror.definitions["etl-a"], retries=2)
    await node.catalog.jobs.put(step, by="ci", whole_chain=True)
    assert node.mirror.definitions["etl"].version == version
    assert (await (await api.get("/v1/jobs/etl")).json())["unfinished_steps"] == ["etl-a"]
    assert "apply the chain's file" in await problem(await api.patch("/v1/jobs/etl-b", json={"retries": 1}), 400)
    assert (await apply(api, chain({"name": "a", "retries": 2}, "b")))["etl"] == "changed"
    assert (await (await api.get("/v1/jobs/etl")).json())["unfinished_steps"] == []


async def test_a_dump_of_0_6_gets_a_head_with_the_same_hashed_times(node, api):
    first = job("etl-a", schedule="0 H H * * *", chain="etl", first_step=True, concurrency="forbid")
    dump = [first, job("etl-b", schedule="", parent_job="etl-a", chain="etl")]
    assert "fail" not in await (await api.post("/v1/restore", json=dump)).json()
    head, step = node.mirror.definitions["etl"], node.mirror.definitions["etl-a"]
    assert (head.steps, head.hash_id, head.concurrency, step.schedule) == (("etl-a", "etl-b"), "etl-a", "forbid", "")
    await apply(api, chain("a", "b", schedule="0 H H * * *"))
    assert node.mirror.definitions["etl"].hash_id == "etl-a"


async def test_a_dump_restores_a_chain_whole_or_not_at_all(node, api):
    await apply(api, chain("a", "b"))
    dump = await (await api.get("/v1/jobs")).json()
    await apply(api, chain({"name": "a", "retries": 1}, "b"))
    broken = [each | {"retries": -1} if each["name"] == "etl-b" else each for each in (*dump, job("other"))]
    assert (await (await api.post("/v1/restore", json=broken)).json()).count("fail create") == 3
    assert node.mirror.definitions["etl-a"].retries == 1
    assert "fail" not in await (await api.post("/v1/restore", json=dump)).json()
    assert (await (await api.get("/v1/jobs/etl")).json())["unfinished_steps"] == []


async def test_a_renamed_chain_keeps_a_step_that_was_renamed_before(node, api):
    await apply(api, chain("a", "b"))
    steps = "a", {"name": "load", "renamed_from": "etl-b"}
    await apply(api, chain(*steps))
    assert set((await apply(api, chain(*steps, name="feed", renamed_from="etl"))).values()) == {"renamed"}
    assert (sorted(node.mirror.jobs), node.mirror.trash_by_job) == (["feed", "feed-a", "feed-load"], {})
    assert set((await apply(api, chain(*steps, name="feed", renamed_from="etl"))).values()) == {"unchanged"}
    assert (await api.post("/v1/jobs/feed/rename", json={"name": "sync"})).status == 200
    assert node.mirror.definitions["sync"].steps == ("sync-a", "sync-load")


async def test_a_job_becomes_a_step_of_a_chain_with_its_name(node, api):
    await apply(api, {"name": "etl", "command": "date"})
    created = node.mirror.definitions["etl"].created
    node.now += 1000
    actions = await apply(api, chain({"name": "a", "renamed_from": "etl"}, "b"))
    assert actions == {"etl-a": "renamed", "etl-b": "created", "etl": "created"}
    assert node.mirror.definitions["etl-a"].created == created


async def test_a_loop_through_a_chain_is_refused(api):
    await apply(api, chain("a", "b"), {"name": "report", "depends_on": "etl", "command": "date"})
    assert "loop" in await refusal(api, chain("a", "b", depends_on="report"))
    assert "loop" in await refusal(api, chain("a", {"name": "b", "depends_on": ["a", "report"]}))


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
    assert (await apply(api, chain("a", "b"), applied_set="shop"))["etl"] == "changed"
    assert "steps: []" in await refusal(api, one)
    assert await apply(api, one, applied_set="shop") == {"etl": "changed", "etl-a": "deleted", "etl-b": "deleted"}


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
    assert "refused" not in (await apply(editor, chain("a", "b", "c"))).values()
    assert [name for name, job in node.mirror.definitions.items() if job.approval] == ["payout", "etl"]
    assert "finance" in await problem(await editor.patch("/v1/jobs/etl-c", json={"chain": ""}), 403)


@pytest.mark.parametrize(
    "steps",
    [
        ["a", "send"],
        ["a", "send", "check"],
        ["a", "check", {"name": "send", "depends_on": "a"}],
        ["a", "check", {"name": "send", "on": "always"}],
        ["a", "check", {"name": "send", "depends_on": {"parents": ["a", "check"], "require": "any"}}],
    ],
    ids=["deleted", "swapped", "passed by", "a handler", "any parent"],
)
async def test_no_step_gets_around_an_approval_before_it(node, signed_in, editor, steps):
    await apply(signed_in.admin, chain("a", {"name": "check", "approval": "finance"}, "send"))
    before = dict(node.mirror.definitions)
    assert set((await apply(editor, chain(*steps))).values()) <= {"refused", "unchanged"}
    assert node.mirror.definitions == before
    assert "finance" in await problem(await editor.delete("/v1/jobs/etl"), 403)
    assert "refused" not in (await apply(await signed_in.token("ann", "editor", "finance"), chain(*steps))).values()


async def test_a_role_for_the_steps_covers_their_chain(signed_in):
    await signed_in.role("team", level="editor", jobs=["etl-*"], users=["*"])
    person = await signed_in.token("pat", "team")
    assert set((await apply(person, chain("a", "b"))).values()) == {"created"}
    assert [each["name"] for each in await (await person.get("/v1/jobs")).json()] == ["etl", "etl-a", "etl-b"]
    assert (await person.post("/v1/jobs/etl/run")).status == 200


async def test_an_edit_of_a_step_needs_the_right_to_edit_all(signed_in):
    await apply(signed_in.admin, chain("a", "b"))
    await signed_in.role("part", level="editor", jobs=["etl-b", "own"], users=["*"])
    person = await signed_in.token("pat", "part", "viewer")
    assert "may not edit" in await problem(await person.patch("/v1/jobs/etl-b", json={"retries": 1}), 403)
    joining = job("own", schedule="", parent_job="etl-a", chain="etl")
    assert "may not edit" in await problem(await person.post("/v1/jobs", json=joining), 403)
