"""Raises an alarm when reports are dropped because their receiver can't keep up with the runs."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from dkronpy.core.model.faults import ClusterCheck, Fault
from dkronpy.core.values.units import MINUTE, TimeNs

FAULT_DURATION_NS: Final = 10 * MINUTE
"""The fault outlasts the last dropped report by this time, so that repeated bursts cause only one alarm."""


class OverflowMonitor:
    """Remembers when each receiver last lost a report."""

    def __init__(self, now: Callable[[], TimeNs]) -> None:
        self._now = now
        self._dropped_at: dict[str, TimeNs] = {}
        self.check = ClusterCheck(
            name="reports",
            description="Reports or processor calls were dropped in the last 10 minutes, because too many were "
            "waiting. Raised at once.",
            page="docs/reference/processors.md",
            probe=self._find_faults,
            resolved_text="Reports to the receiver {of} are no longer dropped",
            subject_is_node=False,
        )

    def record_drop(self, receiver: str) -> None:
        self._dropped_at[receiver] = self._now()

    def _find_faults(self) -> dict[str, Fault]:
        details = (
            "Runs end faster than their reports can be delivered. Jobs still run, and the history has their results "
            "and output. Check that the receiver is up and fast enough, or report on fewer runs."
        )
        return {
            f"reports/{receiver}": Fault(f"Reports to the receiver {receiver} were dropped.", details)
            for receiver, at in self._dropped_at.items()
            if self._now() - at < FAULT_DURATION_NS
        }
