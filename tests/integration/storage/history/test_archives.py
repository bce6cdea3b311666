"""Each history with files keeps the files of a run whole, and for as long as the run."""

import hashlib
import random
from functools import partial

import pytest
from msgspec.structs import replace

from dkronpy.core.model.runs import files
from dkronpy.core.model.runs.execution import ExecutionState, OutputChunk
from dkronpy.core.model.runs.files import FilesError, archive_key
from dkronpy.storage.history import bulk
from dkronpy.storage.history.archives import read_archive
from dkronpy.storage.history.contract import HistoryFullError, RetentionPolicy
from dkronpy.storage.history.total_limit import TotalLimit
from tests.integration.storage.history.conftest import SECOND, T0, FixedPins, piece, ran
from tests.integration.storage.history.test_retention import kept, prune

DATA = random.Random(0).randbytes(600_000)


async def leave_files(history, job="a", run_id=T0, data=DATA):
    run = ran(job, run_id, files_size=len(data))
    for offset in (0, 0, 300_000):
        await history.write_output(OutputChunk(*archive_key(run.key), offset, data[offset : offset + 300_000]))
    await history.write([run], [piece(run, 0, b"printed")])
    return run


async def read(history, run, job=None):
    return await read_archive(history, job or run.job, run.archive, 0, len(DATA))


async def test_files_are_never_cut_and_move_with_their_run(make_with_files) -> None:
    async with make_with_files(1000) as history:
        run = await leave_files(history)
        assert (await read(history, run), (await history.read_output(*run.key)).data) == (DATA, b"printed")
        await history.move([run.key], "b")
        assert await read(history, run, "b") == DATA
        await history.delete("b", until=T0)
        assert await history.measure_outputs() == {}


async def test_files_count_for_the_retention_and_the_total_limit(make_with_files) -> None:
    async with make_with_files(1000) as history:
        runs = [await leave_files(history, run_id=T0 + number) for number in range(3)]
        await prune(history, RetentionPolicy(size=2 * len(DATA) + 100, output=1000))
        assert (await kept(history, "a"), await history.measure_outputs()) == ([2, 1], {"a": 2 * len(DATA)})
        await history.drop_oldest_output("a", 1)
        for run in runs[:2]:
            with pytest.raises(FilesError):
                await read(history, run)
        assert await read(history, runs[2]) == DATA


@pytest.fixture
def steps(monkeypatch) -> list[int]:
    """Makes the steps of moves and deletions small, and collects the bytes that each has dealt with."""
    monkeypatch.setattr(bulk, "MOVED_BYTES_PER_STEP", 100_000)
    monkeypatch.setattr(bulk, "DELETED_BYTES_PER_STEP", 100_000)
    sizes, plan = [], bulk._plan_step

    async def record(*arguments):
        ranges = await plan(*arguments)
        sizes.extend([sum(end - begin for _, begin, end in ranges)] if ranges else [])
        return ranges

    monkeypatch.setattr(bulk, "_plan_step", record)
    return sizes


async def test_large_output_and_files_move_and_go_in_small_steps(make_with_files, steps) -> None:
    async with make_with_files(1 << 30) as history:
        runs = [await leave_files(history, run_id=T0 + number) for number in range(2)]
        await history.write([], [piece(runs[0], 7, DATA)])
        for old, new in [("a", "a~deleted-1"), ("a~deleted-1", "a"), ("a", "b"), ("a", "b"), ("b", "c")]:
            await history.move([run.key.with_job(old) for run in runs], new)
            assert [await read(history, run, new) for run in runs] == [DATA] * 2
            with pytest.raises(FilesError):
                await read(history, runs[0], old)
        assert (await history.read_output(*runs[0].key.with_job("c"))).data == b"printed" + DATA
        assert len(steps) >= 16  # SQLite only moves the output, and leaves the archives where they are.
        await history.move([run.key.with_job("c") for run in runs], "c~deleted-2")
        assert max(steps) < 135_000  # Pieces aren't split.
        steps.clear()
        assert (await history.delete("c~deleted-2", until=T0 + 1), await history.measure_outputs()) == (2, {})
        assert (len(steps) > 10, max(steps) < 135_000) == (True, True)


async def test_a_job_takes_the_name_of_a_deleted_job_with_the_same_run_ids(make_with_files) -> None:
    async with make_with_files() as history:
        old, new = await leave_files(history), await leave_files(history, "b", data=DATA[::-1])
        await history.move([old.key], "a~deleted-1")
        await history.move([new.key], "a")
        assert [await read(history, old, job) for job in ("a~deleted-1", "a")] == [DATA, DATA[::-1]]
        await history.delete("a~deleted-1", until=T0)
        assert await read(history, new, "a") == DATA[::-1]
        await history.delete("a", until=T0)
        assert await history.measure_outputs() == {}


async def test_an_upload_goes_on_under_a_new_name(make_with_files) -> None:
    async with make_with_files() as history:
        run = ran("b", T0, files_size=len(DATA))
        await history.write_output(OutputChunk(*archive_key(run.key.with_job("a")), 0, DATA[:400_000]))
        await history.write_output(OutputChunk(*archive_key(run.key), 310_000, DATA[310_000:]))
        await history.move([run.key.with_job("a")], "b")
        assert await read(history, run) == DATA


async def test_the_total_limit_spares_the_pinned_files_of_a_renamed_job(make_with_files) -> None:
    async with make_with_files() as history:
        run = await leave_files(history)
        await history.move([run.key], "b")
        history.pins = pins = FixedPins(b=[T0, T0 + 1])
        await TotalLimit(history, 1000).check()
        assert await read(history, run, "b") == DATA
        pins.pinned.clear()
        await TotalLimit(history, 1000).check()
        with pytest.raises(FilesError):
            await read(history, run, "b")


@pytest.mark.parametrize("limit", [{"count": 1}, {"age": 1}, {"size": 1}])
async def test_retention_spares_pinned_runs_until_they_are_released(make_with_files, limit) -> None:
    async with make_with_files() as history:
        runs = [await leave_files(history, run_id=T0 + number) for number in range(4)]
        history.pins = pins = FixedPins(a=[T0, T0 + 1])
        for seconds, expected in [(60, [1, 0]), (70, [])]:
            while await history.prune(RetentionPolicy(**limit), now=T0 + seconds * SECOND, batch=2):
                pass
            assert await kept(history, "a") == ([] if "age" in limit else [3]) + expected
            assert [await read(history, runs[number]) for number in expected] == [DATA] * len(expected)
            pins.pinned.clear()


async def test_the_total_limit_takes_old_logs_instead_of_pinned_files(make_with_files) -> None:
    async with make_with_files() as history:
        run = await leave_files(history)
        logs = [ran("b", T0 + number) for number in range(10)]
        await history.write(logs, [piece(one, 0, bytes(20_000)) for one in logs])
        history.pins = FixedPins(a=[T0, T0 + 1])
        await (limit := TotalLimit(history, 750_000)).check()
        assert (await read(history, run), (await history.measure_outputs())["b"]) == (DATA, 60_000)
        with pytest.raises(HistoryFullError):
            await limit.store_files(OutputChunk(*archive_key(ran("a", T0 + 1).key), 0, DATA), len(DATA))


async def test_the_parts_of_a_killed_upload_go_with_its_result(make_with_files, steps) -> None:
    async with make_with_files() as history:
        killed = ran("a", T0, ExecutionState.KILLED, error=files.describe_loss("killed on request"))
        await history.write_output(OutputChunk(*archive_key(killed.key), 0, DATA))
        await history.write([killed], [])
        assert (await history.measure_outputs(), await history.get(*killed.key)) == ({}, killed)


async def test_names_modes_and_links_are_kept(make_with_files) -> None:
    digest = hashlib.sha256(b"1").hexdigest()
    entries = [
        files.FileEntry("売上\u3000/a", 1, digest, (0o700, 0o755)),
        files.FileEntry("b", 0, digest, (0o777,), "c"),
    ]
    async with make_with_files() as history:
        run = await leave_files(history, data=b"1" + files.encode_index(entries))
        assert await files.read_index(partial(read_archive, history, "a", run.archive), run.files_size) == entries


async def test_a_bundle_lists_the_last_attempt_of_each_node(make_with_files) -> None:
    async with make_with_files() as history:
        last = [ran("a", T0, node=f"n{number:03}", files_size=number + 1) for number in range(700)]
        failed, last[0] = replace(last[0], state=ExecutionState.FAILED), replace(last[0], attempt=2)
        await history.write([failed, *last], [])
        bundle = files.bundle_archives(archives := [one.archive for one in last])
        assert await files.unbundle(partial(read_archive, history, "a", bundle), bundle) == archives
