"""Encrypts secrets for the store, and writes the secrets of jobs. A record's field `sealed` holds the ciphertext."""

import base64
import functools
import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final, Protocol, cast

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from msgspec.structs import replace

from dkronpy.core.model.auth.audit import ObjectKind
from dkronpy.core.model.auth.credentials import SecretRecord, unknown_secret_message
from dkronpy.core.model.references import Reference
from dkronpy.core.values.differences import Concealed, FieldValues
from dkronpy.core.values.fields import SpecError
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.storage.catalog.writing import EditConflictError, HasDependentsError, NamedRecords, Now, WriteHooks
from dkronpy.storage.store.contract import Store
from dkronpy.util.plain_text import MAX_LISTED_NAMES

# ---- Encryption, with keys that only the servers have.

_NONCE_BYTES = 12


class NoKeyError(Exception):
    """The servers have no key, or none of their keys can decrypt a secret."""


class SecretCipher:
    """Encrypts with the primary key, the first of `keys`, which all servers have. Decrypts with any of `keys` or of
    `old_keys`, which only this server has. Both raise NoKeyError if there is no suitable key.

    `name` is authenticated with the secret, so a ciphertext can't be decrypted under another name."""

    def __init__(self, keys: Callable[[], Sequence[bytes]], old_keys: Callable[[], Sequence[bytes]] = tuple) -> None:
        self._keys = keys
        self._old_keys = old_keys

    @property
    def primary_key(self) -> bytes | None:
        return next(iter(self._keys()), None)

    def encrypt(self, name: str, secret: bytes) -> str:
        if (key := self.primary_key) is None:
            raise NoKeyError
        nonce = os.urandom(_NONCE_BYTES)
        return base64.b64encode(nonce + _derive_cipher(key).encrypt(nonce, secret, name.encode())).decode()

    def decrypt(self, name: str, ciphertext: str) -> bytes:
        return self._decrypt_with(name, ciphertext, (*self._keys(), *self._old_keys()))

    def is_current(self, name: str, ciphertext: str) -> bool:
        """Return whether the secret is encrypted with the primary key."""
        return self._can_decrypt(name, ciphertext, self._keys()[:1])

    def is_readable(self, name: str, ciphertext: str) -> bool:
        """Return whether any key can decrypt the secret."""
        return self._can_decrypt(name, ciphertext, (*self._keys(), *self._old_keys()))

    def is_private(self, name: str, ciphertext: str) -> bool:
        """Return whether this server can decrypt the secret, but other servers can't."""
        has_old_key = self._can_decrypt(name, ciphertext, self._old_keys())
        return has_old_key and not self._can_decrypt(name, ciphertext, self._keys())

    def _can_decrypt(self, name: str, ciphertext: str, keys: Sequence[bytes]) -> bool:
        try:
            self._decrypt_with(name, ciphertext, keys)
        except NoKeyError:
            return False
        return True

    def _decrypt_with(self, name: str, ciphertext: str, keys: Sequence[bytes]) -> bytes:
        data = base64.b64decode(ciphertext)
        for key in keys:
            with suppress(InvalidTag):
                return _derive_cipher(key).decrypt(data[:_NONCE_BYTES], data[_NONCE_BYTES:], name.encode())
        raise NoKeyError


@functools.lru_cache(maxsize=16)
def _derive_cipher(key: bytes) -> AESGCM:
    return AESGCM(HKDF(SHA256(), 32, salt=None, info=b"dkronpy secrets in the store").derive(key))


# ---- Records that contain secrets.

NO_KEY_MESSAGE: Final = (
    "can't be stored, because the servers have no key to encrypt it: start every node with the same --encrypt, which "
    "dkron keygen prints"
)
RESTORE_KEY_HINT: Final = (
    "or restore that key: the --encrypt of all nodes, or store.key in the data directory of one server, which has to "
    "restart and then shares the secrets with the others"
)


class EncryptedRecord(Protocol):
    @property
    def sealed(self) -> str: ...


class UnusableRecordError(Exception):
    """The record doesn't exist, or its secrets can't be read. The message says what to do."""


class EncryptedRecords[Record: EncryptedRecord](NamedRecords[Record]):
    """Writes records with secrets that the servers can read, but users can't."""

    secret_name_format = "{}"
    """The format that turns a record's name into the name with which its secret is encrypted (see `SecretCipher`)."""

    def __init__(
        self, store: Store, mirror: Mirror, now: Now, cipher: SecretCipher, hooks: Sequence[WriteHooks] = ()
    ) -> None:
        super().__init__(store, mirror, now, hooks)
        self._cipher = cipher
        self._verified_key: bytes | None = None
        self._unverified = set(mirror.table(self._kind))
        """The names of the records that are not known to be encrypted with `_verified_key`."""
        mirror.subscribe(self._on_changes, self._kind)

    def _on_changes(self, changes: Sequence[RecordChange]) -> None:
        self._unverified.update(self._kind.id(change.name, change.key) for change in changes)

    def _find_outdated(self) -> dict[str, Record]:
        """Return the records that the primary key can't decrypt, sorted by name. Every health check asks for them, so
        the other records are not decrypted again until they or the key change."""
        table = self._mirror.table(self._kind)
        if (key := self._cipher.primary_key) != self._verified_key:
            self._verified_key = key
            self._unverified = set(table)
        records = ((name, table[name].value) for name in sorted(self._unverified) if name in table)
        outdated = {name: record for name, record in records if self._is_outdated(name, record)}
        self._unverified = set(outdated)
        return outdated

    def _is_outdated(self, name: str, record: Record) -> bool:
        return bool(record.sealed) and not self._cipher.is_current(self.secret_name_format.format(name), record.sealed)

    def _encrypt(self, name: str, secret: bytes) -> str:
        return self._cipher.encrypt(self.secret_name_format.format(name), secret)

    def _decrypt(self, name: str, ciphertext: str) -> bytes:
        return self._cipher.decrypt(self.secret_name_format.format(name), ciphertext)

    def _resealed(self, record: Record, sealed: str) -> Record:
        """Return the record with its secret encrypted by a new key."""
        return replace(cast("Any", record), sealed=sealed)

    def _is_private(self, name: str, record: Record) -> bool:
        return self._cipher.is_private(self.secret_name_format.format(name), record.sealed)

    def describe_unshared(self) -> list[str]:
        """Return a message for each record whose secrets no other server can read."""
        return [
            f"{self._audited_as} {name} can be read only with this server's store.key: start every node with the same "
            "--encrypt, which dkron keygen prints"
            for name, record in self._find_outdated().items()
            if self._is_private(name, record)
        ]

    async def reencrypt(self, *, only_private: bool = False) -> None:
        """Encrypt all secrets with the primary key, so that older keys can be removed. With `only_private`, do that
        only for secrets that no other server can read."""

        def with_primary_key(name: str, old: Record | None) -> Record | None:
            if old is None or not self._is_outdated(name, old) or (only_private and not self._is_private(name, old)):
                return old
            try:
                return self._resealed(old, self._encrypt(name, self._decrypt(name, old.sealed)))
            except NoKeyError:
                return old

        for name, record in self._find_outdated().items():
            # This check avoids `_update`, which would read the store even for a record that doesn't change.
            if with_primary_key(name, record) is not record:
                await self._update(self._kind, name, functools.partial(with_primary_key, name))


# ---- Secrets of jobs. Users can write them, but only runs receive their values.


class JobSecretWriter(EncryptedRecords[SecretRecord]):
    _audited_as = ObjectKind.SECRET
    _stored_under = "secrets"
    secret_name_format = "secret {}"

    def _audit_values(self, name: str, record: SecretRecord) -> FieldValues:
        return {"value": Concealed(record.sealed), "description": record.description}

    def _hidden_changes(self, name: str, old: SecretRecord, new: SecretRecord) -> Sequence[str]:
        return ("value",) if old.sealed != new.sealed else ()

    def read_value(self, name: str) -> str:
        """Return the value of a secret. Raises UnusableRecordError."""
        record = self._get(name)
        if record is None:
            raise UnusableRecordError(unknown_secret_message(name))
        try:
            return self._decrypt(name, record.sealed).decode()
        except NoKeyError:
            fault = f"this server does not have the key that encrypts secret {name!r}"
            fix = f"set it again with dkron secret set {name}, {RESTORE_KEY_HINT}"
            raise UnusableRecordError(f"{fault}: {fix}") from None

    def faults(self) -> list[str]:
        """Return a message for each secret that this server can't read, or that only this server can read."""
        faults = self.describe_unshared()
        for name in self._find_outdated():
            try:
                self.read_value(name)
            except UnusableRecordError as error:
                faults.append(str(error))
        return faults

    def find_users(self, name: str) -> list[str]:
        """Return the names of the jobs that use the secret, sorted."""
        return sorted(self._mirror.references.get(Reference("secret", name), ()))

    async def put(
        self, name: str, value: str | None, description: str | None, *, by: str, create: bool = False
    ) -> tuple[SecretRecord | None, SecretRecord]:
        """Create or change a secret, and return the old and the new record. None keeps the stored value or description.
        Raises SpecError. With `create`, raises EditConflictError if the secret exists."""

        def make(old: SecretRecord | None) -> SecretRecord:
            if create and old is not None:
                raise EditConflictError("name", f"secret {name!r} already exists")
            if value is None and old is None:
                raise SpecError([("value", "is missing: a new secret needs one")])
            old_description = old.description if old else ""
            text = old_description if description is None else description
            if old is not None and (value is None or self._has_value(name, old, value)):
                return old if text == old.description else SecretRecord(old.sealed, text, self._now(), by)
            try:
                return SecretRecord(self._encrypt(name, (value or "").encode()), text, self._now(), by)
            except NoKeyError:
                raise SpecError([("value", NO_KEY_MESSAGE)]) from None

        return await self._put(name, make, by=by)

    def _has_value(self, name: str, record: SecretRecord, value: str) -> bool:
        try:
            return self._decrypt(name, record.sealed).decode() == value
        except NoKeyError:
            return False

    async def delete(self, name: str, *, by: str, can_see: Callable[[str], bool]) -> SecretRecord | None:
        """Delete a secret and return its record, or None if there is none. If jobs use the secret, raise
        HasDependentsError, which only names the jobs that `can_see` accepts."""

        def check(_: SecretRecord | None) -> None:
            if users := self.find_users(name):
                shown = list(filter(can_see, users))[:MAX_LISTED_NAMES]
                others = ["others"] if len(shown) < len(users) else []
                raise HasDependentsError("name", f"jobs use secret {name!r}: {', '.join(shown + others)}")

        return await self._delete(name, check, by=by)
