"""Keeps the leader of a standby cluster from starting scheduled runs, and carries out changes of the cluster's role.

When the role changes, the leader reloads its scheduler state. A takeover adopts the other cluster's *cursor* (the time
up to which scheduled runs were handled), so later runs and notifications are caught up as after any downtime."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from dkronpy.cluster.election.claims import LeadershipLostError
from dkronpy.cluster.leader.resources import FireSuspension, LeaderResources
from dkronpy.core.model.records import Cursor, Epoch
from dkronpy.core.planner.scheduler_state import SchedulerState
from dkronpy.features.standby.hold import PairedCluster, PeerUpdates
from dkronpy.features.standby.kinds import PAIRING
from dkronpy.features.standby.store import is_dormant, pairing_of
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.catalog.tables import RecordChange, Versioned
from dkronpy.storage.catalog.writing import guard_unchanged
from dkronpy.storage.store.contract import Put, StoreConflictError, StoreError


@dataclass(eq=False, repr=False)
class StandbyHolder(FireSuspension):
    _mirror: Mirror
    _determine_role: Callable[[], Awaitable[None]]
    """Finds out whether this cluster is the standby, and stores the result."""
    _peer_updates: PeerUpdates

    @property
    def reason(self) -> str:
        return "as a standby" if is_dormant(self._mirror) else ""

    async def check(self) -> None:
        await self._determine_role()

    def attach(self, scheduler: SchedulerState, *, fires_suspended: bool) -> None:
        scheduler.other_cluster = PairedCluster(scheduler, self._peer_updates, is_in_charge=fires_suspended)
        self.on_store_change(scheduler, ())

    def on_store_change(self, scheduler: SchedulerState, changes: Sequence[RecordChange]) -> bool:
        pairing = pairing_of(self._mirror)
        scheduler.other_cluster.backfills = () if pairing is None else pairing.value.backfilling
        return pairing is not None and pairing.value.pending and any(change.kind == PAIRING.name for change in changes)

    def is_transition_due(self, scheduler: SchedulerState) -> bool:
        """Return whether the role has changed, and the leader has finished the work of the old role."""
        if (pairing := pairing_of(self._mirror)) is None or not pairing.value.pending:
            return False
        copying = scheduler.other_cluster.is_in_charge and self._peer_updates.states
        return not (scheduler.backlogs or scheduler.upcoming_edits or scheduler.inbox.edits or copying)

    async def apply_transition(self, resources: LeaderResources, epoch: Versioned[Epoch]) -> None:
        """Commit a pending change of role, before the scheduler state is loaded. A failure ends the leadership."""
        mirror = resources.mirror
        keys = resources.keys
        while (pairing := pairing_of(mirror)) is not None and pairing.value.pending:
            new = replace(pairing.value, pending=False)
            old = Cursor(resources.now()) if mirror.cursor is None else mirror.cursor.value
            operations: list[Put] = []
            if not new.standby:
                if self._peer_updates.states:
                    return  # copied job states must be written first, which only a standby does
                if not _has_loaded_all_jobs(mirror):
                    # A copied job that the leader only loaded after the takeover would repeat all runs since its edit.
                    return
                cursor = replace(new.newest_cursor(old), commit=old.commit + 1, notified=new.notified or old.notified)
                operations.append(Put(keys.cursor(), encode(cursor)))
                new = replace(new, catch_up=None, is_newcomer=False)
            elif not new.copied:  # nothing was copied yet, so the job states are still this cluster's own
                new = replace(new, notified=old.notified, catch_up=new.find_catch_up(old))
            operations.append(Put(keys.of(PAIRING)(), encode(new)))
            seen = mirror.revision
            try:
                guards = [guard_unchanged(keys.epoch(), epoch), guard_unchanged(keys.of(PAIRING)(), pairing)]
                await mirror.wait_for_revision(await resources.store.commit(guards, operations))
            except StoreConflictError as conflict:
                if conflict.key == keys.epoch():
                    raise LeadershipLostError("another server has claimed the lead") from None
                await mirror.wait_for_revision(seen + 1)
            except StoreError as error:
                raise LeadershipLostError(f"can't switch between scheduling and standing by: {error}") from error


def _has_loaded_all_jobs(mirror: Mirror) -> bool:
    return mirror.jobs.keys().isdisjoint(mirror.unadopted)
