"""The requests to end executions and to cancel triggers."""

from collections import deque
from collections.abc import Mapping

from dkronpy.core.model.runs.execution import ExecutionKey


class KillTable(dict[ExecutionKey, str]):
    """Who has asked to end each execution; "" if a newer run replaces it."""

    def __init__(self, stored: Mapping[ExecutionKey, str]) -> None:
        super().__init__(stored)
        self.unhandled = deque(self)
        """The kills that the next plan has to look at."""
        self.forced: set[ExecutionKey] = set()
        """The kills without a grace period."""

    def request(self, key: ExecutionKey, by: str) -> None:
        if key not in self:
            self[key] = by
            self.unhandled.append(key)
