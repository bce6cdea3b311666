"""Measures how far the leader, the history and the nodes are behind, and which of them limits the cluster."""

import math
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState
from dkronpy.core.planner.batch import Inbox
from dkronpy.core.planner.timing.fires import ON_TIME_TOLERANCE_NS
from dkronpy.core.values.units import MILLISECOND, SECOND, DurationNs, TimeNs

NODE_QUEUE_NS: Final = 500 * MILLISECOND
"""A node gets about as many dispatches in advance as it starts in this time. An urgent run waits behind them."""
MIN_NODE_QUEUE_DISPATCHES: Final = 128
MAX_PENDING_RESULTS: Final = 2000
"""How many results may wait for the leader, and how many for the history."""
MAX_WAITING_OUTPUTS: Final = 10_000
"""How many ended executions may wait on all nodes until the history has room for their output. The limit is high,
because late output is better than a late run."""
HEADROOM_FACTORS: Final = (1, 3, 5)
"""How many times these limits apply, by a job's importance."""
STALL_NS: Final = 5 * SECOND
"""A node or a leader that has got nothing done for this long is not busy, but has a fault."""
POLL_INTERVAL_NS: Final = 30 * MILLISECOND
"""How often the leader looks for room while it holds work back."""
HEARTBEAT_INTERVAL_NS: Final = 20 * SECOND
"""A leader that holds fires back commits at least this often, or the servers would report that it has stalled."""
OVERLOADED_AFTER_NS: Final = 5 * SECOND
"""This is also about how far back the search for the bottleneck looks."""


class Bottleneck(StrEnum):
    """What keeps the cluster from starting runs faster."""

    NODES = "nodes"
    LEADER = "leader"
    STORE = "store"
    HISTORY = "history"


@dataclass(slots=True)
class _NodeQueue:
    """The dispatches that a node has yet to start, oldest first."""

    moved_at: TimeNs = 0
    keys: list[ExecutionKey] = field(default_factory=list[ExecutionKey])
    recent_starts: float = 0


class Load:
    def __init__(self, inbox: Inbox, find_execution: Callable[[ExecutionKey], Execution | None]) -> None:
        self._inbox = inbox
        self._find_execution = find_execution
        self.waiting_outputs: Mapping[str, int] = {}
        """How many ended executions wait on each node to send their output. The leader sets this before each batch."""
        self.busy_nodes: set[str] = set()
        """The nodes that have no room for an ordinary run."""
        self.since: TimeNs = 0
        """Since when every batch has left work waiting that is due, or 0."""
        self.limited_by: Bottleneck | None = None
        """Why the last batch left it waiting although it had room."""
        self._now: TimeNs = 0
        self._queues = defaultdict[str, _NodeQueue](_NodeQueue)
        self._full_nodes: set[str] = set()
        self._overfull_nodes: set[str] = set()
        """The nodes whose queues have no room even for an urgent run."""
        self._output_backlog = 0
        self._history_backlog = 0
        self._outage_backlog = 0
        """The part of the history's backlog that an outage has left. It must not delay runs."""
        self._busy_time: DurationNs = 0
        self._recent_busy_time = 0.0
        self._recent_waits = defaultdict[Bottleneck, float](float)

    def observe(self, history_backlog: int, busy_time: DurationNs) -> None:
        """Note how many results wait for the history (0 during an outage), and how long the leader has been busy."""
        self._outage_backlog = min(self._outage_backlog, history_backlog) if self._history_backlog else history_backlog
        self._history_backlog = history_backlog
        if self.since:
            self._recent_busy_time += busy_time - self._busy_time
        self._busy_time = busy_time

    def update(self, now: TimeNs) -> None:
        """Take the measurements, before a batch is planned."""
        elapsed = now - self._now
        self._now = now
        if not self.since or elapsed > STALL_NS:
            self.since = 0
            self._recent_busy_time = 0
            self._recent_waits.clear()
        else:
            self._recent_waits[self.limited_by or Bottleneck.LEADER] += elapsed
            decay = math.exp(-elapsed / OVERLOADED_AFTER_NS)
            self._recent_busy_time *= decay
            for bottleneck in self._recent_waits:
                self._recent_waits[bottleneck] *= decay
        self._full_nodes = set()
        self._overfull_nodes = set()
        self._output_backlog = total = sum(self.waiting_outputs.values())
        outputs = self.waiting_outputs if total >= MAX_WAITING_OUTPUTS else {}
        self.busy_nodes = {node for node, count in outputs.items() if count >= total / len(outputs) / 2}
        for node, queue in list(self._queues.items()):
            # A node starts its dispatches in order, so a start that hangs is dropped once later ones have passed it.
            started = bisect_left(queue.keys, True, key=self._awaits_start)
            del queue.keys[:started]
            queue.recent_starts = queue.recent_starts * math.exp(-elapsed / NODE_QUEUE_NS) + started
            if started:
                queue.moved_at = now
            elif now - queue.moved_at > STALL_NS:
                del self._queues[node]
                continue
            self._check_node(node, queue)

    def find_bottleneck(self, nodes: Sequence[str], needed: int, importance: int) -> Bottleneck | None:
        """Return the part of the cluster that has no room for a run on `needed` of these nodes, if any."""
        factor = HEADROOM_FACTORS[importance]
        if len(self._inbox.ended) + len(self._inbox.archived) >= factor * MAX_PENDING_RESULTS:
            return Bottleneck.LEADER
        if self._history_backlog - self._outage_backlog >= factor * MAX_PENDING_RESULTS:
            return Bottleneck.HISTORY
        if not self.busy_nodes:
            return None
        spare = max(len(nodes) - needed, 0)
        if self._output_backlog >= factor * MAX_WAITING_OUTPUTS and len(self.busy_nodes.intersection(nodes)) > spare:
            return Bottleneck.HISTORY  # More nodes would not help.
        is_urgent = importance == 2
        full = self._overfull_nodes if is_urgent else self._full_nodes
        return Bottleneck.NODES if len(full.intersection(nodes)) > spare else None

    def _awaits_start(self, key: ExecutionKey) -> bool:
        execution = None if key in self._inbox.started else self._find_execution(key)
        return execution is not None and execution.state is ExecutionState.DISPATCHED

    def add_dispatch(self, key: ExecutionKey) -> None:
        node = key.node
        queue = self._queues[node]
        if not queue.keys:  # An idle node may be much faster than its recent starts suggest.
            queue.recent_starts = max(queue.recent_starts, MIN_NODE_QUEUE_DISPATCHES)
            queue.moved_at = self._now
        queue.keys.append(key)
        self._check_node(node, queue)

    def _check_node(self, node: str, queue: _NodeQueue) -> None:
        excess = len(queue.keys) - MIN_NODE_QUEUE_DISPATCHES - queue.recent_starts
        if excess >= 0:
            self.busy_nodes.add(node)
            self._full_nodes.add(node)
        if excess >= MIN_NODE_QUEUE_DISPATCHES:
            self._overfull_nodes.add(node)

    def finish_batch(self, *, has_leftovers: bool, limited_by: Bottleneck | None) -> None:
        self.since = (self.since or self._now) if has_leftovers else 0
        self.limited_by = limited_by if has_leftovers else None

    @property
    def next_look(self) -> TimeNs:
        """The time before which it is not worth planning for the fires that are due."""
        return 0 if self.limited_by is None else self._now + POLL_INTERVAL_NS

    @property
    def is_behind(self) -> bool:
        """Whether work is late because there is too much."""
        return 0 < self.since <= self._now - ON_TIME_TOLERANCE_NS

    @property
    def is_overloaded(self) -> bool:
        """Whether the cluster has been behind for so long that it saves on the records of fires that don't run."""
        return 0 < self.since <= self._now - OVERLOADED_AFTER_NS

    @property
    def bottleneck(self) -> Bottleneck:
        """What due work has mostly waited for in the last seconds."""
        waits = self._recent_waits
        longest = max(waits, key=waits.__getitem__, default=Bottleneck.LEADER)
        total = sum(waits.values())
        # A server's own node and history share the leader's processor, so they look slow when that is used up.
        if self._recent_busy_time >= 0.85 * total:
            return Bottleneck.LEADER
        # A leader whose batches are full, but whose processor is mostly idle, waits for its commits.
        is_idle = self._recent_busy_time < 0.5 * total
        return Bottleneck.STORE if longest is Bottleneck.LEADER and is_idle else longest
