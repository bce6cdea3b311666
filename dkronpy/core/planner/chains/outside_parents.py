"""Finds the runs for a step that also follows jobs outside its chain. They wait for it in `JobState.met`."""

from collections.abc import Sequence

from dkronpy.core.model.dependency import Dependency, ParentMatch
from dkronpy.core.model.runs.execution import ChainContext, ParentRun
from dkronpy.core.planner.chains.kinship import is_same_cycle
from dkronpy.core.planner.chains.matching import MAX_WAITING_RUNS_PER_PARENT
from dkronpy.core.planner.chains.parent_runs import fit_into_record
from dkronpy.core.values.units import TimeNs


def with_parent_run(waiting: Sequence[ParentRun], new: ParentRun) -> tuple[ParentRun, ...]:
    """Return the runs that wait for a step once another has joined them, oldest first."""
    surplus = [run for run in waiting if run.job == new.job][: 1 - MAX_WAITING_RUNS_PER_PARENT]
    return fit_into_record([new, *(run for run in reversed(waiting) if run not in surplus)])[::-1]


def find_parent_run(
    waiting: Sequence[ParentRun], name: str, dependency: Dependency, chain: ChainContext, ready_at: TimeNs
) -> ParentRun | None:
    """Return the run of a parent that belongs with the run of a `chain`, whose earlier steps ended at `ready_at`."""
    own = ParentRun("", 0, chain=chain)
    runs = [run for run in waiting if run.job == name and is_same_cycle(run, own) is not False]
    if related := [run for run in runs if is_same_cycle(run, own)]:
        return related[-1]
    if chain.past_time:  # When a backfill or a rerun ends says nothing.
        near = (run for run in runs if abs(run.chain.time - chain.time) < dependency.window)
        return min(near, key=lambda run: abs(run.chain.time - chain.time), default=None)
    recent = [run for run in runs if not run.chain.past_time and run.at >= ready_at - dependency.window]
    return recent[-1 if dependency.match is ParentMatch.NEWEST else 0] if recent else None
