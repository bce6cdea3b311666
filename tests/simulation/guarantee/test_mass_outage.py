"""The jobs of many customers fail at once. No step may grow with their number, or each leader would be replaced."""

from collections import Counter
from unittest.mock import Mock

import pytest

from dkronpy.core.model.auth.roles import Role, RoleLevel
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import NotifySettings, Outage, OutageKind, Urgency
from dkronpy.core.values.fields import parse_document
from dkronpy.core.values.units import MINUTE, SECOND
from dkronpy.features.alerts.model.channel import RoutingRule
from dkronpy.features.alerts.model.notification import NotificationSubject
from dkronpy.features.alerts.routing import batch
from dkronpy.features.alerts.state import outbox, recipients
from tests.conftest import seeds
from tests.simulation.watched import Watched

NAMES = [f"customer-{number:02}" for number in range(30)]
TICK = 5 * SECOND


@pytest.fixture(autouse=True)
def small_steps(monkeypatch) -> None:
    monkeypatch.setattr(batch, "MAX_NOTIFICATIONS_PER_COMMIT", 4)


def add_failing_jobs(world: Watched, by: str, level: Urgency = Urgency.NORMAL) -> None:
    for name in NAMES:
        if by == "channel":
            world.channel(name, rules=(RoutingRule(jobs=(f"{name}*",)),))
        elif by == "team":
            world.role(Role(name, RoleLevel.VIEWER, jobs=(name,)))
        notify = NotifySettings(to=("owner",) if by == "owner" else None, level=level)
        world.put(Job(name, schedule="0 * * * * *", owner_email=f"{name}@example.com", notify=notify))
    world.duration, world.fail_rate = 0, 1.0


def count_reports(world: Watched) -> Counter[str]:
    return Counter(subject.name for _, message in world.received for subject in message.subjects)


@pytest.mark.parametrize("by", ["owner", "channel", "team"])
def test_each_customer_is_notified_once_in_steps_of_limited_size(monkeypatch, by) -> None:
    world = Watched()
    add_failing_jobs(world, by)
    world.take_lead()
    matches = Mock(wraps=recipients.rule_matches)
    monkeypatch.setattr(recipients, "rule_matches", matches)
    step, growth = world.step, []

    def measured_step() -> bool:
        before = len(world.alerts.outbox.notifications)
        has_worked = step()
        growth.append(len(world.alerts.outbox.notifications) - before)
        return has_worked

    monkeypatch.setattr(world, "step", measured_step)
    world.run(3 * MINUTE, TICK)
    assert len(world.received) == len(NAMES)
    assert count_reports(world) == Counter(NAMES)
    assert max(growth) == 4
    assert all(rule.jobs == (f"{job.name}*",) for (rule, job), _ in matches.call_args_list)


def test_a_huge_outage_reaches_one_channel_in_parts(monkeypatch) -> None:
    monkeypatch.setattr(batch, "MAX_SUBJECTS_PER_COMMIT", 12)
    world = Watched()
    add_failing_jobs(world, "default")
    world.run(3 * MINUTE, TICK)
    assert [*map(len, world.said())] == [12, 12, 6]
    assert count_reports(world) == Counter(NAMES)


@pytest.mark.slow
@pytest.mark.parametrize("by", ["owner", "channel", "team"])
@pytest.mark.parametrize("seed", seeds(2, full=20))
def test_leaders_that_die_within_a_batch_leave_no_customer_out(seed, by) -> None:
    world = Watched(seed, faults=True)
    add_failing_jobs(world, by)
    world.run(3 * MINUTE)
    world.faults = False
    world.run(2 * MINUTE, TICK)
    assert sorted(count_reports(world)) == NAMES
    world.fail_rate = 0.0
    world.run(10 * MINUTE, TICK)
    has_recovered = {subject.name: subject.ended > 0 for _, message in world.received for subject in message.subjects}
    assert has_recovered == dict.fromkeys(NAMES, True)


def test_the_very_first_batch_survives_a_change_of_leader() -> None:
    class DiesOnce(Watched):
        def step(self) -> bool:
            if self.leaders == 1 and self.store.notifications and self.scheduler is not None:
                assert len(self.store.notifications) < len(NAMES)
                self.crash()
            return super().step()

    world = DiesOnce()
    add_failing_jobs(world, "owner")
    world.run(5 * MINUTE, TICK)
    assert world.leaders == 2
    assert sorted(count_reports(world)) == NAMES


@pytest.mark.parametrize("by", ["owner", "channel"])
def test_many_messages_do_not_make_the_leader_forget_who_knows_of_an_alarm(monkeypatch, by) -> None:
    monkeypatch.setattr(outbox, "MAX_KEPT_NOTIFICATIONS", 10)
    world = Watched()
    world.take_lead()
    world.raise_alarm("disk/n1", "The disk is full.")
    world.run(MINUTE, TICK)
    add_failing_jobs(world, by)
    world.run(3 * MINUTE, TICK)
    for _ in range(2):  # Each edit starts a batch, which prunes the notifications.
        world.channel("other")
        world.run(MINUTE, TICK)
    assert len(world.store.notifications) == 10
    assert len(world.said()) == 1


@pytest.mark.parametrize("level", Urgency)
def test_the_default_channel_hears_of_all_unreachable_customers_in_few_messages(level) -> None:
    world = Watched()
    add_failing_jobs(world, "channel", level)
    world.broken = {*NAMES}
    world.run(4 * MINUTE, TICK)
    assert [*map(len, world.said())] == [1, 1, 1, len(NAMES) - 3]
    assert count_reports(world) == Counter(NAMES)
    world.fail_rate = 0.0
    world.run(4 * MINUTE, TICK)
    assert sorted(name for message in world.said() for name, _, ended in message if ended) == NAMES


def test_jobs_that_reach_their_thresholds_one_by_one_do_not_use_up_the_hourly_limit() -> None:
    world = Watched()
    for number, name in enumerate(NAMES):
        notify = parse_document(NotifySettings, {"after": f"{300 + 5 * number}s"})
        world.put(Job(name, schedule="0 * * * * *", notify=notify))
    world.duration, world.fail_rate = 0, 1.0
    world.run(10 * MINUTE)
    assert count_reports(world) == Counter(NAMES)
    assert len(world.said()) <= 6


def raise_one_by_one(world: Watched, names: list[str]) -> None:
    for name in names:
        world.raise_alarm(name, "It fails.", lasted=15 * MINUTE)
        world.run(SECOND, SECOND // 10)


def test_a_flood_of_alarms_takes_few_batches_and_lists_each_once(monkeypatch) -> None:
    monkeypatch.setattr(outbox, "MAX_SUBJECTS", 12)
    batches = Mock(wraps=batch.evaluate_alarms)
    monkeypatch.setattr(batch, "evaluate_alarms", batches)
    world = Watched()
    world.take_lead()
    alarms = [f"channel/{name}" for name in NAMES]
    raise_one_by_one(world, alarms)
    assert batches.call_count == 3
    world.crash()
    world.run(3 * MINUTE)
    assert [*map(len, world.said())] == [1, 1, 1, 12, 12, 3]
    assert count_reports(world) == Counter(alarms)
    assert not any(message.more for _, message in world.received)
    for name in alarms:
        world.end_alarm(name)
        world.run(SECOND)
    world.run(3 * MINUTE, TICK)
    assert (count_reports(world), world.store.alarms) == (Counter(2 * alarms), {})


def test_a_flood_delays_neither_urgent_alarms_nor_later_ones() -> None:
    world = Watched()
    world.take_lead()
    raise_one_by_one(world, [*(f"channel/{name}" for name in NAMES[:5]), "fires"])
    assert "fires" in count_reports(world)
    world.run(10 * MINUTE, TICK)
    raise_one_by_one(world, ["disk/n1", "disk/n2"])
    assert [message[0][0] for message in world.said()[-2:]] == ["disk/n1", "disk/n2"]


def test_many_alarms_do_not_crowd_the_jobs_out_of_a_message(monkeypatch) -> None:
    monkeypatch.setattr(outbox, "MAX_SUBJECTS", 12)
    jobs = [NotificationSubject(name, Outage(OutageKind.FAILED, 1, 1)) for name in NAMES]
    alarms = [NotificationSubject(f"channel/{name}", Outage(OutageKind.FAULT, 1, 1)) for name in NAMES[:23]]
    box = outbox.Outbox({}, {}, {})
    box.add(("ops", ""), "", [*jobs, *alarms], MINUTE)
    pages = [([*one.subjects], one.more) for one in box.notifications.values()]
    assert pages == [(alarms[:12], 0), (alarms[12:], 0), (jobs[:12], 18)]


@pytest.mark.parametrize("limited_by", ["threshold", "silence"])
def test_a_flood_hides_no_outage_that_ends_soon_after_its_message_is_due(limited_by) -> None:
    world = Watched()
    notify = parse_document(NotifySettings, {"after": "2m"} if limited_by == "threshold" else {})
    world.put(Job("job", schedule="*/5 * * * * *", notify=notify))
    if limited_by == "silence":
        world.silence(jobs=("job",), until=world.now + 2 * MINUTE)
    world.duration, world.fail_rate = 0, 1.0
    world.run(110 * SECOND)
    raise_one_by_one(world, ["disk/n1", "disk/n2", "disk/n3"])
    world.run(20 * SECOND)
    world.fail_rate = 0.0
    world.run(2 * MINUTE)
    assert "job" in count_reports(world)


def test_many_overdue_runs_do_not_delay_the_message_about_an_urgent_one() -> None:
    world = Watched()
    world.duration = 1000 * MINUTE
    for name in (*(f"stuck-{number}" for number in range(4 * world.max_parts)), "urgent"):
        notify = NotifySettings(level=Urgency.URGENT if name == "urgent" else Urgency.NORMAL)
        world.put(Job(name, schedule="@manually", expected=SECOND, notify=notify))
    world.run(TICK, TICK)
    for name in world.store.jobs:
        world.trigger(name)
    world.run(2 * TICK, TICK)
    running = [name for name, *_ in world.nodes["n1"].running]
    assert "urgent" in running
    assert all(world.store.states[name].outage for name in running)
    world.run(MINUTE, TICK)
    assert count_reports(world)["urgent"] == 1


def test_runs_that_ended_without_a_leader_are_not_overdue_while_their_results_wait() -> None:
    world = Watched()
    world.duration, world.fail_rate, world.max_parts = 20 * SECOND, 0, 12
    world.take_lead()
    for number in range(200):
        world.put(Job(f"job-{number}", schedule="@manually", expected=MINUTE))
        world.trigger(f"job-{number}")
    world.run(2 * SECOND)
    world.crash()
    world.advance(10 * MINUTE, tick=MINUTE)
    world.take_lead()
    world.alerts.next_overdue_check = 0
    while world.step():
        assert not any(state.outage for state in world.store.states.values())
    assert len(world.history) == 200
