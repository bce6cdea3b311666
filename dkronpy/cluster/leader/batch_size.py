"""Chooses how many records the leader's next batch of decisions may change.

Large batches save processor time on the leader and on the nodes. But planning blocks the event loop, and some decisions
take far longer than others. So the limit only grows while batches use more than half of it and are quick to plan."""

from typing import Final

BASE_CHANGES: Final = 253
"""A batch may always be this large, if the store accepts it."""
PLANNING_BUDGET_SECONDS: Final = 0.025


def next_batch_size(changes: int, planning_seconds: float) -> int:
    """Return the most changes for the step after one that has made `changes` in this time."""
    growth = PLANNING_BUDGET_SECONDS / max(planning_seconds, PLANNING_BUDGET_SECONDS / 2)
    return max(int(changes * growth), BASE_CHANGES)
