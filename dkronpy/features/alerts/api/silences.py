"""The routes of silences, which hold back notifications, and of acknowledgements, which are silences of one failure."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request, Response

from dkronpy.api.base.access import ANONYMOUS_CALLER, FORBIDDEN_HEADERS, author_of, caller, covers_pattern
from dkronpy.api.base.describe import schema_ref
from dkronpy.api.base.idempotency import result_gone
from dkronpy.api.base.parameters import InBody, JobName, PathText
from dkronpy.api.base.query import QueryText
from dkronpy.api.base.responses import HttpError, JsonResponse, no_job, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp, time_or_null
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.names import matches_any_pattern
from dkronpy.core.model.records import IdempotentRequest
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.features.alerts.api.scope import AlertScope
from dkronpy.features.alerts.kinds import SILENCES
from dkronpy.features.alerts.model.silence import AcknowledgeSpec, Silence, SilenceSpec
from dkronpy.features.alerts.state.silences import next_window, silent_until
from dkronpy.features.alerts.store.silences import SilenceWriter, silences_of
from dkronpy.storage.catalog.job_names import resolve_job_name
from dkronpy.storage.catalog.mirror import Mirror

# ---- Silences as callers see them.

_Windows = Annotated[list[dict[str, str]], msgspec.Meta(extra_json_schema={"items": schema_ref("Blackout")})]


class SilenceSchema(msgspec.Struct, frozen=True):
    """Holds back the messages for which every given condition holds. Runs and checks go on."""

    id: str
    jobs: tuple[str, ...]
    """Names of jobs. `*` stands for any text. Those that the caller may not see are left out."""
    nodes: tuple[str, ...]
    """Names of nodes: their alarms, and runs that failed only there."""
    channels: tuple[str, ...]
    until: Timestamp | None
    """When it ends."""
    until_success: bool
    """Whether it ends when its job works again."""
    windows: _Windows
    """The times when it applies, if it is a maintenance window."""
    reason: str
    taken: bool
    """Whether `created_by` has acknowledged the failure of its job."""
    created_at: Timestamp
    created_by: str
    """Who made it. For a failure that was handed over: who has it."""
    handed_over_by: str
    """Who has passed the failure to `created_by`. Empty if nobody has."""
    active: bool
    """Whether it applies now."""
    active_until: Timestamp | None
    """Until when it applies without a break. Null if it is not active, or if only a success ends it."""
    next_window_at: Timestamp | None


def describe_silence(id: str, silence: Silence, scope: AlertScope, now: TimeNs) -> SilenceSchema:
    until = silent_until(silence, now)
    seen = scope.redact_silence(silence)
    return SilenceSchema(
        id=id,
        jobs=seen.jobs,
        nodes=seen.nodes,
        channels=seen.channels,
        until=time_or_null(silence.until),
        until_success=silence.until_success,
        windows=[window.to_document() for window in silence.windows],
        reason=silence.reason,
        taken=silence.taken,
        created_at=format_rfc3339(silence.since),
        created_by=silence.by,
        handed_over_by=silence.handed_over_by,
        active=until is not None,
        active_until=time_or_null(until),
        next_window_at=time_or_null(next_window(silence, now)),
    )


def describe_silences(silences: SilenceWriter, scope: AlertScope, now: TimeNs, *jobs: str) -> list[SilenceSchema]:
    """Return the visible silences that are not over. With `jobs`, return only those that name one of them."""
    names = [*filter(None, jobs)]
    current = silences.current().items()
    matching = {id: one for id, one in current if not names or any(matches_any_pattern(job, one.jobs) for job in names)}
    return [describe_silence(id, one, scope, now) for id, one in matching.items() if scope.sees_silence(one)]


# ---- /v1/silences and /v1/jobs/{job}/acknowledgement.

_EXAMPLE: Final = {"jobs": ["db-*"], "for": "2h", "reason": "The database moves"}
_SilenceBody = Annotated[SilenceSpec, InBody(required=True, adjust={"": {"example": _EXAMPLE}})]
_AcknowledgeBody = Annotated[AcknowledgeSpec, InBody()]


@dataclass(eq=False, repr=False)
class SilenceRoutes(ContextResource, tag="notifications"):
    _silences: SilenceWriter

    def _replay_creation(self, request: Request, replayed: IdempotentRequest) -> Response:
        stored = self._mirror.table(SILENCES).get(replayed.id)
        if stored is None or not self._scope(request).sees_silence(stored.value):
            raise result_gone(f"silence {replayed.id}")
        return self._respond(request, replayed.id, stored.value, status=201)

    @route("GET /v1/silences", Permission.VIEW, errors=[404])
    async def silences(self, request: Request, job: QueryText) -> list[SilenceSchema]:
        """The silences, maintenance windows and acknowledgements that are not over, the oldest first.

        job: Only those that name this job, its chain or its steps, also by a pattern.
        200: The silences that concern jobs that the caller may see."""
        name = resolve_job_name(self._mirror, job) if job else ""
        if job and name not in self._visibility_of(request).jobs:
            raise no_job(job)
        named = self._mirror.definitions.get(name)
        relatives = () if named is None else (named.chain, *named.steps)
        return describe_silences(self._silences, self._scope(request), self._now(), name, *relatives)

    @route("POST /v1/silences", Permission.RUN, status=201, errors=[409], replay=_replay_creation)
    async def create_silence(self, request: Request, spec: _SilenceBody) -> JsonResponse[SilenceSchema]:
        """Hold back the messages for which every given condition holds. Runs and checks go on.

        The caller must be allowed to run every job that the silence can cover: all jobs, if it names none. When it
        ends, channels are notified of what is still broken. A team has at most 1,000 silences.

        jobs: Names of jobs. `*` stands for any text.
        nodes: Names of nodes: their alarms, and runs that failed only there.
        channels: Names of channels, or `owner`.
        for: How long it lasts, such as 2h.
        until: When it ends, instead of `for`.
        name: The caller's name, to show instead of `api`. A server that demands a sign-in ignores it.
        until_success: Whether it ends when its job works again. By default it does if it names exactly one job, has no
            windows, and that job is broken now or no end is given.
        windows: The times when it applies, for a maintenance window. Their default time zone is the cluster's."""
        spec = _drop_chosen_name(request, spec)
        visibility = self._visibility_of(request)
        current_names = {name: resolve_job_name(self._mirror, name) for name in spec.jobs}
        names = (current if visibility.sees(current) else name for name, current in current_names.items())
        spec = msgspec.structs.replace(spec, jobs=tuple(dict.fromkeys(names)))
        known = [name for name in spec.jobs or "*" if "*" in name or name in visibility.jobs]  # others get a 400
        _check_jobs(request, self._mirror, known)
        sees_channel = self._scope(request).sees_channel
        id, silence = await self._silences.create(
            spec, by=author_of(request), sees=visibility.sees, sees_channel=sees_channel
        )
        return self._respond(request, id, silence, status=201)

    @route("DELETE /v1/silences/{silence}", Permission.RUN, errors=[409, 503, 507])
    async def delete_silence(self, request: Request, id: PathText) -> JsonResponse[SilenceSchema]:
        """End a silence. Channels are notified of what is still broken. Returns the silence as it was.

        silence: The silence's id."""
        stored = self._mirror.table(SILENCES).get(id)
        if stored is None or not self._scope(request).sees_silence(stored.value):
            raise HttpError(404, f"there is no silence {id[:40]!r}: it may have ended")
        _check_jobs(request, self._mirror, stored.value.jobs or "*")
        await self._silences.delete(id, by=author_of(request))
        return self._respond(request, id, stored.value)

    @route("POST /v1/jobs/{job}/acknowledgement", Permission.RUN, status=201, errors=[409], replay=_replay_creation)
    async def acknowledge(self, request: Request, name: JobName, spec: _AcknowledgeBody) -> JsonResponse[SilenceSchema]:
        """Acknowledge the failure of a job that is broken or flaps, or hand it over. Reminders and escalations stop.

        for: After how long notifications resume if the job is still broken.
        reason: A note. By default, the note of the current acknowledgement stays.
        name: The caller's name, to show instead of `api`. A server that demands a sign-in ignores it.
        to: The name of the colleague who gets it. By default, the caller does.
        201: The silence that says who has acknowledged the failure."""
        id, silence = await self._silences.acknowledge(name, _drop_chosen_name(request, spec), by=author_of(request))
        return self._respond(request, id, silence, status=201)

    @route("DELETE /v1/jobs/{job}/acknowledgement", Permission.RUN, errors=[409, 503, 507])
    async def unacknowledge(self, request: Request, name: JobName) -> JsonResponse[SilenceSchema]:
        """Withdraw the acknowledgement of a job's failure. Returns the silence as it was."""
        self._context.require_job(name)
        for id, silence in silences_of(self._mirror, name).items():
            if silence.taken:
                await self._silences.delete(id, by=author_of(request))
                return self._respond(request, id, silence)
        raise HttpError(404, f"nobody has acknowledged a failure of job {name!r}")

    def _scope(self, request: Request) -> AlertScope:
        return AlertScope(self._context, self._visibility_of(request))

    def _respond(self, request: Request, id: str, silence: Silence, status: int = 200) -> JsonResponse[SilenceSchema]:
        return respond(request, describe_silence(id, silence, self._scope(request), self._now()), status=status)


def _drop_chosen_name[Spec: (SilenceSpec, AcknowledgeSpec)](request: Request, spec: Spec) -> Spec:
    """Return the body without its `name` if the caller has signed in, so that nobody can pose as another user."""
    return spec if caller(request) is ANONYMOUS_CALLER else msgspec.structs.replace(spec, name="")


def _check_jobs(request: Request, mirror: Mirror, jobs: Iterable[str]) -> None:
    """Raise HttpError 403 unless the caller may run every job that these names and patterns could ever stand for."""
    access = caller(request).access
    for name in jobs:
        job = mirror.definitions.get(name)
        may_run_job = job is not None and access.allows(Permission.RUN, name, job)
        if not (may_run_job or covers_pattern(access, Permission.RUN, name)):
            detail = "your roles don't allow 'run' for all jobs that this silence can cover: name only your own jobs"
            raise HttpError(403, detail, headers=FORBIDDEN_HEADERS)
