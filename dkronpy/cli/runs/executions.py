"""Implements `dkron execution`, which lists, shows and kills executions, and prints their output.

An execution is one attempt on one node, with the id `GROUP-ATTEMPT-NODE`. The group is the number of its run."""

import re
from argparse import ArgumentTypeError, Namespace
from datetime import datetime
from heapq import merge
from itertools import islice, product
from typing import TYPE_CHECKING, Any, Final

from dkronpy.cli.runs import files, logs, stats
from dkronpy.console.chain_names import fetch_step_names
from dkronpy.console.context import CommandContext, CommandError, ExitCode
from dkronpy.console.output import Column, Detail, Listing, format_cell, format_pairs, state_style
from dkronpy.console.parser import CommandParser, add_count, add_flag, add_pairs, add_repeatable, add_time
from dkronpy.console.terminal import format_elapsed, format_seconds, format_time

if TYPE_CHECKING:
    from dkronpy.client import Execution

FINAL_STATES: Final = ("success", "failed", "timed_out", "killed", "lost", "skipped", "missed")
_FILTER_OPTIONS: Final = ("status", "node", "group", "since", "until", "exit_code", "trigger", "late")
"""Options that the API takes as parameters of the same name."""
ALL_STATES: Final = (*logs.ACTIVE_STATES, *FINAL_STATES)
_UUID_PATTERN: Final = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
"""Runs imported from the scheduler dsari have UUIDs, which may begin with digits but are not groups."""


def add_commands(commands: CommandParser) -> None:
    group = commands.add_group("execution", "show run history and output, and kill executions", aliases=["run"])
    group.details = (
        "An execution is one attempt of a run on one node. `dkron run` has the same subcommands, and `dkron run JOB` "
        "is short for `dkron job run JOB`."
    )
    _add_list_command(group)

    for name, run, summary in (
        ("show", show_execution, "show an execution"),
        ("output", show_output, "print the output of an execution; a file or pipe gets it byte for byte"),
        ("kill", kill_execution, "kill a running execution: send TERM, and KILL after a grace period"),
    ):
        command = group.add_command(name, run, summary)
        command.examples = [f"dkron execution {name} 1795246200000000000-1-n1"]
        command.add_argument(
            "job", metavar="JOB", nargs="?", default="", help="needed if the ID occurs in several jobs"
        )
        command.add_argument("id", metavar="ID", help="the id that `dkron execution list` shows, or an external id")
        if name == "output":
            command.add_argument("--follow", "-f", action="store_true", help="continue until the execution ends")

    tail = group.add_command(
        "tail", tail_executions, "follow the output of a job's newest execution, or of all running ones"
    )
    tail.details = "Without JOB, shows the output of all executions, including those that start later, until Ctrl-C."
    tail.examples = ["dkron execution tail backup", "dkron execution tail"]
    tail.add_argument("job", metavar="JOB", nargs="?", default="")
    files.add_command_to(group)
    stats.add_command_to(group)


def _add_list_command(group: CommandParser) -> None:
    listing = group.add_command("list", list_executions, "list executions, newest first")
    listing.examples = [
        "dkron execution list --job backup --status failed --since 7d",
        "dkron execution list --exit-code 1,2 --text 'disk full' --tag role=db:1",
        "dkron execution list --since 2026-11-20T00:00 --until 2026-11-21T00:00 --limit 0 --format json",
    ]
    add_repeatable(listing, "--job", "JOB", "only executions of this job", default=[])
    listing.add_argument(
        "--status", metavar="STATE,…", type=parse_states, help=f"only in these states: {', '.join(ALL_STATES)}"
    )
    listing.add_argument("--node", metavar="NODE", help="only on this node")
    add_count(listing, "--group", "RUN", "only of the run with this group number")
    add_repeatable(
        listing,
        "--run",
        "RUN",
        "only this run: its GROUP, or the ID or external ID of one execution",
        dest="runs",
        default=[],
    )
    add_time(listing, "--since", "only if due at this time or later: RFC 3339, local time, or 2h for two hours ago")
    add_time(listing, "--until", "only if due at this time or earlier")
    listing.add_argument("--exit-code", metavar="CODE,…", help="only with these exit codes")
    listing.add_argument("--trigger", metavar="TYPE,…", help="only if started by: schedule, manual, …")
    listing.add_argument(
        "--late", metavar="DURATION", help="only scheduled runs that started at least this long after they were due: 5m"
    )
    listing.add_argument("--text", metavar="TEXT", help="only if the output contains this text (case-sensitive)")
    add_flag(listing, "--ignore-case", "make --text case-insensitive")
    add_pairs(listing, "--tag", "only of jobs with this tag")
    add_count(listing, "--limit", "N", "how many; 0 means all", default=100)


def parse_states(text: str) -> str:
    """Check a comma-separated list of states."""
    for state in text.split(","):
        if state not in ALL_STATES:
            raise ArgumentTypeError(f"unknown state {state!r}; use {', '.join(ALL_STATES)}")
    return text


def _format_duration(execution: Execution, now: datetime) -> str:
    return format_elapsed(execution["started_at"], execution["finished_at"], now)


def describe_cause(execution: Execution | dict[str, Any]) -> str:
    """Return why an execution did not start or did not succeed."""
    repetitions = f" (×{execution['count']})" if execution["count"] > 1 else ""
    if execution["reason"] in ("rollout", "rollout_stopped", "node_gone"):
        return execution["error"] or "its turn in the rollout has not come"
    return ": ".join(filter(None, (execution["reason"].replace("_", " "), execution["error"]))) + repetitions


def _describe_trigger(execution: Execution) -> str:
    """Return what triggered an execution, who requested it, and when."""
    by = f" by {execution['triggered_by']}" if execution["triggered_by"] else ""
    requested_at = f" at {format_time(execution['triggered_at'])}" if execution["triggered_at"] else ""
    return f"{execution['trigger']}{by}{requested_at}"


def format_past_time(execution: Execution) -> str:
    """Return the earlier time that a rerun, or a step after a rerun or a backfill, works for. Else return ""."""
    time = execution.get("scheduled_time")
    return "" if time in (None, execution["fire_time"]) else format_time(time)


def name_trigger(execution: Execution) -> str:
    return "rerun" if execution.get("rerun_of") else execution["trigger"]


def build_execution_listing(now: datetime) -> Listing:
    return Listing(
        Column("JOB", "job_name", drop_rank=1, min_width=20),
        Column("ID", "id", keep_whole=True),
        Column("STATE", "state", style=state_style),
        Column("DUE", lambda execution: format_time(execution["fire_time"]), drop_rank=2),
        Column("FOR", format_past_time, drop_rank=2),
        Column(
            "DELAY", lambda execution: format_seconds(execution.get("delay_seconds")), drop_rank=6, align_right=True
        ),
        Column("TOOK", lambda execution: _format_duration(execution, now), drop_rank=3, align_right=True),
        Column("EXIT", lambda execution: format_cell(execution["exit_code"]), drop_rank=4, align_right=True),
        Column("CHECK", lambda execution: execution.get("check", ""), drop_rank=4, style=state_style),
        Column("CAUSE", describe_cause, drop_rank=5, min_width=12),
        Column("PARAMETERS", lambda execution: format_pairs(execution["env"]), drop_rank=5, min_width=12),
        Column("NODE", "node_name", drop_rank=7),
        Column("TRIGGER", name_trigger, drop_rank=8),
        keys="job_name id state fire_time started_at finished_at exit_code node_name attempt group trigger reason "
        "error count output_size check delay_seconds env",
    )


def list_executions(context: CommandContext, arguments: Namespace) -> None:
    filters = {
        **{name: getattr(arguments, name) for name in _FILTER_OPTIONS},
        **{f"tags[{key}]": value for key, value in arguments.tag},
        "output": arguments.text,
        "ignore_case": "true" if arguments.ignore_case else None,
    }
    query = {name: str(value) for name, value in filters.items() if value is not None}
    page = 100
    if not context.output.format.is_structured:
        # Tables show no output, and without it the pages can be larger.
        query["output_size_limit"] = "0"
        page = 1000
    limit = arguments.limit
    runs = [_resolve_run_id(context, run) for run in arguments.runs]
    queries = [{**query, "group": group} for group in {run.partition("-")[0] for run in runs}] or [query]
    requests = product(dict.fromkeys(arguments.job or [""]), queries)
    most = 0 if runs else limit
    pages = (context.client.executions(job, query, limit=most, page=page) for job, query in requests)
    executions = merge(*pages, key=_newest_first)
    if runs:
        executions = (execution for execution in executions if {execution["id"], str(execution["group"])} & {*runs})
    listing = build_execution_listing(context.now)
    context.output.print_rows(islice(executions, limit or None), listing, "No executions match.")


def _resolve_run_id(context: CommandContext, run: str) -> str:
    """Translate the id that another system gave a run into the execution's id. Return dkronpy's own ids unchanged."""
    is_native = run.partition("-")[0].isdecimal() and not _UUID_PATTERN.fullmatch(run)
    return run if is_native else context.client.execution("", run, output=False)["id"]


def _newest_first(execution: Execution) -> tuple[int, int, str]:
    """Return what the server sorts a job's executions by."""
    return -execution["group"], -execution["attempt"], execution["node_name"]


def show_execution(context: CommandContext, arguments: Namespace) -> None:
    execution = context.client.execution(arguments.job, arguments.id)
    checksum = execution["output_sha256"] or "known once it has ended"
    context.output.print_details(
        execution,
        Detail("Job", execution["job_name"]),
        Detail("Id", execution["id"]),
        Detail("External id", execution.get("external_id", "")),
        Detail("State", execution["state"], state_style(execution["state"])),
        Detail("Check", execution.get("check", ""), state_style(execution.get("check", ""))),
        Detail("Cause", describe_cause(execution)),
        Detail("Ended by", execution.get("ended_by", "")),
        Detail("Answered by", ": ".join(filter(None, map(execution.get("answer", {}).get, ("by", "comment"))))),
        Detail("Trigger", _describe_trigger(execution)),
        Detail("Type", execution["trigger_type"] if execution["trigger_type"] != execution["trigger"] else ""),
        Detail("Description", execution["trigger_description"]),
        Detail("Data", format_cell(execution.get("trigger_data") or None)),
        Detail("Due", format_time(execution["fire_time"])),
        Detail("For", format_past_time(execution)),
        Detail("Rerun of", execution.get("rerun_of", "")),
        Detail("Last due", format_time(execution["last_fire_time"]) if execution["count"] > 1 else ""),
        Detail("Decided", format_time(execution["decided_at"])),
        Detail("Started", format_time(execution["started_at"])),
        Detail("Finished", format_time(execution["finished_at"])),
        Detail("Took", _format_duration(execution, context.now)),
        Detail("Processor", format_seconds(execution.get("cpu_seconds"))),
        Detail("Memory", f"{peak / (1 << 20):.0f} MB" if (peak := execution.get("max_memory")) else ""),
        Detail("Node", execution["node_name"]),
        Detail("Declined by", "\n".join(f"{one['node']}: {one['reason']}" for one in execution.get("declined", ()))),
        Detail("Attempt", str(execution["attempt"] or "")),
        Detail("Exit code", format_cell(execution["exit_code"])),
        Detail("Environment", format_pairs(execution["env"])),
        Detail("Returned", format_cell(execution.get("return_data"))),
        Detail("Replaced", "\n".join(execution["replaced"])),
        Detail("Output", f"{execution['output_size']} bytes, SHA-256 {checksum}"),
    )


def show_output(context: CommandContext, arguments: Namespace) -> None:
    job, id = _resolve_execution(context, arguments)
    if id.count("-") == 1 and fetch_step_names(context.client, job):  # The id of a chain's execution has no node.
        logs.print_chain_output(context, job, id, follow=arguments.follow)
    else:
        (logs.follow_output if arguments.follow else logs.print_output)(context, job, id)


def _resolve_execution(context: CommandContext, arguments: Namespace) -> tuple[str, str]:
    """Return the job and the id of the execution that the arguments name."""
    if arguments.job:
        return arguments.job, arguments.id
    execution = context.client.execution("", arguments.id, output=False)
    return execution["job_name"], execution["id"]


def tail_executions(context: CommandContext, arguments: Namespace) -> None:
    if not arguments.job:
        logs.follow_all(context)
    elif fetch_step_names(context.client, arguments.job):
        logs.print_chain_output(context, arguments.job, "", follow=True)
    elif execution := logs.fetch_newest_execution(context.client, arguments.job):
        logs.announce_execution(context, execution)
        logs.follow_output(context, arguments.job, execution["id"])
    else:
        raise CommandError(f"{arguments.job} has not run yet", ExitCode.NOT_FOUND)


def kill_execution(context: CommandContext, arguments: Namespace) -> None:
    execution = context.client.kill(*_resolve_execution(context, arguments))
    context.output.print_result(execution, f"Killing {execution['id']}.")
