"""Manages the working directory that each execution of a job with the option `run_dir` gets. The runner reads the
*return data* there: a small JSON or YAML result that the job may leave in a file.

The directory is `runs/<job>/<execution id>` in the node's data directory. Empty directories are removed when the
execution ends. Of the others, each job keeps the newest."""

import contextlib
import errno
import logging
import os
import re
import shutil
import stat
from collections.abc import Callable, Collection, Generator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final
from urllib.parse import quote

import msgspec
import yaml

from dkronpy.core.model.runs.execution import ExecutionKey, execution_id
from dkronpy.runner.system.capabilities import as_owner
from dkronpy.util.files.documents import parse_single_document
from dkronpy.util.files.text import decode_document

log = logging.getLogger(__name__)

MAX_DIRECTORIES_PER_JOB: Final = 100
_EXECUTION_DIRECTORY_PATTERN: Final = re.compile(r"[0-9]+-[0-9]+-.*", re.DOTALL)
"""Matches the name of an execution's directory. Other entries belong to the job, and are never deleted."""
MAX_RETURN_DATA_BYTES: Final = 8000
"""The limit applies both to the file and to its content as JSON."""


@dataclass
class RunDirectories:
    """Creates and deletes the directories of a node's executions. `data_dir` must be an absolute path."""

    data_dir: Path

    def job_path(self, job: str) -> Path:
        return self.data_dir / "runs" / job

    def execution_path(self, key: ExecutionKey) -> Path:
        job, run_id, attempt, node = key
        return self.job_path(job) / quote(execution_id(run_id, attempt, node), safe="")

    def create(self, key: ExecutionKey) -> Path:
        """Create an execution's directory. Raises OSError."""
        path = self.execution_path(key)
        path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        path.mkdir(mode=0o755, exist_ok=True)
        return path

    def change_owner(self, key: ExecutionKey, uid: int, gid: int) -> None:
        """Make another user the owner of an execution's directory. Raises OSError."""
        path = self.execution_path(key)
        path.parent.parent.chmod(0o700)  # or `../..` would lead to the runs of other jobs
        path.chmod(0o755)  # whatever the umask: the runner still enters it
        os.chown(path, uid, gid, follow_symlinks=False)

    def remove_if_empty(self, key: ExecutionKey) -> bool:
        """Remove an ended execution's directory if it is empty. Returns whether it remains."""
        try:
            self.execution_path(key).rmdir()
        except OSError as error:
            if error.errno not in (errno.ENOTEMPTY, errno.ENOENT):
                log.warning("can't remove an execution's directory: %s", error, extra={"job": key.job})
            return error.errno != errno.ENOENT
        return False

    def remove_with_job(self, key: ExecutionKey) -> None:
        """Delete the directories of a job's only execution and of the job. This is too slow for the event loop."""
        if "/" in key.job:  # No leader may delete anything outside `runs`.
            return
        for path in filter(os.path.exists, (self.execution_path(key), self.job_path(key.job))):
            delete_directory(path)

    def prune(self, job: str, in_use: Collection[str]) -> None:
        """Delete a job's directories, except for the newest and those `in_use`. This is too slow for the event loop."""
        try:
            names = os.listdir(self.job_path(job))
            runs = sorted(filter(_EXECUTION_DIRECTORY_PATTERN.fullmatch, names), key=_chronological_key)
        except FileNotFoundError:
            return
        except OSError as error:
            log.warning("can't delete old executions' directories: %s", error, extra={"job": job})
            return
        for name in runs[:-MAX_DIRECTORIES_PER_JOB]:
            if name not in in_use:
                delete_directory(self.job_path(job) / name)


def read_return_data(directory: Path) -> tuple[str, str]:
    """Read the return data from `return_data.json`, or else `return_data.yaml`.

    Returns (compact JSON, ""), or ("", the problem), or ("", "") if there is neither file."""
    for name in ("return_data.json", "return_data.yaml"):
        parse = msgspec.json.decode if name.endswith(".json") else _parse_yaml
        if any(result := _read_data(name, partial(_read_in_directory, directory, name), parse)):
            return result
    return "", ""


def read_result_file(path: Path) -> tuple[str, str]:
    """Like `read_return_data`, for `$RETURN_DATA_FILE`. An empty file is no result."""

    def read() -> bytes | None:
        if not path.lstat().st_size:
            return None
        with as_owner(str(path)):
            content = _read_regular_file(path)
        return content if content.strip() else None

    return _read_data("RETURN_DATA_FILE", read, _parse_result)


def take_report_file(path: Path) -> str:
    """Read and delete a small file that a job's shell may have written. Return "" if it can't be read."""
    try:
        with as_owner(str(path)):
            content = _read_regular_file(path)
        path.unlink()
    except OSError, ValueError:  # The run's exit code is known without it.
        return ""
    return content.decode(errors="replace")


def _read_data(name: str, read: Callable[[], bytes | None], parse: Callable[[bytes], object]) -> tuple[str, str]:
    """The leader recognizes the problems by their wording (`tells_of_lost_data`), and fails the execution."""
    try:
        content = read()
        encoded = b"" if content is None else msgspec.json.encode(parse(content))
    except FileNotFoundError:
        return "", ""
    except OSError as error:
        return "", f"{name} can't be read: {error.strerror}"
    except Exception as error:  # noqa: BLE001 -- whatever is wrong with a job's file, the runner continues
        return "", f"{name} is not kept: {' '.join(str(error).split())}"
    if len(encoded) > MAX_RETURN_DATA_BYTES:
        return "", f"{name} is not kept: as JSON it is larger than {MAX_RETURN_DATA_BYTES} bytes, so return less"
    return encoded.decode(), ""


def _parse_result(content: bytes) -> object:
    """Parse JSON, or KEY=VALUE lines. Their values are taken as they are, because programs write them unquoted."""
    text = decode_document(content)
    try:
        return msgspec.json.decode(text)
    except msgspec.DecodeError:
        if text.lstrip().startswith(("{", "[")):
            raise
    values: dict[str, str] = {}
    for number, line in enumerate(text.split("\n"), 1):
        key, equals, value = line.partition("=")
        if equals and key.strip():
            values[key.strip()] = value
        elif line.strip():
            raise ValueError(f"line {number} is not KEY=VALUE: write such lines, or JSON")
    return values


def _parse_yaml(content: bytes) -> object:
    """Parse YAML with PyYAML's rules, in which `yes` is true. Jobs written for the scheduler dsari rely on them."""
    text = decode_document(content)
    parse_single_document(text)  # rejects what is nested or repeated too much for PyYAML
    try:
        return yaml.load(text, yaml.CSafeLoader)
    except (ArithmeticError, LookupError, ValueError) as error:
        raise ValueError(f"a value does not fit its type ({error}): put it in quotes, without a tag") from error


def _read_in_directory(directory: Path, name: str) -> bytes:
    with _open_as_owner(directory) as directory_fd:
        return _read_regular_file(name, directory_fd)


def _read_regular_file(path: Path | str, directory_fd: int | None = None) -> bytes:
    """Return the content of a regular file. Never blocks on a pipe and never follows a link, whatever the job has put
    there. Raises OSError, ValueError."""
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=directory_fd)
    try:
        if not stat.S_ISREG(os.fstat(descriptor).st_mode):
            raise ValueError("it is not a regular file")
        content = os.read(descriptor, MAX_RETURN_DATA_BYTES + 1)
    finally:
        os.close(descriptor)
    if len(content) > MAX_RETURN_DATA_BYTES:
        raise ValueError(f"it is larger than {MAX_RETURN_DATA_BYTES} bytes, so return less, such as a file's path")
    return content


@contextlib.contextmanager
def _open_as_owner(directory: Path) -> Generator[int]:
    """Yield a descriptor of an execution's directory, and meanwhile access files as its owner. Raises OSError."""
    descriptor = os.open(directory, os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
    try:
        with as_owner(descriptor):
            yield descriptor
    finally:
        os.close(descriptor)


def _chronological_key(name: str) -> tuple[int, int, str]:
    run_id, attempt, node = name.split("-", 2)
    return int(run_id), int(attempt), node


def delete_directory(directory: Path) -> None:
    """Delete a directory, or as much of it as possible."""
    problems = list[object]()
    try:
        # The directory's owner can empty it, but only the runner can remove it. rmtree always fails on `.` itself.
        with _open_as_owner(directory) as directory_fd:
            shutil.rmtree(".", onexc=lambda _function, _path, error: problems.append(error), dir_fd=directory_fd)
        directory.rmdir()
    except OSError as error:
        problems.append(error)
        log.warning("can't delete an old execution's directory: %s", directory, extra={"error": str(problems[0])})
