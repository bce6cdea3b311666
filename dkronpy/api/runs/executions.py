"""The routes of executions. An execution is one attempt of a job's run on one node."""

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from typing import Annotated, Any, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base import responses
from dkronpy.api.base.access import author_of, caller, required_permission
from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.describe import ETAG, NEXT_CURSOR, STRING, Doc, HttpHeader, JobDocument, JsonObject, schema_ref
from dkronpy.api.base.parameters import Deferred, ExistingJob, JobName, PathText
from dkronpy.api.base.query import (
    FLAG,
    Alias,
    InQuery,
    QueryBoolean,
    QueryEntries,
    QueryFlag,
    QueryText,
    QueryTime,
    SortOrder,
    SwitchFlag,
    choice,
    comma_separated,
    integer,
    parse_choice,
    with_default,
)
from dkronpy.api.base.requests import etag
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import ExecutionSchema, describe_execution, without_output
from dkronpy.api.runs.last_lines import read_visible_last_lines
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.planner.missing_nodes import is_node_away
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import DurationNs, parse_duration
from dkronpy.storage.catalog.chain_runs import load_open_run
from dkronpy.storage.catalog.chains import list_heads
from dkronpy.storage.catalog.job_names import resolve_job_name, state_of
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.history.contract import ExecutionQuery, StoredOutput
from dkronpy.storage.history.rules import ENDED_STATES
from dkronpy.storage.history.search import SearchCriteria
from dkronpy.util.plain_text import join_names
from dkronpy.util.time_slices import cooperatively

DEFAULT_PAGE_EXECUTIONS: Final = 100
MAX_PAGE_EXECUTIONS: Final = 1000
DEFAULT_TAIL_BYTES: Final = 256_000
LONG_LIST_TAIL_BYTES: Final = 10_000
"""How many bytes of each output are included unless `output_size_limit` is given; the second is for longer lists."""
MAX_LIST_OUTPUT_BYTES: Final = 64 << 20
"""The most bytes of output in one list, of which each execution gets an equal share."""
CLEAR_TIMEOUT_SECONDS: Final = 5.0
"""If the leader takes longer to delete the executions, the response is 202."""
DEFAULT_DAYS: Final = 30
MAX_DAYS: Final = 365
_STARTED_STATES: Final = frozenset((ExecutionState.RUNNING, *ENDED_STATES))
"""The states of executions that their nodes have started, or tried to."""
_SORT_KEYS: Final[dict[str, Callable[[Execution], Any]]] = {
    "id": lambda e: (e.started or e.run_id, e.attempt, e.node),
    "started_at": lambda e: (e.started or e.run_id, e.attempt, e.node),
    "finished_at": lambda e: e.finished or 0,
    "group": lambda e: (e.run_id, e.attempt),
    "attempt": lambda e: e.attempt,
    "job_name": lambda e: e.job,
    "node_name": lambda e: e.node,
    "success": lambda e: e.success,
    "state": lambda e: e.state,
}


class DaySchema(msgspec.Struct, frozen=True):
    """The number of executions that ended on a day (UTC)."""

    date: Annotated[str, msgspec.Meta(extra_json_schema={"format": "date-time"})]
    success_count: int
    failed_count: int


class StatsSchema(msgspec.Struct, frozen=True):
    """The last days, oldest first."""

    stats: list[DaySchema]


def _parse_days(text: str) -> int:
    """Correct the number as Dkron does, instead of refusing it."""
    days = int(text) if text.isascii() and text.isdigit() and len(text) < 20 else 0
    return min(days or DEFAULT_DAYS, MAX_DAYS)


_DAYS_DOC: Final = Doc(f"More than {MAX_DAYS} counts as {MAX_DAYS}, and an invalid number as {DEFAULT_DAYS}.")
_StatsDays = Annotated[int, InQuery({"type": "integer"}, _parse_days), _DAYS_DOC]


def _parse_exit_code(text: str) -> int:
    if not (text.isascii() and text.removeprefix("-").isdigit() and len(text) < 10):
        raise ValueError("must be a whole number, or several separated by commas")
    return int(text)


_OUTPUT_LIMIT_DOC: Final = Doc(
    "Keep only the last bytes of each output, cut at a character. Default: 256,000 bytes, but 10,000 in lists with a "
    "`limit` beyond 100. All outputs together get at most 64 MiB, in equal shares. The route `output` has all of it."
)
OutputSizeLimit = Annotated[int | None, integer(), Alias("output_size_limit"), _OUTPUT_LIMIT_DOC]
DeferredLimit = Deferred[OutputSizeLimit]
LastLineFlag = Annotated[bool, with_default(FLAG, False), Doc("Include the last line of each output as `last_line`.")]
ExecutionId = Annotated[PathText, Doc("The execution's id, `{group}-{attempt}-{node}`, or its `external_id`.")]
MAX_RUN_ID: Final = 2**63 - 1
RUN_NUMBER_SCHEMA: Final[JsonObject] = {"type": "integer", "format": "int64", "minimum": 1}
_TOTAL: Final = HttpHeader("X-Total-Count", "The total number on all pages. Only in lists of a single job.")
_ExecutionPage = Annotated[responses.JsonResponse[list[ExecutionSchema]], _TOTAL, NEXT_CURSOR]


class _ExecutionFilters(msgspec.Struct, kw_only=True):
    sort: Annotated[str, choice(_SORT_KEYS), Alias("_sort")]
    """Sorts the executions within each page."""
    order: SortOrder = "DESC"
    limit: Annotated[int, integer(1, MAX_PAGE_EXECUTIONS)] = DEFAULT_PAGE_EXECUTIONS
    cursor: QueryText
    """The `X-Next-Cursor` of the page before."""
    output_limit: OutputSizeLimit
    last_line: LastLineFlag
    exit_code: Annotated[frozenset[int], comma_separated(integer(-99_999_999, 999_999_999).schema, _parse_exit_code)]
    """One exit code or several, separated by commas. Pages of a search by this, `trigger`, `late` or `output` may hold
    fewer than `limit`, or none, before the last one, which has no `X-Next-Cursor`; there is no `X-Total-Count`."""
    trigger: Annotated[frozenset[str], comma_separated(STRING, str)]
    """One type of trigger or several, separated by commas."""
    output: QueryText
    """A text that the stored output contains, without its colours and what a carriage return has overwritten. Case
    matters, unless you add `ignore_case`. Only output that the caller may see is searched."""
    ignore_case: SwitchFlag
    """Find `output` in upper and lower case, in any alphabet."""
    late: Annotated[DurationNs | None, InQuery({**STRING, "example": "5m"}, partial(parse_duration, years=True))]
    """Only first attempts of scheduled runs that started at least this long after they were due."""
    missed: QueryBoolean
    """Only the fires that should have run, whether missed or skipped for lack of a node (`true`), or all others."""
    tags: QueryEntries
    """Only executions of jobs that have these tags, as in `tags[role]=web:1`."""
    status: Annotated[
        frozenset[ExecutionState], comma_separated(schema_ref("State"), partial(parse_choice, ExecutionState))
    ]
    """One state or several, separated by commas."""
    run_id: Annotated[int | None, integer(0, MAX_RUN_ID, schema_ref("RunId"))]
    """Only the executions of this run."""
    group: Deferred[Annotated[int | None, integer(0, MAX_RUN_ID, RUN_NUMBER_SCHEMA | {"maximum": MAX_RUN_ID})]]
    """As `run_id`."""
    node: QueryText
    since: Deferred[QueryTime]
    """Earliest group, as a time."""
    until: Deferred[QueryTime]
    """Latest group, as a time."""


class ExecutionRoutes(ContextResource, tag="executions"):
    @route("GET /v1/jobs/{job}/executions", Permission.VIEW, errors=[503])
    async def list_job_executions(
        self, request: Request, stored: ExistingJob, filters: _ExecutionFilters, skipped: QueryFlag = False
    ) -> _ExecutionPage:
        """The job's executions, newest first.

        As in Dkron, these are the executions that run or have ended, and each has a `started_at`: one that failed
        before its node reported a start has the time when it ended. With `skipped` or `status`, the list is that of
        `/v1/executions?job=NAME`.

        skipped: Also lists fires that were skipped or missed, and runs that have not started yet (`queued`,
            `dispatched`)."""
        return await self._list(request, filters, stored.value.name, started=not skipped)

    @route("GET /v1/executions", Permission.VIEW, errors=[404, 503])
    async def list_executions(self, request: Request, job: QueryText, filters: _ExecutionFilters) -> _ExecutionPage:
        """The executions of all jobs, or of the one that `job` names, newest first."""
        return await self._list(request, filters, resolve_job_name(self._mirror, job) if job else None)

    @route("GET /v1/jobs/{job}/executions/{execution}", Permission.VIEW, errors=[503])
    async def get_execution(
        self, request: Request, name: JobName, id: ExecutionId, limit: DeferredLimit
    ) -> ExecutionSchema:
        """An execution."""
        return await self._describe(request, await require_execution(self._context, request, name, id), limit())

    @route("GET /v1/executions/{execution}", Permission.VIEW, errors=[503])
    async def find_execution(self, request: Request, id: ExecutionId, limit: DeferredLimit) -> ExecutionSchema:
        """The execution with this id, whatever its job.

        409: Several jobs have an execution with this id. The error names them."""
        found = await self._executions.find(id, jobs=self._visibility_of(request).names_or_deleted)
        matches = [
            one for one in found if await allows_run(self._context, request, Permission.VIEW, one.job, one.run_id)
        ]
        if not matches:
            raise responses.no_execution(id)
        if len(jobs := sorted({execution.job for execution in matches})) > 1:
            detail = f"several jobs have an execution {id[:200]!r}, so name the job: {join_names(jobs)}"
            raise responses.HttpError(409, detail)
        return await self._describe(request, matches[0], limit())

    async def _describe(self, request: Request, execution: Execution, limit: int | None) -> ExecutionSchema:
        shown = await allows_run(self._context, request, Permission.OUTPUT, execution.job, execution.run_id)
        (result,) = await describe_with_output(self._context, request, [execution], output_tail(limit, 1), shown=shown)
        return result

    @route("GET /v1/busy", Permission.VIEW, errors=[503])
    async def busy(self, request: Request) -> responses.CountedList[ExecutionSchema]:
        """The running executions in the whole cluster, oldest first."""
        running = [run for run in self._mirror.in_flight() if run.state is not ExecutionState.QUEUED]
        jobs = cooperatively({run.job for run in running})
        visible = {job async for job in jobs if await allows_run(self._context, request, Permission.VIEW, job)}
        running = [run for run in running if run.job in visible]
        running.sort(key=lambda execution: (execution.started or execution.run_id, execution.job))
        return await responses.respond_counted(request, running, lambda run: describe_execution(run, None))

    @route("POST /v1/jobs/{job}/executions/{execution}/kill", Permission.RUN, errors=[409, 503, 507])
    async def kill_execution(self, request: Request, name: JobName, id: ExecutionId) -> ExecutionSchema:
        """End an execution by sending TERM to its whole process group, and KILL after its grace period. Returns the
        execution. It may not have ended yet.

        An execution that has not started is ended too, and no retry follows. The job may have been deleted."""
        execution = await require_execution(self._context, request, name, id)
        if execution.state.is_final:
            raise responses.HttpError(409, f"the execution has already ended: {execution.state}")
        if execution.reported:
            raise responses.HttpError(409, f"the execution runs on {execution.node}, outside the cluster: end it there")
        if execution.steps is not None and execution.steps.stop:
            steps = filter(
                self._visibility_of(request).sees, load_open_run(self._mirror, execution).list_owed_handlers()
            )
            if (handler := next(steps, None)) is not None:
                fix = f"to end that as well, use dkron job kill {handler}"
                raise responses.HttpError(409, f"the run was killed before, and waits for {handler}: {fix}")
        await self._catalog.requests.kill(execution.key, by=author_of(request))
        return describe_execution(execution, None)

    @route("DELETE /v1/jobs/{job}/executions", Permission.EDIT, errors=[503, 507])
    async def clear_executions(
        self, request: Request, name: JobName
    ) -> Annotated[responses.JsonResponse[JobDocument], ETAG]:
        """Delete the job's finished executions and set its counters to zero.

        200: The executions have been deleted. Returns the job.
        202: The leader will delete them later. Returns the current job."""
        stored = self._context.require_job(name)
        await self._catalog.requests.clear(name, by=author_of(request))
        status = 200
        try:
            async with asyncio.timeout(CLEAR_TIMEOUT_SECONDS):
                await self._mirror.wait_until_absent(self._mirror.keys.clear, name)
        except TimeoutError:
            status = 202
        stored = self._mirror.jobs.get(name, stored)
        body = self._context.job_body(request, stored)
        return responses.respond_bytes(request, body, status=status, headers={"ETag": etag(stored.revision)})

    @route("GET /v1/stats", Permission.VIEW, errors=[503])
    async def stats(self, request: Request, days: _StatsDays = DEFAULT_DAYS) -> StatsSchema:
        """The number of successes and failures on each of the last days (UTC), oldest first.

        Callers who see only some jobs get the number of those that the history still has."""
        today = format_rfc3339(self._now())[:10]
        jobs = self._visibility_of(request).names
        jobs = jobs and jobs - list_heads(self._mirror)
        counts = await self._history.daily_counts(days, today=today, jobs=jobs)
        return StatsSchema([DaySchema(f"{day.date}T00:00:00Z", day.success, day.failed) for day in counts])

    async def _list(
        self, request: Request, filters: _ExecutionFilters, job: str | None, *, started: bool = False
    ) -> _ExecutionPage:
        """Return a page of executions. With `started`, and unless the request names states, list only what Dkron
        would: executions that have started."""
        started = started and not filters.status
        since = filters.since()
        visibility = self._visibility_of(request)
        deleted = None
        if job is not None and not visibility.sees(job):
            deleted = await _find_last_definition(self._context, job)
        if deleted is not None:  # The earlier runs belong to another job of this name.
            since = max(since or 0, deleted.created)
        # Histories have indexes for the query's conditions, but must test each execution against the criteria.
        query = ExecutionQuery(
            job=job,
            jobs=self._select_jobs(request, job, deleted, filters),
            run_id=filters.run_id or filters.group() or None,
            states=_STARTED_STATES if started else filters.status or None,
            node=filters.node or None,
            since=since,
            until=filters.until(),
        )
        criteria = SearchCriteria(
            exit_codes=filters.exit_code,
            triggers=filters.trigger,
            text=filters.output,
            ignore_case=filters.ignore_case and bool(filters.output),
            min_start_delay=filters.late,
            missed=filters.missed,
        )
        cursor = filters.cursor or None
        executions, cursor = await self._executions.page(query, limit=filters.limit, cursor=cursor, criteria=criteria)
        if "_sort" in request.query or filters.order == "ASC":
            executions.sort(key=_SORT_KEYS[filters.sort or "id"], reverse=filters.order == "DESC")
        headers: dict[str, str] = {}
        if job is not None and not criteria:  # counting the executions of all jobs would read them all
            headers["X-Total-Count"] = str(await self._executions.count(query))
        if cursor is not None:
            headers["X-Next-Cursor"] = cursor
        tail = output_tail(filters.output_limit, filters.limit)
        shown = deleted is not None and visibility.access.allows(Permission.OUTPUT, deleted.name, deleted)
        items = await describe_with_output(self._context, request, executions, tail, filters.last_line, shown=shown)
        if filters.last_line and filters.output:
            lines = [await self._executions.find_line(execution, criteria) for execution in executions]
            items = [msgspec.structs.replace(item, found_line=line) for item, line in zip(items, lines, strict=True)]
        return responses.respond(request, list(map(_with_start, items)) if started else items, headers=headers)

    def _select_jobs(
        self, request: Request, job: str | None, deleted: Job | None, filters: _ExecutionFilters
    ) -> frozenset[str] | None:
        """Return the jobs whose runs the caller may see, perhaps with their output, and that have the tags in the
        query; None if these are all. If `job` is given, only that one matters. It may have been `deleted`, as an
        ephemeral job is after its run."""
        visibility = self._visibility_of(request)
        if job is None:
            jobs = visibility.names_with_output if filters.output else visibility.names
        else:
            permission = Permission.OUTPUT if filters.output else Permission.VIEW
            is_allowed = (
                visibility.access.allows(permission, job, deleted) if deleted else visibility.allows(permission, job)
            )
            jobs = None if is_allowed else frozenset[str]()
        if tags := dict(filters.tags):
            tagged = {name for name, stored in visibility.jobs.items() if tags.items() <= stored.value.tags.items()}
            jobs = frozenset(tagged) if jobs is None else jobs & tagged
        return jobs if job is None or jobs is None else jobs & {job}


async def allows_run(
    context: ApiContext, request: Request, permission: Permission, name: str, run_id: int = MAX_RUN_ID
) -> bool:
    """Runs outlive their job. Roles that select jobs by owner or metadata then go by the last definition of the job
    that had this name when the run began."""
    if context.visibility(request).allows(permission, name):
        return True
    deleted = await _find_last_definition(context, name, run_id)
    return deleted is not None and caller(request).access.allows(permission, name, deleted)


async def _find_last_definition(context: ApiContext, name: str, run_id: int = MAX_RUN_ID) -> Job | None:
    """Return the last definition of the deleted job that had this name when a run began. None if the name is in use."""
    if name in context.services.mirror.jobs:
        return None
    edits = await context.services.catalog.jobs.list_edits(name)
    return next((edit.job for edit in reversed(edits) if edit.job is not None and edit.job.created <= run_id), None)


async def require_execution(context: ApiContext, request: Request, job: str, id: str) -> Execution:
    """Return a job's execution by its id or its external id, if the caller has the route's permission for it. Raises
    HttpError 404."""
    matches = await context.executions.find(id, job)
    run_id = matches[0].run_id if matches else MAX_RUN_ID
    if not await allows_run(context, request, required_permission(request), job, run_id):
        raise responses.no_job(job)
    if not matches:
        raise responses.no_execution(id, job)
    return matches[0]


def output_tail(limit: int | None, count: int) -> int:
    """Return how many bytes of each output a list of up to `count` executions includes. `limit` is the caller's."""
    if limit is None:
        limit = DEFAULT_TAIL_BYTES if count <= DEFAULT_PAGE_EXECUTIONS else LONG_LIST_TAIL_BYTES
    return min(limit, MAX_LIST_OUTPUT_BYTES // max(count, 1))


async def describe_with_output(
    context: ApiContext,
    request: Request,
    executions: Sequence[Execution],
    tail: int,
    with_last_line: bool = False,
    *,
    shown: bool = False,
) -> list[ExecutionSchema]:
    """Return executions with the last `tail` bytes of their output, if the caller may see it. `shown` says that this
    is already known. A failed execution also says whether its job has worked since."""
    hidden = () if shown else context.visibility(request).with_hidden_output(one.job for one in executions)
    visible = [execution for execution in executions if execution.job not in hidden]
    # Without a tail, only the size of an output matters, and the record of an ended execution has it.
    outputs = {e.key: StoredOutput(e.output_size, b"", e.output_size) for e in visible if not tail and e.state.is_final}
    outputs |= await context.executions.outputs([e for e in visible if e.key not in outputs], tail)
    lines = await read_visible_last_lines(context.executions, executions, hidden) if with_last_line else None
    live_nodes = {member.name for member in context.services.cluster.members() if member.is_alive}
    items: list[ExecutionSchema] = []
    for execution in executions:
        item = describe_execution(execution, outputs.get(execution.key))
        if is_node_away(execution, live_nodes):
            item = msgspec.structs.replace(item, node_is_away=True)
        if execution.job in hidden:
            item = without_output(item)
        if execution.state.is_final and not execution.success:
            item = msgspec.structs.replace(item, recovered=_has_recovered(context.services.mirror, execution))
        if lines is not None:
            item = msgspec.structs.replace(item, last_line=lines[execution.key])
        items.append(item)
    return items


def _with_start(item: ExecutionSchema) -> ExecutionSchema:
    """Fill in a missing start time with the end time. An execution can fail before its node reports a start."""
    return item if item.started_at else msgspec.structs.replace(item, started_at=item.finished_at)


def _has_recovered(mirror: Mirror, execution: Execution) -> bool:
    """Whether the execution's job has worked since."""
    state = state_of(mirror, execution.job)
    failing = state.outage is not None and not state.outage.ended and 0 < state.outage.run_id <= execution.run_id
    return not failing and (state.last_success or 0) > (execution.finished or execution.decided)
