"""Actively searches for other servers. Gossip alone would find them late, and meanwhile they might lead a second
cluster.

Seeds are the addresses in the setting `retry-join`."""

from __future__ import annotations

import asyncio
import time
from typing import Final

from dkronpy.cluster.gossip.codec.messages import Address
from dkronpy.cluster.gossip.gossip import Gossip
from dkronpy.cluster.replication.files import ReplicationError
from dkronpy.cluster.replication.situation import Situation
from dkronpy.util.net.sockets import why_unreachable
from dkronpy.util.periodic import run_periodically

CALL_INTERVAL_SECONDS: Final = 0.5
CALL_TIMEOUT_SECONDS: Final = 1.0
BUSY_TIMEOUT_SECONDS: Final = 10.0
"""How long a possibly cloned server waits for a response from an original whose port is open."""
FOUND_WITHIN_SECONDS: Final = 2.0
"""The time in which a cluster finds a server that starts at the address of one of its members."""
SEED_INTERVAL_SECONDS: Final = 5.0
"""Seeds are contacted rarely, because a seed with a different key logs a warning each time."""
_MAX_FORMER_NODES_CONTACTED: Final = 8


async def call_absent_members(context: Situation, gossip: Gossip) -> None:
    """Keep probing the addresses of absent etcd members, and introduce every server that answers to gossip.

    A machine that replaces the first server has no `retry-join` and knows nobody. Gossip only retries a failed node
    every 30 s."""

    async def probe() -> None:
        present = {peer.name for peer in context.fellows}
        absent = {name: address for name, address in context.membership.addresses.items() if name not in present}
        servers = [*await context.survey.call(absent.items(), CALL_TIMEOUT_SECONDS), *context.survey.others]
        alive = context.survey.alive()
        unconnected = {
            server.gossip for server in servers if server.name not in alive or context.name not in server.sees
        }
        await _join_addresses(gossip, [Address(*address) for address in unconnected if address is not None])

    await run_periodically(probe, CALL_INTERVAL_SECONDS)


async def keep_calling_seeds(context: Situation, gossip: Gossip) -> None:
    """Contact the seeds whenever this server has no usable store. `retry-join` itself stops at its first success."""
    await run_periodically(
        lambda: call_seeds(gossip), SEED_INTERVAL_SECONDS, wait_first=True, only_if=lambda: context.me.stranded
    )


async def call_seeds(gossip: Gossip) -> None:
    """Try to join the absent seeds and the nodes that had a different key, to learn which of them run. Nodes with a
    different key get gossip's full timeout, because a slow response must not make a recovery look safe."""
    alive = {Address(member.addr, member.port) for member in gossip.members() if member.alive}
    absent = gossip.seeds - alive - gossip.with_other_key
    await asyncio.gather(_join_addresses(gossip, [*absent]), *map(gossip.reach, gossip.with_other_key))


async def look_around(context: Situation, gossip: Gossip) -> None:
    """Contact the seeds and some nodes from before the restart, and request the status of the servers among them.

    Gossip stops at the first node that answers, which may be as outdated as this server. Any other node may know that
    the cluster was recovered meanwhile."""
    deadline = time.monotonic() + CALL_TIMEOUT_SECONDS
    await _join_addresses(gossip, gossip.missing()[:_MAX_FORMER_NODES_CONTACTED])
    while context.me.joins and gossip.rejection is None and time.monotonic() < deadline:  # noqa: ASYNC110
        await asyncio.sleep(0.02)
    await context.survey.look()


async def _join_addresses(gossip: Gossip, addresses: list[Address]) -> None:
    tasks = [asyncio.create_task(gossip.reach(address), name=f"join {address}") for address in addresses]
    try:
        if tasks:
            done, _ = await asyncio.wait(tasks, timeout=CALL_TIMEOUT_SECONDS)
            for task in done:
                task.result()
    finally:
        for task in tasks:
            task.cancel()


async def check_original(context: Situation, name: str) -> None:
    """Raise ReplicationError if the data directory is a copy of that of the server `name`, which is running. Two etcds
    with the same id would confuse the others, and two single servers would run every job twice."""
    membership, own = context.membership, context.settings.advertise_rpc_addr
    members = await context.survey.call(membership.addresses.items(), CALL_TIMEOUT_SECONDS)
    other_addresses = {membership.address, *(member.sees.get(name, "") for member in members)} - {"", own}
    for address in sorted(other_addresses):
        # The kernel accepts a connection at once, however busy the server is. So a server that has only moved does not
        # have to wait long at its former address.
        if await why_unreachable(f"tcp://{address}", CALL_TIMEOUT_SECONDS):
            continue
        originals = await context.survey.call([(name, address)], BUSY_TIMEOUT_SECONDS)
        if originals and originals[0].cluster == membership.cluster:
            raise ReplicationError(
                f"{name} is running at {address}, and {context.directory.path} is a copy of its data directory, "
                "or that of the machine that it has replaced: to add a server, start it with another --node-name and "
                "an empty --data-dir"
            )
