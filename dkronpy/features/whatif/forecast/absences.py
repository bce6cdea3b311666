"""Predicts what happens to scheduled runs while some nodes are out of service, for the what-if forecast."""

from collections.abc import Collection, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from dkronpy.core.model.job import CatchupPolicy, Concurrency, Job
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.planner.missing_nodes import MAX_FIRES_AWAITING_NODE, max_node_wait
from dkronpy.core.planner.placement.targeting import CandidateNodes, MatchingNodes
from dkronpy.core.planner.timing.fires import cached_next_fire, readable_schedule
from dkronpy.core.schedule.base import END_OF_SCHEDULES_NS
from dkronpy.core.values.units import DurationNs, TimeNs
from dkronpy.features.whatif.forecast.fire_series import Effect, EffectSummary, FireSeries
from dkronpy.util.work import IncrementalWork

_REPLACING_POLICIES: Final = (Concurrency.CANCEL_OTHER, Concurrency.REPLACE)
"""The policies that let only one run wait for a node."""


class NodeAbsence(NamedTuple):
    """Nodes that get no runs in the period [start, end)."""

    nodes: frozenset[str]
    start: TimeNs
    end: TimeNs


class NodeShortage(NamedTuple):
    """A time [start, end) in which a job lacks nodes, and what that does to its runs. With `NO_NODE`, some may wait."""

    start: TimeNs
    end: TimeNs
    effect: Effect


class NodeAvailability:
    """Says which nodes are available when. Apart from the given absences, the nodes stay as they are now."""

    def __init__(self, members: Sequence[Member], drained: Collection[str], absences: Sequence[NodeAbsence]) -> None:
        alive = [member.name for member in members if member.is_alive]
        self._usual = CandidateNodes(members, drained, alive)
        self.absences = absences
        times = sorted({time for absence in absences for time in (absence.start, absence.end)})
        self._phases = [
            (start, end, away)
            for start, end in pairwise(times)
            if (away := {node for each in absences if each.start <= start < each.end for node in each.nodes})
        ]
        self._shortages: dict[tuple[int, tuple[str, ...]], tuple[NodeShortage, ...]] = {}

    def shortages(self, old: Job | None, job: Job) -> tuple[NodeShortage, ...]:
        """Return the periods in which the changed `job` would lack nodes, in order. `old` is its current version."""
        if job.is_external or job.steps or (usual := self._matching_nodes(job)) is None:
            return ()
        if not usual.alive:
            # If the job already has no node, that is not an effect of the change.
            if old is not None and not (old.is_external or old.disabled) and old.shadow == job.shadow:
                old_nodes = self._matching_nodes(old)
                if old_nodes is not None and not old_nodes.alive:
                    return ()
            return (NodeShortage(0, END_OF_SCHEDULES_NS, Effect.NO_NODE),)
        key = usual.limit, tuple(usual.alive)
        if key not in self._shortages:
            self._shortages[key] = self._during_absences(usual)
        return self._shortages[key]

    def _matching_nodes(self, job: Job) -> MatchingNodes | None:
        try:
            return self._usual.for_job(job)
        except ValueError:
            return None  # this version can't read the job's tags

    def _during_absences(self, usual: MatchingNodes) -> tuple[NodeShortage, ...]:
        nodes = set(usual.alive)
        shortages: list[NodeShortage] = []
        for start, end, away in self._phases:
            if (remaining := len(nodes - away)) == len(nodes):
                continue
            if remaining >= usual.limit:
                effect = Effect.ELSEWHERE
            else:
                effect = Effect.FEWER_NODES if remaining else Effect.NO_NODE
            if shortages and (shortages[-1].end, shortages[-1].effect) == (start, effect):
                start = shortages.pop().start
            shortages.append(NodeShortage(start, end, effect))
        return tuple(shortages)


class NodeWaitPolicy(NamedTuple):
    """Says how long a job's runs wait for a node, and how many may wait at a time."""

    max_wait: DurationNs
    max_runs: int

    @classmethod
    def of(cls, job: Job, since: TimeNs) -> NodeWaitPolicy:
        """Return the policy of the job's first fire after a time, which stands for the later ones."""
        several = job.concurrency not in _REPLACING_POLICIES and job.catchup.policy is not CatchupPolicy.LATEST
        schedule = readable_schedule(job)
        max_wait = max_node_wait(job, schedule, (schedule and cached_next_fire(schedule, since)) or since)
        return cls(max_wait, MAX_FIRES_AWAITING_NODE if several else 1)


def shortage_effects(
    series: FireSeries, shortages: Sequence[NodeShortage], rule: NodeWaitPolicy, end: TimeNs
) -> IncrementalWork[EffectSummary]:
    """Return what the shortages do to a job's scheduled runs before `end`."""
    effects = EffectSummary()
    for start, back, effect in shortages:
        first = series.count_before(min(start, end))
        last = series.count_before(min(back, end))
        waiting = 0
        if effect is Effect.NO_NODE and back < END_OF_SCHEDULES_NS:
            # The last runs of the shortage can wait until the node is back.
            since = max(start, back - rule.max_wait)
            waiting = min(last - series.count_before(min(since, end)), rule.max_runs)
        if waiting:
            effects.add(Effect.WAITING, series.nth_fire(last - waiting), waiting, back)
        if runs := last - first - waiting:
            effects.add(effect, series.nth_fire(first), runs)
        yield
    return effects
