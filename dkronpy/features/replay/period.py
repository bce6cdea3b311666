"""Runs all checks of `dkron replay`, which compares a cluster's recorded decisions with those of this release."""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Collection, Iterator

from dkronpy.core.model.cluster_zone import ClusterZone
from dkronpy.core.model.runs.execution import Trigger
from dkronpy.core.planner.timing.clock_correction import TOLERANCE
from dkronpy.core.schedule.zones import shared_zone
from dkronpy.core.values.units import TimeNs
from dkronpy.features.replay.clocks import excuse_clocks, excuse_zones
from dkronpy.features.replay.consequences import check_dependent, check_retries
from dkronpy.features.replay.findings import Deviation, Findings, Gap, Topic
from dkronpy.features.replay.outcomes import NO_FIRE, OutcomeCheck
from dkronpy.features.replay.recording import NEVER, JobRecord, Recording
from dkronpy.features.replay.scenes import fires_of


def replay(recording: Recording, names: Collection[str], start: TimeNs, end: TimeNs, timezone: str) -> Findings:
    """Replay the decisions about the named jobs in [start, end]. A `timezone` overrides the recorded one."""
    zone = ClusterZone.named(timezone) or recording.zone
    with shared_zone(zone):
        findings = _check(recording, names, start, end)
        if zone is None:
            excuse_zones(recording, findings)
    findings.deviations.sort()
    return findings


def _check(recording: Recording, names: Collection[str], start: TimeNs, end: TimeNs) -> Findings:
    findings = Findings()
    for name in recording.unreadable:
        findings.skip(Gap.UNREADABLE, name, 0)
    records = [recording.jobs[name] for name in names]
    runs = [
        run
        for record in records
        for run in record.runs
        if start <= run.first.fire <= end or start <= run.first.group <= end
    ]
    OutcomeCheck(recording, findings).check(runs)
    for run in runs:
        check_retries(recording.jobs[run.first.job], run, findings)
    for record in records:
        _check_fires(record, recording.scheduling, start, end, findings)
        check_dependent(recording, record, start, end, findings)
    excuse_clocks(recording, findings)
    return findings


def _check_fires(record: JobRecord, scheduling_since: TimeNs, start: TimeNs, end: TimeNs, findings: Findings) -> None:
    """Look for fires (scheduled times) that this release computes, but that the recording lacks."""
    name = record.name
    single = {run.first.fire for run in record.runs if run.first.trigger is Trigger.SCHEDULE and run.first.count == 1}
    # One record can stand for several consecutive fires that did not run.
    merged = [run.first for run in record.runs if run.first.count > 1]
    # An ephemeral job has no fires after its first success.
    successes = (run.ended for run in record.runs if any(each.success for each in run.executions))
    first_success = min(successes, default=NEVER)
    covered = Counter[int]()

    def unrecorded(low: TimeNs, high: TimeNs) -> Iterator[TimeNs]:
        for fire in fires_of(record.definitions, low, high) if low <= high else ():
            if fire in single:
                continue
            job, index = record.in_force(fire), bisect_right(merged, fire, key=lambda each: each.group) - 1
            if index >= 0 and fire <= merged[index].last:
                covered[index] += 1
            elif job.external:
                findings.skip(Gap.ELSEWHERE, name, 0)
            elif not (job.ephemeral and fire >= first_success - TOLERANCE):
                yield fire

    low, high = max(start, record.complete, scheduling_since), min(end, record.decided)
    if any(unrecorded(start, min(low - 1, high))):
        findings.skip(Gap.FORGOTTEN, name, 0)
    if any(unrecorded(max(start, high + 1), end)):
        findings.skip(Gap.UNDECIDED, name, 0)
    for fire in unrecorded(low, high):
        findings.differ(Deviation(fire, name, Topic.FIRE, NO_FIRE, "fires"))
    for index, each in enumerate(merged):
        if each.last < start or each.group > end:
            continue
        findings.skip(Gap.MERGED, name, each.count - 1)
        # A merged record may also stand for triggers, and span runs that were pruned.
        if each.group >= record.pruned and covered[index] > each.count:
            words = (f"{count} fires" for count in (each.count, covered[index]))
            findings.differ(Deviation(each.fire, name, Topic.FIRE, *words))
