"""The records that each cluster of a pair keeps in its store."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from dkronpy.features.standby.model import Deletion, Pairing
from dkronpy.storage.catalog.keys import LOCAL, SHARED
from dkronpy.storage.catalog.kinds import OnDelete, Quoted, Single

PAIRING: Final = Single("standby", Pairing, replace(LOCAL, job=OnDelete.KEPT))
DELETIONS: Final = Quoted("deletions", Deletion, replace(SHARED, channel=OnDelete.KEPT))
"""The name of a deletion is the key of the deleted record, without the keyspace."""

KINDS: Final = (PAIRING, DELETIONS)
