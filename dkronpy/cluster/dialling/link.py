"""Keeps an agent that dials out connected to the leader, through any server."""

import asyncio
import logging
import random
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from aiohttp import ClientSession
from msgspec.structs import replace

from dkronpy.cluster.dialling import identity as identities
from dkronpy.cluster.dialling.identity import CONNECTION_ERRORS, Identity
from dkronpy.cluster.dialling.messages import Denial, Greeting, StatusReport, StatusRequest, ToAgent, Welcome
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


@dataclass(eq=False, repr=False)
class LeaderLink:
    """`_tags` returns the tags that the node would like to have. `_admit` returns why it rejects a store's leader."""

    _identity: Identity
    _data_dir: Path
    _node: Node
    _tags: Callable[[], Mapping[str, str]]
    _faults: Callable[[], Faults]
    _admit: Callable[[StoreId], str | None]

    def __post_init__(self) -> None:
        """Raises OSError."""
        self._context = self._identity.build_context(self._data_dir)
        self._backoff = Backoff(FIRST_RETRY_SECONDS, MAX_RETRY_SECONDS)
        self.problems: dict[str, str] = {}
        """Why each URL has failed since the last session."""
        self.granted_tags: Mapping[str, str] | None = None
        self._prefer(self._identity.urls[0])

    def _prefer(self, url: str) -> None:
        self._urls = identities.take_turns(url, [*self._identity.urls, *self._identity.learned_urls])

    async def run(self) -> None:
        async with identities.open_outbound_session() as session:
            while True:
                url = next(self._urls)
                try:
                    denial = await self._connect(session, url)
                    problem = f"the cluster refuses this node: {denial.reason}"
                    delay = DENIED_RETRY_SECONDS
                except CONNECTION_ERRORS as error:
                    problem = identities.describe_failure(url, error)
                    delay = self._backoff.next_delay()
                if self.problems.get(url) != problem:
                    log.warning("no connection to the leader: %s", problem)
                self.problems[url] = problem
                await asyncio.sleep(delay * random.uniform(0.5, 1.0))  # After a failover, all agents come at once.

    async def _connect(self, session: ClientSession, url: str) -> Denial:
        """Stay in session until an error ends it, or return why the leader refuses this node."""
        async with identities.open_tunnel(session, url, self._context, self._identity.servers) as tunnel:
            await tunnel.send(Greeting(dict(self._tags())))
            answer: Welcome | Denial = await tunnel.expect(Welcome | Denial)
            if isinstance(answer, Denial):
                return answer
            await tunnel.send(self._report(answer.probe))
            log.info("connected to the leader through %s", url)
            self._learn(answer)
            self._prefer(url)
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

    def _learn(self, welcome: Welcome) -> None:
        self.problems.clear()
        self.granted_tags = welcome.tags
        if welcome.urls != self._identity.learned_urls:
            self._identity = replace(self._identity, learned_urls=welcome.urls)
            try:
                self._identity.save(self._data_dir)
            except OSError as error:  # A full disk is no reason to leave the leader.
                log.warning("can't record the servers' addresses: %s", error)
