"""Folds observations into the record of a comparison."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from dkronpy.core.values.units import HOUR
from dkronpy.features.migration.compare.matching import Matcher
from dkronpy.features.migration.compare.results import PATIENCE, OwnResults, compare_results, remember
from dkronpy.features.migration.compare.terms import OwnFire, Terms, timing_of
from dkronpy.features.migration.model.comparison import ComparisonRecord, Lane
from dkronpy.features.migration.model.move import Observation

MAX_MISMATCHES: Final = 200
MAX_LANES: Final = 200
QUIET: Final = HOUR // 4
"""How far a record in the store may be behind while nothing happens."""
_MAX_TEXT: Final = 300


def admit(record: ComparisonRecord, seen: Observation, now: int, *, copied: bool) -> bool:
    """Note what an observation says about its scheduler. Return whether its runs are to be folded in. A `copied` one
    comes from a file, and counts for more than a look that has found nothing."""
    if seen.node and not copied and "" in record.lanes and not record.lanes[""].present:
        del record.lanes[""]  # it only said that there was no node to ask
    lane = record.lanes.get(seen.node)
    if lane is None and len(record.lanes) >= MAX_LANES:
        record.crowded = True
        return False
    if lane is not None and lane.copied and (seen.problem or seen.absent):
        return False
    if lane is None or (copied and not lane.present):
        lane = record.lanes[seen.node] = Lane(record.since)
        record.mismatches = [mismatch for mismatch in record.mismatches if mismatch.node != seen.node]
    lane.looked = now
    if seen.problem:
        lane.problem = seen.problem[:_MAX_TEXT]
        return False
    if 0 < seen.until < lane.until:
        return False
    lane.problem, lane.absent, lane.copied = "", seen.absent, copied
    lane.present = lane.present or not seen.absent
    lane.timezone = seen.timezone[:_MAX_TEXT] or lane.timezone
    return True


def resumes_at(record: ComparisonRecord, seen: Observation) -> int:
    """Return the time after which an observation has something new."""
    return max(record.lanes[seen.node].until, seen.since)


def fold(record: ComparisonRecord, terms: Terms, seen: Observation, fires: Sequence[OwnFire], until: int) -> None:
    """Fold in an admitted observation up to `until`. `fires` has all fires from `resumes_at` on, and the terms apply to
    all that time."""
    lane, start, until = record.lanes[seen.node], resumes_at(record, seen), min(until, seen.until)
    if until <= start:
        return
    if terms.job.since > record.revision and terms.job.handover is None:
        timing = timing_of(terms.job)
        if record.revision and timing != record.timing:
            record.edited = terms.job.since
        record.revision, record.timing = terms.job.since, timing
    placed = next((fire for fire in reversed(fires) if fire.nodes and start < fire.at <= until), None)
    if placed is not None and placed.at > record.nodes_at:
        record.nodes, record.nodes_at = placed.nodes[:MAX_LANES], placed.at
    matcher = Matcher(terms, lane, seen.node)
    if start > lane.until or not lane.start:
        matcher.begin(start)
    remember(record, seen.node, [run for run in seen.runs if record.since < run.started <= until])
    matcher.advance(fires, seen.runs, until)
    _keep(record, matcher)


def fold_results(record: ComparisonRecord, terms: Terms, seen: Observation, own: OwnResults) -> None:
    """Compare the results that an observation's lane awaits."""
    matcher = Matcher(terms, record.lanes[seen.node], seen.node)
    for mismatch in compare_results(record, seen.node, seen.runs, own):
        matcher.differ(mismatch)
    _keep(record, matcher)


def _keep(record: ComparisonRecord, matcher: Matcher) -> None:
    if matcher.mismatches:
        ordered = sorted([*record.mismatches, *matcher.mismatches], key=lambda m: (m.at, m.node, m.kind))
        record.mismatches = ordered[-MAX_MISMATCHES:]


def needed_since(record: ComparisonRecord) -> int:
    """Return after which time the old schedulers' runs are still needed. A machine that is far behind the others is not
    waited for, because they would all have to repeat that time."""
    lanes = [lane for lane in record.lanes.values() if not lane.copied] or list(record.lanes.values())
    newest = max((lane.until for lane in lanes), default=record.since)
    needed = [newest]
    for lane in (lane for lane in lanes if lane.until >= newest - HOUR):
        needed.append(lane.until)
        unfinished = [flight.started for flight in lane.flights if not flight.finished]
        unfinished += [awaited.started for awaited in lane.awaited if awaited.started]
        needed += [started - 1 for started in unfinished if started + PATIENCE > lane.until]
    return min(needed)


def is_news(old: ComparisonRecord | None, new: ComparisonRecord) -> bool:
    """Whether a record is worth storing. If only time has passed, that is so after `QUIET`, or sooner while the
    agreement is short."""
    if old is None or old.lanes.keys() != new.lanes.keys():
        return True
    for node, lane in new.lanes.items():
        before = old.lanes[node]
        agreed = before.until - max(before.start, before.differed, old.edited)
        if lane.looked - before.looked >= QUIET or lane.until - before.until > min(QUIET, agreed):
            return True
        if msgspec.structs.replace(lane, until=before.until, looked=before.looked) != before:
            return True
    return msgspec.structs.replace(new, lanes=old.lanes) != old
