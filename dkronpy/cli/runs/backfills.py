"""`dkron job backfill`, `dkron backfill …`: run past fires, show the progress, and cancel."""

from __future__ import annotations

from typing import TYPE_CHECKING

from dkronpy.cli.base.context import Exit
from dkronpy.cli.base.output import Column, Format, Listing, state_style
from dkronpy.cli.base.parser import add_command, add_group, count, when
from dkronpy.cli.base.terminal import show_relative, show_time

if TYPE_CHECKING:
    from argparse import Namespace
    from datetime import datetime

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import Backfill, BackfillAnswer

_SHOWN = 20
"""The most fires that pretty output lists."""


def add_commands_to(group: Subcommands) -> None:
    """Add `dkron job backfill`."""
    command = add_command(
        group,
        "backfill",
        ask,
        "run past fires of a job, by its current schedule",
        more="",
        examples=[
            "dkron job backfill report --from 2026-11-01 --to 2026-11-20 --dry-run",
            "dkron job backfill report --from 7d --policy failed --parallel 4",
        ],
    )
    command.add_argument("name", metavar="JOB")
    command.add_argument(
        "--from",
        dest="start",
        type=when,
        required=True,
        metavar="TIME",
        help="first time: RFC 3339, local time, or 7d for a week ago",
    )
    command.add_argument("--to", dest="end", type=when, metavar="TIME", help="last time, inclusive (default: now)")
    command.add_argument(
        "--policy",
        choices=["missing", "failed", "all"],
        default="missing",
        help="missing: fires that did not run (default); failed: also fires whose run failed; all: every fire",
    )
    command.add_argument("--parallel", type=count, default=1, metavar="N", help="how many runs at a time (default: 1)")
    command.add_argument("--dry-run", action="store_true", help="only list the fires that would run")


def add_commands(commands: Subcommands) -> None:
    group = add_group(commands, "backfill", "show and cancel backfills")
    add_command(group, "list", list_backfills, "list the latest backfill of each job")
    cancel = add_command(group, "cancel", cancel_backfill, "cancel a backfill; runs in flight continue")
    cancel.add_argument("name", metavar="JOB")


def ask(context: Context, arguments: Namespace) -> Exit:
    wanted = {
        "from": arguments.start,
        "policy": arguments.policy,
        "parallel": arguments.parallel,
        **({"to": arguments.end} if arguments.end else {}),
        **({"dry_run": True} if arguments.dry_run else {}),
    }
    answer = context.client.ask_backfill(arguments.name, wanted)
    if context.output.form is Format.TABULAR:
        context.output.rows(({"fire": fire} for fire in answer["fires"]), Listing((), ("fire",)), "")
    else:
        context.output.done(answer, _summary(arguments.name, answer, dry=arguments.dry_run))
    return Exit.OK


def _summary(name: str, found: BackfillAnswer, *, dry: bool) -> str:
    fires = found["fires"]
    left_out = [f"{number} left out: {reason.replace('_', ' ')}" for reason, number in found["left_out"].items()]
    if not fires:
        return "\n".join([f"No fires of {name} to run.", *left_out])
    head = f"{len(fires)} {'fire' if len(fires) == 1 else 'fires'} of {name} {'would' if dry else 'will'} run"
    if not dry:
        return "\n".join([f"{head}, from {show_time(fires[0])} to {show_time(fires[-1])}.", *left_out])
    more = [f"  and {len(fires) - _SHOWN} more, to {show_time(fires[-1])}"] if len(fires) > _SHOWN else []
    return "\n".join([f"{head}:", *(f"  {show_time(fire)}" for fire in fires[:_SHOWN]), *more, *left_out])


def backfill_listing(now: datetime) -> Listing:
    return Listing(
        (
            Column("JOB", lambda found: found["job_name"], whole=True),
            Column("STATE", lambda found: found["state"], style=state_style),
            Column("STARTED", lambda found: f"{found['started']} of {found['total']}"),
            Column("IN FLIGHT", lambda found: str(found["in_flight"] or ""), rank=1, right=True),
            Column("FROM", lambda found: show_time(found["from"]), rank=2),
            Column("TO", lambda found: show_time(found["to"]), rank=2),
            Column("POLICY", lambda found: found["policy"], rank=3),
            Column("ASKED", lambda found: show_relative(found["asked_at"], now), rank=4),
            Column("BY", lambda found: found["asked_by"], rank=5),
        ),
        (
            *("job_name", "state", "total", "started", "in_flight"),
            *("from", "to", "policy", "parallel", "asked_at", "asked_by"),
        ),
    )


def list_backfills(context: Context, _arguments: Namespace) -> Exit:
    context.output.rows(context.client.backfills(), backfill_listing(context.now), "No backfills.")
    return Exit.OK


def cancel_backfill(context: Context, arguments: Namespace) -> Exit:
    backfill: Backfill = context.client.cancel_backfill(arguments.name)
    left = backfill["total"] - backfill["started"]
    context.output.done(
        backfill,
        f"Cancelled: {left} fires of {arguments.name} will not run; {backfill['in_flight']} runs are still in flight.",
    )
    return Exit.OK
