"""Implements `--chain`: follows a run and the jobs that run after it, and summarizes their results."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from dkronpy.cli.runs.executions import describe_cause
from dkronpy.cli.runs.logs import (
    InterleavedPrinter,
    fetch_newest_execution,
    filter_started,
    poll,
)
from dkronpy.cli.runs.progress import ProgressPrinter
from dkronpy.client import NotFound, Refused
from dkronpy.console.context import CommandContext, ExitCode
from dkronpy.console.output import Column, Detail, Listing, state_style
from dkronpy.console.terminal import format_elapsed

if TYPE_CHECKING:
    from dkronpy.client import Chain, ChainStep


def await_chain(context: CommandContext, job: str, group: int, *, follow: bool) -> int:
    """Wait for the end of a run's chain, print a summary, and return the exit code."""
    try:
        chain = _poll_to_end(context, job, group, follow=follow)
    except KeyboardInterrupt:
        context.note(f"\ndkron: the chain keeps running\n  See its steps: dkron job graph {job}")
        raise
    except NotFound as error:
        error.add_note(f"Run {group} was requested.")
        raise
    rows = [_summarize(step) for step in chain["steps"]]
    listing = Listing(
        Column("STEP", "job_name", keep_whole=True),
        Column("STATE", lambda row: row["state"].replace("_", " "), style=state_style),
        Column("TOOK", _format_duration, align_right=True),
        Column("CAUSE", "cause", min_width=12),
        keys="job_name state run_id started_at finished_at cause",
    )
    if follow:  # Standard output belongs to the steps.
        context.note("\n".join(["", *context.output.render_table(rows, listing.columns)]))
    else:
        context.output.print_rows(rows, listing, "")
    if chain["truncated"]:
        context.warn("steps may be missing, because there are too many runs to search")
    if chain["state"] == "success":
        return ExitCode.OK
    context.warn("the chain failed" if chain["state"] == "failed" else "the chain is incomplete")
    for row in rows:
        if row["state"] == "failed" or (row["state"] == "skipped" and row["run_id"]):
            context.note(f"  Run again from there: dkron job rerun {row['job_name']} {row['run_id']} --follow --chain")
    return ExitCode.RUN_FAILED


def fetch_newest_run(context: CommandContext, first_step: str) -> Chain | None:
    newest = fetch_newest_execution(context.client, first_step)
    return context.client.chain(first_step, newest["group"]) if newest else None


def describe_run(chain: Chain | None, label: str) -> Iterator[Detail]:
    """Yield the outcome of a chain's run, and that of each step."""
    if chain is None:
        return
    yield Detail(label, chain["state"], state_style(chain["state"]))
    for row in map(_summarize, chain["steps"]):
        outcome = f"{row['state'].replace('_', ' ')}: {row['cause']}"
        yield Detail(f"  {row['job_name']}", outcome.removesuffix(": "))


def _poll_to_end(context: CommandContext, job: str, group: int, *, follow: bool) -> Chain:
    printers = defaultdict[str, InterleavedPrinter](lambda: InterleavedPrinter(context))
    progress: dict[str, ProgressPrinter] = {}
    unreadable = set[str]()
    printed_waits = set[str]()

    def print_output(name: str, step: ChainStep) -> None:
        try:
            printers[name].show(filter_started(execution for run in step["runs"] for execution in run["executions"]))
        except Refused as error:
            if error.status != 403:
                raise
            context.warn(f"your roles don't show the output of {name}")
            unreadable.add(name)

    def fetch() -> Chain:
        chain = context.client.chain(job, group)
        for step in _steps_from(chain, job):
            if follow and step["job_name"] not in unreadable:
                print_output(step["job_name"], step)
            if follow and step["runs"]:
                progress.setdefault(step["job_name"], ProgressPrinter(context, step["job_name"])).show(
                    step["runs"][0]["executions"]
                )
        for wait in sorted({*_describe_waits(chain)} - printed_waits):
            context.warn(wait)
            printed_waits.add(wait)
        return chain

    return next(chain for chain in poll(fetch) if chain["ended"])


def _steps_from(chain: Chain, job: str) -> Iterator[ChainStep]:
    """Yield this job's step and those after it. The steps before a rerun have no new output."""
    reached = {job}
    for step in chain["steps"]:
        if not reached.isdisjoint((step["job_name"], *step["parents"])):
            reached.add(step["job_name"])
            yield step


def _describe_waits(chain: Chain) -> Iterator[str]:
    for step in chain["steps"]:
        is_held_up = step["state"] == "waiting_for_parent" or (step["state"] == "waiting" and step["runs"])
        if is_held_up and (cause := _summarize(step)["cause"]):
            yield f"{step['job_name']} waits: {cause}"


def _summarize(step: ChainStep) -> dict[str, Any]:
    run: Mapping[str, Any] = next((run for run in step["runs"] if run["state"] == step["state"]), {})
    failures = [execution for execution in run.get("executions", ()) if not execution["success"]]
    cause = step["detail"]
    if failures and step["state"] not in ("success", "blocked", "not_needed"):
        last = next((each for each in reversed(failures) if each["state"] != "skipped"), failures[-1])
        ending = f"exit code {last['exit_code']}" if last["state"] == "failed" else last["state"].replace("_", " ")
        cause = describe_cause(last) or f"{ending} on {last['node_name']}"
    of_run = {key: run.get(key) for key in ("run_id", "started_at", "finished_at")}
    return {"job_name": step["job_name"], "state": step["state"], **of_run, "cause": cause}


def _format_duration(row: Mapping[str, Any]) -> str:
    return format_elapsed(row["started_at"], row["finished_at"], datetime.now(UTC))
