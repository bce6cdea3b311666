"""Implements `dkron job approvals`, `dkron job approve` and `dkron job reject`."""

import json
from argparse import Namespace
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from dkronpy.console.chain_names import fetch_steps, or_chain
from dkronpy.console.context import CommandContext
from dkronpy.console.output import Column, Detail, Listing, format_node_filter, format_pairs
from dkronpy.console.parser import CommandParser
from dkronpy.console.terminal import format_relative, format_time

if TYPE_CHECKING:
    from dkronpy.client import Approval, Job


def add_commands_to(group: CommandParser) -> None:
    listing = group.add_command(
        "approvals",
        or_chain(show_approvals, partial(_with_waiting_step, show_approvals)),
        "list the runs that wait for approval, or show one",
    )
    listing.examples = ["dkron job approvals", "dkron job approvals payout 1795246200000000000"]
    listing.add_argument("name", metavar="JOB", nargs="?", default="")
    listing.add_argument("id", metavar="RUN", nargs="?", help="show this run's parameters and its parents' data")
    for name, run, summary in (
        ("approve", approve_run, "let a run start that waits for approval"),
        ("reject", reject_run, "skip a run that waits for approval"),
    ):
        command = group.add_command(name, or_chain(run, partial(_with_waiting_step, run)), summary)
        command.examples = [f"dkron job {name} payout 1795246200000000000 --comment 'compared with the ledger'"]
        command.add_argument("name", metavar="JOB")
        command.add_argument("id", metavar="RUN", help="the id that `dkron job approvals` shows")
        command.add_argument("--comment", metavar="TEXT", default="", help="why, for the run and the audit log")


def _with_waiting_step(
    command: Callable[[CommandContext, Namespace], None],
    context: CommandContext,
    arguments: Namespace,
    steps: Sequence[Job],
) -> None:
    """Carry out a command for that step of a chain which has the run."""
    names = {job["name"] for job in steps}
    waiting = (run["job_name"] for run in context.client.approvals() if run["run_id"] == arguments.id)
    arguments.name = next((name for name in waiting if name in names), arguments.name)
    command(context, arguments)


def show_approvals(context: CommandContext, arguments: Namespace) -> None:
    if arguments.id is not None:
        approval = context.client.approval(arguments.name, arguments.id)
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
    if not rows and (steps := {job["name"] for job in fetch_steps(context.client, arguments.name)}):
        rows = [row for row in context.client.approvals() if row["job_name"] in steps]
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
    approval = context.client.approve(arguments.name, arguments.id, comment=arguments.comment)
    context.output.print_result(approval, f"Approved run {arguments.id} of job {arguments.name}.")


def reject_run(context: CommandContext, arguments: Namespace) -> None:
    approval = context.client.reject(arguments.name, arguments.id, comment=arguments.comment)
    context.output.print_result(approval, f"Rejected run {arguments.id} of job {arguments.name}.")
