"""Shadows on a real server, from the command line."""

import dataclasses
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from dkronpy.client import Client
from dkronpy.features.migration.importer.changes import ChangeKind
from dkronpy.features.migration.importer.imported_job import ImportedJob
from dkronpy.features.migration.importer.plan import ImportPlan, execute_import, plan_import
from dkronpy.features.migration.importer.shadows import ShadowAssigner
from dkronpy.features.migration.model.migration import Counterpart, OldScheduler
from tests.integration.cli.conftest import Dkron
from tests.support.processes import HOST, Agent
from tests.support.waiting import until

COUNTERPART = Counterpart(OldScheduler.CRON, "true", schedule="@yearly")


@pytest.fixture(scope="module")
def agent(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Agent]:
    agent = Agent(tmp_path_factory.mktemp("agent"))
    try:
        yield agent.start()
    finally:
        agent.clean_up()


@pytest.fixture
def dkron(agent: Agent) -> Dkron:
    return Dkron(agent)


@pytest.fixture
def client(agent: Agent) -> Iterator[Client]:
    with Client(f"http://{HOST}:{agent.port}") as client:
        yield client


def test_a_job_begins_as_a_shadow_and_runs_later(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    ran = tmp_path / "ran"
    created = dkron("job", "create", "tick", "--schedule", "@every 1s", "--command", f"touch {ran}", "--shadow")
    assert re.match(r"Created job tick .*shadow.*would run", created)
    until(lambda: len(agent.executions("tick")) >= 2, 60, "two fires are recorded")
    assert re.search(r"shadow: .*node1", dkron("execution", "list", "--job", "tick", "--format", "pretty"))
    assert "tick" in [job["name"] for job in dkron.json("job", "list", "--shadow", "true")]
    assert "shadow" in dkron("job", "run", "tick", code=1)
    assert re.match(r"OK - tick: .*shadow", dkron("check", "tick"))
    metrics = agent.call("GET", "/metrics").body.decode()
    assert 'job_name="tick"' not in metrics
    assert 'reason="shadow"' not in metrics
    assert not ran.exists()

    dkron("job", "shadow", "tick", "--off")
    until(ran.exists, 60, "the job runs")
    assert 'job_name="tick"' in agent.call("GET", "/metrics").body.decode()
    dkron("job", "delete", "tick")


def test_importing_again_changes_no_side(agent: Agent, dkron: Dkron, tmp_path: Path) -> None:
    source = tmp_path / "jobs.json"

    def imported(names: list[str], owner: str, *options: str) -> dict[str, tuple[str, bool]]:
        shell = {"schedule": "@yearly", "executor": "shell", "executor_config": {"command": "true"}}
        source.write_text(json.dumps([{"name": name, "owner": owner, **shell} for name in names]))
        rows = dkron.json("import", "dkron", str(source), *options)
        assert all(row["shadow"] == agent.get(f"/v1/jobs/{row['name']}")["shadow"] for row in rows)
        return {row["name"]: (row["action"], row["shadow"]) for row in rows}

    assert imported(["a"], "x") == {"a": ("created", False)}
    assert imported(["a", "b"], "x", "--shadow") == {"a": ("unchanged", False), "b": ("created", True)}
    assert imported(["a", "b"], "x") == {"a": ("unchanged", False), "b": ("unchanged", True)}
    assert imported(["a", "b"], "y", "--replace") == {"a": ("changed", False), "b": ("changed", True)}
    assert imported(["a", "b"], "z", "--replace", "--shadow") == {"a": ("changed", False), "b": ("changed", True)}
    assert "add --shadow" in dkron("import", "dkron", str(source), "--old-node", "node1", code=2)


def mapped(name: str, **fields: Any) -> ImportedJob:
    document = {"name": name, "schedule": "@yearly", "executor": "shell", "executor_config": {"command": "true"}}
    return ImportedJob(name, {**document, **fields}, "cron", counterpart=COUNTERPART)


def planned(client: Client, job: ImportedJob, *, shadow: bool = True, replace: bool = False) -> ImportPlan:
    stored = {shown["name"]: shown for shown in client.jobs()}
    sides = ShadowAssigner(client, stored, shadow=shadow, old_nodes=["web1", "web2"])
    return plan_import(client, [sides.assign(job)], stored, replace=replace, now=0)[0]


def write(client: Client, plan: ImportPlan) -> ImportPlan:
    execute_import(client, [plan], lambda _done, _total: None)
    return plan


def take(client: Client, name: str) -> None:
    client.take_over(name, by_hand=True)
    client.finish_switch(name)


def moving(client: Client) -> set[str]:
    return {job["name"] for job in client.jobs({"counterpart": "true"})}


def test_only_shadows_get_their_counterpart(client: Client) -> None:
    counterpart = write(client, planned(client, mapped("watched"))).job.counterpart
    assert counterpart is not None
    assert counterpart.nodes == ("web1", "web2")
    write(client, planned(client, mapped("live"), shadow=False))
    write(client, planned(client, mapped("live")))
    blind = write(client, planned(client, dataclasses.replace(mapped("blind"), counterpart=None)))
    assert [change.kind for change in blind.job.changes] == [ChangeKind.UNWATCHED]
    assert moving(client) & {"watched", "live", "blind"} == {"watched"}


def test_a_job_that_was_taken_is_disabled_only_at_the_source(client: Client) -> None:
    write(client, planned(client, mapped("taken")))
    stopped = mapped("taken", disabled=True)
    assert planned(client, stopped).differs == ["disabled"]
    take(client, "taken")
    assert planned(client, stopped).action == "unchanged"
    write(client, planned(client, mapped("taken", disabled=True, owner="ann"), replace=True))
    job = client.job("taken")
    assert (job["owner"], job["disabled"], job["shadow"], "taken" in moving(client)) == ("ann", False, False, True)


def test_a_new_shadow_of_a_job_that_a_cutover_has_disabled_is_enabled(client: Client) -> None:
    job = dataclasses.replace(mapped("again", disabled=True), was_cut_over=True)
    assert "dkron job enable again" in planned(client, job, shadow=False).job.changes[0].text
    assert "dkron give-back again" in write(client, planned(client, job)).job.changes[0].text
    assert (client.job("again")["shadow"], client.job("again")["disabled"]) == (True, False)
    assert planned(client, job).action == "unchanged"


def test_a_job_that_is_taken_during_an_import_stays_taken(client: Client) -> None:
    write(client, planned(client, mapped("raced")))
    plan = planned(client, mapped("raced", owner="ann"), replace=True)
    take(client, "raced")
    write(client, plan)
    assert (client.job("raced")["owner"], client.job("raced")["shadow"]) == ("ann", False)


def test_a_job_that_cron_still_runs_and_records_becomes_a_shadow(client: Client) -> None:
    client.put_job({"name": "recorded", "schedule": "@yearly", "executor": "external"})
    write(client, planned(client, mapped("recorded"), replace=True))
    assert (client.job("recorded")["executor"], client.job("recorded")["shadow"]) == ("shell", True)


def test_an_import_writes_each_chain_in_one_request(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    requests: list[list[str]] = []
    monkeypatch.setattr("dkronpy.features.migration.importer.plan.MAX_JOBS_PER_REQUEST", 2)
    monkeypatch.setattr(client, "restore", lambda jobs: requests.append([job["name"] for job in jobs]))
    parents = {"p": "", "q": "", "r": "", "s": "", "p1": "p", "r1": "r", "p2": "p1"}
    jobs = [dataclasses.replace(mapped(name, parent_job=parent), counterpart=None) for name, parent in parents.items()]
    execute_import(client, plan_import(client, jobs, {}, replace=False, now=0), lambda _done, _total: None)
    assert requests == [["p", "p1", "p2"], ["q", "r", "r1"], ["s"]]
