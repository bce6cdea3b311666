"""A trial runs once on one node, and the leader cleans up after it."""

import random

import msgspec
import pytest

from dkronpy.core.model.job import Concurrency, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.messages import ExecutionEnded, Inventory
from dkronpy.core.model.records import Cursor, TriggerRecord
from dkronpy.core.model.rollout import Rollout
from dkronpy.core.model.runs.execution import ExecutionState, NodeFilter, Reason, Trigger
from dkronpy.core.model.runs.trial import trial_name
from dkronpy.core.planner.batch import Batch
from dkronpy.core.planner.plan import plan
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.state.snapshot import SchedulerSnapshot
from dkronpy.core.values.units import HOUR, MINUTE

NOW = 1_800_000_000_000_000_000
NAME = trial_name("a", "1")
JOB = Job("a", 1, schedule="@manually", executor="shell", retries=3, concurrency_groups=("db",))


def leader(*trials: str, job: Job = JOB) -> SchedulerState:
    jobs = {"a": job, "child": Job("child", 1, parent_job="a", executor="shell")}
    snapshot = SchedulerSnapshot(
        jobs=jobs, states=dict.fromkeys(jobs, JobState(adopted=1)), executions=(), triggers={}, kills={}, edits={},
        cursor=Cursor(NOW), pause=None,
    )  # fmt: skip
    scheduler = SchedulerState(snapshot, epoch=1, rng=random.Random(1), now=NOW)
    scheduler.nodes.spools = {"x": "spool", "y": "spool"}
    scheduler.nodes.members = [Member(node, "127.0.0.1", 1, {}) for node in scheduler.nodes.spools]
    for name in trials:
        scheduler.inbox.states.append((name, JobState(purge=NOW, kept=True, trial=msgspec.json.encode(job).decode())))
        scheduler.inbox.triggers.append((name, NOW, TriggerRecord(NOW)))
    return scheduler


def step_after(scheduler: SchedulerState, elapsed: int) -> Batch:
    return plan(scheduler, NOW + elapsed, 100) or Batch(0)


def test_a_forgotten_trial_is_killed_and_purged_without_consequences() -> None:
    scheduler = leader(NAME)
    (sent,) = step_after(scheduler, 0).dispatches
    assert not step_after(scheduler, HOUR).kills
    assert [kill.key for kill in step_after(scheduler, 2 * HOUR).kills] == [sent.dispatch.key]

    scheduler.inbox.ended.append(ExecutionEnded(sent.dispatch.key, ExecutionState.SUCCESS, NOW, NOW + 2 * HOUR))
    batch = step_after(scheduler, 2 * HOUR)
    assert (batch.states, batch.triggers, batch.dispatches) == ({}, {}, [])

    scheduler.inbox.archived.append(batch.results[0][0])
    assert not step_after(scheduler, 2 * HOUR + 9 * MINUTE).purge
    purges = step_after(scheduler, 2 * HOUR + 10 * MINUTE).purge
    assert [name for name, _ in purges] == [NAME]
    scheduler.inbox.purged.extend(purges)
    assert step_after(scheduler, 3 * HOUR).states == {NAME: None}


def test_a_dispatch_that_its_node_never_got_is_sent_again() -> None:
    scheduler = leader(NAME)
    (sent,) = step_after(scheduler, 0).dispatches
    scheduler.inbox.inventories.append((sent.dispatch.node, Inventory("spool", ())))
    assert step_after(scheduler, 1).dispatches == [sent]


def test_a_trial_needs_a_place_in_its_group() -> None:
    batch = step_after(leader(NAME, trial_name("a", "2")), 0)
    assert (len(batch.dispatches), batch.results[0][0].reason) == (1, Reason.GROUP_FULL)


def test_an_old_request_does_not_run() -> None:
    batch = step_after(leader(NAME), HOUR)
    assert (batch.dispatches, batch.results[0][0].state) == ([], ExecutionState.SKIPPED)


def test_a_trial_from_a_backup_does_not_run_again() -> None:
    scheduler = leader(NAME)
    scheduler.cursor = msgspec.structs.replace(scheduler.cursor, restored=NOW + 1)
    batch = step_after(scheduler, 2)
    assert (batch.dispatches, batch.results[0][0].reason) == ([], Reason.UNKNOWN_OUTCOME)


ALONE = msgspec.structs.replace(JOB, concurrency=Concurrency.FORBID, concurrency_groups=())


@pytest.mark.parametrize("kind", [Trigger.MANUAL, Trigger.PARENT])
def test_a_job_that_may_not_overlap_waits_for_its_trial(kind: Trigger) -> None:
    scheduler = leader(NAME, job=ALONE)
    (trial,) = step_after(scheduler, 0).dispatches
    scheduler.inbox.triggers.append(("a", NOW + 1, TriggerRecord(NOW + 1, kind)))
    assert not step_after(scheduler, 1).dispatches
    scheduler.inbox.ended.append(ExecutionEnded(trial.dispatch.key, ExecutionState.SUCCESS, NOW, NOW + 2))
    assert [sent.dispatch.job for sent in step_after(scheduler, 2).dispatches] == ["a", "a"]  # on both nodes


def test_two_trials_of_such_a_job_do_not_overlap() -> None:
    batch = step_after(leader(NAME, trial_name("a", "2"), job=ALONE), 0)
    assert (len(batch.dispatches), [result.reason for result, _ in batch.results]) == (1, [Reason.OVERLAP])


def test_a_trial_on_all_nodes_takes_turns_and_each_has_its_own_hour() -> None:
    scheduler = leader(NAME, job=msgspec.structs.replace(ALONE, rollout=Rollout()))
    scheduler.inbox.triggers[0] = (NAME, NOW, TriggerRecord(NOW, only=NodeFilter()))
    (first,) = step_after(scheduler, 0).dispatches
    scheduler.inbox.ended.append(ExecutionEnded(first.dispatch.key, ExecutionState.SUCCESS, NOW, NOW + 50 * MINUTE))
    (second,) = step_after(scheduler, 50 * MINUTE).dispatches
    assert (first.dispatch.node, second.dispatch.node) == ("x", "y")
    assert not step_after(scheduler, 100 * MINUTE).kills
    assert [kill.key for kill in step_after(scheduler, 2 * HOUR).kills] == [second.dispatch.key]


def test_a_trial_on_named_nodes_waits_until_they_have_connected() -> None:
    scheduler = leader(NAME, job=ALONE)
    scheduler.nodes.spools = {}
    scheduler.inbox.triggers[0] = (NAME, NOW, TriggerRecord(NOW, only=NodeFilter(("y",))))
    assert not step_after(scheduler, 0).results
    scheduler.nodes.spools = {"y": "spool"}
    scheduler.inbox.inventories.append(("y", Inventory("spool", ())))
    assert [(sent.dispatch.node, sent.spool) for sent in step_after(scheduler, 1).dispatches] == [("y", "spool")]
