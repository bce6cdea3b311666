"""Says whether the old scheduler still runs a job that was taken from it."""

from __future__ import annotations

from typing import Final

from dkronpy.core.model.job import Job
from dkronpy.core.values.units import HOUR
from dkronpy.features.migration.model.comparison import ComparisonRecord, Lane, MismatchCause
from dkronpy.features.migration.model.move import Move

_LONGEST_GAP: Final = 25 * HOUR
"""Runs that lie further apart say nothing about when the next one comes."""


def runs_twice(job: Job, move: Move, record: ComparisonRecord, now: int) -> bool:
    """Whether both sides run the job, on any machine. A scheduler that has had no records for an hour doesn't count:
    it may have been shut down for good."""
    if not move.cut or job.shadow or not job.scheduled:
        return False
    found = [*record.mismatches, *(half for lane in record.lanes.values() for half in lane.lone)]
    runs: dict[str, list[int]] = {}
    for mismatch in found:
        if mismatch.cause is MismatchCause.STILL_ACTIVE and mismatch.at > move.cut:
            runs.setdefault(mismatch.node, []).append(mismatch.at)
    return any(
        node in runs and not lane.absent and lane.until > now - HOUR and not _has_stopped(lane, sorted(runs[node]))
        for node, lane in record.lanes.items()
    )


def _has_stopped(lane: Lane, runs: list[int]) -> bool:
    """Whether a fire has run only here since the next of these runs was due. The old scheduler may have another
    schedule, so the first fire that it leaves out proves nothing."""
    gap = runs[-1] - runs[-2] if len(runs) > 1 else 0
    return lane.matched > runs[-1] and (gap > _LONGEST_GAP or lane.matched >= runs[-1] + gap)
