"""Checks and describes the choice of nodes in a request to run a job. It can only narrow the job's tags."""

import msgspec
from msgspec.structs import replace

from dkronpy.api.base.responses import invalid
from dkronpy.api.base.services import Services
from dkronpy.api.jobs.placement import candidates_of
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import split_tag_count
from dkronpy.core.model.runs.execution import NodeFilter
from dkronpy.core.model.trigger_requests import RunSpec
from dkronpy.core.planner.chains.graph import find_steps
from dkronpy.core.planner.placement.targeting import CandidateNodes, expected_members, node_count
from dkronpy.util.plain_text import describe_node_choice, join_names


class NodeFilterSchema(msgspec.Struct, frozen=True):
    """What narrows the job's tags for a run."""

    nodes: list[str]
    """Empty if only `tags` do."""
    tags: dict[str, str]


def describe_node_filter(only: NodeFilter | None) -> NodeFilterSchema | None:
    return None if only is None else NodeFilterSchema(list(only.nodes), only.tags)


def read_node_filter(services: Services, job: Job, spec: RunSpec, *, ignores_drains: bool = False) -> NodeFilter | None:
    """Return the filter that a request asks for, if any. Raises HttpError 400."""
    repeats_job = (
        spec.tags == job.tags and not job.chain_name
    )  # A program for Dkron may send the whole job as the body.
    if not spec.nodes and (repeats_job or not spec.tags):
        return None
    only = NodeFilter(tuple(sorted(set(spec.nodes or ()))), spec.tags, ignores_drains=ignores_drains)
    candidates = candidates_of(services)
    steps = services.mirror.chains.steps_of(job)
    others = [name for name in job.steps or sorted(find_steps(job.name, services.mirror.dependents)) if name in steps]
    if job.steps:  # The request is checked against the first step that it is about.
        has_nodes = (name for name in others if candidates.for_job(steps[name], only).expected)
        job = steps.get(next(has_nodes, job.steps[0]), job)
    _check_tags(candidates, job, only)
    _check_names(candidates, job, only)
    exempt = (name for name in others if name != job.name and _is_exempt(services, candidates, steps[name], only))
    return replace(only, exempt=tuple(sorted(exempt)))


def _is_exempt(services: Services, candidates: CandidateNodes, step: Job, only: NodeFilter) -> bool:
    """Return whether another step runs as usual, because it follows its parent or is for other machines. Raises
    HttpError 400 if these have other values of the tags: a run for `env=test` must not go on with `env=live`."""
    if step.same_node:
        return True
    chosen = candidates.for_job(step, only)
    if chosen.alive or chosen.absent or chosen.refusing:
        if node_count(step, only) != node_count(step):
            raise invalid("tags", f"have a count, which could pick other nodes for {step.name}: name the nodes")
        return False
    members = expected_members(step.tags, services.cluster.members())
    if any(node.tags.keys() & only.tags.keys() for node in members):
        raise invalid("tags", f"leave no node for the later step {step.name}: choose other tags, or name the nodes")
    return True


def _check_tags(candidates: CandidateNodes, job: Job, only: NodeFilter) -> None:
    for key, value in only.tags.items():
        try:
            split_tag_count(value)
        except ValueError as error:
            raise invalid(f"tags.{key}", str(error)) from None
    if only.tags and not candidates.for_job(job, NodeFilter(tags=only.tags)).expected:
        wanted = describe_node_choice((), only.tags)
        raise invalid("tags", f"the job has no {wanted} in service: {_name_choices(candidates, job)}")


def _check_names(candidates: CandidateNodes, job: Job, only: NodeFilter) -> None:
    matches = candidates.for_job(job, only)
    for node, reason in matches.refusing if only.nodes else ():
        raise invalid("nodes", f"{node} refuses this run: its {reason}")
    for node in (node for node in only.nodes if node not in matches.expected):
        if node in dict(matches.absent):
            raise invalid("nodes", f"{node} is drained: leave it out, or put it back into service")
        if "," in node:
            raise invalid("nodes", f"{node[:130]} is no node's name: give each name separately, without commas")
        problem = "lacks the tags or the executor for this run" if candidates.knows(node) else "is no known node"
        raise invalid("nodes", f"{node[:130]} {problem}: {_name_choices(candidates, job)}")
    if (count := node_count(job, only)) is not None and len(only.nodes) > count:
        raise invalid("nodes", f"has {len(only.nodes)} names, but the job runs on {count} of its nodes: name fewer")


def _name_choices(candidates: CandidateNodes, job: Job) -> str:
    nodes = sorted(candidates.for_job(job).expected)
    return f"choose among {join_names(nodes)}" if nodes else "no node in service can run the job"
