"""Keeps a record of each user who signs in through an identity provider or an authenticating proxy. The record outlasts
the user's sessions, so that the signed run links that the user owns can be disabled when the user loses access."""

import functools
import logging
import secrets
from collections.abc import Callable, Container
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.auth.audit import ObjectKind
from dkronpy.core.model.auth.credentials import UserRecord, WebSession, make_user_key
from dkronpy.core.values.differences import FieldValues
from dkronpy.core.values.units import HOUR, TimeNs
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writers.secrets import NO_KEY_MESSAGE, EncryptedRecords, NoKeyError, SecretCipher
from dkronpy.storage.catalog.writing import Now
from dkronpy.storage.store.contract import Store

log = logging.getLogger(__name__)

RECENT_VISIT_NS: Final = HOUR
"""For this long after a visit, the same visit is not stored again, and the record is kept even if nothing needs it."""


class UserWriter(EncryptedRecords[UserRecord]):
    _audited_as = ObjectKind.SESSION
    _stored_under = "people"
    secret_name_format = "person {}"

    def __init__(self, store: Store, mirror: Mirror, now: Now, cipher: SecretCipher) -> None:
        super().__init__(store, mirror, now, cipher)
        self._visits: dict[str, tuple[str, ...]] = {}
        """The groups of the users that a proxy has let in since the last write, by user name."""

    def _audit_values(self, name: str, record: UserRecord) -> FieldValues:
        return {}  # audit events are about the sessions, not about these records

    def find_by_id(self, id: str) -> UserRecord | None:
        """Return a user's record, or None if it was deleted. A user who returns after that gets a new id."""
        user = self._get(id.partition(".")[0])
        return user if user is not None and user.id == id else None

    def find_by_name(self, name: str) -> list[UserRecord]:
        return [user.value for user in self._mirror.users.values() if user.value.name == name]

    async def delete(self, user: UserRecord) -> None:
        """Delete a user's record, which disables the user's links for good."""
        await self._update(self._kind, user.key, lambda _: None)

    async def delete_unused(self, keys: Container[str]) -> list[UserRecord]:
        """Delete and return the records that don't have one of these keys, unless they are recent."""
        before = self._now() - RECENT_VISIT_NS

        def keep_recent(old: UserRecord | None) -> UserRecord | None:
            return old if old and old.confirmed >= before else None

        deleted: list[UserRecord] = []
        for key, user in [*self._mirror.users.items()]:
            if key not in keys and user.value.confirmed < before:
                # The condition is checked again, because the user may have signed in meanwhile.
                last, kept = await self._update(self._kind, key, keep_recent)
                if last is not None and kept is None:
                    deleted.append(last)
        return deleted

    # ---- Users of the identity provider.

    async def record_sign_in(self, session: WebSession, refresh_token: str | None) -> None:
        """Store what the identity provider said about the user when a session began. The refresh token may be empty.
        None keeps the stored one."""
        encrypted = self._encrypt_token(session.user_key, session.name, refresh_token or "")

        def change(old: UserRecord | None) -> UserRecord:
            if refresh_token is None and old is not None and old.sealed:
                # `confirmed` stays, or `amend` would drop the result of a refresh that is under way.
                return replace(old, name=session.name, groups=session.groups)
            return replace(_from_session(session, old), sealed=encrypted)

        await self._update(self._kind, session.user_key, change)

    async def ensure_for_session(self, session: WebSession) -> UserRecord:
        """Return the record of a session's user. Create it if the session comes from a release without such records."""
        _, user = await self._update(self._kind, session.user_key, lambda old: old or _from_session(session, None))
        return user

    def refresh_token(self, user: UserRecord) -> str:
        """Return the token for asking the identity provider about a user, or an empty string if it can't be read."""
        try:
            return self._decrypt(user.key, user.sealed).decode() if user.sealed else ""
        except NoKeyError:
            return ""

    def find_refresh_token(self, key: str) -> str:
        return self.refresh_token(user) if (user := self._get(key)) is not None else ""

    async def confirm(self, user: UserRecord, refresh_token: str) -> UserRecord | None:
        """Store that the identity provider still knows a user, and the next refresh token. See `amend`."""
        encrypted = self._encrypt_token(user.key, user.name, refresh_token)
        return await self.amend(
            user, lambda old: replace(old, confirmed=self._now(), sealed=encrypted, refused=False, unanswered=False)
        )

    async def amend(self, user: UserRecord, change: Callable[[UserRecord], UserRecord]) -> UserRecord | None:
        """Change a user's record and return it. Return None if it was deleted or the user has signed in meanwhile."""

        def is_same(old: UserRecord) -> bool:
            return (old.id, old.confirmed) == (user.id, user.confirmed)

        old, new = await self._update(self._kind, user.key, lambda old: change(old) if old and is_same(old) else old)
        return new if old and is_same(old) else None

    def _encrypt_token(self, key: str, name: str, refresh_token: str) -> str:
        try:
            return self._encrypt(key, refresh_token.encode()) if refresh_token else ""
        except NoKeyError:
            log.warning("the refresh token of %s %s", name, NO_KEY_MESSAGE)
            return ""

    # ---- Users whom a proxy signs in.

    def note_visit(self, name: str, groups: tuple[str, ...]) -> None:
        """Note that a proxy has let a user in. `Catalog.run` calls `flush_visits` periodically to store that."""
        self._visits[name] = groups

    async def flush_visits(self) -> None:
        """Store the visits of users who are new, have other groups or were not seen recently. Raises StoreError."""
        while self._visits:
            name, groups = self._visits.popitem()
            user = self._get(make_user_key("", name))
            if user is None or user.groups != groups or self._now() - user.confirmed >= RECENT_VISIT_NS:
                await self.record_visit(name, groups)

    async def record_visit(self, name: str, groups: tuple[str, ...]) -> UserRecord:
        """Store that a proxy has let a user in, and return the user's record."""
        key = make_user_key("", name)
        make = functools.partial(_build_record, key, name, groups, "", self._now())
        _, user = await self._update(self._kind, key, make)
        return user


def _from_session(session: WebSession, old: UserRecord | None) -> UserRecord:
    return _build_record(session.user_key, session.name, session.groups, session.issuer, session.since, old)


def _build_record(
    key: str, name: str, groups: tuple[str, ...], issuer: str, confirmed: TimeNs, old: UserRecord | None
) -> UserRecord:
    return UserRecord(old.id if old else f"{key}.{secrets.token_hex(8)}", name, groups, confirmed, issuer)
