"""Defines the keys of a history that lives in the key-value store, and models one job's records for pruning.

A `run_id` is the id of a run, and also a time. Old records of skipped or missed fires are merged with their neighbours,
up to a group that is called the job's merge limit."""

from array import array
from bisect import bisect_left, insort
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Final
from urllib.parse import quote

import msgspec

from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.history import rules
from dkronpy.storage.history.contract import RetentionPolicy

# ---- The keys of a history in a key-value store, and the codecs of their values.


encode_record: Final = msgspec.json.Encoder().encode
decode_record: Final = msgspec.json.Decoder(Execution).decode
encode_output: Final = msgspec.msgpack.Encoder().encode
decode_output: Final = msgspec.msgpack.Decoder(list[tuple[int, bytes]]).decode

encode_counter: Final = msgspec.json.Encoder().encode
decode_totals: Final = msgspec.json.Decoder(dict[ExecutionState, int]).decode


class DayRecord(msgspec.Struct, frozen=True, gc=False):
    """The number of executions that finished on one day."""

    success: int = 0
    failed: int = 0

    def plus(self, other: DayRecord | None) -> DayRecord:
        return self if other is None else DayRecord(self.success + other.success, self.failed + other.failed)


decode_day: Final = msgspec.json.Decoder(DayRecord).decode

_MAX_ATTEMPT: Final = 10**10 - 1


def encode_run_id(run_id: int) -> str:
    """Return the part of a key that stands for `run_id`: 20 digits, smaller for newer run ids, so the newest are listed
    first. Raises ValueError if `run_id` is no int64."""
    if not rules.MIN_INT64 <= run_id <= rules.MAX_INT64:
        raise ValueError(f"group {run_id} is not a time in ns")
    return f"{rules.MAX_INT64 - run_id:020d}"


def job_sort_key(run_id: int, attempt: int, node: str) -> str:
    """Return an execution's sort key within its job. These keys sort in the order of a query's results."""
    return f"{encode_run_id(run_id)}/{_MAX_ATTEMPT - attempt:010d}/{node}"


def global_sort_key(run_id: int, attempt: int, node: str, job: str) -> str:
    """Return an execution's sort key among all jobs. The separator is a space, because that sorts before every
    character of a name: `n1` must come before `n1-x`."""
    return f"{job_sort_key(run_id, attempt, node)} {job}"


def parse_sort_key(text: str) -> ExecutionKey:
    """Return the key of the execution that a result of `global_sort_key` stands for."""
    run_id, attempt, names = text.split("/", 2)
    node, _, job = names.rpartition(" ")
    return ExecutionKey(job, rules.MAX_INT64 - int(run_id), _MAX_ATTEMPT - int(attempt), node)


class HistoryKeys:
    """The keys of one keyspace's history. They are not under the prefix of the keyspace, because servers watch that."""

    def __init__(self, keyspace: str) -> None:
        root = f"{keyspace}:history/"
        self.writer = f"{root}writer"
        """The fencing key, which each writer changes when it takes over."""
        self.totals = f"{root}totals"
        """The key for the number of records in each state."""
        self.days_prefix = f"{root}days/"
        self.max_counter_key_bytes = len(max(self.writer, self.totals, self.days_prefix, key=len).encode())
        """The size of the longest of the three keys above."""
        self.merge_limits_prefix = f"{root}folded/"
        self.records_prefix = f"{root}runs/"
        self.statistics_prefix = f"{root}figures/"
        self._outputs = f"{root}output/"
        self._states = f"{root}states/"
        self._nodes = f"{root}nodes/"
        self._external = f"{root}external/"

    def job_prefix(self, job: str) -> str:
        """Return the prefix of the job's records, newest first."""
        return f"{self.records_prefix}{job}/"

    def record(self, key: ExecutionKey) -> str:
        return self.job_prefix(key.job) + job_sort_key(key.run_id, key.attempt, key.node)

    def output(self, key: ExecutionKey) -> str:
        return f"{self._outputs}{key.job}/{job_sort_key(key.run_id, key.attempt, key.node)}"

    def state_index_prefix(self, state: ExecutionState, node: str | None) -> str:
        """Return the prefix of the index of the executions in `state`, on `node` or on any node."""
        return f"{self._states}{state}/" if node is None else f"{self._nodes}{node}/{state}/"

    def index_keys(self, execution: Execution) -> set[str]:
        """Return the index keys that find the execution without its job."""
        run_id, attempt, node = execution.run_id, execution.attempt, execution.node
        sort_key = global_sort_key(run_id, attempt, node, execution.job)
        prefixes = {self.state_index_prefix(execution.state, on_node) for on_node in (None, node)}
        if execution.reported:
            prefixes.add(self.external_index_prefix(execution.reported))
        return {prefix + sort_key for prefix in prefixes}

    def external_index_prefix(self, id: str) -> str:
        """Return the prefix of the index of the executions that have this id in the system that ran them."""
        return f"{self._external}{quote(id, safe='')}/"


# ---- The records of one job in a key-value store, and a summary of them for retention. No I/O.

ExecutionChange = tuple[Execution | None, Execution | None]
"""A record before and after a change. None means that there is no record."""
AtomicChanges = Sequence[ExecutionChange]
"""Changes that must be in the same commit."""


@dataclass(slots=True)
class RetentionSummary:
    """What pruning needs to know about a job in order to avoid reading its records."""

    started_run_ids: array[int] = field(default_factory=lambda: array("q"))
    """The run ids that ran, oldest first."""
    unmerged_run_ids: array[int] = field(default_factory=lambda: array("q"))
    """The run ids of the skipped or missed fires that are not merged yet, oldest first."""
    oldest_end: TimeNs | None = None
    """No record ended before this time. The record that ended then may have been deleted since."""
    has_failures: bool = False
    """Whether there may be failed executions. They outlast other runs."""
    _satisfied_policy: RetentionPolicy | None = None
    _expires_at: TimeNs | None = None

    def add(self, execution: Execution, merge_limit: int) -> None:
        """Add a new or changed record."""
        self._satisfied_policy = None
        self.has_failures |= execution.state in rules.FAILED_STATES
        end = rules.end_time(execution)
        if end is not None and (self.oldest_end is None or end < self.oldest_end):
            self.oldest_end = end
        if execution.state.may_have_run:
            _insert_unique(self.started_run_ids, execution.run_id)
        elif execution.run_id > merge_limit:
            _insert_unique(self.unmerged_run_ids, execution.run_id)

    def mark_pruned(self, policy: RetentionPolicy, expires_at: TimeNs | None) -> None:
        """Remember that `policy` keeps all records until `expires_at`, when the first record becomes too old."""
        self._satisfied_policy = policy
        self._expires_at = expires_at

    def may_exceed(self, policy: RetentionPolicy, now: TimeNs) -> bool:
        """Return whether there may be records that `policy` does not keep."""
        if self._satisfied_policy == policy:
            return self._expires_at is not None and self._expires_at < now
        return len(self.started_run_ids) > policy.count or self.needs_records(policy, now)

    def needs_records(self, policy: RetentionPolicy, now: TimeNs) -> bool:
        """Return whether deciding what to delete needs the records. If not, only the oldest runs are deleted."""
        if (policy.size, policy.failed_count, policy.failed_age) != (None, None, None):
            return True
        if len(self.unmerged_run_ids) > policy.count or (
            self.has_failures and len(self.started_run_ids) > policy.count
        ):
            return True
        return policy.age is not None and self.oldest_end is not None and self.oldest_end < now - policy.age


class JobRecords:
    """All records of a job. Skipped or missed fires up to the merge limit are merged with their neighbours."""

    def __init__(self, records: Iterable[Execution], merge_limit: int) -> None:
        self._records = sorted(records, key=rules.newest_first)
        self.merge_limit = merge_limit

    def __len__(self) -> int:
        return len(self._records)

    def oldest_first(self) -> list[Execution]:
        return self._records[::-1]

    def summary(self) -> RetentionSummary:
        summary = RetentionSummary()
        for record in reversed(self._records):
            summary.add(record, self.merge_limit)
        return summary

    def record(self, new: Execution) -> list[AtomicChanges]:
        """Add a record by the rules of `History.write`. Return the changes."""
        old = next((stored for stored in self._records if stored.key == new.key), None)
        if old is not None and rules.should_keep_stored(old, new):
            return []
        if old is None and not new.state.may_have_run and new.run_id <= self.merge_limit:
            before = (stored for stored in self._records if stored.state is new.state and stored.run_id < new.run_id)
            newest = next(before, None)
            if newest is not None and rules.covers(newest, new):
                return []
        if old is not None:
            self._records.remove(old)
        insort(self._records, new, key=rules.newest_first)
        return [[(old, new)], *self.merge()]

    def remove(self, records: Sequence[Execution]) -> list[AtomicChanges]:
        """Remove records. Return the changes, without merging new neighbours."""
        removed_keys = {record.key for record in records}
        self._records = [record for record in self._records if record.key not in removed_keys]
        return [[(record, None)] for record in records]

    def merge(self) -> list[AtomicChanges]:
        """Merge neighbouring fires up to the merge limit that did not run for the same reason. Return the changes."""
        steps: list[AtomicChanges] = []
        kept: list[Execution] = []
        for newer in reversed(self._records):
            combined = rules.merge_records(kept[-1], newer) if kept and newer.run_id <= self.merge_limit else None
            if combined is None:
                kept.append(newer)
            else:
                steps.append([(newer, None), (kept[-1], combined)])
                kept[-1] = combined
        self._records = kept[::-1]
        return steps


def _insert_unique(run_ids: array[int], run_id: int) -> None:
    index = bisect_left(run_ids, run_id)
    if index == len(run_ids) or run_ids[index] != run_id:
        run_ids.insert(index, run_id)
