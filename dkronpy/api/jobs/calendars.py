"""/v1/calendars: named sets of times when jobs do not run."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request
from msgspec import UNSET, UnsetType

from dkronpy.api.base.access import author_of
from dkronpy.api.base.describe import JsonObject, named_schema, schema_ref
from dkronpy.api.base.parameters import Deferred, InBody, RecordName
from dkronpy.api.base.responses import FieldErrorSchema, HttpError, JsonResponse, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp
from dkronpy.api.jobs.schedules import FireCount
from dkronpy.api.jobs.validation import blackout_texts
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.calendar import Calendar, calendar_document
from dkronpy.core.planner.timing.calendars import list_excluded_periods, prepare_calendar, summarize_events
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.calendar_events import check_file_budget
from dkronpy.core.schedule.icalendar import check_rule_budget
from dkronpy.core.schedule.zones import add_time_offsets, zone_or_default
from dkronpy.core.values.fields import SpecError, check_name, parse_document
from dkronpy.core.values.units import TimeNs
from dkronpy.util.threads import DaemonThreadPool

_READ_ONLY_FIELDS: Final = frozenset(("name", "holiday_days", "events", "warnings"))
"""The fields that only responses have. Clients may send them back."""
_READER_THREAD: Final = DaemonThreadPool("the reading of calendars")
"""Large iCalendar files and public holidays take a while to read. More threads would slow down the scheduler."""
_MAX_COMPILE_WAIT_SECONDS: Final = 10.0
CalendarDocument = Annotated[JsonObject, named_schema("Calendar")]
ChangedCalendarDocument = Annotated[JsonObject, named_schema("ChangedCalendar")]
_CalendarBody = Annotated[
    JsonObject, InBody(schema_ref("CalendarDefinition"), record=Calendar, ignored=_READ_ONLY_FIELDS)
]
_DeferredCount = Deferred[FireCount]


class ExcludedTimeSchema(msgspec.Struct, frozen=True):
    """A time when a calendar excludes fires."""

    start: Timestamp
    end: Timestamp
    summary: str
    """The names of its holidays and events."""


class ExcludedTimesSchema(msgspec.Struct, frozen=True):
    """The times of the coming year that a calendar excludes."""

    timezone: str
    """The calendar's time zone. Without one, this is the server's, but the days apply in each job's own zone."""
    times: list[ExcludedTimeSchema]


class CalendarEventsSchema(msgspec.Struct, frozen=True):
    """The events of an iCalendar file."""

    count: int
    """How many events exclude any time."""
    next: list[ExcludedTimeSchema]
    """The events that begin next."""


class CalendarReviewSchema(msgspec.Struct, frozen=True):
    """What the response to a write adds to a calendar."""

    events: CalendarEventsSchema | UnsetType
    """What its iCalendar file excludes, if it has one."""
    warnings: list[FieldErrorSchema] | UnsetType
    """Why the calendar may exclude less than you expect."""


class CalendarRoutes(ContextResource, tag="schedules"):
    @route("GET /v1/calendars", Permission.SIGN_IN)
    async def calendars(self, request: Request) -> list[CalendarDocument]:
        """The calendars, by name."""
        return [calendar_document(*item) for item in self._context.calendars.items()]

    @route("GET /v1/calendars/{calendar}", Permission.SIGN_IN, versioned="calendars")
    async def calendar(self, request: Request, name: RecordName) -> CalendarDocument:
        """A calendar."""
        return calendar_document(name, self._require_calendar(name))

    @route("GET /v1/calendars/{calendar}/times", Permission.SIGN_IN)
    async def calendar_times(self, request: Request, name: RecordName, count: _DeferredCount) -> ExcludedTimesSchema:
        """The times of the coming year that a calendar excludes. Adjacent times are joined."""
        calendar = self._require_calendar(name)
        return await self._list_times(count(), lambda _: calendar)

    @route("POST /v1/calendar/preview", Permission.SIGN_IN)
    async def preview_calendar(self, request: Request, data: _CalendarBody, count: FireCount) -> ExcludedTimesSchema:
        """Preview the times that an unsaved calendar would exclude in the coming year."""
        return await self._list_times(count, lambda now: parse_calendar(data, now))

    async def _list_times(self, count: int, read: Callable[[int], Calendar]) -> ExcludedTimesSchema:
        now = self._now()
        timezone, times = await _READER_THREAD.run(lambda: list_excluded_periods(read(now), now, count))
        return ExcludedTimesSchema(timezone, [ExcludedTimeSchema(time.start, time.end, time.summary) for time in times])

    @route("PUT /v1/calendars/{calendar}", Permission.EDIT_ALL, errors=[503, 507], versioned="calendars")
    async def put_calendar(
        self, request: Request, name: RecordName, data: _CalendarBody
    ) -> JsonResponse[ChangedCalendarDocument]:
        """Create or replace a calendar. The change applies to later fires.

        200: The calendar, as changed.
        201: The new calendar."""
        calendar, review = await _READER_THREAD.run(self._validate_calendar, name, data)
        status = 200 if name in self._context.calendar_names else 201
        await self._catalog.calendars.put(name, calendar, by=author_of(request))
        if name in (pending := self._mirror.compiler.pending_calendars):
            with suppress(TimeoutError):  # The calendar is stored, so it applies later in any case.
                await asyncio.wait_for(pending.wait(), _MAX_COMPILE_WAIT_SECONDS)
        return respond(request, calendar_document(name, calendar) | msgspec.to_builtins(review), status=status)

    @route("DELETE /v1/calendars/{calendar}", Permission.EDIT_ALL, errors=[409, 503, 507], versioned="calendars")
    async def delete_calendar(self, request: Request, name: RecordName) -> CalendarDocument:
        """Delete a calendar that no job names. Returns the calendar as it was."""
        calendar = self._require_calendar(name)
        await self._catalog.calendars.put(name, None, by=author_of(request))
        return calendar_document(name, calendar)

    def _require_calendar(self, name: str) -> Calendar:
        calendar = self._context.calendars.get(name)
        if calendar is None:
            raise HttpError(404, f"there is no calendar {name[:80]!r}")
        return calendar

    def _validate_calendar(self, name: str, data: JsonObject) -> tuple[Calendar, CalendarReviewSchema]:
        """Return a calendar as it is stored, with its events and warnings. Raises SpecError with every problem."""
        errors: list[tuple[str, str]] = []
        try:
            check_name(name)
        except ValueError as error:
            errors.append(("name", str(error)))
        now = self._now()
        try:
            calendar = parse_calendar(data, now)
        except SpecError as error:
            raise SpecError(errors + error.errors) from None
        if errors:
            raise SpecError(errors)
        if not calendar.icalendar:
            return calendar, CalendarReviewSchema(events=UNSET, warnings=UNSET)
        events, messages = summarize_events(calendar, now)
        warnings = [FieldErrorSchema("icalendar", message) for message in messages]
        return calendar, CalendarReviewSchema(msgspec.convert(events, CalendarEventsSchema), warnings or UNSET)


def parse_calendar(data: JsonObject, now: TimeNs) -> Calendar:
    """Return a calendar as it is stored. Raises SpecError with every problem."""
    calendar = parse_document(Calendar, add_time_offsets(data))
    errors: list[tuple[str, str]] = []
    while True:
        try:
            check_rule_budget(blackout_texts(calendar.blackouts))
            if calendar.icalendar:
                zone = zone_or_default(calendar.timezone)
                check_file_budget(calendar.icalendar, zone, zone_is_explicit=bool(calendar.timezone))
            ready = prepare_calendar(calendar, now)
        except ScheduleError as error:
            errors.append((error.field, str(error)))
            field = error.field.partition(".")[0]
            if not field:
                raise SpecError(errors) from None
            # Each attempt stops at its first error, so reset the invalid field and look for further errors.
            calendar = msgspec.structs.replace(calendar, **{field: getattr(Calendar(), field)})
        else:
            if errors:
                raise SpecError(errors)
            return ready
