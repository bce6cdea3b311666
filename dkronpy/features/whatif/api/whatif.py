"""POST /v1/whatif: what a change to jobs, calendars or nodes would do to the runs of a period. Writes nothing."""

import time
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from typing import Annotated, Any, Final, cast

import msgspec
from aiohttp.web import Request
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.known_names import ANY_NAMES
from dkronpy.api.base.parameters import InBody
from dkronpy.api.base.requests import as_object
from dkronpy.api.base.responses import parse_field
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp, one_of
from dkronpy.api.jobs.admission import FILE_FIELDS, Door
from dkronpy.api.jobs.apply import BULK_SCHEMAS, preview_exclusions, read_bulk_json
from dkronpy.api.jobs.apply_plan import after_renames
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.doors import admit_all
from dkronpy.api.jobs.validation import MAX_ERRORS
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.planner.placement.targeting import expected_members
from dkronpy.core.planner.timing.exclusions import Exclusions
from dkronpy.core.planner.timing.fires import is_follow_up, readable_schedule
from dkronpy.core.schedule import Schedule
from dkronpy.core.schedule.base import END_OF_SCHEDULES_NS
from dkronpy.core.schedule.zones import add_time_offsets, get_zone
from dkronpy.core.values.fields import SpecError, parse_document
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import DAY, SECOND, TimeNs
from dkronpy.features.whatif.forecast.absences import NodeAbsence, NodeAvailability
from dkronpy.features.whatif.forecast.comparison import BusyMinute, ChangedRuns, Scenario, ScenarioComparison
from dkronpy.features.whatif.forecast.fire_series import Effect, EffectExample
from dkronpy.features.whatif.model import WhatIfRequest
from dkronpy.storage.catalog.job_names import is_spent
from dkronpy.util.time_slices import TimeSlicer, cooperatively
from dkronpy.util.work import IncrementalWork

DEFAULT_DAYS: Final = 31
MAX_DAYS: Final = 366
CHANGED_JOBS_SECONDS: Final = 8.0
"""How long the fires of the changed jobs are searched."""
OTHER_JOBS_SECONDS: Final = 2.0
"""How long the fires of all other jobs are searched, which are only needed for the busiest minutes."""
_TIMING_EFFECTS: Final = frozenset({Effect.ADDED, Effect.REMOVED, Effect.MOVED})
_SCHEMAS: Final = BULK_SCHEMAS | {"away.nodes": {"minItems": 1}}
_WhatIfBody = Annotated[object, InBody(WhatIfRequest, read_bulk_json, required=True, adjust=_SCHEMAS)]


class WhatIfExampleSchema(msgspec.Struct, frozen=True, gc=False):
    """Runs that a change concerns. Times are on the clock of the job's zone."""

    effect: Effect
    time: Timestamp
    """When the first of them is due. If some of a minute's fires come or go, it is the first fire of that minute."""
    runs: int
    to: Timestamp | UnsetType
    """`moved`: the new time. `waiting`: when a node is back."""


class WhatIfShiftSchema(msgspec.Struct, frozen=True, gc=False):
    """By how many seconds runs move. Negative is earlier."""

    least: float
    most: float


class WhatIfJobSchema(msgspec.Struct, frozen=True):
    """What happens to the scheduled runs of a job."""

    name: str
    before: int
    """How many runs are due in the period."""
    after: int
    """How many would be, including those that get no node."""
    effects: dict[Effect, int]
    """The number of runs that each effect concerns."""
    shift: WhatIfShiftSchema | UnsetType
    examples: list[WhatIfExampleSchema]
    """The first three of each effect, in the order of time."""


class WhatIfDependentSchema(msgspec.Struct, frozen=True):
    """A job that would run differently after its parents. Its runs are not counted: they depend on their results."""

    name: str
    parents: Sequence[str]
    """The parents whose runs change."""
    changed: bool
    """Whether the job's own conditions change: it is new, deleted or disabled, or has other parents or calendars."""
    nodes: Annotated[str, one_of(Effect.ELSEWHERE, Effect.FEWER_NODES, Effect.NO_NODE)] | None
    """The worst that a lack of nodes does to a run, if one is due then."""


class BusyMinuteSchema(msgspec.Struct, frozen=True, gc=False):
    """The start of a minute, and how many runs of all jobs are due in it."""

    time: Timestamp
    before: int
    after: int


class BusiestSchema(msgspec.Struct, frozen=True):
    """The minutes with most runs, before and after the change. Of equal ones, the earliest come first."""

    to: Timestamp
    """Up to when minutes were counted. With very many different schedules, this is before the end of the period."""
    before: list[BusyMinuteSchema]
    after: list[BusyMinuteSchema]


class WhatIfShadowsSchema(msgspec.Struct, frozen=True):
    """What the change would do to shadows once they are cut over. Until then, they start no runs."""

    jobs: list[WhatIfJobSchema]
    dependents: list[WhatIfDependentSchema]


class WhatIfSchema(msgspec.Struct, frozen=True, rename={"start": "from"}):
    """What a change would do to the runs from `from` until just before `to`."""

    start: Timestamp
    to: Timestamp
    complete: bool
    """False if the whole period was too much work, so that `to` is earlier than was asked. Ask again from there."""
    effects: dict[Effect, int]
    """The sums of all jobs."""
    jobs: list[WhatIfJobSchema]
    """The jobs whose scheduled runs change, by name."""
    dependents: list[WhatIfDependentSchema]
    busiest: BusiestSchema | UnsetType
    """Missing if no run comes, goes or moves."""
    shadows: WhatIfShadowsSchema | UnsetType
    """Missing if the change concerns no shadow. The other fields leave shadows out."""


def describe_busiest(end: TimeNs, before: Sequence[BusyMinute], after: Sequence[BusyMinute]) -> BusiestSchema:
    def describe(minutes: Sequence[BusyMinute]) -> list[BusyMinuteSchema]:
        return [BusyMinuteSchema(format_rfc3339(minute.time), minute.before, minute.after) for minute in minutes]

    return BusiestSchema(format_rfc3339(end), describe(before), describe(after))


def _build_rows(before: Scenario, after: Scenario, jobs: list[ChangedRuns]) -> IncrementalWork[list[WhatIfJobSchema]]:
    items: list[WhatIfJobSchema] = []
    for name, runs_before, runs_after, effects in jobs:
        old, new = (readable_schedule(job) if (job := each.jobs.get(name)) else None for each in (before, after))
        sample = sorted(example for examples in effects.examples.values() for example in examples)
        shift = UNSET if effects.shifts is None else WhatIfShiftSchema(*(ns / SECOND for ns in effects.shifts))
        examples = [_describe_example(example, old, new) for example in sample]
        counts = {effect: effects.counts.get(effect, 0) for effect in Effect}
        items.append(WhatIfJobSchema(name, runs_before, runs_after, counts, shift, examples))
        yield
    return items


def _split_off_shadows[Row: (WhatIfJobSchema, WhatIfDependentSchema)](
    rows: Iterable[Row], forecast: ScenarioComparison
) -> tuple[list[Row], list[Row]]:
    """Return the rows of the jobs that run, and those of shadows."""
    running: list[Row] = []
    shadows: list[Row] = []
    for row in rows:
        (shadows if forecast.stays_shadow(row.name) else running).append(row)
    return running, shadows


def _describe_example(example: EffectExample, old: Schedule | None, new: Schedule | None) -> WhatIfExampleSchema:
    time = _format_local(old if example.effect in (Effect.REMOVED, Effect.MOVED) else new, example.time)
    to = UNSET if example.to is None else _format_local(new, example.to)
    return WhatIfExampleSchema(example.effect, time, example.runs, to)


def _format_local(schedule: Schedule | None, time: TimeNs) -> str:
    return format_rfc3339(time) if schedule is None else schedule.zone.at(time).isoformat()


class WhatIfRoutes(ContextResource, tag="jobs"):
    def __init__(self, context: ApiContext) -> None:
        super().__init__(context)
        self._slicer = TimeSlicer()

    @route("POST /v1/whatif", Permission.VIEW)
    async def what_if(self, request: Request, body: _WhatIfBody) -> WhatIfSchema:
        """Show what a change to jobs, calendars or nodes would do to the runs of a period. Writes nothing.

        All changes apply together. The result only concerns jobs that the caller may see.

        jobs: New jobs and new versions.
        calendars: New calendars and new versions, by name. As in `PUT /v1/calendars/{calendar}`.
        timezone: The zone of the jobs that have none, in place of the servers'.
        away: Nodes that are out of service. By default from the start of the period, and for good.
        from: The default and the earliest is now.
        to: At most 366 days after `from`. By default 31 days after it, or at the end of `away` if that is later.
        busiest: How many of the busiest minutes to return."""
        spec = _parse_request(as_object(body))
        members = await self._relevant_members(request)
        start, end = _resolve_period(spec, self._now())
        fleet = NodeAvailability(members, self._mirror.drains, _resolve_absences(spec, members, start, end))
        before, after = await self._build_scenarios(request, spec)
        proposed = cooperatively(after.jobs.values())
        uncompiled = [job async for job in proposed if spec.calendars or job is not before.jobs.get(job.name)]
        await self._mirror.compiler.compile(uncompiled, after.exclusions)
        forecast = ScenarioComparison(before, after, fleet, start, end)
        changed = await self._slicer.run(forecast.compare_jobs(_make_time_limit(request, CHANGED_JOBS_SECONDS)))
        affected = await self._slicer.run(forecast.find_affected_dependents(changed))
        rows = await self._slicer.run(_build_rows(before, after, changed))
        jobs, shadow_jobs = _split_off_shadows(rows, forecast)
        dependents, shadow_dependents = _split_off_shadows((WhatIfDependentSchema(*job) for job in affected), forecast)
        busiest: BusiestSchema | None = None
        if spec.busiest and any(job.effects[effect] for job in jobs for effect in _TIMING_EFFECTS):
            counting = forecast.find_busiest_minutes(spec.busiest, _make_time_limit(request, OTHER_JOBS_SECONDS))
            busiest = describe_busiest(*await self._slicer.run(counting))
        return WhatIfSchema(
            start=format_rfc3339(start),
            to=format_rfc3339(forecast.end),
            complete=forecast.end == end,
            effects={effect: sum(row.effects[effect] for row in jobs) for effect in Effect},
            jobs=jobs,
            dependents=dependents,
            busiest=busiest or UNSET,
            shadows=WhatIfShadowsSchema(shadow_jobs, shadow_dependents) if shadow_jobs or shadow_dependents else UNSET,
        )

    async def _relevant_members(self, request: Request) -> Sequence[Member]:
        """Return the nodes that the caller may see, and the hidden nodes on which the caller's stored jobs run."""
        members = self._cluster.members()
        seen = self._context.scope(request).members
        if len(seen) == len(members):
            return members
        jobs = cooperatively(stored.value for stored in self._context.jobs(request))
        choices = {(tuple(job.tags.items()), job.executor, job.executor_config.get("su", "")) async for job in jobs}
        names = {member.name for member in seen}
        for tags, executor, su in choices:
            matching = expected_members(dict(tags), members)
            names.update(member.name for member in matching if not member.refusal(executor, {"su": su}))
        return [member for member in members if member.name in names]

    async def _build_scenarios(self, request: Request, spec: WhatIfRequest) -> tuple[Scenario, Scenario]:
        """Return the visible jobs and the calendars, as they are and as they would be. Raises SpecError."""
        context = self._context
        visibility = self._visibility_of(request)
        calendars = (context.calendars.keys() | spec.calendars.keys()) - {*spec.deleted_calendars}
        known = ANY_NAMES._replace(calendars=calendars)
        door = Door(Dialect.OWN, known, self._now(), visibility, other_fields=FILE_FIELDS, removed=spec.deleted_jobs)
        checked = (await admit_all(spec.jobs, door)).plans
        current = await context.compiled_definitions(request)
        new_names = {plan.former_name: name for name, plan in checked.items() if plan.former_name}
        finished = [name async for name, job in cooperatively(current.items()) if is_spent(self._mirror, job)]
        spent = {new_names.get(name, name) for name in finished}
        if new_names:
            renamed = (after_renames(job, new_names) for job in current.values())  # A new name alone changes no run.
            current = {job.name: job async for job in cooperatively(renamed)}
        before = Scenario(current, context.exclusions, spent)
        errors = [
            *_deletion_errors("job", spec.deleted_jobs, before.jobs, checked),
            *_deletion_errors("calendar", spec.deleted_calendars, context.calendars, spec.calendars),
        ]
        if errors:
            raise SpecError(errors[:MAX_ERRORS])
        records = (await preview_exclusions(context, spec.calendars)).records
        jobs = {**before.jobs, **{name: each.job for name, each in checked.items()}}
        for name in spec.deleted_jobs:
            jobs.pop(name, None)
        if spec.timezone:
            jobs = {
                name: job if job.timezone else replace(job, timezone=spec.timezone)
                async for name, job in cooperatively(jobs.items())
            }
        exclusions = Exclusions({name: records[name] for name in records.keys() & calendars})
        renewed = {name for name in spent & checked.keys() if is_follow_up(current.get(name), jobs[name])}
        return before, Scenario(jobs, exclusions, spent - renewed)


def _make_time_limit(request: Request, seconds: float) -> Callable[[], bool]:
    """Return a function that tells whether to go on: for this long, and only while the client waits."""
    until = time.monotonic() + seconds
    return lambda: time.monotonic() < until and request.transport is not None


def _parse_request(body: dict[str, Any]) -> WhatIfRequest:
    """Read the body. Times without an offset are in the cluster's zone. Raises SpecError."""
    if isinstance(body.get("away"), list):
        away = cast("list[object]", body["away"])
        body["away"] = [_with_times(each, f"away.{index}.") for index, each in enumerate(away)]
    spec = parse_document(WhatIfRequest, _with_times(body, ""))
    if spec.timezone:
        parse_field("timezone", get_zone, spec.timezone)
    return spec


def _with_times(data: Any, path: str) -> Any:
    """Return an object with its `from` and `to` in RFC 3339. Raises SpecError."""
    if not isinstance(data, dict):
        return data
    try:
        times: Any = add_time_offsets({key: data[key] for key in ("from", "to") if key in data})
    except SpecError as error:
        raise SpecError([(path + field, message) for field, message in error.errors]) from None
    return data | times


def _resolve_period(spec: WhatIfRequest, now: TimeNs) -> tuple[TimeNs, TimeNs]:
    """Return the period, from the next second at the earliest. By default it covers the absences. Raises SpecError."""
    start = max(spec.start or 0, now - now % SECOND + SECOND)
    latest = min(start + MAX_DAYS * DAY, END_OF_SCHEDULES_NS)
    end = spec.end
    if end is None:
        end = min(max([start + DEFAULT_DAYS * DAY, *(each.end or 0 for each in spec.away)]), latest)
    if end <= start:
        raise SpecError([("to", f"must be after {format_rfc3339(start)}: the period lies in the future")])
    if end > latest:
        raise SpecError([("to", f"must be {format_rfc3339(latest)} or earlier: a period has at most {MAX_DAYS} days")])
    return start, end


def _resolve_absences(spec: WhatIfRequest, members: Sequence[Member], start: TimeNs, end: TimeNs) -> list[NodeAbsence]:
    """Return when which nodes are away. Raises SpecError."""
    known = {member.name for member in members}
    absences = [
        NodeAbsence(frozenset(one.nodes), one.start or start, one.end or END_OF_SCHEDULES_NS) for one in spec.away
    ]
    errors: list[tuple[str, str]] = []
    for index, (nodes, since, until) in enumerate(absences):
        if unknown := nodes - known:
            errors.append((f"away.{index}.nodes", f"there is no node {min(unknown)!r}: dkron node list shows them"))
        if until <= max(since, start):
            errors.append((f"away.{index}.to", f"must be after {format_rfc3339(max(since, start))}"))
        elif since >= end:
            message = f"is after the period, which ends at {format_rfc3339(end)}: set a later to"
            errors.append((f"away.{index}.from", message))
    if errors:
        raise SpecError(errors)
    return absences


def _deletion_errors(
    kind: str, names: Sequence[str], existing: Container[str], written: Container[str]
) -> Iterator[tuple[str, str]]:
    for index, name in enumerate(names):
        if name not in existing:
            yield f"deleted_{kind}s.{index}", f"there is no {kind} {name!r}"
        elif name in written:
            yield f"deleted_{kind}s.{index}", f"{name!r} is also among the {kind}s: either change it or delete it"
