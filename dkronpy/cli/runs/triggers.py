"""Implements `dkron job run`, `dkron job trigger` and `dkron trigger`. A trigger is a request to run a job outside its
schedule. The resulting run is identified by its `group` number."""

import os
from argparse import ArgumentParser, ArgumentTypeError, Namespace
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from dkronpy.cli.runs.chains import await_chain
from dkronpy.cli.runs.executions import build_execution_listing, describe_cause
from dkronpy.cli.runs.logs import ACTIVE_STATES, follow_run, poll
from dkronpy.cli.runs.progress import list_last_attempts, warn_of_drained_nodes
from dkronpy.client import NotFound, Unavailable, Unreachable
from dkronpy.console.chain_names import fetch_step_names
from dkronpy.console.context import CommandContext, ExitCode, UsageError
from dkronpy.console.files import refuse_unread_files
from dkronpy.console.output import Column, Listing, format_node_filter, format_pairs
from dkronpy.console.parser import CommandParser, add_flag, add_pairs, add_repeatable, parse_count, parse_time
from dkronpy.console.terminal import format_relative, format_time
from dkronpy.util.plain_text import join_names, sort_naturally

if TYPE_CHECKING:
    from dkronpy.client import Execution, RunResult


# ---- `--follow` of `dkron job run` and `dkron job trigger`: print a new run's output, and say how it ended.


def follow_to_end(context: CommandContext, job: str, group: int) -> int:
    """Print a run's output live and then its result, and return the exit code. Ctrl-C leaves the run going."""
    run = None
    printed_reasons = {""}  # an empty reason is never printed
    try:
        for run in follow_run(context, job, group):
            waiting = (each for each in run["executions"] if each["state"] == "queued" and each["reason"] != "rollout")
            reasons = {*map(describe_cause, waiting)}
            if away := [each["node_name"] for each in run["executions"] if each.get("node_is_away")]:
                reasons.add(f"{join_names(sort_naturally(away))} {'is' if len(away) == 1 else 'are'} away")
            for reason in reasons - printed_reasons:
                context.warn(f"{job} waits: {reason}")
                printed_reasons.add(reason)
    except KeyboardInterrupt:
        _print_interrupt_advice(context, job, group, run["executions"] if run else ())
        raise
    assert run is not None, "a run is followed until it has ended"
    return report_result(context, job, run)


def report_result(context: CommandContext, label: str, run: RunResult) -> int:
    """Say on which nodes a run that has ended did not succeed, and return the exit code."""
    last_attempts = list_last_attempts(run["executions"])
    nodes = defaultdict[tuple[str, str], list[str]](list)
    for execution in last_attempts:
        if execution["state"] != "success":
            code = execution["exit_code"]
            why = describe_cause(execution) or ("" if code is None else f"exit code {code}")
            nodes[execution["state"].replace("_", " "), why].append(execution["node_name"])
    for (state, why), names in nodes.items():
        where = f" on {join_names(sort_naturally(names))}" if any(names) else ""
        context.warn(f"{label} {state}{where}{': ' if why else ''}{why}")
    warn_of_drained_nodes(context, label, run["executions"])
    return ExitCode.OK if run["success"] else _choose_exit_code(last_attempts)


def _choose_exit_code(last_attempts: Iterable[Execution]) -> int:
    """Return the highest exit code of the failed executions, or `RUN_FAILED` if none of them has a code."""
    codes = [execution["exit_code"] or 0 for execution in last_attempts if execution["state"] == "failed"]
    return max(codes, default=0) or ExitCode.RUN_FAILED


def _print_interrupt_advice(context: CommandContext, job: str, group: int, run: Iterable[Execution]) -> None:
    """Say that a run continues after Ctrl-C, or is still to come."""
    if running := [execution["id"] for execution in run if execution["state"] in ACTIVE_STATES]:
        context.note(f"\ndkron: {job} keeps running\n  Follow it again: dkron job logs {job} --follow")
        kill = f"execution kill {job} {running[0]}" if len(running) == 1 else f"job kill {job}"
        context.note(f"  End it: dkron {kill}")
    else:
        context.note(f"\ndkron: {job} will still run\n  Cancel it: dkron trigger cancel {job} {group}")


# ---- `dkron job run`, `dkron job trigger` and `dkron trigger …`: trigger runs, and list and cancel pending triggers.


def add_commands_to(group: CommandParser) -> None:
    run = group.add_command("run", run_job, "run a job now")
    run.details = "The server stores the request, so it survives a change of leader."
    run.examples = [
        "dkron job run backup --follow",
        "dkron job run patch --node web1",
        "dkron job run report --env DAY=2026-11-20 --env DRY=1",
    ]
    _add_run_arguments(run)
    trigger = group.add_command("trigger", run_job, "run a job now or at a later time, with a description")
    trigger.details = (
        "A run at a later time is treated like a scheduled run: a pause, a calendar or a disabled job prevents it, "
        "and catch-up decides how late it can start. A run without --at starts regardless."
    )
    trigger.examples = [
        "dkron job trigger deploy --at 2026-11-27T03:00 --type deploy --param VERSION=1.2",
        "dkron job trigger backup --at +2h",
    ]
    _add_run_arguments(trigger)
    trigger.add_argument(
        "--at",
        type=_parse_future_time,
        metavar="TIME",
        help="RFC 3339, local time, or +2h for in two hours (default: now)",
    )
    trigger.add_argument("--type", metavar="TEXT", help="a type of your choice, which the run can read")
    trigger.add_argument("--description", metavar="TEXT", help="the purpose of the run")


def _parse_future_time(text: str) -> str:
    """Parse the time of a run. Rejects `2h`, which means two hours ago for other commands."""
    if (time := parse_time(text)) and text.strip()[:1].isdigit() and text.strip()[4:5] != "-":
        raise ArgumentTypeError(f"{text!r} is in the past: write +{text.strip()}")
    return time


def _parse_idempotency_key(text: str) -> str:
    if not (text.strip() and text.isascii() and text.isprintable()):
        raise ArgumentTypeError("must be printable ASCII characters, such as deploy-1.2")
    return text


def _add_run_arguments(command: ArgumentParser) -> None:
    command.add_argument("name", metavar="JOB")
    add_pairs(command, "--env", "an environment variable for this run")
    add_pairs(command, "--param", "a parameter of the job", "NAME=VALUE")
    add_repeatable(command, "--node", "NODE", "run only on this one of the job's nodes")
    add_pairs(command, "--tag", "run only on those of the job's nodes that have this tag")
    add_start_options(command)


def add_start_options(command: ArgumentParser) -> None:
    """Add the options that `request_once` and `await_run` read."""
    command.add_argument(
        "--idempotency-key",
        type=_parse_idempotency_key,
        metavar="KEY",
        help="start no second run if the command is repeated with this key within 24 hours",
    )
    wait_mode = command.add_mutually_exclusive_group()
    wait_mode.add_argument(
        "--follow",
        "-f",
        action="store_true",
        help="print the output of the run and its retries as it is written; exit with the command's exit code, or 5 if "
        "it has none",
    )
    add_flag(wait_mode, "--wait", "wait for the run and its retries to end; exit with 5 if it did not succeed")
    add_flag(
        command,
        "--chain",
        "with --follow or --wait: include the jobs that run after this one, and print a summary; exit with 5 if a step "
        "failed or was skipped",
    )


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("trigger", "list and cancel pending triggers")
    listing = group.add_command("list", list_triggers, "list triggers whose run has not started")
    listing.examples = ["dkron trigger list", "dkron trigger list --job deploy --format json"]
    listing.add_argument("--job", metavar="JOB", default="", help="only triggers of this job")
    cancel = group.add_command("cancel", cancel_trigger, "cancel a trigger whose run has not started")
    cancel.examples = ["dkron trigger cancel deploy 1795770000000612345"]
    cancel.add_argument("job", metavar="JOB")
    cancel.add_argument("group", metavar="RUN", type=parse_count, help="the group that `dkron trigger list` shows")


def run_job(context: CommandContext, arguments: Namespace) -> int:
    refuse_unread_files(env=arguments.env, param=arguments.param)
    if arguments.env and len(steps := fetch_step_names(context.client, arguments.name)) > 1:
        fix = f"declare it in parameters and use --param, or run {steps[0]} if only that step needs it"
        raise UsageError(f"--env would only reach the first step of {arguments.name}: {fix}")
    trigger_fields = {name: getattr(arguments, name, None) for name in ("at", "type", "description")}
    trigger_fields |= {"nodes": arguments.node, "tags": read_tags(arguments.tag)}

    def send(key: str) -> int:
        return context.client.run_job(
            arguments.name, dict(arguments.env), parameters=dict(arguments.param), idempotency_key=key, **trigger_fields
        )

    group = request_once(arguments, send)
    if arguments.follow or arguments.wait:
        return await_run(context, arguments, group)
    then = f" at {format_time(trigger_fields['at'])}" if trigger_fields["at"] else " now"
    triggered = {"job_name": arguments.name, "group": group, "run_id": str(group)}
    state = "was already requested" if context.client.replayed else f"will run{then}"
    context.output.print_result(triggered, f"Job {arguments.name} {state} as group {group}.")
    return ExitCode.OK


def read_tags(pairs: Sequence[tuple[str, str]]) -> dict[str, str]:
    """Return the tags of `--tag`. Raises UsageError for two values of one tag, which no node can have."""
    tags = dict(pairs)
    if repeated := [key for key, value in pairs if tags[key] != value]:
        raise UsageError(f"--tag {repeated[0]} has two values, but a node needs all tags: give one, or use --node")
    return tags


def request_once[T](arguments: Namespace, send: Callable[[str], T]) -> T:
    """Request a run by calling `send` with an idempotency key."""
    if arguments.chain and not (arguments.follow or arguments.wait):
        raise UsageError("--chain needs --follow, which prints the steps' output, or --wait")
    # The key is chosen here, not by the client, so that an error can tell the user how to retry safely.
    key = arguments.idempotency_key or os.urandom(16).hex()
    try:
        return send(key)
    except (Unreachable, Unavailable) as error:
        error.add_note(f"To try again without the risk of a second run, add --idempotency-key {key}")
        raise


def await_run(context: CommandContext, arguments: Namespace, group: int, repeated: Sequence[str] = ()) -> int:
    """Carry out `--follow` or `--wait`, and return the exit code. `repeated` are the steps that a rerun repeats."""
    name = arguments.name
    if arguments.chain or next(poll(lambda: fetch_step_names(context.client, name))):
        return await_chain(
            context, name, group, follow=arguments.follow, with_others=arguments.chain, repeated=repeated
        )
    if arguments.follow:
        code = follow_to_end(context, arguments.name, group)
        _print_next_steps(context, arguments.name, group, failed=code != ExitCode.OK)
        return code
    try:
        run = context.client.wait(arguments.name, group)
    except KeyboardInterrupt:
        follow = f"dkron job logs {arguments.name} --run {group} --follow"
        context.note(f"\ndkron: the run of {arguments.name} was not cancelled\n  Follow it: {follow}")
        raise
    context.output.print_rows(run["executions"], build_execution_listing(datetime.now(UTC)), "")
    warn_of_drained_nodes(context, arguments.name, run["executions"])
    return ExitCode.OK if run["success"] else ExitCode.RUN_FAILED


def _print_next_steps(context: CommandContext, job: str, group: int, *, failed: bool) -> None:
    try:
        dependents = context.client.job(job)["dependent_jobs"]
        executions = context.client.run_result(job, group, output=False)["executions"] if failed else ()
    except NotFound, Unreachable, Unavailable:
        return  # An ephemeral job is gone by now, and mere advice must not change the exit code.
    if failed and not any(each["reason"] == "missing_data" for each in executions):  # A rerun would lack it, too.
        context.note(f"  Run it again: dkron job rerun {job} {group}")
    if dependents:
        context.warn(f"other jobs run after {job}; add --chain to follow them too")


def list_triggers(context: CommandContext, arguments: Namespace) -> None:
    listing = Listing(
        Column("JOB", "job_name", keep_whole=True),
        Column("GROUP", lambda trigger: str(trigger["group"]), keep_whole=True),
        Column("AT", lambda trigger: format_time(trigger["at"])),
        Column("", lambda trigger: format_relative(trigger["at"], context.now), drop_rank=3),
        Column("TYPE", "trigger_type", drop_rank=1),
        Column("BY", "triggered_by", drop_rank=2),
        Column("DESCRIPTION", "trigger_description", drop_rank=4),
        Column("ONLY ON", lambda trigger: format_node_filter(trigger.get("only")), drop_rank=1),
        Column("ENVIRONMENT", lambda trigger: format_pairs(trigger["env"]), drop_rank=5),
        keys="job_name group at trigger trigger_type triggered_by triggered_at trigger_description env",
    )
    triggers = context.client.triggers(arguments.job)
    context.output.print_rows(triggers, listing, "No pending triggers.")


def cancel_trigger(context: CommandContext, arguments: Namespace) -> None:
    cancelled = context.client.cancel_trigger(arguments.job, arguments.group)
    context.output.print_result(cancelled, f"Cancelled group {arguments.group} of job {arguments.job}.")
