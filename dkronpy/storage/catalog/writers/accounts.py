"""Writes the records that decide who may use the API: roles, tokens and sign-in sessions."""

import functools
import secrets
from collections.abc import Callable, Collection, Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.auth.credentials import TokenRecord, WebSession, generate_token, hash_token
from dkronpy.core.model.auth.roles import BUILT_IN_ROLES, Role
from dkronpy.core.values.differences import FieldValues
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import DAY, MINUTE, TimeNs
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.kinds import RecordKind
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.storage.catalog.writing import (
    HasDependentsError,
    JobError,
    NamedRecords,
    Now,
    RecordExistsError,
    Writer,
    guard_unchanged,
)
from dkronpy.storage.store.contract import Delete, Guard, Operation, Put, Store
from dkronpy.util.plain_text import join_names

# ---- Notes when records were last used, and from where, without a write for each use.


MIN_USE_INTERVAL_NS: Final = 5 * MINUTE
"""After a record's last use was stored, no further use is stored for this long."""


class LastUseTracker[CredentialT: (TokenRecord, WebSession)](Writer):
    """Collects the uses of tokens or sessions in memory. `Catalog.run` calls `flush` periodically."""

    def __init__(self, store: Store, mirror: Mirror, now: Now, kind: RecordKind[str, CredentialT]) -> None:
        super().__init__(store, mirror, now)
        self._kind = kind
        self._pending: dict[str, tuple[TimeNs, str]] = {}
        """The time and the client's address of each record's last use, until that use is written."""

    def note(self, id: str, address: str) -> None:
        """Note that a request from this address has used a record."""
        self._pending[id] = self._now(), address

    async def flush(self) -> None:
        """Write the last use of each record, unless a use was stored in the last minutes. Raises StoreError."""
        for id, use in [*self._pending.items()]:
            record = self._mirror.get(self._kind, id)
            if record is not None:
                if self._now() - record.value.used < MIN_USE_INTERVAL_NS:
                    continue
                await self._update(self._kind, id, functools.partial(_with_use, *use))
            # A newer use may have been noted during the write.
            if self._pending[id] == use:
                del self._pending[id]


def _with_use[CredentialT: (TokenRecord, WebSession)](
    at: TimeNs, address: str, record: CredentialT | None
) -> CredentialT | None:
    """Return the record with this use, unless the record was used or created later."""
    if record is None or at <= max(record.used, record.since):
        return record
    return replace(record, used=at, used_from=address)


# ---- The roles that administrators define, in addition to the built-in roles.


class RoleWriter(NamedRecords[Role]):
    _audited_as = ObjectKind.ROLE
    _stored_under = "roles"

    def _audit_values(self, name: str, record: Role) -> FieldValues:
        return {field: value for field, value in record.to_document().items() if field != "name"}

    async def put(self, role: Role, *, by: str) -> tuple[Role | None, Role]:
        """Write a role that is not built in. Return the old and the new role."""

        def make(old: Role | None) -> Role:
            new = replace(role, since=self._now(), by=by)
            return new if old is None or old.to_document() != new.to_document() else old

        return await self._put(role.name, make, by=by)

    async def delete(self, name: str, *, by: str) -> Role | None:
        """Delete a role and return it, or None if there is none. Raises HasDependentsError if tokens have the role, or
        if an approval names it."""

        def check(_: Role | None) -> None:
            if users := sorted(user for user, token in self._mirror.tokens.items() if token.value.has_role(name)):
                raise HasDependentsError("tokens", f"tokens have role {name!r}: {join_names(users)}; revoke them first")
            jobs = self._mirror.definitions.values()
            if names := sorted(job.name for job in jobs if job.approval and job.approval.role == name):
                problem = f"the role {name!r} approves the runs of {join_names(names)}: change their approval first"
                raise HasDependentsError("jobs", problem)

        return await self._delete(name, check, by=by)


def all_roles(mirror: Mirror) -> dict[str, Role]:
    """Return every role by name, the built-in roles first."""
    return find_roles(mirror, {*BUILT_IN_ROLES, *mirror.roles})


def find_roles(mirror: Mirror, names: Collection[str]) -> dict[str, Role]:
    """Return those of the named roles that exist, the built-in roles first."""
    built_in = {name: role for name, role in BUILT_IN_ROLES.items() if name in names}
    stored = sorted(name for name in names if name in mirror.roles and name not in built_in)
    return built_in | {name: mirror.roles[name].value for name in stored}


# ---- Tokens that administrators make.

REVOKED_TOKEN_RETENTION_NS: Final = 30 * DAY
"""The record of a revoked token is kept this long, so that clients can be told why the token is rejected."""
_MAX_PRUNED_TOKENS: Final = 5
"""Creating a token also deletes up to this many tokens that were revoked long ago, or expired join tokens."""


class TokenWriter(NamedRecords[TokenRecord]):
    _audited_as = ObjectKind.TOKEN
    _stored_under = "tokens"

    def __init__(self, store: Store, mirror: Mirror, now: Now) -> None:
        super().__init__(store, mirror, now)
        self.uses = LastUseTracker(store, mirror, now, self._kind)
        self._names: dict[str, str] | None = None
        """A cache of the token names by digest. It is dropped when a token changes."""
        mirror.subscribe(self._on_changes, self._kind)

    def _audit_values(self, name: str, record: TokenRecord) -> FieldValues:
        expires = format_rfc3339(record.expires) if record.expires else "never"
        grants = {name: value for name, value in (("node", record.node), ("tags", record.tags)) if value}
        return {"roles": record.roles, "expires_at": expires, **grants}

    def _content(self, record: TokenRecord) -> TokenRecord | None:
        return None if record.revoked else record

    def _on_changes(self, _: Sequence[RecordChange]) -> None:
        self._names = None

    def find(self, digest: str) -> tuple[str, TokenRecord] | None:
        """Return the name and the record of the token with this digest, which may have expired."""
        if self._names is None:
            self._names = {token.value.digest: name for name, token in self._mirror.tokens.items()}
        name = self._names.get(digest)
        return None if name is None else (name, self._mirror.tokens[name].value)

    async def create(self, name: str, roles: Sequence[str], expires: TimeNs, *, by: str) -> tuple[str, TokenRecord]:
        """Make a token that has these roles until it `expires` (0: for ever). Return its text, which can't be read
        again later, and its record. Raises RecordExistsError, and JobError if there is no such role."""
        text = generate_token()
        return text, await self.add(name, TokenRecord(hash_token(text), tuple(roles), 0, by, expires))

    async def add(self, name: str, draft: TokenRecord) -> TokenRecord:
        """Store a new token, and return its record. Raises the same errors as `create`."""
        by = draft.by
        while True:
            now = self._now()
            self._check_roles(draft.roles)
            existing = self._mirror.tokens.get(name)
            if existing is not None and not existing.value.revoked:
                raise RecordExistsError("name", f"there is a token {name!r} already: revoke it, or choose another name")
            record = replace(draft, roles=tuple(dict.fromkeys(draft.roles)), since=now)
            key = self._keys.token(name)
            role_guards = [
                guard_unchanged(self._keys.role(role), self._mirror.roles.get(role)) for role in record.roles
            ]
            guards = [guard_unchanged(key, existing), *role_guards]
            operations: list[Operation] = [Put(key, encode(record))]
            detail = ", ".join(record.roles)
            values = self._audit_values(name, record)
            operations.append(self._audit(by, AuditAction.CREATED, ObjectKind.TOKEN, name, detail=detail, new=values))
            for old in self._find_prunable(now, name):
                guards.append(guard_unchanged(self._keys.token(old), self._mirror.tokens[old]))
                operations.append(Delete(self._keys.token(old)))
            # Writing the roles again, unchanged, stops a deletion that began before the token was there.
            stored = [await self._store.get(role.key) for role in role_guards]
            operations += [Put(entry.key, entry.value) for entry in stored if entry is not None]
            if await self._commit(guards, operations) is not None:
                return record

    def _check_roles(self, roles: Sequence[str]) -> None:
        known = all_roles(self._mirror)
        for index, role in enumerate(roles):
            if role not in known:
                raise JobError(f"roles.{index}", f"there is no role {role!r}: choose from {', '.join(known)}")

    def _find_prunable(self, now: TimeNs, new_name: str) -> list[str]:
        """Return the names of a few tokens that are no longer needed, except for the token being created."""

        def is_old(token: TokenRecord) -> bool:
            if token.is_for_joining:
                return token.is_expired(now - DAY)
            return 0 < token.revoked < now - REVOKED_TOKEN_RETENTION_NS

        tokens = self._mirror.tokens.items()
        old = [name for name, token in tokens if is_old(token.value) and name != new_name]
        return old[:_MAX_PRUNED_TOKENS]

    async def revoke(self, name: str, *, by: str) -> TokenRecord | None:
        """Revoke a token, and return its previous record, or None if there is no such active token."""

        def make(old: TokenRecord | None) -> TokenRecord | None:
            return old if old is None or old.revoked else replace(old, revoked=self._now())

        old, _ = await self._put(name, make, by=by)
        return None if old is None or old.revoked else old


# ---- Sessions of users who have signed in. Every server knows them.

_MAX_PRUNED_SESSIONS: Final = 20
"""Beginning a session also deletes up to this many expired sessions."""


class WebSessionWriter(Writer):
    def __init__(self, store: Store, mirror: Mirror, now: Now) -> None:
        super().__init__(store, mirror, now)
        self.uses = LastUseTracker(store, mirror, now, self._keys.session)

    def find(self, cookie: str) -> tuple[str, WebSession] | None:
        """Return the id and the record of the session with this cookie, or None if it has ended."""
        id = hash_token(cookie)
        session = self._mirror.sessions.get(id)
        return None if session is None or session.value.expires <= self._now() else (id, session.value)

    def list_active(self) -> dict[str, WebSession]:
        """Return the sessions that have not ended, by id, the newest first."""
        now = self._now()
        sessions = {id: session.value for id, session in self._mirror.sessions.items() if session.value.expires > now}
        return dict(sorted(sessions.items(), key=lambda item: item[1].since, reverse=True))

    async def begin(self, session: WebSession, roles: Sequence[str]) -> str:
        """Store a new session and return its cookie. The audit event records the user's `roles`."""
        cookie = secrets.token_urlsafe(32)
        key = self._keys.session(hash_token(cookie))
        now = self._now()
        old = [id for id, other in self._mirror.sessions.items() if other.value.expires <= now][:_MAX_PRUNED_SESSIONS]
        deletes = [Delete(self._keys.session(id)) for id in old]
        values = {"groups": session.groups, "roles": roles, "expires_at": format_rfc3339(session.expires)}
        audit = self._audit(session.name, AuditAction.SIGNED_IN, ObjectKind.SESSION, session.name, new=values)
        await self._commit([Guard(key, 0)], [Put(key, encode(session)), *deletes, audit])
        return cookie

    async def end(self, id: str, *, by: str) -> WebSession | None:
        """End a session and return it as it was, or None if there is none."""
        old, _ = await self._update(self._keys.session, id, lambda _: None, lambda old, _: self._audit_end(by, old))
        return old

    def _audit_end(self, by: str, session: WebSession | None) -> Put:
        name = "" if session is None else session.name
        return self._audit(by, AuditAction.SIGNED_OUT if by == name else AuditAction.ENDED, ObjectKind.SESSION, name)

    async def end_at_provider(self, issuer: str, subject: str, provider_session: str, *, by: str) -> int:
        """End the sessions that began with this sign-in at the identity provider, or all of the user's sessions if
        `provider_session` is empty. Return their number."""

        def matches(session: WebSession) -> bool:
            is_same_user = session.issuer == issuer and subject in ("", session.subject)
            return is_same_user and provider_session in ("", session.provider_session)

        return await self.end_all(matches, by=by)

    async def end_all(self, should_end: Callable[[WebSession], bool], *, by: str) -> int:
        """End the sessions for which `should_end` returns true, and return their number."""
        ended = [id for id, session in self.list_active().items() if should_end(session)]
        for id in ended:
            await self.end(id, by=by)
        return len(ended)
