"""`dkron calendar …`: times when jobs do not run."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.base.files import display_name, read_argument
from dkronpy.cli.base.output import Column, Field, Listing, plain
from dkronpy.cli.base.parser import add_command, add_group
from dkronpy.cli.base.terminal import show_blackout
from dkronpy.client import NotFound

if TYPE_CHECKING:
    from argparse import Namespace

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import Calendar

_LISTS = ("days", "holidays", "blackouts")
_MAX_SENT = 300_000
"""Longer iCalendar files (characters) may be too large for a request."""


def add_commands(commands: Subcommands) -> None:
    group = add_group(commands, "calendar", "manage calendars: times when jobs do not run")
    add_command(group, "list", list_calendars, "list the calendars")
    show = add_command(group, "show", show_calendar, "show a calendar")
    change = add_command(
        group,
        "set",
        set_calendar,
        "create or change a calendar",
        more="Options that are not given stay as they are. --day and --holiday replace the whole list; --clear "
        "empties it. To set blackouts, use `dkron apply`. For the forms of a day, see docs/jobs.md.",
        examples=[
            "dkron calendar set company --timezone Europe/Berlin --holiday DE-BY --day 12-24",
            "dkron calendar set closed --icalendar closed.ics --all-jobs true",
        ],
    )
    change.add_argument(
        "--day", dest="days", action="append", metavar="DAY", help="a day or a range of days; repeatable"
    )
    change.add_argument(
        "--holiday",
        dest="holidays",
        action="append",
        metavar="COUNTRY",
        help="the public holidays of DE, DE-BY, …; repeatable",
    )
    change.add_argument("--icalendar", metavar="FILE", help="the events in this file")
    change.add_argument("--timezone", metavar="ZONE", help="the time zone of the days (default: that of each job)")
    change.add_argument(
        "--all-jobs", choices=["true", "false"], help="whether it applies to every job, or only to jobs that name it"
    )
    change.add_argument("--description", metavar="TEXT")
    change.add_argument("--clear", action="append", default=[], choices=[*_LISTS, "icalendar"], help="repeatable")
    delete = add_command(group, "delete", delete_calendar, "delete a calendar that no job uses")
    for command in (show, change, delete):
        command.add_argument("calendar", metavar="CALENDAR")


_LISTING = Listing(
    (
        Column("NAME", lambda calendar: calendar["name"], whole=True),
        Column("APPLIES TO", lambda calendar: "all jobs" if calendar["all_jobs"] else "jobs that name it"),
        Column("EXCLUDES", lambda calendar: _excludes(calendar)),
        Column("ZONE", lambda calendar: calendar["timezone"], rank=1),
        Column("DESCRIPTION", lambda calendar: calendar["description"], rank=2),
    ),
    ("name", "all_jobs", "timezone", "days", "holidays", "blackouts", "description"),
)


def list_calendars(context: Context, _arguments: Namespace) -> Exit:
    context.output.rows(context.client.calendars(), _LISTING, "No calendars.")
    return Exit.OK


def show_calendar(context: Context, arguments: Namespace) -> Exit:
    calendar = context.client.calendar(arguments.calendar)
    events = calendar["icalendar"].upper().count("BEGIN:VEVENT")
    context.output.fields(
        calendar,
        [
            Field("Calendar", calendar["name"]),
            Field("Description", calendar["description"]),
            Field("Applies to", "all jobs" if calendar["all_jobs"] else "jobs that name it"),
            Field("Time zone", calendar["timezone"] or "of each job"),
            Field("Days", "\n".join(calendar["days"])),
            Field("Holidays", ", ".join(calendar["holidays"])),
            Field("Holiday dates", _range(calendar["holiday_days"])),
            Field("iCalendar", f"{events} events" if events else ""),
            Field("Blackouts", "\n".join(show_blackout(blackout) for blackout in calendar["blackouts"])),
        ],
    )
    return Exit.OK


def set_calendar(context: Context, arguments: Namespace) -> Exit:
    name = arguments.calendar
    try:
        old: dict[str, Any] = {**context.client.calendar(name)}
    except NotFound:
        old = {}
    given = {key: getattr(arguments, key) for key in ("days", "holidays", "timezone", "description")}
    new = {**old, **{key: value for key, value in given.items() if value is not None}}
    if arguments.all_jobs:
        new["all_jobs"] = arguments.all_jobs == "true"
    if arguments.icalendar:
        new["icalendar"] = _events(arguments.icalendar)
    for key in arguments.clear:
        new[key] = [] if key in _LISTS else ""
    calendar = context.client.put_calendar(name, new)
    covered: dict[str, Any] = {**calendar}
    context.output.done(calendar, f"Calendar {name} excludes {_excludes(calendar)}.{_next_events(covered)}")
    for warning in covered.get("warnings", ()):
        context.note(f"dkron: warning: {plain(warning['message'])}")
    return Exit.OK


def delete_calendar(context: Context, arguments: Namespace) -> Exit:
    context.output.done(context.client.delete_calendar(arguments.calendar), f"Deleted calendar {arguments.calendar}.")
    return Exit.OK


def _events(file: str) -> str:
    """Return the text of an iCalendar file. If it is too long for a request, return only what servers store of it."""
    text = read_argument(file)
    if not text.strip():
        raise CommandError(f"{display_name(file)} is empty; --clear icalendar removes the events", Exit.USAGE)
    if len(text) <= _MAX_SENT:
        return text
    from dkronpy.core.schedule import ScheduleError
    from dkronpy.core.schedule.calendar_events import parse_events
    from dkronpy.core.schedule.ical_text import shortened
    from dkronpy.core.schedule.zones import zone

    try:
        parse_events(text, zone("UTC"))  # the server would count the lines of the shorter text
    except ScheduleError as error:
        raise CommandError(f"{file}: {error}", Exit.USAGE) from error
    return shortened(text)


def _next_events(answer: dict[str, Any]) -> str:
    """Return a line with the number of events and the next ones, if the answer has them."""
    events = answer.get("events")
    if not events or not events["next"]:
        return ""
    shown = [f"{each['start'][:16].replace('T', ' ')} {each['summary']}".strip() for each in events["next"]]
    count = "1 event" if events["count"] == 1 else f"{events['count']} events"
    return f"\nIt has {count}. Next: {'; '.join(shown)}"


def _excludes(calendar: Calendar) -> str:
    days = calendar["days"]
    parts = [
        ", ".join(days[:3]) + (f" and {len(days) - 3} more" if len(days) > 3 else ""),
        f"holidays of {', '.join(calendar['holidays'])}" if calendar["holidays"] else "",
        "iCalendar events" if calendar["icalendar"] else "",
        "blackouts" if calendar["blackouts"] else "",
    ]
    return "; ".join(filter(None, parts)) or "nothing"


def _range(days: list[str]) -> str:
    return f"{len(days)} days, {days[0]} to {days[-1]}" if days else ""
