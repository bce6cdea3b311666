"""The routes that take jobs and executions from a backup or another system."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from typing import Annotated, Any, Final, cast

import msgspec
from aiohttp import BodyPartReader, web
from aiohttp.http_exceptions import HttpProcessingError

from dkronpy.api.access import by, needs, writable
from dkronpy.api.answers import Problem, answer, encode, invalid
from dkronpy.api.context import Context
from dkronpy.api.definitions import MAX_BODY, MAX_ERRORS, batches, checked_job, name_in
from dkronpy.api.requests import decode, present, read_body
from dkronpy.catalog.job_names import deleted_until, state_of
from dkronpy.catalog.mirror import Change
from dkronpy.catalog.writing import Owned
from dkronpy.model.access import Need
from dkronpy.model.activity import Action, ObjectKind
from dkronpy.model.execution import Execution, OutputChunk
from dkronpy.model.fields import SpecError
from dkronpy.model.job import Job, JobState
from dkronpy.model.requests import parse_counters, parse_execution
from dkronpy.planning.counters import restored

log = logging.getLogger(__name__)

# ---- POST /v1/restore: stores the jobs of a backup, which has the format of Dkron's `GET /v1/jobs`.

Backup = dict[str, tuple[Job, JobState]]
LEADER_WAIT: Final = 5.0
"""Seconds that the leader has to add the counters of existing jobs before the response is sent."""


class RestoreRoutes:
    def __init__(self, context: Context) -> None:
        self._mirror = context.services.mirror
        self._jobs = context.services.catalog.jobs

    def routes(self) -> list[web.RouteDef]:
        return [web.post("/v1/restore", self.restore)]

    @needs(Need.ADMIN)
    async def restore(self, request: web.Request) -> web.Response:
        """Check all jobs, then store them, parents before their dependents.

        As in Dkron, the response is a JSON string that contains a JSON list."""
        backup = _checked(decode(await _file(request)))
        for name in backup:
            if (stored := self._mirror.jobs.get(name)) is not None and stored.value.source:
                raise Owned.job(stored.value)
        who = by(request)
        for names in batches({name: job for name, (job, _) in backup.items()}, self._mirror):
            part = [backup[name] for name in names]
            await asyncio.gather(*(self._jobs.put(job, by=who, state=state) for job, state in part))
        await self._counted({name: state for name, (_, state) in backup.items()})
        return answer(request, encode([f"success create {name}" for name in backup]).decode())

    async def _counted(self, counters: dict[str, JobState]) -> None:
        """Wait until the leader has added the counters to the jobs that had some, so that the next request shows
        them. Without a leader, this ends after a while, and the next leader adds them."""

        def lacks(name: str) -> bool:
            state = state_of(self._mirror, name)
            return restored(state, counters[name]) != state

        def changed(changes: Sequence[Change]) -> None:
            written = {change.name for change in changes if change.kind == "states"}
            left.difference_update([name for name in written & left if not lacks(name)])
            if not left:
                complete.set()

        complete = asyncio.Event()
        if left := set(filter(lacks, counters)):
            unsubscribe = self._mirror.subscribe(changed)
            try:
                async with asyncio.timeout(LEADER_WAIT):
                    await complete.wait()
            except TimeoutError:
                log.warning("no leader has added the counters of %d restored jobs yet", len(left))
            finally:
                unsubscribe()


async def _file(request: web.Request) -> bytes:
    """Return the uploaded backup: the field `file` of a form, or the whole body. Raises Problem 400 or 413."""
    request = request.clone(client_max_size=MAX_BODY)
    if not request.content_type.startswith("multipart/"):
        return await read_body(request)
    try:
        form = await request.multipart()
        while (part := await form.next()) is not None:
            if isinstance(part, BodyPartReader) and part.name == "file":
                return await _whole(part)
    except (ValueError, web.HTTPBadRequest, HttpProcessingError) as error:
        raise Problem(400, f"the form can't be read: {' '.join(str(error).split())[:300]}") from None
    raise invalid(("file", "is missing: send the backup as the form's field 'file', or as the body"))


async def _whole(part: BodyPartReader) -> bytes:
    read = bytearray()
    while chunk := await part.read_chunk():
        read += chunk
        if len(read) > MAX_BODY:
            raise Problem(413, f"the backup is too large: at most {MAX_BODY} bytes are allowed")
    return bytes(read)


def _checked(data: Any) -> Backup:
    """Return the jobs of a backup with their counters, by name. Raises SpecError that names the invalid jobs."""
    if not isinstance(data, list):
        raise invalid(("", "a backup is a JSON list of jobs"))
    backup: Backup = {}
    errors: list[tuple[str, str]] = []
    for index, item in enumerate(cast("list[object]", data)):
        where = (name_in(item) or f"[{index}]")[:64]
        try:
            # `@at` may be in the past, because the backup may contain jobs that have already fired.
            job, state = checked_job(item, now=0, restoring=True), parse_counters(item)
        except SpecError as error:
            errors.extend((f"{where}.{field}" if field else where, message) for field, message in error.errors)
        else:
            if job.name in backup:
                errors.append((f"{where}.name", "appears twice in the backup"))
            backup[job.name] = (job, state)
        if len(errors) >= MAX_ERRORS:
            break
    if errors:
        raise SpecError(errors[:MAX_ERRORS])
    return backup


# ---- POST /v1/jobs/{job}/executions: adds finished executions from another system to the job's history.

MAX_IMPORT: Final = 16 << 20
"""The most bytes in the body of a request."""
MAX_IMPORT_ERRORS: Final = 100
"""The most errors in a response."""
COUNT_WAIT: Final = 30.0
"""How many seconds the leader has to count the executions."""


class ImportedShape(msgspec.Struct, frozen=True):
    """How many executions were stored."""

    stored: Annotated[int, msgspec.Meta(ge=0)]


class ImportRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._mirror = context.services.mirror
        self._requests = context.services.catalog.requests
        self._history = context.services.history
        self._auditor = context.services.catalog.auditor
        self._now = context.services.now

    def routes(self) -> list[web.RouteDef]:
        return [web.post("/v1/jobs/{job}/executions", self.add)]

    @needs(Need.EDIT)
    async def add(self, request: web.Request) -> web.Response:
        """Check all executions, then write them. Writing them again changes nothing. With `count`, the job's counters
        and figures then include them."""
        name = request.match_info["job"]
        job = self._context.job(name).value
        writable(request, job, job)
        if name in self._mirror.clears or deleted_until(self._mirror, name) is not None:
            raise Problem(409, f"the history of job {name!r} is being deleted: try again", headers={"Retry-After": "1"})
        executions, chunks = self._checked(decode(await read_body(request.clone(client_max_size=MAX_IMPORT))), name)
        await self._history.write(executions, chunks)
        self._auditor.note(by(request), Action.IMPORTED, ObjectKind.RUN, name)
        if present(request, "count"):
            try:
                async with asyncio.timeout(COUNT_WAIT):
                    await self._requests.count(name, executions)
            except TimeoutError:
                raise Problem(
                    503,
                    "the executions are stored, but no server leads and counts them: add them again, and each is "
                    "counted once",
                    headers={"Retry-After": "1"},
                ) from None
        return answer(request, ImportedShape(len(executions)))

    def _checked(self, data: Any, job: str) -> tuple[list[Execution], list[OutputChunk]]:
        if not isinstance(data, list):
            raise invalid(("", "the body must be a JSON list of executions"))
        executions: list[Execution] = []
        chunks: list[OutputChunk] = []
        errors: list[tuple[str, str]] = []
        in_flight = self._mirror.executions.get(job, {})
        for index, item in enumerate(cast("list[object]", data)):
            try:
                execution, chunk = parse_execution(item, job)
                if execution.group > self._now():
                    raise SpecError(
                        [("group", "is in the future: write the time when the run was due, in ns since 1970")]
                    )
                if execution.key in in_flight:
                    raise SpecError([("", "can't be imported: the cluster is running it")])
            except SpecError as error:
                errors.extend((f"[{index}].{field}".rstrip("."), message) for field, message in error.errors)
                if len(errors) >= MAX_IMPORT_ERRORS:
                    break
            else:
                executions.append(execution)
                chunks += [] if chunk is None else [chunk]
        if errors:
            raise invalid(*errors[:MAX_IMPORT_ERRORS])
        return executions, chunks
