"""Implements `dkron schedule preview`, and formats fires for other commands."""

import re
from argparse import Namespace
from datetime import datetime
from typing import TYPE_CHECKING, Final

from dkronpy.console.context import CommandContext, UsageError
from dkronpy.console.output import Column, Listing
from dkronpy.console.parser import CommandParser, add_count
from dkronpy.console.terminal import format_relative

if TYPE_CHECKING:
    from dkronpy.client import Fire

# ---- Upcoming fires, as tables and as lines.

_DAYLIGHT_SAVING_NOTES: Final = {
    "after_gap": "the clock skips this time; runs right after",
    "first_of_two": "the clock shows this time twice; runs only the first time",
    "clock_changed": "the clock has changed since the previous fire",
}


def build_fire_listing(now: datetime) -> Listing:
    return Listing(
        Column("LOCAL TIME", "local", keep_whole=True),
        Column("WHEN", lambda fire: format_relative(fire["time"], now), drop_rank=2),
        Column("UTC", "time", drop_rank=3),
        Column("DAYLIGHT SAVING", _describe_daylight_saving, drop_rank=1, style="yellow"),
        keys="time local dst",
    )


def describe_fire(fire: Fire) -> str:
    """Return a fire on one line: its local time, and the effect of daylight saving time."""
    return f"{fire['local']}  {_describe_daylight_saving(fire)}".rstrip()


def _describe_daylight_saving(fire: Fire) -> str:
    return _DAYLIGHT_SAVING_NOTES.get(fire["dst"] or "", fire["dst"] or "")


# ---- `dkron schedule preview`: show when a schedule fires, without a job.


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("schedule", "test cron expressions and other schedules")
    preview = group.add_command("preview", preview_schedule, "show the next run times of a schedule")
    preview.details = "Several schedules are combined, as they would be in one job."
    preview.examples = [
        "dkron schedule preview '30 2 * * MON-FRI' --timezone Europe/Berlin",
        "dkron schedule preview 'H H * * *' --name backup --spread 10m",
        "dkron schedule preview 'RRULE:FREQ=MONTHLY;BYDAY=-1FR;BYHOUR=18'",
    ]
    preview.add_argument("schedules", metavar="SCHEDULE", nargs="+")
    preview.add_argument("--timezone", metavar="ZONE", default="", help="an IANA time zone (default: the cluster's)")
    preview.add_argument("--name", metavar="JOB", default="", help="the job's name, from which H, R and ~ are derived")
    preview.add_argument("--hash", choices=["independent", "dsari"], default="independent", help="the hash method")
    preview.add_argument(
        "--spread", metavar="DURATION", default="0s", help="the maximum delay, derived from the job's name"
    )
    add_count(preview, "--count", "N", "how many", default=5)


def preview_schedule(context: CommandContext, arguments: Namespace) -> None:
    texts: list[str] = arguments.schedules
    # The shell splits an unquoted crontab schedule into several arguments.
    if len(texts) > 1 and re.fullmatch(r"[\d*/,-]+", texts[0]):
        raise UsageError("put the schedule in quotes: '30 2 * * *'")
    definition = {
        **({"schedule": texts[0]} if len(texts) == 1 else {"schedules": [{"schedule": text} for text in texts]}),
        **{field: getattr(arguments, field) for field in ("timezone", "name", "hash", "spread")},
    }
    fires = context.client.preview(definition, count=arguments.count)
    context.output.print_rows(fires, build_fire_listing(context.now), "The schedule never fires.")
