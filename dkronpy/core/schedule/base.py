"""The `Schedule` interface, which computes fires, and its simple implementations."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import islice
from math import inf
from typing import Final, Protocol

import msgspec
from msgspec.structs import replace

from dkronpy.core.schedule.zones import LAST_SECOND, Zone
from dkronpy.core.values.units import SECOND, DurationNs, TimeNs


class Schedule(Protocol):
    """A rule for when to fire. Schedules are immutable, hashable and thread-safe."""

    @property
    def zone(self) -> Zone:
        """The time zone that the schedule follows and in which its fires are shown."""

    @property
    def grace(self) -> DurationNs | None:
        """How late a fire may still start, or None if the job's catch-up setting decides that."""

    def next(self, after: TimeNs) -> TimeNs | None:
        """Return the first fire after ``after``; None if there is none before 2262, where 64-bit ns end."""

    def count(self, after: TimeNs, until: TimeNs) -> int:
        """Return the number of fires in (``after``, ``until``]."""

    @property
    def has_fast_count(self) -> bool:
        """Whether ``count`` is computed by arithmetic. Otherwise it steps through the fires, which can be slow."""

    @property
    def size(self) -> int:
        """The number of expressions and rules that ``next`` asks, as a measure of its cost."""

    def sources(self, fire: TimeNs) -> Sequence[FireSource]:
        """Return the basic schedules behind the fire at ``fire``. The first one is the one to show."""


class FireSource(msgspec.Struct, frozen=True, gc=False):
    """The basic schedule that causes a fire, and the fire's ``time`` before any `ShiftedSchedule` delays it."""

    schedule: Schedule
    time: TimeNs
    env: Mapping[str, str] = {}


class BasicSchedule(msgspec.Struct, frozen=True, gc=False):
    """Base class of basic schedules, which do not combine others."""

    @property
    def grace(self) -> DurationNs | None:
        return None

    @property
    def has_fast_count(self) -> bool:
        return True

    @property
    def size(self) -> int:
        return 1

    def sources(self: Schedule, fire: TimeNs) -> Sequence[FireSource]:
        return (FireSource(self, fire),)


def iterate_fires(next_after: Callable[[TimeNs], TimeNs | None], after: TimeNs, until: float = inf) -> Iterator[TimeNs]:
    """Yield the fires in (``after``, ``until``], given a function such as `Schedule.next`."""
    while (fire := next_after(after)) is not None and fire <= until:
        yield fire
        after = fire


def upcoming_fires(schedule: Schedule, after: TimeNs, count: int) -> list[TimeNs]:
    """Return the first ``count`` fires after ``after``; fewer if the schedule ends."""
    return list(islice(iterate_fires(schedule.next, after), count))


def env_at(schedule: Schedule, fire: TimeNs) -> dict[str, str]:
    """Return the environment variables that a fire gives to its run."""
    if isinstance(schedule, BasicSchedule):
        return {}
    return {name: value for source in schedule.sources(fire) for name, value in source.env.items()}


# ---- Simple schedules: at an interval, once, or never.

END_OF_SCHEDULES_NS: Final = LAST_SECOND * SECOND
"""No fire is at or after this time."""


class IntervalSchedule(BasicSchedule, frozen=True, gc=False):
    """Fires at multiples of ``interval`` since the epoch, so the times are the same on every server."""

    interval: DurationNs
    zone: Zone

    def next(self, after: TimeNs) -> TimeNs | None:
        fire = (after // self.interval + 1) * self.interval
        return fire if fire < END_OF_SCHEDULES_NS else None

    def count(self, after: TimeNs, until: TimeNs) -> int:
        return max(0, min(until, END_OF_SCHEDULES_NS - 1) // self.interval - after // self.interval)


class OneTimeSchedule(BasicSchedule, frozen=True, gc=False):
    """Fires once, at the time ``at``."""

    at: TimeNs
    max_lateness: DurationNs | None
    zone: Zone

    @property
    def grace(self) -> DurationNs | None:
        return self.max_lateness

    def next(self, after: TimeNs) -> TimeNs | None:
        return self.at if after < self.at else None

    def count(self, after: TimeNs, until: TimeNs) -> int:
        return int(after < self.at <= until)


class ManualSchedule(BasicSchedule, frozen=True, gc=False):
    """Never fires: the job only runs when triggered."""

    zone: Zone

    def next(self, after: TimeNs) -> TimeNs | None:
        return None

    def count(self, after: TimeNs, until: TimeNs) -> int:
        return 0


# ---- Schedules that combine or shift others.


class ShiftedSchedule(msgspec.Struct, frozen=True, gc=False):
    """Delays each fire of ``schedule`` by ``shift``."""

    schedule: Schedule
    shift: DurationNs

    @property
    def zone(self) -> Zone:
        return self.schedule.zone

    @property
    def grace(self) -> DurationNs | None:
        return self.schedule.grace

    @property
    def has_fast_count(self) -> bool:
        return self.schedule.has_fast_count

    @property
    def size(self) -> int:
        return self.schedule.size

    def next(self, after: TimeNs) -> TimeNs | None:
        return self.delay(self.schedule.next(after - self.shift))

    def delay(self, fire: TimeNs | None) -> TimeNs | None:
        """Return the time to which a fire of ``schedule`` is delayed."""
        return None if fire is None or fire + self.shift >= END_OF_SCHEDULES_NS else fire + self.shift

    def count(self, after: TimeNs, until: TimeNs) -> int:
        return self.schedule.count(after - self.shift, min(until, END_OF_SCHEDULES_NS - 1) - self.shift)

    def sources(self, fire: TimeNs) -> Sequence[FireSource]:
        return self.schedule.sources(fire - self.shift)


class SchedulePart(msgspec.Struct, frozen=True, gc=False):
    """One of several schedules, and the environment variables for its runs."""

    schedule: Schedule
    env: Mapping[str, str] = {}


class CombinedSchedule(msgspec.Struct, frozen=True, gc=False):
    """Fires whenever one of its parts does. Fires at the same time count as one. There is at least one part."""

    parts: tuple[SchedulePart, ...]

    @property
    def zone(self) -> Zone:
        return self.parts[0].schedule.zone

    @property
    def grace(self) -> DurationNs | None:
        return self.parts[0].schedule.grace

    @property
    def has_fast_count(self) -> bool:
        return len(self.parts) == 1 and self.parts[0].schedule.has_fast_count

    @property
    def size(self) -> int:
        return sum(part.schedule.size for part in self.parts)

    def next(self, after: TimeNs) -> TimeNs | None:
        return min((fire for part in self.parts if (fire := part.schedule.next(after)) is not None), default=None)

    def count(self, after: TimeNs, until: TimeNs) -> int:
        if len(self.parts) == 1:
            return self.parts[0].schedule.count(after, until)
        return sum(1 for _ in iterate_fires(self.next, after, until))

    def sources(self, fire: TimeNs) -> Sequence[FireSource]:
        return [
            replace(source, env={**source.env, **part.env})
            for part in self.parts
            if part.schedule.next(fire - 1) == fire
            for source in part.schedule.sources(fire)
        ]
