"""Files go from a run to its dependents, to people and into backups."""

import asyncio
import hashlib
import random

import pytest

from dkronpy.client import Client
from dkronpy.cluster.dialling import identity
from dkronpy.cluster.rpc.channel import message_stream
from dkronpy.core.model.nodes.messages import ArchiveRequest, ArchiveResponse, DispatchBatch, Inventory
from dkronpy.core.model.runs.execution import ExecutionKey
from dkronpy.core.model.runs.files import FileEntry, encode_index
from dkronpy.core.model.runs.node_results import Archive
from tests.cluster.node.test_dialling import KEY, dkron, issue, member
from tests.support import forked
from tests.support.agents.dialling import Branch, connect_as
from tests.support.processes import HOST, Agent
from tests.support.waiting import until

DATA = random.Random(0).randbytes(3_000_000)
DIGEST = hashlib.sha256(DATA).hexdigest()


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """A server whose job `export` has left a file, and an agent `shop` that dials out."""
    folder = tmp_path_factory.mktemp("files")
    (folder / "source").write_bytes(DATA)
    server = Agent(folder / "server", [f"--encrypt={KEY}"]).start()
    branch = Branch(folder / "shop", [f"--join-token={issue(server, node='shop').to_text()}"])
    try:
        branch.launch()
        until(lambda: "version" in member(server, "shop").get("Tags", ()), 60, "the agent has connected")
        server.job("export", f'cp {folder}/source "$RETURN_FILES_DIR/a.bin"', tags={"node": "node1"})
        load = 'sha256sum < "$PARENT_FILES_DIR/a.bin"; mv "$PARENT_FILES_DIR/a.bin" "$RETURN_FILES_DIR/b.bin"'
        server.job("load", load, parent_job="export", tags={"node": "shop"}, wait_for_target="1m")
        dkron(server, "job", "run", "export", "--follow", "--chain")
        yield server
    finally:
        branch.clean_up()
        server.clean_up()


def test_an_agent_that_dials_out_gets_and_leaves_files_also_in_a_rerun(server, tmp_path) -> None:
    first = server.executions("load")[0]
    assert DIGEST in dkron(server, "job", "rerun", "load", first["run_id"], "--all-nodes", "--follow")
    dkron(server, "execution", "files", "load", first["id"], f"--download={tmp_path}")
    dkron(server, "execution", "files", first["id"], "--parents", f"--download={tmp_path}")
    dkron(server, "execution", "files", first["id"], f"--download={tmp_path}", code=1)
    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == {"a.bin": DATA, "b.bin": DATA}


async def test_an_agent_gets_no_files_but_those_of_its_own_parents(server, tmp_path) -> None:
    await identity.enrol(tmp_path, issue(server, node="thief"), "thief", {})
    size = len(DATA) + len(encode_index([FileEntry("a.bin", len(DATA), DIGEST)]))
    wanted = "export", Archive(server.executions("export")[0]["group"], 1, "node1", size)
    async with connect_as(tmp_path) as channel, message_stream(channel) as received, asyncio.timeout(60):
        await anext(received)
        channel.send(Inventory("spool", ()))
        await asyncio.to_thread(server.job, "own", "true", tags={"node": "thief"}, wait_for_target="1m")
        await asyncio.to_thread(server.run, "own")
        own = (await next_of(received, DispatchBatch)).orders[0].key
        made_up = ExecutionKey("load", server.executions("load")[0]["group"], 1, "thief")
        for request in [
            ArchiveRequest(own, 0, parent=wanted, size=10),
            ArchiveRequest(made_up, 0, parent=wanted, size=10),
            ArchiveRequest(made_up, 0, b"forged"),
            ArchiveRequest(own, 200 << 20, b"too much"),
        ]:
            channel.send(request)
            response = await next_of(received, ArchiveResponse)
            assert (response.data, response.is_final) == (b"", True)


async def next_of(received, kind):
    return await anext(message async for message in received if isinstance(message, kind))


def test_no_step_starts_without_its_files(server) -> None:
    server.job("up", 'echo a > "$RETURN_FILES_DIR/a"', tags={"node": "node1"}, retention={"count": 1})
    server.job("down", "echo started", depends_on=[{"job": "up", "on": "completion"}], tags={"node": "node1"})
    dkron(server, "job", "run", "up", "--wait", "--chain")
    (first,) = server.executions("down")
    server.change("up", executor_config={"files_limit": "1"})
    assert "files_limit of 1B" in server.ended("up", server.run("up"))["error"]
    until(lambda: server.executions("down")[-1]["reason"] == "missing_data", 30, "the step is skipped")
    until(lambda: len(server.executions("up")) == 1, 30, "the run with the files is pruned")
    rerun = server.post(f"/v1/jobs/down/runs/{first['run_id']}/rerun", {"nodes": "all"})
    ended = server.ended("down", rerun["run"]["group"])
    assert (ended["state"], ended["started_at"], "no longer" in ended["error"]) == ("failed", None, True)


def test_a_backup_has_the_files(server, tmp_path) -> None:
    forked.dkron("backup", str(tmp_path / "backup"), f"--data-dir={server.data}")
    restored = Agent(tmp_path / "restored")
    forked.dkron("restore", str(tmp_path / "backup"), f"--data-dir={restored.data}")
    try:
        restored.start()
        with Client(f"http://{HOST}:{restored.port}") as client:
            assert b"".join(client.file("export", restored.executions("export")[0]["id"], "a.bin")) == DATA
    finally:
        restored.clean_up()


def test_a_step_that_is_started_without_its_parent_suggests_no_useless_rerun(server) -> None:
    printed = dkron(server, "job", "run", "load", "--follow", "--format=pretty", code=5)
    assert "no parent has started this run" in printed
    assert "Run it again" not in printed
