"""Decodes the jobs and executions in Dkron's Raft data, and converts them to the JSON of Dkron's API.

Commands in the log are protobuf messages. So are the values in snapshots until Dkron 3.1, which writes the same
messages as JSON. Fields have only been added since 2.0, and their numbers have never changed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Annotated, Any, Final, TypeVar

import msgspec

from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.features.migration.importer.dump import Json

# ---- Protobuf's wire format.

_VARINT_TYPE = 0
_LENGTH_DELIMITED_TYPE = 2
_FIXED_TYPE_BYTES: Final = {1: 8, 5: 4}


def protobuf_fields(message: bytes) -> Iterator[tuple[int, int | bytes]]:
    """Yield the numbers and values of a message's fields. Raises ValueError."""
    offset = 0
    while offset < len(message):
        tag, offset = _read_varint(message, offset)
        kind = tag & 7
        if kind == _VARINT_TYPE:
            value, offset = _read_varint(message, offset)
            yield tag >> 3, value - (value >> 63 << 64)  # a signed 64-bit number
            continue
        if kind == _LENGTH_DELIMITED_TYPE:
            size, offset = _read_varint(message, offset)
        elif kind in _FIXED_TYPE_BYTES:
            size = _FIXED_TYPE_BYTES[kind]
        else:
            raise ValueError(f"field {tag >> 3} has the unknown type {kind}")
        if offset + size > len(message):
            raise ValueError(f"field {tag >> 3} is cut off")
        yield tag >> 3, message[offset : offset + size]
        offset += size


def _read_varint(message: bytes, offset: int) -> tuple[int, int]:
    """Return a number, and where it ends."""
    value = shift = 0
    for byte in message[offset : offset + 10]:
        value |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            return value, offset + shift // 7
    raise ValueError("a number is cut off")


def protobuf_field(message: bytes, number: int) -> bytes:
    """Return a field that holds a text or another message; empty if it is missing. Raises ValueError."""
    value = dict(protobuf_fields(message)).get(number, b"")
    if isinstance(value, int):
        raise ValueError(f"field {number} is a number")
    return value


_FieldReader = Callable[[Any], Any]
_MessageFields = Mapping[int, tuple[str, _FieldReader]]


def _read_message(fields: _MessageFields, message: bytes) -> Json:
    """Turn a message into the object that Go writes for it in JSON. `fields` has each number's name and reader."""
    record: Json = {}
    for number, value in protobuf_fields(message):
        if number in fields:
            name, reader = fields[number]
            part = reader(value)
            # Lists and maps come as one field for each item.
            if name in record and isinstance(part, list):
                record[name] += part
            elif name in record and isinstance(part, dict):
                record[name] |= part
            else:
                record[name] = part
    return record


def _read_text(value: bytes) -> str:
    return str(value, "utf-8", "replace")


def _map_reader(reader: _FieldReader) -> _FieldReader:
    return lambda item: {_read_text(protobuf_field(item, 1)): reader(protobuf_field(item, 2))}


_TEXT_MAP_READER: Final = _map_reader(_read_text)
_TIME_READER: Final = partial(_read_message, {1: ("seconds", int), 2: ("nanos", int)})
_OPTIONAL_TIME_READER: Final = partial(_read_message, {1: ("has_value", bool), 2: ("time", _TIME_READER)})
_JOB_FIELDS: Final[_MessageFields] = {
    1: ("name", _read_text),
    2: ("timezone", _read_text),
    3: ("schedule", _read_text),
    7: ("owner", _read_text),
    8: ("owner_email", _read_text),
    9: ("success_count", int),
    10: ("error_count", int),
    11: ("disabled", bool),
    12: ("tags", _TEXT_MAP_READER),
    13: ("retries", int),
    14: ("dependent_jobs", lambda name: [_read_text(name)]),
    15: ("parent_job", _read_text),
    16: ("concurrency", _read_text),
    17: ("executor", _read_text),
    18: ("executor_config", _TEXT_MAP_READER),
    19: ("status", _read_text),
    20: ("metadata", _TEXT_MAP_READER),
    23: ("next", _TIME_READER),
    24: ("displayname", _read_text),
    25: ("last_success", _OPTIONAL_TIME_READER),
    26: ("last_error", _OPTIONAL_TIME_READER),
    27: ("processors", _map_reader(partial(_read_message, {1: ("config", _TEXT_MAP_READER)}))),
    28: ("ephemeral", bool),
    29: ("expires_at", _OPTIONAL_TIME_READER),
    30: ("starts_at", _OPTIONAL_TIME_READER),
}
_EXECUTION_FIELDS: Final[_MessageFields] = {
    1: ("job_name", _read_text),
    2: ("success", bool),
    3: ("output", lambda output: output),
    4: ("node_name", _read_text),
    5: ("group", int),
    6: ("attempt", int),
    7: ("started_at", _TIME_READER),
    8: ("finished_at", _TIME_READER),
}

# ---- The records.

YEAR_ONE_SECONDS: Final = -62_135_596_800
"""Go's zero time, which means "never", in seconds since the epoch."""
_YEAR_10000_SECONDS: Final = 253_402_300_800


class ProtobufTime(msgspec.Struct, frozen=True, order=True):
    seconds: Annotated[int, msgspec.Meta(ge=YEAR_ONE_SECONDS, lt=_YEAR_10000_SECONDS)] = 0
    nanos: Annotated[int, msgspec.Meta(ge=0, lt=SECOND)] = 0

    @property
    def ns(self) -> TimeNs:
        return self.seconds * SECOND + self.nanos


ZERO_TIME: Final = ProtobufTime(YEAR_ONE_SECONDS)


class OptionalTime(msgspec.Struct, frozen=True, order=True):
    has_value: bool = False
    time: ProtobufTime = ZERO_TIME

    def to_json(self) -> str | None:
        return format_rfc3339(self.time.ns) if self.has_value else None


class DkronProcessor(msgspec.Struct):
    config: dict[str, str] = {}


class DkronJob(msgspec.Struct):
    name: str = ""
    displayname: str = ""
    timezone: str = ""
    schedule: str = ""
    owner: str = ""
    owner_email: str = ""
    success_count: int = 0
    error_count: int = 0
    last_success: OptionalTime = OptionalTime()
    last_error: OptionalTime = OptionalTime()
    disabled: bool = False
    tags: dict[str, str] | None = None
    metadata: dict[str, str] | None = None
    retries: int = 0
    dependent_jobs: list[str] = []
    parent_job: str = ""
    processors: dict[str, DkronProcessor] = {}
    concurrency: str = ""
    executor: str = ""
    executor_config: dict[str, str] | None = None
    status: str = ""
    next: ProtobufTime = ProtobufTime()
    ephemeral: bool = False
    starts_at: OptionalTime | None = None
    """None if a Dkron before 4.0.9 wrote the job."""
    expires_at: OptionalTime = OptionalTime()

    def to_json(self) -> Json:
        """Return the job as the API of Dkron 4 shows it."""
        return {
            "id": self.name,
            **msgspec.structs.asdict(self),
            "last_success": self.last_success.to_json(),
            "last_error": self.last_error.to_json(),
            "dependent_jobs": self.dependent_jobs or None,
            "processors": {name: processor.config for name, processor in self.processors.items()},
            "next": format_rfc3339(self.next.ns),
            "starts_at": self.starts_at.to_json() if self.starts_at else None,
            "expires_at": self.expires_at.to_json(),
        }


class DkronExecution(msgspec.Struct):
    job_name: str = ""
    started_at: ProtobufTime = ZERO_TIME
    finished_at: ProtobufTime = ZERO_TIME
    success: bool = False
    output: bytes = b""
    node_name: str = ""
    group: int = 0
    attempt: int = 0

    @property
    def key(self) -> str:
        return f"{self.started_at.ns}-{self.node_name}"

    def to_json(self) -> Json:
        """Return the execution as the API of Dkron 4 shows it."""
        return {
            "id": self.key,
            **msgspec.structs.asdict(self),
            "started_at": format_rfc3339(self.started_at.ns),
            "finished_at": format_rfc3339(self.finished_at.ns),
            "output": _read_text(self.output),
        }


_Record = TypeVar("_Record", DkronJob, DkronExecution)


def decode_record(value: bytes, kind: type[_Record]) -> _Record:
    """Read a job or an execution from protobuf or JSON. Raises ValueError."""
    try:
        if value.startswith(b"{"):  # as protobuf, this would begin a group, which Dkron's messages don't have
            return msgspec.json.decode(value, type=kind)
        return msgspec.convert(_read_message(_JOB_FIELDS if kind is DkronJob else _EXECUTION_FIELDS, value), kind)
    except (msgspec.DecodeError, TypeError, RecursionError) as error:  # TypeError: a number in place of a text
        raise ValueError(str(error)) from error
