"""The routes of the cluster as a whole: members, keys and settings."""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from itertools import pairwise
from typing import Annotated, Any, Final, Literal

import msgspec
from aiohttp import web

from dkronpy import __version__
from dkronpy.api.base.access import EVERYBODY, by, caller
from dkronpy.api.base.context import Keyring
from dkronpy.api.base.describe import STRING, Doc, JsonObject, MediaTypes, object_of, schema_ref
from dkronpy.api.base.pages import redirect, wants_page
from dkronpy.api.base.parameters import DeferredBody, ExistingNode, InBody
from dkronpy.api.base.query import QueryText
from dkronpy.api.base.requests import json_object
from dkronpy.api.base.responses import (
    CountedList,
    JsonResponse,
    Problem,
    ProblemResponse,
    answer,
    invalid,
    parse_field,
    retry_later,
)
from dkronpy.api.base.routing import ContextResource, route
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
from dkronpy.core.schedule.zones import default_zone, zone
from dkronpy.core.values.environment import secrets_in
from dkronpy.core.values.fields import SpecError, validated
from dkronpy.core.values.times import rfc3339

# ---- The node and its cluster: index, leader, members, draining nodes, and leaving the cluster.


class IndexShape(msgspec.Struct, frozen=True):
    """A summary of the node. All values are strings, as Dkron's clients expect."""

    agent: dict[str, str]
    """The server's name and version, its store, the default time zone, and whether all servers support `shadows`."""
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


class ClusterRoutes(ContextResource, tag="cluster"):
    def _describe(self, member: Member) -> MemberShape:
        return member_shape(member, self._mirror.drains.get(member.name))

    @route("GET /", Need.SIGN_IN)
    async def root(
        self, request: web.Request
    ) -> Annotated[web.Response, MediaTypes({"application/json": schema_ref("Index")})]:
        """A summary of the node. Browsers, which accept `text/html`, are redirected to the dashboard."""
        if wants_page(request):
            return redirect(request)
        return answer(request, await self.index(request), headers={"Vary": "Accept"})

    @route("GET /v1", Need.SIGN_IN)
    @route("GET /v1/", Need.SIGN_IN, operation_id="indexWithSlash")
    async def index(self, request: web.Request) -> IndexShape:
        """A summary of the node, in which all values are strings. Clients of Dkron ask with a trailing slash."""
        settings = self._settings()
        members = self._context.surroundings(request).members
        tags = next((member.tags for member in members if member.name == settings.node_name), dict[str, str]())
        counts = Counter(member.status for member in members)
        agent = {
            "name": settings.node_name,
            "version": __version__,
            "timezone": default_zone().name,
            "backend": str(settings.backend),
            "backend_status": "200" if self._mirror.healthy else "503",
            "shadows": "false" if servers_before_shadows(members) else "true",
        }
        # Dkron reports these statistics of serf, its gossip library. The keys that are always 0 exist for its clients.
        serf = {
            "members": str(len(members)),
            "failed": str(counts[MemberStatus.FAILED]),
            "left": str(counts[MemberStatus.LEFT]),
            **dict.fromkeys(("health_score", "member_time", "event_time", "query_time"), "0"),
            **dict.fromkeys(("intent_queue", "event_queue", "query_queue"), "0"),
            "encrypted": "true" if settings.encrypt else "false",
            "coordinate_resets": "0",
        }
        return IndexShape(agent, serf, tags)

    @route("GET /v1/whoami", Need.SIGN_IN)
    async def whoami(self, request: web.Request, job: QueryText) -> CallerShape:
        """Who sent the request, and what their roles allow.

        job: The name of a job, which may be a deleted or a new one."""
        sender = caller(request)
        visibility = self._context.visibility(request)
        mirror = self._mirror
        credential = mirror.tokens.get(sender.name) if sender.via is Via.TOKEN else mirror.sessions.get(sender.session)
        shape = CallerShape(
            name=sender.name,
            write=sender.access.allows(Need.EDIT),
            tokens=sender is not EVERYBODY,
            roles=[role.document() for role in sender.access.roles],
            allows=[each for each in (OF_JOB if job else OF_JOB + OF_ALL) if visibility.allows(each, job)],
            groups=sender.groups,
            session=bool(sender.session),
            via=sender.via,
            expires_at=time_or_null(0 if credential is None else credential.value.expires),
            version=__version__,
            timezone=default_zone().name,
        )
        return shape

    @route("GET /v1/leader", Need.SIGN_IN, errors=[503])
    async def leader(self, request: web.Request) -> MemberShape:
        """The leader."""
        name = self._cluster.leader()
        for member in self._cluster.members():
            if member.name == name:
                return self._describe(member)
        raise retry_later("there is currently no leader: try again")

    @route("GET /v1/isleader", Need.SIGN_IN, responses={404: Literal["I am a follower"]})
    async def is_leader(self, request: web.Request) -> JsonResponse[Annotated[str, one_of("I am a leader")]]:
        """Whether this node is the leader.

        200: This node is the leader.
        404: This node is a follower."""
        if self._cluster.leading():
            return answer(request, "I am a leader")
        return answer(request, "I am a follower", status=404)

    @route("GET /v1/members", Need.SIGN_IN)
    async def members(self, request: web.Request) -> CountedList[MemberShape]:
        """All known nodes."""
        shapes = [self._describe(member) for member in self._context.surroundings(request).members]
        return answer(request, shapes, headers={"X-Total-Count": str(len(shapes))})

    @route("GET /v1/raft/peers", Need.SIGN_IN)
    async def peers(self, request: web.Request) -> list[PeerShape]:
        """The servers that elect the leader, as seen by this one. Sorted by name."""
        return [PeerShape(peer.node, peer.address, peer.state) for peer in self._cluster.peers()]

    @route("POST /v1/nodes/{node}/drain", Need.ADMIN, errors=[503, 507])
    async def drain(self, request: web.Request, member: ExistingNode) -> MemberShape:
        """Drain a node, so that it gets no new runs. Runs in flight continue, including their retries on the same
        node."""
        await self._catalog.controls.drain(member.name, by=by(request))
        return self._describe(member)

    @route("POST /v1/nodes/{node}/undrain", Need.ADMIN, errors=[503, 507])
    async def undrain(self, request: web.Request, member: ExistingNode) -> MemberShape:
        """Stop draining a node."""
        await self._catalog.controls.undrain(member.name, by=by(request))
        return self._describe(member)

    @route("POST /v1/nodes/{node}/leave", Need.ADMIN)
    async def dismiss(self, request: web.Request, member: ExistingNode) -> MemberShape:
        """Make a node leave the cluster and stop, also one that is not a server. Its runs in flight continue.

        200: The node has agreed to leave.
        409: The node is not running, or does not answer."""
        own = member.name == self._settings().node_name
        if not (own or (member.alive and "rpc_addr" in member.tags)):
            raise Problem(409, f"{member.name} is not a running node: if it is gone, use dkron cluster remove")
        try:
            await (self._cluster.leave() if own else self._cluster.dismiss(member))
        except ConnectionError as error:
            raise Problem(409, f"{member.name} has not agreed to leave ({error}): stop its agent with TERM") from error
        self._auditor.note(by(request), Action.LEFT, ObjectKind.NODE, member.name)
        return self._describe(member)

    @route("POST /v1/leave", Need.ADMIN)
    async def leave(self, request: web.Request) -> list[MemberShape]:
        """Make this node leave the cluster and stop.

        200: The node is leaving. These members remain."""
        name = self._settings().node_name
        self._auditor.note(by(request), Action.LEFT, ObjectKind.NODE, name)
        await self._cluster.leave()
        return [self._describe(member) for member in self._cluster.members() if member.name != name]


# ---- /v1/keyring: list, install, use and remove gossip keys on all nodes at once.
#
# Keys are only sent in bodies, never in URLs, and are not logged. Even listing them requires a token with the scope
# `write`.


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


async def _read_key(request: web.Request) -> bytes:
    text = (await json_object(request)).get("key")
    if not (isinstance(text, str) and (key := parse_field("key", parse_key, text))):
        raise invalid(("key", "must be a key in base64, as dkron keygen prints it"))
    return key


_KEY_SCHEMA: Final = {**STRING, "description": "Base64 of 16, 24 or 32 bytes, as `dkron keygen` prints it."}
_KeyBody = DeferredBody[Annotated[bytes, InBody(object_of("key", key=_KEY_SCHEMA), _read_key, required=True)]]
_NO_KEYRING: Final = {409: Annotated[ProblemResponse, Doc("Gossip is not encrypted in this cluster.")]}


class KeyringRoutes(ContextResource, tag="cluster"):
    @route("GET /v1/keyring", Need.ADMIN, responses=_NO_KEYRING)
    async def list_keys(self, request: web.Request) -> KeyReportShape:
        """The gossip keys of all nodes. If the servers have tokens, this needs one with the scope `write`."""
        keyring = self._require_keyring()
        self._audit(request, Action.READ)
        return self._describe(await keyring.list_keys())

    @route("POST /v1/keyring/install", Need.ADMIN, responses=_NO_KEYRING)
    async def install_key(self, request: web.Request, read_key: _KeyBody) -> KeyReportShape:
        """Install a key on all nodes, so that they can decrypt with it. Unless `complete` is true, repeat the
        request."""
        return self._describe(
            await self._apply(request, self._require_keyring().install_key, await read_key(), Action.CREATED)
        )

    @route("POST /v1/keyring/use", Need.ADMIN, responses=_NO_KEYRING)
    async def use_key(self, request: web.Request, read_key: _KeyBody) -> KeyReportShape:
        """Make all nodes encrypt with an installed key. Unless `complete` is true, repeat the request."""
        return self._describe(
            await self._apply(request, self._require_keyring().use_key, await read_key(), Action.USED)
        )

    @route("POST /v1/keyring/remove", Need.ADMIN, responses=_NO_KEYRING)
    async def remove_key(self, request: web.Request, read_key: _KeyBody) -> KeyReportShape:
        """Remove a key from all nodes. It must not be in use. Unless `complete` is true, repeat the request."""
        keyring = self._require_keyring()
        # The store may still have secrets that only this key decrypts.
        await self._catalog.seal_again()
        report = await self._apply(request, keyring.remove_key, await read_key(), Action.DELETED)
        return self._describe(report, await self._cluster.await_lockout())

    def _require_keyring(self) -> Keyring:
        keyring = self._cluster.keyring()
        if keyring is None:
            raise Problem(409, "gossip is not encrypted in this cluster: start every node with the same --encrypt")
        return keyring

    async def _apply(
        self, request: web.Request, change: Callable[[bytes], Awaitable[KeyReport]], key: bytes, action: Action
    ) -> KeyReport:
        self._audit(request, action)
        return await change(key)

    def _audit(self, request: web.Request, action: Action) -> None:
        self._auditor.note(by(request), action, ObjectKind.KEYRING)

    def _describe(self, report: KeyReport, still_accepting: Sequence[str] = ()) -> KeyReportShape:
        # Gossip may have forgotten a server that is down, but the store still expects it back.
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


class SettingsRoutes(ContextResource, tag="cluster"):
    @route("GET /v1/settings", Need.VIEW_ALL)
    async def settings(self, request: web.Request) -> ClusterSettingsShape:
        """The settings of the whole cluster."""
        return self._describe()

    @route("PUT /v1/settings", Need.ADMIN, errors=[503, 507])
    async def put_settings(
        self, request: web.Request, body: Annotated[JsonObject, InBody(WrittenSettings)]
    ) -> ClusterSettingsShape:
        """Replace the settings of the whole cluster. They apply to all executions that start from now on.

        env: The environment of every run. Variables of the job or the trigger override it.
        timezone: The IANA name of the time zone of jobs that name none, from the next second on. Without it, the zone
            stays. With it, `env` stays if it is left out.
        200: The settings, as changed."""
        check_names(body, ("env", "timezone"))
        written = validated(WrittenSettings, body)
        env = written.env
        if named := [name for name, text in env.items() if secrets_in(text)]:
            raise SpecError([(f"env.{name}", "can't be a secret, because every run gets it") for name in named])
        if written.timezone:
            parse_field("timezone", zone, written.timezone)
            await self._catalog.zones.choose(written.timezone, by=by(request))
        if not written.timezone or ("env" in body and env != self._describe().env):
            await self._catalog.controls.put_settings(env, by=by(request))
        return self._describe()

    def _describe(self) -> ClusterSettingsShape:
        stored, record = self._mirror.settings, self._mirror.zone
        settings = ClusterSettings() if stored is None else stored.value
        periods = () if record is None else record.periods
        former = [FormerZoneShape(old.name, rfc3339(new.since)) for old, new in pairwise(periods)]
        since, author = settings.since, settings.by
        if record is not None and periods[-1].since > since:
            since, author = periods[-1].since, record.by
        return ClusterSettingsShape(settings.env, default_zone().name, former, time_or_null(since), author)
