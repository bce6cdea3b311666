"""The contract of a store, and its options."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import TYPE_CHECKING, Final

import msgspec

if TYPE_CHECKING:
    from pathlib import Path

# ---- The interface of every store: guarded, atomic commits, paged reads, and watches without gaps.
#
# Keys are text, values are bytes. Every change gives its key a new revision. Revisions grow with every commit of the
# store and never repeat, even if a key is deleted and created again.

MAX_PARTS = 60
"""The most guards and operations in one commit, together, that every store accepts (Consul allows 64, DynamoDB
100)."""
MAX_BYTES = 350_000
"""The most bytes of keys and values in one commit, together, that every store accepts. Consul's requests may have
512 kB, and values are a third larger in them."""


class StoreError(Exception):
    """Base class of a store's errors."""


class Conflict(StoreError):
    """A guard did not hold, and nothing was written. `key` is the key of the first such guard."""

    def __init__(self, key: str) -> None:
        super().__init__(f"{key} has changed")
        self.key = key


class Unavailable(StoreError):
    """The store can't be reached or answered with an error. Nothing was written."""


class OutcomeUnknown(StoreError):
    """The store did not answer a commit. It may or may not have written it."""


class StoreFull(StoreError):
    """The store's disk or quota is full. Nothing was written."""


class TooLarge(StoreError):
    """The commit exceeds `Store.max_parts` or `MAX_BYTES`. Nothing was written."""


class Compacted(StoreError):
    """The store no longer keeps the changes after this revision. List again, then watch from the list's revision."""


class Entry(msgspec.Struct, frozen=True, gc=False):
    """A key's value and the revision of its last change."""

    key: str
    value: bytes
    revision: int


class Page(msgspec.Struct, frozen=True, gc=False):
    """Part of a listing in key order, read at `revision`. `more`: further keys follow the last entry."""

    entries: tuple[Entry, ...]
    revision: int
    more: bool


class Event(msgspec.Struct, frozen=True, gc=False):
    """A changed key: its new value, or None if it was deleted."""

    key: str
    value: bytes | None
    revision: int


class Guard(msgspec.Struct, frozen=True, gc=False):
    """A condition of a commit: `key` has this revision, or is absent if the revision is 0."""

    key: str
    revision: int


class Put(msgspec.Struct, frozen=True, gc=False):
    key: str
    value: bytes


class Renewal(Put, frozen=True, gc=False):
    """The put that renews the leader's lease. Where commits wait for each other, one that has it goes first."""


class Delete(msgspec.Struct, frozen=True, gc=False):
    """Deleting an absent key is not an error and changes nothing."""

    key: str


Operation = Put | Delete


def renews(operations: Sequence[Operation]) -> bool:
    """Return whether a commit renews the lease, which is all that such a commit does."""
    return len(operations) == 1 and isinstance(operations[0], Renewal)


def check_size(guards: Sequence[Guard], operations: Sequence[Operation], max_parts: int = MAX_PARTS) -> None:
    """Raise TooLarge if a commit exceeds the limits. Raise ValueError if two of its operations have the same key, or a
    key is not valid Unicode."""
    if (parts := len(guards) + len(operations)) > max_parts:
        raise TooLarge(f"a commit may have at most {max_parts} guards and operations; this one has {parts}")
    keys = [operation.key for operation in operations]
    size = len("".join([*keys, *[guard.key for guard in guards]]).encode())
    size += sum([len(operation.value) for operation in operations if isinstance(operation, Put)])
    if size > MAX_BYTES:
        largest = max((o for o in operations if isinstance(o, Put)), key=lambda put: len(put.value), default=None)
        most = "" if largest is None else f", {len(largest.value)} of them in {largest.key}"
        raise TooLarge(f"a commit may have at most {MAX_BYTES} bytes; this one has {size}{most}")
    if len(set(keys)) != len(keys):
        raise ValueError("a commit names a key twice")


class Store(ABC):
    """A connection to a store. Tasks of one event loop can use it concurrently."""

    max_parts: int = MAX_PARTS
    """The most guards and operations in one commit, together: at least `MAX_PARTS`. Known once the store is open. It
    may fall later; the first commit that exceeds it raises TooLarge."""

    @abstractmethod
    async def open(self) -> None:
        """Connect and check that the store can be used. Raises StoreError with a hint on how to fix it."""

    @abstractmethod
    async def close(self) -> None:
        """Finish accepted commits, end open watches and release everything."""

    @abstractmethod
    async def get(self, key: str) -> Entry | None:
        """Return the key's newest committed value. Raises Unavailable."""

    async def get_all(self, keys: Sequence[str]) -> Sequence[Entry | None]:
        """Do what `get` does for each of these keys."""
        return await asyncio.gather(*map(self.get, keys))

    @abstractmethod
    async def list(self, prefix: str, *, after: str = "", limit: int = 1000) -> Page:
        """Return up to `limit` entries whose keys start with `prefix` and follow the key `after`, in key order (by code
        point). Each page of a listing is read at its own revision. A watch from the first page's revision misses
        nothing. Raises Unavailable."""

    @abstractmethod
    def watch(self, prefix: str, revision: int) -> AsyncIterator[Sequence[Event]]:
        """Yield all changes of keys under `prefix` after `revision`: in order, without gaps, each once. A batch holds
        one or several whole commits. The watch resumes by itself after a lost connection. Raises Compacted if
        `revision` is too old, and Unavailable if the store is closed or stays unavailable for too long."""

    @abstractmethod
    async def commit(self, guards: Sequence[Guard], operations: Sequence[Operation]) -> int:
        """Apply all operations if all guards hold, atomically and durably. Return the keys' new revision. Raises
        Conflict, TooLarge, StoreFull, Unavailable (nothing was written) or OutcomeUnknown."""

    async def failing_members(self) -> Mapping[str, str]:
        """Return a message for each machine of the store that does not work, by its address, as far as this kind of
        store can tell. The store may work without them. Raises Unavailable."""
        return {}


# ---- Splits many changes into commits that every store accepts.

MOST: Final = MAX_PARTS - 10
"""Operations of one commit. The rest is for guards."""
_GUARD_BYTES: Final = 1000
"""Bytes for the keys of the guards."""


def batches(operations: Iterable[Operation]) -> list[list[Operation]]:
    """Return the operations in batches that each fit into one commit, together with a few guards."""
    batches: list[list[Operation]] = []
    size = MAX_BYTES
    for operation in operations:
        more = len(operation.key.encode()) + (len(operation.value) if isinstance(operation, Put) else 0)
        if size + more > MAX_BYTES - _GUARD_BYTES or len(batches[-1]) == MOST:
            batches.append([])
            size = 0
        batches[-1].append(operation)
        size += more
    return batches


# ---- The options of a store, as the settings give them. Every store's module has a function `create` that takes them.


@dataclass(frozen=True, slots=True)
class StoreAccess:
    """How to reach a shared store. The files are for TLS. `sentinel_password` is for Redis' Sentinels if they don't
    accept the store's own user and password.

    `timeout` is about how many seconds one try of a call may take, and `patience` how many a watch tries to resume.
    The default lets a commit of 2 s succeed.
    """

    machines: Sequence[str]
    _: KW_ONLY
    user: str = ""
    password: str = field(default="", repr=False)
    sentinel_user: str = ""
    sentinel_password: str = field(default="", repr=False)
    ca_file: Path | None = None
    cert_file: Path | None = None
    key_file: Path | None = None
    timeout: float = 2.5
    patience: float = 10.0

    @property
    def tls_files(self) -> tuple[Path | None, Path | None, Path | None]:
        return self.ca_file, self.cert_file, self.key_file


@dataclass(frozen=True, slots=True)
class StoreOptions:
    """The embedded store lives in `file`. `access` is for shared stores."""

    file: Path
    access: StoreAccess
