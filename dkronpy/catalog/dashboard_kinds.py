"""The records that the dashboard keeps in the store."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from dkronpy.catalog.keys import SHARED
from dkronpy.catalog.kinds import DeletedWithLast, Quoted, Standby
from dkronpy.model.saved_view import ViewRecord


def _jobs_of(view: ViewRecord) -> list[str]:
    return view.jobs


VIEWS: Final = Quoted("views", ViewRecord, replace(SHARED, standby=Standby.TWO_WAY, job=DeletedWithLast(_jobs_of)))

KINDS: Final = (VIEWS,)
