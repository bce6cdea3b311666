"""Implements `Tables`, the database operations of a history, in SQL. `sqlite/schema.py` explains the tables and their
columns. A group is the id of a run, and a piece is one stored part of an execution's output."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec

from dkronpy.core.model.runs.execution import Execution, ExecutionKey, ExecutionState
from dkronpy.core.model.runs.statistics import JobStatistics
from dkronpy.core.values.units import DAY, TimeNs
from dkronpy.storage.history.contract import DayCount, ExecutionQuery, PagePosition
from dkronpy.storage.history.rules import ENDED_STATES, NOT_RUN_STATES, end_time, newest_first, run_id_bounds
from dkronpy.storage.history.sql import statements
from dkronpy.storage.history.sql.statements import POSITION_SQL, Columns, Parameters, Rows, column_text, in_states
from dkronpy.storage.history.tables import (
    MEASURED_ROWS,
    MIN_DROPPED_PIECE_BYTES,
    DayChange,
    Extent,
    Piece,
    States,
    Tables,
)
from dkronpy.storage.history.text import ESCAPE, Needle

KEY_COLUMNS: Final[Columns] = {"job": str, "grp": int, "attempt": int, "node": str}
EXECUTION_COLUMNS: Final[Columns] = {**KEY_COLUMNS, "state": str, "ended": int, "size": int, "record": bytes}
EXTERNAL_RUN_COLUMNS: Final[Columns] = {**KEY_COLUMNS, "id": str}
"""This table has the ids that external runs have in the system that ran them. Other runs have no row."""
OUTPUT_COLUMNS: Final[Columns] = {**KEY_COLUMNS, "start": int, "data": bytes}
_DAY_COLUMNS: Final[Columns] = {"date": str, "success": int, "failed": int}
_JOB_COLUMNS: Final[Columns] = {"job": str, "folded": int}
_STATISTICS_COLUMNS: Final[Columns] = {"job": str, "record": bytes}

_KEY_LIST_SQL: Final = ", ".join(KEY_COLUMNS)
_IS_KEY_SQL: Final = " AND ".join(f"{column} = :{column}" for column in KEY_COLUMNS)
_MAX_SCANNED_EXECUTIONS: Final = 2000
"""The number of executions whose output one call of a text search scans."""
_MAX_SCANNED_SPANS: Final = 100
"""The number of ranges of run ids that one call of a text search scans."""
_MAX_SEARCHED_PIECE_BYTES: Final = 32_768
"""The database itself searches pieces up to this size, which is fast even for a full scan."""

_encode: Final = msgspec.json.Encoder().encode
_decode: Final = msgspec.json.Decoder(Execution).decode
_encode_statistics: Final = msgspec.msgpack.Encoder().encode
_decode_statistics: Final = msgspec.msgpack.Decoder(JobStatistics).decode


def same_key(table: str, other: str = "wanted", columns: Iterable[str] = KEY_COLUMNS) -> str:
    """Return the condition that two tables have the same key, which consists of `columns`."""
    return " AND ".join(f"{table}.{column} = {other}.{column}" for column in columns)


_LAST_START_SQL: Final = f"(SELECT max(last.start) FROM output AS last WHERE {same_key('last')})"
# Pieces do not overlap. So of the pieces that begin at or before an offset, only the last can reach beyond it.
_OVERLAP_SQL: Final = (
    f"FROM output WHERE {_IS_KEY_SQL} AND start < :stop "
    f"AND start >= coalesce((SELECT max(start) FROM output WHERE {_IS_KEY_SQL} AND start <= :begin), 0) ORDER BY start"
)
_ARCHIVE_SIZE_SQL: Final = (
    "coalesce((SELECT sum(length(data)) FROM output WHERE output.attempt = -1 - execution.attempt "
    f"AND {same_key('output', 'execution', ('job', 'grp', 'node'))}), 0)"
)
_TAIL_START_SQL: Final = (
    f"coalesce((SELECT max(last.start) FROM output AS last WHERE {same_key('last')} "
    "AND last.start <= wanted.begin_at), 0)"
)


class SqlTables(Tables):
    def __init__(self, sql: statements.SqlConnection) -> None:
        self._sql = sql
        self.audit_log = statements.SqlAuditLog(sql)

    async def _look_up(
        self, columns: str, table: str, row_columns: Columns, rows: Collection[Sequence[Any]], where: str = ""
    ) -> Rows:
        """Select `columns` from the rows of `table` whose key matches one of `rows`. `row_columns` describes `rows`.
        Its columns that are not part of the key are only there for use in `where`."""
        source, parameters = self._sql.inline_table(row_columns, list(rows))
        same = same_key(table, columns=[column for column in row_columns if column in KEY_COLUMNS])
        statement = f"SELECT {columns} FROM {source} {self._sql.join} {table} ON {same}{where}"
        return await self._sql.fetch(statement, **parameters)

    # ---- executions

    async def get_executions(self, keys: Collection[ExecutionKey]) -> dict[ExecutionKey, Execution]:
        if not keys:
            return {}
        executions = [_decode(row[0]) for row in await self._look_up("record", "execution", KEY_COLUMNS, keys)]
        return {execution.key: execution for execution in executions}

    async def keys_of_jobs(self, jobs: Collection[str], limit: int) -> list[ExecutionKey]:
        in_jobs, names = self._sql.one_of("job", jobs)
        statement = f"SELECT {_KEY_LIST_SQL} FROM execution WHERE {in_jobs} LIMIT :limit"
        return [_key_from_row(row) for row in await self._sql.fetch(statement, **names, limit=limit)]

    async def find_by_external_id(self, external_id: str) -> list[Execution]:
        if "\0" in external_id:  # some databases reject it
            return []
        joined = f"external_run {self._sql.join} execution ON {same_key('execution', 'external_run')}"
        rows = await self._sql.fetch(f"SELECT record FROM {joined} WHERE external_run.id = :id", id=external_id)
        return [execution for row in rows if (execution := _decode(row[0])).reported == external_id]

    async def put(self, executions: Sequence[Execution], days: Sequence[DayChange] = ()) -> None:
        added: Counter[tuple[str, int]] = Counter()
        for _, date, success, failed in days:
            added[date, 0] += success
            added[date, 1] += failed
        dates = sorted({date for date, _ in added if added[date, 0] or added[date, 1]})
        if dates:
            rows = [(date, added[date, 0], added[date, 1]) for date in dates]
            await self._sql.upsert("day", _DAY_COLUMNS, ("date",), rows, add=True)
        if executions:
            await self._sql.upsert("execution", EXECUTION_COLUMNS, tuple(KEY_COLUMNS), execution_rows(executions))
            await self._put_external(executions)

    async def _put_external(self, executions: Iterable[Execution]) -> None:
        rows = [(*execution.key, execution.reported) for execution in executions if execution.reported]
        if rows:
            await self._sql.upsert("external_run", EXTERNAL_RUN_COLUMNS, tuple(KEY_COLUMNS), rows)

    async def remove(self, keys: Sequence[ExecutionKey]) -> None:
        if keys:
            await self._sql.delete("output", KEY_COLUMNS, await self.locate_contents(keys))
            await self._sql.delete("execution", KEY_COLUMNS, keys)
            columns = ", ".join(f"external_run.{column}" for column in KEY_COLUMNS)
            if external := await self._look_up(columns, "external_run", KEY_COLUMNS, keys):
                await self._sql.delete("external_run", KEY_COLUMNS, [_key_from_row(row) for row in external])

    async def read_page(self, query: ExecutionQuery, after: PagePosition | None, limit: int) -> list[Execution]:
        page: list[Execution] = []
        if _matches_nothing(query):
            return page
        columns = f"{POSITION_SQL}, record" if query.jobs is None else POSITION_SQL
        for statement, parameters in statements.page_statements(self._sql, query, after, columns):
            if query.jobs is not None:
                # Many executions of other jobs may lie in between, so pick keys from an index before reading records.
                join = f"{self._sql.join} execution ON {same_key('execution', 'seen')}"
                statement = f"WITH seen AS ({statement}) SELECT record FROM seen {join}"
            if len(page) < limit:
                rows = await self._sql.fetch(statement, **parameters, limit=limit - len(page))
                page += [_decode(row[-1]) for row in rows]
        return page if query.jobs is None else sorted(page, key=newest_first)  # the join loses the order

    async def find_text_candidates(
        self, query: ExecutionQuery, text: Needle, after: PagePosition | None
    ) -> tuple[list[Execution], PagePosition | None]:
        """Let the database search the outputs that are one small piece, as most are. Longer outputs are always
        candidates, because only the caller can join their pieces, and so are those with codes for a terminal."""
        candidates: list[Execution] = []
        if _matches_nothing(query):
            return candidates, None
        since, until = run_id_bounds(query)
        spans = [(since, until)]
        rest = None
        if after is not None:  # most searches end among the first executions, without the index
            until = min(until, after.run_id)
            spans, rest = await self.candidate_spans(text, since, until)
        remaining = _MAX_SCANNED_EXECUTIONS
        for number, (first, last) in enumerate(spans):
            if number == _MAX_SCANNED_SPANS:
                return candidates, await self._position_before_next(query, last)
            part = msgspec.structs.replace(query, run_id=None, since=first, until=last)
            for page, parameters in statements.page_statements(self._sql, part, after, POSITION_SQL):
                more, count, position = await self._scan_page(page, parameters, text, remaining)
                candidates += more
                remaining -= count
                if not remaining:
                    return candidates, position
        return candidates, None if rest is None else await self._position_before_next(query, rest)

    async def _position_before_next(self, query: ExecutionQuery, until: int) -> PagePosition | None:
        """Return the position just before the next matching execution in a group <= `until`, or None if there is none.
        A cursor with `until` itself would reveal when a job outside the query has run."""
        page = await self.read_page(query, _position_after_run(until + 1), 1)
        return _position_after_run(page[0].run_id + 1) if page else None

    async def candidate_spans(self, text: Needle, since: int, until: int) -> tuple[list[statements.Span], int | None]:
        """Return the spans of run ids in [since, until] whose output may contain `text`, newest first. If only a part
        of the range was examined, also return the group at which to continue downwards."""
        return [(since, until)], None

    async def _scan_page(
        self, page: str, parameters: Parameters, text: Needle, limit: int
    ) -> tuple[list[Execution], int, PagePosition | None]:
        """Search the executions that the statement `page` lists. Return the candidates for `text`, the number of
        scanned executions and the position of the last scanned execution."""
        contains = self._sql.contains_any_case if text.any_case else self._sql.contains
        has_codes = " OR ".join(self._sql.contains.replace(":text", name) for name in (":escape", ":carriage"))
        may_match = f"start > 0 OR length(data) > {_MAX_SEARCHED_PIECE_BYTES} OR {contains} OR {has_codes}"
        # Rows with 0 in the first column are candidates. One further row has the count and the last position.
        rows = await self._sql.fetch(
            f"WITH seen AS ({page}) SELECT 0 AS examined, seen.grp, seen.attempt, seen.node, seen.job, record "
            f"FROM seen {self._sql.join} execution ON {same_key('execution', 'seen')} WHERE "
            # Even looking up a long output reads it, and each page of a search would do so again.
            f"CASE WHEN execution.size > {_MAX_SEARCHED_PIECE_BYTES} THEN 1 ELSE "
            f"(SELECT max(CASE WHEN {may_match} THEN 1 ELSE 0 END) FROM output "
            f"WHERE {same_key('output', 'seen')}) END = 1 "
            f"UNION ALL SELECT (SELECT count(*) FROM seen), {POSITION_SQL}, NULL FROM "
            "(SELECT * FROM seen ORDER BY grp, attempt, node DESC, job DESC LIMIT 1) AS ending",
            **parameters,
            limit=limit,
            text=self._sql.searchable_part(text),
            escape=ESCAPE,
            carriage=b"\r",
        )
        candidates = sorted((_decode(row[5]) for row in rows if not row[0]), key=newest_first)
        for count, run_id, attempt, node, job, _ in rows:
            if count:
                return candidates, count, PagePosition(run_id, attempt, column_text(node), column_text(job))
        return candidates, 0, None

    async def count(self, query: ExecutionQuery) -> int:
        if _matches_nothing(query):
            return 0
        statement, parameters = statements.count_statement(self._sql, query)
        return (await self._sql.fetch(statement, **parameters))[0][0]

    async def neighbours(self, job: str, run_id: int) -> list[Execution]:
        neighbours: list[Execution] = []
        for condition in (
            "< :grp ORDER BY grp DESC, attempt DESC, node LIMIT 1",
            "= :grp LIMIT 1",
            "> :grp ORDER BY grp, attempt, node DESC LIMIT 1",
        ):
            statement = f"SELECT record FROM execution WHERE job = :job AND grp {condition}"
            neighbours += [_decode(row[0]) for row in await self._sql.fetch(statement, job=job, grp=run_id)]
        return neighbours

    async def previous(self, job: str, state: ExecutionState, run_id: int) -> Execution | None:
        select = f"SELECT record FROM execution{self._sql.hint('by_job_state')} WHERE job = :job AND state = '{state}'"
        rows = await self._sql.fetch(f"{select} AND grp < :grp ORDER BY grp DESC LIMIT 1", job=job, grp=run_id)
        return _decode(rows[0][0]) if rows else None

    # ---- output

    async def _fetch_for(self, key: ExecutionKey, statement: str, **parameters: Any) -> Rows:
        return await self._sql.fetch(statement, **dict(zip(KEY_COLUMNS, key, strict=True)), **parameters)

    async def last_extents(self, keys: Collection[ExecutionKey]) -> dict[ExecutionKey, Extent]:
        columns = "output.job, output.grp, output.attempt, output.node, start, length(data)"
        rows = await self._look_up(columns, "output", KEY_COLUMNS, keys, f" AND output.start = {_LAST_START_SQL}")
        return {_key_from_row(row): Extent(row[4], row[5]) for row in rows}

    async def extents(self, key: ExecutionKey, begin: int, end: int) -> list[Extent]:
        rows = await self._fetch_for(key, f"SELECT start, length(data) {_OVERLAP_SQL}", begin=begin, stop=end)
        return [Extent(*row) for row in rows]

    async def pieces(self, key: ExecutionKey, begin: int, end: int) -> list[Piece]:
        rows = await self._fetch_for(key, f"SELECT start, data {_OVERLAP_SQL}", begin=begin, stop=end)
        return [(start, bytes(data)) for start, data in rows]

    async def next_start(self, key: ExecutionKey, offset: int) -> int:
        statement = f"SELECT min(start) FROM output WHERE {_IS_KEY_SQL} AND start > :start"
        return (await self._fetch_for(key, statement, start=offset))[0][0]

    async def append(self, key: ExecutionKey, start: int, data: bytes) -> None:
        statement = f"UPDATE output SET data = {self._sql.appended} WHERE {_IS_KEY_SQL} AND start = :start"
        await self._fetch_for(key, statement, start=start, data=data)

    async def insert_pieces(self, pieces: Sequence[tuple[ExecutionKey, int, bytes]]) -> None:
        await self._sql.upsert("output", OUTPUT_COLUMNS, (*KEY_COLUMNS, "start"), piece_rows(pieces))

    async def trim(self, key: ExecutionKey, begin: int, end: int) -> None:
        within = "start >= :begin AND start < :stop AND start + length(data) <= :stop"
        await self._fetch_for(key, f"DELETE FROM output WHERE {_IS_KEY_SQL} AND {within}", begin=begin, stop=end)

    async def rekey(self, key: ExecutionKey, job: str, begin: int, end: int) -> bool:
        statement = f"UPDATE output SET job = :target WHERE {_IS_KEY_SQL} AND start >= :begin AND start < :stop"
        await self._fetch_for(key, statement, target=job, begin=begin, stop=end)
        return True

    async def read_tails(self, lengths: Mapping[ExecutionKey, int]) -> dict[ExecutionKey, tuple[int, list[Piece]]]:
        columns = "output.job, output.grp, output.attempt, output.node, start, data"
        sizes = {key: extent.end for key, extent in (await self.last_extents(lengths)).items()}
        if not sizes:
            return {}
        wanted = [(*key, size - lengths[key]) for key, size in sizes.items()]
        in_tail = f" WHERE start >= {_TAIL_START_SQL}"
        rows = await self._look_up(columns, "output", {**KEY_COLUMNS, "begin_at": int}, wanted, in_tail)
        return {key: (sizes[key], pieces) for key, pieces in group_by_output(rows).items()}

    async def measure_outputs(self, after: str) -> dict[str, int]:
        rows = await self._sql.fetch(_sum_pieces_sql("job", "job > :after"), after=after)
        return {column_text(job): int(size) for job, size in rows}

    async def oldest_outputs(self, job: str, since: int) -> list[tuple[ExecutionKey, int]]:
        statement = _sum_pieces_sql(_KEY_LIST_SQL, "job = :job AND grp >= :since")
        return [(_key_from_row(row), int(row[4])) for row in await self._sql.fetch(statement, job=job, since=since)]

    # ---- counters, merge limits and statistics

    async def daily_counts(self, first: str, last: str) -> list[DayCount]:
        statement = "SELECT date, success, failed FROM day WHERE date BETWEEN :first AND :last"
        rows = await self._sql.fetch(statement, first=first, last=last)
        return [DayCount(column_text(date), success, failed) for date, success, failed in rows]

    async def clear_daily_counts(self) -> None:
        await self._sql.fetch("DELETE FROM day")

    async def count_ended(
        self, jobs: frozenset[str], since: TimeNs, until: TimeNs
    ) -> list[tuple[TimeNs, ExecutionState, int]]:
        in_jobs, names = self._sql.one_of("job", jobs)
        select = f"SELECT min(ended), state, count(*) FROM execution{self._sql.hint('by_age')}"
        conditions = f"{in_jobs} AND {in_states(ENDED_STATES)} AND ended BETWEEN :since AND :until"
        statement = f"{select} WHERE {conditions} GROUP BY ended - ended % {DAY}, state"
        rows = await self._sql.fetch(statement, **names, since=since, until=until)
        return [(time, ExecutionState(column_text(state)), number) for time, state, number in rows]

    async def merge_limits(self, jobs: Collection[str]) -> dict[str, int]:
        rows = await self._look_up("job.job, folded", "job", {"job": str}, [(job,) for job in jobs])
        return {column_text(job): folded for job, folded in rows}

    async def set_merge_limit(self, job: str, run_id: int) -> None:
        await self._sql.upsert("job", _JOB_COLUMNS, ("job",), [(job, run_id)])

    async def drop_merge_limits(self, jobs: Iterable[str]) -> None:
        statement = "DELETE FROM job WHERE job = :job AND NOT EXISTS (SELECT 1 FROM execution WHERE job = :job)"
        for job in jobs:
            await self._sql.fetch(statement, job=job)

    async def get_statistics(self, jobs: Collection[str]) -> list[JobStatistics]:
        rows = await self._look_up("record", "figures", {"job": str}, [(job,) for job in jobs])
        return [_decode_statistics(row[0]) for row in rows]

    async def list_statistics(self, after: str, limit: int) -> list[JobStatistics]:
        statement = "SELECT record FROM figures WHERE job > :after ORDER BY job LIMIT :limit"
        return [_decode_statistics(row[0]) for row in await self._sql.fetch(statement, after=after, limit=limit)]

    async def put_statistics(self, statistics: Sequence[JobStatistics]) -> None:
        rows = [(record.job, _encode_statistics(record)) for record in statistics]
        await self._sql.upsert("figures", _STATISTICS_COLUMNS, ("job",), rows)

    async def remove_statistics(self, job: str) -> None:
        await self._sql.delete("figures", {"job": str}, [(job,)])

    # ---- retention

    async def next_job(self, after: str) -> str | None:
        rows = await self._sql.fetch("SELECT job FROM execution WHERE job > :after ORDER BY job LIMIT 1", after=after)
        return column_text(rows[0][0]) if rows else None

    async def nth_run_id(self, job: str, states: States, number: int) -> int | None:
        if ExecutionState.SUCCESS in states:
            where = f"job = :job AND {in_states(states)}"
            select = f"SELECT DISTINCT grp FROM execution{self._sql.hint(None)} WHERE {where}"
        else:  # most jobs have few failures
            of_job = f"SELECT DISTINCT grp FROM execution{self._sql.hint('by_job_state')} WHERE job = :job"
            select = " UNION ".join(f"{of_job} AND state = '{state}'" for state in states)
        rows = await self._sql.fetch(f"{select} ORDER BY grp DESC LIMIT 1 OFFSET :number", job=job, number=number)
        return rows[0][0] if rows else None

    async def oldest_keys(self, job: str, states: States | None, until: int, limit: int) -> list[ExecutionKey]:
        oldest = "grp <= :until ORDER BY grp LIMIT :limit"
        if states is None:
            statement = f"SELECT {_KEY_LIST_SQL} FROM execution WHERE job = :job AND {oldest}"
        else:
            statement = self._keys_by_state_sql("by_job_state", states, oldest)
        rows = await self._sql.fetch(statement, job=job, until=until, limit=limit)
        return sorted(map(_key_from_row, rows), key=lambda key: key.run_id)[:limit]

    async def keys_ended_before(self, job: str, states: States, before: TimeNs, limit: int) -> list[ExecutionKey]:
        statement = self._keys_by_state_sql("by_age", states, "ended < :before ORDER BY ended LIMIT :limit")
        rows = await self._sql.fetch(statement, job=job, before=before, limit=limit)
        return [_key_from_row(row) for row in rows[:limit]]

    def _keys_by_state_sql(self, index: str, states: States, rest: str) -> str:
        """Return the statement that lists keys of a job's executions in each of `states`. `rest` ends each select."""
        select = f"SELECT {_KEY_LIST_SQL} FROM execution{self._sql.hint(index)} WHERE job = :job"
        return " UNION ALL ".join(
            f"SELECT * FROM ({select} AND state = '{state}' AND {rest}) AS s{n}" for n, state in enumerate(states)
        )

    async def first_end(self, job: str, states: States) -> TimeNs | None:
        select = f"SELECT min(ended) FROM execution{self._sql.hint('by_age')} WHERE job = :job"
        statement = " UNION ALL ".join(f"{select} AND state = '{state}' AND ended IS NOT NULL" for state in states)
        rows = await self._sql.fetch(statement, job=job)
        return min((row[0] for row in rows if row[0] is not None), default=None)

    async def newest_run_over_size(self, job: str, size: int, limit: int) -> int | None:
        statement = (
            "SELECT max(grp) FROM (SELECT grp, total, max(grp) OVER () AS newest FROM "
            "(SELECT grp, sum(kept) OVER (ORDER BY grp DESC) AS total FROM "
            f"(SELECT grp, CASE WHEN size < :most THEN size ELSE :most END + {_ARCHIVE_SIZE_SQL} AS kept "
            "FROM execution WHERE job = :job) AS sized WHERE kept > 0) AS summed) AS numbered "
            "WHERE total > :size AND grp < newest"
        )
        return (await self._sql.fetch(statement, job=job, size=size, most=limit))[0][0]

    async def unmerged_run_ids(self, job: str, above: int) -> list[int]:
        select = f"SELECT grp FROM execution{self._sql.hint('by_job_state')} WHERE job = :job AND grp > :above"
        statement = " UNION ALL ".join(f"{select} AND state = '{state}'" for state in NOT_RUN_STATES)
        return sorted({row[0] for row in await self._sql.fetch(statement, job=job, above=above)})


def _sum_pieces_sql(columns: str, condition: str) -> str:
    return (
        f"SELECT {columns}, sum(length(data)) FROM output WHERE {condition} "
        f"AND length(data) >= {MIN_DROPPED_PIECE_BYTES} GROUP BY {columns} ORDER BY {columns} LIMIT {MEASURED_ROWS}"
    )


def execution_rows(executions: Iterable[Execution]) -> list[tuple[Any, ...]]:
    return [(*e.key, e.state.value, end_time(e), e.output_size, _encode(e)) for e in executions]


def piece_rows(pieces: Iterable[tuple[ExecutionKey, int, bytes]]) -> list[tuple[Any, ...]]:
    """Return the rows of the table `output`."""
    return [(*key, start, data) for key, start, data in pieces]


def _position_after_run(run_id: int) -> PagePosition:
    """Return the position after all executions in `run_id`."""
    return PagePosition(run_id, -1, "", "")


def _key_from_row(row: Sequence[Any]) -> ExecutionKey:
    return ExecutionKey(column_text(row[0]), row[1], row[2], column_text(row[3]))


def group_by_output(rows: Rows) -> dict[ExecutionKey, list[Piece]]:
    """Group pieces by output, in order."""
    found: dict[ExecutionKey, list[Piece]] = {}
    for row in rows:
        found.setdefault(_key_from_row(row), []).append((row[4], bytes(row[5])))
    for pieces in found.values():
        pieces.sort()
    return found


def _matches_nothing(query: ExecutionQuery) -> bool:
    """Return whether nothing can match. Some databases reject a NUL in a text, even in a condition."""
    impossible = frozenset() in (query.states, query.jobs)
    return impossible or "\0" in f"{query.job}{query.node}"
