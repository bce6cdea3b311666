"""Compares the runs of two sets of jobs and calendars, as if every run succeeded at once."""

from __future__ import annotations

import heapq
from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from operator import attrgetter
from typing import Final, NamedTuple

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.values.units import MINUTE
from dkronpy.features.whatif.forecast.absences import Fleet, Shortage, WaitingRule, losses
from dkronpy.features.whatif.forecast.courses import Course, Effect, Effects, differences, rule_of, trace
from dkronpy.util.work import Work

_HARMLESS: Final = frozenset({Effect.ELSEWHERE, Effect.FEWER_NODES})
"""Effects on a run that its dependents don't notice."""
_SEARCHED: Final = 1440
"""How many minutes are searched for the busiest ones at a time."""
_limits: Final = attrgetter("starts_at", "expires_at", "blackouts")


@dataclass(frozen=True)
class Scenario:
    """The jobs by name, and the calendars."""

    jobs: Mapping[str, Job]
    exclusions: Exclusions

    @cached_property
    def _for_all(self) -> list[str]:
        records = self.exclusions.records
        return [name for name, record in records.items() if record.calendar is not None and record.calendar.all_jobs]

    def limits(self, job: Job) -> Hashable:
        """Return a value that stands for all that keeps a job from running at certain times. Scenarios share the
        records of calendars that don't change."""
        records = self.exclusions.records
        calendars = frozenset(id(records[name]) for name in (*job.calendars, *self._for_all) if name in records)
        return *_limits(job), calendars, job.timezone if calendars or job.blackouts else ""

    def trigger(self, name: str) -> Hashable:
        """Return a value that stands for when a job runs after its parents; None if it doesn't."""
        job = self.jobs.get(name)
        if job is None or job.dependency is None or job.disabled or job.shadow:
            return None
        return job.dependency, self.limits(job)


class ChangedRuns(NamedTuple):
    """A job's number of runs before and after the change, and what happens to them."""

    name: str
    before: int
    after: int
    effects: Effects


class AffectedDependent(NamedTuple):
    """A job that runs after others. `parents` are those whose runs change. `changed`: whether the job's own conditions
    do. `nodes`: the worst that a lack of nodes does to it at any time of the period."""

    name: str
    parents: Sequence[str]
    changed: bool
    nodes: Effect | None


class BusyMinute(NamedTuple):
    """The start of a minute (ns), and the number of runs that are due in it."""

    time: int
    before: int
    after: int


class Prospect:
    """The runs in [start, end) before and after a change. Ask for `jobs` first.

    Where the caller's patience or the limit of the work ends, so does the period: all numbers are exact up to there."""

    def __init__(self, before: Scenario, after: Scenario, fleet: Fleet, start: int, end: int) -> None:
        self._before, self._after, self._fleet = before, after, fleet
        self._start = start
        self.end = end
        self._courses: dict[Hashable, Course] = {}
        self._pairs: dict[str, tuple[Course | None, Course | None]] = {}
        """The courses of the jobs that `jobs` has looked at, before and after."""

    def jobs(self, patient: Callable[[], bool]) -> Work[list[ChangedRuns]]:
        """Return the jobs whose scheduled runs change, by name. May bring `end` forward."""
        concerned: dict[str, tuple[Shortage, ...]] = {}
        for name in sorted(self._before.jobs.keys() | self._after.jobs.keys()):
            old, new = self._before.jobs.get(name), self._after.jobs.get(name)
            shortages = self._shortages(name)
            if shortages or old is None or old is not new or self._before.limits(old) != self._after.limits(old):
                pair = self._pairs[name] = self._course(self._before, name), self._course(self._after, name)
                if pair[0] is not pair[1] or (shortages and pair[1] is not None):
                    concerned[name] = shortages
            yield
        pairs = {self._pairs[name] for name in concerned}
        courses = Counter(course for pair in pairs for course in pair if course is not None)
        for course, readers in courses.items():
            course.readers = readers
        self.end = max(self._start, (yield from trace(courses, self.end, patient)))
        compared: dict[tuple[Course | None, Course | None], Effects] = {}
        for old, new in pairs:
            compared[old, new] = Effects() if old is new else (yield from differences(old, new, self.end))
        lost: dict[Hashable, Effects] = {}
        changed: list[ChangedRuns] = []
        for name, shortages in concerned.items():
            old, new = self._pairs[name]
            effects = compared[old, new]
            if shortages and new is not None:
                case = new, shortages, WaitingRule.of(self._after.jobs[name])
                if case not in lost:
                    lost[case] = yield from losses(*case, self.end)
                effects |= lost[case]
            if effects.counts:
                before, after = (0 if course is None else course.before(self.end) for course in (old, new))
                changed.append(ChangedRuns(name, before, after, effects))
            yield
        return changed

    def dependents(self, changed: Sequence[ChangedRuns]) -> Work[list[AffectedDependent]]:
        """Return the jobs that would run differently after their parents, by name."""
        children = defaultdict[str, list[str]](list)
        own: dict[str, tuple[bool, Effect | None]] = {}
        for name in self._before.jobs.keys() | self._after.jobs.keys():
            trigger = self._after.trigger(name)
            effects = set[Effect]()
            if trigger is not None:
                for parent in self._after.jobs[name].parents:
                    children[parent].append(name)
                effects = {each.effect for each in self._shortages(name) if each.start < self.end}
            if (differs := trigger != self._before.trigger(name)) or effects:
                own[name] = differs, max(effects, key=[*Effect].index, default=None)
            yield
        wave = [job.name for job in changed if job.effects.counts.keys() - _HARMLESS]
        wave += [name for name, (differs, effect) in own.items() if differs or effect not in _HARMLESS]
        reached = set(wave)
        parents = defaultdict[str, set[str]](set)
        for parent in wave:
            for name in children[parent]:
                parents[name].add(parent)
                if name not in reached:
                    reached.add(name)
                    wave.append(name)
            yield
        affected: list[AffectedDependent] = []
        for name in sorted(own.keys() | parents.keys()):
            affected.append(AffectedDependent(name, sorted(parents[name]), *own.get(name, (False, None))))
            yield
        return affected

    def busiest(self, count: int, patient: Callable[[], bool]) -> Work[tuple[int, list[BusyMinute], list[BusyMinute]]]:
        """Return up to when (ns) the runs of all jobs were counted, and the busiest minutes before and after."""
        before, after = Counter[Course | None](), Counter[Course | None]()
        for name in self._before.jobs.keys() | self._after.jobs.keys():
            old, new = self._pairs.get(name) or (self._course(self._after, name),) * 2
            before[old] += 1
            after[new] += 1
            yield
        courses = self._courses.values()
        end = max(self._start, (yield from trace((each for each in courses if not each.readers), self.end, patient)))
        first = self._start // MINUTE
        minutes = (end - 1) // MINUTE + 1 - first
        loads = [0] * minutes, [0] * minutes
        for course in courses:
            old_jobs, new_jobs = before[course], after[course]
            for index, fire in enumerate(course.firsts):
                if fire >= end:
                    break
                minute, runs = fire // MINUTE - first, course.count(index)
                loads[0][minute] += runs * old_jobs
                loads[1][minute] += runs * new_jobs
                yield
        tops: list[list[BusyMinute]] = []
        for load in loads:
            top: list[int] = []
            for low in range(0, minutes, _SEARCHED):
                top = heapq.nlargest(count, [*top, *range(low, min(low + _SEARCHED, minutes))], key=load.__getitem__)
                yield
            tops.append([BusyMinute((first + at) * MINUTE, loads[0][at], loads[1][at]) for at in top if load[at]])
        return end, tops[0], tops[1]

    def _shortages(self, name: str) -> tuple[Shortage, ...]:
        old, new = self._before.jobs.get(name), self._after.jobs.get(name)
        if new is None or (old is new and not self._fleet.absences):
            return ()
        return self._fleet.shortages(old, new)

    def _course(self, scenario: Scenario, name: str) -> Course | None:
        """Return the job's scheduled runs; None if it has none."""
        job = scenario.jobs.get(name)
        if job is None or job.disabled or job.shadow or (schedule := readable_schedule(job)) is None:
            return None
        if job.ephemeral and (only := scenario.exclusions.next_fire(job, schedule, self._start - 1)) is not None:
            job = replace(job, expires_at=only)
        key = rule_of(schedule), scenario.limits(job)
        if key not in self._courses:
            self._courses[key] = Course(job, schedule, scenario.exclusions, self._start, self.end)
        return self._courses[key]
