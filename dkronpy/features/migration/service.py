"""Runs a server's background work for jobs that are migrated from other schedulers.

The leader polls these old schedulers and carries out cutovers. Any server can request an immediate poll (refresh)."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Final

import msgspec

from dkronpy.cluster.leader.resources import Term, TermTask
from dkronpy.cluster.rpc.dialer import answered_within
from dkronpy.cluster.rpc.endpoint import RpcEndpoint
from dkronpy.cluster.rpc.tls import Handler
from dkronpy.core.model.nodes.member import Member
from dkronpy.features.feature import Host
from dkronpy.features.migration.cutover.asking import Asker
from dkronpy.features.migration.cutover.observer import CHANGING, LOOKING, Observer
from dkronpy.features.migration.cutover.switcher import Switcher
from dkronpy.features.migration.kinds import MOVES
from dkronpy.features.migration.store.comparisons import Comparisons
from dkronpy.util.tasks import needed

PATH: Final = "/lanes/refresh"
WITHIN: Final = LOOKING + 5.0


class Refreshed(msgspec.Struct, frozen=True):
    """The leader's response to a refresh. The request consists of the store revision that the caller has seen."""

    lacking: str
    """The reason why the poll is incomplete, or ""."""
    revision: int
    """The store revision that contains the poll's results."""


_ENDPOINT: Final = RpcEndpoint(PATH, request_type=int, response_type=Refreshed)


class Mover:
    """Polls the old schedulers and cuts jobs over while this server leads, and forwards refreshes otherwise."""

    def __init__(self, host: Host, comparisons: Comparisons) -> None:
        self._host = host
        self._name = host.settings().node_name
        self._mirror = host.mirror
        self._comparisons = comparisons
        self._observer: Observer | None = None

    async def lead(self, term: Term) -> None:
        """Run the leader's tasks until cancelled. The leader of a standby cluster does nothing."""
        if self._host.held():
            await asyncio.Event().wait()  # promoting the standby starts a new term, and so a new call
        resources, ask = term.resources, Asker(term.questions, term.epoch.node).ask
        self._observer = Observer(self._mirror, self._comparisons, ask, resources.members, resources.now)
        tasks = [self._observer.run, Switcher(resources.catalog, ask, resources.members).run]
        try:
            async with asyncio.TaskGroup() as group:
                for task in tasks:
                    needed(group, task(), task.__qualname__)
        finally:
            self._observer = None

    async def refresh(self) -> str:
        """Make the leader poll now, and wait for the results. Return why they are incomplete, or ""."""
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
                reply = await self._request_refresh(leader)
                await self._mirror.reached(reply.revision)
        except ConnectionError as error:
            return f"the leader {name} has not asked the old schedulers yet: {error}"
        return reply.lacking

    async def _request_refresh(self, leader: Member) -> Refreshed:
        if leader.name == self._name:
            return await self._poll(self._mirror.revision)
        address = leader.tags["rpc_addr"]
        return await _ENDPOINT.call(
            self._host.dialer, self._name, self._host.rpc_keys, leader.name, address, self._mirror.revision
        )

    async def _poll(self, revision: int) -> Refreshed:
        """Poll the old schedulers of all jobs that existed at a store revision."""
        await self._mirror.reached(revision)
        problem = CHANGING if self._observer is None else await self._observer.refresh()
        return Refreshed(problem, self._mirror.revision)

    def handler(self) -> Handler:
        """Return the handler for other servers' refresh requests."""
        return _ENDPOINT.request_handler(self._name, self._host.rpc_keys, self._poll, timeout_seconds=WITHIN + 1)


@dataclass(eq=False)
class MovingTask(TermTask):
    """Runs the migration service for as long as this server is the leader."""

    service: Mover
    term: Term

    async def run(self) -> None:
        await self.service.lead(self.term)
