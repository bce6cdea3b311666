"""Searches the store and the history for the runs that are related to a run: its reruns, and its chain.

A run passes from a note in its parent's record to a trigger, to a record of its own and to the history. `read_chain`
copies the first three from the mirror at one moment and reads the history afterwards, so it can't miss a run."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from typing import Final

from msgspec.structs import replace

from dkronpy.api.base.context import ContextUser
from dkronpy.api.runs.chain_tries import ChainTryReader
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.run import Run, group_by_run
from dkronpy.core.planner.timing.clock_correction import MAX_CLOCK_SKEW_NS
from dkronpy.core.related_runs.chain_progress import ChainProgress, StepRun
from dkronpy.core.related_runs.recorded_steps import list_recorded_steps
from dkronpy.core.related_runs.reruns import RunSeries
from dkronpy.core.values.units import DAY, HOUR, MINUTE, SECOND, TimeNs
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.history.contract import ExecutionQuery

MAX_STEPS: Final = 1000
MAX_SEARCHED_EXECUTIONS: Final = 20_000
"""How many of the newest executions are searched. The steps of a chain share them equally."""
_TRIGGER_DELAYS_NS: Final = (5 * SECOND, MINUTE, HOUR, DAY)
"""If a step has more executions than that, its run is also looked for this long after the end of its parents."""

_Runs = dict[int, StepRun]


class RelatedRunReader(ContextUser):
    async def read_run(self, name: str, run_id: int) -> Run | None:
        executions = await self._executions.of_run(name, run_id)
        return Run(executions) if executions else None

    async def read_series(self, name: str, since: TimeNs, limit: int = MAX_SEARCHED_EXECUTIONS) -> RunSeries:
        runs, _ = await self._read_newest_runs(ExecutionQuery(job=name, since=since), limit)
        return RunSeries(map(Run, runs))

    async def _read_newest_runs(self, query: ExecutionQuery, limit: int) -> tuple[list[list[Execution]], bool]:
        """Return the whole runs of the newest `limit` executions, and whether these are all."""
        executions, are_all = await self._executions.newest(query, limit)
        runs = group_by_run(executions)
        if not are_all:  # The limit may have cut the oldest run in two.
            runs[-1] = await self._executions.of_run(executions[-1].job, executions[-1].run_id) or runs[-1]
        return runs, are_all

    # ---- A chain is read up to the runs that began it, and then down from those.

    async def read_chain(self, name: str, run_id: int) -> ChainProgress | None:
        """Return the chain of this run, or None if there is no such run. It has all steps, whoever may see them.
        Raises HistoryError or StoreError, because an outdated answer could say that the chain has ended."""
        await self._catalog.requests.wait_for_run(name, run_id)
        tries = ChainTryReader(self._context)
        start = await self._read_step_run(name, run_id)
        if not (start.executions or start.is_trigger) and (job := self._mirror.definitions.get(name)) and job.chain:
            start = await self._read_step_run(job.chain, run_id)  # The request has become a run of the chain.
        if not (start.executions or start.is_trigger):
            return None
        ancestry: dict[str, StepRun] = {}
        await self._climb(start, ancestry)
        first_runs = [run for run in ancestry.values() if not run.origin.parents]
        since = min(run.run_id for run in ancestry.values()) - MAX_CLOCK_SKEW_NS
        finished = self._executions.finished_dependents.by_name()
        names = self._order_steps(ancestry, finished.values())
        chain = ChainProgress(first_runs, self._now())
        chain.is_truncated = len(names) > MAX_STEPS
        waiting = {name: state_of(self._mirror, name).met for name in names[:MAX_STEPS]}
        in_store = self._copy_from_mirror(waiting.keys())
        heads = (run for runs in in_store.values() for run in runs if run.record)
        open_runs = {run.key: tries.find_open_runs(run.executions[0]) for run in heads}
        await self._history.catch_up()
        for step in (name for name in waiting if name not in chain.steps):
            job = self._mirror.definitions.get(step) or finished.get(step) or Job(name=step)
            runs = {run.run_id: run for run in (ancestry.get(step), start) if run is not None and run.job == step}
            runs |= await self._search(chain, job, since, MAX_SEARCHED_EXECUTIONS // len(waiting))
            runs |= {run.run_id: _with_earlier_attempts(run, runs.get(run.run_id)) for run in in_store[step]}
            if step not in finished or any(map(chain.includes, runs.values())):
                chain.add_step(job, runs.values(), waiting[step])
            if (head := chain.steps.get(step)) is not None and head.record:
                begun = [run for run in (*head.runs, *head.earlier_runs) if run.record]
                current, *earlier = [await tries.read(run.executions[0], open_runs.get(run.key)) for run in begun]
                for each in list_recorded_steps(current, earlier, self._mirror.definitions):
                    chain.add_recorded(each)
        # A step that a run doesn't have is no part of it, and neither are the steps of a chain that has not begun.
        for step in [*chain.steps.values()]:
            job = self._mirror.definitions.get(step.job)
            if job is not None and job.chain in chain.steps and not step.chain:
                del chain.steps[step.job]
        return chain

    async def _read_step_run(self, name: str, run_id: int) -> StepRun:
        if (trigger := self._mirror.triggers.get((name, run_id))) is not None:
            return StepRun(name, run_id, trigger.value.origin, is_trigger=True)
        executions = await self._executions.of_run(name, run_id)
        return StepRun.of(executions) if executions else StepRun(name, run_id)

    async def _climb(self, run: StepRun, ancestry: dict[str, StepRun]) -> None:
        """Add a run and its ancestors to `ancestry`. A join may have paired runs of different nights: then the parent
        that ended last decides."""
        if (shared := run.origin.chain and run.origin.chain.shared) and shared.run_id:
            if shared.chain in ancestry:
                return
            if (head := await self._read_step_run(shared.chain, shared.run_id)).executions:  # It may have been deleted.
                run = head
        if run.origin.rerun_of and not run.origin.parents:
            run = await self._read_step_run(run.job, run.origin.rerun_of)
        ancestry[run.job] = run
        for parent in sorted(run.origin.parents, key=lambda parent: -parent.at):
            if parent.job not in ancestry:
                await self._climb(await self._read_step_run(parent.job, parent.run_id), ancestry)

    def _order_steps(self, ancestry: Mapping[str, StepRun], finished: Iterable[Job]) -> list[str]:
        """Return these jobs and their descendants, each after its parents. The parents of then and of now may form a
        loop together, which `topological_layers` would refuse. `finished` are ephemeral jobs that have been deleted."""
        former_children = defaultdict[str, set[str]](set)
        for run in ancestry.values():
            for parent in run.origin.parents:
                former_children[parent.job].add(run.job)
        for job in finished:
            for name in job.parents:
                former_children[name].add(job.name)
        seen = set[str]()
        children_first: list[str] = []

        def visit(name: str) -> None:
            if name not in seen:
                seen.add(name)
                steps = self._mirror.chains.get(name, ())
                for child in sorted(
                    former_children[name].union(self._mirror.dependents.get(name, ()), steps), reverse=True
                ):
                    visit(child)
                children_first.append(name)

        for name in reversed(list(ancestry)):
            visit(name)
        return children_first[::-1]

    def _copy_from_mirror(self, names: Collection[str]) -> dict[str, list[StepRun]]:
        runs: dict[str, list[StepRun]] = {name: [] for name in names}
        for (name, run_id), trigger in self._mirror.immediate_triggers.items():
            if name in runs:
                runs[name].append(StepRun(name, run_id, trigger.origin, is_trigger=True))
        for (name, _), record in self._mirror.run_records.items():
            if name in runs:
                runs[name].append(StepRun.of(record.value.unpack(), record.value.children))
        return runs

    async def _search(self, chain: ChainProgress, job: Job, since: TimeNs, limit: int) -> _Runs:
        """Return the job's runs that belong to the chain. A rerun can have begun at any time since."""
        ends = [run.ended_at for name in job.parents if name in chain.steps for run in chain.steps[name].runs]
        found: _Runs = {}
        for until in (None, *(max(ends) + delay for delay in _TRIGGER_DELAYS_NS if ends)):
            query = ExecutionQuery(job=job.name, since=since, until=until)
            newest, are_all = await self._read_newest_runs(query, limit)
            runs = {run.run_id: run for run in map(StepRun.of, newest) if chain.includes(run)}
            chain.is_truncated |= not are_all
            found |= runs
            if are_all if until is None else runs:
                break
        return found


def _with_earlier_attempts(in_store: StepRun, in_history: StepRun | None) -> StepRun:
    """Add the attempts that a large record has dropped. The history may be ahead, so the store decides the state."""
    if in_history is None or in_store.is_trigger:
        return in_store
    executions = {execution.key: execution for execution in (*in_history.executions, *in_store.executions)}
    return replace(in_store, executions=tuple(executions.values()))
