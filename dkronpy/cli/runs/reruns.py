"""Implements `dkron job rerun`, which runs a job again for the scheduled time of an earlier run."""

from argparse import Namespace
from collections.abc import Iterator
from typing import TYPE_CHECKING

from dkronpy.cli.runs.triggers import add_start_options, await_run, request_once
from dkronpy.console.context import CommandContext, CommandError, ExitCode
from dkronpy.console.files import refuse_unread_files
from dkronpy.console.parser import CommandParser, add_flag, add_pairs, add_repeatable
from dkronpy.console.terminal import format_time
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.client import Rerun


def add_commands_to(group: CommandParser) -> None:
    command = group.add_command("rerun", rerun_job, "repeat an earlier run with the same scheduled time")
    command.details = (
        "The job runs as it is defined now, with the scheduled time, parameters and environment of that run, on the "
        "nodes where it failed. Dependent jobs then run with the same scheduled time. A chain keeps the steps that "
        "have succeeded and follow nothing that is repeated."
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
    add_flag(command, "--dry-run", "only say what would run, for which time and on which nodes")
    add_start_options(command)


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
    plan = f"again for {format_time(rerun['scheduled_time'])}"
    if not rerun.get("repeated_steps"):
        plan += f" on {join_names(rerun['nodes']) or 'the nodes that its tags pick'}"
    steps = "".join(f"\n  {line}" for line in _describe_steps(rerun))
    state = "was already requested to run" if context.client.replayed else "will run"
    if run is None:
        context.output.print_result(rerun, f"Job {arguments.name} would run {plan}.{steps}")
    elif arguments.follow or arguments.wait:
        context.warn(f"{arguments.name} {state} {plan}")
        for line in _describe_steps(rerun):
            context.note(f"  {line}")
        return await_run(context, arguments, run["group"], rerun.get("repeated_steps", ()))
    else:
        context.output.print_result(rerun, f"Job {arguments.name} {state} {plan}, as run {run['run_id']}.{steps}")
    return ExitCode.OK


def _describe_steps(rerun: Rerun) -> Iterator[str]:
    """Say what the rerun of a chain does with each step."""
    if not (repeated := rerun.get("repeated_steps")):
        return
    yield f"Keeps: {', '.join(rerun['kept_steps']) or 'nothing'}"
    yield f"Repeats: {', '.join(repeated)}"
    if rerun["nodes"]:
        yield f"Begins only on: {join_names(rerun['nodes'])}"
    if rerun["handlers_run"]:
        yield f"Handlers that had run: {', '.join(rerun['handlers_run'])}"
