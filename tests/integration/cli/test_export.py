"""Exported files are unchanged on their own server, and create the same jobs on an empty one."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from jsonschema import Draft7Validator

from dkronpy.core.model.job import Job
from dkronpy.executors import found
from dkronpy.util.files.documents import parse_documents, parse_single_document
from tests.integration.cli.conftest import Dkron
from tests.integration.cli.test_against_a_server import running
from tests.support.processes import Agent

FIELDS = Job(name="").to_document().keys()
EVERYTHING = """
- {kind: settings, timezone: Asia/Tokyo, env: {A: 1}}
- {kind: group, name: "Data base", max: 2}
- {kind: role, name: finance, level: viewer}
- {kind: calendar, name: feasts, days: [12-24], blackouts: [{schedule: '@daily', duration: 1h}]}
- {kind: calendar, name: freeze, days: [12-31], all_jobs: true}
- {kind: channel, name: boss, mail: {to: b@example.com, host: localhost}}
- {kind: channel, name: ops, mail: {to: a@example.com, host: localhost}, escalate: {to: boss}}
- name: full
  displayname: Full
  timezone: Europe/Berlin
  schedule: H 2 * * *
  schedules: ['@weekly', {schedule: '@daily', timezone: UTC, env: {A: 1.10}}]
  spread: 5m
  calendars: feasts
  blackouts: [{start: 2040-01-01 00:00, end: 2040-01-02 00:00}]
  hash: dsari
  hash_id: Full Job
  owner: ann
  owner_email: ann@example.com
  disabled: true
  shadow: true
  tags: {role: "web:1"}
  metadata: {empty: ""}
  retries: 2
  retry: {factor: 1.5, on: any}
  processors: {log: {}, files: {forward: true}}
  concurrency: queue
  executor_config: {script: "#!/bin/sh\\n\\techo 🎉 \\n\\n", env: {A: 010, B: "a,b"}}
  ephemeral: true
  starts_at: 2020-01-01T00:00:00.123456789Z
  expires_at: 2050-01-01 00:00
  catchup: {window: 0s}
  queue_limit: 5
  concurrency_groups: [Data base]
  priority: -1
  rollout: {at_once: 25%, stop_after: 1}
  wait_for_target: 1m
  retention: {count: none, failed_count: 3, size: 1500000}
  notify: {to: ops, on: [], after: 3, escalate: {to: boss}}
  approval: {role: finance, timeout: 4h}
  grace: 0s
  expected: 1h
  parameters: [{name: P, default: ""}, {name: Q, type: number, default: 1.10, choices: [1.10, 2]}]
  notes: "# Title\\n\\n---\\n"
  intended: [no_node]
- {name: child, parent_job: full, same_node: true, script: date, notify: [], concurrency: ""}
- {name: last, depends_on: [child, {job: full, on: failure}], script: date}
"""
CHAIN = """
name: etl
steps: [{name: get, script: date, nothing_to_do: 3}, {name: tidy, script: date, on: always, undoes: get}]
"""
OPTIONS: dict[str, Any] = {
    "docker": {"image": "a", "command": ["echo", "1"]},
    "ecs": {"taskdefName": "a"},
    "external": {},
    "gcppubsub": {"project": "a", "topic": "b", "data": "YQ=="},
    "grpc": {"url": "localhost:1/a.B/C", "timeout": "30"},
    "http": {"method": "POST", "url": "http://localhost", "headers": {"A": "b"}, "body": '{"a":1.10,"b":null}'},
    "kafka": {"brokerAddress": ["localhost:1"], "topic": "a", "message": '{"a":[1,null,true]}'},
    "kubernetes": {"image": "a"},
    "nats": {"url": "nats://localhost", "subject": "a"},
    "rabbitmq": {"url": "amqp://localhost", "queue.name": "a", "message.body": "a", "message.delivery_mode": "2"},
    "shell": {"command": "true", "shell": "True", "env": '{"A": "spaced"}'},
    "sql": {"url": "sqlite:///a.db", "statement": "select 1;\nselect 2;"},
    "ssh": {"host": "localhost", "command": "date"},
}
TRAPS = (
    "no", "~", "null", "1e3", "010", "12:30", "2026-01-01", "<<", "=", "*a", "&a", "!a", "a: b", "a #b", "---", " a ",
    " a\nb", "a\r\nb", "\n", "\ta\n", "a\n\n", "a\x85b", "a\u2028b\n", "\xa0a", "\ufeffa", "\x1b[0m", "'\"\\",
)  # fmt: skip


@pytest.fixture
def agent(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Agent]:
    with running(tmp_path_factory.mktemp("agent")) as agent:
        yield agent


def create(agent: Agent, name: str, **fields: object) -> None:
    agent.post("/v1/jobs", {"name": name, "schedule": "@manually", **fields}, status=201)


def definitions(agent: Agent) -> list[dict[str, Any]]:
    return [{field: job[field] for field in FIELDS} for job in agent.get("/v1/jobs")]


def actions(dkron: Dkron, path: Path) -> set[str]:
    return {row["action"] for row in dkron.json("apply", str(path))}


def test_every_field_and_executor_makes_the_round_trip(agent: Agent, tmp_path: Path) -> None:
    dkron, file, folder = Dkron(agent), tmp_path / "all.yml", tmp_path / "jobs"
    for text in (EVERYTHING, CHAIN):
        file.write_text(text)
        dkron("apply", str(file))
    assert OPTIONS.keys() > {executor.name for executor in found.documented()}
    for executor, options in OPTIONS.items():
        create(agent, executor, executor=executor, executor_config=options)
    traps = {text: text for text in TRAPS}
    for name in ("null", "true", "007", "1e3", "-", "größe"):
        create(agent, name, script="date\r\n", metadata=traps)
    create(agent, "amended", executor="shell", executor_config={"command": "a", "shell": "?"}, metadata=traps)

    file.write_text(dkron("job", "export"))
    dkron("job", "export", "--dir", str(folder), "--with-related")

    jobs = [job for document in parse_documents(file.read_text()) for job in (document, *document.get("steps", ()))]
    assert {field for job in jobs for field in job} == FIELDS - {"chain", "first_step"}  # `steps` stands for these.
    assert actions(dkron, file) == actions(dkron, folder) == {"unchanged"}
    dkron("apply", "--check", str(folder))
    validator = Draft7Validator(json.loads((folder / ".dkron-schema.json").read_text()))
    exported = {path.stem: parse_single_document(path.read_text()) for path in folder.glob("*.yml")}
    validator.validate([*exported.values(), *agent.get("/v1/jobs")])
    assert exported["last"]["depends_on"] == ["child", {"job": "full", "on": "failure"}]
    assert exported["full"]["retry"] == {"factor": 1.5, "on": "any"}
    assert exported["docker"]["executor_config"] == OPTIONS["docker"]
    assert len(dkron.json("job", "export", "last", "--with-related")) == len(parse_single_document(EVERYTHING))
    (tmp_path / "empty").mkdir()
    with running(tmp_path / "empty") as empty:
        Dkron(empty)("apply", str(folder))
        expected = definitions(agent)
        # The file says that the job from Dkron's route is not strict, or it would become so.
        next(job for job in expected if job["name"] == "shell")["executor_config"]["strict"] = "false"
        next(job for job in expected if job["name"] == "ssh")["executor_config"]["strict"] = "false"
        assert definitions(empty) == expected


def test_jobs_that_cannot_be_created_anew_are_named_and_unchanged(agent: Agent, tmp_path: Path) -> None:
    dkron = Dkron(agent)
    create(agent, "plain", script="date", executor_config={"env": {"PGPASSWORD": "hunter22"}})
    create(agent, "hidden", executor="ssh", executor_config={**OPTIONS["ssh"], "password": "hunter22"})
    create(agent, "idle")
    create(
        agent, "typo", executor="shell", executor_config={"script": "date", "colour": "red"}, processors={"gone": {}}
    )
    agent.post("/v1/restore", [{"name": "past", "schedule": "@at 2020-01-01T00:00:00Z", "script": "date"}], status=200)

    text, warnings = dkron.start("job", "export").communicate()

    assert "hunter22" not in text + warnings
    assert {line.split()[2] for line in warnings.splitlines()} == {"plain", "hidden", "idle", "typo", "past"}
    (tmp_path / "a.yml").write_text(text)
    assert actions(dkron, tmp_path) == {"unchanged"}
    dkron("job", "delete", "plain")
    assert "plain: executor_config.env" in dkron("apply", str(tmp_path), code=2)

    create(agent, "default", script="date", parameters=[{"name": "PASSWORD", "default": "hunter22"}])
    assert "hunter22" not in dkron("job", "export", code=1)
    assert "hunter22" in dkron("job", "export", "default", "--with-passwords")


def test_a_file_that_differs_is_only_overwritten_with_force(agent: Agent, tmp_path: Path) -> None:
    dkron, export = Dkron(agent), ("job", "export", "--dir", str(tmp_path))
    for name in "ab":
        create(agent, name, script="date")
    (tmp_path / "b.yml").write_text("mine")
    assert "b.yml" in dkron(*export, code=2)
    assert [path.read_text() for path in tmp_path.iterdir()] == ["mine"]
    dkron(*export, "--force")
    dkron(*export)
