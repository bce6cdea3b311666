"""The keys of a history in a key-value store, and the records of one job."""

from __future__ import annotations

from array import array
from bisect import bisect_left, insort
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Final
from urllib.parse import quote

import msgspec

from dkronpy.core.model.runs.execution import Execution, State
from dkronpy.storage.history.contract import Retention
from dkronpy.storage.history.rules import covers, ended, keeps, merged

if TYPE_CHECKING:
    from dkronpy.storage.history.output import Stretches

# ---- The keys of a history in a key-value store, and the codecs of their values.

Key = tuple[str, int, int, str]
"""(job, group, attempt, node)."""

encode_record: Final = msgspec.json.Encoder().encode
decode_record: Final = msgspec.json.Decoder(Execution).decode
encode_output: Final = msgspec.msgpack.Encoder().encode
_output_decoder: Final = msgspec.msgpack.Decoder(list[tuple[int, bytes]])

encode_counter: Final = msgspec.json.Encoder().encode
decode_totals: Final = msgspec.json.Decoder(dict[State, int]).decode


class DayRecord(msgspec.Struct, frozen=True, gc=False):
    """The number of executions that finished on one day."""

    success: int = 0
    failed: int = 0

    def plus(self, other: DayRecord | None) -> DayRecord:
        return self if other is None else DayRecord(self.success + other.success, self.failed + other.failed)


decode_day: Final = msgspec.json.Decoder(DayRecord).decode

_LAST_GROUP: Final = (1 << 63) - 1
_LAST_ATTEMPT: Final = 10**10 - 1


def decode_output(data: bytes) -> Stretches:
    """Return the stretches in the value of an output."""
    return _output_decoder.decode(data)


def place(group: int) -> str:
    """Return the part of a key that stands for `group`: 20 digits, smaller for newer groups, so the newest are listed
    first. Raises ValueError if `group` is no int64."""
    if not -(1 << 63) <= group <= _LAST_GROUP:
        raise ValueError(f"group {group} is not a time in ns")
    return f"{_LAST_GROUP - group:020d}"


def within_job(group: int, attempt: int, node: str) -> str:
    """Return an execution's place among those of its job. These texts sort in the order of a query."""
    return f"{place(group)}/{_LAST_ATTEMPT - attempt:010d}/{node}"


def within_all(group: int, attempt: int, node: str, job: str) -> str:
    """Return an execution's place among all. The separator is a space because it sorts before every character of a
    name: `n1` comes before `n1-x`."""
    return f"{within_job(group, attempt, node)} {job}"


def parse_place(text: str) -> Key:
    """Return the key of the execution at a place from `within_all`."""
    group, attempt, names = text.split("/", 2)
    node, _, job = names.rpartition(" ")
    return job, _LAST_GROUP - int(group), _LAST_ATTEMPT - int(attempt), node


class HistoryKeys:
    """The keys of one keyspace's history. They are not under the prefix of the keyspace, because servers watch that."""

    def __init__(self, keyspace: str) -> None:
        root = f"{keyspace}:history/"
        self.writer = f"{root}writer"
        """The writer's mark, changed by each writer that takes over."""
        self.totals = f"{root}totals"
        """The number of records in each state."""
        self.days = f"{root}days/"
        """Prefix of the counters of each day."""
        self.longest_counter = len(max(self.writer, self.totals, self.days, key=len).encode())
        """The most bytes in one of these three."""
        self.merge_limits = f"{root}folded/"
        """Prefix of each job's merge limit (see `Tables`)."""
        self.records = f"{root}runs/"
        """Prefix of all records, ordered by job."""
        self.figures = f"{root}figures/"
        """Prefix of each job's figures."""
        self._outputs = f"{root}output/"
        self._states = f"{root}states/"
        self._nodes = f"{root}nodes/"
        self._external = f"{root}external/"

    def of_job(self, job: str) -> str:
        """Return the prefix of the job's records, newest first."""
        return f"{self.records}{job}/"

    def record(self, key: Key) -> str:
        return self.of_job(key[0]) + within_job(*key[1:])

    def output(self, key: Key) -> str:
        return f"{self._outputs}{key[0]}/{within_job(*key[1:])}"

    def in_state(self, state: State, node: str | None) -> str:
        """Return the prefix of the places of all executions in `state` (on `node`, if given), newest first."""
        return f"{self._states}{state}/" if node is None else f"{self._nodes}{node}/{state}/"

    def indexed(self, execution: Execution) -> set[str]:
        """Return the index keys that find the execution without its job."""
        group, attempt, node = execution.key[1:]
        place = within_all(group, attempt, node, execution.job)
        prefixes = {self.in_state(execution.state, among) for among in (None, node)}
        if execution.reported:
            prefixes.add(self.external(execution.reported))
        return {prefix + place for prefix in prefixes}

    def external(self, id: str) -> str:
        """Return the prefix of the places of all executions that have this id in the system that ran them."""
        return f"{self._external}{quote(id, safe='')}/"

    def job_of(self, key: str) -> str:
        """Return the job in the key of a record."""
        return key[len(self.records) :].partition("/")[0]


# ---- The records of one job in a key-value store, and a summary of them for retention. No I/O.

Change = tuple[Execution | None, Execution | None]
"""(old, new) record. None means no record."""
Step = Sequence[Change]
"""Changes that must be in the same commit."""


class Summary:
    """A job's groups, oldest first: those that ran, and the unmerged ones that did not."""

    __slots__ = ("_due", "_settled", "idle", "oldest_end", "ran")

    def __init__(self) -> None:
        self._settled: Retention | None = None
        self._due: int | None = None
        self.ran = array("q")
        self.idle = array("q")
        self.oldest_end: int | None = None
        """A time (ns) before which no record ended. The record that ended then may be deleted."""

    def add(self, execution: Execution, merge_limit: int) -> None:
        """Add a new or changed record."""
        self._settled = None
        end = ended(execution)
        if end is not None and (self.oldest_end is None or end < self.oldest_end):
            self.oldest_end = end
        if execution.state.ran:
            _include(self.ran, execution.group)
        elif execution.group > merge_limit:
            _include(self.idle, execution.group)

    def settle(self, policy: Retention, due: int | None) -> None:
        """Remember that `policy` keeps all records until `due` (ns), when the first one becomes too old."""
        self._settled = policy
        self._due = due

    def exceeds(self, policy: Retention, now: int) -> bool:
        """Whether there may be records that `policy` does not keep."""
        if self._settled == policy:
            return self._due is not None and self._due < now
        return len(self.ran) > policy.count or self.needs_records(policy, now)

    def needs_records(self, policy: Retention, now: int) -> bool:
        """Whether deciding what to delete needs the records. If not, only the oldest runs are deleted."""
        if (policy.size, policy.failed_count, policy.failed_age) != (None, None, None):
            return True
        before = None if policy.age is None else now - policy.age
        return len(self.idle) > policy.count or (
            before is not None and self.oldest_end is not None and self.oldest_end < before
        )


class JobRecords:
    """All records of a job. Skipped or missed fires up to the merge limit are merged with their neighbours."""

    def __init__(self, records: Iterable[Execution], merge_limit: int) -> None:
        self._records = sorted(records, key=_order)
        self.merge_limit = merge_limit

    def __len__(self) -> int:
        return len(self._records)

    def oldest_first(self) -> list[Execution]:
        return self._records[::-1]

    def summary(self) -> Summary:
        summary = Summary()
        for record in reversed(self._records):
            summary.add(record, self.merge_limit)
        return summary

    def record(self, new: Execution) -> list[Step]:
        """Add a record by the rules of `History.write`. Return the changes."""
        old = next((known for known in self._records if known.key == new.key), None)
        if old is not None and keeps(old, new):
            return []
        if old is None and not new.state.ran and new.group <= self.merge_limit:
            before = (known for known in self._records if known.state is new.state and known.group < new.group)
            newest = next(before, None)
            if newest is not None and covers(newest, new):
                return []
        if old is not None:
            self._records.remove(old)
        insort(self._records, new, key=_order)
        return [[(old, new)], *self.merge()]

    def remove(self, records: Sequence[Execution]) -> list[Step]:
        """Remove records. Return the changes, without merging new neighbours."""
        gone = {record.key for record in records}
        self._records = [record for record in self._records if record.key not in gone]
        return [[(record, None)] for record in records]

    def merge(self) -> list[Step]:
        """Merge neighbouring fires up to the merge limit that did not run for the same reason. Return the changes."""
        steps: list[Step] = []
        kept: list[Execution] = []
        for newer in reversed(self._records):
            both = merged(kept[-1], newer) if kept and newer.group <= self.merge_limit else None
            if both is None:
                kept.append(newer)
            else:
                steps.append([(newer, None), (kept[-1], both)])
                kept[-1] = both
        self._records = kept[::-1]
        return steps


def _order(execution: Execution) -> tuple[int, int, str]:
    return (-execution.group, -execution.attempt, execution.node)


def _include(groups: array[int], group: int) -> None:
    at = bisect_left(groups, group)
    if at == len(groups) or groups[at] != group:
        groups.insert(at, group)
