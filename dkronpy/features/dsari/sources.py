"""Decides which server's files apply when several servers have different versions of the same job directory."""

from __future__ import annotations

from dkronpy.core.values.units import TimeNs
from dkronpy.features.dsari.kinds import SOURCES
from dkronpy.features.dsari.model import RELEASE_OFFSET_NS, SourceRecord
from dkronpy.storage.catalog.writing import Writer


class DirectoryVersions(Writer):
    """Stores the current version of each directory. The newest files win, and the larger digest breaks a tie."""

    def is_current(self, directory: str, digest: str) -> bool:
        """Whether the version with this digest is the current one, as far as this server knows."""
        source = self._mirror.table(SOURCES).get(directory)
        return source is not None and source.value.digest == digest

    async def claim(self, directory: str, digest: str, modified_at: TimeNs, *, by: str, force: bool) -> bool:
        """Make a version the current one, unless another server's is newer and `force` is false. Return whether the
        version is current afterwards."""

        def make(old: SourceRecord | None) -> SourceRecord:
            changed = modified_at + RELEASE_OFFSET_NS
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
