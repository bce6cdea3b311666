"""The routes of silences, and those with which people take a failure."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Annotated, TypeVar

import msgspec
from aiohttp import web

from dkronpy.api.base.access import EVERYBODY, INSUFFICIENT, Visibility, by, caller, covers, needs
from dkronpy.api.base.context import Context
from dkronpy.api.base.idempotency import gone, once
from dkronpy.api.base.job_json import NEVER
from dkronpy.api.base.requests import json_object
from dkronpy.api.base.responses import Problem, answer, no_job
from dkronpy.api.base.shapes import Timestamp, time_or_null
from dkronpy.core.model.auth.roles import Need
from dkronpy.core.model.names import is_named
from dkronpy.core.model.records import Deed
from dkronpy.core.model.unknown_fields import unknown_fields
from dkronpy.core.values.fields import SpecError, validated
from dkronpy.core.values.times import rfc3339
from dkronpy.features.alerts.api.surroundings import AlertSurroundings
from dkronpy.features.alerts.kinds import SILENCES
from dkronpy.features.alerts.model.silence import Silence, SilenceSpec, TakeSpec
from dkronpy.features.alerts.state.silences import next_window, silent_until
from dkronpy.features.alerts.store.silences import ActiveSilences, Silences, silences_of
from dkronpy.storage.catalog.job_names import job_name
from dkronpy.storage.catalog.mirror import Change, Mirror


class SilenceCache:
    """Keeps the silences that apply now. `now` returns ns since the epoch."""

    def __init__(self, mirror: Mirror, now: Callable[[], int]) -> None:
        self._mirror = mirror
        self._now = now
        self._active: ActiveSilences | None = None
        self._since = 0
        """When (ns) they were found. A clock that was ahead may be corrected to an earlier time."""
        mirror.subscribe(self._changed, SILENCES, mirror.keys.zone)

    def get(self) -> ActiveSilences:
        now = self._now()
        if self._active is None or not self._since <= now < (self._active.until or NEVER):
            self._active, self._since = ActiveSilences(self._mirror.table(SILENCES), now), now
        return self._active

    def _changed(self, _: Sequence[Change]) -> None:
        self._active = None


# ---- Silences as callers see them.

_Windows = Annotated[
    list[dict[str, str]], msgspec.Meta(extra_json_schema={"items": {"$ref": "#/components/schemas/Blackout"}})
]


class SilenceShape(msgspec.Struct, frozen=True):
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
    """Whether `created_by` has taken the failure of its job."""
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


def silence_shape(id: str, silence: Silence, surroundings: AlertSurroundings, now: int) -> SilenceShape:
    until, seen = silent_until(silence, now), surroundings.seen_part(silence)
    return SilenceShape(
        id=id,
        jobs=seen.jobs,
        nodes=seen.nodes,
        channels=seen.channels,
        until=time_or_null(silence.until),
        until_success=silence.until_success,
        windows=[window.document() for window in silence.windows],
        reason=silence.reason,
        taken=silence.taken,
        created_at=rfc3339(silence.since),
        created_by=silence.by,
        handed_over_by=silence.handed_over_by,
        active=until is not None,
        active_until=time_or_null(until),
        next_window_at=time_or_null(next_window(silence, now)),
    )


def silence_shapes(context: Context, silences: Silences, visibility: Visibility, job: str = "") -> list[SilenceShape]:
    """Return the silences that are not over and that somebody may see. With `job`, only those that name it."""
    now, surroundings = context.services.now(), AlertSurroundings(context, visibility)
    return [
        silence_shape(id, silence, surroundings, now)
        for id, silence in silences.current().items()
        if surroundings.sees_silence(silence) and (not job or is_named(job, silence.jobs))
    ]


# ---- /v1/silences and /v1/jobs/{job}/acknowledgement.

_Spec = TypeVar("_Spec", SilenceSpec, TakeSpec)


class SilenceRoutes:
    def __init__(self, context: Context, silences: Silences) -> None:
        self._context = context
        self._mirror = context.services.mirror
        self._silences = silences

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/silences", self.all),
            web.post("/v1/silences", once(self._context, self.create, self._created_again)),
            web.delete("/v1/silences/{silence}", self.delete),
            web.post("/v1/jobs/{job}/acknowledgement", once(self._context, self.take, self._created_again)),
            web.delete("/v1/jobs/{job}/acknowledgement", self.give_back),
        ]

    @needs(Need.VIEW)
    async def all(self, request: web.Request) -> web.Response:
        visibility = self._context.visibility(request)
        asked = request.query.get("job", "")
        job = job_name(self._mirror, asked)
        if asked and job not in visibility.jobs:
            raise no_job(asked)
        return answer(request, silence_shapes(self._context, self._silences, visibility, job if asked else ""))

    @needs(Need.RUN)
    async def create(self, request: web.Request) -> web.Response:
        spec, visibility = await _spec(SilenceSpec, request), self._context.visibility(request)
        names = (here if visibility.sees(here := job_name(self._mirror, name)) else name for name in spec.jobs)
        spec = msgspec.structs.replace(spec, jobs=tuple(dict.fromkeys(names)))
        known = [name for name in spec.jobs or "*" if "*" in name or name in visibility.jobs]  # others get a 400
        _check_jobs(request, self._mirror, known)
        sees_channel = self._surroundings(request).sees_channel
        id, silence = await self._silences.create(spec, by=by(request), sees=visibility.sees, sees_channel=sees_channel)
        return self._answer(request, id, silence, status=201)

    @needs(Need.RUN)
    async def delete(self, request: web.Request) -> web.Response:
        id = request.match_info["silence"]
        stored = self._mirror.table(SILENCES).get(id)
        if stored is None or not self._surroundings(request).sees_silence(stored.value):
            raise Problem(404, f"there is no silence {id[:40]!r}: it may have ended")
        _check_jobs(request, self._mirror, stored.value.jobs or "*")
        await self._silences.delete(id, by=by(request))
        return self._answer(request, id, stored.value)

    @needs(Need.RUN)
    async def take(self, request: web.Request) -> web.Response:
        spec = await _spec(TakeSpec, request)
        id, silence = await self._silences.take(request.match_info["job"], spec, by=by(request))
        return self._answer(request, id, silence, status=201)

    @needs(Need.RUN)
    async def give_back(self, request: web.Request) -> web.Response:
        self._context.job(name := request.match_info["job"])
        for id, silence in silences_of(self._mirror, name).items():
            if silence.taken:
                await self._silences.delete(id, by=by(request))
                return self._answer(request, id, silence)
        raise Problem(404, f"nobody has taken a failure of job {name!r}")

    def _created_again(self, request: web.Request, deed: Deed) -> web.Response:
        stored = self._mirror.table(SILENCES).get(deed.id)
        if stored is None or not self._surroundings(request).sees_silence(stored.value):
            raise gone(f"silence {deed.id}")
        return self._answer(request, deed.id, stored.value, status=201)

    def _surroundings(self, request: web.Request) -> AlertSurroundings:
        return AlertSurroundings(self._context, self._context.visibility(request))

    def _answer(self, request: web.Request, id: str, silence: Silence, status: int = 200) -> web.Response:
        shape = silence_shape(id, silence, self._surroundings(request), self._context.services.now())
        return answer(request, shape, status=status)


async def _spec(kind: type[_Spec], request: web.Request) -> _Spec:
    """Read the body. Unknown fields are errors: without a misspelt condition, a silence would cover more. Those who
    have signed in can't choose a name. Raises SpecError and Problem."""
    data = await json_object(request)
    if errors := unknown_fields(kind, data):
        raise SpecError(errors)
    spec = validated(kind, data)
    return spec if caller(request) is EVERYBODY else msgspec.structs.replace(spec, name="")


def _check_jobs(request: web.Request, mirror: Mirror, jobs: Iterable[str]) -> None:
    """Raise Problem 403 unless the caller may run every job that these names and patterns could ever stand for."""
    access = caller(request).access
    for name in jobs:
        stored = mirror.jobs.get(name)
        if covers(access, Need.RUN, name) or (stored is not None and access.allows(Need.RUN, name, stored.value)):
            continue
        detail = "your roles don't allow 'run' for all jobs that this silence can cover: name only your own jobs"
        raise Problem(403, detail, headers=INSUFFICIENT)
