"""Moves a fire of a job on the timeline, by rewriting the schedules that produce it."""

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.planner.timing.fires import compile_schedule
from dkronpy.core.schedule import ScheduleError, parse
from dkronpy.core.schedule.base import ShiftedSchedule
from dkronpy.core.schedule.rewriting import move_schedule
from dkronpy.core.values.units import TimeNs


def reschedule(job: Job, fire: TimeNs, to: TimeNs) -> Job:
    """Return the job with `fire` moved to `to`. Schedules without that fire stay unchanged. Raises ScheduleError."""
    schedule = compile_schedule(job)
    if job.dependency is not None or schedule.next(fire - 1) != fire:
        raise ScheduleError("the job is not due at that time: choose one of its next runs", "fire")
    # A job's `spread` shifts all its fires, but the text of its schedule has the unshifted times.
    spread = schedule.shift if job.spread and isinstance(schedule, ShiftedSchedule) else 0
    fire -= spread
    to -= spread
    name = job.hash_id or job.name

    def rewrite(text: str, timezone: str) -> str:
        if not text or parse(text, timezone, job=name, hash=job.hash).next(fire - 1) != fire:
            return text
        return move_schedule(text, timezone, fire, to, job=name, hash=job.hash)

    entries = (replace(each, schedule=rewrite(each.schedule, each.timezone or job.timezone)) for each in job.schedules)
    return replace(job, schedule=rewrite(job.schedule, job.timezone), schedules=tuple(entries))
