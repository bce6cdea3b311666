"""/v1/groups: concurrency groups, which limit how many runs of several jobs are in flight at once."""

from operator import attrgetter
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.access import author_of
from dkronpy.api.base.describe import NULLABLE_STRING, STRING, JsonObject, object_of
from dkronpy.api.base.parameters import NOTE_SCHEMA, InBody, InPath, parse_note, validate_count
from dkronpy.api.base.query import TakeFlag
from dkronpy.api.base.responses import HttpError, JsonResponse, invalid, parse_field, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Int64, RunId, Timestamp, time_or_null
from dkronpy.api.base.visibility import Visibility
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.records import MAX_SLOTS, ConcurrencyGroup
from dkronpy.core.model.runs.execution import Execution, Reason
from dkronpy.core.values.fields import check_group_name
from dkronpy.core.values.scalars import as_int

_GroupName = Annotated[str, InPath({**STRING, "pattern": "^[- A-Za-z0-9_+.:@]{1,64}$"})]
_MAX_SCHEMA: Final = {"type": "integer", "minimum": 1, "maximum": MAX_SLOTS, "default": 1}
_PER_NODE_SCHEMA: Final = {"type": "boolean", "default": False}
_BODY_SCHEMA: Final = object_of(
    name=NULLABLE_STRING, max=_MAX_SCHEMA, per_node=_PER_NODE_SCHEMA, description=NOTE_SCHEMA
)
_Runs = dict[tuple[str, int], Execution]
"""One execution of each run, by the job's name and the run's id."""


class GroupUseSchema(msgspec.Struct, frozen=True):
    """A run that holds a slot or waits for one."""

    job: str
    group: Int64
    run_id: RunId
    since: Timestamp | None
    """When it was decided."""


class ConcurrencyGroupSchema(msgspec.Struct, frozen=True):
    """A concurrency group. Its lists only have the runs of jobs that your roles show."""

    name: str
    max: int
    """How many runs may be in flight at once."""
    per_node: bool
    """Whether `max` applies on each node, instead of in the whole cluster."""
    description: str
    defined: bool
    """False if imported or older jobs name the group but it has no definition. It then allows one run."""
    updated_at: Timestamp | None
    updated_by: str
    source: str
    """The directory on the servers that defines it. Only its files can change it. Empty: none."""
    removed_from: str
    """The directory on the servers from which it was removed, at `updated_at`. Empty: none."""
    running: list[GroupUseSchema]
    waiting: list[GroupUseSchema]
    running_count: int
    """How many runs hold a slot, including those of jobs that your roles don't show."""
    waiting_count: int
    """How many runs wait for a slot, including those of jobs that your roles don't show."""


_GroupBody = Annotated[JsonObject, InBody(_BODY_SCHEMA, ignored=ConcurrencyGroupSchema.__struct_fields__)]


class GroupRoutes(ContextResource, tag="groups"):
    @route("GET /v1/groups", Permission.SIGN_IN)
    async def groups(self, request: Request) -> list[ConcurrencyGroupSchema]:
        """All concurrency groups that are defined or that jobs name. Sorted by name."""
        visibility = self._visibility_of(request)
        runs = self._find_runs()
        return [self._describe(name, visibility, *runs) for name in sorted(self._visible_names(visibility))]

    @route("GET /v1/groups/{group}", Permission.SIGN_IN, versioned="groups")
    async def group(self, request: Request, name: _GroupName) -> ConcurrencyGroupSchema:
        """A concurrency group, the runs that hold its slots, and the runs that wait."""
        visibility = self._visibility_of(request)
        if name not in self._visible_names(visibility):
            raise _no_group(name)
        return self._describe(name, visibility, *self._find_runs())

    @route("PUT /v1/groups/{group}", Permission.EDIT_ALL, errors=[409, 503, 507], versioned="groups")
    async def define_group(
        self, request: Request, name: _GroupName, body: _GroupBody, take: TakeFlag
    ) -> JsonResponse[ConcurrencyGroupSchema]:
        """Create or change a concurrency group. A higher limit takes effect at once. With a lower limit, runs keep the
        slots that they hold.

        name: If given, the name in the path.
        per_node: Count on each node, instead of in the whole cluster. Runs in flight keep the old way of counting.
        200: The group, as changed.
        201: The new group."""
        parse_field("name", check_group_name, name)
        if body.get("name") not in (None, name):
            raise invalid("name", f"must be {name!r}, as in the path")
        slots = validate_count("max", as_int(body.get("max", 1)), MAX_SLOTS)
        description = parse_field("description", parse_note, body.get("description"))
        if not isinstance(per_node := body.get("per_node", False), bool):
            raise invalid("per_node", "must be true or false")
        created = await self._catalog.groups.define(
            name, slots, description, by=author_of(request), take=take, per_node=per_node
        )
        group = self._describe(name, self._visibility_of(request), *self._find_runs())
        return respond(request, group, status=201 if created else 200)

    @route("DELETE /v1/groups/{group}", Permission.EDIT_ALL, errors=[409, 503, 507], versioned="groups")
    async def undefine_group(self, request: Request, name: _GroupName, take: TakeFlag) -> ConcurrencyGroupSchema:
        """Delete a concurrency group that no job names. Returns the group as it was."""
        group = self._describe(name, self._visibility_of(request), *self._find_runs())
        if not await self._catalog.groups.undefine(name, by=author_of(request), take=take):
            raise _no_group(name)
        return group

    def _visible_names(self, visibility: Visibility) -> set[str]:
        """Return the names of the groups that are defined for the caller's use, or that a visible job names."""
        scope = self._context.scope_of(visibility)
        return {*filter(scope.sees_group, self._mirror.concurrency_groups), *scope.named_groups}

    def _find_runs(self) -> tuple[dict[str, _Runs], dict[str, _Runs]]:
        """Return the runs that hold a slot and the runs that wait for a slot, by concurrency group."""
        holding: dict[str, _Runs] = {}
        waiting: dict[str, _Runs] = {}
        for execution in self._mirror.in_flight():
            run = (execution.job, execution.run_id)
            if execution.occupies_node_slots or (execution.awaits_slot and execution.reason == Reason.GROUP_FULL):
                for name in execution.node_groups:
                    (waiting if execution.awaits_slot else holding).setdefault(name, {})[run] = execution
            if execution.concurrency_group:
                holding.setdefault(execution.concurrency_group, {})[run] = execution
            elif (
                execution.is_waiting
                and not execution.awaits_approval
                and (job := self._mirror.jobs.get(execution.job)) is not None
            ):
                for name in job.value.concurrency_groups:
                    waiting.setdefault(name, {})[run] = execution
        return holding, waiting

    def _describe(
        self, name: str, visibility: Visibility, holding: dict[str, _Runs], waiting: dict[str, _Runs]
    ) -> ConcurrencyGroupSchema:
        found = self._mirror.concurrency_groups.get(name)
        group = ConcurrencyGroup() if found is None else found.value
        running = holding.get(name, {})
        queued = waiting.get(name, {})
        return ConcurrencyGroupSchema(
            name=name,
            max=group.max,
            per_node=group.per_node,
            description=group.description,
            defined=found is not None,
            updated_at=time_or_null(group.since),
            updated_by=group.by,
            source=group.source,
            removed_from=group.removed_from,
            running=_describe_runs(running, visibility),
            waiting=_describe_runs(queued, visibility),
            running_count=len(running),
            waiting_count=len(queued),
        )


def _describe_runs(found: _Runs, visibility: Visibility) -> list[GroupUseSchema]:
    oldest_first = sorted(found.values(), key=attrgetter("decided"))
    visible = (run for run in oldest_first if visibility.unlimited or run.job in visibility.jobs)
    return [GroupUseSchema(run.job, run.run_id, str(run.run_id), time_or_null(run.decided)) for run in visible]


def _no_group(name: str) -> HttpError:
    return HttpError(404, f"there is no concurrency group {name[:200]!r}: GET /v1/groups lists them")
