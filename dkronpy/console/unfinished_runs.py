"""Ends the unfinished runs of a job, or tells the user which continue after it was disabled or deleted."""

import math
import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any

from dkronpy.client import ClientError, Conflict, NotFound
from dkronpy.console.context import CommandContext, CommandError, ExitCode
from dkronpy.console.output import sanitize
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.client import Execution

_MAX_KILL_COMMANDS = 3


def list_unfinished(context: CommandContext, job: str) -> list[Execution]:
    """Return the unfinished executions of a job, which may have been deleted, in the order in which to end them."""
    query = {"status": "queued,dispatched,running", "output_size_limit": "0"}
    try:
        return _sort_for_ending(context.client.executions(job, query))
    except NotFound:
        if running := _list_running(context, job):
            return running
        raise


def kill_unfinished(context: CommandContext, job: str) -> None:
    """Raises CommandError if there is nothing to kill."""
    unfinished = list_unfinished(context, job)

    def kill_each() -> Iterator[Execution]:
        for execution in unfinished:
            try:
                yield context.client.kill(job, execution["id"])
            except Conflict as error:  # It has just ended, or runs outside the cluster.
                context.warn(f"{execution['id']}: {error}")

    if not context.output.print_each(kill_each(), lambda execution: f"Killing {execution['id']}."):
        raise CommandError(f"job {job} has no execution to kill", ExitCode.NOT_FOUND)
    if any(execution["trigger"] == "backfill" for execution in unfinished):
        context.note(f"To end the rest of its backfill: dkron backfill cancel {job}")


def _list_running(context: CommandContext, *jobs: str) -> list[Execution]:
    return _sort_for_ending(each for each in context.client.busy() if each["job_name"] in jobs)


def _sort_for_ending(executions: Iterable[Execution]) -> list[Execution]:
    """Put the latest start first, so that the end of one execution makes room for none that waits. A call that waits
    for its host counts as started, and may be the retry of an older run."""

    def start_time(execution: Execution) -> float:
        started = execution.get("started_at")
        return datetime.fromisoformat(started).timestamp() if started else math.inf

    return sorted(executions, key=start_time, reverse=True)


def note_deleted(context: CommandContext, *jobs: str) -> None:
    running = _fetch(context, join_names(jobs), lambda: _list_running(context, *jobs))
    for job in jobs:
        _note_continuing(context, job, [each for each in running if each["job_name"] == job])


def note_disabled(context: CommandContext, job: str) -> None:
    unfinished = _fetch(context, job, lambda: list_unfinished(context, job))
    if any(each["trigger"] == "backfill" for each in unfinished):
        context.note(f"The backfill of {job} continues. To end it: dkron backfill cancel {job}")
    _note_continuing(context, job, [*filter(_outlasts_disabling, unfinished)])


def _outlasts_disabling(execution: Execution) -> bool:
    if execution["state"] == "queued" and (execution["reason"] == "approval" or "answer" in execution):
        return False
    return execution["attempt"] > 0 or execution["trigger"] not in ("schedule", "parent")


def note_disabled_by_changes(context: CommandContext, rows: Iterable[Mapping[str, Any]]) -> None:
    """Tell of the runs of the jobs that these results of `Client.apply` have disabled or deleted."""
    for row in rows:
        is_changed_job = row["kind"] == "job" and row["action"] in ("changed", "renamed", "pruned")
        if is_changed_job and any(change["field"] == "disabled" and change["new"] for change in row["changes"]):
            note_disabled(context, row["name"])
        elif row["action"] == "deleted":
            note_deleted(context, row["name"])


def _fetch(context: CommandContext, job: str, read: Callable[[], Iterable[Execution]]) -> list[Execution]:
    try:
        return [each for each in read() if not each.get("external_id")]  # The others can't be killed from here.
    except ClientError as error:  # The job has been changed, so the command must not fail.
        context.warn(f"runs of {job} may continue, but they can't be listed: {error}")
        return []


def _note_continuing(context: CommandContext, job: str, executions: Sequence[Execution]) -> None:
    if len(executions) == 1:
        context.note(f"A run of {job} continues. To end it:")
    elif executions:
        context.note(f"{len(executions)} executions of {job} continue. To end them:")
    if len(executions) > _MAX_KILL_COMMANDS:
        context.note(f"  dkron job kill {job}")
        return
    for execution in executions:
        context.note(sanitize(f"  dkron execution kill {job} {shlex.quote(execution['id'])}"))
