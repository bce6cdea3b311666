"""Each database keeps the files of a run whole, and for as long as the run."""

import random

import pytest

from dkronpy.core.model.runs.execution import OutputChunk
from dkronpy.core.model.runs.files import FilesError, archive_key
from dkronpy.storage.history.archives import read_archive
from dkronpy.storage.history.contract import RetentionPolicy
from tests.integration.storage.history.conftest import T0, piece, ran
from tests.integration.storage.history.test_retention import kept, prune

DATA = random.Random(0).randbytes(600_000)


async def leave_files(history, job="a", group=T0):
    run = ran(job, group, files_size=len(DATA))
    for offset in (0, 0, 300_000):
        await history.write_output(OutputChunk(*archive_key(run.key), offset, DATA[offset : offset + 300_000]))
    await history.write([run], [piece(run, 0, b"printed")])
    return run


async def read(history, run, job=None):
    return await read_archive(history, job or run.job, run.archive, 0, len(DATA))


async def test_files_are_never_cut_and_move_with_their_run(make_database) -> None:
    async with make_database(1000) as history:
        run = await leave_files(history)
        assert (await read(history, run), (await history.read_output(*run.key)).data) == (DATA, b"printed")
        await history.move([run.key], "b")
        assert await read(history, run, "b") == DATA
        await history.delete("b", until=T0)
        assert await history.measure_outputs() == {}


async def test_files_count_for_the_retention_and_the_total_limit(make_database) -> None:
    async with make_database(1000) as history:
        runs = [await leave_files(history, group=T0 + number) for number in range(3)]
        await prune(history, RetentionPolicy(size=2 * len(DATA) + 100, output=1000))
        assert (await kept(history, "a"), await history.measure_outputs()) == ([2, 1], {"a": 2 * len(DATA)})
        await history.drop_oldest_output("a", 1)
        for run in runs[:2]:
            with pytest.raises(FilesError):
                await read(history, run)
        assert await read(history, runs[2]) == DATA
