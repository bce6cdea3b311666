"""A backup has each kept byte of an output once."""

import random
from pathlib import Path

import pytest

from dkronpy.core.model.runs.cut_output import head_bytes
from dkronpy.core.model.runs.execution import Execution, ExecutionState, OutputChunk
from dkronpy.storage.backup.file import BackupLine, BackupOutput
from dkronpy.storage.backup.take import take_backup
from dkronpy.storage.catalog.keys import Keys
from dkronpy.storage.history.sqlite.history import SqliteHistory
from tests.integration.storage.backup.test_backup import opened


async def chunks_in_backup(folder: Path, limit: int, outputs: list[bytes]) -> list[OutputChunk]:
    runs = [
        Execution("a", group, 1, "n1", ExecutionState.SUCCESS, finished=group, output_size=len(data))
        for group, data in enumerate(outputs, 1)
    ]
    history = SqliteHistory(folder / "limited.db", output_limit=lambda _: limit)
    await history.open()
    lines: list[BackupLine] = []
    try:
        await history.write(runs, [OutputChunk(*run.key, 0, data) for run, data in zip(runs, outputs, strict=True)])
        async with opened("memory", folder / "store") as (store, _):
            await take_backup(store, history, Keys("dkron"), lines.append, backend="", now=1, progress=lambda _: None)
    finally:
        await history.close()
    return [line.chunk for line in lines if isinstance(line, BackupOutput)]


@pytest.mark.parametrize("limit", [100_000, 256_000, 300_000, 900_000])
async def test_a_cut_output(tmp_path: Path, limit: int) -> None:
    data = random.Random(1).randbytes(2_000_000)
    chunks = await chunks_in_backup(tmp_path, limit, [data])
    assert all(data.startswith(chunk.data, chunk.offset) for chunk in chunks)
    assert b"".join(chunk.data for chunk in chunks) == data[: head_bytes(limit)] + data[-limit:]


async def test_more_outputs_than_one_read_takes(tmp_path: Path) -> None:
    outputs = [b"%d\n" % number * (50_000 if number > 1020 else 1) for number in range(1100)]
    chunks = await chunks_in_backup(tmp_path, 256_000, outputs)
    assert [chunk.data for chunk in sorted(chunks, key=lambda chunk: chunk.run_id)] == outputs
