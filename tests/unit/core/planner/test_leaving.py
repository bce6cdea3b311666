"""When a run leaves the store, and what the next leader knows about its reports."""

import random

import msgspec
import pytest

from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.records import Cursor
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState
from dkronpy.core.planner.plan import plan
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.state.purges import MAX_EXPIRIES_PER_BATCH
from dkronpy.core.planner.state.snapshot import SchedulerSnapshot
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import MINUTE, SECOND

NOW = 1_800_000_000_000_000_000
JOB = Job("job", 1, schedule="@manually", executor="shell")


def scheduler(*executions, job=JOB, reported=()):
    snapshot = SchedulerSnapshot(
        jobs={"job": job}, states={"job": JobState(adopted=1)}, executions=executions, triggers={}, kills={}, edits={},
        cursor=Cursor(NOW), pause=None, reports_sent=frozenset(reported),
    )  # fmt: skip
    return SchedulerState(snapshot, epoch=1, rng=random.Random(1), now=NOW)


def execution(node, state=ExecutionState.RUNNING):
    return Execution("job", 5, 1, node, state, spool="s", started=6, finished=7 if state.is_final else None)


def test_the_record_says_which_executions_were_reported():
    done, running = execution("n1", ExecutionState.SUCCESS), execution("n2")
    found = scheduler(running, done)
    found.inbox.archived.append(done)
    found.runs["job", 5].mark_reported(done)
    plan(found, NOW, 50)
    found.inbox.ended.append(ExecutionEnded(running.key, ExecutionState.SUCCESS, 6, 7, 0))
    record = plan(found, NOW, 50).runs["job", 5]
    assert record.reports_sent == (1,)
    again = scheduler(*record.executions, reported=[record.executions[place].key for place in record.reports_sent])
    assert again.runs["job", 5].reports_sent == {done.key}
    assert len(again.unarchived) == 2, "the history may still lack them"


def test_an_ephemeral_job_stays_until_its_run_was_reported():
    job = Job("job", 1, schedule="@manually", executor="shell", ephemeral=True)
    found = scheduler(execution("n1"), job=job)
    found.inbox.ended.append(ExecutionEnded(ExecutionKey("job", 5, 1, "n1"), ExecutionState.SUCCESS, 6, 7, 0))
    step = plan(found, NOW, 50)
    assert step.states["job"].spent
    assert (step.finished_ephemeral_jobs, found.finished_ephemeral_jobs()) == ([], [])
    (result, _) = step.results[0]
    found.inbox.archived.append(result)
    assert plan(found, NOW, 50).finished_ephemeral_jobs == found.finished_ephemeral_jobs() == ["job"]


@pytest.mark.parametrize(
    ("created", "settled", "is_own_fire"),
    [(NOW + 1, (), False), (NOW - 1, (NOW,), False), (NOW + 1, (), True), (NOW - 1, (NOW,), True)],
)
def test_a_fire_that_a_deleted_job_got_late_does_not_finish_its_successor(created, settled, is_own_fire):
    """The leader started the run before its watch showed the deletion, so the run is newer than the deleted job."""
    at = format_rfc3339(NOW if is_own_fire else NOW + MINUTE)
    job = Job("job", created, created, schedule=f"@after {at} <PT1H", executor="shell", ephemeral=True)
    run = Execution("job", NOW, 1, "n1", ExecutionState.RUNNING, fire=NOW, spool="s", started=NOW)
    states = {"job": JobState(adopted=created, settled=settled)}
    snapshot = SchedulerSnapshot({"job": job}, states, (run,), {}, {}, {}, Cursor(NOW + SECOND), None)
    found = SchedulerState(snapshot, epoch=1, rng=random.Random(1), now=NOW + SECOND)
    found.inbox.ended.append(ExecutionEnded(run.key, ExecutionState.SUCCESS, NOW, NOW + SECOND, 0))
    assert plan(found, NOW + SECOND, 50).states["job"].spent is is_own_fire


def after_deletion(spent):
    """Return the scheduler state after the deletion of a job was adopted."""
    snapshot = SchedulerSnapshot(
        jobs={}, states={"job": JobState(adopted=1, spent=spent)}, executions=(), triggers={}, kills={},
        edits={"job": [Edit(1, job=JOB), Edit(NOW - 1)]}, cursor=Cursor(NOW - SECOND), pause=None,
    )  # fmt: skip
    found = SchedulerState(snapshot, epoch=1, rng=random.Random(1), now=NOW)
    assert plan(found, NOW, 50).states["job"].purge == NOW - 1
    return found


def purged(found, now):
    step = plan(found, now, 50)
    return [] if step is None else step.purge


def test_the_history_of_an_ephemeral_job_is_kept_for_a_while():
    found = after_deletion(spent=True)
    assert purged(found, NOW + 10 * MINUTE - 2) == []
    assert purged(found, NOW + 10 * MINUTE) == [("job", NOW - 1)]


def test_the_history_of_a_deleted_job_goes_at_once():
    assert purged(after_deletion(spent=False), NOW + 1) == [("job", NOW - 1)]


def test_the_history_of_an_ephemeral_job_goes_when_its_name_is_used_again():
    found = after_deletion(spent=True)
    found.inbox.edits.append(("job", Edit(NOW + 1, job=msgspec.structs.replace(JOB, since=NOW + 1))))
    plan(found, NOW + 2, 50)
    assert purged(found, NOW + 3) == [("job", NOW - 1)]
    found.inbox.purged.append(("job", NOW - 1))
    state = plan(found, NOW + 4, 50).states["job"]
    assert (state.purge, state.kept) == (0, False)


def test_a_state_stays_until_the_purge_of_the_last_job_of_its_name():
    """Without the state, a later leader would take the remaining edits for new, and repeat their fires."""
    found = after_deletion(spent=False)
    assert purged(found, NOW + 1) == [("job", NOW - 1)]
    again = msgspec.structs.replace(JOB, since=NOW + 2)
    found.inbox.edits.extend([("job", Edit(NOW + 2, job=again)), ("job", Edit(NOW + 3))])
    plan(found, NOW + 4, 50)
    assert purged(found, NOW + 5) == [("job", NOW + 3)]
    found.inbox.purged.append(("job", NOW - 1))
    assert plan(found, NOW + 6, 50) is None
    found.inbox.purged.append(("job", NOW + 3))
    assert plan(found, NOW + 7, 50).states == {"job": None}


def test_the_oldest_results_of_ephemeral_jobs_go_first_after_the_configured_time():
    states = {name: JobState(adopted=NOW - age, purge=NOW - age, kept=True) for age, name in enumerate("abcd")}
    snapshot = SchedulerSnapshot({}, states, (), {}, {}, {}, Cursor(NOW), None)
    found = SchedulerState(snapshot, epoch=1, rng=random.Random(1), now=NOW)
    found.purges.ephemeral_retention = 2
    assert purged(found, NOW) == [("d", NOW - 3), ("c", NOW - 2)]
    assert purged(found, NOW + 1) == [("b", NOW - 1)]


def test_results_that_expired_during_an_outage_are_spread_over_steps():
    state = JobState(adopted=NOW - 60 * MINUTE, purge=NOW - 60 * MINUTE, kept=True)
    states = {f"job{number}": state for number in range(MAX_EXPIRIES_PER_BATCH + 3)}
    snapshot = SchedulerSnapshot({}, states, (), {}, {}, {}, Cursor(NOW), None)
    found = SchedulerState(snapshot, epoch=1, rng=random.Random(1), now=NOW)
    assert [len(purged(found, NOW + step)) for step in range(3)] == [MAX_EXPIRIES_PER_BATCH, 3, 0]
