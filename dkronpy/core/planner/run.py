"""A run as the planner sees it: all executions, on all nodes and with all retries, that were started together.

A run must fit into one record of the store, so this module also tracks the record's size."""

import itertools
from collections.abc import Callable, Iterable, Sequence
from itertools import compress, count
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.job_state import JobStatus
from dkronpy.core.model.records import RunPart, RunRecord
from dkronpy.core.model.runs.execution import USER_TRIGGERS, Execution, ExecutionKey, ExecutionState, Reason
from dkronpy.core.model.runs.node_results import NodeResult
from dkronpy.core.options.checks import CheckStatus, worst_status
from dkronpy.core.planner.stored_executions import StoredExecutions
from dkronpy.core.values.units import TimeNs

MAX_EXECUTIONS_PER_RUN: Final = 700
MAX_DETAILED_RECORD_BYTES: Final = 230_000
"""A larger record leaves out the details of results."""
_MAX_RECORD_BYTES: Final = 240_000
"""The limit for a record without details. The largest commit that can contain it still fits into every store."""
_DEPENDENT_NAME_BYTES: Final = 70

_NO_KEYS = frozenset[ExecutionKey]()
_encode: Final = msgspec.json.Encoder().encode


class Run:
    """The executions of one run. `run_id` identifies the run within its job."""

    __slots__ = (
        "_brief",
        "_detailed",
        "_shared_size",
        "archived",
        "concurrency_group",
        "dependents",
        "env",
        "executions",
        "external",
        "first",
        "is_in_open_chain",
        "job",
        "on_change",
        "origin",
        "reports_sent",
        "run_id",
        "stamp",
        "unwritten",
    )  # fmt: skip

    def __init__(self, executions: Iterable[Execution], dependents: tuple[str, ...] = ()) -> None:
        self.executions: dict[ExecutionKey, Execution] = {execution.key: execution for execution in executions}
        self.first = first = self._find_first()
        """The first execution, for the fields that all executions of a run share, and for the outcome of a run
        that took place nowhere. So it is not an excused one."""
        self.job = first.job
        self.run_id = first.run_id
        self.env = first.env
        self.origin = first.origin
        self._shared_size = len(_encode((first.env, first.origin)))
        self._detailed = StoredExecutions(self.executions.items())
        self._brief: StoredExecutions | None = None
        self.dependents = dependents
        """The dependent jobs that have yet to be triggered."""
        self.concurrency_group = first.concurrency_group
        self.external = first.reason == Reason.NO_REPORT or first.reported != ""
        """Whether another scheduler starts the run. `external_runs.py` then removes it from the store."""
        self.is_in_open_chain = False
        """Whether this is the run of a step, which stays in the store until that of its chain has ended."""
        self.archived: set[ExecutionKey] = set()
        """Executions whose result is in the history."""
        self.reports_sent = _NO_KEYS
        """Executions whose reports were delivered or given up."""
        self.stamp = 0
        """That of its stored record, while changes may be written as parts."""
        self.unwritten: dict[ExecutionKey, None] = {}
        """With a `stamp`, the executions that have changed since the last write."""
        self.on_change: Callable[[Run, Execution | None, Execution | None], None] | None = None
        """Is called with the old and the new record of each execution that changes."""

    def _find_first(self) -> Execution:
        first = next(iter(self.executions.values()))
        return (
            next((each for each in self.executions.values() if not each.is_excused), first) if first.reason else first
        )

    @property
    def record(self) -> RunRecord:
        """The run as the store keeps it. A very large record omits the details of results. They are only lost if the
        leader changes before the history has them."""
        executions = tuple(self._stored().executions.values())
        if not self.reports_sent:
            return RunRecord(executions, self.env, self.origin, self.dependents, (), self.stamp)
        sent = tuple(compress(count(), map(self.reports_sent.__contains__, self.executions)))
        return RunRecord(executions, self.env, self.origin, self.dependents, sent, self.stamp)

    def part(self, key: ExecutionKey) -> RunPart:
        return RunPart(self.stamp, self._stored().executions[key], key in self.reports_sent)

    def encode(self, record: RunRecord) -> bytes:
        """Return the JSON of the current `record`."""
        return _encode(replace(record, executions=tuple(self._stored().encoded.values())))

    def _stored(self) -> StoredExecutions:
        if self.size <= MAX_DETAILED_RECORD_BYTES:
            return self._detailed
        if self._brief is None:
            self._brief = StoredExecutions(self.executions.items(), is_brief=True)
        return self._brief

    @property
    def size(self) -> int:
        """The size of the record in bytes."""
        return self._shared_size + self._detailed.size + _DEPENDENT_NAME_BYTES * len(self.dependents)

    @property
    def is_full(self) -> bool:
        """Whether the record has no room for another execution."""
        if len(self.executions) < MAX_EXECUTIONS_PER_RUN and self.size <= MAX_DETAILED_RECORD_BYTES:
            return False
        return len(self.executions) >= max_executions_for(self.first, [key.node for key in self.executions])

    @property
    def placeholder(self) -> Execution | None:
        """The record that stands for the run while it is queued; None once it has started or been given up."""
        return self.first if self.first.is_waiting else None

    @property
    def is_complete(self) -> bool:
        """Whether every execution has ended and no retry is left."""
        # The last ones of a rollout end last.
        for execution in reversed(self.executions.values()):  # noqa: SIM110  # faster than all(), on a hot path
            if not execution.state.is_final:
                return False
        return True

    @property
    def may_have_run(self) -> bool:
        """Whether any execution was neither skipped nor missed."""
        return self.first.state.may_have_run or any(each.state.may_have_run for each in self.executions.values())

    @property
    def is_user_triggered(self) -> bool:
        return self.first.trigger in USER_TRIGGERS

    @property
    def succeeded(self) -> bool:
        """Whether the run has ended, and every node succeeded on its last attempt."""
        return self.is_complete and self.may_have_run and self.status() is JobStatus.SUCCESS

    @property
    def has_failed(self) -> bool:
        """Whether a complete run has not succeeded, or should have taken place and did not."""
        return not self.succeeded if self.may_have_run else self.first.should_have_run

    @property
    def is_fully_archived(self) -> bool:
        """Whether the run has ended, the history holds all of it, and its reports and dependent jobs are handled."""
        return len(self.archived) == len(self.executions) and self.is_complete and not self.dependents

    @property
    def may_leave_store(self) -> bool:
        """Whether the run isn't needed in the store any more."""
        return self.is_fully_archived and not (self.external or self.is_in_open_chain)

    @property
    def decided_at(self) -> TimeNs:
        """When the leader created the run. For a cancelled trigger, that is before the time in `run_id`."""
        return self.first.decided

    @property
    def ended_at(self) -> TimeNs:
        """When the last execution ended; 0 while none has."""
        return max(execution.finished or 0 for execution in self.executions.values())

    @property
    def returned_chars(self) -> int:
        """The number of characters of data that the last attempts have returned."""
        return sum([len(execution.return_data) for execution in self.last_attempts()])

    @property
    def nodes(self) -> set[str]:
        """The nodes that have or had the run."""
        return {key.node for key in self.used_keys} | {each.retry_of for each in self.executions.values()} - {""}

    @property
    def excused(self) -> list[Execution]:
        """The records of the nodes that were gone before their turn."""
        return [each for each in self.executions.values() if each.is_excused]

    @property
    def drained_nodes(self) -> list[str]:
        """The nodes that the run has left out, because they were drained when it began."""
        return [node for each in self.executions.values() for node in each.drained_nodes]

    @property
    def used_keys(self) -> set[ExecutionKey]:
        """The keys of the run's executions, including the dispatches that nodes have declined."""
        declined = {
            key._replace(node=each.node) for key, execution in self.executions.items() for each in execution.declined
        }
        return declined.union(self.executions)

    def put(self, execution: Execution) -> None:
        key = execution.key
        old = self.executions.get(key)
        self._detailed.put(key, execution)
        if self._brief is not None:
            self._brief.put(key, execution)
        self.executions[key] = execution
        if self.stamp:
            self.unwritten[key] = None
        self.first = self._find_first()
        self.archived.discard(key)
        if key in self.reports_sent and (old is None or old.without_details != execution.without_details):
            self.reports_sent -= {key}
        if self.on_change is not None:
            self.on_change(self, old, execution)

    def mark_reported(self, result: Execution) -> None:
        """Note that the reports of a result are done, unless another result has replaced it meanwhile."""
        current = self.executions.get(result.key)
        if current is not None and current.without_details == result.without_details:
            self.reports_sent |= {result.key}
            if self.stamp:
                self.unwritten[result.key] = None

    def remove(self, key: ExecutionKey) -> None:
        old = self.executions.pop(key)
        self.stamp = 0  # No part can say this.
        self._detailed.remove(key)
        if self._brief is not None:
            self._brief.remove(key)
        self.first = self._find_first() if self.executions else self.first
        self.archived.discard(key)
        self.reports_sent -= {key}
        if self.on_change is not None:
            self.on_change(self, old, None)

    def drop_retried_executions(self) -> None:
        """Remove executions that the history holds and that a later attempt has replaced, oldest first."""
        moved = any(execution.retry_of for execution in self.executions.values())
        replaced = self.archived - {execution.key for execution in (*self.last_attempts(), *self.excused)}
        for key in sorted(replaced, key=lambda key: key.attempt):
            job, run_id, attempt, node = key
            if attempt > 1 and (moved or ExecutionKey(job, run_id, attempt - 1, node) in self.executions):
                continue  # Keep the key, so that a retry from another node can't use it again.
            self.remove(key)

    def last_attempts(self) -> list[Execution]:
        """Return the attempts that decide the outcome: the newest on each node, except the `excused`. A retry on
        another node replaces the attempt it repeats."""
        if len(self.executions) == 1:  # This is nearly always the case.
            return [*self.executions.values()]
        ordered = sorted(self.executions.values(), key=lambda execution: execution.attempt)
        retried = {(each.attempt - 1, each.retry_of or each.node) for each in ordered if each.attempt > 1}
        return [each for each in ordered if (each.attempt, each.node) not in retried and not each.is_excused]

    def node_results(self) -> list[NodeResult]:
        """Return the result on each node, sorted by node. For a rerun, that includes the nodes that it left out.
        A chain has those of its last steps."""
        if self.first.steps is not None:
            return [result for result in self.first.steps.results if result.node]
        own = [
            NodeResult(e.node, e.success, e.return_data, e.archive, e.reason == Reason.NOTHING_TO_DO)
            for e in self.last_attempts()
            if e.node
        ]
        return sorted((*own, *(() if self.origin is None else self.origin.kept)), key=lambda result: result.node)

    def list_touched_nodes(self) -> list[str]:
        """Return the nodes on which it may have done anything, or on which a success that it keeps has."""
        own = (
            each.node
            for each in self.executions.values()
            if each.state.may_have_run and (each.started or each.was_sent or each.success)
        )
        kept = (result.node for result in (self.origin.kept if self.origin else ()) if result.success)
        return sorted({*own, *kept} - {""})

    def was_retried(self, execution: Execution) -> bool:
        """Return whether a later attempt replaces the execution."""
        replaced = execution.attempt + 1, execution.node
        return not execution.success and any(
            (other.attempt, other.retry_of or other.node) == replaced for other in self.executions.values()
        )

    def status(self) -> JobStatus:
        """Return how the run ended, judged by the last attempt on each node, including those that a rerun left out."""
        succeeded = [execution.success for execution in self.last_attempts()]
        if self.origin is not None:
            succeeded += [result.success for result in self.origin.kept]
        if all(succeeded):
            return JobStatus.SUCCESS
        return JobStatus.PARTIALLY_FAILED if any(succeeded) else JobStatus.FAILED

    def worst_check_status(self) -> CheckStatus:
        return worst_status([execution.check for execution in self.last_attempts()])


def max_executions_for(run: Execution, nodes: Iterable[str]) -> int:
    """Return how many executions on these nodes fit into one record. `run` is a sample execution of the run."""
    longest = max(nodes, key=lambda node: len(node.encode()))
    now = run.decided
    largest = replace(
        run.without_details,
        attempt=100,
        node=longest,
        state=ExecutionState.TIMED_OUT,
        not_before=now,
        started=now,
        finished=now,
        exit_code=255,
        output_size=1 << 30,
    )
    shared = len(_encode((run.env, run.origin)))
    size = StoredExecutions([(largest.key, largest)]).size
    return min(max(_MAX_RECORD_BYTES - shared, 0) // size, MAX_EXECUTIONS_PER_RUN)


def group_by_run(executions: Sequence[Execution]) -> list[list[Execution]]:
    """Divide executions, which are ordered by run, into runs."""
    return [list(run) for _, run in itertools.groupby(executions, key=lambda execution: execution.run_id)]
