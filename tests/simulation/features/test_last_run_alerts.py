"""A job that has had its last run is reported, although it will never have as many bad runs as a rule asks for."""

from typing import Any

import pytest
from msgspec.structs import replace

from dkronpy.core.model.calendar import Blackout
from dkronpy.core.model.dependency import Dependency, Parent, RequiredParents
from dkronpy.core.model.job import Concurrency, Job
from dkronpy.core.model.outage import NotifySettings, Urgency
from dkronpy.core.values.units import HOUR, MINUTE, SECOND
from dkronpy.features.alerts.state.timing import meets_threshold
from tests.simulation.features.test_on_call import URGENT, OnCall

START = 1_800_000_000 * SECOND
ONCE = "@at 2027-01-15T08:05:00Z"
TWICE = "DTSTART:20270115T080500Z RRULE:FREQ=MINUTELY;INTERVAL=5;COUNT=2"
THIRD = NotifySettings(after="3")


def cluster(*parents: Job, **fields: Any) -> OnCall:
    """Return a cluster at 8:00 whose job `call` fails, and asks for three failures in a row."""
    world = OnCall()
    world.failing["call"] = ""
    for job in (*parents, Job("call", **{"notify": THIRD, **fields})):
        world.put(job)
    return world


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fields", "last_minute"),
    [
        ({"schedule": ONCE}, 5),
        ({"schedule": ONCE, "ephemeral": True}, 5),
        ({"schedule": "@after 2027-01-15T08:05:00Z <PT2H"}, 5),
        ({"schedule": TWICE}, 10),
        ({"schedule": "@every 5m", "expires_at": START + 12 * MINUTE}, 10),
        ({"parent_job": "first"}, 10),
        ({"parent_job": "second"}, 10),
        ({"depends_on": Dependency((Parent("first"), Parent("often")))}, 10),
    ],
)
def test_the_failure_of_a_last_run_is_reported(fields: dict[str, Any], last_minute: int) -> None:
    parents = Job("first", schedule=TWICE), Job("second", parent_job="first"), Job("often", schedule="@every 5m")
    world = cluster(*parents, **fields)
    world.run(last_minute * MINUTE)
    assert world.news() == []
    world.run(2 * MINUTE)
    assert world.news() == ["call fails"]
    assert meets_threshold(world.store.jobs["call"], world.store.states["call"].outage, world.now)  # for the metrics
    world.crash()
    world.run(HOUR)
    world.failing.clear()
    world.trigger("call")
    world.run(2 * MINUTE)
    assert world.news() == ["call fails", "call works"]


@pytest.mark.parametrize(
    "fields",
    [
        {"schedule": "@manually"},
        {"schedule": "@at 2028-01-01T00:00:00Z"},
        {"parent_job": "by-hand"},
        {"parent_job": "disabled"},
        {"depends_on": Dependency((Parent("once"), Parent("daily")), require=RequiredParents.ANY)},
        {"depends_on": Dependency((Parent("once"), Parent("daily")))},
    ],
)
def test_the_count_applies_while_a_further_run_may_come(fields: dict[str, Any]) -> None:
    schedules = {"by-hand": "@manually", "disabled": "@daily", "once": ONCE, "daily": "@daily"}
    world = cluster(
        *(Job(name, schedule=text, disabled=name == "disabled") for name, text in schedules.items()), **fields
    )
    world.trigger("call")
    world.run(HOUR)
    assert world.store.states["call"].outage.is_broken()
    assert world.news() == []


def test_an_ephemeral_job_without_a_schedule_has_only_one_run() -> None:
    world = cluster(schedule="@manually", ephemeral=True)
    world.trigger("call")
    world.run(2 * MINUTE)
    assert world.news() == ["call fails"]


def test_a_last_run_that_waits_in_vain_for_its_node_is_reported() -> None:
    world = cluster(schedule=ONCE, grace=2 * HOUR, wait_for_target=MINUTE)
    world.drained.add("n1")
    world.run(8 * MINUTE)
    assert world.news() == ["call fails"]


@pytest.mark.parametrize("is_killed", [False, True])
def test_a_last_run_that_has_not_ended_may_still_succeed(is_killed: bool) -> None:
    world = cluster(schedule=TWICE)
    world.run(9 * MINUTE)
    world.failing.clear()
    world.duration = 1000 * HOUR
    world.run(HOUR)
    assert world.news() == []
    [key] = running = world.nodes["n1"].running
    if is_killed:
        world.kill(key, by="anna")
    else:
        running[key] = world.now
    world.run(16 * MINUTE)
    assert world.news() == ["call fails"] * is_killed


@pytest.mark.parametrize(
    "fields",
    [
        {"schedule": TWICE, "blackouts": (Blackout(start=START + 6 * MINUTE, end=START + HOUR),)},
        {"parent_job": "often", "expires_at": START + 7 * MINUTE},
    ],
)
def test_a_failure_is_reported_once_the_remaining_runs_are_skipped(fields: dict[str, Any]) -> None:
    world = cluster(Job("often", schedule="@every 5m"), **fields)
    world.run(26 * MINUTE)
    assert world.news() == ["call fails"]


def test_an_edit_can_make_a_failed_run_the_last_one() -> None:
    world = cluster(schedule="@every 5m")
    world.run(8 * MINUTE)
    world.put(replace(world.store.jobs["call"], expires_at=world.now))
    world.run(2 * MINUTE)
    assert world.news() == ["call fails"]


def test_an_urgent_job_is_reported_if_its_one_time_parent_fails() -> None:
    world = cluster(Job("once", schedule=ONCE), parent_job="once", notify=replace(THIRD, level=Urgency.URGENT))
    world.failing["once"] = ""
    world.run(7 * MINUTE)
    assert world.news() == ["call fails, once fails"]


def test_a_duration_still_applies_to_a_last_run() -> None:
    world = cluster(schedule=ONCE, notify=NotifySettings(after="20m"))
    world.run(24 * MINUTE)
    assert world.news() == []
    world.run(3 * MINUTE)
    assert world.news() == ["call fails"]


@pytest.mark.parametrize(
    ("schedule", "fields", "news"),
    [
        (ONCE, {}, ["call fails"]),
        ("5 8 * * *", {}, []),
        ("5 8 * * *", {"notify": URGENT}, ["call fails"]),
        ("5 8 * * *", {"notify": URGENT, "expires_at": START}, []),
        ("5 8 * * *", {"notify": URGENT, "starts_at": START + HOUR}, []),
    ],
)
def test_a_pause_skips_a_dependent_job(schedule: str, fields: dict[str, Any], news: list[str]) -> None:
    world = cluster(Job("first", schedule=schedule, timezone="UTC"), parent_job="first", **fields)
    world.duration = 1000 * HOUR
    world.run(6 * MINUTE)
    world.pause(on=True)
    [key] = running = world.nodes["n1"].running
    running[key] = world.now + SECOND
    world.run(2 * MINUTE)
    assert [one.reason for one in world.history.values() if one.job == "call"] == ["paused"]
    assert world.news() == news


@pytest.mark.parametrize("reason", ["paused", "overlap"])
def test_a_delayed_run_that_is_skipped_is_reported(reason: str) -> None:
    world = cluster(schedule="@manually", concurrency=Concurrency.FORBID)
    world.duration = 1000 * HOUR
    world.trigger("call")
    world.trigger("call", at=START + 5 * MINUTE)
    world.run(MINUTE)
    world.trigger("call")  # The user sees at once that this run is skipped.
    world.run(3 * MINUTE)
    world.pause(on=reason == "paused")
    assert world.news() == []
    world.run(3 * MINUTE)
    assert [one.reason for one in world.history.values()] == ["overlap", reason]
    assert world.news() == ["call fails"]


def test_a_delayed_run_that_a_user_cancels_is_not_reported() -> None:
    world = cluster(schedule="@manually")
    world.cancel("call", world.trigger("call", at=START + 5 * MINUTE))
    world.run(10 * MINUTE)
    assert ([one.reason for one in world.history.values()], world.news()) == (["cancelled"], [])


@pytest.mark.parametrize(("expires_at", "news"), [(START, []), (START + 7 * MINUTE, ["call fails"])])
def test_a_parent_no_longer_blocks_a_job_that_has_expired(expires_at: int, news: list[str]) -> None:
    notify = NotifySettings(to=("shop",), every=HOUR)
    world = cluster(Job("often", schedule="@every 5m"), parent_job="often", expires_at=expires_at, notify=notify)
    world.channel("shop")
    world.failing["often"] = ""
    world.run(3 * HOUR, tick=MINUTE)
    assert world.news("shop") == news


def test_the_step_after_a_finished_ephemeral_step_has_had_its_last_run() -> None:
    parents = Job("often", schedule="@every 5m"), Job("step", parent_job="often", ephemeral=True)
    world = cluster(*parents, parent_job="step")
    world.run(7 * MINUTE)
    assert world.news() == ["call fails"]


@pytest.fixture(params=[{"ephemeral": True}, {"expires_at": START + 7 * MINUTE}], ids=["finished", "expired"])
def runs_once(request) -> dict[str, Any]:
    """The fields of a step that only follows its parent's run at 8:05."""
    return request.param


def chain(step: dict[str, Any], urgent: str) -> OnCall:
    """Return a cluster at 8:08 with the chain `often`, `step`, `last`. The root fails from now on."""
    world = OnCall()
    world.job("often", fails=False)
    for job in (Job("step", parent_job="often", **step), Job("last", parent_job="step")):
        world.put(replace(job, notify=URGENT) if job.name == urgent else job)
    world.run(8 * MINUTE)
    world.failing["often"] = ""
    return world


@pytest.mark.parametrize("urgent", ["step", "last"])
def test_nothing_is_blocked_through_a_step_that_runs_no_more(runs_once: dict[str, Any], urgent: str) -> None:
    world = chain(runs_once, urgent)
    world.run(5 * MINUTE)
    world.failing.clear()
    world.run(5 * MINUTE)
    assert world.news() == ["often fails", "often works"]
    assert not world.alerts.pending.open_jobs


def test_a_manual_run_still_blocks_a_finished_ephemeral_step() -> None:
    world = chain({"ephemeral": True}, "last")
    world.trigger("often")
    world.run(90 * SECOND)
    assert world.news() == ["last fails, often fails"]


@pytest.mark.parametrize("urgent", ["step", "last"])
def test_a_step_that_runs_no_more_does_not_keep_its_parent_urgent(runs_once: dict[str, Any], urgent: str) -> None:
    world = chain(runs_once, urgent)
    world.run(5 * MINUTE)
    assert [(one.name, one.urgent) for _, message in world.received for one in message.subjects] == [("often", False)]
    assert not world.scheduler.names_important_job("often")


@pytest.mark.parametrize("recovers", [False, True])
def test_a_job_is_not_blocked_before_it_starts(recovers: bool) -> None:
    world = OnCall()
    world.job("daily", "24h")
    world.put(Job("step", parent_job="daily", starts_at=START + HOUR, notify=URGENT))
    world.trigger("daily")
    world.run(5 * MINUTE)
    if recovers:
        world.failing.clear()
        world.trigger("daily")
    world.run(HOUR)
    assert world.news() == ["daily fails", "daily works" if recovers else "step fails"]
