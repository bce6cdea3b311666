"""Who may use the API: roles, tokens and sessions."""

from __future__ import annotations

import asyncio
import functools
import logging
import secrets
from collections.abc import Callable, Sequence
from typing import Final, Generic, TypeVar

from msgspec.structs import replace

from dkronpy.core.model.auth.activity import Action, ObjectKind
from dkronpy.core.model.auth.credentials import TokenRecord, WebSession, digest_of, new_token
from dkronpy.core.model.auth.roles import BUILT_IN, Role
from dkronpy.core.values.differences import FieldValues
from dkronpy.core.values.times import rfc3339
from dkronpy.core.values.units import SECOND, parse_duration
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.kinds import RecordKind
from dkronpy.storage.catalog.mirror import Change, Mirror
from dkronpy.storage.catalog.writing import HasDependents, JobError, NamedRecords, NameTaken, Writer, first_names, guard
from dkronpy.storage.store.contract import Delete, Guard, Operation, Put, Store, StoreError

log = logging.getLogger(__name__)

# ---- Notes when records were last used, and from where, without a write for each use.

Used = TypeVar("Used", TokenRecord, WebSession)

APART: Final = 300 * SECOND
"""How long (ns) after a record's last use that is stored no further one is."""
_PAUSE: Final = 5.0
"""Seconds between checks whether uses have to be written."""


class Uses(Writer, Generic[Used]):
    """The uses of the records of one kind."""

    def __init__(self, store: Store, mirror: Mirror, now: Callable[[], int], kind: RecordKind[str, Used]) -> None:
        super().__init__(store, mirror, now)
        self._kind = kind
        self._last: dict[str, tuple[int, str]] = {}
        """The last use of each record, as time (ns) and address, until it is written."""

    def note(self, id: str, address: str) -> None:
        """Note that a request from this address has used a record. `write` writes it later."""
        self._last[id] = self._now(), address

    async def run(self) -> None:
        """Write the uses until cancelled."""
        while True:
            await asyncio.sleep(_PAUSE)
            try:
                await self.write()
            except StoreError as error:
                log.warning("the last use of %s can't be written: %s; trying again", self._kind.name, error)

    async def write(self) -> None:
        """Write the last use of each record, unless another one was stored in the last minutes. Raises StoreError."""
        for id, use in [*self._last.items()]:
            record = self._mirror.get(self._kind, id)
            if record is not None:
                if self._now() - record.value.used < APART:
                    continue
                await self._update(self._kind, id, functools.partial(_with_use, *use))
            if self._last[id] == use:
                del self._last[id]


def _with_use(at: int, address: str, record: Used | None) -> Used | None:
    """Return the record with this use, if it is the last one."""
    if record is None or at <= max(record.used, record.since):
        return record
    return replace(record, used=at, used_from=address)


# ---- The roles that administrators define, beside those that are built in.


class Roles(NamedRecords[Role]):
    _audited_as = ObjectKind.ROLE

    @property
    def _kind(self) -> RecordKind[str, Role]:
        return self._keys.role

    def _values(self, name: str, record: Role) -> FieldValues:
        return {field: value for field, value in record.document().items() if field != "name"}

    async def put(self, role: Role, *, by: str) -> tuple[Role | None, Role]:
        """Write a role that is not built in. Return the old and the new one."""

        def make(old: Role | None) -> Role:
            new = replace(role, since=self._now(), by=by)
            return new if old is None or old.document() != new.document() else old

        return await self._put(role.name, make, by=by)

    async def delete(self, name: str, *, by: str) -> Role | None:
        """Delete a role, and return it as it was; None if there is none. Raises HasDependents if tokens have it."""

        def check(_: Role | None) -> None:
            if users := sorted(user for user, token in self._mirror.tokens.items() if token.value.has(name)):
                raise HasDependents("tokens", f"tokens have role {name!r}: {first_names(users)}; revoke them first")

        return await self._delete(name, check, by=by)


def all_roles(mirror: Mirror) -> dict[str, Role]:
    """Return every role by name, the built-in ones first."""
    stored = {name: role.value for name, role in sorted(mirror.roles.items())}
    return {**BUILT_IN, **{name: role for name, role in stored.items() if name not in BUILT_IN}}


# ---- Tokens that administrators make.

REMEMBERED: Final = parse_duration("30d")
"""How long (ns) the record of a revoked token stays, so that its users are told."""
_TOKENS_SWEPT: Final = 5
"""The most old records that are deleted when a token is made."""


class Tokens(NamedRecords[TokenRecord]):
    _audited_as = ObjectKind.TOKEN

    def __init__(self, store: Store, mirror: Mirror, now: Callable[[], int]) -> None:
        super().__init__(store, mirror, now)
        self.uses = Uses(store, mirror, now, self._kind)
        self._names: dict[str, str] | None = None
        """By digest, until a token changes."""
        mirror.subscribe(self._changed, self._kind)

    @property
    def _kind(self) -> RecordKind[str, TokenRecord]:
        return self._keys.token

    def _values(self, name: str, record: TokenRecord) -> FieldValues:
        return {"roles": record.roles, "expires_at": rfc3339(record.expires) if record.expires else "never"}

    def _content(self, record: TokenRecord) -> TokenRecord | None:
        return None if record.revoked else record

    def _changed(self, _: Sequence[Change]) -> None:
        self._names = None

    def find(self, digest: str) -> tuple[str, TokenRecord] | None:
        """Return the name and the record of the token with this digest, which may have expired."""
        if self._names is None:
            self._names = {token.value.digest: name for name, token in self._mirror.tokens.items()}
        name = self._names.get(digest)
        return None if name is None else (name, self._mirror.tokens[name].value)

    async def create(self, name: str, roles: Sequence[str], expires: int, *, by: str) -> tuple[str, TokenRecord]:
        """Make a token that has these roles until it `expires` (0: for ever). Return its text, which can't be read
        again later, and its record. Raises NameTaken, and JobError if there is no such role."""
        text = new_token()
        while True:
            now = self._now()
            self._check_roles(roles)
            existing = self._mirror.tokens.get(name)
            if existing is not None and not existing.value.revoked:
                raise NameTaken("name", f"there is a token {name!r} already: revoke it, or choose another name")
            record = TokenRecord(digest_of(text), tuple(dict.fromkeys(roles)), now, by, expires)
            key = self._keys.token(name)
            granted = [guard(self._keys.role(role), self._mirror.roles.get(role)) for role in record.roles]
            guards = [guard(key, existing), *granted]
            operations: list[Operation] = [Put(key, encode(record))]
            detail, values = ", ".join(record.roles), self._values(name, record)
            operations.append(self._audit(by, Action.CREATED, ObjectKind.TOKEN, name, detail=detail, new=values))
            for old in self._forgotten(now, name):
                guards.append(guard(self._keys.token(old), self._mirror.tokens[old]))
                operations.append(Delete(self._keys.token(old)))
            # Writing the roles again, unchanged, stops a deletion that began before the token was there.
            stored = [await self._store.get(role.key) for role in granted]
            operations += [Put(entry.key, entry.value) for entry in stored if entry is not None]
            if await self._commit(guards, operations) is not None:
                return text, record

    def _check_roles(self, roles: Sequence[str]) -> None:
        known = all_roles(self._mirror)
        for index, role in enumerate(roles):
            if role not in known:
                raise JobError(f"roles.{index}", f"there is no role {role!r}: choose from {', '.join(known)}")

    def _forgotten(self, now: int, new: str) -> list[str]:
        """Return some tokens that were revoked long ago."""
        tokens = self._mirror.tokens.items()
        old = [name for name, token in tokens if 0 < token.value.revoked < now - REMEMBERED and name != new]
        return old[:_TOKENS_SWEPT]

    async def revoke(self, name: str, *, by: str) -> TokenRecord | None:
        """Let a token allow nothing any more, and return it as it was; None if there is none."""

        def make(old: TokenRecord | None) -> TokenRecord | None:
            return old if old is None or old.revoked else replace(old, revoked=self._now())

        old, _ = await self._put(name, make, by=by)
        return None if old is None or old.revoked else old


# ---- Sessions of people who have signed in. Every server knows them.

_SESSIONS_SWEPT: Final = 20
"""Expired sessions that are deleted when a new one begins."""


class WebSessions(Writer):
    def __init__(self, store: Store, mirror: Mirror, now: Callable[[], int]) -> None:
        super().__init__(store, mirror, now)
        self.uses = Uses(store, mirror, now, self._keys.session)

    def find(self, cookie: str) -> tuple[str, WebSession] | None:
        """Return the id and the record of the session with this cookie; None if it has ended."""
        id = digest_of(cookie)
        session = self._mirror.sessions.get(id)
        return None if session is None or session.value.expires <= self._now() else (id, session.value)

    def open(self) -> dict[str, WebSession]:
        """Return the sessions that have not ended, by id, the newest first."""
        now = self._now()
        sessions = {id: session.value for id, session in self._mirror.sessions.items() if session.value.expires > now}
        return dict(sorted(sessions.items(), key=lambda item: item[1].since, reverse=True))

    async def begin(self, session: WebSession, roles: Sequence[str]) -> str:
        """Store a new session, which begins now, and return its cookie. Its act records the person's `roles`."""
        cookie = secrets.token_urlsafe(32)
        key = self._keys.session(digest_of(cookie))
        now = self._now()
        old = [id for id, other in self._mirror.sessions.items() if other.value.expires <= now][:_SESSIONS_SWEPT]
        operations: list[Operation] = [Put(key, encode(session))]
        operations += [Delete(self._keys.session(id)) for id in old]
        values = {"groups": session.groups, "roles": roles, "expires_at": rfc3339(session.expires)}
        operations.append(self._audit(session.name, Action.SIGNED_IN, ObjectKind.SESSION, session.name, new=values))
        await self._commit([Guard(key, 0)], operations)
        return cookie

    async def end(self, id: str, *, by: str) -> WebSession | None:
        """End a session and return it as it was; None if there is none."""
        old, _ = await self._update(
            self._keys.session,
            id,
            lambda _: None,
            lambda old, _: self._ended(by, "" if old is None else old.name),
        )
        return old

    def _ended(self, by: str, name: str) -> Put:
        return self._audit(by, Action.SIGNED_OUT if by == name else Action.ENDED, ObjectKind.SESSION, name)

    async def end_at_provider(self, issuer: str, subject: str, provider_session: str, *, by: str) -> int:
        """End the sessions that began with this sign-in at the provider, or without `provider_session`, all of this
        person. Return how many there were."""
        return await self.end_all(
            lambda session: (
                session.issuer == issuer
                and (not subject or session.subject == subject)
                and (not provider_session or session.provider_session == provider_session)
            ),
            by=by,
        )

    async def end_all(self, chosen: Callable[[WebSession], bool], *, by: str) -> int:
        """End the chosen sessions. Return how many there were."""
        ended = [id for id, session in self.open().items() if chosen(session)]
        for id in ended:
            await self.end(id, by=by)
        return len(ended)
