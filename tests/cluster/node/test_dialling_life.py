"""What happens to an agent that dials out between its enrolment and its end."""

import asyncio
import shutil
import time
from collections import Counter
from pathlib import Path

import pytest

from dkronpy.cluster.dialling import identity
from dkronpy.cluster.rpc.join_token import JoinError, JoinToken
from tests.support import forked
from tests.support.agents.cluster import Cluster
from tests.support.agents.dialling import KEY, NEW_KEY, Branch, dkron, issue, member, run_on
from tests.support.processes import HOST, Agent
from tests.support.waiting import until


@pytest.fixture
def server(make_agent) -> Agent:
    return make_agent(options=[f"--encrypt={KEY}"]).start()


@pytest.fixture
def join(make_branch):
    def join(server: Agent, name: str, *options: str, token: JoinToken | None = None) -> Branch:
        text = (token or issue(server, node=name)).to_text()
        branch = make_branch(f"--node-name={name}", f"--join-token={text}", *options)
        branch.launch()
        until(lambda: "version" in member(server, name).get("Tags", ()), 60, f"{name} has connected")
        return branch

    return join


def wait_for_status(server: Agent, name: str, status: str) -> None:
    until(lambda: member(server, name).get("statusText") == status, 60, f"{name} is {status}")


def wait_for_alarm(server: Agent, name: str) -> str:
    def look() -> str:
        return "".join(one["text"] for one in server.get("/v1/overview")["alarms"] if one["name"] == name)

    return until(look, 60, f"the alarm {name} is open")


def back_up(server: Agent, file: Path) -> Path:
    forked.dkron("backup", str(file), f"--data-dir={server.data}", *server.options)
    return file


def restore(server: Agent, file: Path) -> str:
    assert server.terminate() == 0
    server.clean_up()
    shutil.rmtree(server.data)
    said = forked.dkron("restore", str(file), f"--data-dir={server.data}", *server.options)
    server.start()
    return said


def rotate_key(server: Agent) -> None:
    for step in (("install", NEW_KEY), ("use", NEW_KEY), ("remove", KEY)):
        dkron(server, "keyring", *step)
    server.options = [f"--encrypt={NEW_KEY}"]


def test_a_machine_of_a_fleet_retires_and_the_token_goes_on(server, join, tmp_path) -> None:
    token = issue(server, tags={"role": "web"})
    asked, scaled, crashed = (
        join(server, name, *options, token=token) for name, *options in (["a"], ["b", "--leave-on-stop"], ["c"])
    )
    dkron(server, "leave", "--node=a")
    assert asked.wait(60) == 0
    assert scaled.terminate() == 0
    assert [member(server, name)["statusText"] for name in "abc"] == ["left", "left", "alive"]
    server.job("collect", "true", tags={"role": "web"}, wait_for_target="5s")
    path = f"/v1/jobs/collect/runs/{server.run('collect')}"
    until(lambda: server.get(path)["success"], 60, "the run succeeds")
    outcomes = {one["node_name"]: one["reason"] or one["state"] for one in server.executions("collect")}
    assert outcomes == {"b": "node_gone", "c": "success"}

    asked.launch()
    wait_for_status(server, "a", "alive")
    crashed.kill()
    wait_for_status(server, "c", "failed")
    dkron(server, "cluster", "remove", "c")
    for name in "bcd":  # New machines, of which two get the host names of retired ones.
        (folder := tmp_path / name).mkdir()
        asyncio.run(identity.enrol(folder, token, name, {}))
    with pytest.raises(JoinError, match="taken"):
        asyncio.run(identity.enrol(tmp_path, token, "a", {}))


def test_a_copy_is_refused_until_the_original_is_gone(server, join, make_branch, witness) -> None:
    original = join(server, "shop")
    assert original.terminate() == 0
    original.log.write_text("")  # Either machine may be the one that is refused.
    clone = make_branch()
    shutil.copytree(original.data / "identity", clone.data / "identity")
    server.job("pay", witness.note(), schedule="@every 1s", tags={"node": "shop"})
    original.launch()
    clone.launch()
    assert "shop" in wait_for_alarm(server, "copy")
    (refused,) = (one for one in (original, clone) if "copy of its disk" in one.logged())
    (first,) = {original, clone} - {refused}
    until(witness.lines, 60, "the job runs")
    assert "connected to the leader" not in refused.logged()

    # A restart during a gap in the first one's connection is no way in.
    with first.stopped():
        assert refused.terminate() == 0
        refused.launch()
        until(lambda: "a moment ago" in refused.logged(), 60, "the copy has to wait")
        until(lambda: "connected to the leader" in refused.logged(), 60, "the copy takes over")
    count = len(witness.lines())
    until(lambda: len(witness.lines()) > count + 2, 60, "the job runs on the copy")
    assert max(Counter(witness.lines()).values()) == 1


def test_machines_outlast_restores_or_are_named(server, join, tmp_path) -> None:
    token = issue(server, tags={"role": "shop"})
    join(server, "old")
    file = back_up(server, tmp_path / "backup")
    join(server, "of-fleet", token=token)
    join(server, "unknown")
    said = restore(server, file)
    assert "machines (dkron node revoke): old\n" in said
    assert token.name in said
    assert run_on(server, "old", "true")["success"]
    server.terminate()
    assert run_on(server.start(), "old", "true")["success"]

    restore(server, file)
    assert run_on(server, "old", "true")["success"]
    assert run_on(server, "of-fleet", "true")["success"]
    assert member(server, "of-fleet")["Tags"]["role"] == "shop"
    assert "unknown: " in wait_for_alarm(server, "locked-out")
    assert member(server, "unknown")["statusText"] == "failed"
    assert "can't get runs" in dkron(server, "status", code=1)
    dkron(server, "status", "--wait")
    dkron(server, "cluster", "remove", "unknown")
    assert member(server, "unknown")["statusText"] == "left"


def test_a_machine_is_named_if_the_backup_is_older_than_the_first_token(server, join, tmp_path) -> None:
    file = back_up(server, tmp_path / "backup")
    join(server, "shop-7")
    restore(server, file)
    assert "shop-7" in wait_for_alarm(server, "locked-out")


def test_a_new_cluster_key_brings_a_new_certificate(server, join, tmp_path) -> None:
    on, off = join(server, "on"), join(server, "off")
    unused = issue(server, node="late")
    assert off.terminate() == 0
    first = identity.load_identity(on.data).servers
    file = back_up(server, tmp_path / "backup")
    rotate_key(server)
    until(lambda: identity.load_identity(on.data).servers != first, 60, "the agent has the new certificate")
    until(lambda: "off still trust" in str(server.get("/health")), 30, "the other machine is named")
    off.launch()
    join(server, "late", token=unused)
    assert all(run_on(server, name, "true")["success"] for name in ("on", "off", "late"))
    assert "former certificate" not in str(server.get("/health"))

    # A server with only the backup and the old key commands nobody.
    server.options = [f"--encrypt={KEY}"]
    restore(server, file)
    until(lambda: all("not a server of the cluster" in one.logged() for one in (on, off)), 60, "both refuse it")
    assert "off" in wait_for_alarm(server, "locked-out")


def test_agents_follow_a_standby_there_and_back(make_agent, server, join, witness, tmp_path) -> None:
    east, west = server, make_agent("west", options=[*server.options, f"--standby-of=http://{HOST}:{server.port}"])
    shop = join(east, "shop")
    east.job("tick", witness.note("$DKRON_FIRE_TIME"), schedule="@every 1s", tags={"node": "shop"})
    assert east.terminate() == 0
    east.options.append(f"--standby-of=http://{HOST}:{west.port}")
    east.start()
    west.start()
    until(lambda: str(west.rpc_port) in str(identity.load_identity(shop.data)), 60, "the agent knows the standby")
    assert west.get("/v1/standby")["missing"] == []
    west.post("/v1/join-command", {"agent": True, "node": "other"}, status=409)

    east.job("long", f"until [ -e {tmp_path}/go ]; do sleep 0.1; done; echo done", tags={"node": "shop"})
    run = east.run("long")
    until(lambda: any(one["state"] == "running" for one in east.executions("long")), 60, "the long run has started")
    west.post("/v1/standby/promote")
    (tmp_path / "go").touch()
    assert east.output(east.ended("long", run)) == b"done\n"
    assert run_on(west, "shop", "true", job="there")["success"]
    east.post("/v1/standby/promote")
    assert run_on(east, "shop", "true", job="back")["success"]
    east.kill()
    west.post("/v1/standby/promote")
    killed_at = len(witness.lines())
    assert run_on(west, "shop", "true", job="failover")["success"]
    assert max(Counter(witness.lines()[:killed_at]).values()) == 1


def test_a_standby_can_have_its_own_agents(make_agent, server, join) -> None:
    join(server, "shop")
    west = make_agent("west", options=[*server.options, f"--standby-of=http://{HOST}:{server.port}"]).start()
    until(lambda: member(west, "shop"), 60, "the standby has copied the machine")
    join(west, "pod", token=issue(west, node="pod", own=True))
    since = west.get("/v1/standby")["copied_at"]
    until(lambda: west.get("/v1/standby")["copied_at"] != since, 60, "another copy is complete")
    assert [bool(member(one, name)) for one in (server, west) for name in ("shop", "pod")] == [True, False, False, True]


@pytest.mark.needs("etcd")
def test_an_agent_learns_of_a_server_that_joins_later(tmp_path, make_branch) -> None:
    cluster = Cluster(tmp_path, servers=2, options=[f"--encrypt={KEY}", "--bootstrap-expect=1"])
    first, second = cluster.servers
    try:
        first.start([])
        until(first.leads, 60, "the first server leads")
        words = first.call("POST", "/v1/join-command", {"agent": True, "node": "shop"})["command"]["arguments"]
        (shop := make_branch(*words[1:])).launch()
        until(lambda: "connected to the leader" in shop.logged(), 60, "it has connected")
        cluster.add_jobs(1, [{"node": "shop"}])
        second.start([first.gossip_addr])
        until(lambda: str(second.rpc_port) in str(identity.load_identity(shop.data)), 60, "it knows the new server")
        first.stop()
        since = time.time()
        until(lambda: next(cluster.lines(since + 1, float("inf")), None), 60, "the job runs")
    finally:
        cluster.clean_up()
