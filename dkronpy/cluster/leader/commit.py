"""Commits steps one after the other, each guarded by the epoch and the cursor, and repeats a commit until its outcome
is known."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from dkronpy.cluster.election.claims import Deposed
from dkronpy.core.model.records import Cursor, Epoch
from dkronpy.core.planner.step import Step
from dkronpy.storage.catalog.keys import Keys, encode
from dkronpy.storage.catalog.mirror import Versioned
from dkronpy.storage.store.contract import (
    Conflict,
    Delete,
    Guard,
    Operation,
    OutcomeUnknown,
    Put,
    Store,
    StoreFull,
    TooLarge,
    Unavailable,
)

RETRY_FIRST, RETRY_MAX = 0.05, 2.0
"""Seconds between attempts while the store can't be written."""


class Committer:
    """Commits the steps of one leader. `observe` gets the duration (seconds) of each commit."""

    def __init__(
        self,
        store: Store,
        keys: Keys,
        epoch: Versioned[Epoch],
        cursor: Versioned[Cursor] | None,
        observe: Callable[[float], None],
    ) -> None:
        self._store = store
        self._keys = keys
        self._epoch = epoch
        self._cursor_revision = 0 if cursor is None else cursor.revision
        self._observe = observe
        self.failing: str | None = None
        """Why the store can't be written at the moment."""

    @property
    def max_changes(self) -> int:
        """The most records that a step can change, besides the cursor. It falls when the store moves to etcd."""
        return self._store.max_parts - 3

    @property
    def revision(self) -> int:
        """The store's revision after the newest commit."""
        return self._cursor_revision

    async def commit(self, step: Step) -> None:
        """Write the step. If the store is unavailable or full, wait until it isn't. Raises Deposed, also if the
        store takes only smaller steps now."""
        operations = operations_of(step, self._keys)
        guards = [Guard(self._keys.epoch(), self._epoch.revision), Guard(self._keys.cursor(), self._cursor_revision)]
        delay, planned_for = RETRY_FIRST, self.max_changes
        clock = asyncio.get_running_loop().time
        start = clock()
        while True:
            try:
                self._cursor_revision = await self._store.commit(guards, operations)
                break
            except Conflict:
                if await self._was_written(step):
                    break
            except TooLarge as error:
                if self.max_changes < planned_for:
                    raise Deposed(f"the store takes only smaller steps now: {error}") from error
                raise
            except (Unavailable, StoreFull, OutcomeUnknown) as error:
                self.failing = str(error)
                await asyncio.sleep(delay)
                delay = min(delay * 2, RETRY_MAX)
        self.failing = None
        self._observe(clock() - start)

    async def _was_written(self, step: Step) -> bool:
        """After a conflict, return whether an earlier attempt has written this step. Raises Deposed if another server
        leads. Return false if the store can't tell yet."""
        assert step.cursor is not None, "every step changes the cursor's commit number"
        try:
            epoch = await self._store.get(self._keys.epoch())
            cursor = await self._store.get(self._keys.cursor())
        except Unavailable:
            return False
        if epoch is None or self._keys.epoch.decode(epoch.value) != self._epoch.value:
            raise Deposed(f"epoch {self._epoch.value.epoch} has ended")
        if cursor is None or self._keys.cursor.decode(cursor.value).commit != step.cursor.commit:
            raise Deposed("another server has moved the cursor")
        self._cursor_revision = cursor.revision
        return True


def operations_of(step: Step, keys: Keys) -> list[Operation]:
    """Return a step as operations on the store."""
    operations: list[Operation] = []

    def change(key: str, value: object | None) -> None:
        operations.append(Delete(key) if value is None else Put(key, encode(value)))

    for (job, group), record in step.runs.items():
        change(keys.run(job, group), record)
    for name, state in step.states.items():
        change(keys.state(name), state)
    for (name, group), trigger in step.triggers.items():
        change(keys.trigger(name, group), trigger)
    operations.extend(Delete(keys.kinds[kind].key(id)) for kind, id in step.done)
    for (kind, id), other in step.records.items():
        change(keys.kinds[kind].key(id), other)
    if step.cursor is not None:
        change(keys.cursor(), step.cursor)
    return operations
