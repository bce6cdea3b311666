"""Registers the routes, the RPC handler and the background task of failover drills with the server."""

from __future__ import annotations

from collections.abc import Iterable

from dkronpy.api.app import Resource
from dkronpy.api.base.context import Context
from dkronpy.features.drill.api import DrillRoutes
from dkronpy.features.drill.service import PATH, Drilled
from dkronpy.features.feature import Feature, Host


class DrillFeature(Feature):
    def __init__(self, host: Host) -> None:
        super().__init__(host)
        self.drilled = Drilled(host)
        self.tasks = [self.drilled.run]
        self.lanes[PATH] = self.drilled.handler()

    def routes(self, context: Context) -> Iterable[Resource]:
        yield DrillRoutes(context, self.drilled.ask)
