"""Sends the leader's migration requests, which inspect or change another scheduler on a node, and awaits the responses.

This module only transports bytes. `features/migration` defines their content."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from dkronpy.core.model.nodes.order import ANSWERING, AnswerPart, Inventory, NoAnswer, QuestionPart, pieces

PATIENCE: Final = ANSWERING + 5.0
"""This is longer than the node's own timeout, so the node has abandoned the request when the leader does."""


class NotAnswered(Exception):
    """The outcome of a request is unknown. The message says why."""


class NodeRefuses(NotAnswered):
    """The node's settings forbid migration requests."""


class NodeTooOld(NotAnswered):
    """The node's release doesn't support migration requests."""


@dataclass(frozen=True)
class _PendingResponse:
    result: asyncio.Future[bytes | NotAnswered]
    parts: list[bytes] = field(default_factory=list)

    def resolve(self, result: bytes | NotAnswered) -> None:
        if not self.result.done():
            self.result.set_result(result)


@dataclass(frozen=True)
class _ConnectedNode:
    """A node with a session, and its outstanding responses by request number."""

    send: Callable[[QuestionPart], None]
    takes_questions: bool
    pending: dict[int, _PendingResponse] = field(default_factory=dict)


class OpenQuestions:
    """Matches responses to requests. A request fails when the session in which it was sent ends."""

    def __init__(self) -> None:
        self._nodes: dict[str, _ConnectedNode] = {}
        self._numbers = itertools.count(1)

    def begin(self, node: str, inventory: Inventory, send: Callable[[QuestionPart], None]) -> None:
        self._nodes[node] = _ConnectedNode(send, inventory.takes_questions)

    def end(self, node: str) -> None:
        if (connection := self._nodes.pop(node, None)) is not None:
            for pending in connection.pending.values():
                pending.resolve(NotAnswered(f"the connection to node {node} ended before it had answered"))

    def receive(self, node: str, message: AnswerPart | NoAnswer) -> None:
        """Handle a node's reply, unless nobody waits for it any more."""
        connection = self._nodes.get(node)
        if connection is None or (pending := connection.pending.get(message.number)) is None:
            return
        if isinstance(message, AnswerPart):
            pending.parts.append(message.data)
            if message.last:
                pending.resolve(b"".join(pending.parts))
        elif message.refused:
            pending.resolve(NodeRefuses(f"node {node} lets no server reach its old scheduler: its {message.reason}"))
        else:
            pending.resolve(NotAnswered(f"node {node} has no answer: {message.reason}"))

    async def put(self, node: str, request: bytes, *, changes: bool) -> bytes:
        """Send a request and return the response. `changes` is false for a read-only request. Raises
        NoResponseError."""
        connection = self._nodes.get(node)
        if connection is None:
            raise NotAnswered(f"node {node} is not connected to the leader: check that its agent runs")
        if not connection.takes_questions:
            raise NodeTooOld(f"the release of node {node} can't reach old schedulers: upgrade it")
        number = next(self._numbers)
        connection.pending[number] = pending = _PendingResponse(asyncio.get_running_loop().create_future())
        try:
            for data, last in pieces(request):
                connection.send(QuestionPart(number, data, last, changes))
            async with asyncio.timeout(PATIENCE):
                result = await pending.result
        except TimeoutError:
            raise NotAnswered(f"node {node} has not answered within {PATIENCE:g} s") from None
        finally:
            del connection.pending[number]
        if isinstance(result, NotAnswered):
            raise result
        return result
