"""The routes of the cluster as a whole: members, keys and settings."""

import dataclasses
from collections import Counter
from collections.abc import Sequence
from itertools import pairwise
from typing import Annotated, Any, Final, Literal

import msgspec
from aiohttp.web import Request, Response

from dkronpy import __version__
from dkronpy.api.base import responses
from dkronpy.api.base.access import ANONYMOUS_CALLER, author_of, caller
from dkronpy.api.base.describe import STRING, Doc, JsonObject, MediaTypes, object_of, schema_ref
from dkronpy.api.base.parameters import DeferredBody, ExistingNode, InBody
from dkronpy.api.base.query import QueryText
from dkronpy.api.base.requests import accepts_html, read_json_object, redirect_to_dashboard
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import MemberSchema, Timestamp, describe_member, one_of, time_or_null
from dkronpy.api.base.services import ClusterKeyring
from dkronpy.cluster.config.values import parse_key
from dkronpy.cluster.gossip.gossip import KeyReport
from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.auth.credentials import AuthMethod
from dkronpy.core.model.auth.roles import GLOBAL_PERMISSIONS, JOB_PERMISSIONS, Permission
from dkronpy.core.model.nodes.member import Member, MemberStatus, PeerState
from dkronpy.core.model.records import ClusterSettings, ClusterSettingsSpec
from dkronpy.core.schedule.zones import default_zone, get_zone
from dkronpy.core.values.fields import SpecError, parse_document
from dkronpy.core.values.placeholders import find_secret_names
from dkronpy.core.values.times import format_rfc3339

# ---- The node and its cluster: index, leader, members, draining nodes, and leaving the cluster.

_IndexOrRedirect = Annotated[Response, MediaTypes({"application/json": schema_ref("Index")})]


class IndexSchema(msgspec.Struct, frozen=True):
    """A summary of the node. All values are strings, as Dkron's clients expect."""

    agent: dict[str, str]
    """The server's name and version, its store, the default time zone, and whether all servers support `shadows`."""
    serf: dict[str, str]
    tags: dict[str, str]


class CallerSchema(msgspec.Struct, frozen=True):
    """Who sent the request, and what the dashboard has to know about the server."""

    name: str
    write: bool
    """Whether they may write any job."""
    tokens: bool
    """Whether the server demands a sign-in."""
    roles: list[dict[str, Any]]
    """The roles, as in `/v1/roles`."""
    allows: list[Annotated[Permission, one_of(*JOB_PERMISSIONS, *GLOBAL_PERMISSIONS)]]
    """What the roles allow with the `job`; without one, with at least one job, with all jobs and with the cluster."""
    groups: Sequence[str]
    """The groups that the identity provider names."""
    session: bool
    """Whether the request has the cookie of a session, so that `POST /v1/sign-out` ends it."""
    via: AuthMethod
    """How the server knows who they are."""
    expires_at: Timestamp | None
    """When their token or session ends."""
    version: str
    timezone: str
    """The cluster's zone, in which jobs without a `timezone` run."""
    public_url: str
    """The setting `public-url`. Without it, messages have no links."""


class PeerSchema(msgspec.Struct, frozen=True):
    """A server that takes part in the election."""

    node: str
    address: str
    """Its RPC address."""
    state: PeerState
    """`leader`: won the election. `unreachable`: can't be reached by the server that sends the response."""


class ClusterRoutes(ContextResource, tag="cluster"):
    def _describe(self, member: Member) -> MemberSchema:
        return describe_member(member, self._mirror)

    @route("GET /", Permission.SIGN_IN)
    async def root(self, request: Request) -> _IndexOrRedirect:
        """A summary of the node. Browsers, which accept `text/html`, are redirected to the dashboard."""
        if accepts_html(request):
            return redirect_to_dashboard(request)
        return responses.respond(request, await self.index(request), headers={"Vary": "Accept"})

    @route("GET /v1", Permission.SIGN_IN)
    @route("GET /v1/", Permission.SIGN_IN, operation_id="indexWithSlash")
    async def index(self, request: Request) -> IndexSchema:
        """A summary of the node, in which all values are strings. Clients of Dkron ask with a trailing slash."""
        settings = self._settings()
        members = self._context.scope(request).members
        tags = next((member.tags for member in members if member.name == settings.node_name), dict[str, str]())
        counts = Counter(member.status for member in members)
        agent = {
            "name": settings.node_name,
            "version": __version__,
            "timezone": default_zone().name,
            "backend": str(settings.backend),
            "backend_status": "200" if self._mirror.healthy else "503",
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
        return IndexSchema(agent, serf, tags)

    @route("GET /v1/whoami", Permission.SIGN_IN)
    async def whoami(self, request: Request, job: QueryText) -> CallerSchema:
        """Who sent the request, and what their roles allow.

        job: The name of a job, which may be a deleted or a new one."""
        sender = caller(request)
        visibility = self._visibility_of(request)
        has_token = sender.via is AuthMethod.TOKEN
        credential = self._mirror.tokens.get(sender.name) if has_token else self._mirror.sessions.get(sender.session)
        permissions = JOB_PERMISSIONS if job else JOB_PERMISSIONS + GLOBAL_PERMISSIONS
        return CallerSchema(
            name=sender.name,
            write=sender.access.allows(Permission.EDIT),
            tokens=sender is not ANONYMOUS_CALLER,
            roles=[role.to_document() for role in sender.access.roles],
            allows=[permission for permission in permissions if visibility.allows(permission, job)],
            groups=sender.groups,
            session=bool(sender.session),
            via=sender.via,
            expires_at=time_or_null(0 if credential is None else credential.value.expires),
            version=__version__,
            timezone=default_zone().name,
            public_url=self._settings().public_url,
        )

    @route("GET /v1/leader", Permission.SIGN_IN, errors=[503])
    async def leader(self, request: Request) -> MemberSchema:
        """The leader."""
        name = self._cluster.leader()
        for member in self._cluster.members():
            if member.name == name:
                return self._describe(member)
        raise responses.retry_later("there is currently no leader: try again")

    @route("GET /v1/isleader", Permission.SIGN_IN, responses={404: Literal["I am a follower"]})
    async def is_leader(self, request: Request) -> responses.JsonResponse[Annotated[str, one_of("I am a leader")]]:
        """Whether this node is the leader.

        200: This node is the leader.
        404: This node is a follower."""
        if self._cluster.is_leader():
            return responses.respond(request, "I am a leader")
        return responses.respond(request, "I am a follower", status=404)

    @route("GET /v1/members", Permission.SIGN_IN)
    async def members(self, request: Request) -> responses.CountedList[MemberSchema]:
        """All known nodes."""
        return await responses.respond_counted(request, self._context.scope(request).members, self._describe)

    @route("GET /v1/raft/peers", Permission.SIGN_IN)
    async def peers(self, request: Request) -> list[PeerSchema]:
        """The servers that elect the leader, as seen by this one. Sorted by name."""
        return [PeerSchema(peer.node, peer.address, peer.state) for peer in self._cluster.peers()]

    @route("POST /v1/nodes/{node}/drain", Permission.ADMIN, errors=[503, 507])
    async def drain(self, request: Request, member: ExistingNode) -> MemberSchema:
        """Drain a node, so that it gets no new runs. Runs in flight continue, and so do their retries on that node."""
        await self._catalog.controls.drain(member.name, by=author_of(request))
        return self._describe(member)

    @route("POST /v1/nodes/{node}/undrain", Permission.ADMIN, errors=[503, 507])
    async def undrain(self, request: Request, member: ExistingNode) -> MemberSchema:
        """Stop draining a node."""
        await self._catalog.controls.undrain(member.name, by=author_of(request))
        return self._describe(member)

    @route("POST /v1/nodes/{node}/leave", Permission.ADMIN)
    async def dismiss(self, request: Request, member: ExistingNode) -> MemberSchema:
        """Make a node leave the cluster and stop, also one that is not a server. Its runs in flight continue.

        200: The node has agreed to leave.
        409: The node is not running, or does not answer."""
        own = member.name == self._settings().node_name
        if member.dials_out:
            enrolment = self._catalog.enrolments.find(member.name)
            if enrolment is None or not enrolment.key:
                fix = "stop its agent, and use dkron cluster remove"
                raise responses.HttpError(409, f"{member.name} has no valid key: {fix}")
            await self._catalog.enrolments.note_leave(member.name, by=author_of(request))
            return self._describe(member)
        if not (own or (member.is_alive and "rpc_addr" in member.tags)):
            fix = "if it is gone, use dkron cluster remove"
            raise responses.HttpError(409, f"{member.name} is not a running node: {fix}")
        try:
            await (self._cluster.leave() if own else self._cluster.dismiss(member))
        except ConnectionError as error:
            detail = f"{member.name} has not agreed to leave ({error}): stop its agent with TERM"
            raise responses.HttpError(409, detail) from error
        self._auditor.record(author_of(request), AuditAction.LEFT, ObjectKind.NODE, member.name)
        return self._describe(member)

    @route("POST /v1/leave", Permission.ADMIN)
    async def leave(self, request: Request) -> list[MemberSchema]:
        """Make this node leave the cluster and stop.

        200: The node is leaving. These members remain."""
        name = self._settings().node_name
        self._auditor.record(author_of(request), AuditAction.LEFT, ObjectKind.NODE, name)
        await self._cluster.leave()
        return [self._describe(member) for member in self._cluster.members() if member.name != name]


# ---- /v1/keyring: list, install, use and remove gossip keys on all nodes at once.
#
# Keys are only sent in bodies, never in URLs, and are not logged. Even listing them requires a token with the scope
# `write`.


class KeyReportSchema(msgspec.Struct, frozen=True):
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


async def _read_key(request: Request) -> bytes:
    text = (await read_json_object(request)).get("key")
    if not (isinstance(text, str) and (key := responses.parse_field("key", parse_key, text))):
        raise responses.invalid("key", "must be a key in base64, as dkron keygen prints it")
    return key


_KEY_SCHEMA: Final = {**STRING, "description": "Base64 of 16, 24 or 32 bytes, as `dkron keygen` prints it."}
_KeyBody = DeferredBody[Annotated[bytes, InBody(object_of("key", key=_KEY_SCHEMA), _read_key, required=True)]]
_NO_KEYRING: Final = {409: Annotated[responses.ProblemResponse, Doc("Gossip is not encrypted in this cluster.")]}


class KeyringRoutes(ContextResource, tag="cluster"):
    @route("GET /v1/keyring", Permission.ADMIN, responses=_NO_KEYRING)
    async def list_keys(self, request: Request) -> KeyReportSchema:
        """The gossip keys of all nodes. If the servers have tokens, this needs one with the scope `write`."""
        keyring = self._require_keyring()
        self._auditor.record(author_of(request), AuditAction.READ, ObjectKind.KEYRING)
        return self._describe(await keyring.list_keys())

    @route("POST /v1/keyring/install", Permission.ADMIN, responses=_NO_KEYRING)
    async def install_key(self, request: Request, read_key: _KeyBody) -> KeyReportSchema:
        """Install a key with which all nodes can decrypt. Unless `complete` is true, repeat the request."""
        keyring = self._require_keyring()
        key = await read_key()
        self._auditor.record(author_of(request), AuditAction.CREATED, ObjectKind.KEYRING)
        return self._describe(await keyring.install_key(key))

    @route("POST /v1/keyring/use", Permission.ADMIN, responses=_NO_KEYRING)
    async def use_key(self, request: Request, read_key: _KeyBody) -> KeyReportSchema:
        """Make all nodes encrypt with an installed key. Unless `complete` is true, repeat the request."""
        keyring = self._require_keyring()
        key = await read_key()
        self._auditor.record(author_of(request), AuditAction.USED, ObjectKind.KEYRING)
        return self._describe(await keyring.use_key(key))

    @route("POST /v1/keyring/remove", Permission.ADMIN, responses=_NO_KEYRING)
    async def remove_key(self, request: Request, read_key: _KeyBody) -> KeyReportSchema:
        """Remove a key from all nodes. It must not be in use. Unless `complete` is true, repeat the request."""
        keyring = self._require_keyring()
        # The store may still have secrets that only this key decrypts.
        await self._catalog.reencrypt()
        key = await read_key()
        self._auditor.record(author_of(request), AuditAction.DELETED, ObjectKind.KEYRING)
        report = await keyring.remove_key(key)
        return self._describe(report, await self._cluster.wait_for_key_removal())

    def _require_keyring(self) -> ClusterKeyring:
        keyring = self._cluster.keyring()
        if keyring is None:
            fix = "start every node with the same --encrypt"
            raise responses.HttpError(409, f"gossip is not encrypted in this cluster: {fix}")
        return keyring

    def _describe(self, report: KeyReport, still_accepting: Sequence[str] = ()) -> KeyReportSchema:
        # Gossip may have forgotten a server that is down, but the store still expects it back.
        membership, _ = self._cluster.store_members()
        down = {*membership.voters} - {member.name for member in self._cluster.members() if member.is_alive}
        unreached = sorted({*report.unreached, *down})
        fields: JsonObject = dataclasses.asdict(report) | {"unreached": unreached}
        return KeyReportSchema(**fields, complete=report.complete, still_accepting=[*still_accepting])


# ---- /v1/settings: settings that apply to the whole cluster.


class FormerZoneSchema(msgspec.Struct, frozen=True):
    """A time zone that the cluster had."""

    timezone: str
    until: Timestamp


class ClusterSettingsSchema(msgspec.Struct, frozen=True):
    """Settings of the whole cluster."""

    env: dict[str, str]
    """Variables in the environment of every run."""
    timezone: str
    """The time zone of jobs, calendars and quiet times that name none."""
    former_timezones: list[FormerZoneSchema]
    """Oldest first. They still apply to the past."""
    updated_at: Timestamp | None
    updated_by: str


_SettingsBody = Annotated[JsonObject, InBody(ClusterSettingsSpec, ignored=ClusterSettingsSchema.__struct_fields__)]


def parse_settings(data: JsonObject) -> ClusterSettingsSpec:
    """Return settings that can be stored. Raises SpecError or HttpError."""
    spec = parse_document(ClusterSettingsSpec, data)
    if named := [name for name, text in spec.env.items() if find_secret_names(text)]:
        raise SpecError([(f"env.{name}", "can't be a secret, because every run gets it") for name in named])
    if spec.timezone:
        responses.parse_field("timezone", get_zone, spec.timezone)
    return spec


class SettingsRoutes(ContextResource, tag="cluster"):
    @route("GET /v1/settings", Permission.VIEW_ALL)
    async def settings(self, request: Request) -> ClusterSettingsSchema:
        """The settings of the whole cluster."""
        return self._describe()

    @route("PUT /v1/settings", Permission.ADMIN, errors=[409, 503, 507])
    async def put_settings(self, request: Request, body: _SettingsBody) -> ClusterSettingsSchema:
        """Replace the settings of the whole cluster. They apply to all executions that start from now on.

        env: The environment of every run. Variables of the job or the trigger override it. A variable that a job uses
            can't be removed.
        timezone: The IANA name of the time zone of jobs that name none, from the next second on. Without it, the zone
            stays. With it, `env` stays if it is left out.
        200: The settings, as changed."""
        spec = parse_settings(body)
        if not spec.timezone or ("env" in body and spec.env != self._describe().env):
            await self._catalog.controls.put_settings(spec.env, by=author_of(request))
        if spec.timezone:
            await self._catalog.zones.choose(spec.timezone, by=author_of(request))
        return self._describe()

    def _describe(self) -> ClusterSettingsSchema:
        stored = self._mirror.settings
        record = self._mirror.zone
        settings = ClusterSettings() if stored is None else stored.value
        periods = () if record is None else record.periods
        former = [FormerZoneSchema(old.name, format_rfc3339(new.since)) for old, new in pairwise(periods)]
        since = settings.since
        author = settings.by
        if record is not None and periods[-1].since > since:
            since = periods[-1].since
            author = record.by
        return ClusterSettingsSchema(settings.env, default_zone().name, former, time_or_null(since), author)
