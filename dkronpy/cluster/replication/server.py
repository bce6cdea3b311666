"""Takes a server with an embedded store through its stages.

    new ── no other has a store ──► alone ── a server asks for a seat ──► member
     │                                ▲                                     │
     │                                └───── dkron cluster recover ─────────┤
     └── another one has a store: it joins ◄── it has lost its seat ────────┘

Each change is first written to `cluster.json`, so a crash leaves one stage or the other."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.gossip.gossip import Gossip
from dkronpy.cluster.replication import advice, consistency, control, meeting, recovery, rules
from dkronpy.cluster.replication.advice import ClusterView
from dkronpy.cluster.replication.control import Recover, RecoveryPlan
from dkronpy.cluster.replication.files import Membership, ReplicationError, Stage, new_id
from dkronpy.cluster.replication.growth import Growth
from dkronpy.cluster.replication.history.history import ReplicatedHistory
from dkronpy.cluster.replication.joining import find_seat, objection
from dkronpy.cluster.replication.member import Seatholder
from dkronpy.cluster.replication.roster import Roster
from dkronpy.cluster.replication.rules import Standing
from dkronpy.cluster.replication.situation import HURRY, TICK, Situation
from dkronpy.cluster.replication.snapshots import keep_records
from dkronpy.cluster.replication.store import first_revision
from dkronpy.cluster.replication.survey import (
    AskSeat,
    CheckSeat,
    Compare,
    Fingerprint,
    Look,
    NotYet,
    Reply,
    Request,
    Stands,
)
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.store_id import StoreId
from dkronpy.storage.catalog.keys import encode
from dkronpy.storage.history.contract import HistoryError
from dkronpy.storage.store.contract import Put, Store, StoreError
from dkronpy.storage.store.embedded.store import SqliteStore
from dkronpy.util.tasks import needed

log = logging.getLogger(__name__)

STEPPING_OUT: Final = 5.0
"""Seconds that a server has to give up its seat when it stops."""
LOCKING_OUT: Final = 20.0
"""Seconds to wait until the members have restarted their etcd without a removed key. Clients wait for 30."""
_NOT_OWN_ISSUES: Final = ("store", "lead", "leader")
"""The parts whose faults a server tells otherwise, or that are those of the whole cluster."""


@dataclass(frozen=True)
class Neighbours:
    """The other parts of the server."""

    history: ReplicatedHistory | None
    """None if the history is in the store or in a database."""
    gossip: Gossip
    leading: Callable[[], bool]
    faults: Callable[[], Mapping[str, Sequence[str]]]
    """Returns what makes the node unhealthy, by part."""
    moved: Callable[[], None]
    """Called when this server has another store, or none. Whoever leads has to claim the lead again."""
    grown: Callable[[], None]
    """Called when the store has moved to etcd with the same content, so that other servers can share it."""
    seated: Callable[[], None]
    """Called when `nodes` or `voters` may have changed."""
    reviewed: Callable[[], None]
    """Called when `barred` or `store_id` has changed."""


@dataclass(frozen=True)
class _Recovery:
    request: Recover
    done: asyncio.Future[None]


class Replication:
    """Call `open`, keep `run` running, and `close`."""

    def __init__(self, situation: Situation, neighbours: Neighbours) -> None:
        self.here = situation
        self._neighbours = neighbours
        self._roster = Roster(situation)
        self._growth = Growth(situation, neighbours.history, neighbours.grown)
        self._stage: asyncio.Timeout | None = None
        """Expires to end the work of the current stage."""
        self._recovery: _Recovery | None = None
        self._stopping = False
        self._recoverable = asyncio.Event()
        """Set once `dkron cluster recover` may have something to do here."""
        self._looked_around = False
        """Whether this server has had the chance to meet the nodes that it knows of."""
        self.barred: str | None = None
        """Why this server may not lead: another leader may run the same jobs."""
        self.store_id: StoreId | None = None
        """The store whose leader this server obeys; None while it has none, or is `barred`."""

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
        own = next((seat.name for seat in membership.seats if seat.id == membership.seat), "") or here.name
        if membership.stage is not Stage.NEW:
            await meeting.check_original(here, own)
        if own != here.name:
            raise ReplicationError(
                f"the data directory {settings.data_dir} belongs to {own}: to continue as that server, add --node-name "
                f"{own}; to add another one, use an empty --data-dir"
            )
        if membership.stage is Stage.MEMBER:
            await here.etcd.program(membership)
            await here.etcd.prepare()
            here.snapshot = here.directory.snapshot_time()
        else:
            await here.etcd.stop(at_once=True)
            if self.alone:
                self._use(await self._opened_file())
                here.note(replace(membership, cluster=membership.cluster or new_id()))
            elif settings.bootstrap_expect > 1:
                await here.etcd.program(membership)
            elif self._knows_nobody() and settings.job_dir is None:
                await self._found()
        self._looked_around = membership.stage is Stage.NEW or not (here.me.joins or self._neighbours.gossip.missing())
        self._review()

    def _knows_nobody(self) -> bool:
        here = self.here
        expects = here.me.joins or here.settings.bootstrap_expect > 1
        return not (expects or here.membership.cluster or here.survey.addresses)

    async def starts_alone(self) -> bool:
        """Return whether this server needs no other one for its store. A new server with a job directory only knows
        that after a moment, in which a cluster may find it."""
        while self.here.membership.stage is Stage.NEW and self._knows_nobody():  # noqa: ASYNC110
            await asyncio.sleep(HURRY)
        return self.alone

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
        if self.alone and (not here.me.used or rules.stronger_rivals(here.me, here.survey.others)):
            return [member for member in members if member.name == here.name]
        return [member for member in members if member not in strangers]

    def admit(self, offered: StoreId) -> str | None:
        """Return why this server takes no orders from the leader of that store, or None."""
        membership = self.here.membership
        if membership.stage is Stage.NEW or offered == membership.store_id:
            return None
        return "the node is a server with another store"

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

    def leaders(self) -> list[Standing]:
        """Return the other servers that say that they lead, whatever their store."""
        return [other for other in self.here.survey.others if other.leads]

    def second_leader(self) -> str | None:
        """Return what is wrong if this server leads, and so does one with another store."""
        here = self.here
        rivals = [leader for leader in self.leaders() if leader not in here.fellows]
        if not (rivals and self._neighbours.leading()):
            return None
        return f"{rules.names(rivals)} leads too, with another store, so jobs may run twice: see the warnings"

    def view(self) -> ClusterView:
        """Return all servers as this one sees them."""
        return self.here.view(self._standing())

    def _standing(self) -> Standing:
        """Return all that this server says about itself."""
        neighbours, faults = self._neighbours, self._neighbours.faults()
        own = [fault for part, texts in faults.items() if part not in _NOT_OWN_ISSUES for fault in texts]
        return replace(
            self.here.me,
            problem="; ".join(faults.get("store", ())),
            issues=tuple([*own, self.barred] if self.barred else own),
            leads=neighbours.leading(),
            gossip=tuple(neighbours.gossip.address),
            sees=self.here.survey.alive(),
        )

    def warnings(self) -> list[str]:
        """Return what puts the cluster at risk."""
        risks = advice.risks(self.view()) if self.here.quorum else []
        return [*risks, *filter(None, self.here.warnings.values())]

    def failing_members(self) -> dict[str, str]:
        """Return a message for each other server that has a vote in the store but does not work, by its name."""
        return advice.failing_members(self.view()) if self.here.quorum else {}

    async def remove(self, name: str) -> None:
        """Take the seat of a node that is gone, if it has one. Raises ReplicationError and StoreError."""
        if self.here.membership.stage is not Stage.MEMBER:
            return
        if not self.here.quorum:
            raise ReplicationError(self.here.problem or "the store has no leader: try again")
        await self._roster.remove(name)
        self._neighbours.seated()

    async def await_lockout(self) -> list[str]:
        """Wait until each member has restarted its etcd without the keys that were removed. Return those that haven't
        in time."""
        here = self.here
        with suppress(TimeoutError):
            async with asyncio.timeout(LOCKING_OUT):
                await here.survey.look()
                while any(member.trusts_removed_key or member.has_turn for member in here.members):  # noqa: ASYNC110
                    await asyncio.sleep(HURRY)
        return sorted(member.name for member in here.members if member.trusts_removed_key)

    async def reply(self, request: Request) -> Reply:
        """Answer another server."""
        here = self.here
        if isinstance(request, Look):
            return Stands(self._standing())
        if isinstance(request, AskSeat):
            if (reply := objection(here, request)) is not None:
                return reply
            if self.alone:
                return self._growth.ask()
        if here.membership.stage is not Stage.MEMBER or not here.quorum:
            return NotYet(f"{here.name}: {here.problem or 'its etcd is starting'}")
        try:
            match request:
                case CheckSeat():
                    return await self._roster.check(request)
                case Compare(revision):
                    return Fingerprint(await consistency.fingerprint(here, revision))
                case AskSeat():
                    return await self._roster.admit(request)
        except (StoreError, OSError) as error:
            return NotYet(f"{here.name}: {error}")

    # ---- the stages

    async def run(self) -> None:
        """Work until cancelled. Raises ReplicationError if this server can't be part of the cluster."""
        stages = {Stage.NEW: self._find_store, Stage.ALONE: self._stay_alone, Stage.MEMBER: self._hold_seat}
        async with asyncio.TaskGroup() as group:
            if (history := self._neighbours.history) is not None:
                needed(group, history.run(self.here.survey.dialer), "the history")
            needed(group, self._serve_control(), "control")
            needed(group, self._meet_others(), "the search for absent members")
            needed(group, meeting.keep_calling_seeds(self.here, self._neighbours.gossip), "the calls of the seeds")
            while not self._stopping:
                self._review()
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

    async def _serve_control(self) -> None:
        await self._recoverable.wait()
        await control.serve(self.here.directory, self._ask_to_recover)

    async def _meet_others(self) -> None:
        here, gossip = self.here, self._neighbours.gossip
        if not self._looked_around:
            await meeting.look_around(here, gossip)
            self._looked_around = True
            self._review()
        await meeting.call_absent_members(here, gossip)

    def _review(self) -> None:
        """Decide whether this server may lead, given what it has last heard of the others."""
        here = self.here
        here.note_recoveries()
        me, others = here.me, here.survey.others
        here.warn("rival", rules.about_rivals(me, others))
        if not self._looked_around:
            barred = "this server looks for the nodes that it knew"
        else:
            refusals = advice.about_refusals(here.view(me).refusing) if me.obsolete else ""
            barred = rules.why_not_lead(me, others, refusals) if me.works or me.obsolete else None
            barred = barred or rules.why_diverged(me, others)
            if barred and barred != self.barred and not rules.why_give_up(me, others):
                log.warning("%s", barred)
        if me.obsolete or me.stage is Stage.MEMBER or (me.stage is Stage.NEW and (me.cluster or me.joins)):
            self._recoverable.set()
        keeps_store = me.stage is not Stage.NEW and not (barred and self._looked_around)
        current = barred, here.membership.store_id if keeps_store else None
        if current != (self.barred, self.store_id):
            self.barred, self.store_id = current
            self._neighbours.reviewed()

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

    async def _give_up(self, reason: str, *, had_seat: bool = False) -> None:
        """Stop using the store, in order to join the others. A server that `had_seat` saves the records of its etcd."""
        here, others = self.here, self.here.survey.others
        log.warning("this server joins the cluster anew: %s", reason)
        former = here.membership
        stays = here.me.used and (former.stage is Stage.MEMBER or any(o.cluster == former.cluster for o in others))
        here.record(former.unseated() if stays else Membership())
        here.state, before = None, here.store.place(None)
        if self._neighbours.history is not None:
            self._neighbours.history.detach()
        self._neighbours.moved()
        if before is not None:
            await before.close()
        here.directory.mark_store_as_moved()
        await here.etcd.stop(at_once=True)
        if former.stage is Stage.ALONE or (had_seat and await keep_records(here.directory)):
            log.info("what this server had until now is in %s", here.directory.old_store)

    # ---- new

    async def _find_store(self) -> None:
        if not await find_seat(self.here, lambda: self._neighbours.gossip.rejection):
            await self._found()

    async def _found(self) -> None:
        """Make the first store of a cluster."""
        here = self.here
        here.directory.set_store_aside()
        store = await self._opened_file()
        # Without the epoch, the mirror would conclude that the previous store has been emptied.
        if (epoch := here.mirror.epoch) is not None:
            await store.commit([], [Put(here.mirror.keys.epoch(), encode(epoch.value))])
        here.note(Membership(Stage.ALONE, new_id()))  # the store's file is enough to say so
        self._use(store)

    # ---- alone

    async def _stay_alone(self) -> None:
        here, neighbours = self.here, self._neighbours
        if not here.store.placed:  # a recovery has failed
            self._use(await self._opened_file())
        if neighbours.history is not None:
            await neighbours.history.end()
        await here.mirror.loaded.wait()
        while self.alone:
            before = here.survey.others
            others = await here.survey.look()
            self._review()
            if reason := rules.why_give_up(here.me, others):
                return await self._give_up(reason)
            if reason := rules.why_end(here.me, others):
                raise ReplicationError(reason)
            if others or before:
                neighbours.seated()
            if self._growth.asked:
                await self._growth.attempt()
            else:
                await here.pause(TICK)

    # ---- member

    async def _hold_seat(self) -> None:
        here = self.here
        here.directory.mark_store_as_moved()
        seatholder = Seatholder(here, self._roster, self._use, self._review, self._neighbours.seated)
        had_seat = here.membership.settled  # a member that steps out is no longer settled
        reason = await seatholder.run()
        await self._give_up(reason, had_seat=had_seat or here.store.placed)

    # ---- recovery

    async def _ask_to_recover(self, request: Recover) -> RecoveryPlan:
        await recovery.check(self.here, self._neighbours.gossip, request)
        plan = await recovery.plan(self.here, request)
        if not request.dry_run:
            self._recovery = pending = _Recovery(request, asyncio.get_running_loop().create_future())
            self._interrupt()
            await pending.done
        return plan

    async def _recover(self, pending: _Recovery) -> None:
        """Continue alone, with what this server's store or a snapshot has."""
        here, directory, request = self.here, self.here.directory, pending.request
        self._recovery = None
        try:
            if request.file is None or self.alone:
                await here.store.close()
                await here.etcd.stop()
            draft = await recovery.recovered_store(here, request)
            directory.set_store_aside()
            draft.rename(directory.store)
            store = await self._opened_file()
            here.record(recovery.latest_membership(here).recovered())
        except (ReplicationError, StoreError, OSError) as error:
            pending.done.set_exception(ReplicationError(str(error)))
            return
        log.warning("recovered the cluster from %s: this server continues alone", request.file or "its own data")
        here.state = None
        if (before := self._use(store)) is not None:
            await before.close()
        await here.etcd.stop(at_once=True)
        directory.set_etcd_data_aside()
        pending.done.set_result(None)
