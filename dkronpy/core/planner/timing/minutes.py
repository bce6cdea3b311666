"""Counts a job's fires minute by minute, so that a job that fires each second is no more work than one that fires each
minute."""

from __future__ import annotations

from collections.abc import Iterator

from dkronpy.core.model.job import Job
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import count_fires, next_fire
from dkronpy.core.schedule import Schedule
from dkronpy.core.values.units import MINUTE


def bursts(
    job: Job, schedule: Schedule, exclusions: Exclusions, start: int, end: int, unit: int = MINUTE
) -> Iterator[tuple[int, int]]:
    """Yield the job's fires in [start, end) as (time in ns, how many fires begin with this one).

    A burst ends with its minute or other `unit` (ns), or where an exclusion may begin. Excluded fires come as a burst
    of 0, so the work between two bursts is always small."""
    fire = next_fire(job, schedule, start - 1)
    while fire is not None and fire < end:
        if (excluded := exclusions.at(job, fire)) is not None:
            yield fire, 0
            fire = next_fire(job, schedule, max(excluded.until - 1, fire))
            continue
        stop = min(fire - fire % unit + unit, end)
        following = next_fire(job, schedule, fire)
        if following is None or following >= stop:
            yield fire, 1
            fire = following
        else:
            stop = min(stop, exclusions.change(job, fire) or stop)
            yield fire, count_fires(job, schedule, fire - 1, stop - 1)
            fire = next_fire(job, schedule, stop - 1)
