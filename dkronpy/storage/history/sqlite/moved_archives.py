"""Gives archives to another job without touching them. SQLite writes a whole row again when its key changes.

The table `moved_archive` has the key under which an archive's pieces are stored, and the job that now owns them."""

from collections.abc import Collection, Sequence
from typing import Final

from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.model.runs.files import archive_key
from dkronpy.storage.history.sql.indexed_tables import IndexedTables
from dkronpy.storage.history.sql.tables import KEY_COLUMNS, same_key

_OWNER_COLUMNS: Final = {"owner": str, "grp": int, "attempt": int, "node": str}


class TablesWithMovedArchives(IndexedTables):
    async def _has_moved_archives(self) -> bool:
        return bool(await self._sql.fetch("SELECT 1 FROM moved_archive LIMIT 1"))

    async def locate(self, archives: Collection[ExecutionKey]) -> list[ExecutionKey]:
        if not await self._has_moved_archives():
            return list(archives)
        source, parameters = self._sql.inline_table(KEY_COLUMNS, list(archives))
        same = same_key("moved", columns=("grp", "attempt", "node"))
        rows = await self._sql.fetch(
            f"SELECT * FROM {source} WHERE NOT EXISTS (SELECT 1 FROM moved_archive AS moved WHERE {same_key('moved')}) "
            f"UNION ALL SELECT moved.job, moved.grp, moved.attempt, moved.node FROM {source} "
            f"{self._sql.join} moved_archive AS moved ON moved.owner = wanted.job AND {same}",
            **parameters,
        )
        return [ExecutionKey(*row) for row in rows]

    async def reassign(self, archives: Collection[ExecutionKey], job: str) -> None:
        stored = await self.last_extents(await self.locate(archives))
        await self._sql.delete("moved_archive", _OWNER_COLUMNS, list(archives))
        rows = [(*key, job) for key in stored if key.job != job]
        await self._sql.upsert("moved_archive", {**KEY_COLUMNS, "owner": str}, tuple(KEY_COLUMNS), rows)

    async def remove(self, keys: Sequence[ExecutionKey]) -> None:
        await super().remove(keys)
        if await self._has_moved_archives():
            await self._sql.delete("moved_archive", _OWNER_COLUMNS, [*map(archive_key, keys)])

    async def find_owners(self, stored: Collection[ExecutionKey]) -> dict[ExecutionKey, str]:
        source, parameters = self._sql.inline_table(KEY_COLUMNS, list(stored))
        rows = await self._sql.fetch(
            f"SELECT wanted.*, owner FROM {source} {self._sql.join} moved_archive AS moved ON {same_key('moved')}",
            **parameters,
        )
        return {ExecutionKey(*key): owner for *key, owner in rows}
