"""Lets whoever starts a run write `today` or `yesterday` for a parameter that is a date."""

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.trigger_requests import TriggerSpec
from dkronpy.core.schedule.zones import zone_or_utc
from dkronpy.core.values.times import spell_day
from dkronpy.core.values.units import TimeNs


def with_days(spec: TriggerSpec, job: Job, now: TimeNs) -> TriggerSpec:
    """Return the request with the dates that these days have in the job's time zone."""
    names = [each.name for each in job.parameters if each.is_date and isinstance(spec.parameters.get(each.name), str)]
    if not names:
        return spec
    today = zone_or_utc(job.timezone).at(now).date()
    return replace(spec, parameters=spec.parameters | {name: spell_day(spec.parameters[name], today) for name in names})
