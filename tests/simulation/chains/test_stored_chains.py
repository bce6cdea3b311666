"""Drawn chains with handlers, rejections, kills, edits, absent nodes and failovers. The checker follows the manual."""

from collections import Counter, defaultdict
from itertools import pairwise

import pytest
from msgspec.structs import replace

from dkronpy.core.model.dependency import Dependency, Parent, ParentOutcome, RequiredParents, StepCondition
from dkronpy.core.model.job import ApprovalPolicy, Concurrency, Job
from dkronpy.core.model.parameter import Parameter
from dkronpy.core.model.records import ApprovalAnswer
from dkronpy.core.model.rollout import Rollout
from dkronpy.core.model.runs.execution import ExecutionState, Reason, Trigger
from dkronpy.core.planner.run import Run
from dkronpy.core.values.differences import json_size
from dkronpy.core.values.units import SECOND
from tests.conftest import seeds
from tests.simulation.chains.test_drawn_graphs import finish
from tests.simulation.core.test_scheduling import run
from tests.simulation.features.test_approvals import ApprovingWorld

PARAMETERS = (Parameter("NIGHT", default="default"),)

WAKE_UP_SEED = 35
"""Here a queued step is woken by another run that ends in the same pass over the queue."""


def step(name, *parents, **fields):
    depends_on = Dependency(tuple(Parent(each) if isinstance(each, str) else each for each in parents))
    when = {"depends_on": depends_on} if parents else {"first_step": True}
    return Job(name, chain="etl", parameters=PARAMETERS, **{"tags": {"node": "n1"}, **when, **fields})


def head(**fields):
    return Job("etl", parameters=PARAMETERS, **{"schedule": "@manually", **fields})


class ChainWorld(ApprovingWorld):
    def __init__(self, *jobs, chain=None, **options):
        self.dispatched = {}
        super().__init__(*jobs, **options)
        if any(job.chain for job in jobs):
            self.put_chain(chain or head())
            self.settle()

    def _carry_out(self, step):
        self.dispatched |= {each.dispatch.key: each.dispatch for each in step.dispatches}
        super()._carry_out(step)

    @property
    def unanswered(self):
        firsts = (record.executions[0] for record in self.store.runs.values())
        return [each for each in firsts if each.awaits_approval and (each.job, each.run_id) not in self.answers]

    def reply(self, waiting, *, approves=True):
        key = waiting.job, waiting.run_id
        answer = self.answers[key] = ApprovalAnswer(approves, waiting.approval.revision, self.now, "ann")
        self._watched(lambda scheduler: scheduler.inbox.answers.append((*key, answer)))

    def runs(self):
        by_run = defaultdict(list)
        for execution in self.history.values():
            by_run[execution.job, execution.run_id].append(execution)
        return [Run(executions) for _, executions in sorted(by_run.items())]

    def outcomes(self, name):
        return [each.first.reason or each.status().value for each in self.runs() if each.job == name]


def draw_chain(rng):
    policy = rng.choice([Concurrency.FORBID, Concurrency.FORBID, Concurrency.QUEUE, Concurrency.CANCEL_OTHER])
    approval = ApprovalPolicy("finance", 5 * SECOND)
    chain = head(schedule="*/4 * * * * *", concurrency=policy, approval=rng.choice([None, None, approval]))
    steps = [step("first")]
    for number in range(rng.randint(2, 5)):
        chosen = rng.sample(steps, min(rng.choice([1, 1, 2]), len(steps)))
        outcomes = [*[ParentOutcome.SUCCESS] * 4, *ParentOutcome]
        job = step(
            f"step{number}",
            *(Parent(each.name, rng.choice(outcomes)) for each in chosen),
            tags={"node": rng.choice(["n1", "n2"])},
            retries=rng.choice([0, 0, 1]),
            approval=rng.choice([None, None, None, approval]),
            nothing_to_do=rng.choice([(), (), (), (1,)]),
        )
        steps.append(replace(job, depends_on=replace(job.depends_on, require=rng.choice([*RequiredParents]))))
    for condition in (StepCondition.FAILURE, StepCondition.ALWAYS):
        ends = [job.name for job in steps if not any(job.name in other.parents for other in steps)]
        steps.append(step(condition.value, *ends, on=condition))
    return chain, steps


def play(seed):
    world = ChainWorld(Job("other", schedule="@manually"), seed=seed)
    world.now += 777  # A trigger takes the time as its id, which must not be that of a fire.
    rng = world.rng
    chain, jobs = draw_chain(rng)
    world.put_chain(chain, *jobs)
    world.faults, world.fail_rate, world.duration = True, 0.2, SECOND // 2
    for second in range(150):
        run(world, 1)
        for waiting in world.unanswered:
            if rng.random() < 0.5:
                world.reply(waiting, approves=rng.random() < 0.8)
        match rng.randrange(25):
            case 0 if running := [key for node in world.nodes.values() for key in node.running]:
                world.kill(rng.choice(running), by="bob")
            case 1:
                world.put_chain(chain, replace(rng.choice(jobs), executor_config={"command": str(second)}))
            case 2:
                world.drained ^= {"n2"}
            case 3:
                world.crash()
            case 4 | 5:
                world.trigger(rng.choice(["etl", "first"]), env={"NIGHT": str(second)})
    world.drained.clear()
    world.put_chain(replace(chain, disabled=True))
    finish(world)
    return world, jobs


def check(world, jobs):
    """Return how often each outcome has occurred."""
    runs = world.runs()
    nights = {each.run_id: [each] for each in runs if each.job == "etl" and each.may_have_run}
    for each in runs:
        if each.job != "etl":
            nights[each.first.shared.run_id].append(each)
    assert not world.store.former_steps, "no run needs them any more"
    spans = []
    for whole, *steps in nights.values():
        assert sorted(each.job for each in steps) == sorted(job.name for job in jobs), "one record for each step"
        by_name = {each.job: each for each in steps}
        assert {each.job: each.run_id for each in whole.first.steps.steps} == {each.job: each.run_id for each in steps}
        reasons = {each.first.reason for each in steps if not each.succeeded}
        assert whole.succeeded == (reasons <= {Reason.NOT_NEEDED} and whole.first.reason != Reason.CANCELLED)
        failed = [each.job for each in by_name.values() if each.job not in ("failure", "always") and has_failed(each)]
        assert (by_name["failure"].first.reason == Reason.NOT_NEEDED) == (not failed), failed
        always = by_name["always"]
        assert always.may_have_run
        assert all(each.ended_at <= always.first.decided for each in by_name.values() if each is not always)
        for job in jobs[1:-2]:
            met = [is_met(by_name[parent.job], parent.on) for parent in job.depends_on.parents]
            should_run = all(met) if job.depends_on.require is RequiredParents.ALL else any(met)
            reason = by_name[job.name].first.reason
            assert (reason not in (Reason.BLOCKED, Reason.NOT_NEEDED)) == should_run or reason == Reason.CANCELLED
        for execution in (each for one in by_name.values() for each in one.executions.values() if each.started):
            assert execution.env["NIGHT"] == whole.env["NIGHT"]
            is_approved = execution.approval is not None and execution.approval.at
            assert is_approved or not world.store.jobs[execution.job].approval
        spans.append((whole.first.started, always.ended_at))
    assert all(earlier[1] <= later[0] for earlier, later in pairwise(sorted(spans))), "no overlap"
    return Counter(each.first.reason or each.first.state.value for each in runs)


def has_failed(run):
    return not run.succeeded if run.may_have_run else run.first.should_have_run


def is_met(run, outcome):
    if outcome is ParentOutcome.SUCCESS:
        return run.succeeded and run.last_attempts()[0].reason != Reason.NOTHING_TO_DO
    return run.may_have_run and (outcome is ParentOutcome.COMPLETION or not run.succeeded)


@pytest.mark.parametrize("seed", sorted({*seeds(4, full=300), WAKE_UP_SEED}))
def test_each_step_of_a_chain_that_began_has_one_record(seed):
    assert check(*play(seed))[Reason.NOT_NEEDED]


def test_a_later_step_that_is_started_by_hand_waits_for_the_chain_without_blocking_it():
    world = ChainWorld(step("a"), step("b", "a"), step("c", "b"), chain=head(concurrency=Concurrency.QUEUE))
    world.trigger("a")
    world.settle()
    world.trigger("b")
    finish(world)
    started = sorted((each for each in world.history.values() if each.node), key=lambda each: each.started)
    assert [each.job for each in started] == ["a", "b", "c", "b", "c"]
    assert world.outcomes("etl") == ["success", "success"]


def test_the_chains_approval_is_asked_once_and_again_for_a_start_from_outside():
    world = ChainWorld(step("a"), step("b", "a"), step("c", "b"), chain=head(approval=ApprovalPolicy("finance")))
    for name, expected in (("a", [1, 1, 1]), ("b", [1, 2, 2])):
        world.trigger(name)
        run(world, 20)
        [waiting] = world.unanswered
        assert waiting.job == "etl"
        world.reply(waiting)
        finish(world)
        assert [world.outcomes(each).count("success") for each in "abc"] == expected


@pytest.mark.parametrize("is_approved", [False, True])
def test_an_approval_is_for_one_version_of_the_chain(is_approved):
    chain = head(approval=ApprovalPolicy("finance"))
    world = ChainWorld(step("a"), step("b", "a", executor_config={"command": "old"}), chain=chain)
    world.trigger("a")
    run(world, 1)
    if is_approved:
        world.reply(world.unanswered[0])
        world.settle()
    world.put_chain(chain, step("b", "a", executor_config={"command": "new"}))
    finish(world)
    commands = [each.config["command"] for key, each in world.dispatched.items() if key.job == "b"]
    assert (world.outcomes("etl"), commands) == ((["success"], ["old"]) if is_approved else ([Reason.JOB_CHANGED], []))


def test_a_step_gives_up_on_a_job_outside_the_chain_and_the_handler_runs():
    waits = replace(step("b", "a"), depends_on=Dependency((Parent("a"), Parent("outside")), window=60 * SECOND))
    outside = Job("outside", schedule="@manually", tags={"node": "n1"})
    world = ChainWorld(outside, step("a"), waits, step("clean", "b", on=StepCondition.ALWAYS))
    for names in (["etl"], ["outside", "etl"]):
        for name in names:
            world.trigger(name)
        finish(world)
    assert world.outcomes("b") == [Reason.OUTSIDE_WINDOW, "success"]
    assert (world.outcomes("clean"), world.outcomes("etl")) == (["success"] * 2, ["failed", "success"])


@pytest.mark.parametrize("shape", ["line", "fan"])
def test_the_bytes_of_a_run_grow_with_its_steps(shape, monkeypatch):
    def count_bytes(steps):
        names = [f"step{number:03}" for number in range(steps)]
        later = (step(name, before if shape == "line" else names[0]) for before, name in pairwise(names))
        world = ChainWorld(step(names[0]), *later)
        written = []
        commit = world._commit
        monkeypatch.setattr(
            world, "_commit", lambda batch: (written.append(json_size([*batch.runs.values()])), commit(batch))
        )
        world.duration = 0
        world.trigger("etl")
        finish(world)
        assert world.outcomes("etl") == ["success"]
        return sum(written)

    assert count_bytes(200) < 11 * count_bytes(20)


def test_a_job_outside_the_chain_gets_neither_its_variables_nor_a_record():
    outside = Job("outside", parent_job="b", tags={"node": "n1"})
    world = ChainWorld(step("a"), step("b", "a"), outside)
    for fail_rate in (0, 1):
        world.fail_rate = fail_rate
        world.trigger("a", env={"NIGHT": "monday"})
        finish(world)
    assert world.outcomes("b") == ["success", Reason.BLOCKED]
    [execution] = [each for each in world.history.values() if each.job == "outside"]
    assert (execution.env, execution.shared, execution.trigger) == ({}, None, Trigger.PARENT)


def test_a_plain_job_with_nothing_to_do_succeeds_without_a_retry_and_without_its_dependents():
    parent = Job("a", schedule="@manually", tags={"node": "n1"}, nothing_to_do=(1,), retries=2)
    world = ChainWorld(parent, Job("b", parent_job="a", tags={"node": "n1"}))
    world.fail_rate = 1
    world.trigger("a")
    finish(world)
    assert [(each.job, each.state, each.reason) for each in world.history.values()] == [
        ("a", ExecutionState.SUCCESS, Reason.NOTHING_TO_DO)
    ]


def test_same_node_goes_on_where_the_parent_succeeded_but_the_step_after_it_does_not():
    everywhere = {"tags": {}, "same_node": True}
    world = ChainWorld(
        step("a", tags={}),
        step("b", "a", **everywhere),
        step("c", "b"),
        step("clean", "c", on=StepCondition.ALWAYS),
    )
    world.trigger("a")
    world.settle()
    world.kill(next(iter(world.nodes["n2"].running)), by="bob")
    finish(world)
    assert [each.node for each in world.history.values() if each.job == "b"] == ["n1"]
    assert [world.outcomes(name) for name in ("b", "c", "clean")] == [["partially_failed"], ["blocked"], ["success"]]


def test_a_handler_leaves_out_the_nodes_that_a_stopped_rollout_never_reached():
    patch = step("patch", tags={}, rollout=Rollout(1, 1))
    world = ChainWorld(patch, step("back", "patch", tags={}, same_node=True, on=StepCondition.FAILURE))
    world.fail_rate = 1
    world.trigger("etl")
    finish(world)
    assert [key.node for key in world.dispatched] == ["n1", "n1"]


def test_a_scheduled_chain_that_has_begun_goes_on_after_a_long_pause():
    world = ChainWorld(step("a"), step("b", "a"), step("clean", "b", on=StepCondition.ALWAYS))
    world.trigger("etl", at=world.now + SECOND)
    world.now += 2 * SECOND
    world.settle()
    world.pause(True)
    run(world, 300)
    assert world.outcomes("b") == []
    world.pause(False)
    finish(world)
    assert [world.outcomes(name) for name in ("a", "b", "clean")] == [["success"]] * 3
