"""The routes that list the nodes, and the executors that they can run."""

from collections import Counter
from collections.abc import Sequence
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request
from msgspec.structs import asdict

from dkronpy.api.base.parameters import ExistingNode, PathText
from dkronpy.api.base.query import QueryEntries, QueryText, integer, with_default
from dkronpy.api.base.responses import HttpError
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import (
    Connection,
    DrainSchema,
    NodeLimitsSchema,
    StatusText,
    Timestamp,
    describe_absence,
    describe_connection,
    describe_drain,
    describe_limits,
)
from dkronpy.api.base.visibility import Visibility
from dkronpy.cluster.config.keys import did_you_mean
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.options.executors import known_executors
from dkronpy.core.options.options import OptionType, PluginDescription
from dkronpy.core.planner.placement.targeting import capable_members, matching_node_names
from dkronpy.core.values.times import format_rfc3339
from dkronpy.util.net.hosts import join_host_port
from dkronpy.util.time_slices import cooperatively

# ---- /v1/nodes: the nodes, the number of their executions, and the jobs that can run on them.

MAX_LISTED_JOBS: Final = 1000
JobLimit = Annotated[int, with_default(integer(1, MAX_LISTED_JOBS), 100)]


class RevocationSchema(msgspec.Struct, frozen=True, gc=False):
    """Who ended the access of an agent that dials out, and when."""

    since: Timestamp
    by: str
    removed: bool
    """Whether it was only removed, so that the token of its fleet still works."""


class NodeSchema(msgspec.Struct, frozen=True, gc=False):
    """A node, and the number of its executions."""

    name: str
    address: str
    """Its gossip address, or the host from which it dials out."""
    status: StatusText
    connection: Connection
    away_since: Timestamp | None
    server: bool
    leader: bool
    version: str
    tags: dict[str, str]
    drained: DrainSchema | None
    revoked: RevocationSchema | None
    limits: NodeLimitsSchema | None
    running: int
    """Executions that run on it."""
    ordered: int
    """Executions that were sent to the node and have not started."""


class NodeWithJobsSchema(NodeSchema, frozen=True, gc=False):
    """A node, and the jobs that can run on it."""

    jobs: list[str]
    jobs_total: int


class NodeRoutes(ContextResource, tag="cluster"):
    @route("GET /v1/nodes", Permission.SIGN_IN)
    async def nodes(self, request: Request, tags: QueryEntries, executor: QueryText, su: QueryText) -> list[NodeSchema]:
        """The nodes, with the number of executions on each. Sorted by name.

        tags: Only nodes on which a job with these tags could run now, as in `tags[role]=web:1`.
        executor: Leaves out the nodes whose limits forbid jobs with this executor.
        su: With `executor=shell`, the job's user. The default is the agent's user."""
        members = sorted(self._context.scope(request).members, key=lambda member: member.name)
        if tags:
            picked = set(matching_node_names(dict(tags), self._undrained(members)))
            members = [member for member in members if member.name in picked]
        if executor:
            members = [member for member in members if not member.refusal(executor, {"su": su})]
        return self._describe_nodes(members, self._visibility_of(request))

    @route("GET /v1/nodes/{node}", Permission.SIGN_IN)
    async def node(self, request: Request, limit: JobLimit, member: ExistingNode) -> NodeWithJobsSchema:
        """A node, and the jobs that can run on it.

        limit: The most jobs to list."""
        candidates = self._undrained([member])
        jobs = cooperatively(stored.value for stored in self._context.jobs(request))
        fitting = [job.name async for job in jobs if matching_node_names(job.tags, capable_members(job, candidates))]
        (node,) = self._describe_nodes([member], self._visibility_of(request))
        return NodeWithJobsSchema(**asdict(node), jobs=fitting[:limit], jobs_total=len(fitting))

    def _undrained(self, members: list[Member]) -> list[Member]:
        return [member for member in members if member.name not in self._mirror.drains]

    def _describe_revocation(self, member: Member) -> RevocationSchema | None:
        enrolments = self._catalog.enrolments
        ended = enrolments.revocations.get(member.name)
        if ended is None or not member.dials_out or enrolments.find(member.name):
            return None
        return RevocationSchema(format_rfc3339(ended.since), ended.by, ended.is_retired)

    def _describe_nodes(self, members: list[Member], visibility: Visibility) -> list[NodeSchema]:
        visible = (run for run in self._mirror.in_flight() if visibility.unlimited or run.job in visibility.jobs)
        counts = Counter((execution.node, execution.state) for execution in visible)
        leader = self._cluster.leader()
        return [
            NodeSchema(
                name=member.name,
                address=member.addr if member.dials_out else join_host_port(member.addr, member.port),
                connection=describe_connection(member),
                away_since=describe_absence(member, self._mirror),
                status=member.status.name.lower(),
                server=member.is_server,
                leader=member.name == leader,
                version=member.tags.get("version", ""),
                tags=member.tags,
                drained=describe_drain(self._mirror.drains.get(member.name)),
                revoked=self._describe_revocation(member),
                limits=describe_limits(member.limits),
                running=counts[member.name, ExecutionState.RUNNING],
                ordered=counts[member.name, ExecutionState.DISPATCHED],
            )
            for member in members
        ]


# ---- /v1/executors: what jobs can run, with the options of each, and where.


class ExecutorOptionSchema(msgspec.Struct, frozen=True):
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


class NotifierSchema(msgspec.Struct, frozen=True):
    """How a package sends notifications."""

    name: str
    description: str
    options: list[ExecutorOptionSchema]
    package: str
    """The package that it belongs to, with its version; empty if it comes with dkronpy."""


class ExecutorSchema(NotifierSchema, frozen=True):
    """What jobs can run."""

    nodes: list[str]
    """The nodes that can run it now."""


def describe_plugin(plugin: PluginDescription) -> NotifierSchema:
    """Return the fields that notifiers and executors have in common."""
    options = [ExecutorOptionSchema(**asdict(option)) for option in plugin.options]
    return NotifierSchema(plugin.name, plugin.description, options, plugin.package)


class ExecutorRoutes(ContextResource, tag="jobs"):
    @route("GET /v1/executors", Permission.SIGN_IN)
    async def executors(self, request: Request) -> list[ExecutorSchema]:
        """The executors that jobs can have, with their options and the nodes that can run them. Sorted by name."""
        members = self._context.scope(request).members
        return [self._describe(description, members) for _, description in sorted(known_executors().items())]

    @route("GET /v1/executors/{executor}", Permission.SIGN_IN)
    async def executor(self, request: Request, name: PathText) -> ExecutorSchema:
        """An executor.

        executor: The executor's name, such as `shell`."""
        description = known_executors().get(name)
        if description is None:
            hint = did_you_mean(name[:80], known_executors())
            raise HttpError(404, f"there is no executor {name[:80]!r}{hint}: GET /v1/executors lists them")
        return self._describe(description, self._context.scope(request).members)

    def _describe(self, executor: PluginDescription, members: Sequence[Member]) -> ExecutorSchema:
        nodes = [node.name for node in members if node.is_alive and node.can_run(executor.name)]
        return ExecutorSchema(**asdict(describe_plugin(executor)), nodes=sorted(nodes))
