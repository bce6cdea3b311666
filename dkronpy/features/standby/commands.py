"""Implements `dkron standby`. A standby cluster copies the jobs of an active cluster, and runs them once promoted."""

from argparse import Namespace
from typing import TYPE_CHECKING

from dkronpy.console.context import CommandContext, CommandError, ExitCode
from dkronpy.console.output import Detail
from dkronpy.console.parser import CommandParser, add_flag
from dkronpy.console.terminal import format_time

if TYPE_CHECKING:
    from dkronpy.client import Standby


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("standby", "manage failover to a standby cluster")
    status = group.add_command(
        "status", show_standby, "show whether this cluster is active or standby, and ready for failover"
    )
    status.details = "Exits with 1 if the clusters are not in sync, or if this cluster lacks something for a failover."
    promote = group.add_command("promote", promote_standby, "make this cluster active, and the other one the standby")
    promote.details = (
        "If the other cluster is reachable, no run is missed or duplicated. Otherwise, runs that were due since the "
        "last sync are caught up as after an outage."
    )
    promote.examples = ["dkron standby promote --api https://cron.west.example.com"]
    add_flag(promote, "--force", "promote even if the other cluster responds but can't be stopped")
    follow = group.add_command(
        "follow", follow_other, "make this cluster the standby, and overwrite its jobs from the active one"
    )
    follow.details = "Use this if the cluster is not yet a replica of the other one. To fail over, use promote."
    add_flag(follow, "--yes", "skip the confirmation")


def show_standby(context: CommandContext, _arguments: Namespace) -> ExitCode:
    state = context.client.standby()
    role = "stands by" if state["standby"] else "schedules"
    since = f" since {format_time(state['since'])}" if state["since"] else ""
    fields = [
        Detail("This cluster", role + since + (", and is switching" if state["switching"] else "")),
        Detail("Other cluster", ", ".join(state["other"]) or "none is set (standby-of)"),
    ]
    if state["standby"]:
        automatic = f", or after a silence of {state['after']}" if state["after"] else ""
        copied = format_time(state["copied_at"]) if state["copied_at"] else "none yet"
        fields += [Detail("Takes over", f"on command{automatic}"), Detail("Last copy", copied)]
    fields += [Detail("Trouble", state["trouble"], "red"), Detail("Missing", "\n".join(state["missing"]), "yellow")]
    context.output.print_details(state, *fields)
    return ExitCode.FAILED if state["trouble"] or state["missing"] else ExitCode.OK


def promote_standby(context: CommandContext, arguments: Namespace) -> None:
    before = context.client.standby()
    state = _require_completed(context.client.promote(force=arguments.force))
    for problem in before["missing"]:
        context.note(f"dkron: {problem}")
    if context.client.paused()["paused"]:
        context.note("dkron: all scheduling is paused. To resume: dkron unpause")
    if not before["standby"]:
        message = "This cluster already schedules."
    elif state["trouble"]:
        message = (
            f"This cluster schedules now. The other one was not stopped: {state['trouble']}\n"
            "If it is still running, jobs run in both until they are in touch again."
        )
    else:
        message = "This cluster schedules now, and the other one stands by."
    context.output.print_result(state, message)


def follow_other(context: CommandContext, arguments: Namespace) -> None:
    if not arguments.yes:
        context.confirm(f"Stop scheduling on {context.url}, and delete its jobs that the other cluster lacks?")
    state = _require_completed(context.client.follow_other())
    context.output.print_result(state, "This cluster stands by, and copies the other one.")


def _require_completed(state: Standby) -> Standby:
    """Return the state, or raise CommandError if the two clusters are still swapping roles."""
    if state["switching"]:
        raise CommandError("the switch has begun, but is not complete: see dkron standby status", ExitCode.UNREACHABLE)
    return state
