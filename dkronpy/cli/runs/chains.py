"""Follows the run of a chain, or with `--chain` a run and the jobs after it, and summarizes the results."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from dkronpy.cli.runs.chain_parts import find_outcome, find_try, has_ended, list_own_steps
from dkronpy.cli.runs.executions import describe_cause
from dkronpy.cli.runs.logs import (
    InterleavedPrinter,
    fetch_newest_execution,
    filter_started,
    poll,
)
from dkronpy.cli.runs.progress import ProgressPrinter, warn_of_drained_nodes
from dkronpy.client import NotFound, Refused
from dkronpy.console.context import CommandContext, ExitCode
from dkronpy.console.output import Column, Detail, Listing, state_style
from dkronpy.console.terminal import format_elapsed

if TYPE_CHECKING:
    from dkronpy.client import Chain, ChainStep, Execution


def await_chain(
    context: CommandContext, job: str, group: int, *, follow: bool, with_others: bool, repeated: Sequence[str] = ()
) -> int:
    """Wait for the end of a run's chain, print a summary, and return the exit code. Without `with_others`, `job` is a
    chain, and only its own steps count. `repeated` are the steps that a rerun doesn't keep."""
    try:
        chain = _poll_to_end(context, job, group, repeated, follow=follow, with_others=with_others)
    except KeyboardInterrupt:
        context.note(
            f"\ndkron: the chain keeps running\n  See its steps: dkron job {'graph' if with_others else 'show'} {job}"
        )
        raise
    except NotFound as error:
        error.add_note(f"Run {group} was requested.")
        raise
    steps = chain["steps"] if with_others else list_own_steps(chain, job)
    rows = [_summarize(step) for step in steps]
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
    for step in steps:
        warn_of_drained_nodes(context, step["job_name"], step["runs"][0]["executions"] if step["runs"] else ())
    if with_others and chain["truncated"]:
        context.warn("steps may be missing, because there are too many runs to search")
    if (chain["state"] if with_others else find_outcome(chain, job)) == "success":
        return ExitCode.OK
    _explain_bad_end(context, chain, steps)
    return ExitCode.RUN_FAILED


def _explain_bad_end(context: CommandContext, chain: Chain, steps: Sequence[ChainStep]) -> None:
    """Say what went wrong, and how to go on. A chain speaks for its steps."""
    names = dict.fromkeys(step.get("chain") or step["job_name"] for step in steps)
    tries = [run for name in names if (run := find_try(chain, name)) and not run["success"]]
    for run in tries:
        context.warn(f"{run['job_name']} {_describe_outcome(run)}")
        if run["reason"] not in ("superseded", "deleted"):
            context.note(f"  Run it again: dkron job rerun {run['job_name']} {run['run_id']} --follow")
    if not tries:
        context.warn("the chain failed" if chain["state"] == "failed" else "the chain is incomplete")
    for row in (_summarize(step) for step in steps if not (step.get("chain") or find_try(chain, step["job_name"]))):
        if row["state"] == "failed" or (row["state"] == "skipped" and row["run_id"]):
            context.note(f"  Run again from there: dkron job rerun {row['job_name']} {row['run_id']} --follow --chain")


def _describe_outcome(run: Execution) -> str:
    return ": ".join(filter(None, (run["state"].replace("_", " "), describe_cause(run))))


def fetch_newest_run(context: CommandContext, name: str) -> Chain | None:
    newest = fetch_newest_execution(context.client, name)
    return context.client.chain(name, newest["group"]) if newest else None


def describe_run(chain: Chain | None, name: str, label: str) -> Iterator[Detail]:
    """Yield the outcome of a run of the chain `name`, and that of each step."""
    if chain is None or (run := find_try(chain, name)) is None:
        return
    yield Detail(label, _describe_outcome(run), state_style(run["state"]))
    for row in (_summarize(step) for step in chain["steps"] if step["chain"] == name):
        outcome = f"{row['state'].replace('_', ' ')}: {row['cause']}"
        yield Detail(f"  {row['job_name']}", outcome.removesuffix(": "))


def _poll_to_end(
    context: CommandContext, job: str, group: int, repeated: Sequence[str], *, follow: bool, with_others: bool
) -> Chain:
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
        own = list_own_steps(chain, job)
        steps = chain["steps"] if with_others else own
        for step in _steps_from(steps, {job, *(repeated or (each["job_name"] for each in own))}):
            if follow and step["job_name"] not in unreadable:
                print_output(step["job_name"], step)
            if follow and step["runs"]:
                progress.setdefault(step["job_name"], ProgressPrinter(context, step["job_name"])).show(
                    step["runs"][0]["executions"]
                )
        for wait in sorted({*_describe_waits(steps)} - printed_waits):
            context.warn(wait)
            printed_waits.add(wait)
        return chain

    return next(chain for chain in poll(fetch) if (chain["ended"] if with_others else has_ended(chain, job)))


def _steps_from(steps: Sequence[ChainStep], reached: set[str]) -> Iterator[ChainStep]:
    """Yield the `reached` steps and those after them. The steps before a rerun have no new output."""
    for step in steps:
        if not reached.isdisjoint((step["job_name"], *step["parents"])):
            reached.add(step["job_name"])
            yield step


def _describe_waits(steps: Sequence[ChainStep]) -> Iterator[str]:
    for step in steps:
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
        cause = describe_cause(last) or " on ".join(filter(None, (ending, last["node_name"])))
    of_run = {key: run.get(key) for key in ("run_id", "started_at", "finished_at")}
    return {"job_name": step["job_name"], "state": step["state"], **of_run, "cause": cause}


def _format_duration(row: Mapping[str, Any]) -> str:
    return format_elapsed(row["started_at"], row["finished_at"], datetime.now(UTC))
