"""Implements `dkron job rerun`, which runs a job again for the scheduled time of an earlier run."""

from argparse import Namespace
from collections.abc import Sequence
from typing import TYPE_CHECKING

from dkronpy.cli.runs.chains import fetch_newest_run
from dkronpy.cli.runs.triggers import add_start_options, await_run, request_once
from dkronpy.console.chain_names import or_chain
from dkronpy.console.context import CommandContext, CommandError, ExitCode
from dkronpy.console.files import refuse_unread_files
from dkronpy.console.parser import CommandParser, add_flag, add_pairs, add_repeatable
from dkronpy.console.terminal import format_time
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.client import Job, Rerun


def add_commands_to(group: CommandParser) -> None:
    command = group.add_command(
        "rerun", or_chain(rerun_job, _rerun_chain), "repeat an earlier run with the same scheduled time"
    )
    command.details = (
        "The job runs as it is defined now, with the scheduled time, parameters and environment of that run, on the "
        "nodes where it failed. Dependent jobs then run with the same scheduled time."
    )
    command.examples = ["dkron job rerun backup --follow", "dkron job rerun backup 1795246200000000000 --all-nodes"]
    command.add_argument("name", metavar="JOB")
    command.add_argument(
        "id",
        metavar="RUN",
        nargs="?",
        help=(
            "the id of a run or of one of its executions (default: the newest failure that no rerun or backfill has "
            "fixed)"
        ),
    )
    nodes = command.add_mutually_exclusive_group()
    add_flag(nodes, "--all-nodes", "run on all nodes that the job's tags pick")
    add_repeatable(nodes, "--node", "NODE", "run on this node")
    add_pairs(command, "--param", "override a parameter of the job", "NAME=VALUE")
    add_flag(command, "--dry-run", "only say for which time and on which nodes it would run")
    add_start_options(command)


def _rerun_chain(context: CommandContext, arguments: Namespace, steps: Sequence[Job]) -> int:
    """Go on from the step that has the run, or else from the first one that has failed or was skipped."""
    names = [job["name"] for job in steps]
    if arguments.id:
        run_id = arguments.id.partition("-")[0]
        query = {"group": run_id, "skipped": "true", "output_size_limit": "0"}
        owners = (name for name in names if run_id.isdecimal() and any(context.client.executions(name, query, limit=1)))
        arguments.name = next(owners, names[0])
    elif failing := [job["name"] for job in steps if job["status"] in ("failed", "partially_failed")]:
        arguments.name = failing[0]
    elif chain := fetch_newest_run(context, names[0]):
        for step in reversed(chain["steps"]):
            if step["state"] == "skipped" and step["runs"]:
                arguments.name, arguments.id = step["job_name"], step["runs"][0]["run_id"]
    arguments.chain = arguments.chain or arguments.follow or arguments.wait
    return rerun_job(context, arguments)


def rerun_job(context: CommandContext, arguments: Namespace) -> int:
    refuse_unread_files(param=arguments.param)
    id = arguments.id
    if id == "":
        raise CommandError("RUN is empty: name a run, or leave it out to repeat the newest failure", ExitCode.USAGE)
    if id and not id.isdecimal():
        id = context.client.execution(arguments.name, id, output=False)["run_id"]

    def send(key: str) -> Rerun:
        return context.client.rerun(
            arguments.name,
            id,
            nodes="all" if arguments.all_nodes else arguments.node,
            parameters=dict(arguments.param),
            dry_run=arguments.dry_run,
            idempotency_key=key,
        )

    rerun = request_once(arguments, send)
    for warning in rerun["warnings"]:
        context.warn(warning)
    run = rerun["run"]
    where = join_names(rerun["nodes"]) or "the nodes that its tags pick"
    plan = f"again for {format_time(rerun['scheduled_time'])} on {where}"
    state = "was already requested to run" if context.client.replayed else "will run"
    if run is None:
        context.output.print_result(rerun, f"Job {arguments.name} would run {plan}.")
    elif arguments.follow or arguments.wait:
        context.warn(f"{arguments.name} {state} {plan}")
        return await_run(context, arguments, run["group"])
    else:
        context.output.print_result(rerun, f"Job {arguments.name} {state} {plan}, as run {run['run_id']}.")
    return ExitCode.OK
