"""/v1/comparisons/refresh: makes the leader poll the schedulers from which jobs are being migrated. A comparison sets a
job's runs there beside the runs that this cluster would have started."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.routing import Resource, route
from dkronpy.core.model.auth.roles import Permission


class RefreshSchema(msgspec.Struct, frozen=True):
    """The result of polling the old schedulers."""

    lacking: str
    """Why the comparisons may not be current; empty if they are."""


@dataclass(eq=False, repr=False)
class RefreshRoutes(Resource, tag="jobs"):
    _refresh: Callable[[], Awaitable[str]]
    """Has the leader poll the old schedulers, and returns why the comparisons may be stale, or an empty text."""

    @route("POST /v1/comparisons/refresh", Permission.VIEW)
    async def refresh_comparisons(self, request: Request) -> RefreshSchema:
        """Have the leader ask the old schedulers now, instead of within 30 seconds.

        Returns when their results are in the comparisons, or after 15 seconds. Concurrent requests share one poll."""
        # Viewers may do this, because it only brings forward a poll that the leader makes anyway, one at a time.
        return RefreshSchema(await self._refresh())
