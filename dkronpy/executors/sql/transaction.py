"""What each database does with a statement, and what it returns."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Sequence
from typing import Any, Final, NamedTuple, TypeAlias

from dkronpy.executors.contract import Failed

AT_ONCE: Final = 1000
"""How many rows are in memory at a time."""

Row: TypeAlias = Sequence[Any]


class Rows(NamedTuple):
    """The rows, in parts of up to `AT_ONCE`."""

    columns: Sequence[str]
    parts: AsyncIterator[Sequence[Row]]


class Changed(NamedTuple):
    """The statement returns no rows. `count`: how many it has changed; None if that makes no sense."""

    count: int | None


ALONE: Final = "the statement ran outside of a transaction"
UNCONFIRMED: Final = "the commit was not confirmed"


class Transaction(ABC):
    """Runs one statement. What is not committed is undone when the connection closes, at the latest."""

    _lasting = ""
    """Why changes may remain even so."""

    @abstractmethod
    async def execute(self, statement: str) -> Rows | Changed: ...

    @abstractmethod
    async def commit(self) -> None: ...

    async def abandon(self) -> str:
        """Give up after a failure or a cancellation. Return why changes may remain; "" if none do."""
        return self._lasting


def failed(database: str, error: object) -> Failed:
    """Return the failure for an error of a database, or for its text."""
    return Failed(f"{database}: {str(error).strip() or type(error).__name__}")
