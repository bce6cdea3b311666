"""Declares `dkron record` to argparse, for its help and for shell completion. `recorder.py` implements the command."""

import argparse

from dkronpy.cli.record.command_line import VALUE_OPTIONS, RecordArguments
from dkronpy.console.context import CommandContext
from dkronpy.console.parser import CommandParser


def add_commands(commands: CommandParser) -> None:
    record = commands.add_command("record", record_command, "run a command locally and record it as an external job")
    record.details = """\
The command runs even if no server can be reached, and its result is delivered
later. Its output and exit code are passed through. A job that doesn't exist is
created, and later follows changes of --schedule, --timezone and --grace.

Undelivered runs are kept for 30 days, up to 10,000 runs and 256 MiB, in
~/.local/state/dkron/record or else /var/tmp/dkron-record-UID. Output that you
redirect to a file is only recorded if standard error goes there too."""
    record.examples = [
        "dkron record backup -- /opt/backup.sh --all",
        "30 2 * * * dkron record --schedule '30 2 * * *' backup -- /opt/backup.sh   # in a crontab",
    ]
    record.add_argument("job", metavar="JOB", type=_parse_job_name)
    record.add_argument("command", metavar="COMMAND", nargs="+", help="the command and its arguments, after --")
    record.add_argument("--schedule", metavar="SCHEDULE", help="when the command is due, to detect missed runs")
    record.add_argument("--timezone", metavar="ZONE", help="the schedule's time zone (default: this machine's)")
    record.add_argument("--grace", metavar="DURATION", help="how late a run may start (default: 1m)")


def record_command(_context: CommandContext, arguments: argparse.Namespace) -> int:
    """Handle the command lines that the fast parser in `command_line.py` rejects, such as a non-ASCII job name."""
    from dkronpy.cli.record.recorder import run_and_record

    options = {option[2:]: getattr(arguments, option[2:].replace("-", "_"), None) for option in VALUE_OPTIONS}
    given = {name: value for name, value in options.items() if value}
    return run_and_record(RecordArguments(arguments.job, given, arguments.command))


def _parse_job_name(text: str) -> str:
    from dkronpy.core.values.fields import check_name

    try:
        return check_name(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"{text!r} {error}") from error
