"""Keeps the next fire (due time) of every job in order."""

from __future__ import annotations

import heapq

import msgspec

from dkronpy.core.model.job import Job
from dkronpy.core.planner.timing.fires import next_fire
from dkronpy.core.schedule import Schedule
from dkronpy.core.values.units import TimeNs


class _Entry(msgspec.Struct, gc=False):
    job: Job
    schedule: Schedule
    fire: TimeNs | None


class FireTimeline:
    """The next fire of every job, ordered by time and job."""

    def __init__(self) -> None:
        self._entries: dict[str, _Entry] = {}
        self._names: dict[TimeNs, list[str]] = {}
        """A heap of names for each time. They are removed lazily, so a job may no longer fire at that time."""
        self._times: list[TimeNs] = []
        """A heap of the keys of `_names`."""

    def put(self, job: Job, schedule: Schedule, after: TimeNs) -> None:
        """Schedule the job by this definition, from its first fire after `after`."""
        self.put_at(job, schedule, next_fire(job, schedule, after))

    def put_at(self, job: Job, schedule: Schedule, fire: TimeNs | None) -> None:
        """Like `put`, for a caller that knows the first fire."""
        self._entries[job.name] = _Entry(job, schedule, fire)
        if fire is None:
            return
        if (names := self._names.get(fire)) is None:
            self._names[fire] = [job.name]
            heapq.heappush(self._times, fire)
        else:
            heapq.heappush(names, job.name)

    def schedule(self, job: Job) -> Schedule | None:
        """Return the compiled schedule if the job is scheduled by exactly this definition."""
        entry = self._entries.get(job.name)
        return entry.schedule if entry is not None and entry.job is job else None

    def remove(self, name: str) -> None:
        self._entries.pop(name, None)

    def peek(self) -> tuple[TimeNs, str] | None:
        """Return the next fire as (time, job)."""
        while self._times:
            time = self._times[0]
            names = self._names[time]
            while names:
                entry = self._entries.get(names[0])
                if entry is not None and entry.fire == time:
                    return time, names[0]
                heapq.heappop(names)
            del self._names[heapq.heappop(self._times)]
        return None

    def take(self) -> tuple[TimeNs, Job, Schedule]:
        """Remove and return the next fire. The job has no further fires until it is `put` again. Call `peek` first."""
        time = self._times[0]
        entry = self._entries[heapq.heappop(self._names[time])]
        entry.fire = None
        return time, entry.job, entry.schedule

    def pop(self) -> tuple[TimeNs, Job, Schedule]:
        """Like `take`, but schedule the job's following fire."""
        time, job, schedule = self.take()
        self.put_at(job, schedule, next_fire(job, schedule, time))
        return time, job, schedule
