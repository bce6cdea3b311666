"""Tasks that must not end unnoticed, even if a library cancels them by mistake."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Generator
from contextlib import contextmanager
from typing import Any


class TaskEnded(Exception):
    """A task that is still needed has ended."""


def needed(
    group: asyncio.TaskGroup,
    work: Coroutine[Any, Any, object],
    name: str,
    *,
    asked: Callable[[], bool] = lambda: False,
) -> asyncio.Task[None]:
    """Run `work` in the group until the task is cancelled. It may also end by itself when `asked` returns true.

    A TaskGroup continues when a task returns, and when a library ends it with a CancelledError. Here, both raise
    TaskEnded, which ends the group like any other error."""
    task = group.create_task(_go_on(work, name, asked), name=name)
    task.add_done_callback(lambda _: work.close())  # in case it was cancelled before it began
    return task


def leaves(error: BaseException) -> list[BaseException]:
    """Return the exceptions in nested groups."""
    if not isinstance(error, BaseExceptionGroup):
        return [error]
    return [leaf for inner in error.exceptions for leaf in leaves(inner)]


@contextmanager
def uncancelled(meaning: Exception) -> Generator[None]:
    """Raise `meaning` if a library raises CancelledError although nobody has cancelled the task. grpc does this when
    its connection is closed."""
    try:
        yield
    except asyncio.CancelledError as error:
        if _cancelled():
            raise
        raise meaning from error


async def _go_on(work: Coroutine[Any, Any, object], name: str, asked: Callable[[], bool]) -> None:
    try:
        with uncancelled(TaskEnded(f"{name} was cancelled unexpectedly")):
            await work
    except Exception as error:
        error.add_note(f"in the task: {name}")
        raise
    if not _cancelled() and not asked():
        raise TaskEnded(f"{name} ended unexpectedly")


def _cancelled() -> bool:
    """Whether the current task has been cancelled."""
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0
