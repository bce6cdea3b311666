"""Finds the likely cause of a difference, by testing which explanation fits it."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from typing import Final

from dkronpy.core.model.runs.execution import Reason
from dkronpy.core.planner.timing.fires import next_fire
from dkronpy.core.schedule import Schedule, ScheduleError, parse
from dkronpy.core.schedule.zones import DAY, Zone, zone
from dkronpy.core.values.units import HOUR, SECOND
from dkronpy.features.migration.compare.terms import Terms
from dkronpy.features.migration.model.comparison import Lane, Mismatch, MismatchCause, MismatchKind
from dkronpy.features.migration.model.move import OldScheduler

REACH: Final = 26 * HOUR
"""The most by which time zones differ. Two halves that are further apart are not the same fire."""
_OTHER_DAYS: Final = 62

OF_REASON: Final[dict[str, MismatchCause]] = {
    Reason.OVERLAP: MismatchCause.OVERLAP,
    Reason.QUEUE_FULL: MismatchCause.OVERLAP,
    Reason.PAUSED: MismatchCause.PAUSE,
    Reason.EXCLUDED: MismatchCause.CALENDAR,
    Reason.NO_TARGET: MismatchCause.NODE_MISSING_HERE,
    Reason.OUTSIDE_WINDOW: MismatchCause.DOWN_HERE,
    Reason.NOT_WANTED: MismatchCause.DOWN_HERE,
    Reason.SUPERSEDED: MismatchCause.DOWN_HERE,
}
"""The causes that the reasons why a fire doesn't run here stand for."""


@dataclass(frozen=True)
class Detective:
    """Explains the differences of one lane that its records don't explain by themselves."""

    terms: Terms
    lane: Lane
    node: str

    def lone_fire(self, at: int) -> Mismatch:
        """Explain a fire that the old scheduler did not run."""
        old, apart = self._old, self._apart(at)
        # If the old schedule has this fire in its own zone, the zones are not to blame.
        due = self._is_due(old, at)
        if apart and not due and not self._fires_here(at - apart):
            return self._zones(at, MismatchKind.ONLY_HERE, apart)
        if self.terms.interval:
            cause = MismatchCause.INTERVAL if self._other_interval else MismatchCause.DOWN_THERE
        elif self._clock_changes(at):
            cause = MismatchCause.CLOCK_CHANGE
        elif self._doubtful_day(at, due=due):
            cause = MismatchCause.DAY
        elif old is not None and not due:
            cause = MismatchCause.SCHEDULE
        elif self.lane.matched or (due and self._there is not None):
            cause = MismatchCause.DOWN_THERE
        else:
            cause = MismatchCause.UNKNOWN
        return Mismatch(at, MismatchKind.ONLY_HERE, cause, self.node)

    def lone_run(self, at: int) -> Mismatch:
        """Explain an old run that has no fire here."""
        job, apart = self.terms.job, self._apart(at)
        if job.disabled or not (job.starts_at or 0) <= at <= (job.expires_at or at):
            cause = MismatchCause.DISABLED_HERE
        elif self.terms.move.cut and not job.shadow and job.handover is None:
            cause = MismatchCause.STILL_ACTIVE
        elif self.terms.interval:
            cause = MismatchCause.INTERVAL if self._other_interval else MismatchCause.UNKNOWN
        elif apart and self._fires_here(at - apart + self.terms.shift):
            return self._zones(at, MismatchKind.ONLY_THERE, apart)
        elif self._clock_changes(at):
            cause = MismatchCause.CLOCK_CHANGE
        elif self._on_other_days(at + self.terms.shift):
            cause = MismatchCause.DAY
        elif self._fires_here(at + self.terms.shift) and self.terms.shift:
            cause = MismatchCause.SPREAD
        elif (self._old is not None and self._fires(self._old, at)) or (self._is_cron and self.lane.matched):
            cause = MismatchCause.SCHEDULE  # nobody can ask cron for a run
        else:
            cause = MismatchCause.UNKNOWN
        return Mismatch(at, MismatchKind.ONLY_THERE, cause, self.node)

    def pair(self, fire: Mismatch, run: Mismatch) -> Mismatch | None:
        """Return the one difference that a lone fire and a lone run are halves of, if they are."""
        offset, terms = run.at - fire.at, self.terms
        kind = MismatchKind.LATER if offset > 0 else MismatchKind.EARLIER
        if fire.cause is MismatchCause.TIME_ZONE or run.cause is MismatchCause.TIME_ZONE:
            apart = fire.offset or run.offset
            return self._zones(fire.at, kind, apart) if self._about(offset + terms.shift, apart) else None
        causes = {fire.cause, run.cause}
        if terms.interval or MismatchCause.DISABLED_HERE in causes or MismatchCause.STILL_ACTIVE in causes:
            return None
        if abs(offset) > REACH // 2 or any(terms.times(*_nearer(fire.at, run.at))):
            return None
        # The old scheduler's usual delay is not part of the offset.
        offset = offset // (60 * SECOND) * 60 * SECOND if self._is_cron and not terms.shift else offset
        hours = (offset + terms.shift + SECOND) // HOUR * HOUR
        if causes == {MismatchCause.CLOCK_CHANGE}:
            cause = MismatchCause.CLOCK_CHANGE
        elif terms.shift and self._about(offset, -terms.shift):
            cause = MismatchCause.SPREAD
        elif hours and self._about(offset + terms.shift, hours) and not self._written_otherwise(fire.at, run.at):
            return self._zones(fire.at, kind, hours)
        elif self._written_otherwise(fire.at, run.at) or abs(offset - self.lane.offset) <= 2 * SECOND:
            cause = MismatchCause.SCHEDULE
        elif 0 < offset + terms.shift <= terms.job.spread + terms.slack or (offset > 0 and self.lane.offset > 0):
            cause = MismatchCause.RANDOM_DELAY
        else:
            cause = MismatchCause.UNKNOWN
        return Mismatch(fire.at, kind, cause, self.node, offset)

    # ---- Time zones.

    @cached_property
    def _here(self) -> Zone | None:
        return None if self.terms.schedule is None else self.terms.schedule.zone

    @cached_property
    def _there(self) -> Zone | None:
        try:
            return zone(self.lane.timezone) if self.lane.timezone else None
        except ScheduleError:
            return None

    def _apart(self, at: int) -> int:
        """Return how much later the same local time comes there; 0 if that is unknown."""
        if self._here is None or self._there is None:
            return 0
        return (self._here.to_local(at // SECOND) - self._there.to_local(at // SECOND)) * SECOND

    def _zones(self, at: int, kind: MismatchKind, offset: int) -> Mismatch:
        there = self.lane.timezone if self._apart(at) == offset else ""
        return Mismatch(at, kind, MismatchCause.TIME_ZONE, self.node, offset, there)

    def _clock_changes(self, at: int) -> bool:
        """Whether a side's clock skips or repeats the time around `at`."""
        before, after = (at - HOUR - self.terms.slack) // SECOND, (at + HOUR) // SECOND
        zones = [where for where in (self._here, self._there) if where is not None]
        return any(where.to_local(after) - where.to_local(before) != after - before for where in zones)

    # ---- Schedules.

    @property
    def _is_cron(self) -> bool:
        return self.terms.move.counterpart.scheduler is OldScheduler.CRON

    @cached_property
    def _old(self) -> Schedule | None:
        return self._parsed(self.terms.move.counterpart.schedule)

    def _parsed(self, text: str) -> Schedule | None:
        """Return an old schedule as we read it; None if it is written in a way of its own."""
        where = self._there or self._here
        if where is None or self.terms.move.counterpart.scheduler in (OldScheduler.SYSTEMD, OldScheduler.DSARI):
            return None
        try:
            return parse(text, where.name, job=self.terms.job.name)
        except ScheduleError:
            return None

    @property
    def _other_interval(self) -> bool:
        """Whether the old schedule may have another interval than the job."""
        return self._old != self.terms.schedule

    def _about(self, offset: int, expected: int) -> bool:
        return -SECOND <= offset - expected <= self.terms.slack + (self.terms.job.spread if self.terms.random else 0)

    def _fires(self, schedule: Schedule, at: int) -> bool:
        """Whether a run that starts at this time can be a fire of the schedule."""
        fire = schedule.next(at - self.terms.slack - 1)
        return fire is not None and fire <= at + SECOND

    def _is_due(self, schedule: Schedule | None, fire: int) -> bool:
        """Whether a schedule has this fire of the job, apart from the job's spread."""
        return schedule is not None and schedule.next(fire - self.terms.shift - 1) == fire - self.terms.shift

    def _fires_here(self, at: int) -> bool:
        return any(self.terms.times(at - self.terms.slack - 1, at + SECOND))

    def _written_otherwise(self, fire: int, run: int) -> bool:
        """Whether the old schedule's text explains that the run is not at the time of the fire."""
        return self._old is not None and not self._fires(self._old, fire) and self._fires(self._old, run)

    def _on_other_days(self, at: int) -> bool:
        """Whether the job fires at this time of day, but not on this day."""
        schedule = self.terms.schedule
        if schedule is None or self._here is None:
            return False
        local = self._here.to_local(at // SECOND)
        midnight = self._here.to_utc(local - local % DAY) * SECOND
        first = next_fire(self.terms.job, schedule, midnight - 1)
        if first is None or self._here.to_local(first // SECOND) // DAY == local // DAY:
            return False
        days = range(1, _OTHER_DAYS)
        return any(self._fires_here(self._here.to_utc(local + day * DAY) * SECOND) for day in days)

    def _doubtful_day(self, at: int, *, due: bool) -> bool:
        """Whether the old schedule has this time of day, but not this day. If it names days of the month and of the
        week, schedulers disagree on whether both must match."""
        fields = self.terms.move.counterpart.schedule.split()
        if self._old is None or len(fields) < 5:
            return False
        *time, day, month, weekday = fields

        def fires(day: str, weekday: str) -> bool:
            return self._is_due(self._parsed(" ".join([*time, day, month, weekday])), at)

        return fires("*", "*") and not (due and fires(day, "*") and fires("*", weekday))


def _nearer(fire: int, run: int) -> tuple[int, int]:
    """Return the span (after, until] of the times that are nearer to a run than this fire is."""
    distance = abs(run - fire)
    return run - distance, run + distance - 1
