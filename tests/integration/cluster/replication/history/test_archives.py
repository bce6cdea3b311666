"""Files reach every server, but never through the store."""

import asyncio

import pytest

from dkronpy.core.model.runs.execution import OutputChunk
from dkronpy.core.model.runs.files import archive_key
from dkronpy.storage.history.contract import HistoryError
from tests.integration.cluster.replication.history.test_blobs import away, count_store_bytes
from tests.integration.storage.history.conftest import T0, ran
from tests.integration.storage.history.test_archives import DATA, leave_files, read

SMALL = OutputChunk(*archive_key(ran("small", T0).key), 0, bytes(1000))


async def test_even_small_files_bypass_the_store(servers) -> None:
    members = await servers.grown()
    sizes = count_store_bytes(members[0])
    await members[0].history.write_output(SMALL)
    run = await leave_files(members[0].history)
    assert [await read(server.history, run) for server in members] == [DATA] * 3
    assert max(sizes) < 500


async def test_without_a_majority_files_wait_but_results_do_not(servers) -> None:
    one, two = await servers.grown(2)
    await away(servers, two)
    result = asyncio.create_task(one.history.write([run := ran("a", T0)], []))
    with pytest.raises(HistoryError):
        await one.history.write_output(SMALL)
    await result
    assert await one.history.get(*run.key) == run


async def test_the_other_servers_take_the_files_if_the_writer_cannot(servers) -> None:
    members = await servers.grown()
    members[0].history._blobs._directory.touch()
    run = await leave_files(members[0].history)
    for server in members:
        await server.history.catch_up()
        assert await read(server.history, run) == DATA
