"""The queue in which all work waits that is due. It lives in memory, and a new leader derives it from the store."""

import heapq
from collections import Counter, OrderedDict
from collections.abc import Hashable
from dataclasses import dataclass, field
from enum import IntEnum, auto
from typing import Any, Final, NamedTuple

from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.planner.admission.load import POLL_INTERVAL_NS, STALL_NS
from dkronpy.core.values.units import TimeNs

FAIR_TURN_INTERVAL: Final = 10
"""One in this many turns goes to the flow that has waited longest, whatever its rank, so that none starves."""


class Work(IntEnum):
    FIRE = auto()
    TRIGGER = auto()
    RETRY = auto()
    QUEUED_RUN = auto()
    BACKLOG = auto()
    BACKFILL = auto()


class Ticket(NamedTuple):
    """Stands for a job's next work of one kind. That may be gone by the ticket's turn, so it is looked up then."""

    job: str
    work: Work
    source: Any = ""
    """What made the work: a schedule, a parent, … A burst has one source, so it gets no more turns than one job."""
    due: TimeNs = 0
    claim: int = 0
    """Positive for a job that has missed fires."""
    execution: Any = None
    """The key of a retry."""

    @classmethod
    def for_retry(cls, key: ExecutionKey) -> Ticket:
        return cls(key.job, Work.RETRY, source=key.job, execution=key)


class Rank(NamedTuple):
    """The lowest rank goes first."""

    is_not_urgent: bool
    minus_priority: int

    @property
    def importance(self) -> int:
        """2 for urgent jobs, 1 for a positive priority, and otherwise 0."""
        return int(self.minus_priority < 0) if self.is_not_urgent else 2


URGENT: Final = Rank(is_not_urgent=False, minus_priority=0)


class Flow(NamedTuple):
    """What tickets have in common that wait for the same parts of the cluster."""

    rank: Rank
    work: Work
    nodes: Hashable


@dataclass(slots=True)
class _FlowState:
    last_turn: int
    last_turn_at: TimeNs
    sources: OrderedDict[Any, list[tuple[int, TimeNs, Ticket]]] = field(default_factory=OrderedDict)
    """A heap for each source, in the order of their turns."""


class FairQueue:
    """Lower ranks go first. The flows of a rank take turns, and so do the sources of a flow. In a source, the highest
    claim goes first, and then the oldest ticket. A flow that the cluster has no room for is *closed* until the next
    batch, and keeps its place."""

    def __init__(self) -> None:
        self.sizes = Counter[Work]()
        self.deferred: list[tuple[TimeNs, Ticket]] = []
        """A heap of the tickets that are out of their flows, with the time at which they return."""
        self._since: dict[Ticket, TimeNs] = {}
        self._flows: dict[Flow, _FlowState] = {}
        self._open: dict[Rank, OrderedDict[Flow, _FlowState]] = {}
        self._closed: set[Flow] = set()
        self._turns = 0

    def __contains__(self, ticket: Ticket) -> bool:
        return ticket in self._since

    @property
    def has_flows(self) -> bool:
        return bool(self._flows)

    def has_flow(self, flow: Flow) -> bool:
        return flow in self._flows

    def push(self, flow: Flow, ticket: Ticket, now: TimeNs) -> None:
        """Add a ticket that is new, or that `pop_deferred` has returned."""
        if ticket not in self._since:
            self._since[ticket] = now
            self.sizes[ticket.work] += 1
        if (state := self._flows.get(flow)) is None:
            state = self._flows[flow] = _FlowState(self._turns, now)
            if flow not in self._closed:
                self._open.setdefault(flow.rank, OrderedDict())[flow] = state
        heapq.heappush(state.sources.setdefault(ticket.source, []), (-ticket.claim, ticket.due, ticket))

    def open_flows(self) -> None:
        self._closed.clear()
        self._open.clear()
        for flow, state in sorted(self._flows.items(), key=lambda item: item[1].last_turn):
            self._open.setdefault(flow.rank, OrderedDict())[flow] = state

    def peek(self) -> tuple[Flow, Ticket, Rank] | None:
        """Return whose turn it is, and the rank by which to admit it. A fair turn borrows the best waiting rank."""
        if not self._open:
            return None
        rank = best = min(self._open)
        if self._turns % FAIR_TURN_INTERVAL == FAIR_TURN_INTERVAL - 1:
            rank = min(self._open, key=lambda rank: next(iter(self._open[rank].values())).last_turn)
        flow, state = next(iter(self._open[rank].items()))
        return flow, next(iter(state.sources.values()))[0][-1], best

    def last_turn_at(self, flow: Flow) -> TimeNs:
        return self._flows[flow].last_turn_at

    def pop(self, flow: Flow, now: TimeNs) -> TimeNs:
        """Remove the ticket that `peek` has returned, and return since when it has waited."""
        state = self._flows[flow]
        source, tickets = state.sources.popitem(last=False)
        ticket = heapq.heappop(tickets)[-1]
        self.sizes[ticket.work] -= 1
        state.last_turn = self._turns = self._turns + 1
        state.last_turn_at = now
        if tickets:
            state.sources[source] = tickets
        if state.sources:
            self._open[flow.rank].move_to_end(flow)
        else:
            del self._flows[flow]
            self._remove_from_open(flow)
        return self._since.pop(ticket)

    def close(self, flow: Flow) -> None:
        self._closed.add(flow)
        if flow in self._open.get(flow.rank, ()):
            self._remove_from_open(flow)

    def _remove_from_open(self, flow: Flow) -> None:
        del self._open[flow.rank][flow]
        if not self._open[flow.rank]:
            del self._open[flow.rank]

    def defer(self, ticket: Ticket, since: TimeNs, now: TimeNs) -> None:
        """Keep a popped ticket out of the others' way for a while. The longer it has waited, the longer that is."""
        self._since[ticket] = since
        self.sizes[ticket.work] += 1
        heapq.heappush(self.deferred, (now + min(POLL_INTERVAL_NS + (now - since) // 4, STALL_NS), ticket))

    def pop_deferred(self, now: TimeNs) -> Ticket | None:
        """Return a ticket whose deferral is over. The caller must `push` it again."""
        return heapq.heappop(self.deferred)[1] if self.deferred and self.deferred[0][0] <= now else None

    def wake_at(self, now: TimeNs) -> TimeNs | None:
        if self._flows:
            return now if self._open else now + POLL_INTERVAL_NS
        return self.deferred[0][0] if self.deferred else None
