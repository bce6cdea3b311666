"""A run that is requested for some of a job's nodes stays on them, and says nothing about the others."""

import json

import pytest
from msgspec.structs import replace

from dkronpy.core.model.dependency import Dependency, Parent, ParentOutcome
from dkronpy.core.model.job import Concurrency, Job, RetryPolicy, RetryTarget
from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.rollout import Rollout
from dkronpy.core.model.runs.execution import ExecutionState, NodeFilter
from dkronpy.core.values.units import SECOND
from tests.conftest import seeds
from tests.simulation.chains.test_drawn_graphs import finish, rerun
from tests.simulation.chains.test_stored_chains import head, step
from tests.simulation.core.test_scheduling import run
from tests.simulation.watched import Watched

WEB = {"role": "web"}


class Fleet(Watched):
    """n1 to n4 have the role web, and n5 the role db. The nodes with odd numbers are in zone a."""

    def __init__(self, *jobs, seed=1, faults=False):
        super().__init__(seed, faults=faults, nodes=5)
        self.fail_rate = 0
        self.failing = set()
        self.dispatches = []
        self.take_lead()
        for job in jobs:
            self.put(job)
        run(self, 1)

    def members(self):
        tags = ({"role": "db" if name == "n5" else "web", "zone": "ba"[int(name[1]) % 2]} for name in self.nodes)
        return [Member(name, "127.0.0.1", 8946, each) for name, each in zip(self.nodes, tags, strict=True)]

    def _carry_out(self, step):
        step.dispatches[:] = [each for each in step.dispatches if each.spool]  # The others are for absent nodes.
        self.dispatches += [each.dispatch for each in step.dispatches]
        super()._carry_out(step)

    def _report(self, ended):
        if ended.key.node in self.failing:
            ended = self.nodes[ended.key.node].ended[ended.key] = replace(ended, state=ExecutionState.FAILED)
        super()._report(ended)

    def narrow(self, name, *nodes, exempt=(), **tags):
        return self.trigger(name, only=NodeFilter(nodes, tags, exempt))

    def ran(self, name, run_id=None):
        own = (each for each in self.history.values() if each.job == name and run_id in (None, each.run_id))
        return sorted(each.node for each in own if each.state.may_have_run)


def job(**fields):
    return Job("patch", **{"schedule": "@manually", "tags": WEB, **fields})


@pytest.mark.parametrize("seed", seeds(3, full=30))
def test_names_and_tags_hold_through_failovers(seed):
    fleet = Fleet(job(), seed=seed, faults=True)
    named, tagged, counted = (
        fleet.narrow("patch", "n2"),
        fleet.narrow("patch", zone="a"),
        fleet.narrow("patch", zone="b:1"),
    )
    finish(fleet)
    assert (fleet.ran("patch", named), fleet.ran("patch", tagged)) == (["n2"], ["n1", "n3"])
    assert fleet.ran("patch", counted) in (["n2"], ["n4"])
    assert all(each.chain_env["DKRON_NODE"] == each.node for each in fleet.dispatches)


def test_the_jobs_count_holds_and_retries_stay_among_the_chosen_nodes():
    fleet = Fleet(job(tags={"role": "web:1"}, retries=5, retry=RetryPolicy(on=RetryTarget.ANY)))
    fleet.fail_rate = 1
    fleet.narrow("patch", zone="a")
    finish(fleet)
    assert fleet.ran("patch") in (["n1"] + ["n3"] * 5, ["n1"] * 5 + ["n3"])


def test_a_named_node_that_has_left_meanwhile_gets_an_outcome_and_no_stand_in():
    fleet = Fleet(job(tags={"role": "web:2"}))
    fleet.drained.add("n2")
    fleet.narrow("patch", "n1", "n2")
    finish(fleet)
    states = {each.node: each.state for each in fleet.history.values()}
    assert states == {"n1": ExecutionState.SUCCESS, "n2": ExecutionState.MISSED}


def test_a_run_on_some_nodes_replaces_no_other_that_waits():
    fleet = Fleet(job(concurrency=Concurrency.QUEUE_NEWEST))
    fleet.duration = 60 * SECOND
    for request in (fleet.trigger, fleet.trigger, lambda name: fleet.narrow(name, "n2")):
        request("patch")
        run(fleet, 1)
    finish(fleet)
    assert fleet.ran("patch") == sorted(["n1", "n2", "n3", "n4"] * 2 + ["n2"])


def test_a_rerun_on_all_nodes_means_those_of_the_request():
    fleet = Fleet(job())
    first = fleet.narrow("patch", zone="a")
    finish(fleet)
    _, again = rerun(fleet, ("patch", first))
    finish(fleet)
    assert fleet.ran("patch", again) == ["n1", "n3"]


def test_an_outage_lasts_until_each_of_its_nodes_works():
    fleet = Fleet(job())
    fleet.fail_rate = 1
    fleet.narrow("patch", "n1", "n2")
    finish(fleet)
    for node, fail_rate, broken in (("n3", 0, "n1 n2"), ("n4", 1, "n4 n1 n2"), ("n4", 0, "n1 n2"), ("n1", 0, "n2")):
        fleet.fail_rate = fail_rate
        fleet.narrow("patch", node)
        finish(fleet)
        state = fleet.store.states["patch"]
        assert (state.status, state.outage.ended, " ".join((*state.outage.where, *state.outage.undone))) == (
            JobStatus.FAILED,
            0,
            broken,
        )
    fleet.narrow("patch", "n2")
    finish(fleet)
    state = fleet.store.states["patch"]
    assert state.status is JobStatus.SUCCESS
    assert not (state.outage and state.outage.is_broken())


def test_a_missed_run_does_not_hide_the_nodes_that_failed_before():
    fleet = Fleet(job())
    fleet.failing = {"n1"}
    fleet.trigger("patch")
    finish(fleet)
    for drained in ({"n2"}, set()):
        fleet.drained = drained
        fleet.narrow("patch", "n2")
        finish(fleet)
    assert fleet.store.states["patch"].outage.is_broken()


def test_the_nodes_that_a_rollout_has_skipped_keep_the_outage_open():
    fleet = Fleet(job(rollout=Rollout(stop_after=1)))
    fleet.failing = {"n3"}
    fleet.trigger("patch")
    finish(fleet)
    fleet.failing.clear()
    for node, status in (("n3", JobStatus.PARTIALLY_FAILED), ("n4", JobStatus.SUCCESS)):
        fleet.narrow("patch", node)
        finish(fleet)
        assert fleet.store.states["patch"].status is status


def test_an_ephemeral_job_outlasts_a_success_on_some_nodes():
    fleet = Fleet(job(ephemeral=True))
    fleet.narrow("patch", "n1")
    finish(fleet)
    assert not fleet.store.states["patch"].spent


def test_a_first_step_for_other_machines_runs_as_usual():
    fleet = Fleet(step("build", tags={"role": "db"}), step("deploy", "build", tags=WEB))
    fleet.put_chain(head())
    fleet.narrow("etl", "n2", exempt=("build",))
    finish(fleet)
    assert [fleet.ran(name) for name in ("build", "deploy")] == [["n5"], ["n2"]]


def test_later_steps_keep_to_the_choice_also_after_one_for_other_machines():
    fleet = Fleet(step("a", tags=WEB), step("b", "a", tags={"role": "db"}), step("c", "b", tags=WEB))
    fleet.put_chain(head())
    fleet.narrow("a", "n1", "n2", exempt=("b",))
    finish(fleet)
    assert [fleet.ran(name) for name in "abc"] == [["n1", "n2"], ["n5"], ["n1", "n2"]]


def test_the_parents_file_names_the_nodes_that_failed():
    on_failure = Dependency((Parent("patch", ParentOutcome.FAILURE),))
    fleet = Fleet(job(), Job("page", depends_on=on_failure, tags={"role": "db"}))
    fleet.failing = {"n2", "n4"}
    fleet.trigger("patch")
    finish(fleet)
    assert json.loads(fleet.dispatches[-1].parents)["patch"]["failed_nodes"] == ["n2", "n4"]
