"""Compares a server's clock with the other servers' clocks, because a server whose clock is wrong must not lead."""

import asyncio
import logging
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Final

from dkronpy.cluster.election.clocks import COMPARISON_TIMEOUT_SECONDS, PeerClocks, measure_clock_offset
from dkronpy.cluster.metrics.node import Metrics
from dkronpy.cluster.rpc.channel import KeyProvider
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.values.units import TimeNs
from dkronpy.util.periodic import aligned_delay

log = logging.getLogger(__name__)

COMPARISON_INTERVAL_SECONDS = 5.0
NO_PEER_RETRY_SECONDS = 0.5
_CHECK_TIMEOUT_SECONDS: Final = 1.0
"""The leader schedules nothing while `check` waits for the other servers, so this is short."""


@dataclass
class ServerClock:
    """The clock of the server called `name`."""

    name: str
    dialer: Dialer
    rpc_keys: KeyProvider
    servers: Callable[[], Sequence[Member]]
    metrics: Metrics
    offsets: PeerClocks = field(default_factory=PeerClocks)

    def now(self) -> TimeNs:
        """Return the time that the servers agree on. Writes are dated with it, because a job's definition is valid
        from the time at which it was written."""
        return time.time_ns() - self.offsets.skew_from_median(time.monotonic())

    def fault(self) -> str | None:
        """Return why this server's clock keeps it from leading, or None."""
        return self.offsets.fault(time.monotonic())

    async def check(self, force: bool) -> str | None:
        """Compare the clocks if there is no recent result, or with `force` in any case. Then return `fault()`."""
        if force or not self.offsets.has_measurement(time.monotonic()):
            await self._compare(_CHECK_TIMEOUT_SECONDS)
        return self.fault()

    async def run(self) -> None:
        """Compare the clocks regularly until cancelled. Log when this one becomes wrong, and when it is right again."""
        was_skewed = False
        while True:
            has_peers = await self._compare(COMPARISON_TIMEOUT_SECONDS)
            self.metrics.clock_offset.set(self.offsets.max_skew_seconds(time.monotonic()))
            fault = self.fault()
            if fault is not None and not was_skewed:
                log.error("this server does not claim the lead: %s", fault)
            elif fault is None and was_skewed:
                log.info("the clock agrees with the other servers' clocks again")
            was_skewed = fault is not None
            await asyncio.sleep(aligned_delay(COMPARISON_INTERVAL_SECONDS if has_peers else NO_PEER_RETRY_SECONDS))

    async def _compare(self, timeout_seconds: float) -> bool:
        """Measure the clocks of all peers that answer in time. Return whether there are any peers."""
        others = [member for member in self.servers() if member.is_alive and member.name != self.name]

        async def compare_with(member: Member) -> None:
            offset = await measure_clock_offset(self.dialer, self.name, self.rpc_keys, member, timeout_seconds)
            if offset is not None:
                self.offsets.record_offset(member.name, offset, time.monotonic())

        await asyncio.gather(*map(compare_with, others))
        return bool(others)
