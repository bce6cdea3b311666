"""A server while it is a member of etcd: it keeps its etcd running, and notices when it has lost its seat."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from dkronpy.replication import rules
from dkronpy.replication.etcd.detour import Detour
from dkronpy.replication.etcd.process import REMOVED
from dkronpy.replication.files import ReplicationError, Stage
from dkronpy.replication.roster import Roster
from dkronpy.replication.situation import HURRY, TICK, Situation
from dkronpy.replication.survey import CheckSeat, Denied, NotYet, Unseated
from dkronpy.replication.upkeep import EtcdUpkeep
from dkronpy.store.contract import Store, Unavailable
from dkronpy.tasks import needed

log = logging.getLogger(__name__)

ROLL_CALL: Final = 3.0
"""Seconds that a server waits at its start for members that are silent. One of them may have recovered the cluster."""
ELECTING: Final = 3.0
"""Seconds without a majority after which etcd is not just electing a leader."""
TRIES: Final = 3
"""How many times a joining server's etcd may crash."""
_URGENT: Final = 10.0
"""Seconds for which a server that has lost its store checks more often."""
_LONGEST_PAUSE: Final = 10.0
"""Seconds between starts of an etcd that keeps ending."""


class Seatholder:
    """`use` is given the open store once this server may use it, and `seated` is called when the voters change."""

    def __init__(
        self, situation: Situation, roster: Roster, use: Callable[[Store], object], seated: Callable[[], None]
    ) -> None:
        self._here = situation
        self._roster = roster
        self._use = use
        self._seated = seated
        self._detour = Detour(self._routes)
        self._began = self._had_quorum = time.monotonic()
        self._joining = not situation.membership.settled and not situation.directory.has_etcd_data()
        self._crashes = 0
        self._next_start = 0.0
        self._down = ""
        """Why etcd does not run."""

    async def run(self) -> str:
        """Work until this server has to join the cluster anew, and return why. Raises ReplicationError if it can't."""
        here = self._here
        try:
            async with asyncio.TaskGroup() as group:
                upkeep = EtcdUpkeep(here, self._roster, lambda: self._detour.url)
                keeping = needed(group, upkeep.run(), "the upkeep of etcd")
                while (reason := await self._step()) is None:
                    waiting = not (here.quorum and here.store.placed) and time.monotonic() - self._had_quorum < _URGENT
                    await here.pause(HURRY if waiting else TICK)
                keeping.cancel()
        finally:
            await self._detour.close()
        return reason

    async def _step(self) -> str | None:
        here = self._here
        voters = here.membership.voters
        await asyncio.gather(self._look_at_etcd(), here.survey.look() if here.quorum else here.roll_call())
        if reason := rules.why_give_up(here.me, here.survey.others):
            return reason
        here.warn("rival", rules.about_rivals(here.me, here.survey.others))
        try:
            if here.quorum:
                await self._with_majority()
            elif reason := await self._without_majority():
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
                self._down = f"etcd has ended: {etcd.process.why_ended()}"
                log.log(logging.WARNING if self._crashes == 1 else logging.DEBUG, "%s", self._down)
            if now >= self._next_start and (self._joining or here.directory.has_etcd_data()):
                await etcd.start(await etcd.program(here.membership), here.membership, proxy=self._detour.url)
        except (ReplicationError, OSError) as error:
            self._down = f"can't start etcd: {error}"

    async def _with_majority(self) -> None:
        here = self._here
        self._had_quorum, self._crashes, self._down = time.monotonic(), 0, ""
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
                return
            self._use(await here.etcd.client.open_store())
        full = here.state is not None and here.state.full
        here.report("etcd has reached its quota: if this lasts, raise --etcd-quota on all servers" if full else "")

    async def _without_majority(self) -> str | None:
        """Find out why, and mend what can be mended. Return why this server has to join anew, if it has to."""
        here = self._here
        if self._joining and REMOVED in self._down:  # it was too slow to answer when another server asked for a seat
            return "this server's seat was taken back before it had joined"
        if self._joining and self._crashes >= TRIES:
            raise ReplicationError(f"this server can't join: {self._down}; check that each server's etcd-port is open")
        if not (self._joining or here.directory.has_etcd_data()):
            return "the data of this server's etcd is gone"
        problem = self._no_majority()
        if (host := next((fellow for fellow in here.fellows if fellow.quorum), None)) is not None:
            match await here.survey.ask(host.name, CheckSeat(here.membership.seat, ready=here.state is not None)):
                case Unseated() if not here.membership.settled:
                    return "this server has no seat in the store"
                case Unseated():
                    raise ReplicationError(
                        f"{here.name} was removed from the cluster, or another machine has taken its place: to add "
                        f"this machine again, delete {here.directory.etcd_data}"
                    )
                case Denied(reason):
                    raise ReplicationError(f"this server can't join: {reason}")
                case reply:
                    problem = reply.reason if isinstance(reply, NotYet) else problem
        here.report(self._down or problem)
        if rules.needs_detour(here.me, here.survey.others, here.membership):
            await self._detour.open()
            await self._restart_if_outdated()
        elif time.monotonic() - self._had_quorum > ELECTING:
            await self._restart_if_outdated()
        return None

    async def _restart_if_outdated(self) -> None:
        """A member without a majority needs no turn."""
        etcd = self._here.etcd
        try:
            program = await etcd.program(self._here.membership)
        except ReplicationError as error:
            self._down = str(error)
        else:
            if etcd.process.running and etcd.outdated(program, self._detour.url):
                await etcd.stop(at_once=True)

    def _no_majority(self) -> str:
        here = self._here
        answering = {member.name for member in here.members if member.stage is Stage.MEMBER}
        silent = [name for name in here.membership.voters if name not in answering]
        if rules.tolerated(len(here.membership.voters), len(silent)) >= 0:
            return "the members of the store have no leader: if this lasts, check that each etcd-port is open"
        return (
            f"the store has no majority without {', '.join(silent)}: start them again; if they are lost for good, run "
            "dkron cluster recover on this machine"
        )

    def _routes(self) -> dict[str, str]:
        """Return where each member is now, by the URLs that etcd may know it by."""
        urls = {fellow.name: fellow.url for fellow in self._here.fellows}
        recorded = {seat.url: urls.get(seat.name, seat.url) for seat in self._here.membership.seats}
        return {url: url for url in urls.values()} | recorded
