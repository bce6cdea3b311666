"""Moves dsari's runs into the history."""

from __future__ import annotations

import base64
import gzip
import hashlib
import json
import os
import zlib
from collections import deque
from collections.abc import Container, Generator, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import IO, Any, Final, NamedTuple, cast

from dkronpy.client import Client
from dkronpy.core.model.job import parse_job
from dkronpy.core.model.requests import MAX_OUTPUT, parse_execution
from dkronpy.core.model.retention import MOST_RUNS, NO_LIMIT, limits
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.times import rfc3339
from dkronpy.core.values.units import SECOND, format_duration, format_size
from dkronpy.features.migration.importer.dump import Json
from dkronpy.features.migration.importer.plan import BYTES_AT_ONCE, RUNS_AT_ONCE, parts
from dkronpy.features.migration.sources.dsari.runs import DsariRun, Runs

# ---- Reads the outputs of dsari's runs, which may be packed and larger than the memory.

_SUFFIXES: Final = ("", ".gz", ".xz")
"""What can follow `output.txt`. dsari itself packs no outputs, but reads both kinds."""


class OutputError(ValueError):
    """An output can't be read. The message names its file."""


def output_size(data_dir: Path, run: DsariRun, most: int | None) -> int:
    """Return the size of a run's output. If that is more than `most`, any larger number will do, which saves unpacking
    the rest. Raises OutputError."""
    path = _find(data_dir, run)
    if not path.endswith(_SUFFIXES[1:]):
        return os.path.getsize(path) if path else 0
    size = 0
    for piece in output_pieces(data_dir, run):
        size += len(piece)
        if most is not None and size > most:
            break
    return size


def output_pieces(data_dir: Path, run: DsariRun) -> Iterator[bytes]:
    """Yield a run's output in pieces that fit into a request; nothing if there is none. Raises OutputError."""
    path = _find(data_dir, run)
    if not path:
        return
    with _reading(path) as file:
        while piece := file.read(MAX_OUTPUT):
            yield piece


def output_tail(data_dir: Path, run: DsariRun, size: int) -> bytes | None:
    """Return the last `size` bytes of a run's output; None if there is none. Raises OutputError."""
    path = _find(data_dir, run)
    if not path:
        return None
    with _reading(path) as file:
        file.seek(max(file.seek(0, os.SEEK_END) - size, 0))
        return file.read(size)


def _find(data_dir: Path, run: DsariRun) -> str:
    """Return the path of a run's output; "" if there is none."""
    plain = f"{data_dir}/runs/{run.job}/{run.id}/output.txt"
    return next((plain + suffix for suffix in _SUFFIXES if os.path.isfile(plain + suffix)), "")


@contextmanager
def _reading(path: str) -> Generator[IO[bytes]]:
    """Raises OutputError."""
    try:
        with _open(path) as file:
            yield file
    except (OSError, EOFError, ImportError, zlib.error) as error:
        raise OutputError(f"{path} can't be read: {error}") from error


def _open(path: str) -> AbstractContextManager[IO[bytes]]:
    if path.endswith(".gz"):
        return cast("IO[bytes]", gzip.open(path))
    if path.endswith(".xz"):
        return _open_xz(path)
    return open(path, "rb")


@contextmanager
def _open_xz(path: str) -> Generator[IO[bytes]]:
    import lzma  # some builds of Python lack it, and they must still be able to read other outputs

    try:
        with lzma.open(path) as file:
            yield file
    except lzma.LZMAError as error:
        raise OSError(str(error)) from error


# ---- Turns runs of dsari into executions for `POST /v1/jobs/{job}/executions`, with their whole output.

NODE: Final = "dsari"
"""The node name of imported runs."""


def executions(run: DsariRun, data_dir: Path | None) -> Iterator[Json]:
    """Yield the execution, several times if its output needs more than one request. Raises OutputError."""
    converted, _ = execution(run)
    if data_dir is None:
        yield converted
        return
    digest = hashlib.sha256()
    size = 0
    first = b""
    for piece in output_pieces(data_dir, run):
        first = first or piece
        digest.update(piece)
        size += len(piece)
    if size == len(first):
        yield converted | _output(first)
        return
    whole = {"output_size": size, "output_sha256": digest.hexdigest()}
    offset = 0
    for piece in output_pieces(data_dir, run):
        yield converted | whole | {"output_offset": offset, "output_base64": base64.b64encode(piece).decode()}
        offset += len(piece)


def execution(run: DsariRun) -> tuple[Json, tuple[str, ...]]:
    """Return the execution without its output, and what is left out of it, because the server does not accept it."""
    document: Json = {
        "group": run.group,
        "attempt": 1,
        "node_name": NODE,
        "success": run.exit_code == 0,
        "started_at": rfc3339(run.started),
        "finished_at": rfc3339(run.finished),
        "exit_code": run.exit_code,
        "fire_time": rfc3339(run.fire),
        "external_id": run.id,
        "trigger": run.trigger_type,
    }
    if run.trigger_data == run.run_data == "{}":
        return document, ()
    document |= _trigger(_data(run.trigger_data)) | _returned(_data(run.run_data))
    try:
        parse_execution(document, run.job)
    except SpecError as error:
        fields = {field.partition(".")[0] for field, _ in error.errors}
        left_out = tuple(f"{run.id}: {field} {message}" for field, message in error.errors)
        return {name: value for name, value in document.items() if name not in fields}, left_out
    return document, ()


def _data(text: str) -> dict[str, Any]:
    # Python writes NaN and infinite numbers, which JSON does not have.
    return json.loads(text, parse_constant=str)


def _trigger(data: dict[str, Any]) -> Json:
    """Return the fields with the content of a trigger file."""
    trigger: Json = {}
    for name in ("type", "description"):
        if isinstance(data.get(name), str):
            trigger[f"trigger_{name}"] = data.pop(name)
    if environment := data.pop("environment", None):
        trigger["env"] = environment
    return trigger | ({"trigger_data": data} if data else {})


def _returned(data: dict[str, Any]) -> Json:
    return {"return_data": data["return_data"]} if "return_data" in data else {}


def _output(output: bytes) -> Json:
    """Return the field for an output that fits into one request."""
    try:
        return {"output": output.decode()} if output else {}
    except UnicodeDecodeError:
        return {"output_base64": base64.b64encode(output).decode()}


# ---- Finds out what the history here would not keep of dsari's runs, which dsari keeps for ever.


class _Limits(NamedTuple):
    """What the history keeps of a job: ages in ns, sizes in bytes. Without a `failed_count`, `count` applies to failed
    runs, too."""

    count: int
    failed_count: int | None
    age: int
    failed_age: int
    size: int
    output: int


def losses(
    client: Client, runs: Runs, jobs: Mapping[str, Json], stored: Container[str], data_dir: Path | None, now: int
) -> Iterator[tuple[str, str]]:
    """Yield (job, what its history would not keep). `jobs` are the definitions after the import, by the names in dsari,
    and `stored` the names here of those that exist before."""
    here = client.retention()
    for name, definition in jobs.items():
        job = definition["name"]
        kept = _limits(definition, here)
        others = 0
        if job in stored and kept.count < MOST_RUNS:
            newest = client.executions(job, {"output_size_limit": "0"}, limit=kept.count, page=1000)
            others = sum(found["attempt"] > 0 and found["node_name"] != NODE for found in newest)
        yield from ((job, text) for text in _deleted(runs, name, kept, others, now))
        if data_dir is not None:
            yield from ((job, text) for text in _cut(runs, name, kept, data_dir))
        for run in runs.of(name):
            yield from ((job, f"can't take data of the run {text}") for text in execution(run)[1])


def _limits(job: Json, here: Mapping[str, Any]) -> _Limits:
    """Return what the history keeps of a job. `here` is the server's answer to `GET /v1/retention`."""
    ages = {name: None if here[name] is None else round(here[name] * SECOND) for name in ("age", "failed_age")}
    merged: dict[str, int | None] = {**here, **ages, **limits(parse_job(job).retention)}
    age, failed_count = merged["age"] or NO_LIMIT, merged["failed_count"]
    most = here["max_runs"] or MOST_RUNS
    return _Limits(
        count=min(merged["count"] or MOST_RUNS, most),
        failed_count=None if failed_count is None else min(failed_count, most),
        age=age,
        failed_age=merged["failed_age"] or age,
        size=merged["size"] or NO_LIMIT,
        output=min(merged["output"] or NO_LIMIT, here["max_output"] or NO_LIMIT),
    )


def _deleted(runs: Runs, job: str, kept: _Limits, others: int, now: int) -> Iterator[str]:
    """Say which runs would be deleted. `others` is the number of newer runs from elsewhere."""
    recorded = runs.jobs[job]
    for age, failed in ((kept.age, False), (kept.failed_age, True)):
        if old := runs.ended_before(job, now - age, failed=failed):
            yield f"deletes {'failed' if failed else 'successful'} runs after {format_duration(age)}: {old}"
    if (many := recorded.total + others - kept.count) > 0:
        deleted = min(many, recorded.total if kept.failed_count is None else recorded.succeeded)
        yield f"keeps the newest {kept.count} runs: deletes {deleted}"
    if kept.failed_count is not None and recorded.failed > kept.failed_count:
        yield f"keeps the newest {kept.failed_count} failed runs: deletes {recorded.failed - kept.failed_count}"


def _cut(runs: Runs, job: str, kept: _Limits, data_dir: Path) -> Iterator[str]:
    """Say which outputs would be cut or deleted. Reads them only if their size is limited."""
    if kept.size == kept.output == NO_LIMIT:
        return
    sizes = [output_size(data_dir, run, kept.output) for run in runs.of(job)]
    if long := sum(size > kept.output for size in sizes):
        yield f"keeps the last {format_size(kept.output)} of an output: cuts {long}"
    if (total := sum(min(size, kept.output) for size in sizes)) > kept.size:
        yield f"keeps {format_size(kept.size)} of output: deletes the oldest runs, which have {format_size(total)}"


# ---- Takes over the runs of dsari: sends them to a job's history, and checks that they have arrived.


class Transfer(NamedTuple):
    """How many of a job's runs were not there before, how many are not there afterwards, and the outputs that could not
    be read."""

    new: int
    missing: int
    unreadable: list[str]


def transfer(client: Client, job: str, runs: Iterable[DsariRun], data_dir: Path | None) -> Transfer:
    """Add the runs, which must come in the order in which they ended, to a job, except those that are there already."""
    unreadable: list[str] = []
    sent: set[int] = set()
    there = _there(client, job)

    def sending() -> Iterator[Json]:
        for run in _left(runs, there):
            sent.add(run.group)
            try:
                yield from executions(run, data_dir)
            except OutputError as error:
                unreadable.append(str(error))
                yield execution(run)[0]

    for part in parts(sending()):
        client.add_executions(job, part, count=True)
    missing = sent - _there(client, job).keys() if sent else sent
    return Transfer(len(sent - there.keys()), len(missing), unreadable)


def _there(client: Client, job: str) -> dict[int, int | None]:
    """Return the groups of dsari's runs that a job has, with the sizes of their outputs: None for a run from
    an earlier release, which imported it without its id and much else."""
    executions = client.executions(job, {"node": NODE, "output_size_limit": "0"}, page=1000)
    return {run["group"]: run["output_size"] if run["external_id"] else None for run in executions}


def _left(runs: Iterable[DsariRun], there: Mapping[int, int | None]) -> Iterator[DsariRun]:
    """Yield the runs that are not there, and before them as many others as fit into a request: the last request of an
    interrupted import may not have been carried out completely."""
    last: deque[tuple[DsariRun, int]] = deque()
    total = 0
    for run in runs:
        if (size := there.get(run.group)) is None:
            yield from (earlier for earlier, _ in last)
            last.clear()
            total = 0
            yield run
            continue
        last.append((run, size))
        total += size
        while len(last) > RUNS_AT_ONCE or (total > BYTES_AT_ONCE and len(last) > 1):
            total -= last.popleft()[1]
    yield from (earlier for earlier, _ in last)
