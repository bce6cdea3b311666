"""Tells when a disk is too full for SQLite's write-ahead log, or for the history, to grow."""

import os
from pathlib import Path
from typing import Final

_LOW_SPACE_BYTES: Final = 16 << 20
MAX_RESERVED_BYTES: Final = 256 << 20


def reserved_bytes(disk_size: int) -> int:
    """Return how much of a disk the history leaves to the store and to running jobs."""
    return min(disk_size // 4, MAX_RESERVED_BYTES)


def is_low_on_space(path: Path) -> bool:
    """Return whether the disk is nearly full, which takes a microsecond. Raises OSError if the file was removed. That
    is intended, because SQLite would keep writing to a file that nobody can open again."""
    disk = os.statvfs(path)
    return disk.f_bavail * disk.f_frsize < _LOW_SPACE_BYTES
