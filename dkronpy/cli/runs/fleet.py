"""`dkron exec`: runs a command once on some nodes. It is sent as a trial, so no job can stay behind."""

import shlex
from argparse import Namespace
from contextlib import suppress
from typing import Any, Final

from dkronpy.cli.runs.logs import ACTIVE_STATES, follow_lines, poll
from dkronpy.cli.runs.triggers import read_tags, report_result
from dkronpy.client import Conflict, Refused
from dkronpy.console.context import CommandContext, CommandError, UsageError
from dkronpy.console.job_fields import nest_fields
from dkronpy.console.parser import CommandParser, add_count, add_pairs, add_repeatable

_WAIT_FOR_ABSENT_NODE: Final = "20s"
"""Somebody waits at a terminal, but a node must have the time to find a new leader."""


def add_commands(commands: CommandParser) -> None:
    command = commands.add_command("exec", run_command, "run a command once on some nodes")
    command.usage = "%(prog)s (--tag KEY=VALUE | --node NODE)... [OPTIONS] -- COMMAND [ARGUMENT ...]"
    command.details = (
        "Prints each node's output, and exits with the highest exit code, or 5 if a node failed without one. No shell "
        "reads the arguments: for pipes or variables, use sh -c. Ctrl-C kills the command on all nodes. You need the "
        "rights to create such a job."
    )
    command.examples = [
        "dkron exec --tag role=web -- uptime",
        "dkron exec --tag role=web --at-once 2 --stop-after 1 -- systemctl restart nginx",
        "dkron exec --node db1 -- sh -c 'df -h | grep /srv'",
    ]
    command.add_argument("words", metavar="COMMAND", nargs="+", help="the program and its arguments, after --")
    add_pairs(command, "--tag", "run on the nodes that have this tag")
    add_repeatable(command, "--node", "NODE", "run on this node, even if it is drained")
    command.add_argument(
        "--at-once", metavar="N", help="how many nodes work at a time, such as 2 or 25%% (default: all)"
    )
    add_count(
        command, "--stop-after", "N", "skip the other nodes after this many have failed; --at-once is then 1 by default"
    )
    add_pairs(command, "--set", "a field of the job, such as owner or executor_config.su", "FIELD=VALUE")


def run_command(context: CommandContext, arguments: Namespace) -> int:
    if not (arguments.tag or arguments.node):
        raise UsageError("choose the nodes with --tag or --node; `dkron node list` shows them")
    program = arguments.words[0]
    if " " in program and not program.startswith(("/", ".")):
        raise UsageError(f"no shell reads the command: write -- sh -c {shlex.quote(program)}")
    try:
        trial = context.client.try_job(_build_job(arguments), nodes=arguments.node or "all")
    except Refused as error:
        if error.status != 403 or not (fields := [each.field for each in error.errors if each.field]):
            raise
        fix = " ".join(f"--set {field}=VALUE" for field in fields)
        raise CommandError(
            str(error), notes=[f"The command runs as a job. To fit it to your role, add {fix}"]
        ) from error
    name, run_id = trial["job_name"], int(trial["run_id"])
    try:
        for warning in (each for each in trial["warnings"] if each["field"] == "nodes"):
            context.warn(f"warning: {warning['message']}")
        *_, run = follow_lines(context, name, run_id, label="exec")
    except KeyboardInterrupt:
        _kill(context, name, run_id)
        raise
    return report_result(context, "exec", run)


def _build_job(arguments: Namespace) -> dict[str, Any]:
    fields = {
        "name": "dkron-exec",
        "executor": "shell",
        "executor_config.command": shlex.join(arguments.words),
        "tags": read_tags(arguments.tag),
        "every_node": not arguments.tag,
        "concurrency": "allow",
        "wait_for_target": _WAIT_FOR_ABSENT_NODE,
        "rollout.at_once": arguments.at_once,
        "rollout.stop_after": arguments.stop_after,
    }
    return nest_fields(*((path.split("."), value) for path, value in (*fields.items(), *arguments.set)))


def _kill(context: CommandContext, name: str, run_id: int) -> None:
    """Kill the run on all nodes. Those that wait come first, so that none takes the place of a killed one."""
    context.note("\ndkron: killing the command on all nodes")
    runs = poll(lambda: context.client.run_result(name, run_id, output=False))
    executions = next(run["executions"] for run in runs if run["executions"])
    for state in ACTIVE_STATES:
        for execution in (each for each in executions if each["state"] == state):
            with suppress(Conflict):  # It has just ended.
                context.client.kill(name, execution["id"])
