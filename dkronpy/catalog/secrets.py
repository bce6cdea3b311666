"""Secrets: how they are sealed, and those of jobs."""

from __future__ import annotations

import base64
import functools
import os
from collections.abc import Callable, Mapping, Sequence
from typing import Final, TypeVar

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from dkronpy.catalog.keys import Keys, RecordKind
from dkronpy.catalog.mirror import Mirror, Versioned
from dkronpy.catalog.writing import HasDependents, Writer
from dkronpy.model.activity import ObjectKind
from dkronpy.model.channel import ChannelRecord
from dkronpy.model.credentials import SecretRecord, no_secret, used_by
from dkronpy.model.fields import SpecError
from dkronpy.store.contract import Store

# ---- Encrypts secrets for the store, with keys that only the servers have.

_NONCE = 12


class NoKey(Exception):
    """The servers have no key, or none of their keys opens a secret."""


class Sealing:
    """Seals with the first of `keys`, and opens with any of them or of `old_keys`. `name` says whose secret it is: it
    can't be opened under another name."""

    def __init__(self, keys: Callable[[], Sequence[bytes]], old_keys: Callable[[], Sequence[bytes]] = tuple) -> None:
        self._keys = keys
        self._old_keys = old_keys

    def seal(self, name: str, secret: bytes) -> str:
        """Raises NoKey."""
        keys = self._keys()
        if not keys:
            raise NoKey
        nonce = os.urandom(_NONCE)
        return base64.b64encode(nonce + _cipher(keys[0]).encrypt(nonce, secret, name.encode())).decode()

    def open(self, name: str, sealed: str) -> bytes:
        """Raises NoKey."""
        return self._open(name, sealed, (*self._keys(), *self._old_keys()))

    def is_current(self, name: str, sealed: str) -> bool:
        """Whether the first key opens the secret."""
        try:
            self._open(name, sealed, self._keys()[:1])
        except NoKey:
            return False
        return True

    def _open(self, name: str, sealed: str, keys: Sequence[bytes]) -> bytes:
        data = base64.b64decode(sealed)
        for key in keys:
            try:
                return _cipher(key).decrypt(data[:_NONCE], data[_NONCE:], name.encode())
            except InvalidTag:
                continue
        raise NoKey


@functools.lru_cache(maxsize=16)
def _cipher(key: bytes) -> AESGCM:
    return AESGCM(HKDF(SHA256(), 32, salt=None, info=b"dkronpy secrets in the store").derive(key))


# ---- Writes records with secrets, which are sealed.

NOT_SEALED: Final = (
    "can't be stored, because the servers have no key to encrypt it: start every node with the same --encrypt, which "
    "dkron keygen prints"
)
OLD_KEY: Final = "or restore that key (--encrypt, or store.key in the data directory)"
_Record = TypeVar("_Record", ChannelRecord, SecretRecord)


class Unusable(Exception):
    """The record doesn't exist, or its secrets can't be read. The message says what to do."""


class SealedWriter(Writer):
    """The servers can read the secrets, users can't."""

    _owner = "{}"
    """Whose secrets those of a name are, see `Sealing`."""

    def __init__(self, store: Store, mirror: Mirror, keys: Keys, now: Callable[[], int], sealing: Sealing) -> None:
        super().__init__(store, mirror, keys, now)
        self._sealing = sealing

    def _seal(self, name: str, secret: bytes) -> str:
        """Raises NoKey."""
        return self._sealing.seal(self._owner.format(name), secret)

    def _open(self, name: str, sealed: str) -> bytes:
        """Raises NoKey."""
        return self._sealing.open(self._owner.format(name), sealed)

    async def _seal_all_again(self, kind: RecordKind[str, _Record], records: Mapping[str, Versioned[_Record]]) -> None:
        """Encrypt all secrets with the primary key, so that older keys can be removed."""

        def again(name: str, old: _Record | None) -> _Record | None:
            if old is None or not old.sealed or self._sealing.is_current(self._owner.format(name), old.sealed):
                return old
            try:
                return msgspec.structs.replace(old, sealed=self._seal(name, self._open(name, old.sealed)))
            except NoKey:
                return old

        for name, held in tuple(records.items()):
            if again(name, held.value) is not held.value:
                await self._update(kind, name, lambda old, name=name: again(name, old))


# ---- Secrets of jobs. They can be written, but only runs get them.


class Secrets(SealedWriter):
    _owner = "secret {}"

    def opened(self, name: str) -> str:
        """Return the value of a secret. Raises Unusable."""
        held = self._mirror.secrets.get(name)
        if held is None:
            raise Unusable(no_secret(name))
        try:
            return self._open(name, held.value.sealed).decode()
        except NoKey:
            fix = f"set it again with dkron secret set {name}, {OLD_KEY}"
            raise Unusable(f"this server does not have the key that encrypts secret {name!r}: {fix}") from None

    def faults(self) -> list[str]:
        """Return a message for each secret that this server can't read."""
        found = list[str]()
        for name in sorted(self._mirror.secrets):
            try:
                self.opened(name)
            except Unusable as error:
                found.append(str(error))
        return found

    def users(self) -> dict[str, list[str]]:
        """Return the names of the jobs that use each secret, sorted."""
        found: dict[str, list[str]] = {}
        for job, held in self._mirror.jobs.items():
            for name in {name for _, name in used_by(held.value)}:
                found.setdefault(name, []).append(job)
        return {name: sorted(jobs) for name, jobs in found.items()}

    async def put(
        self, name: str, value: str | None, description: str | None, *, by: str
    ) -> tuple[SecretRecord | None, SecretRecord]:
        """Create or change a secret, and return what it was and is. None keeps what is stored. Raises SpecError."""

        def make(old: SecretRecord | None) -> SecretRecord:
            if value is None and old is None:
                raise SpecError([("value", "is missing: a new secret needs one")])
            text = description if description is not None else old.description if old else ""
            if old is not None and (value is None or self._holds(name, old, value)):
                return old if text == old.description else SecretRecord(old.sealed, text, self._now(), by)
            try:
                return SecretRecord(self._seal(name, (value or "").encode()), text, self._now(), by)
            except NoKey:
                raise SpecError([("value", NOT_SEALED)]) from None

        def changed(old: SecretRecord | None, new: SecretRecord) -> tuple[str, ...]:
            return ("value",) if old is not None and old.sealed != new.sealed else ()

        return await self._update(
            self._keys.secret,
            name,
            make,
            lambda old, new: self._edit(by, ObjectKind.SECRET, name, old, new, changed(old, new)),
        )

    def _holds(self, name: str, record: SecretRecord, value: str) -> bool:
        try:
            return self._open(name, record.sealed).decode() == value
        except NoKey:
            return False

    async def delete(self, name: str, *, by: str, sees: Callable[[str], bool]) -> SecretRecord | None:
        """Delete a secret and return it as it was; None if there is none. Raises HasDependents if jobs use it, and
        names those that the caller `sees`."""

        def check(_: SecretRecord | None) -> None:
            if users := self.users().get(name):
                shown = list(filter(sees, users))[:10]
                others = ["others"] if len(shown) < len(users) else []
                raise HasDependents("name", f"jobs use secret {name!r}: {', '.join(shown + others)}")

        old, _ = await self._update(
            self._keys.secret, name, check, lambda old, _: self._edit(by, ObjectKind.SECRET, name, old, None)
        )
        return old

    async def seal_again(self) -> None:
        """Encrypt all secrets with the primary key, so that older keys can be removed."""
        await self._seal_all_again(self._keys.secret, self._mirror.secrets)
