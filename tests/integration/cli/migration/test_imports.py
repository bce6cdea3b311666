"""`dkron import` of data from real Dkrons into a real server."""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest

from dkronpy.client import Client
from dkronpy.features.migration.importer.dump import dump_from_documents
from dkronpy.features.migration.importer.plan import execute_import, plan_import
from dkronpy.features.migration.sources.dkron.importer import convert_dump
from tests.integration.cli.conftest import Dkron
from tests.integration.features.migration.test_stores import fill_redis
from tests.support.migration.dkron_data import (
    BOLTDB,
    EXECUTORS,
    V1,
    V4_EXECUTIONS,
    V4_JOBS,
    same_execution,
    same_job,
    unpack_data_dir,
)
from tests.support.outside.fake_api import problem, serving
from tests.support.processes import HOST, Agent
from tests.support.storage.redis import Redis
from tests.support.waiting import until


@pytest.fixture
def agent(tmp_path: Path) -> Iterator[Agent]:
    agent = Agent(tmp_path)
    try:
        yield agent.start()
    finally:
        agent.clean_up()


@pytest.fixture
def dkron(agent: Agent) -> Dkron:
    """Run commands against the agent, which is paused."""
    dkron = Dkron(agent)
    dkron("pause", "taking over")
    return dkron


def jobs(agent: Agent) -> dict[str, Any]:
    return {job["name"]: job for job in agent.get("/v1/jobs")}


def executions(agent: Agent, job: str) -> list[Any]:
    """Return the executions in the order in which they were due."""
    found = agent.get(f"/v1/jobs/{job}/executions")
    return sorted((e for e in found if e["attempt"]), key=lambda e: (e["group"], e["attempt"]))


def same_as(agent: Agent, dkrons_jobs: list[Any], dkrons_executions: dict[str, list[Any]]) -> None:
    """Check that the server has exactly these jobs and executions."""
    here = jobs(agent)
    assert here.keys() == {job["name"] for job in dkrons_jobs}
    for job in dkrons_jobs:
        same_job(job, here[job["name"]])
    for name, expected in dkrons_executions.items():
        expected.sort(key=lambda e: (e["group"], e["attempt"]))
        for execution, found in zip(expected, executions(agent, name), strict=True):
            same_execution(execution, found)


def test_an_import_notices_that_only_a_hidden_password_differs(dkron: Dkron, tmp_path: Path) -> None:
    def imported(password: str) -> str:
        config = {"url": "nats://broker:4222", "subject": "a", "password": password}
        job = {"name": "a", "schedule": "@daily", "executor": "nats", "executor_config": config}
        (tmp_path / "jobs.json").write_text(json.dumps([job]))
        return dkron.json("import", "dkron", str(tmp_path / "jobs.json"), "--replace")[0]["action"]

    assert [*map(imported, ("first", "first", "second"))] == ["created", "unchanged", "changed"]


def test_an_import_names_the_jobs_whose_tags_no_node_has(dkron: Dkron, tmp_path: Path) -> None:
    tags = {"expect": "3:1", "dc": "dc1", "port": "1", "region": "mars"}
    common = {"displayname": "", "schedule": "@manually", "executor": "shell", "executor_config": {"command": "true"}}
    (tmp_path / "jobs.json").write_text(json.dumps([{"name": key, "tags": {key: tags[key]}, **common} for key in tags]))
    planned = dkron.json("import", "dkron", str(tmp_path / "jobs.json"), "--dry-run")
    lacking = [job["name"] for job in planned if any(change["kind"] == "missing" for change in job["changes"])]
    assert lacking == ["port", "region"]


def test_imports_the_database_of_dkron_1(agent: Agent, dkron: Dkron) -> None:
    planned = dkron.json("import", "boltdb", str(BOLTDB), "--dry-run")
    assert {job["action"] for job in planned} == {"created"}
    assert sum(job["executions"] for job in planned) == 67
    assert jobs(agent) == {}
    taken = dkron.json("import", "boltdb", str(BOLTDB))
    # Only fires that a server counts from its start can differ.
    for job in taken:
        if not job["schedule"].startswith("@every"):
            assert job["source_fires"] == job["fires"]
            lacks_nodes = job["name"] == "nightly-report"
            assert [change["kind"] for change in job["changes"]] == (["missing"] if lacks_nodes else [])
        else:
            assert [change["kind"] for change in job["changes"]] == ["every"]
    assert len(next(job for job in taken if job["name"] == "weekdays")["fires"]) == 3
    same_as(agent, V1["jobs"], V1["executions"])
    again = dkron.json("import", "boltdb", str(BOLTDB))
    assert {job["action"] for job in again} == {"unchanged"}
    same_as(agent, V1["jobs"], V1["executions"])


def test_imports_a_backup_of_dkron_4(agent: Agent, dkron: Dkron) -> None:
    dkron("import", "dkron", str(V4_JOBS), "--executions", str(V4_EXECUTIONS))
    same_as(agent, json.loads(V4_JOBS.read_text()), json.loads(V4_EXECUTIONS.read_text()))


def test_imports_the_data_directory_of_dkron_4(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    folder, answers = unpack_data_dir("4.0.9", "snapshot", tmp_path)
    assert {job["action"] for job in dkron.json("import", "dkron", str(folder))} == {"created"}
    counted = ("success_count", "error_count", "last_success", "last_error", "status", "parent_job", "disabled")
    assert {name: [job[key] for key in counted] for name, job in jobs(agent).items()} == {
        job["name"]: [job[key] for key in counted] for job in answers["jobs"]
    }
    for name in ("report", "flaky", "binary", "busy"):
        for expected, execution in zip(answers["executions"][name][::-1], executions(agent, name), strict=True):
            same_execution(expected, execution)
    assert [execution["state"] for execution in executions(agent, "slow")] == ["lost"]
    assert {job["action"] for job in dkron.json("import", "dkron", str(folder / "raft"))} == {"unchanged"}
    assert "no data" in dkron("import", "dkron", str(tmp_path), code=2)
    assert "has its own executions" in dkron("import", "dkron", str(folder), "--executions", "runs.json", code=2)


def test_imports_from_a_running_dkron_1(agent: Agent, dkron: Dkron) -> None:
    with serving() as old:
        old.on("GET", "/v1/jobs", V1["jobs"])
        for name, listed in V1["executions"].items():
            # For a job without executions, Dkron returns those of others, or null.
            old.on("GET", f"/v1/jobs/{quote(name)}/executions", listed or json.loads("null"))
        dkron("import", "dkron", old.url)
        assert not [request for request in old.requests if request.method != "GET"]
        assert [request.query for request in old.requests[1:]] == [{"skipped": "true"}] * len(V1["jobs"])
        assert not any("authorization" in map(str.lower, request.headers) for request in old.requests)
    same_as(agent, V1["jobs"], V1["executions"])


def test_takes_the_jobs_of_another_dkronpy_server_as_they_are(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    other = Agent(tmp_path / "other")
    try:
        other.start()
        for server in (other, agent):
            server.call("PUT", "/v1/calendars/company", {"days": ["2030-12-25"]})
        other.job("load", "echo loaded; exit 3", schedule="30 2 * * 1-5", calendars=["company"], wait_for_target="10m")
        other.job("index", "true", schedule="", parent_job="load", catchup={"window": "3h", "policy": "latest"})
        parents = [{"job": "load", "on": "completion"}, {"job": "index"}]
        other.job("a-report", "true", schedule="", depends_on={"parents": parents, "require": "any"}, priority=4)
        times = [{"schedule": "0 9 * * *", "env": {"A": "1"}}, {"schedule": "0 17 * * *"}]
        other.job("twice", "true", schedule="", schedules=times, notify={"on": ["unusual"]}, retry={"on": "any"})
        other.ended("load", other.run("load"))
        until(lambda: jobs(other)["a-report"]["success_count"], 60, "the dependent job")
        url = f"http://{HOST}:{other.port}"
        taken = {job["name"]: job for job in dkron.json("import", "dkron", url)}
        assert {job["action"] for job in taken.values()} == {"created"}
        assert {name: [change["kind"] for change in job["changes"]] for name, job in taken.items()} == {
            "load": [], "index": [], "a-report": [], "twice": []
        }  # fmt: skip
        new = ("created_at", "updated_at", "next", "blocked_by", "outage")  # an import brings no outage along
        there, here = (
            {name: {key: value for key, value in job.items() if key not in new} for name, job in jobs(server).items()}
            for server in (other, agent)
        )
        assert here == there
        (run,) = executions(agent, "load")
        assert (run["state"], run["exit_code"], run["output"]) == ("failed", 3, "loaded\n")
        assert {job["action"] for job in dkron.json("import", "dkron", url)} == {"unchanged"}
    finally:
        other.clean_up()


def test_a_file_of_executions_is_not_silently_ignored(dkron: Dkron) -> None:
    with serving() as old:
        old.on("GET", "/v1/jobs", [])
        process = dkron.start("import", "dkron", old.url, "--executions", "runs.json")
        _, errors = process.communicate(timeout=60)
    assert (process.returncode > 0, "--executions needs a file" in errors) == (True, True)


@pytest.mark.parametrize("ephemeral", [True, False])
def test_an_import_outlasts_a_job_that_is_deleted_meanwhile(agent: Agent, ephemeral: bool) -> None:
    common = {"schedule": "@manually", "executor": "shell", "executor_config": {"command": "true"}}
    run = {"group": 1, "started_at": "2020-01-01T00:00:00Z", "finished_at": "2020-01-01T00:00:01Z", "node_name": "n"}
    dump = dump_from_documents(
        [{"name": name, "ephemeral": ephemeral, **common} for name in "abc"],
        [{"job_name": name, **run} for name in "abc"],
    )
    with Client(f"http://{HOST}:{agent.port}") as client:

        def remove(done: int, _total: int) -> None:
            if done == 1:
                (client.run_job if ephemeral else client.delete_job)("b")
                until(lambda: "b" not in jobs(agent), 60, "it is deleted")

        plans = plan_import(client, convert_dump(dump, now=0), {}, replace=False, now=0)
        execute_import(client, plans, remove)
    assert [(plan.execution_count, bool(plan.problem)) for plan in plans] == [
        (1, False),
        (0, not ephemeral),
        (1, False),
    ]
    assert len(executions(agent, "c")) == 1


def test_a_source_that_requires_a_token(dkron: Dkron) -> None:
    with serving() as old:
        old.on("GET", "/v1/jobs", problem(401, "a token is needed"))
        assert f"set DKRON_SOURCE_TOKENS={old.url}=TOKEN" in dkron("import", "dkron", old.url, code=2)


def test_shadows_from_a_file_can_only_be_compared_with_files(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    file = tmp_path / "jobs.json"
    file.write_text(json.dumps([V1["jobs"][1] | {"name": "filed", "parent_job": "", "schedule": "@daily"}]))
    dkron("import", "dkron", str(file), "--shadow")
    until(lambda: agent.get("/v1/jobs/filed/comparison")["status"] == "unwatched", 120, "the leader has looked")
    assert "use dkron compare --log" in agent.get("/v1/jobs/filed/comparison")["summary"]


def test_imports_the_redis_keys_of_dkron_1(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    folder = tmp_path / "redis"
    folder.mkdir()
    with Redis(folder) as redis:
        fill_redis(redis)
        dkron("import", "redis", redis.address)
    same_as(agent, V1["jobs"], V1["executions"])


def test_imported_five_field_schedules_fire_at_the_same_times(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    job = {**V1["jobs"][1], "name": "old-five", "schedule": "30 */15 9 * *", "tags": {"role": "web|db"}}
    file = tmp_path / "jobs.json"
    file.write_text(json.dumps([job]))
    (taken,) = dkron.json("import", "dkron", str(file))
    assert taken["schedule"] == "30 */15 9 * * *"
    assert len(taken["fires"]) == 3
    assert taken["source_fires"] == taken["fires"]
    assert [change["kind"] for change in taken["changes"]] == ["five_fields", "pattern", "missing"]
    told = dkron("import", "dkron", str(file), "--format", "pretty")
    assert "begins with seconds" in told
    assert "Dkron and here" in told


def test_existing_jobs_are_only_replaced_on_request(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    first = V1["jobs"][1]
    file = tmp_path / "jobs.json"
    file.write_text(json.dumps([first]))
    dkron("import", "dkron", str(file))
    file.write_text(json.dumps([{**first, "owner": "somebody else"}]))
    (kept,) = json.loads(dkron("import", "dkron", str(file), "--format", "json", code=1))
    assert kept["action"] == "kept"
    assert jobs(agent)["backup-db"]["owner"] == "Platform Team"
    (changed,) = dkron.json("import", "dkron", str(file), "--replace")
    assert changed["action"] == "changed"
    assert jobs(agent)["backup-db"]["owner"] == "somebody else"


def test_counters_are_imported_again(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    """While people move, Dkron still runs its jobs. The larger counts and the later times win."""
    first, later = V1["jobs"][1], "2031-01-01T00:00:00Z"
    file = tmp_path / "jobs.json"

    def take(**counters: Any) -> None:
        file.write_text(json.dumps([{**first, **counters}]))
        dkron("import", "dkron", str(file))

    def held() -> tuple[object, ...]:
        job = jobs(agent)[first["name"]]
        return job["success_count"], job["error_count"], job["last_success"]

    take(success_count=5, error_count=1)
    take(success_count=7, error_count=0, last_success=later)
    assert held() == (7, 1, later)
    changes = len(agent.get(f"/v1/jobs/{first['name']}/changes"))
    take(success_count=6)
    assert held() == (7, 1, later)
    assert len(agent.get(f"/v1/jobs/{first['name']}/changes")) == changes


def test_jobs_that_cannot_be_imported_are_reported(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    good, child = V1["jobs"][4], V1["jobs"][0]
    unknown = {**good, "name": "on-jcl", "executor": "jcl"}
    below = {**child, "name": "below", "parent_job": "on-jcl"}
    file = tmp_path / "jobs.json"
    file.write_text(json.dumps([below, child, unknown, good]))
    taken = json.loads(dkron("import", "dkron", str(file), "--format", "json", code=1))
    assert {job["name"]: job["action"] for job in taken} == {
        "job1": "created",
        "after-job1": "created",
        "below": "refused",
        "on-jcl": "refused",
    }
    problems = {job["name"]: job["problem"] for job in taken}
    assert re.match(r"executor: .*'jcl'.*install", problems["on-jcl"])
    assert "'on-jcl' can't be imported" in problems["below"]
    assert jobs(agent).keys() == {"job1", "after-job1"}


def test_jobs_keep_dkrons_executors(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    first = json.loads(V4_JOBS.read_text())[0]
    written = [
        {**first, "name": name, "executor": name, "executor_config": config} for name, config in EXECUTORS.items()
    ]
    file = tmp_path / "jobs.json"
    file.write_text(json.dumps(written))
    dkron("import", "dkron", str(file))
    hidden = re.sub(r'([Pp]assword": ")[^"]+', r"\1{{secret: (hidden)}}", json.dumps(written))
    same_as(agent, json.loads(hidden), {})
    assert {job["action"] for job in dkron.json("import", "dkron", str(file))} == {"unchanged"}


def test_a_damaged_file_changes_nothing(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    data = BOLTDB.read_bytes()
    page = data.index(b"dkron/executions/ping") // 4096 * 4096
    for name, content, told in [
        ("short", data[: len(data) // 2], "the file is truncated"),
        ("torn", data[:page] + bytes(512) + data[page + 512 :], "is damaged"),
        ("other", b"other format 3\0" + bytes(8000), "not a BoltDB file"),
        ("missing", None, "No such file"),
    ]:
        file = tmp_path / name
        if content is not None:
            file.write_bytes(content)
        error = dkron("import", "boltdb", str(file), code=2)
        assert told in error
        assert str(file) in error
    assert jobs(agent) == {}
    told = dkron("import", "boltdb", str(BOLTDB), "--keyspace", "cron", code=2)
    assert re.search(r"no jobs.*'cron'", told)
    assert "the file has: dkron" in told


CRONTAB = """\
MAILTO=ops@example.com
30 2 * * 1-5 root /opt/backup.sh --all
@reboot root /opt/warm-up
*/5 * * * nobody half a line
"""
TIMER = "[Timer]\nOnCalendar=Mon *-*~7/1 03:00 UTC\nPersistent=true\n"
CRON_JOB = """\
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: "0 */2 * * *"
  timeZone: Europe/Berlin
  jobTemplate:
    spec:
      template:
        spec:
          containers: [{name: main, image: shop, command: [/opt/report]}]
"""


def test_imports_from_cron_systemd_kubernetes_and_nrpe(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    """A real server accepts each job as planned, its fires match the source, and importing again changes nothing."""
    (tmp_path / "crontab").write_text(CRONTAB)
    (tmp_path / "dump.timer").write_text(TIMER)
    (tmp_path / "dump.service").write_text("[Service]\nExecStart=/bin/true\n")
    (tmp_path / "cronjob.yml").write_text(CRON_JOB)
    (tmp_path / "nrpe.cfg").write_text("command[check_load]=/bin/echo OK\n")
    sources = {
        "crontab": ("--system", str(tmp_path / "crontab")),
        "systemd": (str(tmp_path / "dump.timer"),),
        "kubernetes": (str(tmp_path / "cronjob.yml"),),
        "nrpe": (str(tmp_path / "nrpe.cfg"),),
    }
    for kind, arguments in sources.items():
        for action in ("created", "unchanged") if kind == "systemd" else ("created",):
            given = (*arguments, "--tag", "dkron_server=true:1")
            found = json.loads(dkron("import", kind, *given, "--format", "json", code=int(kind == "crontab")))
            assert {job["action"] for job in found if not job["problem"]} == {action}
            for job in found:
                if job["schedule"] and job["schedule"] != "@manually" and kind != "nrpe":
                    assert job["source_fires"] == job["fires"]
                    assert len(job["fires"]) == 3
    here = jobs(agent)
    assert set(here) == {"backup", "warm-up", "dump", "report", "check_load"}
    assert (here["backup"]["owner_email"], here["backup"]["notify"]["to"]) == ("ops@example.com", ["owner"])
    assert all(job["tags"] == {"dkron_server": "true:1"} for job in here.values())
    told = dkron("import", "crontab", "--system", str(tmp_path / "crontab"), "--format", "pretty", code=1)
    assert "kept      backup" in told
    assert re.search(r"! all jobs: .*ops@example\.com", told)
    assert "cron and here" in told
    assert re.search(r"one machine.*any one node", told)


def test_cron_jobs_can_stay_in_the_cluster(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    (tmp_path / "cronjob.yml").write_text(CRON_JOB)
    command = ("import", "kubernetes", str(tmp_path / "cronjob.yml"), "--tag", "dkron_server=true:1")
    dkron(*command)
    assert "kept" in dkron(*command, "--runtime=kubernetes", code=1)
    dkron(*command, "--runtime=kubernetes", "--replace")
    assert "unchanged" in dkron(*command, "--runtime=kubernetes")
    job = jobs(agent)["report"]
    assert job["executor"] == "kubernetes"
    assert "containers" in job["executor_config"]["template"]


def test_importing_again_keeps_who_is_told(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    tab = tmp_path / "crontab"
    tab.write_text("MAILTO=ops@example.com\n0 1 * * * dump\n")
    command = ("import", "crontab", str(tab), "--tag", "dkron_server=true:1")
    dkron(*command)
    agent.change("dump", owner_email="me@example.com", notify={"on": ["failure"]})
    assert "unchanged" in dkron(*command)
    tab.write_text("MAILTO=ops@example.com\n0 2 * * * dump\n")
    assert "changed" in dkron(*command, "--replace")
    job = jobs(agent)["dump"]
    assert (job["schedule"], job["owner_email"], job["notify"]["on"]) == ("0 2 * * *", "me@example.com", ["failure"])


def test_prints_a_crontab_with_recorded_commands(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    """Bytes that are not UTF-8 stay, and nothing is imported."""
    tab = tmp_path / "crontab"
    tab.write_bytes(b"# f\xfcr Anna\n0 1 * * * dump\n")
    done = subprocess.run(
        [sys.executable, "-P", "-m", "dkronpy", "import", "crontab", "--record", "-"],
        input=tab.read_bytes(),
        env={**os.environ, "DKRON_API_URL": "https://cron.example.com:8080", "DKRON_API_CA_FILE": "/etc/ca.pem"},
        capture_output=True,
        check=True,
    )
    start, _, end = done.stdout.partition(b"dkron")
    assert start.startswith(b"# f\xfcr Anna\n0 1 * * * /")
    assert end.endswith(
        b" --api https://cron.example.com:8080 --ca-file /etc/ca.pem --schedule '0 1 * * *' dump -- dump\n"
    )
    assert jobs(agent) == {}


def test_import_and_status_name_the_jobs_whose_owners_get_no_mail(dkron: Dkron, tmp_path: Path) -> None:
    crontab = tmp_path / "crontab"
    crontab.write_text("MAILTO=ops@example.com\n0 0 1 1 * /opt/invoices\n")

    def missing(*options: str) -> list[str]:
        (row,) = dkron.json("import", "crontab", str(crontab), *options)
        return [change["text"].partition(",")[0] for change in row["changes"] if change["kind"] == "missing"]

    assert missing("--dry-run") == missing() == ["there is no mail server"]
    assert re.search(r"job invoices: .*mail server", dkron("status"))
    dkron("channel", "set", "mail", "--mail", "ops@example.com", "--host", HOST)
    assert "invoices" not in dkron("status")
    dkron("job", "delete", "invoices")
    assert missing() == []
