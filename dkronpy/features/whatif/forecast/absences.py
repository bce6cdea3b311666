"""What becomes of runs while nodes are out of service."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from dkronpy.core.model.job import CatchupPolicy, Concurrency, Job
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.runs.execution import Trigger
from dkronpy.core.planner.missing_nodes import MAX_AWAITING, longest_wait
from dkronpy.core.planner.placement.targeting import Candidates, MatchingNodes
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.schedule.base import END
from dkronpy.features.whatif.forecast.courses import Course, Effect, Effects
from dkronpy.util.work import Work

_QUEUEING: Final = (Concurrency.ALLOW, Concurrency.QUEUE)
"""The policies that let more than one run wait."""


class Absence(NamedTuple):
    """Nodes that get no runs in [start, end), in ns."""

    nodes: frozenset[str]
    start: int
    end: int


class Shortage(NamedTuple):
    """A time [start, end) in which a job lacks nodes, and what that does to its runs. With `NO_NODE`, some may wait."""

    start: int
    end: int
    effect: Effect


class Fleet:
    """The nodes over time. Apart from the absences, they stay as they are now."""

    def __init__(self, members: Sequence[Member], drained: Collection[str], absences: Sequence[Absence]) -> None:
        alive = [member.name for member in members if member.alive]
        self._usual = Candidates(members, drained, alive)
        self.absences = absences
        times = sorted({time for absence in absences for time in (absence.start, absence.end)})
        self._phases = [
            (start, end, away)
            for start, end in pairwise(times)
            if (away := {node for each in absences if each.start <= start < each.end for node in each.nodes})
        ]
        self._shortages: dict[tuple[int, tuple[str, ...]], tuple[Shortage, ...]] = {}

    def shortages(self, old: Job | None, job: Job) -> tuple[Shortage, ...]:
        """Return when the job would lack nodes, in the order of time. `old` is its current version. That a job has no
        node now, either, is no effect of the change."""
        if job.external or (usual := self._nodes(job)) is None:
            return ()
        if not usual.alive:
            had = None if old is None or old.external or old.disabled or old.shadow else self._nodes(old)
            return (Shortage(0, END, Effect.NO_NODE),) if had is None or had.alive else ()
        key = usual.limit, tuple(usual.alive)
        if key not in self._shortages:
            self._shortages[key] = self._during_absences(usual)
        return self._shortages[key]

    def _nodes(self, job: Job) -> MatchingNodes | None:
        try:
            return self._usual.of(job)
        except ValueError:
            return None  # this version can't read the job's tags

    def _during_absences(self, usual: MatchingNodes) -> tuple[Shortage, ...]:
        nodes = set(usual.alive)
        shortages: list[Shortage] = []
        for start, end, away in self._phases:
            if (left := len(nodes - away)) == len(nodes):
                continue
            effect = Effect.ELSEWHERE if left >= usual.limit else Effect.FEWER_NODES if left else Effect.NO_NODE
            if shortages and (shortages[-1].end, shortages[-1].effect) == (start, effect):
                start = shortages.pop().start
            shortages.append(Shortage(start, end, effect))
        return tuple(shortages)


class WaitingRule(NamedTuple):
    """How long (ns) a job's fires wait for a node, and how many of them at a time."""

    longest: int
    most: int

    @classmethod
    def of(cls, job: Job) -> WaitingRule:
        several = job.concurrency in _QUEUEING and job.catchup.policy is not CatchupPolicy.LATEST
        return cls(longest_wait(job, readable_schedule(job), Trigger.SCHEDULE), MAX_AWAITING if several else 1)


def losses(course: Course, shortages: Sequence[Shortage], rule: WaitingRule, end: int) -> Work[Effects]:
    """Return what the shortages do to the runs before `end` (ns)."""
    effects = Effects()
    for start, back, effect in shortages:
        first, last = course.before(min(start, end)), course.before(min(back, end))
        waiting = 0
        if effect is Effect.NO_NODE and back < END:
            since = max(start, back - rule.longest)
            waiting = min(last - course.before(min(since, end)), rule.most)
        if waiting:
            effects.add(Effect.WAITING, course.fire(last - waiting), waiting, back)
        if runs := last - first - waiting:
            effects.add(effect, course.fire(first), runs)
        yield
    return effects
