"""The options of a history, as the settings give them. The `history.py` of every kind of history has a function
`create` that takes them."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from dkronpy.storage.history.contract import HistoryError, OutputLimit, everything

if TYPE_CHECKING:
    from pathlib import Path

    from dkronpy.storage.store.contract import Store

Password = Callable[[], str | None]
"""Returns the password for a new connection; None if it is in the URL or not needed. Raises HistoryError."""


def in_url() -> None:
    """A `Password` that is in the URL, if there is one."""


@dataclass(frozen=True, slots=True)
class HistoryOptions:
    """`url` is `sqlite:PATH`, the address of a database, or `store` for a history inside `store`. That is only written
    if the store has the key `landmark`, unless that is empty: a store without it has lost its content.

    `output_limit` and the password apply to databases. `password_file` is read for each connection, because passwords
    change."""

    url: str
    store: Store
    keyspace: str
    landmark: str = ""
    output_limit: OutputLimit = everything
    password: str = field(default="", repr=False)
    password_file: Path | None = None

    def current_password(self) -> str | None:
        """A `Password`."""
        if self.password_file is None:
            return self.password or None
        try:
            text = self.password_file.read_text("utf-8")
        except (OSError, UnicodeDecodeError) as error:
            reason = error.strerror if isinstance(error, OSError) else "it is not text in UTF-8"
            raise HistoryError(
                f"history-password-file {self.password_file}: {reason}; the agent's user must be able to read the "
                "database's password there"
            ) from error
        return text.removesuffix("\n").removesuffix("\r")
