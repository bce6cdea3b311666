"""Writes the changed executions of a large run by themselves, so that its cost doesn't grow with the square of its
nodes.

A run is written whole when it starts, when it ends, and whenever that is cheaper. The record then gets a new stamp,
which voids all earlier parts at once. So they can be deleted later, in as many commits as that takes."""

from collections.abc import Iterable, Mapping
from typing import Final

from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.planner.batch import Batch, Cost
from dkronpy.core.planner.run import Run

KIND: Final = "runparts"
MIN_EXECUTIONS: Final = 12
"""A smaller run is always written whole."""
_MAX_CHANGED_SHARE: Final = 0.25


class RunParts:
    """The keys of the parts in the store."""

    def __init__(self) -> None:
        self._of_open_runs: dict[tuple[str, int], set[ExecutionKey]] = {}
        self.void: set[ExecutionKey] = set()

    def load(self, keys: Iterable[ExecutionKey], runs: Mapping[tuple[str, int], Run]) -> None:
        for key in keys:
            run = runs.get(key.run_key)
            is_open = run is not None and not run.is_complete
            (self._of_open_runs.setdefault(key.run_key, set()) if is_open else self.void).add(key)

    def write(self, batch: Batch, stamp: int, *, may_split: bool) -> None:
        """Replace runs in a batch by their parts, and delete void parts. This only uses the room that is left after all
        decisions. No other batch may have the same `stamp`."""
        voided: list[ExecutionKey] = []
        for run_key, run in [*batch.changed_runs.items()]:
            if run is not None and (run.stamp or len(run.executions) >= MIN_EXECUTIONS):
                is_open = may_split and not run.is_complete
                if is_open and _is_worth_splitting(batch, run):
                    self._split(batch, run)
                    continue
                run.stamp = stamp if is_open else 0
                run.unwritten.clear()
            voided += self._of_open_runs.pop(run_key, ())
        while self.void and batch.has_room(Cost.RECORD):
            batch.put(KIND, self.void.pop(), None)
        self.void.update(voided)  # A mirror that saw them go before the new record would show the run going back.

    def _split(self, batch: Batch, run: Run) -> None:
        del batch.changed_runs[run.job, run.run_id]
        for key in run.unwritten:
            batch.put(KIND, key, run.part(key))
        self._of_open_runs.setdefault((run.job, run.run_id), set()).update(run.unwritten)
        self.void.difference_update(run.unwritten)
        run.unwritten.clear()


def _is_worth_splitting(batch: Batch, run: Run) -> bool:
    changed = len(run.unwritten)
    fits = batch.changes - 1 + changed <= batch.max_changes
    return bool(run.stamp) and fits and 0 < changed <= len(run.executions) * _MAX_CHANGED_SHARE
