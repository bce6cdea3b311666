"""The base of schedules that match wall-clock times, such as cron's, including their rules for daylight saving time.

``second`` is a Unix time, and ``local`` a wall-clock time in seconds."""

from typing import Final

import msgspec

from dkronpy.core.schedule.base import BasicSchedule
from dkronpy.core.schedule.zones import DAY_SECONDS, FIRST_SECOND, LAST_SECOND, OffsetSpan, Zone
from dkronpy.core.values.units import SECOND, TimeNs

# ---- Sets of times of day, as bit masks of hours, minutes and seconds.


class TimesOfDay(msgspec.Struct, frozen=True, gc=False):
    """All times whose hour, minute and second are in the masks, in which bit n stands for n. No mask is empty. Times
    are in seconds since midnight."""

    hours: int
    minutes: int
    seconds: int

    def next(self, time: int) -> int:
        """Return the first time at or after ``time``; -1 if there is none."""
        hour, rest = divmod(time, 3600)
        minute, second = divmod(rest, 60)
        if self.hours >> hour & 1:
            if self.minutes >> minute & 1:
                seconds = self.seconds >> second
                if seconds:
                    return time + lowest_bit(seconds)
            minutes = self.minutes >> (minute + 1)
            if minutes:
                return hour * 3600 + (minute + 1 + lowest_bit(minutes)) * 60 + lowest_bit(self.seconds)
        hours = self.hours >> (hour + 1)
        if hours:
            return (hour + 1 + lowest_bit(hours)) * 3600 + lowest_bit(self.minutes) * 60 + lowest_bit(self.seconds)
        return -1

    def count(self, end: int) -> int:
        """Return how many times are before ``end``."""
        hour, rest = divmod(end, 3600)
        minute, second = divmod(rest, 60)
        seconds = self.seconds.bit_count()
        total = _count_bits_below(self.hours, hour) * self.minutes.bit_count() * seconds
        if self.hours >> hour & 1:
            total += _count_bits_below(self.minutes, minute) * seconds
            if self.minutes >> minute & 1:
                total += _count_bits_below(self.seconds, second)
        return total


def lowest_bit(mask: int) -> int:
    """Return the index of the lowest bit that is set."""
    return (mask & -mask).bit_length() - 1


def set_bits(mask: int) -> list[int]:
    """Return the indexes of the bits that are set, ascending."""
    return [bit for bit in range(mask.bit_length()) if mask >> bit & 1]


def _count_bits_below(mask: int, limit: int) -> int:
    return (mask & ((1 << limit) - 1)).bit_count()


# ---- Base class of schedules that follow a local clock. It handles daylight saving time as Debian's cron does.
#
# There are two kinds of schedules. Those that follow elapsed time fire whenever the local clock shows a matching time:
# never in a skipped hour, and twice in a repeated one. Those with fixed times fire once for each: right after the gap
# if the time is skipped, and the first time only if it is repeated. Several times in one gap give one fire.

_MAX_OFFSET_CHANGE_SECONDS: Final = 2 * DAY_SECONDS
_SEARCH_HORIZON_SECONDS: Final = 50 * 366 * DAY_SECONDS
"""The rarest date, 29 February on a given weekday, recurs within 40 years. If a search takes longer, the schedule only
matches times that the clock always skips."""


class ClockSchedule(BasicSchedule, frozen=True, gc=False):
    """A schedule on the clock of a time zone. Subclasses define the local times."""

    follows_elapsed_time: bool
    zone: Zone

    def next(self, after: TimeNs) -> TimeNs | None:
        second = max(after // SECOND + 1, FIRST_SECOND)
        if second >= LAST_SECOND:
            return None
        fire = self._next_by_elapsed_time(second) if self.follows_elapsed_time else self._next_by_fixed_time(second)
        # If the cluster changes its time zone before that fire, search again from the change.
        if (zone_switch := self.zone.next_zone_switch(second)) is not None and fire >= zone_switch:
            return self.next(zone_switch * SECOND - 1)
        return fire * SECOND if fire < LAST_SECOND else None

    def count(self, after: TimeNs, until: TimeNs) -> int:
        second = max(after // SECOND + 1, FIRST_SECOND)
        end = min(until // SECOND + 1, LAST_SECOND)
        total = 0
        while second < end:
            span = self.zone.span(second)
            stop = min(end, span.end)
            if self.follows_elapsed_time:
                total += self.count_local(second + span.offset, stop + span.offset)
            else:
                fixed = max(second + span.offset, span.previous_local_end)
                total += self.count_local(fixed, stop + span.offset)
                if second == span.start and self._fires_after_gap(span):
                    total += 1
            second = stop
        return total

    def was_moved_from_gap(self, second: int) -> bool:
        """Return whether the fire at ``second`` (since the epoch) was moved there from the gap that ends then."""
        span = self.zone.span(second)
        return not self.follows_elapsed_time and second == span.start and self._fires_after_gap(span)

    def _fires_after_gap(self, span: OffsetSpan) -> bool:
        """Return whether the start of the span is a fire only because of a time in the gap before it."""
        gap_start = span.previous_local_end
        start = span.start + span.offset
        return gap_start < start and self.next_local(gap_start) < start < self.next_local(start)

    def _next_by_elapsed_time(self, second: int) -> int:
        limit = min(second + _SEARCH_HORIZON_SECONDS, LAST_SECOND)
        while True:
            span = self.zone.span(second)
            local = self.next_local(second + span.offset)
            fire = local - span.offset
            if fire < span.end:
                return fire
            if fire >= limit:
                return LAST_SECOND
            # Skipping ahead is safe if no repeated hour can show these local times again.
            can_skip = span.end - second > _MAX_OFFSET_CHANGE_SECONDS
            second = max(span.end, fire - _MAX_OFFSET_CHANGE_SECONDS) if can_skip else span.end

    def _next_by_fixed_time(self, second: int) -> int:
        span = self.zone.span(second)
        # Don't match a repeated hour again, but at the start of a span include the gap before it.
        earliest = span.previous_local_end
        if second > span.start:
            earliest = max(second + span.offset, earliest)
        local = self.next_local(earliest)
        if local >= span.end + span.offset:
            if local - span.offset >= LAST_SECOND:
                return LAST_SECOND
            span = self.zone.span(max(span.end, local - span.offset - _MAX_OFFSET_CHANGE_SECONDS))
            while local >= span.end + span.offset:
                span = self.zone.span(span.end)
        return max(local - span.offset, span.start)

    def next_local(self, local: int) -> int:
        """Return the first matching second of the local clock (since its 1970-01-01) at or after ``local``. If there is
        none, return one after 2262."""
        raise NotImplementedError

    def count_local(self, first: int, end: int) -> int:
        """Return how many seconds of the local clock in [first, end) match."""
        raise NotImplementedError
