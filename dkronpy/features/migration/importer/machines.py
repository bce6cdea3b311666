"""Lets an import read either this machine's files, or a directory that holds a copy of another machine's files."""

import errno
import grp
import os
import pwd
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from dkronpy.core.schedule import ScheduleError
from dkronpy.core.values.zone_names import detect_host_zone, load_zone
from dkronpy.features.migration.importer.lines import read_source_text
from dkronpy.util.files.text import FormatError

DEV_NULL: Final = Path(os.devnull)
_MAX_SYMLINKS: Final = 40
_PASSWD_PATTERN: Final = re.compile(r"^([^:\n]+):[^:\n]*:(\d+):(\d+):[^:\n]*:([^:\n]*):?(.*)", re.MULTILINE | re.ASCII)
_GROUP_PATTERN: Final = re.compile(r"^([^:\n]+):[^:\n]*:(\d+):(.*)", re.MULTILINE | re.ASCII)


class MachineUser(NamedTuple):
    name: str
    uid: int
    home: str
    gid: int
    shell: str
    groups: Mapping[str, int]
    """The ids of all the user's groups, by their names."""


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

    def read_text(self, path: Path | str) -> str:
        """Return the text of a file on the source machine; empty if it can't be read. Raises FormatError."""
        try:
            return read_source_text(self.resolve(self.to_local_path(path)), path)
        except OSError:
            return ""

    def find_user(self, name: str) -> MachineUser | None:
        """Return a user; None if there is none of this name, or if the copy doesn't say."""
        if self.is_copy:
            return next((user for user in self._read_copied_users() if user.name == name), None)
        try:
            return _to_local_user(pwd.getpwnam(name))
        except KeyError:
            return None

    def find_home_owner(self, home: Path) -> MachineUser | None:
        try:
            if self.is_copy:
                original = str(self.to_original_path(home))
                return next((user for user in self._read_copied_users() if user.home == original), None)
            entry = pwd.getpwuid(home.stat().st_uid)
        except KeyError, OSError, FormatError:  # there is no such user, or the copy doesn't say
            return None
        return _to_local_user(entry) if Path(entry.pw_dir) == home else None

    def _read_copied_users(self) -> Iterator[MachineUser]:
        groups = _GROUP_PATTERN.findall(self.read_text("/etc/group"))
        for name, uid, gid, home, shell in _PASSWD_PATTERN.findall(self.read_text("/etc/passwd")):
            own = {run_id: int(id_) for run_id, id_, members in groups if id_ == gid or name in members.split(",")}
            yield MachineUser(name, int(uid), home, int(gid), shell, own)

    def read_zone(self) -> str:
        """Return the machine's time zone; empty if its name is unknown, or if the copy doesn't say."""
        try:
            link = self.resolve(self.to_local_path("/etc")) / "localtime"
            name = str(link.readlink()).rpartition("zoneinfo/")[2] if link.is_symlink() else ""
            if self.is_copy and load_zone(name):  # the copy may lack the link's target
                return name
            localtime = self.resolve(link)
            timezone = self.resolve(self.to_local_path("/etc/timezone"))
            is_known = not self.is_copy or localtime.is_file() or timezone.is_file()
            return detect_host_zone(None, localtime, timezone) if is_known else ""
        except OSError, ScheduleError:  # the zone's name is unknown
            return ""


def _to_local_user(entry: pwd.struct_passwd) -> MachineUser:
    groups: dict[str, int] = {}
    for gid in os.getgrouplist(entry.pw_name, entry.pw_gid):
        with suppress(KeyError):  # the group has no name
            groups[grp.getgrgid(gid).gr_name] = gid
    return MachineUser(entry.pw_name, entry.pw_uid, entry.pw_dir, entry.pw_gid, entry.pw_shell, groups)


LOCAL_MACHINE: Final = SourceMachine()
