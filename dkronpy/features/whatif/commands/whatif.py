"""`dkron whatif`: show what a change would do to the runs of a period."""

import argparse
from datetime import date, datetime, time, timedelta
from typing import Any, Final, cast

from dkronpy.client import Refused
from dkronpy.console.context import CommandContext, UsageError
from dkronpy.console.parser import CommandParser, add_flag, add_repeatable, add_time
from dkronpy.features.documents.files import FileObject, locate_problem, read_files, split_documents

_HELP_DETAILS = """\
Compares the upcoming runs with and without your changes. Files have the same
format as for `dkron apply`. Nothing is written, so a viewer's token is enough."""
_WEEKDAYS: Final = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_OPTIONS_BY_FIELD: Final = {
    "from": "--from",
    "to": "--to",
    "timezone": "--timezone",
    "away": "--away",
    "deleted_jobs": "--delete",
    "deleted_calendars": "--delete",
}
"""Translates the fields in the server's errors back to options."""
_CALENDAR_PREFIX: Final = "calendar/"
_IGNORED_KINDS: Final = ("group", "channel", "role", "settings")
"""The kinds of documents that don't decide when jobs run."""


def add_commands(commands: CommandParser) -> None:
    command = commands.add_command("whatif", what_if, "show which runs a change would add, remove or move")
    command.details = _HELP_DETAILS
    command.examples = [
        "dkron whatif jobs/ --markdown",
        "dkron whatif --job backup --schedule '0 3 * * *'",
        "dkron whatif --timezone Europe/Berlin",
        "dkron whatif --away app1 --on sunday",
    ]
    command.add_argument("files", metavar="FILE", nargs="*")
    changes = command.add_argument_group("changes")
    add_repeatable(changes, "--job", "JOB", "the job that gets --schedule or --timezone", default=[])
    add_repeatable(changes, "--delete", "JOB", "simulate deleting this job, or calendar/NAME", default=[])
    add_repeatable(changes, "--away", "NODE", "simulate an outage of this node during the period", default=[])
    changes.add_argument("--schedule", help="another schedule for --job")
    changes.add_argument("--timezone", metavar="ZONE", help="another zone for --job, or else for all jobs without one")
    period = command.add_argument_group("period (default: the next 31 days)")
    add_time(period, "--from", "the start of the period, such as 2026-11-21T07:30 or +2d", dest="start")
    add_time(period, "--to", "the end of the period, such as 2026-11-22 or +90d", dest="end")
    period.add_argument("--on", metavar="DAY", help="one day: a date, a weekday, today or tomorrow")
    add_flag(command, "--markdown", "print Markdown, for a pull request's comment")


def what_if(context: CommandContext, arguments: argparse.Namespace) -> None:
    from dkronpy.features.whatif.commands.whatif_report import print_markdown, print_report

    _validate_options(arguments)
    period = _parse_period(arguments, context.now.astimezone().date())
    problems: list[str] = []
    documents = [document for document in read_files(context, arguments.files) if not _is_ignored(document)]
    jobs, calendars = split_documents(context, documents, problems)
    jobs += _build_changed_jobs(context, arguments)
    deleted: list[str] = arguments.delete
    request: dict[str, Any] = {
        **period,
        "jobs": [job.value for job in jobs],
        "calendars": {plan.name: plan.document for plan in calendars},
        "deleted_jobs": [name for name in deleted if not name.startswith(_CALENDAR_PREFIX)],
        "deleted_calendars": [
            name.removeprefix(_CALENDAR_PREFIX) for name in deleted if name.startswith(_CALENDAR_PREFIX)
        ],
        "timezone": "" if arguments.job else arguments.timezone,
        "away": [{"nodes": arguments.away, **period}] if arguments.away else [],
    }
    try:
        if not problems:
            (print_markdown if arguments.markdown else print_report)(context, context.client.what_if(request))
            return
    except Refused as error:
        if error.status != 400 or not error.errors:
            raise
        for field, message in error.errors:
            problems.append(locate_problem(_OPTIONS_BY_FIELD.get(field.partition(".")[0], field), message, jobs))
    raise UsageError("the proposed change has errors", problems)


def _validate_options(arguments: argparse.Namespace) -> None:
    """Raise CommandError unless the options describe a change and don't contradict each other."""
    if arguments.schedule and not arguments.job:
        raise UsageError("say which job gets the schedule: add --job JOB")
    if arguments.job and not (arguments.schedule or arguments.timezone):
        raise UsageError("say what changes in the job: add --schedule or --timezone")
    if not (arguments.files or arguments.job or arguments.timezone or arguments.delete or arguments.away):
        raise UsageError("name a change: a file, --job, --timezone, --delete or --away")
    if arguments.on and (arguments.start or arguments.end):
        raise UsageError("--on names the whole period: remove it, or --from and --to")


def _parse_period(arguments: argparse.Namespace, today: date) -> dict[str, str | None]:
    """Return the request's `from` and `to`. The day of --on is in this machine's time zone. Raises CommandError."""
    if not arguments.on:
        return {"from": arguments.start, "to": arguments.end}
    text = arguments.on.lower()
    days_ahead = {"today": 0, "tomorrow": 1}
    for number, name in enumerate(_WEEKDAYS):
        days_ahead[name] = days_ahead[name[:3]] = (number - today.weekday()) % 7
    try:
        day = today + timedelta(days_ahead[text]) if text in days_ahead else date.fromisoformat(text)
        start, end = (datetime.combine(day + timedelta(days), time()).astimezone().isoformat() for days in (0, 1))
    except ValueError, OverflowError:
        fix = "write a date such as 2026-12-24, a weekday, today or tomorrow"
        raise UsageError(f"--on: {arguments.on!r} is not a day: {fix}") from None
    if day < today:
        raise UsageError(f"--on: {day} has passed: write {today} or a later day")
    return {"from": start, "to": end}


def _is_ignored(document: FileObject) -> bool:
    return isinstance(document.value, dict) and cast("dict[str, object]", document.value).get("kind") in _IGNORED_KINDS


def _build_changed_jobs(context: CommandContext, arguments: argparse.Namespace) -> list[FileObject]:
    """Return the jobs of --job with their changes. --schedule replaces all of a job's schedules and dependencies."""
    changes: dict[str, Any] = {"timezone": arguments.timezone} if arguments.timezone else {}
    if arguments.schedule:
        changes |= {"schedule": arguments.schedule, "schedules": [], "parent_job": "", "depends_on": None}
    return [FileObject("--job", {**context.client.job(name), **changes}) for name in dict.fromkeys(arguments.job)]
