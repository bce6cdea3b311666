"""What the gate holds back waits within its window, and late runs take turns."""

from itertools import pairwise

import pytest
from msgspec.structs import replace

from dkronpy.core.model.calendar import Blackout
from dkronpy.core.model.job import Catchup, CatchupPolicy, Concurrency, Job, RetryPolicy, RetryTarget
from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.model.records import Backfill, BackfillPolicy
from dkronpy.core.planner.timing.backfill_selection import JobPast, select_fires
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import DAY, HOUR, MINUTE, SECOND
from tests.simulation.core.test_missing_nodes import Absences
from tests.simulation.gate.days import START

NIGHTLY = Job("job", schedule="0 2 * * *", timezone="UTC", tags={"node": "n1"}, executor_config={"command": "old"})
HOURLY = replace(NIGHTLY, schedule="@hourly", catchup=Catchup(6 * HOUR), concurrency=Concurrency.FORBID)


def blackout(hours, at="0 8"):
    return (Blackout(schedule=f"{at} * * *", duration=hours * HOUR, timezone="UTC"),)


class Day(Absences):
    """A day that begins just after midnight. Each execution takes the same time."""

    def __init__(self, *jobs, takes=10 * SECOND):
        super().__init__(1)
        self.now, self.takes = START + SECOND, takes
        self.started = []
        """The job, the hour that it was due, and the time of the day."""
        self.take_lead()
        for job in jobs:
            self.put(job)
        self.settle()

    def _carry_out(self, batch):
        super()._carry_out(batch)
        for order in (each.dispatch for each in batch.dispatches):
            self.nodes[order.node].running[order.key] = self.now + self.takes
            self.started.append((order.job, (order.key.run_id - START) // HOUR, self.now - START))

    def until(self, hours, minutes=0):
        end = START + hours * HOUR + minutes * MINUTE
        while self.now < end:
            ends = [time for node in self.nodes.values() for time in node.running.values()]
            step = min(end, self.scheduler.wake_at(self.now) or end, *ends) - self.now
            self.advance(max(step, SECOND // 10), DAY)

    def down_until(self, hours, minutes=0):
        self.crash()
        self.now = START + hours * HOUR + minutes * MINUTE
        self._nodes_work()
        self.take_lead()
        self.settle()

    def outcomes(self, job="job"):
        return [(one.state, one.reason) for key, one in sorted(self.history.items()) if key.job == job]


@pytest.mark.parametrize("fails_over", [False, True])
def test_a_late_fire_starts_when_the_blackout_ends(fails_over):
    day = Day(replace(NIGHTLY, blackouts=blackout(4)))
    day.down_until(9)
    if fails_over:
        day.down_until(10)
    day.until(13)
    assert day.started == [("job", 2, 12 * HOUR)]


def test_a_late_fire_is_missed_if_the_blackout_outlasts_its_window():
    day = Day(replace(NIGHTLY, blackouts=blackout(10)))
    day.down_until(9)
    day.until(13, 59)
    assert day.outcomes() == []
    day.until(19)
    assert (day.started, day.outcomes()) == ([], [("missed", "excluded")])
    assert (day.store.states["job"].status, day.store.states["job"].missed_count) == (JobStatus.FAILED, 1)


def test_a_held_fire_lets_a_manual_run_pass_and_starts_when_the_blackout_is_removed():
    job = replace(NIGHTLY, blackouts=blackout(10), concurrency=Concurrency.FORBID)
    day = Day(job)
    day.down_until(9)
    day.trigger("job")
    day.settle()
    day.until(10)
    day.put(replace(job, blackouts=()))
    day.settle()
    assert day.started == [("job", 9, 9 * HOUR), ("job", 2, 10 * HOUR)]


def test_a_held_fire_gives_way_to_a_newer_one_under_the_policy_latest():
    catchup = Catchup(6 * HOUR, CatchupPolicy.LATEST)
    day = Day(replace(HOURLY, blackouts=(Blackout(START + HOUR + MINUTE, START + 2 * HOUR),), catchup=catchup))
    day.down_until(1, 30)
    day.until(2, 30)
    assert day.outcomes() == [("missed", "superseded"), ("success", "")]


@pytest.mark.parametrize(("hours", "outcome"), [(1, ("failed", "")), (13, ("missed", "excluded"))])
def test_a_retry_waits_for_the_end_of_a_blackout(hours, outcome):
    retry = RetryPolicy(initial=10 * MINUTE, on=RetryTarget.ANY)
    day = Day(replace(NIGHTLY, blackouts=blackout(hours, "5 2"), retries=1 if hours == 1 else 3, retry=retry))
    day.fail_rate = 1
    day.until(20)
    assert day.outcomes() == [("failed", ""), outcome]
    assert [time for *_, time in day.started] == [2 * HOUR, 3 * HOUR + 5 * MINUTE][: 2 if hours == 1 else 1]


def test_a_retry_starts_as_soon_as_a_pause_ends():
    day = Day(replace(NIGHTLY, retries=1, retry=RetryPolicy(initial=MINUTE)))
    day.fail_rate = 1
    day.until(2, 1)
    day.pause(True)
    day.until(3)
    day.pause(False)
    day.settle()
    assert [time for *_, time in day.started] == [2 * HOUR, 3 * HOUR]


@pytest.mark.parametrize(
    ("edit", "outcome"),
    [({"executor_config": {"command": "new"}}, ("missed", "job_changed")), ({"notes": "new"}, ("success", ""))],
)
def test_a_node_that_returns_does_the_same_work_or_none(edit, outcome):
    job = replace(NIGHTLY, tags={"dc": "eu"})
    day = Day(job)
    day.until(1, 59)
    day.leave("n1")
    day.until(3)
    day.put(replace(job, **edit))
    day.come("n1")
    day.until(4)
    assert day.outcomes() == [outcome, ("success", "")]


@pytest.mark.parametrize("concurrency", [Concurrency.FORBID, Concurrency.QUEUE_ONE, Concurrency.QUEUE_NEWEST])
@pytest.mark.parametrize("absent", ["leader", "node"])
def test_late_fires_and_their_steps_take_turns(concurrency, absent):
    step = Job("step", parent_job="job", tags={"node": "n2"}, concurrency=concurrency)
    day = Day(replace(HOURLY, concurrency=concurrency), step, takes=25 * MINUTE)
    if absent == "leader":
        day.down_until(3, 59)
    else:
        day.leave("n1")
        day.until(3, 59)
        day.come("n1")
    day.until(7, 59)
    assert day.outcomes() == day.outcomes("step") == [("success", "")] * 7
    starts = [(hour, time) for job, hour, time in day.started if job == "job"]
    assert [hour for hour, _ in starts] == [*range(1, 8)]
    assert all(later - time >= day.takes for (_, time), (_, later) in pairwise(starts))


@pytest.mark.parametrize("concurrency", [Concurrency.FORBID, Concurrency.QUEUE_ONE, Concurrency.QUEUE_NEWEST])
def test_the_steps_of_late_fires_that_end_together_take_turns(concurrency):
    step = Job("step", parent_job="job", tags={"node": "n2"}, concurrency=concurrency)
    day = Day(replace(HOURLY, concurrency=Concurrency.ALLOW), step, takes=5 * MINUTE)
    day.down_until(3, 30)
    day.until(3, 59)
    assert day.outcomes("step") == [("success", "")] * 3


def test_a_job_that_takes_longer_than_its_interval_goes_back_to_skipping():
    day = Day(HOURLY, takes=90 * MINUTE)
    day.down_until(2, 30)
    day.until(48)
    assert all(time == hour * HOUR for _, hour, time in day.started[-3:])
    assert ("skipped", "overlap") in day.outcomes()[-3:]


def test_a_late_fire_is_skipped_behind_a_run_that_was_on_time():
    day = Day(HOURLY, takes=3 * HOUR)
    day.until(1, 30)
    day.down_until(2, 30)
    assert day.outcomes() == [("skipped", "overlap")]


@pytest.mark.parametrize("unit", [HOUR, 4 * SECOND], ids=["hours", "seconds"])
@pytest.mark.parametrize("is_node_late", [False, True])
def test_late_fires_of_different_jobs_start_in_the_order_of_their_times(unit, is_node_late):
    def every_other(name, offset, tags):
        schedule = f"0 {offset}-23/2 * * *" if unit == HOUR else f"{4 * offset}-59/8 * * * * *"
        return replace(HOURLY, name=name, schedule=schedule, tags=tags, concurrency=Concurrency.ALLOW)

    day = Day(every_other("a-stop", 2, {"node": "n1"}), every_other("b-start", 1, {"node": "n1", "dc": "eu"}))
    if is_node_late:
        day.leave("n1")
    day.crash()
    day.now = START + 6 * unit + 2 * SECOND
    day.take_lead()
    day.settle()
    if is_node_late:
        day.come("n1")
        day.settle()
    assert [job for job, *_ in day.started] == ["b-start", "a-stop"] * 3


def test_a_restore_repeats_nothing_and_a_backfill_only_does_when_asked():
    day = Day(HOURLY, replace(NIGHTLY, name="filled"), takes=HOUR)
    day.trigger("job", START + 90 * MINUTE)
    day.backfill("filled", Backfill(day.now, "ann", 0, START, BackfillPolicy.ALL, 1, (START - 2 * DAY, START - DAY)))
    day.settle()
    day.store.cursor = replace(day.store.cursor, restored=START + 8 * HOUR + MINUTE)
    day.started.clear()
    day.down_until(9, 30)
    assert [(job, hour) for job, hour, _ in day.started] == [("job", 9)]
    assert day.outcomes() == [("missed", "unknown_outcome")] * 9
    records = [one for one in day.history.values() if one.job == "job"]
    past = JobPast(day.store.edits["job"], records, (), Exclusions(), lambda _: True)
    chosen = [select_fires(day.store.jobs["job"], START, START + 8 * HOUR, policy, past) for policy in BackfillPolicy]
    assert [len(each.fires) for each in chosen] == [0, 8, 8]


@pytest.mark.parametrize(("deleted_at", "runs"), [(1, 1), (3, 0)])
def test_an_undeleted_job_only_makes_up_for_a_time_that_passed_in_the_trash(deleted_at, runs):
    job = replace(NIGHTLY, schedule=f"@after {format_rfc3339(START + 2 * HOUR)} <PT6H")
    day = Day(job)
    day.until(deleted_at)
    day.delete("job")
    day.settle()
    day.until(4)
    day.started.clear()
    day.put(job, restored=JobState(decided=START + deleted_at * HOUR))
    day.settle()
    assert len(day.started) == runs
