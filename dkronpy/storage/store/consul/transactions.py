"""Consul's transactions, in its JSON. Keys travel only in request bodies, which take any text; in a request's path,
Consul rejects control characters."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

import msgspec

from dkronpy.storage.store.connections import Failure
from dkronpy.storage.store.consul.machines import NEEDED, CallFailed, kv_path
from dkronpy.storage.store.contract import OutcomeUnknown, StoreFull, Unavailable

if TYPE_CHECKING:
    from dkronpy.storage.store.consul.machines import Machines

MAX_BODY: Final = 512 * 1024
"""The largest request in bytes (`txn_max_req_len`; `kv_max_value_size` in older versions)."""

_ANSWERS: Final = frozenset({200, 409})
_FOUND_OR_NOT: Final = frozenset({200, 404})
_PLAIN: Final = re.compile(r"[A-Za-z0-9_/:-]*")
"""The beginning of a prefix that means the same in a request's path."""


class Op(msgspec.Struct, omit_defaults=True, rename="pascal"):
    """An operation on a key. Numbers must be below 2⁵³, because Consul reads them as floats."""

    verb: str
    key: str
    value: bytes | None = None
    flags: int = 0
    index: int = 0


class Pair(msgspec.Struct, rename="pascal"):
    """A key with its value and the revision of its last change."""

    key: str
    value: bytes | None
    modify_index: int


class _Step(msgspec.Struct, rename={"op": "KV"}):
    op: Op


class _Result(msgspec.Struct, rename={"pair": "KV"}):
    pair: Pair


class Problem(msgspec.Struct, rename="pascal"):
    """Why Consul rejected a transaction: the problem with operation number `op_index`."""

    op_index: int
    what: str


class _Outcome(msgspec.Struct, rename="pascal"):
    results: list[_Result] | None = None
    errors: list[Problem] | None = None


class TransactionRejected(Exception):
    """Consul rejected the transaction and wrote nothing."""

    def __init__(self, problems: Sequence[Problem]) -> None:
        super().__init__("; ".join(problem.what for problem in problems))
        self.problems = problems


_encode: Final = msgspec.json.Encoder().encode
_decode: Final = msgspec.json.Decoder(_Outcome).decode


def encode(ops: Sequence[Op]) -> bytes:
    """Return the body of a request."""
    return _encode([_Step(op) for op in ops])


async def write(machines: Machines, body: bytes, *, first: bool = False) -> list[Pair]:
    """Send a transaction and return the answer to each operation that has one. For `first` see `Machines.write`.

    Raises TransactionRejected, StoreFull, Unavailable, OutcomeUnknown.
    """
    try:
        answer = await machines.write("txn", body, accepted=_ANSWERS, first=first)
    except CallFailed as error:
        if error.failure is Failure.UNKNOWN:
            raise OutcomeUnknown(f"Consul did not answer a commit: {error.why}") from error
        if error.failure is Failure.FULL:
            raise StoreFull(f"the disk of Consul's leader is full: free some space there ({error.why})") from error
        raise Unavailable(f"Consul rejected a commit: {error.why}") from error
    return _pairs(answer.body)


def denied(key: str) -> Unavailable:
    """Return the error for a key that Consul leaves out because the token may not read it."""
    return Unavailable(f"Consul denied access to {key!r}; {NEEDED}")


async def read(machines: Machines, *ops: Op) -> list[Pair]:
    """Send a transaction that only reads, all in one consistent state. `get` operations come first. Raises
    TransactionRejected and Unavailable.

    Consul leaves out keys that the token may not read. A missing `get` is noticed here; see `read_tree` for trees.
    """
    try:
        answer = await machines.read("txn?consistent", encode(ops), accepted=_ANSWERS)
    except CallFailed as error:
        what = "rejected" if error.failure is Failure.REJECTED else "did not answer"
        raise Unavailable(f"Consul {what} a read: {error.why}") from error
    pairs = _pairs(answer.body, ops)
    for number, op in enumerate(ops):
        if op.verb == "get" and (number >= len(pairs) or pairs[number].key != op.key):
            raise denied(op.key)
    return pairs


async def read_tree(machines: Machines, *gets: Op, prefix: str) -> list[Pair]:
    """Return the answers to `gets`, then all keys that start with `prefix`. Raises TransactionRejected, and Unavailable
    if the token may not read all of them: missing keys would look as if they were deleted.

    Consul doesn't say so of transactions, but of lists of names, since version 1.11."""
    pairs = await read(machines, *gets, Op("get-tree", prefix))
    plain = _PLAIN.match(prefix)
    folder = plain[0] if plain else ""
    try:
        names = await machines.get(f"{kv_path(folder)}?keys&separator=/&consistent", accepted=_FOUND_OR_NOT)
    except CallFailed as error:
        raise Unavailable(f"Consul did not answer a read: {error.why}") from error
    if names.filtered:
        raise denied(folder)
    return pairs


def _pairs(body: bytes, ops: Sequence[Op] = ()) -> list[Pair]:
    """Return the answers. If the token is rejected, the error names the key in `ops`."""
    try:
        outcome = _decode(body)
    except msgspec.DecodeError as error:
        raise Unavailable(f"the answer is not from Consul: {error}") from error
    if outcome.errors:
        for error in outcome.errors:
            if "Permission denied" in error.what:
                key = f" to {ops[error.op_index].key!r}" if ops else ""
                raise Unavailable(f"Consul denied access{key}: {error.what}; {NEEDED}")
        raise TransactionRejected(outcome.errors)
    return [result.pair for result in outcome.results or ()]
