"""Says how the alerts about a chain and about its steps fit together.

A step reports its own failure. The chain's outage then names that step (`Outage.steps`), and only reaches those whom
the step's messages don't. Whatever applies to the chain's name also applies to its steps."""

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import Outage
from dkronpy.core.model.runs.execution import ParentStatus
from dkronpy.core.planner.chains.graph import JobLookup

BAD_STATUSES: Final = (ParentStatus.FAILED, ParentStatus.PARTIALLY_FAILED, ParentStatus.SKIPPED)
"""Those of the steps because of which a chain fails."""


def list_reporting_steps(head: Job, outage: Outage | None) -> list[str]:
    """Return the jobs of the steps that report the chain's newest failure, as far as it still has them."""
    if outage is None or not outage.steps:
        return []
    return [step.job for step in head.version if step.label in outage.steps]


def list_stand_ins(job: Job | None, outage: Outage | None) -> tuple[str, ...]:
    """Return the other jobs whose silence covers this one, if it names all of them. A chain's own problems go by its
    first step, so that a silence for `etl-*` covers `etl`."""
    if job is None or not job.chain_name:
        return ()
    return (job.chain,) if job.chain else tuple(list_reporting_steps(job, outage)) or job.steps[:1]


def as_routed(job: Job, job_of: JobLookup) -> Job:
    """Return a job as the rules of channels see it. A chain has no tags or groups, and goes by its first step's."""
    first = job_of(job.steps[0]) if job.steps else None
    return job if first is None else replace(job, tags=first.tags, concurrency_groups=first.concurrency_groups)


def list_chain_members(names: Iterable[str], job_of: JobLookup) -> Iterator[str]:
    """Yield the chains to which these jobs belong, each followed by its steps."""
    for chain in dict.fromkeys(job.chain_name for job in filter(None, map(job_of, names))):
        if (head := job_of(chain) if chain else None) is not None:
            yield from (head.name, *head.steps)
