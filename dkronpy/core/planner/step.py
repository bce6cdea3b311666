"""What goes into a plan, and the step that comes out."""

from __future__ import annotations

import math
from collections import deque
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec

from dkronpy.core.model.job import Edit, Job, JobState
from dkronpy.core.model.nodes.order import Ended, Inventory, Key, Kill, Order, Rejected, Started
from dkronpy.core.model.records import Backfill, Cursor, RunRecord, TriggerRecord
from dkronpy.core.model.runs.execution import Execution, Obstacle, Origin, Reason, State, Trigger
from dkronpy.core.model.runs.external_runs import HostReport
from dkronpy.core.planner.run import Run

# ---- What has happened since the last plan.
#
# The leader adds to the inbox at any time. Only `plan` takes from it, so jobs and runs on the board never change
# between two plans.


@dataclass(slots=True)
class Inbox:
    """What has happened, each kind in order of arrival."""

    # from users, through the store

    edits: deque[tuple[str, Edit]] = field(default_factory=deque[tuple[str, Edit]])
    states: deque[tuple[str, JobState]] = field(default_factory=deque[tuple[str, JobState]])
    """Counters that a restored job brings along, by job."""
    triggers: deque[tuple[str, int, TriggerRecord]] = field(default_factory=deque[tuple[str, int, TriggerRecord]])
    """Triggers as (job, group, record)."""
    reports: deque[tuple[str, str, HostReport]] = field(default_factory=deque[tuple[str, str, HostReport]])
    """What hosts have reported, as (job, id of the run, report)."""
    kills: deque[tuple[Key, str]] = field(default_factory=deque[tuple[Key, str]])
    """Executions to end, and who asked for that."""
    backfills: deque[tuple[str, Backfill | None]] = field(default_factory=deque[tuple[str, Backfill | None]])
    """Each job's backfill as it is now; None: it was deleted."""

    # from nodes

    inventories: deque[tuple[str, Inventory]] = field(default_factory=deque[tuple[str, Inventory]])
    """What each node has in its spool as a session begins."""
    started: dict[Key, Started] = field(default_factory=dict[Key, Started])
    ended: deque[Ended] = field(default_factory=deque[Ended])
    resend: dict[Key, None] = field(default_factory=dict[Key, None])
    """Orders that the node doesn't have and can't start any more: to be sent again."""

    # from the leader itself

    lost: deque[tuple[Key, str]] = field(default_factory=deque[tuple[Key, str]])
    """Executions whose result will never be known, with the reason."""
    stored: deque[Execution] = field(default_factory=deque[Execution])
    """Results as the history holds them, once their reports were delivered or given up."""
    reports_sent: set[Key] = field(default_factory=set[Key])
    """Those of them that had reports."""
    cleared: deque[tuple[str, int]] = field(default_factory=deque[tuple[str, int]])
    """Jobs whose history was deleted on request, up to a time (ns)."""
    purged: deque[str] = field(default_factory=deque[str])
    """Deleted jobs whose history, edits and links are gone."""

    def reject(self, message: Rejected, now: int) -> None:
        """A node did not start an order and never will. The attempt failed, unless the order may be sent again."""
        if message.again:
            self.resend[message.key] = None
        else:
            self.ended.append(Ended(message.key, State.FAILED, None, now, error=message.reason))


# ---- The decision on a fire or trigger: whether it may run.


class Decision(msgspec.Struct, frozen=True):
    """A fire of `job` at `fire` (ns), or a trigger for that time. With a `reason`, it does not run."""

    job: Job
    fire: int
    trigger: Trigger = Trigger.SCHEDULE
    reason: Reason | None = None
    obstacle: Obstacle | None = None
    group: int | None = None
    """The run's group; None: the first free number from the fire's time on."""
    env: dict[str, str] = {}
    """The environment that the schedule or the trigger adds."""
    origin: Origin | None = None
    cancelled_by: str = ""
    last: int = 0
    """The last fire (ns) that this decision is for, if it is for several."""
    count: int = 1
    """The number of fires that this decision is for."""


# ---- A step: what the leader commits at once, and what it does after the commit.

MAX_SIZE: Final = 60_000
"""A step with this many bytes takes no further decision. One decision adds at most a large run, the states of its job
and its dependents, and a few small records. So every step fits into the 350 kB that every store accepts."""
_KEY_SIZE: Final = 150
"""The bytes of a long key."""

_NEW: Final = JobState()
_encode: Final = msgspec.json.Encoder().encode


class Dispatch(msgspec.Struct, frozen=True, gc=False):
    """An order, and the spool of the node that it is for."""

    order: Order
    spool: str


@dataclass(slots=True)
class Step:
    """The changed records, by key (None: deleted), then what follows the commit. One plan fills the step; after that it
    is only read. It takes decisions while there is `room` for `max_changes` records of `max_size` bytes.

    Its records overwrite those in the store. That is safe because only the leader writes them, guarded by the cursor's
    revision."""

    max_changes: int = 0
    max_size: int = MAX_SIZE
    max_run: float = math.inf
    """Results and orders of runs with more bytes have to wait."""
    runs: dict[tuple[str, int], RunRecord | None] = field(default_factory=dict)
    states: dict[str, JobState | None] = field(default_factory=dict)
    triggers: dict[tuple[str, int], TriggerRecord | None] = field(default_factory=dict)
    done: set[tuple[str, Any]] = field(default_factory=set[tuple[str, Any]])
    """Records of others that the leader has dealt with: to be deleted, as (kind, id)."""
    records: dict[tuple[str, str], Any] = field(default_factory=dict[tuple[str, str], Any])
    """The leader's records of any other kind, by (kind, id)."""
    cursor: Cursor | None = None
    orders: list[Dispatch] = field(default_factory=list)
    kills: list[Kill] = field(default_factory=list)
    results: list[tuple[Execution, Ended | None]] = field(default_factory=list)
    """Executions that have ended, with the node's report if there is one: to be written to the history."""
    late_reports: list[Ended] = field(default_factory=list)
    """Reports on executions that have left the store, or have gone to another node."""
    decided: list[Execution] = field(default_factory=list)
    """Fires and triggers that this step decides, as one execution of each run, for the metrics."""
    spent: list[str] = field(default_factory=list)
    """Ephemeral jobs that have succeeded: to be deleted."""
    purge: list[tuple[str, int]] = field(default_factory=list)
    """Deleted jobs whose history, edits and links are to be deleted up to a time (ns)."""
    former_states: dict[str, JobState] = field(default_factory=dict[str, JobState])
    """What the changed states were before this step."""
    _runs: dict[tuple[str, int], Run | None] = field(default_factory=dict[tuple[str, int], Run | None])
    """The changed runs, from which `seal` makes their records."""
    _sizes: dict[object, int] = field(default_factory=dict[object, int])
    """The bytes of the records, by key."""
    _size: int = 0
    _filled_by: object = None
    """The key of the record with which the step reached `max_size`."""

    @property
    def changes(self) -> int:
        return len(self._runs) + len(self.states) + len(self.triggers) + len(self.records) + len(self.done)

    @property
    def empty(self) -> bool:
        """Whether there is nothing to commit and nothing to do."""
        effects = self.orders or self.kills or self.results or self.late_reports or self.spent or self.purge
        return not (self.changes or effects or self.cursor)

    def room(self, changes: int, run: Run | None = None) -> bool:
        """Return whether the step can take a decision that changes this number of records. If the decision is about the
        `run` that has filled the step, the bytes don't matter, for that record has a limit of its own."""
        count = self.changes
        if count + changes > self.max_changes or (run is not None and run.size > self.max_run):
            return False
        filled = self._size + _KEY_SIZE * count >= self.max_size
        return not filled or (run is not None and (run.job, run.group) == self._filled_by)

    def put_run(self, run: Run) -> None:
        """Record the run as it is after the last decision."""
        key = (run.job, run.group)
        self._count(key, run.size)
        self._runs[key] = run

    def drop_run(self, job: str, group: int) -> None:
        """Delete the run's record."""
        self._runs[job, group] = None

    def put_state(self, name: str, state: JobState) -> None:
        """Record the job's state as it is now."""
        self._count(name, len(_encode(state)))
        self.states[name] = state

    def put_trigger(self, name: str, group: int, trigger: TriggerRecord) -> None:
        """Add a trigger."""
        self._count((name, group, ""), len(_encode(trigger)))
        self.triggers[name, group] = trigger

    def put(self, kind: str, id: str, record: object | None) -> None:
        """Write a record of any other kind, or with None delete it."""
        if record is not None:
            self._count((kind, id), len(_encode(record)))
        self.records[kind, id] = record

    def written(self, kind: str) -> dict[str, Any]:
        """Return the records of one kind that were given to `put`, by id."""
        return {id: record for (of, id), record in self.records.items() if of == kind}

    def seal(self) -> None:
        """Make the records of the runs, after all decisions."""
        for key, run in self._runs.items():
            self.runs[key] = None if run is None else run.record

    def _count(self, key: object, size: int) -> None:
        self._size += size - self._sizes.get(key, 0)
        self._sizes[key] = size
        if self._filled_by is None and self._size >= self.max_size:
            self._filled_by = key

    def set_state(self, states: dict[str, JobState], name: str, state: JobState) -> None:
        """Change the job's state on the board, and record it."""
        self.former_states.setdefault(name, states.get(name, _NEW))
        states[name] = state
        self.put_state(name, state)
