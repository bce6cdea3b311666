"""A server's part in moving jobs here from other schedulers."""

from __future__ import annotations

import asyncio
import logging
from typing import Final

import msgspec
from aiohttp import web

from dkronpy.cluster.leader.resources import Term, TermTask
from dkronpy.cluster.rpc.channel import MAX_FRAME, ChannelError, answer, one_by_one
from dkronpy.cluster.rpc.dialer import answered_within
from dkronpy.cluster.rpc.tls import Handler, websocket_handler
from dkronpy.core.model.nodes.member import Member
from dkronpy.features.feature import Host
from dkronpy.features.migration.cutover.asking import Asker
from dkronpy.features.migration.cutover.observer import CHANGING, LOOKING, Observer
from dkronpy.features.migration.cutover.switcher import Switcher
from dkronpy.features.migration.kinds import MOVES
from dkronpy.features.migration.store.comparisons import Comparisons
from dkronpy.util.tasks import needed

log = logging.getLogger(__name__)

PATH: Final = "/lanes/refresh"
KIND: Final = "refresh"
WITHIN: Final = LOOKING + 5.0
"""Seconds that a refresh may take."""


class Refreshed(msgspec.Struct, frozen=True):
    """The leader's reply to a server that wants a look at the old schedulers, and has sent its mirror's revision."""

    lacking: str
    revision: int
    """The store has the look's results from this revision on."""


class Mover:
    """Watches the old schedulers and switches jobs while this server leads. Otherwise it asks the leader to look."""

    def __init__(self, host: Host, comparisons: Comparisons) -> None:
        self._host = host
        self._name = host.settings().node_name
        self._mirror = host.mirror
        self._comparisons = comparisons
        self._observer: Observer | None = None

    # ---- the leader's tasks

    async def lead(self, term: Term) -> None:
        """Do the leader's tasks until cancelled. A standby has none."""
        if self._host.held():
            await asyncio.Event().wait()  # a new role brings a new leader
        resources, ask = term.resources, Asker(term.questions, term.epoch.node).ask
        self._observer = Observer(self._mirror, self._comparisons, ask, resources.members, resources.now)
        tasks = [self._observer.run, Switcher(resources.catalog, ask, resources.members).run]
        try:
            async with asyncio.TaskGroup() as group:
                for task in tasks:
                    needed(group, task(), task.__qualname__)
        finally:
            self._observer = None

    # ---- a look at the old schedulers on request

    async def refresh(self) -> str:
        """Have the leader look now, and wait until this server knows the results. Return why they are not complete; ""
        if they are."""
        if self._host.held():
            return "this cluster stands by, and asks no old scheduler"
        if not self._mirror.table(MOVES):
            return ""
        name = self._host.leader()
        leader = next((member for member in self._host.nodes() if member.name == name), None)
        if leader is None:
            return "no server leads"
        try:
            async with answered_within(WITHIN, too_old="its release can't ask old schedulers: upgrade it"):
                reply = await self._ask(leader)
                await self._mirror.reached(reply.revision)
        except ConnectionError as error:
            return f"the leader {name} has not asked the old schedulers yet: {error}"
        return reply.lacking

    async def _ask(self, leader: Member) -> Refreshed:
        if leader.name == self._name:
            return await self._look(self._mirror.revision)
        return await self._host.dialer.ask(
            leader.name,
            leader.tags["rpc_addr"],
            PATH,
            self._mirror.revision,
            kind=KIND,
            node=self._name,
            keys=self._host.rpc_keys,
            reply=Refreshed,
            longest=MAX_FRAME,
        )

    async def _look(self, revision: int) -> Refreshed:
        """Look at the old schedulers of the jobs that the store had at this revision."""
        await self._mirror.reached(revision)
        lacking = CHANGING if self._observer is None else await self._observer.refresh()
        return Refreshed(lacking, self._mirror.revision)

    def handler(self) -> Handler:
        """Return the handler of `PATH`."""

        async def serve(socket: web.WebSocketResponse) -> None:
            try:
                channel = await answer(socket, KIND, self._name, self._host.rpc_keys, int)
                async with asyncio.timeout(WITHIN + 1), one_by_one(channel) as requests:
                    async for revision in requests:
                        channel.send(await self._look(revision))
            except (ChannelError, OSError) as error:
                log.debug("a connection about a look at the old schedulers has ended: %s", error)

        return websocket_handler(serve, max_msg_size=MAX_FRAME)


class MovingTask(TermTask):
    """The mover's part in one term."""

    def __init__(self, mover: Mover, term: Term) -> None:
        self._mover = mover
        self._term = term

    async def run(self) -> None:
        await self._mover.lead(self._term)
