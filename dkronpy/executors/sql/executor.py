"""The `sql` executor: runs a job's statement in a transaction, prints the rows, and checks the option `fail_if`."""

import csv
import itertools
import operator
import re
import sys
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime, time
from decimal import Decimal, InvalidOperation
from importlib import import_module
from io import StringIO
from typing import Annotated, Any, Final, Literal, NamedTuple

import msgspec

from dkronpy.core.values.placeholders import PLACEHOLDER_PATTERN, has_placeholders
from dkronpy.executors._output import write_output
from dkronpy.executors.contract import Executor, ExecutorOptions, Failed, missing_package
from dkronpy.executors.sql import transaction as base
from dkronpy.executors.sql.quoting import Dialect
from dkronpy.executors.sql.statement import Statement
from dkronpy.executors.sql.transaction import ChangeCount, Row, RowResult, SqlTransaction
from dkronpy.executors.sql.variables import split_statement
from dkronpy.plugins.options import Secret
from dkronpy.util.spreadsheets import escape_formulas

# ---- Writes rows as text.

_CELL_ESCAPES: Final = str.maketrans({"\n": "\\n", "\r": "\\r", "\t": "\\t"})
_JSON_ENCODER: Final = msgspec.json.Encoder(decimal_format="number", enc_hook=str)


def format_value(value: Any) -> str:
    """Format a value as text. Binary data is written in hexadecimal."""
    match value:
        case None:
            return "NULL"
        case bool():
            return "true" if value else "false"
        case bytes():
            return f"0x{value.hex()}"
        case list() | tuple() | dict():
            return _JSON_ENCODER.encode(value).decode()
        case _:
            return str(value)


class RowFormatter(ABC):
    """Formats rows as text. Call `write` at least once, even without rows, to get the header."""

    def __init__(self, columns: Sequence[str]) -> None:
        self._columns = columns
        self._header_written = False

    def write(self, rows: Sequence[Row]) -> str:
        head = "" if self._header_written else self._format_header(rows)
        self._header_written = True
        return head + "".join(map(self._format_row, rows))

    def _format_header(self, rows: Sequence[Row]) -> str:
        return ""

    @abstractmethod
    def _format_row(self, row: Row) -> str: ...


class TableRowFormatter(RowFormatter):
    """Formats rows as aligned columns. The first batch of rows determines the widths."""

    def _format_header(self, rows: Sequence[Row]) -> str:
        cells = [[_format_cell(value) for value in row] for row in rows]
        self._widths = [max(map(len, column)) for column in zip(self._columns, *cells, strict=True)]
        self._is_numeric = [
            bool(rows) and all(isinstance(row[n], int | float | Decimal | None) for row in rows)
            for n in range(len(self._columns))
        ]
        return self._align(self._columns) + self._align(["-" * width for width in self._widths])

    def _format_row(self, row: Row) -> str:
        return self._align([_format_cell(value) for value in row])

    def _align(self, cells: Sequence[str]) -> str:
        columns = zip(cells, self._widths, self._is_numeric, strict=True)
        aligned = [cell.rjust(width) if is_number else cell.ljust(width) for cell, width, is_number in columns]
        return "  ".join(aligned).rstrip() + "\n"


def _format_cell(value: Any) -> str:
    return format_value(value).translate(_CELL_ESCAPES)


class CsvRowFormatter(RowFormatter):
    """A line of names, then the rows. NULL is an empty field."""

    def _format_header(self, rows: Sequence[Row]) -> str:
        return self._format_row(self._columns)

    def _format_row(self, row: Row) -> str:
        line = StringIO()
        csv.writer(line, lineterminator="\n").writerow(map(_format_csv_cell, row))
        return line.getvalue()


def _format_csv_cell(value: Any) -> str:
    text = "" if value is None else format_value(value)
    return text if isinstance(value, float | Decimal) or _parse_number(text) is not None else escape_formulas(text)


class JsonRowFormatter(RowFormatter):
    """Formats each row as a JSON object on one line."""

    def __init__(self, columns: Sequence[str]) -> None:
        super().__init__(_number_repeated(columns))

    def _format_row(self, row: Row) -> str:
        return _JSON_ENCODER.encode(dict(zip(self._columns, map(_to_json_value, row), strict=True))).decode() + "\n"


def _number_repeated(columns: Sequence[str]) -> list[str]:
    """Return a different name for each column. After `id` come `id_2` and `id_3`, unless other columns have these."""
    names: dict[str, None] = {}
    for column in columns:
        numbered = (
            name for number in itertools.count(2) if (name := f"{column}_{number}") not in columns and name not in names
        )
        names[next(numbered) if column in names else column] = None
    return [*names]


def _to_json_value(value: Any) -> Any:
    """Return a value for JSON, which has neither binary data nor NaN."""
    special = isinstance(value, bytes) or (isinstance(value, Decimal) and not value.is_finite())
    return format_value(value) if special else value


ROW_FORMATTERS: Final = {"table": TableRowFormatter, "csv": CsvRowFormatter, "json": JsonRowFormatter}


# ---- The condition under which a result makes a run fail.

_ROW_COUNT_NAME: Final = "rows"
"""In a condition, this name stands for the number of rows."""
_CONDITION_PATTERN: Final = re.compile(r"([^=<>!]++)([=<>!]++)\s*+(.+)", re.DOTALL)
_BARE_TIME_PATTERN: Final = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}(?:[ T][0-9:.+Z-]+)?|[0-9]{2}:[0-9:.]+")
_BARE_WORDS_PATTERN: Final = re.compile(r"(?!.*\s(?:and|or)\s)[^\W\d][^=<>]*", re.IGNORECASE | re.DOTALL)
"""Text that needs no quotes after = and !=, because it can't be a misspelt number or a second condition."""
_BOOLEANS: Final = {"false": Decimal(0), "true": Decimal(1)}
_OPERATORS: Final[Mapping[str, Callable[[Any, Any], bool]]] = {
    "=": operator.eq,
    "==": operator.eq,
    "!=": operator.ne,
    "<>": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}


class FailCondition(NamedTuple):
    column: str
    operator: str
    value: Decimal | str | None

    @property
    def is_ordering(self) -> bool:
        return _OPERATORS[self.operator] not in (operator.eq, operator.ne)

    def is_met_by(self, value: Any) -> bool:
        """Compare a value of the database. Raises Failed if the two can't be compared, so that no guard passes by
        accident. NULL differs from every value, but is neither more nor less."""
        compare = _OPERATORS[self.operator]
        if self.value is None or (value is None and not self.is_ordering):
            return compare(value, self.value)
        left, right = (None, None) if value is None else self._to_same_type(value, self.value)
        if left is None or right is None:
            found = "NULL" if value is None else repr(format_value(value)[:80])
            fix = ": give it a value with coalesce()" if value is None else ""
            raise Failed(f"fail_if: {self.column} is {found}, which can't be compared with {self.value}{fix}")
        return compare(left, right)

    def _to_same_type(self, value: Any, given: Decimal | str) -> tuple[Any, Any]:
        """Return both as numbers, times or texts. None stands for one that has no such form."""
        if isinstance(given, Decimal) or isinstance(value, int | float | Decimal):
            number = _parse_number(str(int(value) if isinstance(value, bool) else value))
            return number, _BOOLEANS.get(str(given).lower(), _parse_number(str(given)))
        if isinstance(value, date):
            moment = value if isinstance(value, datetime) else datetime.combine(value, time())
            with suppress(ValueError):
                other = datetime.fromisoformat(given)
                if moment.tzinfo or not other.tzinfo:
                    return moment, other.replace(tzinfo=other.tzinfo or moment.tzinfo)
            return moment, None
        return format_value(value) if isinstance(value, str | time) or not self.is_ordering else None, given


def parse_condition(condition: str) -> FailCondition:
    """Read `COLUMN OPERATOR VALUE`. Raises ValueError."""
    match = _CONDITION_PATTERN.fullmatch(condition.strip())
    if match is None or match[2] not in _OPERATORS:
        raise ValueError(f"fail_if: {condition[:80]!r} is not a condition: write one such as rows > 0 or total < 100")
    column, sign, value = map(str.strip, match.groups())
    parsed = FailCondition(column, sign, _parse_number(value))
    if parsed.value is not None:
        return parsed
    problem = f"fail_if: {value[:80]!r} is not a number: write one such as 5000 or 0.5"
    if column == _ROW_COUNT_NAME:
        raise ValueError(problem)
    if value[0] in "'\"" and value[1:].endswith(value[0]) and value[0] not in value[1:-1]:
        return parsed._replace(value=value[1:-1])
    if _BARE_TIME_PATTERN.fullmatch(value):
        return parsed._replace(value=value)
    if _BARE_WORDS_PATTERN.fullmatch(value) and not parsed.is_ordering:
        return parsed if value.lower() == "null" else parsed._replace(value=value)
    raise ValueError(f"{problem}, or one text in quotes")


def _parse_number(text: str) -> Decimal | None:
    try:
        number = Decimal(text)
    except InvalidOperation:
        return None
    return number if number.is_finite() else None


class FailConditionCheck:
    """Applies a job's `fail_if` condition to a statement's result. Without a condition, every result passes."""

    def __init__(self, condition: str, columns: Sequence[str] = ()) -> None:
        """Parse the condition. Raises Failed if the result lacks the column that it names."""
        self._condition = parse_condition(condition) if condition else None
        self._column_index: int | None = None
        self._problem = ""
        if self._condition is not None and (name := self._condition.column) != _ROW_COUNT_NAME:
            names = [column.lower() for column in _number_repeated(columns)]
            if name.lower() not in names:
                hint = f"the columns are {', '.join(columns)}" if columns else "the statement returns no rows"
                raise Failed(f"fail_if: there is no column {name}: {hint}")
            self._column_index = names.index(name.lower())

    def scan(self, rows: Sequence[Row]) -> None:
        """Look for a row that meets the condition."""
        if self._condition is None or self._column_index is None or self._problem:
            return
        for row in rows:
            if self._condition.is_met_by(value := row[self._column_index]):
                self._problem = f"fail_if: {self._condition.column} is {format_value(value)}"
                return

    def find_problem(self, count: int | None) -> str:
        """Return why the run fails, or "". Call this after all rows were scanned. `count` is the value of `rows`.
        Raises Failed if the condition needs it and it is unknown."""
        if self._condition is None or self._column_index is not None:
            return self._problem
        if count is None:
            raise base.make_guard_failure("the database does not count the rows of such a statement")
        return f"fail_if: rows is {count}" if self._condition.is_met_by(count) else ""


# ---- The job's options.

MODULES_BY_SCHEME: Final[Mapping[str, Dialect]] = {
    "sqlite": "sqlite",
    "postgresql": "postgresql",
    "postgres": "postgresql",
    "mysql": "mysql",
    "mariadb": "mysql",
}


class SqlOptions(ExecutorOptions, frozen=True):
    url: Annotated[
        str, "The database: sqlite:PATH, postgresql://USER@HOST:PORT/DATABASE or mysql://USER@HOST:PORT/DATABASE."
    ]
    statement: Annotated[str, "One statement in SQL. Each {{var: NAME}} in it is a bound parameter."]
    password: Annotated[Secret, "The password of the database's user, as a secret."] = ""
    format: Annotated[Literal["table", "csv", "json"], "How rows are written. json: one object per line."] = "table"
    limit: Annotated[int, "How many rows are written at most. The statement still runs for all rows."] = 1000
    fail_if: Annotated[
        str,
        "A condition that fails the run, such as `rows > 0` or `total < 100`. It compares the number of rows, or a "
        "column of any row, with a number, a time, 'text' or null. The operators are =, !=, <, <=, > and >=.",
    ] = ""

    def __post_init__(self) -> None:
        scheme = self.url.partition(":")[0]
        if scheme not in MODULES_BY_SCHEME and not PLACEHOLDER_PATTERN.match(self.url):
            # The rest of the URL may hold a password.
            raise ValueError(f"url: {scheme[:20]!r} is not a database: begin with sqlite:, postgresql: or mysql:")
        if self.limit < 1:
            raise ValueError("limit: must be at least 1")
        if self.fail_if and not has_placeholders(self.fail_if):
            parse_condition(self.fail_if)
        self.split_statement()

    def split_statement(self) -> Statement:
        return split_statement(self.statement, MODULES_BY_SCHEME.get(self.url.partition(":")[0], ""))

    @property
    def limits_rows(self) -> bool:
        """Whether `fail_if` makes the run fail for too many rows, as `rows > 10` and `rows != 1` do."""
        condition = parse_condition(self.fail_if) if self.fail_if else None
        return condition is not None and condition.column == _ROW_COUNT_NAME and condition.is_met_by(sys.maxsize)


# ---- The executor.

_DRIVER_PACKAGES: Final = {"postgresql": "asyncpg", "mysql": "asyncmy"}
_WRITE_STATEMENT_PATTERN: Final = re.compile(r"\b(?:insert|update|delete|merge|returning)\b", re.IGNORECASE)
"""Matches statements that may change data. Only their rollback is mentioned in the output."""


class Sql(Executor[SqlOptions]):
    """Runs a statement on PostgreSQL, MySQL, MariaDB or SQLite, and writes its rows."""

    async def run(self) -> None:
        name = MODULES_BY_SCHEME[self.options.url.partition(":")[0]]
        if name in _DRIVER_PACKAGES and (missing := missing_package(_DRIVER_PACKAGES[name], name)):
            raise Failed(missing)
        try:
            statement = self.options.split_statement().bind(self.context.values)
        except ValueError as error:
            raise Failed(str(error)) from error
        transaction: SqlTransaction
        async with import_module(f"dkronpy.executors.sql.{name}").transaction(self.options) as transaction:
            changed: ChangeCount | None = None
            try:
                if self.options.limits_rows:
                    await transaction.prepare_for_limit(statement.render())
                result = await transaction.execute(statement)
                if isinstance(result, ChangeCount):
                    changed = result
                await self._handle_result(transaction, result)
                await transaction.commit()
            except BaseException:
                if reason := await transaction.abandon():
                    if reason != base.UNCONFIRMED_COMMIT_REASON:
                        _print_change_count(changed)
                    _print(f"dkron: changes may remain: {reason}")
                elif changed is not None or _WRITE_STATEMENT_PATTERN.search(self.options.statement):
                    _print("dkron: rolled back: the database is as it was")
                raise
            _print_change_count(changed)

    async def _handle_result(self, transaction: SqlTransaction, result: RowResult | ChangeCount) -> None:
        """Print the result's rows. Raises Failed if the result meets the job's `fail_if` condition."""
        if isinstance(result, RowResult):
            check = FailConditionCheck(self.options.fail_if, result.columns)
            count = await self._print_rows(result, check)
        else:
            check = FailConditionCheck(self.options.fail_if)
            count = result.count
        if problem := check.find_problem(await transaction.count_rows(count)):
            raise Failed(problem)

    async def _print_rows(self, result: RowResult, check: FailConditionCheck) -> int:
        """Write the rows up to the limit, and return how many there are. All are read, because a database only calls a
        statement's functions for the rows that it sends."""
        limit = self.options.limit
        output = ROW_FORMATTERS[self.options.format](result.columns)
        count = 0
        async for batch in result.batches:
            if count < limit:
                _print(output.write(batch[: limit - count]), end="")
            check.scan(batch)
            count += len(batch)
        if not count:
            _print(output.write(()), end="")
        if count > limit:
            _print(f"dkron: only the first {limit} of {count} rows are written: see the option limit")
        return count


def _print_change_count(changed: ChangeCount | None) -> None:
    if changed is None:
        return
    noun = "row" if changed.count == 1 else "rows"
    _print("done" if changed.count is None else f"{changed.count} {noun} changed")


def _print(text: str, end: str = "\n") -> None:
    write_output((text + end).encode(errors="replace"))
