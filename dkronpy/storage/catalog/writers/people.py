"""What the servers know about people between their sessions, so that their links can end when they leave."""

from __future__ import annotations

import asyncio
import functools
import logging
import secrets
from collections.abc import Callable, Container
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.auth.activity import ObjectKind
from dkronpy.core.model.auth.credentials import PersonRecord, WebSession, person_key
from dkronpy.core.values.differences import FieldValues
from dkronpy.core.values.units import parse_duration
from dkronpy.storage.catalog.kinds import RecordKind
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.writers.secrets import NOT_SEALED, NoKey, SealedRecords, Sealing
from dkronpy.storage.store.contract import Store, StoreError

log = logging.getLogger(__name__)

RECENT: Final = parse_duration("1h")
"""How long (ns) after a visit no further one is stored, and the record stays although nothing needs it."""
_PAUSE: Final = 5.0
"""Seconds between checks whether visits have to be written."""


class People(SealedRecords[PersonRecord]):
    _audited_as = ObjectKind.SESSION
    owner = "person {}"

    def __init__(self, store: Store, mirror: Mirror, now: Callable[[], int], sealing: Sealing) -> None:
        super().__init__(store, mirror, now, sealing)
        self._visits: dict[str, tuple[str, ...]] = {}
        """The groups of those whom a proxy has let in since the last write, by name."""

    @property
    def _kind(self) -> RecordKind[str, PersonRecord]:
        return self._keys.person

    def _values(self, name: str, record: PersonRecord) -> FieldValues:
        return {}  # acts are about the sessions, not about these records

    def with_id(self, id: str) -> PersonRecord | None:
        """Return a person; None if they were forgotten, even if they have come back since."""
        person = self._get(id.partition(".")[0])
        return person if person is not None and person.id == id else None

    def named(self, name: str) -> list[PersonRecord]:
        return [person.value for person in self._mirror.people.values() if person.value.name == name]

    async def forget(self, person: PersonRecord) -> None:
        """Delete a person's record, which ends their links for good."""
        await self._update(self._kind, person.key, lambda _: None)

    async def forget_others(self, keys: Container[str]) -> None:
        """Delete the records that don't have one of these keys, unless they are recent."""
        before = self._now() - RECENT
        for key, person in [*self._mirror.people.items()]:
            if key not in keys and person.value.confirmed < before:
                await self._update(self._kind, key, lambda old: old if old and old.confirmed >= before else None)

    # ---- People of the identity provider.

    async def signed_in(self, session: WebSession, refresh_token: str) -> None:
        """Store what the provider has said when a session began. The refresh token may be empty."""
        key = session.person
        sealed = self._sealed(key, session.name, refresh_token)
        await self._update(self._kind, key, lambda old: replace(_of_session(session, old), sealed=sealed))

    async def of_session(self, session: WebSession) -> PersonRecord:
        """Return whose session it is. One that an earlier release began has no record yet."""
        _, person = await self._update(self._kind, session.person, lambda old: old or _of_session(session, None))
        return person

    def refresh_token(self, person: PersonRecord) -> str:
        """Return the token with which the provider is asked about a person; empty if there is none that we can read."""
        try:
            return self._open(person.key, person.sealed).decode() if person.sealed else ""
        except NoKey:
            return ""

    async def confirm(self, person: PersonRecord, refresh_token: str) -> PersonRecord | None:
        """Store that the provider still knows a person, and the token for the next question. Return as `amend`."""
        sealed = self._sealed(person.key, person.name, refresh_token)
        return await self.amend(person, lambda old: replace(old, confirmed=self._now(), sealed=sealed, refused=False))

    async def amend(self, person: PersonRecord, change: Callable[[PersonRecord], PersonRecord]) -> PersonRecord | None:
        """Change a person's record and return it. Return None if they were forgotten or have signed in meanwhile."""

        def is_same(old: PersonRecord) -> bool:
            return (old.id, old.confirmed) == (person.id, person.confirmed)

        old, new = await self._update(self._kind, person.key, lambda old: change(old) if old and is_same(old) else old)
        return new if old and is_same(old) else None

    def _sealed(self, key: str, name: str, refresh_token: str) -> str:
        try:
            return self._seal(key, refresh_token.encode()) if refresh_token else ""
        except NoKey:
            log.warning("the refresh token of %s %s", name, NOT_SEALED)
            return ""

    # ---- People whom a proxy signs in.

    def note_visit(self, name: str, groups: tuple[str, ...]) -> None:
        """Note that a proxy has let somebody in. `write_visits` writes it later."""
        self._visits[name] = groups

    async def run(self) -> None:
        """Write the visits until cancelled."""
        while True:
            await asyncio.sleep(_PAUSE)
            try:
                await self.write_visits()
            except StoreError as error:
                log.warning("the visit of a person can't be written: %s", error)

    async def write_visits(self) -> None:
        """Write the visits that say something new. Raises StoreError."""
        while self._visits:
            name, groups = self._visits.popitem()
            person = self._get(person_key("", name))
            if person is None or person.groups != groups or self._now() - person.confirmed >= RECENT:
                await self.visited(name, groups)

    async def visited(self, name: str, groups: tuple[str, ...]) -> PersonRecord:
        """Store that a proxy has let somebody in, and return their record."""
        key = person_key("", name)
        make = functools.partial(_record, key, name, groups, "", self._now())
        _, person = await self._update(self._kind, key, make)
        return person


def _of_session(session: WebSession, old: PersonRecord | None) -> PersonRecord:
    return _record(session.person, session.name, session.groups, session.issuer, session.since, old)


def _record(
    key: str, name: str, groups: tuple[str, ...], issuer: str, confirmed: int, old: PersonRecord | None
) -> PersonRecord:
    return PersonRecord(old.id if old else f"{key}.{secrets.token_hex(8)}", name, groups, confirmed, issuer)
