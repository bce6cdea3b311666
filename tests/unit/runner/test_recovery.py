"""Unacknowledged executions in journals, even if a runner was killed while it merged them."""

from __future__ import annotations

import itertools

import pytest

from dkronpy.core.model.runs.execution import State
from dkronpy.runner.journal import Accepted, Acked, Memory, Opened, Record, Spawned
from dkronpy.runner.takeover import unacknowledged


def accepted(number: int) -> Accepted:
    return Accepted(f"{number:016x}".ljust(32, "0"), ("job", number, 1, "node"), 5, True, 0, 10, 0)


ONE, TWO, THREE = accepted(1), accepted(2), accepted(3)
FIRST: list[Record] = [Opened("a", 1), ONE, Spawned(ONE.id, 2), TWO, Acked(3, [ONE.id])]
SECOND: list[Record] = [Opened("b", 4), THREE, Spawned(THREE.id, 5)]


@pytest.mark.parametrize(
    "journals", [*itertools.permutations([FIRST, SECOND]), *itertools.permutations([FIRST, SECOND, FIRST[:-1]])]
)
def test_acknowledgements_hold_in_any_order_of_the_journals(journals: tuple[list[Record], ...]):
    memory = Memory(1 << 62)
    found = unacknowledged(itertools.chain(*journals), memory)
    assert {run: (history.accepted, history.boot) for run, history in found.items()} == {
        TWO.id: (TWO, "a"),
        THREE.id: (THREE, "b"),
    }
    assert set(found[THREE.id].later) == {Spawned(THREE.id, 5)}
    assert [memory.state(run.id) for run in (ONE, TWO, THREE)] == [State.LOST, None, None]
