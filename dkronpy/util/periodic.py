"""Runs a background task at a fixed interval."""

from __future__ import annotations

import asyncio
import inspect
import logging
from collections.abc import Callable
from typing import NoReturn

from dkronpy.util.logs import FirstFailureLogger

log = logging.getLogger(__name__)


async def run_periodically(
    work: Callable[[], object],
    interval_seconds: float,
    *,
    wait_first: bool = False,
    only_if: Callable[[], bool] = lambda: True,
    retry_on: type[Exception] | tuple[type[Exception], ...] = (),
    warning: str = "",
) -> NoReturn:
    """Call `work`, which may be a coroutine function, until the task is cancelled. The interval begins when a call
    ends, so calls never overlap. A call is skipped while `only_if` returns false.

    An exception of `retry_on` is logged after the text `warning`, and the next call comes at the usual time. Any other
    exception ends the task."""
    # An outage of the store would otherwise log the same warning at every interval.
    failures = FirstFailureLogger(log)
    if wait_first:
        await asyncio.sleep(interval_seconds)
    while True:
        try:
            if only_if() and inspect.isawaitable(result := work()):
                await result
        except retry_on as error:
            failures.failed("%s: %s", warning, error)
        else:
            failures.succeeded()
        await asyncio.sleep(interval_seconds)
