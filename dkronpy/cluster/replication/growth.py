"""A single server moves its store from SQLite to a new etcd, because another server asks to join it."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable
from contextlib import AsyncExitStack
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.replication.files import Membership, ReplicationError, Stage, new_id
from dkronpy.cluster.replication.history.history import ReplicatedHistory
from dkronpy.cluster.replication.situation import Situation
from dkronpy.cluster.replication.store import Copy, first_revision
from dkronpy.cluster.replication.survey import Denied, NotYet
from dkronpy.storage.catalog.writing import guard
from dkronpy.storage.history.contract import HistoryError
from dkronpy.storage.store.contract import Store, StoreError

log = logging.getLogger(__name__)

PROGRESS_SECONDS: Final = 3.0
"""The time between two messages about how far the store has moved."""


class Growth:
    """`grown` is called as soon as the server uses its etcd."""

    def __init__(self, situation: Situation, history: ReplicatedHistory | None, grown: Callable[[], None]) -> None:
        self._here = situation
        self._history = history
        self._grown = grown
        self.asked = False
        """Whether a server waits for this one to start an etcd."""
        self._failure = ""
        self._progress = ""
        """How far the store has moved, if that takes a while."""

    def ask(self) -> Denied | NotYet:
        """Answer a server that asks for a seat. It learns once why the last attempt has failed."""
        here = self._here
        if failure := self._failure:
            self._failure = ""
            return Denied(f"{here.name} can't share its store: {failure}")
        self.asked = True
        here.wake()
        return NotYet(f"{here.name} moves its store to etcd{self._progress}")

    async def attempt(self) -> None:
        """Grow. If that fails before the store has moved, the server stays alone."""
        here = self._here
        try:
            await self._grow()
        except (ReplicationError, StoreError, HistoryError, OSError) as error:
            if here.membership.stage is not Stage.ALONE:
                raise
            log.error("another server can't join: %s", error)
            self._failure = str(error)
            await here.etcd.stop(at_once=True)
            if self._history is not None:
                await self._history.end()
        finally:
            self.asked, self._progress = False, ""

    async def _grow(self) -> None:
        """Move the store to a new etcd, of which this server is the only member."""
        here, etcd = self._here, self._here.etcd
        program = await etcd.program(Membership())
        await etcd.prepare()
        log.info("another server asks to join: moving the store to etcd %s", program.version)
        here.directory.set_etcd_data_aside()
        cluster, generation = here.membership.cluster, here.membership.generation
        grown = Membership(Stage.MEMBER, cluster, generation, era=new_id(), version=program.version)
        await etcd.start(program, grown, new=True)
        await etcd.leading()
        seats = await etcd.client.seats(agreed=True)
        told = time.monotonic()

        def tell(copied: int) -> None:
            nonlocal told
            if time.monotonic() - told >= PROGRESS_SECONDS:
                told, self._progress = time.monotonic(), f": {copied:,} records so far, and runs start meanwhile"
                log.info("moving the store to etcd%s", self._progress)

        async with AsyncExitStack() as undo:
            store = await etcd.client.open_store()
            undo.push_async_callback(store.close)
            async with here.store.copied_to(store, here.mirror.keys.moved, tell) as copy:
                await here.mirror.reached(copy.until)
                if self._history is not None:
                    await self._history.begin(grown.era)
                here.record(replace(grown, seat=seats[0].id, settled=True, seats=seats))
                before = self._switch_to(store, copy)
                undo.pop_all()
        log.info("the store has moved to etcd")
        here.snapshot = 0
        if before is not None:
            await before.close()

    def _switch_to(self, store: Store, copy: Copy) -> Store | None:
        """Use the copy from now on, and return the original. The mirror keeps its records and the leader keeps its
        term: with 100,000 jobs, reading them again and taking over would hold up the runs for 10 s."""
        here, mirror, keys = self._here, self._here.mirror, self._here.mirror.keys
        base = first_revision(here.membership)
        before = here.store.place(store, base)
        here.store.carry_over([guard(keys.epoch(), mirror.epoch), guard(keys.cursor(), mirror.cursor)], copy)
        mirror.renumber(lambda key: base + copy.revisions[key], base + max(copy.revisions.values()))
        here.warnings.clear()
        self._grown()
        return before
