"""Says where the comparison of a job stands."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from dkronpy.core.model.job import Job
from dkronpy.core.values.units import HOUR, SECOND, show_span
from dkronpy.features.migration.compare.causes import REACH
from dkronpy.features.migration.compare.folding import MAX_LANES
from dkronpy.features.migration.compare.matching import unpaired
from dkronpy.features.migration.compare.terms import picks, timing_of
from dkronpy.features.migration.compare.words import REMARKS, sentence
from dkronpy.features.migration.model.comparison import (
    ComparisonRecord,
    FireRole,
    Lane,
    Mismatch,
    MismatchCause,
    MismatchKind,
    Tally,
)
from dkronpy.features.migration.model.move import Move

AGREED_FOR: Final = 7 * 24 * HOUR
"""For how long the sides must agree, unless the user says otherwise."""


class ComparisonStatus(StrEnum):
    """Where a comparison stands, the worst first."""

    DIFFERS = "differs"
    """The sides have differed within the time for which they must agree."""
    UNWATCHED = "unwatched"
    """The old scheduler's records can't be read."""
    NO_COUNTERPART = "no_counterpart"
    """The job is a shadow, but nothing says where its old scheduler has it."""
    WAITING = "waiting"
    """The sides have not agreed for long enough, or on no fire."""
    GREEN = "green"


_ORDER: Final = list(ComparisonStatus)
_LOUD: Final = (MismatchKind.TWICE, MismatchKind.MISSED)


@dataclass(frozen=True)
class Assessment:
    """`mismatch` is the difference that the summary is about. `agreed` in ns."""

    status: ComparisonStatus
    summary: str
    mismatch: Mismatch | None = None
    agreed: int = 0
    tally: Tally = field(default_factory=Tally)
    notes: Sequence[str] = ()
    lanes: dict[str, Lane] = field(default_factory=dict)
    """Those that count."""
    mismatches: Sequence[Mismatch] = ()
    """Their newest differences, oldest first."""

    @property
    def rank(self) -> tuple[int, int]:
        """Sorts the worst first."""
        kind = None if self.mismatch is None else self.mismatch.kind
        return _ORDER.index(self.status), _LOUD.index(kind) if kind in _LOUD else len(_LOUD)


NO_COUNTERPART: Final = Assessment(
    ComparisonStatus.NO_COUNTERPART, "It has no counterpart to be compared with: import it with --shadow."
)


def following(parents: Iterable[Assessment]) -> Assessment:
    """Return where a dependent job stands: where the worst of its parents does."""
    worst = min(parents, key=lambda parent: (parent.rank, parent.agreed), default=None)
    if worst is None:
        return NO_COUNTERPART
    return Assessment(worst.status, "It follows its parents.", agreed=worst.agreed)


def assess(job: Job, move: Move, record: ComparisonRecord | None, agreed_for: int, now: int) -> Assessment:
    """Return where a job without parents stands."""
    if record is None or not record.lanes:
        if now - move.since > HOUR:
            return Assessment(ComparisonStatus.UNWATCHED, _NO_LOOK)
        return Assessment(ComparisonStatus.WAITING, "The old scheduler has not been looked at yet.")
    lanes, stand_ins = _counted(job, record)
    lone = [unpaired(half, move.cut) for lane in lanes.values() for half in lane.lone]
    mismatches = sorted([m for m in (*record.mismatches, *lone) if m.node in lanes], key=lambda m: m.at)
    differed = max([*(lane.differed for lane in lanes.values()), *(half.at for half in lone)])
    edited = job.since if record.revision and timing_of(job) != record.timing else record.edited
    since = max(record.since, differed, edited)
    current = _current(lanes)
    watched = [lane for lane in current.values() if not lane.absent] or list(current.values())
    agreed = min(agreed_time(lane, since) for lane in watched)
    fired = any(lane.matched > since for lane in watched)
    notes = [REMARKS[remark] for remark in sorted({remark for lane in lanes.values() for remark in lane.remarks})]
    if not job.shadow and not move.cut:
        notes.append("It is no shadow and was never taken, so it runs on both sides.")
    if stand_ins:
        notes.append(f"The records of {', '.join(stand_ins)} stand for a node with another name.")

    mismatch = None
    if differed > edited and not (agreed >= agreed_for and fired) and mismatches:
        mismatch = _headline(mismatches, edited)
    problem = _problem(job, move, record, current, now, stand_ins=len(stand_ins))
    mismatch = mismatch or (None if problem else _of_machines(job, move, record, current, len(stand_ins)))
    if mismatch is not None:
        status, summary = ComparisonStatus.DIFFERS, sentence(mismatch)
        notes += [problem] if problem else []
    elif problem:
        status, summary = ComparisonStatus.UNWATCHED, problem
    elif not fired:
        status = ComparisonStatus.WAITING
        summary = f"No fire on both sides {'since the job was edited' if edited else 'yet'}."
    elif agreed < agreed_for:
        status, summary = ComparisonStatus.WAITING, f"Has agreed for {_span(agreed)} of {_span(agreed_for)}."
    else:
        status, summary = ComparisonStatus.GREEN, f"Has agreed for {_span(agreed)}."
    return Assessment(status, summary, mismatch, agreed, tally_of(lanes.values(), move.cut), notes, lanes, mismatches)


def agreed_time(lane: Lane, since: int) -> int:
    """Return how much of the time after `since` has records on both sides, and is decided."""
    expected = (FireRole.SHADOW, FireRole.BESIDE)
    until = min([lane.until, *(fire.at for fire in lane.fires if fire.role in expected and not fire.seen)])
    return max(0, until - since - sum(min(gap.length, gap.until - since) for gap in lane.gaps if gap.until > since))


def tally_of(lanes: Iterable[Lane], cut: int) -> Tally:
    """Return the sum of the lanes' counts, with the differences whose other half may still come."""
    lanes = list(lanes)
    total = Tally(**{name: sum(getattr(lane.tally, name) for lane in lanes) for name in Tally.__struct_fields__})
    for lane in lanes:
        for half in lane.lone:
            total.count(unpaired(half, cut).kind)
    return total


def _is_taken(job: Job, move: Move) -> bool:
    return move.cut > 0 and not job.shadow


def _span(ns: int) -> str:
    return show_span(ns // SECOND) if ns >= SECOND else "0s"


def _headline(mismatches: Sequence[Mismatch], edited: int) -> Mismatch:
    """Return the difference that says most. The newest may be just the first half of a fire that is earlier or later,
    like those before it."""
    newest = mismatches[-1]
    recent = [m for m in reversed(mismatches) if m.at > max(edited, newest.at - REACH)]
    halves = (MismatchKind.ONLY_HERE, MismatchKind.ONLY_THERE)
    return min(recent or [newest], key=lambda m: (m.kind is not MismatchKind.TWICE, m.kind in halves and not m.detail))


# ---- Machines.

_NO_LOOK: Final = "Nobody has looked at the old scheduler for an hour: check the job's tags, or use --log."


def _counted(job: Job, record: ComparisonRecord) -> tuple[dict[str, Lane], list[str]]:
    """Return the lanes that count, and the machines in files that have no node of their name. Those replace the nodes
    on which the job was never seen."""
    lanes = record.lanes
    by_name = bool(record.nodes) and not picks(job)
    stand_ins = [node for node, lane in lanes.items() if by_name and node and lane.copied and not lane.named]
    unseen = [node for node, lane in lanes.items() if not lane.present]
    whole = any(lane.copied for lane in lanes.values()) and (not by_name or "" in lanes)
    if whole or (stand_ins and len(unseen) <= len(stand_ins)):
        lanes = {node: lane for node, lane in lanes.items() if lane.present} or lanes
    return lanes, sorted(stand_ins)


def _current(lanes: dict[str, Lane]) -> dict[str, Lane]:
    """Return the lanes without those of nodes that are no longer asked."""
    newest = max((lane.looked for lane in lanes.values() if not lane.copied), default=0)
    return {node: lane for node, lane in lanes.items() if lane.copied or lane.looked > newest - HOUR}


def _unasked(job: Job, move: Move, record: ComparisonRecord, lanes: dict[str, Lane]) -> list[str]:
    """Return the job's nodes of whose machines nothing is known."""
    if picks(job) or not move.counterpart.per_machine or "" in lanes:
        return []
    return [node for node in record.nodes if node not in lanes]


def _problem(
    job: Job, move: Move, record: ComparisonRecord, lanes: dict[str, Lane], now: int, *, stand_ins: int
) -> str:
    """Return why the old schedulers can't all be watched, or ""."""
    if troubled := sorted(node for node, lane in lanes.items() if lane.problem):
        others = f" and {len(troubled) - 1} more" if len(troubled) > 1 else ""
        where = f" on {troubled[0]}{others}" if troubled[0] else ""
        return f"Can't be watched{where}: {lanes[troubled[0]].problem.rstrip('.')}."
    if record.crowded:
        return f"At most {MAX_LANES} machines can be watched: name some in the counterpart's nodes."
    if not _is_taken(job, move) and all(not lane.copied and now - lane.looked > HOUR for lane in lanes.values()):
        return _NO_LOOK
    unasked = _unasked(job, move, record, lanes)
    if len(unasked) > stand_ins and not move.counterpart.nodes:
        return f"There are no records of {', '.join(unasked[:3])} yet: wait for the next look, or use --log."
    return ""


def _of_machines(
    job: Job, move: Move, record: ComparisonRecord, lanes: dict[str, Lane], stand_ins: int
) -> Mismatch | None:
    """Return a difference between the machines that have the job there and the nodes here."""
    if _is_taken(job, move):
        return None
    at = max(lane.until for lane in lanes.values())
    if all(lane.absent for lane in lanes.values()):
        return Mismatch(at, MismatchKind.ONLY_HERE, MismatchCause.GONE)
    unasked = _unasked(job, move, record, lanes)
    if len(unasked) > stand_ins:
        return Mismatch(at, MismatchKind.ONLY_HERE, MismatchCause.NODE_MISSING_THERE, detail=", ".join(unasked[:3]))
    if len(unasked) < stand_ins:
        foreign = sorted(node for node, lane in lanes.items() if lane.copied and not lane.named)
        return Mismatch(at, MismatchKind.ONLY_THERE, MismatchCause.NODE_MISSING_HERE, detail=", ".join(foreign[:3]))
    return None
