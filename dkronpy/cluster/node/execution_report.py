"""Tracks how much of an execution a node has reported to the leader."""

from dataclasses import dataclass

import msgspec

from dkronpy.core.model.nodes.messages import ExecutionEnded, ExecutionStatus
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.values.units import TimeNs


@dataclass(slots=True)
class ExecutionReport:
    """An execution that is not yet fully stored in the history. Sizes and offsets are in bytes of its output."""

    size: int = 0
    """How much output the spool, the runner's buffer on disk, has."""
    sent: int = 0
    """How much output the leader was sent."""
    stored: int = 0
    """How much output the history has."""
    limit: int = 0
    """How many last bytes of the output the leader needs, or 0 if that is unknown or it needs all."""
    is_resting: bool = False
    """Whether the output has just skipped ahead, and must not do that again yet."""
    started: TimeNs | None = None
    ended: ExecutionEnded | None = None
    result_stored: bool = False
    """Whether the history has the result."""
    ends_with_agent: bool = False

    @property
    def can_send(self) -> bool:
        """Whether the next part of the output may be sent: the previous one is stored, and there is more."""
        return self.sent <= self.stored and self.sent < self.size

    @property
    def next_offset(self) -> int:
        """Where the next part begins: behind what was sent, and behind what the history would only drop."""
        return max(self.sent, self.size - self.limit) if self.limit else self.sent

    @property
    def is_fully_stored(self) -> bool:
        """Whether the history has everything, so that the spool may forget the execution."""
        return self.result_stored and self.ended is not None and self.stored >= self.size

    def status(self, key: ExecutionKey) -> ExecutionStatus:
        """Return the status without the result, which is a message of its own."""
        return ExecutionStatus(key, None if self.ended else self.started, self.size)

    def take_result(self) -> ExecutionEnded:
        """Return the result to send. It includes the tail of the output if that completes what was sent before."""
        ended = self.ended
        assert ended is not None, "the execution has ended"
        if ended.tail and self.stored == self.sent and self.sent >= ended.tail_start:
            self.sent = self.size
            return ended
        return without_tail(ended)


def without_tail(ended: ExecutionEnded) -> ExecutionEnded:
    """Return the result without output, which then has its own messages."""
    return msgspec.structs.replace(ended, tail_start=ended.size, tail=b"")
