"""The routes of the cluster as a whole: members, keys and settings."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from itertools import pairwise
from typing import Annotated, Any, Final

import msgspec
from aiohttp import web

from dkronpy import __version__
from dkronpy.api.base.access import EVERYBODY, by, caller, needs
from dkronpy.api.base.context import Context, Keyring
from dkronpy.api.base.pages import redirect, wants_page
from dkronpy.api.base.requests import json_object
from dkronpy.api.base.responses import Problem, answer, invalid
from dkronpy.api.base.shapes import MemberShape, Timestamp, member_shape, one_of, time_or_null
from dkronpy.api.jobs.validation import servers_before_shadows
from dkronpy.cluster.config.values import parse_key
from dkronpy.cluster.gossip.gossip import KeyReport
from dkronpy.core.model.auth.activity import Action, ObjectKind
from dkronpy.core.model.auth.credentials import Via
from dkronpy.core.model.auth.roles import OF_ALL, OF_JOB, Need
from dkronpy.core.model.nodes.member import Member, MemberStatus, PeerState
from dkronpy.core.model.records import ClusterSettings, WrittenSettings
from dkronpy.core.model.unknown_fields import check_names
from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.zones import default_zone, zone
from dkronpy.core.values.environment import secrets_in
from dkronpy.core.values.fields import SpecError, validated
from dkronpy.core.values.times import rfc3339

# ---- The node and its cluster: index, leader, members, draining nodes, and leaving the cluster.


class IndexShape(msgspec.Struct, frozen=True):
    """A summary of the node. All values are strings, as Dkron's clients expect."""

    agent: dict[str, str]
    """The server's name and version, its store, the time zone of jobs that have none, and whether all servers know
    `shadows`."""
    serf: dict[str, str]
    tags: dict[str, str]


class CallerShape(msgspec.Struct, frozen=True):
    """Who sent the request, and what the dashboard has to know about the server."""

    name: str
    write: bool
    """Whether they may write any job."""
    tokens: bool
    """Whether the server demands a sign-in."""
    roles: list[dict[str, Any]]
    """The roles, as in `/v1/roles`."""
    allows: list[Annotated[Need, one_of(*OF_JOB, *OF_ALL)]]
    """What the roles allow with the `job`; without one, with at least one job, with all jobs and with the cluster."""
    groups: Sequence[str]
    """The groups that the identity provider names."""
    session: bool
    """Whether the request has the cookie of a session, so that `POST /v1/sign-out` ends it."""
    via: Via
    """How the server knows who they are."""
    expires_at: Timestamp | None
    """When their token or session ends."""
    version: str
    timezone: str
    """The cluster's zone, in which jobs without a `timezone` run."""


class PeerShape(msgspec.Struct, frozen=True):
    """A server that takes part in the election."""

    node: str
    address: str
    """Its RPC address."""
    state: PeerState
    """`leader`: won the election. `unreachable`: can't be reached by the server that sends the response."""


class ClusterRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._services = context.services
        self._cluster = context.services.cluster

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/", self.root),
            web.get("/v1", self.index),
            web.get("/v1/", self.index),
            web.get("/v1/whoami", self.whoami),
            web.get("/v1/leader", self.leader),
            web.get("/v1/isleader", self.is_leader),
            web.get("/v1/members", self.members),
            web.get("/v1/raft/peers", self.peers),
            web.post("/v1/nodes/{node}/drain", self.drain),
            web.post("/v1/nodes/{node}/undrain", self.undrain),
            web.post("/v1/nodes/{node}/leave", self.dismiss),
            web.post("/v1/leave", self.leave),
        ]

    def _shape(self, member: Member) -> MemberShape:
        return member_shape(member, self._services.mirror.drains.get(member.name))

    @needs(Need.SIGN_IN)
    async def root(self, request: web.Request) -> web.Response:
        """Redirect a browser to the dashboard, and describe the node to a program."""
        if wants_page(request):
            return redirect(request)
        response = await self.index(request)
        response.headers["Vary"] = "Accept"
        return response

    @needs(Need.SIGN_IN)
    async def index(self, request: web.Request) -> web.Response:
        settings = self._services.settings()
        members = self._context.surroundings(request).members
        tags = dict[str, str]()
        for member in members:
            if member.name == settings.node_name:
                tags = member.tags
        counts = {status: sum(member.status is status for member in members) for status in MemberStatus}
        zeros = (
            "health_score",
            "member_time",
            "event_time",
            "query_time",
            "intent_queue",
            "event_queue",
            "query_queue",
        )
        agent = {
            "name": settings.node_name,
            "version": __version__,
            "timezone": default_zone().name,
            "backend": str(settings.backend),
            "backend_status": "200" if self._services.mirror.healthy else "503",
            "shadows": "false" if servers_before_shadows(members) else "true",
        }
        serf = {
            "members": str(len(members)),
            "failed": str(counts[MemberStatus.FAILED]),
            "left": str(counts[MemberStatus.LEFT]),
            **dict.fromkeys(zeros, "0"),
            "encrypted": "true" if settings.encrypt else "false",
            "coordinate_resets": "0",
        }
        return answer(request, IndexShape(agent, serf, tags))

    @needs(Need.SIGN_IN)
    async def whoami(self, request: web.Request) -> web.Response:
        who, visibility, job = caller(request), self._context.visibility(request), request.query.get("job", "")
        mirror = self._services.mirror
        proof = mirror.tokens.get(who.name) if who.via is Via.TOKEN else mirror.sessions.get(who.session)
        shape = CallerShape(
            name=who.name,
            write=who.access.allows(Need.EDIT),
            tokens=who is not EVERYBODY,
            roles=[role.document() for role in who.access.roles],
            allows=[need for need in (OF_JOB if job else OF_JOB + OF_ALL) if visibility.allows(need, job)],
            groups=who.groups,
            session=bool(who.session),
            via=who.via,
            expires_at=time_or_null(0 if proof is None else proof.value.expires),
            version=__version__,
            timezone=default_zone().name,
        )
        return answer(request, shape)

    @needs(Need.SIGN_IN)
    async def leader(self, request: web.Request) -> web.Response:
        name = self._cluster.leader()
        for member in self._cluster.members():
            if member.name == name:
                return answer(request, self._shape(member))
        raise Problem(503, "there is currently no leader: try again", headers={"Retry-After": "1"})

    @needs(Need.SIGN_IN)
    async def is_leader(self, request: web.Request) -> web.Response:
        if self._cluster.leading():
            return answer(request, "I am a leader")
        return answer(request, "I am a follower", status=404)

    @needs(Need.SIGN_IN)
    async def members(self, request: web.Request) -> web.Response:
        shapes = [self._shape(member) for member in self._context.surroundings(request).members]
        return answer(request, shapes, headers={"X-Total-Count": str(len(shapes))})

    @needs(Need.SIGN_IN)
    async def peers(self, request: web.Request) -> web.Response:
        return answer(request, [PeerShape(peer.node, peer.address, peer.state) for peer in self._cluster.peers()])

    @needs(Need.ADMIN)
    async def drain(self, request: web.Request) -> web.Response:
        member = self._context.member(request)
        await self._services.catalog.controls.drain(member.name, by=by(request))
        return answer(request, self._shape(member))

    @needs(Need.ADMIN)
    async def undrain(self, request: web.Request) -> web.Response:
        member = self._context.member(request)
        await self._services.catalog.controls.undrain(member.name, by=by(request))
        return answer(request, self._shape(member))

    @needs(Need.ADMIN)
    async def dismiss(self, request: web.Request) -> web.Response:
        """Make any node leave the cluster, also one that has no API."""
        member = self._context.member(request)
        own = member.name == self._services.settings().node_name
        if not (own or (member.alive and "rpc_addr" in member.tags)):
            raise Problem(409, f"{member.name} is not a running node: if it is gone, use dkron cluster remove")
        try:
            await (self._cluster.leave() if own else self._cluster.dismiss(member))
        except ConnectionError as error:
            raise Problem(409, f"{member.name} has not agreed to leave ({error}): stop its agent with TERM") from error
        self._services.catalog.auditor.note(by(request), Action.LEFT, ObjectKind.NODE, member.name)
        return answer(request, self._shape(member))

    @needs(Need.ADMIN)
    async def leave(self, request: web.Request) -> web.Response:
        """Leave the cluster, and return the remaining members."""
        name = self._services.settings().node_name
        self._services.catalog.auditor.note(by(request), Action.LEFT, ObjectKind.NODE, name)
        await self._cluster.leave()
        return answer(request, [self._shape(member) for member in self._cluster.members() if member.name != name])


# ---- /v1/keyring: list, install, use and remove gossip keys on all nodes at once.
#
# Keys are only sent in bodies, never in URLs, and are not logged. Even listing them requires a token with the scope
# `write`.

PATH: Final = "/v1/keyring"


class KeyReportShape(msgspec.Struct, frozen=True):
    """The result of an operation on the keys of all nodes."""

    complete: bool
    """Whether every node that is alive has done it."""
    members: int
    """The nodes that are alive."""
    answered: int
    errors: dict[str, str]
    """The errors, by node."""
    keys: dict[str, int]
    """When listing: how many nodes have each key, in base64."""
    primary: dict[str, int]
    """When listing: how many nodes encrypt with each key."""
    unreached: list[str]
    """The nodes that have not answered, also those that are down. Their keys are as they were."""
    still_accepting: list[str]
    """When removing: the servers whose etcd has yet to restart, and accepts the key until then."""


class KeyringRoutes:
    def __init__(self, context: Context) -> None:
        self._cluster = context.services.cluster
        self._catalog = context.services.catalog
        self._auditor = context.services.catalog.auditor

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get(PATH, self.all),
            web.post(f"{PATH}/install", self.install),
            web.post(f"{PATH}/use", self.use),
            web.post(f"{PATH}/remove", self.remove),
        ]

    @needs(Need.ADMIN)
    async def all(self, request: web.Request) -> web.Response:
        keyring = self._keyring()
        self._note(request, Action.READ)
        return answer(request, self._shape(await keyring.list_keys()))

    @needs(Need.ADMIN)
    async def install(self, request: web.Request) -> web.Response:
        return answer(request, self._shape(await self._change(request, self._keyring().install_key, Action.CREATED)))

    @needs(Need.ADMIN)
    async def use(self, request: web.Request) -> web.Response:
        return answer(request, self._shape(await self._change(request, self._keyring().use_key, Action.USED)))

    @needs(Need.ADMIN)
    async def remove(self, request: web.Request) -> web.Response:
        """The store may still have secrets that only this key opens."""
        keyring = self._keyring()
        await self._catalog.seal_again()
        report = await self._change(request, keyring.remove_key, Action.DELETED)
        return answer(request, self._shape(report, await self._cluster.await_lockout()))

    def _keyring(self) -> Keyring:
        keyring = self._cluster.keyring()
        if keyring is None:
            raise Problem(409, "gossip is not encrypted in this cluster: start every node with the same --encrypt")
        return keyring

    async def _change(
        self, request: web.Request, change: Callable[[bytes], Awaitable[KeyReport]], action: Action
    ) -> KeyReport:
        text = (await json_object(request)).get("key")
        try:
            key = parse_key(text) if isinstance(text, str) else b""
        except ValueError as error:
            raise invalid(("key", str(error))) from None
        if not key:
            raise invalid(("key", "must be a key in base64, as dkron keygen prints it"))
        self._note(request, action)
        return await change(key)

    def _note(self, request: web.Request, action: Action) -> None:
        self._auditor.note(by(request), action, ObjectKind.KEYRING)

    def _shape(self, report: KeyReport, still_accepting: Sequence[str] = ()) -> KeyReportShape:
        """Gossip may have forgotten a server that is down, but the store still expects it back."""
        membership, _ = self._cluster.store_members()
        down = {*membership.voters} - {member.name for member in self._cluster.members() if member.alive}
        unreached = sorted({*report.unreached, *down})
        return KeyReportShape(
            report.complete,
            report.members,
            report.answered,
            report.errors,
            report.keys,
            report.primary,
            unreached,
            [*still_accepting],
        )


# ---- /v1/settings: settings that apply to the whole cluster.


class FormerZoneShape(msgspec.Struct, frozen=True):
    """A time zone that the cluster had."""

    timezone: str
    until: Timestamp


class ClusterSettingsShape(msgspec.Struct, frozen=True):
    """Settings of the whole cluster."""

    env: dict[str, str]
    """Variables in the environment of every run."""
    timezone: str
    """The time zone of jobs, calendars and quiet times that name none."""
    former_timezones: list[FormerZoneShape]
    """Oldest first. They still apply to the past."""
    updated_at: Timestamp | None
    updated_by: str


class SettingsRoutes:
    def __init__(self, context: Context) -> None:
        self._mirror = context.services.mirror
        self._controls = context.services.catalog.controls
        self._zones = context.services.catalog.zones

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v1/settings", self.get), web.put("/v1/settings", self.put)]

    @needs(Need.VIEW_ALL)
    async def get(self, request: web.Request) -> web.Response:
        return answer(request, self._shape())

    @needs(Need.ADMIN)
    async def put(self, request: web.Request) -> web.Response:
        """Replace the environment, for executions that are ordered from now on, and the time zone if one is given.
        A request with only a time zone keeps the environment."""
        body = await json_object(request)
        check_names(body, ("env", "timezone"))
        written = validated(WrittenSettings, body)
        env = written.env
        if named := [name for name, text in env.items() if secrets_in(text)]:
            raise SpecError([(f"env.{name}", "can't be a secret, because every run gets it") for name in named])
        if written.timezone:
            try:
                zone(written.timezone)
            except ScheduleError as error:
                raise SpecError([("timezone", str(error))]) from None
            await self._zones.choose(written.timezone, by=by(request))
        if not written.timezone or ("env" in body and env != self._shape().env):
            await self._controls.put_settings(env, by=by(request))
        return answer(request, self._shape())

    def _shape(self) -> ClusterSettingsShape:
        stored, record = self._mirror.settings, self._mirror.zone
        settings = ClusterSettings() if stored is None else stored.value
        periods = () if record is None else record.periods
        former = [FormerZoneShape(old.name, rfc3339(new.since)) for old, new in pairwise(periods)]
        since, author = settings.since, settings.by
        if record is not None and periods[-1].since > since:
            since, author = periods[-1].since, record.by
        return ClusterSettingsShape(settings.env, default_zone().name, former, time_or_null(since), author)
