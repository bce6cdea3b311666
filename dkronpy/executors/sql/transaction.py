"""Defines the interface between the `sql` executor and its modules for each kind of database."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Sequence
from typing import Any, Final, NamedTuple, TypeAlias

from dkronpy.executors.contract import Failed

FETCH_BATCH_ROWS: Final = 1000

Row: TypeAlias = Sequence[Any]


class RowResult(NamedTuple):
    """The result of a query. The rows come in batches, so that few are in memory at a time."""

    columns: Sequence[str]
    batches: AsyncIterator[Sequence[Row]]


class ChangeCount(NamedTuple):
    """The result of a statement that returns no rows. `count` is the number of changed rows, if there is one."""

    count: int | None


NO_TRANSACTION_REASON: Final = "the statement ran outside of a transaction"
UNCONFIRMED_COMMIT_REASON: Final = "the commit was not confirmed"


class SqlTransaction(ABC):
    """Runs one statement. Uncommitted changes are rolled back when the connection closes, at the latest."""

    _no_rollback_reason = ""
    """Why changes may remain in the database after a failure, or ""."""

    @abstractmethod
    async def execute(self, statement: str) -> RowResult | ChangeCount: ...

    @abstractmethod
    async def commit(self) -> None: ...

    async def abandon(self) -> str:
        """Give up after a failure or a cancellation. Return why changes may remain; "" if none do."""
        return self._no_rollback_reason


def make_failure(database: str, error: object) -> Failed:
    """Return the exception that fails the run with a database's error or message."""
    return Failed(f"{database}: {str(error).strip() or type(error).__name__}")
