"""Writes data directories as Dkron 4 does: snapshots, and a log with commands.

    write_data_dir(path, [{"name": "a", "schedule": "@hourly"}], voters=["one", "two"])
    write_data_dir(path, jobs, commands=[delete_job("a"), *run("b", started=time)])

Jobs and executions are given as Dkron's API shows them. Fields that are left out are empty.
"""

import base64
import json
import os
import struct
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from dkronpy.core.values.times import format_rfc3339, parse_rfc3339
from dkronpy.core.values.units import SECOND
from tests.support.storage.bolt_file import BoltFile

Json = Mapping[str, Any]
WRITTEN = parse_rfc3339("2026-03-01T12:00:00Z")
_YEAR_ONE = -62_135_596_800
_OPTIONAL_TIMES = ("last_success", "last_error", "expires_at", "starts_at")
_JOB = {
    "name": 1, "timezone": 2, "schedule": 3, "owner": 7, "owner_email": 8, "success_count": 9, "error_count": 10,
    "disabled": 11, "tags": 12, "retries": 13, "dependent_jobs": 14, "parent_job": 15, "concurrency": 16,
    "executor": 17, "executor_config": 18, "status": 19, "metadata": 20, "next": 23, "displayname": 24,
    "last_success": 25, "last_error": 26, "processors": 27, "ephemeral": 28, "expires_at": 29, "starts_at": 30,
}  # fmt: skip
_EXECUTION = {
    "job_name": 1, "success": 2, "output": 3, "node_name": 4, "group": 5, "attempt": 6,
    "started_at": 7, "finished_at": 8,
}  # fmt: skip
_INNER = {"seconds": 1, "nanos": 2, "has_value": 1, "time": 2, "config": 1}
_MAPS = ("tags", "executor_config", "metadata", "processors", "config")


def write_data_dir(
    path: Path,
    jobs: Iterable[Json] = (),
    executions: Iterable[Json] = (),
    *,
    commands: Sequence[bytes] = (),
    term: int = 2,
    index: int = 1000,
    voters: Sequence[str] = ("dkron1",),
    written: int = WRITTEN,
) -> Path:
    """Write a snapshot of the jobs and executions, and a log with the commands behind it. `index` is the last entry."""
    first = index - len(commands) + 1
    write_snapshot(path, jobs, executions, term=term, index=first - 1, voters=voters, written=written)
    write_log(path, [entry(number, data, term=term, written=written) for number, data in enumerate(commands, first)])
    return path


def write_snapshot(
    path: Path,
    jobs: Iterable[Json],
    executions: Iterable[Json] = (),
    *,
    index: int,
    term: int = 2,
    voters: Sequence[str] = ("dkron1",),
    written: int = WRITTEN,
) -> Path:
    """Add a snapshot to a data directory, and return its folder."""
    pairs = {f"jobs:{job['name']}": _job(job) for job in jobs}
    for number, execution in enumerate(executions):
        pairs[f"executions:{execution['job_name']}:{number}"] = _execution(execution)
    state = b"".join(
        b"*3\r\n" + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)
        for key, record in sorted(pairs.items())
        for words in [(b"set", key.encode(), msgspec.json.encode(record))]
    )
    folder = path / "raft" / "snapshots" / f"{term}-{index}-{written // 10**6}"
    folder.mkdir(parents=True)
    write_state(folder, state, {"Index": index, "Term": term, "Configuration": _servers(voters)})
    os.utime(folder / "state.bin", ns=(written, written))
    return folder


def write_state(snapshot: Path, state: bytes, meta: Json) -> None:
    """Write the two files of a snapshot, with the right checksum."""
    crc = (1 << 64) - 1
    for byte in state:
        crc = _CRC[(crc ^ byte) & 0xFF] ^ crc >> 8
    checksum = base64.b64encode((crc ^ (1 << 64) - 1).to_bytes(8)).decode()
    (snapshot / "state.bin").write_bytes(state)
    (snapshot / "meta.json").write_text(json.dumps({"Version": 1, **meta, "Size": len(state), "CRC": checksum}))


def write_log(path: Path, entries: Iterable[tuple[int, bytes]]) -> Path:
    """Write the log of a data directory, and return its file."""
    file = path / "raft" / "raft.db"
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(BoltFile().build({b"conf": {}, b"logs": {index.to_bytes(8): value for index, value in entries}}))
    return file


def entry(index: int, data: bytes, *, kind: int = 0, term: int = 2, written: int = WRITTEN) -> tuple[int, bytes]:
    """Return an entry for `write_log`; by default one with a command."""
    time = struct.pack(">bqih", 1, written // SECOND - _YEAR_ONE, written % SECOND, -1)
    texts = {
        name: msgspec.Raw(b"\xdb" + len(value).to_bytes(4) + value)
        for name, value in (("Data", data), ("AppendedAt", time))
    }
    return index, msgspec.msgpack.encode({"Index": index, "Term": term, "Type": kind, "Extensions": None, **texts})


def configuration(index: int, voters: Sequence[str], others: Sequence[str] = ()) -> tuple[int, bytes]:
    """Return an entry that changes the servers. `others` don't vote."""
    return entry(index, msgspec.msgpack.encode(_servers(voters, others)), kind=5)


# ---- Commands.


def set_job(job: Json) -> bytes:
    return b"\0" + _protobuf(_job(job), _JOB)


def delete_job(name: str) -> bytes:
    return b"\1" + _field(1, name)


def set_execution(execution: Json) -> bytes:
    return b"\2" + _protobuf(_execution(execution), _EXECUTION)


def delete_executions(name: str) -> bytes:
    return b"\3" + _field(1, name)


def execution_done(execution: Json) -> bytes:
    return b"\4" + _field(1, _protobuf(_execution(execution), _EXECUTION))


def finished(job: str, started: int, **others: object) -> Json:
    """Return an execution that started at this time (ns) and succeeded after a second."""
    times = {"started_at": format_rfc3339(started), "finished_at": format_rfc3339(started + SECOND)}
    return {"job_name": job, "node_name": "dkron1", "group": started, "attempt": 1, "success": True, **times, **others}


def run(job: str, started: int, **others: object) -> list[bytes]:
    """Return the commands for the start and the end of such an execution."""
    execution = finished(job, started, **others)
    return [
        set_execution({**execution, "finished_at": None, "success": False, "output": ""}),
        execution_done(execution),
    ]


# ---- Encodings.


def _crc_of_byte(crc: int) -> int:
    for _ in range(8):
        crc = crc >> 1 ^ (0xC96C5795D7870F42 if crc & 1 else 0)
    return crc


_CRC = [_crc_of_byte(byte) for byte in range(256)]


def _servers(voters: Sequence[str], others: Sequence[str] = ()) -> Json:
    names = [*voters, *others]
    return {"Servers": [{"Suffrage": int(name in others), "ID": name, "Address": f"{name}:6868"} for name in names]}


def _time(text: str | None) -> Json:
    seconds, nanos = divmod(parse_rfc3339(text) if text else 0, SECOND)
    return {"seconds": seconds or _YEAR_ONE, "nanos": nanos}


def _job(job: Json) -> Json:
    return {
        **{key: value for key, value in job.items() if key in _JOB and value},
        **{key: {"has_value": True, "time": _time(job[key])} if job.get(key) else {} for key in _OPTIONAL_TIMES},
        "next": _time(job.get("next")),
        "processors": {name: {"config": config} for name, config in (job.get("processors") or {}).items()},
    }


def _execution(execution: Json) -> Json:
    return {
        **{key: value for key, value in execution.items() if key in _EXECUTION and value},
        **{key: _time(execution.get(key)) for key in ("started_at", "finished_at")},
        "output": execution.get("output", "").encode(),
    }


def _protobuf(record: Json, numbers: Mapping[str, int]) -> bytes:
    parts: list[bytes] = []
    for name, value in record.items():
        if name in _MAPS:
            parts += [_field(numbers[name], _field(1, key) + _field(2, item)) for key, item in value.items()]
        else:
            parts += [_field(numbers[name], item) for item in (record[name] if name == "dependent_jobs" else [value])]
    return b"".join(parts)


def _field(number: int, value: int | str | bytes | Json) -> bytes:
    if isinstance(value, int):
        return _varint(number << 3) + _varint(value % (1 << 64))
    data = value.encode() if isinstance(value, str) else value if isinstance(value, bytes) else _protobuf(value, _INNER)
    return _varint(number << 3 | 2) + _varint(len(data)) + data


def _varint(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + _varint(value >> 7)
