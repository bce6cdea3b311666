"""Reads the archives that hold the files of executions. `core/model/runs/files.py` describes them."""

from dkronpy.core.model.runs.execution import Archive, ExecutionKey
from dkronpy.core.model.runs.files import FilesError, archive_key
from dkronpy.storage.history.contract import History


async def read_archive(history: History, job: str, archive: Archive, start: int, end: int) -> bytes:
    """Return exactly the bytes [start, end) of an archive. Raises FilesError and HistoryError."""
    key = archive_key(ExecutionKey(job, archive.run_id, archive.attempt, archive.node))
    for is_current in (False, True):
        if is_current:
            await history.catch_up()
        stored = await history.read_output(*key, offset=start, limit=end - start)
        if (stored.start, len(stored.data), stored.size) == (start, end - start, archive.size):
            return stored.data
    raise FilesError("the history no longer keeps them")
