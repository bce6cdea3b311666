"""Read the files of a configuration directory and merge them as dsari does.

The order is `dsari.yaml`, `dsari.json`, then `*.yaml` and `*.json` in `config.d`, sorted by name. `.yml` means `.yaml`.
Objects are merged deeply; any other value replaces the earlier one.
"""

from __future__ import annotations

import hashlib
import os
import stat
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, cast

from dkronpy.features.dsari.values import InvalidConfig, Problem
from dkronpy.util.files.documents import Number, parse_one
from dkronpy.util.files.text import FormatError, decoded, read_bytes

_FORMAT: Final = b"4"
"""A prefix of the digested data. Change it and `AHEAD` in `dkronpy.storage.catalog.writers.controls` when unchanged
files give different jobs than in the previous release."""
_YAML: Final = (".yaml", ".yml")
_READ: Final = (*_YAML, ".json")
_PAGE: Final = 4096
"""Programs and file systems write files in multiples of this size."""
_MAIN: Final = ("dsari.yaml", "dsari.yml", "dsari.json")
_OBJECTS: Final = ("jobs", "job_groups", "concurrency_groups", "environment", "dkron")
_HIDDEN: Final = ("._", ".#")
"""What macOS and Emacs put before the names of files that they create beside a file."""
_HOMES: Final = ("~/.dsari/etc", "/usr/local/etc/dsari", "/etc/dsari")


@dataclass(frozen=True)
class Merged:
    """The merged files."""

    values: dict[str, Any]
    files: tuple[str, ...]
    digest: str
    """Identifies the content of all files."""
    newest: int
    """When a file or directory last changed (ns)."""
    included: Path
    """The directory of the further files, usually `config.d`."""
    places: dict[tuple[str, str], str] = field(default_factory=dict[tuple[str, str], str])
    """The last file that defines an entry, such as ("jobs", "backup"), or a section, such as ("", "jobs")."""
    unread: tuple[Problem, ...] = ()
    """Files that look like a part of the configuration, but are not read."""


def default_directory() -> Path:
    """Return the directory in which dsari looks by default."""
    if home := os.environ.get("DSARI_HOME"):
        return Path(home) / "etc"
    for name in _HOMES:
        directory = Path(name).expanduser()
        if any((directory / part).exists() for part in (*_MAIN, "config.d")):
            return directory
    return Path("~/.dsari").expanduser()


def read(directory: Path) -> Merged:
    """Read a directory. Raises InvalidConfig with a problem for each file that can't be read."""
    if directory.is_file():
        raise InvalidConfig([Problem("", f"{directory} is a file: name the directory that holds it")])
    problems: list[Problem] = []
    unread: list[Problem] = []
    values: dict[str, Any] = {}
    places: dict[tuple[str, str], str] = {}
    digest = hashlib.sha256(_FORMAT)
    names: list[str] = []
    newest = 0
    for path in _files(directory, values, problems, unread):
        name = _shown(path, directory)
        try:
            content, changed = _content(path)
            newest = max(newest, changed)
            document = _parsed(path, content)
            # A section whose entries are all commented out removes nothing.
            emptied = {key for key, part in document.items() if part is None and isinstance(values.get(key), dict)}
            _merge(values, {key: part for key, part in document.items() if key not in emptied})
        except OSError as error:
            problems.append(Problem(name, f"can't be read: {error.strerror}"))
        except ValueError as error:
            problems.append(Problem(name, str(error)))
        else:
            digest.update(f"{name}\0{len(content)}\0".encode(errors="surrogateescape") + content)
            names.append(name)
            for section, entries in document.items():
                places["", section] = name
                if isinstance(entries, dict):
                    places.update({(section, str(key)): name for key in cast("dict[object, object]", entries)})
    if not names and not problems:
        problems.append(Problem("", f"{directory} contains no dsari.yaml, dsari.json or config.d/*.yaml"))
    if problems:
        raise InvalidConfig(problems)
    included = _included(directory, values)
    for place in (directory, included):
        if place.exists():
            newest = max(newest, place.stat().st_mtime_ns)
    return Merged(values, tuple(names), digest.hexdigest(), newest, included, places, tuple(unread))


def signature(directory: Path, included: Path | None = None) -> object:
    """Return a value that changes when a main file of the directory or a file in `included` does. Reads no files."""
    versions: list[object] = []
    for place, names in ((directory, _MAIN), (included or directory / "config.d", None)):
        try:
            entries = sorted(path for path in place.iterdir() if names is None or path.name in names)
        except OSError as error:
            versions.append((str(place), error.errno))
            continue
        for path in entries:
            try:
                about = path.stat()
            except OSError as error:
                versions.append((path.name, error.errno))
            else:
                versions.append((path.name, about.st_mtime_ns, about.st_size, about.st_ino))
    return versions


def _included(directory: Path, values: dict[str, Any]) -> Path:
    config_d = values.get("config_d")
    return directory / (config_d if isinstance(config_d, str) and "\0" not in config_d else "config.d")


def _files(directory: Path, values: dict[str, Any], problems: list[Problem], unread: list[Problem]) -> Iterator[Path]:
    """Yield the files in order. Expects the main files to be merged into `values` before config.d is needed."""
    main = [directory / name for name in _MAIN]
    yield from _chosen([path for path in main if path.exists()], directory, unread)
    included = _included(directory, values)
    problems += _broken_links([*main, included], directory)
    try:
        entries = sorted(path for path in included.iterdir() if not path.name.startswith(_HIDDEN))
        files = [path for path in entries if path.is_file()]
    except FileNotFoundError:
        return
    except OSError as error:
        problems.append(Problem(_shown(included, directory), f"can't be read: {error.strerror}"))
        return
    problems += _broken_links([path for path in entries if path.suffix in _READ], directory)
    yield from _chosen([path for path in files if path.suffix in _YAML], directory, unread)
    yield from (path for path in files if path.suffix == ".json")
    for path in files:
        name = path.name.lower().removesuffix(".txt")
        if path.suffix not in _READ and name.endswith(_READ):
            unread.append(Problem(_shown(path, directory), f"is not read: rename it to {name}"))


def _broken_links(paths: list[Path], directory: Path) -> list[Problem]:
    """The jobs behind such a link are not removed: its target may be on a disk that is not mounted."""
    return [
        Problem(_shown(path, directory), f"is a link to {path.readlink()}, which does not exist: mend or delete it")
        for path in paths
        if os.path.islink(path) and not os.path.exists(path)
    ]


def _chosen(paths: list[Path], directory: Path, unread: list[Problem]) -> Iterator[Path]:
    """Yield the files except each `.yml` that has the name of a `.yaml`, because dsari reads only the latter."""
    for path in paths:
        if path.suffix == ".yml" and (other := path.with_suffix(".yaml")) in paths:
            unread.append(Problem(_shown(path, directory), f"is not read, because there is {other.name}: delete one"))
        else:
            yield path


def _shown(path: Path, directory: Path) -> str:
    return str(path.relative_to(directory) if path.is_relative_to(directory) else path)


def _content(path: Path) -> tuple[bytes, int]:
    """Return a regular file's content and the time of its last change (ns). Raises OSError or FormatError."""
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    with open(descriptor, "rb") as file:
        about = os.fstat(descriptor)
        if not stat.S_ISREG(about.st_mode):
            raise FormatError("is not a regular file")
        return read_bytes(file), about.st_mtime_ns


def _parsed(path: Path, content: bytes) -> dict[str, Any]:
    """Return the object in a file. Raises ValueError with the place of a syntax error."""
    text = decoded(content)
    if not text.strip():
        raise FormatError("is empty: write {} or delete it")
    value = _plain(parse_one(text, path.suffix))
    if path.suffix != ".json" and len(content) % _PAGE == 0 and not content.endswith((b"\n", b"\r", b"\0")):
        raise FormatError("seems to be cut off in the middle of a line: save it again, with a line break at its end")
    if value is None:
        return {}
    if not isinstance(value, dict):
        raise FormatError("must contain an object, such as jobs: {…}")
    return value


def _plain(value: object) -> object:
    """Return the value with each number that Python would write differently, such as 1.10, as text."""
    if isinstance(value, dict):
        return {key: _plain(part) for key, part in cast("dict[str, object]", value).items()}
    if isinstance(value, list):
        return [_plain(part) for part in cast("list[object]", value)]
    if isinstance(value, Number):
        return float(value) if repr(float(value)) == str(value) else str(value)
    return value


def _merge(values: dict[str, Any], later: dict[str, Any]) -> None:
    """Merge a later file into `values`. Raises FormatError if only one of both has an object where it is needed."""
    for key, value in later.items():
        old = values.get(key)
        if isinstance(old, dict) and isinstance(value, dict):
            merged = dict(old)
            _merge(merged, value)
            values[key] = merged
        elif key in _OBJECTS and old and value and (isinstance(old, dict) or isinstance(value, dict)):
            raise FormatError(f"{key} can't be merged with that of an earlier file: write an object in both")
        else:
            values[key] = value
