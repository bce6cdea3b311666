"""Lets an import read either this machine's files, or a directory that holds a copy of another machine's files."""

from __future__ import annotations

import errno
import os
import pwd
from pathlib import Path
from typing import Final, NamedTuple

from dkronpy.core.schedule import ScheduleError
from dkronpy.core.schedule.zone_names import detect_host_zone, load_zone
from dkronpy.features.migration.importer.lines import read_source_text
from dkronpy.util.files.text import FormatError

DEV_NULL: Final = Path(os.devnull)
_MAX_SYMLINKS: Final = 40


class MachineUser(NamedTuple):
    name: str
    uid: int
    home: str


class SourceMachine(NamedTuple):
    """A machine whose files are under `root`. For a copy, the local machine's own files and users are never used."""

    root: Path = Path("/")

    @property
    def is_copy(self) -> bool:
        return self.root != Path("/")

    def to_local_path(self, path: Path | str) -> Path:
        """Return the local path for an absolute path on the source machine. A path within the copy stays as it is."""
        path = Path(os.path.normpath(path))
        return path if path.is_relative_to(self.root) else self.root / str(path).lstrip("/")

    def to_original_path(self, path: Path) -> Path:
        """Return the path that a local file has on the source machine."""
        return "/" / Path(os.path.abspath(path)).relative_to(self.root) if self.is_copy else path

    def resolve(self, path: Path) -> Path:
        """Follow the links in a local path as the source machine would, without leaving the copy. Raises OSError."""
        if not self.is_copy:
            return path
        resolved = self.root
        rest = [*Path(os.path.abspath(path)).relative_to(self.root).parts]
        links = 0
        while rest:
            part = rest.pop(0)
            if part == "..":
                resolved = resolved if resolved == self.root else resolved.parent
            elif not (resolved / part).is_symlink():
                resolved /= part
            elif (links := links + 1) > _MAX_SYMLINKS:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), str(path))
            elif (target := (resolved / part).readlink()).is_absolute():
                resolved = self.root
                rest = [*self.to_local_path(target).relative_to(self.root).parts, *rest]
            else:
                rest = [*target.parts, *rest]
        return DEV_NULL if resolved == self.to_local_path(DEV_NULL) else resolved

    def find_home_owner(self, home: Path) -> MachineUser | None:
        try:
            if not self.is_copy:
                entry = pwd.getpwuid(home.stat().st_uid)
                return MachineUser(entry.pw_name, entry.pw_uid, entry.pw_dir) if Path(entry.pw_dir) == home else None
            passwd = read_source_text(self.resolve(self.to_local_path("/etc/passwd")))
        except (KeyError, OSError, FormatError):  # there is no such user, or the copy doesn't say
            return None
        rows = [line.split(":") for line in passwd.split("\n")]
        matches = (row for row in rows if row[5:6] == [str(self.to_original_path(home))] and row[2].isdecimal())
        return next((MachineUser(row[0], int(row[2]), row[5]) for row in matches), None)

    def read_copied_zone(self) -> str:
        """Return the time zone of a copy; empty for this machine, and if the copy doesn't say."""
        if not self.is_copy:
            return ""
        try:
            link = self.resolve(self.to_local_path("/etc")) / "localtime"
            if link.is_symlink() and load_zone(name := str(link.readlink()).rpartition("zoneinfo/")[2]):
                return name
            localtime = self.resolve(link)
            timezone = self.resolve(self.to_local_path("/etc/timezone"))
            return detect_host_zone(None, localtime, timezone) if localtime.is_file() or timezone.is_file() else ""
        except (OSError, ScheduleError):  # the zone's name is unknown
            return ""


LOCAL_MACHINE: Final = SourceMachine()
