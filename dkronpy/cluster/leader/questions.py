"""The leader's questions to nodes about old schedulers. Here, questions and answers are only bytes."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from dkronpy.core.model.nodes.order import ANSWERING, AnswerPart, Inventory, NoAnswer, QuestionPart, pieces

PATIENCE: Final = ANSWERING + 5.0
"""Seconds to wait for an answer. By then, the node has given up the question."""


class NotAnswered(Exception):
    """It is unknown what has become of a question. The message says why."""


class NodeRefuses(NotAnswered):
    """The node's settings forbid questions."""


class NodeTooOld(NotAnswered):
    """The node's release takes no questions."""


@dataclass(frozen=True)
class _Awaited:
    end: asyncio.Future[bytes | NotAnswered]
    parts: list[bytes] = field(default_factory=list)

    def settle(self, result: bytes | NotAnswered) -> None:
        if not self.end.done():
            self.end.set_result(result)


@dataclass(frozen=True)
class _NodeLine:
    """A node that is in session, and the answers that it owes, by number."""

    send: Callable[[QuestionPart], None]
    takes_questions: bool
    awaited: dict[int, _Awaited] = field(default_factory=dict)


class OpenQuestions:
    """A question is only valid in the session in which it was sent."""

    def __init__(self) -> None:
        self._lines: dict[str, _NodeLine] = {}
        self._numbers = itertools.count(1)

    def begin(self, node: str, inventory: Inventory, send: Callable[[QuestionPart], None]) -> None:
        """Note that a node has accepted a session."""
        self._lines[node] = _NodeLine(send, inventory.takes_questions)

    def end(self, node: str) -> None:
        """Note that a node's session has ended."""
        if (line := self._lines.pop(node, None)) is not None:
            for awaited in line.awaited.values():
                awaited.settle(NotAnswered(f"the connection to node {node} ended before it had answered"))

    def receive(self, node: str, message: AnswerPart | NoAnswer) -> None:
        """Handle a node's reply, unless nobody waits for it any more."""
        line = self._lines.get(node)
        if line is None or (awaited := line.awaited.get(message.number)) is None:
            return
        if isinstance(message, AnswerPart):
            awaited.parts.append(message.data)
            if message.last:
                awaited.settle(b"".join(awaited.parts))
        elif message.refused:
            awaited.settle(NodeRefuses(f"node {node} lets no server reach its old scheduler: its {message.reason}"))
        else:
            awaited.settle(NotAnswered(f"node {node} has no answer: {message.reason}"))

    async def put(self, node: str, question: bytes, *, changes: bool) -> bytes:
        """Return a node's answer to a question, which `changes` something there or only looks. Raises NotAnswered."""
        line = self._lines.get(node)
        if line is None:
            raise NotAnswered(f"node {node} is not connected to the leader: check that its agent runs")
        if not line.takes_questions:
            raise NodeTooOld(f"the release of node {node} can't reach old schedulers: upgrade it")
        number = next(self._numbers)
        line.awaited[number] = awaited = _Awaited(asyncio.get_running_loop().create_future())
        try:
            for data, last in pieces(question):
                line.send(QuestionPart(number, data, last, changes))
            async with asyncio.timeout(PATIENCE):
                result = await awaited.end
        except TimeoutError:
            raise NotAnswered(f"node {node} has not answered within {PATIENCE:g} s") from None
        finally:
            del line.awaited[number]
        if isinstance(result, NotAnswered):
            raise result
        return result
