"""`dkron backup` and `dkron restore` on running nodes, for nightly backups and for moving to another store."""

import time
from collections.abc import Callable
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest

from dkronpy.core.model.runs.execution import RECALLED_ERROR
from dkronpy.storage.backup.file import BackupExecution, read_backup
from tests.conftest import sample
from tests.support.forked import dkron
from tests.support.outside.mail_server import HOST, mail_server
from tests.support.processes import Agent, Witness
from tests.support.storage.etcd import Etcd
from tests.support.waiting import until

SECOND = 1_000_000_000
GATE = "while [ ! -e {gate} ]; do sleep 0.05; done"


def fires(witness: Witness) -> list[int]:
    """Return the seconds at which the ticking job really ran, in order. A second appears twice if the job ran twice."""
    return sorted(int(line.partition("-")[0]) // SECOND for line in witness.lines())


@pytest.mark.parametrize("ending", sample(["stopped", "killed"], "killed"))
def test_moving_from_embedded_to_etcd(agent: Agent, witness: Witness, tmp_path: Path, ending: str) -> None:
    """Runs continue during the move, fires that come due are caught up, and nothing runs twice."""
    gate = tmp_path / "gate"
    file = tmp_path / "backup"
    agent.job("tick", witness.note(), schedule="@every 1s", catchup={"window": "1h"})
    agent.job("long", f"echo begun; {GATE.format(gate=gate)}; echo ended")
    agent.job("node-note", "echo old")
    old = agent.ended("node-note", agent.run("node-note"))
    group = agent.run("long")
    until(
        lambda: any(run["job_name"] == "long" and run["state"] == "running" for run in agent.get("/v1/busy")),
        30,
        "it runs",
    )
    until(lambda: len(fires(witness)) >= 2, 60, "the job runs")
    if ending == "stopped":
        assert agent.terminate() == 0
    else:
        agent.kill()
    dkron("backup", str(file), f"--data-dir={agent.data}")
    place = tmp_path / "etcd"
    place.mkdir()
    with Etcd(place) as etcd:
        dkron("restore", str(file), "--catch-up", *etcd.options)
        assert "is not empty" in dkron("restore", str(file), *etcd.options, code=1)
        agent.options = etcd.options
        agent.start()
        ticked = len(fires(witness))
        until(lambda: len(fires(witness)) >= ticked + 5, 60, "the job continues")
        assert "servers are using this store" in dkron("restore", str(file), "--overwrite", *etcd.options, code=1)
        gate.touch()
        ended = agent.ended("long", group)
        assert (ended["state"], agent.output(ended)) == ("success", b"begun\nended\n")
        found = fires(witness)
        assert {after - before for before, after in pairwise(found)} == {1}, "a fire was missed or ran twice"
        (same,) = agent.executions("node-note")
        assert (same["id"], same["output_sha256"]) == (old["id"], old["output_sha256"])
        assert agent.output(same) == b"old\n"


def test_backing_up_an_embedded_store_in_use(agent: Agent, make_agent: Callable[..., Agent], tmp_path: Path) -> None:
    """The backup can be taken while the server runs. The fires since then only run again with the command that is
    named."""
    file = tmp_path / "backup"
    agent.job("tick", "true", schedule="@every 1s", catchup={"window": "1h"})
    until(lambda: len(agent.executions("tick")) >= 2, 60, "the job runs")
    dkron("backup", str(file), f"--data-dir={agent.data}")
    assert "in use" in dkron("restore", str(file), "--overwrite", f"--data-dir={agent.data}", code=1)
    before = {line.execution.run_id // SECOND for line in read_backup(file) if isinstance(line, BackupExecution)}
    backed_up = time.time()
    until(lambda: agent.executions("tick")[-1]["group"] / SECOND > backed_up + 2, 60, "the job continues")
    agent.kill()
    other = make_agent("other")
    command = dkron("restore", str(file), f"--data-dir={other.data}").splitlines()[-1].split()
    other.start()

    def groups() -> list[int]:
        return [run["group"] // SECOND for run in other.executions("tick")]

    until(lambda: len(groups()) >= len(before) + 5, 60, "the job runs on the restored server")
    found = groups()
    assert before <= set(found)
    assert {after - before for before, after in pairwise(found)} == {1}
    unknown = [run for run in other.executions("tick") if run["reason"] == "unknown_outcome"]
    assert len(unknown) >= 2
    assert command[:4] == ["dkron", "job", "backfill", "tick"]
    assert f"{len(unknown)} fires of tick will run" in dkron(
        *command[1:], f"--api=http://{HOST}:{other.port}", "--format=pretty"
    )


def test_a_restore_names_the_run_that_was_waiting(
    agent: Agent, make_agent: Callable[..., Agent], tmp_path: Path
) -> None:
    file, gate = tmp_path / "backup", tmp_path / "gate"
    agent.job("turns", f"until [ -e {gate} ]; do sleep 0.05; done", concurrency="queue")
    for _ in range(2):
        agent.run("turns")
    until(lambda: {run["state"] for run in agent.executions("turns")} == {"running", "queued"}, 60, "one run waits")
    dkron("backup", str(file), f"--data-dir={agent.data}")
    gate.touch()
    other = make_agent("other")
    lines = dkron("restore", str(file), f"--data-dir={other.data}").splitlines()
    _, command = (line.split()[1:] for line in lines if line.startswith("  dkron job rerun turns "))
    other.start()
    until(lambda: any(run["reason"] == "unknown_outcome" for run in other.executions("turns")), 60, "it is missed")
    dkron(*command, f"--api=http://{HOST}:{other.port}")


def test_runs_since_the_backup_keep_their_state_and_nothing_follows_twice(
    agent: Agent, witness: Witness, tmp_path: Path
) -> None:
    file = tmp_path / "backup"
    agent.job("tick", witness.note(), schedule="@every 1s", catchup={"window": "1h", "policy": "all"}, retries=1)
    agent.job("child", "true", parent_job="tick")
    dkron("backup", str(file), f"--data-dir={agent.data}")
    before = len(fires(witness))
    until(lambda: len(fires(witness)) >= before + 3, 60, "the job runs")
    assert agent.terminate() == 0
    dkron("restore", str(file), "--overwrite", "--catch-up", f"--data-dir={agent.data}")
    restored = time.time()
    agent.start()
    until(lambda: fires(witness)[-1] > restored + 1, 60, "the job continues")

    found = fires(witness)
    assert {after - before for before, after in pairwise(found)} == {1}, "a fire was missed or ran twice"
    runs = until(lambda: ended_up_to(agent, found[-1]), 30, "these runs end")
    assert {run["state"] for run in runs} == {"success"}
    recalled = {f"tick/{run['group']}" for run in runs if run["error"] == RECALLED_ERROR}
    assert recalled
    assert recalled.isdisjoint(run["triggered_by"] for run in agent.executions("child"))


def ended_up_to(agent: Agent, second: int) -> list[dict[str, Any]]:
    """Return the executions of the ticking job up to this second, once all of them have ended."""
    runs = [run for run in agent.executions("tick") if run["group"] // SECOND <= second]
    return [] if any(run["state"] in ("dispatched", "running") for run in runs) else runs


def test_trying_out_a_backup(agent: Agent, make_agent: Callable[..., Agent], witness: Witness, tmp_path: Path) -> None:
    """Until the pause ends, no fire and no retry runs, and the notification about the failed run is kept."""
    file = tmp_path / "backup"
    agent.job("tick", witness.note(), schedule="@every 1s", catchup={"window": "1h"})
    agent.job("flaky", f"{witness.note()}; false", retries=100, retry={"initial": "1s", "factor": 1})
    agent.run("flaky")
    until(lambda: len(agent.executions("flaky")) > 1, 60, "a retry follows")
    agent.kill()
    dkron("backup", str(file), f"--data-dir={agent.data}")
    other = make_agent("other")
    assert "dkron unpause" in dkron("restore", str(file), "--paused", f"--data-dir={other.data}")
    until(lambda: not agent.runs(), 60, "the old server's runs end")
    before = witness.lines()
    other.options = ["--notify-after=0s"]
    with mail_server() as server:
        other.start()
        mail = {"to": ["ops@example.com"], "host": HOST, "port": server.port}
        assert other.call("PUT", "/v1/channels/ops", {"mail": mail, "default": True}).status == 201
        other.job("bad", "false")
        assert other.ended("bad", other.run("bad"))["state"] == "failed"
        until(lambda: other.get("/v1/notifications"), 60, "a notification is made")
        fired = len(other.executions("tick"))
        until(lambda: len(other.executions("tick")) >= fired + 2, 60, "more fires are decided")
        assert other.executions("tick")[-1]["reason"] == "paused"
        assert (witness.lines(), len(server.mails)) == (before, 0)
        other.post("/v1/unpause")
        until(lambda: server.mails and len(witness.lines()) > len(before), 60, "jobs run and mails are sent")


def test_secrets_work_after_a_move_if_another_server_leads(
    agent: Agent, make_agent: Callable[..., Agent], tmp_path: Path
) -> None:
    file, place = tmp_path / "backup", tmp_path / "etcd"
    assert agent.call("PUT", "/v1/secrets/db", {"value": "hunter2"}).status == 201
    assert agent.call("PUT", "/v1/channels/ops", {"webhook": {"url": "http://127.0.0.1:1/hunter2"}}).status == 201
    agent.kill()
    dkron("backup", str(file), f"--data-dir={agent.data}")
    Path(f"{file}.key").unlink()
    place.mkdir()
    with Etcd(place) as etcd:
        other = make_agent("other")
        dkron("restore", str(file), f"--data-dir={other.data}", *etcd.options)
        other.options = [*etcd.options, f"--encrypt={dkron('keygen').strip()}"]
        other.start()
        assert ["store.key" in warning for warning in other.get("/health")["warnings"]] == [True, True]
        agent.options = [*other.options, "--bootstrap-expect=3"]  # so that it wins no election
        agent.launch()
        until(lambda: "warnings" not in other.get("/health"), 60, "the leader can read the secrets")
        assert other.get("/health")["leader"]
