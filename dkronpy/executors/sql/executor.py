"""The executor, its options, and what it does with a statement's answer."""

from __future__ import annotations

import csv
import operator
import re
import sys
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from decimal import Decimal, InvalidOperation
from importlib import import_module
from io import StringIO
from typing import Annotated, Any, Final, Literal, NamedTuple

import msgspec

from dkronpy.core.values.environment import secrets_in
from dkronpy.executors.contract import Executor, ExecutorOptions, Failed, missing_package
from dkronpy.executors.sql.transaction import UNCONFIRMED, Changed, Row, Rows, Transaction
from dkronpy.plugins.options import Secret

# ---- Writes rows as text.

_ESCAPES: Final = str.maketrans({"\n": "\\n", "\r": "\\r", "\t": "\\t"})


def text(value: Any) -> str:
    """Return a value as people read it. Binary data is in hexadecimal."""
    match value:
        case None:
            return "NULL"
        case bool():
            return "true" if value else "false"
        case bytes():
            return f"0x{value.hex()}"
        case list() | tuple() | dict():
            return _JSON.encode(value).decode()
        case _:
            return str(value)


_JSON: Final = msgspec.json.Encoder(decimal_format="number", enc_hook=str)


class Format(ABC):
    """Call `write` at least once, also without rows."""

    def __init__(self, columns: Sequence[str]) -> None:
        self._columns = columns
        self._begun = False

    def write(self, rows: Sequence[Row]) -> str:
        """Return the text for the next rows."""
        head = "" if self._begun else self._head(rows)
        self._begun = True
        return head + "".join(map(self._line, rows))

    def _head(self, rows: Sequence[Row]) -> str:
        """Return what comes before the first rows."""
        del rows
        return ""

    @abstractmethod
    def _line(self, row: Row) -> str: ...


class Table(Format):
    """Aligned columns, as wide as the first rows need them."""

    def _head(self, rows: Sequence[Row]) -> str:
        cells = [[_cell(value) for value in row] for row in rows]
        self._widths = [max(map(len, column)) for column in zip(self._columns, *cells, strict=True)]
        self._numbers = [
            bool(rows) and all(isinstance(row[n], int | float | Decimal | None) for row in rows)
            for n in range(len(self._columns))
        ]
        return self._aligned(self._columns) + self._aligned(["-" * width for width in self._widths])

    def _line(self, row: Row) -> str:
        return self._aligned([_cell(value) for value in row])

    def _aligned(self, cells: Sequence[str]) -> str:
        aligned = [
            cell.rjust(width) if number else cell.ljust(width)
            for cell, width, number in zip(cells, self._widths, self._numbers, strict=True)
        ]
        return "  ".join(aligned).rstrip() + "\n"


def _cell(value: Any) -> str:
    return text(value).translate(_ESCAPES)


class Csv(Format):
    """A line of names, then the rows. NULL is an empty field."""

    def _head(self, rows: Sequence[Row]) -> str:
        return self._fields(self._columns)

    def _line(self, row: Row) -> str:
        return self._fields(["" if value is None else text(value) for value in row])

    def _fields(self, fields: Sequence[str]) -> str:
        line = StringIO()
        csv.writer(line, lineterminator="\n").writerow(fields)
        return line.getvalue()


class Json(Format):
    """An object for each row."""

    def _line(self, row: Row) -> str:
        return _JSON.encode(dict(zip(self._columns, map(_plain, row), strict=True))).decode() + "\n"


def _plain(value: Any) -> Any:
    """Return a value for JSON, which has neither binary data nor NaN."""
    special = isinstance(value, bytes) or (isinstance(value, Decimal) and not value.is_finite())
    return text(value) if special else value


FORMATS: Final[Mapping[str, type[Format]]] = {"table": Table, "csv": Csv, "json": Json}


# ---- The condition under which a result makes a run fail.

_ROWS: Final = "rows"
"""Stands for the number of rows, in place of a column."""
_CONDITION: Final = re.compile(r"\s*([^=<>!]+?)\s*([=<>!]+)\s*(.+?)\s*", re.DOTALL)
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


class Condition(NamedTuple):
    column: str
    operator: str
    value: Decimal | str | None

    def met_by(self, value: Any) -> bool:
        """Compare a value as a number or else as text. As in SQL, NULL is neither more nor less than anything. Raises
        Failed if the value must be a number and is none."""
        compare = _OPERATORS[self.operator]
        if self.value is None:
            return compare(value is None, True)
        if value is None:
            return False
        if isinstance(self.value, str):
            return compare(text(value), self.value)
        number = _number(str(int(value) if isinstance(value, bool) else value))
        if number is None:
            raise Failed(f"fail_if: {self.column} is {text(value)[:80]!r}, which can't be compared with {self.value}")
        return compare(number, self.value)


def parse_condition(condition: str) -> Condition:
    """Read `COLUMN OPERATOR VALUE`. Raises ValueError."""
    match = _CONDITION.fullmatch(condition)
    if match is None or match[2] not in _OPERATORS or (match[3].lower() == "null" and match[2][0] in "<>"):
        raise ValueError(f"fail_if: {condition[:80]!r} is not a condition: write one such as rows > 0 or total < 100")
    column, sign, value = match.groups()
    if value.lower() == "null":
        return Condition(column, sign, None)
    if value[0] == value[-1] and value[0] in "'\"" and len(value) > 1:
        return Condition(column, sign, value[1:-1])
    number = _number(value)
    return Condition(column, sign, value if number is None else number)


def _number(text: str) -> Decimal | None:
    try:
        number = Decimal(text)
    except InvalidOperation:
        return None
    return number if number.is_finite() else None


class Check:
    """Applies a job's condition to an answer. Without one, every answer is fine."""

    def __init__(self, condition: str, columns: Sequence[str] = ()) -> None:
        """Raises Failed if the answer doesn't have the column."""
        self._condition = parse_condition(condition) if condition else None
        self._place: int | None = None
        self._problem = ""
        if self._condition is not None and (name := self._condition.column) != _ROWS:
            names = [column.lower() for column in columns]
            if name.lower() not in names:
                hint = f"the columns are {', '.join(columns)}" if columns else "the statement returns no rows"
                raise Failed(f"fail_if: there is no column {name}: {hint}")
            self._place = names.index(name.lower())

    def see(self, rows: Sequence[Row]) -> None:
        """Look for a row that meets the condition."""
        if self._condition is None or self._place is None or self._problem:
            return
        for row in rows:
            if self._condition.met_by(value := row[self._place]):
                self._problem = f"fail_if: {self._condition.column} is {text(value)}"
                return

    def result(self, count: int) -> str:
        """Return what makes the run fail, once all of its `count` rows are known; "" if nothing does."""
        if self._condition is not None and self._place is None and self._condition.met_by(count):
            return f"fail_if: rows is {count}"
        return self._problem


# ---- What a job with the executor `sql` says.

DATABASES: Final = {
    "sqlite": "sqlite",
    "postgresql": "postgresql",
    "postgres": "postgresql",
    "mysql": "mysql",
    "mariadb": "mysql",
}
"""The module for each scheme of a URL."""


class SqlOptions(ExecutorOptions, frozen=True):
    url: Annotated[
        str, "The database: sqlite:PATH, postgresql://USER@HOST:PORT/DATABASE or mysql://USER@HOST:PORT/DATABASE."
    ]
    statement: Annotated[str, "One statement in SQL."]
    password: Annotated[Secret, "The password of the database's user, as a secret."] = ""
    format: Annotated[Literal["table", "csv", "json"], "How rows are written. json: one object per line."] = "table"
    limit: Annotated[int, "How many rows are written at most."] = 1000
    fail_if: Annotated[
        str,
        "Makes the run fail, as in `rows > 0` or `total < 100`: compares the number of rows, or a column of any row.",
    ] = ""

    def __post_init__(self) -> None:
        scheme = self.url.partition(":")[0]
        if scheme not in DATABASES and not secrets_in(scheme):
            # The rest of the URL may hold a password.
            raise ValueError(f"url: {scheme[:20]!r} is not a database: begin with sqlite:, postgresql: or mysql:")
        if self.limit < 1:
            raise ValueError("limit: must be at least 1")
        if self.fail_if and not secrets_in(self.fail_if):
            parse_condition(self.fail_if)

    @property
    def read_most(self) -> int:
        """How many rows are read at most: one more than written, to know whether there are more. A condition is about
        all rows."""
        return sys.maxsize if self.fail_if else self.limit + 1


# ---- How a statement runs, and what becomes of its answer.

_DRIVERS: Final = {"postgresql": "asyncpg", "mysql": "asyncmy"}
_CHANGES: Final = re.compile(r"\b(?:insert|update|delete|merge|returning)\b", re.IGNORECASE)
"""Marks statements for which a rollback is worth a line."""


class Sql(Executor[SqlOptions]):
    """Runs a statement on PostgreSQL, MySQL, MariaDB or SQLite, and writes its rows."""

    async def run(self) -> None:
        async with self._transaction() as transaction:
            changed: Changed | None = None
            try:
                answer = await transaction.execute(self.options.statement)
                if isinstance(answer, Changed):
                    changed = answer
                await self._take(answer)
                await transaction.commit()
            except BaseException:
                if why := await transaction.abandon():
                    if why != UNCONFIRMED:
                        _report(changed)
                    _print(f"dkron: changes may remain: {why}")
                elif changed is not None or _CHANGES.search(self.options.statement):
                    _print("dkron: rolled back: the database is as it was")
                raise
            _report(changed)

    async def _take(self, answer: Rows | Changed) -> None:
        """Write the answer's rows. Raises Failed if it meets the job's condition."""
        if isinstance(answer, Rows):
            check = Check(self.options.fail_if, answer.columns)
            count = await self._write(answer, check)
        else:
            check, count = Check(self.options.fail_if), answer.count or 0
        if problem := check.result(count):
            raise Failed(problem)

    def _transaction(self) -> AbstractAsyncContextManager[Transaction]:
        """Open the database."""
        name = DATABASES[self.options.url.partition(":")[0]]
        if name in _DRIVERS and (missing := missing_package(_DRIVERS[name], name)):
            raise Failed(missing)
        module = import_module(f"dkronpy.executors.sql.{name}")
        transaction: Callable[[SqlOptions], AbstractAsyncContextManager[Transaction]] = module.transaction
        return transaction(self.options)

    async def _write(self, answer: Rows, check: Check) -> int:
        """Write the rows up to the limit, and return how many have been read."""
        limit = self.options.limit
        output = FORMATS[self.options.format](answer.columns)
        count = 0
        async for part in answer.parts:
            if count < limit:
                _print(output.write(part[: limit - count]), end="")
            check.see(part)
            count += len(part)
            if count >= self.options.read_most:
                break
        if not count:
            _print(output.write(()), end="")
        if count > limit:
            _print(f"dkron: only the first {limit} rows are written: see the option limit")
        return count


def _report(changed: Changed | None) -> None:
    if changed is not None:
        _print("done" if changed.count is None else f"{changed.count} row{'s'[: changed.count != 1]} changed")


def _print(text: str, end: str = "\n") -> None:
    sys.stdout.buffer.write((text + end).encode(errors="replace"))
    sys.stdout.buffer.flush()
