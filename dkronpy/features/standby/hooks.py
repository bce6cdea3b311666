"""What changes in the core's routes while the cluster stands by."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from aiohttp import web

from dkronpy.api.base.context import Hooks
from dkronpy.api.base.requests import subject_of
from dkronpy.api.base.responses import Problem
from dkronpy.cluster.config import Settings
from dkronpy.core.model.records import Pause
from dkronpy.features.standby.store import is_dormant, pairing_of
from dkronpy.storage.catalog.mirror import Mirror

_COPIED: Final = frozenset([
    "jobs", "apply", "restore", "untagged", "links", "silences", "take", "calendars", "groups", "settings",
    "pause", "unpause",
])  # fmt: skip
"""The subjects of paths under which requests change what a standby copies, or start runs."""
_LOCAL: Final = re.compile(r"/executions|/records/|^DELETE .*/backfill$")
"""Requests among those that a standby takes: they concern its own runs, or cancel a backfill."""


class StandbyHooks(Hooks):
    def __init__(self, mirror: Mirror, settings: Callable[[], Settings]) -> None:
        self._mirror = mirror
        self._settings = settings

    def check_write(self, request: web.Request) -> None:
        """Raise Problem 409 if this change belongs to the cluster that schedules, and this one stands by."""
        if not self.dormant() or (resource := request.match_info.route.resource) is None:
            return
        path = resource.canonical
        if subject_of(path) in _COPIED and not _LOCAL.search(f"{request.method} {path}"):
            other = next(iter(self._settings().standby_of), "the other one")
            raise Problem(409, f"this cluster stands by: send that to {other}, or take over with dkron standby promote")

    def dormant(self) -> bool:
        return is_dormant(self._mirror)

    def pause(self) -> Pause | None:
        """To people, a standby is paused."""
        if (pairing := pairing_of(self._mirror)) is None or not pairing.value.standby:
            return None
        return Pause(pairing.value.since, reason="this cluster stands by for another one", by=pairing.value.by)
