"""The records that the dashboard keeps in the store."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from dkronpy.features.dashboard.model import ViewRecord
from dkronpy.storage.catalog.keys import SHARED
from dkronpy.storage.catalog.kinds import DeletedWithLast, Quoted, Standby


def _jobs_of(view: ViewRecord) -> list[str]:
    return view.jobs


VIEWS: Final = Quoted("views", ViewRecord, replace(SHARED, standby=Standby.TWO_WAY, job=DeletedWithLast(_jobs_of)))

KINDS: Final = (VIEWS,)
