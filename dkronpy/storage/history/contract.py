"""Defines `History`, the interface of the database of finished executions, their output and the audit log.

An execution is one attempt of a job's run on one node. Its `run_id` identifies the run, and is a time in nanoseconds,
usually the time at which the run was due. A fire that was skipped or missed is also recorded as an execution."""

import binascii
from abc import ABC, abstractmethod
from base64 import b64decode, urlsafe_b64encode
from collections.abc import AsyncIterator, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from types import MappingProxyType
from typing import Annotated, Final

import msgspec

from dkronpy.core.model.auth.audit import AuditEvent
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, OutputChunk
from dkronpy.core.model.runs.statistics import JobStatistics
from dkronpy.core.values.units import UNLIMITED_AGE_OR_SIZE, DurationNs, TimeNs
from dkronpy.storage.history.text import Needle
from dkronpy.storage.store.contract import MAX_BACKGROUND_REQUESTS
from dkronpy.util.tasks import run_for_each

# ---- The audit log. Its events are first written to the key-value store, then copied here and pruned there.


class AuditQuery(msgspec.Struct, frozen=True):
    """Selects the audit events for which every condition holds. An empty condition matches all events. `since`
    (inclusive) and `before` (exclusive) limit the ids, which begin with the time in nanoseconds as 20 digits."""

    by: str = ""
    action: str = ""
    kind: str = ""
    names: frozenset[str] = frozenset()
    origin: str = ""
    allowed: bool | None = None
    since: str = ""
    before: str = ""

    def matches(self, id: str, event: AuditEvent) -> bool:
        return (
            self.by in ("", event.by)
            and self.action in ("", event.action)
            and self.kind in ("", event.kind)
            and (not self.names or event.name in self.names)
            and self.origin in ("", event.origin)
            and self.allowed in (None, event.was_allowed)
            and self.since <= id
            and (not self.before or id < self.before)
        )


AuditEventWithId = tuple[str, AuditEvent]


class AuditLog(ABC):
    @abstractmethod
    async def write(self, events: Mapping[str, AuditEvent]) -> None:
        """Store up to a few hundred events durably, replacing events with the same ids. Raises HistoryError."""

    @abstractmethod
    async def list_newest(self, query: AuditQuery, limit: int) -> Sequence[AuditEventWithId]:
        """Return the newest `limit` events that match, newest first. Raises HistoryError."""

    @abstractmethod
    async def prune(self, before: str) -> None:
        """Delete events with ids below `before`. One call may stop after many thousands. Raises HistoryError."""


# ---- Cursors: opaque texts that hold the position of the last execution listed.

_Int64 = Annotated[int, msgspec.Meta(ge=-(1 << 63), le=(1 << 63) - 1)]


class PagePosition(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """A position in the order of a query: group and attempt descending, then node and job ascending."""

    run_id: _Int64
    attempt: _Int64
    node: str
    job: str


_decoder = msgspec.msgpack.Decoder(PagePosition)


def encode_cursor(execution: Execution) -> str:
    """Return the URL-safe cursor that continues after `execution`."""
    return encode_position(PagePosition(execution.run_id, execution.attempt, execution.node, execution.job))


def encode_position(position: PagePosition) -> str:
    """Return the cursor that continues after a position."""
    return urlsafe_b64encode(msgspec.msgpack.encode(position)).rstrip(b"=").decode()


def decode_cursor(text: str) -> PagePosition:
    """Return the position in a cursor. Raises ValueError for any other text."""
    try:
        data = b64decode(text + "=" * (-len(text) % 4), altchars=b"-_", validate=True)
        return _decoder.decode(data)
    except (binascii.Error, ValueError, msgspec.MsgspecError) as error:
        fix = "use the cursor from the previous answer unchanged"
        raise ValueError(f"not a cursor of this list: {text[:80]!r}; {fix}") from error


# ---- The interface of every history. All writes are idempotent: after an error, the writer simply repeats them.


class HistoryError(Exception):
    """The history can't be reached or answered with an error. Try again later."""


class HistoryFullError(HistoryError):
    """The history has no room left."""


class HistoryDamagedError(HistoryError):
    """The history's file is damaged. Trying again does not help."""

    def __init__(self, fault: str, remedy: str) -> None:
        super().__init__(fault, remedy)
        self.fault = fault
        self.remedy = remedy

    def __str__(self) -> str:
        return f"{self.fault}; {self.remedy}"


class HistoryRejectedError(HistoryError):
    """The history can never store this write, for example because it is too large. Trying again does not help."""


class ExecutionQuery(msgspec.Struct, frozen=True):
    """Selects the executions for which every condition holds. None matches all. The results are ordered by group and
    attempt, newest first, then by node and job.

    `jobs` is a set of job names. `since` and `until` are inclusive limits for `run_id`. `exit_codes`,
    `min_start_delay` and `only_triggered` are hints from `search.py`: only a history with an index for them uses them.
    The last one says that plain fires of a schedule are not wanted."""

    job: str | None = None
    run_id: int | None = None
    states: frozenset[ExecutionState] | None = None
    node: str | None = None
    since: TimeNs | None = None
    until: TimeNs | None = None
    jobs: frozenset[str] | None = None
    exit_codes: frozenset[int] = frozenset()
    min_start_delay: DurationNs | None = None
    only_triggered: bool = False

    def matches(self, execution: Execution) -> bool:
        return (
            (self.job is None or execution.job == self.job)
            and (self.jobs is None or execution.job in self.jobs)
            and (self.run_id is None or execution.run_id == self.run_id)
            and (self.states is None or execution.state in self.states)
            and (self.node is None or execution.node == self.node)
            and (self.since is None or execution.run_id >= self.since)
            and (self.until is None or execution.run_id <= self.until)
        )


@dataclass(frozen=True, slots=True)
class ExecutionSlice:
    """A page of executions in the query's order. `cursor` leads to the next page, and is None on the last page."""

    executions: tuple[Execution, ...]
    cursor: str | None

    @classmethod
    def of_first(cls, executions: Sequence[Execution], limit: int) -> ExecutionSlice:
        """Return a page of the first `limit` executions. A further execution shows that there is a next page."""
        return cls(tuple(executions[:limit]), encode_cursor(executions[limit - 1]) if len(executions) > limit else None)


@dataclass(frozen=True, slots=True)
class StoredOutput:
    """Stored output from `start` on. `start` is larger than the requested offset if the history no longer keeps those
    bytes. `size` is the end of the stored output."""

    start: int
    data: bytes
    size: int


@dataclass(frozen=True, slots=True)
class DayCount:
    """The number of executions that finished on one UTC day. `date` is YYYY-MM-DD."""

    date: str
    success: int
    failed: int


@dataclass(frozen=True, slots=True)
class HistorySpace:
    """The bytes that the contents of a history's file take, those of its disk, and how many more it can write."""

    used: int
    disk_free: int
    disk_size: int
    writable: int

    @property
    def spare(self) -> int:
        """How many unused bytes the file keeps, so that it still takes writes when the disk is full."""
        return min(self.used // 10, 16 << 20)


@dataclass(frozen=True, slots=True)
class RetentionPolicy:
    """The retention policy. For each job, the history keeps:

    - the newest `count` runs, and as many skipped or missed fires;
    - nothing that finished more than `age` ago;
    - the newest runs whose stored output is at most `size` bytes in total, but always the newest run.

    `output` is how many bytes are kept of each output, from its end (see `OutputLimit` and `head_bytes`).

    Failed executions stay until `failed_count` newer runs have failed, by default `count`. For them, `failed_age`
    replaces `age`, if set.

    Skipped and missed fires beyond `count` are not deleted: neighbours with the same reason are merged into one record
    {group, last, count, reason}."""

    count: int = 1000
    age: DurationNs | None = None
    size: int | None = None
    failed_count: int | None = None
    failed_age: DurationNs | None = None
    output: int = 256_000


OutputLimit = Callable[[str], int]
"""A function that returns how many bytes to keep from the end of each output of a job. It is called for each read and
write, because jobs change, and it may be called in any thread."""


def keep_whole_output(job: str) -> int:
    """Implement an `OutputLimit` that keeps whole outputs."""
    return UNLIMITED_AGE_OR_SIZE


SCAN_PAGE_EXECUTIONS: Final = 500
"""The number of executions to read at a time when no index helps and each execution must be examined."""
RetentionByJob = Mapping[str, RetentionPolicy]
NO_OVERRIDES: Final[RetentionByJob] = MappingProxyType({})


class Pins:
    """Names the runs whose files are still needed, which no limit deletes. This base class names none."""

    def run_ids(self, job: str) -> Collection[int]:
        return ()

    def holds(self, archive: ExecutionKey) -> bool:
        """Return whether the pieces under an archive's key belong to such a run, or are still arriving."""
        return False


class History(ABC):
    """A history. Safe for concurrent use by the tasks of one event loop."""

    statistics_delay_seconds = 30.0
    """The leader writes a job's statistics at most this long after one of its runs has ended."""

    max_runs: int | None = None
    max_output: int | None = None
    """This backend's own limits for the runs of a job and the bytes of an output, whatever the retention policy."""

    audit_log: AuditLog | None = None
    """The audit log, or None if this backend leaves all audit events in the key-value store."""

    keeps_files = False
    """Whether this backend takes the archives of `core/model/runs/files.py` as chunks of output."""

    pins = Pins()

    copies = 0
    """How often a copy from another server has replaced the contents."""

    notices_all_writes = False
    """Whether no other server writes without a call to those who `listen`."""

    has_local_index = False
    """Whether each server maintains its own text search index. Otherwise the leader maintains the only index."""

    @abstractmethod
    def output_limit(self, job: str) -> int:
        """Return how many bytes are kept of each of the job's outputs, from its end."""

    @abstractmethod
    async def open(self) -> None:
        """Connect, and create or migrate the schema. Raises HistoryError, which says what to fix."""

    @abstractmethod
    async def close(self) -> None: ...

    async def catch_up(self) -> None:
        """Wait until reads see every write that has returned on any server. Only a history that is replicated to each
        server can lag. Raises HistoryError."""
        return

    def listen(self, on_change: Callable[[ExecutionKey], None]) -> None:
        """Register a callback for the key of each execution whose record or output another server writes. Backends that
        don't notice such writes never call it."""
        del on_change

    @abstractmethod
    async def write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        """Store executions and output chunks durably, in one step.

        An execution replaces the record with its key. But a record that is not final never replaces a final one, and
        `lost` never replaces a known result. Chunks may repeat stored bytes. Only the head and the last
        `output_limit` bytes of an output are kept. Raises HistoryError."""

    async def write_output(self, chunk: OutputChunk) -> None:
        """Store an output chunk that doesn't pass through the leader. Any server may call this often without slowing
        down the leader's writes. Raises HistoryError."""
        await self.write([], [chunk])

    @abstractmethod
    async def get(self, job: str, run_id: int, attempt: int, node: str) -> Execution | None: ...

    @abstractmethod
    async def find_by_external_id(self, external_id: str) -> list[Execution]:
        """Return the executions that have this id in the system that ran them (`Execution.reported`), newest first."""

    @abstractmethod
    async def query(self, query: ExecutionQuery, *, limit: int = 100, cursor: str | None = None) -> ExecutionSlice:
        """Return the first `limit` matching executions after `cursor`. Raises ValueError for an invalid cursor."""

    async def scan(self, query: ExecutionQuery) -> AsyncIterator[Sequence[Execution]]:
        """Yield all matching executions in pages. Each job's are newest first, but the jobs come in any order."""
        page = await self.query(query, limit=SCAN_PAGE_EXECUTIONS)
        yield page.executions
        while page.cursor is not None:
            page = await self.query(query, limit=SCAN_PAGE_EXECUTIONS, cursor=page.cursor)
            yield page.executions

    async def find_text_candidates(
        self, query: ExecutionQuery, text: Needle, *, cursor: str | None = None
    ) -> ExecutionSlice:
        """Scan as many of the next executions as can be done quickly, and return the candidates whose output may
        contain `text`. The cursor continues after the last scanned execution. An invalid cursor raises ValueError."""
        return await self.query(query, limit=SCAN_PAGE_EXECUTIONS, cursor=cursor)

    async def update_text_index(self) -> bool:
        """Add a few hundred outputs to the text search index, if this backend has one. Return whether more remain.
        Searches also find outputs that are not indexed yet, but more slowly."""
        return False

    @abstractmethod
    async def count(self, query: ExecutionQuery) -> int: ...

    @abstractmethod
    async def read_output(
        self, job: str, run_id: int, attempt: int, node: str, *, offset: int = 0, limit: int = 1 << 20
    ) -> StoredOutput:
        """Return up to `limit` bytes from `offset` on. A negative offset counts from the end."""

    @abstractmethod
    async def read_tails(self, keys: Collection[ExecutionKey], *, tail: int) -> dict[ExecutionKey, StoredOutput]:
        """Return the last `tail` bytes of each execution's output."""

    @abstractmethod
    async def replace_output(self, job: str, run_id: int, attempt: int, node: str, text: bytes, *, size: int) -> None:
        """Replace an output of `size` bytes by `text`. The text appears at the offset `size`, as if all earlier bytes
        had been dropped. Output that arrives later, or again, is ignored.

        Do nothing if the stored output is empty, has another size or was replaced before. Retention still counts the
        original size."""

    @abstractmethod
    async def daily_counts(self, days: int, *, today: str, jobs: frozenset[str] | None = None) -> Sequence[DayCount]:
        """Return the counts of the last `days` UTC days up to `today` (YYYY-MM-DD), oldest first. Deleted executions
        still count. With `jobs`, count only the executions of these jobs that the history still has."""

    @abstractmethod
    async def clear_daily_counts(self) -> None:
        """Set the counts of all days to zero. No server may be using the history."""

    @abstractmethod
    async def delete(self, job: str, *, until: TimeNs) -> int:
        """Delete the job's executions with group <= `until` and their output. Also delete its statistics if their
        counting started before `until`. Return the number of deleted executions.

        Skipped executions that ended before `until` are deleted too, because a cancelled request for a later time has a
        group in the future."""

    async def delete_many(self, jobs: Mapping[str, TimeNs]) -> None:
        """Like `delete`, for up to a few hundred jobs, each with its own `until`. It may miss writes in progress.
        Backends combine the requests, because one-time jobs must be deleted as fast as their runs are written."""
        await run_for_each(jobs, lambda job: self.delete(job, until=jobs[job]), MAX_BACKGROUND_REQUESTS)

    @abstractmethod
    async def move(self, keys: Sequence[ExecutionKey], job: str) -> None:
        """Give these executions and their output to another job, without counting them again. An output moves even if
        it has no record yet. What the other job already has under the same id stays."""

    @abstractmethod
    async def rewrite(self, job: str, records: Mapping[ExecutionKey, Execution | None]) -> None:
        """Overwrite records of the job's skipped or missed fires, without the checks of `write`. None deletes a record
        with its output. Keys that have no record are ignored."""

    @abstractmethod
    async def prune(
        self, retention: RetentionPolicy, *, overrides: RetentionByJob = NO_OVERRIDES, now: TimeNs, batch: int = 1000
    ) -> bool:
        """Delete one small batch of executions that are no longer kept, and return whether more may remain. `overrides`
        has the policies of jobs that set their own, and `retention` applies to all other jobs. If hundreds of jobs have
        new executions, some of them may be left for the calls after the next result False."""

    async def measure_outputs(self) -> dict[str, int]:
        """Return how many bytes of each job's output could be dropped. This may read all output. A backend with small
        limits of its own returns nothing."""
        return {}

    async def drop_oldest_output(self, job: str, size: int, *, finished_only: bool = False) -> int:
        """Replace the job's oldest outputs by a note until `size` bytes are gone, and return their bytes. The records
        and the pinned files stay. A replicated history only changes this server's copy."""
        return 0

    async def measure_space(self) -> HistorySpace | None:
        """Return the space of this server's file, or None without one. This is cheap."""
        return None

    async def give_space_back(self) -> None:
        """Shrink this server's file if much of it is unused, or if its disk is nearly full."""
        return

    async def rebuild_if_old(self) -> None:
        """Convert this server's file if it has an earlier release's layout. It can be used meanwhile."""
        return

    @abstractmethod
    async def write_statistics(self, statistics: Sequence[JobStatistics]) -> None:
        """Store the statistics of up to a few hundred jobs durably. Statistics that are not newer than the stored
        statistics are ignored. Raises HistoryError."""

    @abstractmethod
    async def get_statistics(self, jobs: Collection[str]) -> dict[str, JobStatistics]:
        """Return the stored statistics of these jobs, by job name."""

    @abstractmethod
    async def list_statistics(self, *, after: str = "", limit: int = 1000) -> Sequence[JobStatistics]:
        """Return the statistics of the first `limit` jobs whose names follow `after` in byte order. A shorter result
        means that there are no more."""
