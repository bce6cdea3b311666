"""Decides how a cluster's role (active or standby) changes after a sync with the other cluster succeeds or fails.

A *promotion* (`Pairing.asked`) is a user's request that the standby take over. `turn` is the time of the newest
takeover. The module does no I/O and reads no clock."""

from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.planner.placement.targeting import CandidateNodes
from dkronpy.core.values.units import SECOND, DurationNs, TimeNs
from dkronpy.features.standby.model import (
    MAX_UNSEEN_JOBS,
    STANDBY_AUTHOR,
    Pairing,
    PairingStatus,
    SyncResponse,
    must_step_down,
)
from dkronpy.util.plain_text import join_names
from dkronpy.util.work import IncrementalWork

MAX_COUNTED_GAP_NS: Final = 8 * SECOND
"""A longer gap between two attempts means that this server was frozen or overloaded, so the excess isn't downtime."""
PROMOTION_GRACE_NS: Final = 5 * SECOND
"""How long a promotion waits for a cluster that doesn't respond, because it may only be changing its leader."""
MIN_TAKEOVER_ALARM_NS: Final = 60 * SECOND

_FOLLOW_HINT: Final = "dkron standby follow replaces the jobs of this cluster with those of the other"


class SyncFailure(NamedTuple):
    """The reason why a sync failed. Only `is_peer_down` suggests that no cluster is scheduling jobs."""

    text: str
    is_peer_down: bool = False


NOT_CONFIGURED: Final = SyncFailure(
    "standby-of is not set, so this cluster can't reach the other one: set it on every server"
)


class CopyResult(NamedTuple):
    """The result of a complete copy. `Pairing` describes the fields."""

    missing: tuple[str, ...] = ()
    unseen: tuple[str, ...] = ()
    is_behind: bool = False
    """Whether some jobs are waiting for a rename. `Pairing.copied` then does not advance, so that after a takeover
    the other cluster knows that these jobs were never copied, and keeps them."""


class PeerDowntime:
    """Measures how long the other cluster has been down while this server kept polling it."""

    def __init__(self) -> None:
        self.duration: DurationNs = 0
        self._last: TimeNs | None = None

    def record_attempt(self, clock: TimeNs, *, is_peer_down: bool) -> None:
        """Record an attempt that ended at the monotonic time `clock`."""
        if is_peer_down and self._last is not None:
            self.duration += min(clock - self._last, MAX_COUNTED_GAP_NS)
        else:
            self.duration = 0
        self._last = clock if is_peer_down else None


def status_to_send(pairing: Pairing, now: TimeNs) -> PairingStatus:
    """Return the status to send. A standby that is being promoted claims to be active, so that its peer stops."""
    status = PairingStatus.of(pairing)
    return status if pairing.asked is None else replace(status, schedules=True, turn=max(now, pairing.turn + 1))


def find_mismatch(pairing: Pairing, peer: PairingStatus) -> SyncFailure | None:
    """Return why the responding cluster is not this cluster's peer, or None if it is."""
    if peer.id == pairing.id:
        text = "standby-of names this cluster, or one that was restored from the same backup"
        return SyncFailure(f"{text}. {_FOLLOW_HINT}")
    if pairing.standby and pairing.other not in ("", peer.id):
        text = "the cluster at standby-of is not the one whose jobs this one has, so nothing is copied"
        fix = f"dkron standby promote --force runs the jobs here; {_FOLLOW_HINT}"
        return SyncFailure(f"{text}. {fix}", is_peer_down=not peer.schedules)
    if not pairing.standby and peer.schedules and not must_step_down(pairing, peer):
        return SyncFailure(f"both clusters schedule, and neither is a copy of the other. {_FOLLOW_HINT}")
    return None


def should_copy(pairing: Pairing, peer: PairingStatus) -> bool:
    """Return whether the peer's jobs are authoritative: it is active, or has just stopped for a promotion here."""
    return pairing.standby and (peer.schedules or (pairing.asked is not None and peer.turn > pairing.turn))


def unseen_jobs(pairing: Pairing, peer: PairingStatus) -> tuple[str, ...]:
    """Return the jobs whose last changes in this standby have not reached the peer. In a planned switch there are none,
    because the peer completes its copy after this cluster has stepped down. It may have deleted those jobs since."""
    return () if peer.copied >= pairing.since else pairing.unseen


def apply_response(pairing: Pairing, response: SyncResponse, copied: CopyResult | None, now: TimeNs) -> Pairing:
    """Return the pairing record after a valid response. `copied` is None if nothing had to be copied."""
    peer = response.stance
    pairing = replace(pairing, backfilling=response.backfilling)
    if not pairing.standby:
        return replace(pairing, trouble="", unplanned=pairing.unplanned and now - pairing.since < MIN_TAKEOVER_ALARM_NS)
    if copied is not None:
        pairing = replace(pairing, other=peer.id, missing=copied.missing, unseen=copied.unseen[:MAX_UNSEEN_JOBS])
        pairing = pairing if len(copied.unseen) > MAX_UNSEEN_JOBS else replace(pairing, more_unseen=None)
        pairing = replace(pairing, decided=response.decided, catch_up=response.catch_up)
        pairing = pairing if copied.is_behind else replace(pairing, copied=response.now)
        pairing = pairing if response.notified is None else replace(pairing, notified=response.notified)
    if peer.schedules:
        return replace(pairing, trouble="", turn=max(pairing.turn, peer.turn))
    if pairing.asked is None:
        return replace(pairing, trouble="both clusters stand by, so no job runs: enter dkron standby promote on one")
    # Take over only once the peer's leader has stopped, so that no job runs in both clusters.
    if not response.stopped:
        return pairing
    return _take_over(replace(pairing, other=peer.id, turn=max(pairing.turn, peer.turn)), now)


def apply_partial_copy(pairing: Pairing) -> Pairing:
    """Return the pairing record while a copy is incomplete. An earlier failure is over, but its alarm must stay."""
    if not pairing.trouble:
        return pairing
    return replace(pairing, trouble="the link works again, but the copy is not complete yet")


def apply_failure(
    pairing: Pairing, failure: SyncFailure, downtime: DurationNs, after: DurationNs, now: TimeNs
) -> Pairing:
    """Return the pairing record after a failed sync. A standby takes over by itself once the peer's `downtime` reaches
    `after`, unless `after` is 0."""
    has_waited = downtime >= PROMOTION_GRACE_NS
    if has_waited or not failure.is_peer_down:
        pairing = replace(pairing, backfilling=())
    if not pairing.standby and failure is NOT_CONFIGURED:  # the active cluster needs no standby-of
        return replace(pairing, trouble="", unplanned=False)
    promotion = pairing.asked
    is_promoted = promotion is not None and (has_waited if failure.is_peer_down else promotion.force)
    if is_promoted or (pairing.standby and pairing.other and 0 < after <= downtime):
        return replace(_take_over(pairing, now), unplanned=True, trouble=failure.text)
    return replace(pairing, trouble=failure.text, asked=promotion if failure.is_peer_down else None)


def _take_over(pairing: Pairing, now: TimeNs) -> Pairing:
    by = STANDBY_AUTHOR if pairing.asked is None else pairing.asked.by
    return Pairing(
        pairing.id,
        pairing.other,
        since=now,
        by=by,
        pending=True,
        turn=max(now, pairing.turn + 1),
        copied=pairing.copied,
        decided=pairing.decided,
        catch_up=pairing.catch_up,
        is_newcomer=pairing.is_newcomer,
        notified=pairing.notified,
        backfilling=pairing.backfilling,
    )


def find_placement_problems(jobs: Collection[Job], nodes: Sequence[Member]) -> IncrementalWork[list[str]]:
    """Return a warning if some jobs could not run on any of this cluster's nodes."""
    candidates = CandidateNodes(nodes)
    unplaceable: list[str] = []
    for job in jobs:
        if not (job.disabled or job.shadow or job.is_external or job.steps or _has_node(candidates, job)):
            unplaceable.append(job.name)
        yield
    unplaceable.sort()
    return [f"no node here has the tags and the executor of {join_names(unplaceable)}"] if unplaceable else []


def _has_node(candidates: CandidateNodes, job: Job) -> bool:
    try:
        return bool(candidates.for_job(job).alive)
    except ValueError:  # a count in its tags is invalid
        return False
