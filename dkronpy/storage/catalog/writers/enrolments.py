"""Writes the records of agents that only dial out: who they are, whether they are connected, and their revocation."""

import hmac
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.auth.credentials import TokenRecord, hash_enrolment_secret
from dkronpy.core.model.nodes.enrolment import DEFAULT_TAGS, Authority, Enrolment, Presence, Revocation, is_revoked
from dkronpy.core.model.nodes.member import Member, strip_tag_count
from dkronpy.core.values.differences import Concealed, FieldValues
from dkronpy.core.values.times import format_rfc3339
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange
from dkronpy.storage.catalog.writers.secrets import EncryptedRecords, NoKeyError
from dkronpy.storage.catalog.writing import Now, Writer
from dkronpy.storage.store.contract import Put, Store
from dkronpy.util.time_slices import cooperatively

_AUTHORITY_NAME: Final = "agents"


class EnrolmentError(Exception):
    """A machine can't be enrolled. The message says why, and how to fix that."""


class AuthorityWriter(EncryptedRecords[Authority]):
    """Keeps the servers' certificate. Its key follows a change of the cluster's key, so agents never notice one."""

    _audited_as = ObjectKind.KEYRING
    _stored_under = "authority"
    secret_name_format = "authority {}"

    def _audit_values(self, name: str, record: Authority) -> FieldValues:
        return {"key": Concealed(record.sealed)}

    def read(self) -> tuple[str, bytes]:
        """Return the certificate and its key, in PEM. Raises NoKeyError."""
        if (record := self._get(_AUTHORITY_NAME)) is None:
            raise NoKeyError
        return record.certificate, self._decrypt(_AUTHORITY_NAME, record.sealed)

    async def ensure(self, create: Callable[[], tuple[str, bytes]], *, is_in_use: bool, by: str) -> str:
        """Return the certificate, and `create` it if there is none. One whose key can't be decrypted is replaced,
        unless it `is_in_use`: that raises NoKeyError."""

        def make(old: Authority | None) -> Authority:
            if old is not None:
                if self._cipher.is_readable(self.secret_name_format.format(_AUTHORITY_NAME), old.sealed):
                    return old
                if is_in_use:
                    raise NoKeyError
            certificate, key = create()
            return Authority(certificate, self._encrypt(_AUTHORITY_NAME, key))

        return (await self._put(_AUTHORITY_NAME, make, by=by))[1].certificate


class EnrolmentWriter(Writer):
    def __init__(self, store: Store, mirror: Mirror, now: Now) -> None:
        super().__init__(store, mirror, now)
        self.revocations: dict[str, Revocation] = {}
        """The latest revocation of each node that this server has seen, even if a restored store lacks it."""
        mirror.subscribe(self._on_revocations, self._keys.revocation)

    def _on_revocations(self, changes: Sequence[RecordChange]) -> None:
        self.remember({change.name: change.new for change in changes if change.new is not None})

    def remember(self, revocations: Mapping[str, Revocation]) -> None:
        for node, revocation in revocations.items():
            if not is_revoked(revocation.since, self.revocations.get(node)):
                self.revocations[node] = revocation

    def find(self, node: str) -> Enrolment | None:
        """Return the node's enrolment, unless it is revoked."""
        stored = self._mirror.get(self._keys.enrolment, node)
        return None if stored is None or is_revoked(stored.value.since, self.revocations.get(node)) else stored.value

    def list_valid(self) -> dict[str, Enrolment]:
        return {node: found for node in self._mirror.table(self._keys.enrolment) if (found := self.find(node))}

    # ---- Enrolling.

    def check_token(self, name: str, secret: bytes) -> TokenRecord:
        """Return the record of a token that can enrol machines now. Raises EnrolmentError."""
        stored = self._mirror.tokens.get(name)
        if stored is None or not hmac.compare_digest(stored.value.digest, hash_enrolment_secret(secret)):
            raise EnrolmentError("the join token is unknown")
        token = stored.value
        if token.revoked:
            raise EnrolmentError(f"the join token was revoked at {format_rfc3339(token.revoked)}")
        if token.is_expired(self._now()):
            raise EnrolmentError(f"the join token expired at {format_rfc3339(token.expires)}")
        # Whoever has a machine may also have the token with which it was set up.
        for node, revocation in self.revocations.items():
            used = self._mirror.get(self._keys.enrolment, node)
            is_affected = node == token.node or (used is not None and used.value.token == name)
            if is_affected and is_revoked(token.since, revocation):
                raise EnrolmentError("the join token has ended, because its machine was revoked")
        return token

    async def enrol(
        self, node: str, key: str, token_name: str, token: TokenRecord, claimed: Mapping[str, str], peer: Member | None
    ) -> None:
        """Let a key stand for a node. `claimed` are the tags in the machine's settings, and `peer` is the member of
        that name that gossip knows. Repeating the call does no harm. Raises EnrolmentError."""
        if excess := [f"{tag}={value}" for tag, value in claimed.items() - (DEFAULT_TAGS | token.tags).items()]:
            fix = "get a token with --tag, or remove them from the machine's settings"
            raise EnrolmentError(f"the join token doesn't allow the tags {', '.join(sorted(excess))}: {fix}")
        if peer is not None and peer.is_server:
            raise EnrolmentError(f"a server is named {node}: choose another name")
        # Jobs choose their nodes by name, so only an administrator can give away a name that means something.
        is_reserved = not token.node and (peer is not None or await self._is_known(node))

        def make(old: Enrolment | None) -> Enrolment:
            current = self.find(node)
            if current is not None and current.key == key:
                return current
            if is_reserved or (old is not None and (not token.node or old.since >= token.since)):
                raise EnrolmentError(f"the name {node} is taken, or jobs ask for it: get a token with --node {node}")
            revocation = self.revocations.get(node)
            since = max(self._now(), token.since, 0 if revocation is None else revocation.since + 1)
            return Enrolment(key, token_name, since, token.tags, secrets=current.secrets if current else ())

        def audit(_: object, new: Enrolment) -> Put:
            values = {"key": key, "tags": new.tags}
            return self._audit(token_name, AuditAction.CREATED, ObjectKind.NODE, node, detail="enrolled", new=values)

        await self._update(self._keys.enrolment, node, make, audit)

    async def _is_known(self, node: str) -> bool:
        if node in self.revocations or self._mirror.get(self._keys.roster, node):
            return True
        async for job in cooperatively([*self._mirror.definitions.values()]):
            if strip_tag_count(job.tags.get("node", "")) == node:
                return True
        return False

    # ---- What the leader notes.

    async def note_presence(self, node: str, key: str, presence: Presence) -> None:
        await self._change(node, key, lambda old: replace(old, presence=presence))

    async def note_secrets(self, node: str, key: str, names: Collection[str]) -> None:
        await self._change(node, key, lambda old: replace(old, secrets=tuple(sorted({*old.secrets, *names}))))

    async def _change(self, node: str, key: str, change: Callable[[Enrolment], Enrolment]) -> None:
        def make(old: Enrolment | None) -> Enrolment | None:
            return change(old) if old is not None and old.key == key else old

        current = self.find(node)
        if make(current) != current:  # `_update` would ask the store, for each agent after a failover.
            await self._update(self._keys.enrolment, node, make)

    # ---- Revoking.

    async def revoke(self, node: str, *, by: str) -> Enrolment | None:
        """End a node's access. Return its enrolment, or None if it never had one."""
        table = self._mirror.table(self._keys.enrolment)
        if node not in table:
            return None

        def make(old: Revocation | None) -> Revocation | None:
            return old if (valid := self.find(node)) is None else Revocation(max(self._now(), valid.since), by)

        def audit(*_: object) -> Put:
            return self._audit(by, AuditAction.DELETED, ObjectKind.NODE, node, detail="revoked")

        await self._update(self._keys.revocation, node, make, audit)
        return table[node].value

    async def write_back_revocations(self) -> None:
        """Write the revocations again that the store has lost."""

        def latest(node: str, old: Revocation | None) -> Revocation | None:
            return old if is_revoked(self.revocations[node].since, old) else self.revocations[node]

        for node, revocation in [*self.revocations.items()]:
            stored = self._mirror.get(self._keys.revocation, node)
            if stored is None or stored.value.since < revocation.since:
                await self._update(self._keys.revocation, node, partial(latest, node))
