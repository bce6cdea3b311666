"""Implements `dkron job backfill` and `dkron backfill`. A backfill runs a job for past fires."""

from argparse import Namespace
from datetime import datetime
from typing import TYPE_CHECKING

from dkronpy.console.context import CommandContext
from dkronpy.console.output import Column, Listing, OutputFormat, state_style
from dkronpy.console.parser import CommandParser, add_count, add_flag, add_time, parse_time
from dkronpy.console.terminal import format_relative, format_time, is_date
from dkronpy.core.values.times import spell_day
from dkronpy.util.plain_text import pluralize

if TYPE_CHECKING:
    from dkronpy.client import BackfillAnswer

_MAX_LISTED_FIRES = 20


def add_commands_to(group: CommandParser) -> None:
    command = group.add_command("backfill", start_backfill, "run a job for past times of its current schedule")
    command.examples = [
        "dkron job backfill report --from 2026-11-01 --to 2026-11-20 --dry-run",
        "dkron job backfill report --from 7d --policy failed --parallel 4",
    ]
    command.add_argument("name", metavar="JOB")
    first = "first day in the job's time zone, or a time: RFC 3339, local time, or 7d for a week ago"
    add_time(command, "--from", first, dest="start", required=True, type=_parse_bound)
    add_time(command, "--to", "last day or time, inclusive (default: now)", dest="end", type=_parse_bound)
    command.add_argument(
        "--policy",
        choices=["missing", "failed", "all"],
        default="missing",
        help="which scheduled times to run: missing ones (default), failed and missing ones, or all",
    )
    add_count(command, "--parallel", "N", "how many runs at a time", default=1)
    add_flag(command, "--dry-run", "only list the scheduled times that would run")


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("backfill", "show and cancel backfills")
    group.add_command("list", list_backfills, "list the latest backfill of each job")
    cancel = group.add_command("cancel", cancel_backfill, "cancel a backfill; runs in flight continue")
    cancel.add_argument("name", metavar="JOB")


def _parse_bound(text: str) -> str:
    """Leave a date to the server, which knows the job's time zone."""
    day = spell_day(text, datetime.now().astimezone().date())
    return day if is_date(day) else parse_time(text)


def start_backfill(context: CommandContext, arguments: Namespace) -> None:
    request = {
        "from": arguments.start,
        "policy": arguments.policy,
        "parallel": arguments.parallel,
        **({"to": arguments.end} if arguments.end else {}),
        **({"dry_run": True} if arguments.dry_run else {}),
    }
    response = context.client.ask_backfill(arguments.name, request)
    if context.output.format is OutputFormat.TABULAR:
        context.output.print_rows(({"fire": fire} for fire in response["fires"]), Listing(keys="fire"), "")
        for line in _describe_left_out(response):
            context.remark(line)
    else:
        context.output.print_result(response, _summarize(arguments.name, response, dry=arguments.dry_run))
    if warning := response.get("warning"):
        context.note(f"dkron: warning: {warning}")


def _describe_left_out(backfill: BackfillAnswer) -> list[str]:
    return [f"{number} left out: {reason.replace('_', ' ')}" for reason, number in backfill["left_out"].items()]


def _summarize(name: str, backfill: BackfillAnswer, *, dry: bool) -> str:
    fires = backfill["fires"]
    left_out = _describe_left_out(backfill)
    if not fires:
        return "\n".join([f"No fires of {name} to run.", *left_out])
    head = f"{pluralize(len(fires), 'fire')} of {name} {'would' if dry else 'will'} run"
    if not dry:
        return "\n".join([f"{head}, from {format_time(fires[0])} to {format_time(fires[-1])}.", *left_out])
    omitted = len(fires) - _MAX_LISTED_FIRES
    more = [f"  and {omitted} more, to {format_time(fires[-1])}"] if omitted > 0 else []
    return "\n".join([f"{head}:", *(f"  {format_time(fire)}" for fire in fires[:_MAX_LISTED_FIRES]), *more, *left_out])


def list_backfills(context: CommandContext, _arguments: Namespace) -> None:
    listing = Listing(
        Column("JOB", "job_name", keep_whole=True),
        Column("STATE", "state", style=state_style),
        Column("STARTED", lambda backfill: f"{backfill['started']} of {backfill['total']}"),
        Column("IN FLIGHT", lambda backfill: str(backfill["in_flight"] or ""), drop_rank=1, align_right=True),
        Column("FROM", lambda backfill: format_time(backfill["from"]), drop_rank=2),
        Column("TO", lambda backfill: format_time(backfill["to"]), drop_rank=2),
        Column("POLICY", "policy", drop_rank=3),
        Column("ASKED", lambda backfill: format_relative(backfill["asked_at"], context.now), drop_rank=4),
        Column("BY", "asked_by", drop_rank=5),
        Column("PARALLEL", lambda backfill: str(backfill["parallel"]), drop_rank=6, align_right=True),
        keys="job_name state total started in_flight from to policy parallel asked_at asked_by",
    )
    backfills = context.client.backfills()
    context.output.print_rows(backfills, listing, "No backfills.")
    for backfill in backfills:
        if steps := backfill.get("waiting_for"):
            context.note(f"These steps after {backfill['job_name']} have yet to finish: {', '.join(steps)}.")


def cancel_backfill(context: CommandContext, arguments: Namespace) -> None:
    backfill = context.client.cancel_backfill(arguments.name)
    remaining = backfill["total"] - backfill["started"]
    rest = f"{pluralize(remaining, 'fire')} will not run; it has {pluralize(backfill['in_flight'], 'run')} in flight"
    context.output.print_result(backfill, f"The backfill of {arguments.name} is cancelled: {rest}.")
