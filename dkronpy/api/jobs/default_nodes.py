"""Chooses the nodes of jobs that name none."""

from collections.abc import Mapping

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import strip_tag_count
from dkronpy.core.values.fields import SpecError


def with_default_nodes(job: Job, old: Job | None, jobs: Mapping[str, Job]) -> Job:
    """Return a job without tags as one that runs on one node, and there where its parents among the `jobs` may run. If
    the stored job `old` runs on every node, only `every_node: false` changes that. Raises SpecError."""
    if job.tags or job.is_external:
        return job
    if old is not None and old.runs_on_every_node and job.every_node is not False:
        return replace(job, every_node=old.every_node)
    if old is not None and job.every_node is old.every_node is False and job.parents == old.parents:
        return job  # It is saved as it was read, even if its parents have got tags since.
    if job.every_node or (job.every_node is None and "every_node" in job.intended):
        return replace(job, every_node=True)
    if job.same_node and job.is_handler:  # It follows whichever step has run last.
        return replace(job, every_node=False)
    parents = [parent for name in job.parents if (parent := jobs.get(name)) and not parent.is_external]
    wanted = [{(key, strip_tag_count(tag)) for key, tag in parent.tags.items()} for parent in parents]
    narrowest = max(wanted, key=len, default=set[tuple[str, str]]())
    if not all(tags <= narrowest for tags in wanted):
        raise SpecError([("tags", "is missing, and the job's parents have different ones: write where it should run")])
    tags = {key: value if key == "node" and ":" not in value else f"{value}:1" for key, value in sorted(narrowest)}
    return replace(job, tags=tags, every_node=None if tags else False)
