"""`dkron exec`, rollouts and runs on some nodes, with the commands that a user types."""

import json
import os
import signal
from collections.abc import Generator

import pytest

from tests.support import forked
from tests.support.agents.cluster import Cluster, ClusterNode
from tests.support.waiting import until


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Generator[ClusterNode]:
    cluster = Cluster(tmp_path_factory.mktemp("fleet"), servers=1, agents=2, store=None, options=["--tag=role=web"])
    try:
        cluster.start()
        server = cluster.any()
        server.call(
            "POST", "/v1/jobs", {"name": "hello", "command": "true", "tags": {"role": "web"}, "wait_for_target": "5m"}
        )
        server.dkron("job", "run", "hello", "--wait")  # This waits until all nodes have connected.
        yield server
    finally:
        cluster.clean_up()


def execute(server: ClusterNode, *words: str, code: int = 0) -> str:
    return forked.dkron(f"--api=http://{server.http_addr}", "exec", *words, code=code)


def test_a_command_gets_its_arguments_and_leaves_no_job(server: ClusterNode) -> None:
    words = [
        "two words",
        "",
        "it's",
        '"',
        "$HOME",
        "`id`",
        ";",
        ">",
        "*",
        "a\nb",
        "\\",
        "--tag",
        "--",
        "#",
        "{{.Id}}",
        "ä",
    ]
    script = "import json, sys; print(json.dumps(sys.argv[1:]))"
    said = execute(server, "--node=a1", "--", "python3", "-c", script, *words)
    assert json.loads(said.removeprefix("a1 | ")) == words

    said = execute(server, "--tag=role=web", "--", "sh", "-c", "echo $DKRON_NODE; exit ${DKRON_NODE#?}", code=2)
    assert {"a1 | a1", "a2 | a2", "s1 | s1", "dkron: exec: 3 failed (a1, a2, s1)"} <= {*said.splitlines()}
    assert not [job for job in server.call("GET", "/v1/jobs") if "exec" in job["name"]]
    assert "on nodes with role=web" in json.dumps(server.call("GET", "/v1/activity"))
    assert "--tag or --node" in execute(server, "--", "true", code=2)
    assert "sh -c 'df | tail'" in execute(server, "--node=a1", "--", "df | tail", code=2)
    assert "the nearest is role=web" in execute(server, "--tag=role=wbe", "--", "true", code=1)
    assert "a9 is no known node" in execute(server, "--node=a9", "--", "true", code=1)


def test_ctrl_c_kills_a_command_and_starts_it_on_no_other_node(server: ClusterNode, tmp_path) -> None:
    started = tmp_path / "started"
    command = ["dkronpy", f"--api=http://{server.http_addr}", "exec", "--tag=role=web", "--at-once=1", "--"]
    script = f"echo $DKRON_NODE | tee -a {started}; sleep 600"
    log = tmp_path / "log"
    client = forked.start([*command, "sh", "-c", script], {}, log, fork=False)
    try:
        until(lambda: " | " in log.read_text(), 60, "the first node's output")
        os.kill(client.pid, signal.SIGINT)
        assert client.wait(60) == 130
    finally:
        client.kill()
    until(lambda: not server.call("GET", "/v1/busy"), 60, "nothing runs")
    assert len(started.read_text().split()) == 1


def test_a_rollout_stops_at_a_failure_and_is_finished_node_by_node(server: ClusterNode, tmp_path) -> None:
    ledger, broken = tmp_path / "ledger", tmp_path / "a2"
    script = f"echo $DKRON_NODE >> {ledger}\ntest ! -e {tmp_path}/$DKRON_NODE"
    job = {"name": "patch", "script": script, "tags": {"role": "web"}, "rollout": {"at_once": 1, "stop_after": 1}}
    server.call("POST", "/v1/jobs", job)
    assert "1 at a time" in server.dkron("job", "show", "patch", "--format=pretty")
    broken.touch()

    assert "1 done, 1 failed (a2), 1 skipped" in server.dkron("job", "run", "patch", "--follow", code=1)
    [failed] = server.executions("job=patch&status=failed")
    explained = server.call("GET", f"/v1/jobs/patch/explain?run={failed['run_id']}")["explanation"]
    assert "was skipped on s1 (the rollout stopped, because a2 failed)" in explained
    server.dkron("job", "run", "patch", "--node=a1", "--wait")
    assert server.call("GET", "/v1/jobs/patch")["status"] == "partially_failed"

    broken.unlink()
    server.dkron("job", "rerun", "patch", "--wait")
    assert ledger.read_text().split() == ["a1", "a2", "a1", "a2", "s1"]
    assert server.call("GET", "/v1/jobs/patch")["status"] == "success"
