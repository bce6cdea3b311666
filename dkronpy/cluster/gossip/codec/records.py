"""Converts gossip's message structs to and from MessagePack maps, whose keys are the names of Go's struct fields.

As in Go, missing or nil fields get their zero value, and unknown fields are ignored. Unlike Go, sizes are limited."""

import types
from collections.abc import Callable
from functools import cache
from typing import Annotated, Any, Final, get_args, get_origin, get_type_hints

import msgspec

from dkronpy.cluster.gossip.codec import msgpack
from dkronpy.cluster.gossip.codec.msgpack import MAX_VALUES, CodecError, Value, pack, pack_int, pack_raw, unpack

MAX_TEXT_BYTES: Final = 4096
"""The most bytes in a text: a name, an error, a regular expression."""

_ABBREVIATIONS: Final = {"ltime": "LTime", "ltimes": "LTimes", "id": "ID", "cc": "CC", "ip": "IP"}


def go_name(field: str) -> str:
    """Return a field's name on the wire: SeqNo for `seq_no`, StatusLTimes for `status_ltimes`."""
    return "".join(_ABBREVIATIONS.get(word) or word.capitalize() for word in field.split("_"))


class WireRecord(msgspec.Struct, frozen=True, gc=False, rename=go_name):
    """A map on the wire. The default of every field must be its zero value."""


U8 = Annotated[int, range(1 << 8)]
U16 = Annotated[int, range(1 << 16)]
U32 = Annotated[int, range(1 << 32)]
U63 = Annotated[int, range(1 << 63)]
I64 = Annotated[int, range(-(1 << 63), 1 << 63)]

_Reader = Callable[[Value], Any]
_Writer = Callable[[Any], bytes]


def encode(record: WireRecord) -> bytes:
    """Encode a record as a map."""
    return _record_writer(type(record))(record)


def decode[R: WireRecord](kind: type[R], data: bytes, offset: int = 0, values: int = MAX_VALUES) -> tuple[R, int]:
    """Return the record at `offset`, which may have `values` elements, and the offset of its end. Raises CodecError."""
    value, offset = unpack(data, offset, values)
    return _record_reader(kind)(value), offset


# ---- reading


@cache
def _record_reader[R: WireRecord](kind: type[R]) -> Callable[[Value], R]:
    hints = get_type_hints(kind, include_extras=True)
    declared = msgspec.structs.fields(kind)
    fields = {field.encode_name.encode(): (field.name, _reader(hints[field.name])) for field in declared}

    def read(value: Value) -> R:
        if not isinstance(value, dict):
            raise CodecError(f"a {kind.__name__} is not a map")
        values: dict[str, Any] = {}
        for key, part in value.items():
            if part is not None and (field := fields.get(key)):
                values[field[0]] = field[1](part)
        return kind(**values)

    return read


def _reader(hint: Any) -> _Reader:
    """Return a function that validates and converts a decoded value of the given type."""
    origin: object = get_origin(hint)
    arguments = get_args(hint)
    if origin is Annotated:
        return _int_reader(arguments[1])
    if origin is tuple:
        return _list_reader(_reader(arguments[0]))
    if origin is dict:
        return _map_reader(_reader(arguments[1]))
    if isinstance(hint, type) and issubclass(hint, WireRecord):
        return _record_reader(hint)
    return _PLAIN_READERS[hint]


def _int_reader(allowed: range) -> _Reader:
    def read(value: Value) -> int:
        if type(value) is not int or value not in allowed:
            raise CodecError(f"{value!r:.40} is not a number from {allowed.start} to {allowed.stop - 1}")
        return value

    return read


def _list_reader(reader: _Reader) -> _Reader:
    def read(value: Value) -> tuple[Any, ...]:
        if not isinstance(value, list):
            raise CodecError("expected a list")
        return tuple(reader(part) for part in value if part is not None)

    return read


def _map_reader(reader: _Reader) -> _Reader:
    def read(value: Value) -> dict[str, Any]:
        if not isinstance(value, dict):
            raise CodecError("expected a map")
        return {_read_text(key): reader(part) for key, part in value.items()}

    return read


def _read_text(value: Value) -> str:
    if not isinstance(value, bytes) or len(value) > MAX_TEXT_BYTES:
        raise CodecError(f"expected text of at most {MAX_TEXT_BYTES} bytes")
    try:
        return value.decode()
    except UnicodeDecodeError:
        raise CodecError("text is not UTF-8") from None


def _read_bytes(value: Value) -> bytes:
    if not isinstance(value, bytes):
        raise CodecError("expected bytes")
    return value


def _read_bool(value: Value) -> bool:
    if not isinstance(value, bool):
        raise CodecError("expected a boolean")
    return value


_PLAIN_READERS: Final[dict[Any, _Reader]] = {str: _read_text, bytes: _read_bytes, bool: _read_bool}

# ---- writing


@cache
def _record_writer(kind: type[WireRecord]) -> Callable[[WireRecord], bytes]:
    hints = get_type_hints(kind, include_extras=True)
    ordered = sorted(msgspec.structs.fields(kind), key=lambda field: field.encode_name)  # as Go does
    fields = [(pack(field.encode_name), field.name, _writer(hints[field.name])) for field in ordered]
    head = msgpack.pack_map_head(len(fields))

    def write(record: WireRecord) -> bytes:
        parts = [head]
        for key, name, writer in fields:
            parts.append(key)
            parts.append(writer(getattr(record, name)))
        return b"".join(parts)

    return write


def _writer(hint: Any) -> _Writer:
    origin: object = get_origin(hint)
    if origin is Annotated:
        return pack_int
    if origin is tuple:
        write_item = _writer(get_args(hint)[0])
        return lambda items: msgpack.pack_list_head(len(items)) + b"".join(map(write_item, items))
    if isinstance(hint, type) and not isinstance(hint, types.GenericAlias) and issubclass(hint, WireRecord):
        return _record_writer(hint)
    return pack_raw if hint is bytes else pack
