"""Tells a run its time zone and the local date that it works for, which its node's clock may not show."""

import functools
from datetime import date
from typing import Protocol

from dkronpy.core.model.job import Job
from dkronpy.core.model.parameter import spell_days, with_defaults
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.options.executors import needs_variables
from dkronpy.core.planner.timing.fires import with_own_zone
from dkronpy.core.schedule import Schedule
from dkronpy.core.schedule.base import BasicSchedule
from dkronpy.core.schedule.zones import DAY_SECONDS, EPOCH_ORDINAL, Zone, zone_or_utc
from dkronpy.core.values.units import SECOND, TimeNs


class KnownJobs(Protocol):
    def known_job(self, name: str) -> Job | None: ...

    def schedule(self, job: Job) -> Schedule | None: ...


def complete_env(scheduler: KnownJobs, job: Job, execution: Execution) -> dict[str, str]:
    """Return a run's own variables with the defaults of the job's parameters, and with dates for the names of days."""
    if not job.parameters:
        return execution.env
    env = with_defaults(job.parameters, execution.env)
    if not any(parameter.is_date for parameter in job.parameters):
        return env
    return spell_days(
        job.parameters, env, date.fromisoformat(build_date_env(scheduler, job, execution)["SCHEDULE_DATE"])
    )


def build_date_env(scheduler: KnownJobs, job: Job, execution: Execution) -> dict[str, str]:
    """Return the variables. A dependent job without a `timezone` has the zone of its first parent. All steps of a
    chain work for the same day."""
    if not (job.parameters or needs_variables(job.executor, job.executor_config)):
        return {}
    first, timezone, seen = job, "", set[str]()
    while (first.chain or first.parents) and first.name not in seen:  # While edits reverse them, parents form a loop.
        seen.add(first.name)
        timezone = timezone or (first.timezone if first.parents else "")
        first = scheduler.known_job(first.chain or first.parents[0]) or first
    first = with_own_zone(first, execution.chain_time)
    zone, time = _find_nominal_time(first, scheduler.schedule(first), execution.chain_time)
    chain_date = _format_date(zone, time)
    if timezone:
        zone = zone_or_utc(timezone)
    if execution.scheduled_time != execution.chain_time and not job.is_later_step:
        time = execution.scheduled_time
    return {
        "SCHEDULE_DATE": _format_date(zone, time) if job.parents else chain_date,
        "SCHEDULE_TIMEZONE": zone.name,
        "CHAIN_SCHEDULE_DATE": chain_date,
    }


def _find_nominal_time(job: Job, schedule: Schedule | None, time: TimeNs) -> tuple[Zone, TimeNs]:
    """Return the zone of the schedule that fires at `time`, and that time without the job's `spread`, which may have
    moved it past midnight."""
    if schedule is None:
        return zone_or_utc(job.timezone), time
    if isinstance(schedule, BasicSchedule) or schedule.next(time - 1) != time:
        return schedule.zone, time
    source = schedule.sources(time)[0]
    return source.schedule.zone, source.time


def _format_date(zone: Zone, time: TimeNs) -> str:
    return _format_day(zone.to_local(time // SECOND) // DAY_SECONDS)


@functools.lru_cache(16)
def _format_day(day: int) -> str:
    return date.fromordinal(EPOCH_ORDINAL + day).isoformat()
