"""Implements `dkron job approvals`, `dkron job approve` and `dkron job reject`."""

import json
from argparse import Namespace
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from dkronpy.console.context import CommandContext, CommandError, ExitCode, UsageError
from dkronpy.console.output import Column, Detail, Listing, format_node_filter, format_pairs
from dkronpy.console.parser import CommandParser
from dkronpy.console.terminal import format_relative, format_time

if TYPE_CHECKING:
    from dkronpy.client import Approval


def add_commands_to(group: CommandParser) -> None:
    listing = group.add_command("approvals", show_approvals, "list the runs that wait for approval, or show one")
    listing.examples = ["dkron job approvals", "dkron job approvals payout 1795246200000000000"]
    listing.add_argument("name", metavar="JOB", nargs="?", default="")
    listing.add_argument("id", metavar="RUN", nargs="?", help="show this run's parameters and its parents' data")
    for name, run, summary in (
        ("approve", approve_run, "let a run start that waits for approval"),
        ("reject", reject_run, "skip a run that waits for approval"),
    ):
        command = group.add_command(name, run, summary)
        command.examples = [
            f"dkron job {name} payout",
            f"dkron job {name} payout 1795246200000000000 --comment 'compared with the ledger'",
        ]
        command.add_argument("name", metavar="JOB")
        command.add_argument(
            "id", metavar="RUN", nargs="?", help="the id that `dkron job approvals` shows; needed if several runs wait"
        )
        command.add_argument("--comment", metavar="TEXT", default="", help="why, for the run and the audit log")


def show_approvals(context: CommandContext, arguments: Namespace) -> None:
    if arguments.id is not None:
        approval = context.client.approval(*_choose_run(context, arguments))
        context.output.print_details(approval, *_describe(approval))
        return
    listing = Listing(
        Column("JOB", "job_name", keep_whole=True),
        Column("RUN", "run_id", keep_whole=True),
        Column("FOR", lambda row: format_time(row["scheduled_time"])),
        Column("ROLE", "role", drop_rank=1),
        Column("EXPIRES", lambda row: format_relative(row["expires_at"], context.now), drop_rank=2),
        Column("PARAMETERS", lambda row: format_pairs(row["env"]), drop_rank=3),
        keys="job_name run_id scheduled_time role expires_at env",
    )
    rows = context.client.approvals(arguments.name)
    context.output.print_rows(rows, listing, "No run waits for approval.")


def _describe(approval: Approval) -> Iterator[Detail]:
    yield Detail("Job", approval["job_name"])
    yield Detail("Run", approval["run_id"])
    yield Detail("For", format_time(approval["scheduled_time"]))
    yield Detail("Requested by", approval["triggered_by"])
    yield Detail("Description", approval["trigger_description"])
    yield Detail("Role", approval["role"])
    yield Detail("Expires", format_time(approval["expires_at"]))
    yield Detail("Parameters", format_pairs(approval["env"]))
    yield Detail("Only on", format_node_filter(approval.get("only")))
    for step in approval.get("earlier_steps", ()):
        yield Detail("Earlier step", "\n".join((step["job"], *_describe_data(step["return_data"]))))
    for parent in approval["parents"]:
        lines = [f"{parent['job']}, run {parent['run_id']}: {parent['status']}", format_pairs(parent["parameters"])]
        yield Detail("Parent", "\n".join(filter(None, (*lines, *_describe_data(parent["return_data"])))))
    if approval["parents"]:
        yield Detail("Its files", f"dkron execution files {approval['job_name']} {approval['run_id']}-0 --parents")


def _describe_data(returned: Mapping[str, object] | None) -> list[str]:
    if returned is None:
        return ["your roles don't show its data"]
    return [f"{node} returned {json.dumps(data, ensure_ascii=False)}" for node, data in returned.items()]


def approve_run(context: CommandContext, arguments: Namespace) -> None:
    approval = context.client.approve(*_choose_run(context, arguments), comment=arguments.comment)
    context.output.print_result(approval, f"Approved {_name_run(approval)}.")


def reject_run(context: CommandContext, arguments: Namespace) -> None:
    approval = context.client.reject(*_choose_run(context, arguments), comment=arguments.comment)
    context.output.print_result(approval, f"Rejected {_name_run(approval)}.")


def _name_run(approval: Approval) -> str:
    parameters = f" ({format_pairs(approval['env'])})" if approval["env"] else ""
    return f"run {approval['run_id']} of job {approval['job_name']}{parameters}"


def _choose_run(context: CommandContext, arguments: Namespace) -> tuple[str, str]:
    """Return the job and the id of the run to answer. A chain's name stands for its step that waits."""
    name, id = arguments.name, arguments.id
    if not name or id == "":  # An unset variable in a script must not answer whatever waits.
        raise UsageError(f"{'RUN' if name else 'JOB'} is empty: dkron job approvals lists the runs that wait")
    waiting = [each for each in context.client.approvals(name) if id in (None, each["run_id"])]
    if len(waiting) == 1:
        return waiting[0]["job_name"], waiting[0]["run_id"]
    if id is not None:
        return name, id
    if not waiting:
        raise CommandError(f"no run of {context.client.job(name)['name']} waits for approval", ExitCode.NOT_FOUND)
    choices = [f"{each['job_name']} {each['run_id']}, for {format_time(each['scheduled_time'])}" for each in waiting]
    raise UsageError(f"{len(waiting)} runs of {name} wait for approval: name the job and the run", choices)
