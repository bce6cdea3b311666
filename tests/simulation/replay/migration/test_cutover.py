"""A replay of the revisions that a cutover writes."""

from dkronpy.core.model.job import Concurrency, Job
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.model.cutover_rules import build_final_revisions, build_waiting_revision
from dkronpy.features.replay.findings import DecisionTopic, RecordingGap
from tests.simulation.replay.test_replay import replayed
from tests.simulation.world import World


def test_a_switch_from_another_scheduler_is_no_difference() -> None:
    world = World(0, faults=False)
    world.take_lead()
    shadow = world.put(Job("moved", schedule="*/20 * * * * *", shadow=True, concurrency=Concurrency.FORBID))
    world.advance(101 * SECOND)
    waiting = world.put(build_waiting_revision(shadow, world.now))
    world.advance(90 * SECOND)
    world.trigger("moved")
    world.advance(30 * SECOND)
    for revision in build_final_revisions(waiting, {"": waiting.since + 10 * SECOND}, world.now):
        world.writes_ahead = revision.since - world.now
        world.put(revision)
    world.advance(100 * SECOND)
    findings = replayed(world)
    assert findings.deviations == []
    assert findings.checked[DecisionTopic.OUTCOME] == 15
    assert findings.gaps[RecordingGap.LATE] == {"moved": 1}  # The late fires after the switch take turns.
