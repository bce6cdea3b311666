"""Decides whose files count when several servers have the same directory of jobs."""

from __future__ import annotations

from dkronpy.features.dsari.kinds import SOURCES
from dkronpy.features.dsari.model import AHEAD, SourceRecord
from dkronpy.storage.catalog.writing import Writer


class Sources(Writer):
    """The files that changed last count. If two sets are equally old, the one with the larger digest counts, so that
    all servers decide alike."""

    def holds(self, directory: str, digest: str) -> bool:
        """Whether the files with this digest count, as far as this server knows."""
        source = self._mirror.table(SOURCES).get(directory)
        return source is not None and source.value.digest == digest

    async def claim(self, directory: str, digest: str, newest: int, *, by: str, force: bool) -> bool:
        """Make these files count, unless another server has newer ones. With `force`, make them count in any case.
        Return whether they count."""

        def make(old: SourceRecord | None) -> SourceRecord:
            changed = newest + AHEAD
            if old is not None:
                if old.digest == digest:
                    return old
                if force or old.by == by:  # this server's earlier files are older, whatever their times say
                    changed = max(changed, old.newest + 1)
                elif (old.newest, old.digest) > (changed, digest):
                    return old
            return SourceRecord(digest, changed, self._now(), by)

        _, record = await self._update(SOURCES, directory, make)
        return record.digest == digest
