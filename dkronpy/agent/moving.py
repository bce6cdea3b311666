"""The leader's work on jobs that move here from other schedulers."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from dkronpy.catalog.mirror import Versioned
from dkronpy.leader.commit import Resources
from dkronpy.leader.questions import OpenQuestions
from dkronpy.model.records import Epoch
from dkronpy.moving.asking import Ask, Asker
from dkronpy.moving.switcher import Switcher
from dkronpy.tasks import needed


class Mover:
    """A server's part in moving jobs."""

    async def lead(self, resources: Resources, epoch: Versioned[Epoch], questions: OpenQuestions) -> None:
        """Do the leader's tasks until cancelled. A standby has none."""
        ask = Asker(questions, epoch.value.node).ask
        async with asyncio.TaskGroup() as group:
            if not resources.mirror.dormant:
                for task in self._tasks(resources, epoch, ask):
                    needed(group, task(), task.__qualname__)
            await asyncio.Event().wait()

    def _tasks(
        self, resources: Resources, epoch: Versioned[Epoch], ask: Ask
    ) -> list[Callable[[], Coroutine[Any, Any, object]]]:
        """Return the tasks, each of which runs until it is cancelled."""
        del epoch
        return [Switcher(resources.catalog, ask, resources.members).run]
