"""Builds the sync responses from which a standby copies the active cluster's records."""

from collections import deque
from collections.abc import Iterator, Sequence
from typing import Any, Final

from dkronpy.core.model.job_state import JobState, StandbyResults
from dkronpy.core.planner.starting.backfills import backfill_progress, is_backfill_in_flight
from dkronpy.core.values.units import TimeNs
from dkronpy.features.standby import model
from dkronpy.features.standby.feed import ChangePage, StandbyFeed
from dkronpy.features.standby.model import Pairing, PairingStatus, SyncRequest, SyncResponse
from dkronpy.features.standby.store import count_replicated, pairing_of, relative_key, replicated_kinds
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.kinds import AnyKind
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange

MAX_RECENT_DELETIONS: Final = 20_000


class SyncResponder:
    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror
        self._feeds: dict[str, StandbyFeed] = {}
        """The feed of each standby, by its id. Two standbys ask while one replaces the other."""
        self._kinds = replicated_kinds(mirror.keys)
        self._recent_deletions = deque[tuple[AnyKind, Any]](maxlen=MAX_RECENT_DELETIONS)
        """A standby that comes from another server needs the deletions since its last sync, or else a full copy."""
        mirror.subscribe(self._note_deletions)

    def respond(self, pairing: Pairing, request: SyncRequest, now: TimeNs) -> SyncResponse:
        mirror = self._mirror
        keys = mirror.keys
        page, is_first_page = self._read_page(request)
        cursor = None if mirror.cursor is None else mirror.cursor.value
        stopped = pairing.has_stopped
        own_states = pairing.standby == pairing.pending  # the cluster is active, or its leader has yet to stop
        return SyncResponse(
            PairingStatus.of(pairing),
            stopped=stopped,
            decided=pairing.position(cursor),
            catch_up=pairing.find_catch_up(cursor),
            now=now,
            revision=page.until,
            records={
                relative_key(keys, kind, id): _encode_for_peer(keys, kind, value)
                for kind, id, value in page.changes
                if value is not None
            },
            deleted=tuple(relative_key(keys, kind, id) for kind, id, value in page.changes if value is None),
            whole=is_first_page,
            total=0 if request.after is None else count_replicated(mirror),
            more=page.more,
            notified=cursor.notified if own_states and cursor is not None else pairing.notified,
            leftovers=_leftovers(mirror) if stopped else {},
            backfilling=_backfilling_jobs(mirror) if stopped else (),
            cancellations=tuple(_cancellations(mirror)) if stopped else (),
        )

    def _read_page(self, request: SyncRequest) -> tuple[ChangePage, bool]:
        """Return the requested changes, and whether they are the first page of a full copy."""
        if (after := request.after) is None:
            self._close_feed(request.stance.id)
            return ChangePage((), self._mirror.revision, more=False), False
        feed = self._feeds.get(request.stance.id)
        if feed is not None and feed.can_resume(request.resume_after):
            after = request.resume_after
        if after > self._mirror.revision:  # this server lags, or the store was restored
            after = 0
        if feed is None or not feed.can_read(after):
            self._close_feed(request.stance.id)
            feed = self._feeds[request.stance.id] = StandbyFeed(self._mirror, self._recent_deletions if after else ())
        page = feed.read(after, request.most)
        is_sorting = page.more and not page.changes
        return page, after == 0 and not is_sorting

    def _close_feed(self, standby: str) -> None:
        """Close the standby's feed, if it has one, and forget all closed feeds."""
        if standby in self._feeds:
            self._feeds[standby].close()
        self._feeds = {id: feed for id, feed in self._feeds.items() if feed.is_open}

    def _note_deletions(self, changes: Sequence[RecordChange]) -> None:
        if pairing_of(self._mirror) is not None:
            for change in changes:
                if change.new is None and (kind := self._kinds.get(change.kind)) is not None:
                    self._recent_deletions.append((kind, kind.id(change.name, change.key)))


def _encode_for_peer(keys: Keys, kind: AnyKind, value: Any) -> str:
    if kind is keys.state:
        value = model.with_replicated_fields(JobState(), value)
    elif kind is keys.zone:
        value = value.pinned
    return encode(value).decode()


def _leftovers(mirror: Mirror) -> dict[str, StandbyResults]:
    return {name: state.leftovers for name, state in mirror.notable_states.items() if state.leftovers is not None}


def _backfilling_jobs(mirror: Mirror) -> tuple[str, ...]:
    return tuple(sorted({execution.job for execution in mirror.in_flight() if is_backfill_in_flight(execution)}))


def _cancellations(mirror: Mirror) -> Iterator[model.BackfillCancellation]:
    for job, stored in mirror.backfills.items():
        backfill = stored.value
        if backfill.cancelled and not backfill_progress(backfill, state_of(mirror, job)).ended:
            yield model.BackfillCancellation(job, backfill.since, backfill.cancelled_by)
