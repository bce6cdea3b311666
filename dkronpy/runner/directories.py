"""The directories of executions, and the output in them."""

from __future__ import annotations

import contextlib
import errno
import fcntl
import logging
import os
import re
import shutil
import stat
from collections.abc import Collection, Generator
from pathlib import Path
from typing import Final
from urllib.parse import quote

import msgspec
import yaml

from dkronpy.core.model.nodes.order import Key
from dkronpy.core.model.runs.execution import execution_id
from dkronpy.runner.system.rights import as_owner
from dkronpy.util.files.documents import parse_one
from dkronpy.util.files.text import decoded

log = logging.getLogger(__name__)

# ---- The executions' own directories: `runs/<job>/<execution id>` in the node's data directory.
#
# Empty directories are removed when the execution ends. Of the others, each job keeps the newest.

_LOADER: Final[type[yaml.SafeLoader]] = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
KEPT: Final = 100
"""How many non-empty directories each job keeps."""
_RUN: Final = re.compile(r"[0-9]+-[0-9]+-.*", re.DOTALL)
"""The name of an execution's directory. Whatever else is beside it belongs to the job."""
MAX_RETURN_DATA: Final = 8000
"""The most bytes of return data, both in its file and as JSON."""


class Directories:
    """The directories of one node. `data_dir` must be an absolute path."""

    def __init__(self, data_dir: Path) -> None:
        self.data_dir = data_dir

    def of_job(self, job: str) -> Path:
        """Return the parent directory of a job's executions."""
        return self.data_dir / "runs" / job

    def of_execution(self, key: Key) -> Path:
        """Return an execution's directory."""
        job, group, attempt, node = key
        return self.of_job(job) / quote(execution_id(group, attempt, node), safe="")

    def make(self, key: Key) -> Path:
        """Create an execution's directory. Raises OSError."""
        path = self.of_execution(key)
        path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        path.mkdir(mode=0o755, exist_ok=True)
        return path

    def give(self, key: Key, uid: int, gid: int) -> None:
        """Give an execution's directory to another user. Raises OSError."""
        path = self.of_execution(key)
        path.parent.parent.chmod(0o700)  # or `../..` would lead to the runs of other jobs
        path.chmod(0o755)  # whatever the umask: the runner still enters it
        os.chown(path, uid, gid, follow_symlinks=False)

    def leave(self, key: Key) -> bool:
        """Remove an ended execution's directory if it is empty. Returns whether it remains."""
        try:
            self.of_execution(key).rmdir()
        except FileNotFoundError:
            return False
        except OSError as error:
            if error.errno != errno.ENOTEMPTY:
                log.warning("can't remove an execution's directory: %s", error, extra={"job": key[0]})
            return True
        return False

    def prune(self, job: str, needed: Collection[str]) -> None:
        """Delete a job's directories, except for the newest and the `needed` names. This may take long, so it must not
        run in the event loop."""
        try:
            runs = sorted(filter(_RUN.fullmatch, os.listdir(self.of_job(job))), key=_age)
        except FileNotFoundError:
            return
        except OSError as error:
            log.warning("can't delete old executions' directories: %s", error, extra={"job": job})
            return
        for name in runs[:-KEPT]:
            if name not in needed:
                _delete(self.of_job(job) / name)


def read_return_data(directory: Path) -> tuple[str, str]:
    """Read the return data from `return_data.json`, or else `return_data.yaml`.

    Returns (compact JSON, ""), or ("", the problem), or ("", "") if there is neither file."""
    for name in ("return_data.json", "return_data.yaml"):
        try:
            text = _read(directory, name)
            if text is None:
                continue
            encoded = msgspec.json.encode(msgspec.json.decode(text) if name.endswith(".json") else _yaml(decoded(text)))
        except OSError as error:
            return "", f"{name} can't be read: {error.strerror}"
        except Exception as error:  # noqa: BLE001 -- whatever is wrong with a job's file, the runner continues
            return "", f"{name} is not kept: {' '.join(str(error).split())}"
        if len(encoded) > MAX_RETURN_DATA:
            return "", f"{name} is not kept: as JSON it is larger than {MAX_RETURN_DATA} bytes"
        return encoded.decode(), ""
    return "", ""


def _yaml(text: str) -> object:
    """Return the value of a YAML text as PyYAML and dsari read it: `yes` is true."""
    parse_one(text)  # rejects what is nested or repeated too much for PyYAML
    try:
        return yaml.load(text, _LOADER)
    except (ArithmeticError, LookupError, ValueError) as error:
        raise ValueError(f"a value does not fit its type ({error}): put it in quotes, without a tag") from error


def _read(directory: Path, name: str) -> bytes | None:
    """Return the content of a regular file, or None if it doesn't exist. Never blocks on a pipe and never follows a
    link, whatever the job has put there. Raises OSError, ValueError."""
    try:
        with _inside(directory) as inside:
            descriptor = os.open(name, os.O_RDONLY | os.O_NONBLOCK | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=inside)
    except FileNotFoundError:
        return None
    try:
        if not stat.S_ISREG(os.fstat(descriptor).st_mode):
            raise ValueError("it is not a regular file")
        content = os.read(descriptor, MAX_RETURN_DATA + 1)
    finally:
        os.close(descriptor)
    if len(content) > MAX_RETURN_DATA:
        raise ValueError(f"it is larger than {MAX_RETURN_DATA} bytes")
    return content


@contextlib.contextmanager
def _inside(directory: Path) -> Generator[int]:
    """Open an execution's directory, and act as its owner. Raises OSError."""
    descriptor = os.open(directory, os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
    try:
        with as_owner(descriptor):
            yield descriptor
    finally:
        os.close(descriptor)


def _age(name: str) -> tuple[int, int, str]:
    """Sort key: when the execution was due."""
    group, attempt, node = name.split("-", 2)
    return int(group), int(attempt), node


def _delete(directory: Path) -> None:
    """Delete a directory, or as much of it as possible."""
    problems = list[object]()
    try:
        with _inside(directory) as inside:  # only empties it, so its last problem is that `.` can't be deleted
            shutil.rmtree(".", onerror=lambda _function, _path, error: problems.append(error[1]), dir_fd=inside)
        directory.rmdir()
    except (OSError, RecursionError) as error:  # the job may have nested hundreds of directories
        problems.append(error)
        log.warning("can't delete an old execution's directory: %s", directory, extra={"error": str(problems[0])})


# ---- `output.txt`: the output of a run in the run's own directory, where scripts look for it.
#
# It is a copy. The spool itself can't be this file: it deletes the oldest output, and a job must not be able to change
# what the spool holds. When the disk is full, the copy gives way to the spool.
#
# A script such as `backup; mail ops < output.txt` opens the file before the runner has read the last lines from the
# pipe. So the runner holds a lease on the file, see fcntl(2): the kernel tells it by SIGIO when a process opens the
# file, and lets that process wait until the runner has written everything and gives up the lease.

_NAME: Final = "output.txt"
LIMIT: Final = 64 << 20
"""The most bytes of output in the file. It is kept with the run's directory, and a job must not fill the disk."""
_LONGER: Final = f"\ndkron: this file ends here, after {LIMIT >> 20} MiB of output\n".encode()
_REMOVED: Final = b"dkron: this file could not be written, so earlier output was removed from it\n"


class OutputFile:
    """The file while the run goes on. Problems with it never stop the run."""

    def __init__(self, directory: Path) -> None:
        """Open the file in a run's directory, or create it. Raises OSError, also if the job has put something else in
        its place."""
        path = directory / _NAME
        flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
        self._path = path
        self._fd = os.open(path, flags, 0o644)
        about = os.fstat(self._fd)
        if not stat.S_ISREG(about.st_mode) or about.st_nlink != 1 or about.st_uid != os.geteuid():
            self.close()
            raise FileExistsError(errno.EEXIST, "the job has replaced the file", str(path))
        os.fchmod(self._fd, 0o644)  # whatever the umask: the job may run as another user
        self.size = about.st_size
        self._leased = False

    def lease(self) -> bool:
        """Let every process that opens the file wait for `release`. The caller handles SIGIO. Return false if that must
        be tried again later, because a process has the file open."""
        if self._fd >= 0 and not self._leased:
            try:
                fcntl.fcntl(self._fd, fcntl.F_SETLEASE, fcntl.F_WRLCK)
                self._leased = True
            except OSError as error:  # some file systems have no leases
                return error.errno != errno.EAGAIN
        return True

    @property
    def awaited(self) -> bool:
        """Whether a process waits for `release`."""
        return self._leased and self._fd >= 0 and fcntl.fcntl(self._fd, fcntl.F_GETLEASE) != fcntl.F_WRLCK

    def release(self) -> None:
        """Let the processes that have opened the file read it."""
        if self._leased and self._fd >= 0:
            with contextlib.suppress(OSError):  # the kernel has ended the lease, because the runner was suspended
                fcntl.fcntl(self._fd, fcntl.F_SETLEASE, fcntl.F_UNLCK)
        self._leased = False

    def append(self, data: bytes) -> None:
        """Write the next output."""
        if self._fd < 0 or self.size > LIMIT:
            return
        left = memoryview(data)[: max(LIMIT - self.size, 0)]
        whole = len(left) == len(data)
        try:
            while left:
                written = os.write(self._fd, left)
                self.size += written
                left = left[written:]
            if not whole:
                self.size += os.write(self._fd, _LONGER)
        except OSError as error:
            self.give_way(error)

    def give_way(self, why: OSError) -> None:
        """Free the space that the file takes, and write no more."""
        if self._fd < 0:
            return
        log.warning("can't write %s: %s", self._path, why.strerror)
        self.release()
        with contextlib.suppress(OSError):  # the log says what is wrong
            os.ftruncate(self._fd, 0)
            os.write(self._fd, _REMOVED)
        self.close()

    def close(self) -> None:
        """Close the file. There is no more output."""
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1
