"""Reads the archives that hold the files of executions. `core/model/runs/files.py` describes them."""

from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.model.runs.files import FilesError, archive_key, encode_bundle, is_bundle
from dkronpy.core.model.runs.node_results import Archive
from dkronpy.core.planner.run import Run
from dkronpy.storage.history.contract import ExecutionQuery, History, StoredOutput


async def read_archive(history: History, job: str, archive: Archive, start: int, end: int) -> bytes:
    """Return exactly the bytes [start, end) of an archive or a bundle. Raises FilesError and HistoryError."""
    key = archive_key(ExecutionKey(job, archive.run_id, archive.attempt, archive.node))
    for is_current in (False, True):
        if is_current:
            await history.catch_up()
        if is_bundle(archive):
            bundle = await _read_bundle(history, job, archive.run_id)
            stored = StoredOutput(start, bundle[start:end], len(bundle))
        else:
            stored = await history.read_output(*key, offset=start, limit=end - start)
        if (stored.start, len(stored.data), stored.size) == (start, end - start, archive.size):
            return stored.data
    raise FilesError("the history no longer keeps them")


async def _read_bundle(history: History, job: str, run_id: int) -> bytes:
    executions = [one async for page in history.scan(ExecutionQuery(job, run_id)) for one in page]
    last_attempts = Run(executions).last_attempts() if executions else ()
    return encode_bundle([execution.archive for execution in last_attempts if execution.archive])
