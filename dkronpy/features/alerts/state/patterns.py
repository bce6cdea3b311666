"""Detects two patterns in a job's runs that get their own kind of alert: flapping, and getting slower each day."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import combinations
from statistics import median_low
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.alert_state import Pace
from dkronpy.core.model.outage import Flapping, Outage, Problem, Trend
from dkronpy.core.values.units import DAY, HOUR, MINUTE, SECOND, DurationNs, TimeNs

# ---- A job is flapping from its third short outage on, until it has not failed for a while.

CLOSE: Final = 30 * HOUR
"""Outages that are closer together than this form a series, and a job that works for this long has stopped flapping.
The value joins the outages of nightly reboots, but never two outages of a daily job, which are two days apart."""
# An outage is short until it reaches one of these two limits.
IN_A_ROW: Final = 5
BRIEF: Final = 3 * HOUR


def with_outage(flapping: Flapping | None, outage: Outage, now: TimeNs) -> Flapping | None:
    """Return the job's series of short outages, updated with its newest outage. None means that there is no series."""
    count, kind = outage.count, kind_of(outage)
    if flapping is not None and flapping.ended and outage.since < flapping.failed + CLOSE:
        return flapping  # users may not have been notified yet that the flapping has ended
    is_flapping = flapping is not None and flapping.lasts
    if outage.by_hand or not (is_flapping or _is_short(outage, now)):
        return flapping if is_flapping else None
    if flapping is not None and flapping.newest == outage.since:
        return replace(flapping, failed=outage.noticed, streak=count)
    if flapping is not None and flapping.problem is kind and outage.since < flapping.failed + CLOSE:
        longest, outages = max(flapping.longest, flapping.streak), flapping.outages + 1
        return replace(
            flapping, outages=outages, longest=longest, newest=outage.since, failed=outage.noticed, streak=count
        )
    if is_flapping:
        return flapping
    return Flapping(
        outage.since, 1, count, count, problem=kind, newest=outage.since, failed=outage.noticed, streak=count
    )


def is_flap(flapping: Flapping | None, outage: Outage, now: TimeNs) -> bool:
    """Return whether an outage is just another short outage of a flapping job."""
    return (
        flapping is not None
        and flapping.lasts
        and (flapping.newest, flapping.problem) == (outage.since, kind_of(outage))
        and _is_short(outage, now)
    )


def kind_of(outage: Outage) -> Problem:
    """Classify an outage. A run that is lost with its node counts as missed, so that reboots hide no real failures."""
    return Problem.MISSED if outage.node else outage.problem


def _is_short(outage: Outage, now: TimeNs) -> bool:
    return outage.count < IN_A_ROW and (outage.ended or now) < outage.since + BRIEF


# ---- Runs that take longer each day.

_TREND_WINDOWS_DAYS: Final = (30, 15, 8)
_MIN_RISING_SHARE: Final = 0.85
"""The share of all pairs of days in which the later one must be slower."""
_MIN_GROWTH_FACTOR: Final = 1.3
"""The factor by which the last three days must be slower than the first three."""
_MIN_TRACKED_SECONDS: Final = 30
"""A job's durations are only tracked once a run has taken this long."""
_TREND_COOLDOWN_NS: Final = 60 * DAY
"""After a trend was found, no further trend of that job is reported for this long."""


def with_success(durations: Pace | None, took: DurationNs, now: TimeNs) -> Pace | None:
    """Record the duration of each day's first successful run, and look for an upward trend."""
    if durations is None:
        return Pace(((now // DAY, took // SECOND),)) if took >= _MIN_TRACKED_SECONDS * SECOND else None
    if durations.days[-1][0] >= now // DAY:
        return durations
    days = (*durations.days, (now // DAY, took // SECOND))[-_TREND_WINDOWS_DAYS[0] :]
    if now <= durations.noticed + _TREND_COOLDOWN_NS:
        return replace(durations, days=days)
    trends = (_find_trend(days[-span:], now) for span in _TREND_WINDOWS_DAYS if len(days) >= span)
    trend = next(filter(None, trends), None)
    return replace(durations, days=days) if trend is None else Pace(days, trend, now)


def _find_trend(days: Sequence[tuple[int, int]], now: TimeNs) -> Trend | None:
    took = [seconds * SECOND for _, seconds in days]
    first, last = median_low(took[:3]), median_low(took[-3:])
    pairs = list(combinations(took, 2))
    rising = sum(later > earlier for earlier, later in pairs) >= _MIN_RISING_SHARE * len(pairs)
    if not rising or last < max(first * _MIN_GROWTH_FACTOR, first + MINUTE) or took[-1] <= took[0]:
        return None
    return Trend(now - (days[-1][0] - days[0][0]) * DAY, took[0], took[-1])
