"""/v1/standby: the routes of a standby pair, whose second cluster copies the first one's jobs and can take over."""

import asyncio
import contextlib
from dataclasses import dataclass
from typing import Annotated, Final

import msgspec
from aiohttp.web import Request, Response
from msgspec.structs import replace

from dkronpy.api.base.access import author_of
from dkronpy.api.base.describe import MediaTypes
from dkronpy.api.base.parameters import InBody
from dkronpy.api.base.query import QueryFlag
from dkronpy.api.base.requests import read_body
from dkronpy.api.base.responses import HttpError, invalid, respond, retry_later
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp, time_or_null
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.values.units import MINUTE, format_duration
from dkronpy.features.standby.agents import SharedAgents
from dkronpy.features.standby.model import Pairing, Promotion, SyncRequest
from dkronpy.features.standby.responder import SyncResponder
from dkronpy.features.standby.store import PairingWriter, pairing_of

TAKEOVER_TIMEOUT_SECONDS: Final = 25.0
_MAX_ROLE_CHANGE_NS: Final = 2 * MINUTE
_SyncBody = Annotated[bytes, InBody({"type": "object"}, read_body, required=True)]
_SyncResponse = Annotated[Response, MediaTypes({"application/json": {"type": "object"}})]


class StandbySchema(msgspec.Struct, frozen=True):
    """Whether this cluster schedules or stands by for another one."""

    standby: bool
    since: Timestamp | None
    by: str
    other: list[str]
    """The setting `standby-of`."""
    after: str
    """How long the other cluster must be unreachable before a standby takes over; empty if it needs a command."""
    copied_at: Timestamp | None
    """When a standby made its newest complete copy."""
    switching: bool
    """Whether a takeover has been requested, and is not complete."""
    trouble: str
    """Why the two clusters don't work together; empty if they do."""
    missing: list[str]
    """What would go wrong after a takeover. Empty for callers who don't see all jobs."""


@dataclass(eq=False, repr=False)
class StandbyRoutes(ContextResource, tag="cluster"):
    _pairings: PairingWriter
    _responder: SyncResponder
    _agents: SharedAgents

    @property
    def _own_pairing(self) -> Pairing:
        pairing = pairing_of(self._mirror)
        return Pairing("") if pairing is None else pairing.value

    @route("GET /v1/standby", Permission.SIGN_IN)
    async def standby(self, request: Request) -> StandbySchema:
        """Whether this cluster schedules or stands by for another one.

        A standby answers 409 to requests that start runs or change jobs, calendars, groups, settings or the pause."""
        pairing = self._own_pairing
        settings = self._settings()
        return StandbySchema(
            standby=pairing.standby,
            since=time_or_null(pairing.since),
            by=pairing.by,
            other=list(settings.standby_of),
            after=format_duration(settings.standby_after) if settings.standby_after else "",
            copied_at=time_or_null(pairing.copied if pairing.standby else 0),
            switching=not _is_settled(pairing),
            trouble=pairing.trouble,
            missing=list(pairing.missing) if self._visibility_of(request).unlimited else [],
        )

    @route("POST /v1/standby/promote", Permission.ADMIN, errors=[400, 409, 503, 507])
    async def promote(self, request: Request, force: QueryFlag) -> StandbySchema:
        """Make this cluster schedule, and the other one stand by. Waits up to 25 s for the takeover.

        force: Take over even if the other cluster answers but can't be stopped.
        200: This cluster schedules, or is still `switching`."""
        await self._pairings.request_promotion(Promotion(author_of(request), force))
        await self._wait_until_settled()
        if (pairing := self._own_pairing).standby and _is_settled(pairing):
            problem = f"the other cluster may be running the jobs, and can't be stopped: {pairing.trouble}"
            raise HttpError(409, f"{problem}. To take over anyway: dkron standby promote --force (?force=true)")
        return await self.standby(request)

    @route("POST /v1/standby/follow", Permission.ADMIN, errors=[409, 503, 507])
    async def follow_other(self, request: Request) -> StandbySchema:
        """Make this cluster stand by, and replace its jobs with those of the cluster at `standby-of`."""
        if not self._settings().standby_of:
            raise HttpError(409, "there is no cluster to follow: start every server with --standby-of URL")
        await self._pairings.follow(by=author_of(request))
        await self._wait_until_settled()
        return await self.standby(request)

    @route("POST /v1/standby/exchange", Permission.ADMIN, errors=[503, 507])
    async def exchange(self, request: Request, body: _SyncBody) -> _SyncResponse:
        """Only for the leader of the other cluster of a pair. It copies the jobs with this, and says when it takes
        over. Returns the role of this cluster, and its records. Secrets are encrypted."""
        try:
            sync_request = msgspec.json.decode(body, type=SyncRequest)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise invalid("", f"only the leader of another cluster sends this request: {error}") from None
        if self._mirror.fault is not None or (self._cluster.leader() is None and not self._has_just_stopped()):
            raise retry_later(self._mirror.fault or "no server leads")
        if pairing_of(self._mirror) is None and self._settings().standby_of:
            raise retry_later("its leader has yet to find out whether it stands by")
        # If the other cluster has taken over, this one has to stand by before it responds.
        await self._pairings.step_down_if_needed(sync_request.stance)
        await self._agents.meet(sync_request.agents)
        response = self._responder.respond(self._own_pairing, sync_request, self._now())
        records = None if response.more else self._agents.offer(sync_request.agents)
        return respond(request, replace(response, agents=self._agents.summarize(), agent_records=records))

    def _has_just_stopped(self) -> bool:
        """Return whether the leader may still be loading the jobs for its role as a standby. The other cluster needs
        the last changes meanwhile, or it would take over without them and repeat runs."""
        pairing = self._own_pairing
        return pairing.has_stopped and self._now() - pairing.since < _MAX_ROLE_CHANGE_NS

    async def _wait_until_settled(self) -> None:
        """Wait for the leader. If it takes too long, the response says that the takeover is still going on."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(TAKEOVER_TIMEOUT_SECONDS):
                await self._pairings.wait_until(_is_settled)


def _is_settled(pairing: Pairing) -> bool:
    return pairing.asked is None and not pairing.pending
