"""The slots that single executions hold: in their run's rollout, and in concurrency groups that count for each node.

All of it is derived from the executions, so a new leader has the same view. It follows each change of a run, because
looking through a run on hundreds of nodes for each result would make a rollout's cost grow with their square."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from dkronpy.core.model.records import DEFAULT_GROUP_SLOTS
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, Reason
from dkronpy.core.planner.run import Run

type Line = tuple[str, str]
"""A concurrency group and a node."""


@dataclass(slots=True)
class RunSlots:
    """The executions of a run in flight whose nodes take turns."""

    waiting: dict[ExecutionKey, None] = field(default_factory=dict)
    active: set[ExecutionKey] = field(default_factory=set)
    """Those that hold a slot of the rollout: from the first dispatch to the end of the last retry."""
    failed: set[ExecutionKey] = field(default_factory=set)
    """The last attempts of the nodes that have failed."""
    has_stopped: bool = False


class SlotTable:
    def __init__(self, limits: Mapping[str, int]) -> None:
        self._limits = limits
        self._used = Counter[Line]()
        self.runs: dict[tuple[str, int], RunSlots] = {}
        self._rollouts: dict[str, dict[int, RunSlots]] = {}
        """Those of the `runs` that have a rollout, by job. They share its slots."""
        self.waiting: dict[Line, dict[ExecutionKey, None]] = {}
        self.runs_to_check: set[tuple[str, int]] = set()
        self.lines_to_check: dict[Line, None] = {}

    def add_run(self, run: Run) -> None:
        slots = self.runs[run.job, run.run_id] = RunSlots()
        if run.first.limits is not None and run.first.limits.at_once:
            self._rollouts.setdefault(run.job, {})[run.run_id] = slots
        run.on_change = self._note_change
        for execution in run.executions.values():
            self._note_change(run, None, execution)
            if execution.awaits_slot:
                self.lines_to_check |= dict.fromkeys(lines_of(execution))

    def end_run(self, run: Run) -> None:
        run.on_change = None
        del self.runs[run.job, run.run_id]
        self.runs_to_check.discard((run.job, run.run_id))
        if (rollouts := self._rollouts.get(run.job, {})).pop(run.run_id, None) and not rollouts:
            del self._rollouts[run.job]

    def check_rollouts(self, job: str) -> None:
        self.runs_to_check.update((job, run_id) for run_id, run in self._rollouts.get(job, {}).items() if run.waiting)

    def count_active(self, job: str) -> int:
        """Return how many slots of the job's rollout are taken."""
        return sum(len(run.active) for run in self._rollouts[job].values())

    def check_group(self, name: str) -> None:
        self.lines_to_check |= {line: None for line in self.waiting if line[0] == name}

    def has_room(self, line: Line) -> bool:
        return self._used[line] < self._limits.get(line[0], DEFAULT_GROUP_SLOTS)

    def find_crowded(self, groups: Collection[str], nodes: Sequence[str], needed: int) -> set[str]:
        """Return the nodes on which more executions hold or await a slot than on the `needed` ones with the fewest."""
        demand = {
            node: sum(self._used[group, node] + len(self.waiting.get((group, node), ())) for group in groups)
            for node in nodes
        }
        enough = max(sorted(demand.values())[:needed])
        return {node for node in nodes if demand[node] > enough}

    def _note_change(self, run: Run, old: Execution | None, new: Execution | None) -> None:
        progress = self.runs[run.job, run.run_id]
        if old is not None:
            self._forget(progress, old)
        if new is not None:
            self._count(progress, run, new)
        self.check_rollouts(run.job)

    def _count(self, progress: RunSlots, run: Run, execution: Execution) -> None:
        key = execution.key
        if execution.awaits_slot:
            progress.waiting[key] = None
        if execution.attempt > 1:
            progress.failed.discard(key._replace(attempt=key.attempt - 1, node=execution.retry_of or key.node))
        if execution.state.is_final:
            if _has_failed(execution) and not run.was_retried(execution):
                progress.failed.add(key)
            was_killed = execution.state is ExecutionState.KILLED and bool(execution.ended_by)
            progress.has_stopped |= was_killed or execution.reason == Reason.ROLLOUT_STOPPED
        elif execution.was_sent or execution.attempt > 1:
            progress.active.add(key)
        for line in lines_of(execution):
            if execution.awaits_slot:
                self.waiting.setdefault(line, {})[key] = None
            elif execution.occupies_node_slots:
                self._used[line] += 1

    def _forget(self, progress: RunSlots, execution: Execution) -> None:
        key = execution.key
        progress.waiting.pop(key, None)
        progress.active.discard(key)
        progress.failed.discard(key)
        for line in lines_of(execution):
            if execution.awaits_slot:
                del self.waiting[line][key]
                if not self.waiting[line]:
                    del self.waiting[line]
            elif execution.occupies_node_slots:
                self._used[line] -= 1
                if not self._used[line]:
                    del self._used[line]
                if line in self.waiting:
                    self.lines_to_check[line] = None


def lines_of(execution: Execution) -> Iterator[Line]:
    return ((group, execution.node) for group in execution.node_groups)


def _has_failed(execution: Execution) -> bool:
    return not execution.success and (execution.state.may_have_run or execution.attempt > 1)
