"""The contract of a history."""

from __future__ import annotations

import binascii
from abc import ABC, abstractmethod
from base64 import b64decode, urlsafe_b64encode
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from types import MappingProxyType
from typing import Annotated, Final

import msgspec

from dkronpy.core.model.auth.activity import AuditEntry
from dkronpy.core.model.retention import NO_LIMIT
from dkronpy.core.model.runs.execution import Execution, OutputChunk, State
from dkronpy.core.model.runs.figures import JobFigures
from dkronpy.storage.history.text import Needle

# ---- The audit log in a history. It receives copies of those in the store, which are then pruned there.


class AuditQuery(msgspec.Struct, frozen=True):
    """Selects acts for which every condition holds; an empty one means any. Ids begin with the time (20 digits, ns):
    `since` is the first one, and `before` follows the last one."""

    by: str = ""
    action: str = ""
    kind: str = ""
    names: frozenset[str] = frozenset()
    origin: str = ""
    allowed: bool | None = None
    since: str = ""
    before: str = ""

    def matches(self, id: str, act: AuditEntry) -> bool:
        return (
            self.by in ("", act.by)
            and self.action in ("", act.action)
            and self.kind in ("", act.kind)
            and (not self.names or act.name in self.names)
            and self.origin in ("", act.origin)
            and self.allowed in (None, act.allowed)
            and self.since <= id
            and (not self.before or id < self.before)
        )


Found = tuple[str, AuditEntry]
"""An act with its id."""


class AuditLog(ABC):
    @abstractmethod
    async def write(self, acts: Mapping[str, AuditEntry]) -> None:
        """Store some hundred acts durably, by id. They replace those with the same ids. Raises HistoryError."""

    @abstractmethod
    async def newest(self, query: AuditQuery, limit: int) -> Sequence[Found]:
        """Return the newest acts that match, in that order. Raises HistoryError."""

    @abstractmethod
    async def prune(self, before: str) -> None:
        """Delete acts with ids before this one, some thousand at most. Raises HistoryError."""


# ---- Cursors: opaque texts that hold the position of the last execution listed.

_Int64 = Annotated[int, msgspec.Meta(ge=-(1 << 63), le=(1 << 63) - 1)]


class Position(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """A position in the order of a query: group and attempt descending, then node and job ascending."""

    group: _Int64
    attempt: _Int64
    node: str
    job: str


_decoder = msgspec.msgpack.Decoder(Position)


def encode_cursor(execution: Execution) -> str:
    """Return the URL-safe cursor that continues after `execution`."""
    return encode_position(Position(execution.group, execution.attempt, execution.node, execution.job))


def encode_position(position: Position) -> str:
    """Return the cursor that continues after a position."""
    return urlsafe_b64encode(msgspec.msgpack.encode(position)).rstrip(b"=").decode()


def decode_cursor(text: str) -> Position:
    """Return the position in a cursor. Raises ValueError for any other text."""
    try:
        data = b64decode(text + "=" * (-len(text) % 4), altchars=b"-_", validate=True)
        return _decoder.decode(data)
    except (binascii.Error, ValueError, msgspec.MsgspecError) as error:
        raise ValueError(
            f"not a cursor of this list: {text[:80]!r}; use the cursor from the previous answer unchanged"
        ) from error


# ---- The interface of every history. All writes are idempotent: after an error, the writer simply repeats them.


class HistoryError(Exception):
    """The history can't be reached or answered with an error. Try again later."""


class HistoryFull(HistoryError):
    """The history has no room left."""


class HistoryDamaged(HistoryError):
    """The history's file is damaged. Trying again does not help."""

    def __init__(self, fault: str, remedy: str) -> None:
        super().__init__(fault, remedy)
        self.fault = fault
        self.remedy = remedy

    def __str__(self) -> str:
        return f"{self.fault}; {self.remedy}"


class HistoryRejected(HistoryError):
    """The history can never hold this, for example because it is too large. Trying again does not help."""


class Query(msgspec.Struct, frozen=True):
    """Selects executions for which every condition holds; None means any. They are ordered by group and attempt, newest
    first, then by node and job.

    `jobs` are names of which the job has one. `since` and `until` limit `group` (ns, inclusive)."""

    job: str | None = None
    group: int | None = None
    states: frozenset[State] | None = None
    node: str | None = None
    since: int | None = None
    until: int | None = None
    jobs: frozenset[str] | None = None


@dataclass(frozen=True, slots=True)
class Slice:
    """Executions in the query's order. `cursor` continues after the last one; None if there are no more."""

    executions: tuple[Execution, ...]
    cursor: str | None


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
class Retention:
    """What the history keeps of each job:

    - the newest `count` runs, and as many skipped or missed fires;
    - nothing that finished more than `age` ns ago;
    - the newest runs whose stored output is at most `size` bytes in total, but always the newest run.

    `output` is how many bytes are kept of each output, from its end (see `OutputLimit`).

    For failed executions, `failed_count` replaces `count` and `failed_age` replaces `age`, if set. `failed_count`
    counts runs with a failed execution.

    Skipped and missed fires beyond `count` are not deleted: neighbours with the same reason are merged into one record
    {group, last, count, reason}."""

    count: int = 1000
    age: int | None = None
    size: int | None = None
    failed_count: int | None = None
    failed_age: int | None = None
    output: int = 256_000


OutputLimit = Callable[[str], int]
"""Returns how many bytes to keep of each output of a job, from its end. Every server asks it again for each read and
write, because jobs change. May be called in any thread."""


def everything(job: str) -> int:
    """An `OutputLimit` that keeps whole outputs."""
    del job
    return NO_LIMIT


LOOKED_AT: Final = 500
"""The number of executions to read at a time when each one is examined."""
NONE_OWN: Final[Mapping[str, Retention]] = MappingProxyType({})
"""For callers without jobs that set their own retention."""


class History(ABC):
    """A history. Safe for concurrent use by the tasks of one event loop."""

    figures_delay = 30.0
    """Seconds after the end of a run within which the leader writes its job's figures."""

    max_runs: int | None = None
    max_output: int | None = None
    """The most runs of a job, and the most bytes of an output, that this kind of history keeps, whatever the retention;
    None: no limit."""

    acts: AuditLog | None = None
    """The audit log; None if this kind of history leaves all of them in the store."""

    own_index = False
    """Whether each server has its own index for searches by text. Otherwise the leader keeps the only one."""

    @abstractmethod
    def output_limit(self, job: str) -> int:
        """Return how many bytes are kept of each of the job's outputs, from its end."""

    @abstractmethod
    async def open(self) -> None:
        """Connect, and create or migrate the schema. Raises HistoryError, which says what to fix."""

    @abstractmethod
    async def close(self) -> None: ...

    async def catch_up(self) -> None:
        """Wait until reads show every write that has returned on any server. Only a history of which each server has a
        copy can be behind. Raises HistoryError."""
        return

    def listen(self, grew: Callable[[tuple[str, int, int, str]], None]) -> None:
        """Call `grew` with the key of each execution whose record or output another server writes, if this kind of
        history notices that."""
        del grew

    @abstractmethod
    async def write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        """Store both durably, in one step.

        An execution replaces the record with its key. But a record that is not final never replaces a final one, and
        `lost` never replaces a known result. Chunks may repeat stored bytes. Only the last `output_limit` bytes of an
        output are kept. Raises HistoryError."""

    async def write_output(self, chunk: OutputChunk) -> None:
        """Store a chunk of an output that the leader does not write. Any server may do that often without slowing down
        the leader's writes. Raises HistoryError."""
        await self.write([], [chunk])

    @abstractmethod
    async def get(self, job: str, group: int, attempt: int, node: str) -> Execution | None: ...

    @abstractmethod
    async def find(self, external_id: str) -> list[Execution]:
        """Return the executions that have this id in the system that ran them (`Execution.reported`), newest first."""

    @abstractmethod
    async def query(self, query: Query, *, limit: int = 100, cursor: str | None = None) -> Slice:
        """Return the first `limit` matching executions after `cursor`. Raises ValueError for an invalid cursor."""

    async def suspects(self, query: Query, text: Needle, *, cursor: str | None = None) -> Slice:
        """Examine as many of the next executions as is quick. Return those whose stored output contains `text`, and
        perhaps others. The cursor continues after the last one examined. Raises ValueError for an invalid cursor."""
        del text
        return await self.query(query, limit=LOOKED_AT, cursor=cursor)

    async def index(self) -> bool:
        """Index some hundred outputs for searches by text, where this kind of history has such an index. Return whether
        more remain. What is not indexed yet is found, too, but more slowly."""
        return False

    @abstractmethod
    async def count(self, query: Query) -> int:
        """Return the number of executions that match."""

    @abstractmethod
    async def output(
        self, job: str, group: int, attempt: int, node: str, *, offset: int = 0, limit: int = 1 << 20
    ) -> StoredOutput:
        """Return up to `limit` bytes from `offset` on. A negative offset counts from the end."""

    @abstractmethod
    async def outputs(
        self, keys: Collection[tuple[str, int, int, str]], *, tail: int
    ) -> dict[tuple[str, int, int, str], StoredOutput]:
        """Return the last `tail` bytes of each execution's output. The keys are (job, group, attempt, node)."""

    @abstractmethod
    async def replace_output(self, job: str, group: int, attempt: int, node: str, text: bytes, *, size: int) -> None:
        """Replace an output of `size` bytes by `text`, which then follows the end of the output, as if all bytes before
        it had been dropped. Output that arrives later, or again, is ignored.

        Does nothing if the stored output is empty, has another size or has been replaced before. Retention still counts
        the original size."""

    @abstractmethod
    async def stats(self, days: int, *, today: str, jobs: frozenset[str] | None = None) -> Sequence[DayCount]:
        """Return the counts of the last `days` UTC days up to `today` (YYYY-MM-DD), oldest first, with zeros. Deleting
        executions does not change them.

        With `jobs`, only their executions are counted, and only those that the history still has."""

    @abstractmethod
    async def delete(self, job: str, *, until: int) -> int:
        """Delete the job's executions with group <= `until` (ns) and their output, and its figures if their origin is
        before `until`. Return the number of executions.

        Skipped executions that ended before `until` are deleted too: a cancelled request for a later time has a group
        in the future."""

    @abstractmethod
    async def rewrite(self, job: str, records: Mapping[tuple[str, int, int, str], Execution | None]) -> None:
        """Replace records of the job's skipped or missed fires, whatever they contain, or delete them with their output
        (None). Keys without a record are ignored."""

    @abstractmethod
    async def prune(
        self, retention: Retention, *, own: Mapping[str, Retention] = NONE_OWN, now: int, batch: int = 1000
    ) -> bool:
        """Delete one small batch of what is no longer kept. `own` has the retention of jobs that set their own;
        `retention` is for all others. Return whether more may remain."""

    @abstractmethod
    async def write_figures(self, figures: Sequence[JobFigures]) -> None:
        """Store the figures of some hundred jobs durably. Figures whose (origin, changes) is not greater than that of
        the stored ones are ignored. Raises HistoryError."""

    @abstractmethod
    async def figures_of(self, jobs: Collection[str]) -> dict[str, JobFigures]:
        """Return the figures of these jobs, where they exist."""

    @abstractmethod
    async def figures(self, *, after: str = "", limit: int = 1000) -> Sequence[JobFigures]:
        """Return the first `limit` figures of jobs whose names come after `after`, ordered by the names' bytes. Fewer
        than `limit` means that there are no more."""
