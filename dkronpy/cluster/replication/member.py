"""Supervises a server's etcd: restarts the process, and notices when the server has to rejoin with a fresh copy.

`server.py` runs the supervisor for as long as the server is a member of etcd."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.replication import advice, consistency, rules
from dkronpy.cluster.replication.etcd.detour import Detour
from dkronpy.cluster.replication.etcd.process import OTHER_MEMBERS, REMOVED
from dkronpy.cluster.replication.files import ReplicationError
from dkronpy.cluster.replication.roster import Roster
from dkronpy.cluster.replication.situation import HURRY, TICK, Situation
from dkronpy.cluster.replication.snapshots import progress_on_disk
from dkronpy.cluster.replication.survey import CheckSeat, Denied, NotYet, Reply, Unseated
from dkronpy.cluster.replication.upkeep import EtcdUpkeep
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.store.contract import Store, Unavailable
from dkronpy.util.tasks import needed

log = logging.getLogger(__name__)

ROLL_CALL: Final = 3.0
"""How long a starting server waits for unresponsive members. One of them may have recovered the cluster."""
ELECTING: Final = 3.0
"""How long a missing quorum is attributed to an ordinary election."""
TRIES: Final = 3
CRASHES_UNTIL_REPAIR: Final = 2
"""How many times in a row a member's etcd may crash before its data counts as damaged."""
LAG_LIMIT_SECONDS: Final = 20.0
_FAST_POLL_PERIOD_SECONDS: Final = 10.0
"""How long a server polls faster after it has lost its store."""
_MAX_RESTART_DELAY_SECONDS: Final = 10.0


@dataclass(eq=False, repr=False)
class Seatholder:
    """Polls etcd and the peers in a loop. `_use_store` gets the open store once this server may use it."""

    _context: Situation
    _membership_manager: Roster
    _use_store: Callable[[Store], object]
    _on_status_changed: Callable[[], None]
    _on_voters_changed: Callable[[], None]

    def __post_init__(self) -> None:
        self._proxy = Detour(self._routes)
        self._stall_detector = consistency.Standstill(self._context)
        self._deadlock_detector = consistency.Deadlock(self._context)
        self._started_at = self._last_quorum_at = time.monotonic()
        self._context.caught_up = self._started_at  # The time before joining doesn't count as lag.
        self._joining = not self._context.membership.settled and not self._context.directory.has_etcd_data()
        self._crashes = 0
        self._next_start = 0.0

    async def run(self) -> str:
        """Run until this server has to rejoin the cluster, and return why. Raises ReplicationError if it may not
        rejoin."""
        context = self._context
        try:
            async with asyncio.TaskGroup() as group:
                maintenance = EtcdUpkeep(context, self._membership_manager, lambda: self._proxy.url)
                tasks = [
                    needed(group, maintenance.run(), "the upkeep of etcd"),
                    needed(group, consistency.keep_comparing(context), "the comparison of the members"),
                ]
                while (reason := await self._step()) is None:
                    waiting = (
                        not (context.quorum and context.store.placed)
                        and time.monotonic() - self._last_quorum_at < _FAST_POLL_PERIOD_SECONDS
                    )
                    await context.pause(HURRY if waiting else TICK)
                for task in tasks:
                    task.cancel()
        finally:
            context.etcd_down, context.on_disk, context.differs, context.deadlocked = "", None, (), False
            await self._proxy.close()
        return reason

    async def _step(self) -> str | None:
        context = self._context
        voters = context.membership.voters
        await asyncio.gather(self._poll_etcd(), context.survey.look() if context.quorum else context.roll_call())
        self._on_status_changed()
        if reason := rules.why_give_up(context.me, context.survey.others):
            return reason
        try:
            if context.membership.settled and (reason := await self._stall_detector.why_stuck()):
                return reason
            await self._deadlock_detector.check()
            if reason := await (self._step_with_quorum() if context.quorum else self._step_without_quorum()):
                return reason
            context.etcd.renew_certificate(context.membership.seats)
            context.etcd.process.trim_log()
        except Unavailable as error:
            context.report(str(error))
        except OSError as error:
            context.report(f"can't use the data directory {context.directory.path}: {error}")
        if voters != context.membership.voters:
            self._on_voters_changed()
        return None

    async def _poll_etcd(self) -> None:
        context = self._context
        await self._keep_running()
        try:
            context.state = await context.etcd.client.state() if context.etcd.process.running else None
        except Unavailable as error:
            log.debug("etcd does not answer: %s", error)
            context.state = None

    async def _keep_running(self) -> None:
        context, etcd, now = self._context, self._context.etcd, time.monotonic()
        if etcd.process.running:
            return
        try:
            if etcd.process.has_crashed():
                self._crashes += 1
                self._next_start = now + min(HURRY * (4 ** min(self._crashes - 1, 9) - 1), _MAX_RESTART_DELAY_SECONDS)
                context.etcd_down = f"etcd has ended: {etcd.process.why_ended()}"
                log.log(logging.WARNING if self._crashes == 1 else logging.DEBUG, "%s", context.etcd_down)
            if now >= self._next_start and (self._joining or context.directory.has_etcd_data()):
                await etcd.start(await etcd.program(context.membership), context.membership, proxy=self._proxy.url)
        except (ReplicationError, OSError) as error:
            context.etcd_down = f"can't start etcd: {error}"

    async def _step_with_quorum(self) -> str | None:
        """Put the store into use. Return the reason if this server has to rejoin."""
        context = self._context
        if context.etcd_down or time.monotonic() - self._last_quorum_at > ELECTING:
            context.caught_up = time.monotonic()  # The time without a quorum doesn't count as lag.
        self._last_quorum_at, self._crashes = time.monotonic(), 0
        context.etcd_down, context.on_disk = "", None
        await self._membership_manager.refresh()
        context.record(replace(context.membership, settled=True))
        self._joining = False
        await self._membership_manager.correct_addresses()
        if self._proxy.url and not rules.needs_detour(context.me, context.survey.others, context.membership):
            self._proxy.retire()
        if not context.store.placed:
            unresponsive = {*context.membership.voters} - {member.name for member in context.members}
            if (
                unresponsive
                and not any(peer.serving for peer in context.fellows)
                and time.monotonic() - self._started_at < ROLL_CALL
            ):
                context.report(f"waits for an answer from {', '.join(sorted(unresponsive))}")
                return None
            await consistency.compare(context)
        if reason := rules.why_diverged(context.me, context.survey.others):
            context.report(f"{reason}: it copies theirs as soon as they have a majority without it")
            self._on_status_changed()
            return reason if await self._membership_manager.step_out(for_good=True) else None
        if not context.store.placed:
            self._use_store(await context.etcd.client.open_store())
        context.report(self._describe_problem())
        return None

    def _describe_problem(self) -> str:
        """Return what is wrong with an etcd that has a quorum, or an empty string."""
        me = self._context.me
        if me.etcd is not None and me.etcd.full:
            return "etcd has reached its quota: if this lasts, raise --etcd-quota on all servers"
        if me.lag > LAG_LIMIT_SECONDS:
            return "this server's etcd stays behind the others: check its disk, and the network between the servers"
        return ""

    async def _step_without_quorum(self) -> str | None:
        """Diagnose why etcd has no quorum, and try to repair it. Return the reason if this server has to rejoin."""
        context = self._context
        context.differs = ()
        if self._joining and REMOVED in context.etcd_down:
            # This server answered too slowly while another one was joining, and was removed as a leftover learner.
            return "this server's seat was taken back before it had joined"
        if self._joining and self._crashes >= TRIES:
            if OTHER_MEMBERS in context.etcd_down:  # The members have changed, or a peer's list is outdated.
                return "its etcd has found other members than it expected"
            raise ReplicationError(
                f"this server can't join: {context.etcd_down}; check that each server's etcd-port is open"
            )
        if not (self._joining or context.directory.has_etcd_data()):
            return "the data of this server's etcd is gone"
        if (working_peer := next((peer for peer in context.fellows if peer.quorum), None)) is not None:
            reply = await context.survey.ask(
                working_peer.name, CheckSeat(context.membership.seat, ready=context.state is not None)
            )
            if reason := self._why_membership_lost(reply) or await self._why_damaged():
                return reason
            context.report(context.etcd_down or (reply.reason if isinstance(reply, NotYet) else ""))
        else:
            await self._report_missing_quorum()
        if rules.needs_detour(context.me, context.survey.others, context.membership):
            await self._proxy.open()
            await self._restart_if_outdated()
        elif time.monotonic() - self._last_quorum_at > ELECTING:
            await self._restart_if_outdated()
        return None

    def _why_membership_lost(self, reply: Reply) -> str | None:
        """Return why this server has to rejoin, given a peer's response to a membership check. Raises ReplicationError
        if the server may not rejoin."""
        context = self._context
        match reply:
            case Unseated() if not context.membership.settled:
                return "this server has no seat in the store"
            case Unseated(urls) if urls.get(context.name) == context.etcd.url:
                return "this server has joined again since its data was written, so its disk has gone back in time"
            case Unseated():
                raise ReplicationError(
                    f"{context.name} was removed from the cluster, another machine has taken its place, or the other "
                    "servers' disks are from before it joined (then keep a copy of its data directory, which has what "
                    f"they have lost): to add this machine again, delete {context.directory.etcd_data}"
                )
            case Denied(reason):
                raise ReplicationError(f"this server can't join: {reason}")
            case _:
                return None

    async def _why_damaged(self) -> str | None:
        """Return why etcd can't use its data, if a new copy would help and the others can give one."""
        context = self._context
        if self._joining or self._crashes < CRASHES_UNTIL_REPAIR or context.etcd.process.running:
            return None
        if not rules.can_spare(context.name, context.membership, context.members) or context.etcd.process.lacks_room():
            return None
        try:
            await context.etcd.rule_out_program(context.membership)
            await context.etcd.prepare()
        except ReplicationError as error:  # the program or the port is at fault, not the data
            context.etcd_down = f"can't start etcd: {error}"
            return None
        return f"its data is damaged, or its disk has gone back in time; {context.etcd_down}"

    async def _report_missing_quorum(self) -> None:
        """Report that no reachable member has a quorum, and read how recent this server's data is for a recovery."""
        context = self._context
        is_overdue = time.monotonic() - self._last_quorum_at > ELECTING  # by now, etcd has applied its log to its file
        if is_overdue and context.on_disk is None:
            context.on_disk = await progress_on_disk(context.directory, Keys(context.settings.keyspace))
        problem = advice.no_majority(context.view()) if is_overdue else "the members of the store have no leader"
        context.report("; ".join(filter(None, (context.etcd_down, problem))))

    async def _restart_if_outdated(self) -> None:
        """Stop an etcd whose version or options are outdated; the next step starts it again. Without a quorum, the
        maintenance lock is not needed."""
        context, etcd = self._context, self._context.etcd
        try:
            program = await etcd.program(context.membership)
        except ReplicationError as error:
            context.etcd_down = str(error)
        else:
            if etcd.process.running and etcd.outdated(program, self._proxy.url):
                await etcd.stop(at_once=True)

    def _routes(self) -> dict[str, str]:
        """Map every URL under which etcd may know a member to the member's current URL."""
        urls = {peer.name: peer.url for peer in self._context.fellows}
        recorded = {member.url: urls.get(member.name, member.url) for member in self._context.membership.seats}
        return {url: url for url in urls.values()} | recorded
