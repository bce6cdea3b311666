"""GET /v1/nodes/{node}/impact: the jobs that lack nodes while one node is out of service."""

import heapq
from collections import defaultdict

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.job_json import NEVER
from dkronpy.api.base.parameters import ExistingNode
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp, time_or_null
from dkronpy.api.cluster.nodes import JobLimit
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member, MemberStatus
from dkronpy.core.planner.missing_nodes import max_node_wait
from dkronpy.core.planner.timing.fires import ON_TIME_TOLERANCE_NS, readable_schedule
from dkronpy.core.schedule.base import END_OF_SCHEDULES_NS
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.features.whatif.forecast.absences import NodeAbsence, NodeAvailability
from dkronpy.features.whatif.forecast.fire_series import Effect
from dkronpy.storage.catalog.job_names import is_spent
from dkronpy.storage.catalog.versions import find_head
from dkronpy.util.time_slices import cooperatively


class ImpactedJobSchema(msgspec.Struct, frozen=True, gc=False):
    """A job that needs a node."""

    name: str
    next: Timestamp | None
    """Its next fire."""
    wait: float
    """For how many seconds a run waits if all its nodes are drained or down. Then it is missed."""


class NodeImpactSchema(msgspec.Struct, frozen=True):
    """The jobs that lack nodes if one node is out of service and all others stay as they are, sorted by their next
    fire. Disabled jobs and shadows don't count."""

    no_node: list[ImpactedJobSchema]
    """Jobs that no other node can run."""
    no_node_total: int
    fewer_nodes: list[ImpactedJobSchema]
    """Jobs that run on fewer nodes than their tags ask for."""
    fewer_nodes_total: int


class NodeImpactRoutes(ContextResource, tag="cluster"):
    @route("GET /v1/nodes/{node}/impact", Permission.SIGN_IN)
    async def node_impact(self, request: Request, limit: JobLimit, member: ExistingNode) -> NodeImpactSchema:
        """The jobs that have no node, or fewer, while this one is drained, down or gone.

        limit: The most jobs in each list.
        200: The jobs. They are the same whether the node is in service or not."""
        fleet = self._fleet_without(member)
        lacking = defaultdict[Effect, list[tuple[int, str, Job]]](list)
        async for stored in cooperatively(await self._context.compiled_jobs(request)):
            job = stored.value
            head = find_head(self._mirror, job) or job
            if not (job.disabled or head.disabled or job.shadow or is_spent(self._mirror, head)):
                for shortage in fleet.shortages(job, job):
                    due = self._context.job_json.next_fire(self._mirror.jobs.get(head.name, stored))
                    lacking[shortage.effect].append((due or NEVER, job.name, job))

        def first(effect: Effect) -> tuple[list[ImpactedJobSchema], int]:
            jobs = lacking[effect]
            return [_describe(job, due) for due, _, job in heapq.nsmallest(limit, jobs)], len(jobs)

        return NodeImpactSchema(*first(Effect.NO_NODE), *first(Effect.FEWER_NODES))

    def _fleet_without(self, absent: Member) -> NodeAvailability:
        """Return the nodes for a forecast in which this node, whatever its real state, goes out of service for good."""
        others = (member for member in self._cluster.members() if member.name != absent.name)
        members = [absent.with_status(MemberStatus.ALIVE), *others]
        absence = NodeAbsence(frozenset({absent.name}), 0, END_OF_SCHEDULES_NS)
        return NodeAvailability(members, self._mirror.drains.keys() - {absent.name}, [absence])


def _describe(job: Job, due: TimeNs) -> ImpactedJobSchema:
    fire = None if due == NEVER else due
    wait = max_node_wait(job, readable_schedule(job), fire)
    return ImpactedJobSchema(job.name, time_or_null(fire), wait / SECOND if wait > ON_TIME_TOLERANCE_NS else 0)
