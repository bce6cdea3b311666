"""The files that a `shell` job has while it runs: its script, `$PARENTS_FILE`, `$RETURN_DATA_FILE`, and the
directories `$RETURN_FILES_DIR` and `$PARENT_FILES_DIR`.

Most executions need nothing but an empty directory, and a path for their result: `files/<execution>` in the spool,
which only the job creates. For the others, that path is a link to a directory with their files. Other users can't enter
the spool, so for their jobs the directory is in /tmp. It stays the runner's, and only the files belong to the user.

The executions of one script share a directory while they overlap, so that a lock on `$0` works as it does in a file."""

import asyncio
import errno
import hashlib
import logging
import os
import shutil
import stat
import threading
from collections.abc import Collection, Set
from contextlib import nullcontext, suppress
from itertools import count
from pathlib import Path
from typing import Final

from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.model.runs.files import PARENT_FILES_VARIABLE, RETURN_FILES_VARIABLE, find_file_options
from dkronpy.core.options.script import Script
from dkronpy.runner.archives import archive_path, inbox_path, pack
from dkronpy.runner.directories import delete_directory, read_result_file, take_report_file
from dkronpy.runner.spare_directories import SpareDirectories, is_empty_directory
from dkronpy.runner.spool import Spool, spool_name
from dkronpy.runner.system.mounts import touches_drive
from dkronpy.runner.system.process import MainProcess, UnixAccount, has_process_group

log = logging.getLogger(__name__)

_TEMPORARY_DIRECTORIES: Final = ("/tmp", "/var/tmp", "/dev/shm")
"""A container with a read-only file system may only have the last."""
_USE_SUFFIX: Final = ".used"
"""An execution's file with this suffix keeps the others from deleting the directory."""
_RETURN_SUFFIX: Final = ".files"
_PARENTS_SUFFIX: Final = ".parents"
_STOP_SUFFIX: Final = ".stop"
_PARENTS_MODE: Final = 0o755
"""`cp -a "$PARENT_FILES_DIR/." www` copies this mode. Unless that directory is empty, a private one surrounds it."""


class RunFiles:
    """Creates, reads and deletes the files. A `name` is that of an execution in the spool."""

    def __init__(self, spool: Spool) -> None:
        self._spool_dir = spool.path
        self._root = f"{spool.path}/files"
        self._prefix = f"dkron-{spool.id}-"
        self._spares = SpareDirectories(f"{spool.path}/spare")
        self._script_lock = threading.Lock()
        """Keeps `remove` from deleting a script's directory while another execution claims it."""

    def create(
        self, dispatch: Dispatch, script: Script | None, account: UnixAccount | None, drives: Set[str]
    ) -> tuple[dict[str, str], str]:
        """Return the variables that name the files, and the path of the script. Network `drives` are avoided, because
        they may hang. Raises OSError."""
        name = spool_name(dispatch.key)
        account = _other_user(account)
        if dispatch.parent_files:
            directory = os.readlink(f"{self._root}/{name}")
        else:
            directory = self._claim(dispatch, script, account, drives)
        variables = {RETURN_FILES_VARIABLE: f"{directory}/{name}{_RETURN_SUFFIX}"}
        if directory != self._root or not self._spares.take(dispatch.job, variables[RETURN_FILES_VARIABLE]):
            _make_directory(variables[RETURN_FILES_VARIABLE], account)
        if directory == self._root:
            return variables | {"RETURN_DATA_FILE": f"{directory}/{name}"}, ""
        variables["RETURN_DATA_FILE"] = _write(f"{directory}/{name}", b"", 0o600, account)
        if dispatch.parents:
            variables["PARENTS_FILE"] = _write(f"{directory}/{name}.parents.json", dispatch.parents, 0o400, account)
            parents = f"{directory}/{name}{_PARENTS_SUFFIX}"
            variables[PARENT_FILES_VARIABLE] = f"{parents}/files" if dispatch.parent_files else parents
            if not dispatch.parent_files:
                _make_directory(parents, account, _PARENTS_MODE)
        if script is None:
            return variables, ""
        if not os.path.exists(path := f"{directory}/{script.file_name}"):
            # A full disk or a crash must not leave half a script for the next execution.
            os.rename(_write(f"{directory}/{name}.script", script.content, 0o500, account), path)
        return variables, path

    def create_stop_file(self, result_file: str, account: UnixAccount | None) -> str:
        """Return the path, beside `$RETURN_DATA_FILE`, at which a strict shell reports its stop. Raises OSError."""
        path = result_file + _STOP_SUFFIX
        return _write(path, b"", 0o600, account) if _other_user(account) else path

    def take_stop_reports(self, name: str) -> str:
        return take_report_file(Path(self._find_directory(name) or self._root, name + _STOP_SUFFIX))

    async def receive_parent_files(
        self, dispatch: Dispatch, script: Script | None, account: UnixAccount | None, drives: Set[str]
    ) -> None:
        """Before `create`, take over the files that the agent has fetched. Raises OSError."""
        name = spool_name(dispatch.key)
        account = _other_user(account)
        target = f"{self._claim(dispatch, script, account, drives)}/{name}{_PARENTS_SUFFIX}"
        await asyncio.to_thread(_hand_over, inbox_path(self._spool_dir, name), target, account)

    def _claim(self, dispatch: Dispatch, script: Script | None, account: UnixAccount | None, drives: Set[str]) -> str:
        """Return the directory for an execution's files. Raises OSError."""
        if not os.access(self._root, os.F_OK):  # not in the constructor: a runner must also start on a full disk
            os.makedirs(self._root, 0o700, exist_ok=True)
        if not (script or dispatch.parents or account or find_file_options(dispatch.config)):
            return self._root
        name = spool_name(dispatch.key)
        base = _find_temporary_directory(drives) if account else self._root
        label = _label_script(dispatch.job, script, account) if script else name
        with self._script_lock if script else nullcontext():
            directory = _claim_directory(f"{base}/{self._prefix}{label}")
            try:
                os.symlink(directory, f"{self._root}/{name}")
            except OSError:
                _release_directory(directory, name)
                raise
            if script:
                _write(f"{directory}/{name}{_USE_SUFFIX}", b"", 0o400, None)
        os.chmod(directory, 0o711)
        return directory

    def exist(self, name: str) -> bool:
        return os.path.lexists(f"{self._root}/{name}")

    def read_result(self, name: str) -> tuple[str, str]:
        """Return what the job has left in `$RETURN_DATA_FILE` as JSON, and any problem with it."""
        return read_result_file(Path(self._find_directory(name) or self._root, name))

    def release_empty_directories(self, job: str, name: str, main: MainProcess | None) -> bool:
        """Return whether the job has left no files, and has none of its parents."""
        # A process that the run has left behind could put its files among those of the job's next run.
        if not (main and has_process_group(main)) and self._spares.put(job, f"{self._root}/{name}{_RETURN_SUFFIX}"):
            return True
        for path in self._list_directories(name):
            # Deleting a directory may wait for the disk, so it is left to `remove` if that follows anyway.
            if path.startswith(f"{self._root}/{self._prefix}") and is_empty_directory(path):
                continue
            try:
                os.rmdir(path)
            except OSError:
                return False
        return True

    def pack(self, name: str, limit: int) -> tuple[int, str]:
        """Return the size of the archive with the job's files, and any problem. This is too slow for the event loop."""
        directory = f"{self._find_directory(name) or self._root}/{name}{_RETURN_SUFFIX}"
        return pack(directory, archive_path(self._spool_dir, name), limit)

    def _list_directories(self, name: str) -> list[str]:
        stem = f"{self._find_directory(name) or self._root}/{name}"
        return [path for path in (stem + _RETURN_SUFFIX, stem + _PARENTS_SUFFIX) if os.path.lexists(path)]

    def remove_archive(self, name: str) -> None:
        try:
            archive_path(self._spool_dir, name).unlink(missing_ok=True)
        except OSError as error:
            log.warning("can't delete an execution's files: %s", error)

    def remove_archives_except(self, in_use: Collection[str]) -> None:
        for path in archive_path(self._spool_dir, "").glob("*"):
            if path.name not in in_use:
                self.remove_archive(path.name)

    def remove(self, name: str) -> None:
        """Delete all files of an execution. This is too slow for the event loop."""
        directory = self._find_directory(name)
        try:
            for path in self._list_directories(name):
                _delete(path)
            Path(self._root, name).unlink(missing_ok=True)
            if directory:
                with self._script_lock:
                    _release_directory(directory, name)
        except (OSError, RecursionError) as error:
            log.warning("can't delete an execution's files: %s", error)

    def remove_all_except(self, in_use: Collection[str]) -> None:
        """Delete what dead runners have left behind."""
        with suppress(FileNotFoundError):
            for name in {entry.removesuffix(_RETURN_SUFFIX) for entry in os.listdir(self._root)}:
                if name not in in_use and not name.startswith(self._prefix):
                    self.remove(name)

    def _find_directory(self, name: str) -> str:
        """Return an execution's directory, or "". Once /tmp was emptied, somebody else may have taken its name."""
        try:
            directory = os.readlink(f"{self._root}/{name}")
            owner = os.lstat(directory).st_uid
        except OSError:  # it has none
            return ""
        return directory if owner == os.geteuid() and os.path.basename(directory).startswith(self._prefix) else ""


def _find_temporary_directory(drives: Set[str]) -> str:
    """Return a local directory that the runner can write to, and every user can reach. Raises OSError."""
    for path in map(Path, (os.environ.get("TMPDIR", ""), *_TEMPORARY_DIRECTORIES)):
        is_writable = path.is_absolute() and not touches_drive(drives, str(path)) and os.access(path, os.W_OK)
        has_room = is_writable and shutil.disk_usage(path).free
        if has_room and all(each.stat().st_mode & stat.S_IXOTH for each in (path, *path.parents)):
            return str(path)
    raise OSError(errno.EROFS, "/tmp is full or read-only: give the agent a TMPDIR that all users can enter")


def _label_script(job: str, script: Script, account: UnixAccount | None) -> str:
    """Return a name that repeats from run to run, also because uv keeps one environment for each script's path."""
    job = os.path.basename(job)  # A trial is the same script.
    digest = hashlib.sha256(f"{job}:{account and account.uid}:".encode() + script.content).hexdigest()
    return f"{job[:40]}-{digest[:16]}"


def _claim_directory(stem: str) -> str:
    """Create a directory, or return the one that the runner has created before. In /tmp, its name may be taken."""
    paths = (f"{stem}-{number}" for number in count(1))
    while True:
        directory = next(paths)
        with suppress(FileExistsError):
            os.mkdir(directory, 0o700)
        status = os.lstat(directory)
        if stat.S_ISDIR(status.st_mode) and status.st_uid == os.geteuid():
            return directory


def _release_directory(directory: str, name: str) -> None:
    """Delete an execution's files, or the whole directory if no other execution uses it."""
    files = os.listdir(directory)
    own = {file for file in files if file == name or file.startswith(f"{name}.")}
    if not any(file.endswith(_USE_SUFFIX) and file not in own for file in files):
        shutil.rmtree(directory)
        return
    for file in own:
        os.unlink(f"{directory}/{file}")


def _delete(path: str) -> None:
    """Delete one of an execution's directories, or what the job has put in its place."""
    try:
        os.rmdir(path)  # Most are empty.
    except NotADirectoryError:
        os.unlink(path)
    except OSError:
        delete_directory(Path(path))


def _other_user(account: UnixAccount | None) -> UnixAccount | None:
    return None if account is None or account.uid == os.geteuid() else account


def _make_directory(path: str, account: UnixAccount | None, mode: int = 0o700) -> None:
    os.mkdir(path, mode)
    if mode != 0o700:  # The umask may have removed bits.
        os.chmod(path, mode)
    if account is not None:
        os.chown(path, account.uid, account.gid)


def _hand_over(source: Path, target: str, account: UnixAccount | None) -> None:
    """Move a directory of the runner's to `target/files`, and give all of it to the job's user."""
    os.mkdir(target, 0o700)
    os.chmod(shutil.move(source, f"{target}/files"), _PARENTS_MODE)
    if account is not None:
        for directory, _, names in Path(target).walk(top_down=False):  # The user can only enter once all is done.
            for path in (*(directory / name for name in names), directory):
                os.lchown(path, account.uid, account.gid)


def _write(path: str, content: bytes, mode: int, account: UnixAccount | None) -> str:
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
        file.write(content)
        if account is not None:
            os.fchown(file.fileno(), account.uid, account.gid)
    return path
