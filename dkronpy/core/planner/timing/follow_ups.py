"""Keeps the work of a one-time fire apart from that of its follow-up, which is the same job with a later time.

A retry normally runs the job's newest definition, so that an edit can mend it. After a follow-up, that would lose the
earlier work and do the later work twice. So the job's state keeps the earlier work until its run has ended."""

import zlib
from collections.abc import Iterable, Sequence
from itertools import pairwise

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import EarlierWork, JobState
from dkronpy.core.model.runs.execution import Execution, Trigger
from dkronpy.core.planner.chains.parent_runs import MAX_PARENT_RUNS_BYTES
from dkronpy.core.planner.run import Run
from dkronpy.core.planner.timing.fires import is_follow_up, next_fire, readable_schedule
from dkronpy.core.values.differences import json_size


def keep_earlier_work(state: JobState, runs: Iterable[Run], definitions: Sequence[Job | None] = ()) -> JobState:
    """Return the job's state with the work of those of its unfinished runs that have a follow-up. The `definitions` are
    the adopted one and its edits. The work may take as much room as a dependent job has for its parents' runs."""
    triggers = {run.first.fire: run.first.trigger for run in runs if not run.is_complete}
    kept = [work for work in state.earlier_work if work.fire in triggers]
    for old, new in pairwise(definitions) if triggers else ():
        if old is None or new is None or not is_follow_up(old, new) or (schedule := readable_schedule(old)) is None:
            continue
        enabled = replace(old, disabled=False)  # A run outlasts the disabling of its job, as on a standby cluster.
        for fire in triggers.keys() - {each.fire for each in kept}:
            work = EarlierWork(fire, old.executor, old.executor_config)
            is_last_fire = next_fire(enabled, schedule, fire - 1) == fire and not next_fire(enabled, schedule, fire)
            is_one_time = is_last_fire if triggers[fire] is Trigger.SCHEDULE else old.ephemeral
            if is_one_time and json_size([*kept, work]) <= MAX_PARENT_RUNS_BYTES:
                kept.append(work)
    return replace(state, earlier_work=tuple(kept)) if kept or state.earlier_work else state


def find_work(job: Job, state: JobState | None, execution: Execution) -> Job | EarlierWork:
    """Return the executor and the options that an execution runs."""
    if state is None or not state.earlier_work:
        return job
    return next((work for work in state.earlier_work if work.fire == execution.fire), job)


def digest_work(job: Job, state: JobState, execution: Execution) -> int:
    """Return a checksum of what `find_work` returns. It is never 0."""
    work = find_work(job, state, execution)
    return zlib.crc32(msgspec.json.encode((work.executor, work.executor_config), order="sorted")) or 1
