"""The leader of a standby. Its board gets no fires, so it only finishes the runs that this cluster has decided.

When the cluster's role changes, the leader loads a new board. After a takeover, its cursor is that of the other
cluster, so the fires since then are caught up as after any outage, and the messages that were due are made."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

import msgspec

from dkronpy.cluster.election.claims import Deposed
from dkronpy.cluster.leader.resources import Holder, Resources
from dkronpy.core.model.records import Cursor, Epoch
from dkronpy.core.planner.board import Board
from dkronpy.features.standby.hold import FromOther, StandbyHold
from dkronpy.features.standby.kinds import PAIRING
from dkronpy.features.standby.store import is_dormant, pairing_of
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.catalog.mirror import Change, Mirror, Versioned
from dkronpy.storage.catalog.writing import guard
from dkronpy.storage.store.contract import Conflict, Put, StoreError


class StandbyHolder(Holder):
    """Holds the fires while this cluster stands by. `find_role` records whether it does."""

    def __init__(self, mirror: Mirror, find_role: Callable[[], Awaitable[None]], from_other: FromOther) -> None:
        self._mirror = mirror
        self._find_role = find_role
        self._from_other = from_other

    @property
    def reason(self) -> str:
        return "as a standby" if is_dormant(self._mirror) else ""

    async def check(self) -> None:
        await self._find_role()

    def attach(self, board: Board, *, held: bool) -> None:
        board.hold = StandbyHold(board, self._from_other, active=held)
        self.changed(board, ())

    def changed(self, board: Board, changes: Sequence[Change]) -> bool:
        mine = pairing_of(self._mirror)
        board.hold.backfills = () if mine is None else mine.value.backfilling
        return mine is not None and mine.value.pending and any(change.kind == PAIRING.name for change in changes)

    def must_switch(self, board: Board) -> bool:
        """Whether the role has changed, and the board has finished what belongs to the old one."""
        if (mine := pairing_of(self._mirror)) is None or not mine.value.pending:
            return False
        copying = board.hold.active and self._from_other.states
        return not (board.backlogs or board.upcoming_edits or board.inbox.edits or copying)

    async def switch(self, resources: Resources, epoch: Versioned[Epoch]) -> None:
        """Take up a new role, before the board is loaded. Raises Deposed."""
        mirror, keys = resources.mirror, resources.keys
        while (mine := pairing_of(mirror)) is not None and mine.value.pending:
            new = msgspec.structs.replace(mine.value, pending=False)
            old = Cursor(resources.now()) if mirror.cursor is None else mirror.cursor.value
            operations: list[Put] = []
            if not new.standby:
                if self._from_other.states:
                    return  # only the board of a standby writes them
                if not _all_adopted(mirror):
                    return  # a copy that is adopted later would owe the fires since the other cluster wrote it
                cursor = Cursor(*new.position(old), old.commit + 1, notified=new.notified or old.notified)
                operations.append(Put(keys.cursor(), encode(cursor)))
            elif not new.copied:  # the states are still those of this cluster
                new = msgspec.structs.replace(new, notified=old.notified)
            operations.append(Put(keys.of(PAIRING)(), encode(new)))
            seen = mirror.revision
            try:
                guards = [guard(keys.epoch(), epoch), guard(keys.of(PAIRING)(), mine)]
                await mirror.reached(await resources.store.commit(guards, operations))
            except Conflict as conflict:
                if conflict.key == keys.epoch():
                    raise Deposed("another server has claimed the lead") from None
                await mirror.reached(seen + 1)
            except StoreError as error:
                raise Deposed(f"can't switch between scheduling and standing by: {error}") from error


def _all_adopted(mirror: Mirror) -> bool:
    states = mirror.states
    return all(name in states and states[name].value.adopted == job.value.since for name, job in mirror.jobs.items())
