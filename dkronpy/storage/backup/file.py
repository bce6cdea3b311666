"""Reads and writes backup files: JSON lines, compressed with Zstandard, or in format 1 with gzip. The last line has
counts and a checksum."""

import gzip
import hashlib
import os
import zlib
from codecs import BOM_UTF8
from collections import Counter
from collections.abc import Iterator
from compression import zstd
from contextlib import suppress
from io import BufferedIOBase
from pathlib import Path
from tempfile import mkstemp
from typing import Final, Self

import msgspec

from dkronpy.core.model.runs.execution import Execution, ExecutionKey, OutputChunk
from dkronpy.core.model.runs.statistics import JobStatistics
from dkronpy.util.files.kinds import BACKUP_PREFIX, GZIP_MAGIC, ZSTD_MAGIC, is_backup_start, kind_of_bytes

FORMAT_VERSION: Final = 2
MAX_HEADER_BYTES: Final = 4096
MAX_LINE_BYTES: Final = 64 << 20
"""No release writes a line of more than a few megabytes."""
_COPY_HINT: Final = "copy the original again, in binary mode"


class BackupError(Exception):
    """The file can't be written, or is not a complete backup. The message says how to fix it."""


class BackupHeader(msgspec.Struct, frozen=True, tag="backup"):
    """The first line: the version that wrote the backup, the time (RFC 3339) and the source."""

    format: int
    version: str
    at: str
    backend: str
    keyspace: str
    revision: int
    """The store's revision to which the values belong."""
    max_runs: int | None = None
    """The fixed limit of the source's history, if it has one."""


class BackupValue(msgspec.Struct, frozen=True, tag="value"):
    """A key of the store, without the keyspace, and its value."""

    key: str
    value: bytes


class BackupEncryptedValue(msgspec.Struct, frozen=True, tag="encrypted"):
    """A key of the store with its encrypted value. The trailer counts it as a value."""

    key: str
    sealed: str


class BackupExecution(msgspec.Struct, frozen=True, tag="execution"):
    execution: Execution


class BackupOutput(msgspec.Struct, frozen=True, tag="output"):
    chunk: OutputChunk


class _TextOutput(msgspec.Struct, frozen=True, tag="text"):
    """How the file has a `BackupOutput` that is valid UTF-8, because Base64 compresses badly and slowly."""

    key: ExecutionKey
    offset: int
    text: str


class BackupStatistics(msgspec.Struct, frozen=True, tag="figures"):
    figures: JobStatistics


class BackupTrailer(msgspec.Struct, frozen=True, tag="end"):
    """The last line: the number of lines of each kind (`figures` are statistics), and the SHA-256 of earlier lines."""

    values: int
    executions: int
    outputs: int
    figures: int
    sha256: str


type BackupLine = (
    BackupHeader
    | BackupValue
    | BackupEncryptedValue
    | BackupExecution
    | BackupOutput
    | BackupStatistics
    | BackupTrailer
)
_encode: Final = msgspec.json.Encoder().encode
_decode: Final = msgspec.json.Decoder(BackupLine | _TextOutput).decode


def _encode_line(line: BackupLine) -> bytes:
    if isinstance(line, BackupOutput):
        with suppress(UnicodeDecodeError):
            return _encode(_TextOutput(line.chunk.key, line.chunk.offset, line.chunk.data.decode()))
    return _encode(line)


def _decode_line(data: bytes) -> BackupLine:
    line = _decode(data)
    if isinstance(line, _TextOutput):
        return BackupOutput(OutputChunk(*line.key, line.offset, line.text.encode()))
    return line


class BackupWriter:
    """Writes a backup to a temporary file and moves it to `path` when complete. Only its owner can read it, because
    jobs may contain secrets. Raises BackupError."""

    def __init__(self, path: Path) -> None:
        if _is_special_file(path):
            raise BackupError(f"{path} is not a regular file: name a file to write the backup to")
        if _has_other_content(path):
            raise BackupError(f"{path} exists and is not a backup: delete it, or name another file")
        self._path = path
        self._checksum = hashlib.sha256()
        self._counts = Counter[type]()

    def __enter__(self) -> Self:
        try:
            descriptor, name = mkstemp(".part", f"{self._path.name}.", self._path.parent)
        except OSError as error:
            raise BackupError(f"can't write {self._path}: {error.strerror}") from error
        self._temp_path = Path(name)
        self._raw = os.fdopen(descriptor, "wb")
        self._file = zstd.ZstdFile(self._raw, "wb", options={zstd.CompressionParameter.checksum_flag: 1})
        return self

    def write(self, line: BackupLine) -> None:
        data = _encode_line(line) + b"\n"
        self._checksum.update(data)
        self._counts[type(line)] += 1
        try:
            self._file.write(data)
            if isinstance(line, BackupHeader):
                self._file.flush()  # Only whole blocks can be unpacked, and `is_backup_start` gets few bytes.
        except OSError as error:
            raise BackupError(f"can't write {self._path}: {error.strerror}") from error

    def finish(self) -> BackupTrailer:
        """Write the last line, flush the file to the disk, and move it to its path."""
        end = _build_trailer(self._counts, self._checksum.hexdigest())
        self.write(end)
        try:
            self._file.close()
            self._raw.flush()
            os.fsync(self._raw.fileno())
            self._temp_path.replace(self._path)
        except OSError as error:
            raise BackupError(f"can't write {self._path}: {error.strerror}") from error
        return end

    def __exit__(self, *_: object) -> None:
        with suppress(OSError), self._raw:  # On a full disk, closing repeats the write that has failed.
            self._file.close()
        self._temp_path.unlink(missing_ok=True)


def _is_special_file(path: Path) -> bool:
    """Return whether moving a file to the path would destroy something, such as /dev/null or the link /dev/stdout."""
    if os.path.islink(path) and path.readlink().is_relative_to("/proc"):
        return True
    return os.path.exists(path) and not os.path.isfile(path)


def _has_other_content(path: Path) -> bool:
    """Return whether a file exists, and is neither empty nor a backup. Raises BackupError."""
    try:
        with path.open("rb") as file:
            head = file.read(MAX_HEADER_BYTES)
    except FileNotFoundError:
        return False
    except OSError as error:
        raise BackupError(f"can't read {path}: {error.strerror}") from error
    return bool(head) and not is_backup_start(head)


def _build_trailer(counts: Counter[type], sha256: str) -> BackupTrailer:
    values = counts[BackupValue] + counts[BackupEncryptedValue]
    return BackupTrailer(values, counts[BackupExecution], counts[BackupOutput], counts[BackupStatistics], sha256)


def read_backup(path: Path) -> Iterator[BackupLine]:
    """Yield all lines of a backup except the last. The file may be compressed or not. Raises BackupError if it is not a
    backup, is damaged or is incomplete, so the lines can only be trusted once all of them have been read."""
    try:
        with path.open("rb") as file:
            head = file.peek(MAX_HEADER_BYTES)[:MAX_HEADER_BYTES]
            content: BufferedIOBase = file
            if head.startswith(ZSTD_MAGIC):
                content = zstd.ZstdFile(file)
            elif head.startswith(GZIP_MAGIC):
                content = gzip.GzipFile(fileobj=file)
            yield from _parse_lines(content, path, head)
    except EOFError:
        raise BackupError(f"{path} is incomplete: its end is missing; {_COPY_HINT}") from None
    except (zstd.ZstdError, gzip.BadGzipFile, zlib.error, msgspec.DecodeError, UnicodeDecodeError) as error:
        raise BackupError(f"{path} is damaged: {error}; {_COPY_HINT}") from error
    except OSError as error:
        raise BackupError(f"can't read {path}: {error.strerror or error}") from error


def _parse_lines(file: BufferedIOBase, path: Path, head: bytes) -> Iterator[BackupLine]:
    checksum = hashlib.sha256()
    counts = Counter[type]()
    data = file.readline(MAX_HEADER_BYTES).removeprefix(BOM_UTF8)  # limited, because another file may have no line ends
    if not data.startswith(BACKUP_PREFIX):
        kind = kind_of_bytes(head, str(path))
        raise BackupError(f"{path} is not a backup{f': it is {kind}' if kind else ''}")
    while data:
        line = _decode_line(data)
        match line:
            case BackupHeader(format=format_version) if format_version > FORMAT_VERSION:
                fix = "restore it with that version or a later one"
                raise BackupError(f"{path} was written by version {line.version}: {fix}")
            case BackupTrailer():
                if line != _build_trailer(counts, checksum.hexdigest()):
                    raise BackupError(f"{path} is damaged: its checksum does not match; {_COPY_HINT}")
                if file.read(1):  # this also checks the end of the compressed data
                    raise BackupError(f"{path} is damaged: there is data after its end; {_COPY_HINT}")
                return
            case _:
                checksum.update(data)
                counts[type(line)] += 1
                yield line
        if len(data := file.readline(MAX_LINE_BYTES)) == MAX_LINE_BYTES:
            raise BackupError(f"{path} is damaged: a line is longer than {MAX_LINE_BYTES >> 20} MB; {_COPY_HINT}")
    raise EOFError  # as for a compressed file whose end is missing
