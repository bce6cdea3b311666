"""The runs of a job over a period, and how those of two versions differ."""

from __future__ import annotations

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
from dkronpy.core.planner.timing.minutes import bursts
from dkronpy.core.schedule import Schedule
from dkronpy.core.schedule.base import Several, Shifted
from dkronpy.core.values.units import MINUTE
from dkronpy.util.work import Work

# ---- The runs of a job, by minute. Jobs that fire alike share them.

MAX_COMPARED: Final = 3_000_000
"""How many minutes with fires are compared, in all. This limits the memory, too."""


class Course:
    """The fires that a job's schedule has in [start, end), without excluded ones, as far as `trace` has found them."""

    def __init__(self, job: Job, schedule: Schedule, exclusions: Exclusions, start: int, end: int) -> None:
        self._timing = job, schedule, exclusions
        self.rule = rule_of(schedule)
        self.steps = bursts(job, schedule, exclusions, start, end)
        self.readers = 0
        """How many comparisons read it."""
        self.dense = False
        """Whether it has several fires in one minute."""
        self.firsts = array("q")
        """The first fire (ns) of each minute that has any."""
        self._totals = array("q", [0])
        """How many fires come before each of these minutes, and at last how many there are."""

    def add(self, fire: int, count: int) -> None:
        total = self._totals[-1] + count
        if self.firsts and self.firsts[-1] // MINUTE == fire // MINUTE:
            self._totals[-1] = total
        else:
            self.firsts.append(fire)
            self._totals.append(total)
        self.dense = self.dense or total - self._totals[-2] > 1

    def count(self, index: int) -> int:
        """Return the number of fires in the minute of `firsts[index]`."""
        return self._totals[index + 1] - self._totals[index]

    def before(self, time: int) -> int:
        """Return the number of fires before a time (ns)."""
        index = bisect_left(self.firsts, time)
        if self.dense and index and self.firsts[index - 1] // MINUTE == time // MINUTE:
            return self._totals[index - 1] + sum(
                count for _, count in bursts(*self._timing, self.firsts[index - 1], time)
            )
        return self._totals[index]

    def fire(self, earlier: int) -> int:
        """Return the fire (ns) that has this many before it. It must exist."""
        job, schedule, exclusions = self._timing
        index = bisect_right(self._totals, earlier) - 1
        first = self.firsts[index]
        return [first, *exclusions.next_fires(job, schedule, first, earlier - self._totals[index])][-1]


def rule_of(schedule: Schedule) -> Hashable:
    """Return a value that only schedules with the same fires share."""
    match schedule:
        case Several(parts):
            return frozenset(rule_of(part.schedule) for part in parts)
        case Shifted(inner, shift):
            return rule_of(inner), shift
        case _:
            return schedule


def trace(courses: Iterable[Course], end: int, patient: Callable[[], bool]) -> Work[int]:
    """Find the fires of all courses in the order of time, until `end` or for as long as the caller is `patient`. Return
    the time (ns) before which all are known: `end`, or the start of a minute."""
    heap: list[tuple[int, int, int, Course]] = []
    for place, course in enumerate(courses):
        if (step := next(course.steps, None)) is not None:
            heapq.heappush(heap, (step[0], place, step[1], course))
        yield
    compared = 0
    while heap and heap[0][0] < end:
        fire, place, count, course = heap[0]
        if compared > MAX_COMPARED or not patient():
            return fire - fire % MINUTE
        if count:
            course.add(fire, count)
            compared += course.readers or 1
        if (step := next(course.steps, None)) is None:
            heapq.heappop(heap)
        else:
            heapq.heapreplace(heap, (step[0], place, step[1], course))
        yield
    return end


# ---- What happens to runs.

SAMPLED: Final = 3
"""How many examples a job has of each effect."""


class Effect(StrEnum):
    """What a change does to a run."""

    ADDED = "added"
    """It comes."""
    REMOVED = "removed"
    """It goes."""
    MOVED = "moved"
    """It is due at another time."""
    ELSEWHERE = "elsewhere"
    """A node that it could use is away, and others take its place."""
    FEWER_NODES = "fewer_nodes"
    """It runs on fewer nodes."""
    WAITING = "waiting"
    """It starts when a node is back."""
    NO_NODE = "no_node"
    """It gets no node in time, so it doesn't run."""


class Example(NamedTuple):
    """Some runs from `time` (ns) on. `to`: where it moves, or until when it waits."""

    time: int
    effect: Effect
    runs: int
    to: int | None = None


@dataclass(slots=True)
class Effects:
    """How many runs each effect concerns, and the first examples of each."""

    counts: Counter[Effect] = field(default_factory=Counter[Effect])
    examples: dict[Effect, list[Example]] = field(default_factory=dict[Effect, list[Example]])
    shifts: tuple[int, int] | None = None
    """The least and the most (ns) by which runs move. Negative is earlier."""

    def add(self, effect: Effect, time: int, runs: int, to: int | None = None) -> None:
        self.counts[effect] += runs
        if len(examples := self.examples.setdefault(effect, [])) < SAMPLED:
            examples.append(Example(time, effect, runs, to))
        if effect is Effect.MOVED and to is not None:
            least, most = self.shifts or (to - time, to - time)
            self.shifts = min(least, to - time), max(most, to - time)

    def __or__(self, other: Effects) -> Effects:
        """Combine two sets of different effects."""
        return Effects(self.counts + other.counts, self.examples | other.examples, self.shifts or other.shifts)


# ---- Compares two courses.
#
# An old and a new fire are the same run if each is the other's nearest. If a job fires several times in a minute, its
# minutes are compared as wholes: by their number of fires and, if that is equal, by the first fire.


def differences(old: Course | None, new: Course | None, end: int) -> Work[Effects]:
    """Return the runs before `end` (ns) that come, go or move."""
    effects = Effects()
    if old is None or new is None:
        if (only := old or new) is not None:
            for index in range(bisect_left(only.firsts, end)):
                effects.add(Effect.REMOVED if new is None else Effect.ADDED, only.firsts[index], only.count(index))
                yield
        return effects
    unit = MINUTE if old.dense or new.dense else 1
    for here, there in _partners(old, new, end, unit):
        time, had = (0, 0) if here is None else (old.firsts[here], old.count(here))
        to, has = (0, 0) if there is None else (new.firsts[there], new.count(there))
        if had > has:
            effects.add(Effect.REMOVED, time, had - has)
        elif has > had:
            effects.add(Effect.ADDED, to, has - had)
        if had and has and (time != to if had == has else time // unit != to // unit):
            effects.add(Effect.MOVED, time, min(had, has), to)
        yield
    return effects


def _partners(old: Course, new: Course, end: int, unit: int) -> Iterator[tuple[int | None, int | None]]:
    """Yield the indexes of each old and new minute that belong together, with None for a missing partner. Times are
    compared in whole units (ns). Nothing moves unless the schedule itself has changed."""
    olds, news = old.firsts, new.firsts
    last_old, last_new = bisect_left(olds, end) - 1, bisect_left(news, end) - 1
    may_move = old.rule != new.rule
    here = there = 0
    while here <= last_old and there <= last_new:
        was, now = olds[here] // unit, news[there] // unit
        # The earlier one has no partner if either of the two has a nearer one. In a tie, runs move to a later time.
        if was < now and (
            not may_move
            or (here < last_old and abs(olds[here + 1] // unit - now) < now - was)
            or (there > 0 and abs(was - news[there - 1] // unit) < now - was)
        ):
            yield here, None
            here += 1
        elif now < was and (
            not may_move
            or (there < last_new and abs(news[there + 1] // unit - was) <= was - now)
            or (here > 0 and abs(now - olds[here - 1] // unit) <= was - now)
        ):
            yield None, there
            there += 1
        else:
            yield here, there
            here, there = here + 1, there + 1
    yield from ((index, None) for index in range(here, last_old + 1))
    yield from ((None, index) for index in range(there, last_new + 1))
