"""The triggers that the leader has yet to carry out. A *delayed* trigger is one that was requested for a later time.
A *chained* trigger belongs to a chain of dependent jobs."""

import heapq
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import ChainContext
from dkronpy.core.planner.admission.fair_queue import Ticket, Work
from dkronpy.core.planner.admission.load import STALL_NS
from dkronpy.core.planner.admission.shares import Shares
from dkronpy.core.values.units import DurationNs, TimeNs, TimeRange

_MAX_BURST_PERIODS: Final = 20


@dataclass(slots=True)
class TriggerLine:
    """A job's due triggers from one source: a parent, requests for now, or delayed requests."""

    ticket: Ticket
    run_ids: deque[int] = field(default_factory=deque[int])
    """The run ids, oldest first. A cancelled trigger stays until it reaches the front."""
    node_deadline: TimeNs = 0
    """Until when the triggers wait for an absent node, or 0 if they have not had to."""


class TriggerTable:
    """The triggers by job and run id."""

    def __init__(self, burst_periods: tuple[TimeRange, ...], waiting_dependents: Shares) -> None:
        self.lines: dict[str, dict[str, TriggerLine]] = {}
        """The due triggers, by job and source."""
        self.burst_periods = burst_periods
        """When leaders were working on due triggers. The gaps between these periods are outages."""
        self.own = set[tuple[str, int]]()
        """This leader's own triggers, which it must ignore when the store's watch echoes them: they may have run."""
        self._records: dict[str, dict[int, TriggerRecord]] = {}
        self._count = 0
        self._waiting_dependents = waiting_dependents
        self.chained: dict[str, dict[int, ChainContext]] = {}
        """The chains of the chained triggers, by job and run id."""
        self._later: list[tuple[TimeNs, TimeNs, str, int]] = []
        """A heap of delayed triggers, as (time to check, time of the request, job, run id)."""

    def get(self, name: str, run_id: int) -> TriggerRecord | None:
        records = self._records.get(name)
        return None if records is None else records.get(run_id)

    def add(self, name: str, run_id: int, record: TriggerRecord) -> None:
        """Add a new trigger, which the caller must then `postpone` or `line_up`."""
        self._records.setdefault(name, {})[run_id] = record
        self._count += 1
        if record.chain is not None:
            self.chained.setdefault(name, {})[run_id] = record.chain
        if record.parents:
            self._waiting_dependents.put((name, run_id, "trigger"), record.parents[0].job)

    def pop(self, name: str, run_id: int) -> TriggerRecord:
        record = _pop_nested(self._records, name, run_id)
        self._count -= 1
        if record.chain is not None:
            _pop_nested(self.chained, name, run_id)
        self._waiting_dependents.remove((name, run_id, "trigger"))
        if len(self._later) > 3 * self._count:  # Cancelled triggers must not take memory until their time.
            self._later = [entry for entry in self._later if self.get(*entry[2:]) is not None]
            heapq.heapify(self._later)
        return record

    def line_up(self, name: str, run_id: int) -> Ticket | None:
        """Add a trigger to its line. If the line is new, return its ticket."""
        if (record := self.get(name, run_id)) is None:
            return None
        source = record.parents[0].job if record.parents else f"{name} {'later' if record.is_planned else 'now'}"
        lines = self.lines.setdefault(name, {})
        if is_new := source not in lines:
            lines[source] = TriggerLine(Ticket(name, Work.TRIGGER, source, record.at))
        lines[source].run_ids.append(run_id)
        return lines[source].ticket if is_new else None

    def advance(self, line: TriggerLine) -> Ticket | None:
        """Remove the line's first trigger, and return the ticket for the next."""
        line.run_ids.popleft()
        name = line.ticket.job
        while line.run_ids:
            if (record := self.get(name, line.run_ids[0])) is not None:
                line.ticket = line.ticket._replace(due=record.at)
                return line.ticket
            line.run_ids.popleft()
        _pop_nested(self.lines, name, line.ticket.source)
        return None

    def note_progress(self, now: TimeNs) -> None:
        """Note that the leader is working on the due triggers, if there are any."""
        periods = self.burst_periods
        if not self.lines:
            self.burst_periods = ()
        elif periods and now - periods[-1][1] <= STALL_NS:
            self.burst_periods = (*periods[:-1], (periods[-1][0], now))
        else:
            self.burst_periods = (*periods, (now, now))[-_MAX_BURST_PERIODS:]

    def waiting_time(self, due: TimeNs) -> DurationNs:
        """Return how long a trigger that was due at this time has waited for its turn."""
        return sum(max(end - max(start, due), 0) for start, end in self.burst_periods)

    @property
    def next_check(self) -> TimeNs | None:
        return self._later[0][0] if self._later else None

    def postpone(self, name: str, run_id: int, until: TimeNs) -> None:
        heapq.heappush(self._later, (until, self._records[name][run_id].asked, name, run_id))

    def check_job(self, name: str, now: TimeNs) -> None:
        """Let the job's delayed triggers be checked now instead of at their time."""
        for run_id, record in self._records.get(name, {}).items():
            if record.is_planned and record.at > now:
                self.postpone(name, run_id, now)

    def take_due(self, now: TimeNs) -> Iterator[tuple[str, int]]:
        """Yield the delayed triggers that are to be checked, in the order of their times and then of their requests."""
        while self._later and self._later[0][0] <= now:
            yield heapq.heappop(self._later)[2:]


def _pop_nested[Key, Value](by_job: dict[str, dict[Key, Value]], name: str, key: Key) -> Value:
    value = by_job[name].pop(key)
    if not by_job[name]:
        del by_job[name]
    return value
