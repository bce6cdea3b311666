"""Two clusters, of which one schedules and the other stands by: the record that each keeps, and what they tell each
other."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from dkronpy.core.model.job import Job, JobState, Leftovers
from dkronpy.core.model.records import Cursor

BY: Final = "standby"
"""The author of copies, and of switches that nobody has asked for."""
MAX_UNSEEN: Final = 500
"""The most names in `Pairing.unseen`."""


class Promotion(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A stored request to take over. With `force`, even if the other cluster answers but can't be stopped."""

    by: str
    force: bool = False


class Pairing(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A cluster's part in a pair. Times in ns."""

    id: str
    """Random. It tells this cluster from one that is set up later at the same address."""
    other: str = ""
    """The id of the cluster with which this one shares its jobs; empty if there is none yet."""
    standby: bool = False
    since: int = 0
    by: str = ""
    pending: bool = False
    """Whether the leader has yet to act on a change of `standby`."""
    turn: int = 0
    """The time of the newest takeover that this cluster knows. If both schedule, the one with the later turn stays."""
    unplanned: bool = False
    """Whether this cluster has taken over without stopping the other, and that is still news."""
    asked: Promotion | None = None
    copied: int = 0
    """When the newest complete copy was made, by the other cluster's clock."""
    decided: tuple[int, str] = (0, "")
    """The other cluster had then decided every fire up to this (time, job)."""
    notified: int = 0
    """The `Cursor.notified` that belongs to a standby's states. Its own cursor moves with the messages about its
    alarms."""
    backfilling: tuple[str, ...] = ()
    """Jobs whose backfills have runs in flight in the other cluster. They wait here."""
    unseen: tuple[str, ...] = ()
    """Jobs that were written here after the other cluster's last copy. Older versions don't replace them."""
    trouble: str = ""
    """Why the pair does not work."""
    missing: tuple[str, ...] = ()
    """What would go wrong after a takeover."""

    @property
    def dormant(self) -> bool:
        """Whether the leader must not take up fires."""
        return self.standby or self.pending

    def position(self, cursor: Cursor | None) -> tuple[int, str]:
        """Return the (time, job) up to which one of the two clusters has decided every fire. `cursor` is this one's."""
        if cursor is None:
            return self.decided
        return max(self.decided, min([(cursor.time, cursor.job), *((s.start, s.job) for s in cursor.sweeps)]))


class Stance(msgspec.Struct, frozen=True, gc=False):
    """What a cluster says about itself. The fields are those of `Pairing`."""

    id: str
    other: str
    schedules: bool
    turn: int
    copied: int

    @classmethod
    def of(cls, pairing: Pairing) -> Stance:
        return cls(pairing.id, pairing.other, not pairing.standby, pairing.turn, pairing.copied)


class Inquiry(msgspec.Struct, frozen=True, gc=False):
    """What a leader sends to the other cluster. It wants the records that have changed `after` this revision of the
    other's store: all with 0, and none with None."""

    stance: Stance
    after: int | None = None
    most: int = 0
    """About how many records the response may have; 0: any number."""
    keys: bool = False
    """Whether it also wants the keys of all records, to find those that were deleted."""


class Cancellation(msgspec.Struct, frozen=True, gc=False):
    """Says who has cancelled the job's backfill with this `since`."""

    job: str
    since: int
    by: str


class Bulletin(msgspec.Struct, frozen=True, gc=False):
    """The response to an inquiry, as of `now` (ns) and this `revision` of the store."""

    stance: Stance
    stopped: bool
    """Whether it stands by and its leader knows, so that `decided` is final."""
    decided: tuple[int, str]
    now: int
    revision: int = 0
    records: dict[str, str] = {}
    """The JSON of the records, by their key without the keyspace."""
    whole: bool = False
    """Whether the records begin with the oldest."""
    total: int = 0
    """The number of all records. It shows that some were deleted."""
    more: bool = False
    """Whether records after `revision` are left for the next response."""
    keys: list[str] | None = None
    """The keys of all records, if the inquiry has asked for them."""
    notified: int | None = None
    """The `Cursor.notified` that belongs to the states."""
    leftovers: dict[str, Leftovers] = {}
    """The leftovers of a standby, by job."""
    backfilling: tuple[str, ...] = ()
    """Jobs whose backfills have runs in flight in a standby."""
    cancellations: tuple[Cancellation, ...] = ()
    """Backfills that are cancelled in a standby, and have yet to end."""

    @property
    def of_old_release(self) -> bool:
        """Whether it comes from release 0.3.0, which knows fewer kinds of records, and only the counters of states."""
        return self.notified is None


class Deletion(msgspec.Struct, frozen=True, gc=False):
    """Marks that a record which people can write in either cluster was deleted `at` a time (ns). Without it, a deleted
    record would look like one that the cluster has never had."""

    at: int
    copied: bool = False
    """Whether the record was deleted in the other cluster."""


def gives_way(mine: Pairing, theirs: Stance) -> bool:
    """Whether this cluster must stop scheduling, because one that has its jobs has taken over, or is about to."""
    return not mine.standby and theirs.schedules and theirs.other == mine.id and theirs.turn > mine.turn


def stood_down(mine: Pairing, theirs: Stance, jobs: Iterable[Job], now: int) -> Pairing:
    """Return the record of a cluster with these jobs that gives way."""
    unseen = tuple(job.name for job in jobs if job.since > theirs.copied)[:MAX_UNSEEN]
    return Pairing(
        mine.id,
        theirs.id,
        standby=True,
        since=now,
        by=BY,
        pending=True,
        turn=theirs.turn,
        decided=mine.decided,
        unseen=unseen,
    )


def with_shared(state: JobState, source: JobState) -> JobState:
    """Return a job's state with the part of another one that both clusters have alike. That is everything but how far
    a cluster's own leader has got."""
    return msgspec.structs.replace(
        source,
        adopted=state.adopted,
        decided=state.decided,
        adopting=state.adopting,
        settled=state.settled,
        early=state.early,
        purge=state.purge,
        kept=state.kept,
        leftovers=state.leftovers,
    )


def with_counters(state: JobState, source: JobState) -> JobState:
    """Return a job's state with the part of another one that release 0.3.0 sends. An outage is dropped once the job has
    succeeded there."""
    over = state.outage is not None and state.outage.since < (source.last_success or 0)
    return msgspec.structs.replace(
        state,
        success_count=source.success_count,
        error_count=source.error_count,
        missed_count=source.missed_count,
        last_success=source.last_success,
        last_error=source.last_error,
        last_missed=source.last_missed,
        status=source.status,
        met=source.met,
        spent=source.spent,
        outage=None if over else state.outage,
        flapping=None if over else state.flapping,
    )
