"""Writes output to a file on the server."""

from __future__ import annotations

import asyncio
import os
import uuid
from pathlib import Path
from typing import BinaryIO
from urllib.parse import quote

from dkronpy.model.execution import Execution
from dkronpy.model.processors import Files
from dkronpy.notify.http import NotSent
from dkronpy.reports.processors.result import Result
from dkronpy.runner.spool import sync_directory


async def write_to_file(options: Files, result: Result) -> str:
    """Return the file's path, which replaces the output. The file appears once it is complete and durable. Raises
    NotSent and HistoryError."""
    path = Path(options.log_dir, file_name(result.execution))
    draft = path.with_name(f".{uuid.uuid4().hex}.tmp")
    try:
        await asyncio.to_thread(path.parent.mkdir, parents=True, exist_ok=True)
        try:
            with await asyncio.to_thread(open, draft, "xb") as file:
                async for piece in result.output():
                    await asyncio.to_thread(file.write, piece)
                await asyncio.to_thread(_publish, file, draft, path)
        finally:
            draft.unlink(missing_ok=True)
    except OSError as error:
        reason = f"can't write {path}: {error.strerror}; the agent's user needs access to this directory"
        raise NotSent(reason) from None
    return str(path)


def file_name(execution: Execution) -> str:
    """Return a name that no other execution has. Separators in the node's name are encoded."""
    return f"{execution.job}-{quote(execution.id, safe='')}.log"


def _publish(file: BinaryIO, draft: Path, path: Path) -> None:
    file.flush()
    os.fsync(file.fileno())
    draft.replace(path)
    sync_directory(path.parent)
