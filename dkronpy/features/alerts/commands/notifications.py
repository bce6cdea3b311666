"""Implements `dkron notification`, which shows the messages about failures that were sent to mail and chat channels."""

from argparse import Namespace
from typing import TYPE_CHECKING, Final

from dkronpy.console.context import CommandContext, CommandError, ExitCode
from dkronpy.console.output import Column, Detail, Listing, state_style
from dkronpy.console.parser import CommandParser, add_count
from dkronpy.console.terminal import format_time

if TYPE_CHECKING:
    from dkronpy.client import Notification, Subject

_MAX_NOTIFICATIONS: Final = 500
"""The most notifications that the server returns."""


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("notification", "show notifications: what was sent to the channels")
    listing = group.add_command("list", list_notifications, "list notifications, newest first")
    listing.examples = ["dkron notification list --job backup", "dkron notification list --channel ops --limit 10"]
    listing.add_argument("--job", metavar="JOB", help="only about this job")
    listing.add_argument("--channel", metavar="CHANNEL", help="only to this channel")
    add_count(listing, "--limit", "N", "how many; 0 means all", default=100)
    show = group.add_command("show", show_notification, "show a notification, and whether it was sent")
    show.add_argument("id", metavar="ID", help="the id that `dkron notification list` shows")


_LISTING = Listing(
    Column("ID", "id", keep_whole=True),
    Column("MADE", lambda notification: format_time(notification["made_at"]), drop_rank=1),
    Column("CHANNEL", lambda notification: _describe_recipient(notification), keep_whole=True),
    Column("STATE", "state", style=state_style),
    Column("TITLE", "title"),
    Column("ERROR", lambda row: row["error"] or _describe_replaced_channels(row), drop_rank=2, style="red"),
    keys="id made_at channel address state ended_at attempts title error",
)


def list_notifications(context: CommandContext, arguments: Namespace) -> None:
    filters = {"job": arguments.job, "channel": arguments.channel, "limit": str(arguments.limit or _MAX_NOTIFICATIONS)}
    notifications = context.client.notifications({name: value for name, value in filters.items() if value})
    context.output.print_rows(notifications, _LISTING, "No notifications.")


def show_notification(context: CommandContext, arguments: Namespace) -> None:
    notifications = context.client.notifications({"limit": str(_MAX_NOTIFICATIONS)})
    notification = next((each for each in notifications if each["id"] == arguments.id), None)
    if notification is None:
        raise CommandError(f"there is no notification {arguments.id!r}", ExitCode.NOT_FOUND)
    more = [f"and {notification['more']} more"] if notification["more"] else []
    context.output.print_details(
        notification,
        Detail("Notification", notification["id"]),
        Detail("Title", notification["title"]),
        Detail("Channel", _describe_recipient(notification)),
        Detail("Instead of", _describe_replaced_channels(notification), "yellow"),
        Detail("Made", format_time(notification["made_at"])),
        Detail("State", _describe_state(notification), state_style(notification["state"])),
        Detail("Attempts", str(notification["attempts"] or "")),
        Detail("Error", notification["error"], "red"),
        Detail("About", "\n".join([*map(_describe_subject, notification["subjects"]), *more])),
    )


def _describe_recipient(notification: Notification) -> str:
    name = notification["channel"] + (f" ({notification['address']})" if notification["address"] else "")
    return f"{name} for {', '.join(others)}" if (others := _find_replaced_channels(notification)) else name


def _find_replaced_channels(notification: Notification) -> dict[str, str]:
    """Return the channels that this notification stands in for, each with the reason why it could not be notified."""
    subjects = notification["subjects"]
    return {subject["instead_of"]: subject["undelivered"] for subject in subjects if subject.get("instead_of")}


def _describe_replaced_channels(notification: Notification) -> str:
    return "; ".join(f"{channel}: {reason}" for channel, reason in _find_replaced_channels(notification).items())


def _describe_state(notification: Notification) -> str:
    if time := notification["ended_at"]:
        return f"{notification['state']} at {format_time(time)}"
    if time := notification["next_attempt_at"]:
        return f"{notification['state']} until {format_time(time)}"
    return notification["state"]


def _describe_subject(subject: Subject) -> str:
    """Describe on one line a problem that the notification reports, such as the failures of one job."""
    times = f"{subject['count']} times " if subject["count"] > 1 else ""
    ended = f", until {format_time(subject['ended_at'])}" if subject["ended_at"] else ""
    node = f" on {subject['node']}" if subject["node"] else ""
    reason = subject["detail"] or subject.get("cause")
    marks = [mark for mark in ("urgent", "flapping") if subject.get(mark)]
    if (occasion := subject.get("occasion", "news")) != "news":
        marks.append(occasion)
    name = f"{subject['name']} ({', '.join(marks)})" if marks else subject["name"]
    line = f"{name}: {subject['problem']} {times}since {format_time(subject['since'])}{ended}{node}"
    return f"{line}: {reason}" if reason else line
