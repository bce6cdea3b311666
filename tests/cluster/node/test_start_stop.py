"""Starting, reloading and stopping an agent: obstacles are named in the log and runs continue."""

import os
import signal
import socket
import sqlite3
import stat
import subprocess
import sys
import time
from collections.abc import Callable, Generator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from tests.support.mentions import Mentions
from tests.support.processes import HOST, Agent, Witness, free_port
from tests.support.waiting import until


def failed_start(agent: Agent) -> str:
    """Start an agent that can't start, and return the last line of its log."""
    assert agent.wait(within=60) == 1
    return agent.log.read_text().splitlines()[-1]


def test_a_second_agent_cannot_use_the_same_data(agent: Agent, make_agent: Callable[..., Agent]) -> None:
    second = make_agent("second", data=agent.data)
    second.launch()
    message = failed_start(second)
    assert message == Mentions(f"{agent.data} … in use … process {agent.process.pid}")
    assert "--data-dir" in message
    agent.job("still", "true")
    assert agent.ended("still", agent.run("still"))["state"] == "success"
    agent.kill()
    agent.start()


def test_only_the_owner_can_read_the_data(agent: Agent) -> None:
    agent.job("note", "echo secret; echo more; sleep 60")
    agent.run("note")
    until(lambda: list(agent.spool.glob("out/*/*")), 60, "output is spooled")
    found = {path: path.lstat().st_mode for path in (agent.data, *agent.data.rglob("*"))}
    assert {stat.S_IMODE(mode) for mode in found.values() if stat.S_ISDIR(mode)} == {0o700}
    readable = [path for path, mode in found.items() if stat.S_ISREG(mode) and mode & 0o077]
    assert readable == []


def test_aborted_and_invalid_requests_log_no_errors(agent: Agent) -> None:
    with socket.create_connection((HOST, agent.port), 10) as client:
        client.sendall(b"POST /v1/jobs HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000\r\n\r\n{")
        assert agent.reachable  # by now the node waits for the rest
    for port in (agent.port, agent.rpc_port):
        for request in (b"GET / HTTP/1.1\r\n\r\n", b"GET / HTTP/1.1\r\nHost: localhost\r\nContent-Length: -5\r\n\r\n"):
            with socket.create_connection((HOST, port), 10) as client, client.makefile("rb") as answer:
                client.sendall(request)
                assert b" 400 " in answer.readline()
    until(lambda: agent.log.read_text().count("rejected a malformed request") == 4, 60, "each is a line in the log")
    assert agent.reachable
    assert "ERROR" not in agent.log.read_text()


def test_the_log_names_a_port_in_use(agent: Agent, make_agent: Callable[..., Agent]) -> None:
    others: dict[str, Agent] = {}
    for port, setting in (("port", "http-addr"), ("gossip_port", "bind-addr"), ("rpc_port", "rpc-port")):
        others[setting] = other = make_agent(setting)
        setattr(other, port, getattr(agent, port))
        other.launch()
    ports = (agent.port, agent.gossip_port, agent.rpc_port)
    for port, (setting, other) in zip(ports, others.items(), strict=True):
        message = failed_start(other)
        assert f"{HOST}:{port}" in message
        assert setting in message
        assert "in use" in message
    assert agent.reachable


def test_the_agent_notifies_systemd(make_agent: Callable[..., Agent], tmp_path: Path) -> None:
    with closing(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)) as systemd:
        systemd.bind(path := str(tmp_path / "notify"))
        systemd.settimeout(60)
        agent = make_agent(environment={"NOTIFY_SOCKET": path})
        agent.launch()
        assert systemd.recv(100) == b"READY=1"
        assert agent.reachable
        agent.wait_ready()
        agent.job("env", 'test -z "$NOTIFY_SOCKET"')
        assert agent.ended("env", agent.run("env"))["state"] == "success"
        assert agent.terminate() == 0
        assert systemd.recv(100) == b"STOPPING=1"


def test_sighup_reloads_the_settings(make_agent: Callable[..., Agent], tmp_path: Path) -> None:
    tokens, config = tmp_path / "tokens", tmp_path / "dkron.yml"

    def configure(tag: str, level: str, token: str, more: str = "") -> None:
        tokens.write_text(f"read {token} reader\n")
        tokens.chmod(0o600)
        config.write_text(f"http-token-file: {tokens}\nlog-level: {level}\ntags:\n  colour: {tag}\n{more}")

    def status(token: str) -> int:
        return agent.call("GET", "/v1/jobs", headers={"Authorization": f"Bearer {token}"}).status

    def colour(token: str) -> str:
        answer = agent.call("GET", "/v1/members", headers={"Authorization": f"Bearer {token}"})
        return answer.json[0]["Tags"]["colour"] if answer.status == 200 else ""

    old, new = "an-old-token-of-24-chars", "a-new-token-of-24-chars."
    configure("red", "warning", old)
    agent = make_agent(options=[f"--config={config}"]).start()
    assert (status(old), status(new), colour(old)) == (200, 401, "red")
    assert "INFO" not in agent.log.read_text()

    configure("blue", "info", new, f"rpc-port: {free_port()}\nregion: elsewhere\n")
    agent.signal(signal.SIGHUP)
    until(lambda: status(new) == 200, 60, "the new token is in use")
    until(lambda: colour(new) == "blue", 60, "the other nodes see the new tag")
    assert status(old) == 401
    until(lambda: "effect at the next start" in agent.log.read_text(), 60, "the log names settings that need a restart")
    logged = agent.log.read_text()
    assert "region" in logged.split("effect at the next start")[1].splitlines()[0]
    assert "INFO" in logged

    config.write_text("log-level: loud\n")
    agent.signal(signal.SIGHUP)
    until(lambda: "loud" in agent.log.read_text(), 60, "the invalid configuration is rejected")
    assert (status(new), colour(new)) == (200, "blue")
    assert agent.terminate() == 0


def test_sighup_during_the_start_reloads_afterwards(make_agent: Callable[..., Agent]) -> None:
    agent = make_agent()
    agent.launch()

    def caught() -> bool:
        status = Path(f"/proc/{agent.process.pid}/status").read_text()
        return bool(int(status.partition("SigCgt:")[2].split()[0], 16) >> signal.SIGHUP - 1 & 1)

    until(caught, 60, "the agent handles SIGHUP")
    agent.signal(signal.SIGHUP)
    agent.wait_ready()
    until(lambda: "configuration read again" in agent.log.read_text(), 60, "the configuration is read again")


def test_sigquit_logs_what_runs(agent: Agent, make_agent: Callable[..., Agent]) -> None:
    worker = make_agent(
        "worker", options=["--server=false", "--node-name=worker", f"--join={HOST}:{agent.gossip_port}"]
    )
    worker.launch()
    until(lambda: len(agent.call("GET", "/v1/members").json) == 2, 60, "the worker has joined")
    agent.job("sleeper", "sleep 60", tags={"node": "worker"})
    agent.run("sleeper")
    until(lambda: [run["state"] for run in agent.call("GET", "/v1/busy").json] == ["running"], 60, "the job runs")
    for each, says in ((agent, "running on worker since"), (worker, "running since")):
        each.signal(signal.SIGQUIT)
        until(lambda each=each, says=says: says in each.log.read_text(), 60, "the log shows the run")
    assert (worker.terminate(), agent.terminate()) == (0, 0)


@contextmanager
def held(agent: Agent) -> Generator[None]:
    """Let another program hold the lock of the agent's store, so nothing can be written."""
    with closing(sqlite3.connect(agent.data / "store.db", isolation_level=None, timeout=30)) as store:
        store.execute("BEGIN IMMEDIATE")
        yield
        store.execute("ROLLBACK")


def test_the_api_answers_during_the_handover(agent: Agent, witness: Witness) -> None:
    agent.job("each", witness.note(), schedule="@every 1s")
    until(witness.lines, 60, "runs start")
    with held(agent):
        time.sleep(1.1)  # a fire comes due that can't be recorded
        agent.signal(signal.SIGTERM)
        for _ in range(10):
            assert [job["name"] for job in agent.get("/v1/jobs")] == ["each"]
            time.sleep(0.1)
    assert agent.wait(within=30) == 0
    agent.start()
    before = len(witness.lines())
    until(lambda: len(witness.lines()) >= before + 3, 60, "runs continue")
    assert len(witness.lines()) == len(set(witness.lines()))


def test_a_second_sigterm_ends_the_agent_at_once(agent: Agent, witness: Witness) -> None:
    agent.job("each", witness.note(), schedule="@every 1s")
    until(witness.lines, 60, "runs start")
    with held(agent):
        time.sleep(1.1)
        agent.signal(signal.SIGTERM)
        until(lambda: "stopping" in agent.log.read_text(), 60, "the agent is stopping")
        time.sleep(0.5)
        assert agent.alive
        agent.signal(signal.SIGTERM)
        assert agent.wait(within=30) == 1  # 0 would mean that it stopped without the second signal
    agent.start()


@pytest.mark.full
def test_a_read_only_store_blocks_neither_runs_nor_reads(agent: Agent, witness: Witness) -> None:
    """Fires wait and are caught up. A run that ends meanwhile is recorded later. Reads are answered."""
    agent.job("each", witness.note(), schedule="@every 1s")
    agent.job("long", f"until [ -e {witness.path}-go ]; do sleep 0.05; done; exit 4")
    group = agent.run("long")
    until(lambda: len(witness.lines()) >= 2 and agent.executions("long", "&status=running"), 60, "runs start")
    with held(agent):
        Path(f"{witness.path}-go").touch()
        until(lambda: agent.call("GET", "/health").status == 503, 60, "the node reports that it can't write")
        assert "store" in agent.call("GET", "/health").json["issues"][0]
        assert agent.get("/v1/jobs/long")["name"] == "long"
        assert agent.call("POST", "/v1/jobs/long").status == 503
    until(lambda: agent.call("GET", "/health").status == 200, 60, "the node is healthy again")
    assert agent.ended("long", group)["exit_code"] == 4
    agent.change("each", disabled=True)
    until(lambda: agent.get("/v1/busy") == [], 60, "nothing runs")
    executions = agent.executions_until_disabled("each")
    assert {execution["state"] for execution in executions} == {"success"}
    assert sorted(witness.lines()) == sorted(execution["id"] for execution in executions)


def test_the_runner_lives_until_its_runs_are_acknowledged(agent: Agent, tmp_path: Path) -> None:
    stopped = tmp_path / "stopped"
    agent.job("short", f"until [ -e {stopped} ]; do sleep 0.1; done; echo done")
    group = agent.run("short")
    until(lambda: agent.runs(), 60, "the run is running")
    runner = agent.runner()
    assert agent.terminate() == 0
    stopped.touch()
    until(lambda: not agent.runs(), 60, "the run has ended")
    time.sleep(2.5)  # an idle runner would have exited by now
    assert agent.runner() == runner
    agent.start()
    assert agent.output(agent.ended("short", group)) == b"done\n"
    assert agent.terminate() == 0
    until(lambda: not os.path.exists(f"/proc/{runner}"), 60, "the idle runner ends")


def test_leave_stops_the_node(agent: Agent) -> None:
    agent.post("/v1/leave")
    assert agent.wait(within=30) == 0


WATCHED = """
import gc, os, signal, sys, threading, time
from dkronpy.cli.main import main

def watch():
    while gc.isenabled():  # while it starts, it collects nothing
        time.sleep(0.01)
    while not gc.isenabled():
        time.sleep(0.01)
    os.kill(os.getpid(), signal.SIGTERM)

threading.Thread(target=watch, daemon=True).start()
sys.exit(main(sys.argv[1:]))
"""


def test_an_agent_that_never_leads_collects_its_garbage(tmp_path: Path) -> None:
    options = [f"--data-dir={tmp_path}", f"--bind-addr={HOST}:{free_port()}", f"--rpc-port={free_port()}"]
    ended = subprocess.run([sys.executable, "-c", WATCHED, "agent", *options], timeout=60, check=False)
    assert ended.returncode == 0
