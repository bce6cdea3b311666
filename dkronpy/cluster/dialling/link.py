"""Keeps an agent that dials out connected to the leader, through any server."""

import asyncio
import logging
import random
import secrets
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

from aiohttp import ClientSession
from msgspec.structs import replace

from dkronpy.cluster.dialling import identity as identities
from dkronpy.cluster.dialling.identity import CONNECTION_ERRORS, Identity
from dkronpy.cluster.dialling.messages import Denial, Greeting, Reaction, StatusReport, StatusRequest, ToAgent, Welcome
from dkronpy.cluster.dialling.tunnel import Tunnel
from dkronpy.cluster.node.fault_rpc import truncate_faults
from dkronpy.cluster.node.leader_session import BATCH_DELAY_SECONDS, follow_leader
from dkronpy.cluster.node.node import Node
from dkronpy.cluster.rpc.channel import run_channel
from dkronpy.core.model.faults import Faults
from dkronpy.core.model.nodes.store_id import StoreId
from dkronpy.util.backoff import Backoff

log = logging.getLogger(__name__)

FIRST_RETRY_SECONDS: Final = 0.1
MAX_RETRY_SECONDS: Final = 3.0
DENIED_RETRY_SECONDS: Final = 30.0
LEAVE_TIMEOUT_SECONDS: Final = 8.0
"""Docker kills a container 10 seconds after it has asked it to stop."""
_MAX_STARTS: Final = 50


@dataclass(eq=False, repr=False)
class LeaderLink:
    """`_tags` returns the tags that the node would like to have. `_admit` returns why it rejects a store's leader.
    `_stop` stops the agent."""

    _identity: Identity
    _data_dir: Path
    _node: Node
    _tags: Callable[[], Mapping[str, str]]
    _faults: Callable[[], Faults]
    _admit: Callable[[StoreId], str | None]
    _stop: Callable[[], None]

    def __post_init__(self) -> None:
        """Raises OSError."""
        self._context = self._identity.build_context(self._data_dir)
        self._backoff = Backoff(FIRST_RETRY_SECONDS, MAX_RETRY_SECONDS)
        self.problems: dict[str, str] = {}
        """Why each URL has failed since the last session."""
        self.granted_tags: Mapping[str, str] | None = None
        self._remember(starts=[*self._identity.starts[-_MAX_STARTS:], secrets.token_hex(8)])
        self._prefer(self._identity.urls[:1])
        self._has_left = False

    def _prefer(self, urls: Sequence[str]) -> None:
        self._urls = identities.take_turns(urls[0], [*urls, *self._identity.learned_urls, *self._identity.urls])

    async def run(self) -> None:
        """Stay connected until cancelled, or until the node has left the cluster."""
        async with identities.open_outbound_session() as session:
            while not self._has_left:
                await self._try(partial(self._connect, session))

    async def leave(self) -> None:
        """Tell the leader that this node leaves the cluster. `run` must have been cancelled."""
        try:
            async with asyncio.timeout(LEAVE_TIMEOUT_SECONDS), identities.open_outbound_session() as session:
                while not self._has_left:
                    await self._try(partial(self._say_goodbye, session))
        except TimeoutError:
            log.warning("no leader knows that this node leaves, so it counts as failed: use dkron cluster remove")

    async def _try(self, connect: Callable[[str], Awaitable[Denial | None]]) -> None:
        """Connect to the next URL, and wait until it is time for another attempt."""
        url = next(self._urls)
        try:
            if (denial := await connect(url)) is None:
                return
            problem = f"the cluster refuses this node: {denial.reason}"
            delay = self._backoff.next_delay() if denial.reaction is Reaction.RETRY else DENIED_RETRY_SECONDS
            self._react(denial)
        except CONNECTION_ERRORS as error:
            problem = identities.describe_failure(url, error)
            delay = self._backoff.next_delay()
        if self._has_left:
            return
        if self.problems.get(url) != problem:
            log.warning("no connection to the leader: %s", problem)
        self.problems[url] = problem
        await asyncio.sleep(delay * random.uniform(0.5, 1.0))  # After a failover, all agents come at once.

    def _react(self, denial: Denial) -> None:
        if denial.urls:
            self._prefer(denial.urls)
        if denial.reaction is Reaction.FORGET_STARTS:
            self._remember(starts=self._identity.starts[-1:])
        elif denial.reaction is Reaction.STOP:
            log.info("this node has left the cluster; runs in flight continue")
            self._has_left = True
            self._stop()

    @asynccontextmanager
    async def _greet(
        self, session: ClientSession, url: str, *, is_leaving: bool
    ) -> AsyncGenerator[tuple[Tunnel, Welcome | Denial]]:
        me = self._identity
        async with identities.open_tunnel(session, url, self._context, me.servers, me.node) as tunnel:
            await tunnel.send(Greeting(dict(self._tags()), me.starts, is_leaving))
            yield tunnel, await tunnel.expect(Welcome | Denial)

    async def _say_goodbye(self, session: ClientSession, url: str) -> Denial:
        async with self._greet(session, url, is_leaving=True) as (_, answer):
            assert isinstance(answer, Denial), "a leader welcomes no agent that leaves"
            return answer

    async def _connect(self, session: ClientSession, url: str) -> Denial | None:
        """Stay in session until an error ends it. Return why the leader refuses this node, or None to connect again."""
        async with self._greet(session, url, is_leaving=False) as (tunnel, answer):
            if isinstance(answer, Denial):
                return answer
            self._remember(learned_urls=answer.urls)
            self._prefer([url])
            if answer.servers and self._trust(answer):
                return None
            await tunnel.send(self._report(answer.probe))
            log.info("connected to the leader through %s", url)
            self.problems.clear()
            self.granted_tags = answer.tags
            channel = tunnel.open_channel("the leader", ToAgent)
            with follow_leader(self._node, channel, self._admit) as obey:

                def handle(message: ToAgent) -> None:
                    if not isinstance(message, StatusRequest):
                        obey(message)
                        return
                    channel.send(self._report(message))
                    self._backoff.reset()  # only now, because a session may also fail as soon as it begins

                await run_channel(channel, handle, batch_delay_seconds=BATCH_DELAY_SECONDS)
        raise AssertionError("a channel only ends with an error")

    def _report(self, request: StatusRequest) -> StatusReport:
        return StatusReport(request.at, time.time_ns(), truncate_faults(self._faults()))

    def _remember(self, **fields: Any) -> None:
        if (new := replace(self._identity, **fields)) != self._identity:
            self._identity = new
            try:
                new.save(self._data_dir)
            except OSError as error:  # A full disk is no reason to leave the leader.
                log.warning("can't update this node's identity: %s", error)

    def _trust(self, welcome: Welcome) -> bool:
        """Change to the servers' new certificate, and return whether that has worked. The leader takes a connection
        with it as proof that the former one is no longer needed, so it must be on the disk first."""
        new = replace(self._identity, servers=welcome.servers, certificate=welcome.certificate)
        try:
            new.save(self._data_dir)
            self._context = new.build_context(self._data_dir)
        except OSError as error:
            log.warning("can't save the servers' new certificate: %s", error)
            return False
        self._identity = new
        log.info("the servers have a new certificate")
        return True
