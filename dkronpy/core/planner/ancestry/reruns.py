"""Builds the trigger of a rerun, which repeats a finished run for the same scheduled time."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import FIRE_TRIGGERS, TriggerOrigin
from dkronpy.core.planner.ancestry.kinship import is_same_cycle
from dkronpy.core.planner.ancestry.parent_runs import (
    MAX_RUN_BYTES_WITH_DATA,
    as_parent_run,
    encoded_size,
    fit_into_record,
    with_side_runs,
)
from dkronpy.core.planner.chains import JobLookup, find_reachable
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.timing.fires import schedule_env
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.units import TimeNs

_MAX_SIDE_RUNS_BYTES: Final = 36_000
"""This leaves room in a record for the runs that carry them."""


def find_side_parents(name: str, job_of: JobLookup, dependents: Mapping[str, Collection[str]]) -> set[str]:
    """Return the jobs that a rerun of this job doesn't repeat, but whose runs the steps after it need."""
    repeated = find_reachable(name, lambda job: dependents.get(job, ()))
    dependencies = [job.dependency for job in map(job_of, repeated - {name}) if job and job.dependency]
    return {parent for each in dependencies if not each.needs_only_one_parent for parent in each.names} - repeated


def build_rerun(
    run: Run, nodes: Collection[str], side_runs: Iterable[Run], job_of: JobLookup, *, now: TimeNs, by: str
) -> TriggerRecord:
    """Return the trigger that repeats a run on these nodes. Without nodes, the job's tags pick them anew.

    `side_runs` are the runs that belong with it, of the jobs that `find_side_parents` returns. Raises SpecError."""
    first = run.first
    origin = run.origin or TriggerOrigin()
    env = run.env
    if not env and not run.may_have_run and first.trigger in FIRE_TRIGGERS and (job := job_of(run.job)) is not None:
        env = schedule_env(job, first.fire)  # The record of a skipped fire has no variables.
    own = as_parent_run(run, None)
    ran = (as_parent_run(each, job_of(each.job)) for each in side_runs if each.is_complete and each.may_have_run)
    fitting = sorted((each for each in ran if is_same_cycle(each, own) is not False), key=lambda each: each.group)
    newest = {each.job: with_side_runs(each, ()) for each in fitting}
    sides = fit_into_record([*newest.values()], _MAX_SIDE_RUNS_BYTES)
    record = TriggerRecord(
        now,
        by=by,
        env=env,
        asked=now,
        type=origin.type,
        description=origin.description,
        data=origin.data,
        parents=origin.parents,
        chain=replace(first.chain, past_time=first.scheduled_time, backfill="", rerun_at=now, side_runs=sides),
        rerun_of=first.rerun_of or run.group,
        nodes=tuple(sorted(nodes)),
        kept=tuple(result for result in run.node_results() if nodes and result.node not in nodes),
    )
    if len(sides) < len(newest) or encoded_size(record) > MAX_RUN_BYTES_WITH_DATA:
        problem = (
            "needs more results of other steps and nodes than can be stored: run the first step again on all nodes"
        )
        raise SpecError([("run", problem)])
    return record
