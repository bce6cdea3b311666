"""The limit for the output of all jobs together, and the space of a history's file."""

import random
import shutil
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from dkronpy.core.model.runs.execution import ExecutionState, OutputChunk
from dkronpy.core.model.runs.files import archive_key
from dkronpy.storage.history import total_limit
from dkronpy.storage.history.contract import ExecutionQuery, History, HistoryFullError
from dkronpy.storage.history.total_limit import TotalLimit, find_level
from tests.integration.storage.history.conftest import T0, FixedPins, piece, ran, sqlite

if TYPE_CHECKING:
    from tests.integration.storage.history.conftest import Make

MB = 1 << 20


async def record(history: History, job: str, numbers: range, size: int) -> None:
    runs = [ran(job, T0 + number, output_size=size) for number in numbers]
    await history.write(runs, [piece(run, 0, b"x" * size) for run in runs])


async def kept(history: History, job: str) -> list[int]:
    """Return the numbers of the runs that still have their output."""
    runs = (await history.query(ExecutionQuery(job=job), limit=1000)).executions
    tails = await history.read_tails([run.key for run in runs], tail=1)
    return sorted(run.run_id - T0 for run in runs if tails[run.key].data == b"x")


def size_of(path: Path) -> int:
    return path.stat().st_size


class Disk:
    """Stands for a disk of 40 MB that has the files in `folder`, and `others` bytes of other programs."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.others = 0

    def usage(self, _: object = None) -> shutil._ntuple_diskusage:
        used = self.others + sum(file.stat().st_size for file in self.folder.iterdir())
        return shutil._ntuple_diskusage(40 * MB, used, 40 * MB - used)


@pytest.fixture
def disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Disk:
    disk = Disk(tmp_path)
    monkeypatch.setattr(shutil, "disk_usage", disk.usage)
    return disk


def test_the_level_takes_from_the_largest() -> None:
    assert [find_level([10, 50, 100], excess) for excess in (0, 20, 50, 70, 145, 999)] == [100, 80, 50, 40, 5, 0]


async def test_drops_the_oldest_output_of_the_largest_jobs(make_database: Make) -> None:
    async with make_database() as history:
        await record(history, "a", range(3), 1000)
        await record(history, "a-loud", range(10, 20), 40_000)
        await record(history, "b", range(10, 20), 10_000)
        limit = TotalLimit(history, 600_000)
        await limit.check()
        assert await history.measure_outputs() == {"a": 3000, "a-loud": 400_000, "b": 100_000}
        assert limit.faults() == []

        limit = TotalLimit(history, 400_000)
        await limit.check()
        assert [await kept(history, job) for job in ("a", "a-loud", "b")] == [
            [0, 1, 2],
            [*range(14, 20)],
            [*range(10, 20)],
        ]
        assert await history.count(ExecutionQuery()) == 23
        assert "first of a-loud, because all output exceeded" in limit.faults()[0]
        dropped = ran("a-loud", T0 + 10)
        await history.write([], [piece(dropped, 0, b"x" * 40_000)])  # A node sends it again.
        assert (await history.read_output(*dropped.key)).data.startswith(b"dkron: this output was dropped")
        assert (await history.measure_outputs())["a-loud"] == 240_000


async def test_drops_the_text_that_has_replaced_an_output(make_database: Make) -> None:
    async with make_database() as history:
        await record(history, "a", range(1), 1000)
        await history.replace_output(*ran("a", T0).key, b"x" * 500, size=1000)
        assert await history.drop_oldest_output("a", 1) == 500
        assert (await history.read_output(*ran("a", T0).key)).data.startswith(b"dkron: this output was dropped")


async def test_the_default_spares_a_history_that_comes_with_more(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(total_limit, "DEFAULT_TOTAL_BYTES", MB)
    async with sqlite(path) as history:
        await record(history, "a", range(22), 50_000)
        limit = TotalLimit(history, None)
        for numbers in (range(22, 26), range(26, 30)):
            await limit.check()
            await record(history, "a", numbers, 50_000)
        assert await kept(history, "a") == [*range(30)]
        assert "more output than the default limit of 1MB" in limit.faults()[0]

        await history.delete("a", until=T0 + 19)
        await limit.check()
        assert limit.faults() == []
        for number in range(30, 60):
            await record(history, "a", range(number, number + 1), 50_000)
            await limit.check()
        assert 15 < len(await kept(history, "a")) < 23


@pytest.mark.parametrize("is_copy", [True, False])
async def test_only_a_copied_history_is_spared_after_a_leap(path: Path, monkeypatch, is_copy: bool) -> None:
    monkeypatch.setattr(total_limit, "DEFAULT_TOTAL_BYTES", MB)
    async with sqlite(path) as history:
        limit = TotalLimit(history, None)
        await limit.check()
        await record(history, "a", range(40), 50_000)
        history.copies += is_copy
        await limit.check()
        assert await kept(history, "a") == [*range(0 if is_copy else 22, 40)]


async def test_drops_no_more_than_needed_and_unfinished_runs_last(make_database: Make) -> None:
    async with make_database() as history:
        running = ran("busy", T0, state=ExecutionState.RUNNING, finished=None)
        await history.write([running], [piece(running, 0, b"x" * 11_000)])
        for number in range(10):
            await record(history, f"job-{number}", range(1), 10_000)
        await TotalLimit(history, 110_000).check()
        sizes = await history.measure_outputs()
        assert (sizes["busy"], len(sizes)) == (11_000, 9)
        await TotalLimit(history, 5000).check()
        assert await history.measure_outputs() == {}


async def test_leaves_room_on_its_disk_and_gives_space_back(path: Path, disk: Disk) -> None:
    async with sqlite(path) as history:
        limit = TotalLimit(history, None)
        for number in range(0, 300, 4):
            await record(history, "a", range(number, number + 4), 250_000)
            await limit.check()
            assert disk.usage().free > 8 * MB
        assert (await kept(history, "a"))[-90:] == [*range(210, 300)]
        assert "its disk is nearly full" in limit.faults()[0]
        await history.delete("a", until=T0 + 299)
        await limit.check()
        assert size_of(path) < MB


async def test_another_program_that_fills_the_disk_does_not_wipe_the_history(path: Path, disk: Disk) -> None:
    async with sqlite(path) as history:
        await record(history, "a", range(100), 50_000)
        limit = TotalLimit(history, None)
        for _ in range(5):
            disk.others += disk.usage().free - MB
            await limit.check()
        assert len(await kept(history, "a")) > 85
        with pytest.raises(HistoryFullError):  # The last space is the store's.
            await record(history, "a", range(100, 120), 50_000)
        for number in range(100, 130):  # New output takes the place of old output.
            await record(history, "a", range(number, number + 1), 50_000)
            await limit.check()
            disk.others += disk.usage().free - MB
        assert len(await kept(history, "a")) > 80
        await history.move([ran("a", T0 + number).key for number in range(130)], "a-much-longer-name")
        assert await history.delete("a-much-longer-name", until=T0 + 129) == 130


async def test_files_are_refused_if_they_could_not_stay(path: Path, disk: Disk) -> None:
    async with sqlite(path) as history:
        history.pins = FixedPins(b=[T0])
        await record(history, "a", range(100), 50_000)
        disk.others = disk.usage().free - 9 * MB
        limit = TotalLimit(history, None)
        part = partial(OutputChunk, *archive_key(ran("b", T0).key), data=bytes(MB))
        with pytest.raises(HistoryFullError):
            await limit.store_files(part(0), 20 * MB)
        assert len(await kept(history, "a")) == 100
        for number in range(2):
            await limit.store_files(part(number * MB), 2 * MB)
        assert ((await history.measure_outputs())["b"], 30 < len(await kept(history, "a")) < 70) == (2 * MB, True)


async def test_a_failed_write_gives_its_room_back(path: Path) -> None:
    async def write_and_fail(tables) -> None:
        await tables.insert_pieces([(ran("a", T0).key, 0, bytes(20 * MB))])
        raise LookupError

    async with sqlite(path) as history:
        with pytest.raises(LookupError):
            await history._write(write_and_fail)
        assert size_of(Path(f"{path}-wal")) < MB


async def test_the_write_ahead_log_shrinks_on_a_nearly_full_disk(path: Path, disk: Disk) -> None:
    async with sqlite(path) as history:
        await record(history, "a", range(40), 250_000)
        await record(history, "a", range(40, 41), 10)
        assert disk.usage().used < 15 * MB


async def test_a_run_takes_about_a_kilobyte_and_its_output(path: Path) -> None:
    async with sqlite(path) as history:
        runs = [ran("a", T0 + n, output_size=1200, output_sha256=random.randbytes(32).hex()) for n in range(1000)]
        await history.write(runs, [piece(run, 0, random.randbytes(1200)) for run in runs])
    assert size_of(path) / len(runs) < 2300
