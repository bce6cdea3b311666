"""Takes a server with an embedded store through its stages.

    new ── no other has a store ──► alone ── a server asks for a seat ──► member
     │                                ▲                                     │
     │                                └───── dkron cluster recover ─────────┤
     └── another one has a store: it joins ◄── it has lost its seat ────────┘

Each change is first written to `cluster.json`, so a crash leaves one stage or the other."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from dkronpy.catalog.keys import Keys
from dkronpy.catalog.mirror import Mirror
from dkronpy.history.contract import HistoryError
from dkronpy.model.member import Member
from dkronpy.replication import control, rules
from dkronpy.replication.files import Membership, ReplicationError, Stage, new_id
from dkronpy.replication.history.history import ReplicatedHistory
from dkronpy.replication.joining import find_seat, objection
from dkronpy.replication.member import Seatholder
from dkronpy.replication.roster import Roster
from dkronpy.replication.situation import TICK, Situation
from dkronpy.replication.snapshots import recovered_store
from dkronpy.replication.store import first_revision
from dkronpy.replication.survey import AskSeat, CheckSeat, Denied, Look, NotYet, Reply, Request, Stands
from dkronpy.rpc.dialer import Dialer
from dkronpy.store.contract import Store, StoreError
from dkronpy.store.embedded.store import SqliteStore
from dkronpy.tasks import needed

log = logging.getLogger(__name__)

STEPPING_OUT: Final = 5.0
"""Seconds that a server has to give up its seat when it stops."""


@dataclass(frozen=True)
class Neighbours:
    """The other parts of the server."""

    mirror: Mirror
    history: ReplicatedHistory | None
    """None if the history is in the store or in a database."""
    rejection: Callable[[], str | None]
    """Returns None until gossip has tried to join; then why a node has rejected this one, or ""."""
    moved: Callable[[], None]
    """Called when the store has moved. Whoever leads has to claim the lead again."""
    seated: Callable[[], None]
    """Called when `nodes` or `voters` may have changed."""


@dataclass(frozen=True)
class _Recovery:
    snapshot: Path | None
    done: asyncio.Future[None]


class Replication:
    """Call `open`, keep `run` running, and `close`."""

    def __init__(self, situation: Situation, neighbours: Neighbours) -> None:
        self.here = situation
        self._neighbours = neighbours
        self._roster = Roster(situation)
        self._asked = False
        """Whether a server waits for this one to start an etcd."""
        self._growth_failed = ""
        self._stage: asyncio.Timeout | None = None
        """Expires to end the work of the current stage."""
        self._recovery: _Recovery | None = None
        self._stopping = False

    @property
    def alone(self) -> bool:
        return self.here.membership.stage is Stage.ALONE

    async def open(self, dialer: Dialer) -> None:
        """Raises ReplicationError, StoreError and OSError."""
        here, settings = self.here, self.here.settings
        here.survey.dialer = dialer
        here.membership = membership = here.directory.membership()
        if here.directory.etcd.exists():
            here.etcd.process.adopt()
        own = next((seat.name for seat in membership.seats if seat.id == membership.seat), "")
        if own not in ("", here.name):
            raise ReplicationError(f"the data directory {settings.data_dir} belongs to {own}: add --node-name {own}")
        if membership.stage is Stage.MEMBER:
            await here.etcd.program(membership)
            await here.etcd.prepare()
            here.snapshot = max((file.stat().st_mtime_ns for file in here.directory.all_snapshots()), default=0)
            return
        await here.etcd.stop(at_once=True)
        if self.alone:
            self._use(await self._opened_file())
        elif not (here.me.joins or membership.cluster or settings.bootstrap_expect > 1):
            await self._found()
        elif settings.bootstrap_expect > 1:
            await here.etcd.program(membership)

    async def step_out(self, *, for_good: bool) -> None:
        """Stay in this stage, and prepare the other members for this server's stop."""
        self._stopping = True
        self._interrupt()
        if self.here.membership.stage is Stage.MEMBER:
            try:
                async with asyncio.timeout(STEPPING_OUT):
                    await self._roster.step_out(for_good=for_good)
            except (StoreError, OSError) as error:
                log.warning("this server may keep its seat in the store: %s", str(error) or "no answer in time")

    async def close(self) -> None:
        await self.here.store.close()
        await self.here.etcd.stop()

    # ---- for the other parts

    def nodes(self, members: Sequence[Member]) -> Sequence[Member]:
        """Return the members that may get runs from this server. Other servers get none until they share its store. A
        server that is about to give way leaves the agents to the other one."""
        here = self.here
        own = {here.name, *here.membership.voters}
        strangers = [m for m in members if m.alive and m.is_server and m.name not in own]
        if not strangers:
            return members
        if self.alone and (not here.me.used or rules.stronger_rival(here.me, here.survey.others)):
            return [member for member in members if member.name == here.name]
        return [member for member in members if member not in strangers]

    def fault(self) -> str | None:
        """Return why this server can't use its store or its history."""
        history = self._neighbours.history
        return self.here.problem or (None if history is None else history.fault)

    def unable(self) -> str | None:
        """Return why this server had better not lead."""
        if self.here.membership.stage is Stage.MEMBER and not self.here.etcd.process.running:
            return "its etcd does not run"
        history = self._neighbours.history
        return None if history is None or history.whole.is_set() else "its history is behind"

    def warnings(self) -> list[str]:
        """Return what puts the cluster at risk."""
        here = self.here
        risk = rules.risk(here.membership, here.members) if here.quorum else ""
        return [warning for warning in (risk, *here.warnings.values()) if warning]

    def failing_members(self) -> dict[str, str]:
        """Return a message for each server that has a vote in the store but does not work, by its name."""
        here = self.here
        absent = rules.absent(here.membership, here.members) if here.quorum else ()
        return dict.fromkeys(absent, rules.risk(here.membership, here.members)) if absent else {}

    async def remove(self, name: str) -> None:
        """Take the seat of a node that is gone, if it has one. Raises ReplicationError and StoreError."""
        if self.here.membership.stage is not Stage.MEMBER:
            return
        if not self.here.quorum:
            raise ReplicationError(self.here.problem or "the store has no leader: try again")
        await self._roster.remove(name)
        self._neighbours.seated()

    async def reply(self, request: Request) -> Reply:
        """Answer another server."""
        here = self.here
        if isinstance(request, Look):
            return Stands(here.me)
        if isinstance(request, AskSeat):
            if (reply := objection(here, request)) is not None:
                return reply
            if self.alone:
                return self._ask_to_grow()
        if here.membership.stage is not Stage.MEMBER or not here.quorum:
            return NotYet(f"{here.name}: {here.problem or 'its etcd is starting'}")
        try:
            return await (
                self._roster.check(request) if isinstance(request, CheckSeat) else self._roster.admit(request)
            )
        except (StoreError, OSError) as error:
            return NotYet(f"{here.name}: {error}")

    def _ask_to_grow(self) -> Reply:
        here = self.here
        if failure := self._growth_failed:
            self._growth_failed = ""
            return Denied(f"{here.name} can't share its store: {failure}")
        self._asked = True
        here.wake()
        return NotYet(f"{here.name} moves its store to etcd")

    # ---- the stages

    async def run(self) -> None:
        """Work until cancelled. Raises ReplicationError if this server can't be part of the cluster."""
        stages = {Stage.NEW: self._find_store, Stage.ALONE: self._stay_alone, Stage.MEMBER: self._hold_seat}
        async with asyncio.TaskGroup() as group:
            history, controlled = self._neighbours.history, None
            if history is not None:
                needed(group, history.run(self.here.survey.dialer), "the history")
            while not self._stopping:
                if controlled is None and not self.alone:
                    controlled = needed(group, control.serve(self.here.directory, self._ask_to_recover), "control")
                try:
                    async with asyncio.timeout(None) as self._stage:
                        await stages[self.here.membership.stage]()
                except (StoreError, HistoryError, OSError) as error:
                    if self._recovery is None and not self._stopping:
                        raise ReplicationError(f"this server can't use its store: {error}") from error
                self._stage = None
                if self._recovery is not None:
                    await self._recover(self._recovery)
            await asyncio.Event().wait()  # the history goes on

    def _interrupt(self) -> None:
        """End the work of the current stage."""
        if self._stage is not None and not self._stage.expired():
            self._stage.reschedule(0)

    def _use(self, store: Store) -> Store | None:
        """Let the server use the store of its stage. Return the one before, to be closed."""
        here, history = self.here, self._neighbours.history
        if history is not None and not self.alone:
            history.follow(here.membership.era)
        before = here.store.place(store, first_revision(here.membership))
        here.report("")
        here.warnings.clear()
        self._neighbours.moved()
        return before

    async def _opened_file(self) -> Store:
        store = SqliteStore(self.here.directory.store)
        await store.open()
        return store

    async def _give_up(self, reason: str) -> None:
        """Stop using the store, in order to join the others."""
        here = self.here
        log.warning("this server joins the cluster anew: %s", reason)
        here.record(here.membership.unseated() if here.me.used else Membership())
        here.state, before = None, here.store.place(None)
        self._neighbours.moved()
        if before is not None:
            await before.close()
        here.directory.mark_store_as_moved()
        await here.etcd.stop(at_once=True)

    # ---- new

    async def _find_store(self) -> None:
        if not await find_seat(self.here, self._neighbours.rejection):
            await self._found()

    async def _found(self) -> None:
        """Make the first store of a cluster."""
        here = self.here
        here.directory.set_store_aside()
        store = await self._opened_file()
        here.membership = Membership(Stage.ALONE)  # the file says so
        self._use(store)

    # ---- alone

    async def _stay_alone(self) -> None:
        here, neighbours = self.here, self._neighbours
        if neighbours.history is not None:
            await neighbours.history.end()
        await neighbours.mirror.loaded.wait()
        while self.alone:
            before = here.survey.others
            others = await here.survey.look()
            if reason := rules.why_give_up(here.me, others):
                return await self._give_up(reason)
            if here.me.joins and (rival := rules.stronger_rival(here.me, others)) is not None:
                raise ReplicationError(rules.two_stores(rival))
            here.warn("rival", rules.about_rivals(here.me, others))
            if others or before:
                neighbours.seated()
            if self._asked:
                await self._try_to_grow()
            else:
                await here.pause(TICK)

    async def _try_to_grow(self) -> None:
        here = self.here
        try:
            await self._grow()
        except (ReplicationError, StoreError, HistoryError, OSError) as error:
            if not self.alone:
                raise
            log.error("another server can't join: %s", error)
            self._growth_failed = str(error)
            await here.etcd.stop(at_once=True)
            if self._neighbours.history is not None:
                await self._neighbours.history.end()
        finally:
            self._asked = False

    async def _grow(self) -> None:
        """Move the store to a new etcd, of which this server is the only member."""
        here, etcd, history = self.here, self.here.etcd, self._neighbours.history
        program = await etcd.program(Membership())
        await etcd.prepare()
        log.info("another server asks to join: moving the store to etcd %s", program.version)
        here.directory.set_etcd_data_aside()
        cluster, generation = here.membership.cluster or new_id(), here.membership.generation
        grown = Membership(Stage.MEMBER, cluster, generation, era=new_id(), version=program.version)
        await etcd.start(program, grown, new=True)
        await etcd.leading()
        seats = await etcd.client.seats(agreed=True)
        async with AsyncExitStack() as undo:
            store = await etcd.client.open_store()
            undo.push_async_callback(store.close)
            async with here.store.copied_to(store):
                if history is not None:
                    await history.begin(grown.era)
                here.record(replace(grown, seat=seats[0].id, settled=True, seats=seats))
                before = self._use(store)
                undo.pop_all()
        here.snapshot = 0
        if before is not None:
            await before.close()

    # ---- member

    async def _hold_seat(self) -> None:
        here = self.here
        here.directory.mark_store_as_moved()
        await self._give_up(await Seatholder(here, self._roster, self._use, self._neighbours.seated).run())

    async def _ask_to_recover(self, snapshot: Path | None) -> None:
        here = self.here
        if self.alone:
            raise ReplicationError(f"{here.name} is the only server and has its store: there is nothing to recover")
        working = [
            server for server in (here.me, *await here.roll_call()) if server.quorum or server.supersedes(here.me)
        ]
        if working and snapshot is None:
            raise ReplicationError(
                f"the store works on {rules.names(working)}, so there is nothing to recover; to get rid of a lost "
                "server, use dkron cluster remove"
            )
        self._recovery = recovery = _Recovery(snapshot, asyncio.get_running_loop().create_future())
        self._interrupt()
        await recovery.done

    async def _recover(self, recovery: _Recovery) -> None:
        """Continue alone, with what this server's etcd or a snapshot has."""
        here, directory = self.here, self.here.directory
        self._recovery = None
        try:
            if recovery.snapshot is None:
                await here.store.close()
                await here.etcd.stop()
            draft = await recovered_store(directory, Keys(here.settings.keyspace), recovery.snapshot)
            directory.set_store_aside()
            draft.rename(directory.store)
            store = await self._opened_file()
            latest = max([here.me, *here.survey.others], key=lambda server: (bool(server.cluster), server.generation))
            here.record(Membership(Stage.ALONE, latest.cluster or new_id(), latest.generation + 1))
        except (ReplicationError, StoreError, OSError) as error:
            recovery.done.set_exception(ReplicationError(str(error)))
            return
        log.warning("recovered the cluster from %s: this server continues alone", recovery.snapshot or "its etcd")
        here.state = None
        if (before := self._use(store)) is not None:
            await before.close()
        await here.etcd.stop(at_once=True)
        directory.set_etcd_data_aside()
        recovery.done.set_result(None)
