"""On a full disk, writes fail with a clear error. The node keeps running and recovers when there is space again."""

import contextlib
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.faults.small_disk import mounted
from tests.support.outside.mail_server import mail_server
from tests.support.processes import HOST, Agent, Answer, Witness, fire_second
from tests.support.waiting import until


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    with mounted(tmp_path, 16) as path:
        yield path


class Disk:
    """A node's disk that can be filled and freed."""

    def __init__(self, path: Path, agent: Agent) -> None:
        self._filler = path / "filler"
        self._agent = agent
        self.created: set[str] = set()

    def fill(self) -> Answer:
        """Leave no space, then create jobs until one is rejected for lack of space. Return that answer."""
        with self._filler.open("ab", buffering=0) as file, contextlib.suppress(OSError):
            while True:
                file.write(bytes(4096))
        for _ in range(50):
            answer = self.create()
            if answer.status != 201:
                return answer
        raise AssertionError("50 large jobs were created on a full disk")

    def free(self) -> None:
        self._filler.unlink()

    def create(self) -> Answer:
        """Create another job of 100 kB."""
        name = f"large-{len(self.created)}"
        document = {
            "name": name,
            "schedule": "@manually",
            "executor": "shell",
            "executor_config": {"command": "true"},
            "metadata": {f"key{number}": "x" * 1000 for number in range(100)},
        }
        answer = self._agent.call("POST", "/v1/jobs", document)
        if answer.status == 201:
            self.created.add(name)
        return answer


def names(agent: Agent) -> set[str]:
    return {job["name"] for job in agent.get("/v1/jobs")}


def issues(agent: Agent) -> list[str]:
    return agent.call("GET", "/health").json.get("issues", [])


def test_a_node_survives_a_full_disk(small_disk: Path, make_agent: Callable[..., Agent], witness: Witness) -> None:
    agent = make_agent(data=small_disk / "data").start()
    disk = Disk(small_disk, agent)
    agent.job("each", witness.note(), schedule="@every 1s")
    until(lambda: len(witness.lines()) >= 2, 60, "runs start")
    for _ in range(2):
        refused = disk.fill()
        assert refused.status == 507
        assert refused.headers.get_content_type() == "application/problem+json"
        assert "space" in refused.json["detail"]
        for _ in range(10):
            assert agent.call("GET", "/health").status in {200, 503}
            assert names(agent) == {"each", *disk.created}
            assert disk.create().status in {201, 507}
            time.sleep(0.2)
        disk.free()
        until(lambda: disk.create().status == 201, 60, "a job can be stored again")
        until(lambda: issues(agent) == [], 60, "the node is healthy again")
        before = len(witness.lines())
        until(lambda before=before: len(witness.lines()) >= before + 3, 60, "runs continue")
    agent.change("each", disabled=True)
    until(lambda: agent.get("/v1/busy") == [], 60, "nothing runs")

    executions = agent.executions_until_disabled("each")
    seconds = [fire_second(execution) for execution in executions]
    assert seconds == list(range(seconds[0], seconds[-1] + 1)), "a second has no outcome or several"

    def rejected_by_the_spool(execution: Any) -> bool:
        return execution["state"] == "failed" and "No space left" in execution["error"]

    ran = [e["id"] for e in executions if not rejected_by_the_spool(e)]
    assert {e["state"] for e in executions if e["id"] in ran} == {"success"}
    assert sorted(witness.lines()) == sorted(ran)


def test_a_node_restarts_on_a_full_disk(small_disk: Path, make_agent: Callable[..., Agent], witness: Witness) -> None:
    agent = make_agent(data=small_disk / "data").start()
    disk = Disk(small_disk, agent)
    agent.job("each", witness.note(), schedule="@every 1s")
    disk.fill()
    until(lambda: issues(agent), 60, "the node reports the full disk")
    assert agent.terminate() == 0

    agent.launch()
    until(lambda: not agent.alive or agent.reachable, 60, "the node starts, or says that it can't")
    if agent.alive:
        agent.kill()
    else:
        assert agent.process.returncode == 1
        assert "space" in agent.log.read_text().splitlines()[-1]
    disk.free()
    agent.start()
    assert names(agent) == {"each", *disk.created}
    before = len(witness.lines())
    until(lambda: len(witness.lines()) >= before + 3, 60, "runs continue")
    assert len(witness.lines()) == len(set(witness.lines()))


def test_people_are_told_although_nothing_can_be_stored(small_disk: Path, make_agent: Callable[..., Agent]) -> None:
    with mail_server() as server:
        agent = make_agent(data=small_disk / "data", options=["--notify-after=1s"])
        agent.module = ["tests.support.faults.impatient", str(agent.directory / "stuck")]
        agent.start()
        mail = {"to": ["ops@example.com"], "host": HOST, "port": server.port}
        assert agent.call("PUT", "/v1/channels/ops", {"mail": mail, "cluster": True}).status == 201
        agent.job("each", "true", schedule="@every 1s")
        until(lambda: agent.get("/v1/jobs/each")["success_count"], 60, "the job runs")

        def subjects() -> list[str]:
            """Alarms that end at the same time share a mail, whose subject lists them."""
            return [part for mail in server.mails for part in str(mail.message["Subject"]).split("; ")]

        disk = Disk(small_disk, agent)
        assert disk.fill().status == 507
        until(lambda: "No job starts" in subjects(), 90, "a mail about the standstill")
        disk.free()
        until(lambda: "Jobs start again" in subjects(), 90, "a mail about its end")
        assert subjects().count("No job starts") == 1
