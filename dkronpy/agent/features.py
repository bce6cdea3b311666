"""The list of features. No other part of a server names one."""

from __future__ import annotations

from typing import Final

from dkronpy.features.alerts.feature import AlertsFeature
from dkronpy.features.dashboard.feature import DashboardFeature
from dkronpy.features.drill.feature import DrillFeature
from dkronpy.features.dsari.feature import DsariFeature
from dkronpy.features.feature import Feature
from dkronpy.features.migration.feature import MigrationFeature
from dkronpy.features.reports.feature import ReportsFeature
from dkronpy.features.standby.feature import StandbyFeature
from dkronpy.features.whatif.feature import WhatIfFeature

FEATURES: Final[list[type[Feature]]] = [
    AlertsFeature,
    ReportsFeature,
    DsariFeature,
    StandbyFeature,
    WhatIfFeature,
    MigrationFeature,
    DrillFeature,
    DashboardFeature,
]
"""Each may use those before it. Replay is not among them, because it runs in `dkron replay` and not in a server."""

FEATURE_KINDS: Final = tuple(kind for feature in FEATURES for kind in feature.kinds)
"""For programs that open the store without a server, such as `dkron backup`."""
