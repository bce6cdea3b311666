"""Times and durations for people, in a job's time zone."""

from __future__ import annotations

from collections.abc import Callable

from dkronpy.core.model.job import Job
from dkronpy.core.schedule.zones import zone_or_utc
from dkronpy.core.values.units import SECOND, show_span

_DAYS = ("Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday")
_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")

Clock = Callable[[int], str]
"""Shows a time (ns)."""


def clock(job: Job | None, now: int) -> Clock:
    """Return a clock in the job's time zone."""
    return clock_in("" if job is None else job.timezone, now)


def clock_in(timezone: str, now: int) -> Clock:
    """Return a clock in a time zone; "" is the cluster's. It shows seconds and the year only where they matter:
    `Sun 20 Dec, 02:30 CET`."""
    here = zone_or_utc(timezone)
    this_year = here.at(now).year

    def show(ns: int) -> str:
        time = here.at(ns)
        seconds = f":{time.second:02}" if time.second else ""
        year = f" {time.year}" if time.year != this_year else ""
        label = time.tzname() or "UTC"
        label = label if label.isalpha() else f"UTC{label}"  # some zones have no name but an offset
        date = f"{_DAYS[time.weekday()][:3]} {time.day} {_MONTHS[time.month - 1]}{year}"
        return f"{date}, {time.hour:02}:{time.minute:02}{seconds} {label}"

    return show


def day(job: Job | None, now: int, ns: int) -> str:
    """Show a time in the past as people say it after "since": `14:30`, `yesterday`, `Monday`, `3 Dec`."""
    here = zone_or_utc("" if job is None else job.timezone)
    time, today = here.at(ns), here.at(now)
    days = (today.date() - time.date()).days
    if days == 0:
        return f"{time.hour:02}:{time.minute:02}"
    if 0 < days < len(_DAYS):
        return "yesterday" if days == 1 else _DAYS[time.weekday()]
    return f"{time.day} {_MONTHS[time.month - 1]}" + (f" {time.year}" if time.year != today.year else "")


def span(ns: int) -> str:
    """Show a duration (ns)."""
    return show_span(max(ns, 0) / SECOND)
