"""Declares the kinds of records that an active cluster and its standby each keep in their store."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from dkronpy.features.standby.model import Deletion, Pairing
from dkronpy.storage.catalog.keys import LOCAL, SHARED
from dkronpy.storage.catalog.kinds import OnDelete, Quoted, Single

PAIRING: Final = Single("standby", Pairing, replace(LOCAL, job=OnDelete.KEPT))
DELETIONS: Final = Quoted("deletions", Deletion, replace(SHARED, channel=OnDelete.KEPT))
"""Each marker of a deletion is named after the deleted record's key, without the cluster's key prefix."""

KINDS: Final = (PAIRING, DELETIONS)
