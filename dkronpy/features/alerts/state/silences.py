"""Computes when silences and the quiet times of channels apply. Both hold back notifications."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from dkronpy.core.model.calendar import Blackout
from dkronpy.core.model.names import matches_any_pattern
from dkronpy.core.planner.timing.exclusions import blackout_spans, cached_blackout_spans
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.icalendar import check_rule_budget
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.util.prefix_index import PrefixIndex, prefix_of

_MAX_CACHED_NAMES: Final = 1024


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
        """The general silences, which don't name exactly one job, are under ""."""
        self._by_pattern: PrefixIndex[None, tuple[int, str, str]] | None = None
        """The position and the id of each general silence, with one of its patterns."""
        self._general_by_name: dict[str, dict[str, Silence]] = {}
        """A cache, because the index can't rule out patterns that begin with a wildcard."""
        for id, silence in silences.items():
            self.update(silence.job, id, silence)

    def update(self, job: str, id: str, silence: Silence | None) -> None:
        """Add a silence, or delete it with None. `job` is the value of `Silence.job`."""
        if silence is not None:
            self._by_job.setdefault(job, {})[id] = silence
        elif len(self._by_job[job]) > 1:
            del self._by_job[job][id]
        else:
            del self._by_job[job]
        if not job:
            self._by_pattern = None
            self._general_by_name.clear()

    def of_job(self, name: str) -> dict[str, Silence]:
        """Return the silences that name only this job, by id, with acknowledgements first."""
        own = self._by_job.get(name) if name else None
        return dict(sorted(own.items(), key=lambda item: not item[1].taken)) if own else {}

    def candidates(self, name: str, stand_ins: Sequence[str] = ()) -> dict[str, Silence]:
        """Return the silences by id: acknowledgements, then the job's other silences, then the general silences."""
        if stand_ins:
            both = self.candidates(name) | self.candidates(stand_ins[0])
            return dict(sorted(both.items(), key=lambda item: not item[1].taken))
        if not (general := self._by_job.get("")):
            return self.of_job(name)
        if name not in self._general_by_name:
            if len(self._general_by_name) >= _MAX_CACHED_NAMES:
                self._general_by_name.clear()
            self._general_by_name[name] = self._find_general(general, name)
        return self.of_job(name) | self._general_by_name[name]

    def _find_general(self, general: Mapping[str, Silence], name: str) -> dict[str, Silence]:
        if self._by_pattern is None:
            self._by_pattern = PrefixIndex()
            for position, (id, silence) in enumerate(general.items()):
                for pattern in silence.jobs or "*":
                    self._by_pattern.add((position, id, pattern), [[(None, prefix_of(pattern))]])
        found = sorted(self._by_pattern.find(None, name))
        return {id: general[id] for _, id, pattern in found if matches_any_pattern(name, [pattern])}


def find_active_silence(
    silences: Iterable[Silence],
    job: str,
    nodes: Sequence[str],
    channel: str,
    now: TimeNs,
    stand_ins: Sequence[str] = (),
) -> Silence | None:
    """Return a silence that holds back a message about this job, these nodes and this channel now."""
    covering = (silence for silence in silences if silence.covers(job, nodes, channel, stand_ins))
    return next((silence for silence in covering if silent_until(silence, now) is not None), None)


def find_blackout_errors(times: tuple[Blackout, ...], field: str) -> list[tuple[str, str]]:
    """Return the errors in a silence's windows or a channel's quiet times, which a user has written in `field`."""
    try:
        check_rule_budget({"": " ".join(each.schedule for each in times)})
        blackout_spans(times, "")
    except ScheduleError as error:
        return [(field + error.field.removeprefix("blackouts"), str(error))]
    return []


def quiet_until(times: tuple[Blackout, ...], now: TimeNs) -> TimeNs:
    """Return when the current quiet time ends; 0 if there is none now."""
    ends = (span.covered_until(now) for span in cached_blackout_spans(times, "").parts)
    return max((end for end in ends if end is not None), default=0)


def next_quiet(times: tuple[Blackout, ...], now: TimeNs) -> TimeNs | None:
    """Return when the next quiet time begins; None if none does."""
    starts = (span.next_change(now) for span in cached_blackout_spans(times, "").parts)
    return min((start for start in starts if start is not None), default=None)
