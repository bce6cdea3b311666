"""Shadows: each fire is recorded, nothing starts and nobody is told, whatever goes wrong."""

import pytest
from msgspec.structs import replace

from dkronpy.core.model.job import Catchup, Concurrency, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.outage import OutageKind
from dkronpy.core.model.runs.execution import Execution, ExecutionState, Reason, ReasonDetails, Trigger
from tests.conftest import seeds
from tests.simulation.core.test_backfills import done, wanted
from tests.simulation.core.test_scheduling import check, quiet, run
from tests.simulation.features.test_notifications import HOUR, MINUTE, Watched
from tests.simulation.world import SECOND, World


def records(world: World, name: str) -> list[Execution]:
    return sorted((e for e in world.history.values() if e.job == name), key=lambda e: e.key)


def switch(world: World, name: str, *, shadow: bool) -> None:
    world.put(replace(world.store.jobs[name], shadow=shadow))


@pytest.mark.parametrize("seed", seeds(2, full=40))
def test_each_fire_runs_or_is_a_shadows_by_the_definition_of_its_time(seed: int) -> None:
    world = World(5000 + seed, nodes=2)
    world.duration = SECOND // 2
    world.take_lead()
    world.put(Job("switched", schedule="* * * * * *", tags={"node": "n1"}, catchup=Catchup(HOUR), shadow=True))
    world.put(Job("always", schedule="*/2 * * * * *", catchup=Catchup(HOUR), shadow=True))
    for turn in range(6):
        run(world, world.rng.uniform(2, 6))
        if world.rng.random() < 0.5:
            world.crash()
        switch(world, "switched", shadow=bool(turn % 2))
        while world.unseen and world.scheduler is not None:  # a leader that sees an edit late still follows the old one
            world.step()
    run(world, 3)
    quiet(world)

    edits = world.store.edits["switched"]
    check(world, "switched", edits)
    for record in records(world, "switched"):
        definition = next(edit.job for edit in reversed(edits) if edit.since < record.fire)
        assert definition is not None
        assert (record.reason == Reason.SHADOW) == definition.shadow != record.state.may_have_run, record
    assert {record.state.may_have_run for record in records(world, "switched")} == {True, False}
    assert world.store.states["switched"].shadow_until == edits[5].since

    check(world, "always", world.store.edits["always"])
    assert {(record.state, record.reason) for record in records(world, "always")} == {
        (ExecutionState.SKIPPED, Reason.SHADOW)
    }
    assert not [key for node in world.nodes.values() for key in node.starts if key[0] == "always"]
    assert replace(world.store.states["always"], adopted=0, decided=0) == JobState(), "nothing is counted"


def test_the_record_says_where_it_would_have_run_or_why_not() -> None:
    world = Watched(nodes=2)
    world.put(Job("both", schedule="@every 1m", shadow=True))
    world.put(Job("nowhere", schedule="@every 1m", tags={"role": "none"}, shadow=True))
    world.put(Job("far", schedule="@every 1m", executor="external", shadow=True))
    world.run(MINUTE + SECOND)
    world.pause(True)
    world.run(MINUTE)
    normal, paused = records(world, "both")
    assert (normal.obstacle, paused.obstacle) == (
        ReasonDetails(nodes=("n1", "n2")),
        ReasonDetails(otherwise=Reason.PAUSED),
    )
    assert "n1, n2" in normal.error
    assert "paused" in paused.error
    assert records(world, "nowhere")[0].obstacle == ReasonDetails(otherwise=Reason.NO_TARGET)
    assert (records(world, "far")[0].reason, records(world, "far")[0].error) == (Reason.SHADOW, "")
    world.run(10 * MINUTE, tick=10 * SECOND)
    assert world.said() == []


def test_fires_that_no_leader_decided_in_time_alert_nobody() -> None:
    world = Watched()
    world.put(Job("sync", schedule="@every 1m", shadow=True))
    world.run(SECOND)
    world.crash()
    world.advance(10 * MINUTE, MINUTE)
    world.run(5 * MINUTE, tick=10 * SECOND)
    assert ReasonDetails(otherwise=Reason.OUTSIDE_WINDOW) in {record.obstacle for record in records(world, "sync")}
    assert (world.said(), world.store.states["sync"].missed_count) == ([], 0)


def test_fires_that_are_missed_after_it_stopped_being_a_shadow_are_reported() -> None:
    world = Watched()
    world.put(Job("sync", schedule="@every 5m", shadow=True, catchup=Catchup(MINUTE)))
    world.run(SECOND)
    world.crash()
    switch(world, "sync", shadow=False)
    world.advance(7 * MINUTE, MINUTE)
    world.run(2 * MINUTE)
    assert world.said() == [[("sync", OutageKind.MISSED, False)]]


def test_the_outage_ends_and_earlier_runs_go_on_without_a_message() -> None:
    world = Watched()
    world.fail_rate, world.duration = 1.0, 0
    world.put(Job("sync", schedule="@manually", concurrency=Concurrency.QUEUE, retries=1, expected=10 * SECOND))
    world.trigger("sync")
    world.run(2 * MINUTE)
    told, before = world.said(), world.store.states["sync"]
    assert told == [[("sync", OutageKind.FAILED, False)]]

    world.duration = MINUTE
    groups = {world.trigger("sync")}
    world.run(SECOND)
    groups.add(world.trigger("sync"))
    world.run(SECOND)
    switch(world, "sync", shadow=True)
    world.run(SECOND)
    state = world.store.states["sync"]
    assert state.outage is None
    assert state.figures.version > before.figures.version, "the history learns that it is a shadow"
    world.crash()
    world.run(6 * MINUTE)
    ran = [(record.state, record.reason) for record in records(world, "sync") if record.run_id in groups]
    assert ran == [(ExecutionState.FAILED, "")] * 4
    assert (world.said(), world.store.states["sync"].outage) == (told, None)


def test_parents_and_earlier_requests_start_nothing() -> None:
    world = Watched()
    world.fail_rate = 0
    world.put(Job("parent", schedule="@manually"))
    world.put(Job("child", parent_job="parent"))
    world.run(SECOND)
    world.trigger("child", world.now + MINUTE)
    cancelled = world.trigger("child", world.now + 2 * MINUTE)
    switch(world, "child", shadow=True)
    world.trigger("parent")
    world.run(SECOND)
    world.cancel("child", cancelled)
    world.run(3 * MINUTE)
    assert [(record.trigger, record.reason) for record in records(world, "child")] == [
        (Trigger.PARENT, Reason.SHADOW),
        (Trigger.MANUAL, Reason.SHADOW),
        (Trigger.MANUAL, Reason.CANCELLED),
    ]


def test_a_backfill_ends_when_its_job_becomes_a_shadow() -> None:
    world = Watched()
    world.put(Job("sync", schedule="@manually"))
    world.run(SECOND)
    world.backfill("sync", wanted(world, 20))
    world.run(SECOND)
    switch(world, "sync", shadow=True)
    world.run(10 * SECOND)
    switch(world, "sync", shadow=False)
    world.run(10 * SECOND)
    assert [record.state.may_have_run for record in done(world, "sync")] == [True]


@pytest.mark.parametrize("changes_leader", [False, True])
def test_a_backfill_does_not_resume_if_the_shadow_ends_before_its_run(changes_leader: bool) -> None:
    world = Watched()
    world.duration = HOUR
    world.put(Job("sync", schedule="@manually"))
    world.run(SECOND)
    world.backfill("sync", wanted(world, 20))
    for shadow in (True, False):
        world.run(SECOND)
        switch(world, "sync", shadow=shadow)
    if changes_leader:
        world.take_lead()
    world.run(SECOND)
    world.duration = SECOND
    running = world.nodes["n1"].running
    running.update(dict.fromkeys(running, world.now))
    world.run(10 * SECOND)
    assert len(done(world, "sync")) == 1
    world.backfill("sync", wanted(world, 1))
    world.run(10 * SECOND)
    assert len(done(world, "sync")) == 2


def test_a_node_that_a_new_leader_has_not_reached_yet_is_not_missing() -> None:
    world = Watched()
    world.take_lead()
    world.put(Job("a", schedule="@every 1m", shadow=True))
    assert world.scheduler is not None
    world.settle()
    world.scheduler.nodes.spools.clear()
    world.run(MINUTE + SECOND)
    assert [record.obstacle for record in records(world, "a")] == [ReasonDetails(nodes=("n1",))]
