"""The records that a migration keeps in the store."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from dkronpy.catalog.keys import LOCAL, SHARED
from dkronpy.catalog.kinds import Named, OnDelete, Single
from dkronpy.model.comparison import ComparisonRecord
from dkronpy.model.moving import Move
from dkronpy.model.takeover import Takeover

MOVES: Final = Named("moves", Move, replace(SHARED, job=OnDelete.DELETED))
COMPARISONS: Final = Named("comparisons", ComparisonRecord, replace(LOCAL, job=OnDelete.DELETED), mirrored=False)
TAKEOVER: Final = Single("takeover", Takeover, replace(LOCAL, job=OnDelete.KEPT))

KINDS: Final = (MOVES, COMPARISONS, TAKEOVER)
