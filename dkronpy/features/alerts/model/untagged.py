"""Jobs without tags in a cluster that grows. They run on every node, which nobody notices as long as there is one."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member, MemberStatus

ANY_SERVER: Final = {"dkron_server": "true:1"}
"""The tags of a job that runs once, whichever server is lost."""
ALARM: Final = "untagged"
"""The name of the alarm about such jobs."""


class Growth(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Which jobs were made for a single node, by the time (ns) when they were created."""

    alone: int = 0
    """Jobs up to this time have been in a cluster of one node."""
    accepted: int = 0
    """Jobs up to this time are meant to run on every node: somebody has said so."""

    def undecided(self, jobs: Iterable[Job]) -> list[Job]:
        """Return those of the jobs that were made for a single node, and of which nobody has said where they run."""
        return [job for job in jobs if self.accepted < job.created <= self.alone and is_untagged(job)]


def is_untagged(job: Job) -> bool:
    """Whether the job runs on every node that has its executor."""
    return not job.tags and not job.external


def is_alone(nodes: Iterable[Member]) -> bool:
    """Whether the cluster has a single node. One that has failed still counts, because it may come back."""
    return sum(node.status in (MemberStatus.ALIVE, MemberStatus.FAILED) for node in nodes) <= 1


def multiplied(jobs: Sequence[Job], nodes: Sequence[Member]) -> list[str]:
    """Return the sorted names of those jobs without tags that now run more than once."""
    executors = {job.executor for job in jobs}
    free = {name: sum(n.alive and n.limits is None and n.can_run(name) for n in nodes) for name in executors}
    limited = [node for node in nodes if node.limits is not None]
    running = (job for job in jobs if not (job.disabled or job.shadow))
    return sorted(job.name for job in running if free[job.executor] + len(_able(job, limited)) > 1)


def _able(job: Job, nodes: Iterable[Member]) -> list[Member]:
    executor, config = job.executor, job.executor_config
    return [node for node in nodes if node.alive and node.can_run(executor) and not node.refusal(executor, config)]


def obstacle(job: Job, nodes: Sequence[Member]) -> str:
    """Return why the job can't get the tags `ANY_SERVER`, and what to do instead; "" if it can."""
    if directory := job.source or job.removed_from:
        return f'it comes from the directory {directory}: write dkron: {{tags: {{dkron_server: "true:1"}}}} there'
    able = _able(job, nodes)
    if able and not any(node.tags.get("dkron_server") == "true" for node in able):
        has_it = any(node.tags.get("dkron_server") == "true" and node.can_run(job.executor) for node in nodes)
        lacks = "allows it" if has_it else f"has its executor {job.executor}"
        return f"no server {lacks}: choose its tags with dkron job edit {job.name}"
    return ""
