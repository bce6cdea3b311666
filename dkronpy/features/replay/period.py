"""Runs all checks of `dkron replay`, which compares a cluster's recorded decisions with those of this release."""

from bisect import bisect_right
from collections import Counter
from collections.abc import Collection, Iterator
from typing import Final

from msgspec.structs import replace

from dkronpy.core.model.cluster_zone import ClusterZone
from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Reason, Trigger
from dkronpy.core.planner.timing.clock_correction import MAX_CLOCK_SKEW_NS
from dkronpy.core.planner.timing.fires import readable_schedule
from dkronpy.core.schedule.zones import override_default_zone
from dkronpy.core.values.units import DAY, HOUR, SECOND, TimeNs
from dkronpy.features.replay.consequences import check_dependent, check_retries
from dkronpy.features.replay.findings import DecisionTopic, Deviation, RecordingGap, ReplayFindings
from dkronpy.features.replay.outcomes import OUTCOME_NO_FIRE, OutcomeCheck
from dkronpy.features.replay.recording import END_OF_TIME_NS, ClusterRecording, RecordedJob
from dkronpy.features.replay.scenarios import replay_fires


def replay(
    recording: ClusterRecording, names: Collection[str], start: TimeNs, end: TimeNs, zone_name: str
) -> ReplayFindings:
    """Replay the decisions about the named jobs in [start, end]. A `zone_name` overrides the recorded one."""
    zone = ClusterZone.from_name(zone_name) or recording.zone
    with override_default_zone(zone):
        findings = ReplayFindings()
        for name in recording.unreadable:
            findings.add_unchecked(RecordingGap.UNREADABLE, name, 0)
        records = [recording.jobs[name] for name in names]
        all_runs = (run for record in records for run in record.runs)
        runs = [run for run in all_runs if start <= run.first.fire <= end or start <= run.first.run_id <= end]
        OutcomeCheck(recording, findings).check(runs)
        for run in runs:
            check_retries(recording.jobs[run.first.job], run, findings)
        for record in records:
            _check_fires(recording, record, start, end, findings)
            check_dependent(recording, record, start, end, findings)
        _discard_clock_deviations(recording, findings)
        if zone is None:
            _discard_zone_deviations(recording, findings)
    findings.deviations.sort()
    return findings


def _check_fires(
    recording: ClusterRecording, record: RecordedJob, start: TimeNs, end: TimeNs, findings: ReplayFindings
) -> None:
    """Look for fires that this release computes, but that the recording lacks."""
    name = record.name
    steps = recording.list_first_steps(record)
    steps = [step for step in steps if any(run.first.trigger is Trigger.SCHEDULE for run in step.runs)]
    former = [run for step in steps for run in step.runs if run.first.trigger is Trigger.SCHEDULE]
    runs = [*former, *record.runs]
    single = {run.first.fire for run in runs if run.first.trigger is Trigger.SCHEDULE and run.first.count == 1}
    # One record can stand for several consecutive fires that did not run.
    merged = [run.first for run in runs if run.first.count > 1]
    # An ephemeral job has no fires after its first success.
    successes = (run.ended for run in record.runs if any(each.success for each in run.executions))
    first_success = min(successes, default=END_OF_TIME_NS)
    covered = Counter[int]()

    def unrecorded(low: TimeNs, high: TimeNs) -> Iterator[TimeNs]:
        for fire in replay_fires(record.definitions, low, high) if low <= high else ():
            if fire in single:
                continue
            job = record.definition_at(fire)
            index = bisect_right(merged, fire, key=lambda each: each.run_id) - 1
            if index >= 0 and fire <= merged[index].last:
                covered[index] += 1
            elif job.is_external:
                findings.add_unchecked(RecordingGap.ELSEWHERE, name, 0)
            elif not (job.ephemeral and fire >= first_success - MAX_CLOCK_SKEW_NS):
                yield fire

    low = max(start, record.complete_since, recording.scheduling, *(step.complete_since for step in steps))
    high = min(end, record.decided_until)
    if any(unrecorded(start, min(low - 1, high))):
        findings.add_unchecked(RecordingGap.FORGOTTEN, name, 0)
    if any(unrecorded(max(start, high + 1), end)):
        findings.add_unchecked(RecordingGap.UNDECIDED, name, 0)
    for fire in unrecorded(low, high):
        findings.add_deviation(fire, name, DecisionTopic.FIRE, OUTCOME_NO_FIRE, "fires")
    for index, each in enumerate(merged):
        if each.last < start or each.run_id > end:
            continue
        findings.add_unchecked(RecordingGap.MERGED, name, each.count - 1)
        # A merged record may also stand for triggers, and span runs that were pruned.
        if each.run_id >= record.pruned_before and covered[index] > each.count:
            recorded = f"{each.count} fires"
            findings.add_deviation(each.fire, name, DecisionTopic.FIRE, recorded, f"{covered[index]} fires")


# ---- Discards the differences that an unknown time zone or a wrong clock may explain.

_FAR_ZONES: Final = ("UTC", "Pacific/Chatham")
"""Two zones whose clocks differ in the day, the hour and the minute."""
_CLOCK_ERROR_MARGIN_NS: Final = 600 * SECOND
"""For this long before and after a clock error, the recorded times may not show the true order of events."""


def _discard_zone_deviations(recording: ClusterRecording, findings: ReplayFindings) -> None:
    # Jobs without a time zone use the servers' zone, which the recording may not have.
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


def _discard_clock_deviations(recording: ClusterRecording, findings: ReplayFindings) -> None:
    # If a leader's clock was ahead and was set back, the recording has two sets of events for the same times.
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
