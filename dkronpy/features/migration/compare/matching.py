"""Matches the fires here with the runs of one old scheduler.

Both are taken in the order of their times, and what is undecided stays in the lane. So the result doesn't depend on
where one observation ends and the next begins."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from dkronpy.core.model.job import Concurrency
from dkronpy.core.model.runs.execution import Reason
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.compare.causes import OF_REASON, REACH, Detective
from dkronpy.features.migration.compare.terms import OwnFire, Terms
from dkronpy.features.migration.model.comparison import (
    AwaitedResult,
    FireRole,
    Gap,
    Lane,
    Mismatch,
    MismatchCause,
    MismatchKind,
    OldStart,
    OpenFire,
    Remark,
)
from dkronpy.features.migration.model.move import OldRun, OldScheduler

MAX_GAPS: Final = 8
MAX_LONE: Final = 8
MAX_OPEN: Final = 200
"""The most fires, and the most runs, that wait for the other side."""
MAX_FLIGHTS: Final = 10
FIRST_RUNS: Final = 3
"""How many runs after a take are compared with the last ones there."""
_ROUNDING: Final = SECOND // 1000
_QUEUES: Final = frozenset({Concurrency.QUEUE, Concurrency.QUEUE_ONE, Concurrency.QUEUE_NEWEST})
_WAITS: Final = _QUEUES | {Concurrency.FORBID}
"""The policies under which a fire doesn't start on time while an earlier run is in flight."""
_FAULTS: Final = frozenset({Reason.NO_TARGET, Reason.TOO_MANY_TARGETS, Reason.OUTSIDE_WINDOW, Reason.NOT_WANTED})
"""The reasons for which a fire that should have run did not."""


def note(lane: Lane, remark: Remark) -> None:
    lane.remarks = sorted({*lane.remarks, remark})


class Matcher:
    """Changes a lane, and collects the differences that have become certain."""

    def __init__(self, terms: Terms, lane: Lane, node: str) -> None:
        self._terms = terms
        self._lane = lane
        self._node = node
        self._detective = Detective(terms, lane, node)
        self.mismatches: list[Mismatch] = []

    def begin(self, start: int) -> None:
        """Go on at this time, after one without records. What was undecided stays unknown."""
        lane = self._lane
        known = min([lane.until, *(fire.at for fire in lane.fires if not fire.seen)])
        self._gap(known, start)
        lane.start = lane.until = start
        edge = list(self._terms.times(start - self._terms.late, start))[-MAX_OPEN:]
        lane.fires = [OpenFire(at, FireRole.UNRECORDED) for at in edge]
        lane.runs = []
        lane.flights = []
        lane.queued = False

    def advance(self, fires: Iterable[OwnFire], runs: Sequence[OldRun], until: int) -> None:
        """Take in the fires and runs between the lane's end and `until`. Earlier runs may say when they have ended."""
        lane = self._lane
        self._land(runs)
        events: list[tuple[int, int, OwnFire | OldRun]] = [
            *((fire.at, 0, fire) for fire in fires if lane.until < fire.at <= until),
            *((run.started, 1, run) for run in runs if lane.until < run.started <= until),
        ]
        for at, _, event in sorted(events, key=lambda event: event[:2]):
            self._expire(at - 1)
            if isinstance(event, OwnFire):
                self._fire(event)
            else:
                self._run(event)
        self._expire(until)
        lane.until = until

    def differ(self, mismatch: Mismatch) -> None:
        """Count a difference."""
        lane = self._lane
        lane.tally.count(mismatch.kind)
        lane.differed = max(lane.differed, mismatch.at)
        self.mismatches.append(mismatch)

    # ---- Fires and runs arrive.

    def _fire(self, own: OwnFire) -> None:
        lane = self._lane
        lane.named = lane.named or self._node in own.nodes
        role, reason = self._role(own)
        fire = OpenFire(own.at, role, reason, () if self._node else own.nodes, overlapped=self._busy(own.at))
        if role is FireRole.UNRECORDED:
            self._gap(max(lane.previous, lane.start), own.at)
        elif role is FireRole.TAKEN and lane.last_results and lane.first_runs < FIRST_RUNS:
            lane.first_runs += 1
            lane.awaited.append(AwaitedResult(own.at, 0, self._node))
        elif role is FireRole.SHADOW:
            lane.first_runs = 0
        lane.previous = own.at
        lane.fires.append(fire)
        for run in list(lane.runs):
            if fire in lane.fires and run.node not in fire.seen:
                lane.runs.remove(run)
                self._match(fire, run)
        if len(lane.fires) > MAX_OPEN:
            self._close(lane.fires.pop(0))

    def _role(self, own: OwnFire) -> tuple[FireRole, str]:
        """Return what a fire means for this lane, and why it is idle."""
        terms, lane = self._terms, self._lane
        if not own.recorded:
            return FireRole.UNRECORDED, ""
        if terms.job.handover is not None and self._node in terms.job.handover.elsewhere:
            return FireRole.SHADOW, ""
        if own.reason:
            return FireRole.IDLE, own.reason
        # A log may call its machine by another name than the node has that replaces it.
        by_name = self._node and own.nodes and not terms.picks and (lane.named or not lane.copied)
        if by_name and self._node not in own.nodes:
            return FireRole.IDLE, Reason.NO_TARGET
        if not own.shadow and terms.move.cut:
            return FireRole.TAKEN, ""
        if terms.picks and lane.absent and not lane.present:
            return FireRole.IDLE, ""
        return FireRole.SHADOW if own.shadow else FireRole.BESIDE, ""

    def _run(self, old: OldRun) -> None:
        lane, run = self._lane, OldStart(old.started, old.node if not self._node else "", old.finished or 0)
        meant = (old.fire or old.started) + _ROUNDING
        free = [fire for fire in lane.fires if fire.at <= meant and run.node not in fire.seen]
        fire = max(free, key=_claim, default=None)
        self._end_flights(old.started)
        if fire is not None:
            self._match(fire, run)
        elif lane.queued and old.started - lane.ended <= self._terms.slack:
            if self._terms.job.concurrency not in _QUEUES:
                self._differ(old.started, MismatchKind.ONLY_THERE, MismatchCause.OVERLAP)
        else:
            lane.runs.append(run)
            if len(lane.runs) > MAX_OPEN:
                self._lone(self._detective.lone_run(lane.runs.pop(0).started))
        lane.queued = False
        if old.running or old.finished is not None:
            lane.flights = [*lane.flights, run][-MAX_FLIGHTS:]

    def _match(self, fire: OpenFire, run: OldStart) -> None:
        if fire.role is FireRole.BESIDE:
            self._lane.awaited.append(AwaitedResult(fire.at, run.started, self._node or run.node))
        if not fire.seen:
            self._judge(fire, run)
        fire.seen += (run.node,)
        if not run.node:  # there are no other machines to wait for
            self._lane.fires.remove(fire)

    def _judge(self, fire: OpenFire, run: OldStart) -> None:
        """Count a fire that the old scheduler has run."""
        terms, lane = self._terms, self._lane
        if fire.role is FireRole.UNRECORDED:
            return
        if fire.role is FireRole.TAKEN:
            self._differ(fire.at, MismatchKind.TWICE, MismatchCause.STILL_ACTIVE)
        elif fire.role is FireRole.IDLE:
            cause = OF_REASON.get(fire.reason, MismatchCause.UNKNOWN)
            self._differ(fire.at, MismatchKind.ONLY_THERE, cause, self._node or run.node)
        elif fire.role is FireRole.SHADOW and terms.job.concurrency in _WAITS and self._overlaps(run):
            self._differ(fire.at, MismatchKind.ONLY_THERE, MismatchCause.OVERLAP)
        else:
            delay = run.started - fire.at
            lane.tally.both += 1
            lane.tally.once += 0 < terms.move.cut < fire.at
            lane.matched = max(lane.matched, fire.at)
            least, most = lane.delays or (delay, delay)
            lane.delays = min(least, delay), max(most, delay)
            if terms.interval and delay > SECOND:
                note(lane, Remark.INTERVAL)
            elif terms.random:
                note(lane, Remark.RANDOM_DELAY)

    # ---- The time for the other side runs out.

    def _expire(self, time: int) -> None:
        """Decide what has waited long enough by this time, in the order in which it has."""
        lane, terms = self._lane, self._terms
        while lane.fires or lane.runs:
            fire_due = lane.fires[0].at + terms.late if lane.fires else time + 1
            run_due = lane.runs[0].started + terms.early if lane.runs else time + 1
            if min(fire_due, run_due) > time:
                break
            if fire_due <= run_due:
                self._close(lane.fires.pop(0))
            else:
                started = lane.runs.pop(0).started
                # A run on several machines is one difference.
                lane.runs = [run for run in lane.runs if not run.node or run.started > started + SECOND // 2]
                self._lone(self._detective.lone_run(started))
        self._settle(time)
        self._end_flights(time)

    def _close(self, fire: OpenFire) -> None:
        """Count a fire for which no more runs can come."""
        terms, lane = self._terms, self._lane
        if fire.seen:
            self._compare_nodes(fire)
        elif fire.role is FireRole.UNRECORDED or fire.at - terms.early < lane.start:
            return
        elif fire.role is FireRole.TAKEN:
            lane.tally.once += 1
            lane.matched = max(lane.matched, fire.at)
        elif fire.role is FireRole.IDLE:
            taken = 0 < terms.move.cut < fire.at and not terms.job.shadow
            if taken and fire.reason in _FAULTS and not lane.absent:
                cause = OF_REASON.get(fire.reason, MismatchCause.UNKNOWN)
                self._differ(fire.at, MismatchKind.MISSED, cause, self._node)
        elif lane.absent:
            cause = MismatchCause.GONE if lane.present else MismatchCause.NODE_MISSING_THERE
            self._give_up(Mismatch(fire.at, MismatchKind.ONLY_HERE, cause, self._node, detail=self._node))
        elif fire.overlapped and fire.role is FireRole.SHADOW and terms.job.concurrency in _WAITS:
            note(lane, Remark.OVERLAP)
        elif fire.overlapped:
            self._differ(fire.at, MismatchKind.ONLY_HERE, MismatchCause.OVERLAP)
        elif not (terms.late > terms.slack and fire.at <= terms.move.cut < fire.at + terms.late):
            # Otherwise the old scheduler was stopped before its own time for this fire had come.
            self._lone(self._detective.lone_fire(fire.at))

    def _compare_nodes(self, fire: OpenFire) -> None:
        """Compare the machines of a fire. If they have no name in common, the sides may just call them differently."""
        if fire.role not in (FireRole.SHADOW, FireRole.BESIDE) or not fire.nodes:
            return
        here, there = set(fire.nodes), set(fire.seen)
        if len(here) == len(there) and (self._terms.picks or here == there or here.isdisjoint(there)):
            return
        if len(there) >= len(here):
            self._differ(fire.at, MismatchKind.ONLY_THERE, MismatchCause.NODE_MISSING_HERE, _some(there - here))
        else:
            self._differ(fire.at, MismatchKind.ONLY_HERE, MismatchCause.NODE_MISSING_THERE, _some(here - there))

    # ---- Halves of a fire that is earlier or later.

    def _lone(self, new: Mismatch) -> None:
        lane = self._lane
        self._settle(new.at)
        for old in sorted(lane.lone, key=lambda old: abs(old.at - new.at)):
            fire, run = (new, old) if new.kind is MismatchKind.ONLY_HERE else (old, new)
            if old.kind is not new.kind and (pair := self._detective.pair(fire, run)) is not None:
                lane.offset = pair.offset
                lane.lone = [half for half in lane.lone if half is not old and not self._is_cut_off(half)]
                self.differ(pair)
                return
        lane.lone.append(new)
        if len(lane.lone) > MAX_LONE:
            self._give_up(lane.lone.pop(0))

    def _is_cut_off(self, half: Mismatch) -> bool:
        """Whether the other half of a difference lies just before the records begin."""
        lane = self._lane
        other = half.at + lane.offset if half.kind is MismatchKind.ONLY_HERE else half.at - lane.offset
        return other <= lane.start <= half.at

    def _settle(self, time: int) -> None:
        lane = self._lane
        while lane.lone and lane.lone[0].at + REACH + self._terms.late < time:
            self._give_up(lane.lone.pop(0))

    def _give_up(self, half: Mismatch) -> None:
        self.differ(unpaired(half, self._terms.move.cut))

    # ---- Runs in flight there.

    def _land(self, runs: Sequence[OldRun]) -> None:
        """Note the ends of the runs that were in flight. One that is no longer listed has ended at an unknown time."""
        lane = self._lane
        if all(flight.finished for flight in lane.flights):
            return
        known = {(run.started, "" if self._node else run.node): run for run in runs}

        def landed(flight: OldStart) -> OldStart:
            run = known.get((flight.started, flight.node))
            if flight.finished or (run is not None and run.running):
                return flight
            return OldStart(flight.started, flight.node, (run and run.finished) or lane.until)

        lane.flights = [landed(flight) for flight in lane.flights]

    def _end_flights(self, time: int) -> None:
        lane = self._lane
        if ended := [run.finished for run in lane.flights if 0 < run.finished <= time]:
            lane.ended = max(lane.ended, *ended)
            lane.flights = [run for run in lane.flights if not 0 < run.finished <= time]

    def _busy(self, at: int) -> bool:
        """Whether a run in flight may keep the old scheduler from starting another, which it never does for cron."""
        lane = self._lane
        busy = bool(lane.flights) and self._terms.move.counterpart.scheduler is not OldScheduler.CRON
        lane.queued = lane.queued or busy
        return busy and any(flight.started < at for flight in lane.flights)

    def _overlaps(self, run: OldStart) -> bool:
        """Whether an earlier run is in flight when this one starts."""
        return any(flight.started < run.started for flight in self._lane.flights)

    # ---- Small things.

    def _differ(self, at: int, kind: MismatchKind, cause: MismatchCause, detail: str = "") -> None:
        self.differ(Mismatch(at, kind, cause, self._node, detail=detail))

    def _gap(self, after: int, until: int) -> None:
        gaps = self._lane.gaps
        if gaps and gaps[-1].until >= after:
            last = gaps.pop()
            gaps.append(Gap(until, last.length + until - last.until))
        elif until > after:
            gaps.append(Gap(until, until - after))
        if len(gaps) > MAX_GAPS:
            gaps[:2] = [Gap(gaps[1].until, gaps[0].length + gaps[1].length)]


def unpaired(half: Mismatch, cut: int) -> Mismatch:
    """Return what a lone half counts as. After a give-back, nobody has run a fire that is only here."""
    if half.kind is MismatchKind.ONLY_HERE and 0 < cut < half.at:
        return Mismatch(half.at, MismatchKind.MISSED, half.cause, half.node, half.offset, half.detail)
    return half


def _claim(fire: OpenFire) -> tuple[bool, bool, int]:
    """Sorts last the fire that a run most likely belongs to. A run that is late is no second run of a later fire."""
    return len(fire.seen) < max(len(fire.nodes), 1), fire.role is not FireRole.TAKEN, fire.at


def _some(nodes: set[str]) -> str:
    """Return the first of these names."""
    return ", ".join(sorted(nodes)[:3]) + (", …" if len(nodes) > 3 else "")
