"""The routes that say what nodes have: executions and executors."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

import msgspec
from aiohttp import web
from msgspec.structs import asdict

from dkronpy.api.base.access import Visibility, needs
from dkronpy.api.base.context import Context
from dkronpy.api.base.job_json import unhurried
from dkronpy.api.base.requests import integer, tags
from dkronpy.api.base.responses import Problem, answer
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
    """Executions that were ordered and have not started."""


class NodeWithJobsShape(NodeShape, frozen=True, gc=False):
    """A node, and the jobs that can run on it."""

    jobs: list[str]
    jobs_total: int


class NodeRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._cluster = context.services.cluster
        self._mirror = context.services.mirror

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/nodes", self.all),
            web.get("/v1/nodes/{node}", self.get),
        ]

    @needs(Need.SIGN_IN)
    async def all(self, request: web.Request) -> web.Response:
        """Return all nodes, sorted by name. With `?tags[role]=web`, return only those that a job with these tags could
        use now. With `executor` and `su`, leave out those whose limits forbid such a job."""
        members = sorted(self._context.surroundings(request).members, key=lambda member: member.name)
        if wanted := tags(request):
            picked = set(matching(wanted, self._open(members)))
            members = [member for member in members if member.name in picked]
        if executor := request.query.get("executor"):
            config = {"su": request.query.get("su", "")}
            members = [member for member in members if not member.refusal(executor, config)]
        return answer(request, self._shapes(members, self._context.visibility(request)))

    @needs(Need.SIGN_IN)
    async def get(self, request: web.Request) -> web.Response:
        """Return a node, and the jobs that can run on it."""
        limit = integer(request, "limit", 100, least=1, most=MAX_NAMES)
        members = [self._context.member(request)]
        there = self._open(members)
        fitting = [
            stored.value.name
            async for stored in unhurried(self._context.jobs(request))
            if matching(stored.value.tags, able(stored.value, there))
        ]
        (node,) = self._shapes(members, self._context.visibility(request))
        return answer(request, NodeWithJobsShape(**asdict(node), jobs=fitting[:limit], jobs_total=len(fitting)))

    def _open(self, members: list[Member]) -> list[Member]:
        """Return the members that are not drained."""
        return [member for member in members if member.name not in self._mirror.drains]

    def _shapes(self, members: list[Member], visibility: Visibility) -> list[NodeShape]:
        running, ordered = Counter[str](), Counter[str]()
        for execution in self._mirror.in_flight():
            if not (visibility.unlimited or execution.job in visibility.jobs):
                continue
            if execution.state is State.RUNNING:
                running[execution.node] += 1
            elif execution.state is State.DISPATCHED:
                ordered[execution.node] += 1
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
                ordered=ordered[member.name],
            )
            for member in members
        ]


# ---- /v1/executors: what jobs can run, with the options of each, and where.


class ExecutorOptionShape(msgspec.Struct, frozen=True):
    """What a job can have in `executor_config`, or a channel in `notifier_config`, where the value is a text."""

    name: str
    type: OptionType
    """What the text means. Of `list` and `map` it is JSON, or values separated by commas; of `command` it is JSON, or
    words as in a shell. Nobody can read back a `secret`, nor a `key` unless it is the path of a file."""
    description: str
    required: bool
    default: str
    """The text that means the same as none."""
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
    """Return what notifiers and executors both show."""
    options = [ExecutorOptionShape(**asdict(option)) for option in plugin.options]
    return NotifierShape(plugin.name, plugin.description, options, plugin.package)


class ExecutorRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/executors", self.all),
            web.get("/v1/executors/{executor}", self.get),
        ]

    @needs(Need.SIGN_IN)
    async def all(self, request: web.Request) -> web.Response:
        members = self._context.surroundings(request).members
        return answer(request, [self._shape(description, members) for _, description in sorted(known().items())])

    @needs(Need.SIGN_IN)
    async def get(self, request: web.Request) -> web.Response:
        name = request.match_info["executor"]
        description = known().get(name)
        if description is None:
            meant = suggestion(name[:80], known())
            raise Problem(404, f"there is no executor {name[:80]!r}{meant}: GET /v1/executors lists them")
        return answer(request, self._shape(description, self._context.surroundings(request).members))

    def _shape(self, executor: Description, members: Sequence[Member]) -> ExecutorShape:
        nodes = [node.name for node in members if node.alive and node.can_run(executor.name)]
        return ExecutorShape(**asdict(plugin_shape(executor)), nodes=sorted(nodes))
