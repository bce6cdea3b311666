"""Handles the leader's requests to inspect or change another scheduler on this machine, such as cron, during a
migration.

Each request runs in its own process, so the agent neither loads the migration code nor blocks on it, and can kill it at
any time."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import dataclass
from typing import Final

from dkronpy.cluster.node.limits import why_migration_forbidden
from dkronpy.core.model.nodes.limits import NodeLimits
from dkronpy.core.model.nodes.messages import (
    MIGRATION_REQUEST_TIMEOUT_SECONDS,
    MigrationRequestFailed,
    MigrationRequestPart,
    MigrationResponsePart,
    split_into_parts,
)
from dkronpy.runner.child import run_child

log = logging.getLogger(__name__)

WORKER_MODULE: Final = "dkronpy.features.migration.cutover"


@dataclass(eq=False, repr=False)
class MigrationRequestHandler:
    """`_send` sends a message to the leader, and `_has_lease` returns whether the leader is known to be still in
    charge."""

    _send: Callable[[MigrationResponsePart | MigrationRequestFailed], None]
    _limits: Callable[[], NodeLimits]
    _has_lease: Callable[[], bool]

    def __post_init__(self) -> None:
        self._parts: dict[int, list[bytes]] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._change_lock = asyncio.Lock()
        """Lets the requests that change something run one at a time, in the order in which they came."""
        self._last_stderr = ""

    def receive(self, part: MigrationRequestPart) -> None:
        """Collect one part of a request, and start the worker after the last part."""
        self._parts.setdefault(part.number, []).append(part.data)
        if part.last:
            request = b"".join(self._parts.pop(part.number))
            task = asyncio.create_task(self._respond(part.number, request, changes=part.changes), name="a question")
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    def cancel_all(self) -> None:
        """Forget all requests and kill their processes, because their session has ended."""
        self._parts.clear()
        for task in self._tasks:
            if not task.cancelling():
                task.cancel()

    async def close(self) -> None:
        """Cancel all requests, and wait until their processes are gone."""
        self.cancel_all()
        if self._tasks:
            await asyncio.wait(self._tasks)

    async def _respond(self, number: int, request: bytes, *, changes: bool) -> None:
        try:
            async with (
                asyncio.timeout(MIGRATION_REQUEST_TIMEOUT_SECONDS),
                self._change_lock if changes else nullcontext(),
            ):
                if reason := await asyncio.to_thread(why_migration_forbidden, self._limits()):
                    self._send(MigrationRequestFailed(number, reason, refused=True))
                elif changes and not self._has_lease():
                    self._send(
                        MigrationRequestFailed(number, "the leader has not confirmed lately that it still leads")
                    )
                else:
                    for data, last in split_into_parts(await self._run_worker(request)):
                        self._send(MigrationResponsePart(number, data, last))
        except TimeoutError:
            self._send(
                MigrationRequestFailed(
                    number, f"the old scheduler took more than {MIGRATION_REQUEST_TIMEOUT_SECONDS:g} s"
                )
            )
        except OSError as error:
            self._send(MigrationRequestFailed(number, str(error)))

    async def _run_worker(self, request: bytes) -> bytes:
        """Return the worker's standard output, and log its standard error. Raises OSError."""
        process = await run_child(WORKER_MODULE, stdin=request, stderr=asyncio.subprocess.PIPE)
        if stderr := process.stderr.decode(errors="replace").strip():
            level = logging.DEBUG if stderr == self._last_stderr else logging.ERROR
            log.log(level, "while asking an old scheduler: %s", stderr)
            self._last_stderr = stderr
        if process.returncode:
            raise ChildProcessError(f"its process ended with exit code {process.returncode}: see the node's log")
        return process.stdout
