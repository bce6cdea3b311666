"""Runs, and the queue of those that wait."""

from __future__ import annotations

import heapq
from bisect import insort
from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

from dkronpy.core.model.job import Job, JobStatus
from dkronpy.core.model.nodes.order import Key
from dkronpy.core.model.records import ConcurrencyGroup, RunRecord
from dkronpy.core.model.runs.execution import BY_HAND, Execution, Reason, State
from dkronpy.core.options.checks import CheckStatus, worst
from dkronpy.core.values.units import SECOND

# ---- A run: all executions that one fire or trigger has started.

MAX_EXECUTIONS: Final = 700
"""The most executions that a run's record has room for."""
MAX_RECORD: Final = 230_000
"""A larger record (bytes) leaves out the details of results."""
_MAX_OUTLINE: Final = 240_000
"""The most bytes of such a record. The largest step that can contain it still fits into every store."""
_DEPENDENT: Final = 70
"""The bytes of a dependent job's name."""

_NO_REPORT = Reason.NO_REPORT.value
_NONE = frozenset[Key]()
_encode: Final = msgspec.json.Encoder().encode


class Run:
    """The executions of one run. `group` identifies the run within its job."""

    __slots__ = (
        "_size", "archived", "concurrency_group", "dependents", "env", "executions", "external", "group", "job",
        "origin", "reports_sent",
    )  # fmt: skip

    def __init__(self, executions: Iterable[Execution], dependents: tuple[str, ...] = ()) -> None:
        self.executions: dict[Key, Execution] = {execution.key: execution for execution in executions}
        first = next(iter(self.executions.values()))
        self.job = first.job
        self.group = first.group
        self.env = first.env
        self.origin = first.origin
        self._size = len(_encode((first.env, first.origin))) + sum(map(_size, self.executions.values()))
        self.dependents = dependents
        """Jobs that still have to learn how the run ended."""
        self.concurrency_group = first.concurrency_group
        self.external = first.reason == _NO_REPORT or first.reported != ""
        """Whether a host runs it, or should. Then `core/planner/external_runs.py` removes it from the store."""
        self.archived: set[Key] = set()
        """Executions whose result is in the history."""
        self.reports_sent = _NONE
        """Executions whose reports were delivered or given up."""

    @property
    def record(self) -> RunRecord:
        """The run as the store keeps it. Results on many nodes lack their details, which are only missing if another
        server takes the lead before the history has them."""
        executions = tuple(self.executions.values())
        if self.size > MAX_RECORD:
            executions = tuple(each.outline if each.state.final else each for each in executions)
        if self.env or self.origin is not None:
            executions = tuple(msgspec.structs.replace(execution, env={}, origin=None) for execution in executions)
        if not self.reports_sent:
            return RunRecord(executions, self.env, self.origin, self.dependents)
        sent = tuple(place for place, key in enumerate(self.executions) if key in self.reports_sent)
        return RunRecord(executions, self.env, self.origin, self.dependents, sent)

    @property
    def size(self) -> int:
        """The bytes of the record."""
        return self._size + _DEPENDENT * len(self.dependents)

    @property
    def full(self) -> bool:
        """Whether the record has no room for another execution."""
        if len(self.executions) < MAX_EXECUTIONS and self._size <= MAX_RECORD:
            return False
        first = next(iter(self.executions.values()))
        return len(self.executions) >= most_executions(first, [key[3] for key in self.executions])

    @property
    def placeholder(self) -> Execution | None:
        """The record that stands for the run while it is queued; None once it has started or been given up."""
        first = next(iter(self.executions.values()))
        return first if first.waits else None

    @property
    def complete(self) -> bool:
        """Whether every execution has ended and no retry is left."""
        for execution in self.executions.values():  # noqa: SIM110  # faster, and needed for every due fire
            if not execution.state.final:
                return False
        return True

    @property
    def ran(self) -> bool:
        """Whether anything was meant to run: false for a skipped or missed fire."""
        return any(execution.state.ran for execution in self.executions.values())

    @property
    def by_hand(self) -> bool:
        return next(iter(self.executions.values())).trigger in BY_HAND

    @property
    def succeeded(self) -> bool:
        """Whether the run has ended, and every node succeeded on its last attempt."""
        return self.complete and self.ran and self.status() is JobStatus.SUCCESS

    @property
    def archived_completely(self) -> bool:
        """Whether the run has ended, the history holds all of it, its reports were sent and its dependent jobs know."""
        return len(self.archived) == len(self.executions) and self.complete and not self.dependents

    @property
    def may_leave_store(self) -> bool:
        """Whether the run isn't needed in the store any more."""
        return self.archived_completely and not self.external

    @property
    def decided(self) -> int:
        """When (ns) the run was decided. For a cancelled trigger that is before the time in its group number."""
        return next(iter(self.executions.values())).decided

    @property
    def ended(self) -> int:
        """When (ns) the last execution ended; 0 while none has."""
        return max(execution.finished or 0 for execution in self.executions.values())

    @property
    def returned(self) -> int:
        """The number of characters of data that the last attempts have returned."""
        return sum([len(execution.return_data) for execution in self.last_attempts()])

    @property
    def nodes(self) -> set[str]:
        """The nodes that have or had the run."""
        return {key[3] for key in self.used_keys} | {each.retry_of for each in self.executions.values()} - {""}

    @property
    def used_keys(self) -> set[Key]:
        """The keys of its executions, and of the orders that nodes have declined."""
        executions = self.executions
        return {(*key[:3], each.node) for key, one in executions.items() for each in one.declined}.union(executions)

    def put(self, execution: Execution) -> None:
        """Add or replace an execution."""
        key = execution.key
        old = self.executions.get(key)
        if old is not None:
            self._size -= _size(old)
        self._size += _size(execution)
        self.executions[key] = execution
        self.archived.discard(key)
        if key in self.reports_sent and (old is None or old.outline != execution.outline):
            self.reports_sent -= {key}

    def remove(self, key: Key) -> None:
        """Remove an execution."""
        self._size -= _size(self.executions.pop(key))
        self.archived.discard(key)
        self.reports_sent -= {key}

    def forget_replaced(self) -> None:
        """Remove executions that the history holds and that a later attempt has replaced, oldest first."""
        moved = any(execution.retry_of for execution in self.executions.values())
        replaced = self.archived - {execution.key for execution in self.last_attempts()}
        for key in sorted(replaced, key=lambda key: key[2]):
            job, group, attempt, node = key
            if attempt > 1 and (moved or (job, group, attempt - 1, node) in self.executions):
                continue  # a retry from another node must not get this key again
            self.remove(key)

    def last_attempts(self) -> list[Execution]:
        """Return the newest attempt on each node. A retry on another node replaces the attempt it repeats."""
        if len(self.executions) == 1:  # nearly always
            return [*self.executions.values()]
        ordered = sorted(self.executions.values(), key=lambda execution: execution.attempt)
        retried = {(e.attempt - 1, e.retry_of or e.node) for e in ordered if e.attempt > 1}
        return [e for e in ordered if (e.attempt, e.node) not in retried]

    def retried(self, execution: Execution) -> bool:
        """Whether a later attempt replaces this one."""
        replaced = execution.attempt + 1, execution.node
        return not execution.success and any(
            (other.attempt, other.retry_of or other.node) == replaced for other in self.executions.values()
        )

    def status(self) -> JobStatus:
        """Return how the run ended, judged by the last attempt on each node."""
        succeeded = [execution.success for execution in self.last_attempts()]
        if all(succeeded):
            return JobStatus.SUCCESS
        return JobStatus.PARTIALLY_FAILED if any(succeeded) else JobStatus.FAILED

    def check(self) -> CheckStatus:
        """Return the worst status that the last attempts of a check found."""
        return worst([execution.check for execution in self.last_attempts()])


def most_executions(run: Execution, nodes: Iterable[str]) -> int:
    """Return how many executions on such nodes fit into the record of a run. `run` is one of them, or stands for
    them."""
    longest = max(nodes, key=lambda node: len(node.encode()))
    now = run.decided
    largest = msgspec.structs.replace(
        run.outline,
        attempt=100,
        node=longest,
        state=State.TIMED_OUT,
        not_before=now,
        started=now,
        finished=now,
        exit_code=255,
        output_size=1 << 30,
    )
    shared = len(_encode((run.env, run.origin)))
    return min(max(_MAX_OUTLINE - shared, 0) // _size(largest), MAX_EXECUTIONS)


def _size(execution: Execution) -> int:
    """Return the bytes of an execution in a run's record."""
    if execution.env or execution.origin is not None:
        execution = msgspec.structs.replace(execution, env={}, origin=None)
    return len(_encode(execution))


# ---- The queue of runs that can't start yet, and the places that runs take in concurrency groups.
#
# Both are derived from the runs in the store, so nothing leaks when a leader dies: a run is queued while it has only a
# placeholder, and takes a place while it is in flight and its executions name the concurrency group.

UNDEFINED = ConcurrencyGroup().max
"""How many runs a concurrency group allows if jobs name it but it isn't defined."""
AGING = 600 * SECOND
"""A run's priority rises by one for each such time (ns) in the queue, so that every run starts eventually."""


class RunQueue:
    """Queued runs and the places in concurrency groups. `by_job` has the group numbers of queued runs, oldest first."""

    def __init__(self, limits: Mapping[str, int]) -> None:
        self.limits = dict(limits)
        """How many runs each concurrency group allows."""
        self.by_job: dict[str, list[int]] = {}
        self.changed = True
        """Whether something has changed since the last plan that may let a queued run start."""
        self.deadlines: list[tuple[int, str, int]] = []
        """Until when (ns) runs wait for a node: a heap of (time, job, group). It may also hold runs that have left the
        queue."""
        self._without_node: dict[str, Job] = {}
        """Definitions of jobs whose oldest queued run found no node in the last attempt."""
        self._taken = Counter[str]()
        self._turns = 0
        self._last_turn: dict[str, int] = {}

    def add(self, job: str, group: int, deadline: int = 0) -> None:
        """Queue a run. It has a deadline (ns) only if it waits for a node."""
        insort(self.by_job.setdefault(job, []), group)
        if deadline:
            self.set_deadline(job, group, deadline)
        self._without_node.pop(job, None)
        self.changed = True

    def set_deadline(self, job: str, group: int, deadline: int) -> None:
        """Let a queued run wait for a node until then (ns)."""
        heapq.heappush(self.deadlines, (deadline, job, group))

    def remove(self, job: str, group: int) -> None:
        """Remove a run from the queue."""
        left = self.by_job[job]
        left.remove(group)
        self._without_node.pop(job, None)
        if not left:
            del self.by_job[job]
            self._last_turn.pop(job, None)
        self.changed = True

    def has_no_node(self, job: Job) -> None:
        """Skip the job's queued runs until the nodes, its queue or the job itself change."""
        self._without_node[job.name] = job

    def nodes_changed(self) -> None:
        """Try all queued runs again, because nodes have joined, left or changed."""
        self._without_node.clear()
        self.changed = True

    def candidates(self, jobs: Mapping[str, Job]) -> list[str]:
        """Return the jobs whose queued runs may be able to start. `jobs` has the current definitions."""
        if not self._without_node:
            return list(self.by_job)
        return [
            name
            for name in self.by_job
            if name not in self._without_node or self._without_node[name] is not jobs.get(name)
        ]

    def take(self, name: str) -> None:
        """Take a place in a concurrency group; "" is none."""
        if name:
            self._taken[name] += 1

    def release(self, name: str) -> None:
        """Free the place of a run that has ended, if it had one."""
        if name:
            self._taken[name] -= 1
        self.changed = self.changed or bool(self.by_job)

    def free(self, names: Iterable[str]) -> str | None:
        """Return the first of these concurrency groups that has a free place."""
        for name in names:
            if self._taken[name] < self.limits.get(name, UNDEFINED):
                return name
        return None

    def limit(self, name: str, places: int | None) -> None:
        """Set how many runs a concurrency group allows; None: it is no longer defined."""
        if places is None:
            self.limits.pop(name, None)
        else:
            self.limits[name] = places
        self.changed = True

    def note_turn(self, job: str) -> None:
        """Note that one of the job's runs starts. Other jobs of the same priority go before its next run."""
        self._turns += 1
        self._last_turn[job] = self._turns

    def rank(self, job: Job, now: int) -> tuple[int, int, int, str]:
        """Return the sort key of the job's oldest queued run. The smallest starts first: by priority, then the job
        whose last turn was longest ago, then the run that has waited longest."""
        first = self.by_job[job.name][0]
        return (-job.priority - max(now - first, 0) // AGING, self._last_turn.get(job.name, 0), first, job.name)
