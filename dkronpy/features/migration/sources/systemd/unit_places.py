"""Finds systemd's units and their drop-ins in its directories, as `systemd.unit(5)` says."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Final, NamedTuple

from dkronpy.features.migration.importer.lines import read_lines
from dkronpy.features.migration.importer.machines import HERE, NOTHING, Account, Machine
from dkronpy.features.migration.sources.systemd.unit_files import Unit, UnitError, parse_unit
from dkronpy.util.files.text import FormatError

SYSTEM: Final = tuple(
    Path(text)
    for text in (
        "/etc/systemd/system",
        "/run/systemd/system",
        "/usr/local/lib/systemd/system",
        "/usr/lib/systemd/system",
        "/lib/systemd/system",
    )
)
"""Where systemd looks for units, first match first."""
_USER: Final = tuple(
    Path(text)
    for text in (
        "/etc/systemd/user",
        "/run/systemd/user",
        "/usr/local/share/systemd/user",
        "/usr/share/systemd/user",
        "/usr/local/lib/systemd/user",
        "/usr/lib/systemd/user",
    )
)
_HOME: Final = (".config/systemd/user", ".local/share/systemd/user")


class UnitPath(NamedTuple):
    """The directories that one systemd searches, first match first. `owner` is the user whose own systemd it is."""

    folders: tuple[Path, ...]
    machine: Machine = HERE
    owner: Account | None = None

    def find(self, name: str) -> Path | None:
        """Return the file of a unit; for an instance without one, that of its template."""
        paths = (folder / file for file in (name, _template(name)) if file for folder in self.folders)
        return next(filter(self._is_there, paths), None)

    def load(self, name: str, path: Path) -> Unit:
        """Read a unit from its file, and its drop-ins. Raises OSError, and UnitError if it is masked or invalid."""
        if self._is_masked(path):
            raise UnitError(f"{path} is masked (empty, or a link to /dev/null), so systemd never starts it")
        unit = Unit(name, path, self.machine, self.owner)
        for part in (path, *self._drop_ins(name)):
            try:
                parse_unit(read_lines(self._file(part)), str(part), unit)
            except FormatError as error:
                raise UnitError(f"{part}: {error}") from error
        return unit

    def _drop_ins(self, name: str) -> list[Path]:
        """Return a unit's drop-ins in the order in which they apply. One file hides others of the same name: those for
        more units, and those in directories that come later."""
        stem, _, kind = name.rpartition(".")
        dashes = [match.end() for match in re.finditer("-", stem.partition("@")[0])]
        names = [name, _template(name), *(f"{stem[:end]}.{kind}" for end in reversed(dashes))]
        places = [folder / f"{one}.d" for folder in self.folders for one in names if one]
        places += [folder / f"{kind}.d" for folder in self.folders]  # for all units of this type
        files: dict[str, Path] = {}
        for place in filter(self._is_there, places):
            for file in self._file(place).glob("*.conf"):
                if not file.name.startswith(".") and self._is_there(place / file.name):
                    files.setdefault(file.name, place / file.name)
        return [files[file] for file in sorted(files) if not self._is_masked(files[file])]

    def _is_there(self, path: Path) -> bool:
        """Whether the machine has a file. In a copy, a link counts even if its target was not copied."""
        return os.path.lexists(self.machine.file(path.parent) / path.name) if self.machine.is_copy else path.exists()

    def _is_masked(self, path: Path) -> bool:
        file = self._file(path)
        return file.resolve() == NOTHING or file.stat().st_size == 0

    def _file(self, path: Path) -> Path:
        """Return what to read for a path. Raises UnitError if it is a link to a file that was not copied."""
        file = self.machine.file(path)
        if self.machine.is_copy and not file.exists() and self._is_there(path):
            raise UnitError(f"{path} is a link to {self.machine.there(file)}, which the copy lacks: copy it to {file}")
        target = Path(os.path.realpath(path))
        if len(self.folders) == 1 and any(map(target.is_relative_to, (*SYSTEM, *_USER))):
            raise UnitError(f"{path} is a link to this machine's {target}: put the file itself there, or name that one")
        return file


def unit_path(timer: Path) -> UnitPath:
    """Return the directories that systemd searches together with that of a timer. A copy of them, such as
    /backup/etc/systemd/system, belongs to the copies of the others. Any other directory stands alone, unless this
    machine's systemd has a link to the timer."""
    folder = Path(os.path.abspath(timer.parent))
    if folder.suffix in (".wants", ".requires"):  # links to enabled units
        folder = folder.parent
    if own := _users_path(folder):
        return own
    for places in (SYSTEM, _USER):
        for place in places:
            if str(folder).endswith(str(place)):
                machine = Machine(Path(str(folder).removesuffix(str(place)) or "/"))
                return UnitPath(tuple(map(machine.here, places)), machine)
    linked = UnitPath(SYSTEM).find(timer.name)
    if linked and timer.is_file() and not timer.is_symlink() and linked.samefile(timer):
        return UnitPath((folder, *SYSTEM))
    return UnitPath((folder,))


def _users_path(folder: Path) -> UnitPath | None:
    """Return the directories of the user in whose home a directory is: on this machine, or in a copy that has its
    /etc/passwd."""
    name = next((name for name in _HOME if folder.match(name)), None)
    if name is None:
        return None
    home = Path(str(folder).removesuffix(name))
    for machine in map(Machine, reversed(home.parents)):
        if owner := machine.owner(home):
            shared = [*map(machine.here, _USER)]
            return UnitPath((home / _HOME[0], *shared[:2], home / _HOME[1], *shared[2:]), machine, owner)
    return None


def _template(name: str) -> str:
    """Return the name of an instance's template; empty if it is not an instance."""
    match = re.fullmatch(r"([^@]+@).+(\.\w+)", name)
    return match[1] + match[2] if match else ""
