"""Runs the state machine of a server's embedded store: no store yet, alone on SQLite, or a member of etcd.

    new ── no other has a store ──► alone ── a server asks to join ─────► member
     │                                ▲                                     │
     │                                └───── dkron cluster recover ─────────┤
     └── another one has a store: it joins ◄── it has to rejoin ────────────┘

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
LOCKING_OUT: Final = 20.0
"""How long to wait for all members to restart etcd without a removed key. API clients time out after 30 s."""
_SEPARATELY_REPORTED_PARTS: Final = ("store", "lead", "leader")
"""The parts of the health check whose faults have their own status field, or concern the whole cluster."""


@dataclass(frozen=True)
class Neighbours:
    """The other parts of the server that replication uses or notifies."""

    history: ReplicatedHistory | None
    """None if the history is in the store or in a database."""
    gossip: Gossip
    leading: Callable[[], bool]
    faults: Callable[[], Mapping[str, Sequence[str]]]
    """Returns what makes the node unhealthy, by part."""
    moved: Callable[[], None]
    """Called when this server has a different store, or none. A leader then has to claim the leadership again."""
    grown: Callable[[], None]
    """Called when the store has moved to etcd with the same content, so that other servers can share it."""
    seated: Callable[[], None]
    """Called when etcd's voters, or the nodes that may get runs, may have changed."""
    reviewed: Callable[[], None]
    """Called when `Replication.ineligible_reason` or `Replication.store_id` has changed."""


@dataclass(frozen=True)
class _PendingRecovery:
    request: Recover
    done: asyncio.Future[None]


class Replication:
    """The server's interface to the replicated store. Call `open`, run `run` as a task, and finally call `close`."""

    def __init__(self, context: Situation, dependencies: Neighbours) -> None:
        self.here = context
        self._dependencies = dependencies
        self._membership_manager = Roster(context)
        self._bootstrap = Growth(context, dependencies.history, dependencies.grown)
        self._stage_timeout: asyncio.Timeout | None = None
        """A timeout without a deadline around the current stage. `_interrupt` makes it expire to cancel the stage."""
        self._recovery: _PendingRecovery | None = None
        self._stopping = False
        self._recoverable = asyncio.Event()
        """Set once `dkron cluster recover` may have something to do here."""
        self._has_contacted_nodes = False
        """Whether this server has had the chance to meet the nodes that it knows of."""
        self.barred: str | None = None
        """Why this server may not lead: another leader may run the same jobs."""
        self.store_id: StoreId | None = None
        """The store whose leader this server obeys, or None while the server has no store or may not lead."""

    @property
    def alone(self) -> bool:
        return self.here.membership.stage is Stage.ALONE

    async def open(self, dialer: Dialer) -> None:
        """Load the saved membership, and prepare its store. Raises ReplicationError, StoreError and OSError."""
        context, settings = self.here, self.here.settings
        context.survey.dialer = dialer
        context.membership = membership = context.directory.membership()
        if context.directory.etcd.exists():
            context.etcd.process.adopt()
        own = next((member.name for member in membership.seats if member.id == membership.seat), "") or context.name
        if membership.stage is not Stage.NEW:
            await meeting.check_original(context, own)
        if own != context.name:
            raise ReplicationError(
                f"the data directory {settings.data_dir} belongs to {own}: to continue as that server, add --node-name "
                f"{own}; to add another one, use an empty --data-dir"
            )
        if membership.stage is Stage.MEMBER:
            await context.etcd.program(membership)
            await context.etcd.prepare()
            context.snapshot = context.directory.snapshot_time()
        else:
            await context.etcd.stop(at_once=True)
            if self.alone:
                self._use_store(await self._open_sqlite_store())
                context.note(replace(membership, cluster=membership.cluster or new_id()))
            elif settings.bootstrap_expect > 1:
                await context.etcd.program(membership)
            elif self._expects_no_peers() and settings.job_dir is None:
                await self._create_first_store()
        self._has_contacted_nodes = membership.stage is Stage.NEW or not (
            context.me.joins or self._dependencies.gossip.missing()
        )
        self._update_eligibility()

    def _expects_no_peers(self) -> bool:
        context = self.here
        expects = context.me.joins or context.settings.bootstrap_expect > 1
        return not (expects or context.membership.cluster or context.survey.addresses)

    async def starts_alone(self) -> bool:
        """Return whether this server needs no other one for its store. A new server with a job directory only knows
        that after a moment, in which a cluster may find it."""
        while self.here.membership.stage is Stage.NEW and self._expects_no_peers():  # noqa: ASYNC110
            await asyncio.sleep(HURRY)
        return self.alone

    async def step_out(self, *, for_good: bool) -> None:
        """Stay in this stage, and prepare the other members for this server's stop."""
        self._stopping = True
        self._interrupt()
        if self.here.membership.stage is Stage.MEMBER:
            try:
                async with asyncio.timeout(STEPPING_OUT):
                    await self._membership_manager.step_out(for_good=for_good)
            except (StoreError, OSError) as error:
                log.warning("this server may keep its seat in the store: %s", str(error) or "no answer in time")

    async def close(self) -> None:
        await self.here.store.close()
        await self.here.etcd.stop()

    # ---- for the other parts

    def nodes(self, members: Sequence[Member]) -> Sequence[Member]:
        """Return the nodes that may get runs from this server. Other servers get none until they share its store. A
        server that is about to lose a conflict between stores only uses itself, and leaves the agents to the winner."""
        context = self.here
        own = {context.name, *context.membership.voters}
        foreign_servers = [m for m in members if m.alive and m.is_server and m.name not in own]
        if not foreign_servers:
            return members
        if self.alone and (not context.me.used or rules.stronger_rivals(context.me, context.survey.others)):
            return [member for member in members if member.name == context.name]
        return [member for member in members if member not in foreign_servers]

    def admit(self, leader_store: StoreId) -> str | None:
        """Return why this server accepts no dispatches from the leader of the given store, or None."""
        membership = self.here.membership
        if membership.stage is Stage.NEW or leader_store == membership.store_id:
            return None
        return "the node is a server with another store"

    def fault(self) -> str | None:
        """Return why this server can't use its store or its history."""
        history = self._dependencies.history
        return self.here.problem or (None if history is None else history.fault)

    def unable(self) -> str | None:
        """Return why another server would be a better leader, or None."""
        if self.here.membership.stage is Stage.MEMBER and not self.here.etcd.process.running:
            return "its etcd does not run"
        history = self._dependencies.history
        return None if history is None or history.whole.is_set() else "its history is behind"

    def leaders(self) -> list[Standing]:
        """Return the other servers that say that they lead, whatever their store."""
        return [other for other in self.here.survey.others if other.leads]

    def second_leader(self) -> str | None:
        """Return a message if both this server and a server with a different store lead."""
        context = self.here
        foreign_leaders = [leader for leader in self.leaders() if leader not in context.fellows]
        if not (foreign_leaders and self._dependencies.leading()):
            return None
        return f"{rules.names(foreign_leaders)} leads too, with another store, so jobs may run twice: see the warnings"

    def view(self) -> ClusterView:
        """Return all servers as this one sees them."""
        return self.here.view(self._full_status())

    def _full_status(self) -> Standing:
        """Return this server's status, including the fields that come from outside this package."""
        dependencies, faults = self._dependencies, self._dependencies.faults()
        own = [fault for part, texts in faults.items() if part not in _SEPARATELY_REPORTED_PARTS for fault in texts]
        return replace(
            self.here.me,
            problem="; ".join(faults.get("store", ())),
            issues=tuple([*own, self.barred] if self.barred else own),
            leads=dependencies.leading(),
            gossip=tuple(dependencies.gossip.address),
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
        """Remove a stopped server from etcd, if it is a member. Raises ReplicationError and StoreError."""
        if self.here.membership.stage is not Stage.MEMBER:
            return
        if not self.here.quorum:
            raise ReplicationError(self.here.problem or "the store has no leader: try again")
        await self._membership_manager.remove(name)
        self._dependencies.seated()

    async def await_lockout(self) -> list[str]:
        """Wait until each member has restarted its etcd without the removed encryption keys. Return the names of the
        members that have not done so in time."""
        context = self.here
        with suppress(TimeoutError):
            async with asyncio.timeout(LOCKING_OUT):
                await context.survey.look()
                while any(member.trusts_removed_key or member.has_turn for member in context.members):  # noqa: ASYNC110
                    await asyncio.sleep(HURRY)
        return sorted(member.name for member in context.members if member.trusts_removed_key)

    async def reply(self, request: Request) -> Reply:
        """Answer another server."""
        context = self.here
        if isinstance(request, Look):
            return Stands(self._full_status())
        if isinstance(request, AskSeat):
            if (reply := objection(context, request)) is not None:
                return reply
            if self.alone:
                return self._bootstrap.ask()
        if context.membership.stage is not Stage.MEMBER or not context.quorum:
            return NotYet(f"{context.name}: {context.problem or 'its etcd is starting'}")
        try:
            match request:
                case CheckSeat():
                    return await self._membership_manager.check(request)
                case Compare(revision):
                    return Fingerprint(await consistency.fingerprint(context, revision))
                case AskSeat():
                    return await self._membership_manager.admit(request)
        except (StoreError, OSError) as error:
            return NotYet(f"{context.name}: {error}")

    # ---- the stages

    async def run(self) -> None:
        """Work until cancelled. Raises ReplicationError if this server can't be part of the cluster."""
        stages = {Stage.NEW: self._run_as_new, Stage.ALONE: self._run_alone, Stage.MEMBER: self._run_as_member}
        async with asyncio.TaskGroup() as group:
            if (history := self._dependencies.history) is not None:
                needed(group, history.run(self.here.survey.dialer), "the history")
            needed(group, self._serve_control(), "control")
            needed(group, self._search_for_peers(), "the search for absent members")
            needed(group, meeting.keep_calling_seeds(self.here, self._dependencies.gossip), "the calls of the seeds")
            while not self._stopping:
                self._update_eligibility()
                try:
                    async with asyncio.timeout(None) as self._stage_timeout:
                        await stages[self.here.membership.stage]()
                except (StoreError, HistoryError, OSError) as error:
                    # `_interrupt` ends a stage with TimeoutError, which is an OSError.
                    if self._recovery is None and not self._stopping:
                        raise ReplicationError(f"this server can't use its store: {error}") from error
                self._stage_timeout = None
                if self._recovery is not None:
                    await self._recover(self._recovery)
            await asyncio.Event().wait()  # The history's task must keep running until the server has stopped.

    async def _serve_control(self) -> None:
        await self._recoverable.wait()
        await control.serve(self.here.directory, self._handle_recovery_request)

    async def _search_for_peers(self) -> None:
        context, gossip = self.here, self._dependencies.gossip
        if not self._has_contacted_nodes:
            await meeting.look_around(context, gossip)
            self._has_contacted_nodes = True
            self._update_eligibility()
        await meeting.call_absent_members(context, gossip)

    def _update_eligibility(self) -> None:
        """Decide whether this server may lead, given what it has last heard of the others."""
        context = self.here
        context.note_recoveries()
        me, others = context.me, context.survey.others
        context.warn("rival", rules.about_rivals(me, others))
        if not self._has_contacted_nodes:
            ineligible_reason = "this server looks for the nodes that it knew"
        else:
            refusals = advice.about_refusals(context.view(me).refusing) if me.obsolete else ""
            ineligible_reason = rules.why_not_lead(me, others, refusals) if me.works or me.obsolete else None
            ineligible_reason = ineligible_reason or rules.why_diverged(me, others)
            if ineligible_reason and ineligible_reason != self.barred and not rules.why_give_up(me, others):
                log.warning("%s", ineligible_reason)
        if me.obsolete or me.stage is Stage.MEMBER or (me.stage is Stage.NEW and (me.cluster or me.joins)):
            self._recoverable.set()
        keeps_store = me.stage is not Stage.NEW and not (ineligible_reason and self._has_contacted_nodes)
        current = ineligible_reason, context.membership.store_id if keeps_store else None
        if current != (self.barred, self.store_id):
            self.barred, self.store_id = current
            self._dependencies.reviewed()

    def _interrupt(self) -> None:
        """End the work of the current stage."""
        if self._stage_timeout is not None and not self._stage_timeout.expired():
            self._stage_timeout.reschedule(0)

    def _use_store(self, store: Store) -> Store | None:
        """Switch the server to this store. Return the previous store, which the caller has to close."""
        context, history = self.here, self._dependencies.history
        if history is not None and not self.alone:
            history.follow(context.membership.era)
        previous = context.store.place(store, first_revision(context.membership))
        context.report("")
        context.warnings.clear()
        self._dependencies.moved()
        return previous

    async def _open_sqlite_store(self) -> Store:
        store = SqliteStore(self.here.directory.store)
        await store.open()
        return store

    async def _discard_store(self, reason: str, *, was_member: bool = False) -> None:
        """Stop using the store, in order to rejoin the other servers. A former member keeps a backup of its etcd."""
        context, others = self.here, self.here.survey.others
        log.warning("this server joins the cluster anew: %s", reason)
        former = context.membership
        keeps_cluster_id = context.me.used and (
            former.stage is Stage.MEMBER or any(o.cluster == former.cluster for o in others)
        )
        context.record(former.unseated() if keeps_cluster_id else Membership())
        context.state, previous = None, context.store.place(None)
        if self._dependencies.history is not None:
            self._dependencies.history.detach()
        self._dependencies.moved()
        if previous is not None:
            await previous.close()
        context.directory.mark_store_as_moved()
        await context.etcd.stop(at_once=True)
        if former.stage is Stage.ALONE or (was_member and await keep_records(context.directory)):
            log.info("what this server had until now is in %s", context.directory.old_store)

    # ---- new

    async def _run_as_new(self) -> None:
        if not await find_seat(self.here, lambda: self._dependencies.gossip.rejection):
            await self._create_first_store()

    async def _create_first_store(self) -> None:
        """Make the first store of a cluster."""
        context = self.here
        context.directory.set_store_aside()
        store = await self._open_sqlite_store()
        # Without the epoch, the mirror would conclude that the previous store has been emptied.
        if (epoch := context.mirror.epoch) is not None:
            await store.commit([], [Put(context.mirror.keys.epoch(), encode(epoch.value))])
        context.note(Membership(Stage.ALONE, new_id()))  # The store's file also implies this stage.
        self._use_store(store)

    # ---- alone

    async def _run_alone(self) -> None:
        context, dependencies = self.here, self._dependencies
        if not context.store.placed:  # a recovery has failed
            self._use_store(await self._open_sqlite_store())
        if dependencies.history is not None:
            await dependencies.history.end()
        await context.mirror.loaded.wait()
        while self.alone:
            previous = context.survey.others
            others = await context.survey.look()
            self._update_eligibility()
            if reason := rules.why_give_up(context.me, others):
                return await self._discard_store(reason)
            if reason := rules.why_end(context.me, others):
                raise ReplicationError(reason)
            if others or previous:
                dependencies.seated()
            if self._bootstrap.asked:
                await self._bootstrap.attempt()
            else:
                await context.pause(TICK)

    # ---- member

    async def _run_as_member(self) -> None:
        context = self.here
        context.directory.mark_store_as_moved()
        supervisor = Seatholder(
            context, self._membership_manager, self._use_store, self._update_eligibility, self._dependencies.seated
        )
        was_member = context.membership.settled  # Read this now, because leaving etcd clears it.
        reason = await supervisor.run()
        await self._discard_store(reason, was_member=was_member or context.store.placed)

    # ---- recovery

    async def _handle_recovery_request(self, request: Recover) -> RecoveryPlan:
        await recovery.check(self.here, self._dependencies.gossip, request)
        plan = await recovery.plan(self.here, request)
        if not request.dry_run:
            self._recovery = pending = _PendingRecovery(request, asyncio.get_running_loop().create_future())
            self._interrupt()
            await pending.done
        return plan

    async def _recover(self, pending: _PendingRecovery) -> None:
        """Continue the cluster alone, with the records of this server's store or of a snapshot."""
        context, directory, request = self.here, self.here.directory, pending.request
        self._recovery = None
        try:
            if request.file is None or self.alone:
                await context.store.close()
                await context.etcd.stop()
            recovered_file = await recovery.recovered_store(context, request)
            directory.set_store_aside()
            recovered_file.rename(directory.store)
            store = await self._open_sqlite_store()
            context.record(recovery.latest_membership(context).recovered())
        except (ReplicationError, StoreError, OSError) as error:
            pending.done.set_exception(ReplicationError(str(error)))
            return
        log.warning("recovered the cluster from %s: this server continues alone", request.file or "its own data")
        context.state = None
        if (previous := self._use_store(store)) is not None:
            await previous.close()
        await context.etcd.stop(at_once=True)
        directory.set_etcd_data_aside()
        pending.done.set_result(None)
