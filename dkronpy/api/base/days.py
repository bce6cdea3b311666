"""Whoever starts a run means their own `today` or `yesterday`, even if the run is for another time."""

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.parameter import spell_days
from dkronpy.core.model.trigger_requests import TriggerSpec
from dkronpy.core.schedule.zones import zone_or_utc
from dkronpy.core.values.units import TimeNs


def with_days(spec: TriggerSpec, job: Job, now: TimeNs) -> TriggerSpec:
    """Return the request with the dates that these days have in the job's time zone."""
    today = zone_or_utc(job.timezone).at(now).date()
    return replace(spec, parameters=spell_days(job.parameters, spec.parameters, today))
