"""The leader's index of the runs in the store: waiting, in flight, or finished but not yet moved to the history."""

import heapq
from collections.abc import Iterator

from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState
from dkronpy.core.model.runs.trial import is_trial
from dkronpy.core.planner.admission.shares import Shares
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.state.run_queue import RunQueue
from dkronpy.core.planner.state.slots import SlotTable
from dkronpy.core.values.units import TimeNs


class RunTable(dict[tuple[str, int], Run]):
    """The runs by (job, run_id). Change the table only through the
    methods below, which keep the indexes and the queue in step with it."""

    def __init__(self, queue: RunQueue) -> None:
        super().__init__()
        self._queue = queue
        self._by_job: dict[str, set[int]] = {}
        self.in_flight: dict[str, set[int]] = {}
        """The run ids of the runs that have started and not ended, by job."""
        self.destinations = Shares()
        """The runs in flight, by `destination_of` their jobs."""
        self.waiting_dependents = Shares()
        """The runs of dependent jobs that have yet to start, by parent. They count from the start of its run."""
        self.trials: set[str] = set()
        """The names of the trials in flight."""
        self.retries: list[tuple[TimeNs, ExecutionKey]] = []
        """A heap of retries with the time at which they are due."""
        self.slots = SlotTable(queue.limits)

    @property
    def in_flight_count(self) -> int:
        return self.destinations.total

    def add_run(self, run: Run, destination: str, dependents: int) -> None:
        self[run.job, run.run_id] = run
        self._by_job.setdefault(run.job, set()).add(run.run_id)
        if (placeholder := run.placeholder) is not None and placeholder.awaits_approval:
            self._queue.add_unapproved(run.job, run.run_id, placeholder.deadline)
        elif placeholder is not None:
            self._queue.add(run.job, run.run_id, placeholder.deadline, for_past=placeholder.is_for_past)
        elif not run.is_complete:
            self.in_flight.setdefault(run.job, set()).add(run.run_id)
            self.destinations.put((run.job, run.run_id), destination)
            self.waiting_dependents.put((run.job, run.run_id), run.job, dependents)
            self._queue.acquire_slot(run.concurrency_group)
            if is_trial(run.job):
                self.trials.add(run.job)
            if run.first.limits is not None:
                self.slots.add_run(run)
        for key, execution in run.executions.items():
            if execution.state is ExecutionState.QUEUED and not (execution.is_waiting or execution.awaits_slot):
                heapq.heappush(self.retries, (execution.not_before, key))

    def end_run(self, run: Run) -> None:
        """Note that a run is no longer in flight, and free its slot in a concurrency group."""
        run_ids = self.in_flight.get(run.job)
        if run_ids is None or run.run_id not in run_ids:
            return
        self.destinations.remove((run.job, run.run_id))
        self.waiting_dependents.remove((run.job, run.run_id))
        self._queue.release_slot(run.concurrency_group)
        self._queue.check_again(run.job)
        if run.on_change is not None:
            self.slots.end_run(run)
        run_ids.discard(run.run_id)
        if not run_ids:
            del self.in_flight[run.job]
            self.trials.discard(run.job)

    def remove_run(self, job: str, run_id: int) -> None:
        """Forget a run that leaves the store."""
        del self[job, run_id]
        run_ids = self._by_job[job]
        run_ids.discard(run_id)
        if not run_ids:
            del self._by_job[job]

    def placeholder(self, job: str, run_id: int) -> Execution:
        """Return the execution without a node that stands for a queued run."""
        placeholder = self[job, run_id].placeholder
        assert placeholder is not None, "only runs with a placeholder are in the queue"
        return placeholder

    def queued(self, job: str) -> list[Execution]:
        return [self.placeholder(job, run_id) for run_id in self._queue.by_job.get(job, ())]

    def dequeue(self, placeholder: Execution) -> None:
        """Take a run from the queue because it starts. Its executions will replace the placeholder."""
        self._queue.remove(placeholder.job, placeholder.run_id)
        self.remove_run(placeholder.job, placeholder.run_id)

    def of_job(self, job: str) -> Iterator[Run]:
        return (self[job, run_id] for run_id in self._by_job.get(job, ()))

    def of_execution(self, key: ExecutionKey) -> Run | None:
        return self.get(key.run_key)

    def execution(self, key: ExecutionKey) -> Execution | None:
        run = self.get(key.run_key)
        return None if run is None else run.executions.get(key)

    def unfinished_successors(self, key: ExecutionKey) -> list[ExecutionKey]:
        """Return the unfinished executions that have taken the place of this one: its retries, and its attempt on
        another node after a decline. A trigger or a queued run (attempt 0) is succeeded by the whole run."""
        run = self.of_execution(key)
        if run is None or run.external:
            return []
        line = {(key.attempt, key.node)}
        successors: list[ExecutionKey] = []
        for each in sorted(run.executions.values(), key=lambda execution: execution.attempt):
            before = {(each.attempt, declined.node) for declined in each.declined}
            before.add((each.attempt - 1, each.retry_of or each.node))
            if not key.attempt or before & line:
                line.add((each.attempt, each.node))
                if not each.state.is_final:
                    successors.append(each.key)
        return successors

    def executions_in_flight(self, job: str) -> Iterator[Execution]:
        """Yield all executions of the job's runs in flight, including the executions that have ended."""
        for run_id in self.in_flight.get(job, ()):
            yield from self[job, run_id].executions.values()

    def dispatched(self) -> Iterator[Execution]:
        """Yield the unfinished executions that a node has or should have. Those of chains are left out, and so are
        runs that another scheduler started, even if their host is a node."""
        states = ExecutionState.DISPATCHED, ExecutionState.RUNNING
        for job in self.in_flight:
            for execution in self.executions_in_flight(job):
                if execution.state in states and execution.node and not execution.reported:
                    yield execution
