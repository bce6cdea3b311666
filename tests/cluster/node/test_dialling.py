"""Agents that only dial out, each with a key of its own."""

import asyncio
import base64
import os
import shutil
import subprocess
import sys
from collections.abc import Generator
from pathlib import Path

import pytest
from msgspec.structs import replace

from dkronpy.cluster.dialling import identity
from dkronpy.cluster.rpc.channel import ChannelError, message_stream
from dkronpy.cluster.rpc.join_token import JoinError, JoinToken
from dkronpy.core.model.nodes import messages
from dkronpy.core.model.runs.execution import ExecutionKey
from tests.support.agents.cluster import Cluster
from tests.support.agents.dialling import (
    KEY,
    MESSAGES_WITHOUT_RUNS,
    NEW_KEY,
    DeniedError,
    connect_as,
    dkron,
    issue,
    list_reports,
    member,
    run_on,
)
from tests.support.processes import HOST, Agent
from tests.support.programs import ROOT
from tests.support.waiting import eventually, until

_ESTABLISHED = "01"


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Generator[Agent]:
    server = Agent(tmp_path_factory.mktemp("server"), [f"--encrypt={KEY}"])
    yield server.start()
    server.clean_up()


def audited(server: Agent, name: str, action: str) -> list[dict]:
    return [one for one in server.get("/v1/activity?kind=node") if (one["name"], one["action"]) == (name, action)]


async def skip_until(received, kind: type) -> None:
    while not isinstance(await anext(received), kind):
        pass


def list_socket_states(pid: int) -> list[str]:
    """Return the kernel's state of each TCP and UDP socket of a process."""
    own = {os.readlink(entry) for entry in Path(f"/proc/{pid}/fd").iterdir()}
    rows = (line.split() for table in Path("/proc/net").glob("[tu][cd]p*") for line in table.read_text().splitlines())
    return [row[3] for row in rows if f"socket:[{row[9]}]" in own]


def test_an_agent_works_without_a_port_or_the_key_until_it_is_revoked(shared, make_branch, tmp_path) -> None:
    line = dkron(shared, "cluster", "join-command", "--agent", "--node=shop", "--tag=role=shop")
    (token,) = (word for word in line.split() if word.startswith("dkron_join_"))
    branch = make_branch(f"--join-token={token}")
    branch.launch()
    for name in ("till", "other"):
        assert shared.call("PUT", f"/v1/secrets/{name}", {"value": f"value-of-{name}"}).status < 300
    run = run_on(shared, "shop", "printenv P | rev; seq 100000", env="P={{secret:till}}")
    assert (run["success"], run["node_name"]) == (True, "shop")
    assert shared.output(run).startswith(b"llit-fo-eulav\n")
    assert shared.output(run).endswith(b"\n100000\n")
    shown = member(shared, "shop")
    assert (shown["connection"], shown["Tags"]["role"], shown["Addr"]) == ("outbound", "shop", HOST)
    assert list_socket_states(branch.process.pid) == [_ESTABLISHED]
    disk = b"".join(file.read_bytes() for file in branch.data.rglob("*") if file.is_file())
    assert not any(secret in disk for secret in (KEY.encode(), base64.b64decode(KEY), token.encode()))

    said = dkron(shared, "node", "revoke", "shop")
    assert "till" in said
    assert "other" not in said
    until(lambda: "revoked" in branch.logged(), 30, "the agent is refused")
    assert member(shared, "shop")["statusText"] == "left"
    until(lambda: all(audited(shared, "shop", one) for one in ("created", "deleted", "refused")), 30, "it is audited")
    with pytest.raises(JoinError, match="revoked"):
        asyncio.run(identity.enrol(tmp_path, JoinToken.parse(token), "shop", {}))

    assert branch.terminate() == 0
    branch.options = [f"--join-token={issue(shared, node='shop').to_text()}"]
    branch.launch()
    until(lambda: member(shared, "shop")["statusText"] == "alive", 60, "a new token lets it back in")
    assert run_on(shared, "shop", "true", job="again")["success"]


async def test_no_message_reaches_the_run_of_another_node(shared, tmp_path) -> None:
    await identity.enrol(tmp_path, issue(shared, node="thief"), "thief", {})
    shared.job("payroll", f"echo real; until [ -e {tmp_path}/go ]; do sleep 0.1; done", tags={"node": "node1"})
    group = shared.run("payroll")
    await eventually(lambda: [one for one in shared.executions("payroll") if one["state"] == "running"])
    victim, own = ExecutionKey("payroll", group, 1, "node1"), ExecutionKey("payroll", group, 1, "thief")

    for forged in [*list_reports(victim, own), messages.AttachRejected(1 << 60)]:
        async with connect_as(tmp_path) as channel, message_stream(channel) as received:
            channel.send(forged)
            with pytest.raises(ChannelError):
                await asyncio.wait_for(skip_until(received, messages.ResultsStored), 30)
    # Under its own name, it can speak of a run that it was never given. That changes nothing either.
    claimed = {"role": "db", "node": "node1", "version": "9"}
    async with connect_as(tmp_path, claimed) as channel, message_stream(channel) as received:
        assert (await anext(received)).epoch < 1 << 60
        for message in [*list_reports(own, own), *MESSAGES_WITHOUT_RUNS]:
            channel.send(message)
        await asyncio.wait_for(skip_until(received, messages.ResultsStored), 30)
    tags = member(shared, "thief")["Tags"]
    assert (tags["role"], tags["node"], tags["version"]) == ("dkron", "thief", "9")

    (tmp_path / "go").touch()
    run = shared.ended("payroll", group)
    assert (run["success"], shared.output(run)) == (True, b"real\n")
    assert [one["node_name"] for one in shared.executions("payroll")] == ["node1"]
    await eventually(lambda: audited(shared, "thief", "refused"))


async def test_a_machine_chooses_neither_its_tags_nor_a_name_that_means_something(shared, tmp_path) -> None:
    token = issue(shared, tags={"role": "till"})
    shared.job("dump", "true", tags={"node": "db:1"})
    (first := tmp_path / "first").mkdir()
    await identity.enrol(first, token, "till-1", {"role": "till"})
    await identity.enrol(first, token, "till-1", {})  # as if the answer had been lost
    for name, tags, reason in [
        ("till-2", {"role": "db"}, "role=db"),
        ("db", {}, "--node db"),
        ("node1", {}, "a server"),
        ("till-1", {}, "taken"),
        ("../x", {}, "invalid"),
    ]:
        with pytest.raises(JoinError, match=reason):
            await identity.enrol(tmp_path, token, name, tags)
    with pytest.raises(JoinError, match="unknown"):
        await identity.enrol(tmp_path, replace(token, secret=b"guess"), "till-2", {})
    named = issue(shared, node="db")
    assert (await identity.enrol(tmp_path, named, "other", {})).node == "db"
    with pytest.raises(JoinError, match="taken"):
        await identity.enrol(first, named, "db", {})

    shared.post("/v1/nodes/till-1/revoke")
    with pytest.raises(JoinError, match="revoked"):
        await identity.enrol(tmp_path, token, "till-2", {})
    shared.post("/v1/nodes/node1/revoke", status=409)
    shared.post("/v1/nodes/nobody/revoke", status=404)
    shared.post("/v1/join-command", {"agent": True, "tags": {"dkron_server": "true"}}, status=400)


async def test_an_agent_only_speaks_to_the_servers_of_its_token(shared, tmp_path) -> None:
    await identity.enrol(tmp_path, issue(shared, node="wary", url=f"http://{HOST}:{shared.port}"), "wary", {})
    replace(identity.load_identity(tmp_path), servers=bytes(32)).save(tmp_path)
    with pytest.raises(ChannelError, match="not a server of the cluster"):
        async with connect_as(tmp_path):
            pass


def test_a_container_gets_its_token_from_another(shared, make_branch) -> None:
    branch = make_branch("--node-name=pod", "--tag=role=worker")
    branch.data.mkdir()
    variables = {
        "API_URL": f"http://{HOST}:{shared.port}",
        "AGENT_URL": f"http://{HOST}:{shared.rpc_port}",
        "DKRON_TAG": "role=worker",
        "DKRON_DATA_DIR": str(branch.data),
        "PYTHONPATH": str(ROOT),
    }
    fetch = [sys.executable, ROOT / "deploy/docker/fetch-join-token", "pod"]
    subprocess.run(fetch, env=os.environ | variables, check=True, timeout=120)
    branch.launch()
    assert run_on(shared, "pod", "true")["success"]
    assert member(shared, "pod")["Tags"]["role"] == "worker"
    subprocess.run(fetch, env=os.environ | variables | {"API_URL": ""}, check=True, timeout=120)
    assert not (branch.data / "join-token").exists()


def test_an_agent_that_has_gossiped_changes_over_in_place(shared, make_agent, make_branch) -> None:
    options = ["--server=false", "--node-name=old", f"--encrypt={KEY}", f"--retry-join={HOST}:{shared.gossip_port}"]
    old = make_agent("old", options=options)
    old.launch()
    assert run_on(shared, "old", "true")["success"]
    go = old.directory / "go"
    shared.job("long", f"until [ -e {go} ]; do sleep 0.1; done; echo done", tags={"node": "old"})
    group = shared.run("long")
    until(old.runs, 30, "the run has started")
    assert old.terminate() == 0
    make_branch(f"--join-token={issue(shared, node='old').to_text()}", data=old.data).launch()
    until(lambda: member(shared, "old")["connection"] == "outbound", 60, "it has changed over")
    go.touch()
    assert shared.output(shared.ended("long", group)) == b"done\n"
    assert not (old.data / "gossip").exists()


async def test_an_agent_never_gets_the_tags_of_a_later_node_with_its_name(shared, make_agent, tmp_path) -> None:
    await identity.enrol(tmp_path, issue(shared), "db2", {})
    options = ["--server=false", "--node-name=db2", "--tag=role=db", f"--encrypt={KEY}"]
    later = make_agent("db2", options=[*options, f"--retry-join={HOST}:{shared.gossip_port}"])
    later.launch()
    await eventually(lambda: "joined through" in later.logged())
    assert member(shared, "db2")["Tags"]["role"] == "dkron"
    shared.post("/v1/nodes/db2/revoke")
    await eventually(lambda: member(shared, "db2")["Tags"]["role"] == "db")


async def test_a_new_cluster_key_locks_nobody_out_and_a_restore_lets_nobody_in(make_agent, tmp_path) -> None:
    server = make_agent(options=[f"--encrypt={KEY}"]).start()
    for name in ("off", "stolen"):
        (tmp_path / name).mkdir()
        await identity.enrol(tmp_path / name, issue(server, node=name), name, {})
    for step in (("install", NEW_KEY), ("use", NEW_KEY), ("remove", KEY)):
        dkron(server, "keyring", *step)
    server.options = [f"--encrypt={NEW_KEY}"]
    assert server.terminate() == 0
    shutil.copytree(server.data, tmp_path / "snapshot", ignore=shutil.ignore_patterns("spool"))
    server.start().post("/v1/nodes/stolen/revoke")
    await eventually((server.data / "revoked-nodes.json").exists)
    assert server.terminate() == 0
    for file in server.data.glob("*.db*"):
        file.unlink()
    shutil.copytree(tmp_path / "snapshot", server.data, dirs_exist_ok=True)
    server.start()
    async with connect_as(tmp_path / "off") as channel, message_stream(channel) as received:
        assert isinstance(await anext(received), messages.Attach)
    with pytest.raises(DeniedError, match="revoked"):
        async with connect_as(tmp_path / "stolen"):
            pass


@pytest.mark.needs("etcd")
def test_an_agent_learns_the_other_servers_and_outlasts_its_first(tmp_path, make_branch) -> None:
    cluster = Cluster(tmp_path, options=[f"--encrypt={KEY}"])
    try:
        cluster.start()
        leader = cluster.wait_for_leader()
        spec = {"agent": True, "node": "shop", "url": f"http://{leader.http_addr}"}
        make_branch(*leader.call("POST", "/v1/join-command", spec)["command"]["arguments"][1:]).launch()
        until(lambda: "shop" in leader.dkron("members"), 60, "it is enrolled")
        cluster.add_jobs(1, [{"node": "shop"}])
        since = until(lambda: next(cluster.lines(0, float("inf")), None), 60, "a job has run")[1]
        leader.kill()
        cluster.wait_for_leader()
        verdict = cluster.judge(since, since + 6, jobs=1)
        assert (verdict.missed, verdict.doubled) == ([], [])

        # Through a server that doesn't lead, which passes the connection on.
        spec |= {"node": "far", "url": f"http://{HOST}:{cluster.follower().rpc_port}"}
        words = cluster.any().call("POST", "/v1/join-command", spec)["command"]["arguments"]
        far = make_branch(*words[1:])
        far.launch()
        until(lambda: f"through {spec['url']}" in far.logged(), 60, "it has connected")
    finally:
        cluster.clean_up()
