"""What the subcommands of `dkron job` do when they get the name of a chain."""

from argparse import Namespace
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from dkronpy.cli.jobs.details import describe_job, describe_job_state, describe_parents
from dkronpy.console.context import CommandContext, CommandError
from dkronpy.console.output import Detail
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.client import DeletedJob, Job

_ONE_DELETION = timedelta(minutes=1)
"""A step that was deleted earlier than this before the rest of its chain had been taken out of it."""
_CHAIN_DETAILS = (
    "Display name", "Schedule", "Time zone", "Spread", "Calendars", "Blackouts", "Runs after", "Next", "Overlap",
    "Approval", "Catch-up", "Parameters",
)  # fmt: skip
"""The details of the first step that hold for the whole chain."""


def show_chain(context: CommandContext, _arguments: Namespace, steps: Sequence[Job]) -> None:
    from dkronpy.cli.runs.chains import describe_run, fetch_newest_run

    first = steps[0]
    if context.output.format.is_structured:
        from dkronpy.cli.jobs.apply.exported import export_jobs

        documents = [*export_jobs(context, steps, mask=False).values()]
        context.output.print_data(documents[0] if len(documents) == 1 else documents)
        return
    details = [each for each in describe_job(first, context.now, (), "") if each.title in _CHAIN_DETAILS]
    width = max(len(job["name"]) for job in steps)
    lines = "\n".join(f"{job['name']:{width}}  {_describe_step(job)}" for job in steps)
    newest = fetch_newest_run(context, first["name"])
    summary = {"name": first["chain"], "disabled": first["disabled"], "steps": [job["name"] for job in steps]}
    context.output.print_details(
        summary | {"state": newest["state"] if newest else ""},
        Detail("Chain", first["chain"]),
        Detail("State", "disabled" if first["disabled"] else ""),
        *details,
        Detail("Steps", lines),
        *describe_run(newest, "Newest run"),
    )


def _describe_step(job: Job) -> str:
    return "; ".join(filter(None, (describe_job_state(job), "" if job["first_step"] else describe_parents(job))))


def list_undeletions(deleted: Sequence[DeletedJob], chain: str) -> list[str]:
    """Return the steps that were deleted with a chain, parents first. `deleted` has the last deleted job first."""
    steps = [job for job in deleted if job.get("chain") == chain]
    times = [datetime.fromisoformat(job["deleted_at"]) for job in steps]
    together = (job["name"] for job, time in zip(steps, times, strict=True) if times[0] - time < _ONE_DELETION)
    return [*dict.fromkeys(together)]


def list_deletions(steps: Sequence[Job]) -> Iterator[str]:
    """Yield the names of a chain's steps in the order in which they can be deleted. Raises CommandError."""
    names = [job["name"] for job in steps]
    if outside := sorted({name for job in steps for name in job["dependent_jobs"] or ()}.difference(names)):
        problem = f"{join_names(outside)} must no longer depend on the chain {steps[0]['chain']}"
        raise CommandError(f"nothing was deleted: {problem}")
    yield from reversed(names)
