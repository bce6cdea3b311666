"""Patterns in a job's runs: it flaps, or it takes longer each day."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import combinations
from statistics import median_low
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.alert_state import Pace
from dkronpy.core.model.outage import Flapping, Outage, Problem, Trend
from dkronpy.core.values.units import DAY, HOUR, MINUTE, SECOND

# ---- A job flaps from its third short outage on, until it has stayed well.

CLOSE: Final = 30 * HOUR
"""Outages belong together if less time (ns) lies between them. Those of nightly reboots do, those of a daily job never
do. A job that stays well for this long has stopped flapping."""
IN_A_ROW, BRIEF = 5, 3 * HOUR
"""An outage is short until this many runs have failed, or until it has lasted this long (ns)."""


def with_outage(flapping: Flapping | None, outage: Outage, now: int) -> Flapping | None:
    """Return the job's series of short outages after its newest outage."""
    count, kind = outage.count, kind_of(outage)
    if flapping is not None and flapping.ended and outage.since < flapping.failed + CLOSE:
        return flapping  # its end may not be told yet
    lasts = flapping is not None and flapping.lasts
    if outage.by_hand or not (lasts or _is_short(outage, now)):
        return flapping if lasts else None
    if flapping is not None and flapping.newest == outage.since:
        return replace(flapping, failed=outage.noticed, streak=count)
    if flapping is not None and flapping.problem is kind and outage.since < flapping.failed + CLOSE:
        longest, outages = max(flapping.longest, flapping.streak), flapping.outages + 1
        return replace(
            flapping, outages=outages, longest=longest, newest=outage.since, failed=outage.noticed, streak=count
        )
    if lasts:
        return flapping
    return Flapping(
        outage.since, 1, count, count, problem=kind, newest=outage.since, failed=outage.noticed, streak=count
    )


def is_flap(flapping: Flapping | None, outage: Outage, now: int) -> bool:
    """Return whether an outage is just one more of a job that flaps, and no sign that it stays broken."""
    return (
        flapping is not None
        and flapping.lasts
        and (flapping.newest, flapping.problem) == (outage.since, kind_of(outage))
        and _is_short(outage, now)
    )


def kind_of(outage: Outage) -> Problem:
    """A run that is lost with its node counts as missed, so that reboots hide no failures of the job itself."""
    return Problem.MISSED if outage.node else outage.problem


def _is_short(outage: Outage, now: int) -> bool:
    return outage.count < IN_A_ROW and (outage.ended or now) < outage.since + BRIEF


# ---- Runs that take longer each day.

_SPANS: Final = (30, 15, 8)
"""The numbers of days in which to look for a trend."""
_RISING: Final = 0.85
"""The share of all pairs of days in which the later one must be slower."""
_GROWTH: Final = 1.3
"""The factor by which the last three days must be slower than the first three."""
_SHORTEST: Final = 30
"""A job whose runs take fewer seconds is not watched."""
_AGAIN: Final = 60 * DAY
"""For how long (ns) a job has no further trend."""


def with_success(pace: Pace | None, took: int, now: int) -> Pace | None:
    """Return the job's pace after a run that succeeded and `took` this long (ns)."""
    if pace is None:
        return Pace(((now // DAY, took // SECOND),)) if took >= _SHORTEST * SECOND else None
    if pace.days[-1][0] >= now // DAY:
        return pace
    days = (*pace.days, (now // DAY, took // SECOND))[-_SPANS[0] :]
    trends = (_trend(days[-span:], now) for span in _SPANS if len(days) >= span and now > pace.noticed + _AGAIN)
    trend = next(filter(None, trends), None)
    return replace(pace, days=days) if trend is None else Pace(days, trend, now)


def _trend(days: Sequence[tuple[int, int]], now: int) -> Trend | None:
    took = [seconds * SECOND for _, seconds in days]
    first, last = median_low(took[:3]), median_low(took[-3:])
    pairs = list(combinations(took, 2))
    rising = sum(later > earlier for earlier, later in pairs) >= _RISING * len(pairs)
    if not rising or last < max(first * _GROWTH, first + MINUTE) or took[-1] <= took[0]:
        return None
    return Trend(now - (days[-1][0] - days[0][0]) * DAY, took[0], took[-1])
