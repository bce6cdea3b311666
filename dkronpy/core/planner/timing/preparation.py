"""Builds the timeline for a new leader: each job's compiled schedule, and its first fire after the cursor.

That takes seconds to minutes for a million jobs. So a follower does it in advance, and a new leader only has to add
what has changed since."""

import logging
from collections import deque
from collections.abc import Iterable, Iterator, Mapping

from dkronpy.core.model.job import Job
from dkronpy.core.model.records import Cursor
from dkronpy.core.planner.timing.fires import compile_without_spread, next_fire, with_spread
from dkronpy.core.planner.timing.timeline import FireTimeline
from dkronpy.core.schedule import Schedule, ScheduleError
from dkronpy.core.schedule.parser import depends_on_job
from dkronpy.core.schedule.zones import Zone, default_zone
from dkronpy.core.values.units import TimeNs

log = logging.getLogger(__name__)

_QUICK_JOBS_PER_YIELD = 100
_MAX_SHARED_TIMINGS = 100_000
"""Each one-time job has a timing of its own, and remembering a million would take hundreds of megabytes."""
_FirstFire = tuple[Schedule | None, TimeNs | None]


class PreparedTimeline:
    """A timeline that follows the jobs and the cursor without deciding anything."""

    def __init__(self) -> None:
        self.timeline = FireTimeline()
        self.dependents_and_shadows: dict[str, Job] = {}
        """The leader has indexes of these jobs, and must not have to search for them."""
        self._outdated = deque[str]()
        self._zone: Zone | None = None
        self._position = 0, ""

    def invalidate(self, names: Iterable[str]) -> None:
        """Note that these jobs were created, changed or deleted."""
        self._outdated.extend(names)

    def update(self, jobs: Mapping[str, Job], cursor: Cursor) -> Iterator[None]:
        """Bring the timeline up to date, and yield whenever other tasks may run. The caller may stop at any yield, and
        the next update then does the rest."""
        position = cursor.time, cursor.job
        if self._zone is not default_zone() or position < self._position:  # A corrected clock moves the cursor back.
            self._zone = default_zone()
            self.timeline = FireTimeline()
            self.dependents_and_shadows.clear()
            self._outdated = deque(jobs)
        self._position = position
        yield from self._schedule_outdated(jobs, cursor)
        while (head := self.timeline.peek()) is not None and head <= position:
            self.timeline.put(*self.timeline.definition(head[1]), cursor.decided_until(head[1]))
            yield

    def _schedule_outdated(self, jobs: Mapping[str, Job], cursor: Cursor) -> Iterator[None]:
        """Most jobs share their timing with many others, so its schedule and first fire are only computed once."""
        shared: dict[object, _FirstFire] = {}
        while self._outdated:
            name = self._outdated.popleft()
            job = jobs.get(name)
            self.dependents_and_shadows.pop(name, None)
            if job is None:
                self.timeline.remove(name)
                yield
                continue
            key = None
            if job.parent_job or job.depends_on or job.shadow or job.chain:
                self.dependents_and_shadows[name] = job
            elif not (job.schedules or job.handover):
                timing = job.schedule, job.timezone, job.hash, job.disabled, job.starts_at, job.expires_at, job.spread
                key = timing, name <= cursor.job
            known = shared.get(key)
            schedule, fire = known or _find_first_fire(job, cursor, key, shared)
            if schedule is None:
                self.timeline.remove(name)
            elif job.spread or (fire is not None and fire <= job.since):
                self.timeline.put(job, with_spread(job, schedule), max(cursor.decided_until(name), job.since))
            else:
                self.timeline.put_at(job, schedule, fire)
            if known is None or len(self._outdated) % _QUICK_JOBS_PER_YIELD == 0:
                yield


def _find_first_fire(job: Job, cursor: Cursor, key: object, shared: dict[object, _FirstFire]) -> _FirstFire:
    """Return the job's schedule and first fire. If they also hold for other jobs, add them to `shared` under `key`."""
    if (schedule := compile_or_log(job)) is None:
        return None, None
    fire = None if job.spread else next_fire(job, schedule, cursor.decided_until(job.name))
    if key is not None and not depends_on_job(job.schedule, job.hash):
        if len(shared) >= _MAX_SHARED_TIMINGS:
            shared.clear()
        shared[key] = schedule, fire
    return schedule, fire


def compile_or_log(job: Job) -> Schedule | None:
    """Return the job's schedule without its `spread`; None if it has parents or this release can't read it."""
    try:
        return compile_without_spread(job) if job.dependency is None else None
    except ScheduleError as error:
        log.error("can't read the schedule of a stored job, so it doesn't fire: %s", error, extra={"job": job.name})
        return None
