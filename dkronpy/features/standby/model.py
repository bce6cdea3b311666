"""Defines the records and sync messages of a pair of clusters: the active cluster schedules jobs, and the standby
copies them so that it can take over. A leader's *cursor* says up to which time it has handled all scheduled runs."""

from collections.abc import Mapping
from typing import Final

import msgspec

from dkronpy.core.model.job_state import EarlyFires, JobState, StandbyResults
from dkronpy.core.model.nodes.enrolment import Authority, Enrolment
from dkronpy.core.model.records import Cursor
from dkronpy.core.values.units import TimeNs

STANDBY_AUTHOR: Final = "standby"
"""The audit log names this author for copied records and for automatic changes of role."""
RECORDS_PER_PAGE: Final = 10_000
"""Responses are paged, because a response that takes too long would make the other cluster look dead."""
MAX_UNSEEN_JOBS: Final = 500
"""How many names the pairing record lists. It must stay small, because every sync rewrites it."""


class Promotion(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A stored request to take over. With `force`, even if the other cluster answers but can't be stopped."""

    by: str
    force: bool = False


class Pairing(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A cluster's stored role in a pair, which the user `by` gave it at the time `since`."""

    id: str
    """A random id, which tells this cluster from another that is later set up at the same address."""
    other: str = ""
    """The id of the cluster with which this one shares its jobs; empty if there is none yet."""
    standby: bool = False
    since: TimeNs = 0
    by: str = ""
    pending: bool = False
    """Whether the leader has yet to act on a change of `standby`."""
    turn: TimeNs = 0
    """The time of the newest takeover that this cluster knows of. If both are active, the later `turn` wins."""
    unplanned: bool = False
    """Whether this cluster took over without stopping the other cluster, and the alarm about that is still open."""
    asked: Promotion | None = None
    """A user's pending request to take over."""
    copied: TimeNs = 0
    """When the newest complete copy was made, by the other cluster's clock."""
    decided: tuple[TimeNs, str] = (0, "")
    """The (time, job) up to which the other cluster had handled all scheduled runs at that copy."""
    catch_up: Cursor | None = None
    """The whole cursor of the cluster that scheduled last, if it was still catching up on fires or triggers."""
    is_newcomer: bool = False
    """Whether this cluster has never scheduled the pair's jobs, so that its own cursor says nothing about them."""
    notified: TimeNs = 0
    """The id of the last notification batch that the copied job states reflect. A standby can't use its own
    `Cursor.notified` for this, because notifications about its own alarms advance that."""
    backfilling: tuple[str, ...] = ()
    """The jobs whose backfills have runs in flight in the other cluster, and must therefore wait here."""
    unseen: tuple[str, ...] = ()
    """Jobs that were written here after the other cluster's last copy. Older versions don't replace them."""
    more_unseen: tuple[TimeNs, int] | None = None
    """If there are too many to list: they were written after this time, and up to this revision of the store."""
    trouble: str = ""
    """The reason why the two clusters are not in sync, or ""."""
    missing: tuple[str, ...] = ()
    """Warnings about what this standby lacks for running the jobs after a takeover."""

    @property
    def is_dormant(self) -> bool:
        """Whether the leader must not start scheduled runs."""
        return self.standby or self.pending

    @property
    def has_stopped(self) -> bool:
        """Whether this cluster stands by, and its leader has stopped scheduling."""
        return self.standby and not self.pending

    def position(self, cursor: Cursor | None) -> tuple[TimeNs, str]:
        """Return the (time, job) up to which either cluster has handled all scheduled runs, given the local cursor."""
        newest = self.newest_cursor(cursor)
        # A sweep is an earlier period on which the leader is still catching up.
        return max(self.decided, min([(newest.time, newest.job), *((s.start, s.job) for s in newest.sweeps)]))

    def newest_cursor(self, local: Cursor | None) -> Cursor:
        """Return the cursor from which the pair's next leader continues."""
        if self.is_newcomer and self.decided[0]:
            local = None
        # The first one wins a tie. A standby's leader drops the sweeps and the burst of its local cursor, and `decided`
        # has neither.
        cursors = filter(None, (self.catch_up, local, Cursor(*self.decided)))
        return max(cursors, key=lambda cursor: (cursor.time, cursor.job))

    def find_catch_up(self, local: Cursor | None) -> Cursor | None:
        """Return the `newest_cursor` if it has sweeps or a burst of triggers, which `position` can't express."""
        newest = self.newest_cursor(local)
        return newest if newest.sweeps or newest.burst_periods else None


class PairingStatus(msgspec.Struct, frozen=True, gc=False):
    """The part of a cluster's `Pairing` that it sends to the other cluster. `schedules` means that it is active."""

    id: str
    other: str
    schedules: bool
    turn: TimeNs
    copied: TimeNs

    @classmethod
    def of(cls, pairing: Pairing) -> PairingStatus:
        return cls(pairing.id, pairing.other, not pairing.standby, pairing.turn, pairing.copied)


class AgentSummary(msgspec.Struct, frozen=True, gc=False):
    """What a cluster says about its agents that dial out. Two clusters share them if their certificates have the same
    `lineage`. `copied` is the digest of the records that a standby has."""

    lineage: str
    urls: list[str]
    copied: str


class AgentRecords(msgspec.Struct, frozen=True, gc=False):
    digest: str
    authorities: dict[str, Authority]
    enrolments: dict[str, Enrolment]


class SyncRequest(msgspec.Struct, frozen=True, gc=False):
    """A leader's request to the other cluster. `stance` is the sender's status. It asks for the records that changed
    `after` this revision of the other store: 0 means all records, and None means no records."""

    stance: PairingStatus
    after: int | None = None
    most: int = RECORDS_PER_PAGE
    """The approximate page size in records."""
    resume_after: int = 0
    """How far the sender got before a sync failed. It asks for all records then, because the other store may have been
    restored. A server that can rule that out continues after this revision instead."""
    agents: AgentSummary | None = None


class BackfillCancellation(msgspec.Struct, frozen=True, gc=False):
    """Says which user has cancelled a backfill. `job` and `since` identify the backfill."""

    job: str
    since: TimeNs
    by: str


class SyncResponse(msgspec.Struct, frozen=True, gc=False):
    """The response to a sync request, as of `now` and this `revision` of the store. `stance` is the sender's status."""

    stance: PairingStatus
    stopped: bool
    """Whether the sender's leader has stopped scheduling, so that its cursor `decided` is final."""
    decided: tuple[TimeNs, str]
    now: TimeNs
    revision: int = 0
    records: dict[str, str] = {}
    """The JSON of the records, by their key without the cluster's key prefix."""
    whole: bool = False
    """Whether this is the first page of a full copy."""
    total: int = 0
    """The number of all replicated records. The receiver detects unlisted deletions by it."""
    more: bool = False
    """Whether records after `revision` are left for the next response."""
    deleted: tuple[str, ...] = ()
    """The keys of the deleted records, as far as the sender knows them."""
    notified: TimeNs | None = None
    """The id of the last notification batch that the job states reflect."""
    leftovers: dict[str, StandbyResults] = {}
    """The results of the runs that ended after the sender became the standby, by job."""
    backfilling: tuple[str, ...] = ()
    """Jobs whose backfills have runs in flight in a standby."""
    cancellations: tuple[BackfillCancellation, ...] = ()
    """Backfills that are cancelled in a standby, and have yet to end."""
    catch_up: Cursor | None = None
    """The sender's whole cursor, if it is catching up on triggers, or on the period that begins at `decided`."""
    agents: AgentSummary | None = None
    agent_records: AgentRecords | None = None


class DeletionMarker(msgspec.Struct, frozen=True, gc=False):
    """Marks the deletion of a record that users can write in either cluster. Without the marker, a deleted record would
    look as if the cluster had never had it."""

    at: TimeNs
    copied: bool = False
    """Whether the record was deleted in the other cluster."""


def must_step_down(pairing: Pairing, peer: PairingStatus) -> bool:
    """Return whether this cluster must stop scheduling, because its standby has taken over or is about to."""
    return not pairing.standby and peer.schedules and peer.other == pairing.id and peer.turn > pairing.turn


def step_down(
    pairing: Pairing, peer: PairingStatus, changed_at: Mapping[str, TimeNs], now: TimeNs, revision: int
) -> Pairing:
    """Return the pairing record with which an active cluster becomes the standby. `changed_at` has the time of each
    job's last edit or rename, as of the store's `revision`."""
    unseen = tuple(name for name, at in changed_at.items() if at > peer.copied)
    return Pairing(
        pairing.id,
        peer.id,
        standby=True,
        since=now,
        by=STANDBY_AUTHOR,
        pending=True,
        turn=peer.turn,
        decided=pairing.decided,
        catch_up=pairing.catch_up,
        unseen=unseen[:MAX_UNSEEN_JOBS],
        more_unseen=(peer.copied, revision) if len(unseen) > MAX_UNSEEN_JOBS else None,
    )


def with_replicated_fields(state: JobState, source: JobState) -> JobState:
    """Return `source` with the fields of `state` that aren't replicated, as they track the local leader's progress.

    `decided` and `early` are replicated, because they complete the cursor. The mark of a clock correction is not."""
    return msgspec.structs.replace(
        source,
        adopted=state.adopted,
        adopting=state.adopting,
        settled=state.settled,
        early=source.early and EarlyFires(0, 0, source.early.fires),
        purge=state.purge,
        kept=state.kept,
        leftovers=state.leftovers,
        earlier_work=state.earlier_work,
    )
