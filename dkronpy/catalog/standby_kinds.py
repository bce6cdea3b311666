"""The records that each cluster of a pair keeps in its store."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from dkronpy.catalog.keys import LOCAL, SHARED
from dkronpy.catalog.kinds import OnDelete, Quoted, Single
from dkronpy.model.standby import Deletion, Pairing

PAIRING: Final = Single("standby", Pairing, replace(LOCAL, job=OnDelete.KEPT))
DELETIONS: Final = Quoted("deletions", Deletion, replace(SHARED, channel=OnDelete.KEPT))
"""The name of a deletion is the key of the deleted record, without the keyspace."""

KINDS: Final = (PAIRING, DELETIONS)
