"""Runs all checks of `dkron replay`, which compares a cluster's recorded decisions with those of this release."""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Collection, Iterator

from dkronpy.core.model.cluster_zone import ClusterZone
from dkronpy.core.model.runs.execution import Trigger
from dkronpy.core.planner.timing.clock_correction import MAX_CLOCK_SKEW_NS
from dkronpy.core.schedule.zones import override_default_zone
from dkronpy.core.values.units import TimeNs
from dkronpy.features.replay.clocks import discard_clock_deviations, discard_zone_deviations
from dkronpy.features.replay.consequences import check_dependent, check_retries
from dkronpy.features.replay.findings import DecisionTopic, RecordingGap, ReplayFindings
from dkronpy.features.replay.outcomes import OUTCOME_NO_FIRE, OutcomeCheck
from dkronpy.features.replay.recording import END_OF_TIME_NS, ClusterRecording, RecordedJob
from dkronpy.features.replay.scenarios import replay_fires


def replay(
    recording: ClusterRecording, names: Collection[str], start: TimeNs, end: TimeNs, zone_name: str
) -> ReplayFindings:
    """Replay the decisions about the named jobs in [start, end]. A `zone_name` overrides the recorded one."""
    zone = ClusterZone.from_name(zone_name) or recording.zone
    with override_default_zone(zone):
        findings = _check(recording, names, start, end)
        if zone is None:
            discard_zone_deviations(recording, findings)
    findings.deviations.sort()
    return findings


def _check(recording: ClusterRecording, names: Collection[str], start: TimeNs, end: TimeNs) -> ReplayFindings:
    findings = ReplayFindings()
    for name in recording.unreadable:
        findings.add_unchecked(RecordingGap.UNREADABLE, name, 0)
    records = [recording.jobs[name] for name in names]
    all_runs = (run for record in records for run in record.runs)
    runs = [run for run in all_runs if start <= run.first.fire <= end or start <= run.first.group <= end]
    OutcomeCheck(recording, findings).check(runs)
    for run in runs:
        check_retries(recording.jobs[run.first.job], run, findings)
    for record in records:
        _check_fires(record, recording.scheduling, start, end, findings)
        check_dependent(recording, record, start, end, findings)
    discard_clock_deviations(recording, findings)
    return findings


def _check_fires(
    record: RecordedJob, active_since: TimeNs, start: TimeNs, end: TimeNs, findings: ReplayFindings
) -> None:
    """Look for fires (scheduled times) that this release computes, but that the recording lacks."""
    name = record.name
    single = {run.first.fire for run in record.runs if run.first.trigger is Trigger.SCHEDULE and run.first.count == 1}
    # One record can stand for several consecutive fires that did not run.
    merged = [run.first for run in record.runs if run.first.count > 1]
    # An ephemeral job has no fires after its first success.
    successes = (run.ended for run in record.runs if any(each.success for each in run.executions))
    first_success = min(successes, default=END_OF_TIME_NS)
    covered = Counter[int]()

    def unrecorded(low: TimeNs, high: TimeNs) -> Iterator[TimeNs]:
        for fire in replay_fires(record.definitions, low, high) if low <= high else ():
            if fire in single:
                continue
            job = record.definition_at(fire)
            index = bisect_right(merged, fire, key=lambda each: each.group) - 1
            if index >= 0 and fire <= merged[index].last:
                covered[index] += 1
            elif job.is_external:
                findings.add_unchecked(RecordingGap.ELSEWHERE, name, 0)
            elif not (job.ephemeral and fire >= first_success - MAX_CLOCK_SKEW_NS):
                yield fire

    low = max(start, record.complete_since, active_since)
    high = min(end, record.decided_until)
    if any(unrecorded(start, min(low - 1, high))):
        findings.add_unchecked(RecordingGap.FORGOTTEN, name, 0)
    if any(unrecorded(max(start, high + 1), end)):
        findings.add_unchecked(RecordingGap.UNDECIDED, name, 0)
    for fire in unrecorded(low, high):
        findings.add_deviation(fire, name, DecisionTopic.FIRE, OUTCOME_NO_FIRE, "fires")
    for index, each in enumerate(merged):
        if each.last < start or each.group > end:
            continue
        findings.add_unchecked(RecordingGap.MERGED, name, each.count - 1)
        # A merged record may also stand for triggers, and span runs that were pruned.
        if each.group >= record.pruned_before and covered[index] > each.count:
            recorded = f"{each.count} fires"
            findings.add_deviation(each.fire, name, DecisionTopic.FIRE, recorded, f"{covered[index]} fires")
