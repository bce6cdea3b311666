"""Detects that the store was restored to an older state, by comparing it with a server's in-memory copy, so that no run
starts twice. The cursor is the record of how far the leader has scheduled. A trigger is a request to run a job."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TypeAlias

import msgspec

from dkronpy.core.model.job_state import AdoptionProgress, JobState
from dkronpy.core.model.records import Backfill, Cursor, RunRecord, TriggerRecord
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.catalog.tables import MirrorTables
from dkronpy.storage.store.contract import StoreEntry

RecoverableRecord: TypeAlias = RunRecord | TriggerRecord | Backfill | JobState
"""A record that is written back after a restore. Of a job's state, only what shows its decided fires is."""


class StoreRollback(msgspec.Struct, frozen=True):
    """Records that this server still has and the store has lost. The next leader writes them back."""

    cursor: Cursor
    current: Mapping[str, RecoverableRecord]
    """Records to write back, by key."""
    finished: tuple[str, ...]
    """Keys of runs and triggers that the store has again although they are finished."""
    stored_commit: int
    """The commit counter in the store's cursor. If it changes, another server has led, and this result is obsolete."""
    unadopted: frozenset[str]
    """The jobs whose newest edit no leader had adopted by the time of the restore."""

    def records_to_write(self, keys: Keys, restored: MirrorTables) -> dict[str, RecoverableRecord]:
        """Return `current`, and the states of the jobs whose edits were adopted between the snapshot and the restore.
        These edits are adopted again, but their fires up to the cursor are decided."""
        records = dict(self.current)
        for name in restored.unadopted.keys() - self.unadopted:
            job = restored.definitions.get(name)
            if job is not None and job.since <= self.cursor.time:
                stored = restored.states.get(name)
                state = records.get(keys.state(name)) or (JobState() if stored is None else stored.value)
                progress = AdoptionProgress(job.since, self.cursor.decided_until(name))
                records[keys.state(name)] = msgspec.structs.replace(state, adopting=progress)
        return records


def detect_rollback(
    keys: Keys,
    mirrored_cursor: Cursor,
    stored_cursor: Cursor | None,
    current: Mapping[str, RecoverableRecord],
    entries: Mapping[str, StoreEntry],
    last_change: TimeNs,
    unadopted: Iterable[str],
) -> StoreRollback | None:
    """Return what the store has lost, or None. `stored_cursor` and `entries` come from the store, and the other
    arguments from memory.

    The cursor counts the leaders' commits, so a lower count means an older state. Triggers that are newer than both the
    cursor and `last_change`, the last change seen before the restore, were made after the restore and stay."""
    commit = 0 if stored_cursor is None else stored_cursor.commit
    if commit >= mirrored_cursor.commit:
        return None
    finished: list[str] = []
    for key, entry in entries.items():
        kind, _, number = keys.split(key)
        if kind not in (keys.run.name, keys.trigger.name) or key in current:
            continue
        since = int(number) if kind == keys.run.name else keys.trigger.decode(entry.value).since
        if since <= max(mirrored_cursor.time, last_change):
            finished.append(key)
    return StoreRollback(mirrored_cursor, current, tuple(finished), commit, frozenset(unadopted))
