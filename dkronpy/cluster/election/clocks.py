"""Whether a server's clock is good enough to lead."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Sequence
from typing import Final

from aiohttp import ClientError, web

from dkronpy.cluster.rpc.channel import ChannelError, Keys, Offset, answer, greet
from dkronpy.cluster.rpc.dialer import Dialer
from dkronpy.cluster.rpc.tls import Handler, websocket_handler
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.values.units import SECOND

log = logging.getLogger(__name__)

# ---- Decides whether this server's clock is good enough to lead, from the measured offsets of the other servers'
# clocks. Pure.
#
# The reference is the median of all servers' clocks, this one included. Some server always has the median, so at least
# one may lead, and one wrong clock among three does not move it.

LIMIT: Final = 1 * SECOND
"""Distance (ns) from the median beyond which a server does not claim the lead."""
VALID: Final = 20.0
"""Seconds for which a measurement is valid."""


def apart(now: int) -> int:
    """Return the difference (ns) between the wall clock, which says `now`, and a clock that can't be set and keeps
    running while the machine sleeps. It only changes when the wall clock is set."""
    return now - time.clock_gettime_ns(time.CLOCK_BOOTTIME)


class Jumps:
    """Notices when the wall clock is set. Gradual corrections by NTP do not count."""

    def __init__(self, apart: int) -> None:
        self._apart = apart

    def check(self, apart: int) -> int:
        """Return by how much (ns) the wall clock was set since the last check; 0 for less than `LIMIT`."""
        jump, self._apart = apart - self._apart, apart
        return jump if abs(jump) > LIMIT else 0


class Clocks:
    """What one server knows of the others' clocks. `now` is in seconds of a monotonic clock. `apart` shows when this
    server's clock is set; earlier measurements then still show how far it is off."""

    def __init__(self, apart: Callable[[], int] = lambda: apart(time.time_ns())) -> None:
        self._apart = apart
        self._offsets: dict[str, tuple[float, int, Offset]] = {}

    def measured(self, peer: str, offset: Offset, now: float) -> None:
        """Record the offset of a peer's clock."""
        self._offsets[peer] = now, self._apart(), offset

    def known(self, now: float) -> bool:
        """Whether there is a valid measurement."""
        return bool(self._valid(now))

    def worst(self, now: float) -> float:
        """Return the largest distance from any peer's clock, in seconds."""
        return max((abs(offset.ahead) for offset in self._valid(now)), default=0) / SECOND

    def off(self, now: float) -> int:
        """Return how far (ns) this clock is at least ahead of the median (negative: behind), given the error of
        measurement. With an even number of servers, any time between the two in the middle counts as the median."""
        if not self._offsets:
            return 0
        ahead = sorted([0, *self._ahead(now)])
        low, high = ahead[(len(ahead) - 1) // 2], ahead[len(ahead) // 2]
        return -high if high < 0 else -low if low > 0 else 0

    def fault(self, now: float) -> str | None:
        """Return why this server may not lead, as a message for people, or None if its clock is good."""
        off = self.off(now)
        if abs(off) <= LIMIT:
            return None
        where = "ahead of" if off > 0 else "behind"
        return f"its clock is {abs(off) / SECOND:.1f} s {where} the other servers': set it, and keep it right with NTP"

    def _ahead(self, now: float) -> list[int]:
        """Return how far the peers are ahead at least, so that a slow message makes no clock look wrong."""
        ahead: list[int] = []
        for offset in self._valid(now):
            certain = max(abs(offset.ahead) - offset.error, 0)
            ahead.append(certain if offset.ahead > 0 else -certain)
        return ahead

    def _valid(self, now: float) -> list[Offset]:
        """Return the valid measurements, corrected if this clock was set since."""
        valid: list[Offset] = []
        here = self._apart()
        for at, before, offset in self._offsets.values():
            if now - at <= VALID:
                jump = here - before
                valid.append(Offset(offset.ahead - jump, offset.error) if abs(jump) > LIMIT else offset)
        return valid


# ---- Compares the servers' clocks every few seconds. The greeting of a connection carries the time, authenticated with
# the cluster's key.

PATH = "/lanes/clock"
KIND = "clock"
INTERVAL = 5.0
"""Seconds between two comparisons."""
FIRST = 0.5
"""Seconds between two attempts while there is no peer to compare with."""
MAX_FRAME = 4096
WITHIN = 3.0
"""Seconds that a comparison may take."""


async def compare(
    dialer: Dialer,
    name: str,
    keys: Keys,
    peers: Callable[[], Sequence[Member]],
    clocks: Clocks,
    report: Callable[[float], None],
) -> None:
    """Compare this server's clock with its peers' until cancelled. `report` gets the largest offset in seconds. Log
    when the clock becomes wrong, and when it is right again."""
    wrong = False
    while True:
        offsets = await compare_once(dialer, name, keys, peers, clocks)
        now = time.monotonic()
        report(clocks.worst(now))
        fault = clocks.fault(now)
        if fault is not None and not wrong:
            log.error("this server does not claim the lead: %s", fault)
        elif fault is None and wrong:
            log.info("the clock agrees with the other servers' clocks again")
        wrong = fault is not None
        await asyncio.sleep(INTERVAL if offsets else FIRST)


async def compare_once(
    dialer: Dialer,
    name: str,
    keys: Keys,
    peers: Callable[[], Sequence[Member]],
    clocks: Clocks,
    within: float = WITHIN,
) -> bool:
    """Compare this server's clock with those of all peers that answer `within` these seconds. Return whether there are
    any peers."""
    others = [member for member in peers() if member.alive and member.name != name]

    async def compare_with(member: Member) -> None:
        offset = await measure(dialer, name, keys, member, within)
        if offset is not None:
            clocks.measured(member.name, offset, time.monotonic())

    await asyncio.gather(*map(compare_with, others))
    return bool(others)


async def measure(dialer: Dialer, name: str, keys: Keys, member: Member, within: float = WITHIN) -> Offset | None:
    """Return how far a member's clock is ahead of this node's, or None if the member does not answer."""
    address = member.tags["rpc_addr"]
    try:
        async with asyncio.timeout(within), dialer.connect(address, PATH, longest=MAX_FRAME) as socket:
            channel = await greet(socket, KIND, name, keys, int)
            if channel.peer != member.name:
                raise ChannelError(f"{address} is {channel.peer}, not {member.name}")
            return channel.offset
    except (ChannelError, ClientError, OSError) as error:
        log.debug("can't compare clocks: %s", error, extra={"peer": member.name})
        return None


def handler(name: str, keys: Keys, clock: Callable[[], int] = time.time_ns) -> Handler:
    """Return the handler of `PATH`. It greets the peer, which tells the time, and hangs up."""

    async def serve(socket: web.WebSocketResponse) -> None:
        try:
            await answer(socket, KIND, name, keys, int, clock)
        except ChannelError as error:
            log.debug("a peer did not compare clocks: %s", error)

    return websocket_handler(serve, max_msg_size=MAX_FRAME)
