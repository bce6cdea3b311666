"""A history's tables in a database that speaks SQL."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Any, Final

import msgspec

from dkronpy.core.model.runs.execution import Execution, State
from dkronpy.core.model.runs.figures import JobFigures
from dkronpy.core.values.units import DAY
from dkronpy.storage.history.contract import DayCount, Position
from dkronpy.storage.history.rules import ENDED, IDLE, bounds, ended, newest_first
from dkronpy.storage.history.sql.statements import POSITION, Columns, SqlAuditLog, count_statement, page_statements
from dkronpy.storage.history.tables import DayChange, Extent, Key, Piece, Tables
from dkronpy.storage.history.text import Needle

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from dkronpy.storage.history.contract import Query
    from dkronpy.storage.history.sql.statements import Parameters, Rows, Span, SqlConnection

KEY: Final[Columns] = {"job": str, "grp": int, "attempt": int, "node": str}
EXECUTION: Final[Columns] = {**KEY, "state": str, "ended": int, "size": int, "record": bytes}
EXTERNAL_RUN: Final[Columns] = {**KEY, "id": str}
"""The ids that runs have in the system that ran them. Most runs have none, and no row."""
OUTPUT: Final[Columns] = {**KEY, "start": int, "data": bytes}
_DAY: Final[Columns] = {"date": str, "success": int, "failed": int}
_JOB: Final[Columns] = {"job": str, "folded": int}
_FIGURES: Final[Columns] = {"job": str, "record": bytes}

_KEY_COLUMNS: Final = ", ".join(KEY)
_KEY_IS: Final = " AND ".join(f"{column} = :{column}" for column in KEY)
_EXAMINED: Final = 2000
"""Executions whose output one search examines."""
_SPANS: Final = 100
"""Spans of groups in which one search examines executions."""
_SMALL: Final = 32_768
"""Bytes up to which the database searches a piece itself: `_EXAMINED` of them take it little time."""

_encode: Final = msgspec.json.Encoder().encode
_decode: Final = msgspec.json.Decoder(Execution).decode
_pack_figures: Final = msgspec.msgpack.Encoder().encode
_unpack_figures: Final = msgspec.msgpack.Decoder(JobFigures).decode


def same_key(table: str, other: str = "wanted") -> str:
    """Return the condition that two tables have the same key."""
    return " AND ".join(f"{table}.{column} = {other}.{column}" for column in KEY)


_LAST_START: Final = f"(SELECT max(last.start) FROM output AS last WHERE {same_key('last')})"
# Pieces do not overlap. So of those that begin at or before a place, only the last one can reach beyond it.
_WITHIN: Final = (
    f"FROM output WHERE {_KEY_IS} AND start < :stop "
    f"AND start >= coalesce((SELECT max(start) FROM output WHERE {_KEY_IS} AND start <= :begin), 0) ORDER BY start"
)
_TAIL_START: Final = (
    f"coalesce((SELECT max(last.start) FROM output AS last WHERE {same_key('last')} "
    "AND last.start <= wanted.begin_at), 0)"
)


class SqlTables(Tables):
    def __init__(self, sql: SqlConnection) -> None:
        self._sql = sql
        self.acts = SqlAuditLog(sql)

    async def _look_up(
        self, columns: str, table: str, wanted: Columns, rows: Collection[Sequence[Any]], where: str = ""
    ) -> Rows:
        """Select `columns` from the rows of `table` that match one of `rows` in their key. Columns of `wanted` that are
        not part of the key are only for `where`."""
        source, parameters = self._sql.wanted(wanted, list(rows))
        same = " AND ".join(f"{table}.{column} = wanted.{column}" for column in wanted if column in KEY)
        return await self._sql.fetch(
            f"SELECT {columns} FROM {source} {self._sql.join} {table} ON {same}{where}", **parameters
        )

    # ---- executions

    async def executions(self, keys: Collection[Key]) -> dict[Key, Execution]:
        if not keys:
            return {}
        executions = [_decode(row[0]) for row in await self._look_up("record", "execution", KEY, keys)]
        return {execution.key: execution for execution in executions}

    async def find(self, external_id: str) -> list[Execution]:
        if "\0" in external_id:  # some databases reject it
            return []
        rows = await self._sql.fetch(
            f"SELECT record FROM external_run {self._sql.join} execution ON {same_key('execution', 'external_run')} "
            "WHERE external_run.id = :id",
            id=external_id,
        )
        return [execution for row in rows if (execution := _decode(row[0])).reported == external_id]

    async def put(self, executions: Sequence[Execution], days: Sequence[DayChange] = ()) -> None:
        added: Counter[tuple[str, int]] = Counter()
        for _, date, success, failed in days:
            added[date, 0] += success
            added[date, 1] += failed
        dates = sorted({date for date, _ in added if added[date, 0] or added[date, 1]})
        if dates:
            rows = [(date, added[date, 0], added[date, 1]) for date in dates]
            await self._sql.upsert("day", _DAY, ("date",), rows, add=True)
        if executions:
            await self._sql.upsert("execution", EXECUTION, tuple(KEY), execution_rows(executions))
            await self._put_external(executions)

    async def _put_external(self, executions: Iterable[Execution]) -> None:
        rows = [(*execution.key, execution.reported) for execution in executions if execution.reported]
        if rows:
            await self._sql.upsert("external_run", EXTERNAL_RUN, tuple(KEY), rows)

    async def remove(self, keys: Sequence[Key]) -> None:
        if keys:
            await self._sql.delete("output", KEY, keys)
            await self._sql.delete("execution", KEY, keys)
            columns = ", ".join(f"external_run.{column}" for column in KEY)
            if external := await self._look_up(columns, "external_run", KEY, keys):
                await self._sql.delete("external_run", KEY, [_key(row) for row in external])

    async def page(self, query: Query, after: Position | None, limit: int) -> list[Execution]:
        page: list[Execution] = []
        if _matches_nothing(query):
            return page
        if query.jobs is not None:
            return await self._page_of_some(query, after, limit)
        for statement, parameters in page_statements(self._sql, query, after):
            if len(page) < limit:
                rows = await self._sql.fetch(statement, **parameters, limit=limit - len(page))
                page += [_decode(row[-1]) for row in rows]
        return page

    async def _page_of_some(self, query: Query, after: Position | None, limit: int) -> list[Execution]:
        """Pick the runs of some jobs in an index, and only then read their records: there may be many others between
        them."""
        found: list[Execution] = []
        for page, parameters in page_statements(self._sql, query, after, POSITION):
            if len(found) < limit:
                rows = await self._sql.fetch(
                    f"WITH seen AS ({page}) SELECT record FROM seen {self._sql.join} execution "
                    f"ON {same_key('execution', 'seen')}",
                    **parameters,
                    limit=limit - len(found),
                )
                found += sorted((_decode(row[0]) for row in rows), key=newest_first)
        return found

    async def suspects(
        self, query: Query, text: Needle, after: Position | None
    ) -> tuple[list[Execution], Position | None]:
        """Search in the database, because most outputs are one small piece. Longer outputs are always returned: the
        caller joins their pieces and searches them."""
        suspects: list[Execution] = []
        if _matches_nothing(query):
            return suspects, None
        since, until = bounds(query)
        spans, rest = [(since, until)], None
        if after is not None:  # most searches end among the first executions, without the index
            until = min(until, after.group)
            spans, rest = await self.spans(text, since, until)
        examined = 0
        for number, (first, last) in enumerate(spans):
            if number == _SPANS:
                return suspects, await self._before_next(query, last)
            part = msgspec.structs.replace(query, group=None, since=first, until=last)
            for page, parameters in page_statements(self._sql, part, after, POSITION):
                more, count, ending = await self._examine(page, parameters, text, _EXAMINED - examined)
                suspects += more
                examined += count
                if examined == _EXAMINED:
                    return suspects, ending
        return suspects, None if rest is None else await self._before_next(query, rest)

    async def _before_next(self, query: Query, until: int) -> Position | None:
        """Return the position before the next executions that match, in groups <= `until`; None if there are none. A
        cursor with `until` itself would tell when another job has run."""
        page = await self.page(query, _below(until + 1), 1)
        return _below(page[0].group + 1) if page else None

    async def spans(self, text: Needle, since: int, until: int) -> tuple[list[Span], int | None]:
        """Return spans of groups in [since, until], newest first. They hold every run whose output may contain `text`,
        or only those above the second value, if that is not None."""
        del text
        return [(since, until)], None

    async def _examine(
        self, page: str, parameters: Parameters, text: Needle, limit: int
    ) -> tuple[list[Execution], int, Position | None]:
        """Return the executions on a page whose output may contain `text`, how many the page has, and its last one."""
        contains = self._sql.contains_any_case if text.any_case else self._sql.contains
        suspicious = f"start > 0 OR length(data) > {_SMALL} OR {contains}"
        rows = await self._sql.fetch(
            f"WITH seen AS ({page}) SELECT 0 AS examined, seen.grp, seen.attempt, seen.node, seen.job, record "
            f"FROM seen {self._sql.join} execution ON {same_key('execution', 'seen')} WHERE "
            f"(SELECT max(CASE WHEN {suspicious} THEN 1 ELSE 0 END) FROM output "
            f"WHERE {same_key('output', 'seen')}) = 1 "
            f"UNION ALL SELECT (SELECT count(*) FROM seen), {POSITION}, NULL FROM "
            "(SELECT * FROM seen ORDER BY grp, attempt, node DESC, job DESC LIMIT 1) AS ending",
            **parameters,
            limit=limit,
            text=self._sql.searchable(text),
        )
        examined = sorted((_decode(row[5]) for row in rows if not row[0]), key=newest_first)
        for count, group, attempt, node, job, _ in rows:
            if count:
                return examined, count, Position(group, attempt, _text(node), _text(job))
        return examined, 0, None

    async def count(self, query: Query) -> int:
        if _matches_nothing(query):
            return 0
        statement, parameters = count_statement(self._sql, query)
        return (await self._sql.fetch(statement, **parameters))[0][0]

    async def neighbours(self, job: str, group: int) -> list[Execution]:
        neighbours: list[Execution] = []
        for condition in (
            "< :grp ORDER BY grp DESC, attempt DESC, node LIMIT 1",
            "= :grp LIMIT 1",
            "> :grp ORDER BY grp, attempt, node DESC LIMIT 1",
        ):
            rows = await self._sql.fetch(
                f"SELECT record FROM execution WHERE job = :job AND grp {condition}", job=job, grp=group
            )
            neighbours += [_decode(row[0]) for row in rows]
        return neighbours

    async def previous(self, job: str, state: State, group: int) -> Execution | None:
        rows = await self._sql.fetch(
            f"SELECT record FROM execution{self._sql.hint('by_job_state')} WHERE job = :job AND state = '{state}' "
            "AND grp < :grp ORDER BY grp DESC LIMIT 1",
            job=job,
            grp=group,
        )
        return _decode(rows[0][0]) if rows else None

    # ---- output

    async def last_pieces(self, keys: Collection[Key]) -> dict[Key, Extent]:
        columns = "output.job, output.grp, output.attempt, output.node, start, length(data)"
        rows = await self._look_up(columns, "output", KEY, keys, f" AND output.start = {_LAST_START}")
        return {_key(row): Extent(row[4], row[5]) for row in rows}

    async def extents(self, key: Key, begin: int, end: int) -> list[Extent]:
        rows = await self._sql.fetch(f"SELECT start, length(data) {_WITHIN}", **_named(key), begin=begin, stop=end)
        return [Extent(*row) for row in rows]

    async def pieces(self, key: Key, begin: int, end: int) -> list[Piece]:
        rows = await self._sql.fetch(f"SELECT start, data {_WITHIN}", **_named(key), begin=begin, stop=end)
        return [(start, bytes(data)) for start, data in rows]

    async def next_start(self, key: Key, place: int) -> int:
        statement = f"SELECT min(start) FROM output WHERE {_KEY_IS} AND start > :start"
        return (await self._sql.fetch(statement, **_named(key), start=place))[0][0]

    async def append(self, key: Key, start: int, data: bytes) -> None:
        statement = f"UPDATE output SET data = {self._sql.appended} WHERE {_KEY_IS} AND start = :start"
        await self._sql.fetch(statement, **_named(key), start=start, data=data)

    async def insert_pieces(self, pieces: Sequence[tuple[Key, int, bytes]]) -> None:
        await self._sql.upsert("output", OUTPUT, (*KEY, "start"), piece_rows(pieces))

    async def trim(self, key: Key, kept_from: int) -> None:
        statement = f"DELETE FROM output WHERE {_KEY_IS} AND start < :kept AND start + length(data) <= :kept"
        await self._sql.fetch(statement, **_named(key), kept=kept_from)

    async def tails(self, lengths: Mapping[Key, int]) -> dict[Key, tuple[int, list[Piece]]]:
        columns = "output.job, output.grp, output.attempt, output.node, start, data"
        sizes = {key: sum(extent) for key, extent in (await self.last_pieces(lengths)).items()}
        if not sizes:
            return {}
        wanted = [(*key, size - lengths[key]) for key, size in sizes.items()]
        rows = await self._look_up(
            columns, "output", {**KEY, "begin_at": int}, wanted, f" WHERE start >= {_TAIL_START}"
        )
        return {key: (sizes[key], pieces) for key, pieces in by_output(rows).items()}

    # ---- counters, merge limits and figures

    async def days(self, first: str, last: str) -> list[DayCount]:
        statement = "SELECT date, success, failed FROM day WHERE date BETWEEN :first AND :last"
        rows = await self._sql.fetch(statement, first=first, last=last)
        return [DayCount(_text(date), success, failed) for date, success, failed in rows]

    async def ends(self, jobs: frozenset[str], since: int, until: int) -> list[tuple[int, State, int]]:
        among, names = self._sql.one_of("job", jobs)
        states = ", ".join(f"'{state}'" for state in ENDED)
        rows = await self._sql.fetch(
            f"SELECT min(ended), state, count(*) FROM execution{self._sql.hint('by_age')} WHERE {among} "
            f"AND state IN ({states}) AND ended BETWEEN :since AND :until GROUP BY ended - ended % {DAY}, state",
            **names,
            since=since,
            until=until,
        )
        return [(time, State(_text(state)), number) for time, state, number in rows]

    async def merge_limits(self, jobs: Collection[str]) -> dict[str, int]:
        rows = await self._look_up("job.job, folded", "job", {"job": str}, [(job,) for job in jobs])
        return {_text(job): folded for job, folded in rows}

    async def set_merge_limit(self, job: str, group: int) -> None:
        await self._sql.upsert("job", _JOB, ("job",), [(job, group)])

    async def drop_merge_limits(self, jobs: Iterable[str]) -> None:
        for job in jobs:
            await self._sql.fetch(
                "DELETE FROM job WHERE job = :job AND NOT EXISTS (SELECT 1 FROM execution WHERE job = :job)", job=job
            )

    async def figures_of(self, jobs: Collection[str]) -> list[JobFigures]:
        rows = await self._look_up("record", "figures", {"job": str}, [(job,) for job in jobs])
        return [_unpack_figures(row[0]) for row in rows]

    async def figures_after(self, after: str, limit: int) -> list[JobFigures]:
        statement = "SELECT record FROM figures WHERE job > :after ORDER BY job LIMIT :limit"
        return [_unpack_figures(row[0]) for row in await self._sql.fetch(statement, after=after, limit=limit)]

    async def put_figures(self, figures: Sequence[JobFigures]) -> None:
        await self._sql.upsert("figures", _FIGURES, ("job",), [(of.job, _pack_figures(of)) for of in figures])

    async def remove_figures(self, job: str) -> None:
        await self._sql.delete("figures", {"job": str}, [(job,)])

    # ---- retention

    async def next_job(self, after: str) -> str | None:
        rows = await self._sql.fetch("SELECT job FROM execution WHERE job > :after ORDER BY job LIMIT 1", after=after)
        return _text(rows[0][0]) if rows else None

    async def nth_group(self, job: str, states: Collection[State], number: int) -> int | None:
        listed = ", ".join(f"'{state}'" for state in states)
        rows = await self._sql.fetch(
            f"SELECT DISTINCT grp FROM execution{self._sql.hint(None)} WHERE job = :job "
            f"AND state IN ({listed}) ORDER BY grp DESC LIMIT 1 OFFSET :number",
            job=job,
            number=number,
        )
        return rows[0][0] if rows else None

    async def oldest(self, job: str, states: Collection[State] | None, until: int, limit: int) -> list[Key]:
        oldest = "grp <= :until ORDER BY grp LIMIT :limit"
        if states is None:
            statement = f"SELECT {_KEY_COLUMNS} FROM execution WHERE job = :job AND {oldest}"
        else:
            statement = self._keys_in("by_job_state", states, oldest)
        rows = await self._sql.fetch(statement, job=job, until=until, limit=limit)
        return sorted(map(_key, rows), key=lambda key: key[1])[:limit]

    async def ended_before(self, job: str, states: Collection[State], before: int, limit: int) -> list[Key]:
        statement = self._keys_in("by_age", states, "ended < :before ORDER BY ended LIMIT :limit")
        rows = await self._sql.fetch(statement, job=job, before=before, limit=limit)
        return [_key(row) for row in rows[:limit]]

    def _keys_in(self, index: str, states: Collection[State], rest: str) -> str:
        """Return the statement that lists keys of a job's executions in each of `states`. `rest` ends each select."""
        select = f"SELECT {_KEY_COLUMNS} FROM execution{self._sql.hint(index)} WHERE job = :job"
        return " UNION ALL ".join(
            f"SELECT * FROM ({select} AND state = '{state}' AND {rest}) AS s{n}" for n, state in enumerate(states)
        )

    async def first_end(self, job: str, states: Collection[State]) -> int | None:
        select = f"SELECT min(ended) FROM execution{self._sql.hint('by_age')} WHERE job = :job"
        statement = " UNION ALL ".join(f"{select} AND state = '{state}' AND ended IS NOT NULL" for state in states)
        rows = await self._sql.fetch(statement, job=job)
        return min((row[0] for row in rows if row[0] is not None), default=None)

    async def over_size(self, job: str, size: int, limit: int) -> int | None:
        rows = await self._sql.fetch(
            "SELECT max(grp) FROM (SELECT grp, total, max(grp) OVER () AS newest FROM "
            "(SELECT grp, sum(CASE WHEN size < :most THEN size ELSE :most END) OVER (ORDER BY grp DESC) AS total "
            "FROM execution WHERE job = :job AND size > 0) AS summed) AS numbered "
            "WHERE total > :size AND grp < newest",
            job=job,
            size=size,
            most=limit,
        )
        return rows[0][0]

    async def unmerged_groups(self, job: str, above: int) -> list[int]:
        select = f"SELECT grp FROM execution{self._sql.hint('by_job_state')} WHERE job = :job AND grp > :above"
        statement = " UNION ALL ".join(f"{select} AND state = '{state}'" for state in IDLE)
        return sorted({row[0] for row in await self._sql.fetch(statement, job=job, above=above)})


def execution_rows(executions: Iterable[Execution]) -> list[tuple[Any, ...]]:
    """Return the rows of the table `execution`."""
    return [(*e.key, e.state.value, ended(e), e.output_size, _encode(e)) for e in executions]


def piece_rows(pieces: Iterable[tuple[Key, int, bytes]]) -> list[tuple[Any, ...]]:
    """Return the rows of the table `output`."""
    return [(*key, start, data) for key, start, data in pieces]


def _below(group: int) -> Position:
    """Return the position after all executions in `group`."""
    return Position(group, -1, "", "")


def _named(key: Key) -> Parameters:
    return dict(zip(KEY, key, strict=True))


def _text(value: str | bytes) -> str:
    """Return a column's text. MySQL stores texts as bytes."""
    return value if isinstance(value, str) else value.decode()


def _key(row: Sequence[Any]) -> Key:
    return _text(row[0]), row[1], row[2], _text(row[3])


def by_output(rows: Rows) -> dict[Key, list[Piece]]:
    """Group pieces by output, in order."""
    found: dict[Key, list[Piece]] = {}
    for row in rows:
        found.setdefault(_key(row), []).append((row[4], bytes(row[5])))
    for pieces in found.values():
        pieces.sort()
    return found


def _matches_nothing(query: Query) -> bool:
    """Whether nothing can match. Some databases reject a NUL in a text, even in a condition."""
    impossible = frozenset() in (query.states, query.jobs)
    return impossible or "\0" in f"{query.job}{query.node}"
