"""The current version opens everything that earlier releases stored: the data directories of a single server and of a
cluster, and backups."""

import json
import subprocess
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from dkronpy.client.short_form import HEAD_FIELDS
from dkronpy.core.values.times import parse_rfc3339
from tests.support import forked
from tests.support.faults.wall_clock import WallClock
from tests.support.processes import SECOND
from tests.support.released.releases import FIRST_SERVER, RELEASES, recorded_cluster
from tests.support.waiting import until

pytestmark = pytest.mark.needs("libfaketimeMT.so.1")

CLUSTERS = [release for release in RELEASES if (release / "cluster.tar.gz").exists()]
MOVING = {"next", "running", "updated_at", "status", "last_success", "last_error", "last_missed", "usual_seconds"}
MOVING |= {"waiting", "blocked_by", "running_count"}
"""Fields that change as time passes, as late fires are caught up, and as a restore gives up queued runs."""
COUNTING = {"success_count", "error_count", "missed_count"}


@pytest.fixture
def answers(release):
    """What the release has answered. The fields of a chain that 0.6.0 kept in its first step are now the chain's."""
    answers = json.loads((release / "answers.json").read_text())
    jobs = answers["/jobs"]
    for first in [job for job in jobs if job.get("first_step") and all(job["chain"] != each["name"] for each in jobs)]:
        jobs.append({"id": first["chain"]} | {field: first.pop(field) for field in HEAD_FIELDS})
    return answers


@pytest.fixture
def clock(answers, tmp_path):
    """Return a clock three hours after the release's last change, so fires have come due and been missed since."""
    changed = parse_rfc3339(answers["/jobs/several/changes"][0]["at"])
    return WallClock(tmp_path, changed / SECOND + 10_800 - time.time())


@pytest.mark.parametrize("source", ["directory", "backup"])
@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.name)
def test_data_of_earlier_releases_is_complete(make_agent, tmp_path, release, source, answers, clock):
    data = tmp_path / "data"
    if source == "directory":
        unpack(release / "data.tar.gz", tmp_path)
    else:
        forked.dkron("restore", str(release / "backup.file"), f"--data-dir={data}", env=clock.environment)
        steps = {job["id"] for job in answers["/jobs"] if job.get("chain")}
        if "/approvals" in answers:  # A chain's run from a backup starts nothing more.
            answers["/approvals"] = [each for each in answers["/approvals"] if each["job_name"] not in steps]
        for channel in () if (release / "backup.file.key").exists() else answers.get("/channels", ()):
            del channel["fault"]  # the backup lacks the key of the secrets
    agent = make_agent(data=data, options=[f"--node-name={FIRST_SERVER}"], environment=clock.environment).start()
    assert_complete(answers, agent.get)

    assert agent.ended("check", agent.run("check"))["state"] == "success"


@pytest.mark.needs("etcd")
@pytest.mark.parametrize("release", CLUSTERS, ids=lambda release: release.name)
def test_each_server_of_an_earlier_cluster_has_all_data(tmp_path, release, answers, clock):
    with recorded_cluster(tmp_path) as cluster:
        unpack(release / "cluster.tar.gz", tmp_path)
        for server in cluster.servers:
            server.clock = clock
        cluster.start()
        for server in cluster.servers:
            assert_complete(answers, partial(server.call, "GET"))
        cluster.follower().dkron("job", "run", "parent", "--wait")


@pytest.mark.parametrize("release", [each for each in RELEASES if each.name == "0.6.0"], ids=lambda each: each.name)
def test_the_open_runs_of_chains_from_0_6_go_on(make_agent, tmp_path, release, clock):
    unpack(release / "data.tar.gz", tmp_path)
    options = [f"--node-name={FIRST_SERVER}"]
    agent = make_agent(data=tmp_path / "data", options=options, environment=clock.environment).start()

    def nights(chain: str) -> list[str]:
        return [run["state"] for run in agent.get(f"/v1/chain-runs?job={chain}")[chain]["runs"]]

    def outputs(step: str) -> list[bytes]:
        return sorted(map(agent.output, agent.executions(step)))

    def approve_all() -> bool:
        for each in agent.get("/v1/approvals"):
            agent.post(f"/v1/jobs/{each['job_name']}/runs/{each['run_id']}/approve", {})
        return {*nights("etl"), *nights("monthly")} == {"success"} and agent.get("/v1/jobs/monthly/backfill")[
            "ended_at"
        ]

    until(approve_all, 120, "the chains have ended")
    assert outputs("etl-load") == outputs("etl-join") == [b"asia 42\n", b"us 42\n"]
    assert [len(agent.executions(step)) for step in agent.get("/v1/jobs/etl")["steps"]] == [2] * 5
    days = [outputs("monthly-sum"), outputs("monthly-book")]
    assert days[0] == days[1] == sorted(set(days[0]))
    assert len(days[0]) == agent.get("/v1/jobs/monthly/backfill")["total"]

    assert nights("upgrade") == ["running"] * 2
    for each in agent.executions("upgrade"):
        agent.post(f"/v1/jobs/upgrade/executions/{each['id']}/kill", {})
    until(lambda: nights("upgrade") == ["failed"] * 2, 120, "the rollouts have ended")
    assert outputs("upgrade-finish") == [b"finished\n"] * 2


def unpack(archive: Path, folder: Path) -> None:
    subprocess.run(["tar", "-xzf", archive, "-C", folder], check=True)


def assert_complete(answers: dict[str, Any], get: Callable[[str], Any]) -> None:
    def read(path: str) -> Any:
        answer = get(f"/v1{path}")
        is_converted = path.endswith("/changes") and answer[0]["job"] and answer[0]["job"]["first_step"]
        return [each for each in answer if each["by"] != "upgrade"] if is_converted else answer

    changed = [line for path, then in answers.items() for line in changes(then, read(path), path)]
    assert not changed, "\n".join(changed)
    (waiting,) = get("/v1/triggers")
    assert (waiting["job_name"], waiting["at"]) == ("plain", "2036-01-01T00:00:00Z")


def changes(then: Any, now: Any, place: str) -> Iterator[str]:
    """Yield where today's answer lacks something the release stored. Newer runs and new fields are allowed."""
    match then, now:
        case dict(), dict():
            for name, value in then.items():
                if name not in now:
                    yield f"{place}.{name} is gone"
                elif name == "outage" and value is None:
                    continue  # one begins when a fire is missed
                elif name not in MOVING and not (name in COUNTING and now[name] >= value):
                    yield from changes(value, now[name], f"{place}.{name}")
        case list(), list() if any(isinstance(item, dict) and "id" in item for item in (*then, *now)):
            yield from changes({item["id"]: item for item in then}, {item["id"]: item for item in now}, place)
        case list(), list() if len(then) == len(now):
            for number, (old, new) in enumerate(zip(then, now, strict=True)):
                yield from changes(old, new, f"{place}[{number}]")
        case "failed", "missed" if place.endswith(".outage.problem"):
            pass  # the outage goes on, and its latest fire was missed
        case "1m", None if place.endswith(".catchup.window"):
            pass  # the former default was never stored
        case _:
            if then != now:
                yield f"{place}: {then!r} became {now!r}"
