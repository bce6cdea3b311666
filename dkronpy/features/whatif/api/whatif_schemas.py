"""The response objects of POST /v1/whatif, which predicts how a change would affect the runs of a period."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Annotated

import msgspec
from msgspec import UNSET, UnsetType

from dkronpy.api.base.schemas import Timestamp, one_of
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.schedule import Schedule
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.features.whatif.forecast.comparison import AffectedDependent, BusyMinute, ChangedRuns, Scenario
from dkronpy.features.whatif.forecast.fire_series import Effect, EffectExample
from dkronpy.util.work import IncrementalWork


class WhatIfExampleSchema(msgspec.Struct, frozen=True, gc=False):
    """Runs that a change concerns. Times are on the clock of the job's zone."""

    effect: Effect
    time: Timestamp
    """When the first of them is due. If some of a minute's fires come or go, it is the first fire of that minute."""
    runs: int
    to: Timestamp | UnsetType
    """`moved`: the new time. `waiting`: when a node is back."""


class WhatIfShiftSchema(msgspec.Struct, frozen=True, gc=False):
    """By how many seconds runs move. Negative is earlier."""

    least: float
    most: float


class WhatIfJobSchema(msgspec.Struct, frozen=True):
    """What happens to the scheduled runs of a job."""

    name: str
    before: int
    """How many runs are due in the period."""
    after: int
    """How many would be, including those that get no node."""
    effects: dict[Effect, int]
    """The number of runs that each effect concerns."""
    shift: WhatIfShiftSchema | UnsetType
    examples: list[WhatIfExampleSchema]
    """The first three of each effect, in the order of time."""


class WhatIfDependentSchema(msgspec.Struct, frozen=True):
    """A job that would run differently after its parents. Its runs are not counted: they depend on their results."""

    name: str
    parents: Sequence[str]
    """The parents whose runs change."""
    changed: bool
    """Whether the job's own conditions change: it is new, deleted or disabled, or has other parents or calendars."""
    nodes: Annotated[str, one_of(Effect.ELSEWHERE, Effect.FEWER_NODES, Effect.NO_NODE)] | None
    """The worst that a lack of nodes does to a run, if one is due then."""


class BusyMinuteSchema(msgspec.Struct, frozen=True, gc=False):
    """The start of a minute, and how many runs of all jobs are due in it."""

    time: Timestamp
    before: int
    after: int


class BusiestSchema(msgspec.Struct, frozen=True):
    """The minutes with most runs, before and after the change. Of equal ones, the earliest come first."""

    to: Timestamp
    """Up to when minutes were counted. With very many different schedules, this is before the end of the period."""
    before: list[BusyMinuteSchema]
    after: list[BusyMinuteSchema]


class WhatIfSchema(msgspec.Struct, frozen=True, rename={"start": "from"}):
    """What a change would do to the runs from `from` until just before `to`."""

    start: Timestamp
    to: Timestamp
    complete: bool
    """False if the whole period was too much work, so that `to` is earlier than was asked. Ask again from there."""
    effects: dict[Effect, int]
    """The sums of all jobs."""
    jobs: list[WhatIfJobSchema]
    """The jobs whose scheduled runs change, by name."""
    dependents: list[WhatIfDependentSchema]
    busiest: BusiestSchema | UnsetType
    """Missing if no run comes, goes or moves."""


def describe_busiest(end: TimeNs, before: Sequence[BusyMinute], after: Sequence[BusyMinute]) -> BusiestSchema:
    def shapes(minutes: Sequence[BusyMinute]) -> list[BusyMinuteSchema]:
        return [BusyMinuteSchema(format_rfc3339(minute.time), minute.before, minute.after) for minute in minutes]

    return BusiestSchema(format_rfc3339(end), shapes(before), shapes(after))


def describe_whatif(
    before: Scenario,
    after: Scenario,
    period: tuple[TimeNs, TimeNs, TimeNs],
    jobs: Sequence[ChangedRuns],
    dependents: Sequence[AffectedDependent],
    busiest: BusiestSchema | None,
) -> IncrementalWork[WhatIfSchema]:
    """Build the response. `period` has its start, the end that the search reached, and the requested end."""
    start, reached, end = period
    totals = Counter[Effect]()
    shapes: list[WhatIfJobSchema] = []
    for name, runs_before, runs_after, effects in jobs:
        totals.update(effects.counts)
        old, new = (readable_schedule(job) if (job := each.jobs.get(name)) else None for each in (before, after))
        sample = sorted(example for examples in effects.examples.values() for example in examples)
        shift = UNSET if effects.shifts is None else WhatIfShiftSchema(*(ns / SECOND for ns in effects.shifts))
        examples = [_describe_example(example, old, new) for example in sample]
        shapes.append(
            WhatIfJobSchema(name, runs_before, runs_after, _with_all_effects(effects.counts), shift, examples)
        )
        yield
    affected = [WhatIfDependentSchema(*each) for each in dependents]
    return WhatIfSchema(
        format_rfc3339(start),
        format_rfc3339(reached),
        reached == end,
        _with_all_effects(totals),
        shapes,
        affected,
        busiest or UNSET,
    )


def _with_all_effects(counts: Mapping[Effect, int]) -> dict[Effect, int]:
    return {effect: counts.get(effect, 0) for effect in Effect}


def _describe_example(example: EffectExample, old: Schedule | None, new: Schedule | None) -> WhatIfExampleSchema:
    time = _format_local(old if example.effect in (Effect.REMOVED, Effect.MOVED) else new, example.time)
    to = UNSET if example.to is None else _format_local(new, example.to)
    return WhatIfExampleSchema(example.effect, time, example.runs, to)


def _format_local(schedule: Schedule | None, time: TimeNs) -> str:
    return format_rfc3339(time) if schedule is None else schedule.zone.at(time).isoformat()
