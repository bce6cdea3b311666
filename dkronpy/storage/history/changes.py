"""Represents each write to a history in a database as a value. Each change is applied in one transaction, once
`prepare` has made it small enough for that.

A change has the same effect on every database with the same contents, because it reads no clock and no settings. So
servers that each keep a copy of the history replicate it by sending these values. Their tags and fields must not
change."""

from collections.abc import Awaitable, Callable, Sequence

import msgspec

from dkronpy.core.model.auth.audit import AuditEvent
from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState, OutputChunk
from dkronpy.core.model.runs.files import archive_key, has_lost_files
from dkronpy.core.model.runs.statistics import JobStatistics
from dkronpy.core.values.units import TimeNs
from dkronpy.storage.history import bulk
from dkronpy.storage.history.output import replace_output, store_chunks
from dkronpy.storage.history.recording import merge_neighbours, remove_executions, write_executions
from dkronpy.storage.history.rules import MAX_INT64
from dkronpy.storage.history.tables import Tables


class WriteRuns(msgspec.Struct, frozen=True, tag="runs"):
    """Implements `History.write`. `limits` has, for each job with chunks, how many bytes of an output to keep."""

    executions: Sequence[Execution]
    chunks: Sequence[OutputChunk]
    limits: dict[str, int]

    async def apply(self, tables: Tables) -> None:
        await store_chunks(tables, self.chunks, self.limits.__getitem__)
        await write_executions(tables, self.executions)
        for key in await self.locate_lost_files(tables):
            await tables.trim(key, 0, MAX_INT64)

    async def locate_lost_files(self, tables: Tables) -> list[ExecutionKey]:
        """Return where the parts of killed or refused uploads are."""
        archives = [archive_key(one.key) for one in self.executions if one.error and has_lost_files(one)]
        return await tables.locate(archives) if archives else []


class ReplaceOutput(msgspec.Struct, frozen=True, tag="replace_output"):
    """Implements `History.replace_output`."""

    key: ExecutionKey
    text: bytes
    size: int

    async def apply(self, tables: Tables) -> None:
        await replace_output(tables, self.key, self.text, self.size)


class RewriteFires(msgspec.Struct, frozen=True, tag="rewrite"):
    """Implements one batch of `History.rewrite`."""

    job: str
    records: Sequence[tuple[ExecutionKey, Execution | None]]

    async def apply(self, tables: Tables) -> None:
        await tables.remove([key for key, new in self.records if new is None])
        await tables.put([new for _, new in self.records if new is not None])


class DeleteRuns(msgspec.Struct, frozen=True, tag="delete"):
    """Deletes up to `limit` of the executions that `History.delete` describes. Its result is their number."""

    job: str
    until: TimeNs
    limit: int

    async def apply(self, tables: Tables) -> int:
        keys = await tables.oldest_keys(self.job, None, self.until, self.limit)
        if not keys:
            keys = await tables.keys_ended_before(self.job, {ExecutionState.SKIPPED}, self.until, self.limit)
        await remove_executions(tables, keys)
        return len(keys)


class RemoveRuns(msgspec.Struct, frozen=True, tag="remove"):
    """Deletes executions that the retention no longer keeps."""

    keys: Sequence[ExecutionKey]

    async def apply(self, tables: Tables) -> None:
        await remove_executions(tables, self.keys)


class MoveRuns(msgspec.Struct, frozen=True, tag="move"):
    """Implements one batch of `History.move`. The originals go last, because MongoDB has no transactions."""

    keys: Sequence[ExecutionKey]
    job: str

    async def apply(self, tables: Tables) -> None:
        await bulk.move_all(await tables.locate_contents(self.keys), self.job, tables)
        moved = [
            msgspec.structs.replace(one, job=self.job) for one in (await tables.get_executions(self.keys)).values()
        ]
        existing = await tables.get_executions([key.with_job(self.job) for key in self.keys])
        await tables.put([execution for execution in moved if execution.key not in existing])
        await tables.remove(self.keys)
        await tables.drop_merge_limits({key.job for key in self.keys})


class MergeFires(msgspec.Struct, frozen=True, tag="merge"):
    """Merges the records of skipped or missed fires with their neighbours. `run_ids` are sorted, oldest first."""

    job: str
    run_ids: Sequence[int] = msgspec.field(name="groups")

    async def apply(self, tables: Tables) -> None:
        for run_id in self.run_ids:
            await tables.set_merge_limit(self.job, run_id)
            await merge_neighbours(tables, self.job, run_id, run_id)


class WriteStatistics(msgspec.Struct, frozen=True, tag="figures"):
    """Implements `History.write_statistics`. The field `figures` holds the jobs' statistics."""

    figures: Sequence[JobStatistics]

    async def apply(self, tables: Tables) -> None:
        records = await tables.get_statistics([new.job for new in self.figures])
        stored = {record.job: record.figures.version for record in records}
        newer = [new for new in self.figures if new.job not in stored or stored[new.job] < new.figures.version]
        if newer:
            await tables.put_statistics(newer)


class DeleteStatistics(msgspec.Struct, frozen=True, tag="delete_figures"):
    """Deletes a job's statistics if their counting started before the time `before`."""

    job: str
    before: TimeNs

    async def apply(self, tables: Tables) -> None:
        if any(record.figures.origin < self.before for record in await tables.get_statistics([self.job])):
            await tables.remove_statistics(self.job)


class WriteAuditEvents(msgspec.Struct, frozen=True, tag="acts"):
    """Implements `AuditLog.write`. The field `acts` holds the audit events by id."""

    acts: dict[str, AuditEvent]

    async def apply(self, tables: Tables) -> None:
        await tables.audit_log.write(self.acts)


class PruneAuditEvents(msgspec.Struct, frozen=True, tag="prune_acts"):
    """Implements `AuditLog.prune`."""

    before: str

    async def apply(self, tables: Tables) -> None:
        await tables.audit_log.prune(self.before)


HistoryChange = (
    WriteRuns
    | ReplaceOutput
    | RewriteFires
    | DeleteRuns
    | RemoveRuns
    | MoveRuns
    | MergeFires
    | WriteStatistics
    | DeleteStatistics
    | WriteAuditEvents
    | PruneAuditEvents
)
ApplyChanges = Callable[[Sequence[HistoryChange]], Awaitable[Sequence[int | None]]]
"""A function that applies changes in order, and returns their results once they are durable."""


async def prepare(changes: Sequence[HistoryChange], tables: Tables) -> bool:
    """Delete or move a part of the output and files that are too large for the transaction of these changes, and return
    whether there was any. Then commit, and call this again. It changes no record, so replicas still agree on those."""
    for change in changes:
        match change:
            case MoveRuns(keys, job):
                await tables.reassign([*map(archive_key, keys)], job)
                if await bulk.move_some(await tables.locate_contents(keys), job, tables):
                    return True
                continue
            case WriteRuns():
                doomed = await change.locate_lost_files(tables)
            case RemoveRuns(keys):
                doomed = await tables.locate_contents(keys)
            case DeleteRuns(job, until, limit):  # `History.delete` sends two of them together.
                doomed = await tables.locate_contents(await tables.oldest_keys(job, None, until, 2 * limit))
            case _:
                continue
        if await bulk.delete_some(doomed, tables):
            return True
    return False


async def apply_all(changes: Sequence[HistoryChange], tables: Tables) -> list[int | None] | None:
    """Return the results of the changes, or None if they need another transaction."""
    return None if await prepare(changes, tables) else [await change.apply(tables) for change in changes]
