"""Records what this checkout stores in `tests/data/released/VERSION`.

docs/develop/contributing.md says when to run it. It starts servers on loopback, and needs etcd. If the release stores a
new kind of record, first make this script create one.

data.tar.gz, backup.file   the data directory of a single server, and its backup, with backup.file.key
cluster.tar.gz             the data directories after that server has grown to three, which run etcd themselves
answers.json               what the API says about that data
"""

import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from dkronpy import __version__
from dkronpy.core.model.runs.execution import ExecutionState
from tests.support import forked
from tests.support.processes import Agent, etcds, runners
from tests.support.programs import SYSTEM
from tests.support.released.releases import FIRST_SERVER, FOLDER, recorded_cluster
from tests.support.waiting import until

_CLOSED_PORT = "http://127.0.0.1:19000"
_ONE_SERVER = {"dkron_server": "true:1"}
_RECORDS = {
    "/groups/db": {"max": 2},
    "/calendars/company": {
        "timezone": "Europe/Berlin",
        "days": ["12-25", "2026-12-27..2026-12-31"],
        "holidays": ["DE-BY"],
    },
    "/settings": {"env": {"SITE": "berlin"}},
    "/secrets/db": {"value": "hunter2"},
    "/channels/ops": {"webhook": {"url": f"{_CLOSED_PORT}/hook"}, "default": True, "limit": 5},
    "/roles/team-a": {"level": "editor", "jobs": ["team-a-*"], "users": ["nobody"]},
}
_CHAINS = """
- name: etl
  schedule: "0 2 1 * *"
  concurrency: queue
  parameters: [{name: REGION, default: eu}]
  steps:
    - {name: extract, command: 'echo rows=42 >> "$RETURN_DATA_FILE"; echo "$REGION" > "$RETURN_FILES_DIR/region"'}
    - {name: count, command: echo counted}
    - {name: load, depends_on: extract, approval: admin, command: 'echo "$REGION $PARENT_DATA_ROWS"'}
    - {name: join, depends_on: [count, load], command: 'echo "$REGION $PARENT_EXTRACT_DATA_ROWS"'}
    - {name: clean-up, on: always, command: echo cleaned}
- name: monthly
  schedule: "0 3 1 * *"
  steps:
    - {name: sum, command: echo "$SCHEDULE_DATE"}
    - {name: book, approval: admin, command: echo "$SCHEDULE_DATE"}
- name: upgrade
  steps:
    - {name: prepare, command: echo prepared}
    - {name: install, command: exit 1, rollout: {at_once: 1}, retries: 1, retry: {initial: 720h}}
    - {name: finish, on: always, command: echo finished}
"""
_LISTS = ("/jobs", "/groups", "/calendars", "/settings", "/roles", "/channels", "/secrets", "/silences")
_WAITING = ("/approvals", "/deleted-jobs")


def main() -> None:
    os.environ["PATH"] = f"{SYSTEM / 'bin'}{os.pathsep}{os.environ['PATH']}"
    with tempfile.TemporaryDirectory() as temporary:
        work = Path(temporary)
        release = work / __version__
        release.mkdir()
        data = _record_server(work / "single", release)
        _record_cluster(work / "cluster", data, release)
        shutil.copytree(release, FOLDER / __version__)


def _record_server(folder: Path, release: Path) -> Path:
    """Fill a single server and record it. Return its data directory."""
    agent = Agent(folder, [f"--node-name={FIRST_SERVER}"])
    try:
        agent.start()
        _create(agent)
        _use(agent)
        _leave_chains_open(agent, folder / "chains.yml")
        names = sorted(job["name"] for job in agent.get("/v1/jobs"))
        paths = [*_LISTS, *(f"/jobs/{name}/{part}" for part in ("executions", "changes") for name in names)]
        paths += [*_WAITING, f"/jobs/export/executions/{agent.executions('export')[0]['id']}/files"]
        answers = {path: agent.get(f"/v1{path}") for path in paths}
        (release / "answers.json").write_text(json.dumps(answers, indent=1, ensure_ascii=False) + "\n")
        forked.dkron("backup", str(release / "backup.file"), f"--data-dir={agent.data}")
        assert agent.terminate() == 0, agent.logged()
        _pack(release / "data.tar.gz", folder, [agent.data])
    finally:
        agent.clean_up()
    return agent.data


def _create(agent: Agent) -> None:
    """Create a record of each kind, and jobs with many different fields."""
    for path, record in _RECORDS.items():
        answer = agent.call("PUT", f"/v1{path}", record)
        assert answer.status < 300, answer.body
    binary = r"echo héllo; printf '\001\377 bytes'"
    agent.job("plain", binary, schedule="0 30 2 * * *", timezone="Europe/Berlin", owner="Ärzte & Co", tags=_ONE_SERVER)
    agent.job("fails", "echo no >&2; exit 3", schedule="@every 1h", retries=1, retry={"initial": "1s"})
    agent.job("parent", "echo parent")
    agent.job("child", "echo child", schedule="", parent_job="parent")
    agent.job("hashed", "true", schedule="H H * * *", concurrency="queue_one", concurrency_groups=["db"], priority=5)
    agent.job("both", "echo both", schedule="", depends_on={"parents": ["parent", "plain"], "require": "any"})
    weekend = {"schedule": "0 22 * * FRI", "duration": "8h"}
    last_friday = "RRULE:FREQ=MONTHLY;BYDAY=-1FR;BYHOUR=18"
    agent.job("rule", "true", schedule=last_friday, calendars=["company"], blackouts=[weekend])
    saturday = {"schedule": "0 12 * * SAT", "timezone": "America/New_York", "env": {"REGION": "us"}}
    catchup = {"window": "1h", "policy": "latest"}
    agent.job("several", "true", schedule="0 9 * * MON-FRI", schedules=[saturday], catchup=catchup)
    day = {"name": "DAY", "type": "integer", "default": 1}
    nagios = {"exit_codes": "nagios"}
    agent.job("check", "echo 'OK | load=0.5;1;2'", schedule="@every 1h", parameters=[day], config=nagios)
    agent.job("off", "true", schedule="@every 1m", disabled=True, metadata={"team": "ops"}, retention={"count": 5})
    notify = {"to": ["ops"], "on": ["failure"], "level": "urgent", "after": 3}
    agent.job("team-a-noted", "true", schedule="0 4 * * *", notes="call **Ada**", grace="10m", notify=notify)
    agent.job("watched", "echo never", schedule="0 6 * * *", shadow=True)
    agent.job("export", 'echo 4711 > "$RETURN_FILES_DIR/sum"')
    agent.job("pay", 'cat "$PARENT_FILES_DIR/sum"', schedule="", parent_job="export", approval="admin", same_node=True)
    agent.job("patch", "true", rollout={"at_once": "25%", "stop_after": 1})
    agent.job("deleted", "true")
    request = {"method": "GET", "url": f"http://127.0.0.1:{agent.port}/liveness", "expectCode": "200"}
    for job in (
        {"name": "web", "schedule": "@manually", "executor": "http", "executor_config": request},
        {"name": "outside", "schedule": "0 5 * * *", "executor": "external", "grace": "1h"},
    ):
        agent.post("/v1/jobs", job, status=201)


def _use(agent: Agent) -> None:
    """Leave runs, a silence, a waiting trigger, an open approval, a change, a rename and a deleted job behind."""
    for name in ("plain", "fails", "parent", "hashed", "check", "web", "export"):
        agent.run(name)
    counts = {"plain": 1, "fails": 2, "parent": 1, "child": 1, "both": 1, "hashed": 1, "check": 1, "web": 1}

    def ended(name: str) -> list[Any]:
        return [execution for execution in agent.executions(name) if ExecutionState(execution["state"]).is_final]

    for name, count in counts.items():
        until(lambda name=name, count=count: len(ended(name)) >= count, 120, f"{name} has run")
    until(lambda: agent.get("/v1/approvals"), 120, "a step waits for approval")
    assert agent.call("DELETE", "/v1/jobs/deleted").status == 200
    api = f"--api=http://127.0.0.1:{agent.port}"
    forked.dkron("job", "silence", "off", "--until=2036-01-01T00:00:00Z", "--reason=rebuilding", api)
    forked.dkron("job", "trigger", "plain", "--at=2036-01-01T00:00:00Z", "--env=K=V", api)
    agent.change("several", owner="changed")
    agent.post("/v1/jobs/hashed/rename", {"name": "renamed"})
    until(lambda: b"\ndkron_groups_in_store 1" in agent.call("GET", "/metrics").body, 120, "only that step is left")


def _leave_chains_open(agent: Agent, file: Path) -> None:
    """Leave runs of chains behind: one that waits for approval with half a join, one that is queued behind it, those
    of a backfill, one whose rollout waits for a retry, and one that waits for that rollout's slot."""

    def states(name: str) -> list[str]:
        return sorted(execution["state"] for execution in agent.executions(name))

    api = f"--api=http://127.0.0.1:{agent.port}"
    file.write_text(_CHAINS)
    forked.dkron("apply", str(file), api)
    for region in ("us", "asia"):
        forked.dkron("job", "run", "etl", f"--param=REGION={region}", api)
        forked.dkron("job", "run", "upgrade", api)
    forked.dkron("job", "backfill", "monthly", "--from=130d", api)
    expected = {
        "etl-extract": ["queued", "success"],
        "etl-count": ["success"],
        "etl-load": ["queued"],
        "monthly-book": ["queued", "queued"],
        "upgrade-install": ["failed", "queued", "queued"],
    }
    until(lambda: {name: states(name) for name in expected} == expected, 120, "the chains wait")


def _record_cluster(folder: Path, data: Path, release: Path) -> None:
    with recorded_cluster(folder) as cluster:
        first = cluster.servers[0]
        shutil.copytree(data, first.data, ignore=shutil.ignore_patterns("*.sock"))
        first.start([])
        cluster.wait_for_leader()
        cluster.start()
        for server in cluster.servers:
            until(lambda server=server: list(server.executions("job=plain")), 120, f"{server.name} has the history")
        for server in cluster.servers:
            server.stop()
        _pack(release / "cluster.tar.gz", folder, [server.data for server in cluster.servers])


def _pack(archive: Path, folder: Path, directories: list[Path]) -> None:
    """Archive data directories once nothing writes to them. Logs are left out, because they may name this machine, and
    so is the copy of the etcd program."""
    until(lambda: not any(runners(data / "spool") or etcds(data) for data in directories), 120, "all has stopped")
    for log in folder.rglob("*.wal"):  # etcd reserves 64 MB for each, and nearly all of that is zeros
        subprocess.run(["cp", "--sparse=always", log, folder / "sparse"], check=True)
        (folder / "sparse").replace(log)
    options = [
        "--sparse",
        "--owner=0",
        "--group=0",
        "--exclude=*.log",
        "--exclude=etcd/bin",
        "--warning=no-file-ignored",
    ]
    names = [data.relative_to(folder) for data in directories]
    subprocess.run(["tar", "-czf", archive, *options, *names], cwd=folder, check=True)


if __name__ == "__main__":
    main()
