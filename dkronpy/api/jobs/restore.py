"""POST /v1/restore: stores the jobs of a backup, which has the format of Dkron's `GET /v1/jobs`."""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Annotated, Any, Final, cast

from aiohttp import BodyPartReader, web
from aiohttp.http_exceptions import HttpProcessingError
from msgspec.structs import asdict, replace

from dkronpy.api.base.access import author_of
from dkronpy.api.base.describe import array_of, schema_ref
from dkronpy.api.base.known_names import ANY_NAMES, KnownNames
from dkronpy.api.base.parameters import InBody
from dkronpy.api.base.query import TextFlag
from dkronpy.api.base.requests import BULK_THREAD, decode_bulk, read_body
from dkronpy.api.base.responses import HttpError, encode, invalid
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.visibility import Visibility
from dkronpy.api.jobs import validation
from dkronpy.api.jobs.admission import Door, admit, admit_one
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.core.model.auth.roles import FULL_ACCESS, Permission
from dkronpy.core.model.backup_fields import BackupSet, parse_counters
from dkronpy.core.model.job import Job, count_dependents
from dkronpy.core.model.job_state import JobState
from dkronpy.core.options.dkron_compat import Notes, amend_command
from dkronpy.core.planner.results.counters import restore_counters
from dkronpy.core.values.fields import SpecError, parse_document
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writers.jobs import JobRecordWriter
from dkronpy.storage.catalog.writing import OwnedByDirectoryError
from dkronpy.util.plain_text import join_names
from dkronpy.util.time_slices import cooperatively
from dkronpy.util.work import finish

log = logging.getLogger(__name__)

# ---- Which jobs of a backup can be stored.


class JobBackup:
    """Sorts the items of a backup into valid `jobs`, with their `counters`, and `refused` items."""

    def __init__(self, items: Iterable[Any], mirror: Mirror, known: KnownNames) -> None:
        # The door has no clock, because the backup may contain jobs whose only time has passed.
        self._door = Door(Dialect.BACKUP, known, visibility=Visibility(mirror, FULL_ACCESS))
        self._items: list[object] = []
        notes: list[Notes] = []
        extras: dict[int, tuple[JobState, BackupSet]] = {}
        errors = defaultdict[int, list[tuple[str, str]]](list)
        names: list[str] = []
        for index, given in enumerate(items):
            names.append((validation.name_in(given) or f"[{index}]")[:64])
            found = Notes()
            is_dkrons = isinstance(given, dict) and "catchup" not in given  # Only dkronpy writes that field.
            item = amend_command(given, found, stored=True) if is_dkrons else given
            notes.append(found if item != given else [])
            try:
                extras[index] = parse_counters(item), parse_document(BackupSet, item)
            except SpecError as error:
                errors[index], item = error.errors, None
            self._items.append(item)
        admission = finish(admit(self._items, self._door))
        for index, field, message in admission.errors:
            if index in extras:
                errors[index].append((field, message))
        self.refused: list[tuple[str, SpecError | OwnedByDirectoryError]] = [
            (names[index], SpecError(found)) for index, found in errors.items()
        ]
        """The name of each invalid item, or its index if it has no name, and its error."""
        self._plans = admission.plans
        self._items = [*admission.documents]
        self._batches = admission.batches
        self.jobs: dict[str, Job] = {}
        self.counters: dict[str, JobState] = {}
        self.amendments: dict[str, list[str]] = {}
        """How the commands of Dkron's jobs were changed to what Dkron really ran, by job."""
        for name, plan in self._plans.items():
            if plan.old is not None and plan.old.source:
                self.refused.append((name, OwnedByDirectoryError.job(plan.old)))
                continue
            position = plan.position if plan.position < len(names) else self._plans[plan.job.steps[0]].position
            self.counters[name], applied = extras[position]
            if position != plan.position:  # The backup only has the steps of this chain.
                self.counters[name] = JobState()
            self.jobs[name] = replace(plan.job, **asdict(applied)) if applied.applied_set else plan.job
            if found := notes[position]:
                self.amendments[name] = [f"{field}: {message}" for field, message in found]

    def require_all(self) -> None:
        """Raise an error if a job is invalid, or is defined by a job directory."""
        errors: list[tuple[str, str]] = []
        for name, error in self.refused:
            if isinstance(error, SpecError):
                errors += [(f"{name}.{field}" if field else name, message) for field, message in error.errors]
        if errors:
            raise SpecError(errors[: validation.MAX_ERRORS])
        if self.refused:
            raise self.refused[0][1]

    async def store(self, writer: JobRecordWriter, *, by: str, since: Mapping[str, int]) -> None:
        """Write the jobs, parents before their dependents. `since` has the `backdate` of `writer.put` for each job."""
        dependents = count_dependents(self.jobs.values())

        async def put(name: str) -> None:
            job, plan = self.jobs[name], self._plans[name]

            def make(current: Job | None) -> Job:
                if current is plan.old or job.chain_name:  # A part of a chain can't be admitted by itself.
                    return job
                return admit_one(self._items[plan.position], self._door).job

            await writer.put(
                job,
                by=by,
                state=self.counters[name],
                backdate=since.get(name),
                dependents=0 if job.chain else dependents[name],
                whole_chain=job.chain_name in self.jobs,
                restoring=True,
                make=make,
            )

        for names in self._batches:
            await asyncio.gather(*(put(name) for name in names if name in self.jobs))


# ---- The route.

LEADER_TIMEOUT_SECONDS: Final = 5.0


class RestoreRoutes(ContextResource, tag="jobs"):
    @route("POST /v1/restore", Permission.ADMIN, errors=[409, 503, 507])
    async def restore(self, request: web.Request, upload: _Upload, atomic: TextFlag, warnings: TextFlag) -> str:
        """Store the jobs of a backup with their counters, in any order, and name those that can't be stored.

        If no job can be stored, the response is an error.

        atomic: If one job can't be stored, store none, and respond with an error.
        warnings: Return `success create NAME (warning: …)` for a job that lacks a channel, a secret or mail for its
            owner, or whose command is cut where Dkron stopped reading it.
        upload: What `GET /v1/jobs` returned. It can also be a file in the field `file` of a form
            (`multipart/form-data`).
        200: A JSON string that contains a JSON list: `["success create NAME", "fail create NAME: REASON", ...]`."""
        items = await decode_bulk(upload, levels=4)  # Dkron stores values of any size, even within `metadata`.
        if not isinstance(items, list):
            raise invalid("", "a backup is a JSON list of jobs")
        # Without its calendar, a job would run on the excluded days. Anything else may be restored later.
        known = ANY_NAMES._replace(calendars=self._context.calendar_names)
        backup = await BULK_THREAD.run(JobBackup, cast("list[object]", items), self._mirror, known)
        if atomic or not backup.jobs:
            backup.require_all()
        await backup.store(self._catalog.jobs, by=author_of(request), since={})
        if backup.refused:
            log.warning("a restore has left out %s", join_names([name for name, _ in backup.refused]))
        if backup.amendments:
            log.warning("a restore has stored what Dkron really ran for %s", join_names([*backup.amendments]))
        await self._wait_for_counters(backup.counters)
        provisions = self._context.provisions
        jobs = cooperatively(backup.jobs.items())
        results = [
            _format_success(name, [*provisions.find_missing(job), *backup.amendments.get(name, ())] if warnings else ())
            async for name, job in jobs
        ]
        results += [f"fail create {name}: {error}" for name, error in backup.refused]
        # As in Dkron, the response is a JSON string that contains a JSON list.
        return encode(results).decode()

    async def _wait_for_counters(self, counters: dict[str, JobState]) -> None:
        """Wait until the leader has added the backup's counters to existing jobs, so that the next request shows them.
        Without a leader, the wait times out, and the next leader adds them."""

        def is_pending(name: str) -> bool:
            state = state_of(self._mirror, name)
            return restore_counters(state, counters[name]) != state

        pending = [*filter(is_pending, counters)]
        try:
            async with asyncio.timeout(LEADER_TIMEOUT_SECONDS):
                for name in pending:
                    while is_pending(name):
                        await self._mirror.wait_for_revision(self._mirror.revision + 1)
        except TimeoutError:
            log.warning("no leader has added the counters of %d restored jobs yet", sum(map(is_pending, pending)))


def _format_success(name: str, lacks: Sequence[str]) -> str:
    """Return a stored job's item. Warnings are opt-in, because Dkron's scripts take the item's rest for the name."""
    return f"success create {name}" + (f" (warning: {'; '.join(lacks)})" if lacks else "")


async def _read_upload(request: web.Request) -> bytes:
    """Return the uploaded backup: the field `file` of a form, or the whole body. Raises HttpError 400 or 413."""
    request = request.clone(client_max_size=validation.MAX_BULK_BYTES)
    if not request.content_type.startswith("multipart/"):
        return await read_body(request)
    try:
        form = await request.multipart()
        while (part := await form.next()) is not None:
            if isinstance(part, BodyPartReader) and part.name == "file":
                return await _read_part(part)
    except (ValueError, web.HTTPBadRequest, HttpProcessingError) as error:
        raise HttpError(400, f"the form can't be read: {' '.join(str(error).split())[:300]}") from None
    raise invalid("file", "is missing: send the backup as the form's field 'file', or as the body")


async def _read_part(part: BodyPartReader) -> bytes:
    read = bytearray()
    while chunk := await part.read_chunk():
        read += chunk
        if len(read) > validation.MAX_BULK_BYTES:
            raise HttpError(413, f"the backup is too large: at most {validation.MAX_BULK_BYTES} bytes are allowed")
    return bytes(read)


_Upload = Annotated[bytes, InBody(array_of(schema_ref("JobDefinition")), _read_upload, required=True)]
