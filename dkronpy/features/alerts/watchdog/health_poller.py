"""Polls every live node for the faults that its own health checks have found. Each server's watchdog does this."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Final

import msgspec

from dkronpy.cluster.node.fault_rpc import truncate_faults
from dkronpy.core.model.faults import Faults
from dkronpy.core.model.nodes.member import Member

POLL_INTERVAL_SECONDS: Final = 10.0
"""The time between two requests to the same node. It is longer if the cluster has more than 100 nodes."""
REQUEST_SPACING_SECONDS: Final = 0.1
"""The time between any two requests. It caps the load in large clusters: polling 1,000 nodes takes 100 s."""
UNREACHABLE_AFTER_FAILURES: Final = 2
"""One failed request is not enough, because the node may be starting."""


class NodePollResult(msgspec.Struct, frozen=True):
    """The `faults` that a node last reported, or None if it has never reported. `failures` counts the failed requests
    since then, and `error` says why the last one failed."""

    faults: Faults | None = None
    failures: int = 0
    error: str = ""


@dataclass(eq=False, repr=False)
class HealthPoller:
    _server_name: str
    _nodes: Callable[[], Sequence[Member]]
    _own_faults: Callable[[], Faults]
    _request_faults: Callable[[Member], Awaitable[Faults]]
    _results: dict[str, NodePollResult] = field(default_factory=dict, init=False)

    async def run(self) -> None:
        """Poll until cancelled. Each request has its own task, so a node that hangs delays no other node."""
        async with asyncio.TaskGroup() as group:
            while True:
                others = self._other_nodes()
                self._results = {name: self._results[name] for name in self._results.keys() & others}
                for node in others.values():
                    group.create_task(self._poll(node), name=f"ask {node.name} for its faults")
                    await asyncio.sleep(REQUEST_SPACING_SECONDS)
                await asyncio.sleep(max(POLL_INTERVAL_SECONDS - REQUEST_SPACING_SECONDS * len(others), 0))

    async def _poll(self, node: Member) -> None:
        try:
            self._results[node.name] = NodePollResult(await self._request_faults(node))
        except ConnectionError as error:
            last = self._results.get(node.name, NodePollResult())
            self._results[node.name] = NodePollResult(last.faults, last.failures + 1, str(error))

    def faults(self) -> dict[str, Faults]:
        faults: dict[str, Faults] = {self._server_name: truncate_faults(self._own_faults())}
        for name in self._results.keys() & self._other_nodes():
            last = self._results[name]
            faults[name] = dict(last.faults or {})
            if last.failures >= UNREACHABLE_AFTER_FAILURES:
                faults[name] = {**faults[name], "unreachable": [f"{self._server_name} has tried: {last.error}"]}
        return faults

    def unpolled_nodes(self) -> set[str]:
        """Return the live nodes for which no request has succeeded or failed yet."""
        return self._other_nodes().keys() - self._results.keys()

    def nodes_without_response(self) -> set[str]:
        """Return the live nodes for which no request has succeeded yet."""
        failed = {name for name, last in self._results.items() if last.faults is None}
        return self.unpolled_nodes() | failed

    def _other_nodes(self) -> dict[str, Member]:
        return {node.name: node for node in self._nodes() if node.is_alive and node.name != self._server_name}
