"""Finds the steps of stored chains, and what the first step says for all of them."""

from collections.abc import Mapping
from typing import NamedTuple

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.values.units import DurationNs, TimeNs


class NeededApproval(NamedTuple):
    """Whoever answers needs all `roles`. The answer only holds for this `revision` of the job or chain."""

    roles: tuple[str, ...]
    timeout: DurationNs
    revision: TimeNs


class ChainIndex(dict[str, dict[str, Job]]):
    """The steps of each chain, by name."""

    def note_edit(self, old: Job | None, new: Job | None) -> None:
        if old is not None and old.chain:
            del self[old.chain][old.name]
            if not self[old.chain]:
                del self[old.chain]
        if new is not None and new.chain:
            self.setdefault(new.chain, {})[new.name] = new

    def steps_of(self, job: Job) -> Mapping[str, Job]:
        """Return all steps of the job's chain, or nothing if it has none."""
        return self.get(job.chain, {})

    def first_step(self, chain: str) -> Job | None:
        """While `apply` replaces the first step, there are two. Then the newer one counts."""
        firsts = (step for step in self.get(chain, {}).values() if step.first_step)
        return max(firsts, key=lambda step: step.since, default=None)

    def find_approval(self, job: Job, run: Execution) -> NeededApproval | None:
        """Return the approval that a run needs: that of its job, and that of its chain unless a step has caused it."""
        first = self.first_step(job.chain) if job.chain and not run.follows_step else None
        if first is None or first.approval is None:
            own = job.approval
            return None if own is None else NeededApproval((own.role,), own.timeout, job.revision)
        own = job.approval or first.approval
        revision = max(step.revision for step in self.steps_of(first).values())
        return NeededApproval(tuple(dict.fromkeys((own.role, first.approval.role))), own.timeout, revision)
