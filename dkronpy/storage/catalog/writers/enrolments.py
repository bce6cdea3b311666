"""Writes the records of agents that only dial out: who they are, whether they are connected, and their revocation."""

import hmac
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.auth.credentials import TokenRecord, hash_enrolment_secret
from dkronpy.core.model.nodes.enrolment import (
    DEFAULT_TAGS,
    ENDED_KEPT_NS,
    Enrolment,
    Presence,
    Revocation,
    find_end,
    is_revoked,
)
from dkronpy.core.model.nodes.member import Member, strip_tag_count
from dkronpy.core.model.records import Epoch
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange, Versioned
from dkronpy.storage.catalog.writing import Now, Writer, guard_unchanged
from dkronpy.storage.store.contract import Put, Store
from dkronpy.util.time_slices import cooperatively

_LOST_MESSAGE: Final = "the cluster has no record of its key, as after the restore of an older backup"


class EnrolmentError(Exception):
    """A machine can't be enrolled. The message says why, and how to fix that."""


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

    def check_token(self, name: str, secret: bytes | None) -> TokenRecord:
        """Return the record of a token that can enrol machines now. A machine needs no `secret` if its certificate
        proves that it has had the token. Raises EnrolmentError."""
        stored = self._mirror.tokens.get(name)
        if stored is None or not (
            secret is None or hmac.compare_digest(stored.value.digest, hash_enrolment_secret(secret))
        ):
            raise EnrolmentError("the join token is unknown")
        token = stored.value
        if token.revoked:
            raise EnrolmentError(f"the join token was revoked at {format_rfc3339(token.revoked)}")
        if token.is_expired(self._now()):
            raise EnrolmentError(f"the join token expired at {format_rfc3339(token.expires)}")
        # Whoever has a machine may also have the token with which it was set up.
        for node, revocation in self.revocations.items():
            used = self._mirror.get(self._keys.enrolment, node)
            is_affected = node == token.node or (
                used is not None and used.value.token == name and not revocation.is_retired
            )
            if is_affected and is_revoked(token.since, revocation):
                raise EnrolmentError("the join token has ended, because its machine was revoked")
        return token

    async def enrol(
        self,
        node: str,
        key: str,
        token_name: str,
        token: TokenRecord,
        claimed: Mapping[str, str],
        peer: Member | None,
        trusts: str = "",
    ) -> Enrolment:
        """Let a key stand for a node. `claimed` are the tags in the machine's settings, and `peer` is the member of
        that name that gossip knows. `trusts` is that of `Enrolment`. Repeating the call does no harm.
        Raises EnrolmentError."""
        if excess := [f"{tag}={value}" for tag, value in claimed.items() - (DEFAULT_TAGS | token.tags).items()]:
            fix = "get a token with --tag, or remove them from the machine's settings"
            raise EnrolmentError(f"the join token doesn't allow the tags {', '.join(sorted(excess))}: {fix}")
        if peer is not None and peer.is_server:
            raise EnrolmentError(f"a server is named {node}: choose another name")
        # Jobs choose their nodes by name, so only an administrator can give away a name that means something.
        is_reserved = not token.node and (peer is not None or await self._is_known(node, token))

        def make(old: Enrolment | None) -> Enrolment:
            current = self.find(node)
            if current is not None and current.key == key:
                return current
            is_taken = old is not None and (
                old.since >= token.since if token.node else not self._is_vacant(node, token)
            )
            if is_reserved or is_taken:
                raise EnrolmentError(f"the name {node} is taken, or jobs ask for it: get a token with --node {node}")
            revocation = self.revocations.get(node)
            since = max(self._now(), token.since, 0 if revocation is None else revocation.since + 1)
            return Enrolment(
                key, token_name, since, token.tags, secrets=current.secrets if current else (), trusts=trusts
            )

        audit = partial(self._audit_enrolment, node)
        return (await self._update(self._keys.enrolment, node, make, audit))[1]

    def _is_vacant(self, node: str, token: TokenRecord) -> bool:
        """A fleet reuses host names. So the name of a machine that has retired is free for one with the same tags."""
        stored = self._mirror.get(self._keys.enrolment, node)
        if stored is not None and stored.value.tags != token.tags:
            return False
        if (valid := self.find(node)) is not None:
            return bool(valid.left)
        return node in self.revocations and self.revocations[node].is_retired

    async def _is_known(self, node: str, token: TokenRecord) -> bool:
        if (node in self.revocations or self._mirror.get(self._keys.roster, node)) and not self._is_vacant(node, token):
            return True
        async for job in cooperatively([*self._mirror.definitions.values()]):
            if strip_tag_count(job.tags.get("node", "")) == node:
                return True
        return False

    def _audit_enrolment(self, node: str, _: object, new: Enrolment) -> Put:
        values = {"key": new.key, "tags": new.tags}
        return self._audit(new.token, AuditAction.CREATED, ObjectKind.NODE, node, detail="enrolled", new=values)

    # ---- Machines that the store has lost.

    def is_lost(self, node: str, key: str, since: TimeNs) -> bool:
        """Return whether a machine that enrolled at this time is newer than all that the store knows of its name."""
        known = self.find(node)
        if known is not None and known.key and (known.key == key or known.since >= since):
            return False
        return not is_revoked(since, self.revocations.get(node))

    async def enrol_again(self, node: str, enrolment: Enrolment) -> None:
        def make(old: Enrolment | None) -> Enrolment:
            return replace(enrolment, secrets=old.secrets if old else ())

        await self._update(self._keys.enrolment, node, make, partial(self._audit_enrolment, node))

    async def lock_out(self, node: str, since: TimeNs, address: str) -> None:
        """List a machine as failed, so that it has an alarm, and can be removed like any other."""

        def make(old: Enrolment | None) -> Enrolment:
            if old is not None and not old.key and old.since == since:
                return old
            presence = Presence(address, away_since=self._now(), refusal=_LOST_MESSAGE)
            return Enrolment("", "", since, old.tags if old else {}, presence, old.secrets if old else ())

        await self._update(self._keys.enrolment, node, make)

    # ---- What the leader notes.

    async def note_arrival(self, node: str, key: str, presence: Presence, starts: Sequence[str], trusts: str) -> None:
        """Note a new connection. The machine only counts as back once it has accepted the leader."""

        def arrive(old: Enrolment) -> Enrolment:
            return replace(
                old,
                presence=replace(
                    old.presence, address=presence.address, announced=presence.announced, faults=presence.faults
                ),
                trusts=trusts,
                start=starts[-1],
                takeovers=old.takeovers + old.is_other_disk(starts),
                left=0,
            )

        await self._change(node, key, arrive)

    async def note_presence(self, node: str, key: str, find: Callable[[Enrolment], Presence]) -> None:
        await self._change(node, key, lambda old: replace(old, presence=find(old)))

    async def note_refusal(self, node: str, key: str, reason: str) -> None:
        await self.note_presence(node, key, lambda old: replace(old.presence, refusal=reason))

    async def outbid(self, node: str, seen: int, epoch: Versioned[Epoch]) -> None:
        """Let the leaders tell a machine higher epochs than the one that it has `seen`. The write only succeeds if this
        leader still has its `epoch`. That proves that the machine has not seen a successor, but the leader of another
        store: of one that was restored since, or of the other cluster of a standby pair."""
        if (stored := self._mirror.get(self._keys.enrolment, node)) is not None:
            key = self._keys.enrolment(node)
            new = replace(stored.value, epoch_offset=max(stored.value.epoch_offset, seen + 1 - epoch.value.epoch))
            guards = [guard_unchanged(key, stored), guard_unchanged(self._keys.epoch(), epoch)]
            await self._commit(guards, [Put(key, encode(new))])

    async def note_secrets(self, node: str, key: str, names: Collection[str]) -> None:
        await self._change(node, key, lambda old: replace(old, secrets=tuple(sorted({*old.secrets, *names}))))

    async def _change(self, node: str, key: str, change: Callable[[Enrolment], Enrolment]) -> None:
        def make(old: Enrolment | None) -> Enrolment | None:
            return change(old) if old is not None and old.key == key else old

        current = self.find(node)
        if make(current) != current:  # `_update` would ask the store, for each agent after a failover.
            await self._update(self._keys.enrolment, node, make)

    # ---- Leaving and revoking.

    async def note_leave(self, node: str, *, by: str, start: str = "", on_stop: bool = False) -> None:
        """`start` is the agent's process that stops. The next one brings the node back."""

        def make(old: Enrolment | None) -> Enrolment | None:
            if old is None:
                return None
            presence = replace(old.presence, away_since=old.presence.away_since or self._now())
            new = replace(old, left=old.left or self._now(), presence=presence, start=old.start or start)
            return replace(new, left_on_stop=on_stop and (old.left_on_stop or not old.left))

        audit = self._audit_callback(by, AuditAction.LEFT, ObjectKind.NODE, node)
        await self._update(self._keys.enrolment, node, make, audit)

    async def prune(self) -> None:
        """Delete the enrolments that have long ended. Revocations stay, because old backups have the enrolments."""

        def keep_recent(node: str, old: Enrolment | None) -> Enrolment | None:
            is_old = old is not None and 0 < find_end(old, self.revocations.get(node)) < self._now() - ENDED_KEPT_NS
            return None if is_old else old

        for node, stored in [*self._mirror.table(self._keys.enrolment).items()]:
            if keep_recent(node, stored.value) is None:
                await self._update(self._keys.enrolment, node, partial(keep_recent, node))

    async def revoke(self, node: str, *, by: str, is_retired: bool = False) -> Enrolment | None:
        """End a node's access. Return its enrolment, or None if it has none. `is_retired` is that of `Revocation`."""
        if (stored := self._mirror.get(self._keys.enrolment, node)) is None:
            return None

        def make(old: Revocation | None) -> Revocation | None:
            if (valid := self.find(node)) is not None:
                return Revocation(max(self._now(), valid.since), by, is_retired)
            if old is not None and old.is_retired and not is_retired:
                return Revocation(max(self._now(), old.since + 1), by)
            return old

        def audit(*_: object) -> Put:
            return self._audit(
                by, AuditAction.DELETED, ObjectKind.NODE, node, detail="removed" if is_retired else "revoked"
            )

        await self._update(self._keys.revocation, node, make, audit)
        return stored.value

    async def write_back_revocations(self) -> None:
        """Write the revocations again that the store has lost."""

        def latest(node: str, old: Revocation | None) -> Revocation | None:
            return old if is_revoked(self.revocations[node].since, old) else self.revocations[node]

        for node, revocation in [*self.revocations.items()]:
            stored = self._mirror.get(self._keys.revocation, node)
            if stored is None or stored.value.since < revocation.since:
                await self._update(self._keys.revocation, node, partial(latest, node))
