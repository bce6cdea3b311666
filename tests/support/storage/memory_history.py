"""A history in memory for simulations: the simplest code that fulfils the contract, without threads or I/O."""

from collections import Counter
from datetime import date, timedelta
from typing import TYPE_CHECKING

from msgspec.structs import replace

from dkronpy.core.model.runs.cut_output import head_bytes
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.storage.history.contract import (
    NO_OVERRIDES,
    AuditEventWithId,
    AuditLog,
    AuditQuery,
    DayCount,
    ExecutionQuery,
    ExecutionSlice,
    History,
    HistoryError,
    OutputLimit,
    RetentionPolicy,
    StoredOutput,
    decode_cursor,
    encode_cursor,
)
from dkronpy.storage.history.rules import (
    covers,
    day_contribution,
    is_deleted_until,
    merge_records,
    select_for_deletion,
    should_keep_stored,
)

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from dkronpy.core.model.auth.audit import AuditEvent
    from dkronpy.core.model.runs.execution import Execution, ExecutionState, OutputChunk
    from dkronpy.core.model.runs.statistics import JobStatistics

    Key = tuple[str, int, int, str]


class MemoryActs(AuditLog):
    """If `broken` is set to an error, every call raises it."""

    def __init__(self) -> None:
        self.broken: HistoryError | None = None
        self.held: dict[str, AuditEvent] = {}

    async def write(self, events: Mapping[str, AuditEvent]) -> None:
        self._check()
        self.held.update(events)

    async def list_newest(self, query: AuditQuery, limit: int) -> Sequence[AuditEventWithId]:
        self._check()
        return [(id, self.held[id]) for id in sorted(self.held, reverse=True) if query.matches(id, self.held[id])][
            :limit
        ]

    async def prune(self, before: str) -> None:
        self._check()
        self.held = {id: act for id, act in self.held.items() if id >= before}

    def _check(self) -> None:
        if self.broken:
            raise self.broken


class MemoryHistory(History):
    """Keeps everything as long as the object lives, so `close` and `open` simulate a restart without losses.

    If `broken` is set to an error, every write raises it and writes nothing."""

    def __init__(self, *, output_limit: OutputLimit = lambda _: 256_000) -> None:
        self.broken: HistoryError | None = None
        self.audit_log = MemoryActs()
        self._output_limit = output_limit
        self._open = False
        self._pruned_last = ""
        """The next batch of `prune` begins after this job."""
        self._executions: dict[Key, Execution] = {}
        self._output: dict[Key, dict[int, int]] = {}
        """Offset → byte."""
        self._replaced: set[Key] = set()
        """Outputs that only consist of the text that replaces them."""
        self._days: Counter[tuple[str, str]] = Counter()
        self._figures: dict[str, JobStatistics] = {}
        self._merge_limits: dict[str, int] = {}
        """Each job's merge limit: the newest group up to which fires that did not run are merged."""

    def output_limit(self, job: str) -> int:
        return self._output_limit(job)

    async def open(self) -> None:
        self._open = True

    def state(self, key: Key) -> ExecutionState | None:
        """Return an execution's state; None if it does not exist."""
        held = self._executions.get(key)
        return None if held is None else held.state

    async def close(self) -> None:
        self._open = False

    async def write(self, executions: Sequence[Execution], chunks: Sequence[OutputChunk]) -> None:
        self._check()
        if self.broken:
            raise self.broken
        for execution in executions:
            self._record(execution)
        for chunk in chunks:
            key = ExecutionKey(chunk.job, chunk.run_id, chunk.attempt, chunk.node)
            if key in self._replaced:
                continue
            held = self._output.setdefault(key, {})
            for place, byte in enumerate(chunk.data, chunk.offset):
                held.setdefault(place, byte)
            head = head_bytes(self.output_limit(chunk.job))
            kept_from = max(held, default=-1) + 1 - self.output_limit(chunk.job)
            for place in [place for place in held if head <= place < kept_from]:
                del held[place]

    async def get(self, job: str, group: int, attempt: int, node: str) -> Execution | None:
        self._check()
        return self._executions.get(ExecutionKey(job, group, attempt, node))

    async def find_by_external_id(self, external_id: str) -> list[Execution]:
        self._check()
        return sorted((e for e in self._executions.values() if external_id and e.reported == external_id), key=_order)

    async def query(self, query: ExecutionQuery, *, limit: int = 100, cursor: str | None = None) -> ExecutionSlice:
        self._check()
        if limit < 1:
            raise ValueError(f"limit is {limit}; it must be at least 1")
        found = sorted(self._matching(query), key=_order)
        if cursor is not None:
            after = decode_cursor(cursor)
            place = (-after.run_id, -after.attempt, after.node, after.job)
            found = [execution for execution in found if _order(execution) > place]
        return ExecutionSlice(tuple(found[:limit]), encode_cursor(found[limit - 1]) if len(found) > limit else None)

    async def count(self, query: ExecutionQuery) -> int:
        self._check()
        return len(list(self._matching(query)))

    async def read_output(
        self, job: str, group: int, attempt: int, node: str, *, offset: int = 0, limit: int = 1 << 20
    ) -> StoredOutput:
        self._check()
        held, size = self._held(ExecutionKey(job, group, attempt, node))
        kept_from = max(size - self.output_limit(job), 0)
        head = 0 if ExecutionKey(job, group, attempt, node) in self._replaced else head_bytes(self.output_limit(job))
        held = {place: byte for place, byte in held.items() if not head <= place < kept_from}
        begin = min(offset if 0 <= offset < head else max(size + offset if offset < 0 else offset, kept_from), size)
        start = min((place for place in held if place >= begin), default=begin) if limit else begin
        return StoredOutput(start, _stretch(held, start, limit), size)

    async def read_tails(self, keys: Collection[Key], *, tail: int) -> dict[Key, StoredOutput]:
        self._check()
        found: dict[Key, StoredOutput] = {}
        for key in keys:
            held, size = self._held(key)
            start = size
            while start - 1 in held and size - start < tail:
                start -= 1
            found[key] = StoredOutput(start, _stretch(held, start, tail), size)
        return found

    async def replace_output(self, job: str, group: int, attempt: int, node: str, text: bytes, *, size: int) -> None:
        self._check()
        key = ExecutionKey(job, group, attempt, node)
        if key not in self._replaced and size and self._held(key)[1] == size:
            self._replaced.add(key)
            self._output[key] = dict(enumerate(text, size))

    async def daily_counts(self, days: int, *, today: str, jobs: frozenset[str] | None = None) -> Sequence[DayCount]:
        self._check()
        last = date.fromisoformat(today)
        dates = [(last - timedelta(back)).isoformat() for back in reversed(range(days))]
        days = self._days
        if jobs is not None:
            days = Counter[tuple[str, str]]()
            for execution in self._executions.values():
                if execution.job in jobs and (added := day_contribution(execution)):
                    days.update({(added[0], "success"): added[1], (added[0], "failed"): added[2]})
        return [DayCount(day, days[day, "success"], days[day, "failed"]) for day in dates]

    async def clear_daily_counts(self) -> None:
        self._check()
        self._days.clear()

    async def delete(self, job: str, *, until: int) -> int:
        self._check()
        gone = [execution.key for execution in self._of(job) if is_deleted_until(execution, until)]
        self._remove(gone)
        if job in self._figures and self._figures[job].figures.origin < until:
            del self._figures[job]
        return len(gone)

    async def move(self, keys: Sequence[Key], job: str) -> None:
        self._check()
        if self.broken:
            raise self.broken
        for key in keys:
            new = (job, *key[1:])
            self._output[new] = self._output.pop(key, {}) | self._output.get(new, {})
            if key in self._replaced:
                self._replaced ^= {key, new}
            if key in self._executions:
                self._executions.setdefault(new, replace(self._executions.pop(key), job=job))

    async def rewrite(self, job: str, records: Mapping[Key, Execution | None]) -> None:
        self._check()
        self._remove([key for key, new in records.items() if new is None])
        self._executions.update({key: new for key, new in records.items() if new is not None})

    async def prune(
        self,
        retention: RetentionPolicy,
        *,
        overrides: Mapping[str, RetentionPolicy] = NO_OVERRIDES,
        now: int,
        batch: int = 1000,
    ) -> bool:
        self._check()
        left = batch
        jobs = {execution.job for execution in self._executions.values()}
        for job in sorted(jobs, key=lambda job: (job <= self._pruned_last, job)):
            if left > 0:
                self._pruned_last = job
            policy = overrides.get(job, retention)
            gone = [e.key for e in select_for_deletion(self._of(job), policy, now=now)][:left]
            self._remove(gone)
            left -= len(gone)
            limit = self._merge_limits.get(job, -1)
            idle = sorted({e.run_id for e in self._of(job) if not e.state.may_have_run and e.run_id > limit})
            for group in idle[: max(min(len(idle) - policy.count, left), 0)]:
                self._merge_limits[job] = group
                self._join(job)
                left -= 1
        return left <= 0

    async def write_statistics(self, statistics: Sequence[JobStatistics]) -> None:
        self._check()
        if self.broken:
            raise self.broken
        for of in statistics:
            held = self._figures.get(of.job)
            if held is None or held.figures.version < of.figures.version:
                self._figures[of.job] = of

    async def get_statistics(self, jobs: Collection[str]) -> dict[str, JobStatistics]:
        self._check()
        return {job: self._figures[job] for job in jobs if job in self._figures}

    async def list_statistics(self, *, after: str = "", limit: int = 1000) -> Sequence[JobStatistics]:
        self._check()
        return [self._figures[job] for job in sorted(self._figures) if job > after][:limit]

    def _check(self) -> None:
        if not self._open:
            raise HistoryError("the history is not open")

    def _of(self, job: str) -> list[Execution]:
        """Return the job's executions, oldest first."""
        return sorted((e for e in self._executions.values() if e.job == job), key=_order, reverse=True)

    def _matching(self, query: ExecutionQuery) -> Iterable[Execution]:
        for execution in self._executions.values():
            if (
                (query.job is None or execution.job == query.job)
                and (query.jobs is None or execution.job in query.jobs)
                and (query.run_id is None or execution.run_id == query.run_id)
                and (query.states is None or execution.state in query.states)
                and (query.node is None or execution.node == query.node)
                and (query.since is None or execution.run_id >= query.since)
                and (query.until is None or execution.run_id <= query.until)
            ):
                yield execution

    def _held(self, key: Key) -> tuple[dict[int, int], int]:
        held = self._output.get(key, {})
        return held, max(held, default=-1) + 1

    def _record(self, new: Execution) -> None:
        old = self._executions.get(new.key)
        if old and should_keep_stored(old, new):
            return
        if not old and not new.state.may_have_run and new.run_id <= self._merge_limits.get(new.job, -1):
            before = [known for known in self._of(new.job) if known.state is new.state and known.run_id < new.run_id]
            if before and covers(before[-1], new):
                return
        for execution, sign in ((old, -1), (new, 1)):
            if execution and (added := day_contribution(execution)):
                self._days[added[0], "success"] += sign * added[1]
                self._days[added[0], "failed"] += sign * added[2]
        self._executions[new.key] = new
        self._join(new.job)

    def _remove(self, keys: Sequence[Key]) -> None:
        for key in keys:
            self._executions.pop(key, None)
            self._output.pop(key, None)
            self._replaced.discard(key)
        for job in {key[0] for key in keys}:
            self._join(job)
            if not self._of(job):
                self._merge_limits.pop(job, None)

    def _join(self, job: str) -> None:
        """Merge neighbouring fires up to the merge limit that did not run for the same reason."""
        older: Execution | None = None
        for newer in self._of(job):
            folded = newer.run_id <= self._merge_limits.get(job, -1)
            both = merge_records(older, newer) if older and folded else None
            if both:
                del self._executions[newer.key]
                self._executions[both.key] = both
            older = both or newer


def _order(execution: Execution) -> tuple[int, int, str, str]:
    return (-execution.run_id, -execution.attempt, execution.node, execution.job)


def _stretch(held: dict[int, int], start: int, limit: int) -> bytes:
    """Return the bytes from `start` to the first gap, at most `limit`."""
    data = bytearray()
    while len(data) < limit and start + len(data) in held:
        data.append(held[start + len(data)])
    return bytes(data)
