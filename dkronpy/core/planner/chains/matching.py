"""Decides which runs of its parents start a job that needs all of them.

Parents with a common ancestor are a family. A cycle has one run of each, all from the same run of that ancestor,
however far apart they end. The cycles of different families are matched by time."""

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import permutations
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.dependency import Dependency, ParentMatch
from dkronpy.core.model.runs.execution import ChainContext, ParentRun
from dkronpy.core.planner.chains.conditions import meets
from dkronpy.core.planner.chains.kinship import Kinship, is_same_cycle
from dkronpy.core.planner.chains.parent_runs import MAX_PARENT_RUNS_BYTES, fit_into_record
from dkronpy.core.values.differences import json_size
from dkronpy.core.values.units import TimeNs

MAX_WAITING_RUNS_PER_PARENT: Final = 20
"""Only a parent's newest runs wait for the runs of the other parents, and those whose cycle is still under way."""
MAX_WAITING_PAST_RUNS: Final = 100
"""The runs of backfills and reruns have a limit of their own, so that they don't displace the current ones."""


@dataclass(frozen=True)
class Cycle:
    """Runs that belong together, one of each parent in a family."""

    runs: Sequence[ParentRun]

    @property
    def ended(self) -> TimeNs:
        return max(run.at for run in self.runs)

    @property
    def is_for_past(self) -> bool:
        return any(run.chain.past_time for run in self.runs)

    @cached_property
    def chain(self) -> ChainContext:
        """The context that says which time the cycle is for: that of the newest rerun, or of the longest branch."""
        chains = (replace(run.chain, time=run.chain.time or run.run_id) for run in self.runs)  # 0.3.0 stores no time.
        return max(chains, key=lambda chain: (chain.rerun_at, len(chain.ancestors), -chain.time))


def inherit_chain(cycles: Sequence[Cycle]) -> ChainContext:
    """Return the context of the run that these cycles start."""
    runs = [run for cycle in cycles for run in cycle.runs]
    chain = max((cycle.chain for cycle in cycles), key=lambda chain: (chain.rerun_at, chain.past_time, chain.time))
    if not chain.backfill:  # A rerun of either family must arrive at the same time as the run that it repeats.
        chain = replace(chain, time=max(cycle.chain.time for cycle in cycles))
    # Because of the sorting, the newest run of each job wins.
    ancestors = dict(sorted(item for run in runs for item in run.ancestry.items()))
    sides = sorted((side for run in runs for side in run.chain.side_runs), key=lambda side: side.key)
    sampled = tuple(sorted({job for run in runs for job in run.chain.sampled}))
    return replace(
        chain, ancestors=ancestors, sampled=sampled, side_runs=tuple({side.job: side for side in sides}.values())
    )


@dataclass(frozen=True)
class Join:
    """A job that needs all its parents. `under_way` has the runs of its ancestors whose results are yet to come."""

    dependency: Dependency
    kinship: Kinship
    under_way: Sequence[ParentRun] = ()

    def note_sampled(self, parent_runs: Sequence[ParentRun], new: ParentRun) -> ParentRun:
        """Return the new run, with the jobs added to `chain.sampled` of which this join drops some runs.

        If an hourly and a daily parent meet here, only one hourly run of 24 is passed on. A later join must then not
        insist that its branches come from the same run of the hourly job."""
        sampled = set(new.chain.sampled)
        for family in self.kinship.families:
            if new.job in family:
                continue
            ends = [cycle.ended for cycle in self._find_cycles(family, parent_runs) if not cycle.is_for_past]
            if len(ends) > 1 or any(end < new.at - self.dependency.window for end in ends):
                sampled |= self.kinship.lines_of(family)
        return replace(new, chain=replace(new.chain, sampled=tuple(sorted(sampled))))

    def match(self, parent_runs: Sequence[ParentRun], new: ParentRun) -> tuple[list[ParentRun], list[Cycle]]:
        """Add a parent's `new` run to the runs that have met their conditions. Return the runs that still wait, and
        one cycle of each family if the job starts."""
        waiting = {run.key: run for run in (*parent_runs, new) if run.job in self.kinship.lines}
        sides = {run.key: run for run in new.chain.side_runs if self._accepts(run)}
        runs = [run for run in (waiting | sides).values() if run.job != new.job and not self._is_repeated(run, new)]
        families = sorted(self.kinship.families, key=lambda family: new.job not in family)
        cycles: list[Cycle] = []
        has_all_parents = len({run.job for run in runs}) == len(self.kinship.lines) - 1
        if has_all_parents and all(options := [self._find_cycles(family, [new, *runs]) for family in families]):
            cycles = self._match_by_end(options) or self._match_by_scheduled_time(options, sides)
        used = {run.job: run for cycle in cycles for run in cycle.runs}
        left = [run for run in self._without_expired(waiting.values()) if not self._is_spent(run, used.get(run.job))]
        return left, cycles

    def _accepts(self, side: ParentRun) -> bool:
        outcome = self.dependency.required_outcome(side.job)
        return outcome is not None and meets(outcome, side.status)

    # ---- Within a family.

    def _is_repeated(self, run: ParentRun, new: ParentRun) -> bool:
        """Return whether a rerun is about to replace this partner of the new run."""
        reruns = (each for each in self.under_way if each.chain.rerun_at > run.chain.rerun_at)
        return any(each.job in self.kinship.lines[run.job] and is_same_cycle(each, new) for each in reruns)

    def _leading_to(self, parent: str) -> list[ParentRun]:
        return [run for run in self.under_way if run.job in self.kinship.lines[parent]]

    def _find_cycles(self, family: Collection[str], runs: Sequence[ParentRun]) -> list[Cycle]:
        """Return the family's complete cycles, in the order of their ends."""
        runs = [run for run in runs if run.job in family]
        cycles: list[Cycle] = []
        for first in min(([run for run in runs if run.job == name] for name in sorted(family)), key=len):
            chosen = [first]
            fitting = runs
            while fitting := [run for run in fitting if run.job != chosen[-1].job and self._fit(run, chosen[-1])]:
                own = [run for run in fitting if any(is_same_cycle(run, other) for other in chosen)]
                chosen.append(max(own or fitting, key=lambda run: run.run_id))
            if len(chosen) == len(family):
                cycles.append(Cycle(chosen))
        return sorted(cycles, key=lambda cycle: cycle.ended)

    def _fit(self, one: ParentRun, other: ParentRun) -> bool:
        if (same := is_same_cycle(one, other)) is not None:
            return same
        common = self.kinship.lines[one.job] & self.kinship.lines[other.job]
        if not common:
            return True
        common -= set(one.chain.sampled).intersection(other.chain.sampled)
        return self._may_stand_in(one, other, common) and self._may_stand_in(other, one, common)

    def _may_stand_in(self, outsider: ParentRun, run: ParentRun, common: Collection[str]) -> bool:
        """Return whether a run from outside the cycle of `run`, such as one started by hand, may complete it. A cycle
        begins with its newest run of the `common` ancestors."""

        def began(each: ParentRun) -> TimeNs:
            return max((run_id for job, run_id in each.ancestry.items() if job in common), default=0)

        if run.chain.backfill or outsider.at < max(began(run), run.at - self.dependency.window):
            return False
        own_run_follows = any(is_same_cycle(each, run) for each in self._leading_to(outsider.job))
        newer_cycle_follows = any(0 < began(run) < began(each) <= outsider.at for each in self._leading_to(run.job))
        return not (own_run_follows or newer_cycle_follows)

    # ---- Between families. `options` has the cycles of each, and begins with the one that the new run completes.

    def _match_by_end(self, options: Sequence[Sequence[Cycle]]) -> list[Cycle]:
        """Return the oldest or newest current cycles that have ended within the window."""
        queues = [[cycle for cycle in cycles if not cycle.is_for_past] for cycles in options]
        if self.dependency.match is ParentMatch.NEWEST:
            queues = [queue[-1:] for queue in queues]
        while all(queues):
            heads = [queue[0] for queue in queues]
            start = max(head.ended for head in heads) - self.dependency.window
            if all(head.ended >= start for head in heads):
                return heads
            queues = [[cycle for cycle in queue if cycle.ended >= start] for queue in queues]
        return []

    def _match_by_scheduled_time(
        self, options: Sequence[Sequence[Cycle]], sides: Collection[tuple[str, int]]
    ) -> list[Cycle]:
        """Return the cycles that are scheduled nearest to the new one, since the end of a backfill or a rerun says
        nothing. The side runs of a rerun are known to belong with it."""
        (new, *_), *others = options
        known: list[Cycle] = []
        nearest = [new]
        for cycles in others:
            if given := [cycle for cycle in cycles if all(run.key in sides for run in cycle.runs)]:
                known.append(given[-1])
            else:
                nearest.append(min(reversed(cycles), key=lambda cycle: abs(cycle.chain.time - new.chain.time)))
        is_for_past = any(cycle.is_for_past for cycle in nearest)
        return nearest + known if is_for_past and all(self._is_near(*pair) for pair in permutations(nearest, 2)) else []

    def _is_near(self, one: Cycle, later: Cycle) -> bool:
        window = self.dependency.window
        if one.chain.past_time and not later.chain.past_time and one.ended - one.chain.time > window // 2:
            window //= 2  # Today's run at 1:00 is within a day of yesterday's at 2:00, but doesn't belong with it.
        return later.chain.time - one.chain.time < window

    # ---- The runs that go on waiting.

    def _is_spent(self, run: ParentRun, used: ParentRun | None) -> bool:
        """Return whether a run stops waiting because the job starts with the run `used` of the same parent."""
        if used is None:
            return False
        if run.key == used.key:
            return True
        if self.dependency.match is ParentMatch.OLDEST or run.chain.past_time or used.chain.past_time:
            return False
        return run.at <= used.at and not self._is_awaited(run)

    def _without_expired(self, runs: Collection[ParentRun]) -> list[ParentRun]:
        """Drop the current runs of unrelated parents if all runs of another parent are more than the window later."""
        queues: dict[str, list[ParentRun]] = {name: [] for name in self.kinship.lines}
        for run in sorted(runs, key=lambda run: (run.at, run.run_id)):
            if not run.chain.past_time:
                queues[run.job].append(run)
        expired: set[tuple[str, int]] = set()
        while all(queues.values()):
            start = max(queue[0].at for queue in queues.values()) - self.dependency.window
            behind = [
                queue for name, queue in queues.items() if queue[0].at < start and name not in self.kinship.related
            ]
            if not behind:
                break
            expired.update(queue.pop(0).key for queue in behind)
        return [run for run in runs if run.key not in expired]

    def _is_awaited(self, run: ParentRun) -> bool:
        if self._ancestry_under_way.isdisjoint(run.ancestry.items()):
            return False  # This spares most comparisons.
        return any(is_same_cycle(each, run) for each in self.under_way)

    @cached_property
    def _ancestry_under_way(self) -> set[tuple[str, int]]:
        return {key for run in self.under_way for key in run.ancestry.items()}

    def limit(self, waiting: Sequence[ParentRun]) -> tuple[ParentRun, ...]:
        """Return the waiting runs that the job's state has room for, oldest first."""
        counts = Counter[str]()
        ranked: list[tuple[int, ParentRun]] = []
        for run in sorted(waiting, key=lambda run: (run.at, run.run_id), reverse=True):
            queue = "" if run.chain.past_time else run.job
            counts[queue] += 1
            if self._is_awaited(run):
                ranked.append((1, run))  # It matters as much as a parent's newest run.
            elif counts[queue] <= (MAX_WAITING_RUNS_PER_PARENT if queue else MAX_WAITING_PAST_RUNS):
                ranked.append((counts[queue], run))
        ranked.sort(key=lambda each: (each[0], each[1].chain.past_time))
        # Earlier cycles with a failed branch may wait for ever, so they only get the room that the others leave.
        leftovers = {run.key: run for rank, run in ranked if rank > 1 and run.job in self.kinship.related}
        kept = fit_into_record([run for _, run in ranked if run.key not in leftovers])
        kept += fit_into_record([*leftovers.values()], MAX_PARENT_RUNS_BYTES - json_size(kept))
        return tuple(sorted(kept, key=lambda run: (run.at, run.run_id)))
