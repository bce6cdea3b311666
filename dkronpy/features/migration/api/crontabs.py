"""POST /v1/crontab/preview: the jobs that the lines of a crontab would become."""

from collections import Counter
from typing import Annotated, Any, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.known_names import ANY_NAMES, KnownNames
from dkronpy.api.base.parameters import InBody
from dkronpy.api.base.responses import FieldErrorSchema, parse_field
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.visibility import Visibility
from dkronpy.api.jobs.admission import Door, admit_one
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.schedules import FireSchema, describe_schedule, next_fires
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.options.strict import with_explicit_way
from dkronpy.core.planner.timing.fires import compile_schedule
from dkronpy.core.schedule.zones import get_zone
from dkronpy.core.values.fields import SpecError
from dkronpy.features.migration.sources.cron.pasted import PastedCrontab, PastedLine, read_pasted
from dkronpy.util.threads import DaemonThreadPool
from dkronpy.util.time_slices import cooperatively

_SHOWN_FIRES: Final = 3
_READER_THREAD: Final = DaemonThreadPool("the reading of crontabs")
"""One thread, because each further one would take a share of the interpreter from the scheduler."""
_EXAMPLE: Final = {"example": "30 2 * * * /opt/backup.sh"}
_CrontabBody = Annotated[PastedCrontab, InBody(required=True, adjust={"text": _EXAMPLE})]


class CrontabLineSchema(msgspec.Struct, frozen=True):
    """A line of a crontab that is neither a comment nor a variable."""

    number: int
    """Counted from 1."""
    text: str
    job: dict[str, Any] | None
    """The definition to create. null if the line can't be read."""
    description: str
    """Its schedule in plain English. Empty if the job is not valid."""
    fires: list[FireSchema]
    """Its next three fires."""
    existing: str | None
    """The job that an earlier import has made of this command. Creating another one would run it twice."""
    notes: list[str]
    """What works differently here than in cron, and likely mistakes."""
    errors: list[FieldErrorSchema]
    """Why the caller can't create the job like this."""
    counterpart: dict[str, Any] | None = None
    """For a job that is created as a shadow, the body of `PUT /v1/jobs/{job}/counterpart`. If the lines name users, add
    the crontab's path as `place`. null if the line can't be compared."""


class CrontabPreviewSchema(msgspec.Struct, frozen=True):
    """What a crontab would become."""

    system: bool
    """Whether its lines were read as naming users, like those of /etc/crontab."""
    cron: str
    """The kind of cron whose rules were used: `vixie` (Debian's cron, cronie) or `busybox`."""
    cron_question: str | None
    """Set if neither the request nor the text names the kind of cron, and a line depends on it. Ask the user, and
    repeat the request with `cron`."""
    lines: list[CrontabLineSchema]


class CrontabRoutes(ContextResource, tag="jobs"):
    @route("POST /v1/crontab/preview", Permission.EDIT)
    async def preview_crontab(self, request: Request, pasted: _CrontabBody) -> CrontabPreviewSchema:
        """The jobs that the lines of a crontab would become, without creating them.

        Create each `job` with `POST /v1/jobs` and `If-None-Match: *`. The server only reads the text, none of its own
        files or users.

        text: Up to 1,000 lines of up to 4,000 characters.
        system: Whether the lines name users, as in /etc/crontab. By default the text decides; if it is unclear, the
            status is 400.
        cron: The kind of cron that reads it, if its lines name no users. By default the text decides; if it doesn't, it
            is `vixie`, and the response may have a `cron_question`.
        user: Who runs the commands if the lines name no users. By default, the agent's user.
        timezone: The time zone of lines without `CRON_TZ`. By default, the cluster's.
        tags: Without tags, each job runs on any one node.
        prefix: Goes before the names that the server suggests.
        keep_mail: Whether the jobs mail whatever they print, as cron does.
        names: Names to use instead, by the number of the line."""
        parse_field("timezone", get_zone, pasted.timezone or "UTC")
        visibility = self._visibility_of(request)
        stored = [job.value for job in visibility.jobs.values()]
        system, cron, question, lines = await _READER_THREAD.run(read_pasted, pasted, stored)
        uses = Counter(line.job.get("name") for line in lines)
        known = ANY_NAMES._replace(secrets=self._context.usable_secrets(request))  # The rest is only noted.
        rows = [
            await self._describe(line, visibility, known, shared=uses[line.job.get("name")] > 1)
            async for line in cooperatively(lines)
        ]
        return CrontabPreviewSchema(system, cron.value, question or None, rows)

    async def _describe(
        self, line: PastedLine, visibility: Visibility, known: KnownNames, shared: bool
    ) -> CrontabLineSchema:
        """Validate a line's job. `shared` says that another line has its name."""
        document = _as_written(line.job)
        row = CrontabLineSchema(line.number, line.text, document or None, "", [], line.existing or None, line.notes, [])
        if line.problem:
            return msgspec.structs.replace(row, errors=[FieldErrorSchema("", line.problem)])
        now = self._now()
        try:
            plan = admit_one(
                document, Door(Dialect.POSTED, known, now, refusals=self._context.scope_of(visibility).refusals)
            )
        except SpecError as error:
            return msgspec.structs.replace(row, errors=[FieldErrorSchema(*each) for each in error.errors])
        job, errors = plan.job, [*plan.refusals]
        if shared or job.name in visibility.jobs:
            errors.append(("name", f"is that of {'another line' if shared else 'an existing job'}: choose another one"))
        await self._mirror.compiler.compile([job])
        mistakes = [f"{field.rpartition('.')[2]}: {text}" for field, text in plan.warnings]
        return msgspec.structs.replace(
            row,
            description=describe_schedule(job),
            fires=next_fires(self._context.exclusions, job, compile_schedule(job), now, _SHOWN_FIRES),
            notes=[*line.notes, *self._context.provisions.find_missing(job), *mistakes],
            errors=[FieldErrorSchema(*each) for each in errors],
            counterpart=line.counterpart and line.counterpart.to_document(),
        )


def _as_written(job: dict[str, Any]) -> dict[str, Any]:
    """Return a line's job so that the dashboard doesn't save it as strict: cron goes on after a failure."""
    return job and job | {"executor_config": with_explicit_way(job["executor"], job["executor_config"])}
