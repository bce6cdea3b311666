"""Estimates where jobs would run now, for warnings and explanations."""

from collections.abc import Callable, Sequence
from difflib import get_close_matches

import msgspec

from dkronpy.api.base.services import Services
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.home import runs_anywhere
from dkronpy.core.model.nodes.member import Member, has_zero_count, strip_tag_count
from dkronpy.core.model.runs.explanation import describe_obstacle
from dkronpy.core.planner.missing_nodes import executor_obstacle, join_names_with_verb
from dkronpy.core.planner.placement.targeting import CandidateNodes, MatchingNodes, expected_members, withholds_secrets
from dkronpy.core.planner.run import MAX_EXECUTIONS_PER_RUN
from dkronpy.util.plain_text import join_names


def candidates_of(services: Services, among: Sequence[Member] | None = None) -> CandidateNodes:
    """Return the nodes to pick from. Only the leader knows which are connected, so all live nodes count as such."""
    members = services.cluster.members() if among is None else among
    return CandidateNodes(members, services.mirror.drains, [member.name for member in members if member.is_alive])


class PlacementSchema(msgspec.Struct, frozen=True, gc=False):
    """Where a job would run now."""

    nodes: int
    """On how many nodes a run would start."""
    total: int
    """How many nodes there are, including those that are down or drained."""
    summary: str
    """Such as `on 1 of 4 nodes`."""
    reason: str
    """Which nodes these are, or why there are none."""


class Placements:
    """Says where the jobs of one request would run, among the `members` that its caller may see."""

    def __init__(self, services: Services, members: Sequence[Member]) -> None:
        self._members = expected_members({}, members)
        self._candidates = candidates_of(services, members)
        self._qualifier = " that your roles show" if len(members) < len(services.cluster.members()) else ""
        self._tags = {f"{key}={value}" for member in self._members for key, value in member.tags.items()}
        self._cache: dict[tuple[object, ...], PlacementSchema] = {}

    def describe(self, job: Job) -> PlacementSchema:
        if job.steps:
            return PlacementSchema(0, len(self._members), "as a chain", "each of its steps has its own nodes")
        fit = self._candidates.for_job(job)
        key = (job.executor, fit.refusing, job.every_node, *(job.tags.items() or fit.alive))
        if key not in self._cache:
            self._cache[key] = self._describe(job, fit)
        return self._cache[key]

    def warnings(self, job: Job) -> list[tuple[str, str]]:
        """Warn of a job that runs nowhere. Nodes that are down or drained count, so that a reboot changes nothing."""
        if job.disabled or job.is_external or job.steps or "no_node" in job.intended:
            return []
        fit = self._candidates.for_job(job)
        if fit.alive or fit.absent:
            return []
        if fit.refusing or any(map(has_zero_count, job.tags.values())):  # These have their own warnings.
            return []
        fix = "Change the job, start such a node, or write intended: [no_node]"
        return [("tags", f"{self.describe(job).reason}. {fix}")]

    def _describe(self, job: Job, fit: MatchingNodes) -> PlacementSchema:
        total = len(self._members)
        if job.is_external:
            return PlacementSchema(0, total, "elsewhere", "its hosts report the runs")
        count = min(fit.limit, len(fit.alive))
        reasons: list[str] = []
        if count > MAX_EXECUTIONS_PER_RUN:
            reasons.append(f"{count} nodes match, but a run can have at most {MAX_EXECUTIONS_PER_RUN}")
            count = 0
        elif count:
            choice = f"any {count} of " if count < len(fit.alive) else ""
            reasons.append("it has no tags" if job.runs_on_every_node else choice + join_names(fit.alive))
            if count < fit.limit:
                reasons.append(f"its tags ask for {fit.limit}")
        if fit.absent:
            reasons.append(f"{join_names_with_verb(fit.absent_labels, 'is', 'are')} away")
        if total == 1:
            where = "the only node" if count else "none of the nodes"
        else:
            where = f"all {total} nodes" if count == total else f"{count or 'none'} of {total} nodes"
        reason = "; ".join(reasons) or self._explain_no_node(job, fit)
        return PlacementSchema(count, total, f"on {where}{self._qualifier}", reason)

    def _explain_no_node(self, job: Job, fit: MatchingNodes) -> str:
        if any(map(has_zero_count, job.tags.values())):
            return "a tag has the count 0"
        if runs_anywhere(job) and any(node.dials_out and node.can_run(job.executor) for node in self._members):
            return "no server can run it, and an agent that dials out only gets jobs with tags or every_node"
        if expected_members(job.tags, self._members) and (obstacle := executor_obstacle(job, fit.refusing)):
            return describe_obstacle(obstacle)
        wanted = [f"{key}={strip_tag_count(value)}" for key, value in job.tags.items()]
        for tag in wanted:
            if tag not in self._tags:
                nearest = get_close_matches(tag, self._tags, 1)
                return f"no node has the tag {tag}" + (f" (the nearest is {nearest[0]})" if nearest else "")
        return f"no node has {' and '.join(wanted)} together"


def node_warnings(services: Services) -> Callable[[Job], list[tuple[str, str]]]:
    """Return a function that gives the warnings of a saved job that depend on its nodes, as (field, message)."""
    refusals = refusal_warnings(services)
    candidates: CandidateNodes | None = None
    groups = services.mirror.concurrency_groups

    def warnings(job: Job) -> list[tuple[str, str]]:
        nonlocal candidates
        if job.steps:
            return []
        if withholds_secrets(job) and any(member.dials_out for member in services.cluster.members()):
            fix = "Choose its nodes with tags, or write intended: [every_node] to send it there"
            return [("tags", f"the job has secrets and no tags, so it doesn't run on agents that dial out. {fix}")]
        names = [name for name in job.concurrency_groups if not (name in groups and groups[name].value.per_node)]
        if not names or job.rollout or "concurrency_groups" in job.intended:
            return refusals(job)
        candidates = candidates or candidates_of(services)
        fit = candidates.for_job(job)
        if (nodes := min(fit.limit, len(fit.alive))) < 2:
            return refusals(job)
        fact = f"{join_names_with_verb(names, 'counts', 'count')} runs, and each run starts on {nodes} nodes at once"
        fix = "Write rollout: {at_once: 1}, let the group count per node, or write intended: [concurrency_groups]"
        return [("concurrency_groups", f"{fact}. {fix}")]

    return warnings


def refusal_warnings(services: Services) -> Callable[[Job], list[tuple[str, str]]]:
    """Return a function that warns, as (field, message), if all of a job's nodes refuse it."""
    if not any(member.limits is not None or member.is_outdated for member in services.cluster.members()):
        return lambda _job: []
    candidates = candidates_of(services)

    def warnings(job: Job) -> list[tuple[str, str]]:
        if job.is_external or job.steps:
            return []
        fit = candidates.for_job(job)
        if fit.alive or fit.absent or not fit.refusing or (obstacle := executor_obstacle(job, fit.refusing)) is None:
            return []
        fix = "Change the job or those nodes, choose other nodes, or write intended: [no_node]"
        return [] if "no_node" in job.intended else [("tags", f"{describe_obstacle(obstacle)}. {fix}")]

    return warnings
