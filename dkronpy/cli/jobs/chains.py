"""How `dkron job list` and `dkron job show` present chains."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from dkronpy.cli.jobs.details import describe_job_state, describe_parents
from dkronpy.console.chain_names import fetch_steps
from dkronpy.console.context import CommandContext
from dkronpy.console.output import Detail
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.client import Job


def without_steps[Row: Mapping[str, Any]](jobs: Sequence[Row], other_chains: Collection[str] = ()) -> list[Row]:
    """Leave out the steps of the chains among the jobs, and those of the `other_chains`."""
    chains = {*(job["name"] for job in jobs), *other_chains}
    return [job for job in jobs if job.get("chain") not in chains]


def fold_steps(jobs: Sequence[Job], other_chains: Collection[str] = ()) -> list[Job]:
    """Like `without_steps`, but keep a step that is disabled or broken, unless the row of its chain says as much."""
    kept = {job["name"] for job in without_steps(jobs, other_chains)}
    for field in ("disabled", "outage"):
        telling = {*(job["name"] for job in jobs if job.get(field)), *other_chains}
        kept.update(job["name"] for job in jobs if job.get(field) and job.get("chain") not in telling)
    return [job for job in jobs if job["name"] in kept]


def describe_chain(context: CommandContext, chain: Job) -> Iterator[Detail]:
    """Yield a chain's steps, and what became of each in the newest run."""
    from dkronpy.cli.runs.chains import describe_run, fetch_newest_run

    steps = fetch_steps(context.client, chain["name"])
    width = max((len(job["name"]) for job in steps), default=0)
    lines = (f"{job['name']:{width}}  {_describe_step(job)}" for job in steps if not job.get("retired"))
    yield Detail("Steps", "\n".join(lines))
    if retired := [job["name"] for job in steps if job.get("retired")]:
        yield Detail("Retired steps", f"{join_names(retired)}: deleted when the open runs have ended")
    yield from describe_run(fetch_newest_run(context, chain["name"]), chain["name"], "Newest run")


def _describe_step(job: Job) -> str:
    approval = f"approved by {approval['role']}" if (approval := job.get("approval")) else ""
    return "; ".join(filter(None, (describe_job_state(job), describe_parents(job), approval)))
