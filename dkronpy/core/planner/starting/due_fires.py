"""Decides the fires that are due, and moves the cursor, which marks how far all fires are decided.

As long as the cluster keeps up, fires enter the fair queue one by one, in the cursor's order: by time, then by job.
Otherwise all enter it, and some overtake others. The cursor then stays before the oldest undecided fire, and a fire
that is decided ahead of it is added to `JobState.early` in the same commit. So no later leader repeats it.
The cursor also stands still while an edit waits to be adopted."""

from bisect import bisect_right
from collections.abc import Sequence
from functools import lru_cache, partial
from itertools import islice
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import CatchupPolicy, Job
from dkronpy.core.model.job_state import EarlyFires
from dkronpy.core.model.runs.execution import Reason, ReasonDetails
from dkronpy.core.planner.admission.fair_queue import Ticket, Work
from dkronpy.core.planner.batch import MAX_TICKETS_PER_BATCH, Batch, Decision
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.starting.decisions import apply_decision
from dkronpy.core.planner.timing.early_fires import contains_fire, early_fires, pack_fires, unpack_fires
from dkronpy.core.planner.timing.fires import ON_TIME_TOLERANCE_NS, TOO_LATE_REASONS, next_fire
from dkronpy.core.schedule import Schedule
from dkronpy.core.schedule.base import iterate_fires
from dkronpy.core.values.units import MILLISECOND, SECOND, TimeNs

MAX_LAG_IN_ORDER_NS: Final = 300 * MILLISECOND
"""Fires only overtake each other when the oldest has waited this long for a working leader. That makes each decision
slower, and after a short outage, the order matters to users."""
RUNS_AFTER_MISS: Final = 8
MAX_FIRES_PER_RECORD: Final = 1000


class DueFires:
    """The due fires of one batch. In its turn, a job gets at most one record and one run."""

    def __init__(self, scheduler: SchedulerState, batch: Batch) -> None:
        self.scheduler = scheduler
        self.batch = batch
        self.now = now = scheduler.now
        self.ends_batch = False
        """Whether the batch should take no more turns, because a rename needs one that ends with a second."""
        lag = now - MAX_LAG_IN_ORDER_NS
        has_just_begun = scheduler.planning_since > lag and not scheduler.pending_adoptions
        is_late = not has_just_begun and scheduler.timeline.is_due(lag)
        self.in_order = not (is_late or scheduler.fair_queue.deferred)
        self.cause = ReasonDetails(behind=scheduler.load.bottleneck) if scheduler.load.is_behind else None
        """What is noted for late fires, if the cluster is behind."""
        self.overdue: dict[object, list[TimeNs]] = {}
        """The results of `_due_after`, which are the same for many jobs of a burst."""

    def enqueue(self) -> bool:
        """Give the due fires tickets, and return False if there are too many for one batch."""
        if not all(self.enqueue_next() for _ in range(MAX_TICKETS_PER_BATCH)):
            return True
        self._enqueue_urgent_parents()
        return False

    def enqueue_next(self) -> bool:
        scheduler = self.scheduler
        if self.in_order and scheduler.pending_adoptions:
            return False
        if due := scheduler.timeline.hand_out(self.now, in_order=self.in_order):
            scheduler.enqueue(self._ticket(*due))
        return due is not None

    def _enqueue_urgent_parents(self) -> None:
        """Search a large burst once for the jobs that urgent jobs depend on. Nothing else sets them apart."""
        scheduler = self.scheduler
        timeline = scheduler.timeline
        if not timeline.has_new_bulk(self.now):
            return
        for job in filter(None, map(scheduler.jobs.get, scheduler.dependents)):
            if (fire := timeline.next_of(job.name)) is not None and fire <= self.now and scheduler.is_urgent(job):
                scheduler.enqueue(self._ticket(job, fire))

    def _ticket(self, job: Job, fire: TimeNs) -> Ticket:
        source = "@at" if job.schedule.startswith("@at") else job.schedule  # One-time jobs differ only in their times.
        return Ticket(job.name, Work.FIRE, source, fire, self.scheduler.timeline.claims.get(job.name, 0))

    def decide(self, ticket: Ticket, *, may_run: bool) -> bool:
        """Decide the ticket's fire. Unless it `may_run`, that is only possible if it needs no run any more."""
        scheduler = self.scheduler
        timeline = scheduler.timeline
        name, fire = ticket.job, ticket.due
        if timeline.next_of(name) != fire:
            return True  # The job was edited or deleted.
        job, schedule = timeline.definition(name)
        is_early = contains_fire(early_fires(scheduler.state(name)), fire)
        decisions, fires = (list[Decision](), [fire]) if is_early else self._decide(job, schedule, fire)
        if not may_run and decisions and decisions[-1].reason is None:
            del decisions[-1], fires[-1]
            if not decisions:
                return False
        is_oldest = not scheduler.pending_adoptions and timeline.peek() == (fire, name)
        if is_oldest:
            self.batch.cursor = scheduler.cursor = replace(scheduler.cursor, time=fire, job=name)
        timeline.advance(job, schedule, fire, fires[-1])
        self._forget_passed(name)
        if not is_early and (ahead := fires[1:] if is_oldest else fires):
            self._remember(name, ahead)
        for decision in decisions:
            apply_decision(scheduler, self.batch, self._with_cause(decision), self.now)
        if decisions:
            self._update_claim(job, decisions)
        if is_oldest and scheduler.load.is_overloaded and (head := timeline.peek()) is not None:
            self.ends_batch = head[0] // SECOND > fire // SECOND
        return True

    def _update_claim(self, job: Job, decisions: Sequence[Decision]) -> None:
        """Let a job that has lost fires go first for some runs. So the jobs of a burst take turns, and need few records
        of misses. A job that catches up all fires gets its runs in a row anyway."""
        claims = self.scheduler.timeline.claims
        claim = claims.pop(job.name, 0)
        runs = decisions[-1].reason is None
        is_served = runs and job.catchup.policy is CatchupPolicy.ALL
        if decisions[0].reason in TOO_LATE_REASONS and self.cause is not None and not is_served:
            claim = 0 if 0 < claim < RUNS_AFTER_MISS else max(claim + 1, RUNS_AFTER_MISS)
        if runs:
            claim = min(claim, RUNS_AFTER_MISS) - 1
        if claim > 0:
            claims[job.name] = claim

    def _forget_passed(self, name: str) -> None:
        """Forget the fires that were decided ahead of the cursor, if it has passed all of them."""
        scheduler = self.scheduler
        state = scheduler.state(name)
        if state.early is not None and name not in scheduler.backlogs:
            early = early_fires(state)
            if not early or scheduler.cursor.decided_until(name) >= early[-1]:
                self.batch.set_state(scheduler.states, name, replace(state, early=None))

    def _decide(self, job: Job, schedule: Schedule, fire: TimeNs) -> tuple[list[Decision], list[TimeNs]]:
        """Return the decisions of a job's turn, and the fires that they cover.

        A record costs half as much as a run. So during an overload, a fire that doesn't run shares its record with the
        due fires after it, and the first that does run starts at once."""
        scheduler = self.scheduler
        now = self.now
        first = scheduler.exclusions.decide(job, schedule, fire, now, scheduler.pause)
        fires = [fire]
        if first.reason is None or job.is_external or not scheduler.load.is_overloaded:
            return [first], fires
        # If the cluster has worked flat out for a whole catch-up window without getting to a fire, it can't run all of
        # the later ones either. Giving them up one by one, as each expires, would leave no time for runs.
        gives_up = first.reason is Reason.OUTSIDE_WINDOW and fire >= scheduler.load.since
        early = early_fires(scheduler.state(job.name))
        overdue = self._due_after(job, schedule, fire)
        if gives_up and not (early and early[-1] > fire):
            # Taking all fires before the next pause or exclusion is much faster than deciding each one.
            end = scheduler.exclusions.unobstructed_until(job, fire, scheduler.pause)
            fires += overdue[:-1][: bisect_right(overdue, end)]
        for later in overdue[len(fires) - 1 :]:
            if early and contains_fire(early, later):
                break
            decision = scheduler.exclusions.decide(job, schedule, later, now, scheduler.pause)
            if decision.reason is None:
                shares = gives_up and later < overdue[-1]
            elif decision.reason in TOO_LATE_REASONS:
                shares = first.reason in TOO_LATE_REASONS
            else:
                shares = (decision.reason, decision.obstacle) == (first.reason, first.obstacle)
            if not shares:
                return [_for_fires(first, fires), decision], [*fires, later]
            fires.append(later)
        return [_for_fires(first, fires)], fires

    def _due_after(self, job: Job, schedule: Schedule, fire: TimeNs) -> list[TimeNs]:
        """Return the job's due fires after this one, as far as one record can hold them."""
        key = id(schedule), fire, job.expires_at
        if key not in self.overdue:
            fires = iterate_fires(partial(next_fire, job, schedule), fire, self.now)
            self.overdue[key] = list(islice(fires, MAX_FIRES_PER_RECORD))
        return self.overdue[key]

    def _with_cause(self, decision: Decision) -> Decision:
        """Return the decision with the note that the cluster is behind, if that is why it is late."""
        is_late = decision.reason is None and self.now - decision.fire >= ON_TIME_TOLERANCE_NS
        if self.cause is not None and (is_late or decision.reason in TOO_LATE_REASONS):
            return replace(decision, obstacle=self.cause)
        return decision

    def _remember(self, name: str, fires: Sequence[TimeNs]) -> None:
        """Add fires to those that are decided ahead of the cursor, and drop the ones that it has passed."""
        scheduler = self.scheduler
        state = scheduler.state(name)
        passed = 0 if scheduler.cursor.sweeps else scheduler.cursor.decided_until(name)
        early = _updated_early_fires(b"" if state.early is None else state.early.fires, passed, tuple(fires))
        self.batch.set_state(scheduler.states, name, replace(state, early=early))


@lru_cache(256)
def _updated_early_fires(packed: bytes, passed: TimeNs, added: tuple[TimeNs, ...]) -> EarlyFires:
    """The result is cached, because the jobs of a burst have the same fires, and packing is slow."""
    return EarlyFires(0, 0, pack_fires([*(fire for fire in unpack_fires(packed) if fire > passed), *added]))


def _for_fires(decision: Decision, fires: Sequence[TimeNs]) -> Decision:
    return decision if len(fires) == 1 else replace(decision, last=fires[-1], count=len(fires))
