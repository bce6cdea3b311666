"""Estimates on which nodes jobs would run now, for warnings and explanations on any server."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import Final

from dkronpy.api.base.context import Services
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.runs.explanation import describe_obstacle
from dkronpy.core.options.later_options import find_script_option
from dkronpy.core.planner.missing_nodes import executor_obstacle
from dkronpy.core.planner.placement.targeting import CandidateNodes, expected_members

_CHAIN_VARIABLE_PATTERN: Final = re.compile(
    r"\b(RETURN_DATA_FILE|PARENTS_FILE|CHAIN_SCHEDULE_TIME|PARENT_\w{0,200}(DATA|PARAM_|JOB|STATUS|SCHEDULE_TIME)\w*)"
)


def candidates_of(services: Services) -> CandidateNodes:
    """Return the nodes to pick from. Only the leader knows which are connected, so all live nodes count as such."""
    members = services.cluster.members()
    return CandidateNodes(members, services.mirror.drains, [member.name for member in members if member.is_alive])


def refusal_warnings(services: Services) -> Callable[[Job], list[tuple[str, str]]]:
    """Return a function that warns, as (field, message), if all of a job's nodes refuse it, or some are too old."""
    if not any(member.may_refuse for member in services.cluster.members()):
        return lambda _job: []
    candidates = candidates_of(services)
    outdated = [member for member in services.cluster.members() if member.predates_scripts]

    def warnings(job: Job) -> list[tuple[str, str]]:
        if job.is_external:
            return []
        fit = candidates.for_job(job)
        if fit.alive or fit.absent or not fit.refusing or (obstacle := executor_obstacle(job, fit.refusing)) is None:
            return _upgrade_warnings(job, outdated)
        return [("tags", f"{describe_obstacle(obstacle)}. Change the job or those nodes, or choose other nodes")]

    return warnings


def _upgrade_warnings(job: Job, outdated: Sequence[Member]) -> list[tuple[str, str]]:
    nodes = expected_members(job.tags, outdated)
    if option := find_script_option(job.executor, job.executor_config):
        problem = f"the job doesn't run on nodes that are too old for the option {option}"
    elif variable := _CHAIN_VARIABLE_PATTERN.search(job.executor_config.get("command", "")):
        option = "command"
        problem = f"{variable[0]} may be missing if the node or the leader runs an earlier release"
        nodes += expected_members({"dkron_server": "true"}, outdated)
    else:
        return []
    names = ", ".join(sorted({node.name for node in nodes}))
    return [(f"executor_config.{option}", f"{problem}: upgrade {names}")] if names else []
