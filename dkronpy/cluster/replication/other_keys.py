"""Notices servers that have both another key and a new address.

A server that was down while the key was changed finds nobody at the addresses that it remembers if the others have
moved, as containers do. It would take them for lost, and advise a recovery that makes them give up their newer data.
Two things show that they still run: they keep calling this server, and they answer at the addresses of `retry-join`.

Neither is authenticated, so they only hold back a recovery and change messages. They never stop a store that works."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection
from typing import Final

from dkronpy.cluster.gossip.codec.messages import Address

REMEMBERED_SECONDS: Final = 5.0
"""How long a call counts. Servers call an absent member at least twice in this time."""
_MAX_CALLERS: Final = 32
_MAX_UNNAMED: Final = 3
"""How many addresses a message lists."""


class OtherKeys:
    """`rejecting` returns the addresses at which gossip has met another key."""

    def __init__(self, rejecting: Callable[[], Collection[Address]]) -> None:
        self._rejecting = rejecting
        self._calls: dict[tuple[str, str], float] = {}
        """When (monotonic) each caller last called, by the name that it claims and its host."""

    def note_call(self, name: str, host: str) -> None:
        self._calls[name, host] = time.monotonic()
        if len(self._calls) > _MAX_CALLERS:
            del self._calls[min(self._calls, key=self._calls.__getitem__)]

    def callers_among(self, names: Collection[str]) -> list[str]:
        """Return those of these servers that have just called with another key."""
        return [name for name, _ in self._recent_calls() if name in names]

    def unnamed(self) -> list[str]:
        """Describe some nodes with another key by their addresses. A caller could claim any text as its name."""
        places = {*map(str, self._rejecting())} or {host for _, host in self._recent_calls()}
        return [f"the node at {place}" for place in sorted(places)[:_MAX_UNNAMED]]

    def _recent_calls(self) -> list[tuple[str, str]]:
        since = time.monotonic() - REMEMBERED_SECONDS
        return [caller for caller, called in self._calls.items() if called > since]
