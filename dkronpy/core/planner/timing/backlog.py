"""Past fires that a job still owes: from a sweep after an outage, or around edits that the leader saw late.

They are a list of spans, each with the definition that applied then, and are decided oldest first, in portions that fit
a commit."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Sequence
from dataclasses import dataclass

import msgspec

from dkronpy.core.model.job import Edit, Job, JobState
from dkronpy.core.model.records import Cursor, Pause
from dkronpy.core.model.runs.execution import Reason
from dkronpy.core.planner.step import Decision
from dkronpy.core.planner.timing.exclusions import Exclusions, among
from dkronpy.core.planner.timing.fires import ON_TIME, count_fires, next_fire, readable_schedule
from dkronpy.core.schedule import Schedule, env_at

SINGLE = 1000
"""How many of a job's newest missed fires get a record each. Older ones share a record."""
MAX_WALK = 3000
"""The most fires to count one by one for a shared record, if arithmetic can't count them."""


@dataclass(frozen=True, slots=True)
class Settled:
    """The fires that were decided before the leader saw an edit: those of `schedule`, from the adopted definition
    `job`, in (after, until], and `earlier` ones of the definitions before that. If a newer definition has a fire at the
    same time, it is the same fire."""

    job: Job | None = None
    schedule: Schedule | None = None
    after: int = 0
    until: int = 0
    owed: tuple[tuple[int, int], ...] = ()
    """Ranges (after, until] that a sweep has not decided yet."""
    earlier: frozenset[int] = frozenset()
    early: Sequence[int] = ()
    """Fires that ran before they were due, oldest first."""

    def has(self, fire: int) -> bool:
        """Return whether a fire at this time is decided."""
        return fire in self.earlier or among(self.early, fire) or self._next(fire - 1) == fire

    def since(self, time: int) -> tuple[int, ...]:
        """Return the decided fires after a time, oldest first."""
        fires = {fire for fire in self.earlier if fire > time}
        fire = self._next(time)
        while fire is not None:
            fires.add(fire)
            fire = self._next(fire)
        return tuple(sorted(fires))

    def any_in(self, after: int, until: int) -> bool:
        """Return whether any fire in (after, until] is decided."""
        fire, place = self._next(after), bisect_right(self.early, after)
        return (
            (fire is not None and fire <= until)
            or (place < len(self.early) and self.early[place] <= until)
            or any(after < other <= until for other in self.earlier)
        )

    def _next(self, after: int) -> int | None:
        """Return the first decided fire of the adopted definition after a time."""
        if self.job is None or self.schedule is None:
            return None
        position = max(after, self.after)
        while (fire := next_fire(self.job, self.schedule, position)) is not None and fire <= self.until:
            owed = [high for low, high in self.owed if low < fire <= high]
            if not owed:
                return fire
            position = max(owed)
        return None


@dataclass(frozen=True, slots=True)
class Span:
    """A time span (after, until] in which a job owes its fires, except those that are `settled`."""

    job: Job
    schedule: Schedule
    after: int
    until: int
    settled: Settled | None = None


def definitions(adopted: Job | None, edits: Sequence[Edit]) -> list[tuple[int, Job | None]]:
    """Return each definition with the time (ns) from which it applies: the adopted one, then each edit."""
    since = 0 if adopted is None else adopted.since
    return [(since, adopted), *((edit.since, edit.job) for edit in edits)]


def edit_in_force(edits: Sequence[Edit], start: int, at: int, end: int) -> tuple[Edit | None, int | None]:
    """Return the edit whose definition applied at `at`, and its first fire in [start, end), which includes `at`.
    `edits` are oldest first.

    A fire at the time of an edit, or before it, follows the earlier definition. So if the job was edited in this time,
    the fire may belong to an earlier edit, which is then returned."""
    newest: Edit | None = None
    for edit in reversed(edits):
        if edit.since > at:
            continue
        newest = newest or edit
        fire = fire_between(edit.job, max(start - 1, edit.since), end)
        if fire is not None:
            return edit, fire
        if edit.since < start:
            break
        end = edit.since + 1
    return newest, None


def fire_between(job: Job | None, after: int, before: int) -> int | None:
    """Return the first fire of a definition between two times (ns), if any."""
    schedule = None if job is None else readable_schedule(job)
    fire = None if job is None or schedule is None else next_fire(job, schedule, after)
    return fire if fire is not None and fire < before else None


def is_decided(cursor: Cursor, state: JobState, job: Job, fire: int) -> bool:
    """Return whether the leader has decided this fire of the definition `job`. It has if it schedules by this
    definition, and the fire is behind the cursor but not in a sweep."""
    if fire <= state.decided:
        return True
    in_sweep = any(sweep.start <= fire <= sweep.to for sweep in cursor.sweeps)
    return state.adopted >= job.since and fire <= cursor.after(job.name) and not in_sweep


def owed_ranges(name: str, cursor: Cursor, state: JobState, unadopted: Sequence[Edit]) -> list[tuple[int, int]]:
    """Return the ranges (after, until] in which the job still owes fires, behind the cursor or up to its newest
    edit."""
    sweeps = ((sweep.start if name <= sweep.job else sweep.start - 1, sweep.to) for sweep in cursor.sweeps)
    ranges = [(max(start, state.decided), to) for start, to in sweeps]
    if unadopted:
        behind = cursor.after(name)
        ranges.append((min(unadopted[0].since, behind), max(unadopted[-1].since, behind)))
    merged: list[tuple[int, int]] = []
    floor = 0 if state.adopting is None else state.adopting.decided
    for after, until in sorted(ranges):
        floor = max(floor, after)
        if floor < until:
            merged.append((floor, until))
            floor = until
    return merged


def cut(ranges: Sequence[tuple[int, int]], held: Sequence[tuple[int, Job | None]]) -> list[tuple[Job, int, int]]:
    """Split the ranges where the definition changes, and drop the parts without a definition."""
    parts: list[tuple[Job, int, int]] = []
    for after, until in ranges:
        for index, (start, job) in enumerate(held):
            end = held[index + 1][0] if index + 1 < len(held) else until
            low, high = max(after, start), min(until, end)
            if job is not None and low < high:
                parts.append((job, low, high))
    return parts


def decide(span: Span, now: int, pause: Pause | None, exclusions: Exclusions, limit: int) -> tuple[list[Decision], int]:
    """Return up to `limit` decisions for the span, oldest first, and the time up to which they cover it."""
    decisions: list[Decision] = []
    position, single = span.after, 0
    while len(decisions) < limit:
        fire = next_fire(span.job, span.schedule, position)
        if fire is None or fire > span.until:
            return decisions, span.until
        if span.settled is not None and span.settled.has(fire):
            position = fire
            continue
        due = _judge(span, fire, now, pause, exclusions)
        if due.reason is not None and span.settled is None and fire > single:
            end = _end_of_reason(span, due, now, pause, exclusions)
            due = _share_record(span, due, end)
            single = end if due.count == 1 else 0
        decisions.append(due)
        position = due.last or fire
        if takes_long(span, due):
            break
    return decisions, position


def takes_long(span: Span, decision: Decision) -> bool:
    """Whether the fires of a shared record had to be counted one by one. Then the next step decides the others."""
    return decision.count > 1 and not span.schedule.arithmetic


def _judge(span: Span, fire: int, now: int, pause: Pause | None, exclusions: Exclusions) -> Decision:
    reason, obstacle = exclusions.verdict(span.job, span.schedule, fire, now, pause)
    env = env_at(span.schedule, fire) if reason is None else {}
    return Decision(span.job, fire, reason=reason, obstacle=obstacle, env=env)


def _share_record(span: Span, due: Decision, end: int) -> Decision:
    """Let a fire that can't run share its record with later ones that can't run for the same reason, which applies up
    to `end`, except the newest `SINGLE` of them."""
    if not span.schedule.arithmetic:
        return _share_counted(span, due, end)
    total = count_fires(span.job, span.schedule, due.fire - 1, end)
    if total <= SINGLE + 1:
        return due
    count = total - SINGLE
    last = _bisect(lambda time: count_fires(span.job, span.schedule, due.fire - 1, time) >= count, due.fire, end)
    return msgspec.structs.replace(due, last=last, count=count)


def _share_counted(span: Span, due: Decision, end: int) -> Decision:
    """Like `_share_record`, for a schedule whose fires have to be counted one by one, up to `MAX_WALK` of them."""
    fires = [due.fire]
    while len(fires) < MAX_WALK:
        fire = next_fire(span.job, span.schedule, fires[-1])
        if fire is None or fire > end:
            break
        fires.append(fire)
    count = len(fires) - SINGLE
    return due if count <= 1 else msgspec.structs.replace(due, last=fires[count - 1], count=count)


def _bisect(holds: Callable[[int], bool], low: int, high: int) -> int:
    """Return the smallest time in [low, high] for which `holds` is true. It must be true for `high`, and stay true once
    it is."""
    while low < high:
        middle = (low + high) // 2
        if holds(middle):
            high = middle
        else:
            low = middle + 1
    return low


def _end_of_reason(span: Span, due: Decision, now: int, pause: Pause | None, exclusions: Exclusions) -> int:
    """Return a time up to which this fire's reason applies to all later fires, too."""
    end = span.until
    if due.reason is Reason.PAUSED:
        return min(end, pause.until) if pause is not None and pause.until else end
    if pause is not None and pause.since >= due.fire:
        end = min(end, pause.since)
    if due.reason is Reason.EXCLUDED:
        excluded = exclusions.at(due.job, due.fire)
        return due.fire if excluded is None else min(end, excluded.until - 1)
    change = exclusions.change(due.job, due.fire)
    if change is not None:
        end = min(end, change - 1)
    if due.reason is Reason.OUTSIDE_WINDOW:
        return min(end, now - span.job.catchup.window - 1)
    if due.reason in (Reason.SUPERSEDED, Reason.NOT_WANTED):
        return min(end, now - ON_TIME)  # the newest may not be superseded, but it never shares a record
    return due.fire
