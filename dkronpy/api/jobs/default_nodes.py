"""Chooses the nodes of jobs that name none."""

from collections.abc import Mapping

from msgspec.structs import replace

from dkronpy.core.model.chain_version import list_last_steps
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import strip_tag_count
from dkronpy.core.values.fields import SpecError


def with_default_nodes(job: Job, old: Job | None, jobs: Mapping[str, Job]) -> Job:
    """Return a job without tags as one that runs on one node, and there where its parents among the `jobs` may run. If
    the stored job `old` runs on every node, only `every_node: false` changes that. Raises SpecError."""
    if job.tags or job.is_external or job.steps:
        return job
    if old is not None and old.runs_on_every_node and job.every_node is not False:
        return replace(job, every_node=old.every_node)
    if old is not None and job.every_node is old.every_node is False and job.parents == old.parents:
        return job  # It is saved as it was read, even if its parents have got tags since.
    if job.every_node or (job.every_node is None and "every_node" in job.intended):
        return replace(job, every_node=True)
    if job.same_node and job.is_handler:  # It follows whichever step has run last.
        return replace(job, every_node=False)
    named = filter(None, map(jobs.get, (jobs.get(job.chain, job) if job.first_step else job).parents))
    parents = [each for parent in named if not parent.is_external for each in _list_workers(parent, jobs)]
    wanted = [{(key, strip_tag_count(tag)) for key, tag in parent.tags.items()} for parent in parents]
    narrowest = max(wanted, key=len, default=set[tuple[str, str]]())
    if not all(tags <= narrowest for tags in wanted):
        raise SpecError([("tags", "is missing, and the job's parents have different ones: write where it should run")])
    tags = {key: value if key == "node" and ":" not in value else f"{value}:1" for key, value in sorted(narrowest)}
    return replace(job, tags=tags, every_node=None if tags else False)


def _list_workers(job: Job, jobs: Mapping[str, Job]) -> list[Job]:
    return list_last_steps([*filter(None, map(jobs.get, job.steps))]) if job.steps else [job]
