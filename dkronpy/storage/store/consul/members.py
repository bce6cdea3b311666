"""Which of Consul's machines do not work."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

import msgspec

from dkronpy.storage.store.connections import Failure, failing
from dkronpy.storage.store.consul.machines import CallFailed
from dkronpy.storage.store.contract import Unavailable

if TYPE_CHECKING:
    from collections.abc import Sequence

    from dkronpy.storage.store.consul.machines import Machines

log = logging.getLogger(__name__)


class _ServerHealth(msgspec.Struct, rename="pascal"):
    name: str
    address: str
    healthy: bool


class _Autopilot(msgspec.Struct, rename="pascal"):
    servers: list[_ServerHealth] | None = None


class ConsulMembers:
    """Asks the `addresses` that the settings give, and Consul about its servers."""

    def __init__(self, machines: Machines, addresses: Sequence[str]) -> None:
        self._machines = machines
        self._addresses = addresses
        self._may_ask = True
        """Whether Consul tells the health of its servers. The token needs `operator:read` for that."""

    async def failing(self) -> dict[str, str]:
        """Do what `Store.failing_members` does."""
        faults = await failing(self._addresses, self._machines.trouble) if len(self._addresses) > 1 else {}
        try:
            peers = msgspec.json.decode((await self._machines.get("status/peers")).body, type=list[str])
            faults |= await self._unhealthy() if self._may_ask and len(peers) > 1 else {}
        except (CallFailed, msgspec.DecodeError) as error:
            raise Unavailable(f"Consul does not name its servers: {error}") from error
        if len(peers) == 2:  # Consul may remove a dead server, and then calls itself healthy
            faults["servers"] = f"Consul has only two servers, {' and '.join(sorted(peers))}, and needs both"
        return faults

    async def _unhealthy(self) -> dict[str, str]:
        try:
            # 429 means "not healthy". 500 may mean that the autopilot is off, so it is no reason to leave the machine.
            answer = await self._machines.get("operator/autopilot/health", accepted={200, 429, 500})
        except CallFailed as error:
            if error.failure is not Failure.REJECTED:
                raise
            log.debug("Consul does not report the health of its servers: %s", error)
            self._may_ask = False
            return {}
        if answer.status == 500:
            return {}
        return {
            server.address: f"Consul's server {server.name} at {server.address} is not healthy"
            for server in msgspec.json.decode(answer.body, type=_Autopilot).servers or ()
            if not server.healthy
        }
