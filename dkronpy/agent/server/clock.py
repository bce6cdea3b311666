"""Compares a server's clock with the other servers' clocks, because a server whose clock is wrong must not lead."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Final

from dkronpy.cluster.election.clocks import PeerClocks, compare_clocks, monitor_clock_skew
from dkronpy.cluster.metrics import Metrics
from dkronpy.cluster.rpc.channel import KeyProvider
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.values.units import TimeNs

_TIMEOUT_SECONDS: Final = 1.0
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
            await compare_clocks(self.dialer, self.name, self.rpc_keys, self.servers, self.offsets, _TIMEOUT_SECONDS)
        return self.fault()

    async def run(self) -> None:
        """Compare the clocks regularly until cancelled."""
        report_offset = self.metrics.clock_offset.set
        await monitor_clock_skew(self.dialer, self.name, self.rpc_keys, self.servers, self.offsets, report_offset)
