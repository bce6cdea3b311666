"""The records that job directories and trigger files keep in the store."""

from __future__ import annotations

from typing import Final

import msgspec

from dkronpy.features.dsari.model import RELEASE_STEP, FileMark, SourceRecord
from dkronpy.storage.catalog.keys import LOCAL
from dkronpy.storage.catalog.kinds import Quoted


def _corrected_source(source: SourceRecord, now: int) -> SourceRecord:
    """The record keeps what its release has added to the time. Without that, any older files would count as newer."""
    added = source.newest - source.newest % RELEASE_STEP
    return msgspec.structs.replace(source, newest=min(source.newest, added + now))


SOURCES: Final = Quoted("sources", SourceRecord, LOCAL, correct_times=_corrected_source)
"""The version of each job directory that is in force."""
FILE_MARKS: Final = Quoted("files", FileMark, LOCAL, mirrored=False)
"""The newest trigger file that each server has carried out."""

KINDS: Final = (SOURCES, FILE_MARKS)
