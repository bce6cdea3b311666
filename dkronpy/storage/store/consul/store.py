"""The store in Consul 1.0 or later, shared by several servers.

A commit is one transaction. Checks of indexes are its guards, and its revision is the index in Consul's log at which it
was applied. Reads are consistent: a majority confirms them. `consul/log.py` explains how watches learn of changes.
"""

from __future__ import annotations

import random
from bisect import bisect_left, bisect_right
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from dkronpy.storage.store.connections import CommitTasks, split_machines, tls_context
from dkronpy.storage.store.consul.log import HEAD, ConsulLog, KeyChange, Segment, encode_changes
from dkronpy.storage.store.consul.machines import PORT, ROOT, Machines
from dkronpy.storage.store.consul.members import ConsulMembers
from dkronpy.storage.store.consul.transactions import (
    MAX_BODY,
    Op,
    Pair,
    TransactionRejected,
    denied,
    encode,
    read,
    read_tree,
    write,
)
from dkronpy.storage.store.contract import Conflict, Entry, Page, Put, Store, TooLarge, Unavailable, check_size, renews
from dkronpy.storage.store.watches import Watches
from dkronpy.util.tls.outgoing import renewed_context

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Collection, Iterable, Mapping, Sequence

    from dkronpy.storage.store.contract import Event, Guard, Operation, StoreAccess, StoreOptions

_KEYS: Final = f"{ROOT}keys/"
_NUMBERS: Final = 1 << 52
_TRIES: Final = 50
"""The most attempts at a commit while other commits interfere."""


class ConsulStore(Store):
    """Connects to the Consul cluster whose servers or agents are `machines`: `host:port`, or `https://host:port` for
    TLS. The password is a token.

    If a machine fails, the store uses the next one. Each try of a call takes at most about `timeout` seconds, and a
    commit is retried only if nothing was written. A watch that can't resume for `patience` seconds ends with
    Unavailable.
    """

    def __init__(self, access: StoreAccess) -> None:
        """Raises ValueError for an invalid address."""
        self._addresses, self._tls = split_machines(access, "Consul", PORT)
        if access.user:
            raise ValueError("Consul has tokens but no users: give the token as backend-password, no backend-username")
        self._access = access
        self._opened: _OpenConsul | None = None
        self._commits = CommitTasks()
        self._number = random.getrandbits(52)
        self._written = 0
        """The newest revision of this store's own commits."""

    async def open(self) -> None:
        tls = tls_context("Consul", self._access, renewed_context) if self._tls else None
        machines = Machines(self._addresses, tls=tls, token=self._access.password, seconds=self._access.timeout)
        log = ConsulLog(machines)
        try:
            await machines.check_version()
            await log.open()
        except BaseException:
            await machines.close()
            raise
        self._opened = _OpenConsul(
            machines, log, Watches(log, self._access.patience), ConsulMembers(machines, self._addresses)
        )

    async def close(self) -> None:
        parts, self._opened = self._opened, None
        if parts is None:
            return
        await self._commits.finish()
        await parts.watches.close(self._written, self._access.timeout)
        await parts.machines.close()

    async def get(self, key: str) -> Entry | None:
        try:
            pairs = await read(self._require_open().machines, Op("get", _KEYS + key))
        except TransactionRejected:  # the key does not exist
            return None
        return _entry(pairs[0])

    async def list(self, prefix: str, *, after: str = "", limit: int = 1000) -> Page:
        parts = self._require_open()
        while True:
            try:
                head, *pairs = await read_tree(parts.machines, Op("get", HEAD), prefix=_KEYS + prefix)
            except TransactionRejected:
                await parts.log.open()
                continue
            break
        # Consul ignores a NUL at the end of the prefix, so it may return too many keys.
        first = max(bisect_right(pairs, _KEYS + after, key=_key), bisect_left(pairs, _KEYS + prefix, key=_key))
        page = pairs[first : first + limit]
        return Page(tuple(map(_entry, page)), head.modify_index, len(pairs) > first + limit)

    async def commit(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        """Finishes even if the calling task is cancelled. Raises ValueError for a key that has no UTF-8 form (a lone
        surrogate)."""
        check_size(guards, operations)
        return await self._commits.run(self._transact(self._require_open(), guards, operations))

    def watch(self, prefix: str, revision: int) -> AsyncIterator[Sequence[Event]]:
        return self._require_open().watches.watch(prefix, revision)

    async def failing_members(self) -> dict[str, str]:
        return await self._require_open().members.failing()

    def _require_open(self) -> _OpenConsul:
        if self._opened is None:
            raise Unavailable("the store is not open")
        return self._opened

    async def _transact(self, parts: _OpenConsul, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        guarded = {guard.key: guard.revision for guard in guards}
        unsure = [op.key for op in operations if not isinstance(op, Put) and op.key not in guarded]
        why = ""
        for _ in range(_TRIES):
            segment = await parts.log.current()
            known = guarded | await _revisions(parts.machines, unsure)
            self._number = (self._number + 1) % _NUMBERS
            transaction = _Transaction(self._number, guards, operations, known, frozenset(unsure))
            body, size = await transaction.body(parts.log, segment)
            try:
                pairs = await write(parts.machines, body, first=renews(operations))
            except TransactionRejected as error:
                broken = transaction.broken(problem.op_index for problem in error.problems)
                if broken is not None:
                    raise Conflict(guards[broken].key) from None
                why = str(error)
                await parts.log.refresh(segment)  # or another commit created or deleted a key since it was read
            else:
                revision = next((pair.modify_index for pair in pairs if pair.key == HEAD), None)
                if revision is None:
                    raise denied(HEAD)
                if size is not None:
                    self._written = max(self._written, revision)
                    await parts.log.added(segment, size)
                return revision
        raise Unavailable(f"Consul rejected a commit {_TRIES} times: {why}")


def create(options: StoreOptions) -> Store:
    return ConsulStore(options.access)


@dataclass(frozen=True, slots=True)
class _OpenConsul:
    """The parts of an open store."""

    machines: Machines
    log: ConsulLog
    watches: Watches
    members: ConsulMembers


class _Transaction:
    """A commit as a Consul transaction. `number` is unique to it. `known` holds the keys' revisions; those of the
    `unsure` keys were read and may have changed since."""

    def __init__(
        self,
        number: int,
        guards: Sequence[Guard],
        operations: Sequence[Operation],
        known: Mapping[str, int],
        unsure: Collection[str],
    ) -> None:
        self._name = f"{number:013x}"
        self._changes: list[KeyChange] = []
        self._ops: list[Op] = []
        self._guards: dict[int, int] = {}
        """By the number of an operation: the number of the guard that it checks."""
        held: dict[str, int] = {}
        """The guards of keys that are also put: guard and put are one operation."""
        puts = {operation.key for operation in operations if isinstance(operation, Put)}
        for place, guard in enumerate(guards):
            if guard.key not in puts or guards[held.setdefault(guard.key, place)].revision != guard.revision:
                self._guards[len(self._ops)] = place
                self._ops.append(_check(guard.key, guard.revision))
        for operation in operations:
            key = operation.key
            if isinstance(operation, Put):
                # Consul ignores a put that changes nothing, so the flags make each one different.
                if key in held:
                    self._guards[len(self._ops)] = held[key]
                    revision = guards[held[key]].revision
                    self._ops.append(Op("cas", _KEYS + key, operation.value, flags=number, index=revision))
                else:
                    self._ops.append(Op("set", _KEYS + key, operation.value, flags=number))
                self._changes.append(KeyChange(key, operation.value))
            elif not known[key]:
                self._ops.append(_check(key, 0))
            elif key in unsure:
                # This also succeeds if the key is gone by now. Watches sort that out (see `Change.seen`).
                self._ops.append(Op("delete-cas", _KEYS + key, index=known[key]))
                self._changes.append(KeyChange(key, None, known[key]))
            else:
                self._ops.append(Op("delete", _KEYS + key))
                self._changes.append(KeyChange(key, None))

    def broken(self, failed: Iterable[int]) -> int | None:
        """Return the number of the first guard that is checked by one of the failed operations."""
        return min((self._guards[number] for number in failed if number in self._guards), default=None)

    async def body(self, log: ConsulLog, segment: Segment) -> tuple[bytes, int | None]:
        """Return the request, and the size of its log entry if it changes anything. If the entry is too large for the
        request, write it separately first. Raises TooLarge, and Unavailable if that write fails."""
        if not self._changes:
            return encode([*self._ops, Op("get", HEAD)]), None
        changes = encode_changes(self._changes)
        ops = [*self._ops, segment.check(), Op("set", HEAD, self._name.encode())]
        body = encode([*ops, segment.entry(self._name, changes)])
        if len(body) > MAX_BODY:
            body = encode([*ops, segment.entry(self._name, b"")])
            if len(body) > MAX_BODY:
                raise TooLarge(f"Consul accepts at most {MAX_BODY} bytes in one request; this commit has {len(body)}")
            await log.write_large(segment, self._name, changes)
        return body, len(changes)


def _check(key: str, revision: int) -> Op:
    """Return the operation that fails the commit unless the key has this revision."""
    return Op("check-index", _KEYS + key, index=revision) if revision else Op("check-not-exists", _KEYS + key)


async def _revisions(machines: Machines, keys: Sequence[str]) -> dict[str, int]:
    """Return the keys' revisions; 0 for an absent key."""
    revisions = dict.fromkeys(keys, 0)
    present = list(keys)
    while present:
        try:
            pairs = await read(machines, *(Op("get", _KEYS + key) for key in present))
        except TransactionRejected as error:
            missing = {problem.op_index for problem in error.problems}
            present = [key for number, key in enumerate(present) if number not in missing]
        else:
            return revisions | {pair.key[len(_KEYS) :]: pair.modify_index for pair in pairs}
    return revisions


def _key(pair: Pair) -> str:
    return pair.key


def _entry(pair: Pair) -> Entry:
    return Entry(pair.key[len(_KEYS) :], pair.value or b"", pair.modify_index)
