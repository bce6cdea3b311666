"""No run of a job with `approval` starts without an answer of its own, whatever starts it and whichever leader dies."""

import pytest
from msgspec.structs import replace

from dkronpy.core.model.job import ApprovalPolicy, Concurrency, Job, RetryPolicy
from dkronpy.core.model.outage import OutageKind
from dkronpy.core.model.records import ApprovalAnswer, Backfill, BackfillPolicy
from dkronpy.core.model.runs.execution import ChainContext, ExecutionState, Reason, Trigger
from dkronpy.core.values.units import DAY, HOUR, MINUTE, SECOND
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.features.alerts.model.silence import Silence
from tests.conftest import seeds
from tests.simulation.core.test_scheduling import quiet, run
from tests.simulation.world import World

PAYOUT = Job("payout", schedule="@manually", every_node=False, approval=ApprovalPolicy("finance", HOUR))


class ApprovingWorld(World):
    """Stores answers without the API's checks, so that the planner alone has to keep the guarantees."""

    def __init__(self, *jobs, seed=1, faults=False):
        super().__init__(seed, nodes=2, faults=faults)
        self.fail_rate = 0
        self.answers = {}
        self.store.channels["chat"] = Channel(default=True)
        self.take_lead()
        for job in jobs or [PAYOUT]:
            self.put(job)
        run(self, 1)

    def answer(self, group, *, approves=True, name="payout"):
        answer = self.answers[name, group] = ApprovalAnswer(
            approves, self.store.jobs[name].since, self.now, "ann", "checked"
        )
        self._watched(lambda scheduler: scheduler.inbox.answers.append((name, group, answer)))

    def add_features(self, scheduler):
        super().add_features(scheduler)
        scheduler.inbox.answers.extend((*key, answer) for key, answer in self.answers.items())

    def _commit(self, step):
        for kind, key in [*step.handled_requests]:
            if kind == "answers":
                step.handled_requests.remove((kind, key))
                del self.answers[key]
        super()._commit(step)

    def request(self, **fields):
        group = self.trigger("payout", **fields)
        run(self, 1)
        return group

    def fail_over(self):
        self.crash()
        self.take_lead()

    @property
    def waiting(self):
        return sorted(group for (_, group), record in self.store.runs.items() if record.executions[0].awaits_approval)

    @property
    def started(self):
        return sorted(key[1] for node in self.nodes.values() for key in node.starts if key[0] == "payout")

    @property
    def announced(self):
        subjects = (subject for each in self.store.notifications.values() for subject in each.subjects)
        return sorted(subject.outage.run_id for subject in subjects if subject.request)

    def outcome(self, group):
        last = max((each for each in self.history.values() if each.run_id == group), key=lambda each: each.attempt)
        return last.state, last.reason


def start_by_backfill(world):
    world.backfill("payout", Backfill(world.now, "bob", 0, world.now, BackfillPolicy.ALL, 1, (world.now - DAY,)))


STARTS = {
    "manual": lambda world: world.trigger("payout"),
    "later": lambda world: world.trigger("payout", at=world.now + 2 * SECOND),
    "link": lambda world: world.trigger("payout", kind=Trigger.LINK),
    "file": lambda world: world.trigger("payout", kind=Trigger.FILE),
    "rerun": lambda world: world.trigger("payout", rerun_of=1, chain=ChainContext(1, past_time=1, rerun_at=2)),
    "backfill": start_by_backfill,
    "schedule": lambda world: world.put(replace(PAYOUT, schedule="@after 2027-01-15T08:00:03Z <PT1H")),
    "parent": lambda world: (world.put(replace(PAYOUT, schedule="", parent_job="export")), world.trigger("export")),
}


@pytest.mark.parametrize("start", STARTS)
def test_every_kind_of_run_waits_until_it_is_approved(start):
    world = ApprovingWorld(PAYOUT, Job("export", schedule="@manually", every_node=False))
    STARTS[start](world)
    run(world, 15)
    [group] = world.waiting
    assert (world.started, world.announced) == ([], [group])
    world.answer(group)
    run(world, 10)
    [execution] = [each for each in world.history.values() if each.job == "payout"]
    assert (execution.run_id, execution.state, execution.waited_for) == (group, ExecutionState.SUCCESS, Reason.APPROVAL)
    assert (execution.approval.by, execution.approval.comment) == ("ann", "checked")


def test_an_answer_counts_for_one_run_once_and_not_in_advance():
    world = ApprovingWorld()
    first, second = world.request(), world.request()
    later = world.trigger("payout", at=world.now + 5 * SECOND)
    world.answer(later)
    world.answer(second)
    run(world, 10)
    world.answer(second)
    run(world, 10)
    assert (world.started, world.waiting, world.answers) == ([second], [first, later], {})


def test_a_rejected_run_is_skipped_without_an_alert_or_its_dependents():
    world = ApprovingWorld(PAYOUT, Job("receipt", parent_job="payout"))
    group = world.request()
    world.answer(group, approves=False)
    run(world, 5)
    [result] = world.history.values()
    assert (result.state, result.reason, result.error) == ("skipped", "rejected", "ann rejected it: checked")
    assert world.store.states["payout"].outage is None


def test_a_run_that_nobody_answers_is_missed_and_reported():
    world = ApprovingWorld()
    group = world.request()
    world.advance(HOUR - MINUTE, tick=MINUTE)
    assert world.waiting == [group]
    assert world.store.states["payout"].outage is None, "waiting is not being late"
    world.fail_over()
    world.advance(5 * MINUTE, tick=10 * SECOND)
    assert world.outcome(group) == (ExecutionState.MISSED, Reason.NO_ANSWER)
    subjects = [subject for each in world.store.notifications.values() for subject in each.subjects]
    assert [subject.problem for subject in subjects] == ["approval", OutageKind.MISSED]


@pytest.mark.parametrize("change", [{"executor_config": {"command": "other"}}, {"approval": None}])
def test_an_edit_ends_waiting_runs_and_approved_ones_that_have_not_started(change):
    job = replace(PAYOUT, concurrency=Concurrency.QUEUE)
    world = ApprovingWorld(job)
    waiting, queued, raced = world.request(), world.request(), world.request()
    world.pause(True)
    world.answer(queued)
    run(world, 1)
    world.answer(raced)
    world.put(replace(job, **change))
    world.pause(False)
    run(world, 5)
    assert world.started == []
    assert {world.outcome(group) for group in (waiting, queued, raced)} == {("skipped", "job_changed")}
    assert world.store.states["payout"].outage.problem is OutageKind.MISSED


def test_a_run_that_was_queued_before_the_job_needed_approval_does_not_start():
    job = replace(PAYOUT, approval=None, concurrency_groups=("bank",))
    world = ApprovingWorld(job)
    world.limit("bank", 0)
    group = world.request()
    world.put(replace(job, approval=PAYOUT.approval))
    run(world, 1)
    world.limit("bank", 1)
    run(world, 5)
    assert (world.started, world.outcome(group)) == ([], ("skipped", "job_changed"))


def test_retries_share_the_approval_until_the_job_is_edited():
    job = replace(PAYOUT, retries=5, retry=RetryPolicy(20 * SECOND, 1))
    world = ApprovingWorld(job)
    world.fail_rate = 1
    group = world.request()
    world.answer(group)
    run(world, 35)
    assert world.started == [group, group]
    world.put(replace(job, notes="edited"))
    run(world, 60)
    assert (world.started, world.outcome(group)) == ([group, group], ("skipped", "job_changed"))


@pytest.mark.parametrize("policy", Concurrency)
def test_a_waiting_run_holds_back_nothing(policy):
    other = Job("other", schedule="@manually", every_node=False, concurrency_groups=("bank",))
    world = ApprovingWorld(replace(PAYOUT, concurrency=policy, concurrency_groups=("bank",)), other)
    first, second = world.request(), world.request()
    unrelated = world.trigger("other")
    run(world, 1)
    world.answer(second)
    run(world, 15)
    assert world.outcome(unrelated) == world.outcome(second) == (ExecutionState.SUCCESS, "")
    assert world.waiting == [first]


def test_only_as_many_runs_wait_as_the_queue_allows():
    world = ApprovingWorld(replace(PAYOUT, queue_limit=2))
    *kept, surplus = (world.request() for _ in range(3))
    assert (world.waiting, world.outcome(surplus)) == (kept, ("skipped", "queue_full"))


def test_a_waiting_run_can_be_cancelled_and_ends_with_its_job():
    world = ApprovingWorld()
    cancelled, _ = world.request(), world.request()
    world.cancel("payout", cancelled)
    run(world, 1)
    assert world.outcome(cancelled) == ("skipped", "cancelled")
    world.delete("payout")
    world.put(PAYOUT)
    run(world, 5)
    assert (world.store.runs, world.started) == ({}, [])


def test_a_silence_does_not_hide_the_request():
    world = ApprovingWorld()
    world.alerts.pending.set_silence("s", Silence(jobs=("payout",), since=world.now, until=world.now + DAY), world.now)
    world.request()
    [notification] = world.store.notifications.values()
    assert not world.alerts.pending.is_silenced(notification, world.now)


@pytest.mark.parametrize("seed", seeds(2, full=40))
def test_exactly_the_approved_runs_start_while_leaders_die(seed):
    world = ApprovingWorld(replace(PAYOUT, schedule="@every 2s"), seed=seed, faults=True)
    verdicts = {}
    for _ in range(60):
        run(world, 1)
        for group in set(world.waiting).difference(verdicts):
            if world.rng.random() < 0.2:
                verdicts[group] = world.rng.random() < 0.7
                world.answer(group, approves=verdicts[group])
    world.faults = False
    world.fail_over()
    run(world, 2)
    assert world.announced == sorted({*verdicts, *world.waiting})
    quiet(world)
    assert world.started == sorted(group for group, approves in verdicts.items() if approves)
