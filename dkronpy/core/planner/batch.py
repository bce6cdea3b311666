"""The planner's input (`Inbox`) and its output (`Batch`), the decisions that the leader commits at once."""

import math
from collections import deque
from collections.abc import Mapping, MutableMapping
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Any, Final

import msgspec

from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.job_state import EMPTY_STATE, JobState
from dkronpy.core.model.nodes.messages import (
    Dispatch,
    DispatchRejected,
    ExecutionEnded,
    ExecutionStarted,
    Inventory,
    KillExecution,
)
from dkronpy.core.model.records import ApprovalAnswer, Backfill, Cursor, RunRecord, TriggerRecord
from dkronpy.core.model.runs.execution import (
    Execution,
    ExecutionKey,
    ExecutionState,
    Reason,
    ReasonDetails,
    Trigger,
    TriggerOrigin,
)
from dkronpy.core.model.runs.external_runs import HostReport
from dkronpy.core.planner.run import Run
from dkronpy.core.values.units import MILLISECOND, SECOND, DurationNs, TimeNs

_START_REPORT_DELAY_NS: Final = 100 * MILLISECOND
_BUSY_START_REPORT_DELAY_NS: Final = SECOND
_BUSY_FROM_STARTS: Final = 32


@dataclass(slots=True)
class Inbox:
    """The events since the last plan, each kind in order of arrival. The leader adds to the inbox at any time, but only
    `plan` takes from it, so the jobs and runs in the scheduler state never change between two plans."""

    # From users, through the store.

    edits: deque[tuple[str, Edit]] = field(default_factory=deque)
    states: deque[tuple[str, JobState]] = field(default_factory=deque)
    """The counters of jobs that were restored from a backup."""
    triggers: deque[tuple[str, int, TriggerRecord]] = field(default_factory=deque)
    """Triggers as (job, run_id, record)."""
    reports: deque[tuple[str, str, HostReport]] = field(default_factory=deque)
    """Hosts' reports about external runs, as (job, id of the run, report)."""
    kills: deque[tuple[ExecutionKey, str]] = field(default_factory=deque)
    """Executions to end, and who asked for that."""
    answers: deque[tuple[str, int, ApprovalAnswer]] = field(default_factory=deque)
    """Answers to runs that wait for approval, as (job, run_id, answer)."""
    backfills: deque[tuple[str, Backfill | None]] = field(default_factory=deque)
    """Each job's current backfill, or None if it was deleted."""

    # From nodes.

    inventories: deque[tuple[str, Inventory]] = field(default_factory=deque)
    """The executions that each node lists when it connects to the leader."""
    started: dict[ExecutionKey, ExecutionStarted] = field(default_factory=dict)
    ended: deque[ExecutionEnded] = field(default_factory=deque)
    resend: dict[ExecutionKey, None] = field(default_factory=dict)
    """An ordered set of the dispatches to send again, because their nodes don't have them."""

    # From the leader itself.

    lost: deque[tuple[ExecutionKey, str]] = field(default_factory=deque)
    """Executions whose result will never be known, with the reason."""
    archived: deque[Execution] = field(default_factory=deque)
    """Executions that the history holds, and whose reports (mails, webhooks) were delivered or given up."""
    cleared: deque[tuple[str, TimeNs]] = field(default_factory=deque)
    """Jobs whose history was deleted on request, up to a time."""
    purged: deque[tuple[str, TimeNs]] = field(default_factory=deque)
    """Deleted jobs whose history, edits and links are gone, up to a time."""

    @property
    def start_report_delay(self) -> DurationNs:
        """How long to hold back the report of a start. If the execution ends by then, one write records both. That is
        worth a longer wait when many executions start at once."""
        return _START_REPORT_DELAY_NS if len(self.started) < _BUSY_FROM_STARTS else _BUSY_START_REPORT_DELAY_NS

    def reject(self, message: DispatchRejected, now: TimeNs) -> None:
        """Note that a node will not start a dispatch. The attempt has failed, unless it may be sent again."""
        if message.again:
            self.resend[message.key] = None
        else:
            self.ended.append(ExecutionEnded(message.key, ExecutionState.FAILED, None, now, error=message.reason))


class Decision(msgspec.Struct, frozen=True):
    """The decision on a fire or trigger that is due at the time `fire`. With a `reason`, the job does not run."""

    job: Job
    fire: TimeNs
    trigger: Trigger = Trigger.SCHEDULE
    reason: Reason | None = None
    obstacle: ReasonDetails | None = None
    run_id: int | None = None
    """The run's id. With None, it is the first unused number from `fire` on."""
    env: dict[str, str] = {}
    """The environment that the schedule or the trigger adds."""
    origin: TriggerOrigin | None = None
    cancelled_by: str = ""
    last: TimeNs = 0
    """The last fire that this decision is for, if it is for several."""
    count: int = 1
    """The number of fires that this decision is for."""


MAX_BATCH_BYTES: Final = 60_000
"""A batch with this many bytes takes no further decision. One decision adds at most a large run, the states of its job
and its dependents, and a few small records. So every batch fits into the 350 kB that every store accepts."""
MAX_TICKETS_PER_BATCH: Final = 5000
"""Work on the fair queue may change no record, but planning blocks the event loop."""
_BYTES_PER_CHANGE: Final = 1000
"""A store that accepts more changes than others also accepts this many more bytes for each."""
_KEY_BYTES: Final = 150
"""A generous estimate of the size of a key in the store."""

_encode: Final = msgspec.json.Encoder().encode


def max_batch_bytes(max_changes: int) -> int:
    """Return the size at which a batch is full, for a store that takes this number of changes."""
    return max(MAX_BATCH_BYTES, _BYTES_PER_CHANGE * max_changes)


class Cost(IntEnum):
    """How many records a kind of decision usually changes."""

    RECORD = 1
    RUN = 2
    """A run and the state of its job."""
    REQUEST = 3
    """These, and the request, edit or trigger that has caused the decision."""
    RESULT = 4
    """These, and a record that follows from the run's end."""


class PendingDispatch(msgspec.Struct, frozen=True, gc=False):
    """A dispatch to send after the commit, and the id of the node's spool for which it is valid."""

    dispatch: Dispatch
    spool: str


@dataclass(slots=True)
class Batch:
    """The records to write (None deletes one), and the actions that follow the commit. One plan fills the batch, up to
    `max_changes` records and `max_bytes`. After that, the batch is only read.

    The records overwrite those in the store. That is safe because only the leader writes them, in a commit that is
    conditional on the revision of its `cursor` record."""

    max_changes: int = 0
    max_bytes: int = MAX_BATCH_BYTES
    max_run_bytes: float = math.inf
    """The results and dispatches of runs with larger records have to wait for another batch."""
    runs: dict[tuple[str, int], RunRecord | None] = field(default_factory=dict)
    encoded_runs: dict[tuple[str, int], bytes] = field(default_factory=dict)
    states: dict[str, JobState | None] = field(default_factory=dict)
    triggers: dict[tuple[str, int], TriggerRecord | None] = field(default_factory=dict)
    handled_requests: set[tuple[str, Any]] = field(default_factory=set)
    """The stored requests that the leader has handled and now deletes, as (kind, id)."""
    records: dict[tuple[str, Any], Any] = field(default_factory=dict)
    """The leader's records of any other kind, by (kind, id)."""
    cursor: Cursor | None = None
    dispatches: list[PendingDispatch] = field(default_factory=list)
    kills: list[KillExecution] = field(default_factory=list)
    results: list[tuple[Execution, ExecutionEnded | None]] = field(default_factory=list)
    """Finished executions to write to the history, each with the node's report if there is one."""
    repeated_results: list[tuple[Execution, ExecutionEnded]] = field(default_factory=list)
    """Results that a node has sent again. The history may still lack them, but they have already been counted."""
    late_reports: list[ExecutionEnded] = field(default_factory=list)
    """Reports on executions that have left the store, or have gone to another node."""
    decided: list[Execution] = field(default_factory=list)
    """Fires and triggers that this batch decides, as one execution of each run, for the metrics."""
    finished_ephemeral_jobs: list[str] = field(default_factory=list)
    """Ephemeral jobs that have succeeded and are to be deleted."""
    retired: list[Job] = field(default_factory=list)
    """Retired steps and chains that no run needs any more, and that are to be deleted."""
    purge: list[tuple[str, TimeNs]] = field(default_factory=list)
    """Deleted jobs whose history, edits and links are to be deleted up to a time."""
    former_states: dict[str, JobState] = field(default_factory=dict)
    """What the changed states were before this batch."""
    changed_runs: dict[tuple[str, int], Run | None] = field(default_factory=dict)
    """The changed runs, from which `finalize` makes their records."""
    _sizes: dict[object, int] = field(default_factory=dict)
    """The bytes of the records, by key."""
    _size: int = 0
    _unmeasured_states: dict[str, JobState] = field(default_factory=dict)
    """One decision may change a state several times, so it is only encoded when its size is needed."""
    _encoded_states: dict[str, bytes] = field(default_factory=dict)
    _filled_by: Any = None
    """The key of the record with which the batch reached `max_bytes`."""

    @property
    def changes(self) -> int:
        return (
            len(self.changed_runs)
            + len(self.states)
            + len(self.triggers)
            + len(self.records)
            + len(self.handled_requests)
        )

    @property
    def is_empty(self) -> bool:
        """Whether there is nothing to commit and nothing to do."""
        has_messages = self.dispatches or self.kills or self.results or self.repeated_results or self.late_reports
        has_deletions = self.finished_ephemeral_jobs or self.retired or self.purge
        return not (self.changes or self.cursor or has_messages or has_deletions)

    def has_room(self, changes: int, run: Run | None = None) -> bool:
        """Return whether the batch can take a decision that changes this number of records. The byte limit does not
        apply to the `run` that has filled the batch, because a run's record has a limit of its own."""
        count = self.changes
        if count + changes > self.max_changes or (run is not None and run.size > self.max_run_bytes):
            return False
        if self._unmeasured_states:
            self._measure_states()
        filled = self._size + _KEY_BYTES * count >= self.max_bytes
        return not filled or (run is not None and (run.job, run.run_id) == self._filled_by)

    @property
    def is_closed(self) -> bool:
        """Whether the batch has no room for any result, not even for a further one of the run that has filled it."""
        run = self.changed_runs.get(self._filled_by)
        return not (
            self.has_room(Cost.RESULT) or (run is not None and not run.is_complete and self.has_room(Cost.RESULT, run))
        )

    def put_run(self, run: Run) -> None:
        """Mark the run as changed. Its record is made in `finalize`, so it includes later changes."""
        key = (run.job, run.run_id)
        self._track_size(key, run.size)
        self.changed_runs[key] = run

    def drop_run(self, job: str, run_id: int) -> None:
        self.changed_runs[job, run_id] = None

    def put_state(self, name: str, state: JobState) -> None:
        self.states[name] = state
        self._unmeasured_states[name] = state

    def put_trigger(self, name: str, run_id: int, trigger: TriggerRecord) -> None:
        self._track_size((name, run_id, ""), len(_encode(trigger)))
        self.triggers[name, run_id] = trigger

    def put(self, kind: str, id: object, record: object | None) -> None:
        """Write a record of any other kind, or with None delete it."""
        if record is not None:
            self._track_size((kind, id), len(_encode(record)))
        self.records[kind, id] = record

    def records_of_kind(self, kind: str) -> dict[Any, Any]:
        """Return the records of one kind that were given to `put`, by id."""
        return {id: record for (record_kind, id), record in self.records.items() if record_kind == kind}

    def finalize(self) -> None:
        """Make the records of the runs, after all decisions."""
        for key, run in self.changed_runs.items():
            if run is None:
                self.runs[key] = None
            else:
                self.runs[key] = record = run.record
                self.encoded_runs[key] = run.encode(record)

    def encoded_states(self) -> Mapping[str, bytes]:
        """Return the JSON of the states that were put, by job."""
        self._measure_states()
        return self._encoded_states

    def _measure_states(self) -> None:
        for name, state in self._unmeasured_states.items():
            encoded = self._encoded_states[name] = _encode(state)
            self._track_size(name, len(encoded))
        self._unmeasured_states.clear()

    def _track_size(self, key: object, size: int) -> None:
        self._size += size - self._sizes.get(key, 0)
        self._sizes[key] = size
        if self._filled_by is None and self._size >= self.max_bytes:
            self._filled_by = key

    def set_state(self, states: MutableMapping[str, JobState], name: str, state: JobState) -> None:
        """Change the job's state both in the scheduler's `states` and in this batch."""
        if name not in self.former_states:
            self.former_states[name] = states.get(name, EMPTY_STATE)
        states[name] = state
        self.put_state(name, state)
