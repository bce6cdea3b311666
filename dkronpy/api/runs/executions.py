"""The routes of executions."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Sequence
from typing import Annotated, Any, Final

import msgspec
from aiohttp import web

from dkronpy.api.base.access import Visibility, by, needs
from dkronpy.api.base.context import Context
from dkronpy.api.base.execution_reader import ExecutionReader
from dkronpy.api.base.requests import duration, etag, integer, present, tags, time
from dkronpy.api.base.responses import Problem, answer, answer_bytes, invalid, no_execution
from dkronpy.api.base.shapes import ExecutionShape, execution_shape, text_of, without_output
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.nodes.order import Key
from dkronpy.core.model.runs.execution import Execution, State
from dkronpy.core.values.times import rfc3339
from dkronpy.storage.catalog.job_names import job_name, state_of
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.history.contract import Query
from dkronpy.storage.history.rules import ENDED
from dkronpy.storage.history.search import Criteria

# ---- The last line of an execution's output, which often says best why it failed.

_TAIL: Final = 2000
"""How many bytes of the output are read."""
_LONGEST: Final = 300
"""The most characters of a line."""
_ESCAPE: Final = re.compile(r"\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(?:\x07|\x1b\\)?|.)|[\x00-\x08\x0e-\x1f\x7f]")
"""Terminal sequences (colours, titles) and control characters."""


def last_line(text: str) -> str:
    """Return the last line that is not blank, as a terminal would show it but without colours."""
    for line in reversed(text.split("\n")):
        shown = _ESCAPE.sub("", line.rstrip("\r").rpartition("\r")[2]).strip()
        if shown:
            return shown if len(shown) <= _LONGEST else shown[: _LONGEST - 1] + "…"
    return ""


async def last_lines(
    reader: ExecutionReader, visibility: Visibility, executions: Sequence[Execution]
) -> dict[Key, str]:
    """Return the last line of each execution's output; "" if it has none, or the caller may not see it."""
    hidden = visibility.hides_output(execution.job for execution in executions)
    outputs = await reader.outputs([execution for execution in executions if execution.job not in hidden], _TAIL)
    return {
        execution.key: last_line(text_of(outputs[execution.key])) if execution.key in outputs else ""
        for execution in executions
    }


# ---- Executions: list, read and kill them, and delete a job's finished ones.

DEFAULT_LIMIT: Final = 100
"""How many executions a list has by default."""
MAX_LIMIT: Final = 1000
TAIL: Final = 256_000
LONG_LIST_TAIL: Final = 10_000
"""How many bytes of each output are included unless `output_size_limit` is given; the second is for longer lists."""
MAX_OUTPUT: Final = 64 << 20
"""The most bytes of output in one list, of which each execution gets an equal share."""
CLEAR_WAIT: Final = 5.0
"""How many seconds to wait for the leader to delete the executions before responding with 202."""
DEFAULT_DAYS: Final = 30
MAX_DAYS: Final = 365
_STARTED: Final = frozenset((State.RUNNING, *ENDED))
"""The states of executions that their nodes have started, or tried to."""
_SORTS: Final[dict[str, Callable[[Execution], Any]]] = {
    "id": lambda e: (e.started or e.group, e.attempt, e.node),
    "started_at": lambda e: (e.started or e.group, e.attempt, e.node),
    "finished_at": lambda e: e.finished or 0,
    "group": lambda e: (e.group, e.attempt),
    "attempt": lambda e: e.attempt,
    "job_name": lambda e: e.job,
    "node_name": lambda e: e.node,
    "success": lambda e: e.success,
    "state": lambda e: e.state,
}


class DayShape(msgspec.Struct, frozen=True):
    """The number of executions that ended on a day (UTC)."""

    date: Annotated[str, msgspec.Meta(extra_json_schema={"format": "date"})]
    success_count: int
    failed_count: int


class StatsShape(msgspec.Struct, frozen=True):
    """The last days, oldest first."""

    stats: list[DayShape]


class ExecutionRoutes:
    """The routes for executions, except for their output."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._mirror = context.services.mirror
        self._executions = context.executions

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/jobs/{job}/executions", self.of_job),
            web.delete("/v1/jobs/{job}/executions", self.clear),
            web.get("/v1/jobs/{job}/executions/{execution}", self.get),
            web.post("/v1/jobs/{job}/executions/{execution}/kill", self.kill),
            web.get("/v1/executions", self.of_all),
            web.get("/v1/executions/{execution}", self.get_of_any_job),
            web.get("/v1/busy", self.busy),
            web.get("/v1/stats", self.stats),
        ]

    @needs(Need.VIEW)
    async def of_job(self, request: web.Request) -> web.Response:
        job = request.match_info["job"]
        self._context.job(job)
        return await self._list(request, job, started=not present(request, "skipped"))

    @needs(Need.VIEW)
    async def of_all(self, request: web.Request) -> web.Response:
        job = request.query.get("job")
        return await self._list(request, job_name(self._mirror, job) if job else None)

    @needs(Need.VIEW)
    async def get(self, request: web.Request) -> web.Response:
        return await self._one(request, await self._found(request))

    @needs(Need.VIEW)
    async def get_of_any_job(self, request: web.Request) -> web.Response:
        text = request.match_info["execution"]
        matches = await self._executions.find(text, jobs=self._context.visibility(request).names)
        if not matches:
            raise no_execution(text)
        if len(jobs := sorted({execution.job for execution in matches})) > 1:
            raise Problem(409, f"several jobs have an execution {text[:200]!r}, so name the job: {', '.join(jobs)}")
        return await self._one(request, matches[0])

    async def _one(self, request: web.Request, execution: Execution) -> web.Response:
        tail = output_tail(request, 1)
        (shape,) = await shapes_with_output(self._context, request, [execution], tail)
        return answer(request, shape)

    @needs(Need.VIEW)
    async def busy(self, request: web.Request) -> web.Response:
        """Return the running executions in the cluster, oldest first."""
        visibility = self._context.visibility(request)
        running = [
            run for run in self._mirror.in_flight() if run.state is not State.QUEUED and visibility.sees(run.job)
        ]
        running.sort(key=lambda execution: (execution.started or execution.group, execution.job))
        shapes = [execution_shape(execution, None) for execution in running]
        return answer(request, shapes, headers={"X-Total-Count": str(len(shapes))})

    @needs(Need.RUN)
    async def kill(self, request: web.Request) -> web.Response:
        """Store a request to end the execution, and return the execution at once, as it is now."""
        execution = await self._found(request)
        if execution.state.final:
            raise Problem(409, f"the execution has already ended: {execution.state}")
        if execution.reported:
            raise Problem(409, f"the execution runs on {execution.node}, outside the cluster: end it there")
        await self._context.services.catalog.requests.kill(execution.key, by=by(request))
        return answer(request, execution_shape(execution, None))

    @needs(Need.EDIT)
    async def clear(self, request: web.Request) -> web.Response:
        """Delete the finished executions and reset the counters. Returns 202 if the leader has not done so yet."""
        stored = self._context.job(name := request.match_info["job"])
        await self._context.services.catalog.requests.clear(name, by=by(request))
        status = 200
        try:
            async with asyncio.timeout(CLEAR_WAIT):
                await self._mirror.without(self._mirror.keys.clear, name)
        except TimeoutError:
            status = 202
        stored = self._mirror.jobs.get(name, stored)
        body = self._context.job_body(request, stored)
        return answer_bytes(request, body, status=status, headers={"ETag": etag(stored.revision)})

    @needs(Need.VIEW)
    async def stats(self, request: web.Request) -> web.Response:
        """Return the number of successes and failures on each of the last days (UTC), oldest first."""
        days = integer(request, "days", DEFAULT_DAYS, least=1, most=MAX_DAYS)
        today = rfc3339(self._context.services.now())[:10]
        jobs = self._context.visibility(request).names
        counts = await self._context.services.history.stats(days, today=today, jobs=jobs)
        return answer(request, StatsShape([DayShape(day.date, day.success, day.failed) for day in counts]))

    async def _list(self, request: web.Request, job: str | None, *, started: bool = False) -> web.Response:
        """`started`: list what Dkron would, unless the request names states: only executions, each with a start."""
        sort = _SORTS.get(request.query.get("_sort") or "id")
        if sort is None:
            raise invalid(("_sort", f"must be one of {', '.join(_SORTS)}"))
        order = (request.query.get("_order") or "DESC").upper()
        if order not in ("ASC", "DESC"):
            raise invalid(("_order", "must be ASC or DESC"))
        limit = integer(request, "limit", DEFAULT_LIMIT, least=1, most=MAX_LIMIT)
        tail = output_tail(request, limit)
        criteria = _criteria(request)
        query = _query(request, job, self._jobs(request, job, with_output=bool(criteria.text)))
        if started := started and query.states is None:
            query = msgspec.structs.replace(query, states=_STARTED)
        cursor = request.query.get("cursor") or None
        executions, cursor = await self._executions.page(query, limit=limit, cursor=cursor, criteria=criteria)
        if "_sort" in request.query or order == "ASC":
            executions.sort(key=sort, reverse=order == "DESC")
        headers: dict[str, str] = {}
        if job is not None and not criteria:  # counting the executions of all jobs would read them all
            headers["X-Total-Count"] = str(await self._executions.count(query))
        if cursor is not None:
            headers["X-Next-Cursor"] = cursor
        shapes = await listed(self._context, request, executions, tail)
        return answer(request, list(map(_with_start, shapes)) if started else shapes, headers=headers)

    def _jobs(self, request: web.Request, job: str | None, *, with_output: bool) -> frozenset[str] | None:
        """Return the jobs whose runs the caller may see, perhaps with their output, and that have the tags in the
        query; None if these are all. If `job` is given, only that one matters."""
        visibility, wanted = self._context.visibility(request), tags(request)
        jobs = visibility.names_with_output if with_output else visibility.names
        if wanted:
            tagged = {name for name, stored in visibility.jobs.items() if wanted.items() <= stored.value.tags.items()}
            jobs = frozenset(tagged) if jobs is None else jobs & tagged
        return jobs if job is None or jobs is None else jobs & {job}

    async def _found(self, request: web.Request) -> Execution:
        return await found_execution(self._context, request)


async def found_execution(context: Context, request: web.Request) -> Execution:
    """Return the execution that the path names. Raises Problem 404."""
    job, text = request.match_info["job"], request.match_info["execution"]
    matches = await context.executions.find(text, job)
    if not matches:
        raise no_execution(text, job)
    return matches[0]


def output_tail(request: web.Request, count: int) -> int:
    """Return how many bytes of each output a list of up to `count` executions includes. Raises Problem 400."""
    tail = integer(request, "output_size_limit", TAIL if count <= DEFAULT_LIMIT else LONG_LIST_TAIL)
    return min(tail, MAX_OUTPUT // max(count, 1))


async def listed(
    context: Context, request: web.Request, executions: Sequence[Execution], tail: int
) -> list[ExecutionShape]:
    """Return executions as in `shapes_with_output`, with the last line of each output if the request asks for it."""
    shapes = await shapes_with_output(context, request, executions, tail)
    if not present(request, "last_line"):
        return shapes
    lines = await last_lines(context.executions, context.visibility(request), executions)
    return [
        msgspec.structs.replace(shape, last_line=lines[execution.key])
        for shape, execution in zip(shapes, executions, strict=True)
    ]


async def shapes_with_output(
    context: Context, request: web.Request, executions: Sequence[Execution], tail: int
) -> list[ExecutionShape]:
    """Return executions with the last `tail` bytes of their output, if the caller may see it. Failed ones say whether
    their job works again."""
    hidden = context.visibility(request).hides_output(execution.job for execution in executions)
    outputs = await context.executions.outputs([e for e in executions if e.job not in hidden], tail)
    shapes: list[ExecutionShape] = []
    for execution in executions:
        shape = execution_shape(execution, outputs.get(execution.key))
        if execution.job in hidden:
            shape = without_output(shape)
        if execution.state.final and not execution.success:
            shape = msgspec.structs.replace(shape, recovered=_recovered(context.services.mirror, execution))
        shapes.append(shape)
    return shapes


def _with_start(shape: ExecutionShape) -> ExecutionShape:
    """Return an execution with a start. If it failed before its node reported one, that is when it ended."""
    return shape if shape.started_at else msgspec.structs.replace(shape, started_at=shape.finished_at)


def _recovered(mirror: Mirror, execution: Execution) -> bool:
    """Whether the execution's job has worked since."""
    state = state_of(mirror, execution.job)
    failing = state.outage is not None and not state.outage.ended and 0 < state.outage.group <= execution.group
    return not failing and (state.last_success or 0) > (execution.finished or execution.decided)


def _criteria(request: web.Request) -> Criteria:
    """Return the filters for which histories have no index. Raises Problem 400."""
    codes = [text for text in request.query.get("exit_code", "").split(",") if text]
    if not all(text.isascii() and text.removeprefix("-").isdigit() and len(text) < 10 for text in codes):
        raise invalid(("exit_code", "must be a whole number, or several separated by commas"))
    wanted = request.query.get("output", "")
    return Criteria(
        exit_codes=frozenset(map(int, codes)),
        triggers=frozenset(text for text in request.query.get("trigger", "").split(",") if text),
        text=wanted,
        ignore_case=present(request, "ignore_case") and bool(wanted),
        late=duration(request, "late"),
    )


def _query(request: web.Request, job: str | None, jobs: frozenset[str] | None) -> Query:
    """Return the filters that histories support with an index. Raises Problem 400."""
    states: set[State] = set()
    for text in request.query.get("status", "").split(","):
        if text:
            try:
                states.add(State(text))
            except ValueError:
                raise invalid(("status", f"must be one of {', '.join(State)}, not {text[:40]!r}")) from None
    return Query(
        job=job,
        jobs=jobs,
        group=_run(request, "run_id") or _run(request, "group") or None,
        states=frozenset(states) or None,
        node=request.query.get("node") or None,
        since=time(request, "since", None),
        until=time(request, "until", None),
    )


def _run(request: web.Request, name: str) -> int:
    """Return the run that the query names; 0 if it names none. Raises Problem 400."""
    return integer(request, name, 0, most=2**63 - 1)
