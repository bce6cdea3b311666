"""Defines the interface between the `sql` executor and its modules for each kind of database."""

import re
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Sequence
from typing import Any, Final, NamedTuple

from dkronpy.executors.contract import Failed
from dkronpy.executors.sql.statement import Statement

FETCH_BATCH_ROWS: Final = 1000

type Row = Sequence[Any]


class RowResult(NamedTuple):
    """The result of a query. The rows come in batches, so that few are in memory at a time."""

    columns: Sequence[str]
    batches: AsyncIterator[Sequence[Row]]


class ChangeCount(NamedTuple):
    """The result of a statement that returns no rows. `count` is the number of changed rows, if there is one."""

    count: int | None


UNCONFIRMED_COMMIT_REASON: Final = "the commit was not confirmed"
_FIRST_WORD_PATTERN: Final = re.compile(r"(?:[\s;]|--[^\n]*|/\*.*?\*/)*+(\w*)", re.DOTALL)


class SqlTransaction(ABC):
    """Runs one statement. Uncommitted changes are rolled back when the connection closes, at the latest."""

    _no_rollback_reason = ""
    """Why changes may remain in the database after a failure, or ""."""
    _limited = False
    """Whether `fail_if` limits the number of rows."""

    async def prepare_for_limit(self, statement: str) -> None:
        """Prepare for a statement whose number of rows has a limit. From now on, raise Failed instead of making changes
        that can't be undone."""
        self._limited = True

    @abstractmethod
    async def execute(self, statement: Statement) -> RowResult | ChangeCount: ...

    async def count_rows(self, reported: int | None) -> int | None:
        """Return the number of rows for `fail_if`, or None if it is unknown. `reported` is the number in the result of
        `execute`. For a limit, the rows that the statement has changed count instead if they are more."""
        return reported

    @abstractmethod
    async def commit(self) -> None: ...

    def _allow_no_transaction(self) -> None:
        """Note that the statement is about to run outside of a transaction. Raises Failed if it must not."""
        if self._limited:
            raise make_guard_failure("the statement only runs outside of a transaction, so it could not be undone")
        self._no_rollback_reason = "the statement ran outside of a transaction"

    async def abandon(self) -> str:
        """Give up after a failure or a cancellation. Return why changes may remain; "" if none do."""
        return self._no_rollback_reason


def find_first_word(statement: str) -> str:
    """Return the word with which a statement for PostgreSQL or SQLite begins after any comments, in lower case."""
    match = _FIRST_WORD_PATTERN.match(statement)
    return match[1].lower() if match else ""


def make_guard_failure(reason: str) -> Failed:
    """Return the exception that fails a run whose statement `fail_if` can't guard."""
    return Failed(f"fail_if: {reason}: change the statement, or remove fail_if")


def make_failure(database: str, error: object) -> Failed:
    """Return the exception that fails the run with a database's error or message."""
    return Failed(f"{database}: {str(error).strip() or type(error).__name__}")
