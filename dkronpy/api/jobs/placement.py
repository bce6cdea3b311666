"""Estimates on which nodes jobs would run now, for warnings and explanations on any server."""

from __future__ import annotations

from collections.abc import Callable

from dkronpy.api.base.context import Services
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.explanation import describe_obstacle
from dkronpy.core.planner.missing_nodes import executor_obstacle
from dkronpy.core.planner.placement.targeting import CandidateNodes


def candidates_of(services: Services) -> CandidateNodes:
    """Return the nodes to pick from. Only the leader knows which are connected, so all live nodes count as such."""
    members = services.cluster.members()
    return CandidateNodes(members, services.mirror.drains, [member.name for member in members if member.is_alive])


def refusal_warnings(services: Services) -> Callable[[Job], list[tuple[str, str]]]:
    """Return a function that warns, as (field, message), if all matching nodes would refuse a job."""
    if not any(member.may_refuse for member in services.cluster.members()):
        return lambda _job: []
    candidates = candidates_of(services)

    def warnings(job: Job) -> list[tuple[str, str]]:
        if job.is_external:
            return []
        fit = candidates.for_job(job)
        if fit.alive or fit.absent or not fit.refusing or (obstacle := executor_obstacle(job, fit.refusing)) is None:
            return []
        return [("tags", f"{describe_obstacle(obstacle)}. Change the job or those nodes, or choose other nodes")]

    return warnings
