"""Uploads the past runs of the scheduler dsari and their output to the cluster, for `dkron import dsari`."""

import base64
import gzip
import hashlib
import json
import os
import zlib
from collections import deque
from collections.abc import Callable, Container, Generator, Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any, Final, NamedTuple

from dkronpy.client import Client
from dkronpy.core.model.job import parse_job
from dkronpy.core.model.retention import retention_overrides
from dkronpy.core.model.runs.execution_spec import MAX_OUTPUT_PART_BYTES, parse_execution
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import (
    SECOND,
    UNLIMITED_AGE_OR_SIZE,
    UNLIMITED_RUNS,
    DurationNs,
    TimeNs,
    format_duration,
    format_size,
)
from dkronpy.features.migration.importer.dump import Json
from dkronpy.features.migration.importer.plan import MAX_EXECUTIONS_PER_REQUEST, MAX_REQUEST_BYTES, batch_executions
from dkronpy.features.migration.sources.dsari.runs import DsariRun, DsariRunIndex

# ---- Reads the outputs of dsari's runs, which may be compressed and larger than the memory.

_OUTPUT_SUFFIXES: Final = ("", ".gz", ".xz")
"""The suffixes of `output.txt`. dsari itself compresses no outputs, but reads both formats."""


class DsariOutputError(ValueError):
    """An output can't be read. The message names its file."""


def output_size(data_dir: Path, run: DsariRun, limit: int | None) -> int:
    """Return the size of a run's output. Decompression stops once the size exceeds `limit`. Raises DsariOutputError."""
    path = _find_output(data_dir, run)
    if not path.endswith(_OUTPUT_SUFFIXES[1:]):
        return os.path.getsize(path) if path else 0
    size = 0
    for chunk in read_output_chunks(data_dir, run):
        size += len(chunk)
        if limit is not None and size > limit:
            break
    return size


def read_output_chunks(data_dir: Path, run: DsariRun) -> Iterator[bytes]:
    """Yield a run's output in pieces that fit into a request; nothing if there is none. Raises DsariOutputError."""
    if path := _find_output(data_dir, run):
        with _open_output(path) as file:
            while chunk := file.read(MAX_OUTPUT_PART_BYTES):
                yield chunk


def output_tail(data_dir: Path, run: DsariRun, size: int) -> bytes | None:
    """Return the last `size` bytes of a run's output; None if there is none. Raises DsariOutputError."""
    path = _find_output(data_dir, run)
    if not path:
        return None
    with _open_output(path) as file:
        file.seek(max(file.seek(0, os.SEEK_END) - size, 0))
        return file.read(size)


def _find_output(data_dir: Path, run: DsariRun) -> str:
    """Return the path of a run's output; "" if there is none."""
    plain = f"{data_dir}/runs/{run.job}/{run.id}/output.txt"
    return next((plain + suffix for suffix in _OUTPUT_SUFFIXES if os.path.isfile(plain + suffix)), "")


@contextmanager
def _open_output(path: str) -> Generator[IO[bytes]]:
    errors: tuple[type[Exception], ...] = (OSError, EOFError, ImportError, zlib.error)
    open_file: Callable[[str, str], Any] = gzip.open if path.endswith(".gz") else open
    try:
        if path.endswith(".xz"):
            import lzma  # some builds of Python lack it, and they must still be able to read other outputs

            open_file = lzma.open
            errors += (lzma.LZMAError,)
        with open_file(path, "rb") as file:
            yield file
    except errors as error:
        raise DsariOutputError(f"{path} can't be read: {error}") from error


# ---- Turns runs of dsari into executions for `POST /v1/jobs/{job}/executions`, with their whole output.

IMPORTED_NODE_NAME: Final = "dsari"


def build_execution_uploads(run: DsariRun, data_dir: Path | None) -> Iterator[Json]:
    """Yield the execution, several times if its output needs more than one request. Raises DsariOutputError."""
    converted, _ = convert_run(run)
    if data_dir is None:
        yield converted
        return
    digest = hashlib.sha256()
    size = 0
    first = b""
    for chunk in read_output_chunks(data_dir, run):
        first = first or chunk
        digest.update(chunk)
        size += len(chunk)
    if size == len(first):
        yield converted | _output_field(first)
        return
    whole = {"output_size": size, "output_sha256": digest.hexdigest()}
    offset = 0
    for chunk in read_output_chunks(data_dir, run):
        yield converted | whole | {"output_offset": offset, "output_base64": base64.b64encode(chunk).decode()}
        offset += len(chunk)


def convert_run(run: DsariRun) -> tuple[Json, tuple[str, ...]]:
    """Return the execution without its output, and a message for each field that is dropped because it is invalid."""
    document: Json = {
        "group": run.run_id,
        "attempt": 1,
        "node_name": IMPORTED_NODE_NAME,
        "success": run.exit_code == 0,
        "started_at": format_rfc3339(run.started),
        "finished_at": format_rfc3339(run.finished),
        "exit_code": run.exit_code,
        "fire_time": format_rfc3339(run.fire),
        "external_id": run.id,
        "trigger": run.trigger_type,
    }
    if run.trigger_data == run.run_data == "{}":
        return document, ()
    # dsari writes NaN and infinite numbers, which JSON does not have. They are kept as text.
    document |= _trigger_fields(json.loads(run.trigger_data, parse_constant=str))
    if "return_data" in (run_data := json.loads(run.run_data, parse_constant=str)):
        document["return_data"] = run_data["return_data"]
    try:
        parse_execution(document, run.job)
    except SpecError as error:
        fields = {field.partition(".")[0] for field, _ in error.errors}
        left_out = tuple(f"{run.id}: {field} {message}" for field, message in error.errors)
        return {name: value for name, value in document.items() if name not in fields}, left_out
    return document, ()


def _trigger_fields(data: dict[str, Any]) -> Json:
    """Return the fields with the content of a trigger file."""
    trigger: Json = {}
    for name in ("type", "description"):
        if isinstance(data.get(name), str):
            trigger[f"trigger_{name}"] = data.pop(name)
    if environment := data.pop("environment", None):
        trigger["env"] = environment
    return trigger | ({"trigger_data": data} if data else {})


def _output_field(output: bytes) -> Json:
    """Return the field for an output that fits into one request."""
    try:
        return {"output": output.decode()} if output else {}
    except UnicodeDecodeError:
        return {"output_base64": base64.b64encode(output).decode()}


# ---- Finds out what the history here would not keep of dsari's runs, which dsari keeps for ever.


class _ImportRetention(NamedTuple):
    """A job's retention limits, with sizes in bytes. Without a `failed_count`, `count` includes failed runs."""

    count: int
    failed_count: int | None
    age: DurationNs
    failed_age: DurationNs
    size: int
    output: int


def predict_losses(
    client: Client,
    runs: DsariRunIndex,
    jobs: Mapping[str, Json],
    stored: Container[str],
    data_dir: Path | None,
    now: TimeNs,
) -> Iterator[tuple[str, str]]:
    """Yield a job's name and a message for everything that its history would not keep. `jobs` maps dsari's names to the
    imported definitions, and `stored` has the names of the server's existing jobs."""
    defaults = client.retention()
    for name, definition in jobs.items():
        job = definition["name"]
        retention = _effective_retention(definition, defaults)
        others = 0
        if job in stored and retention.count < UNLIMITED_RUNS:
            newest = client.executions(job, {"output_size_limit": "0"}, limit=retention.count, page=1000)
            others = sum(each["attempt"] > 0 and each["node_name"] != IMPORTED_NODE_NAME for each in newest)
        yield from ((job, text) for text in _describe_deleted_runs(runs, name, retention, others, now))
        if data_dir is not None:
            yield from ((job, text) for text in _describe_lost_output(runs, name, retention, data_dir))
        for run in runs.for_job(name):
            yield from ((job, f"can't take data of the run {text}") for text in convert_run(run)[1])


def _effective_retention(job: Json, defaults: Mapping[str, Any]) -> _ImportRetention:
    """Return what the history keeps of a job. `defaults` is the server's response to `GET /v1/retention`."""
    ages = {name: None if defaults[name] is None else round(defaults[name] * SECOND) for name in ("age", "failed_age")}
    merged: dict[str, int | None] = {**defaults, **ages, **retention_overrides(parse_job(job).retention)}
    age = merged["age"] or UNLIMITED_AGE_OR_SIZE
    failed_count = merged["failed_count"]
    max_runs = defaults["max_runs"] or UNLIMITED_RUNS
    return _ImportRetention(
        count=min(merged["count"] or UNLIMITED_RUNS, max_runs),
        failed_count=None if failed_count is None else min(failed_count, max_runs),
        age=age,
        failed_age=merged["failed_age"] or age,
        size=merged["size"] or UNLIMITED_AGE_OR_SIZE,
        output=min(merged["output"] or UNLIMITED_AGE_OR_SIZE, defaults["max_output"] or UNLIMITED_AGE_OR_SIZE),
    )


def _describe_deleted_runs(
    runs: DsariRunIndex, job: str, retention: _ImportRetention, others: int, now: TimeNs
) -> Iterator[str]:
    """Say which runs would be deleted. `others` is the number of newer runs from elsewhere."""
    recorded = runs.jobs[job]
    for age, failed in ((retention.age, False), (retention.failed_age, True)):
        if old := runs.count_ended_before(job, now - age, failed=failed):
            yield f"deletes {'failed' if failed else 'successful'} runs after {format_duration(age)}: {old}"
    if (excess := recorded.total + others - retention.count) > 0:
        deleted = min(excess, recorded.total if retention.failed_count is None else recorded.succeeded)
        yield f"keeps the newest {retention.count} runs: deletes {deleted}"
    if retention.failed_count is not None and recorded.failed > retention.failed_count:
        deleted = recorded.failed - retention.failed_count
        yield f"keeps the newest {retention.failed_count} failed runs: deletes {deleted}"


def _describe_lost_output(runs: DsariRunIndex, job: str, retention: _ImportRetention, data_dir: Path) -> Iterator[str]:
    """Say which outputs would be cut or deleted. Reads them only if their size is limited."""
    if retention.size == retention.output == UNLIMITED_AGE_OR_SIZE:
        return
    sizes = [output_size(data_dir, run, retention.output) for run in runs.for_job(job)]
    if long := sum(size > retention.output for size in sizes):
        yield f"keeps the last {format_size(retention.output)} of an output: cuts {long}"
    if (total := sum(min(size, retention.output) for size in sizes)) > retention.size:
        yield f"keeps {format_size(retention.size)} of output: deletes the oldest runs, which have {format_size(total)}"


# ---- Takes over the runs of dsari: sends them to a job's history, and checks that they have arrived.


class TransferResult(NamedTuple):
    """The numbers of runs that were added and that failed to arrive, and a message for each unreadable output."""

    new: int
    missing: int
    unreadable: list[str]


def transfer_runs(client: Client, job: str, runs: Iterable[DsariRun], data_dir: Path | None) -> TransferResult:
    """Upload the runs that a job's history lacks. `runs` must be ordered by their end."""
    unreadable: list[str] = []
    sent: set[int] = set()
    imported = _fetch_imported(client, job)

    def uploads() -> Iterator[Json]:
        for run in _runs_to_send(runs, imported):
            sent.add(run.run_id)
            try:
                yield from build_execution_uploads(run, data_dir)
            except DsariOutputError as error:
                unreadable.append(str(error))
                yield convert_run(run)[0]

    for part in batch_executions(uploads()):
        client.add_executions(job, part, count=True)
    missing = sent - _fetch_imported(client, job).keys() if sent else sent
    return TransferResult(len(sent - imported.keys()), len(missing), unreadable)


def _fetch_imported(client: Client, job: str) -> dict[int, int | None]:
    """Map the group number of each imported run to its output size. The size is None if an earlier release imported the
    run incompletely, so that it must be sent again."""
    executions = client.executions(job, {"node": IMPORTED_NODE_NAME, "output_size_limit": "0"}, page=1000)
    return {run["group"]: run["output_size"] if run["external_id"] else None for run in executions}


def _runs_to_send(runs: Iterable[DsariRun], imported: Mapping[int, int | None]) -> Iterator[DsariRun]:
    """Yield the runs that the server lacks, and before them one request's worth of runs that it has: the last request
    of an interrupted import may have been applied only in part."""
    last: deque[tuple[DsariRun, int]] = deque()
    total = 0
    for run in runs:
        if (size := imported.get(run.run_id)) is None:
            yield from (earlier for earlier, _ in last)
            last.clear()
            total = 0
            yield run
            continue
        last.append((run, size))
        total += size
        while len(last) > MAX_EXECUTIONS_PER_REQUEST or (total > MAX_REQUEST_BYTES and len(last) > 1):
            total -= last.popleft()[1]
    yield from (earlier for earlier, _ in last)
