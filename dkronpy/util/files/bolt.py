"""Reads the entries of a BoltDB file.

A file is an array of pages. Two meta pages, written alternately, point to the root of a B+tree; the newest intact one
is valid. Leaves hold keys with values or buckets. A bucket is another tree, and small ones are stored inside the value.
Pages that the valid meta page reaches are never overwritten, so a file whose writer died is read as of its last commit.

Source: the page layout of go.etcd.io/bbolt, version 2. Numbers are little-endian, as on the machines that run Dkron or
etcd.
"""

from __future__ import annotations

import struct
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator
    from mmap import mmap

Path = tuple[bytes, ...]
"""The names of the buckets, outermost first, then the key."""

_MAGIC: Final = 0xED0CDAED
_VERSION: Final = 2
_BRANCH, _LEAF, _META_PAGE, _FREELIST = 0x01, 0x02, 0x04, 0x10
_TREE: Final = frozenset({_BRANCH, _LEAF})
_IS_BUCKET: Final = 0x01
"""The flag of a leaf's element whose value is a bucket."""
_PAGE_SIZES: Final = tuple(1 << power for power in range(9, 17))
_MANY: Final = 0xFFFF
"""A freelist with this count has its real length in its first number."""
_NO_FREELIST: Final = (1 << 64) - 1

_HEADER: Final = struct.Struct("<QHHI")  # page id, kind, count of elements, number of continuation pages
_META: Final = struct.Struct("<IIIIQQQQQQ")
_LEAF_ELEMENT: Final = struct.Struct("<IIII")  # flags, offset from the element, size of the key, size of the value
_BRANCH_ELEMENT: Final = struct.Struct("<IIQ")  # offset from the element, size of the key, page id
_ROOT: Final = struct.Struct("<QQ")  # page id (0: the page follows in the value), sequence


class BoltError(ValueError):
    """Not a BoltDB file, or a damaged one. The message says where."""


class NotBoltError(BoltError):
    """Nothing shows that this is a BoltDB file."""


class _Meta(NamedTuple):
    magic: int
    version: int
    page_size: int
    flags: int
    root: int
    sequence: int
    freelist: int
    pages: int
    """One more than the highest page in use."""
    transaction: int
    checksum: int


@dataclass(frozen=True, slots=True)
class _Node:
    """A page with its continuation pages. `body` is everything after the header."""

    name: str
    kind: int
    count: int
    body: memoryview
    bucket: Path = ()


def entries(data: bytes | mmap) -> Iterator[tuple[Path, bytes]]:
    """Yield every key with its value, in order within each bucket. Raises BoltError at the latest when it reaches the
    damage."""
    return _File(data).entries()


class _File:
    def __init__(self, data: bytes | mmap) -> None:
        self._data = memoryview(data)
        meta = _newest_meta(data)
        self._page_size, self._pages, self._root = meta.page_size, meta.pages, meta.root
        if self._pages * self._page_size > len(data):
            raise BoltError(
                f"the file is truncated: it has {len(data)} bytes, but {self._pages} pages of {self._page_size} bytes"
            )
        self._taken: set[int] = set()
        """Free pages and those seen so far. Each page has only one use."""
        if meta.freelist != _NO_FREELIST:
            self._taken.update(_free(self._page(meta.freelist, frozenset({_FREELIST}))))

    def entries(self) -> Iterator[tuple[Path, bytes]]:
        waiting = [self._page(self._root, _TREE)]
        while waiting:
            node = waiting.pop()
            if node.kind == _BRANCH:
                waiting += [self._page(page, _TREE, node.bucket) for page in reversed([*_children(node)])]
                continue
            for flags, key, value in _leaves(node):
                if flags & _IS_BUCKET:
                    waiting.append(self._bucket(node, key, value))
                else:
                    yield (*node.bucket, key), bytes(value)

    def _page(self, page: int, kinds: frozenset[int], bucket: Path = ()) -> _Node:
        """Return a page of one of these kinds, and mark it as used."""
        if not 2 <= page < self._pages:
            raise BoltError(f"the file is damaged: it refers to page {page}, but has pages 2 … {self._pages - 1}")
        start = page * self._page_size
        number, kind, count, more = _HEADER.unpack_from(self._data, start)
        if number != page or kind not in kinds or page + more >= self._pages:
            raise BoltError(f"page {page} is damaged: its header says page {number}, kind {kind}, {more} more pages")
        own = range(page, page + 1 + more)
        if not self._taken.isdisjoint(own):
            raise BoltError(f"page {page} is damaged: it is free, or in use in two places")
        self._taken.update(own)
        body = self._data[start + _HEADER.size : start + (1 + more) * self._page_size]
        return _Node(f"page {page}", kind, count, body, bucket)

    def _bucket(self, node: _Node, key: bytes, value: memoryview) -> _Node:
        """Return the root of a bucket in a leaf."""
        bucket = (*node.bucket, key)
        name = f"bucket {key[:64]!r} in {node.name}"
        if len(value) < _ROOT.size:
            raise BoltError(f"{name} is damaged: its {len(value)} bytes are too few")
        page, _ = _ROOT.unpack_from(value)
        if page:
            return self._page(page, _TREE, bucket)
        inline = value[_ROOT.size :]
        if len(inline) < _HEADER.size:
            raise BoltError(f"{name} is damaged: its {len(value)} bytes are too few")
        _, kind, count, _ = _HEADER.unpack_from(inline)
        if kind != _LEAF:
            raise BoltError(f"{name} is damaged: its page is of kind {kind}")
        return _Node(name, kind, count, inline[_HEADER.size :], bucket)


def _newest_meta(data: bytes | mmap) -> _Meta:
    """Return the meta page of the last complete commit."""
    candidates = [meta for start in (0, *_PAGE_SIZES) if (meta := _meta(data, start)) is not None]
    if not candidates:
        raise NotBoltError("not a BoltDB file, or a damaged one: it has no intact meta page")
    return max(candidates, key=lambda meta: meta.transaction)


def _meta(data: bytes | mmap, start: int) -> _Meta | None:
    """Return the meta page at an offset; None if there is no intact one."""
    if start + _HEADER.size + _META.size > len(data):
        return None
    number, kind, _, _ = _HEADER.unpack_from(data, start)
    meta = _Meta(*_META.unpack_from(data, start + _HEADER.size))
    whole = (
        kind == _META_PAGE
        and (meta.magic, meta.version) == (_MAGIC, _VERSION)
        and meta.page_size in _PAGE_SIZES
        and start == number * meta.page_size
        and meta.checksum == _fnv1a(data[start + _HEADER.size : start + _HEADER.size + _META.size - 8])
    )
    return meta if whole else None


def _fnv1a(data: bytes) -> int:
    """Return the 64-bit FNV-1a hash."""
    total = 0xCBF29CE484222325
    for byte in data:
        total = (total ^ byte) * 0x100000001B3 & 0xFFFFFFFFFFFFFFFF
    return total


def _free(node: _Node) -> list[int]:
    """Return the pages in a freelist."""
    numbers = node.body[: len(node.body) // 8 * 8].cast("Q")
    first, count = (1, numbers[0]) if node.count == _MANY else (0, node.count)
    if first + count > len(numbers):
        raise BoltError(f"{node.name} is damaged: its list of free pages is longer than the page")
    return numbers[first : first + count].tolist()


def _children(node: _Node) -> Iterator[int]:
    """Yield the pages below a branch."""
    if node.count * _BRANCH_ELEMENT.size > len(node.body):
        raise BoltError(f"{node.name} is damaged: it has no room for its {node.count} elements")
    for index in range(node.count):
        yield _BRANCH_ELEMENT.unpack_from(node.body, index * _BRANCH_ELEMENT.size)[2]


def _leaves(node: _Node) -> Iterator[tuple[int, bytes, memoryview]]:
    """Yield a leaf's elements as (flags, key, value)."""
    if node.count * _LEAF_ELEMENT.size > len(node.body):
        raise BoltError(f"{node.name} is damaged: it has no room for its {node.count} elements")
    for index in range(node.count):
        start = index * _LEAF_ELEMENT.size
        flags, position, key_size, value_size = _LEAF_ELEMENT.unpack_from(node.body, start)
        key = start + position
        if key + key_size + value_size > len(node.body):
            raise BoltError(f"{node.name} is damaged: its element {index} extends beyond it")
        value = key + key_size
        yield flags, bytes(node.body[key:value]), node.body[value : value + value_size]
