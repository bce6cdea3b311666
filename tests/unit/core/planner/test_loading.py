"""A new leader loads its board in small steps, so that it can answer the other servers meanwhile."""

from __future__ import annotations

import random

from dkronpy.core.model.job import Job, JobState
from dkronpy.core.model.records import Cursor
from dkronpy.core.planner.board import Board, Snapshot
from dkronpy.core.values.units import DAY

NOW = 1_800_000_000_000_000_000


def test_each_step_finds_the_overdue_fires_of_one_job_at_most():
    jobs = {name: Job(name, 1, schedule="@hourly", executor="shell") for name in ("a", "b", "c")}
    snapshot = Snapshot(
        jobs=jobs, states=dict.fromkeys(jobs, JobState(adopted=1)), executions=(), triggers={}, kills={}, edits={},
        cursor=Cursor(NOW - DAY), pause=None,
    )  # fmt: skip
    board = Board(snapshot, epoch=1, rng=random.Random(1), now=NOW, in_steps=True)
    assert {len(board.backlogs) for _ in board.loading} == {0, 1, 2, 3}
