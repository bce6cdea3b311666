"""What a leader has learned about nodes that can't start runs. The next leader learns it again."""

from __future__ import annotations

from typing import Final, NamedTuple

from dkronpy.core.model.nodes.order import Ended
from dkronpy.core.values.units import SECOND

IN_A_ROW: Final = 3
"""After this many failed starts without a good one, a node counts as failing all starts."""
PASSED_OVER: Final = 60 * SECOND
"""For how long (ns) after a failed start other nodes are preferred. Then the node is tried again."""
REMEMBERED: Final = 3600 * SECOND
"""For how long (ns) after its last failed start a node still counts as failing, if it gets no further order."""


class _Streak(NamedTuple):
    """A node's failed starts since its last good one. `reason` and `at` (ns) are those of the newest."""

    length: int
    reason: str
    at: int


class StartFailures:
    """A node whose settings refuse a job is passed over for that job alone, and one with a fault for all jobs."""

    def __init__(self) -> None:
        self.without_runner: dict[str, str] = {}
        """The nodes whose inventory says that they have no runner, with the reason."""
        self._streaks: dict[str, _Streak] = {}
        self._faulty: dict[str, int] = {}
        """Until when (ns) nodes are passed over for all jobs."""
        self._refusing: dict[str, dict[str, int]] = {}
        """By job: until when (ns) nodes are passed over for it."""

    def met(self, node: str, fault: str) -> None:
        """Note that a session has begun, and why the node has no runner, if it has none."""
        if fault:
            self.without_runner[node] = fault
        else:
            self.without_runner.pop(node, None)

    def forgive(self, node: str) -> None:
        """Forget a node's failed starts, because it has started an execution or was repaired."""
        self._streaks.pop(node, None)
        self._faulty.pop(node, None)

    def failed(self, report: Ended, now: int) -> None:
        """Note that a node has declined an order."""
        job, _, _, node = report.key
        before = self._streaks.get(node)
        streak = self._streaks[node] = _Streak(1 if before is None else before.length + 1, report.error, now)
        if report.refused:
            self._refusing.setdefault(job, {})[node] = now + PASSED_OVER
        elif streak.length >= IN_A_ROW:
            self._faulty[node] = now + PASSED_OVER

    def passed_over(self, job: str, now: int) -> set[str]:
        """Return the nodes that get the job's runs only if no others fit."""
        waits = (*self._faulty.items(), *self._refusing.get(job, {}).items())
        return {node for node, until in waits if until > now}.union(self.without_runner)

    def failing(self, now: int) -> dict[str, str]:
        """Return the nodes that fail all starts, with the newest reason."""
        streaks = self._streaks.items()
        recent = {node: one.reason for node, one in streaks if one.length >= IN_A_ROW and now - one.at < REMEMBERED}
        return recent | self.without_runner

    def forget(self, job: str) -> None:
        """Forget which nodes have refused a deleted job."""
        self._refusing.pop(job, None)
