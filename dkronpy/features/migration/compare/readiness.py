"""Finds what keeps a migrated job from being green even if its times agree with those of its old scheduler: a change
there, a node here that can't start it, or runs that fail here after the cutover."""

from collections.abc import Mapping
from typing import Final

from dkronpy.core.model.job import Job
from dkronpy.core.model.job_state import JobState, JobStatus
from dkronpy.core.values.units import HOUR, SECOND, DurationNs, TimeNs, format_approximate_duration
from dkronpy.features.migration.model.comparison import ComparisonRecord, Mismatch, MismatchCause, MismatchKind

_MAX_FINDING_AGE_NS: Final = HOUR
"""An older finding comes from a machine that is no longer watched, so nothing could end it."""


def find_wait(job: Job, record: ComparisonRecord, now: TimeNs) -> Mismatch | None:
    """Return what the newest poll has found that a cutover would refuse."""
    current = {node: each for node, each in sorted(record.lanes.items()) if each.looked > now - _MAX_FINDING_AGE_NS}
    for node, machine in current.items():
        if machine.changed:
            detail = f"on {node}, {machine.changed}" if node else machine.changed
            return Mismatch(machine.looked, MismatchKind.DEFINITION, MismatchCause.CHANGED_THERE, node, detail=detail)
    if record.obstacle and job.shadow:
        looked = max(machine.looked for machine in record.lanes.values())
        return Mismatch(looked, MismatchKind.FAILURE, MismatchCause.CANNOT_START, detail=record.obstacle)
    return None


def find_failure(job: Job, states: Mapping[str, JobState], cut: TimeNs) -> Mismatch | None:
    """Return a mismatch if the newest run here of a job or a dependent has failed. `states` are by their names."""
    for name, state in states.items():
        if (failed := state.last_bad) and failed.finished > cut and state.status is not JobStatus.SUCCESS:
            whose = "its newest run" if name == job.name else f"the newest run of its dependent {name}"
            code = f" with exit code {failed.exit_code}" if failed.exit_code else ""
            detail = f"{whose} has failed{code} (see dkron job logs {name})"
            return Mismatch(failed.finished, MismatchKind.FAILURE, MismatchCause.FAILS_HERE, detail=detail)
    return None


def describe_doubt(job: Job, states: Mapping[str, JobState], cut: TimeNs, agreed_for: DurationNs, now: TimeNs) -> str:
    """Return why a job that was cut over, and perhaps given back, has yet to show that it works here, or ""."""
    if not job.shadow and (states[job.name].last_success or 0) <= cut:
        return "No run has succeeded here yet."
    for name, state in states.items():
        # Other failures may be the old scheduler's, which an import brings along.
        start, end = (state.shadow_until, cut) if job.shadow else (cut, now)
        if max(start, now - agreed_for) < (failed := state.last_error or 0) <= end:
            ago = format_approximate_duration(max(1, (now - failed) // SECOND))
            return f"A run of {name} has failed here {ago} ago."
    return ""
