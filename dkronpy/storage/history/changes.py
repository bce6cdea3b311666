"""The changes of a history in a database, as values. Each is made in one transaction.

A change does the same to every database with the same contents: it asks no clock and no settings. So servers with their
own copies of the history send each other these values, and their tags and fields are a format."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

import msgspec

from dkronpy.core.model.auth.activity import AuditEntry
from dkronpy.core.model.runs.execution import Execution, OutputChunk, State
from dkronpy.core.model.runs.figures import JobFigures
from dkronpy.storage.history.output import replace_output, store_chunks
from dkronpy.storage.history.recording import (
    merge_neighbours,
    remove_executions,
    remove_figures,
    write_executions,
    write_figures,
)
from dkronpy.storage.history.tables import Key, Tables


class WriteRuns(msgspec.Struct, frozen=True, tag="runs"):
    """`History.write`. `limits` says how many bytes to keep of the outputs of each job that has chunks."""

    executions: Sequence[Execution]
    chunks: Sequence[OutputChunk]
    limits: dict[str, int]

    async def apply(self, tables: Tables) -> None:
        await store_chunks(tables, self.chunks, self.limits.__getitem__)
        await write_executions(tables, self.executions)


class ReplaceOutput(msgspec.Struct, frozen=True, tag="replace_output"):
    """`History.replace_output`."""

    key: Key
    text: bytes
    size: int

    async def apply(self, tables: Tables) -> None:
        await replace_output(tables, self.key, self.text, self.size)


class RewriteFires(msgspec.Struct, frozen=True, tag="rewrite"):
    """A part of `History.rewrite`."""

    job: str
    records: Sequence[tuple[Key, Execution | None]]

    async def apply(self, tables: Tables) -> None:
        await tables.remove([key for key, new in self.records if new is None])
        await tables.put([new for _, new in self.records if new is not None])


class DeleteRuns(msgspec.Struct, frozen=True, tag="delete"):
    """Deletes up to `limit` of the executions that `History.delete` describes. Its result is their number."""

    job: str
    until: int
    limit: int

    async def apply(self, tables: Tables) -> int:
        keys = await tables.oldest(self.job, None, self.until, self.limit)
        if not keys:
            keys = await tables.ended_before(self.job, {State.SKIPPED}, self.until, self.limit)
        await remove_executions(tables, keys)
        return len(keys)


class RemoveRuns(msgspec.Struct, frozen=True, tag="remove"):
    """Deletes executions that the retention no longer keeps."""

    keys: Sequence[Key]

    async def apply(self, tables: Tables) -> None:
        await remove_executions(tables, self.keys)


class MergeFires(msgspec.Struct, frozen=True, tag="merge"):
    """Merges the skipped or missed fires of these groups, oldest first, with their neighbours."""

    job: str
    groups: Sequence[int]

    async def apply(self, tables: Tables) -> None:
        for group in self.groups:
            await tables.set_merge_limit(self.job, group)
            await merge_neighbours(tables, self.job, group, group)


class WriteFigures(msgspec.Struct, frozen=True, tag="figures"):
    """`History.write_figures`."""

    figures: Sequence[JobFigures]

    async def apply(self, tables: Tables) -> None:
        await write_figures(tables, self.figures)


class DeleteFigures(msgspec.Struct, frozen=True, tag="delete_figures"):
    """Deletes the job's figures if their origin is before a time (ns)."""

    job: str
    before: int

    async def apply(self, tables: Tables) -> None:
        await remove_figures(tables, self.job, self.before)


class WriteActs(msgspec.Struct, frozen=True, tag="acts"):
    """`AuditLog.write`."""

    acts: dict[str, AuditEntry]

    async def apply(self, tables: Tables) -> None:
        await tables.acts.write(self.acts)


class PruneActs(msgspec.Struct, frozen=True, tag="prune_acts"):
    """`AuditLog.prune`."""

    before: str

    async def apply(self, tables: Tables) -> None:
        await tables.acts.prune(self.before)


HistoryChange = (
    WriteRuns
    | ReplaceOutput
    | RewriteFires
    | DeleteRuns
    | RemoveRuns
    | MergeFires
    | WriteFigures
    | DeleteFigures
    | WriteActs
    | PruneActs
)
MakeChange = Callable[[HistoryChange], Awaitable[int | None]]
"""Makes a change, and returns its result once it is durable."""
