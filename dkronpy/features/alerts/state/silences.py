"""Computes when silences and the quiet times of channels apply. Both hold back notifications."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache, partial

from dkronpy.core.model.calendar import Blackout
from dkronpy.core.model.names import matches_any_pattern
from dkronpy.core.planner.timing.exclusions import cached_blackout_spans
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.model.silence import Silence


def silent_until(silence: Silence, now: TimeNs) -> TimeNs | None:
    """Return until when a silence applies without a break: 0 if only a success ends it, None if it doesn't apply."""
    if silence.until is not None and silence.until <= now:
        return None
    if not silence.windows:
        return silence.until or 0
    end = quiet_until(silence.windows, now)
    return min(end, silence.until or end) if end else None


def next_window(silence: Silence, now: TimeNs) -> TimeNs | None:
    """Return when the next window of a silence begins; None if none does."""
    first = next_quiet(silence.windows, now)
    return first if first is not None and (silence.until is None or first < silence.until) else None


def is_over(silence: Silence, now: TimeNs) -> bool:
    """Return whether a silence will never apply again."""
    return silent_until(silence, now) is None and next_window(silence, now) is None


class SilenceIndex:
    """Finds the few silences that may cover a job or an alarm, so that not all of them have to be tested."""

    def __init__(self, silences: Mapping[str, Silence]) -> None:
        self._by_job: dict[str, dict[str, Silence]] = {}
        for id, silence in sorted(silences.items(), key=lambda item: not item[1].taken):
            self._by_job.setdefault(silence.job, {})[id] = silence
        self._general = self._by_job.pop("", {})
        self._names = {name for silence in self._general.values() for name in silence.jobs or "*"}
        patterns = [name for name in self._names if "*" in name]
        self._matches = lru_cache(maxsize=1024)(partial(matches_any_pattern, patterns=patterns))

    def candidates(self, name: str) -> dict[str, Silence]:
        """Return the silences by id: acknowledgements, then the job's other silences, then the general silences."""
        own = self._by_job.get(name, {})
        return own | self._general if name in self._names or self._matches(name) else own


def find_active_silence(
    silences: Iterable[Silence], job: str, nodes: Sequence[str], channel: str, now: TimeNs
) -> Silence | None:
    """Return a silence that holds back a message about this job, these nodes and this channel now."""
    covering = (silence for silence in silences if silence.covers(job, nodes, channel))
    return next((silence for silence in covering if silent_until(silence, now) is not None), None)


def quiet_until(times: tuple[Blackout, ...], now: TimeNs) -> TimeNs:
    """Return when the current quiet time ends; 0 if there is none now."""
    ends = (span.covered_until(now) for span in cached_blackout_spans(times, "").parts)
    return max((end for end in ends if end is not None), default=0)


def next_quiet(times: tuple[Blackout, ...], now: TimeNs) -> TimeNs | None:
    """Return when the next quiet time begins; None if none does."""
    starts = (span.next_change(now) for span in cached_blackout_spans(times, "").parts)
    return min((start for start in starts if start is not None), default=None)
