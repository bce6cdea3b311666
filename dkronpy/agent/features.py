"""The features of a server."""

from __future__ import annotations

from typing import Final

from dkronpy.catalog import alert_kinds, dashboard_kinds, dsari_kinds, migration_kinds, standby_kinds

FEATURE_KINDS: Final = (
    *alert_kinds.KINDS,
    *dsari_kinds.KINDS,
    *standby_kinds.KINDS,
    *migration_kinds.KINDS,
    *dashboard_kinds.KINDS,
)
