"""Declares the dashboard's only kind of record in the store: saved views, which are bookmarks that all users share."""

from __future__ import annotations

from dataclasses import replace
from operator import attrgetter
from typing import Final

from dkronpy.core.model.auth.audit import ObjectKind
from dkronpy.core.values.differences import FieldValues
from dkronpy.features.dashboard.model import ViewRecord
from dkronpy.storage.catalog.keys import SHARED_LIFE_CYCLE
from dkronpy.storage.catalog.kinds import DeletedWithLast, OnStandby, QuotedKind


def _audit_values(name: str, view: ViewRecord) -> tuple[ObjectKind, str, FieldValues]:
    return ObjectKind.VIEW, name, {"address": view.address}


# A standby pair copies views in both directions. A view is deleted together with the last job that it names.
_JOB_RULE: Final = DeletedWithLast(attrgetter("jobs"), _audit_values)
VIEWS: Final = QuotedKind("views", ViewRecord, replace(SHARED_LIFE_CYCLE, standby=OnStandby.TWO_WAY, job=_JOB_RULE))
KINDS: Final = (VIEWS,)
