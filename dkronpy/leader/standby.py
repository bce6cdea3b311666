"""The leader of a standby. Its board gets no fires, so it only finishes the runs that this cluster has decided.

When the cluster's role changes, the leader loads a new board. After a takeover, its cursor is that of the other
cluster, so the fires since then are caught up as after any outage, and the messages that were due are made."""

from __future__ import annotations

import msgspec

from dkronpy.catalog.keys import encode
from dkronpy.catalog.mirror import Mirror, Versioned
from dkronpy.catalog.standby_kinds import PAIRING
from dkronpy.catalog.writing import guard
from dkronpy.election.claims import Deposed
from dkronpy.leader.commit import Resources
from dkronpy.model.job import Edit, Job
from dkronpy.model.records import Cursor, Epoch
from dkronpy.planning.board import Board, Snapshot
from dkronpy.store.contract import Conflict, Put, StoreError

# ---- What the board of a standby gets.


def without_fires(snapshot: Snapshot) -> Snapshot:
    """Return the store's content without anything that starts at a time."""
    return msgspec.structs.replace(
        snapshot,
        standby=True,
        jobs={name: _unscheduled(job) for name, job in snapshot.jobs.items()},
        edits={name: [unscheduled_edit(edit) for edit in edits] for name, edits in snapshot.edits.items()},
        triggers={key: trigger for key, trigger in snapshot.triggers.items() if not trigger.planned},
    )


def unscheduled_edit(edit: Edit) -> Edit:
    return edit if edit.job is None else msgspec.structs.replace(edit, job=_unscheduled(edit.job))


def _unscheduled(job: Job) -> Job:
    """A dependent job stays enabled, so that a chain that has begun here ends here."""
    return job if job.parents else msgspec.structs.replace(job, disabled=True)


# ---- Changes of the role.


def must_switch(mirror: Mirror, board: Board) -> bool:
    """Whether the role has changed, and the board has finished what belongs to the old one."""
    if mirror.pairing is None or not mirror.pairing.value.pending:
        return False
    copying = board.standby and board.from_other.states
    return not (board.backlogs or board.upcoming_edits or board.inbox.edits or copying)


async def switch(resources: Resources, epoch: Versioned[Epoch]) -> None:
    """Take up a new role, before the board is loaded. Raises Deposed."""
    mirror, keys = resources.mirror, resources.keys
    while (mine := mirror.pairing) is not None and mine.value.pending:
        new = msgspec.structs.replace(mine.value, pending=False)
        old = Cursor(resources.now()) if mirror.cursor is None else mirror.cursor.value
        operations: list[Put] = []
        if not new.standby:
            if resources.from_other.states:
                return  # only the board of a standby writes them
            if not _all_adopted(mirror):
                return  # a copy that is adopted later would owe the fires since it was written in the other cluster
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
