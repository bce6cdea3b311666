"""The executor, as servers and nodes know it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from dkronpy.executors.contract import Context, Executor, missing_package
from dkronpy.executors.ecs.options import EcsOptions

if TYPE_CHECKING:
    from dkronpy.executors.ecs.running import EcsRun


class Ecs(Executor[EcsOptions]):
    """Runs a task in Amazon ECS, with the node's credentials."""

    def __init__(self, options: EcsOptions, context: Context) -> None:
        super().__init__(options, context)
        self._running: EcsRun | None = None

    @classmethod
    def missing(cls) -> str:
        return missing_package("aiobotocore", "ecs")

    async def run(self) -> int:
        from dkronpy.executors.ecs.running import EcsRun

        self._running = EcsRun(self.options, self.context)
        return await self._running.exit_code()

    async def end(self, grace: float) -> None:
        if self._running is None or not self._running.stop(grace):
            await super().end(grace)
