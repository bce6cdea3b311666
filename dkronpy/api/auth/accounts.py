"""The routes of tokens that administrators create (the token file is separate), sessions, and users who leave."""

from dataclasses import dataclass
from typing import Annotated, Final, Literal

import msgspec
from aiohttp.web import Request

from dkronpy.api.auth.callers import Authenticator
from dkronpy.api.auth.link_owners import LinkOwners
from dkronpy.api.auth.links import LinkSchema, describe_link
from dkronpy.api.auth.oidc.users import SignedInUser
from dkronpy.api.base.access import ANONYMOUS_CALLER, author_of, caller
from dkronpy.api.base.parameters import DeferredBody, InBody, PathText, RecordName
from dkronpy.api.base.responses import HttpError, invalid
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.schemas import Timestamp, time_or_null
from dkronpy.cluster.rpc.join_token import OUTBOUND_NAME_PREFIX, SERVER_NAME_PREFIX
from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.auth.credentials import AuthMethod, LinkOwner, TokenRecord, WebSession
from dkronpy.core.model.auth.roles import Access, Permission
from dkronpy.core.model.auth.token_spec import TokenSpec
from dkronpy.core.values.times import format_rfc3339
from dkronpy.storage.catalog.writing import RecordExistsError

_OPEN_SERVER_MESSAGE: Final = (
    "this server lets everybody in, so a token would protect nothing: make it demand one first, with --http-token-file"
)
_TokenBody = Annotated[TokenSpec, InBody()]


class JoiningSchema(msgspec.Struct, frozen=True):
    """What a join token adds to the cluster."""

    kind: Literal["server", "agent", "outbound"]
    """A server or an agent gets the cluster's key. With `outbound`, an agent dials out with a key of its own."""
    node: str
    """The name that it gives. Empty means any number of machines."""
    tags: dict[str, str]
    machines: list[str]
    """The agents that dial out and have joined with it. They keep their access when the token ends."""


class TokenSchema(msgspec.Struct, frozen=True):
    """A token of the API, with the names of its roles. Only the response that creates it has its text."""

    name: str
    roles: tuple[str, ...]
    created_at: Timestamp | None
    created_by: str
    expires_at: Timestamp | None
    used_at: Timestamp | None
    """The last use, shown within five minutes."""
    used_from: str
    """The address from which it was last used."""
    expired: bool
    joins: JoiningSchema | None
    """Null unless it is a join token, which has no roles."""


class NewTokenSchema(TokenSchema, frozen=True):
    """A new token with its text."""

    token: str
    """Its text, which is not shown again."""


class RevokedTokenSchema(TokenSchema, frozen=True):
    """A revoked token, the links that ended with it, and the access that its holder may still have."""

    links: list[LinkSchema]
    """The signed links that have ended with it."""
    made_tokens: list[str]
    """The tokens that were made under its name, and still work."""
    ping_jobs: list[str]
    """The jobs whose ping URLs it could read. These still work."""


class SessionSchema(msgspec.Struct, frozen=True, rename={"used_from": "from"}):
    """The session of a user who has signed in at the identity provider."""

    id: str
    name: str
    """The name under which the user's changes are recorded."""
    roles: list[str]
    created_at: Timestamp
    expires_at: Timestamp
    used_at: Timestamp
    """When it was last used, within five minutes."""
    used_from: str
    """The address from which it was last used."""


class LeaverSchema(msgspec.Struct, frozen=True):
    """The access that a user has lost, and the access that they may still have."""

    name: str
    sessions: int
    """How many sessions were ended."""
    token: bool
    """Whether a token of this name was revoked."""
    links: list[LinkSchema]
    """The signed links that have ended."""
    in_token_file: bool
    """Whether this server's token file has a token of this name. It still works, and so do its links."""
    made_tokens: list[str]
    """The tokens that the user has created, and that still work."""
    ping_jobs: list[str]
    """The jobs whose ping URLs the user could read. These URLs still work."""


@dataclass(eq=False, repr=False)
class AccountRoutes(ContextResource, tag="access"):
    _callers: Authenticator
    _owners: LinkOwners

    @route("GET /v1/tokens", Permission.ADMIN)
    async def tokens(self, request: Request) -> list[TokenSchema]:
        """List the API tokens, sorted by name. Tokens from the token file are not included."""
        stored = sorted(self._mirror.tokens.items())
        return [self._describe_token(name, token.value) for name, token in stored if not token.value.revoked]

    @route("POST /v1/tokens", Permission.ADMIN, status=201, errors=[409, 503, 507])
    async def create_token(self, request: Request, read_spec: DeferredBody[_TokenBody]) -> NewTokenSchema:
        """Create an API token. The token is shown only in this response.

        Tokens begin with `dkron_`, and only their SHA-256 is stored. A server without authentication creates none.

        name: The name under which the token's changes are recorded.
        expires_at: Default: never.
        expires_in: Instead of `expires_at`, a duration such as `90d`."""
        if caller(request) is ANONYMOUS_CALLER:
            raise HttpError(409, _OPEN_SERVER_MESSAGE)
        spec = await read_spec()
        if any(token.name == spec.name for token in self._settings().tokens):  # the audit log couldn't tell them apart
            raise RecordExistsError("name", f"the token file has a token {spec.name!r}: choose another name")
        now = self._now()
        expires = spec.expiry_time(now)
        if 0 < expires <= now:
            raise invalid("expires_at", "is in the past: write a later time")
        text, record = await self._catalog.tokens.create(spec.name, spec.roles, expires, by=author_of(request))
        return NewTokenSchema(**msgspec.structs.asdict(self._describe_token(spec.name, record)), token=text)

    @route("DELETE /v1/tokens/{token}", Permission.ADMIN, errors=[503, 507])
    async def revoke_token(self, request: Request, name: RecordName) -> RevokedTokenSchema:
        """Revoke a token. Requests with it get status 401 from now on, and its signed links stop working.

        token: The token's name.
        200: The token as it was, with the links that have ended."""
        record = await self._catalog.tokens.revoke(name, by=author_of(request))
        if record is None:
            if any(token.name == name for token in self._settings().tokens):
                fix = "remove its line on every server, and send them the signal HUP; its links end with it"
                raise HttpError(404, f"token {name!r} is in the token file: {fix}")
            raise HttpError(404, f"there is no token {name[:80]!r}: GET /v1/tokens lists them")
        # Links of earlier releases only store a name. Bind them to this token before another one gets the name.
        await self._owners.store_owners(name)
        owner = LinkOwner(AuthMethod.TOKEN, record.digest)
        links = [each for each in self._owners.usable_links(name) if self._owners.find_owner(each.link) == owner]
        return RevokedTokenSchema(
            **msgspec.structs.asdict(self._describe_token(name, record)),
            links=[describe_link(self._owners, *each) for each in links],
            made_tokens=self._tokens_created_by(name),
            ping_jobs=self._jobs_with_readable_pings([self._callers.access_of(record.roles)]),
        )

    def _describe_token(self, name: str, token: TokenRecord) -> TokenSchema:
        return TokenSchema(
            name=name,
            roles=token.roles,
            created_at=time_or_null(token.since),
            created_by=token.by,
            expires_at=time_or_null(token.expires),
            used_at=time_or_null(token.used),
            used_from=token.used_from,
            expired=token.is_expired(self._now()),
            joins=self._describe_joining(name, token) if token.is_for_joining else None,
        )

    def _describe_joining(self, name: str, token: TokenRecord) -> JoiningSchema:
        if not name.startswith(OUTBOUND_NAME_PREFIX):
            return JoiningSchema("server" if name.startswith(SERVER_NAME_PREFIX) else "agent", "", {}, [])
        machines = [node for node, each in self._catalog.enrolments.list_valid().items() if each.token == name]
        return JoiningSchema("outbound", token.node, token.tags, sorted(machines))

    def _tokens_created_by(self, author: str) -> list[str]:
        """Return the valid tokens that the user or token of this name has created."""
        tokens = {name: token.value for name, token in self._mirror.tokens.items() if token.value.by == author}
        return sorted(name for name, token in tokens.items() if not (token.revoked or token.is_expired(self._now())))

    def _jobs_with_readable_pings(self, accesses: list[Access]) -> list[str]:
        """Return the jobs whose ping URLs somebody with these roles can read."""
        jobs = (self._mirror.definitions.get(name) for name in sorted(self._mirror.pings))
        external = (job for job in jobs if job is not None and job.is_external)
        return [job.name for job in external if any(one.allows(Permission.EDIT, job.name, job) for one in accesses)]

    @route("GET /v1/sessions", Permission.ADMIN)
    async def sessions(self, request: Request) -> list[SessionSchema]:
        """List the active single sign-on sessions, newest first."""
        return [self._describe_session(id, session) for id, session in self._catalog.sessions.list_active().items()]

    @route("DELETE /v1/sessions/{session}", Permission.ADMIN, errors=[503, 507])
    async def end_session(self, request: Request, id: PathText) -> SessionSchema:
        """End a session. Returns the ended session."""
        session = await self._catalog.sessions.end(id, by=author_of(request))
        if session is None:
            raise HttpError(404, f"there is no session {id[:100]!r}: GET /v1/sessions lists them")
        return self._describe_session(id, session)

    def _describe_session(self, id: str, session: WebSession) -> SessionSchema:
        access = self._callers.access_of_user(SignedInUser(session.name, session.groups))
        return SessionSchema(
            id=id,
            name=session.name,
            roles=[role.name for role in access.roles],
            created_at=format_rfc3339(session.since),
            expires_at=format_rfc3339(session.expires),
            used_at=format_rfc3339(session.used),
            used_from=session.used_from,
        )

    @route("DELETE /v1/people/{person}", Permission.ADMIN, errors=[503, 507])
    async def end_person(self, request: Request, name: PathText) -> LeaverSchema:
        """Offboard a user: end their sessions and signed links, and revoke the token with their name.

        person: The name under which the user's changes are recorded.
        200: What has ended, and what they may still have."""
        author = author_of(request)
        users = self._catalog.users.find_by_name(name)
        known = [*users, *(each for each in self._catalog.sessions.list_active().values() if each.name == name)]
        accesses = [self._callers.access_of_user(SignedInUser(name, each.groups)) for each in known]
        keys = {user.key for user in users}
        sessions = await self._catalog.sessions.end_all(lambda one: one.name == name or one.user_key in keys, by=author)
        token = await self._catalog.tokens.revoke(name, by=author) if name in self._mirror.tokens else None
        if token is not None:
            accesses.append(self._callers.access_of(token.roles))
        links = [describe_link(self._owners, *each) for each in await self._owners.remove_user(name)]
        in_file = any(each.name == name for each in self._settings().tokens)
        created = self._tokens_created_by(name)
        if not (accesses or links or in_file or created):
            raise HttpError(404, f"{name[:200]!r} has no sessions, links or tokens: check the name")
        self._auditor.record(author, AuditAction.ENDED, ObjectKind.SESSION, name, "all sessions, links and the token")
        pings = self._jobs_with_readable_pings(accesses)
        return LeaverSchema(name, sessions, token is not None, links, in_file, created, pings)
