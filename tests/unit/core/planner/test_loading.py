"""A new leader loads its scheduler state in small steps, so that it can answer the other servers meanwhile."""

from __future__ import annotations

import random

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.records import Cursor
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.core.planner.state.snapshot import SchedulerSnapshot
from dkronpy.core.values.units import DAY

NOW = 1_800_000_000_000_000_000


def test_each_step_finds_the_overdue_fires_of_one_job_at_most():
    jobs = {name: Job(name, 1, schedule="@hourly", executor="shell") for name in ("a", "b", "c")}
    snapshot = SchedulerSnapshot(
        jobs=jobs, states=dict.fromkeys(jobs, JobState(adopted=1)), executions=(), triggers={}, kills={}, edits={},
        cursor=Cursor(NOW - DAY), pause=None,
    )  # fmt: skip
    scheduler = SchedulerState(snapshot, epoch=1, rng=random.Random(1), now=NOW, load_incrementally=True)
    assert {len(scheduler.backlogs) for _ in scheduler.loading} == {0, 1, 2, 3}
