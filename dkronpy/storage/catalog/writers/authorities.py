"""Writes the certificates by which the agents that dial out know the servers."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.nodes.enrolment import Authority
from dkronpy.core.values.differences import Concealed, FieldValues
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.writers.secrets import EncryptedRecords, NoKeyError
from dkronpy.storage.catalog.writing import guard_unchanged
from dkronpy.storage.store.contract import Put

CURRENT_AUTHORITY: Final = "agents"
"""The name of the current certificate's record. Former ones are named after their id."""

type CreateAuthority = Callable[[], tuple[str, bytes]]
"""Returns a new certificate and its key, in PEM."""


class AuthorityWriter(EncryptedRecords[Authority]):
    _audited_as = ObjectKind.KEYRING
    _stored_under = "authority"
    secret_name_format = "authority {}"

    def _audit_values(self, name: str, record: Authority) -> FieldValues:
        return {"key": Concealed(record.sealed)}

    def _resealed(self, record: Authority, sealed: str) -> Authority:
        return replace(record, sealed=sealed, is_exposed=True)

    @property
    def current(self) -> Authority | None:
        return self._get(CURRENT_AUTHORITY)

    def list_former(self) -> list[Authority]:
        return [one.value for name, one in self._mirror.table(self._kind).items() if name != CURRENT_AUTHORITY]

    def is_readable(self, name: str, record: Authority) -> bool:
        return self._cipher.is_readable(self.secret_name_format.format(name), record.sealed)

    def read_all(self) -> Iterator[tuple[Authority, bytes]]:
        """Yield the certificates with their keys, the current one first. Leave out those that can't be decrypted."""
        table = self._mirror.table(self._kind)
        for name in sorted(table, key=lambda name: name != CURRENT_AUTHORITY):
            with suppress(NoKeyError):
                yield table[name].value, self._decrypt(name, table[name].value.sealed)

    async def ensure(self, create: CreateAuthority, *, is_in_use: bool, by: str) -> Authority:
        """Return the current certificate, and `create` it if there is none. One whose key can't be decrypted is
        replaced, unless it `is_in_use`: that raises NoKeyError."""

        def make(old: Authority | None) -> Authority:
            if old is not None:
                if self.is_readable(CURRENT_AUTHORITY, old):
                    return old
                if is_in_use:
                    raise NoKeyError
            certificate, key = create()
            return Authority(certificate, self._encrypt(CURRENT_AUTHORITY, key))

        return (await self._put(CURRENT_AUTHORITY, make, by=by))[1]

    async def replace(self, create: CreateAuthority) -> None:
        """Make the current certificate a former one. Do nothing if it has just changed, or can't be decrypted."""
        stored = self._mirror.get(self._kind, CURRENT_AUTHORITY)
        if stored is None or not self.is_readable(CURRENT_AUTHORITY, old := stored.value):
            return
        sealed = self._encrypt(old.id, self._decrypt(CURRENT_AUTHORITY, old.sealed))
        former = Authority(old.certificate, sealed, replaced=self._now())
        certificate, key = create()
        new = Authority(
            certificate, self._encrypt(CURRENT_AUTHORITY, key), first=old.lineage, partner_urls=old.partner_urls
        )
        current_key = self._kind.key(CURRENT_AUTHORITY)
        audit = self._audit("", AuditAction.CHANGED, self._audited_as, CURRENT_AUTHORITY, detail="a new certificate")
        puts = [Put(current_key, encode(new)), Put(self._kind.key(old.id), encode(former)), audit]
        await self._commit([guard_unchanged(current_key, stored)], puts)

    async def start_over(self, create: CreateAuthority, *, by: str) -> None:
        """Give up the certificates and the enrolments that are shared with another cluster, for a new certificate."""
        certificate, key = create()
        new = Authority(certificate, self._encrypt(CURRENT_AUTHORITY, key))
        shared = [*self._mirror.table(self._keys.enrolment)]
        old, _ = await self._put(CURRENT_AUTHORITY, lambda old: old if old and not old.partner_urls else new, by=by)
        if old is not None and old.partner_urls:
            for former in self.list_former():
                await self.delete_former(former)
            for node in shared:
                await self._update(self._keys.enrolment, node, lambda _: None)

    async def delete_former(self, former: Authority) -> None:
        await self._update(self._kind, former.id, lambda _: None)

    async def note_partner(self, urls: Sequence[str]) -> None:
        if self.current is not None and self.current.partner_urls != tuple(urls):
            await self._update(
                self._kind, CURRENT_AUTHORITY, lambda old: old and replace(old, partner_urls=tuple(urls))
            )
