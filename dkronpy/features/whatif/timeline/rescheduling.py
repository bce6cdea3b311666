"""Moves a fire of a job by rewriting the schedules that cause it."""

from __future__ import annotations

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.planner.timing.fires import compiled
from dkronpy.core.schedule import ScheduleError, parse
from dkronpy.core.schedule.base import Shifted
from dkronpy.core.schedule.rewriting import moved


def rescheduled(job: Job, fire: int, to: int) -> Job:
    """Return the job with its fire at `fire` moved to `to` (ns). Of several schedules, only those change that have this
    fire. Raises ScheduleError."""
    schedule = compiled(job)
    if job.dependency is not None or schedule.next(fire - 1) != fire:
        raise ScheduleError("the job has no fire at that time: choose one of its next fires", "fire")
    spread = schedule.shift if job.spread and isinstance(schedule, Shifted) else 0
    fire, to, name = fire - spread, to - spread, job.hash_id or job.name

    def rewritten(text: str, timezone: str) -> str:
        if not text or parse(text, timezone, job=name, hash=job.hash).next(fire - 1) != fire:
            return text
        return moved(text, timezone, fire, to, job=name, hash=job.hash)

    entries = (
        replace(each, schedule=rewritten(each.schedule, each.timezone or job.timezone)) for each in job.schedules
    )
    return replace(job, schedule=rewritten(job.schedule, job.timezone), schedules=tuple(entries))
