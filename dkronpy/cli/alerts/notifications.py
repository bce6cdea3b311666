"""`dkron notification …`: what was sent to the channels."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.base.output import Column, Field, Listing, state_style
from dkronpy.cli.base.parser import add_command, add_group, count
from dkronpy.cli.base.terminal import show_time

if TYPE_CHECKING:
    from argparse import Namespace

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import Notification, Subject

_MOST: Final = 500
"""The most notifications that the server returns."""


def add_commands(commands: Subcommands) -> None:
    group = add_group(commands, "notification", "show notifications: what was sent to the channels")
    listing = add_command(
        group,
        "list",
        list_notifications,
        "list notifications, newest first",
        examples=["dkron notification list --job backup", "dkron notification list --channel ops --limit 10"],
    )
    listing.add_argument("--job", metavar="JOB", help="only about this job")
    listing.add_argument("--channel", metavar="CHANNEL", help="only to this channel")
    listing.add_argument("--limit", metavar="N", type=count, default=100, help="how many; 0 means all (default: 100)")
    show = add_command(group, "show", show_notification, "show a notification, and whether it was sent")
    show.add_argument("id", metavar="ID", help="the id that `dkron notification list` shows")


_LISTING = Listing(
    (
        Column("ID", lambda found: found["id"], whole=True),
        Column("MADE", lambda found: show_time(found["made_at"]), rank=1),
        Column("CHANNEL", lambda found: _receiver(found), whole=True),
        Column("STATE", lambda found: found["state"], style=state_style),
        Column("TITLE", lambda found: found["title"]),
        Column("ERROR", lambda found: found["error"] or _undelivered(found), rank=2, style="red"),
    ),
    ("id", "made_at", "channel", "address", "state", "ended_at", "attempts", "title", "error"),
)


def list_notifications(context: Context, arguments: Namespace) -> Exit:
    given = {"job": arguments.job, "channel": arguments.channel, "limit": str(arguments.limit or _MOST)}
    notifications = context.client.notifications({name: value for name, value in given.items() if value})
    context.output.rows(notifications, _LISTING, "No notifications.")
    return Exit.OK


def show_notification(context: Context, arguments: Namespace) -> Exit:
    wanted = arguments.id
    everything = context.client.notifications({"limit": str(_MOST)})
    notification = next((each for each in everything if each["id"] == wanted), None)
    if notification is None:
        raise CommandError(f"there is no notification {wanted!r}", Exit.NOT_FOUND)
    more = [f"and {notification['more']} more"] if notification["more"] else []
    context.output.fields(
        notification,
        [
            Field("Notification", notification["id"]),
            Field("Title", notification["title"]),
            Field("Channel", _receiver(notification)),
            Field("Instead of", _undelivered(notification), "yellow"),
            Field("Made", show_time(notification["made_at"])),
            Field("State", _state(notification), state_style(notification["state"])),
            Field("Attempts", str(notification["attempts"] or "")),
            Field("Error", notification["error"], "red"),
            Field("About", "\n".join([*map(_subject, notification["subjects"]), *more])),
        ],
    )
    return Exit.OK


def _receiver(found: Notification) -> str:
    name = f"{found['channel']} ({found['address']})" if found["address"] else found["channel"]
    return f"{name} for {', '.join(others)}" if (others := _instead_of(found)) else name


def _instead_of(found: Notification) -> dict[str, str]:
    """Return the channels that should have been told, and why they were not. Servers up to 0.3.0 don't say."""
    return {one["instead_of"]: one["undelivered"] for one in found["subjects"] if one.get("instead_of")}


def _undelivered(found: Notification) -> str:
    return "; ".join(f"{channel}: {reason}" for channel, reason in _instead_of(found).items())


def _state(found: Notification) -> str:
    time = found["ended_at"] or found["next_attempt_at"]
    return f"{found['state']} {'at' if found['ended_at'] else 'until'} {show_time(time)}" if time else found["state"]


def _subject(subject: Subject) -> str:
    """Return what happened to a job, on one line."""
    times = f"{subject['count']} times " if subject["count"] > 1 else ""
    ended = f", until {show_time(subject['ended_at'])}" if subject["ended_at"] else ""
    node = f" on {subject['node']}" if subject["node"] else ""
    # Servers of 0.2.0 know neither causes nor occasions.
    reason = subject["detail"] or subject.get("cause")
    marks = [mark for mark in ("urgent", "flapping") if subject.get(mark)]
    if (occasion := subject.get("occasion", "news")) != "news":
        marks.append(occasion)
    name = f"{subject['name']} ({', '.join(marks)})" if marks else subject["name"]
    line = f"{name}: {subject['problem']} {times}since {show_time(subject['since'])}{ended}{node}"
    return f"{line}: {reason}" if reason else line
