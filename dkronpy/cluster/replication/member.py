"""A server while it is a member of etcd: it keeps its etcd running, and notices when it has lost its seat."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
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
"""Seconds that a server waits at its start for members that are silent. One of them may have recovered the cluster."""
ELECTING: Final = 3.0
"""Seconds without a majority after which etcd is not just electing a leader."""
TRIES: Final = 3
"""How many times a joining server's etcd may crash."""
CRASHES_UNTIL_REPAIR: Final = 2
"""How many times in a row a member's etcd may crash before its data counts as damaged."""
LAG_LIMIT_SECONDS: Final = 20.0
"""How far a member may be behind the majority before it counts as unhealthy."""
_URGENT: Final = 10.0
"""Seconds for which a server that has lost its store checks more often."""
_LONGEST_PAUSE: Final = 10.0
"""Seconds between starts of an etcd that keeps ending."""


class Seatholder:
    """`use` is given the open store once this server may use it. `surveyed` is called after each look at the other
    servers, and `seated` when the voters change."""

    def __init__(
        self,
        situation: Situation,
        roster: Roster,
        use: Callable[[Store], object],
        surveyed: Callable[[], None],
        seated: Callable[[], None],
    ) -> None:
        self._here = situation
        self._roster = roster
        self._use = use
        self._surveyed = surveyed
        self._seated = seated
        self._detour = Detour(self._routes)
        self._standstill = consistency.Standstill(situation)
        self._deadlock = consistency.Deadlock(situation)
        self._began = self._had_quorum = time.monotonic()
        situation.caught_up = self._began  # the time before it had this seat is no lag
        self._joining = not situation.membership.settled and not situation.directory.has_etcd_data()
        self._crashes = 0
        self._next_start = 0.0

    async def run(self) -> str:
        """Work until this server has to join the cluster anew, and return why. Raises ReplicationError if it can't."""
        here = self._here
        try:
            async with asyncio.TaskGroup() as group:
                upkeep = EtcdUpkeep(here, self._roster, lambda: self._detour.url)
                tasks = [
                    needed(group, upkeep.run(), "the upkeep of etcd"),
                    needed(group, consistency.keep_comparing(here), "the comparison of the members"),
                ]
                while (reason := await self._step()) is None:
                    waiting = not (here.quorum and here.store.placed) and time.monotonic() - self._had_quorum < _URGENT
                    await here.pause(HURRY if waiting else TICK)
                for task in tasks:
                    task.cancel()
        finally:
            here.etcd_down, here.on_disk, here.differs, here.deadlocked = "", None, (), False
            await self._detour.close()
        return reason

    async def _step(self) -> str | None:
        here = self._here
        voters = here.membership.voters
        await asyncio.gather(self._look_at_etcd(), here.survey.look() if here.quorum else here.roll_call())
        self._surveyed()
        if reason := rules.why_give_up(here.me, here.survey.others):
            return reason
        try:
            if here.membership.settled and (reason := await self._standstill.why_stuck()):
                return reason
            await self._deadlock.check()
            if reason := await (self._with_majority() if here.quorum else self._without_majority()):
                return reason
            here.etcd.renew_certificate(here.membership.seats)
            here.etcd.process.trim_log()
        except Unavailable as error:
            here.report(str(error))
        except OSError as error:
            here.report(f"can't use the data directory {here.directory.path}: {error}")
        if voters != here.membership.voters:
            self._seated()
        return None

    async def _look_at_etcd(self) -> None:
        here = self._here
        await self._keep_running()
        try:
            here.state = await here.etcd.client.state() if here.etcd.process.running else None
        except Unavailable as error:
            log.debug("etcd does not answer: %s", error)
            here.state = None

    async def _keep_running(self) -> None:
        here, etcd, now = self._here, self._here.etcd, time.monotonic()
        if etcd.process.running:
            return
        try:
            if etcd.process.has_crashed():
                self._crashes += 1
                self._next_start = now + min(HURRY * (4 ** min(self._crashes - 1, 9) - 1), _LONGEST_PAUSE)
                here.etcd_down = f"etcd has ended: {etcd.process.why_ended()}"
                log.log(logging.WARNING if self._crashes == 1 else logging.DEBUG, "%s", here.etcd_down)
            if now >= self._next_start and (self._joining or here.directory.has_etcd_data()):
                await etcd.start(await etcd.program(here.membership), here.membership, proxy=self._detour.url)
        except (ReplicationError, OSError) as error:
            here.etcd_down = f"can't start etcd: {error}"

    async def _with_majority(self) -> str | None:
        """Use the store. Return why this server has to join anew, if it has to."""
        here = self._here
        if here.etcd_down or time.monotonic() - self._had_quorum > ELECTING:
            here.caught_up = time.monotonic()  # the time without a majority is no lag
        self._had_quorum, self._crashes = time.monotonic(), 0
        here.etcd_down, here.on_disk = "", None
        await self._roster.refresh()
        here.record(replace(here.membership, settled=True))
        self._joining = False
        await self._roster.correct_addresses()
        if self._detour.url and not rules.needs_detour(here.me, here.survey.others, here.membership):
            self._detour.retire()
        if not here.store.placed:
            silent = {*here.membership.voters} - {member.name for member in here.members}
            if silent and not any(f.serving for f in here.fellows) and time.monotonic() - self._began < ROLL_CALL:
                here.report(f"waits for an answer from {', '.join(sorted(silent))}")
                return None
            await consistency.compare(here)
        if reason := rules.why_diverged(here.me, here.survey.others):
            here.report(f"{reason}: it copies theirs as soon as they have a majority without it")
            self._surveyed()
            return reason if await self._roster.step_out(for_good=True) else None
        if not here.store.placed:
            self._use(await here.etcd.client.open_store())
        here.report(self._trouble())
        return None

    def _trouble(self) -> str:
        """Return what is wrong with an etcd that has a majority."""
        me = self._here.me
        if me.etcd is not None and me.etcd.full:
            return "etcd has reached its quota: if this lasts, raise --etcd-quota on all servers"
        if me.lag > LAG_LIMIT_SECONDS:
            return "this server's etcd stays behind the others: check its disk, and the network between the servers"
        return ""

    async def _without_majority(self) -> str | None:
        """Find out why, and mend what can be mended. Return why this server has to join anew, if it has to."""
        here = self._here
        here.differs = ()
        if (
            self._joining and REMOVED in here.etcd_down
        ):  # it was too slow to answer when another server asked for a seat
            return "this server's seat was taken back before it had joined"
        if self._joining and self._crashes >= TRIES:
            if OTHER_MEMBERS in here.etcd_down:  # they have changed, or one with an old disk has answered
                return "its etcd has found other members than it expected"
            raise ReplicationError(
                f"this server can't join: {here.etcd_down}; check that each server's etcd-port is open"
            )
        if not (self._joining or here.directory.has_etcd_data()):
            return "the data of this server's etcd is gone"
        if (host := next((fellow for fellow in here.fellows if fellow.quorum), None)) is not None:
            reply = await here.survey.ask(host.name, CheckSeat(here.membership.seat, ready=here.state is not None))
            if reason := self._why_unseated(reply) or await self._why_damaged():
                return reason
            here.report(here.etcd_down or (reply.reason if isinstance(reply, NotYet) else ""))
        else:
            await self._report_no_majority()
        if rules.needs_detour(here.me, here.survey.others, here.membership):
            await self._detour.open()
            await self._restart_if_outdated()
        elif time.monotonic() - self._had_quorum > ELECTING:
            await self._restart_if_outdated()
        return None

    def _why_unseated(self, reply: Reply) -> str | None:
        """Return why this server has to ask for a new seat, given the reply about its own. Raises ReplicationError if
        it may not."""
        here = self._here
        match reply:
            case Unseated() if not here.membership.settled:
                return "this server has no seat in the store"
            case Unseated(urls) if urls.get(here.name) == here.etcd.url:
                return "this server has joined again since its data was written, so its disk has gone back in time"
            case Unseated():
                raise ReplicationError(
                    f"{here.name} was removed from the cluster, another machine has taken its place, or the other "
                    "servers' disks are from before it joined (then keep a copy of its data directory, which has what "
                    f"they have lost): to add this machine again, delete {here.directory.etcd_data}"
                )
            case Denied(reason):
                raise ReplicationError(f"this server can't join: {reason}")
            case _:
                return None

    async def _why_damaged(self) -> str | None:
        """Return why etcd can't use its data, if a new copy would help and the others can give one."""
        here = self._here
        if self._joining or self._crashes < CRASHES_UNTIL_REPAIR or here.etcd.process.running:
            return None
        if not rules.can_spare(here.name, here.membership, here.members) or here.etcd.process.lacks_room():
            return None
        try:
            await here.etcd.rule_out_program(here.membership)
            await here.etcd.prepare()
        except ReplicationError as error:  # the program or the port is at fault, not the data
            here.etcd_down = f"can't start etcd: {error}"
            return None
        return f"its data is damaged, or its disk has gone back in time; {here.etcd_down}"

    async def _report_no_majority(self) -> None:
        """No member that answers has a majority."""
        here = self._here
        settled = time.monotonic() - self._had_quorum > ELECTING  # by now, etcd has applied its log to its file
        if settled and here.on_disk is None:
            here.on_disk = await progress_on_disk(here.directory, Keys(here.settings.keyspace))
        problem = advice.no_majority(here.view()) if settled else "the members of the store have no leader"
        here.report("; ".join(filter(None, (here.etcd_down, problem))))

    async def _restart_if_outdated(self) -> None:
        """A member without a majority needs no turn."""
        here, etcd = self._here, self._here.etcd
        try:
            program = await etcd.program(here.membership)
        except ReplicationError as error:
            here.etcd_down = str(error)
        else:
            if etcd.process.running and etcd.outdated(program, self._detour.url):
                await etcd.stop(at_once=True)

    def _routes(self) -> dict[str, str]:
        """Return where each member is now, by the URLs that etcd may know it by."""
        urls = {fellow.name: fellow.url for fellow in self._here.fellows}
        recorded = {seat.url: urls.get(seat.name, seat.url) for seat in self._here.membership.seats}
        return {url: url for url in urls.values()} | recorded
