"""Decides which execution sends the next part of its output, when the history is slower than a node's jobs."""

from collections import OrderedDict, deque

from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState


class OutputQueue:
    """Running, failed and successful executions wait in separate lanes, which take turns. So live output and the
    output for alerts don't wait behind that of a burst."""

    def __init__(self) -> None:
        self._running = OrderedDict[ExecutionKey, None]()
        self._failed = OrderedDict[ExecutionKey, None]()
        self._successful = OrderedDict[ExecutionKey, None]()
        self._lanes = deque([self._running, self._failed, self._successful])

    def __bool__(self) -> bool:
        return any(self._lanes)

    @property
    def ended_count(self) -> int:
        return len(self._failed) + len(self._successful)

    def add(self, key: ExecutionKey, result: ExecutionEnded | None) -> None:
        """Queue an execution. If it is already in the right lane, it keeps its place."""
        if result is None:
            self._running[key] = None
            return
        self._running.pop(key, None)
        lane = self._successful if result.state is ExecutionState.SUCCESS else self._failed
        lane[key] = None

    def pop(self) -> ExecutionKey:
        """Remove and return the execution whose turn it is. The queue must not be empty."""
        lane = next(filter(None, self._lanes))
        self._lanes.rotate(-1 - self._lanes.index(lane))
        return lane.popitem(last=False)[0]
