"""Counts a job's fires per minute, at the same cost however often the job fires within a minute."""

from collections.abc import Iterator

from dkronpy.core.model.job import Job
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import count_fires, next_fire
from dkronpy.core.schedule import Schedule
from dkronpy.core.values.units import MINUTE, DurationNs, TimeNs


def count_fires_by_interval(
    job: Job, schedule: Schedule, exclusions: Exclusions, start: TimeNs, end: TimeNs, unit: DurationNs = MINUTE
) -> Iterator[tuple[int, int]]:
    """Yield the job's fires in [start, end) in groups, as (time of the first fire, number of fires).

    A group ends with its minute or other `unit`, or where a calendar may begin to exclude fires. An excluded period
    yields a count of 0, so that the caller regains control after a small amount of work."""
    fire = next_fire(job, schedule, start - 1)
    while fire is not None and fire < end:
        if (excluded := exclusions.find(job, fire)) is not None:
            yield fire, 0
            fire = next_fire(job, schedule, max(excluded.until - 1, fire))
            continue
        stop = min(fire - fire % unit + unit, end)
        following = next_fire(job, schedule, fire)
        if following is None or following >= stop:
            yield fire, 1
            fire = following
        else:
            stop = min(stop, exclusions.next_change(job, fire) or stop)
            yield fire, count_fires(job, schedule, fire - 1, stop - 1)
            fire = next_fire(job, schedule, stop - 1)
