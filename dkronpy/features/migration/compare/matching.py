"""Matches a migrated job's fires with the runs of its old scheduler.

Fires and runs are processed in time order, and undecided ones stay in the stored `MachineComparison`. So the result
doesn't depend on where one observation ends and the next begins. `model/comparison.py` describes the fields."""

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from dkronpy.core.model.job import Concurrency
from dkronpy.core.model.runs.execution import Reason
from dkronpy.core.values.units import MILLISECOND, SECOND, TimeNs
from dkronpy.features.migration.compare.causes import CAUSE_BY_REASON, MAX_ZONE_OFFSET_NS, CauseFinder
from dkronpy.features.migration.compare.rules import MatchRules, OwnFire
from dkronpy.features.migration.model.comparison import (
    AwaitedResult,
    ComparisonRemark,
    FireRole,
    MachineComparison,
    Mismatch,
    MismatchCause,
    MismatchKind,
    ObservationGap,
    OldStart,
    OpenFire,
)
from dkronpy.features.migration.model.migration import OldRun, OldScheduler

MAX_GAPS: Final = 8
MAX_UNMATCHED: Final = 8
MAX_OPEN_EVENTS: Final = 200
"""The most fires, and the most runs, that wait for the other side."""
MAX_RUNS_IN_FLIGHT: Final = 10
RUNS_COMPARED_AFTER_CUTOVER: Final = 3
_ROUNDING_ERROR_NS: Final = MILLISECOND
_QUEUE_POLICIES: Final = frozenset({Concurrency.QUEUE, Concurrency.QUEUE_ONE, Concurrency.QUEUE_NEWEST})
_FAILURE_REASONS: Final = (Reason.NO_TARGET, Reason.TOO_MANY_TARGETS, Reason.OUTSIDE_WINDOW, Reason.NOT_WANTED)
"""The reasons for which a fire that should have run did not."""


class FireMatcher:
    """Updates the comparison of one machine, and collects the differences that have become certain."""

    def __init__(self, rules: MatchRules, machine: MachineComparison, node: str) -> None:
        self._rules = rules
        self._machine = machine
        self._node = node
        self._causes = CauseFinder(rules, machine, node)
        self._forbids_overlap = rules.job.concurrency in (Concurrency.FORBID, *_QUEUE_POLICIES)
        self.mismatches: list[Mismatch] = []

    def restart_at(self, start: TimeNs) -> None:
        """Continue at `start` after a period without records. Undecided fires and runs are dropped."""
        machine = self._machine
        known = min([machine.until, *(fire.at for fire in machine.fires if not fire.seen)])
        self._add_gap(known, start)
        machine.start = machine.until = start
        # Runs of the fires just before the start may still arrive, and must not count as differences.
        earlier_fires = list(self._rules.fire_times(start - self._rules.max_late, start))[-MAX_OPEN_EVENTS:]
        machine.fires = [OpenFire(at, FireRole.UNRECORDED) for at in earlier_fires]
        machine.runs = []
        machine.flights = []
        machine.queued = False

    def advance(self, fires: Iterable[OwnFire], runs: Sequence[OldRun], until: TimeNs) -> None:
        """Process the new fires and runs up to `until`. Older runs are only used to learn when they ended."""
        machine = self._machine
        self._update_run_ends(runs)
        own_fires = [(fire.at, fire) for fire in fires if machine.until < fire.at <= until]
        old_runs = [(run.started, run) for run in runs if machine.until < run.started <= until]
        # The sort is stable, so a fire stays before a run with the same time.
        for at, event in sorted([*own_fires, *old_runs], key=lambda event: event[0]):
            self._expire(at - 1)
            if isinstance(event, OwnFire):
                self._add_fire(event)
            else:
                self._add_run(event)
        self._expire(until)
        machine.until = until

    def add_mismatch(self, mismatch: Mismatch) -> None:
        self._machine.tally.count(mismatch.kind)
        self._machine.differed = max(self._machine.differed, mismatch.at)
        self.mismatches.append(mismatch)

    # ---- Fires and runs arrive.

    def _add_fire(self, own_fire: OwnFire) -> None:
        machine = self._machine
        machine.named = machine.named or self._node in own_fire.nodes
        role, reason = self._role(own_fire)
        nodes = () if self._node else own_fire.nodes
        fire = OpenFire(own_fire.at, role, reason, nodes, overlapped=self._is_busy(own_fire.at))
        if role is FireRole.UNRECORDED:
            self._add_gap(max(machine.previous, machine.start), own_fire.at)
        elif role is FireRole.TAKEN and machine.last_results and machine.first_runs < RUNS_COMPARED_AFTER_CUTOVER:
            machine.first_runs += 1
            machine.awaited.append(AwaitedResult(own_fire.at, 0, self._node))
        elif role is FireRole.SHADOW:
            machine.first_runs = 0
        machine.previous = own_fire.at
        machine.fires.append(fire)
        for run in list(machine.runs):
            if fire in machine.fires and run.node not in fire.seen:
                machine.runs.remove(run)
                self._match(fire, run)
        if len(machine.fires) > MAX_OPEN_EVENTS:
            self._close(machine.fires.pop(0))

    def _role(self, own_fire: OwnFire) -> tuple[FireRole, str]:
        """Return the role of a fire on this machine, and for `IDLE` the reason why it did not run."""
        if not own_fire.recorded:
            return FireRole.UNRECORDED, ""
        if self._rules.job.handover is not None and self._node in self._rules.job.handover.elsewhere:
            return FireRole.SHADOW, ""
        if own_fire.reason:
            return FireRole.IDLE, own_fire.reason
        # An uploaded log may use a host name that differs from the name of the node on that machine.
        has_node_name = self._node and (self._machine.named or not self._machine.copied)
        if has_node_name and own_fire.nodes and not self._rules.picks_random_nodes and self._node not in own_fire.nodes:
            return FireRole.IDLE, Reason.NO_TARGET
        if not own_fire.shadow and self._rules.migration.cut:
            return FireRole.TAKEN, ""
        if self._rules.picks_random_nodes and self._machine.absent and not self._machine.present:
            return FireRole.IDLE, ""
        return FireRole.SHADOW if own_fire.shadow else FireRole.BESIDE, ""

    def _add_run(self, old: OldRun) -> None:
        machine = self._machine
        run = OldStart(old.started, old.node if not self._node else "", old.finished or 0)
        latest_fire = (old.fire or old.started) + _ROUNDING_ERROR_NS
        candidates = [fire for fire in machine.fires if fire.at <= latest_fire and run.node not in fire.seen]
        fire = max(candidates, key=_match_priority, default=None)
        self._drop_ended_runs(old.started)
        if fire is not None:
            self._match(fire, run)
        elif machine.queued and old.started - machine.ended <= self._rules.max_start_delay:
            # The old scheduler has queued a fire, and started it when the previous run ended.
            if self._rules.job.concurrency not in _QUEUE_POLICIES:
                self._report(old.started, MismatchKind.ONLY_THERE, MismatchCause.OVERLAP)
        else:
            machine.runs.append(run)
            if len(machine.runs) > MAX_OPEN_EVENTS:
                self._add_unmatched(self._causes.explain_unmatched_run(machine.runs.pop(0).started))
        machine.queued = False
        if old.running or old.finished is not None:
            machine.flights = [*machine.flights, run][-MAX_RUNS_IN_FLIGHT:]

    def _match(self, fire: OpenFire, run: OldStart) -> None:
        if fire.role is FireRole.BESIDE:
            self._machine.awaited.append(AwaitedResult(fire.at, run.started, self._node or run.node))
        if not fire.seen:
            self._count_match(fire, run)
        fire.seen += (run.node,)
        if not run.node:  # there are no other machines to wait for
            self._machine.fires.remove(fire)

    def _count_match(self, fire: OpenFire, run: OldStart) -> None:
        """Count a fire that the old scheduler has run."""
        machine = self._machine
        if fire.role is FireRole.UNRECORDED:
            return
        if fire.role is FireRole.TAKEN:
            self._report(fire.at, MismatchKind.TWICE, MismatchCause.STILL_ACTIVE)
        elif fire.role is FireRole.IDLE:
            cause = CAUSE_BY_REASON.get(fire.reason, MismatchCause.UNKNOWN)
            self._report(fire.at, MismatchKind.ONLY_THERE, cause, self._node or run.node)
        elif fire.role is FireRole.SHADOW and self._forbids_overlap and self._has_run_in_flight(run.started):
            self._report(fire.at, MismatchKind.ONLY_THERE, MismatchCause.OVERLAP)
        else:
            delay = run.started - fire.at
            machine.tally.both += 1
            if 0 < self._rules.migration.cut < fire.at:
                machine.tally.once += 1
            machine.matched = max(machine.matched, fire.at)
            least, most = machine.delays or (delay, delay)
            machine.delays = min(least, delay), max(most, delay)
            if self._rules.interval and delay > SECOND:
                machine.add_remark(ComparisonRemark.INTERVAL)
            elif self._rules.has_random_delay:
                machine.add_remark(ComparisonRemark.RANDOM_DELAY)

    # ---- Fires and runs that have waited too long for a match.

    def _expire(self, time: TimeNs) -> None:
        """Close the fires and runs whose deadline for a match has passed at `time`, earliest deadline first."""
        machine = self._machine
        while machine.fires or machine.runs:
            fire_due = machine.fires[0].at + self._rules.max_late if machine.fires else time + 1
            run_due = machine.runs[0].started + self._rules.max_early if machine.runs else time + 1
            if min(fire_due, run_due) > time:
                break
            if fire_due <= run_due:
                self._close(machine.fires.pop(0))
            else:
                started = machine.runs.pop(0).started
                # A run on several machines is one difference.
                machine.runs = [run for run in machine.runs if not run.node or run.started > started + SECOND // 2]
                self._add_unmatched(self._causes.explain_unmatched_run(started))
        self._expire_unmatched(time)
        self._drop_ended_runs(time)

    def _close(self, fire: OpenFire) -> None:
        """Count a fire for which no more runs can come."""
        rules = self._rules
        machine = self._machine
        if fire.seen:
            self._compare_nodes(fire)
        elif fire.role is FireRole.UNRECORDED or fire.at - rules.max_early < machine.start:
            return
        elif fire.role is FireRole.TAKEN:
            machine.tally.once += 1
            machine.matched = max(machine.matched, fire.at)
        elif fire.role is FireRole.IDLE:
            is_cut_over = 0 < rules.migration.cut < fire.at and not rules.job.shadow
            if is_cut_over and fire.reason in _FAILURE_REASONS and not machine.absent:
                cause = CAUSE_BY_REASON.get(fire.reason, MismatchCause.UNKNOWN)
                self._report(fire.at, MismatchKind.MISSED, cause, self._node)
        elif machine.absent:
            cause = MismatchCause.GONE if machine.present else MismatchCause.NODE_MISSING_THERE
            self._count_unmatched(Mismatch(fire.at, MismatchKind.ONLY_HERE, cause, self._node, detail=self._node))
        elif fire.overlapped and fire.role is FireRole.SHADOW and self._forbids_overlap:
            machine.add_remark(ComparisonRemark.OVERLAP)
        elif fire.overlapped:
            self._report(fire.at, MismatchKind.ONLY_HERE, MismatchCause.OVERLAP)
        elif not (rules.max_late > rules.max_start_delay and fire.at <= rules.migration.cut < fire.at + rules.max_late):
            # Otherwise the old scheduler was stopped before its own time for this fire had come.
            self._add_unmatched(self._causes.explain_unmatched_fire(fire.at))

    def _compare_nodes(self, fire: OpenFire) -> None:
        """Compare the machines of a fire. If they have no name in common, the sides may just call them differently."""
        if fire.role not in (FireRole.SHADOW, FireRole.BESIDE) or not fire.nodes:
            return
        here = set(fire.nodes)
        there = set(fire.seen)
        if len(here) == len(there) and (self._rules.picks_random_nodes or here == there or here.isdisjoint(there)):
            return
        if len(there) >= len(here):
            self._report(fire.at, MismatchKind.ONLY_THERE, MismatchCause.NODE_MISSING_HERE, _format_nodes(there - here))
        else:
            self._report(fire.at, MismatchKind.ONLY_HERE, MismatchCause.NODE_MISSING_THERE, _format_nodes(here - there))

    # ---- Unmatched fires and runs. A pair of them may be one fire that ran earlier or later.

    def _add_unmatched(self, new: Mismatch) -> None:
        machine = self._machine
        self._expire_unmatched(new.at)
        for old in sorted(machine.lone, key=lambda old: abs(old.at - new.at)):
            fire, run = (new, old) if new.kind is MismatchKind.ONLY_HERE else (old, new)
            if old.kind is not new.kind and (pair := self._causes.explain_pair(fire, run)) is not None:
                machine.offset = pair.offset
                others = (each for each in machine.lone if each is not old)
                machine.lone = [each for each in others if not self._is_partner_unrecorded(each)]
                self.add_mismatch(pair)
                return
        machine.lone.append(new)
        if len(machine.lone) > MAX_UNMATCHED:
            self._count_unmatched(machine.lone.pop(0))

    def _is_partner_unrecorded(self, unmatched: Mismatch) -> bool:
        """Whether the partner of an unmatched fire or run would lie just before the records begin."""
        offset = self._machine.offset if unmatched.kind is MismatchKind.ONLY_HERE else -self._machine.offset
        return unmatched.at + offset <= self._machine.start <= unmatched.at

    def _expire_unmatched(self, time: TimeNs) -> None:
        while self._machine.lone and self._machine.lone[0].at + MAX_ZONE_OFFSET_NS + self._rules.max_late < time:
            self._count_unmatched(self._machine.lone.pop(0))

    def _count_unmatched(self, unmatched: Mismatch) -> None:
        self.add_mismatch(classify_unmatched(unmatched, self._rules.migration.cut))

    # ---- The old scheduler's runs in flight.

    def _update_run_ends(self, runs: Sequence[OldRun]) -> None:
        """Record the ends of the runs that were in flight. A run that is no longer listed ended at an unknown time."""
        machine = self._machine
        if all(old_start.finished for old_start in machine.flights):
            return
        known = {(run.started, "" if self._node else run.node): run for run in runs}
        for index, flight in enumerate(machine.flights):
            run = known.get((flight.started, flight.node))
            if not flight.finished and (run is None or not run.running):
                machine.flights[index] = OldStart(flight.started, flight.node, (run and run.finished) or machine.until)

    def _drop_ended_runs(self, time: TimeNs) -> None:
        if ended := [run.finished for run in self._machine.flights if 0 < run.finished <= time]:
            self._machine.ended = max(self._machine.ended, *ended)
            self._machine.flights = [run for run in self._machine.flights if not 0 < run.finished <= time]

    def _is_busy(self, at: TimeNs) -> bool:
        """Whether a run in flight may keep the old scheduler from starting another. Cron never waits for a run."""
        busy = bool(self._machine.flights) and self._rules.migration.counterpart.scheduler is not OldScheduler.CRON
        self._machine.queued = self._machine.queued or busy
        return busy and self._has_run_in_flight(at)

    def _has_run_in_flight(self, at: TimeNs) -> bool:
        return any(flight.started < at for flight in self._machine.flights)

    # ---- Recording mismatches and gaps.

    def _report(self, at: TimeNs, kind: MismatchKind, cause: MismatchCause, detail: str = "") -> None:
        self.add_mismatch(Mismatch(at, kind, cause, self._node, detail=detail))

    def _add_gap(self, after: TimeNs, until: TimeNs) -> None:
        gaps = self._machine.gaps
        if gaps and gaps[-1].until >= after:
            last = gaps.pop()
            gaps.append(ObservationGap(until, last.length + until - last.until))
        elif until > after:
            gaps.append(ObservationGap(until, until - after))
        if len(gaps) > MAX_GAPS:
            gaps[:2] = [ObservationGap(gaps[1].until, gaps[0].length + gaps[1].length)]


def classify_unmatched(unmatched: Mismatch, cut: TimeNs) -> Mismatch:
    """Return the final mismatch for an unmatched fire or run. After a rollback to the old scheduler, a fire without an
    old run has run nowhere."""
    if unmatched.kind is MismatchKind.ONLY_HERE and 0 < cut < unmatched.at:
        return msgspec.structs.replace(unmatched, kind=MismatchKind.MISSED)
    return unmatched


def _match_priority(fire: OpenFire) -> tuple[bool, bool, int]:
    """Return a key that is greatest for the fire to which a run most likely belongs."""
    # Fires from before the cutover are preferred, so that a late run isn't reported as a double run of the next fire.
    return len(fire.seen) < max(len(fire.nodes), 1), fire.role is not FireRole.TAKEN, fire.at


def _format_nodes(nodes: set[str]) -> str:
    return ", ".join(sorted(nodes)[:3]) + (", …" if len(nodes) > 3 else "")
