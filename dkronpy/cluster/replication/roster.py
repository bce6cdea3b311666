"""Changes of etcd's members. Only a request makes one leave: from its successor, from an operator, or from itself."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.replication import rules
from dkronpy.cluster.replication.etcd import versions
from dkronpy.cluster.replication.files import ReplicationError, Seat
from dkronpy.cluster.replication.situation import HURRY, Situation
from dkronpy.cluster.replication.survey import AskSeat, CheckSeat, Denied, NotYet, Reply, Seated, Unseated
from dkronpy.storage.store.contract import OutcomeUnknown, Unavailable
from dkronpy.util.net.sockets import why_unreachable

log = logging.getLogger(__name__)

REMOVAL_SECONDS: Final = 10.0
"""How long a server keeps trying to remove another one."""


class Roster:
    """For a member with a majority. Methods raise Unavailable if etcd fails, and OSError."""

    def __init__(self, situation: Situation) -> None:
        self._here = situation
        self._changing = asyncio.Lock()

    async def refresh(self, *, agreed: bool = False) -> Sequence[Seat]:
        """Return etcd's members, and remember what a restart needs to know about them."""
        here = self._here
        seats = await here.etcd.client.seats(agreed=agreed)
        names, known = {seat.name for seat in seats}, here.membership.addresses | here.survey.addresses
        seen = [member.etcd.version for member in here.members if member.etcd is not None]
        if rules.absent(here.membership, here.members):
            seen.append(here.membership.version)
        addresses = {name: address for name, address in known.items() if name in names}
        version = versions.oldest(seen) or here.membership.version
        here.record(replace(here.membership, seats=seats, addresses=addresses, version=version))
        return seats

    async def _current(self) -> Sequence[Seat]:
        await self._here.roll_call()
        return await self.refresh(agreed=True)

    # ---- joining

    async def admit(self, request: AskSeat) -> Reply:
        """Add a learner. It takes the place of a member with the same name."""
        here, client = self._here, self._here.etcd.client
        async with self._changing:
            seats = await self._current()
            if problem := versions.why_unfit(request.version, here.membership.version):
                return Denied(problem)
            owners = {server.url: server.name for server in here.survey.others}
            for seat in seats:
                if not seat.voter and owners.get(seat.url, request.name) != request.name:
                    return NotYet(f"{owners[seat.url]} joins first")
                if seat.voter and seat.name != request.name and seat.url == request.url:
                    if seat.name in [member.name for member in here.members]:
                        return NotYet(f"{seat.name} had this server's address until now")
                    return Denied(
                        f"the address {seat.url} belongs to {seat.name}: take its place with --node-name {seat.name}, "
                        f"or remove it first with dkron cluster remove {seat.name}"
                    )
            for seat in seats:
                if seat.voter and seat.name == request.name:
                    if not rules.can_spare(seat.name, here.membership, here.members):
                        return NotYet(f"the other servers need the earlier {seat.name} for their majority")
                    log.warning("%s has no data: it takes the place of the earlier server of that name", seat.name)
                    await client.remove(seat)
                elif not seat.voter:  # left over from an attempt to join
                    await client.remove(seat)
            seats = await client.add_learner(request.url)
        log.info("%s joins as a learner", request.name)
        own = next(seat.id for seat in seats if seat.url == request.url)
        addresses = here.membership.addresses | {here.name: here.settings.advertise_rpc_addr}
        addresses.pop(request.name, None)
        key = here.directory.store_key
        return Seated(
            replace(here.membership, seat=own, settled=False, seats=seats, addresses=addresses, proven=""),
            key.read_text() if key.exists() else "",
        )

    async def check(self, request: CheckSeat) -> Reply:
        """Say whether a seat exists. Give a learner its vote once it is ready, and can be reached."""
        client = self._here.etcd.client
        async with self._changing:
            seats = await client.seats(agreed=True)
            seat = next((seat for seat in seats if seat.id == request.seat), None)
            if seat is None:
                return Unseated({seat.name: seat.url for seat in seats})
            if seat.voter or not request.ready:
                return NotYet(
                    "this server's etcd is still catching up: if this lasts, check that each etcd-port is open"
                )
            if problem := await why_unreachable(seat.url):
                await client.remove(seat)
                return Denied(f"{self._here.name} can't reach {seat.url} ({problem}): open that port between servers")
            await client.promote(seat)
        log.info("%s is a member of the store now", seat.name)
        self._here.wake()
        return NotYet("this server has just got its vote")

    # ---- leaving

    async def remove(self, name: str) -> None:
        """Remove a server that is gone, if it is a member. Raises ReplicationError and OutcomeUnknown."""
        here = self._here
        async with self._changing:
            seat = next((seat for seat in await self._current() if seat.name == name), None)
            if name in [member.name for member in here.members]:
                raise ReplicationError(f"{name} is running: stop it first, or use dkron leave --node {name}")
            if seat is None:
                return
            await self._remove_surely(seat)
            remaining = tuple(other for other in here.membership.seats if other.id != seat.id)
            here.note(replace(here.membership, seats=remaining))
        log.warning("%s was removed from the cluster", name)

    async def _remove_surely(self, seat: Seat) -> None:
        """etcd may fail a request that it carries out later, for example during an election. So look at the result."""
        client, deadline = self._here.etcd.client, time.monotonic() + REMOVAL_SECONDS
        while True:
            try:
                if any(other.id == seat.id for other in await client.seats(agreed=True)):
                    await client.remove(seat)
                return
            except Unavailable as error:
                if time.monotonic() > deadline:
                    raise OutcomeUnknown(f"{error}; dkron cluster status shows whether {seat.name} is gone") from error
            await asyncio.sleep(HURRY)

    async def step_out(self, *, for_good: bool) -> bool:
        """Give up this server's seat, if it leaves `for_good` or is one of two: the other one would have no majority
        while this one is stopped. It asks for a new seat later. Return whether it has given the seat up."""
        here = self._here

        def should() -> bool:
            voters = len(here.membership.voters)
            spared = rules.can_spare(here.name, here.membership, here.members)
            return here.quorum and spared and (voters == 2 or (for_good and voters > 2))

        if not should():
            return False
        await here.roll_call()
        if not should():
            return False
        async with here.turn(), self._changing:
            seats = await self.refresh(agreed=True)
            if not should():
                return False
            here.record(replace(here.membership, settled=False))
            await self.hand_over()
            await here.etcd.client.remove(next(seat for seat in seats if seat.id == here.membership.seat))
        log.info("gave up the seat in the store, so that the other servers keep their majority")
        return True

    async def hand_over(self) -> None:
        """If this member leads etcd, let another one lead, which spares them the wait for an election."""
        here = self._here
        working = {fellow.name for fellow in here.fellows if fellow.quorum}
        heir = next((seat for seat in here.membership.seats if seat.name in working), None)
        if heir is not None and (await here.etcd.client.state()).leads:
            await here.etcd.client.hand_lead_to(heir)

    # ---- new addresses

    async def correct_addresses(self) -> None:
        """Record where the members are now."""
        here, client = self._here, self._here.etcd.client
        urls = {member.name: member.url for member in here.members}
        for name, url in urls.items():
            seats = here.membership.seats
            seat = next((seat for seat in seats if seat.name == name and seat.url != url), None)
            if seat is not None:
                for earlier in seats:
                    if earlier.url == url:  # no two members may have the same URL
                        await client.move(earlier, f"unix://{earlier.id:x}:0")
                await client.move(seat, url)
                log.info("the etcd of %s has moved to %s", name, url)
                await self.refresh()
