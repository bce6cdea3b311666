"""The output processor that writes an execution's output to a file on the leader."""

import asyncio
import os
import uuid
from collections.abc import AsyncIterable
from contextlib import suppress
from pathlib import Path
from typing import Final
from urllib.parse import quote

from dkronpy.core.options.processors import FilesProcessorConfig
from dkronpy.features.alerts.messages.http import DeliveryError
from dkronpy.features.reports.processors.result import ProcessorInput
from dkronpy.util.files.durable import sync_directory
from dkronpy.util.threads import DaemonThreadPool

_THREADS: Final = DaemonThreadPool("a directory of the files processor", max_threads=32)


async def write_to_file(options: FilesProcessorConfig, result: ProcessorInput) -> str:
    """Write the file and return its path, which replaces the output in the run history. The file only appears once it
    is complete and durable. Raises DeliveryError and HistoryError."""
    # The execution's id contains the node's name, in which separators must be encoded.
    path = Path(options.log_dir, f"{result.execution.job}-{quote(result.execution.id, safe='')}.log")
    draft = path.with_name(f".{uuid.uuid4().hex}.tmp")
    try:
        if result.short_output is None:
            await _write_in_pieces(draft, path, result.output())
        else:
            await _THREADS.run(_write_at_once, draft, path, result.short_output)
    except OSError as error:
        reason = f"can't write {path}: {error.strerror}; the agent's user needs access to this directory"
        raise DeliveryError(reason) from None
    return str(path)


async def _write_in_pieces(draft: Path, path: Path, pieces: AsyncIterable[bytes]) -> None:
    # A single thread keeps the steps in order, so the draft is removed last even if an earlier step hangs.
    thread = DaemonThreadPool(f"the directory {path.parent}")
    try:
        await thread.run(_create, draft)
        async for piece in pieces:
            await thread.run(_append, draft, piece)
        await thread.run(_publish, draft, path)
    finally:
        await asyncio.wait([asyncio.wrap_future(thread.submit(_remove, draft))], timeout=1)


def _write_at_once(draft: Path, path: Path, output: bytes) -> None:
    try:
        _create(draft)
        _publish(draft, path, output)
    except OSError:
        _remove(draft)
        raise


def _create(draft: Path) -> None:
    # Output may be confidential. The group can read it, so that a directory with the setgid bit admits a log shipper.
    draft.parent.mkdir(0o750, parents=True, exist_ok=True)
    draft.touch(0o640, exist_ok=False)


def _append(draft: Path, piece: bytes) -> None:
    with draft.open("ab") as file:
        file.write(piece)


def _publish(draft: Path, path: Path, last_piece: bytes = b"") -> None:
    with draft.open("ab") as file:
        file.write(last_piece)
        file.flush()
        os.fsync(file.fileno())
    draft.replace(path)
    sync_directory(path.parent)


def _remove(draft: Path) -> None:
    with suppress(OSError):  # the draft was renamed, or an earlier step has failed for the same reason
        draft.unlink()
