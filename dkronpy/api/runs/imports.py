"""POST /v1/jobs/{job}/executions: adds finished executions from another system to the job's history."""

import asyncio
from functools import partial
from typing import Annotated, Any, Final, cast

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.access import author_of
from dkronpy.api.base.describe import array_of, schema_ref
from dkronpy.api.base.parameters import DeferredBody, InBody, WritableJob
from dkronpy.api.base.query import SwitchFlag
from dkronpy.api.base.requests import decode, read_body
from dkronpy.api.base.responses import invalid, retry_later
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import ExecutionSchema
from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.runs.execution import Execution, OutputChunk
from dkronpy.core.model.runs.execution_spec import ExecutionSpec, parse_execution
from dkronpy.core.model.unknown_fields import find_unknown_fields
from dkronpy.core.values.fields import SpecError
from dkronpy.storage.catalog.job_names import deleted_until

MAX_IMPORT_BYTES: Final = 16 << 20
MAX_IMPORT_ERRORS: Final = 100
COUNT_TIMEOUT_SECONDS: Final = 30.0
"""How long the leader may take to add the executions to the job's counters."""
_RESPONSE_FIELDS: Final = frozenset(ExecutionSchema.__struct_encode_fields__)
_read_executions: Final = partial(read_body, max_bytes=MAX_IMPORT_BYTES)
_ImportBody = Annotated[bytes, InBody(array_of(schema_ref("FinishedExecution")), _read_executions, required=True)]


class ImportedSchema(msgspec.Struct, frozen=True):
    """How many executions were stored."""

    stored: Annotated[int, msgspec.Meta(ge=0)]


class ImportRoutes(ContextResource, tag="executions"):
    @route("POST /v1/jobs/{job}/executions", Permission.EDIT, errors=[409, 503, 507])
    async def add_executions(
        self, request: Request, job: WritableJob, body: DeferredBody[_ImportBody], count: SwitchFlag
    ) -> ImportedSchema:
        """Add finished executions from another system to the job's history. If one execution is invalid, none is
        written. Writing them again changes nothing.

        count: Also add each execution once to the job's counters and statistics. Send them in the order in which
            they ended: one that ended before the last counted one is stored, but not counted."""
        name = job.name
        if name in self._mirror.clears or deleted_until(self._mirror, name) is not None:
            raise retry_later(f"the history of job {name!r} is being deleted: try again", status=409)
        executions, chunks = self._parse_executions(decode(await body()), name)
        await self._history.write(executions, chunks)
        self._auditor.record(author_of(request), AuditAction.IMPORTED, ObjectKind.RUN, name)
        if count:
            try:
                async with asyncio.timeout(COUNT_TIMEOUT_SECONDS):
                    await self._catalog.requests.count_imported(name, executions)
            except TimeoutError:
                problem = "the executions are stored, but no server leads and counts them"
                raise retry_later(f"{problem}: add them again, and each is counted once") from None
        return ImportedSchema(len(executions))

    def _parse_executions(self, data: Any, job: str) -> tuple[list[Execution], list[OutputChunk]]:
        if not isinstance(data, list):
            raise invalid("", "the body must be a JSON list of executions")
        executions: list[Execution] = []
        chunks: list[OutputChunk] = []
        errors: list[tuple[str, str]] = []
        in_flight = self._mirror.executions.get(job, {})
        for index, item in enumerate(cast("list[object]", data)):
            try:
                if unknown := find_unknown_fields(ExecutionSpec, item, _RESPONSE_FIELDS):
                    raise SpecError(unknown)
                execution, chunk = parse_execution(item, job)
                if execution.run_id > self._now():
                    message = "is in the future: write the time when the run was due, in ns since 1970"
                    raise SpecError([("group", message)])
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
            raise SpecError(errors[:MAX_IMPORT_ERRORS])
        return executions, chunks
