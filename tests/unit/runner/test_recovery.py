"""Unacknowledged executions in journals, even if a runner was killed while it merged them."""

import itertools

import pytest

from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState
from dkronpy.runner.journal import Accepted, Acked, AcknowledgedExecutions, JournalRecord, Opened, Spawned
from dkronpy.runner.takeover import find_unacknowledged


def accepted(number: int) -> Accepted:
    return Accepted(f"{number:016x}".ljust(32, "0"), ExecutionKey("job", number, 1, "node"), 5, True, 0, 10, 0)


ONE, TWO, THREE = accepted(1), accepted(2), accepted(3)
FIRST: list[JournalRecord] = [Opened("a", 1), ONE, Spawned(ONE.id, 2), TWO, Acked(3, [ONE.id])]
SECOND: list[JournalRecord] = [Opened("b", 4), THREE, Spawned(THREE.id, 5)]


@pytest.mark.parametrize(
    "journals", [*itertools.permutations([FIRST, SECOND]), *itertools.permutations([FIRST, SECOND, FIRST[:-1]])]
)
def test_acknowledgements_hold_in_any_order_of_the_journals(journals: tuple[list[JournalRecord], ...]):
    memory = AcknowledgedExecutions(1 << 62)
    found = find_unacknowledged(itertools.chain(*journals), memory)
    assert {run: (history.accepted, history.boot_id) for run, history in found.items()} == {
        TWO.id: (TWO, "a"),
        THREE.id: (THREE, "b"),
    }
    assert set(found[THREE.id].later_records) == {Spawned(THREE.id, 5)}
    assert [memory.find_state(run.id) for run in (ONE, TWO, THREE)] == [ExecutionState.LOST, None, None]
