"""Compares the runs before and after a proposed change to jobs, calendars or nodes, as if every run succeeded at once.

The what-if route uses this. An `IncrementalWork` function yields often, so that other tasks can run."""

import heapq
from collections import Counter, defaultdict
from collections.abc import Callable, Container, Hashable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import repeat
from typing import Final, NamedTuple

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.values.units import MINUTE, TimeNs
from dkronpy.features.whatif.forecast import fire_series
from dkronpy.features.whatif.forecast.absences import NodeAvailability, NodeShortage, NodeWaitPolicy, shortage_effects
from dkronpy.features.whatif.forecast.fire_series import Effect, EffectSummary, FireSeries, compare_series
from dkronpy.util.work import IncrementalWork

_HARMLESS_EFFECTS: Final = frozenset({Effect.ELSEWHERE, Effect.FEWER_NODES})
"""Effects on a run that its dependents don't notice."""
_MINUTES_PER_YIELD: Final = 1440


@dataclass(frozen=True)
class Scenario:
    """The jobs by name, and the calendars."""

    jobs: Mapping[str, Job]
    exclusions: Exclusions
    spent: Container[str] = ()
    """The jobs that have succeeded while they were ephemeral. They fire no more unless they lose that flag."""

    @cached_property
    def _global_calendars(self) -> list[str]:
        records = self.exclusions.records
        return [name for name, record in records.items() if record.calendar is not None and record.calendar.all_jobs]

    def exclusion_key(self, job: Job) -> Hashable:
        """Return a key that is equal for jobs which are kept from running at the same times."""
        records = self.exclusions.records
        # Identity is enough, because both scenarios share the record of a calendar that doesn't change.
        names = (*job.calendars, *self._global_calendars)
        calendars = frozenset(id(records[name]) for name in names if name in records)
        return (
            job.starts_at,
            job.expires_at,
            job.blackouts,
            calendars,
            job.timezone if calendars or job.blackouts else "",
        )


class ChangedRuns(NamedTuple):
    """A job's number of runs before and after the change, and what happens to them."""

    name: str
    before: int
    after: int
    effects: EffectSummary


class AffectedDependent(NamedTuple):
    """An affected job that runs after other jobs. `parents` lists the parents whose runs change. `changed` says whether
    the job's own conditions change. `nodes` is the worst effect that a lack of nodes has on the job."""

    name: str
    parents: Sequence[str]
    changed: bool
    nodes: Effect | None


class BusyMinute(NamedTuple):
    """The start of a minute, and the number of runs that are due in it before and after the change."""

    time: TimeNs
    before: int
    after: int


@dataclass(eq=False, repr=False)
class ScenarioComparison:
    """Compares the runs in [start, end) before and after a change. Call `compare_jobs` first.

    A job that is a shadow on both sides is compared as if it ran, because people ask before they cut it over. If the
    time or the work limit runs out, `end` is moved earlier, so that all numbers are exact up to `end`."""

    _before: Scenario
    _after: Scenario
    _availability: NodeAvailability
    _start: TimeNs
    end: TimeNs

    def __post_init__(self) -> None:
        # Unlike a set, a dictionary keeps the names nearly in order, which makes sorting a million of them quick.
        self._names = sorted({**self._before.jobs, **self._after.jobs})
        self._series_cache: dict[Hashable, FireSeries] = {}
        self._pairs: dict[str, tuple[FireSeries | None, FireSeries | None]] = {}
        """The scheduled times before and after the change, of each job that `compare_jobs` has examined."""

    def stays_shadow(self, name: str) -> bool:
        """Whether the job starts no runs before or after the change, because it is a shadow."""
        return all(job.shadow for job in (self._before.jobs.get(name), self._after.jobs.get(name)) if job is not None)

    def compare_jobs(self, has_time_left: Callable[[], bool]) -> IncrementalWork[list[ChangedRuns]]:
        """Return the jobs whose scheduled runs change, sorted by name."""
        candidates: dict[str, tuple[NodeShortage, ...]] = {}
        for name in self._names:
            old = self._before.jobs.get(name)
            new_job = self._after.jobs.get(name)
            shortages = self._shortages(new_job.steps[0] if new_job and new_job.steps else name)  # A chain has no node.
            is_edited = old is None or old is not self._after.jobs.get(name)
            if shortages or is_edited or self._before.exclusion_key(old) != self._after.exclusion_key(old):
                pair = self._pairs[name] = self._get_series(self._before, name), self._get_series(self._after, name)
                if pair[0] is not pair[1] or (shortages and pair[1] is not None):
                    candidates[name] = shortages
            yield
        # Many jobs share their schedules, so each distinct pair is compared only once.
        pairs = {self._pairs[name] for name in candidates}
        all_series = Counter(series for pair in pairs for series in pair if series is not None)
        for series, readers in all_series.items():
            series.comparison_count = readers
        self.end = max(self._start, (yield from fire_series.expand_series(all_series, self.end, has_time_left)))
        compared: dict[tuple[FireSeries | None, FireSeries | None], EffectSummary] = {}
        for old, new in pairs:
            compared[old, new] = EffectSummary() if old is new else (yield from compare_series(old, new, self.end))
        lost: dict[Hashable, EffectSummary] = {}
        changed: list[ChangedRuns] = []
        for name, shortages in candidates.items():
            old, new = self._pairs[name]
            effects = compared[old, new]
            if shortages and new is not None:
                case = new, shortages, NodeWaitPolicy.of(self._after.jobs[name], shortages[0].start)
                if case not in lost:
                    lost[case] = yield from shortage_effects(*case, self.end)
                effects |= lost[case]
            if effects.counts:
                before, after = (0 if series is None else series.count_before(self.end) for series in (old, new))
                changed.append(ChangedRuns(name, before, after, effects))
            yield
        return changed

    def find_affected_dependents(self, changed: Sequence[ChangedRuns]) -> IncrementalWork[list[AffectedDependent]]:
        """Return the jobs that would run differently after their parents, by name."""
        children = defaultdict[str, list[str]](list)
        needed_by: dict[str, str] = {}
        own_effects: dict[str, tuple[bool, Effect | None]] = {}
        for name in self._names:
            trigger = self._dependency_key(self._after, name)
            effects = set[Effect]()
            if (step := self._after.jobs.get(name)) is not None and step.first_step:
                children[step.chain].append(name)
                if (head := self._after.jobs.get(step.chain)) is not None and head.parents:
                    effects = {each.effect for each in self._shortages(name) if each.start < self.end}
            elif step is not None and step.chain and not step.is_handler:  # The jobs after the chain need the step.
                needed_by[name] = step.chain
            if trigger is not None:
                for parent in self._after.jobs[name].parents:
                    if self.stays_shadow(name) or not self.stays_shadow(parent):
                        children[parent].append(name)
                effects = {each.effect for each in self._shortages(name) if each.start < self.end}
            if (differs := trigger != self._dependency_key(self._before, name)) or effects:
                own_effects[name] = differs, max(effects, key=[*Effect].index, default=None)
            yield
        queue = [job.name for job in changed if job.effects.counts.keys() - _HARMLESS_EFFECTS]
        queue += [name for name, (edited, effect) in own_effects.items() if edited or effect not in _HARMLESS_EFFECTS]
        reached = set(queue)
        parents = defaultdict[str, set[str]](set)
        # The list grows during the loop, which makes this a breadth-first search.
        for parent in queue:
            chain = needed_by.get(parent, "")
            after_chain = [name for name in children[chain] if not self._after.jobs[name].first_step]
            for name, cause in (*zip(children[parent], repeat(parent)), *zip(after_chain, repeat(chain))):
                parents[name].add(cause)
                if name not in reached:
                    reached.add(name)
                    queue.append(name)
            yield
        affected: list[AffectedDependent] = []
        for name in sorted(own_effects.keys() | parents.keys()):
            affected.append(AffectedDependent(name, sorted(parents[name]), *own_effects.get(name, (False, None))))
            yield
        return affected

    def find_busiest_minutes(
        self, count: int, has_time_left: Callable[[], bool]
    ) -> IncrementalWork[tuple[TimeNs, list[BusyMinute], list[BusyMinute]]]:
        """Return up to when the runs of all jobs were counted, and the busiest minutes before and after the change."""
        before = Counter[FireSeries | None]()
        after = Counter[FireSeries | None]()
        for name in self._names:
            if not self.stays_shadow(name):
                old, new = self._pairs.get(name) or (self._get_series(self._after, name),) * 2
                before[old] += 1
                after[new] += 1
            yield
        all_series = self._series_cache.values()
        unexpanded = (series for series in all_series if not series.comparison_count)
        end = max(self._start, (yield from fire_series.expand_series(unexpanded, self.end, has_time_left)))
        first = self._start // MINUTE
        minutes = (end - 1) // MINUTE + 1 - first
        loads = [0] * minutes, [0] * minutes
        for series in all_series:
            old_jobs = before[series]
            new_jobs = after[series]
            for index, fire in enumerate(series.first_fires):
                if fire >= end:
                    break
                minute = fire // MINUTE - first
                runs = series.count(index)
                loads[0][minute] += runs * old_jobs
                loads[1][minute] += runs * new_jobs
                yield
        tops: list[list[BusyMinute]] = []
        for load in loads:
            top: list[int] = []
            for low in range(0, minutes, _MINUTES_PER_YIELD):
                chunk = range(low, min(low + _MINUTES_PER_YIELD, minutes))
                top = heapq.nlargest(count, [*top, *chunk], key=load.__getitem__)
                yield
            tops.append([BusyMinute((first + at) * MINUTE, loads[0][at], loads[1][at]) for at in top if load[at]])
        return end, tops[0], tops[1]

    def _shortages(self, name: str) -> tuple[NodeShortage, ...]:
        old = self._before.jobs.get(name)
        new = self._after.jobs.get(name)
        if new is None or (old is new and not self._availability.absences):
            return ()
        return self._availability.shortages(old, new)

    def _active_job(self, scenario: Scenario, name: str) -> Job | None:
        """Return the job if its runs count in this scenario."""
        job = scenario.jobs.get(name)
        return None if job is None or job.disabled or (job.shadow and not self.stays_shadow(name)) else job

    def _dependency_key(self, scenario: Scenario, name: str) -> Hashable:
        """Return a key for the conditions under which a job runs after its parents, or None if it never does."""
        job = self._active_job(scenario, name)
        return None if job is None or job.dependency is None else (job.dependency, scenario.exclusion_key(job))

    def _get_series(self, scenario: Scenario, name: str) -> FireSeries | None:
        """Return the job's scheduled runs; None if it has none."""
        job = self._active_job(scenario, name)
        if job is None or (job.ephemeral and name in scenario.spent) or (schedule := readable_schedule(job)) is None:
            return None
        if job.ephemeral and (only := scenario.exclusions.next_fire(job, schedule, self._start - 1)) is not None:
            job = replace(job, expires_at=only)
        key = fire_series.schedule_key(schedule), scenario.exclusion_key(job)
        if key not in self._series_cache:
            self._series_cache[key] = FireSeries(job, schedule, scenario.exclusions, self._start, self.end)
        return self._series_cache[key]
