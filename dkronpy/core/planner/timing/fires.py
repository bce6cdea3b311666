"""The fires of a job's definition, and the timeline of the next fire of every job."""

from __future__ import annotations

import heapq
from collections.abc import Callable
from typing import Final

from dkronpy.core.model.job import CatchupPolicy, Job
from dkronpy.core.model.runs.execution import Reason
from dkronpy.core.schedule import Schedule, ScheduleError, parse
from dkronpy.core.schedule.base import Part, Several, Shifted
from dkronpy.core.schedule.hashing import draw
from dkronpy.core.values.units import SECOND

ON_TIME = SECOND
"""A fire that is decided within this time (ns) is on time, whatever the catch-up policy."""


_MAX_KNOWN: Final = 1024
_known: Final[dict[int, tuple[Schedule, int, int | None]]] = {}
"""What `first_after` found last for each schedule, by its `id`: the schedule, the time, and the first fire after it."""


def compiled(job: Job) -> Schedule:
    """Return the job's schedule, which never fires if the job has none. Raises ScheduleError."""
    drawn_from = job.hash_id or job.name
    if not job.schedules and job.spread < SECOND:  # true for nearly all jobs
        return parse(job.schedule or "@manually", job.timezone, job=drawn_from, hash=job.hash)
    parts: list[Part] = []
    if job.schedule or not job.schedules:
        parts.append(Part(parse(job.schedule or "@manually", job.timezone, job=drawn_from, hash=job.hash)))
    for index, entry in enumerate(job.schedules):
        try:
            schedule = parse(entry.schedule, entry.timezone or job.timezone, job=drawn_from, hash=job.hash)
        except ScheduleError as error:
            own = error.field != "timezone" or entry.timezone
            raise ScheduleError(str(error), f"schedules.{index}.{error.field}" if own else error.field) from error
        parts.append(Part(schedule, entry.env))
    if len(parts) > 1 and any(part.schedule.grace is not None for part in parts):
        raise ScheduleError("@after has its own limit for late starts: put it into a separate job", "schedules")
    schedule = parts[0].schedule if parts[0].env == {} and len(parts) == 1 else Several(tuple(parts))
    if job.spread < SECOND:
        return schedule
    return Shifted(schedule, draw(drawn_from, "spread", job.spread // SECOND) * SECOND)


def readable_schedule(job: Job) -> Schedule | None:
    """Return the job's schedule; None if it runs after other jobs, or if this version can't read its schedule."""
    try:
        return compiled(job) if job.dependency is None else None
    except ScheduleError:
        return None


def first_after(schedule: Schedule, after: int) -> int | None:
    """Return the schedule's first fire after `after` (ns), if any.

    Remembers it: several parts of a server want to know the next fire of a new job, and jobs with equal schedules,
    which share one object, are often due at once."""
    known = _known.get(id(schedule))
    if known is not None and known[1] <= after and (known[2] is None or after < known[2]):
        return known[2]
    if len(_known) >= _MAX_KNOWN:
        _known.clear()
    fire = schedule.next(after)
    _known[id(schedule)] = schedule, after, fire
    return fire


def next_fire(job: Job, schedule: Schedule, after: int) -> int | None:
    """Return the first fire after `after` (ns) that lies within the job's `starts_at` and `expires_at`, if any."""
    if not job.scheduled:
        return None
    if job.starts_at is not None and after < job.starts_at:
        after = job.starts_at - 1
    fire = first_after(schedule, after)
    if fire is None or (job.expires_at is not None and fire > job.expires_at):
        return None
    return fire


def last_fire(job: Job, schedule: Schedule, after: int, before: int) -> int | None:
    """Return the last fire between two times (ns), if any."""
    last = next_fire(job, schedule, after)
    if last is None or last >= before:
        return None
    while before - last > 1:  # there are no fires in [before, the given `before`)
        middle = (last + before) // 2
        fire = next_fire(job, schedule, middle - 1)
        if fire is not None and fire < before:
            last = fire
        else:
            before = middle
    return last


def count_fires(job: Job, schedule: Schedule, after: int, until: int) -> int:
    """Return the number of fires in (after, until]."""
    if not job.scheduled:
        return 0
    if job.starts_at is not None:
        after = max(after, job.starts_at - 1)
    if job.expires_at is not None:
        until = min(until, job.expires_at)
    return schedule.count(after, until) if until > after else 0


def lateness(job: Job, schedule: Schedule, fire: int, now: int, newer: Callable[[], int | None]) -> Reason | None:
    """Return why a fire is too late to run at `now`, or None if it can run. `newer` returns the job's next fire that
    can run.

    An `@after` schedule has its own grace, which replaces the catch-up window."""
    late = now - fire
    if late < ON_TIME:
        return None
    grace = schedule.grace
    if late > (job.catchup.window if grace is None else grace):
        return Reason.OUTSIDE_WINDOW
    if grace is not None:
        return None
    if job.catchup.policy is CatchupPolicy.NONE:
        return Reason.NOT_WANTED
    if job.catchup.policy is CatchupPolicy.LATEST:
        latest = newer()
        if latest is not None and latest <= now:
            return Reason.SUPERSEDED
    return None


class Timeline:
    """The next fire of every job, ordered by time and job."""

    def __init__(self) -> None:
        self._jobs: dict[str, tuple[Job, Schedule, int]] = {}
        self._heap: list[tuple[int, str, int]] = []
        self._puts = 0

    def put(self, job: Job, schedule: Schedule, after: int) -> None:
        """Schedule the job by this definition, from its first fire after `after` (ns)."""
        self._puts += 1
        self._jobs[job.name] = (job, schedule, self._puts)
        fire = next_fire(job, schedule, after)
        if fire is not None:
            heapq.heappush(self._heap, (fire, job.name, self._puts))

    def schedule(self, job: Job) -> Schedule | None:
        """Return the compiled schedule if the job is scheduled by exactly this definition."""
        entry = self._jobs.get(job.name)
        return entry[1] if entry is not None and entry[0] is job else None

    def entries(self) -> list[tuple[Job, Schedule]]:
        """Return every scheduled definition."""
        return [(job, schedule) for job, schedule, _ in self._jobs.values()]

    def remove(self, name: str) -> None:
        """Remove the job, if it is there."""
        self._jobs.pop(name, None)

    def head(self) -> tuple[int, str] | None:
        """Return the next fire as (time, job)."""
        heap = self._heap
        while heap:
            time, name, put = heap[0]
            entry = self._jobs.get(name)
            if entry is not None and entry[2] == put:
                return time, name
            heapq.heappop(heap)
        return None

    def pop(self) -> tuple[int, Job, Schedule]:
        """Remove and return the next fire, and schedule the job's fire after it."""
        time, name, put = self._heap[0]
        job, schedule, _ = self._jobs[name]
        fire = next_fire(job, schedule, time)
        if fire is None:
            heapq.heappop(self._heap)
        else:
            heapq.heapreplace(self._heap, (fire, name, put))
        return time, job, schedule
