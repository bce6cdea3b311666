"""What a run hands on to the jobs that depend on it, within the size that the store allows."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import ParentRun
from dkronpy.core.planner.run import Run

MAX_PARENT_RUNS_BYTES: Final = 48_000
"""The limit for the parents' runs in one record: a trigger, a run or a job's state."""


def as_parent_run(run: Run, job: Job | None) -> ParentRun:
    """Return a finished run of the job as its dependents see it."""
    names = () if job is None else [parameter.name for parameter in job.parameters]
    return ParentRun(
        run.job,
        run.group,
        run.ended_at,
        scheduled_time=run.first.scheduled_time,
        status=run.status().value,
        parameters={name: run.env[name] for name in names if name in run.env},
        return_data={result.node: result.return_data for result in run.node_results() if result.return_data},
        chain=run.first.chain,
    )


def encoded_size(value: object) -> int:
    return len(msgspec.json.encode(value))


def trim_data(runs: Sequence[ParentRun]) -> tuple[ParentRun, ...]:
    """Leave out the parameters and return data of as many runs as it takes to fit into a record, from the first on."""
    excess = encoded_size(runs) - MAX_PARENT_RUNS_BYTES
    trimmed = list(runs)
    for index, run in enumerate(runs):
        if excess > 0 and (run.parameters or run.return_data):
            trimmed[index] = replace(run, parameters={}, return_data={}, incomplete=True)
            excess -= encoded_size(run) - encoded_size(trimmed[index])
    return tuple(trimmed)
