"""Frees a disk that the write-ahead log of the history's file has filled, before the file is opened.

Release 0.5.0 renames or deletes a job by copying its files in one transaction. The disk then has room for the copy in
the log, but not for moving it into the file, and so SQLite can never delete the log. The originals' pages are unused by
then, but SQLite can only give them back by writing. So this module gives their blocks back to the file system. SQLite
never reads such pages: see https://sqlite.org/fileformat.html and https://sqlite.org/walformat.html."""

import errno
import logging
import mmap
import sqlite3
import struct
from contextlib import closing
from pathlib import Path
from typing import BinaryIO, Final

from dkronpy.storage.history.sqlite.connection import SMALL_WAL_BYTES, measure_log

log = logging.getLogger(__name__)

_LOG_HEADER_BYTES: Final = 32
_FRAME_HEADER_BYTES: Final = 24
_FRAME_COUNT_OFFSET: Final = 16
"""Where the -shm file has the number of committed frames."""
_FIRST_TRUNK_OFFSET: Final = 32
"""Where the first page has the number of the first page that lists unused pages."""


def remove_oversized_log(path: Path) -> None:
    """Move a large log into the file. This process must not have the file open. This function blocks."""
    if measure_log(path) <= SMALL_WAL_BYTES:
        return
    try:
        with closing(sqlite3.connect(path)) as connection:  # The last connection deletes the log if it can.
            try:
                connection.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchall()
            except sqlite3.Error as error:
                if error.sqlite_errorcode != sqlite3.SQLITE_FULL:
                    raise
                log.warning("the write-ahead log of the history %s fills its disk; freeing unused pages", path)
                _free_unused_pages(path.resolve(), *connection.execute("PRAGMA page_size").fetchone())
    except (OSError, sqlite3.Error) as error:  # Opening the history says what to do if it matters.
        log.warning("can't remove the write-ahead log of the history %s: %s", path, error)


def _free_unused_pages(path: Path, page_size: int) -> None:
    if page_size % mmap.PAGESIZE:  # The kernel would also free the neighbours of a page.
        raise OSError(errno.EINVAL, "its pages are smaller than this system's")
    (frames,) = struct.unpack_from("=I", Path(f"{path}-shm").read_bytes(), _FRAME_COUNT_OFFSET)
    with path.open("r+b") as file, open(f"{path}-wal", "rb") as wal, mmap.mmap(file.fileno(), 0) as content:
        newest: dict[int, int] = {}
        """Where the log has the newest version of each page."""
        for frame in range(frames):
            start = _LOG_HEADER_BYTES + frame * (_FRAME_HEADER_BYTES + page_size)
            newest[int.from_bytes(_read(wal, start, 4))] = start + _FRAME_HEADER_BYTES

        def read_page(number: int) -> bytes:
            if number in newest:
                return _read(wal, newest[number], page_size)
            return _read(file, (number - 1) * page_size, page_size)

        (trunk,) = struct.unpack_from(">I", read_page(1), _FIRST_TRUNK_OFFSET)
        while trunk:
            trunk, count = struct.unpack_from(">II", page := read_page(trunk))
            for unused in struct.unpack_from(f">{count}I", page, 8):
                if unused * page_size <= len(content):
                    content.madvise(mmap.MADV_REMOVE, (unused - 1) * page_size, page_size)


def _read(file: BinaryIO, offset: int, size: int) -> bytes:
    file.seek(offset)
    return file.read(size)
