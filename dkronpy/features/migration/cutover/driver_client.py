"""Sends the leader's requests about migrated jobs to the nodes that can reach the jobs' old schedulers."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.cluster.leader import migration_requests
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member, with_limits
from dkronpy.core.options.shell import SHELL_DESCRIPTION
from dkronpy.core.planner.placement.targeting import capable_members, expected_members, matching_node_names
from dkronpy.core.values.units import TimeNs
from dkronpy.features.migration.model import migration as model
from dkronpy.features.migration.store.migrations import chain_of, get_migration
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.util.plain_text import join_names

type SendDriverRequest = Callable[[model.DriverRequest], Awaitable[model.DriverResponse]]
"""Sends a request to its node ("" means this server). Failures are reported in the response, not raised."""

MAX_REQUEST_BYTES: Final = 8 << 20
"""A larger request is split in two."""
MANUAL_ALTERNATIVE_HINT: Final = "`dkron compare --log` and `dkron cut-over --by-hand` work without that"


def nodes_to_ask(job: Job, counterpart: model.Counterpart, members: Sequence[Member]) -> list[str]:
    """Return the nodes that reach a job's old schedulers, including nodes that are down. "" means this server."""
    if counterpart.nodes:
        return list(counterpart.nodes if counterpart.is_per_machine else counterpart.nodes[:1])
    if counterpart.scheduler is model.OldScheduler.DKRON:
        return [""]
    tagged = expected_members(job.tags, capable_members(job, members))
    if counterpart.is_per_machine:
        return [member.name for member in tagged]
    return [member.name for member in sorted(tagged, key=lambda member: not member.is_alive)[:1]]


def usable_members(mirror: Mirror, members: Sequence[Member]) -> list[Member]:
    return [member for member in with_limits(members, mirror.node_limits) if member.name not in mirror.drains]


def build_subject(mirror: Mirror, job: Job, counterpart: model.Counterpart, since: TimeNs) -> model.MigratingJob:
    """Return a job for a request, with the dependents that its old scheduler should have."""
    dependents: list[model.MigratingJob] = []
    for step in chain_of(mirror, job) if counterpart.scheduler is model.OldScheduler.DKRON else ():
        migration = get_migration(mirror, step.name)
        if migration is not None and migration.counterpart.place == counterpart.place:
            old_job = migration.counterpart
        else:  # a user may have copied it
            old_job = model.Counterpart(counterpart.scheduler, step.name)
        if step.name != job.name and (migration is not None or not step.chain):
            dependents.append(model.MigratingJob(step, old_job, since))
    return model.MigratingJob(job, counterpart, since, tuple(sorted(dependents, key=lambda each: each.job.name)))


async def ask_for_start_checks(
    mirror: Mirror, send: SendDriverRequest, members: Sequence[Member], jobs: Sequence[Job]
) -> dict[str, model.StartCheck]:
    """Return whether these jobs and their dependents could start here, by the jobs' names. Each node that would run one
    is asked. A node that doesn't answer is no obstacle."""
    chains = {job.name: sorted(chain_of(mirror, job), key=lambda step: step.name) for job in jobs}
    usable = usable_members(mirror, members)
    by_node: dict[str, list[Job]] = {}
    for step in {step.name: step for chain in chains.values() for step in chain}.values():
        if step.shadow and not step.disabled and step.executor == SHELL_DESCRIPTION.name:
            for node in matching_node_names(step.tags, capable_members(step, usable)):
                by_node.setdefault(node, []).append(step)
            await asyncio.sleep(0)  # with thousands of jobs, this loop would delay scheduling
    env = {} if mirror.settings is None else mirror.settings.value.env
    nodes = sorted(by_node)
    requests = (
        model.DriverRequest(model.DriverOperation.OBSERVE, (), node, tuple(by_node[node]), env) for node in nodes
    )
    found: dict[str, dict[str, str]] = {}
    unchecked: dict[str, set[str]] = {}
    for node, response in zip(nodes, await asyncio.gather(*map(send, requests)), strict=True):
        if response.obstacles is None:
            for step in by_node[node]:
                unchecked.setdefault(step.name, set()).add(node)
        else:
            for name, reason in response.obstacles.items():
                found.setdefault(name, {})[node] = reason
    checks: dict[str, model.StartCheck] = {}
    for name, chain in chains.items():
        obstacle = ""
        if failing := next((step.name for step in chain if step.name in found), ""):
            what = "it" if failing == name else f"its dependent {failing}"
            where = join_names(list(found[failing]), 1)
            obstacle = f"{what} can't start on {where}: {next(iter(found[failing].values()))}"
        silent = sorted({node for step in chain for node in unchecked.get(step.name, ())})
        checks[name] = model.StartCheck(obstacle, join_names(silent))
    return checks


class DriverClient:
    """Sends requests over the nodes' connections to the leader."""

    def __init__(self, requests: migration_requests.PendingNodeRequests, leader_name: str) -> None:
        self._requests = requests
        self._leader_name = leader_name

    async def send(self, request: model.DriverRequest) -> model.DriverResponse:
        """Return a result for each job of the request, in the same order."""
        response = await self._send_in_parts(replace(request, node=request.node or self._leader_name))
        if request.errand is not model.DriverOperation.OBSERVE:
            return response
        pairs = zip(request.subjects, response.observations, strict=True)
        named = tuple(_with_node_name(observed, subject, request.node) for subject, observed in pairs)
        return replace(response, observations=named)

    async def _send_in_parts(self, request: model.DriverRequest) -> model.DriverResponse:
        data = msgspec.json.encode(request)
        subjects = request.subjects
        if len(data) > MAX_REQUEST_BYTES and (half := len(subjects) // 2):
            first = await self._send_in_parts(replace(request, subjects=subjects[:half]))
            second = await self._send_in_parts(replace(request, subjects=subjects[half:]))
            return model.DriverResponse(first.observations + second.observations, first.switched + second.switched)
        changes = request.errand in (model.DriverOperation.STOP, model.DriverOperation.RESUME)
        # A refusal promises that nothing has changed, but an earlier attempt may have stopped or resumed the old job.
        build_response = partial(model.build_failure_response, refused=not changes)
        try:
            return _decode_response(await self._requests.request(request.node, data, changes=changes), request)
        except migration_requests.NodeRefusedError as error:
            return build_response(request, f"{error}; {MANUAL_ALTERNATIVE_HINT}")
        except migration_requests.NoResponseError as error:
            return model.build_failure_response(request, str(error))


def _decode_response(data: bytes, request: model.DriverRequest) -> model.DriverResponse:
    """Decode a node's response, and reject it if it is about other jobs than the request."""
    try:
        response = msgspec.json.decode(data, type=model.DriverResponse)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise migration_requests.NoResponseError(f"the answer of node {request.node} can't be read: {error}") from error
    results = response.observations if request.errand is model.DriverOperation.OBSERVE else response.switched
    if [result.job for result in results] != [subject.job.name for subject in request.subjects]:
        raise migration_requests.NoResponseError(
            f"the answer of node {request.node} is about other jobs than the question"
        )
    return response


def _with_node_name(observation: model.Observation, subject: model.MigratingJob, node: str) -> model.Observation:
    """Set the observation's node name, which drivers don't know, if each machine has a scheduler of its own."""
    return observation.on_node(node) if subject.counterpart.is_per_machine else replace(observation, node="")
