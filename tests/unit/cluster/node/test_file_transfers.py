"""A node's transfers of files, against a leader that the test plays."""

import asyncio
import hashlib
import random
from types import SimpleNamespace

import pytest

from dkronpy.cluster.node.archive_requests import ArchiveRequests
from dkronpy.cluster.node.file_transfers import FileTransfers
from dkronpy.core.model.nodes.messages import ArchiveResponse, Dispatch, ExecutionEnded
from dkronpy.core.model.runs.execution import Archive, ExecutionKey, ExecutionState
from dkronpy.core.model.runs.files import MAX_OPEN_REQUESTS, MAX_PART_BYTES, FileEntry, FilesError, encode_index
from dkronpy.runner.archives import archive_path, inbox_path
from dkronpy.runner.spool import spool_name

KEY = ExecutionKey("job", 1, 1, "n1")
DATA = random.Random(0).randbytes((MAX_OPEN_REQUESTS + 1) * MAX_PART_BYTES + 1)


def pack(**contents: bytes) -> bytes:
    entries = [FileEntry(name, len(data), hashlib.sha256(data).hexdigest()) for name, data in contents.items()]
    return b"".join(contents.values()) + encode_index(entries)


@pytest.fixture
async def node(tmp_path):
    """A node that has begun an upload, with the queues of its requests and its results."""
    requests, results = asyncio.Queue(), asyncio.Queue()
    line = ArchiveRequests(requests.put_nowait)
    transfers = FileTransfers(tmp_path, line, results.put_nowait)

    def upload(key):
        (path := archive_path(tmp_path, spool_name(key))).parent.mkdir(exist_ok=True)
        path.write_bytes(DATA)
        transfers.upload(ExecutionEnded(key, ExecutionState.SUCCESS, 1, 2, files_size=len(DATA)))

    upload(KEY)
    yield SimpleNamespace(line=line, transfers=transfers, upload=upload, requests=requests, results=results)
    await transfers.close()


async def take_open_requests(node):
    return [await node.requests.get() for _ in range(MAX_OPEN_REQUESTS)]


async def store_all(node) -> bytes:
    stored = {}
    while sum(map(len, stored.values())) < len(DATA):
        request = await node.requests.get()
        assert node.results.empty()
        stored[request.offset] = request.data
        node.line.receive(ArchiveResponse(request.number))
    return b"".join(data for _, data in sorted(stored.items()))


async def test_an_upload_continues_with_the_next_leader_and_the_result_comes_last(node) -> None:
    node.line.on_session_start()
    unanswered = await take_open_requests(node)
    node.line.on_session_end()
    node.line.on_session_start()
    node.line.receive(ArchiveResponse(unanswered[0].number))
    assert (await store_all(node), (await node.results.get()).files_size) == (DATA, len(DATA))


async def test_a_killed_upload_gives_up_its_turns_only_when_the_leader_has_answered(node) -> None:
    node.line.on_session_start()
    unanswered = await take_open_requests(node)
    node.transfers.kill_upload(KEY)
    assert (await node.results.get()).state is ExecutionState.KILLED
    node.upload(ExecutionKey("other", 1, 1, "n1"))
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(node.requests.get(), 0.05)
    for request in unanswered:
        node.line.receive(ArchiveResponse(request.number))
    assert await store_all(node) == DATA


async def test_one_refused_part_fails_the_run(node) -> None:
    node.line.on_session_start()
    first, *_ = await take_open_requests(node)
    node.line.receive(ArchiveResponse(first.number, error="too much", is_final=True))
    result = await node.results.get()
    assert (result.state, result.files_size, "too much" in result.error) == (ExecutionState.FAILED, 0, True)


async def download(spool, **archives: bytes) -> dict[str, bytes]:
    waiting = []

    def ask(request):
        waiting.append(request)
        asyncio.get_running_loop().call_soon(answer_newest)

    def answer_newest():
        request = waiting.pop()
        data = archives[request.parent[0]][request.offset : request.offset + request.size]
        line.receive(ArchiveResponse(request.number, data))

    line = ArchiveRequests(ask)
    line.on_session_start()
    transfers = FileTransfers(spool, line, pytest.fail)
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
