"""A node's transfers of files, against a leader that the test plays."""

import asyncio
import hashlib
import random

import pytest

from dkronpy.cluster.node.file_transfers import FileTransfers
from dkronpy.core.model.nodes.messages import ArchiveResponse, Dispatch, ExecutionEnded
from dkronpy.core.model.runs.execution import Archive, ExecutionState
from dkronpy.core.model.runs.files import FileEntry, FilesError, encode_index
from dkronpy.runner.archives import archive_path, inbox_path
from dkronpy.runner.spool import spool_name

KEY = ("job", 1, 1, "n1")
DATA = random.Random(0).randbytes(300_000)


def pack(**contents: bytes) -> bytes:
    entries = [FileEntry(name, len(data), hashlib.sha256(data).hexdigest()) for name, data in contents.items()]
    return b"".join(contents.values()) + encode_index(entries)


@pytest.fixture
async def uploading(tmp_path):
    """The transfers, and the queues of their requests and their results."""
    (path := archive_path(tmp_path, spool_name(KEY))).parent.mkdir()
    path.write_bytes(DATA)
    requests, results = asyncio.Queue(), asyncio.Queue()
    transfers = FileTransfers(tmp_path, requests.put_nowait, results.put_nowait)
    transfers.upload(ExecutionEnded(KEY, ExecutionState.SUCCESS, 1, 2, files_size=len(DATA)))
    yield transfers, requests, results
    await transfers.close()


async def test_an_upload_continues_with_the_next_leader_and_the_result_comes_last(uploading) -> None:
    transfers, requests, results = uploading
    transfers.on_session_start(2)
    stored = b""
    while len(stored) < len(DATA):
        request = await requests.get()
        assert (request.offset, results.empty()) == (len(stored), True)
        if request.number == 2:
            transfers.on_session_end()
            transfers.on_session_start(2)
        else:
            stored += request.data
            transfers.receive(ArchiveResponse(request.number))
    assert (stored, (await results.get()).files_size) == (DATA, len(DATA))


async def test_a_leader_of_the_last_release_gets_a_failure_and_no_unknown_message(uploading) -> None:
    transfers, requests, results = uploading
    transfers.on_session_start(1)
    result = await results.get()
    assert (result.state, result.files_size, requests.empty()) == (ExecutionState.FAILED, 0, True)


async def test_a_run_that_waits_for_the_history_can_be_killed(uploading) -> None:
    transfers, _, results = uploading
    transfers.kill_upload(KEY)
    assert (await results.get()).state is ExecutionState.KILLED


async def download(spool, **archives: bytes) -> dict[str, bytes]:
    def answer(request):
        transfers.receive(
            ArchiveResponse(request.number, archives[request.parent[0]][request.offset :][: request.size])
        )

    transfers = FileTransfers(spool, answer, pytest.fail)
    transfers.on_session_start(2)
    parents = tuple((job, Archive(1, 1, "n2", len(data))) for job, data in archives.items())
    await transfers.download(Dispatch(*KEY, "shell", {}, parent_files=parents))
    return {path.name: path.read_bytes() for path in inbox_path(spool, spool_name(KEY)).iterdir()}


async def test_the_files_of_all_parents_arrive(tmp_path) -> None:
    files = await download(tmp_path, one=pack(a=b"1", b=DATA, c=b"", d=b"2"), two=pack(e=DATA))
    assert files == {"a": b"1", "b": DATA, "c": b"", "d": b"2", "e": DATA}


@pytest.mark.parametrize(
    "second",
    [pack(a=b"2"), pack(**{"a/b": b""}), pack(**{"../b": b""}), b"!" + pack(b=b"1")[1:], pack(b=b"1")[1:], b"1"],
)
async def test_nothing_arrives_if_a_file_is_ambiguous_outside_or_damaged(tmp_path, second) -> None:
    with pytest.raises(FilesError, match="two"):
        await download(tmp_path, one=pack(a=b"1"), two=second)
    assert [path.name for path in tmp_path.rglob("*")] == ["inbox"]
