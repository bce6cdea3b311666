"""Output in the spool: sizes, offsets and full disks."""

import errno
import fcntl
import hashlib
import os
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.model.runs.output_marks import OutputMarks
from dkronpy.runner.spool import MAX_INLINE_BYTES, Spool, SpoolOutput, list_segments, read_output, spool_name


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    return tmp_path / "run"


@pytest.fixture
def pipe() -> Iterator[tuple[int, int]]:
    reader, writer = os.pipe()
    os.set_blocking(reader, False)
    yield reader, writer
    os.close(reader)


def whole(directory: Path, offset: int = 0) -> tuple[int, bytes]:
    first, data = read_output(directory, offset, 1 << 30)
    while True:
        start, more = read_output(directory, first + len(data), 1 << 30)
        if not more:
            return first, data
        assert start == first + len(data)
        data += more


@pytest.mark.parametrize("ending", ["spill", "overflow"])
def test_held_output_gets_its_file_later(directory: Path, ending: str):
    output = SpoolOutput(directory)
    output.hold()
    output.append(data := b"x" * MAX_INLINE_BYTES)
    assert (output.inline_data, directory.exists()) == (data, False)
    if ending == "spill":
        output.spill()
        assert whole(directory) == (0, data)
    output.append(b"y")
    output.close()
    assert whole(directory) == (0, data + b"y")
    assert (output.size, output.sha256()) == (len(data) + 1, hashlib.sha256(data + b"y").hexdigest())


def test_a_released_file_is_continued_until_it_is_full(directory: Path):
    output = SpoolOutput(directory, segment_bytes=4)
    for piece in (b"a", b"bcd", b"e", b"fghi", b"j"):
        output.append(piece)
        output.release_file()
    assert (list_segments(directory), whole(directory)) == ([4, 8], (4, b"efghij"))


@pytest.mark.parametrize("has_writer", [True, False])
def test_only_the_bytes_of_a_pipe_without_writers_are_held(directory: Path, pipe: tuple[int, int], has_writer: bool):
    reader, writer = pipe
    output = SpoolOutput(directory)
    os.write(writer, b"short")
    if not has_writer:
        os.close(writer)
    assert output.drain(reader, may_hold=True) == has_writer
    assert (output.inline_data, directory.exists()) == (b"short", has_writer)
    output.close()
    if has_writer:
        os.close(writer)


def test_no_files_without_output(directory: Path):
    output = SpoolOutput(directory)
    assert (output.size, output.inline_data, output.sha256()) == (0, b"", hashlib.sha256().hexdigest())
    output.remove()
    assert not directory.exists()
    assert read_output(directory, 0, 10) == (0, b"")


@pytest.mark.slow
@settings(max_examples=200)
@given(
    st.lists(st.tuples(st.booleans(), st.binary(max_size=300)), max_size=20),
    st.integers(1, 200),
    st.integers(0, 20),
    st.integers(0, 3000),
)
def test_the_newest_bytes_are_kept_across_takeovers(
    tmp_path_factory: pytest.TempPathFactory, writes, cap: int, takeover: int, offset: int
):
    """The spool keeps at least the newest `cap` bytes, and at most twice as many."""
    directory = tmp_path_factory.mktemp("out") / "run"
    reader, writer = os.pipe()
    os.set_blocking(reader, False)
    output, everything = SpoolOutput(directory, cap), b""
    for number, (piped, data) in enumerate(writes):
        if number == takeover:
            output.close()
            output = SpoolOutput.resume(directory, cap)
        if piped:
            os.write(writer, data)
            assert output.drain(reader)
        else:
            output.append(data)
        everything += data
    output.close()
    os.close(reader)
    os.close(writer)
    assert output.size == len(everything)
    first, kept = whole(directory)
    assert kept == everything[first:]
    assert min(cap, len(everything)) <= len(kept) <= 2 * cap
    start, data = read_output(directory, offset, 10)
    if offset < len(everything):
        assert start == max(offset, first)
        assert data
        assert everything[start:].startswith(data)
    else:
        assert (start, data) == (offset, b"")
    complete = first == 0 or takeover >= len(writes)
    assert output.sha256() == hashlib.sha256(everything).hexdigest() or (not complete and output.sha256() == "")
    if len(everything) <= MAX_INLINE_BYTES and complete:
        assert output.inline_data == everything
    output.remove()
    assert not directory.exists()


def test_keeps_more_files_if_asked(directory: Path):
    output = SpoolOutput(directory, segment_bytes=10, max_segments=4)
    output.append(b"x" * 35)
    output.close()
    output = SpoolOutput.resume(directory, segment_bytes=10)
    output.append(b"y" * 25)
    assert list_segments(directory) == [20, 30, 40, 50]
    output.remove()


def test_drain_reports_when_no_process_can_write_any_more(directory: Path, pipe: tuple[int, int]):
    reader, writer = pipe
    output = SpoolOutput(directory)
    assert output.drain(reader)
    assert not directory.exists()
    os.write(writer, b"abc")
    os.close(writer)
    assert not output.drain(reader)
    assert output.inline_data == b"abc"
    output.close()


def test_drain_stops_at_its_limit(directory: Path, pipe: tuple[int, int]):
    reader, writer = pipe
    fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, 1 << 20)
    os.write(writer, bytes(1 << 20))
    os.close(writer)
    output = SpoolOutput(directory)
    assert output.drain(reader, 1 << 16)
    assert output.size == 1 << 16
    assert not output.drain(reader, 1 << 20)
    assert output.size == 1 << 20
    output.close()


def test_a_full_disk_drops_the_oldest_output_first(directory: Path, pipe, monkeypatch: pytest.MonkeyPatch):
    reader, writer = pipe
    output = SpoolOutput(directory, segment_bytes=100)
    output.append(bytes(100) + b"a" * 50)
    splice, refusals = os.splice, [1]

    def full(*args, **options):
        if refusals:
            refusals.pop()
            raise OSError(errno.ENOSPC, "No space left on device")
        return splice(*args, **options)

    monkeypatch.setattr(os, "splice", full)
    os.write(writer, b"b" * 30)
    output.drain(reader)
    assert (output.size, output.write_error) == (180, "")
    assert list_segments(directory) == [100, 150]
    refusals += [1, 1]
    os.write(writer, b"c" * 30)
    output.drain(reader)
    assert output.size == 210
    refusals += [1] * 10
    os.write(writer, b"d" * 30)
    output.drain(reader)
    assert output.size == 240
    assert "after byte 210" in output.write_error
    refusals.clear()
    os.write(writer, b"e" * 30)
    os.close(writer)
    assert not output.drain(reader)
    output.close()
    assert read_output(directory, 215, 100) == (240, b"e" * 30)
    everything = bytes(100) + b"a" * 50 + b"b" * 30 + b"c" * 30 + b"d" * 30 + b"e" * 30
    assert output.sha256() == hashlib.sha256(everything).hexdigest()


@pytest.mark.parametrize("place", ["journal", "slots/1/journal"])
def test_a_spool_keeps_its_id_as_long_as_it_has_a_journal(tmp_path: Path, place: str):
    path = tmp_path / "spool"
    first = Spool(path).id
    assert path.stat().st_mode & 0o777 == 0o700
    (path / place).parent.mkdir(parents=True, exist_ok=True)
    (path / place).touch()
    assert Spool(path).id == first
    (path / place).unlink()
    assert Spool(path).id != first


def test_a_note_starts_on_a_new_line(tmp_path: Path):
    output = SpoolOutput(tmp_path / "out")
    output.add_note("one")
    output.add_note("two")
    output.append(b"half a line")
    output.add_note("three")
    assert output.inline_data == b"dkron: one\ndkron: two\nhalf a line\ndkron: three\n"
    output.close()


def test_lines_get_the_time_of_their_first_byte(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    output = SpoolOutput(tmp_path / "out")
    for second, data in ((10, b"one\ntw"), (11, b"o"), (12, b"\n"), (13, b""), (14, b"\nfour")):
        monkeypatch.setattr("dkronpy.runner.spool.time", SimpleNamespace(time=lambda second=second: second))
        output.append(data)
    output.close()
    marks = OutputMarks.decode(output.encode_line_times())
    assert (marks.lines, marks.marks) == (4, [(1, 10), (3, 14)])
    resumed = SpoolOutput.resume(tmp_path / "out")
    resumed.close()
    assert resumed.encode_line_times() == b""


def test_executions_have_different_names():
    keys = [
        ExecutionKey("a", 1, 1, "n"),
        ExecutionKey("a", 1, 1, "m"),
        ExecutionKey("a", 1, 2, "n"),
        ExecutionKey("a", 11, 1, "n"),
        ExecutionKey("a1", 1, 1, "n"),
    ]
    assert len({spool_name(key) for key in keys}) == len(keys)
