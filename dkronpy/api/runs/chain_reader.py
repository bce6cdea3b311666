"""Finds the runs that belong to one run of a chain: first up to the runs that began it, then down from those.

A run passes from a note in its parent's record to a trigger, to a record of its own and to the history. The reader
copies the first three from the mirror at one moment and reads the history afterwards, so it can't miss a run."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Final

from msgspec.structs import replace

from dkronpy.api.base.context import ContextUser
from dkronpy.core.chain_progress import ChainProgress, StepRun
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution, TriggerOrigin
from dkronpy.core.planner.timing.clock_correction import MAX_CLOCK_SKEW_NS
from dkronpy.core.values.units import DAY, HOUR, MINUTE, SECOND, TimeNs
from dkronpy.storage.catalog.chains import get_job_definition
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.history.contract import ExecutionQuery

MAX_STEPS: Final = 1000
MAX_SEARCHED_EXECUTIONS: Final = 20_000
"""How many of the newest executions are searched. The steps share them equally."""
_TRIGGER_DELAYS_NS: Final = (5 * SECOND, MINUTE, HOUR, DAY)
"""If a step has more executions than that, its run is also looked for this long after the end of its parents."""

_Runs = dict[int, StepRun]


class ChainReader(ContextUser):
    async def read(self, name: str, group: int) -> ChainProgress | None:
        """Return the chain of this run, or None if there is no such run. It has all steps, whoever may see them.
        Raises HistoryError or StoreError, because an outdated answer could say that the chain has ended."""
        await self._catalog.requests.wait_for_run(name, group)
        start = await self._read_run(name, group)
        if not (start.executions or start.is_trigger):
            return None
        ancestry: dict[str, StepRun] = {}
        await self._climb(start, ancestry)
        first_runs = [run for run in ancestry.values() if not run.origin.parents]
        since = min(run.group for run in ancestry.values()) - MAX_CLOCK_SKEW_NS
        names = self._order_steps(ancestry)
        chain = ChainProgress(first_runs, self._now())
        chain.is_truncated = len(names) > MAX_STEPS
        met = {name: state_of(self._mirror, name).met for name in names[:MAX_STEPS]}
        in_store = self._copy_from_mirror(met.keys())
        await self._history.catch_up()
        for step in met:
            job = get_job_definition(self._mirror, step) or Job(name=step)
            runs = {run.group: run for run in (ancestry.get(step), start) if run is not None and run.job == step}
            runs |= await self._search(chain, job, since, MAX_SEARCHED_EXECUTIONS // len(met))
            runs |= {run.group: _with_earlier_attempts(run, runs.get(run.group)) for run in in_store[step]}
            chain.add_step(job, runs.values(), met[step])
        return chain

    async def _read_run(self, name: str, group: int) -> StepRun:
        if (trigger := self._mirror.triggers.get((name, group))) is not None:
            return StepRun(name, group, trigger.value.origin, is_trigger=True)
        executions, _ = await self._executions.newest(ExecutionQuery(job=name, group=group))
        return _group_runs(executions).get(group, StepRun(name, group))

    async def _climb(self, run: StepRun, ancestry: dict[str, StepRun]) -> None:
        """Add a run and its ancestors to `ancestry`. A join may have paired runs of different nights: then the parent
        that ended last decides."""
        if run.origin.rerun_of and not run.origin.parents:
            run = await self._read_run(run.job, run.origin.rerun_of)
        ancestry[run.job] = run
        for parent in sorted(run.origin.parents, key=lambda parent: -parent.at):
            if parent.job not in ancestry:
                await self._climb(await self._read_run(parent.job, parent.group), ancestry)

    def _order_steps(self, ancestry: Mapping[str, StepRun]) -> list[str]:
        """Return these jobs and their descendants, each after its parents. The parents of then and of now may form a
        loop together, which `topological_layers` would refuse."""
        seen = set[str]()
        children_first: list[str] = []

        def visit(name: str) -> None:
            if name not in seen:
                seen.add(name)
                started = {run.job for run in ancestry.values() if any(each.job == name for each in run.origin.parents)}
                for child in sorted(started.union(self._mirror.dependents.get(name, ())), reverse=True):
                    visit(child)
                children_first.append(name)

        for name in reversed(list(ancestry)):
            visit(name)
        return children_first[::-1]

    def _copy_from_mirror(self, names: Collection[str]) -> dict[str, list[StepRun]]:
        runs: dict[str, list[StepRun]] = {name: [] for name in names}
        for (name, group), trigger in self._mirror.triggers.items():
            if name in runs:
                runs[name].append(StepRun(name, group, trigger.value.origin, is_trigger=True))
        for (name, group), record in self._mirror.run_records.items():
            if name in runs:
                run = _group_runs(record.value.unpack())[group]
                runs[name].append(replace(run, untriggered=record.value.children))
        return runs

    async def _search(self, chain: ChainProgress, job: Job, since: TimeNs, limit: int) -> _Runs:
        """Return the job's runs that belong to the chain. A rerun can have begun at any time since."""
        ends = [run.ended_at for name in job.parents if name in chain.steps for run in chain.steps[name].runs]
        found: _Runs = {}
        for until in (None, *(max(ends) + delay for delay in _TRIGGER_DELAYS_NS if ends)):
            query = ExecutionQuery(job=job.name, since=since, until=until)
            executions, are_all = await self._executions.newest(query, limit)
            runs = {group: run for group, run in _group_runs(executions).items() if chain.includes(run)}
            if not are_all:
                chain.is_truncated = True
                if (cut := executions[-1].group) in runs:
                    runs[cut] = await self._read_run(job.name, cut)
            found |= runs
            if are_all if until is None else runs:
                break
        return found


def _group_runs(executions: Iterable[Execution]) -> _Runs:
    groups: dict[int, list[Execution]] = {}
    for execution in executions:
        groups.setdefault(execution.group, []).append(execution)
    return {
        group: StepRun(run[0].job, group, run[0].origin or TriggerOrigin(), tuple(run)) for group, run in groups.items()
    }


def _with_earlier_attempts(in_store: StepRun, in_history: StepRun | None) -> StepRun:
    """Add the attempts that a large record has dropped. The history may be ahead, so the store decides the state."""
    if in_history is None or in_store.is_trigger:
        return in_store
    executions = {execution.key: execution for execution in (*in_history.executions, *in_store.executions)}
    return replace(in_store, executions=tuple(executions.values()))
