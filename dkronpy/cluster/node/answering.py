"""Answers the leader's questions about the old schedulers on this machine.

Each question gets a process of its own, `dkronpy.features.migration.cutover`. So the agent neither loads the drivers
nor waits for them, and can end their work at any time."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from contextlib import nullcontext
from typing import Final

from dkronpy.cluster.node.limits import refused_questions
from dkronpy.core.model.nodes.limits import Limits
from dkronpy.core.model.nodes.order import ANSWERING, AnswerPart, NoAnswer, QuestionPart, pieces
from dkronpy.runner.child import run_child

log = logging.getLogger(__name__)

MODULE: Final = "dkronpy.features.migration.cutover"


class Answering:
    """`send` sends a message to the leader, and `may_change` returns whether that one is known to lead still."""

    def __init__(
        self,
        send: Callable[[AnswerPart | NoAnswer], None],
        limits: Callable[[], Limits],
        may_change: Callable[[], bool],
    ) -> None:
        self._send = send
        self._limits = limits
        self._may_change = may_change
        self._parts: dict[int, list[bytes]] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._changing = asyncio.Lock()
        """Lets the questions that change something run one at a time, in the order in which they came."""
        self._complaint = ""

    def receive(self, part: QuestionPart) -> None:
        """Take a part of a question, and begin to answer it after the last one."""
        self._parts.setdefault(part.number, []).append(part.data)
        if part.last:
            question = b"".join(self._parts.pop(part.number))
            task = asyncio.create_task(self._answer(part.number, question, changes=part.changes), name="a question")
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    def drop(self) -> None:
        """Forget all questions and kill their processes, because their session has ended."""
        self._parts.clear()
        for task in self._tasks:
            if not task.cancelling():
                task.cancel()

    async def close(self) -> None:
        """Drop all questions, and wait until their processes are gone."""
        self.drop()
        if self._tasks:
            await asyncio.wait(self._tasks)

    async def _answer(self, number: int, question: bytes, *, changes: bool) -> None:
        try:
            async with asyncio.timeout(ANSWERING), self._changing if changes else nullcontext():
                if reason := await asyncio.to_thread(refused_questions, self._limits()):
                    self._send(NoAnswer(number, reason, refused=True))
                elif changes and not self._may_change():
                    self._send(NoAnswer(number, "the leader has not confirmed lately that it still leads"))
                else:
                    for data, last in pieces(await self._work(question)):
                        self._send(AnswerPart(number, data, last))
        except TimeoutError:
            self._send(NoAnswer(number, f"the old scheduler took more than {ANSWERING:g} s"))
        except OSError as error:
            self._send(NoAnswer(number, str(error)))

    async def _work(self, question: bytes) -> bytes:
        """Return what the process answers, and log its complaints. Raises OSError."""
        process = await run_child(MODULE, given=question, stderr=asyncio.subprocess.PIPE)
        if complaint := process.stderr.decode(errors="replace").strip():
            level = logging.DEBUG if complaint == self._complaint else logging.ERROR
            log.log(level, "while asking an old scheduler: %s", complaint)
            self._complaint = complaint
        if process.returncode:
            raise ChildProcessError(f"its process ended with exit code {process.returncode}: see the node's log")
        return process.stdout
