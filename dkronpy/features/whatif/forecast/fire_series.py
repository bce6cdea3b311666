"""Lists the fires of a job over a period, and compares them for two versions of the job.

The what-if forecast uses this. An `IncrementalWork` function yields often, so that other tasks can run."""

import heapq
from array import array
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, NamedTuple

from dkronpy.core.model.job import Job
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.minutes import count_fires_by_interval
from dkronpy.core.schedule import Schedule
from dkronpy.core.schedule.base import CombinedSchedule, ShiftedSchedule
from dkronpy.core.schedule.split import SplitSchedule
from dkronpy.core.values.units import MINUTE, DurationNs, TimeNs
from dkronpy.util.work import IncrementalWork

# ---- The fires of a job, by minute. Jobs with the same fires share one series.

MAX_COMPARED_MINUTES: Final = 3_000_000
"""This limit applies to the minutes with fires of all series together, and so also limits the memory."""


class FireSeries:
    """A job's fires in [start, end), without the fires that calendars exclude. `expand_series` fills it in."""

    def __init__(self, job: Job, schedule: Schedule, exclusions: Exclusions, start: TimeNs, end: TimeNs) -> None:
        self._timing = job, schedule, exclusions
        self.schedule_key = schedule_key(schedule)
        self.steps = count_fires_by_interval(job, schedule, exclusions, start, end)
        self.comparison_count = 0
        self.is_dense = False
        """Whether any minute has several fires."""
        self.first_fires = array("q")
        """The first fire of each minute that has any."""
        self._totals = array("q", [0])
        """The number of fires before each of these minutes, followed by the total."""

    def add(self, fire: TimeNs, count: int) -> None:
        total = self._totals[-1] + count
        if self.first_fires and self.first_fires[-1] // MINUTE == fire // MINUTE:
            self._totals[-1] = total
        else:
            self.first_fires.append(fire)
            self._totals.append(total)
        self.is_dense = self.is_dense or total - self._totals[-2] > 1

    def count(self, index: int) -> int:
        """Return the number of fires in the minute of `first_fires[index]`."""
        return self._totals[index + 1] - self._totals[index]

    def count_before(self, time: TimeNs) -> int:
        index = bisect_left(self.first_fires, time)
        if self.is_dense and index and self.first_fires[index - 1] // MINUTE == time // MINUTE:
            partial_minute = count_fires_by_interval(*self._timing, self.first_fires[index - 1], time)
            return self._totals[index - 1] + sum(count for _, count in partial_minute)
        return self._totals[index]

    def nth_fire(self, earlier: int) -> TimeNs:
        """Return the fire that has `earlier` fires before it. That fire must exist."""
        job, schedule, exclusions = self._timing
        index = bisect_right(self._totals, earlier) - 1
        first = self.first_fires[index]
        return [first, *exclusions.next_fires(job, schedule, first, earlier - self._totals[index])][-1]


def schedule_key(schedule: Schedule) -> Hashable:
    """Return a value that only schedules with the same fires share."""
    match schedule:
        case SplitSchedule(parts):
            return tuple((schedule_key(part.schedule), *part.env.items()) for part in parts)
        case CombinedSchedule(parts):
            return frozenset(schedule_key(part.schedule) for part in parts)
        case ShiftedSchedule(inner, shift):
            return schedule_key(inner), shift
        case _:
            return schedule


def expand_series(
    all_series: Iterable[FireSeries], end: TimeNs, has_time_left: Callable[[], bool]
) -> IncrementalWork[TimeNs]:
    """Fill in all series in the order of time, until `end` or until `has_time_left` returns false. Return the time
    before which all fires are known: `end`, or the start of a minute."""
    heap: list[tuple[int, int, int, FireSeries]] = []
    for position, series in enumerate(all_series):
        if (step := next(series.steps, None)) is not None:
            heapq.heappush(heap, (step[0], position, step[1], series))
        yield
    compared = 0
    while heap and heap[0][0] < end:
        fire, position, count, series = heap[0]
        if compared > MAX_COMPARED_MINUTES or not has_time_left():
            return fire - fire % MINUTE
        if count:
            series.add(fire, count)
            compared += series.comparison_count or 1
        if (step := next(series.steps, None)) is None:
            heapq.heappop(heap)
        else:
            heapq.heapreplace(heap, (step[0], position, step[1], series))
        yield
    return end


# ---- What happens to runs.

MAX_EXAMPLES: Final = 3


class Effect(StrEnum):
    """What a change does to a run."""

    ADDED = "added"
    """The run is new."""
    REMOVED = "removed"
    """The run no longer takes place."""
    MOVED = "moved"
    """The run is due at another time."""
    ELSEWHERE = "elsewhere"
    """A node that the run could use is away, and other nodes take its place."""
    FEWER_NODES = "fewer_nodes"
    """The run gets fewer nodes."""
    WAITING = "waiting"
    """The run starts when a node is back."""
    NO_NODE = "no_node"
    """The run gets no node in time, so it doesn't start."""


class EffectExample(NamedTuple):
    """Some affected runs, from `time` on. `to` is the time to which they move, or until which they wait."""

    time: TimeNs
    effect: Effect
    runs: int
    to: TimeNs | None = None


@dataclass(slots=True)
class EffectSummary:
    """How many runs each effect concerns, and the first examples of each."""

    counts: Counter[Effect] = field(default_factory=Counter[Effect])
    examples: dict[Effect, list[EffectExample]] = field(default_factory=dict[Effect, list[EffectExample]])
    shifts: tuple[DurationNs, DurationNs] | None = None
    """The smallest and largest distance by which runs move. A negative distance means earlier."""

    def add(self, effect: Effect, time: TimeNs, runs: int, to: TimeNs | None = None) -> None:
        self.counts[effect] += runs
        if len(examples := self.examples.setdefault(effect, [])) < MAX_EXAMPLES:
            examples.append(EffectExample(time, effect, runs, to))
        if effect is Effect.MOVED and to is not None:
            least, most = self.shifts or (to - time, to - time)
            self.shifts = min(least, to - time), max(most, to - time)

    def __or__(self, other: EffectSummary) -> EffectSummary:
        """Combine two sets of different effects."""
        return EffectSummary(self.counts + other.counts, self.examples | other.examples, self.shifts or other.shifts)


# ---- Compares two series.
#
# An old and a new fire are the same run if each is the other's nearest. If a job fires several times in a minute, its
# minutes are compared as wholes: by their number of fires and, if that is equal, by the first fire.


def compare_series(old: FireSeries | None, new: FireSeries | None, end: TimeNs) -> IncrementalWork[EffectSummary]:
    """Return which runs before `end` are added, removed or moved."""
    effects = EffectSummary()
    if old is None or new is None:
        if (only := old or new) is not None:
            for index in range(bisect_left(only.first_fires, end)):
                effects.add(Effect.REMOVED if new is None else Effect.ADDED, only.first_fires[index], only.count(index))
                yield
        return effects
    unit = MINUTE if old.is_dense or new.is_dense else 1
    for old_index, new_index in _match_minutes(old, new, end, unit):
        time, old_count = (0, 0) if old_index is None else (old.first_fires[old_index], old.count(old_index))
        to, new_count = (0, 0) if new_index is None else (new.first_fires[new_index], new.count(new_index))
        if old_count > new_count:
            effects.add(Effect.REMOVED, time, old_count - new_count)
        elif new_count > old_count:
            effects.add(Effect.ADDED, to, new_count - old_count)
        if old_count and new_count and (time != to if old_count == new_count else time // unit != to // unit):
            effects.add(Effect.MOVED, time, min(old_count, new_count), to)
        yield
    return effects


def _match_minutes(
    old: FireSeries, new: FireSeries, end: TimeNs, unit: DurationNs
) -> Iterator[tuple[int | None, int | None]]:
    """Yield the indexes of each pair of matching old and new minutes, with None for a missing partner. Times are
    rounded down to `unit`. Nothing moves unless the schedule itself has changed."""
    olds = old.first_fires
    news = new.first_fires
    last_old = bisect_left(olds, end) - 1
    last_new = bisect_left(news, end) - 1
    may_move = old.schedule_key != new.schedule_key
    old_index = new_index = 0
    while old_index <= last_old and new_index <= last_new:
        old_time = olds[old_index] // unit
        new_time = news[new_index] // unit
        # The earlier fire has no partner if either fire has a nearer match. In a tie, runs move to a later time.
        if old_time < new_time and (
            not may_move
            or (old_index < last_old and abs(olds[old_index + 1] // unit - new_time) < new_time - old_time)
            or (new_index > 0 and abs(old_time - news[new_index - 1] // unit) < new_time - old_time)
        ):
            yield old_index, None
            old_index += 1
        elif new_time < old_time and (
            not may_move
            or (new_index < last_new and abs(news[new_index + 1] // unit - old_time) <= old_time - new_time)
            or (old_index > 0 and abs(new_time - olds[old_index - 1] // unit) <= old_time - new_time)
        ):
            yield None, new_index
            new_index += 1
        else:
            yield old_index, new_index
            old_index += 1
            new_index += 1
    yield from ((index, None) for index in range(old_index, last_old + 1))
    yield from ((None, index) for index in range(new_index, last_new + 1))
