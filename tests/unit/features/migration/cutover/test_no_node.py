"""What the comparison makes of the observer's note that a job has no node."""

from __future__ import annotations

from dkronpy.features.migration.compare.folding import admit
from dkronpy.features.migration.cutover.observer import NO_NODE
from dkronpy.features.migration.model.comparison import ComparisonRecord
from dkronpy.features.migration.model.move import Observation


def test_it_is_forgotten_once_there_is_a_node() -> None:
    record = ComparisonRecord(1)
    admit(record, Observation("a", problem=NO_NODE), 2, copied=False)
    assert record.lanes[""].problem == NO_NODE
    admit(record, Observation("a", 1, 3, node="db1"), 3, copied=False)
    assert list(record.lanes) == ["db1"]
