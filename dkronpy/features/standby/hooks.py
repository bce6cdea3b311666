"""Adapts the HTTP API of a standby cluster: it refuses changes that belong to the active cluster, and looks paused."""

import re
from collections.abc import Callable
from typing import Final

from aiohttp import web

from dkronpy.api.base.context import ApiHooks
from dkronpy.api.base.requests import first_segment
from dkronpy.api.base.responses import HttpError
from dkronpy.cluster.config import Settings
from dkronpy.core.model.records import Pause
from dkronpy.features.standby.store import is_dormant, pairing_of
from dkronpy.storage.catalog.mirror import Mirror

_REPLICATED_RESOURCES: Final = frozenset([
    "jobs", "apply", "restore", "untagged", "links", "silences", "take", "calendars", "groups", "settings",
    "pause", "unpause", "trials",
])  # fmt: skip
"""Requests to these resources start runs, or change records that the next copy would overwrite."""
_LOCAL_REQUEST_PATTERN: Final = re.compile(r"/executions|/records/|/(approve|reject)$|^DELETE .*/backfill$")
"""These requests are allowed nevertheless, because they concern the standby's own runs or cancel a backfill."""


class StandbyHooks(ApiHooks):
    def __init__(self, mirror: Mirror, settings: Callable[[], Settings]) -> None:
        self._mirror = mirror
        self._settings = settings

    def check_write(self, request: web.Request) -> None:
        """Refuse the request with status 409 if this is the standby, and the change belongs to the active cluster."""
        if not self.is_held() or (resource := request.match_info.route.resource) is None:
            return
        is_local = _LOCAL_REQUEST_PATTERN.search(f"{request.method} {resource.canonical}")
        if first_segment(resource.canonical) in _REPLICATED_RESOURCES and not is_local:
            other = next(iter(self._settings().standby_of), "the other one")
            fix = f"send that to {other}, or take over with dkron standby promote"
            raise HttpError(409, f"this cluster stands by: {fix}")

    def is_held(self) -> bool:
        return is_dormant(self._mirror)

    def pause(self) -> Pause | None:
        """Return the pause that users see while this cluster is the standby."""
        if (pairing := pairing_of(self._mirror)) is None or not pairing.value.standby:
            return None
        return Pause(pairing.value.since, reason="this cluster stands by for another one", by=pairing.value.by)
