"""Gives each value its own fire if schedules that fire at the same instant disagree about a variable.

These fires are a nanosecond apart. So cursors, records, backfills and reruns can tell them apart."""

from collections.abc import Iterable, Mapping, Sequence
from typing import override

from msgspec.structs import replace

from dkronpy.core.schedule.base import CombinedSchedule, FireSource
from dkronpy.core.values.units import TimeNs


def find_disputed(envs: Iterable[Mapping[str, str]]) -> set[str]:
    """Return the variables that have different values."""
    first: dict[str, str] = {}
    return {name for env in envs for name, value in env.items() if first.setdefault(name, value) != value}


class SplitSchedule(CombinedSchedule, frozen=True, gc=False):
    @override
    def next(self, after: TimeNs) -> TimeNs | None:
        instant = super().next(after - len(self.parts))
        while instant is not None and instant <= after:
            if after + 1 < instant + len(self._split(instant)):
                return after + 1
            instant = super().next(instant)
        return instant

    @override
    def sources(self, fire: TimeNs) -> Sequence[FireSource]:
        instants = range(fire, fire - len(self.parts), -1)
        return next((found[fire - each : fire - each + 1] for each in instants if (found := self._split(each))), ())

    def _split(self, instant: TimeNs) -> list[FireSource]:
        """Return a source for each run. Every run also gets the variables of the schedules that dispute nothing."""
        sources = super().sources(instant)
        disputed = find_disputed(source.env for source in sources)
        common = {name: value for each in sources if disputed.isdisjoint(each.env) for name, value in each.env.items()}
        rivals = {frozenset(each.env.items()): each for each in sources if not disputed.isdisjoint(each.env)}
        return [replace(each, env={**common, **each.env}) for each in [*rivals.values()] or sources[:1]]
