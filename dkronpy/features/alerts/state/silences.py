"""When silences and quiet times apply."""

from __future__ import annotations

import functools
from collections.abc import Iterable, Sequence

from dkronpy.core.model.calendar import Blackout
from dkronpy.core.planner.timing.exclusions import blackout_spans
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.spans import Spans
from dkronpy.core.schedule.zones import Zone, default_zone
from dkronpy.features.alerts.model.silence import Silence


def silent_until(silence: Silence, now: int) -> int | None:
    """Return until when (ns) a silence applies without a break; 0 if only a success ends it, and None if it doesn't
    apply now."""
    if silence.until is not None and silence.until <= now:
        return None
    if not silence.windows:
        return silence.until or 0
    end = quiet_until(silence.windows, now)
    return min(end, silence.until or end) if end else None


def next_window(silence: Silence, now: int) -> int | None:
    """Return when (ns) the next window of a silence begins; None if none does."""
    first = next_quiet(silence.windows, now)
    return first if first is not None and (silence.until is None or first < silence.until) else None


def is_over(silence: Silence, now: int) -> bool:
    """Return whether a silence will never apply again."""
    return silent_until(silence, now) is None and next_window(silence, now) is None


def silencing(silences: Iterable[Silence], job: str, nodes: Sequence[str], channel: str, now: int) -> Silence | None:
    """Return a silence that holds back a message now. The arguments are those of `Silence.covers`."""
    return next(
        (one for one in silences if one.covers(job, nodes, channel) and silent_until(one, now) is not None), None
    )


def quiet_until(times: tuple[Blackout, ...], now: int) -> int:
    """Return when (ns) the current one of these times ends; 0 if there is none now."""
    return max((until for span in _spans(times, default_zone()) if (until := span.until(now)) is not None), default=0)


def next_quiet(times: tuple[Blackout, ...], now: int) -> int | None:
    """Return when (ns) the next one of these times begins; None if none does."""
    return min(
        (start for span in _spans(times, default_zone()) if (start := span.change(now)) is not None), default=None
    )


@functools.lru_cache(maxsize=1024)
def _spans(times: tuple[Blackout, ...], _default: Zone) -> tuple[Spans, ...]:
    """Return the spans of the times, which are cached for each default zone."""
    try:
        return blackout_spans(times, "")
    except ScheduleError:  # checked when it was written, perhaps by a newer version
        return ()
