"""A server starts in the data directory of a Dkron."""

import shutil
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from dkronpy.core.values.times import format_rfc3339, parse_rfc3339
from tests.support.agents.serf import serf_agent
from tests.support.mentions import Mentions
from tests.support.migration import dkron_directory as dkron
from tests.support.processes import HOST, SECOND, Agent, Witness
from tests.support.waiting import assert_soon, until


@pytest.fixture
def server(make_agent: Callable[..., Agent]) -> Agent:
    return make_agent()


def job(name: str, command: str = "true", **fields: object) -> dict[str, object]:
    config = {"command": command, "shell": "true"}
    return {"name": name, "schedule": "@manually", "executor": "shell", "executor_config": config, **fields}


def names(server: Agent) -> list[str]:
    return [each["name"] for each in server.get("/v1/jobs")]


def warnings(server: Agent) -> str:
    return "\n".join(server.call("GET", "/health").json.get("warnings", ()))


def files(server: Agent) -> dict[Path, tuple[bytes, int]]:
    paths = [path for path in (server.data / "raft").rglob("*") if path.is_file()]
    return {path: (path.read_bytes(), path.stat().st_mtime_ns) for path in paths}


def test_takes_over_once_and_leaves_the_files_alone(server: Agent) -> None:
    jobs = [job("parent", schedule="@every 1000h", success_count=7), job("child", parent_job="parent"), job("gone")]
    commands = [dkron.delete_job("gone"), *dkron.run("parent", dkron.WRITTEN - SECOND, output="done", success=False)]
    dkron.write_data_dir(server.data, jobs, commands=commands)
    before = files(server)
    child, parent = server.start().get("/v1/jobs")
    assert (child["parent_job"], parent["success_count"], parent["error_count"]) == ("parent", 7, 1)
    assert parent["status"] == "failed"
    (execution,) = server.executions("parent", f"&group={dkron.WRITTEN - SECOND}")
    assert server.output(execution) == b"done"
    assert "took over 2 of Dkron's 2 jobs and 1 executions" in server.logged()
    assert "Dkron's job parent: " in server.logged()
    assert "Dkron" not in warnings(server)

    for name in ("child", "parent"):
        assert server.call("DELETE", f"/v1/jobs/{name}").status == 200
    assert server.terminate() == 0
    assert names(server.start()) == []
    assert files(server) == before


def test_catches_up_on_the_fires_that_dkron_has_not_started(server: Agent, witness: Witness) -> None:
    last = time.time_ns() // SECOND - 3
    tick = job(
        "tick", witness.note("$DKRON_FIRE_TIME"), schedule="* * * * * *", next=format_rfc3339((last + 1) * SECOND)
    )
    after = job("after", witness.note("after"), parent_job="tick")
    dkron.write_data_dir(server.data, [tick, after], written=last * SECOND)
    server.start()

    def fires() -> list[int]:
        return sorted(parse_rfc3339(line) // SECOND for line in witness.lines() if line != "after")

    expected = [*range(last + 1, last + 5)]
    assert_soon(lambda: {*expected} <= {*fires()} and "after" in witness.lines(), 60, "the fires are caught up")
    assert fires()[:4] == expected


def test_each_run_that_is_caught_up_starts_its_dependent(server: Agent, witness: Witness) -> None:
    last = time.time_ns() // SECOND - 4
    due = {"schedule": "* * * * * *", "next": format_rfc3339((last + 1) * SECOND)}
    parent = job("a-parent", witness.note("parent"), **due, expires_at=format_rfc3339((last + 3) * SECOND))
    child = job("z-child", witness.note("child"), parent_job="a-parent")
    # The leader adopts the child several steps after the parent.
    others = [job(f"m{number}") for number in range(200)]
    dkron.write_data_dir(server.data, [parent, *others, child], written=last * SECOND)
    server.start()
    assert_soon(lambda: sorted(witness.lines()) == ["child"] * 3 + ["parent"] * 3, 60, "three chains have run")


def test_jobs_with_dkrons_own_tags_run_or_stay_a_warning(server: Agent, witness: Witness) -> None:
    tags = {"expect": "1:1", "bootstrap": "1", "role": "dkron", "dc": "dc1", "region": "global", "server": "true"}
    jobs = [job(key, witness.note(key), tags={key: value}) for key, value in tags.items()]
    lost = [
        job("version", tags={"version": "4.0.9"}),
        job("port", tags={"port": "1"}),
        job("off", tags={"port": "1:0"}),
    ]
    dkron.write_data_dir(
        server.data, [*jobs, *lost], commands=dkron.run("bootstrap", dkron.WRITTEN - SECOND, node_name="node1")
    )
    server.start()
    for name in tags:
        assert server.call("POST", f"/v1/jobs/{name}/run").status == 200
    assert_soon(lambda: sorted(witness.lines()) == sorted(tags), 60, "the jobs have run")
    assert Mentions("job version: tag version … does not run") in server.logged().splitlines()
    assert "tags of Dkron's jobs port, version, so" in warnings(server)
    server.job("port", "true")
    server.change("version", disabled=True)
    assert "Dkron" not in warnings(server)


def test_a_job_that_cannot_come_over_stays_a_warning(server: Agent) -> None:
    jobs = [
        job("good", schedule="@at 2999-01-01T00:00:00Z"),
        job("odd", executor="homemade"),
        job("after-odd", parent_job="odd"),
    ]
    dkron.write_data_dir(server.data, jobs)
    assert names(server.start()) == ["good"]
    assert Mentions("job odd … not taken over … executor") in server.logged().splitlines()
    assert server.terminate() == 0
    assert "jobs odd, after-odd were not" in warnings(server.start())
    server.job("odd", "true")
    assert "jobs after-odd were not" in warnings(server)
    shutil.rmtree(server.data / "raft")
    assert "Dkron" not in warnings(server)


def test_a_damaged_directory_stops_the_start(server: Agent) -> None:
    dkron.write_data_dir(server.data, [job("a")])
    next(server.data.glob("raft/snapshots/*/state.bin")).write_bytes(b"half")
    server.launch()
    assert server.wait(90) == 1
    assert "is damaged" in server.logged()
    assert "add --take-over=never" in server.logged()
    assert "Traceback" not in server.logged()
    server.options.append("--take-over=never")
    assert names(server.start()) == []


def test_one_of_three_servers_waits_unless_told_otherwise(server: Agent) -> None:
    dkron.write_data_dir(server.data, [job("a")], voters=["node1", "node2", "node3"])
    server.launch()
    until(
        lambda: server.reachable and b"node2, node3" in server.call("GET", "/health").body, 90, "it says why it waits"
    )
    assert server.call("GET", "/v1/jobs").status == 503
    assert server.terminate() == 0
    server.options.append("--take-over=alone")
    assert names(server.start()) == ["a"]


def test_a_cluster_with_jobs_takes_nothing_over_and_says_so(server: Agent) -> None:
    server.start().job("own", "true")
    assert server.terminate() == 0
    dkron.write_data_dir(server.data, [job("a")])
    assert names(server.start()) == ["own"]
    assert f"dkron import dkron {server.data}/raft adds them" in warnings(server)


def test_a_server_that_has_led_without_jobs_takes_over(server: Agent) -> None:
    assert server.start().terminate() == 0
    dkron.write_data_dir(server.data, [job("a")])
    assert names(server.start()) == ["a"]


def test_an_empty_log_does_not_use_up_the_takeover(server: Agent) -> None:
    dkron.write_log(server.data, [])
    assert server.start().terminate() == 0
    dkron.write_data_dir(server.data, [job("a")])
    assert names(server.start()) == ["a"]


@pytest.mark.parametrize("since", [True, False])
def test_warns_if_dkron_has_run_since(server: Agent, since: bool) -> None:
    dkron.write_data_dir(server.data, [job("a")])
    assert server.start().terminate() == 0
    dkron.write_log(
        server.data, [dkron.entry(1001, dkron.set_job(job("b")), written=time.time_ns() if since else dkron.WRITTEN)]
    )
    assert names(server.start()) == ["a"]
    assert (f"{server.data}/raft --replace" in warnings(server)) == since


def test_a_server_without_jobs_points_to_the_file_of_dkron_1(server: Agent) -> None:
    file = Path(__file__).parents[2] / "data" / "dkron-v1.2.5.boltdb"
    server.options += ["--backend=boltdb", f"--backend-machine={file}"]
    assert f"dkron import boltdb {file}" in warnings(server.start())
    server.job("own", "true")
    assert "Dkron" not in warnings(server)


@pytest.mark.needs("serf")
def test_warns_of_a_node_that_still_runs_dkron(agent: Agent, tmp_path: Path) -> None:
    tags = ("-tag", "role=dkron", "-tag", "version=4.0.9", "-tag", f"rpc_addr={HOST}:1")
    with serf_agent(tmp_path, "old", f"-join={HOST}:{agent.gossip_port}", *tags):
        until(lambda: "Dkron still runs on old" in warnings(agent), 60, "the server warns")
