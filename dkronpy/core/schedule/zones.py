"""Converts between Unix time and local time, and holds the process's default time zone."""

import contextlib
import functools
import re
from bisect import bisect_right
from collections.abc import Generator, Iterable
from datetime import UTC, date, datetime, tzinfo
from typing import Any, Final, NamedTuple, cast

from dkronpy.core.model.cluster_zone import ClusterZone, ZonePeriod
from dkronpy.core.options.options import FieldProblem
from dkronpy.core.values import zone_names
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.scalars import as_list
from dkronpy.core.values.schedule_error import ScheduleError
from dkronpy.core.values.times import format_rfc3339, has_offset, parse_time
from dkronpy.core.values.units import SECOND, TimeNs

# ---- Time zones as spans of constant offset, so that most steps of a schedule need no call to zoneinfo.

DAY_SECONDS: Final = 86_400
EPOCH_ORDINAL: Final = date(1970, 1, 1).toordinal()
FIRST_SECOND: Final = 0
"""The Unix time at which schedules begin."""
LAST_SECOND: Final = (2**63 - 1) // SECOND
"""The Unix time at which schedules end: 2262-04-11, the limit of 64-bit nanoseconds."""
_SEARCH_RANGE_SECONDS: Final = 400 * DAY_SECONDS
"""The span in which to search for a change of offset: a little more than a year."""
_SEARCH_STEP_SECONDS: Final = 5 * DAY_SECONDS
"""The step of the search. Since 1970 no zone has changed twice within 6.9 days, and none plans to."""


class OffsetSpan(NamedTuple):
    """The Unix seconds [start, end) in which local time is UTC + ``offset`` seconds.

    At ``start``, local time jumps from ``previous_local_end`` to ``start + offset``. It jumps forward over a gap, or
    back to repeat some time."""

    start: int
    end: int
    offset: int
    previous_local_end: int


class Zone:
    """A time zone of the IANA database. `get_zone` returns the same object for the same name."""

    __slots__ = ("_info", "_last", "_spans", "name")

    def __init__(self, name: str, info: tzinfo) -> None:
        self.name: Final = name
        self._info: Final = info
        self._spans: list[OffsetSpan] = []
        fixed = info.utcoffset(None)  # This is None unless the offset never changes.
        if fixed is not None:
            offset = int(fixed.total_seconds())
            start = FIRST_SECOND - DAY_SECONDS
            self._spans.append(OffsetSpan(start, LAST_SECOND + DAY_SECONDS, offset, start + offset))
        self._last = self._spans[0] if self._spans else OffsetSpan(0, 0, 0, 0)

    def __repr__(self) -> str:
        return f"Zone({self.name!r})"

    def span(self, second: int) -> OffsetSpan:
        """Return the span that contains ``second`` (since the epoch, at most a day outside the range of schedules)."""
        last = self._last
        if last.start <= second < last.end:
            return last
        spans = self._spans  # The list is replaced rather than changed, because other threads may read it.
        index = bisect_right(spans, (second + 1,))  # This counts the spans that start at or before `second`.
        if index and second < spans[index - 1].end:
            span = spans[index - 1]
        else:
            span = self._find_span(second)
            self._spans = [*spans[:index], span, *spans[index:]]
        self._last = span
        return span

    def at(self, ns: TimeNs) -> datetime:
        """Return the local date and time at ``ns``, truncated to microseconds."""
        return datetime.fromtimestamp(ns // SECOND, self._info).replace(microsecond=ns // 1_000 % 1_000_000)

    def name_at(self, second: int) -> str:
        """Return the name that the zone had at a time. Only the cluster's zone can have had another."""
        return self.name

    def next_zone_switch(self, second: int) -> int | None:
        """Return the next second at which the cluster's default zone is switched to another one, if there is any."""
        return None

    def to_local(self, second: int) -> int:
        """Return what the local clock shows at ``second`` (since the epoch), in seconds since its own 1970."""
        offset = self._steady_offset(second, second)
        return second + (self.span(min(max(second, 0), LAST_SECOND)).offset if offset is None else offset)

    def to_utc(self, local: int) -> int:
        """Return the first Unix second at which the local clock shows ``local``, or has just skipped it."""
        if (offset := self._steady_offset(local - 2 * DAY_SECONDS, local + 2 * DAY_SECONDS)) is not None:
            return local - offset
        span = self.span(min(max(local - 2 * DAY_SECONDS, 0), LAST_SECOND))
        while local >= span.end + span.offset:
            span = self.span(span.end)
        return max(local - span.offset, span.start)

    def _steady_offset(self, first: int, last: int) -> int | None:
        """Return the offset of a few days, or None if it may change in them. For dates that are spread over many years,
        this is much faster than finding their spans."""
        if first < FIRST_SECOND or last > LAST_SECOND:
            return None
        known = self._last
        if known.start <= first and last < known.end:
            return known.offset
        offset = self._offset(first)
        return offset if first == last or self._offset(last) == offset else None

    def _offset(self, second: int) -> int:
        offset = datetime.fromtimestamp(second, self._info).utcoffset()
        assert offset is not None
        return int(offset.total_seconds())

    def _find_span(self, second: int) -> OffsetSpan:
        """Search in steps for the changes of offset around ``second``, then locate them by bisection."""
        offset = self._offset(second)
        low = high = second
        step = _SEARCH_STEP_SECONDS
        while low > max(second - _SEARCH_RANGE_SECONDS, FIRST_SECOND) and self._offset(low - step) == offset:
            low -= step
        while high < min(second + _SEARCH_RANGE_SECONDS, LAST_SECOND) and self._offset(high + step) == offset:
            high += step
        # If no change is found, end the span where no repeated hour can overlap its end.
        before = self._offset(low - step)
        after = self._offset(high + step)
        start = (
            min(low + step, second) if before == offset else zone_names.find_offset_change(self._info, low - step, low)
        )
        end = high + 1 if after == offset else zone_names.find_offset_change(self._info, high, high + step)
        return OffsetSpan(start, end, offset, start + self._offset(start - 1))


@functools.cache
def get_zone(name: str) -> Zone:
    """Return the zone with an IANA name such as ``Europe/Berlin``. Raises ScheduleError with a suggestion."""
    if (known := zone_names.load_zone(name)) is None:
        raise ScheduleError(
            f"unknown time zone {name[:64]!r}: {zone_names.suggest_zone_name(name[:64])}", field="timezone"
        )
    return Zone(name, known)


def get_zone_in_schedule(name: str) -> Zone:
    """Return a zone that the text of a schedule names. An error blames the field `schedule`, not `timezone`."""
    try:
        return get_zone(name)
    except ScheduleError as error:
        raise ScheduleError(str(error)) from error


def split_zone_prefix(schedule: str) -> tuple[str, str, str]:
    """Return a schedule's prefix ``TZ=Area/City `` or "", the name in it, and the rest of the schedule."""
    schedule = schedule.strip()
    prefix = re.match(r"(?:CRON_)?TZ=(\S*)\s*", schedule) if "TZ=" in schedule else None
    return (prefix[0], prefix[1], schedule[prefix.end() :]) if prefix else ("", "", schedule)


@functools.cache
def local_zone() -> str:
    """Return the name of this host's time zone, which is UTC if nothing sets it. Reads it only once.

    Raises ScheduleError, which says how to name the zone, if it has no IANA name. Servers do not start then."""
    return zone_names.read_host_zone()


# ---- The default zone. On a server it is the cluster's zone, and is updated whenever the stored setting changes.


class _SwitchedZone(Zone):
    """One zone before the second ``since``, and another from then on. Unlike daylight saving time, the switch makes up
    for no skipped local time. So past scheduled times stay as they were, and the leader has nothing to catch up."""

    __slots__ = ("_before", "_since")

    def __init__(self, before: Zone, since: int, name: str, info: tzinfo) -> None:
        super().__init__(name, info)
        self._before: Final = before
        self._since: Final = since

    def span(self, second: int) -> OffsetSpan:
        since = self._since
        if second < since:
            span = self._before.span(second)
            return span._replace(end=min(span.end, since))
        span = super().span(second)
        if span.start > since:
            return span
        return span._replace(start=since, previous_local_end=max(span.previous_local_end, since + span.offset))

    def at(self, ns: TimeNs) -> datetime:
        return self._before.at(ns) if ns // SECOND < self._since else super().at(ns)

    def name_at(self, second: int) -> str:
        return self._before.name_at(second) if second < self._since else self.name

    def next_zone_switch(self, second: int) -> int | None:
        return (self._before.next_zone_switch(second) or self._since) if second < self._since else None

    def _steady_offset(self, first: int, last: int) -> int | None:
        return super()._steady_offset(first, last) if first >= self._since else None


_cluster_zone: Zone | None = None


def set_default_zone(record: ClusterZone | None) -> None:
    """Make a cluster's zone the default of this process; None stands for this host's."""
    global _cluster_zone
    _cluster_zone = None if record is None else _zone_from_periods(record.periods)


@contextlib.contextmanager
def override_default_zone(record: ClusterZone | None) -> Generator[None]:
    """Make a cluster's zone the default within the block. Don't await there, or other tasks would see it."""
    global _cluster_zone
    before = _cluster_zone
    set_default_zone(record)
    try:
        yield
    finally:
        _cluster_zone = before


def default_zone() -> Zone:
    """Return the cluster's zone, or this host's if there is none. It is the same object until it changes."""
    return _cluster_zone or get_zone(local_zone())


def zone_or_default(name: str) -> Zone:
    """Return the zone with this name; for "" the default one. Raises ScheduleError."""
    return get_zone(name) if name else default_zone()


@functools.lru_cache(maxsize=64)
def _zone_from_periods(periods: tuple[ZonePeriod, ...]) -> Zone:
    earlier = periods[:-1]
    last = periods[-1]
    known = zone_names.load_zone(last.name)
    info = known or zone_names.zone_from_posix_rule(last.rule) or UTC
    if earlier:
        return _SwitchedZone(_zone_from_periods(earlier), last.since // SECOND, last.name, info)
    return get_zone(last.name) if known else Zone(last.name, info)


def zone_or_utc(name: str) -> Zone:
    """Return the zone of a stored job: the default if it names none, and UTC if only another version knows it."""
    try:
        return zone_or_default(name)
    except ScheduleError:
        return get_zone("UTC")


# ---- Adds the offset of the right time zone to times that users write without one.

_TIME_FIELDS: Final = ("starts_at", "expires_at", "at", "from", "to")
_END_FIELDS: Final = ("expires_at", "to", "end")
_ZONE_SUFFIX_PATTERN: Final = re.compile(r"(.*\S)\s+([A-Z]\w+/[\w/+-]+)", re.ASCII | re.DOTALL)


def add_time_offsets(data: object) -> object:
    """Return the JSON object of a job, calendar, trigger or backfill with its times and blackouts in RFC 3339.

    A time without an offset belongs to the `timezone` of its blackout, else of the object, else to the cluster. When
    clocks change, it follows the rule of schedules: a skipped time is the moment of the change, and a time that occurs
    twice is the first. Raises SpecError with every time that can't be read."""
    if not isinstance(data, dict):
        return data
    record: dict[str, Any] = data
    if not record.get("blackouts") and not any(map(record.get, _TIME_FIELDS)):
        return record
    errors: list[FieldProblem] = []
    timezone = record.get("timezone")
    result = _resolve_times(record, _TIME_FIELDS, timezone, "", errors)
    blackouts = as_list(record.get("blackouts"))
    if isinstance(blackouts, list) and blackouts:
        resolved = [
            _resolve_times(blackout, ("start", "end"), timezone, f"blackouts.{index}.", errors)
            for index, blackout in enumerate(cast("list[object]", blackouts))
        ]
        result = {**result, "blackouts": resolved}
    if errors:
        raise SpecError(list(dict.fromkeys(errors)))
    return result


def _resolve_times(data: object, fields: Iterable[str], timezone: object, path: str, errors: list[FieldProblem]) -> Any:
    """Return a JSON object with its time ``fields`` in RFC 3339, and any other value as it is."""
    if not isinstance(data, dict):
        return data
    record: dict[str, Any] = data
    for field in fields:
        text = record.get(field)
        if not isinstance(text, str) or not text or has_offset(text):
            continue
        zone_name = record.get("timezone") or timezone
        if (zone_suffix := _ZONE_SUFFIX_PATTERN.fullmatch(text)) is not None:
            text, zone_name = zone_suffix.groups()
        try:
            time_zone = zone_or_default(zone_name if isinstance(zone_name, str) else "")
            record = {**record, field: format_rfc3339(parse_time(text, time_zone.to_utc, end=field in _END_FIELDS))}
        except ScheduleError as error:
            zone_field = f"{path}timezone" if record.get("timezone") else "timezone"
            errors.append((f"{path}{field}" if zone_suffix else zone_field, str(error)))
        except ValueError as error:
            errors.append((f"{path}{field}", str(error)))
    return record
