"""Builds the SQL that the history uses in all dialects: for the audit log, pages of executions and text searches. The
column `grp` is an execution's group, which is the id of its run and also a time."""

import re
from abc import ABC, abstractmethod
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any, ClassVar, Final

import msgspec

from dkronpy.core.model.auth.audit import AuditAction, AuditEvent
from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.storage.history.contract import AuditEventWithId, AuditLog, AuditQuery, ExecutionQuery, PagePosition
from dkronpy.storage.history.rules import ENDED_STATES, run_id_bounds, split_by_job
from dkronpy.storage.history.text import ESCAPE, Needle, remove_colours

# ---- A connection to an SQL database, and the differences in its dialect.

Parameters = dict[str, Any]
Columns = Mapping[str, type[int] | type[str] | type[bytes]]
"""A table's columns, in order, and their types."""
Rows = Sequence[Sequence[Any]]

PARAMETER_PATTERN: Final = re.compile(r":([a-z_]+\d*)")
"""Matches a parameter in a statement, such as `:job`."""


class SqlConnection(ABC):
    """A connection together with its SQL dialect. The defaults suit SQLite and PostgreSQL."""

    join: ClassVar = "JOIN"
    """The kind of join that looks up a table's rows for each row on the left side, instead of scanning the table."""
    merges_ranges: ClassVar = False
    """Whether the database merges a union of ordered ranges without reading them to the end."""
    on_conflict = "ON CONFLICT ({key}) DO UPDATE SET"
    new_value = "excluded.{column}"
    """In an upsert, the value that was to be inserted."""
    contains: ClassVar[str]
    """The condition that the column `data` contains the bytes `:text`."""
    contains_any_case: ClassVar[str]
    """The condition that `data`, in any case, contains the lower-case bytes `:text`."""
    appended: ClassVar = "data || :data"
    """The bytes of the column `data` followed by `:data`."""

    def hint(self, index: str | None) -> str:
        """Return what to add to a table's name to force the use of `index` (None: the primary key)."""
        return ""

    def searchable_part(self, text: Needle) -> bytes:
        """Return as much of a text as the database can search for."""
        return text.searchable_part

    def unusual_condition(self, query: ExecutionQuery) -> str:
        """Return the condition that finds the query's hints in the index `unusual`, if it has them."""
        return ""

    @abstractmethod
    async def fetch(self, statement: str, /, **parameters: Any) -> Rows:
        """Execute a statement with a value for each `:name` in it, and return its rows."""

    @abstractmethod
    def inline_table(self, columns: Columns, rows: Rows) -> tuple[str, Parameters]:
        """Return the SQL and the parameters of an inline table of `rows` for a FROM clause. Its alias is `wanted`."""

    @abstractmethod
    def one_of(self, column: str, values: Collection[str]) -> tuple[str, Parameters]:
        """Return the SQL condition, with its parameters, that a column has one of up to thousands of `values`."""

    @abstractmethod
    async def insert(self, table: str, columns: Columns, rows: Rows, conflict_clause: str) -> None:
        """Insert rows. `conflict_clause` says what happens to rows whose key exists."""

    @abstractmethod
    async def delete(self, table: str, columns: Columns, rows: Rows) -> None:
        """Delete the rows that have these values in `columns`."""

    async def upsert(self, table: str, columns: Columns, key: Sequence[str], rows: Rows, *, add: bool = False) -> None:
        """Insert rows. Where the key exists, replace the other columns, or add to them."""
        changes: list[str] = []
        for column in columns:
            if column not in key:
                value = self.new_value.format(column=column)
                changes.append(f"{column} = {table}.{column} + {value}" if add else f"{column} = {value}")
        conflict_clause = f"{self.on_conflict.format(key=', '.join(key))} {', '.join(changes)}"
        await self.insert(table, columns, rows, conflict_clause)


class RowByRowConnection(SqlConnection):
    """Inserts with one statement that is executed for each row."""

    placeholder: ClassVar = "?"

    @abstractmethod
    async def execute_many(self, statement: str, rows: Rows) -> None:
        """Execute a statement for each row, whose values take the place of its placeholders."""

    async def insert(self, table: str, columns: Columns, rows: Rows, conflict_clause: str) -> None:
        values = ", ".join([self.placeholder] * len(columns))
        await self.execute_many(f"INSERT INTO {table} ({', '.join(columns)}) VALUES ({values}) {conflict_clause}", rows)


# ---- The audit log, in the table `act`.

_AUDIT_TEXT_COLUMNS: Final = ("id", "who", "action", "kind", "name", "origin")
_AUDIT_COLUMNS: Final[Columns] = {**dict.fromkeys(_AUDIT_TEXT_COLUMNS, str), "record": bytes}
_MAX_INDEXED_CHARS: Final = 250
"""The searchable columns are cut to this length. The column `record` has the whole event."""
_MAX_PRUNED_EVENTS: Final = 25_000
"""More than one-time jobs can add between two calls."""

_encode: Final = msgspec.json.Encoder().encode
_decode: Final = msgspec.json.Decoder(AuditEvent).decode


class SqlAuditLog(AuditLog):
    def __init__(self, sql: SqlConnection) -> None:
        self._sql = sql

    async def write(self, events: Mapping[str, AuditEvent]) -> None:
        rows = [
            (id, *map(_to_indexable, (event.by, event.action, event.kind, event.name, event.origin)), _encode(event))
            for id, event in events.items()
        ]
        await self._sql.upsert("act", _AUDIT_COLUMNS, ("id",), rows)

    async def list_newest(self, query: AuditQuery, limit: int) -> Sequence[AuditEventWithId]:
        conditions = ["id >= :since"]
        parameters = dict[str, Any](since=query.since, limit=limit)
        if query.before:
            conditions.append("id < :before")
            parameters["before"] = query.before
        exact_columns = {"who": query.by, "action": query.action, "kind": query.kind, "origin": query.origin}
        for column, value in exact_columns.items():
            if value:
                conditions.append(f"{column} = :{column}")
                parameters[column] = _to_indexable(value)
        if query.names:
            names = {f"name{n}": _to_indexable(name) for n, name in enumerate(query.names)}
            conditions.append(f"name IN ({', '.join(f':{name}' for name in names)})")
            parameters |= names
        if query.allowed is not None:
            conditions.append(f"action {'<>' if query.allowed else '='} '{AuditAction.REFUSED}'")
        statement = f"SELECT id, record FROM act WHERE {' AND '.join(conditions)} ORDER BY id DESC LIMIT :limit"
        rows = await self._sql.fetch(statement, **parameters)
        return [(column_text(id), _decode(record)) for id, record in rows]

    async def prune(self, before: str) -> None:
        statement = "SELECT id FROM act WHERE id < :before ORDER BY id LIMIT :limit"
        rows = await self._sql.fetch(statement, before=before, limit=_MAX_PRUNED_EVENTS)
        if rows:
            await self._sql.fetch("DELETE FROM act WHERE id <= :last", last=column_text(rows[-1][0]))


def _to_indexable(text: str) -> str:
    """Return a text that every database accepts in an indexed column: short and without NUL."""
    return text.replace("\0", "")[:_MAX_INDEXED_CHARS]


def column_text(value: str | bytes) -> str:
    """Return a column's value as text. MySQL stores texts as bytes."""
    return value.decode() if isinstance(value, bytes) else value


# ---- SQL that lists executions in pages, and counts them.

Statement = tuple[str, Parameters]

POSITION_SQL = "grp, attempt, node, job"
_ORDER_SQL = "ORDER BY grp DESC, attempt DESC, node, job"


def page_statements(
    sql: SqlConnection, query: ExecutionQuery, after: PagePosition | None, columns: str
) -> Iterator[Statement]:
    """Yield statements whose rows, one statement after the other, are the executions after a position in the query's
    order. The caller must add the parameter `:limit`.

    The order mixes directions, so the rows after a position are not one range of an index. They are a sequence of
    ranges that share fewer and fewer leading columns with the position, and each gets its own statement.
    """
    since, until = run_id_bounds(query)
    if after is not None and since <= after.run_id <= until:
        same = {"grp": after.run_id, "attempt": after.attempt}
        node = {"after_node": after.node}
        if query.job is None:
            later_job = "grp = :grp AND attempt = :attempt AND node = :after_node AND job > :after_job"
            yield _range_statement(sql, query, columns, later_job, {**same, **node, "after_job": after.job})
        if query.node is None:
            later_node = "grp = :grp AND attempt = :attempt AND node > :after_node"
            yield _range_statement(sql, query, columns, later_node, same | node)
        yield _range_statement(sql, query, columns, "grp = :grp AND attempt < :attempt", same)
    if after is not None:
        until = min(until, after.run_id - 1)
    if since <= until:
        yield _range_statement(sql, query, columns, "grp BETWEEN :since AND :until", {"since": since, "until": until})


def count_statement(sql: SqlConnection, query: ExecutionQuery) -> Statement:
    """Return the statement that counts the matching executions, in an index that holds no records."""
    conditions, parameters = _name_conditions(sql, query)
    index = sql.hint(_choose_index(split_by_job(query)[0]) or "by_job_state")
    states = query.states
    ranged = query.run_id is not None or query.since is not None or query.until is not None
    if ranged:
        conditions.append("grp BETWEEN :since AND :until")
        parameters["since"], parameters["until"] = run_id_bounds(query)
    if states is None and (ranged or query.jobs is not None):
        states = frozenset(ExecutionState)  # in the index, the state comes before the group
    if states is not None:
        conditions.append(in_states(states))
    if not conditions:
        return "SELECT count(*) FROM execution", parameters
    return f"SELECT count(*) FROM execution{index} WHERE {' AND '.join(conditions)}", parameters


def _name_conditions(sql: SqlConnection, query: ExecutionQuery, number: int = 0) -> tuple[list[str], Parameters]:
    """Return the conditions on the job and the node. `number` makes the job's parameter unique within a union."""
    conditions: list[str] = []
    parameters: Parameters = {}
    if query.job is not None:
        conditions.append(f"job = :job{number}")
        parameters[f"job{number}"] = query.job
    if query.node is not None:
        conditions.append("node = :node")
        parameters["node"] = query.node
    if query.jobs is not None:
        job_condition, names = sql.one_of("job", query.jobs)
        conditions.append(job_condition)
        parameters |= names
    return conditions, parameters


def in_states(states: Collection[ExecutionState]) -> str:
    return "state IN (" + ", ".join(f"'{state}'" for state in sorted(states)) + ")"


def _choose_index(query: ExecutionQuery) -> str | None:
    """Return the index to use; None for the primary key. Without statistics, planners prefer the primary key's range to
    an index with more equalities."""
    if query.node is not None:
        return "by_node" if query.job is None else "by_job_node"
    if query.job is None:
        return "by_state"
    # Records of skipped and missed fires are few, because they are merged. Leaving only them out needs no state index.
    matches_most_rows = query.states is None or query.states.issuperset(ENDED_STATES)
    return None if matches_most_rows else "by_job_state"


def _range_statement(
    sql: SqlConnection, query: ExecutionQuery, columns: str, range_: str, parameters: Parameters
) -> Statement:
    """Return the statement that lists the matching executions in one range.

    Every index except the primary key has the state before the columns of the order, so each state is a range of its
    own. SQLite merges these ranges without sorting and stops at the limit. Other databases limit each range."""
    if unusual := sql.unusual_condition(query):
        conditions, named = _name_conditions(sql, query)
        where = " AND ".join([*conditions, *([in_states(query.states)] if query.states else []), unusual, range_])
        select = f"SELECT {columns} FROM execution{sql.hint('unusual')} WHERE {where}"
        return f"{select} {_ORDER_SQL} LIMIT :limit", parameters | named
    selects: list[str] = []
    values = dict(parameters)
    for number, part in enumerate(split_by_job(query)):
        common_conditions, named = _name_conditions(sql, part, number)
        values |= named
        index = _choose_index(part)
        hint = "" if index is None else sql.hint(index)
        if index is None and part.states is not None:
            common_conditions.append(in_states(part.states))
        for state in sorted(part.states or ExecutionState) if index else [None]:
            conditions = [*common_conditions, *([f"state = '{state}'"] if state else []), range_]
            selects.append(f"SELECT {columns} FROM execution{hint} WHERE {' AND '.join(conditions)}")
    if len(selects) > 1 and not sql.merges_ranges:
        selects = [f"SELECT * FROM ({text} {_ORDER_SQL} LIMIT :limit) AS s{n}" for n, text in enumerate(selects)]
    return f"{' UNION ALL '.join(selects)} {_ORDER_SQL} LIMIT :limit", values


# ---- Helpers for the text search index (see `sql/indexed_tables.py`).

Span = tuple[int, int]
"""The first and last group of consecutive runs."""


def extract_words(outputs: Iterable[bytes]) -> bytes:
    """Return each word of some outputs once, between spaces. Colours are left out."""
    return b" %b " % b" ".join(set(_split_words(remove_colours(b" ".join(outputs)))))


def _split_words(text: bytes) -> list[bytes]:
    """Split at whitespace and escapes. An escape in the index thus marks a block whose words still have colours."""
    return text.replace(ESCAPE, b" ").split()


def word_parts(text: bytes) -> list[bytes]:
    """Return the fragments that `extract_words` must produce for an output that contains `text`, longest first."""
    # The text may begin or end inside a word. The dots stand for the rest of that word, and are cut off again.
    parts = [b" %b " % word for word in _split_words(b".%b." % text)]
    parts[0] = parts[0][2:]
    parts[-1] = parts[-1][:-2]
    return sorted(set(parts), key=len, reverse=True)


def possible_spans(blocks: Sequence[tuple[int, bool]], above: int, until: int) -> list[Span]:
    """Return the spans of run ids in (above, until] whose runs may match a search, newest first. Each of `blocks` is
    (its last group, whether its runs may match), newest first. Groups newer than all blocks may always match."""
    spans: list[Span] = []
    for (upto, match), (lower, _) in pairwise([(until, True), *blocks, (above, False)]):
        first = max(lower, above) + 1
        last = min(upto, until)
        if not match or first > last:
            continue
        if spans and spans[-1][0] == last + 1:
            spans[-1] = (first, spans[-1][1])
        else:
            spans.append((first, last))
    return spans
