"""Stores a cluster's role in a pair of an active and a standby cluster, and builds the sync responses from which the
standby copies the active cluster's records."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Any, Final

from msgspec.structs import replace

from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.job_state import JobState, StandbyResults
from dkronpy.core.planner.backfills import backfill_progress, is_backfill_in_flight
from dkronpy.core.values.units import DAY, HOUR, TimeNs
from dkronpy.features.standby import model
from dkronpy.features.standby.kinds import DELETIONS, PAIRING
from dkronpy.features.standby.model import STANDBY_AUTHOR, Pairing, PairingStatus, SyncRequest, SyncResponse
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.kinds import AnyKind, OnStandby
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import Versioned
from dkronpy.storage.catalog.writing import WriteHooks, Writer, guard_unchanged
from dkronpy.storage.store.contract import Delete, Operation, Put, StoreError

# ---- The pairing record, which holds this cluster's role.


def pairing_of(mirror: Mirror) -> Versioned[Pairing] | None:
    return mirror.get(PAIRING, None)


def is_dormant(mirror: Mirror) -> bool:
    """Return whether this cluster stands by for another one."""
    return (pairing := pairing_of(mirror)) is not None and pairing.value.is_dormant


class PairingWriter(Writer):
    async def create(self, *, standby: bool) -> None:
        """Create the record with this role, unless there is one."""
        if pairing_of(self._mirror) is None:
            await self._update(PAIRING, None, lambda old: old or self._new_pairing(standby, STANDBY_AUTHOR))

    async def follow(self, *, by: str) -> None:
        """Become the standby of whichever cluster responds, and let its jobs replace the local jobs."""
        await self._update(PAIRING, None, lambda _: self._new_pairing(True, by), lambda _, new: self._audit_role(new))

    async def request_promotion(self, promotion: model.Promotion) -> None:
        """Request a takeover, if this cluster stands by."""
        await self._update(PAIRING, None, lambda old: replace(old, asked=promotion) if old and old.standby else old)

    async def step_down_if_needed(self, peer: PairingStatus) -> None:
        """Stand by if the other cluster has taken over."""
        await self.create(standby=False)
        while (pairing := pairing_of(self._mirror)) is not None and model.must_step_down(pairing.value, peer):
            renamed_at = {rename.new: rename.at for rename in self._mirror.past_renames}
            changed_at = {
                name: max(job.value.since, renamed_at.get(name, 0)) for name, job in self._mirror.jobs.items()
            }
            await self.replace(pairing, model.step_down(pairing.value, peer, changed_at, self._now()))

    async def note_standby_release(self, request: SyncRequest) -> None:
        """Record whether the standby runs release 0.3.0, because its requests reach only one of the servers."""
        pairing = pairing_of(self._mirror)
        if pairing is not None and not pairing.value.is_dormant and request.after is not None:
            seen = 0 if request.repeats_renames else self._now() // HOUR * HOUR
            with suppress(StoreError):  # A full store must not stop the copy, and the next request tries again.
                await self.replace(pairing, replace(pairing.value, old_standby_seen=seen))

    async def replace(self, old: Versioned[Pairing], new: Pairing) -> bool:
        """Write the record, unless it has changed since it was read. Return whether it is `new` now."""
        if new == old.value:
            return True
        key = self._keys.of(PAIRING)()
        audit = [self._audit_role(new)] if new.standby != old.value.standby else []
        return await self._commit([guard_unchanged(key, old)], [Put(key, encode(new)), *audit]) is not None

    async def wait_until(self, condition: Callable[[Pairing], bool]) -> None:
        """Wait until the record, if there is one, meets a condition."""
        while (pairing := pairing_of(self._mirror)) is not None and not condition(pairing.value):
            await self._mirror.wait_for_revision(self._mirror.revision + 1)

    def _new_pairing(self, standby: bool, by: str) -> Pairing:
        id = secrets.token_hex(8)
        return Pairing(id, standby=standby, since=self._now(), by=by, pending=standby, is_newcomer=standby)

    def _audit_role(self, new: Pairing) -> Put:
        action = AuditAction.PAUSED if new.standby else AuditAction.RESUMED
        detail = "stands by for the other cluster" if new.standby else "took over from the other cluster"
        return self._audit(new.by, action, ObjectKind.SCHEDULING, detail=detail)


# ---- What a standby copies.

DELETION_MARKER_RETENTION_NS: Final = 90 * DAY
"""The other cluster may be away for this long and still learn of a deletion."""
_MAX_PRUNED_MARKERS: Final = 5
"""Each deletion also removes up to this many expired markers."""


class DeletionMarkerHooks(WriteHooks):
    """Writes a marker with each deletion of a record that the other cluster would otherwise copy back."""

    def with_deletion(self, mirror: Mirror, kind: AnyKind, key: str, record: Any, now: TimeNs) -> Sequence[Operation]:
        if kind.life_cycle.standby is not OnStandby.TWO_WAY or pairing_of(mirror) is None:
            return ()
        id = key.removeprefix(mirror.keys.root)
        deletion = mirror.keys.of(DELETIONS)
        cutoff = now - DELETION_MARKER_RETENTION_NS
        old = [other for other, marker in mirror.table(DELETIONS).items() if marker.value.at < cutoff and other != id]
        marker = Put(deletion(id), encode(model.DeletionMarker(max(now, record.since))))
        return [marker, *(Delete(deletion(other)) for other in old[:_MAX_PRUNED_MARKERS])]


def replicated_kinds(keys: Keys) -> dict[str, AnyKind]:
    return {name: kind for name, kind in keys.kinds.items() if kind.life_cycle.standby is not OnStandby.NOT_COPIED}


def replicated_records(mirror: Mirror) -> Iterator[tuple[AnyKind, Any, Versioned[Any]]]:
    """Yield each replicated record with its kind and id. Requests to run a job immediately are not replicated."""
    for kind in replicated_kinds(mirror.keys).values():
        for id, record in mirror.table(kind).items():
            if kind is not mirror.keys.trigger or record.value.is_planned:
                yield kind, id, record


def relative_key(keys: Keys, kind: AnyKind, id: Any) -> str:
    """Return a record's key without the cluster's key prefix, which may differ between the clusters."""
    return kind.key(id).removeprefix(keys.root)


# ---- Sync responses.


def build_sync_response(mirror: Mirror, pairing: Pairing, request: SyncRequest, now: TimeNs) -> SyncResponse:
    keys = mirror.keys
    after = request.after
    if after is not None and after > mirror.revision:  # this server lags, or the store was restored
        after = 0
    total = 0
    changed = list[tuple[AnyKind, Any, Versioned[Any]]]()
    if after is not None:
        for entry in replicated_records(mirror):
            total += 1
            if entry[2].revision > after:
                changed.append(entry)
    more = 0 < request.most < len(changed)
    # A page ends with a whole revision, because the next request continues after that revision.
    until = sorted(record.revision for *_, record in changed)[request.most - 1] if more else mirror.revision
    records = {
        relative_key(keys, kind, id): _encode_for_peer(keys, kind, record.value)
        for kind, id, record in changed
        if not more or record.revision <= until
    }
    cursor = None if mirror.cursor is None else mirror.cursor.value
    stopped = pairing.standby and not pairing.pending
    own_states = pairing.standby == pairing.pending  # the cluster is active, or its leader has yet to stop
    return SyncResponse(
        PairingStatus.of(pairing),
        stopped=stopped,
        decided=pairing.position(cursor),
        catch_up=pairing.find_catch_up(cursor),
        now=now,
        revision=until,
        records=records,
        whole=after == 0,
        total=total,
        more=more,
        keys=[relative_key(keys, kind, id) for kind, id, _ in replicated_records(mirror)] if request.keys else None,
        notified=cursor.notified if own_states and cursor is not None else pairing.notified,
        leftovers=_leftovers(mirror) if stopped else {},
        backfilling=_backfilling_jobs(mirror) if stopped else (),
        cancellations=tuple(_cancellations(mirror)) if stopped else (),
    )


def _encode_for_peer(keys: Keys, kind: AnyKind, value: Any) -> str:
    if kind is keys.job:
        value = value.storable
    elif kind is keys.state:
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
