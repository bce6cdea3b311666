"""One try of a chain: its record, and the runs of its steps. Those stay in the store until it ends, and are its state.

So everything here can be worked out again by a new leader, and by a server that only reads."""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.chain_version import find_earlier_steps, find_later_steps
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.chain_record import ChainRecord, ChainStep
from dkronpy.core.model.runs.execution import (
    FIRE_TRIGGERS,
    Execution,
    ExecutionState,
    ParentRun,
    ParentStatus,
    Reason,
)
from dkronpy.core.model.runs.node_results import NodeResult
from dkronpy.core.planner.chains.conditions import step_status
from dkronpy.core.planner.chains.parent_runs import MAX_PARENT_RUNS_BYTES, as_parent_step
from dkronpy.core.planner.run import Run
from dkronpy.core.values.differences import json_size
from dkronpy.core.values.units import TimeNs
from dkronpy.util.plain_text import join_names

_FAILURES: Final = (ParentStatus.FAILED, ParentStatus.PARTIALLY_FAILED)
_STOPS: Final[dict[str, str]] = {
    Reason.CANCELLED: "",
    Reason.SUPERSEDED: "a rerun has taken its place",
    Reason.DELETED: "the chain was deleted",
    Reason.UNKNOWN_OUTCOME: "it may have gone on after the backup or with an older leader: check, and rerun it",
}


def fit_to_version(head: Job, run: Execution) -> Execution:
    """Return a rerun that keeps nothing which follows a repeated step. The chain may have changed while it waited."""
    start, version = run.start, head.version
    if run.origin is None or not (start.kept or start.nodes):
        return run
    kept = {each.job for each in start.kept}
    own = find_later_steps(version, (at for at, step in enumerate(version) if start.first in ("", step.job)))
    repeated = find_later_steps(version, (at for at in own if version[at].job not in kept))
    later = {version[at].job for at in repeated if not repeated.isdisjoint(version[at].after)}
    nodes = {name: choice for name, choice in start.nodes.items() if name not in later}
    start = replace(start, kept=tuple(each for each in start.kept if each.job not in later), nodes=nodes)
    return replace(run, origin=replace(run.origin, chain=replace(run.chain, start=start)))


def begin_record(head: Job, run: Execution) -> ChainRecord:
    """Return the record with which a run of the chain begins."""
    start = run.start
    positions = {step.job: position for position, step in enumerate(head.version)}
    kept = {each.job: each for each in start.kept if each.job in positions}
    left_out: set[int] = set()
    if start.first:
        first = [positions[start.first]] if start.first in positions else []
        left_out = {*positions.values()} - find_later_steps(head.version, first) - {positions[name] for name in kept}
    steps = [
        replace(step, run_id=kept[step.job].run_id, status=kept[step.job].status) if step.job in kept else step
        for step in head.version
    ]
    declared = {each.name for each in head.parameters}.union(*(entry.env for entry in head.schedules))
    variables = [name for name in run.env if name in declared or run.trigger in FIRE_TRIGGERS]
    return ChainRecord(
        tuple(steps), tuple(sorted(left_out)), tuple(sorted(positions[name] for name in kept)), tuple(variables)
    )


class Outcome(NamedTuple):
    """How the run of a chain ends, as the table in docs/reference/chains.md says."""

    state: ExecutionState
    reason: str = ""
    error: str = ""

    @property
    def word(self) -> str:
        return self.reason if self.reason == Reason.REJECTED else self.state.value


class ChainRun:
    def __init__(self, head: Run) -> None:
        self.head = head
        self.runs: dict[str, Run] = {}
        """The runs of the steps that have one in this try, by job."""
        self.is_recalled = False
        """Whether a node had already run a step, because the store has gone back to older data."""
        self.steps = self.record.steps
        self.positions = {step.job: position for position, step in enumerate(self.steps)}
        self.kept = {each.job: each for each in head.first.start.kept}
        self._statuses = {position: step.status for position, step in enumerate(self.steps) if step.status}
        self._unended = sorted({*range(len(self.steps))}.difference(self.record.left_out, self._statuses))
        self._data = {name: each.return_data for name, each in self.kept.items() if each.return_data}
        self._results = dict(self.kept)

    @property
    def key(self) -> tuple[str, int]:
        return self.head.job, self.head.run_id

    @property
    def record(self) -> ChainRecord:
        assert self.head.first.steps is not None, "the run has begun"
        return self.head.first.steps

    @property
    def first_position(self) -> int | None:
        """That of the step at which the run begins, unless the chain no longer has it."""
        first = self.head.first.start.first
        return self.positions.get(first) if first else 0

    def list_unended(self) -> Sequence[int]:
        """Return the positions of the steps that have yet to end."""
        unended: list[int] = []
        for position in self._unended:
            run = self.runs.get(self.steps[position].job)
            if run is None or not run.is_complete:
                unended.append(position)
                continue
            self._statuses[position] = step_status(run)
            if data := {each.node: each.return_data for each in run.node_results() if each.return_data}:
                self._data[run.job] = data
        self._unended = unended
        return unended

    def list_due(self) -> Iterator[int]:
        """Yield the positions of the steps that have no run yet, although all steps that they follow have ended."""
        unended = {*self.list_unended()}
        for position in self._unended:
            step = self.steps[position]
            if step.job not in self.runs and unended.isdisjoint(step.after):
                yield position

    def drop_step(self, position: int, status: str = ParentStatus.SKIPPED) -> ChainRecord:
        """End a step that gets no run, because its job is gone. Return the record that says so."""
        self._unended.remove(position)
        self._statuses[position] = status
        self.steps = (*self.steps[:position], replace(self.steps[position], status=status), *self.steps[position + 1 :])
        return replace(self.record, steps=self.steps)

    def count_ended(self) -> int:
        return len(self.steps) - len(self.list_unended())

    def list_executing(self) -> list[str]:
        """Return the steps that have started and not ended."""
        return [name for name, run in self.runs.items() if run.placeholder is None and not run.is_complete]

    def list_owed_handlers(self) -> list[str]:
        """Return the handlers that may yet have to run."""
        steps = (self.steps[position] for position in self.list_unended())
        return [step.job for step in steps if step.on]

    # ---- What a step gets.

    def list_parents(self, position: int, job_of: Callable[[Execution], Job | None]) -> list[ParentRun]:
        """Return the runs of the steps that a step follows, as far as they are part of this run."""
        parents: list[ParentRun] = []
        for step in (self.steps[each] for each in self.steps[position].after if each in self._statuses):
            if step.job not in self._results and (run := self.runs.get(step.job)) is not None:
                self._results[step.job] = as_parent_step(run, job_of(run.first) or Job(step.job))
            parents.append(self._results.get(step.job) or ParentRun(step.job, 0, status=step.status))
        return parents

    def list_passed_by(self, position: int) -> list[str]:
        """If the run begins at this step, return the earlier ones that have not succeeded with its values."""
        step, env = self.steps[position], self.head.env
        if step.on or any(self.steps[each].job in self.runs for each in step.after):
            return []
        earlier = (self.steps[each].job for each in sorted(find_earlier_steps(self.steps, position)))
        return [
            name
            for name in earlier
            if name not in self.kept
            or any(env.get(key, value) != value for key, value in self.kept[name].parameters.items())
        ]

    def ready_at(self, position: int) -> TimeNs:
        """Return when the last of the steps has ended that a step follows."""
        runs = (self.runs.get(self.steps[each].job) for each in self.steps[position].after)
        return max([self.head.first.started or 0, *(run.ended_at for run in runs if run is not None)])

    def find_last_nodes(self, position: int) -> tuple[str, ...]:
        """Return the nodes of the nearest earlier steps that have run."""
        nodes: set[str] = set()
        wanted = {*self.steps[position].after}
        for earlier in reversed(range(position)):
            if earlier in wanted and not (own := self._nodes_of(self.steps[earlier].job)):
                wanted.update(self.steps[earlier].after)
            elif earlier in wanted:
                nodes.update(own)
        return tuple(sorted(nodes))

    def _nodes_of(self, name: str) -> Sequence[str]:
        if name in self.runs:
            return self.runs[name].list_touched_nodes()
        shared = self.kept[name].chain.shared if name in self.kept else None
        return () if shared is None else shared.nodes

    def with_earlier_data(self, execution: Execution) -> Execution:
        """Return an execution of a step with the return data of the steps before its parents, and with their labels."""
        origin, shared, position = execution.origin, execution.shared, self.positions.get(execution.job)
        if origin is None or shared is None or position is None:
            return execution
        self.list_unended()
        parents = {*self.steps[position].after}
        earlier = find_earlier_steps(self.steps, position) - parents if self._data else ()
        having = [step for each in sorted(earlier) if (step := self.steps[each]).job in self._data]
        labels = {step.job: step.label for step in (*having, *map(self.steps.__getitem__, parents))}
        shared = replace(shared, data=shared.data | {step.job: self._data[step.job] for step in having}, labels=labels)
        return replace(execution, origin=replace(origin, chain=replace(execution.chain, shared=shared)))

    # ---- The end.

    def find_outcome(self) -> Outcome:
        """Return how the run ends, judged by the steps that have ended."""
        self.list_unended()
        if stop := self.record.stop:
            state = ExecutionState.LOST if stop == Reason.UNKNOWN_OUTCOME else ExecutionState.KILLED
            return Outcome(state, stop, _STOPS[stop])
        if failed := self._list_with(*_FAILURES):
            return Outcome(ExecutionState.FAILED, error=f"{join_names(failed)} did not succeed")
        skipped = self._list_with(ParentStatus.SKIPPED)
        for run in filter(None, map(self.runs.get, skipped)):
            if run.first.reason == Reason.REJECTED:
                return Outcome(ExecutionState.KILLED, Reason.REJECTED, f"{run.job}: {run.first.error}")
        if undone := skipped or self._list_with(ParentStatus.BLOCKED):
            return Outcome(ExecutionState.FAILED, error=f"{join_names(undone)} did not run")
        has_worked = any(self._statuses.get(position) == ParentStatus.SUCCESS for position in self._list_last())
        return Outcome(ExecutionState.SUCCESS, "" if has_worked else Reason.NOTHING_TO_DO)

    def _list_with(self, *statuses: str) -> list[str]:
        return [self.steps[position].job for position, status in sorted(self._statuses.items()) if status in statuses]

    def _list_last(self) -> list[int]:
        """Return the positions of the steps with which the chain's work ends."""
        own = {position: self.steps[position] for position in range(len(self.steps))}
        for position in self.record.left_out:
            del own[position]
        main = {position: step for position, step in own.items() if step.is_main} or own
        followed = {parent for step in main.values() for parent in step.after}
        return [position for position in main if position not in followed]

    def summarize(self) -> ChainRecord:
        """Return the final record. All steps must have ended."""
        steps = [
            replace(step, run_id=self.runs[step.job].run_id, status=self._statuses[position])
            if step.job in self.runs
            else step
            for position, step in enumerate(self.steps)
        ]
        results = _merge_results([each for at in self._list_last() for each in self._list_results(steps[at])])
        return replace(self.record, steps=tuple(steps), results=results)

    def _list_results(self, step: ChainStep) -> list[NodeResult]:
        if (run := self.runs.get(step.job)) is not None:
            results = run.node_results()
        else:
            kept = self.kept.get(step.job) or ParentRun(step.job, 0)
            archives = {archive.node: archive for archive in kept.files}
            nodes = dict.fromkeys((*self._nodes_of(step.job), *archives))
            results = [NodeResult(node, True, kept.return_data.get(node, ""), archives.get(node)) for node in nodes]
        return [replace(each, archive=each.archive and replace(each.archive, job=step.job)) for each in results]


def _merge_results(results: Sequence[NodeResult]) -> tuple[NodeResult, ...]:
    """Return the results of several steps, with all data of a node in each of its results. If they don't fit into a
    record, return one without a node, which stands for their loss."""
    by_node: dict[str, list[str]] = {}
    for result in results:
        if result.return_data:
            by_node.setdefault(result.node, []).append(result.return_data)
    data = {node: _merge_data(texts) for node, texts in by_node.items()}
    merged = tuple(dict.fromkeys(replace(each, return_data=data.get(each.node, "")) for each in results))
    return merged if json_size(merged) <= 2 * MAX_PARENT_RUNS_BYTES else (NodeResult("", False),)


def _merge_data(texts: Sequence[str]) -> str:
    """Return the keys of these JSON objects in one, without those on whose value they differ."""
    if len({*texts}) == 1:
        return texts[0]
    values: dict[str, set[bytes]] = {}
    for text in texts:
        pairs = msgspec.json.decode(text, type=dict[str, msgspec.Raw]) if text.startswith("{") else {}
        for key, value in pairs.items():
            values.setdefault(key, set()).add(bytes(value))
    agreed: dict[str, Any] = {key: msgspec.Raw(each.pop()) for key, each in values.items() if len(each) == 1}
    return msgspec.json.encode(agreed).decode()
