"""The records that the dashboard keeps in the store."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from dkronpy.core.model.auth.activity import ObjectKind
from dkronpy.core.values.differences import FieldValues
from dkronpy.features.dashboard.model import ViewRecord
from dkronpy.storage.catalog.keys import SHARED
from dkronpy.storage.catalog.kinds import DeletedWithLast, Quoted, Standby


def _jobs_of(view: ViewRecord) -> list[str]:
    return view.jobs


def _audited(name: str, view: ViewRecord) -> tuple[ObjectKind, str, FieldValues]:
    return ObjectKind.VIEW, name, {"address": view.address}


VIEWS: Final = Quoted(
    "views", ViewRecord, replace(SHARED, standby=Standby.TWO_WAY, job=DeletedWithLast(_jobs_of, _audited))
)

KINDS: Final = (VIEWS,)
