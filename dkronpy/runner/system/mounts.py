"""Tells which paths lead over a network drive, without touching one: it may hang."""

from __future__ import annotations

import os
import re
import select
from collections.abc import Set
from typing import Final

_LOCAL: Final = re.compile(
    rb"ext[234]|xfs|btrfs|zfs|bcachefs|f2fs|vfat|overlay|squashfs|erofs|(dev)?tmpfs|ramfs|hugetlbfs|devpts|mqueue|nsfs"
)
"""The file systems that need no server."""
_OF_THE_KERNEL: Final = (b"/proc/", b"/sys/")
_MOST_LINKS: Final = 40


class Mounts:
    """Follows the mounts of this process."""

    def __init__(self) -> None:
        """Raises OSError."""
        self._table = os.open("/proc/self/mounts", os.O_RDONLY | os.O_CLOEXEC)
        self._changes = select.poll()
        self._changes.register(self._table, select.POLLPRI)
        self._drives = self._read()

    def network_drives(self) -> Set[str]:
        """Return where network drives are mounted now. The root doesn't count, because nothing works without it."""
        if self._changes.poll(0):
            self._drives = self._read()
        return self._drives

    def _read(self) -> Set[str]:
        with open(self._table, "rb", closefd=False) as file:
            file.seek(0)
            mounts = [line.split(b" ")[1:3] for line in file]
        return {
            os.fsdecode(re.sub(rb"\\([0-7]{3})", lambda code: bytes([int(code[1], 8)]), place))
            for place, kind in mounts
            if place != b"/" and not _LOCAL.fullmatch(kind) and not (place + b"/").startswith(_OF_THE_KERNEL)
        }


def leads_to(drives: Set[str], path: str) -> bool:
    """Whether a path, taken from the root, leads to one of these drives, or through it. Links count."""
    place, parts, links = "", path.split("/")[::-1], 0
    while parts and links < _MOST_LINKS:
        part = parts.pop()
        if part == "..":
            place = place.rpartition("/")[0]
        elif part not in ("", "."):
            if (further := f"{place}/{part}") in drives:
                return True
            try:
                target = os.readlink(further)
            except (OSError, ValueError):  # it is no link
                place = further
            else:
                place, links = "" if target.startswith("/") else place, links + 1
                parts += target.split("/")[::-1]
    return False
