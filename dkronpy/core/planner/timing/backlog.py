"""Decides a job's backlog: past fires for which the leader has not yet committed an outcome.

A backlog comes from downtime (see `Sweep`), or from an edit that the leader saw late. It is a list of time spans, each
with the definition that applied then, and is decided oldest first, in portions that fit into a commit. The adopted
definition is the one that the leader has scheduled by so far."""

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from itertools import islice
from math import inf

from msgspec.structs import replace

from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import Cursor, Pause
from dkronpy.core.model.runs.execution import Reason
from dkronpy.core.planner.batch import Decision
from dkronpy.core.planner.timing.early_fires import contains_fire, early_fires
from dkronpy.core.planner.timing.exclusions import Exclusions, last_time_before_pause
from dkronpy.core.planner.timing.fires import ON_TIME_TOLERANCE_NS, count_fires, next_fire, readable_schedule
from dkronpy.core.schedule import Schedule
from dkronpy.core.schedule.base import iterate_fires
from dkronpy.core.values.units import SECOND, TimeNs, TimeRange

DefinitionTimeline = Sequence[tuple[TimeNs, Job | None]]
"""A job's definitions, each with the time from which it applied. None means that the job did not exist."""
MAX_EDIT_DELAY_NS = 60 * SECOND
"""The longest time until the leader sees an edit."""
INDIVIDUAL_MISSED_RECORDS = 1000
"""How many of a job's newest missed fires get a record each. Older ones share a record."""
MAX_COUNTED_FIRES = 3000
"""The most fires to count one by one for a shared record, if arithmetic can't count them."""


@dataclass(frozen=True, slots=True)
class DecidedFires:
    """The fires that the leader decided before it saw an edit, and that the new definition must not repeat: those of
    the adopted `job` and its `schedule` in (after, until], and the `earlier` fires of older definitions."""

    job: Job | None = None
    schedule: Schedule | None = None
    after: TimeNs = 0
    until: TimeNs = 0
    undecided_ranges: tuple[TimeRange, ...] = ()
    """Ranges (after, until] that a sweep has not decided yet."""
    earlier: frozenset[TimeNs] = frozenset()
    early: Sequence[TimeNs] = ()
    """Fires that were decided ahead of the cursor, oldest first."""

    def contains(self, fire: TimeNs) -> bool:
        return fire in self.earlier or contains_fire(self.early, fire) or self._next_decided(fire - 1) == fire

    def fires_after(self, time: TimeNs) -> tuple[TimeNs, ...]:
        """Return the decided fires after a time, oldest first."""
        earlier = (fire for fire in self.earlier if fire > time)
        # Early fires are forgotten behind the cursor, although a further edit from before them may still arrive.
        early = self.early[bisect_right(self.early, time) : bisect_right(self.early, time + MAX_EDIT_DELAY_NS)]
        return tuple(sorted({*earlier, *early, *iterate_fires(self._next_decided, time)}))

    def has_any_in(self, after: TimeNs, until: TimeNs) -> bool:
        """Return whether any fire in (after, until] is decided."""
        fire = self._next_decided(after)
        index = bisect_right(self.early, after)
        return (
            (fire is not None and fire <= until)
            or (index < len(self.early) and self.early[index] <= until)
            or any(after < other <= until for other in self.earlier)
        )

    def _next_decided(self, after: TimeNs) -> TimeNs | None:
        """Return the first decided fire of the adopted definition after a time."""
        if self.job is None or self.schedule is None:
            return None
        position = max(after, self.after)
        while (fire := next_fire(self.job, self.schedule, position)) is not None and fire <= self.until:
            range_ends = [high for low, high in self.undecided_ranges if low < fire <= high]
            if not range_ends:
                return fire
            position = max(range_ends)
        return None


@dataclass(frozen=True, slots=True)
class BacklogSpan:
    """A time span (after, until] in which a job's fires have yet to be decided, except the `already_decided` ones."""

    job: Job
    schedule: Schedule
    after: TimeNs
    until: TimeNs
    already_decided: DecidedFires | None = None

    @property
    def first_fire(self) -> TimeNs:
        return next_fire(self.job, self.schedule, self.after) or self.until

    def has_fire_until(self, time: TimeNs) -> bool:
        """Return whether the span has an undecided fire at this time or before it."""
        fires = iterate_fires(partial(next_fire, self.job, self.schedule), self.after, min(self.until, time))
        return any(self.already_decided is None or not self.already_decided.contains(fire) for fire in fires)


def edit_in_force(edits: Sequence[Edit], start: TimeNs, at: TimeNs, end: TimeNs) -> tuple[Edit | None, TimeNs | None]:
    """Return the edit whose definition applied at `at`, and its first fire in [start, end), which includes `at`.
    `edits` are oldest first.

    A fire at the time of an edit, or before it, follows the earlier definition. So if the job was edited in this time,
    the fire may belong to an earlier edit, which is then returned."""
    newest: Edit | None = None
    for edit in reversed(edits):
        if edit.since > at:
            continue
        newest = newest or edit
        fire = first_fire_between(edit.job, max(start - 1, edit.since), end)
        if fire is not None:
            return edit, fire
        if edit.since < start:
            break
        end = edit.since + 1
    return newest, None


def first_fire_between(job: Job | None, after: TimeNs, before: TimeNs) -> TimeNs | None:
    schedule = None if job is None else readable_schedule(job)
    fire = None if job is None or schedule is None else next_fire(job, schedule, after)
    return fire if fire is not None and fire < before else None


def is_decided(cursor: Cursor, state: JobState, job: Job, fire: TimeNs) -> bool:
    """Return whether the leader has decided this fire of the definition `job`. That is the case if it has adopted the
    definition, and the fire is behind the cursor but not in a sweep, or if the fire has overtaken the cursor."""
    if fire <= state.decided or contains_fire(early_fires(state), fire):
        return True
    in_sweep = any(sweep.start <= fire <= sweep.to for sweep in cursor.sweeps)
    return state.adopted >= job.since and fire <= cursor.decided_until(job.name) and not in_sweep


def sweep_ranges(name: str, cursor: Cursor, state: JobState) -> list[TimeRange]:
    """Return the ranges (after, until] of the job's fires that the cursor's sweeps have not decided yet."""
    # At the start of a sweep, the jobs up to `sweep.job` were decided and the others were not.
    sweeps = ((sweep.start if name <= sweep.job else sweep.start - 1, sweep.to) for sweep in cursor.sweeps)
    return [(max(start, state.decided), to) for start, to in sweeps]


def find_undecided_ranges(name: str, cursor: Cursor, state: JobState, unadopted: Sequence[Edit]) -> list[TimeRange]:
    """Return the ranges (after, until] of the job's undecided fires, up to the cursor or to its newest edit."""
    ranges = sweep_ranges(name, cursor, state)
    if unadopted:
        cursor_time = cursor.decided_until(name)
        ranges.append((min(unadopted[0].since, cursor_time), max(unadopted[-1].since, cursor_time)))
    merged: list[TimeRange] = []
    floor = 0 if state.adopting is None else state.adopting.decided
    for after, until in sorted(ranges):
        floor = max(floor, after)
        if floor < until:
            merged.append((floor, until))
            floor = until
    return merged


def split_by_definition(ranges: Sequence[TimeRange], timeline: DefinitionTimeline) -> list[tuple[Job, TimeNs, TimeNs]]:
    """Split the ranges where the definition changes, and drop the parts without a definition."""
    parts: list[tuple[Job, TimeNs, TimeNs]] = []
    for after, until in ranges:
        for index, (start, job) in enumerate(timeline):
            end = timeline[index + 1][0] if index + 1 < len(timeline) else until
            low = max(after, start)
            high = min(until, end)
            if job is not None and low < high:
                parts.append((job, low, high))
    return parts


def decide_span(
    span: BacklogSpan, now: TimeNs, pause: Pause | None, exclusions: Exclusions, limit: int, runs_until: float = inf
) -> tuple[list[Decision], TimeNs]:
    """Return up to `limit` decisions for the span, oldest first, and the time up to which they cover it. They end
    before a fire after `runs_until` that would run."""
    decisions: list[Decision] = []
    position = span.after
    individual_until = 0
    while len(decisions) < limit:
        fire = next_fire(span.job, span.schedule, position)
        if fire is None or fire > span.until:
            return decisions, span.until
        if span.already_decided is not None and span.already_decided.contains(fire):
            position = fire
            continue
        decision = exclusions.decide(span.job, span.schedule, fire, now, pause)
        if decision.reason is None and fire > runs_until and decisions:
            break
        if decision.reason is not None and span.already_decided is None and fire > individual_until:
            end = _end_of_reason(span, decision, now, pause, exclusions)
            decision = _share_record(span, decision, end)
            individual_until = end if decision.count == 1 else 0
        decisions.append(decision)
        position = decision.last or fire
        if was_slow_to_count(span, decisions):
            break
    return decisions, position


def was_slow_to_count(span: BacklogSpan, decisions: Sequence[Decision]) -> bool:
    """Return whether the last decision's fires were counted one by one. Callers then stop, to keep planning fast."""
    return bool(decisions) and decisions[-1].count > 1 and not span.schedule.has_fast_count


def _share_record(span: BacklogSpan, decision: Decision, end: TimeNs) -> Decision:
    """Extend the decision on a fire that can't run to the later fires up to `end`, so that they share one record. The
    newest `INDIVIDUAL_MISSED_RECORDS` fires are left out."""
    if not span.schedule.has_fast_count:
        later = iterate_fires(partial(next_fire, span.job, span.schedule), decision.fire, end)
        fires = [decision.fire, *islice(later, MAX_COUNTED_FIRES - 1)]
        count = len(fires) - INDIVIDUAL_MISSED_RECORDS
        return decision if count <= 1 else replace(decision, last=fires[count - 1], count=count)
    count_until = partial(count_fires, span.job, span.schedule, decision.fire - 1)
    count = count_until(end) - INDIVIDUAL_MISSED_RECORDS
    if count <= 1:
        return decision
    last = decision.fire
    while last < end:  # This is a binary search for the time of the last of these fires.
        middle = (last + end) // 2
        if count_until(middle) >= count:
            end = middle
        else:
            last = middle + 1
    return replace(decision, last=last, count=count)


def _end_of_reason(
    span: BacklogSpan, decision: Decision, now: TimeNs, pause: Pause | None, exclusions: Exclusions
) -> TimeNs:
    """Return a time up to which this fire's reason applies to all later fires, too."""
    if pause is not None and (covering := pause.find(decision.fire)):
        return min(span.until, covering.until or span.until)
    if excluded := exclusions.find(decision.job, decision.fire):
        return min(span.until, excluded.until - 1, last_time_before_pause(pause, decision.fire))
    end = min(span.until, exclusions.unobstructed_until(decision.job, decision.fire, pause))
    if decision.reason is Reason.OUTSIDE_WINDOW:
        # Only the newest fire may still be in a longer window, and it never shares a record.
        return min(end, now - span.job.catchup.shortest_window - 1)
    if decision.reason in (Reason.SUPERSEDED, Reason.NOT_WANTED):
        # The newest fire may not be superseded, but it never shares a record.
        return min(end, now - ON_TIME_TOLERANCE_NS)
    return decision.fire
