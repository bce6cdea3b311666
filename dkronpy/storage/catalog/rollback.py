"""Finds what a store lost when it was restored to an older state, as far as it matters for runs."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeAlias

import msgspec

from dkronpy.core.model.job import JobState
from dkronpy.core.model.records import Backfill, Cursor, RunRecord, TriggerRecord
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.store.contract import Entry

Current: TypeAlias = RunRecord | TriggerRecord | Backfill | JobState
"""A run in flight, a trigger, or a backfill. Of a job's state only the progress of its backfill is written back."""


class Rollback(msgspec.Struct, frozen=True):
    """Records that this server still has and the store has lost. The next leader writes them back."""

    cursor: Cursor
    current: Mapping[str, Current]
    """Records to write back, by key."""
    finished: tuple[str, ...]
    """Keys of runs and triggers that the store has again although they are finished."""
    stored: int
    """The commit in the store's cursor. When it changes, another server has led since, and this is obsolete."""


def compare(
    keys: Keys,
    known: Cursor,
    stored: Cursor | None,
    current: Mapping[str, Current],
    entries: Mapping[str, Entry],
    last_change: int,
) -> Rollback | None:
    """Compare what was known with what the store has now, `entries` by key. Return None if the store lacks nothing.

    The cursor counts the leaders' commits, so a lower count means an older state. Triggers newer than both the cursor
    and the `last_change` (ns) that the store reported were made after the restore, and stay."""
    commit = 0 if stored is None else stored.commit
    if commit >= known.commit:
        return None
    finished: list[str] = []
    for key, entry in entries.items():
        kind, _, number = keys.split(key)
        if kind not in (keys.run.name, keys.trigger.name) or key in current:
            continue
        since = int(number) if kind == keys.run.name else keys.trigger.decode(entry.value).since
        if since <= max(known.time, last_change):
            finished.append(key)
    return Rollback(known, current, tuple(finished), commit)
