"""Builds the trigger of a rerun, which repeats a finished run for the same scheduled time."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from msgspec.structs import replace

from dkronpy.core.model.dependency import find_ancestors
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import FIRE_TRIGGERS, TriggerOrigin
from dkronpy.core.planner.ancestry.parent_runs import as_parent_run, trim_data
from dkronpy.core.planner.backfills import schedule_env
from dkronpy.core.planner.chains import JobLookup
from dkronpy.core.planner.run import Run
from dkronpy.core.values.units import TimeNs


def find_side_parents(name: str, job_of: JobLookup, dependents: Mapping[str, Collection[str]]) -> set[str]:
    """Return the jobs that a rerun of this job doesn't repeat, but whose runs the steps after it need."""
    later = find_ancestors(name, lambda job: dependents.get(job, ()))
    dependencies = [job.dependency for job in map(job_of, later) if job is not None and job.dependency is not None]
    needed = {parent for each in dependencies if not each.needs_only_one_parent for parent in each.names}
    return needed - {name, *later}


def build_rerun(
    run: Run, nodes: Collection[str], side_runs: Iterable[Run], job_of: JobLookup, *, now: TimeNs, by: str
) -> TriggerRecord:
    """Return the trigger that repeats a run on these nodes. Without nodes, the job's tags pick them anew.

    `side_runs` are the runs that belong with it, of the jobs that `find_side_parents` returns."""
    first = run.first
    origin = run.origin or TriggerOrigin()
    env = run.env
    if not env and not run.may_have_run and first.trigger in FIRE_TRIGGERS and (job := job_of(run.job)) is not None:
        env = schedule_env(job, first.fire)  # The record of a skipped fire has no variables.
    newest = {each.job: each for each in sorted(side_runs, key=lambda each: each.group) if each.may_have_run}
    sides = [as_parent_run(each, job_of(each.job)) for each in newest.values() if each.is_complete]
    sides = [replace(each, chain=replace(each.chain, side_runs=())) for each in sides]
    return TriggerRecord(
        now,
        by=by,
        env=env,
        type=origin.type,
        description=origin.description,
        data=origin.data,
        parents=origin.parents,
        chain=replace(first.chain, past_time=first.scheduled_time, backfill="", side_runs=trim_data(sides)),
        rerun_of=first.rerun_of or run.group,
        nodes=tuple(sorted(nodes)),
        kept=tuple(result for result in run.node_results() if nodes and result.node not in nodes),
    )
