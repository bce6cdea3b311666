"""How the faults of every node reach the servers: each server asks the nodes in turn."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

import msgspec

from dkronpy.cluster.node.fault_lane import in_short
from dkronpy.core.model.faults import Faults
from dkronpy.core.model.nodes.member import Member

ROUND: Final = 10.0
"""Seconds between two questions to a node, unless there are too many nodes for that."""
PAUSE: Final = 0.1
"""Seconds between any two questions. So the cost does not grow beyond 100 nodes, and 1,000 take 100 s."""
TRIES: Final = 2
"""How many questions in a row must fail before a node counts as unreachable. At the first one, it may be starting."""


class NodeAnswer(msgspec.Struct, frozen=True):
    """The `faults` that a node has last told; None if it has told none. `failures` counts the questions since then, and
    `error` says why the newest one failed."""

    faults: Faults | None = None
    failures: int = 0
    error: str = ""


class Inquiry:
    """Asks the living `nodes` for the server `name`, whose own faults are `own`."""

    def __init__(
        self,
        name: str,
        nodes: Callable[[], Sequence[Member]],
        own: Callable[[], Faults],
        ask: Callable[[Member], Awaitable[Faults | None]],
    ) -> None:
        self._name = name
        self._nodes = nodes
        self._own = own
        self._ask = ask
        self._answers: dict[str, NodeAnswer] = {}

    async def run(self) -> None:
        """Ask until cancelled. A node that hangs holds up no other."""
        async with asyncio.TaskGroup() as group:
            while True:
                others = self._others()
                self._answers = {name: self._answers[name] for name in self._answers.keys() & others}
                for node in others.values():
                    group.create_task(self._hear(node), name=f"ask {node.name} for its faults")
                    await asyncio.sleep(PAUSE)
                await asyncio.sleep(max(ROUND - PAUSE * len(others), 0))

    async def _hear(self, node: Member) -> None:
        try:
            self._answers[node.name] = NodeAnswer(await self._ask(node))
        except ConnectionError as error:
            last = self._answers.get(node.name, NodeAnswer())
            self._answers[node.name] = NodeAnswer(last.faults, last.failures + 1, str(error))

    def faults(self) -> dict[str, Faults]:
        """Return the faults of the living nodes, by name."""
        faults = {self._name: in_short(self._own())}
        for name in self._answers.keys() & self._others():
            last = self._answers[name]
            unreachable = {"unreachable": [f"{self._name} has tried: {last.error}"]} if last.failures >= TRIES else {}
            faults[name] = {**(last.faults or {}), **unreachable}
        return faults

    def unasked(self) -> set[str]:
        """Return the living nodes that have neither answered nor failed to."""
        return self._others().keys() - self._answers.keys()

    def unheard(self) -> set[str]:
        """Return the living nodes that have not answered yet."""
        return self.unasked() | {name for name, last in self._answers.items() if last.faults is None and last.failures}

    def is_old(self, node: str) -> bool:
        """Whether a node's release can't tell its faults: up to 0.2.0."""
        return self._answers.get(node) == NodeAnswer()

    def _others(self) -> dict[str, Member]:
        return {node.name: node for node in self._nodes() if node.alive and node.name != self._name}
