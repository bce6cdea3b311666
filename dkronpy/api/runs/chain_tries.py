"""Reads the tries of chains, each with the runs of its steps."""

from collections.abc import Mapping

from dkronpy.api.base.context import ContextUser
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.run import Run
from dkronpy.core.related_runs.chain_reruns import ChainTry
from dkronpy.storage.catalog.chain_runs import load_open_run


class ChainTryReader(ContextUser):
    def find_open_runs(self, head: Execution) -> Mapping[str, Run]:
        """Return the runs of the steps of an open try. Await nothing between taking `head` from the mirror and this."""
        return load_open_run(self._mirror, head).runs if head.steps and not head.state.is_final else {}

    async def read(self, head: Execution, open_runs: Mapping[str, Run] | None = None) -> ChainTry:
        runs = dict(open_runs or {})
        for step in () if head.steps is None else head.steps.steps:
            if step.run_id and (executions := await self._executions.of_run(step.job, step.run_id)):
                runs[step.job] = Run(executions)
        return ChainTry(head, runs)

    async def read_newest(self, head: Execution) -> ChainTry:
        """Like `read`, for a `head` that may have gone on or ended since it was read."""
        if not head.state.is_final:
            if (stored := self._mirror.executions.get(head.job, {}).get(head.key)) is not None:
                return await self.read(stored.value, self.find_open_runs(stored.value))
            head = (await self._executions.of_run(head.job, head.run_id) or [head])[0]
        return await self.read(head)

    async def find_before_step(self, step: str, run_id: int) -> Execution | None:
        """Return the chain's run that a request for this step has become, if any."""
        if (job := self._mirror.definitions.get(step)) is None or not job.chain:
            return None
        executions = await self._executions.of_run(job.chain, run_id)
        return executions[0] if executions else None

    def has_trigger(self, name: str, run_id: int) -> bool:
        """Return whether a request for this run waits. The rerun of a step is stored as that of its chain."""
        job = self._mirror.definitions.get(name)
        return any((each, run_id) in self._mirror.triggers for each in (name, job.chain if job else name))
