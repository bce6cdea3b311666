"""Defines `Tables`, the operations that a history needs from a database. The logic on top of them is the same for all
databases, and is in `recording.py`, `output.py` and `pruning.py`.

A `run_id` is the id of a run, and also a time."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Coroutine, Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState
from dkronpy.core.model.runs.files import archive_key
from dkronpy.core.model.runs.statistics import JobStatistics
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.history.contract import SCAN_PAGE_EXECUTIONS, AuditLog, DayCount, ExecutionQuery, PagePosition
from dkronpy.storage.history.rules import MIN_INT64
from dkronpy.storage.history.text import Needle

States = Collection[ExecutionState]
ExecutionsByKey = dict[ExecutionKey, Execution]
Piece = tuple[int, bytes]
"""A stored part of an execution's output, as (offset, bytes). The pieces of one output do not overlap."""
DayChange = tuple[ExecutionKey, str, int, int]
"""The change of a day's counters when an execution is written: (key, YYYY-MM-DD, successes, failures)."""

MIN_DROPPED_PIECE_BYTES: Final = 200
"""The total limit ignores smaller pieces, such as the note that replaces a dropped output."""
MEASURED_ROWS: Final = 200


class Extent(NamedTuple):
    """The byte range that a piece covers in its output."""

    start: int
    length: int

    @property
    def end(self) -> int:
        return self.start + self.length


class IndexProgress(NamedTuple):
    """The progress of one pass that maintains the text search index (see `sql/indexed_tables.py`)."""

    rebuilt_until: int = MIN_INT64
    """The invalidated blocks up to this group have been rebuilt."""
    checked_until: int = MIN_INT64
    """The blocks up to this group have been checked for deleted runs."""


class Tables(ABC):
    """A history's tables over one connection: executions, output, daily counters, job statistics and merge limits.

    A job's merge limit is the newest group up to which neighbouring skipped or missed fires are merged into one
    record."""

    audit_log: AuditLog

    # ---- executions

    @abstractmethod
    async def get_executions(self, keys: Collection[ExecutionKey]) -> ExecutionsByKey: ...

    @abstractmethod
    async def keys_of_jobs(self, jobs: Collection[str], limit: int) -> list[ExecutionKey]:
        """Return at most `limit` executions of one or more jobs, in any order."""

    @abstractmethod
    async def find_by_external_id(self, external_id: str) -> list[Execution]:
        """Return the executions with this id in the system that ran them, in any order."""

    @abstractmethod
    async def put(self, executions: Sequence[Execution], days: Sequence[DayChange] = ()) -> None:
        """Insert or replace executions, and add to the daily counters. The keys are distinct."""

    async def insert_new(self, executions: Sequence[Execution]) -> tuple[set[ExecutionKey], ExecutionsByKey]:
        """Insert the new executions, if this database can do that faster than reading first. Return the inserted keys,
        and the stored records of the other executions. The keys are distinct."""
        return set(), await self.get_executions([execution.key for execution in executions])

    @abstractmethod
    async def remove(self, keys: Sequence[ExecutionKey]) -> None:
        """Delete executions with their output and files."""

    @abstractmethod
    async def read_page(self, query: ExecutionQuery, after: PagePosition | None, limit: int) -> list[Execution]:
        """Return the first `limit` executions that match and come after a position."""

    async def find_text_candidates(
        self, query: ExecutionQuery, text: Needle, after: PagePosition | None
    ) -> tuple[list[Execution], PagePosition | None]:
        """Scan the next executions. Return the candidates whose output may contain `text`, in order, and the position
        of the last scanned execution, which is None at the end."""
        page = await self.read_page(query, after, SCAN_PAGE_EXECUTIONS)
        last = page[-1] if len(page) == SCAN_PAGE_EXECUTIONS else None
        return page, None if last is None else PagePosition(last.run_id, last.attempt, last.node, last.job)

    async def update_text_index(self, progress: IndexProgress) -> tuple[IndexProgress, bool]:
        """Implement `History.update_text_index`. Return the new progress, and whether more outputs remain."""
        return progress, False

    @abstractmethod
    async def count(self, query: ExecutionQuery) -> int: ...

    @abstractmethod
    async def neighbours(self, job: str, run_id: int) -> list[Execution]:
        """Return up to three executions of the job: the last before `run_id`, one in `run_id`, and the first after
        it."""

    @abstractmethod
    async def previous(self, job: str, state: ExecutionState, run_id: int) -> Execution | None:
        """Return the job's newest execution in `state` before `run_id`."""

    # ---- output

    async def begin_outputs(self, pieces: Sequence[tuple[ExecutionKey, int, bytes]]) -> set[ExecutionKey]:
        """Insert the pieces of outputs that are not stored yet, if this database can do that faster than reading first.
        Return the keys of the inserted outputs."""
        return set()

    @abstractmethod
    async def last_extents(self, keys: Collection[ExecutionKey]) -> dict[ExecutionKey, Extent]:
        """Return the extent of each output's last piece."""

    @abstractmethod
    async def extents(self, key: ExecutionKey, begin: int, end: int) -> list[Extent]:
        """Return the extents of the pieces that overlap [begin, end), in order. The first may end before `begin`."""

    @abstractmethod
    async def pieces(self, key: ExecutionKey, begin: int, end: int) -> list[Piece]:
        """Return the pieces that overlap [begin, end), in order. The first may end before `begin`."""

    @abstractmethod
    async def next_start(self, key: ExecutionKey, offset: int) -> int:
        """Return the start of the first piece that begins after `offset`. Such a piece must exist."""

    @abstractmethod
    async def append(self, key: ExecutionKey, start: int, data: bytes) -> None:
        """Add bytes to the end of the piece that begins at `start`."""

    @abstractmethod
    async def insert_pieces(self, pieces: Sequence[tuple[ExecutionKey, int, bytes]]) -> None: ...

    @abstractmethod
    async def trim(self, key: ExecutionKey, begin: int, end: int) -> None:
        """Delete the pieces that lie wholly within [begin, end)."""

    async def rekey(self, key: ExecutionKey, job: str, begin: int, end: int) -> bool:
        """Give the pieces that begin within [begin, end) to a job that has none there, if this database can do that
        without reading them. Return whether it can."""
        return False

    async def reassign(self, archives: Collection[ExecutionKey], job: str) -> None:
        """Give whole archives to another job, if this database can leave their pieces where they are."""
        return

    async def locate(self, archives: Collection[ExecutionKey]) -> list[ExecutionKey]:
        """Return the keys under which the pieces of these archives are stored. They only differ after `reassign`."""
        return list(archives)

    async def locate_contents(self, executions: Collection[ExecutionKey]) -> list[ExecutionKey]:
        """Return the keys under which the outputs and archives of these executions are stored."""
        return [*executions, *await self.locate([*map(archive_key, executions)])]

    async def find_owners(self, stored: Collection[ExecutionKey]) -> dict[ExecutionKey, str]:
        """Return the job to which `reassign` has given the pieces under each of these keys, if it has."""
        return {}

    @abstractmethod
    async def read_tails(self, lengths: Mapping[ExecutionKey, int]) -> dict[ExecutionKey, tuple[int, list[Piece]]]:
        """Return each output's size and the pieces that hold its last bytes, as many as `lengths` says, in order."""

    @abstractmethod
    async def measure_outputs(self, after: str) -> dict[str, int]:
        """Return the bytes of output of some of the next jobs whose names follow `after`, in order."""

    @abstractmethod
    async def oldest_outputs(self, job: str, since: int) -> list[tuple[ExecutionKey, int]]:
        """Return the job's first `MEASURED_ROWS` outputs with group >= `since`, and their stored bytes."""

    # ---- counters, merge limits and statistics

    @abstractmethod
    async def daily_counts(self, first: str, last: str) -> list[DayCount]:
        """Return the stored counters of these days."""

    @abstractmethod
    async def clear_daily_counts(self) -> None: ...

    @abstractmethod
    async def count_ended(
        self, jobs: frozenset[str], since: TimeNs, until: TimeNs
    ) -> list[tuple[TimeNs, ExecutionState, int]]:
        """Count the executions of these jobs that ended between two times (inclusive), by UTC day and state. Each item
        is (any time in the day, state, count)."""

    @abstractmethod
    async def merge_limits(self, jobs: Collection[str]) -> dict[str, int]:
        """Return the merge limits of these jobs. Jobs without a merge limit are left out."""

    @abstractmethod
    async def set_merge_limit(self, job: str, run_id: int) -> None: ...

    @abstractmethod
    async def drop_merge_limits(self, jobs: Iterable[str]) -> None:
        """Delete the merge limit of each of these jobs that has no executions left."""

    @abstractmethod
    async def get_statistics(self, jobs: Collection[str]) -> list[JobStatistics]:
        """Return the statistics of these jobs, in any order."""

    @abstractmethod
    async def list_statistics(self, after: str, limit: int) -> list[JobStatistics]:
        """Return the statistics of the first `limit` jobs whose names follow `after` in byte order."""

    @abstractmethod
    async def put_statistics(self, statistics: Sequence[JobStatistics]) -> None:
        """Insert or replace statistics. The jobs are distinct."""

    @abstractmethod
    async def remove_statistics(self, job: str) -> None: ...

    # ---- retention: each state is searched in its own range of an index

    @abstractmethod
    async def next_job(self, after: str) -> str | None:
        """Return the first job with executions whose name comes after `after`."""

    @abstractmethod
    async def nth_run_id(self, job: str, states: States, number: int) -> int | None:
        """Return the group that has `number` newer run ids, counting only run ids with an execution in `states`."""

    @abstractmethod
    async def oldest_keys(self, job: str, states: States | None, until: int, limit: int) -> list[ExecutionKey]:
        """Return at most `limit` executions in `states` (None: any) with group <= `until`, the oldest of each state."""

    @abstractmethod
    async def keys_ended_before(self, job: str, states: States, before: TimeNs, limit: int) -> list[ExecutionKey]:
        """Return at most `limit` executions in `states` that ended before a time, the oldest of each state."""

    @abstractmethod
    async def first_end(self, job: str, states: States) -> TimeNs | None:
        """Return the time at which the first execution in `states` ended."""

    @abstractmethod
    async def newest_run_over_size(self, job: str, size: int, limit: int) -> int | None:
        """Return the newest group that no longer fits: its output and that of all newer run ids exceed `size` bytes,
        counting at most `limit` for each execution, and all files. The newest group with output always fits."""

    @abstractmethod
    async def unmerged_run_ids(self, job: str, above: int) -> list[int]:
        """Return the job's run ids > `above` with skipped or missed fires, oldest first."""


type Work[T] = Callable[[Tables], Coroutine[Any, Any, T]]
"""Work for one transaction. It is called again if the transaction fails, so it must not keep state."""
