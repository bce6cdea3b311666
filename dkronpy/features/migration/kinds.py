"""Declares the kinds of records that the migration from other schedulers keeps in the store."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from dkronpy.features.migration.model.comparison import ComparisonRecord
from dkronpy.features.migration.model.move import Move
from dkronpy.features.migration.model.takeover import Takeover
from dkronpy.storage.catalog.keys import LOCAL, SHARED
from dkronpy.storage.catalog.kinds import Named, OnDelete, Single

MOVES: Final = Named("moves", Move, replace(SHARED, job=OnDelete.DELETED))
COMPARISONS: Final = Named("comparisons", ComparisonRecord, replace(LOCAL, job=OnDelete.DELETED), mirrored=False)
TAKEOVER: Final = Single("takeover", Takeover, replace(LOCAL, job=OnDelete.KEPT))

KINDS: Final = (MOVES, COMPARISONS, TAKEOVER)
