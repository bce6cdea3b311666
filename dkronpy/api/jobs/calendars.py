"""/v1/calendars: named sets of times when jobs do not run."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any, Final

import msgspec
from aiohttp import web
from msgspec import UNSET, UnsetType

from dkronpy.api.base.access import by, needs
from dkronpy.api.base.context import Context
from dkronpy.api.base.requests import integer, json_object
from dkronpy.api.base.responses import FieldError, Problem, answer
from dkronpy.api.base.shapes import Timestamp
from dkronpy.api.jobs.schedules import DEFAULT_COUNT, MAX_COUNT
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.calendar import Calendar, calendar_document
from dkronpy.core.model.unknown_fields import unknown_fields
from dkronpy.core.planner.timing.calendars import coverage, excluded_times, prepared
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.zones import with_offsets
from dkronpy.core.values.fields import SpecError, check_name, validated

_ANSWERED: Final = frozenset(("name", "holiday_days", "events", "warnings"))
"""The fields that only answers have. Clients may send them back."""


class ExcludedTimeShape(msgspec.Struct, frozen=True):
    """A time when a calendar excludes fires."""

    start: Timestamp
    end: Timestamp
    summary: str
    """The names of its holidays and events."""


class ExcludedTimesShape(msgspec.Struct, frozen=True):
    """The times of the coming year that a calendar excludes."""

    timezone: str
    """The calendar's, or else the server's: then its days are those of each job's zone."""
    times: list[ExcludedTimeShape]


class CalendarEventsShape(msgspec.Struct, frozen=True):
    """The events of an iCalendar file."""

    count: int
    """How many events exclude any time."""
    next: list[ExcludedTimeShape]
    """Those that begin next."""


class CalendarReviewShape(msgspec.Struct, frozen=True):
    """What the answer to a write adds to a calendar."""

    events: CalendarEventsShape | UnsetType
    """What its iCalendar file excludes, if it has one."""
    warnings: list[FieldError] | UnsetType
    """Why the calendar may exclude less than you expect."""


class CalendarRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._services = context.services

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/calendars", self.all),
            web.get("/v1/calendars/{calendar}", self.get),
            web.get("/v1/calendars/{calendar}/times", self.times),
            web.post("/v1/calendar/preview", self.preview),
            web.put("/v1/calendars/{calendar}", self.put),
            web.delete("/v1/calendars/{calendar}", self.delete),
        ]

    @needs(Need.SIGN_IN)
    async def all(self, request: web.Request) -> web.Response:
        return answer(request, [calendar_document(*item) for item in self._context.calendars.items()])

    @needs(Need.SIGN_IN)
    async def get(self, request: web.Request) -> web.Response:
        return answer(request, calendar_document(*self._held(request)))

    @needs(Need.SIGN_IN)
    async def times(self, request: web.Request) -> web.Response:
        """Return the times of the coming year that the calendar excludes."""
        _, calendar = self._held(request)
        return await self._times(request, lambda _: calendar)

    @needs(Need.SIGN_IN)
    async def preview(self, request: web.Request) -> web.Response:
        """Return the same for any calendar, which is not stored."""
        data = await json_object(request)
        return await self._times(request, lambda now: _prepared(validated(Calendar, with_offsets(data)), now))

    async def _times(self, request: web.Request, read: Callable[[int], Calendar]) -> web.Response:
        count = integer(request, "count", DEFAULT_COUNT, least=1, most=MAX_COUNT)
        now = self._services.now()
        # Large iCalendar files and public holidays take a while to read.
        timezone, times = await asyncio.to_thread(lambda: excluded_times(read(now), now, count))
        shapes = [ExcludedTimeShape(time.start, time.end, time.summary) for time in times]
        return answer(request, ExcludedTimesShape(timezone, shapes))

    @needs(Need.EDIT_ALL)
    async def put(self, request: web.Request) -> web.Response:
        """Create or replace a calendar. The change applies to later fires."""
        name = request.match_info["calendar"]
        data = await json_object(request)
        # Large iCalendar files and public holidays take a while to read.
        calendar, events, warnings = await asyncio.to_thread(self._checked, name, data)
        unknown = [FieldError(*each) for each in unknown_fields(Calendar, data, _ANSWERED)]
        review = CalendarReviewShape(events, unknown + warnings or UNSET)
        status = 200 if name in self._context.calendars else 201
        await self._services.catalog.calendars.put(name, calendar, by=by(request))
        return answer(request, calendar_document(name, calendar) | msgspec.to_builtins(review), status=status)

    @needs(Need.EDIT_ALL)
    async def delete(self, request: web.Request) -> web.Response:
        name, calendar = self._held(request)
        await self._services.catalog.calendars.put(name, None, by=by(request))
        return answer(request, calendar_document(name, calendar))

    def _held(self, request: web.Request) -> tuple[str, Calendar]:
        name = request.match_info["calendar"]
        calendar = self._context.calendars.get(name)
        if calendar is None:
            raise Problem(404, f"there is no calendar {name[:80]!r}")
        return name, calendar

    def _checked(
        self, name: str, data: dict[str, Any]
    ) -> tuple[Calendar, CalendarEventsShape | UnsetType, list[FieldError]]:
        """Return a calendar as it is stored, the events of its iCalendar file, and warnings about them. Raises
        SpecError with every problem."""
        errors: list[tuple[str, str]] = []
        try:
            check_name(name)
        except ValueError as error:
            errors.append(("name", str(error)))
        now = self._services.now()
        try:
            calendar = _prepared(validated(Calendar, with_offsets(data)), now)
        except SpecError as error:
            raise SpecError(errors + error.errors) from None
        if errors:
            raise SpecError(errors)
        if not calendar.icalendar:
            return calendar, UNSET, []
        events, warnings = coverage(calendar, now)
        listed = [FieldError("icalendar", message) for message in warnings]
        return calendar, msgspec.convert(events, CalendarEventsShape), listed


def _prepared(calendar: Calendar, now: int) -> Calendar:
    """Return a calendar as it is stored. Raises SpecError with every problem: a field with one is left out while the
    others are read."""
    errors: list[tuple[str, str]] = []
    while True:
        try:
            ready = prepared(calendar, now)
        except ScheduleError as error:
            errors.append((error.field, str(error)))
            field = error.field.partition(".")[0]
            if not field:
                raise SpecError(errors) from None
            calendar = msgspec.structs.replace(calendar, **{field: getattr(Calendar(), field)})
        else:
            if errors:
                raise SpecError(errors)
            return ready
