"""Connects the forecasts to a server."""

from __future__ import annotations

from collections.abc import Iterable

from dkronpy.api.app import Resource
from dkronpy.api.context import Context
from dkronpy.api.node_impact import NodeImpactRoutes
from dkronpy.api.timeline import TimelineRoutes
from dkronpy.api.whatif import WhatIfRoutes
from dkronpy.features.feature import Feature


class WhatIfFeature(Feature):
    def routes(self, context: Context) -> Iterable[Resource]:
        yield WhatIfRoutes(context)
        yield TimelineRoutes(context)
        yield NodeImpactRoutes(context)
