"""Implements `dkron execution`, which lists, shows and kills executions, and prints their output.

An execution is one attempt on one node, with the id `GROUP-ATTEMPT-NODE`. The group is the number of its run."""

from __future__ import annotations

import re
from argparse import ArgumentTypeError, Namespace
from datetime import datetime
from heapq import merge
from itertools import islice, product
from typing import TYPE_CHECKING, Any, Final

from dkronpy.cli.base.context import CommandError, Context, Exit
from dkronpy.cli.base.output import Column, Field, Listing, cell, pairs, state_style
from dkronpy.cli.base.parser import Subcommands, add_command, add_group, add_pairs, add_repeatable, count, when
from dkronpy.cli.base.terminal import show_elapsed, show_time
from dkronpy.cli.runs import stats
from dkronpy.cli.runs.logs import OPEN, follow, follow_all, newest, note_execution, print_output
from dkronpy.core.values.units import show_span

if TYPE_CHECKING:
    from dkronpy.client import Execution

FINAL: Final = ("success", "failed", "timed_out", "killed", "lost", "skipped", "missed")
_FILTER_OPTIONS: Final = ("status", "node", "group", "since", "until", "exit_code", "trigger", "late")
"""Options that the API takes as parameters of the same name."""
STATES: Final = (*OPEN, *FINAL)
_UUID_PATTERN: Final = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
"""Runs imported from the scheduler dsari have UUIDs. A UUID may begin with digits, and must not be taken for a
group."""


def add_commands(commands: Subcommands) -> None:
    summary = "show and kill executions"
    group = add_group(commands, "execution", summary, aliases=["run"])

    listing = add_command(
        group,
        "list",
        list_executions,
        "list executions, newest first",
        examples=[
            "dkron execution list --job backup --status failed --since 7d",
            "dkron execution list --exit-code 1,2 --text 'disk full' --tag role=db:1",
            "dkron execution list --since 2026-11-20T00:00 --until 2026-11-21T00:00 --limit 0 --format json",
        ],
    )
    add_repeatable(listing, "--job", "JOB", "only executions of this job", default=[])
    listing.add_argument("--status", metavar="STATE,…", type=states, help=f"only in these states: {', '.join(STATES)}")
    listing.add_argument("--node", metavar="NODE", help="only on this node")
    listing.add_argument("--group", metavar="RUN", type=count, help="only of the run with this group number")
    add_repeatable(
        listing,
        "--run",
        "RUN",
        "only this run: its GROUP, or the ID of one execution, here or in the system that ran it",
        dest="runs",
        default=[],
    )
    listing.add_argument(
        "--since",
        metavar="TIME",
        type=when,
        help="only if due at this time or later: RFC 3339, local time, or 2h for two hours ago",
    )
    listing.add_argument("--until", metavar="TIME", type=when, help="only if due at this time or earlier")
    listing.add_argument("--exit-code", metavar="CODE,…", help="only with these exit codes")
    listing.add_argument("--trigger", metavar="TYPE,…", help="only if started by: schedule, manual, …")
    listing.add_argument(
        "--late", metavar="DURATION", help="only scheduled runs that started at least this long after they were due: 5m"
    )
    listing.add_argument("--text", metavar="TEXT", help="only if the output contains this text, in the same case")
    listing.add_argument("--ignore-case", action="store_true", help="find --text in upper and lower case")
    add_pairs(listing, "--tag", "only of jobs with this tag")
    listing.add_argument("--limit", metavar="N", type=count, default=100, help="how many; 0 means all (default: 100)")

    for name, run, summary in (
        ("show", show_execution, "show an execution"),
        ("output", show_output, "print the output of an execution, byte for byte"),
        ("kill", kill_execution, "kill a running execution: send TERM, and KILL after a grace period"),
    ):
        example = f"dkron execution {name} 1795246200000000000-1-n1"
        command = add_command(group, name, run, summary, examples=[example])
        command.add_argument("job", metavar="JOB", nargs="?", default="", help="needed if several jobs have this id")
        command.add_argument(
            "id", metavar="ID", help="the id that `dkron execution list` shows, or the one of the system that ran it"
        )
        if name == "output":
            command.add_argument("--follow", "-f", action="store_true", help="continue until the execution ends")

    tail = add_command(
        group,
        "tail",
        tail_executions,
        "follow the output of a job's newest execution, or of all running ones",
        more="Without JOB, shows the output of all executions, including those that start later, until Ctrl-C.",
        examples=["dkron execution tail backup", "dkron execution tail"],
    )
    tail.add_argument("job", metavar="JOB", nargs="?", default="")
    stats.add_command_to(group)


def states(text: str) -> str:
    """Check a comma-separated list of states."""
    for state in text.split(","):
        if state not in STATES:
            raise ArgumentTypeError(f"unknown state {state!r}; use {', '.join(STATES)}")
    return text


def _format_duration(execution: Execution, now: datetime) -> str:
    return show_elapsed(execution["started_at"], execution["finished_at"], now)


def _format_delay(execution: Execution) -> str:
    """Return how long after it was due the execution started. Servers of version 0.1 don't send the delay."""
    delay = execution.get("delay_seconds")
    return "" if delay is None else show_span(delay)


def cause(execution: Execution | dict[str, Any]) -> str:
    """Return why an execution did not start or did not succeed."""
    repetitions = f" (×{execution['count']})" if execution["count"] > 1 else ""
    return ": ".join(filter(None, (execution["reason"].replace("_", " "), execution["error"]))) + repetitions


def _describe_trigger(execution: Execution) -> str:
    """Return what triggered an execution, who requested it, and when."""
    by = f" by {execution['triggered_by']}" if execution["triggered_by"] else ""
    requested_at = f" at {show_time(execution['triggered_at'])}" if execution["triggered_at"] else ""
    return f"{execution['trigger']}{by}{requested_at}"


def _format_exit_code(execution: Execution) -> str:
    return "" if execution["exit_code"] is None else str(execution["exit_code"])


def execution_listing(now: datetime) -> Listing:
    return Listing(
        (
            Column("JOB", "job_name", rank=1, least=20),
            Column("ID", "id", whole=True),
            Column("STATE", "state", style=state_style),
            Column("DUE", lambda execution: show_time(execution["fire_time"]), rank=2),
            Column("DELAY", _format_delay, rank=6, right=True),
            Column("TOOK", lambda execution: _format_duration(execution, now), rank=3, right=True),
            Column("EXIT", _format_exit_code, rank=4, right=True),
            Column("CHECK", lambda execution: execution.get("check", ""), rank=4, style=state_style),
            Column("CAUSE", cause, rank=5, least=12),
            Column("NODE", "node_name", rank=7),
            Column("TRIGGER", "trigger", rank=8),
        ),
        (
            *("job_name", "id", "state", "fire_time", "started_at", "finished_at", "exit_code", "node_name"),
            *("attempt", "group", "trigger", "reason", "error", "count", "output_size", "check", "delay_seconds"),
        ),
    )


def list_executions(context: Context, arguments: Namespace) -> None:
    filters = {
        **{name: getattr(arguments, name) for name in _FILTER_OPTIONS},
        **{f"tags[{key}]": value for key, value in arguments.tag},
        "output": arguments.text,
        "ignore_case": "true" if arguments.ignore_case else None,
    }
    query = {name: str(value) for name, value in filters.items() if value is not None}
    page = 100
    if not context.output.form.structured:
        # Tables show no output, and without it the pages can be larger.
        query["output_size_limit"] = "0"
        page = 1000
    limit, runs = arguments.limit, [_resolve_run_id(context, run) for run in arguments.runs]
    queries = [{**query, "group": group} for group in {run.partition("-")[0] for run in runs}] or [query]
    requests = product(dict.fromkeys(arguments.job or [""]), queries)
    pages = (context.client.executions(job, query, limit=0 if runs else limit, page=page) for job, query in requests)
    executions = merge(*pages, key=_newest_first)
    if runs:
        executions = (execution for execution in executions if {execution["id"], str(execution["group"])} & {*runs})
    context.output.rows(islice(executions, limit or None), execution_listing(context.now), "No executions match.")


def _resolve_run_id(context: Context, run: str) -> str:
    """Translate the id that another system gave a run into the execution's id. Return dkronpy's own ids unchanged."""
    is_native = run.partition("-")[0].isdecimal() and not _UUID_PATTERN.fullmatch(run)
    return run if is_native else context.client.execution("", run, output=False)["id"]


def _newest_first(execution: Execution) -> tuple[int, int, str]:
    """Return what the server sorts a job's executions by."""
    return -execution["group"], -execution["attempt"], execution["node_name"]


def show_execution(context: Context, arguments: Namespace) -> None:
    execution = context.client.execution(arguments.job, arguments.id)
    context.output.fields(
        execution,
        [
            Field("Job", execution["job_name"]),
            Field("Id", execution["id"]),
            Field("External id", execution.get("external_id", "")),
            Field("State", execution["state"], state_style(execution["state"])),
            Field("Check", execution.get("check", ""), state_style(execution.get("check", ""))),
            Field("Cause", cause(execution)),
            Field("Ended by", execution.get("ended_by", "")),
            Field("Trigger", _describe_trigger(execution)),
            Field("Type", execution["trigger_type"] if execution["trigger_type"] != execution["trigger"] else ""),
            Field("Description", execution["trigger_description"]),
            Field("Due", show_time(execution["fire_time"])),
            Field("Last due", show_time(execution["last_fire_time"]) if execution["count"] > 1 else ""),
            Field("Decided", show_time(execution["decided_at"])),
            Field("Started", show_time(execution["started_at"])),
            Field("Finished", show_time(execution["finished_at"])),
            Field("Took", _format_duration(execution, context.now)),
            Field("Processor", "" if (cpu := execution.get("cpu_seconds")) is None else show_span(cpu)),
            Field("Memory", f"{peak / (1 << 20):.0f} MB" if (peak := execution.get("max_memory")) else ""),
            Field("Node", execution["node_name"]),
            Field("Declined by", "\n".join(f"{one['node']}: {one['reason']}" for one in execution.get("declined", ()))),
            Field("Attempt", str(execution["attempt"] or "")),
            Field("Exit code", _format_exit_code(execution)),
            Field("Environment", pairs(execution["env"])),
            Field("Returned", cell(execution.get("return_data"))),
            Field("Replaced", "\n".join(execution["replaced"])),
            Field(
                "Output",
                f"{execution['output_size']} bytes, SHA-256 {execution['output_sha256'] or 'known once it has ended'}",
            ),
        ],
    )


def show_output(context: Context, arguments: Namespace) -> None:
    (follow if arguments.follow else print_output)(context, *_resolve_execution(context, arguments))


def _resolve_execution(context: Context, arguments: Namespace) -> tuple[str, str]:
    """Return the job and the id of the execution that the arguments name."""
    if arguments.job:
        return arguments.job, arguments.id
    execution = context.client.execution("", arguments.id, output=False)
    return execution["job_name"], execution["id"]


def tail_executions(context: Context, arguments: Namespace) -> None:
    if not arguments.job:
        follow_all(context)
    elif execution := newest(context.client, arguments.job):
        note_execution(context, execution)
        follow(context, arguments.job, execution["id"])
    else:
        raise CommandError(f"{arguments.job} has not run yet", Exit.NOT_FOUND)


def kill_execution(context: Context, arguments: Namespace) -> None:
    execution = context.client.kill(*_resolve_execution(context, arguments))
    context.output.done(execution, f"Killing {execution['id']}.")
