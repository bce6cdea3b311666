"""What a leader makes of the other cluster's response, or of its silence. No I/O, no clock."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.planner.placement.targeting import Candidates
from dkronpy.core.values.units import SECOND
from dkronpy.features.standby.model import BY, Bulletin, Pairing, Stance, gives_way
from dkronpy.storage.catalog.writing import first_names

LONGEST_ROUND: Final = 8 * SECOND
"""If two attempts are further apart (ns), this server was frozen or overloaded, which is not the other's silence."""
GRACE: Final = 5 * SECOND
"""How long (ns) a promotion waits for a silent cluster, which may only be changing its leader."""
NEWS: Final = 60 * SECOND
"""For how long (ns) an unplanned takeover is an alarm at least."""

_FOLLOW: Final = "dkron standby follow replaces the jobs of this cluster with those of the other"


class Setback(NamedTuple):
    """Why an exchange was of no use. Only if it is `silent` is there reason to think that nobody schedules."""

    text: str
    silent: bool = False


UNSET: Final = Setback("standby-of is not set, so this cluster can't reach the other one: set it on every server")


class Copied(NamedTuple):
    """The result of a complete copy. The fields are those of `Pairing`."""

    missing: tuple[str, ...] = ()
    unseen: tuple[str, ...] = ()


class Silence:
    """How long the other cluster has been silent while this server kept asking."""

    def __init__(self) -> None:
        self.lasted = 0
        self._last: int | None = None

    def note(self, clock: int, *, silent: bool) -> None:
        """Add an attempt that has ended at this time (monotonic, ns)."""
        if silent and self._last is not None:
            self.lasted += min(clock - self._last, LONGEST_ROUND)
        else:
            self.lasted = 0
        self._last = clock if silent else None


def claim(mine: Pairing, now: int) -> Stance:
    """Return what to tell the other cluster. One that is to take over says that it has, so that the other stops."""
    stance = Stance.of(mine)
    return stance if mine.asked is None else replace(stance, schedules=True, turn=max(now, mine.turn + 1))


def objection(mine: Pairing, theirs: Stance) -> Setback | None:
    """Return why the cluster that has answered doesn't make a pair with this one, if it doesn't."""
    if theirs.id == mine.id:
        return Setback(f"standby-of names this cluster, or one that was restored from the same backup. {_FOLLOW}")
    if mine.standby and mine.other not in ("", theirs.id):
        text = "the cluster at standby-of is not the one whose jobs this one has, so nothing is copied"
        return Setback(f"{text}. dkron standby promote --force runs the jobs here; {_FOLLOW}", not theirs.schedules)
    if not mine.standby and theirs.schedules and not gives_way(mine, theirs):
        return Setback(f"both clusters schedule, and neither is a copy of the other. {_FOLLOW}")
    return None


def wants_copy(mine: Pairing, theirs: Stance) -> bool:
    """Whether the other cluster has the jobs that count: it schedules, or has just stopped for this one."""
    return mine.standby and (theirs.schedules or (mine.asked is not None and theirs.turn > mine.turn))


def answered(mine: Pairing, bulletin: Bulletin, copied: Copied | None, now: int) -> Pairing:
    """Return the record after a response without an objection. `copied` is None unless a copy was wanted."""
    theirs = bulletin.stance
    mine = replace(mine, backfilling=bulletin.backfilling)
    if not mine.standby:
        return replace(mine, trouble="", unplanned=mine.unplanned and now - mine.since < NEWS)
    if copied is not None:
        mine = replace(mine, other=theirs.id, copied=bulletin.now, decided=bulletin.decided, **copied._asdict())
        mine = mine if bulletin.notified is None else replace(mine, notified=bulletin.notified)
    if theirs.schedules:
        return replace(mine, trouble="", turn=max(mine.turn, theirs.turn))
    if mine.asked is None:
        return replace(mine, trouble="both clusters stand by, so no job runs: enter dkron standby promote on one")
    if not bulletin.stopped:
        return mine
    return _taken_over(replace(mine, other=theirs.id, turn=max(mine.turn, theirs.turn)), now)


def unanswered(mine: Pairing, setback: Setback, silence: int, after: int, now: int) -> Pairing:
    """Return the record after a setback. The other cluster has been silent for `silence` (ns), and this one takes over
    by itself `after` such a time; never if that is 0."""
    if silence >= GRACE or not setback.silent:
        mine = replace(mine, backfilling=())
    if not mine.standby and setback is UNSET:  # the first cluster needs no settings
        return replace(mine, trouble="", unplanned=False)
    asked = mine.asked
    commanded = asked is not None and (silence >= GRACE if setback.silent else asked.force)
    if commanded or (mine.standby and mine.other and 0 < after <= silence):
        return replace(_taken_over(mine, now), unplanned=True, trouble=setback.text)
    return replace(mine, trouble=setback.text, asked=asked if setback.silent else None)


def _taken_over(mine: Pairing, now: int) -> Pairing:
    return Pairing(
        mine.id,
        mine.other,
        since=now,
        by=BY if mine.asked is None else mine.asked.by,
        pending=True,
        turn=max(now, mine.turn + 1),
        copied=mine.copied,
        decided=mine.decided,
        notified=mine.notified,
        backfilling=mine.backfilling,
    )


def unfit(jobs: Collection[Job], nodes: Sequence[Member]) -> list[str]:
    """Return why jobs would not run on these nodes as they do in the other cluster."""
    candidates = Candidates(nodes)
    running = (job for job in jobs if not (job.disabled or job.shadow or job.external))
    homeless = sorted(job.name for job in running if not _has_node(candidates, job))
    return [f"no node here has the tags and the executor of {first_names(homeless)}"] if homeless else []


def _has_node(candidates: Candidates, job: Job) -> bool:
    try:
        return bool(candidates.of(job).alive)
    except ValueError:  # a count in its tags is invalid
        return False
