"""Detects that an old scheduler still runs a job after the job was cut over (moved) to this cluster."""

from __future__ import annotations

from typing import Final

from dkronpy.core.model.job import Job
from dkronpy.core.values.units import HOUR, TimeNs
from dkronpy.features.migration.model.comparison import ComparisonRecord, MachineComparison, MismatchCause
from dkronpy.features.migration.model.migration import Migration

_MAX_RUN_GAP_NS: Final = 25 * HOUR
"""Runs that lie further apart say nothing about when the next one comes."""


def runs_twice(job: Job, migration: Migration, record: ComparisonRecord, now: TimeNs) -> bool:
    """Whether both schedulers run the job, on any machine. An old scheduler that has had no records for an hour doesn't
    count, because it may have been shut down for good."""
    if not migration.cut or job.shadow or not job.is_scheduled:
        return False
    mismatches = [*record.mismatches, *(unmatched for machine in record.lanes.values() for unmatched in machine.lone)]
    doubles = [each for each in mismatches if each.cause is MismatchCause.STILL_ACTIVE and each.at > migration.cut]
    for node, machine in record.lanes.items():
        runs = sorted(each.at for each in doubles if each.node == node)
        if runs and not machine.absent and machine.until > now - HOUR and not _has_stopped(machine, runs):
            return True
    return False


def _has_stopped(machine: MachineComparison, runs: list[TimeNs]) -> bool:
    """Whether only this cluster has run the job since the old scheduler's next run was expected."""
    # The old scheduler may have another schedule, so the first fire that it leaves out proves nothing.
    gap = runs[-1] - runs[-2] if len(runs) > 1 else 0
    return machine.matched > runs[-1] and (gap > _MAX_RUN_GAP_NS or machine.matched >= runs[-1] + gap)
