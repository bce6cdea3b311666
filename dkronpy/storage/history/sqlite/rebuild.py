"""Copies a history's SQLite file of an earlier release into a new file, which has the current layout.

The old file stays in use and complete until the new one takes its name, so the server may be killed at any time."""

import pickle
import shutil
import sqlite3
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final

from dkronpy.storage.history.contract import HistoryError
from dkronpy.storage.history.sqlite.connection import ConnectionWork, commit_batch, connect, create_file, migrate
from dkronpy.util.disk_space import reserved_bytes

_STEPS_BETWEEN_CHECKS: Final = 10_000
_OTHER_OBJECTS_SQL: Final = (
    "SELECT sql FROM old.sqlite_master "
    "WHERE type <> 'trigger' AND name NOT LIKE 'sqlite%' AND name NOT IN (SELECT name FROM main.sqlite_master)"
)
"""Finds what the schema doesn't have, such as the tables of the replication."""
_COPIED_TABLES_SQL: Final = "SELECT name FROM main.sqlite_master WHERE type = 'table' AND name <> 'output_words'"


def discard_rebuilt_file(path: Path) -> None:
    for suffix in ("", "-wal", "-shm"):
        Path(f"{path.resolve()}.new{suffix}").unlink(missing_ok=True)


class FileRebuild:
    """A copy of the file `path` as it is now. Nobody may commit during the constructor. `cleanup` deletes what is left
    of the copy. The methods block, and raise HistoryError, OSError and sqlite3.Error."""

    def __init__(self, path: Path, cleanup: ExitStack) -> None:
        self.path = Path(f"{path.resolve()}.new")
        self._obstacle = ""
        self._missed_batches = 0
        self._missed = cleanup.enter_context(TemporaryFile(dir=self.path.parent))  # noqa: SIM115 -- `cleanup` closes it
        cleanup.callback(discard_rebuilt_file, path)
        create_file(self.path)
        self._connection = cleanup.enter_context(closing(connect(self.path)))
        migrate(self._connection, self.path)
        # A journal would need as much space again, and an unfinished copy is never used.
        self._connection.executescript("PRAGMA journal_mode = OFF; PRAGMA cache_size = -32000")
        self._connection.execute("ATTACH ? AS old", (str(path),))
        self._connection.execute("BEGIN")
        for (statement,) in self._connection.execute(_OTHER_OBJECTS_SQL).fetchall():  # This read fixes the snapshot.
            self._connection.execute(statement)

    def give_up(self, obstacle: str) -> None:
        self._obstacle = obstacle

    def remember(self, batch: Sequence[ConnectionWork]) -> None:
        """Keep work that was committed to the old file after the snapshot. Never raises."""
        try:
            pickle.dump(batch, self._missed)
            self._missed_batches += 1
        except OSError as error:
            self.give_up(str(error))

    def copy(self, is_wanted: Callable[[], bool]) -> None:
        """Copy the snapshot. The text search index is left out, and builds itself again."""

        def must_stop() -> bool:
            disk = shutil.disk_usage(self.path)
            if disk.free < reserved_bytes(disk.total):
                self.give_up("its disk is nearly full")
            return bool(self._obstacle) or not is_wanted()

        self._connection.set_progress_handler(must_stop, _STEPS_BETWEEN_CHECKS)
        try:
            for (table,) in self._connection.execute(_COPIED_TABLES_SQL).fetchall():
                self._connection.execute(f'INSERT INTO main."{table}" SELECT * FROM old."{table}"')
        finally:
            self._check_obstacle()
        self._connection.set_progress_handler(None, 0)
        self._connection.execute("COMMIT")
        self._connection.executescript("DETACH old; PRAGMA journal_mode = WAL")

    def finish(self) -> None:
        """Repeat the remembered work, and close the copy durably. Nobody may commit any more."""
        self._check_obstacle()
        self._missed.seek(0)
        missed = (work for _ in range(self._missed_batches) for work in pickle.load(self._missed))

        def repeat(connection: sqlite3.Connection) -> None:
            for work in missed:
                work(connection)

        [(_, error)] = commit_batch(self._connection, self.path, [repeat])
        if error is not None:
            raise error
        self._connection.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()  # Closing would hide a failure.
        self._connection.close()

    def _check_obstacle(self) -> None:
        if self._obstacle:
            raise HistoryError(self._obstacle)
