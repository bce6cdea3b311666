"""The journal: durability, torn records, compaction, and the memory of acknowledged executions."""

import asyncio
import gc
import os
import threading
from pathlib import Path

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState, Usage
from dkronpy.runner.journal import (
    MAX_ERROR_CHARS,
    RESERVED_BYTES_PER_EXECUTION,
    Accepted,
    Acked,
    AcknowledgedExecutions,
    Exited,
    Finished,
    Journal,
    JournalRecord,
    Opened,
    Spawned,
    Stopping,
    read_records,
)
from dkronpy.runner.spool import spool_name
from dkronpy.runner.system.process import MainProcess

KEY = ExecutionKey("job", 1, 1, "node")


def accepted(number: int) -> Accepted:
    return Accepted(f"{number:032x}", ExecutionKey("job", number, 1, "node"), 5, True, 0, 10, 0)


def reopened(path: Path) -> list[JournalRecord]:
    journal = Journal(path)
    try:
        return list(journal.replay())
    finally:
        journal.close()


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "journal"


def test_appended_records_are_replayed(path: Path):
    ended = ExecutionEnded(KEY, ExecutionState.FAILED, 1, 2, 3, "why", 4, "hash", 4, b"", usage=Usage(5, None))
    records = [
        Opened("boot", 1),
        accepted(1),
        Spawned("a", 1, MainProcess(2, 3, 3), 4, 5),
        Spawned("b", 1),
        Stopping("a", ExecutionState.KILLED, "why", 7),
        Exited("a", 8, None),
        Finished("a", ended),
        Acked(9, ["a", "b"]),
    ]
    journal = Journal(path)
    assert list(journal.replay()) == []
    for record in records:
        journal.append([record])
    journal.close()
    assert reopened(path) == records
    assert reopened(path) == records
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("damage", ["cut", "flipped", "garbage"])
def test_a_torn_record_ends_the_journal_and_later_appends_are_kept(path: Path, damage: str):
    journal = Journal(path)
    journal.append([accepted(1)])
    kept = journal._end
    journal.append([accepted(2)])
    end = journal._end
    journal.close()
    with path.open("r+b") as file:
        if damage == "cut":
            file.seek(end - 20)
            file.write(bytes(20))
        elif damage == "flipped":
            file.seek(kept + 12)
            file.write(b"\xff")
        else:
            file.seek(kept)
            file.write(os.urandom(5000))
    journal = Journal(path)
    assert list(journal.replay()) == [accepted(1)]
    journal.append([accepted(3)])
    journal.close()
    assert reopened(path) == [accepted(1), accepted(3)]


@given(st.lists(st.integers(0, 50), min_size=1), st.data())
def test_a_journal_cut_anywhere_yields_its_first_records(tmp_path_factory: pytest.TempPathFactory, numbers, data):
    path = tmp_path_factory.mktemp("journal") / "journal"
    journal = Journal(path)
    journal.append(map(accepted, numbers))
    end = journal._end
    journal.close()
    cut = data.draw(st.integers(16, end))
    os.truncate(path, cut)
    records = reopened(path)
    assert records == list(map(accepted, numbers))[: len(records)]
    assert len(records) < len(numbers) or cut == end


def test_another_file_is_rejected(path: Path):
    path.write_bytes(b"#!/bin/sh\necho hello\n")
    with pytest.raises(ValueError, match="is not a journal"):
        Journal(path)


async def test_concurrent_callers_share_one_sync(path: Path, monkeypatch: pytest.MonkeyPatch):
    synced: list[int] = []
    fdatasync = os.fdatasync
    monkeypatch.setattr(os, "fdatasync", lambda fd: (synced.append(fd), fdatasync(fd)))
    journal = Journal(path)

    async def write(number: int) -> None:
        journal.append([accepted(number)])
        await journal.wait_until_durable()

    await asyncio.gather(*map(write, range(50)))
    await journal.wait_until_durable()
    assert 1 <= len(synced) <= 2
    journal.close()


async def test_after_a_failed_sync_no_records_are_accepted(path: Path, monkeypatch: pytest.MonkeyPatch):
    def fail(_fd: int) -> None:
        raise OSError(5, "Input/output error")

    journal = Journal(path)
    journal.append([accepted(1)])
    monkeypatch.setattr(os, "fdatasync", fail)
    with pytest.raises(OSError, match="Input/output error"):
        await journal.wait_until_durable()
    monkeypatch.undo()
    with pytest.raises(OSError, match="journal"):
        journal.append([accepted(2)])
    journal.close()


async def test_the_next_append_raises_a_disk_error_that_no_caller_saw(path: Path, monkeypatch) -> None:
    journal = Journal(path)
    complaints, started, go_on = [], threading.Event(), threading.Event()
    asyncio.get_running_loop().set_exception_handler(lambda _, context: complaints.append(context["message"]))

    def fail(_: int) -> None:
        started.set()
        go_on.wait(60)
        raise OSError("no disk")

    monkeypatch.setattr(os, "fdatasync", fail)
    journal.append([accepted(1)])
    waiting = asyncio.create_task(journal.wait_until_durable())
    await asyncio.to_thread(started.wait, 60)
    syncing = journal._syncing
    waiting.cancel()
    await asyncio.wait([waiting])
    go_on.set()
    await asyncio.wait([syncing])
    del syncing
    gc.collect()
    with pytest.raises(OSError, match="journal"):
        journal.append([accepted(2)])
    assert complaints == []
    monkeypatch.undo()
    journal.close()


def test_room_for_the_end_is_reserved_with_the_order(path: Path, monkeypatch: pytest.MonkeyPatch):
    journal = Journal(path)
    journal.append(map(accepted, range(1000)), room=1000 * RESERVED_BYTES_PER_EXECUTION)

    def full(*_: object) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(os, "posix_fallocate", full)
    with pytest.raises(OSError, match="No space"):
        journal.append([accepted(1)], room=1 << 30)
    longest, usage = "\U0001f600" * MAX_ERROR_CHARS, Usage(2**63, 2**63)
    for number in range(1000):
        key = ("x" * 64, 2**63 - 1, 1000, "n" * 255)
        run = f"{number:032x}"
        ended = ExecutionEnded(
            key, ExecutionState.TIMED_OUT, 2**63, 2**63, 255, longest, 2**60, "f" * 64, 2**60, usage=usage
        )
        ended = msgspec.structs.replace(ended, cause=f"{'/' * 120} on {key[3]} can't be reached")
        for record in (
            Spawned(run, 2**63, MainProcess(2**22, 2**63, 2**63), 2**63, 2**63),
            Stopping(run, ExecutionState.TIMED_OUT, longest, 2**63),
            Exited(run, 2**63, 255, usage),
            Finished(run, ended),
            Acked(2**63, [run]),
        ):
            journal.append([record])
    journal.close()
    assert len(reopened(path)) == 6000


def test_compaction_shrinks_the_file(path: Path):
    journal = Journal(path)
    while not journal.needs_compaction:
        journal.append(map(accepted, range(1000)))
    journal.compact([], room=0)
    journal.close()
    assert path.stat().st_size < 2 << 20


def test_a_journal_can_be_read_while_its_runner_writes(path: Path):
    journal = Journal(path)
    journal.append([accepted(1), accepted(2)])
    assert list(read_records(path)) == [accepted(1), accepted(2)]
    records = read_records(path)
    assert next(records) == accepted(1)
    journal.compact([accepted(2), accepted(3)], room=0)
    journal.append([accepted(4)])
    assert list(records) == [accepted(2)]
    assert list(read_records(path)) == [accepted(2), accepted(3), accepted(4)]
    end = journal._end
    journal.append([accepted(5)])
    with path.open("r+b") as file:  # a half-written record
        file.seek(end + 20)
        file.write(bytes(100))
    assert list(read_records(path)) == [accepted(2), accepted(3), accepted(4)]
    journal.close()


async def test_a_compacted_journal_has_the_given_records_and_takes_more(path: Path):
    journal = Journal(path)
    assert not journal.needs_compaction
    while not journal.needs_compaction:
        journal.append(map(accepted, range(1000)))
    journal.compact([accepted(7)], room=RESERVED_BYTES_PER_EXECUTION)
    assert not journal.needs_compaction
    journal.append([accepted(8)])
    await asyncio.wait_for(journal.wait_until_durable(), 10)
    journal.close()
    assert reopened(path) == [accepted(7), accepted(8)]


@pytest.mark.parametrize("call", ["open", "posix_fallocate"])
def test_a_failed_compaction_keeps_the_journal(path: Path, monkeypatch: pytest.MonkeyPatch, call: str):
    journal = Journal(path)
    journal.append([accepted(1)])

    def full(*_: object) -> None:
        raise OSError(28, "No space left on device")

    with monkeypatch.context() as patch:
        patch.setattr(os, call, full)
        journal.compact([], room=0)
    journal.append([accepted(2)])
    journal.close()
    assert reopened(path) == [accepted(1), accepted(2)]
    assert not path.with_suffix(".new").exists()


def test_the_memory_knows_recent_executions_and_forgets_old_ones():
    memory = AcknowledgedExecutions(keep=100)
    first = [spool_name(ExecutionKey("job", number, 1, "node")) for number in range(70_000)]
    memory.add(dict.fromkeys(first, ExecutionState.SUCCESS), 1000)
    states = (
        ExecutionState.SUCCESS,
        ExecutionState.FAILED,
        ExecutionState.TIMED_OUT,
        ExecutionState.KILLED,
        ExecutionState.LOST,
    )
    later = {spool_name(ExecutionKey("job", number, 2, "node")): state for number, state in enumerate(states)}
    memory.add(later, 1050)
    restored = AcknowledgedExecutions(keep=100)
    for record in memory.records():
        restored.restore(record)
    for known in (memory, restored):
        assert {known.find_state(run) for run in first[::1000]} == {ExecutionState.SUCCESS}
        assert {run: known.find_state(run) for run in later} == later
        assert known.find_state(spool_name(ExecutionKey("job", 1, 3, "node"))) is None
    memory.add({}, 1101)
    assert {memory.find_state(run) for run in first[::1000]} == {None}
    assert {run: memory.find_state(run) for run in later} == later


def test_the_memory_finds_executions_in_any_order_of_their_groups():
    memory = AcknowledgedExecutions(keep=100)
    batches = [{spool_name(("job", group, n, "node")): group for n in range(17_000)} for group in (20, 30, 10)]
    for batch in batches:
        memory.add(dict.fromkeys(batch, ExecutionState.FAILED), 1000, max(batch.values()))
    restored = AcknowledgedExecutions(keep=100)
    for record in (*memory.records(), *memory.records()):
        restored.restore(record)
    assert list(restored.records()) == list(memory.records())
    for batch in batches:
        assert {restored.find_state(*run) for run in list(batch.items())[::1000]} == {ExecutionState.FAILED}
