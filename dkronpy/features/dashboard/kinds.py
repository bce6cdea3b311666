"""Declares the dashboard's only kind of record in the store: saved views, which are bookmarks that all users share."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from dkronpy.core.model.auth.audit import ObjectKind
from dkronpy.core.values.differences import FieldValues
from dkronpy.features.dashboard.model import ViewRecord
from dkronpy.storage.catalog.keys import SHARED_LIFE_CYCLE
from dkronpy.storage.catalog.kinds import DeletedWithLast, OnStandby, QuotedKind


def _jobs_of(view: ViewRecord) -> list[str]:
    return view.jobs


def _audit_values(name: str, view: ViewRecord) -> tuple[ObjectKind, str, FieldValues]:
    return ObjectKind.VIEW, name, {"address": view.address}


# A standby pair copies views in both directions. A view is deleted together with the last job that it names.
VIEWS: Final = QuotedKind(
    "views",
    ViewRecord,
    replace(SHARED_LIFE_CYCLE, standby=OnStandby.TWO_WAY, job=DeletedWithLast(_jobs_of, _audit_values)),
)

KINDS: Final = (VIEWS,)
