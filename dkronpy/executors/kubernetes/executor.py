"""The executor, as servers and nodes know it."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from dkronpy.executors.contract import Context, Executor
from dkronpy.executors.kubernetes.options import Account, KubernetesOptions

if TYPE_CHECKING:
    from dkronpy.executors.kubernetes.running import Running


class Kubernetes(Executor[KubernetesOptions]):
    """Runs a Job in the Kubernetes cluster where the agent runs."""

    def __init__(self, options: KubernetesOptions, context: Context) -> None:
        super().__init__(options, context)
        self._running: Running | None = None

    @classmethod
    def missing(cls) -> str:
        try:
            Account(os.environ)
        except ValueError as error:
            return str(error)
        return ""

    async def run(self) -> int:
        from dkronpy.executors.kubernetes.running import Running

        self._running = Running(self.options, self.context)
        return await self._running.exit_code()

    async def end(self, grace: float) -> None:
        if self._running is None or not await self._running.stop(grace):
            await super().end(grace)
