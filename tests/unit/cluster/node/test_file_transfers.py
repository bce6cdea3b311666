"""A node's transfers of files, against a leader that the test plays."""

import asyncio
import hashlib
import random
from types import SimpleNamespace

import pytest

from dkronpy.cluster.node import file_transfers, parent_files
from dkronpy.cluster.node.archive_requests import ArchiveRequests
from dkronpy.cluster.node.file_transfers import FileTransfers
from dkronpy.core.model.nodes.messages import ArchiveResponse, Dispatch, ExecutionEnded
from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState, tells_of_lost_data
from dkronpy.core.model.runs.files import MAX_OPEN_REQUESTS, MAX_PART_BYTES, FileEntry, FilesError, encode_index
from dkronpy.core.model.runs.node_results import Archive
from dkronpy.runner.archives import archive_path, inbox_path
from dkronpy.runner.spool import spool_name
from tests.support.waiting import eventually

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
    assert (result.state, result.files_size, "too much" in result.error) == (ExecutionState.SUCCESS, 0, True)
    assert tells_of_lost_data(result.error)  # The leader fails it, without a retry.


class Leader:
    """Answers the newest request first, until it has sent `budget` bytes."""

    def __init__(self, spool, budget=1 << 30, **archives: bytes) -> None:
        self.archives, self.budget, self.sent, self.waiting = archives, budget, 0, []
        self.line = ArchiveRequests(self.ask)
        self.line.on_session_start()
        self.transfers = FileTransfers(spool, self.line, pytest.fail)
        parents = tuple((job, Archive(1, 1, "n2", len(data))) for job, data in archives.items())
        self.dispatch = Dispatch(*KEY, "shell", {}, parent_files=parents)

    def ask(self, request) -> None:
        self.waiting.append(request)
        asyncio.get_running_loop().call_soon(self.answer_newest)

    def end_session(self) -> None:
        """The requests of a session end with it, also those that were about to be answered."""
        self.waiting.clear()
        self.line.on_session_end()

    def answer_newest(self) -> None:
        if self.waiting and self.sent < self.budget:
            request = self.waiting.pop()
            self.sent += request.size
            data = self.archives[request.parent[0]][request.offset : request.offset + request.size]
            self.line.receive(ArchiveResponse(request.number, data))

    async def begin_download(self) -> asyncio.Task:
        task = asyncio.create_task(self.transfers.download(self.dispatch))
        await eventually(lambda: self.sent >= self.budget)
        return task


async def download(spool, **archives: bytes) -> dict[str, bytes]:
    leader = Leader(spool, **archives)
    await leader.transfers.download(leader.dispatch)
    return {path.name: path.read_bytes() for path in inbox_path(spool, spool_name(KEY)).iterdir() if path.is_file()}


def index(*entries: tuple[str, tuple[int, ...], str]) -> bytes:
    """Return an archive of empty files and links, each given as its name, modes and link."""
    return encode_index([FileEntry(name, 0, hashlib.sha256().hexdigest(), *rest) for name, *rest in entries])


async def test_permissions_and_links_arrive(tmp_path) -> None:
    one = index(("d/tool", (0o700, 0o755), ""), ("e/latest", (0o755, 0o777), "d/tool"), ("key", (0o600,), ""))
    await download(tmp_path, one=one, two=index(("d/other", (0o755, 0o640), "")))
    inbox = inbox_path(tmp_path, spool_name(KEY))
    modes = [(inbox / name).stat().st_mode & 0o777 for name in ("d", "d/tool", "d/other", "e", "key")]
    assert (modes, str((inbox / "e/latest").readlink())) == ([0o700, 0o755, 0o640, 0o755, 0o600], "../d/tool")


async def test_a_download_goes_on_in_the_next_session_and_is_kept_for_a_repeated_dispatch(tmp_path) -> None:
    leader = Leader(tmp_path, len(DATA) // 2, one=(archive := pack(a=DATA)))
    (await leader.begin_download()).cancel()
    leader.end_session()
    leader.budget = 1 << 30
    leader.line.on_session_start()
    for _ in range(2):
        await leader.transfers.download(leader.dispatch)
    assert ((inbox_path(tmp_path, spool_name(KEY)) / "a").read_bytes(), leader.sent) == (DATA, len(archive))


@pytest.mark.parametrize("cause", ["stalled", "killed", "restarted", "never started"])
async def test_nothing_stays_of_a_download_without_a_start(tmp_path, monkeypatch, cause) -> None:
    monkeypatch.setattr(parent_files, "STALLED_SECONDS", 0.2 if cause == "stalled" else 600)
    monkeypatch.setattr(file_transfers, "_ABANDONED_SECONDS", 0.01)
    leader = Leader(tmp_path, 1 << 30 if cause == "never started" else 100_000, one=pack(a=DATA))
    task = asyncio.create_task(leader.transfers.download(leader.dispatch))
    if cause == "never started":
        await task
    elif cause == "stalled":
        with pytest.raises(FilesError, match="nothing has arrived"):
            await task
    else:
        await eventually(lambda: leader.sent >= leader.budget)
        task.cancel()
        if cause == "killed":
            leader.transfers.kill_download(KEY)
        else:
            FileTransfers(tmp_path, leader.line, pytest.fail).open()
    await eventually(lambda: not [*inbox_path(tmp_path, "").iterdir()])
    await leader.transfers.close()


async def test_the_files_of_all_parents_arrive(tmp_path) -> None:
    files = await download(tmp_path, one=pack(a=b"1", b=DATA, c=b"", d=b"2"), two=pack(e=DATA))
    assert files == {"a": b"1", "b": DATA, "c": b"", "d": b"2", "e": DATA}


@pytest.mark.parametrize(
    "second",
    [
        pack(a=b"2"),
        pack(**{"a/b": b""}),
        pack(**{"../b": b""}),
        b"!" + pack(b=b"1")[1:],
        pack(b=b"1")[1:],
        b"1",
        index(("b", (), "../x")),
        index(("b", (), "/x")),
        index(("b/up", (), "."), ("b/up/c", (), "a")),
    ],
    ids=range(9),
)
async def test_nothing_arrives_if_a_file_is_ambiguous_outside_or_damaged(tmp_path, second) -> None:
    with pytest.raises(FilesError, match="two"):
        await download(tmp_path, one=pack(a=b"1"), two=second)
    assert [path.name for path in tmp_path.rglob("*")] == ["inbox"]
