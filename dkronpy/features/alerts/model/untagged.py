"""Finds jobs that begin to run several times when a cluster grows beyond one node, for the watchdog and the API.

A job without tags from Dkron's route or an earlier release runs on every node. Users don't notice that while there
is only one node."""

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.home import is_untagged
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.values.units import TimeNs

ANY_SERVER_TAGS: Final = {"dkron_server": "true:1"}
"""The tags that make a job run on exactly one of the live servers."""
UNTAGGED_ALARM: Final = "untagged"


class SingleNodeJobs(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The stored record of which jobs were created while the cluster had a single node."""

    alone: TimeNs = 0
    """Jobs that were created up to this time have been in a cluster of one node."""
    accepted: TimeNs = 0
    """A user has confirmed that the jobs created up to this time are meant to run on every node."""

    def is_undecided(self, job: Job) -> bool:
        """Return whether the job is an untagged one from the single-node time, for which no user has chosen."""
        return self.accepted < job.created <= self.alone and is_untagged(job)


def is_single_node(nodes: Iterable[Member]) -> bool:
    """Return whether the cluster has a single node. A failed node still counts, because it may come back."""
    return sum(node.status in (MemberStatus.ALIVE, MemberStatus.FAILED) for node in nodes) <= 1


def find_multiplied_jobs(jobs: Sequence[Job], nodes: Sequence[Member]) -> list[str]:
    """Return the sorted names of the untagged `jobs` that now run on more than one node."""
    executors = {job.executor for job in jobs}
    # Most nodes accept any job, so they are counted once for each executor instead of once for each job.
    unlimited = {name: sum(n.is_alive and n.limits is None and n.can_run(name) for n in nodes) for name in executors}
    limited = [node for node in nodes if node.limits is not None]
    running = (job for job in jobs if not (job.disabled or job.shadow))
    return sorted(job.name for job in running if unlimited[job.executor] + len(_eligible_nodes(job, limited)) > 1)


def _eligible_nodes(job: Job, nodes: Iterable[Member]) -> list[Member]:
    capable = (node for node in nodes if node.is_alive and node.can_run(job.executor))
    return [node for node in capable if not node.refusal(job.executor, job.executor_config)]


def explain_untaggable(job: Job, nodes: Sequence[Member]) -> str:
    """Return why the job can't get `ANY_SERVER_TAGS` and what to do instead, or "" if it can."""
    if directory := job.source or job.removed_from:
        return f'it comes from the directory {directory}: write dkron: {{tags: {{dkron_server: "true:1"}}}} there'
    eligible = _eligible_nodes(job, nodes)
    if eligible and not any(node.tags.get("dkron_server") == "true" for node in eligible):
        has_executor = any(node.tags.get("dkron_server") == "true" and node.can_run(job.executor) for node in nodes)
        lacks = "allows it" if has_executor else f"has its executor {job.executor}"
        return f"no server {lacks}: choose its tags with dkron job edit {job.name}"
    return ""
