"""What etcd needs from time to time: compaction, defragmentation, the end of alarms, restarts and snapshots."""

from __future__ import annotations

import asyncio
import logging
import time
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.replication import rules
from dkronpy.cluster.replication.etcd.process import LOADED_PER_SECOND
from dkronpy.cluster.replication.files import ReplicationError
from dkronpy.cluster.replication.roster import Roster
from dkronpy.cluster.replication.situation import HURRY, PATIENCE, TICK, Situation
from dkronpy.cluster.replication.snapshots import write_store
from dkronpy.core.values.units import SECOND
from dkronpy.storage.store.contract import StoreError
from dkronpy.util.tasks import needed

log = logging.getLogger(__name__)

KEPT: Final = 60.0
"""etcd keeps the changes of at least this many seconds, and at most twice as many. Watches resume from them."""
KEPT_CROWDED: Final = 5.0
"""The same when it runs short of space."""
SNAPSHOTS: Final = 3600 * SECOND
"""Between two snapshots."""
RETRY: Final = 5.0
"""Seconds until the next attempt."""


class EtcdUpkeep:
    """`proxy` returns the proxy that etcd should use now."""

    def __init__(self, situation: Situation, roster: Roster, proxy: Callable[[], str]) -> None:
        self._here = situation
        self._roster = roster
        self._proxy = proxy
        self._quota = situation.settings.etcd_quota
        self._revisions = deque[tuple[float, int]](maxlen=1000)
        """etcd's recent revisions, with their times (monotonic)."""
        self._began = self._compacted = time.monotonic()

    async def run(self) -> None:
        """Work until cancelled."""
        chores = {
            "compact etcd": self._compact,
            "defragment etcd": self._defragment,
            "end etcd's alarm": self._end_alarm,
            "update etcd": self._update,
            "take a snapshot": self._take_snapshot,
        }
        async with asyncio.TaskGroup() as group:
            for what, chore in chores.items():
                needed(group, self._repeat(what, chore), what)

    async def _repeat(self, what: str, chore: Callable[[rules.EtcdState], Awaitable[None]]) -> None:
        here = self._here
        while True:
            await asyncio.sleep(TICK)
            if here.state is not None and here.state.quorum:
                try:
                    await chore(here.state)
                except (StoreError, ReplicationError, OSError) as error:
                    here.warn(what, f"can't {what}: {error}")
                    await asyncio.sleep(RETRY)
                else:
                    here.warn(what, "")

    def _is_first(self) -> bool:
        """Whether it is for this server to do what applies to all members."""
        return all(self._here.name < fellow.name for fellow in self._here.fellows if fellow.quorum)

    async def _compact(self, state: rules.EtcdState) -> None:
        now = time.monotonic()
        self._revisions.append((now, state.revision))
        kept = KEPT_CROWDED if rules.crowded(state, self._quota) else KEPT
        old = [revision for at, revision in self._revisions if at <= now - kept]
        if old and now - self._compacted >= kept and self._is_first():
            await self._here.etcd.client.compact(old[-1])
            self._compacted = now

    async def _defragment(self, state: rules.EtcdState) -> None:
        here = self._here
        if not rules.fragmented(state, self._quota):
            return
        if state.leads:
            await asyncio.sleep(2 * TICK)  # the others ask for their turns meanwhile
        async with here.turn():
            state = await here.etcd.client.state()  # it may have filled up, or lead now
            if state.leads and rules.others_defragment_first(state, here.fellows, self._quota):
                return
            await here.etcd.client.defragment()
            here.state = after = await here.etcd.client.state()
        log.info("defragmented etcd: %d MB instead of %d", after.size >> 20, state.size >> 20)
        await asyncio.sleep(2 * KEPT_CROWDED)  # only another compaction can free more

    async def _end_alarm(self, state: rules.EtcdState) -> None:
        states = [member.etcd for member in self._here.members if member.etcd is not None]
        if state.full and self._is_first() and not any(rules.near_quota(each, self._quota) for each in states):
            await self._here.etcd.client.end_space_alarms()
            log.warning("etcd has room again")

    async def _update(self, state: rules.EtcdState) -> None:
        """Let a new version or new keys take effect."""
        await self._keep_version()
        if await self._restart_is_due():
            await self._restart(state)

    async def _keep_version(self) -> None:
        """Remember that the running version works with this member's data, and keep its program."""
        here, etcd = self._here, self._here.etcd
        version = etcd.process.version
        if version != here.membership.proven:
            await etcd.client.agreed_revision()  # it may follow a leader before it has applied its log
            if etcd.process.version != version:
                return
            here.note(replace(here.membership, proven=version))
        await etcd.keep_program()

    async def _restart_is_due(self) -> bool:
        """A new version waits for as long as a voter is absent: that version may be what has broken it."""
        here, etcd = self._here, self._here.etcd
        program, warning = await etcd.choose(here.membership)
        here.warn("etcd's version", warning)
        if rules.absent(here.membership, here.members):
            return etcd.reconfigured(self._proxy())
        return etcd.outdated(program, self._proxy())

    async def _restart(self, state: rules.EtcdState) -> None:
        here, etcd = self._here, self._here.etcd
        if state.leads:
            await asyncio.sleep(2 * TICK)
        async with here.turn():
            if not await self._restart_is_due():  # the member before this one may not have come back
                return
            log.info("restarting etcd, because its version, its keys or its options have changed")
            await self._roster.hand_over()
            await etcd.stop(at_once=True)  # it would wait for this server's watches
            here.state, deadline = None, time.monotonic() + PATIENCE
            while not here.quorum and time.monotonic() < deadline:  # noqa: ASYNC110
                await asyncio.sleep(HURRY)

    async def _take_snapshot(self, state: rules.EtcdState) -> None:
        here = self._here
        starting = time.monotonic() - self._began < state.in_use / LOADED_PER_SECOND
        if not starting and abs(here.now() - here.snapshot) >= SNAPSHOTS:
            draft = await write_store(here.directory.path, here.etcd.client.pages())
            here.directory.add_snapshot(draft, here.now())
            here.snapshot = here.directory.snapshot_time()
