"""Keeps the next fire of every job in order."""

import heapq
from collections import Counter, defaultdict
from typing import Final

import msgspec

from dkronpy.core.model.job import Job
from dkronpy.core.planner.timing.fires import next_fire
from dkronpy.core.schedule import Schedule
from dkronpy.core.values.units import TimeNs

MIN_BURST_FIRES: Final = 500
"""This many fires with the same time are a burst. When it has grown by as many fires of similar jobs, further ones are
its bulk. That only affects the order in which due fires enter the fair queue."""

Position = tuple[TimeNs, str]
"""A fire's time and job, by which fires are ordered."""


class _Entry(msgspec.Struct, gc=False):
    job: Job
    schedule: Schedule
    fire: TimeNs | None


class _FireHeap:
    """Positions in order. They are removed lazily, when `entries` shows that the job no longer fires at that time."""

    def __init__(self, entries: dict[str, _Entry], bulk: _FireHeap | None = None) -> None:
        self._entries = entries
        self._bulk = bulk
        """The heap to which this one passes on the bulk of each burst."""
        self._names: dict[TimeNs, list[str]] = {}
        """A heap of names for each time."""
        self._times: list[TimeNs] = []
        """A heap of the keys of `_names`, and of some former ones."""
        self._similar_counts = defaultdict[TimeNs, Counter[object]](Counter)

    def push(self, time: TimeNs, job: Job) -> None:
        if (names := self._names.get(time)) is None:
            self._names[time] = [job.name]
            heapq.heappush(self._times, time)
        elif self._bulk and len(names) >= MIN_BURST_FIRES and self._count_similar(time, job) > MIN_BURST_FIRES:
            self._bulk.push(time, job)
        else:
            heapq.heappush(names, job.name)

    def _count_similar(self, time: TimeNs, job: Job) -> int:
        """Count one more fire of a burst, and return how many of those are like it."""
        counts = self._similar_counts[time]
        kind = job.schedule, job.priority, job.notify.level
        counts[kind] += 1
        return counts[kind]

    def peek(self) -> Position | None:
        while self._times:
            if name := self.trim(self._times[0]):
                return self._times[0], name
            heapq.heappop(self._times)
        return None

    def trim(self, time: TimeNs) -> str:
        """Remove the first names of this time as long as they are outdated. Return the next, or "" if none is left."""
        names = self._names.get(time)
        while names:
            entry = self._entries.get(names[0])
            if entry is not None and entry.fire == time:
                return names[0]
            heapq.heappop(names)
        self._names.pop(time, None)
        self._similar_counts.pop(time, None)
        return ""

    def pop(self) -> None:
        """Remove the position that `peek` has returned."""
        heapq.heappop(self._names[self._times[0]])


class FireTimeline:
    """The next fire of every job, ordered by time and job."""

    def __init__(self) -> None:
        self._entries: dict[str, _Entry] = {}
        self._bulk = _FireHeap(self._entries)
        """The bulk of each burst is kept apart, because finding the other fires among it would take seconds."""
        self._ordinary = _FireHeap(self._entries, self._bulk)
        self._enqueued = _FireHeap(self._entries)
        """The fires that wait in the fair queue."""
        self._bulk_seen_at: TimeNs = 0
        self.claims: dict[str, int] = {}
        """The `Ticket.claim` of each job's fires."""

    def put(self, job: Job, schedule: Schedule, after: TimeNs) -> None:
        """Schedule the job by this definition, from its first fire after `after`."""
        self.put_at(job, schedule, next_fire(job, schedule, after))

    def advance(self, job: Job, schedule: Schedule, first: TimeNs, last: TimeNs) -> None:
        """Note that the job's fires from `first` to `last` are decided."""
        self.put(job, schedule, last)
        self._enqueued.trim(first)  # `peek` may not get there for hours, while an older fire waits.

    def put_at(self, job: Job, schedule: Schedule, fire: TimeNs | None) -> None:
        """Like `put`, for a caller that knows the first fire."""
        self._entries[job.name] = _Entry(job, schedule, fire)
        if fire is not None:
            self._ordinary.push(fire, job)

    def schedule(self, job: Job) -> Schedule | None:
        """Return the compiled schedule if the job is scheduled by exactly this definition."""
        entry = self._entries.get(job.name)
        return entry.schedule if entry is not None and entry.job is job else None

    def remove(self, name: str) -> None:
        self._entries.pop(name, None)
        self.claims.pop(name, None)

    def peek(self) -> Position | None:
        """Return the oldest undecided fire."""
        oldest = self._ordinary.peek()
        for position in (self._bulk.peek(), self._enqueued.peek()):
            if position is not None and (oldest is None or position < oldest):
                oldest = position
        return oldest

    def is_due(self, now: TimeNs) -> bool:
        head = self.peek()
        return head is not None and head[0] <= now

    def next_of(self, name: str) -> TimeNs | None:
        entry = self._entries.get(name)
        return None if entry is None else entry.fire

    def hand_out(self, now: TimeNs, *, in_order: bool) -> tuple[Job, TimeNs] | None:
        """Return a due fire for the fair queue. `in_order`, that is the oldest undecided one, unless it is there
        already. Otherwise, the bulk of a burst comes after all other due fires."""
        oldest = self.peek() if in_order else None
        for heap in (self._ordinary, self._bulk):
            if (position := heap.peek()) is not None and position[0] <= now and oldest in (None, position):
                heap.pop()
                job = self._entries[position[1]].job
                self._enqueued.push(position[0], job)
                return job, position[0]
        return None

    def has_new_bulk(self, now: TimeNs) -> bool:
        """Return whether the bulk of a burst has come due since the last call that returned True."""
        head = self._bulk.peek()
        is_new = head is not None and self._bulk_seen_at < head[0] <= now
        if is_new:
            self._bulk_seen_at = now
        return is_new

    def definition(self, name: str) -> tuple[Job, Schedule]:
        """Return what the job is scheduled by. Its fire stays until the job is `put` again."""
        entry = self._entries[name]
        return entry.job, entry.schedule
