"""Discards the differences found by `dkron replay` that an unknown time zone or a wrong clock may explain."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Reason
from dkronpy.core.planner.timing.clock_correction import MAX_CLOCK_SKEW_NS
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.values.units import DAY, HOUR, SECOND, TimeNs
from dkronpy.features.replay.findings import DecisionTopic, Deviation, RecordingGap, ReplayFindings
from dkronpy.features.replay.recording import ClusterRecording

_FAR_ZONES: Final = ("UTC", "Pacific/Chatham")
"""Two zones whose clocks differ in the day, the hour and the minute."""
_CLOCK_ERROR_MARGIN_NS: Final = 600 * SECOND
"""For this long before and after a clock error, the recorded times may not show the true order of events."""

# ---- Jobs without a time zone use the servers' zone, which the recording may not have.


def discard_zone_deviations(recording: ClusterRecording, findings: ReplayFindings) -> None:
    depends: dict[tuple[str, int, int], bool] = {}

    def explains(deviation: Deviation) -> bool:
        job = recording.jobs[deviation.job].definition_at(deviation.at)
        if job.timezone or deviation.topic not in (DecisionTopic.FIRE, DecisionTopic.OUTCOME):
            return False
        key = (job.name, job.since, deviation.at // DAY)
        if key not in depends:
            depends[key] = _depends_on_zone(job, deviation.at)
        return depends[key] or Reason.EXCLUDED in deviation.recorded or Reason.EXCLUDED in deviation.replayed

    findings.discard_explained(RecordingGap.ZONE, explains)


def _depends_on_zone(job: Job, at: TimeNs) -> bool:
    """Whether the job's fires in the weeks around a time depend on its time zone."""
    one, other = (readable_schedule(replace(job, timezone=zone)) for zone in _FAR_ZONES)
    hours = range(at - 8 * DAY, at + 8 * DAY, HOUR)
    return one is not None and other is not None and any(one.next(hour) != other.next(hour) for hour in hours)


# ---- A leader's clock that was ahead and was set back. The record then has two sets of events for the same times.


def discard_clock_deviations(recording: ClusterRecording, findings: ReplayFindings) -> None:
    if findings.deviations:
        margin = _CLOCK_ERROR_MARGIN_NS
        spans = {(low // margin - 1, high // margin + 1) for low, high in _find_repeated_periods(recording)}
        findings.discard_explained(
            RecordingGap.CLOCK, lambda each: any(low <= each.at // margin <= high for low, high in spans)
        )


def _find_repeated_periods(recording: ClusterRecording) -> Iterator[tuple[TimeNs, TimeNs]]:
    """Yield the periods by which executions seem to start before their dispatch, or to end before their start. An early
    start only counts if the node's later runs look right; otherwise the node's own clock is wrong."""
    executions = (each for record in recording.jobs.values() for run in record.runs for each in run.executions)
    synchronized_nodes: set[str] = set()
    for each in sorted(executions, key=lambda each: -(each.started or 0)):
        if each.started is None:
            return
        if each.started >= each.decided - MAX_CLOCK_SKEW_NS:
            synchronized_nodes.add(each.node)
        elif each.node in synchronized_nodes:
            yield each.started, each.decided
        if each.finished is not None and each.finished < each.started - MAX_CLOCK_SKEW_NS:
            yield each.finished, each.started
