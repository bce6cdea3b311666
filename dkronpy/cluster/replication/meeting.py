"""Finds servers that gossip alone would find too late: until then, they might lead a second cluster."""

from __future__ import annotations

import asyncio
import time
from typing import Final

from dkronpy.cluster.gossip.codec.messages import Address
from dkronpy.cluster.gossip.gossip import Gossip
from dkronpy.cluster.replication.files import ReplicationError
from dkronpy.cluster.replication.situation import Situation
from dkronpy.util.net.sockets import why_unreachable

CALL_INTERVAL_SECONDS: Final = 0.5
CALL_TIMEOUT_SECONDS: Final = 1.0
BUSY_TIMEOUT_SECONDS: Final = 10.0
"""How long the copy of a disk waits for an original whose port is open."""
FOUND_WITHIN_SECONDS: Final = 2.0
"""The time in which a cluster finds a server that starts at the address of one of its members."""
SEED_INTERVAL_SECONDS: Final = 5.0
"""The time between two calls of the nodes of `retry-join`. One with another key logs a warning for each."""
_FORMER_MEMBERS: Final = 8
"""How many of the nodes that it knew a server contacts at its start."""


async def call_absent_members(here: Situation, gossip: Gossip) -> None:
    """Keep calling the addresses of the members that are away, and introduce every server that answers to gossip.

    The machine that replaces the first server has no `retry-join` and knows nobody. Gossip only tries a failed node
    every 30 s."""
    while True:
        present = {fellow.name for fellow in here.fellows}
        absent = {name: address for name, address in here.membership.addresses.items() if name not in present}
        servers = [*await here.survey.call(absent.items(), CALL_TIMEOUT_SECONDS), *here.survey.others]
        alive = here.survey.alive()
        apart = {server.gossip for server in servers if server.name not in alive or here.name not in server.sees}
        await _reach(gossip, [Address(*address) for address in apart if address is not None])
        await asyncio.sleep(CALL_INTERVAL_SECONDS)


async def keep_calling_seeds(here: Situation, gossip: Gossip) -> None:
    """Call the seeds for as long as this server is stranded. `retry-join` itself ends with its first success."""
    while True:
        await asyncio.sleep(SEED_INTERVAL_SECONDS)
        if here.me.stranded:
            await call_seeds(gossip)


async def call_seeds(gossip: Gossip) -> None:
    """Try to join the absent nodes of `retry-join`, and those that had another key, to learn which run now. The latter
    get all of gossip's timeout, because a slow answer must not allow a recovery."""
    alive = {Address(member.addr, member.port) for member in gossip.members() if member.alive}
    absent = gossip.seeds - alive - gossip.with_other_key
    await asyncio.gather(_reach(gossip, [*absent]), *map(gossip.reach, gossip.with_other_key))


async def look_around(here: Situation, gossip: Gossip) -> None:
    """Meet the nodes of `retry-join`, and some of those from before the restart, and ask the servers among them.

    Gossip is content with the first node that answers, which may know as little as this server. Any other one can tell
    that the cluster was recovered meanwhile."""
    deadline = time.monotonic() + CALL_TIMEOUT_SECONDS
    await _reach(gossip, gossip.missing()[:_FORMER_MEMBERS])
    while here.me.joins and gossip.rejection is None and time.monotonic() < deadline:  # noqa: ASYNC110
        await asyncio.sleep(0.02)
    await here.survey.look()


async def _reach(gossip: Gossip, addresses: list[Address]) -> None:
    tasks = [asyncio.create_task(gossip.reach(address), name=f"join {address}") for address in addresses]
    try:
        if tasks:
            done, _ = await asyncio.wait(tasks, timeout=CALL_TIMEOUT_SECONDS)
            for task in done:
                task.result()
    finally:
        for task in tasks:
            task.cancel()


async def check_original(here: Situation, name: str) -> None:
    """Raise ReplicationError if the data directory is a copy of that of the server `name`, which is running. Two etcds
    with the same id would confuse the others, and two single servers would run every job twice."""
    membership, own = here.membership, here.settings.advertise_rpc_addr
    members = await here.survey.call(membership.addresses.items(), CALL_TIMEOUT_SECONDS)
    elsewhere = {membership.address, *(member.sees.get(name, "") for member in members)} - {"", own}
    for address in sorted(elsewhere):
        # The kernel accepts a connection at once, however busy the server is. So a server that has only moved does not
        # have to wait long at its former address.
        if await why_unreachable(f"tcp://{address}", CALL_TIMEOUT_SECONDS):
            continue
        originals = await here.survey.call([(name, address)], BUSY_TIMEOUT_SECONDS)
        if originals and originals[0].cluster == membership.cluster:
            raise ReplicationError(
                f"{name} is running at {address}, and {here.directory.path} is a copy of its data directory, or that "
                "of the machine that it has replaced: to add a server, start it with another --node-name and an empty "
                "--data-dir"
            )
