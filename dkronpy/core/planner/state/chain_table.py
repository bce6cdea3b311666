"""The open runs of chains, and the replaced definitions of steps that they or their heads still name."""

import heapq
from collections.abc import Iterator, Mapping

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.chains.chain_run import ChainRun
from dkronpy.core.planner.run import Run
from dkronpy.core.values.units import TimeNs

type RunKey = tuple[str, int]


class ChainTable:
    def __init__(self, former_steps: Mapping[tuple[str, TimeNs], Job]) -> None:
        self._open: dict[str, dict[int, ChainRun]] = {}
        self.to_advance: dict[RunKey, None] = {}
        """The runs that may have something to do."""
        self.deadlines: list[tuple[TimeNs, RunKey]] = []
        """A heap of the times at which a step gives up waiting for a job outside its chain."""
        self.former_steps: dict[str, dict[tuple[str, TimeNs], Job]] = {}
        """The replaced definitions by chain, and by job and stamp."""
        self.to_tidy: dict[str, None] = {}
        """The chains that may have former or retired steps that nothing names any more."""
        for step in former_steps.values():
            self.keep(step)

    def keep(self, step: Job) -> None:
        self.former_steps.setdefault(step.chain, {})[step.name, step.stamp] = step
        self.to_tidy[step.chain] = None

    def get(self, name: str, run_id: int) -> ChainRun | None:
        runs = self._open.get(name)
        return None if runs is None else runs.get(run_id)

    def of_chain(self, name: str) -> Iterator[ChainRun]:
        return iter(self._open.get(name, {}).values())

    def of_step(self, execution: Execution) -> ChainRun | None:
        """Return the open run of a chain to which a step's execution belongs, if any."""
        shared = execution.shared if self._open else None
        return None if shared is None else self.get(shared.chain, shared.run_id)

    def with_earlier_data(self, execution: Execution) -> Execution:
        chain = self.of_step(execution)
        return execution if chain is None else chain.with_earlier_data(execution)

    def add_run(self, run: Run) -> None:
        """Note a run that has entered the store, or has left the queue. That of a chain comes before its steps'."""
        if run.first.steps is not None and not run.is_complete:
            self._open.setdefault(run.job, {})[run.run_id] = ChainRun(run)
            self.to_advance[run.job, run.run_id] = None
        elif (chain := self.of_step(run.first)) is not None:
            chain.runs[run.job] = run
            run.is_in_open_chain = True
            self.note_end(run)

    def note_end(self, run: Run) -> None:
        if (chain := self.of_step(run.first)) is not None and run.is_complete:
            chain.is_recalled |= any(each.is_recalled for each in run.executions.values())
            self.to_advance[chain.key] = None

    def note_change(self, name: str) -> None:
        """Have a chain looked at again, because it, one of its steps or a parent of those has changed."""
        self.to_advance |= dict.fromkeys((name, run_id) for run_id in self._open.get(name, ()))
        self.to_tidy[name] = None

    def take_due(self, now: TimeNs) -> None:
        while self.deadlines and self.deadlines[0][0] <= now:
            self.to_advance[heapq.heappop(self.deadlines)[1]] = None

    def close(self, chain: ChainRun) -> None:
        name, run_id = chain.key
        del self._open[name][run_id]
        if not self._open[name]:
            del self._open[name]
        self.to_tidy[name] = None
        for run in chain.runs.values():
            run.is_in_open_chain = False
