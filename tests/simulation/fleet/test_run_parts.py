"""The results of a large run are written by themselves. Every reader must still see the whole run."""

from collections import Counter

import pytest
from msgspec.structs import replace

from dkronpy.cluster.leader.commit import batch_to_operations
from dkronpy.core.model.nodes.member import PROTOCOL_LEVEL, PROTOCOL_TAG
from dkronpy.core.model.rollout import Rollout
from dkronpy.core.planner.state.rename import Rename
from dkronpy.storage.backup.take import fold_run_parts
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.tables import MirrorTables
from dkronpy.storage.store.contract import Put, StoreEvent
from tests.simulation.fleet.checker import Fleet
from tests.simulation.fleet.test_fleet import job
from tests.simulation.world import _KEYS


class Mirrored(Fleet):
    """Gives each commit to a real mirror, and compares that with the planner."""

    def __init__(self, seed=1, *, nodes=24, faults=False, **fields):
        self.values = {}
        self.mirror = MirrorTables(_KEYS)
        self.written = Counter()
        self.server_level = PROTOCOL_LEVEL
        super().__init__(seed, nodes=nodes, faults=faults)
        self.put(job(rollout=Rollout(2), **fields))
        self.wait(1)
        self.trigger("patch", env={"A": "b"})

    def members(self):
        server, *others = super().members()
        return [replace(server, tags={**server.tags, "server": "true", PROTOCOL_TAG: str(self.server_level)}), *others]

    def _commit(self, step):
        super()._commit(step)
        for operation in sorted(batch_to_operations(step, _KEYS), key=lambda each: each.key):
            if (kind := _KEYS.split(operation.key)[0]) in ("runs", "runparts"):
                value = operation.value if isinstance(operation, Put) else None
                self.values = {key: each for key, each in (self.values | {operation.key: value}).items() if each}
                self.written[kind] += len(value or b"")
                for change in self.mirror._apply_event(StoreEvent(operation.key, value, 1)):
                    assert not (change.old and change.new and change.old.state.is_final > change.new.state.is_final)
        assert shown(self.mirror) == {key: [*run.executions.values()] for key, run in self.scheduler.runs.items()}


def shown(mirror):
    runs = {key: [*stored.value.unpack()] for key, stored in mirror.run_records.items()}
    executions = {key: stored.value for of_job in mirror.executions.values() for key, stored in of_job.items()}
    assert executions == {each.key: each for run in runs.values() for each in run}
    return runs


def load(values):
    mirror = MirrorTables(_KEYS)
    for key, value in values:
        mirror._apply_event(StoreEvent(key, value, 1))
    return mirror


def by_key(runs):
    return {each.key: each for run in runs.values() for each in run}


@pytest.mark.parametrize("seed", range(4))
def test_mirrors_and_backups_have_the_whole_run_and_no_part_stays_behind(seed):
    world = Mirrored(seed, faults=True, retries=1, tags={"dc": "eu:20"})
    world.fail_rate = 0.2
    for second in range(30):
        world.wait(1)
        world.drained = {f"n{second}"}  # A move to another node takes an execution out of the run.
        expected = by_key(shown(world.mirror))
        assert by_key(shown(load(sorted(world.values.items())))) == expected
        folded = fold_run_parts(world.values, _KEYS)
        assert (by_key(shown(load(folded.items()))), len(folded)) == (expected, len(world.mirror.run_records))
    world.finish()
    world.wait(5)
    assert world.written["runparts"]
    assert not world.values


def test_ten_times_the_nodes_write_at_most_twelve_times_the_bytes():
    small, large = Mirrored(nodes=15), Mirrored(nodes=150)
    small.finish()
    large.finish()
    assert large.written.total() <= 12 * small.written.total()


def test_a_run_stays_in_one_record_while_a_server_could_not_read_its_parts():
    world = Mirrored()
    world.wait(5)
    world.server_level -= 1
    before = world.written["runparts"]
    world.finish()
    assert world.written["runparts"] == before > 0


def test_the_next_leader_knows_which_reports_were_sent():
    world = Mirrored()
    world.wait(10)
    [run] = world.scheduler.runs.values()
    run.mark_reported(run.first)
    world.wait(10)
    assert world.mirror.run_records["patch", run.run_id].value.reports_sent == (0,)


def test_a_rename_takes_the_parts_along():
    world = Mirrored()
    world.wait(10)
    rename = Rename("patch", "mend")
    expected = [rename.execution(each) for run in shown(world.mirror).values() for each in run]
    for key, value in world.values.items():
        kind = _KEYS.kinds[_KEYS.split(key)[0]]
        renamed = encode(kind.rename(rename, kind.decode(value)))
        world.mirror._apply_event(StoreEvent(key, None, 2))
        world.mirror._apply_event(StoreEvent(key.replace("/patch/", "/mend/"), renamed, 2))
    assert [*shown(world.mirror).values()] == [expected]
