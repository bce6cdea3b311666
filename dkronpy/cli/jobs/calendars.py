"""Implements `dkron calendar`. A calendar is a named set of days and periods in which jobs don't run."""

from argparse import Namespace
from typing import TYPE_CHECKING, Any

from dkronpy.client import NotFound
from dkronpy.console.context import CommandContext, UsageError
from dkronpy.console.files import display_name, read_input_file
from dkronpy.console.output import Column, Detail, Listing
from dkronpy.console.parser import CommandParser, add_repeatable
from dkronpy.console.terminal import format_blackout
from dkronpy.console.trash import warn_of_deleted_users
from dkronpy.util.plain_text import join_names, pluralize

if TYPE_CHECKING:
    from dkronpy.client import Calendar

_LIST_FIELDS = ("days", "holidays", "blackouts")
_MAX_ICALENDAR_CHARS = 300_000
"""A longer iCalendar file may be too large for a request."""


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("calendar", "manage calendars: times when jobs do not run")
    group.add_command("list", list_calendars, "list the calendars")
    show = group.add_command("show", show_calendar, "show a calendar")
    change = group.add_command("set", set_calendar, "create or change a calendar")
    change.details = (
        "Options that are not given stay as they are. --day and --holiday replace the whole list; --clear empties it. "
        "To set blackouts, use `dkron apply`."
    )
    change.examples = [
        "dkron calendar set company --timezone Europe/Berlin --holiday DE-BY --day 12-24",
        "dkron calendar set closed --icalendar closed.ics --all-jobs true",
    ]
    add_repeatable(change, "--day", "DAY", "a day or a range of days", dest="days")
    add_repeatable(change, "--holiday", "COUNTRY", "the public holidays of DE, DE-BY, …", dest="holidays")
    change.add_argument("--icalendar", metavar="FILE", help="exclude the events in this iCalendar file")
    change.add_argument("--timezone", metavar="ZONE", help="the time zone of the days (default: each job's zone)")
    change.add_argument(
        "--all-jobs", choices=["true", "false"], help="whether it applies to every job, or only to jobs that name it"
    )
    change.add_argument("--description", metavar="TEXT", help="what the calendar is for")
    add_repeatable(change, "--clear", None, "empty this field", default=[], choices=[*_LIST_FIELDS, "icalendar"])
    delete = group.add_command("delete", delete_calendar, "delete a calendar that no job uses")
    for command in (show, change, delete):
        command.add_argument("calendar", metavar="CALENDAR")


_LISTING = Listing(
    Column("NAME", "name", keep_whole=True),
    Column("APPLIES TO", lambda calendar: "all jobs" if calendar["all_jobs"] else "jobs that name it"),
    Column("EXCLUDES", lambda calendar: _describe_exclusions(calendar)),
    Column("ZONE", "timezone", drop_rank=1),
    Column("DESCRIPTION", "description", drop_rank=2),
    keys="name all_jobs timezone days holidays blackouts description",
)


def list_calendars(context: CommandContext, _arguments: Namespace) -> None:
    context.output.print_rows(context.client.calendars(), _LISTING, "No calendars.")


def show_calendar(context: CommandContext, arguments: Namespace) -> None:
    calendar = context.client.calendar(arguments.calendar)
    events = calendar["icalendar"].upper().count("BEGIN:VEVENT")
    context.output.print_details(
        calendar,
        Detail("Calendar", calendar["name"]),
        Detail("Description", calendar["description"]),
        Detail("Applies to", "all jobs" if calendar["all_jobs"] else "jobs that name it"),
        Detail("Time zone", calendar["timezone"] or "of each job"),
        Detail("Days", "\n".join(calendar["days"])),
        Detail("Holidays", ", ".join(calendar["holidays"])),
        Detail("Holiday dates", _describe_day_range(calendar["holiday_days"])),
        Detail("iCalendar", f"{events} events" if events else ""),
        Detail("Blackouts", "\n".join(format_blackout(blackout) for blackout in calendar["blackouts"])),
    )


def set_calendar(context: CommandContext, arguments: Namespace) -> None:
    name = arguments.calendar
    try:
        old, etag = context.client.read_calendar(name)
    except NotFound:
        old, etag = None, ""
    given = {key: getattr(arguments, key) for key in ("days", "holidays", "timezone", "description")}
    new: dict[str, Any] = {**(old or {}), **{key: value for key, value in given.items() if value is not None}}
    if arguments.all_jobs:
        new["all_jobs"] = arguments.all_jobs == "true"
    if arguments.icalendar:
        new["icalendar"] = _read_icalendar(arguments.icalendar)
    for key in arguments.clear:
        new[key] = [] if key in _LIST_FIELDS else ""
    calendar = context.client.put_calendar(name, new, etag=etag, create=old is None)
    response: dict[str, Any] = {**calendar}
    message = f"Calendar {name} excludes {_describe_exclusions(calendar)}."
    context.output.print_result(calendar, message + _describe_next_events(response))
    for warning in response.get("warnings", ()):
        context.warn(f"warning: {warning['message']}")


def delete_calendar(context: CommandContext, arguments: Namespace) -> None:
    deleted = context.client.delete_calendar(arguments.calendar)
    context.output.print_result(deleted, f"Deleted calendar {arguments.calendar}.")
    warn_of_deleted_users(context, "calendar", arguments.calendar)


def _read_icalendar(file: str) -> str:
    """Read an iCalendar file. If it is too long for a request, reduce it to the parts that the server stores."""
    text = read_input_file(file)
    if not text.strip():
        raise UsageError(f"{display_name(file)} is empty; --clear icalendar removes the events")
    if len(text) <= _MAX_ICALENDAR_CHARS:
        return text
    from dkronpy.core.schedule import ScheduleError
    from dkronpy.core.schedule.calendar_events import parse_events
    from dkronpy.core.schedule.ical_text import strip_nonessential
    from dkronpy.core.schedule.zones import get_zone

    try:
        # Validate here, because the line numbers in the server's errors would refer to the reduced text.
        parse_events(text, get_zone("UTC"))
    except ScheduleError as error:
        raise UsageError(f"{file}: {error}") from error
    return strip_nonessential(text)


def _describe_next_events(response: dict[str, Any]) -> str:
    """Return a line with the number of events and the next ones, if the response has them."""
    events = response.get("events")
    if not events or not events["next"]:
        return ""
    shown = [f"{event['start'][:16].replace('T', ' ')} {event['summary']}".strip() for event in events["next"]]
    return f"\nIt has {pluralize(events['count'], 'event')}. Next: {'; '.join(shown)}"


def _describe_exclusions(calendar: Calendar) -> str:
    parts = [
        join_names(calendar["days"], 3),
        f"holidays of {', '.join(calendar['holidays'])}" if calendar["holidays"] else "",
        "iCalendar events" if calendar["icalendar"] else "",
        "blackouts" if calendar["blackouts"] else "",
    ]
    return "; ".join(filter(None, parts)) or "nothing"


def _describe_day_range(days: list[str]) -> str:
    return f"{len(days)} days, {days[0]} to {days[-1]}" if days else ""
