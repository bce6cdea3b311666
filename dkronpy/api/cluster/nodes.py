"""The routes that list the nodes, and the executors that they can run."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Annotated, Final

import msgspec
from aiohttp import web
from msgspec.structs import asdict

from dkronpy.api.base.access import Visibility
from dkronpy.api.base.job_json import unhurried
from dkronpy.api.base.parameters import ExistingNode, PathText
from dkronpy.api.base.query import QueryEntries, QueryText, integer
from dkronpy.api.base.responses import Problem
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.shapes import (
    DrainShape,
    NodeLimitsShape,
    StatusText,
    drain_shape,
    limits_shape,
)
from dkronpy.cluster.config.keys import suggestion
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.runs.execution import State
from dkronpy.core.options.executors import known
from dkronpy.core.options.options import Description, OptionType
from dkronpy.core.planner.placement.targeting import able, matching
from dkronpy.util.net.hosts import join_host_port

# ---- /v1/nodes: the nodes, the number of their executions, and the jobs that can run on them.

MAX_NAMES: Final = 1000


class NodeShape(msgspec.Struct, frozen=True, gc=False):
    """A node, and the number of its executions."""

    name: str
    address: str
    """Its gossip address."""
    status: StatusText
    server: bool
    leader: bool
    version: str
    tags: dict[str, str]
    drained: DrainShape | None
    limits: NodeLimitsShape | None
    running: int
    """Executions that run on it."""
    ordered: int
    """Executions that were sent to the node and have not started."""


class NodeWithJobsShape(NodeShape, frozen=True, gc=False):
    """A node, and the jobs that can run on it."""

    jobs: list[str]
    jobs_total: int


class NodeRoutes(ContextResource, tag="cluster"):
    @route("GET /v1/nodes", Need.SIGN_IN)
    async def nodes(
        self, request: web.Request, tags: QueryEntries, executor: QueryText, su: QueryText
    ) -> list[NodeShape]:
        """The nodes, with the number of executions on each. Sorted by name.

        tags: Only nodes on which a job with these tags could run now, as in `tags[role]=web:1`.
        executor: Leaves out the nodes whose limits forbid jobs with this executor.
        su: With `executor=shell`, the job's user. The default is the agent's user."""
        members = sorted(self._context.surroundings(request).members, key=lambda member: member.name)
        if tags:
            picked = set(matching(dict(tags), self._undrained(members)))
            members = [member for member in members if member.name in picked]
        if executor:
            members = [member for member in members if not member.refusal(executor, {"su": su})]
        return self._describe_nodes(members, self._context.visibility(request))

    @route("GET /v1/nodes/{node}", Need.SIGN_IN)
    async def node(
        self, request: web.Request, *, limit: Annotated[int, integer(1, MAX_NAMES)] = 100, member: ExistingNode
    ) -> NodeWithJobsShape:
        """A node, and the jobs that can run on it.

        limit: Of the jobs."""
        candidates = self._undrained([member])
        fitting = [
            stored.value.name
            async for stored in unhurried(self._context.jobs(request))
            if matching(stored.value.tags, able(stored.value, candidates))
        ]
        (node,) = self._describe_nodes([member], self._context.visibility(request))
        return NodeWithJobsShape(**asdict(node), jobs=fitting[:limit], jobs_total=len(fitting))

    def _undrained(self, members: list[Member]) -> list[Member]:
        return [member for member in members if member.name not in self._mirror.drains]

    def _describe_nodes(self, members: list[Member], visibility: Visibility) -> list[NodeShape]:
        running, dispatched = Counter[str](), Counter[str]()
        for execution in self._mirror.in_flight():
            if not (visibility.unlimited or execution.job in visibility.jobs):
                continue
            if execution.state is State.RUNNING:
                running[execution.node] += 1
            elif execution.state is State.DISPATCHED:
                dispatched[execution.node] += 1
        leader = self._cluster.leader()
        return [
            NodeShape(
                name=member.name,
                address=join_host_port(member.addr, member.port),
                status=member.status.name.lower(),
                server=member.is_server,
                leader=member.name == leader,
                version=member.tags.get("version", ""),
                tags=member.tags,
                drained=drain_shape(self._mirror.drains.get(member.name)),
                limits=limits_shape(member.limits),
                running=running[member.name],
                ordered=dispatched[member.name],
            )
            for member in members
        ]


# ---- /v1/executors: what jobs can run, with the options of each, and where.


class ExecutorOptionShape(msgspec.Struct, frozen=True):
    """An option in a job's `executor_config` or a channel's `notifier_config`. Its value is always a text."""

    name: str
    type: OptionType
    """What the text means. Of `list` and `map` it is JSON, or values separated by commas; of `command` it is JSON, or
    words as in a shell. Nobody can read back a `secret`, nor a `key` unless it is the path of a file."""
    description: str
    required: bool
    default: str
    """The value that applies if the option is left out."""
    choices: tuple[str, ...]
    """The only possible values. Empty means any."""


class NotifierShape(msgspec.Struct, frozen=True):
    """How a package sends notifications."""

    name: str
    description: str
    options: list[ExecutorOptionShape]
    package: str
    """The package that it belongs to, with its version; empty if it comes with dkronpy."""


class ExecutorShape(NotifierShape, frozen=True):
    """What jobs can run."""

    nodes: list[str]
    """The nodes that can run it now."""


def plugin_shape(plugin: Description) -> NotifierShape:
    """Return the fields that notifiers and executors have in common."""
    options = [ExecutorOptionShape(**asdict(option)) for option in plugin.options]
    return NotifierShape(plugin.name, plugin.description, options, plugin.package)


class ExecutorRoutes(ContextResource, tag="jobs"):
    @route("GET /v1/executors", Need.SIGN_IN)
    async def executors(self, request: web.Request) -> list[ExecutorShape]:
        """The executors that jobs can have, with their options and the nodes that can run them. Sorted by name."""
        members = self._context.surroundings(request).members
        return [self._describe(description, members) for _, description in sorted(known().items())]

    @route("GET /v1/executors/{executor}", Need.SIGN_IN)
    async def executor(self, request: web.Request, name: PathText) -> ExecutorShape:
        """An executor.

        executor: The executor's name, such as `shell`."""
        description = known().get(name)
        if description is None:
            hint = suggestion(name[:80], known())
            raise Problem(404, f"there is no executor {name[:80]!r}{hint}: GET /v1/executors lists them")
        return self._describe(description, self._context.surroundings(request).members)

    def _describe(self, executor: Description, members: Sequence[Member]) -> ExecutorShape:
        nodes = [node.name for node in members if node.alive and node.can_run(executor.name)]
        return ExecutorShape(**asdict(plugin_shape(executor)), nodes=sorted(nodes))
