"""The short form of jobs, in files and in `put_job`, against the real API with its store in memory."""

import json
from datetime import UTC, datetime, timedelta, timezone

import pytest

from dkronpy.client import JobInput
from dkronpy.util.files.documents import parse_single_document
from tests.unit.cli.conftest import NOW, mentions
from tests.unit.cli.jobs import test_apply
from tests.unit.cli.jobs.test_check import VALIDATOR

client = test_apply.client
apply = test_apply.apply

CHAIN = """\
name: etl
schedule: "@daily"
timeout: 5m
parameters: [{name: DAY, default: today}]
same_node: true
steps:
  - name: extract
    command: echo 1
  - name: load
    script: echo 2
    timeout: 1h
  - name: undo
    url: http://shop.test/undo
    depends_on: [{job: extract, on: failure}]
"""


@pytest.fixture
def stored(client, apply):
    """Apply a text that the schema accepts, and return the jobs by name."""

    def run(text):
        VALIDATOR.validate(parse_single_document(text))
        result = apply(text, "--strict")
        assert result.code == 0, result.err
        return {job["name"]: job for job in client.jobs()}

    return run


@pytest.mark.parametrize(
    ("fields", "executor", "config"),
    [
        (
            "command: date | wc, env: {V: 1.10}, cwd: /srv, timeout: 5 min",
            "shell",
            {
                "command": "date | wc",
                "shell": "true",
                "strict": "true",
                "env": '{"V":"1.10"}',
                "cwd": "/srv",
                "timeout": "5m",
            },
        ),
        ("command: [echo, a b]", "shell", {"command": "echo 'a b'"}),
        ("command: date, executor_config: {shell: false}", "shell", {"command": "date", "shell": "false"}),
        ("script: date, timeout: 1h", "shell", {"script": "date", "strict": "true", "timeout": "1h"}),
        ("executor: shell, executor_config: {command: date}", "shell", {"command": "date"}),
        (
            "url: 'http://a.test', executor_config: {expectCode: 204}",
            "http",
            {"url": "http://a.test", "method": "GET", "expectCode": "204"},
        ),
        ("url: 'http://a.test', body: {}", "http", {"url": "http://a.test", "method": "POST", "body": "{}"}),
        ("url: 'http://a.test', body: x, method: PUT", "http", {"url": "http://a.test", "method": "PUT", "body": "x"}),
    ],
)
def test_options_at_the_top_level(stored, fields, executor, config):
    job = stored(f"{{name: a, schedule: '@daily', {fields}}}")["a"]
    assert (job["executor"], job["executor_config"]) == (executor, config)


@pytest.mark.parametrize("options", [(), ("--check",), ("--dry-run",)])
def test_apply_says_which_jobs_are_manual(client, apply, options):
    text = (
        "[{name: a, command: x}, {name: b, schedule: '@manually', command: x}, {name: c, depends_on: a, command: x},"
        " {name: d, executor: external}]"
    )
    result = apply(text, "--strict", *options)
    assert (result.code, "dkron: a: manual" in result.err) == (0, True), result.err
    assert options or client.job("a")["schedule"] == "@manually"


def test_defaults(stored):
    jobs = stored("""
        defaults: {schedule: "@daily", retries: 2, timeout: 1m, env: {A: 1, B: 2}, headers: {X: y}, command: date}
        jobs:
          - {name: plain}
          - {name: own, retries: 0, timeout: null, script: id, executor_config: {env: {B: 3}}}
          - {name: call, url: "http://a.test", depends_on: plain}
          - {kind: group, name: other, max: 1}
    """)
    assert [(job["schedule"], job["retries"]) for job in map(jobs.get, ("plain", "own", "call"))] == [
        ("@daily", 2),
        ("@daily", 0),
        ("", 2),
    ]
    assert jobs["plain"]["executor_config"].keys() == {"command", "shell", "strict", "env", "timeout"}
    assert jobs["own"]["executor_config"] == {"script": "id", "strict": "true", "env": '{"A":"1","B":"3"}'}
    assert jobs["call"]["executor_config"].keys() == {"url", "method", "headers", "timeout"}


def test_defaults_keep_their_channels_and_can_be_removed(stored, client):
    client.put_channel("ops", {"webhook": {"url": "http://a.test"}})
    job = stored("""
        defaults: {notify: [ops], schedule: "@daily"}
        jobs: [{name: a, command: x, notify: {after: 3}, schedule: null}]
    """)["a"]
    assert (job["notify"]["to"], job["notify"]["after"], job["schedule"]) == (["ops"], "3", "@manually")


def test_steps_become_a_chain(stored, apply):
    jobs = stored(CHAIN)
    first, second, third = (jobs.pop(f"etl-{name}") for name in ("extract", "load", "undo"))
    head = jobs.pop("etl")
    assert (head["steps"], jobs) == (["etl-extract", "etl-load", "etl-undo"], {})
    assert [(job["schedule"], len(job["parameters"]), job["same_node"]) for job in (head, first, second)] == [
        ("@daily", 1, False),
        ("", 1, False),
        ("", 1, True),
    ]
    assert second["depends_on"]["parents"] == [{"job": "etl-extract", "on": "success"}]
    assert third["depends_on"]["parents"] == [{"job": "etl-extract", "on": "failure"}]
    assert [job["executor_config"]["timeout"] for job in (first, second, third)] == ["5m", "1h", "5m"]
    again = apply(CHAIN, "--format", "json")
    assert ({row["action"] for row in json.loads(again.out)}, again.err) == ({"unchanged"}, "")


def test_a_chain_has_up_to_200_steps(client, apply):
    def line(count):
        return "name: x\nsteps:\n" + "".join(f"- {{name: s{number}, command: date}}\n" for number in range(count))

    assert mentions(apply(line(3000)).err, "line 2: steps: has 3000 steps")
    assert apply(line(200), "--strict").code == 0
    assert len(client.job("x")["steps"]) == 200


def test_a_chain_is_renamed_as_a_whole(stored):
    stored(CHAIN)
    jobs = stored(CHAIN.replace("name: etl", "name: new\nrenamed_from: etl"))
    assert jobs.keys() == {"new", "new-extract", "new-load", "new-undo"}


def test_a_step_is_renamed_from_its_whole_name(stored):
    stored(CHAIN)
    jobs = stored(CHAIN.replace("name: load", "name: store\n    renamed_from: etl-load"))
    assert jobs.keys() == {"etl", "etl-extract", "etl-store", "etl-undo"}


def test_a_parent_that_is_named_like_a_step_stays(client, apply):
    apply("name: etl-first\ncommand: x")
    chain = "name: etl\ndepends_on: etl-first\nsteps: [{name: second, command: y}]"
    assert [apply(chain, "--strict").code for _ in range(2)] == [0, 0]


def test_a_job_is_only_split_into_steps_if_one_of_them_takes_its_place(client, apply):
    apply("name: etl\nschedule: '@daily'\ncommand: x")
    assert (apply(CHAIN).code, len(client.jobs())) == (2, 1)
    assert "new\trenamed" in apply(CHAIN.replace("name: etl", "name: new\nrenamed_from: etl"), "--dry-run").out
    assert apply("name: etl\ndepends_on: etl\nsteps: [{name: after, command: x}]", "--strict", "--dry-run").code == 2
    assert apply(CHAIN.replace("name: extract", "name: extract\n    renamed_from: etl")).code == 0
    assert [job["name"] for job in client.jobs()] == ["etl", "etl-extract", "etl-load", "etl-undo"]
    assert apply("name: etl\nrenamed_from: etl-load\nschedule: '@daily'\ncommand: x").code == 0
    assert [(job["name"], job["chain"]) for job in client.jobs()] == [("etl", "")]


@pytest.mark.parametrize("removed", "abc")
def test_a_removed_step_is_deleted(client, apply, removed):
    def chain(names):
        return json.dumps({"name": "x", "schedule": "@daily", "steps": [{"name": n, "command": n} for n in names]})

    shorter = chain("abc".replace(removed, ""))
    assert [apply(text, "--strict").code for text in (chain("abc"), shorter)] == [0, 0]
    assert [job["name"] for job in client.deleted_jobs()] == [f"x-{removed}"]


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("name: a\ncommand: x\ntimeout: soon", "line 3: a: timeout: "),
        ("name: a\ncommand: x\nexecutor_config:\n  timeout: soon", "line 4: a: executor_config.timeout: "),
        ("name: a\ncomand: x", "line 2: a: comand: unknown field; did you mean command?"),
        ("name: a", "line 1: a: executor: is missing…command"),
        ("name: a\nurl: http://a.test\ncwd: /", "line 3: a: cwd: unknown field"),
        ("name: a\ncommand: x\nschedule: ''", "line 3: a: schedule: is missing"),
        ("name: a\ncommand: x\nurl: http://a.test", "line 3: url: can't be combined with command"),
        ("name: a\ntimeout: 1s\nexecutor_config: {timeout: 2s}", "line 2: timeout: …executor_config.timeout"),
        ("name: a\nscript: x\nexecutor_config: {script: y}", "line 2: script: …executor_config.script"),
        ("name: a\ncommand: x\nexecutor_config: 5", "line 3: executor_config: must be an object"),
        ("name: a\nscript_file: gone.sh", "line 2: cannot read"),
        ("defaults:\n  timeout: soon\njobs:\n  - {name: a, command: x}", "line 2: a: timeout: "),
        ("defaults:\n  name: b\njobs: [{name: a}]", "line 2: name: can't be a default"),
        ("defaults: {env: {A: 1}}\njobs:\n  - {name: a, env: [B=2]}", "line 3: env: …both are objects"),
        ("defaults: {retries: 1}\n---\nname: a", "line 1: defaults: …under jobs"),
        ("defaults: 5\njobs: []", "line 1: defaults: must be an object"),
        (CHAIN.replace("1h", "soon"), "line 11: etl-load: timeout: "),
        (CHAIN.replace("5m", "soon"), "line 3: etl-extract: timeout: "),
        (CHAIN.replace("on: failure", "on: fail"), "line 14: etl-undo: depends_on"),
        (CHAIN.replace("timeout: 1h", "schedule: '@daily'"), "line 11: schedule: a step has none of its own"),
        (CHAIN.replace("timeout: 5m", "command: x"), "line 3: command: can't be combined with steps"),
        (CHAIN.replace("command: echo 1", "depends_on: x"), "line 8: depends_on: the chain already says"),
        (CHAIN.replace("name: undo", "name: load"), "line 12: etl-load: is also in…line 9"),
        (CHAIN.replace("name: load", "owner: me"), "line 9: name: is missing"),
        (CHAIN.replace("timeout: 1h", "renamed_from: store"), "line 11: renamed_from: write the whole name, etl-store"),
        ("name: a\nstep: [{name: b, command: x}]", "line 2: step: unknown field; did you mean steps?"),
        ("default: {retries: 1}\njobs: []", "line 1: default: unknown field; did you mean defaults?"),
        ("name: a\nsteps: [make, make test]", "line 2: steps: must be a list of objects"),
        ('{"name": "a", "command": "x"}\n{"name": "b", "command": "x", "timeout": "soon"}', "document 2: b: timeout"),
    ],
)
def test_errors_name_the_line_and_the_field_as_written(client, apply, text, problem):
    for options in ((), ("--check",)):
        result = apply(text, *options)
        assert (result.code, client.jobs()) == (2, [])
        assert mentions(result.err, f"jobs.yml, {problem}"), result.err


def test_intended_takes_the_short_name(client, apply):
    text = "name: a\ncommand: x\nenv: {DIR: '/opt/$HOSTNAME'}\n"
    assert "line 3: a: env: " in apply(text, "--strict").err
    assert apply(f"{text}intended: [env]", "--strict").code == 0


def test_put_job_takes_times_and_durations(client):
    due = (NOW + timedelta(days=1, microseconds=5)).astimezone(timezone(timedelta(hours=2)))
    given = JobInput(name="a", schedule=due, url="http://a.test", body={"due": due}, timeout=timedelta(seconds=1.5))
    job = client.put_job({**given, "expires_at": due + timedelta(days=1), "retry": {"initial": timedelta(minutes=10)}})
    assert datetime.fromisoformat(job["next"]) == due
    assert datetime.fromisoformat(job["expires_at"]) == due + timedelta(days=1)
    assert (job["executor_config"]["timeout"], job["retry"]["initial"]) == ("1.5s", "10m")
    assert json.loads(job["executor_config"]["body"]) == {"due": due.isoformat()}
    assert given["schedule"] is due
    assert client.put_job(job)["executor_config"] == job["executor_config"]
    client.run_job("a", at=due)
    assert len(client.triggers("a")) == 1


def test_now_starts_one_run_for_each_request(client):
    for key in (None, None, "same", "same"):
        client.put_job({"name": "a", "schedule": "now", "command": "date"}, idempotency_key=key)
    assert (client.job("a")["schedule"], len(client.triggers("a"))) == ("@manually", 3)


@pytest.mark.parametrize(
    ("fields", "problem"),
    [
        ({"schedule": datetime.now(UTC).replace(tzinfo=None)}, "schedule: .* no time zone"),
        ({"schedule": timedelta(minutes=5)}, "schedule: .*@every 300s"),
        ({"executor_config": {"command": "id"}}, "command: is also set"),
    ],
)
def test_put_job_refuses_what_is_ambiguous(client, fields, problem):
    with pytest.raises(ValueError, match=problem):
        client.put_job({"name": "a", "schedule": "@daily", "command": "date", **fields})
    assert client.jobs() == []


def test_a_step_only_inherits_the_options_that_its_executor_has(client, apply):
    chain = """\
name: etl
env: {STAGE: live}
cwd: /srv
timeout: 1m
executor_config: {nice: 5}
steps:
  - {name: shell, command: x}
  - {name: call, url: "http://shop.test/"}
  - {name: query, executor: sql, executor_config: {url: "sqlite:/a.db", statement: SELECT 1}}
  - {name: container, executor: docker, executor_config: {image: a}}
"""
    result = apply(chain)
    assert result.code == 0, result.err
    inherited = {"env", "cwd", "timeout", "nice"}
    steps = {name: client.job(f"etl-{name}")["executor_config"] for name in ("shell", "call", "query", "container")}
    assert {name: inherited & config.keys() for name, config in steps.items()} == {
        "shell": inherited,
        "call": {"timeout"},
        "query": {"timeout"},
        "container": {"env", "timeout"},
    }
    # Neither a step's own option nor one that was never right is dropped.
    assert mentions(apply(chain.replace("executor: sql,", "executor: sql, cwd: /a,")).err, "cwd…unknown")
    assert mentions(apply(chain.replace("nice: 5", "user: bob")).err, "user…unknown")


def test_a_chain_that_is_started_by_hand_can_have_a_required_parameter(apply, stored):
    chain = "name: deploy\nparameters: [{name: VERSION}]\nsteps: [{name: a, command: x}, {name: b, command: y}]"
    assert stored(chain)["deploy-b"]["parameters"][0]["default"] is None
    assert mentions(apply(f"{chain}\nschedule: '@daily'").err, "default…is missing")
    assert mentions(apply(chain.replace("command: y", "command: y, parameters: [{name: B}]")).err, "default…chain")
