"""One run of a chain in the API. Apart from reruns, the records have only the fields that 0.3.0 writes."""

from itertools import count
from typing import Any

import pytest
from aiohttp.test_utils import TestClient
from msgspec.structs import replace

from dkronpy.core.model.records import RunRecord, TriggerRecord
from dkronpy.core.model.runs.execution import Execution, ExecutionState, ParentRun, Reason, Trigger, TriggerOrigin
from dkronpy.core.values.units import DAY, HOUR
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.history.contract import HistoryError
from dkronpy.storage.store.contract import Delete, Put
from tests.integration.api.conftest import NOW, SECOND, create, problem
from tests.support.agents.api_node import ApiNode
from tests.support.agents.signed_in import SignedIn


def refer(*runs: Execution) -> tuple[ParentRun, ...]:
    return tuple(ParentRun(run.job, run.run_id, run.finished or 0) for run in runs)


class Chains:
    """Creates jobs and runs, and asks for their chains an hour later."""

    def __init__(self, node: ApiNode, api: TestClient) -> None:
        self.node = node
        self.api = api
        self._groups = count(NOW + SECOND, SECOND)

    async def define(self, **parents: Any) -> None:
        for name, depends_on in parents.items():
            await create(self.api, name, schedule="" if depends_on else "@manually", depends_on=depends_on)
        self.node.now = NOW + HOUR

    def make(self, job: str, *parents: Execution, state: str = "success", rerun_of: int = 0) -> Execution:
        group = next(self._groups)
        origin = TriggerOrigin(parents=refer(*parents), rerun_of=rerun_of)
        return Execution(job, group, 1, "n1", ExecutionState(state), started=group, finished=group + 9, origin=origin)

    async def ran(self, job: str, *parents: Execution, **fields: Any) -> Execution:
        run = self.make(job, *parents, **fields)
        await (self.node.finish(run) if run.state.is_final else self.node.fly(run))
        return run

    async def get(self, run: Execution) -> Any:
        async with self.api.get(f"/v1/jobs/{run.job}/runs/{run.run_id}/chain") as response:
            assert response.status == 200, await response.text()
            return await response.json()

    async def states(self, run: Execution) -> str:
        chain = await self.get(run)
        assert chain["ended"] == (chain["state"] not in ("running", "waiting"))
        return f"{chain['state']}: " + " ".join(f"{step['job_name']}={step['state']}" for step in chain["steps"])


@pytest.fixture
def chains(node: ApiNode, api: TestClient) -> Chains:
    return Chains(node, api)


async def test_every_step_leads_to_the_same_chain(chains: Chains) -> None:
    await chains.define(a=None, b="a", c="b", d="c", undo=[{"job": "a", "on": "failure"}])
    first, other = await chains.ran("a"), await chains.ran("a")
    failed = await chains.ran("b", first, state="failed")
    await chains.ran("d", await chains.ran("c", await chains.ran("b", other)))
    assert await chains.states(first) == "failed: a=success b=failed c=blocked d=blocked undo=not_needed"
    assert await chains.states(other) == "success: a=success b=success c=success d=success undo=not_needed"
    chain = await chains.get(failed)
    assert chain == await chains.get(first)
    assert [step["blocked_by"] for step in chain["steps"]] == [[], [], ["b"], ["b"], []]
    for run in ("5", "soon", "9" * 30):
        await problem(await chains.api.get(f"/v1/jobs/a/runs/{run}/chain"), 404)


async def test_a_chain_does_not_end_between_two_steps(chains: Chains, node: ApiNode) -> None:
    await chains.define(a=None, b="a")
    first = chains.make("a")
    second = chains.make("b", first)
    run_key, trigger_key = node.keys.run("a", first.run_id), node.keys.trigger("b", second.run_id)
    await node.fly(replace(first, state=ExecutionState.RUNNING))
    await node.history.write([first], [])  # A shared history can be ahead of this server's mirror.
    assert await chains.states(first) == "running: a=running b=waiting"
    await node.write(Put(run_key, encode(RunRecord((first,), children=("b",)))))
    assert await chains.states(first) == "running: a=success b=waiting"
    trigger = TriggerRecord(second.run_id, Trigger.PARENT, parents=refer(first))
    await node.write(Delete(run_key), Put(trigger_key, encode(trigger)))
    assert await chains.states(first) == await chains.states(second) == "running: a=success b=waiting"
    await node.write(Delete(trigger_key))
    await node.finish(second)
    assert await chains.states(first) == "success: a=success b=success"


async def test_no_step_has_run_before_its_parent_has_ended(chains: Chains, node: ApiNode) -> None:
    await chains.define(a=None, b="a", c="b")
    first = chains.make("a")
    second = chains.make("b", first)
    trigger_key = node.keys.trigger("a", first.run_id)
    await node.write(Put(trigger_key, encode(TriggerRecord(first.run_id, Trigger.MANUAL))))
    await node.history.write([first, second, chains.make("c", second)], [])  # It is read later than the mirror.
    assert await chains.states(first) == "running: a=waiting b=waiting c=waiting"
    await node.write(Delete(trigger_key))
    await node.fly(replace(first, state=ExecutionState.RUNNING))
    assert await chains.states(first) == "running: a=running b=waiting c=waiting"
    await node.write(Delete(node.keys.run("a", first.run_id)))
    assert await chains.states(first) == "success: a=success b=success c=success"


async def test_a_server_whose_history_is_behind_does_not_guess(chains: Chains, monkeypatch: pytest.MonkeyPatch) -> None:
    async def lag() -> None:
        raise HistoryError("behind")

    await chains.define(a=None, b="a")
    first = await chains.ran("a")
    monkeypatch.setattr(chains.node.history, "catch_up", lag)
    await problem(await chains.api.get(f"/v1/jobs/a/runs/{first.run_id}/chain"), 503)


async def test_a_rerun_replaces_its_step_and_what_follows(chains: Chains) -> None:
    await chains.define(a=None, b="a", c="b", undo=[{"job": "b", "on": "failure"}])
    first = await chains.ran("a")
    failed = await chains.ran("b", first, state="failed")
    undone = await chains.ran("undo", failed)
    await chains.ran("b", first, state="skipped", rerun_of=failed.run_id)
    assert await chains.states(first) == "failed: a=success b=failed c=blocked undo=success"
    await chains.ran("c", await chains.ran("b", first, rerun_of=failed.run_id))
    assert await chains.states(undone) == "success: a=success b=success c=success undo=not_needed"
    again = await chains.ran("a", state="running", rerun_of=first.run_id)
    assert await chains.states(failed) == "running: a=running b=waiting c=waiting undo=waiting"
    assert [len(step["earlier_runs"]) for step in (await chains.get(again))["steps"]] == [1, 3, 1, 1]


@pytest.mark.parametrize(("require", "state"), [("all", "blocked"), ("any", "waiting")])
async def test_a_join_after_one_failed_branch(chains: Chains, require: str, state: str) -> None:
    await chains.define(a=None, b="a", c="a", d={"parents": ["b", "c"], "require": require})
    first = await chains.ran("a")
    await chains.ran("b", first, state="failed")
    slow = await chains.ran("c", first, state="running")
    assert await chains.states(slow) == f"running: a=success b=failed c=running d={state}"


async def test_a_join_waits_for_an_unrelated_parent_only_within_its_window(chains: Chains, node: ApiNode) -> None:
    await chains.define(a=None, other=None, b=["a", "other"], c="b")
    first = await chains.ran("a")
    await node.state("b", met=refer(first))
    assert await chains.states(first) == "waiting: a=success b=waiting_for_parent c=waiting"
    assert (await chains.get(first))["steps"][1]["waiting_for"] == ["other"]
    node.now = NOW + 2 * DAY
    assert await chains.states(first) == "incomplete: a=success b=skipped c=blocked"
    last = await chains.ran("c", await chains.ran("b", first, await chains.ran("other")))
    assert await chains.states(last) == "success: other=success a=success b=success c=success"


@pytest.mark.parametrize(
    ("reason", "result", "state"), [(Reason.PAUSED, "incomplete", "skipped"), (Reason.NO_TARGET, "failed", "failed")]
)
async def test_a_step_that_did_not_start_blocks_the_next(chains: Chains, reason: str, result: str, state: str) -> None:
    await chains.define(a=None, b=[{"job": "a", "on": "completion"}])
    first = replace(chains.make("a", state="skipped"), attempt=0, node="", reason=reason)
    await chains.node.finish(first)
    assert await chains.states(first) == f"{result}: a={state} b=blocked"


async def test_a_chain_does_not_wait_for_steps_that_will_not_come(chains: Chains) -> None:
    await chains.define(a=None, b="a")
    assert await chains.states(await chains.ran("a")) == "incomplete: a=success b=unknown"
    assert await chains.states(await chains.ran("b", chains.make("a"))) == "incomplete: a=unknown b=success"
    second = await chains.ran("b", await chains.ran("a"))
    await chains.define(c="b", d="c")
    assert await chains.states(second) == "success: a=success b=success c=added_later d=added_later"


async def test_a_chain_keeps_its_order_after_the_jobs_have_swapped_places(chains: Chains) -> None:
    await chains.define(b=None, a="b")
    assert await chains.states(await chains.ran("b", await chains.ran("a"))) == "success: a=success b=success"


async def test_an_old_chain_is_found_with_a_bounded_search(chains: Chains, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dkronpy.api.runs.related_runs.MAX_SEARCHED_EXECUTIONS", 10)
    await chains.define(a=None, b="a")
    first = await chains.ran("a")
    await chains.ran("b", first, state="failed")
    assert not (await chains.get(first))["truncated"]
    for _ in range(20):
        await chains.ran("b", await chains.ran("a"))
    assert await chains.states(first) == "failed: a=success b=failed"
    assert (await chains.get(first))["truncated"]


async def test_hidden_steps_stay_hidden(chains: Chains, signed_in: SignedIn) -> None:
    await signed_in.job("my-a")
    for name, parent in (("secret", "my-a"), ("between", "secret"), ("my-b", "between")):
        await signed_in.job(name, schedule="", parent_job=parent)
    await signed_in.role("mine", level="viewer", jobs=["my-*"])
    ann = await signed_in.token("ann", "mine")
    first = await chains.ran("my-a")
    hidden = await chains.ran("secret", first, state="failed")
    chain = await (await ann.get(f"/v1/jobs/my-a/runs/{first.run_id}/chain")).json()
    assert {step["job_name"]: step["state"] for step in chain["steps"]} == {"my-a": "success", "my-b": "blocked"}
    assert "secret" not in str(chain)
    await problem(await ann.get(f"/v1/jobs/secret/runs/{hidden.run_id}/chain"), 404)


async def test_a_rerun_of_an_unrelated_parent_replaces_the_join(chains: Chains) -> None:
    await chains.define(a=None, other=None, b=["a", "other"])
    first = await chains.ran("a")
    for state in ("failed", "success"):
        other = ParentRun("other", chains.make("other").run_id, scheduled_time=NOW)
        origin = TriggerOrigin(parents=(*refer(first), other))
        await chains.node.finish(replace(chains.make("b", state=state), origin=origin))
        assert await chains.states(first) == f"{state}: a=success b={state}"


@pytest.mark.parametrize("reason", [Reason.DISABLED, Reason.SHADOW, Reason.EXCLUDED])
async def test_a_step_that_is_switched_off_only_matters_if_another_needs_it(chains: Chains, reason: str) -> None:
    await chains.define(a=None, b="a", x=None, y="x", z="y")
    for first, second, states in (
        ("a", "b", "success: a=success b=skipped"),
        ("x", "y", "incomplete: x=success y=skipped z=blocked"),
    ):
        skipped = replace(chains.make(second, await chains.ran(first), state="skipped"), reason=reason)
        await chains.node.finish(skipped)
        assert await chains.states(skipped) == states


async def test_an_ephemeral_step_stays_in_its_chain_after_it_has_deleted_itself(chains: Chains, node: ApiNode) -> None:
    await create(chains.api, "a")
    await create(chains.api, "b", schedule="", parent_job="a", ephemeral=True)
    await create(chains.api, "c", schedule="", depends_on=[{"job": "b", "on": "completion"}], ephemeral=True)
    first = await chains.ran("a")
    await chains.ran("c", await chains.ran("b", first))
    before = await chains.get(first)
    for name in "cb":
        await node.catalog.jobs.delete_ephemeral({name: NOW})
    assert node.mirror.jobs.keys() == {"a"}
    assert await chains.states(first) == "success: a=success b=success c=success"
    assert await chains.get(first) == before
    assert await chains.states(await chains.ran("a")) == "success: a=success"


async def test_owners_read_the_chain_of_their_finished_ephemeral_jobs(chains: Chains, signed_in: SignedIn) -> None:
    await signed_in.job("a", owner="bob", ephemeral=True)
    for name, owner in (("b", "bob"), ("c", "cy")):
        await signed_in.job(name, owner=owner, ephemeral=True, schedule="", parent_job="a")
        await signed_in.role(owner, level="runner", owners=[owner])
    first = await chains.ran("a")
    for name in "bc":
        await chains.ran(name, first)
    await chains.node.catalog.jobs.delete_ephemeral(dict.fromkeys("bca", NOW))
    assert not chains.node.mirror.jobs
    path = f"/v1/jobs/a/runs/{first.run_id}/chain"
    chain = await (await (await signed_in.token("bob", "bob")).get(path)).json()
    assert [(step["job_name"], step["parents"]) for step in chain["steps"]] == [("a", {}), ("b", {"a": "success"})]
    assert await problem(await (await signed_in.token("cy", "cy")).get(path), 404) == "there is no job 'a'"
