"""Finds out what this node can run, besides commands and HTTP requests."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from dkronpy.core.options.options import Description
from dkronpy.executors import found
from dkronpy.executors.found import Installed
from dkronpy.plugins import packaged
from dkronpy.util.threads import Threads

log = logging.getLogger(__name__)

INTERVAL: Final = 30.0
"""Seconds between looks: a package may be installed, or a service start, at any time."""
AT_START: Final = 5.0
"""Seconds that a starting agent waits for the first look."""
_LOOKS: Final = Threads("executors")


class Executors:
    """The executors that this node can run now. `allowed` says whether its settings allow one, and `changed` is called
    when there are others, or other versions."""

    def __init__(self, allowed: Callable[[str], bool], changed: Callable[[], None]) -> None:
        self._allowed = allowed
        self._changed = changed
        self._installed: dict[str, Installed] = {}
        self._had: set[str] = set()
        self._look_now = asyncio.Event()

    @property
    def runnable(self) -> Sequence[str]:
        """The names of the executors that this node can and may run, sorted."""
        return sorted(name for name, each in self._installed.items() if not each.missing and self._allowed(name))

    @property
    def announced(self) -> Sequence[str]:
        """What the other nodes hear: these names, and with a leading `-` those that it has lost since its start."""
        return [*self.runnable, *(f"-{name}" for name in sorted(self._had - {*self.runnable}))]

    @property
    def of_packages(self) -> Sequence[Description]:
        """Those that don't come with dkronpy, so that servers may not know them."""
        return [executor.description for executor in self._installed.values() if executor.description.package]

    def look_again(self) -> None:
        """Look now."""
        self._look_now.set()

    async def look_at_start(self) -> None:
        """Look for the first time, but don't let a package hold up the agent."""
        try:
            async with asyncio.timeout(AT_START):
                await self._look()
        except TimeoutError:
            log.warning("packages with executors take long to load: until they have, this node doesn't run such jobs")
            self.look_again()

    async def run(self) -> None:
        """Look regularly until cancelled."""
        while True:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._look_now.wait(), INTERVAL)
            self._look_now.clear()
            if await self._look():
                self._changed()

    async def _look(self) -> bool:
        """Return whether anything has changed."""
        before, self._installed = self._installed, await _LOOKS.ask(_installed)
        for name, now in self._installed.items():
            if now.missing and now != before.get(name):
                log.debug("this node can't run %s: %s", name, now.missing)
        self._had = {name for name in self._had.union(self.runnable) if name in self._installed and self._allowed(name)}
        return self._installed != before


def _installed() -> dict[str, Installed]:
    """Find all that packages add, and return the executors."""
    packaged.learn()
    return found.installed()
