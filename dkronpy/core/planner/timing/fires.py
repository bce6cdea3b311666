"""Computes a job's fires."""

from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import MAX_DEFAULT_WINDOW_NS, MIN_DEFAULT_WINDOW_NS, CatchupPolicy, Job
from dkronpy.core.model.runs.execution import Reason
from dkronpy.core.schedule import Schedule, ScheduleError, env_at, parse
from dkronpy.core.schedule.base import CombinedSchedule, SchedulePart, ShiftedSchedule, upcoming_fires
from dkronpy.core.schedule.hashing import hash_in_range
from dkronpy.core.schedule.split import SplitSchedule, find_disputed
from dkronpy.core.schedule.zones import default_zone
from dkronpy.core.values.units import SECOND, DurationNs, TimeNs

ON_TIME_TOLERANCE_NS = SECOND
"""A fire that is decided within this time is on time, whatever the catch-up policy."""

TOO_LATE_REASONS: Final = frozenset({Reason.OUTSIDE_WINDOW, Reason.SUPERSEDED, Reason.NOT_WANTED})
_MAX_CACHED_SCHEDULES: Final = 4096
_next_fire_cache: Final[dict[int, tuple[Schedule, int, int | None]]] = {}
"""By a schedule's `id`: the schedule (so that the id is not reused), a time, and the first fire after that time."""


def compile_schedule(job: Job) -> Schedule:
    """Return the job's schedule, which never fires if the job has none. Raises ScheduleError."""
    return with_spread(job, compile_without_spread(job))


def compile_without_spread(job: Job) -> Schedule:
    """Like `compile_schedule`, but without the job's own delay."""
    hash_seed = job.hash_id or job.name
    if job.schedules:
        return _combine_schedules(job, hash_seed)
    return parse(job.schedule or "@manually", job.timezone, job=hash_seed, hash=job.hash)


def with_spread(job: Job, schedule: Schedule) -> Schedule:
    """Delay a schedule by the part of the job's `spread` that its name selects."""
    if job.spread < SECOND:
        return schedule
    return ShiftedSchedule(schedule, hash_in_range(job.hash_id or job.name, "spread", job.spread // SECOND) * SECOND)


def _combine_schedules(job: Job, hash_seed: str) -> Schedule:
    parts: list[SchedulePart] = []
    if job.schedule:
        parts.append(SchedulePart(parse(job.schedule, job.timezone, job=hash_seed, hash=job.hash)))
    for index, entry in enumerate(job.schedules):
        try:
            schedule = parse(entry.schedule, entry.timezone or job.timezone, job=hash_seed, hash=job.hash)
        except ScheduleError as error:
            is_entry_error = error.field != "timezone" or entry.timezone
            field = f"schedules.{index}.{error.field}" if is_entry_error else error.field
            raise ScheduleError(str(error), field) from error
        parts.append(SchedulePart(schedule, entry.env))
    if len(parts) > 1 and any(part.schedule.grace is not None for part in parts):
        raise ScheduleError("@after has its own limit for late starts: put it into a separate job", "schedules")
    if split_span(job):
        return SplitSchedule(tuple(parts))
    return parts[0].schedule if parts[0].env == {} and len(parts) == 1 else CombinedSchedule(tuple(parts))


def split_span(job: Job) -> DurationNs:
    """Return how far apart the job's fires for one instant can be: see `SplitSchedule`. None is newer than another."""
    return len(job.schedules) if job.schedules and find_disputed(entry.env for entry in job.schedules) else 0


def readable_schedule(job: Job) -> Schedule | None:
    """Return the job's schedule; None if it runs after other jobs, or if this version can't read its schedule."""
    try:
        return compile_schedule(job) if job.dependency is None else None
    except ScheduleError:
        return None


def with_own_zone(job: Job, time: TimeNs) -> Job:
    """Return the definition for a time that may lie before the job's creation. The cluster may have had another zone
    then, which the job has never had."""
    if job.timezone or time >= job.created:
        return job
    zone = default_zone()
    name = zone.name_at(job.created // SECOND + 1)  # A new zone applies from the next whole second.
    return job if name == zone.name_at(time // SECOND) else replace(job, timezone=name)


def has_one_fire_left(job: Job) -> bool:
    """Return whether the schedule fires exactly once after the job's last edit."""
    schedule = readable_schedule(job)
    return schedule is not None and len(upcoming_fires(schedule, job.since, 2)) == 1


def is_follow_up(old: Job | None, new: Job) -> bool:
    """Return whether an edit sets a new one-time schedule, which fires even if the job is ephemeral and finished."""
    return old is not None and old.schedule != new.schedule and has_one_fire_left(new)


def cached_next_fire(schedule: Schedule, after: TimeNs) -> TimeNs | None:
    """Return the schedule's first fire after a time, if any. The result is cached, because several parts of a server
    ask for a new job's next fire, and jobs with equal schedules share one object and are due at the same time."""
    if type(schedule) is ShiftedSchedule:  # Each job has its own delay, but they share what is delayed.
        return schedule.delay(cached_next_fire(schedule.schedule, after - schedule.shift))
    cached = _next_fire_cache.get(id(schedule))
    if cached is not None and cached[1] <= after and (cached[2] is None or after < cached[2]):
        return cached[2]
    if len(_next_fire_cache) >= _MAX_CACHED_SCHEDULES:
        _next_fire_cache.clear()
    fire = schedule.next(after)
    _next_fire_cache[id(schedule)] = schedule, after, fire
    return fire


def next_fire(job: Job, schedule: Schedule, after: TimeNs) -> TimeNs | None:
    """Return the first fire after `after` that lies within the job's `starts_at` and `expires_at`, if any."""
    if not job.is_scheduled:
        return None
    if job.starts_at is not None and after < job.starts_at:
        after = job.starts_at - 1
    fire = cached_next_fire(schedule, after)
    if fire is None or (job.expires_at is not None and job.has_expired(fire - split_span(job))):
        return None
    return fire


def last_fire(job: Job, schedule: Schedule, after: TimeNs, before: TimeNs) -> TimeNs | None:
    """Return the last fire between two times, if any."""
    last = next_fire(job, schedule, after)
    if last is None or last >= before:
        return None
    # Schedules can only search forwards, so this is a binary search: the result always lies in [last, before).
    while before - last > 1:
        middle = (last + before) // 2
        fire = next_fire(job, schedule, middle - 1)
        if fire is not None and fire < before:
            last = fire
        else:
            before = middle
    return last


def count_fires(job: Job, schedule: Schedule, after: TimeNs, until: TimeNs) -> int:
    """Return the number of fires in (after, until]."""
    if not job.is_scheduled:
        return 0
    if job.starts_at is not None:
        after = max(after, job.starts_at - 1)
    if job.expires_at is not None:
        until = min(until, job.expires_at + split_span(job))
    return schedule.count(after, until) if until > after else 0


def catchup_window(job: Job, schedule: Schedule | None, fire: TimeNs) -> DurationNs:
    """Return how late a fire may start. An `@after` schedule has a limit of its own."""
    if schedule is not None and schedule.grace is not None:
        return schedule.grace
    if job.catchup.window is not None:
        return job.catchup.window
    following = None if schedule is None else cached_next_fire(schedule, fire + split_span(job))
    if following is None:
        return MAX_DEFAULT_WINDOW_NS
    return min(max((following - fire) // 2, MIN_DEFAULT_WINDOW_NS), MAX_DEFAULT_WINDOW_NS)


def too_late_reason(
    job: Job, schedule: Schedule, fire: TimeNs, now: TimeNs, find_newer_fire: Callable[[], TimeNs | None]
) -> Reason | None:
    """Return why a fire is too late to run at `now`, or None if it can run. `find_newer_fire` returns the job's next
    fire that can run. The catch-up policy doesn't apply to an `@after` schedule."""
    late = now - fire
    if late < ON_TIME_TOLERANCE_NS:
        return None
    if late > catchup_window(job, schedule, fire):
        return Reason.OUTSIDE_WINDOW
    if schedule.grace is not None:
        return None
    if job.catchup.policy is CatchupPolicy.NONE:
        return Reason.NOT_WANTED
    if job.catchup.policy is CatchupPolicy.LATEST:
        latest = find_newer_fire()
        if latest is not None and latest <= now:
            return Reason.SUPERSEDED
    return None


def schedule_env(job: Job, fire: TimeNs) -> dict[str, str]:
    """Return the environment that the job's schedules add to this fire."""
    if not any(entry.env for entry in job.schedules):
        return {}
    try:
        return env_at(compile_schedule(job), fire)
    except ScheduleError:
        return {}  # This release can't read the job's schedules.
