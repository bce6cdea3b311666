"""A backup file is either read completely or rejected."""

import gzip
import os
import random
import resource
import stat
import tempfile
from compression import zstd
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dkronpy.core.model.runs.execution import Execution, ExecutionState, OutputChunk
from dkronpy.core.model.runs.statistics import JobStatistics, RunStatistics
from dkronpy.storage.backup.file import (
    BackupError,
    BackupExecution,
    BackupHeader,
    BackupLine,
    BackupOutput,
    BackupStatistics,
    BackupValue,
    BackupWriter,
    read_backup,
)
from dkronpy.util.files.kinds import BACKUP_PREFIX

LINES: list[BackupLine] = [
    BackupHeader(1, "0.1.0", "2026-11-26T14:00:00Z", "etcd", "dkron", 7),
    BackupValue("jobs/größe", b'{"name":"gr\xc3\xb6\xc3\x9fe"}\n'),
    BackupValue("cursor", bytes(range(256))),
    BackupExecution(Execution("größe", 5, 1, "n1", ExecutionState.SUCCESS, finished=6, env={"A": "1"})),
    BackupOutput(OutputChunk("größe", 5, 1, "n1", 100, b"\xff\0\n")),
    BackupOutput(OutputChunk("größe", 5, 1, "n1", 103, '\ufeff"größe"\0\x1b\u2028\r\n'.encode())),
    BackupStatistics(JobStatistics("größe", 1, 0, RunStatistics(0, 1, observed=1), None, b"\xff\0\n")),
]


def write(path: Path) -> None:
    with BackupWriter(path) as writer:
        for line in LINES:
            writer.write(line)
        end = writer.finish()
    assert (end.values, end.executions, end.outputs, end.figures) == (2, 1, 2, 1)


def test_reads_what_was_written_and_only_the_owner_may_read(tmp_path: Path) -> None:
    path = tmp_path / "backup"
    write(path)
    assert list(read_backup(path)) == LINES
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert list(tmp_path.iterdir()) == [path]


def test_an_interrupted_backup_keeps_the_previous_one(tmp_path: Path) -> None:
    path = tmp_path / "backup"
    write(path)
    with BackupWriter(path) as writer:
        writer.write(LINES[0])
    assert list(read_backup(path)) == LINES
    assert list(tmp_path.iterdir()) == [path]


def test_only_a_regular_file_is_replaced(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    os.mkfifo("pipe")
    with Path("redirected").open("wb") as redirected:
        Path("stdout").symlink_to(f"/proc/self/fd/{redirected.fileno()}")  # as /dev/stdout is
        for name in (".", "pipe", "stdout"):
            with pytest.raises(BackupError, match="is not a regular file"):
                write(Path(name))
    assert Path("pipe").is_fifo()
    assert Path("stdout").is_symlink()


def test_a_second_backup_does_not_damage_one_that_is_being_written(tmp_path: Path) -> None:
    path = tmp_path / "backup"
    large = BackupValue("large", random.Random(1).randbytes(300_000))  # too large to stay in a buffer
    with BackupWriter(path) as writer:
        writer.write(LINES[0])
        writer.write(large)
        write(path)
        writer.finish()
    assert list(read_backup(path)) == [LINES[0], large]


def test_an_existing_part_file_is_not_used(tmp_path: Path) -> None:
    part = tmp_path / "backup.part"
    part.write_bytes(b"other")
    part.chmod(0o666)
    write(tmp_path / "backup")
    assert part.read_bytes() == b"other"
    assert stat.S_IMODE((tmp_path / "backup").stat().st_mode) == 0o600


def test_only_a_backup_or_an_empty_file_is_replaced(tmp_path: Path) -> None:
    path = tmp_path / "backup"
    path.touch()
    write(path)
    write(path)
    for content in (b"server: true\n", gzip.compress(b"a log")):
        path.write_bytes(content)
        with pytest.raises(BackupError, match="exists and is not a backup"):
            write(path)
        assert path.read_bytes() == content


def test_a_large_backup_is_recognised_and_replaced(tmp_path: Path) -> None:
    path = tmp_path / "backup"
    with BackupWriter(path) as writer:
        writer.write(LINES[0])
        writer.write(BackupValue("large", random.Random(1).randbytes(300_000)))
        writer.finish()
    write(path)
    assert list(read_backup(path)) == LINES


def test_a_full_disk_is_reported_and_leaves_nothing_behind(tmp_path: Path) -> None:
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (10, limits[1]))
    try:
        with pytest.raises(BackupError, match="can't write"):
            write(tmp_path / "backup")
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert list(tmp_path.iterdir()) == []


def test_detects_any_damage(tmp_path: Path) -> None:
    path = tmp_path / "backup"
    write(path)
    whole = path.read_bytes()
    rng = random.Random(1)
    for size in range(0, len(whole), 7):
        path.write_bytes(whole[:size])
        with pytest.raises(BackupError):
            list(read_backup(path))
    for _ in range(200):
        torn = bytearray(whole)
        torn[rng.randrange(10, len(whole))] ^= 1 << rng.randrange(8)
        path.write_bytes(torn)
        try:
            assert list(read_backup(path)) == LINES  # a flag without effect
        except BackupError:
            continue
    text = zstd.decompress(whole)
    for changed in (
        text.replace(b'"revision":7', b'"revision":8'),
        b"".join(text.splitlines(True)[:-1]),
        b"".join(text.splitlines(True)[1:]),
        b"".join(text.splitlines(True)[0:1] + text.splitlines(True)[2:]),
        text.replace(b'"format":1', b'"format":9'),
        b"{}\n",
        b"",
    ):
        path.write_bytes(gzip.compress(changed))
        with pytest.raises(BackupError):
            list(read_backup(path))


def test_the_frame_has_a_checksum_and_an_endless_line_is_refused(tmp_path: Path) -> None:
    write(path := tmp_path / "backup")
    whole = path.read_bytes()
    with pytest.raises(zstd.ZstdError, match="checksum"):
        zstd.decompress(whole[:-1] + bytes([whole[-1] ^ 1]))
    path.write_bytes(zstd.compress(zstd.decompress(whole).splitlines(True)[0]) + zstd.compress(bytes(1 << 20)) * 1500)
    with pytest.raises(BackupError, match="a line is longer than 64 MB"):
        list(read_backup(path))


def test_reads_a_decompressed_copy(tmp_path: Path) -> None:
    path = tmp_path / "backup"
    write(path)
    text = zstd.decompress(path.read_bytes())
    for copy in (text, b"\xef\xbb\xbf" + text, gzip.compress(text)):
        path.write_bytes(copy)
        assert list(read_backup(path)) == LINES
    for size in range(0, len(text), 7):
        path.write_bytes(text[:size])
        with pytest.raises(BackupError):
            list(read_backup(path))


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"", "not a backup.*empty"),
        (b'[{"name": "a"}]', "JSON.*dkron import dkron.*dkron apply"),
        (gzip.compress(b"x" * 10_000_000), "not a backup.*unpack"),
        (zstd.compress(b"x" * 10_000_000), "not a backup.*unpack"),
        (b"SQLite format 3\0", "not a backup.*database"),
        (bytes(5000), "is not a backup$"),
    ],
)
def test_names_the_command_for_another_file(tmp_path: Path, content: bytes, message: str) -> None:
    path = tmp_path / "backup"
    path.write_bytes(content)
    with pytest.raises(BackupError, match=message):
        list(read_backup(path))


@given(st.binary(max_size=60), st.booleans(), st.booleans())
def test_any_content_gives_lines_or_an_error(content: bytes, begun: bool, packed: bool) -> None:
    content = BACKUP_PREFIX + content if begun else content
    with tempfile.NamedTemporaryFile() as file:
        Path(file.name).write_bytes(gzip.compress(content) if packed else content)
        with pytest.raises(BackupError):
            list(read_backup(Path(file.name)))


def test_a_truncated_copy(tmp_path: Path) -> None:
    path = tmp_path / "backup"
    write(path)
    path.write_bytes(path.read_bytes()[:-30])
    with pytest.raises(BackupError, match=r"incomplete.*binary mode"):
        list(read_backup(path))


def test_unreadable_and_unwritable_files(tmp_path: Path) -> None:
    with (
        pytest.raises(BackupError, match=r"missing/backup: No such file"),
        BackupWriter(tmp_path / "missing" / "backup"),
    ):
        pass
    with pytest.raises(BackupError, match="No such file"):
        list(read_backup(tmp_path / "backup"))


def test_an_abandoned_backup_leaves_nothing_open(tmp_path: Path) -> None:
    """The garbage collector would print the traceback of a write to the closed file."""
    with BackupWriter(tmp_path / "backup") as writer:
        writer.write(BackupValue("key", b"value"))
    assert writer._file.closed
    assert not list(tmp_path.iterdir())
