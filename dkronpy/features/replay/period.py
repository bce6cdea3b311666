"""Replays a period: all checks, and the search for fires that have no record."""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Collection, Iterator

from dkronpy.core.model.cluster_zone import ClusterZone
from dkronpy.core.model.runs.execution import Trigger
from dkronpy.core.planner.timing.clock_correction import TOLERANCE
from dkronpy.core.schedule.zones import shared_zone
from dkronpy.features.replay.clocks import excuse_clocks, excuse_zones
from dkronpy.features.replay.consequences import check_dependent, check_retries
from dkronpy.features.replay.findings import Deviation, Findings, Gap, Topic
from dkronpy.features.replay.outcomes import NO_FIRE, OutcomeCheck
from dkronpy.features.replay.recording import NEVER, JobRecord, Recording
from dkronpy.features.replay.scenes import fires_of


def replay(recording: Recording, names: Collection[str], start: int, end: int, timezone: str) -> Findings:
    """Decide again what these jobs did in [start, end] (ns). A `timezone` replaces the recorded one."""
    zone = ClusterZone.named(timezone) or recording.zone
    with shared_zone(zone):
        findings = _check(recording, names, start, end)
        if zone is None:
            excuse_zones(recording, findings)
    findings.deviations.sort()
    return findings


def _check(recording: Recording, names: Collection[str], start: int, end: int) -> Findings:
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


def _check_fires(record: JobRecord, scheduling: int, start: int, end: int, findings: Findings) -> None:
    """Look for fires that this release has, and the record lacks."""
    name = record.name
    single = {run.first.fire for run in record.runs if run.first.trigger is Trigger.SCHEDULE and run.first.count == 1}
    shared = [run.first for run in record.runs if run.first.count > 1]
    spent = min((run.ended for run in record.runs if any(each.success for each in run.executions)), default=NEVER)
    covered = Counter[int]()

    def unrecorded(low: int, high: int) -> Iterator[int]:
        for fire in fires_of(record.definitions, low, high) if low <= high else ():
            if fire in single:
                continue
            job, place = record.in_force(fire), bisect_right(shared, fire, key=lambda each: each.group) - 1
            if place >= 0 and fire <= shared[place].last:
                covered[place] += 1
            elif job.external:
                findings.skip(Gap.ELSEWHERE, name, 0)
            elif not (job.ephemeral and fire >= spent - TOLERANCE):
                yield fire

    low, high = max(start, record.complete, scheduling), min(end, record.decided)
    if any(unrecorded(start, min(low - 1, high))):
        findings.skip(Gap.FORGOTTEN, name, 0)
    if any(unrecorded(max(start, high + 1), end)):
        findings.skip(Gap.UNDECIDED, name, 0)
    for fire in unrecorded(low, high):
        findings.differ(Deviation(fire, name, Topic.FIRE, NO_FIRE, "fires"))
    for place, each in enumerate(shared):
        if each.last < start or each.group > end:
            continue
        findings.skip(Gap.MERGED, name, each.count - 1)
        # It may also stand for triggers, and span runs that were pruned.
        if each.group >= record.pruned and covered[place] > each.count:
            words = (f"{count} fires" for count in (each.count, covered[place]))
            findings.differ(Deviation(each.fire, name, Topic.FIRE, *words))
