"""An ephemeral job deletes itself right after its success, which is before the message about that success is due."""

from typing import Any

import pytest
from msgspec.structs import replace

from dkronpy.core.model.auth.roles import Role, RoleLevel
from dkronpy.core.model.job import Catchup, Job
from dkronpy.core.model.outage import NotifyEvent, NotifySettings, OutageKind
from dkronpy.core.planner.batch import Batch
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import HOUR, MINUTE, SECOND
from tests.simulation.features.test_on_call import PAGER, OnCall

TO_SHOP = NotifySettings(to=("shop", "pager"))


class Deleting(OnCall):
    """A cluster that deletes its finished ephemeral jobs, and keeps their results for `retention`."""

    def __init__(self, retention: int = 10 * MINUTE) -> None:
        super().__init__()
        self.channel("shop")
        self.channel("pager", apprise=PAGER)
        self.retention = retention
        self.take_lead()

    def take_lead(self) -> None:
        super().take_lead()
        self.scheduler.purges.ephemeral_retention = self.retention

    def _carry_out(self, step: Batch) -> None:
        super()._carry_out(step)
        for name in step.finished_ephemeral_jobs:
            self.delete(name)

    def add_call(self, notify: NotifySettings = TO_SHOP, **fields: Any) -> None:
        schedule = f"@at {format_rfc3339(self.now + 10 * SECOND)}"
        self.put(Job("call", schedule=schedule, ephemeral=True, notify=notify, **fields))

    def fail_then_succeed(self, broken_for: int) -> None:
        self.failing["call"] = ""
        self.run(broken_for)
        self.failing.clear()
        self.trigger("call")
        self.finish()

    def finish(self) -> None:
        self.run(15 * MINUTE)
        pending = self.alerts.pending
        assert {*self.store.states, *pending.open_jobs, *pending.watched_jobs, *self.alerts.finished_jobs} == set()
        assert self.news("ops") == []


@pytest.fixture(params=[10 * MINUTE, 0], ids=["kept", "purged"])
def world(request) -> Deleting:
    return Deleting(request.param)


def test_those_who_know_of_the_failure_hear_of_the_recovery(world: Deleting) -> None:
    world.role(Role("shop", RoleLevel.VIEWER, owners=("anna",)))
    world.add_call(owner="anna")
    world.fail_then_succeed(5 * MINUTE)
    assert world.news("shop") == world.news("pager") == ["call fails", "call works"]
    assert {message.team for _, message in world.received} == {"shop"}


def test_a_job_that_wants_no_recovery_only_closes_its_incident(world: Deleting) -> None:
    world.add_call(NotifySettings(to=TO_SHOP.to, on=(NotifyEvent.FAILURE,)))
    world.fail_then_succeed(5 * MINUTE)
    assert (world.news("shop"), world.news("pager")) == (["call fails"], ["call fails", "call works"])


@pytest.mark.parametrize("has_earlier_batch", [False, True])
def test_a_failure_that_is_over_before_its_message_is_reported(world: Deleting, has_earlier_batch: bool) -> None:
    if has_earlier_batch:
        world.alerts.pending.start_batch_by(world.now + 50 * SECOND)
    world.add_call()
    world.fail_then_succeed(20 * SECOND)
    assert (world.news("shop"), world.news("pager")) == (["call failed and works"], [])


def test_a_late_start_is_reported(world: Deleting) -> None:
    world.add_call(catchup=Catchup(HOUR))
    world.run(SECOND, SECOND)
    world.crash()
    world.now += 5 * MINUTE
    world.finish()
    assert world.said("shop") == [[("call", OutageKind.LATE, True)]]


def test_a_silence_still_applies(world: Deleting) -> None:
    world.add_call()
    world.failing["call"] = ""
    world.run(5 * MINUTE)
    world.silence(jobs=("*",))
    world.fail_then_succeed(MINUTE)
    assert (world.news("shop"), world.news("pager")) == (["call fails"], ["call fails", "call works"])


def test_a_job_that_just_works_causes_no_message(world: Deleting) -> None:
    world.add_call()
    world.finish()
    assert not world.received


@pytest.mark.parametrize("is_last_fire", [True, False])
def test_those_who_wait_for_a_late_run_hear_if_it_was_the_last_and_never_starts(is_last_fire: bool) -> None:
    world = Deleting()
    waits = {"wait_for_target": 10 * MINUTE, "tags": {"node": "absent"}, "notify": TO_SHOP}
    if is_last_fire:
        world.add_call(**waits)
    else:
        world.put(Job("call", schedule="10 0 * * * *", **waits))
    world.run(30 * MINUTE)
    assert [execution.counts_as_missed for execution in world.history.values()] == [True]
    missed = [[("call", OutageKind.MISSED, False)]] if is_last_fire else []
    assert world.said("shop") == [[("call", OutageKind.LATE, False)], *missed]


def overtake_long_run(world: Deleting, *, ephemeral: bool) -> None:
    """Let a follow-up succeed while the job's earlier run takes too long. That run ends at the next tick."""
    world.duration = 1000 * HOUR
    world.add_call(expected=2 * MINUTE)
    world.put(replace(world.store.jobs["call"], ephemeral=ephemeral))
    world.run(5 * MINUTE)
    world.duration = 0
    world.put(replace(world.store.jobs["call"], schedule=f"@at {format_rfc3339(world.now + MINUTE)}"))
    world.run(10 * MINUTE)
    assert world.said("shop") == [[("call", OutageKind.LONG, False)]]
    [key] = running = world.nodes["n1"].running
    running[key] = world.now


@pytest.mark.parametrize("ephemeral", [False, True])
def test_the_success_of_a_long_run_is_a_recovery_although_a_newer_run_ended_first(ephemeral: bool) -> None:
    world = Deleting()
    overtake_long_run(world, ephemeral=ephemeral)
    world.run(20 * MINUTE)
    assert world.news("shop") == world.news("pager") == ["call fails", "call works"]


def test_an_earlier_run_that_fails_just_before_the_deletion_is_reported(world: Deleting) -> None:
    overtake_long_run(world, ephemeral=True)
    world.failing["call"] = ""
    world.finish()
    assert world.news("shop") == ["call fails", "call failed and works"]
    assert world.said("shop")[-1] == [("call", OutageKind.FAILED, True)]
    assert world.said("pager")[-1] == [("call", OutageKind.FAILED, True)]
