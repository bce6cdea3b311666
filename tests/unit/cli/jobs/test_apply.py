"""`dkron apply` of jobs, against the real API with its store in memory."""

import io
import json
import shlex
import sys
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack
from pathlib import Path
from random import Random
from typing import Any

import pytest
from aiohttp import web

from dkronpy.client import Client
from dkronpy.features.whatif.api import whatif
from tests.support.agents.api_node import api_node
from tests.support.loop_thread import loop_thread
from tests.support.mentions import Mentions
from tests.support.outside.fake_api import FakeServer
from tests.unit.cli import test_formats
from tests.unit.cli.conftest import NOW, Dkron, Result, mentions

Apply = Callable[..., Result]


@pytest.fixture
def client(dkron: Dkron, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Client]:
    """A client of the server that `dkron` uses. Its time is fixed, and its answers don't depend on the load."""
    monkeypatch.setattr(whatif, "CHANGED_JOBS_SECONDS", 600)
    monkeypatch.setattr(whatif, "OTHER_JOBS_SECONDS", 600)
    stack = AsyncExitStack()

    async def serve() -> str:
        node = await stack.enter_async_context(api_node(tmp_path / "node"))
        node.now = int(NOW.timestamp()) * 10**9
        runner = web.AppRunner(node.app)
        await runner.setup()
        stack.push_async_callback(runner.cleanup)
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        return f"http://127.0.0.1:{runner.addresses[0][1]}"

    with loop_thread() as thread:
        url = thread.run(serve())
        monkeypatch.setenv("DKRON_API_URL", url)
        with Client(url) as client:
            yield client
        thread.run(stack.aclose())


@pytest.fixture
def apply(dkron: Dkron, tmp_path: Path) -> Apply:
    """Apply a text."""

    def run(text: str, *argv: str, name: str = "jobs.yml") -> Result:
        (tmp_path / name).write_text(text)
        return dkron("job", "apply", str(tmp_path / name), *argv)

    return run


def add(client: Client, name: str, **fields: Any) -> None:
    config = {"executor": "shell", "executor_config": {"command": "date"}}
    client.put_job({"name": name, "schedule": "@every 10s", **config, **fields})


def names(client: Client) -> list[str]:
    return [job["name"] for job in client.jobs()]


JOB = "{name: a, schedule: '@every 10s', executor: shell, executor_config: {command: date}}"


def test_created_changed_unchanged(client: Client, apply: Apply) -> None:
    add(client, "same", metadata={"a": "b"})
    add(client, "other", metadata={"team": "x"})
    result = apply(
        "- {name: new, schedule: '@hourly', executor: shell, executor_config: {command: date}, kind: job}\n"
        "- {name: same, schedule: '@every 10s', executor: shell, executor_config: {command: date}, metadata: {a: b}}\n"
        "- {name: other, schedule: '@every 10s', executor: shell, executor_config: {command: ls}, retry: {on: any}}\n"
    )

    assert (result.code, result.err) == (0, "")
    assert result.out == (
        "name\taction\tfields\n"
        "new\tcreated\tschedule,executor,executor_config.command\n"
        "same\tunchanged\t\n"
        "other\tchanged\tretry.on,executor_config.command,metadata.team\n"
    )
    assert not client.job("other")["metadata"]


def test_what_show_prints_can_be_applied(client: Client, dkron: Dkron, apply: Apply) -> None:
    add(client, "a", tags={"role": "db:1"}, starts_at="2026-11-01T00:00:00Z", retries=2, notify={"to": []})
    for form, name in (("yaml", "a.yml"), ("json", "a.json"), ("json", "a.yml")):
        shown = dkron("job", "show", "a", "--format", form).out
        assert apply(shown, name=name).out == "name\taction\tfields\na\tunchanged\t\n"
    listed = dkron("job", "list", "--format", "json").out
    assert apply(listed).out == "name\taction\tfields\na\tunchanged\t\n"


def test_several_files_and_standard_input(
    client: Client, dkron: Dkron, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "b.json").write_text(
        json.dumps({"name": "b", "parent_job": "a", "executor": "shell", "executor_config": {"command": "x"}})
    )
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(b"\xef\xbb\xbf" + JOB.encode())))

    result = dkron("job", "apply", str(tmp_path / "b.json"), "-", "--format", "json")
    assert [(row["name"], row["action"]) for row in json.loads(result.out)] == [("a", "created"), ("b", "created")]


def test_a_directory_stands_for_its_files(client: Client, dkron: Dkron, tmp_path: Path) -> None:
    folder = tmp_path / "jobs"
    (folder / "team").mkdir(parents=True)
    (folder / ".git").mkdir()
    for name, job in (("b.yaml", "b"), ("a.yml", "a"), ("team/c.json", "c"), (".git/x.yml", "x"), ("README.md", "y")):
        (folder / name).write_text(json.dumps({"name": job, "schedule": "@daily", **json.loads(SHELL)}))
    assert dkron("apply", str(folder)).code == 0
    assert names(client) == ["a", "b", "c"]

    (folder / "empty").mkdir()
    empty = dkron("apply", str(folder), str(folder / "empty"))
    assert (empty.code, empty.err) == (2, Mentions(f"{folder / 'empty'} … no .yml"))


def test_a_broken_link_in_a_directory_is_an_error(client: Client, dkron: Dkron, tmp_path: Path) -> None:
    (folder := tmp_path / "jobs").mkdir()
    (folder / "a.yml").write_text(JOB)
    (folder / "b.yml").symlink_to("gone")
    result = dkron("apply", str(folder))
    assert (result.code, names(client)) == (2, [])
    assert f"cannot read {folder / 'b.yml'}" in result.err


SHELL = '{"executor": "shell", "executor_config": {"command": "date"}}'


def test_an_object_may_wrap_the_list(client: Client, apply: Apply) -> None:
    assert apply(f"jobs: [{JOB}]").code == 0
    assert names(client) == ["a"]
    assert "line 1: remove version" in apply(f"version: 1\njobs: [{JOB}]").err
    assert "line 1: jobs: must be a list" in apply("jobs: 5").err
    for text in (f"jobs: {{a: {JOB}}}", f"a: {JOB}"):
        assert mentions(apply(text).err, "line 1:…list…- name: a")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("{name: A b, schedule: '@hourly'}", "line 1: A b: name: …'A'"),
        ("{schedule: '@hourly'}", "line 1: name: is missing"),
        ("{name: [5], schedule: '@hourly'}", "name: must be a string"),
        ("{name: a, schedule: '61 * * * *', executor: shell, executor_config: {command: x}}", "a: schedule: "),
        (
            "{name: a, schedule: '@hourly', timezone: Mars/Base, executor: shell, executor_config: {command: x}}",
            "a: timezone: ",
        ),
        ("{name: a, schedule: '@hourly', retires: 3}", "a: retires: unknown…retries?"),
        ("{name: a, schedule: '@hourly', qqq: 3}", "a: qqq: unknown field\n"),
        ("{name: a, schedule: '@hourly', tags: {role: [1]}}", "a: tags.role: must be a string"),
        ("{name: a, schedule: '@hourly', retry: {intial: 5m}}", "a: retry.intial: unknown…initial"),
        (
            "{name: a, schedule: '@hourly', tags: {role: 'web:x'}, executor: shell, executor_config: {command: x}}",
            "a: tags.role: ",
        ),
        (
            "{name: a, schedule: '@at 2020-01-01T00:00:00Z', executor: shell, executor_config: {command: x}}",
            "is in the past",
        ),
        ("{kind: acl, name: a}", "kind: …'acl'…job, group, calendar, channel, role, settings"),
        ("[[5]]", "not a job…object"),
        ("name='a'", "not a job…YAML or JSON"),
        (f"[{JOB}, {JOB}]", "line 1: a: is also in"),
        (
            "{name: a, parent_job: gone, executor: shell, executor_config: {command: x}}",
            "a: parent_job: …'gone' does not exist",
        ),
        (
            (
                "[{name: a, parent_job: b, executor: shell, executor_config: {command: x}},"
                " {name: b, parent_job: a, executor: shell, executor_config: {command: x}}]"
            ),
            "a loop of parents: ",
        ),
        ("a: [", "line 2, column 1"),
        ("", "is empty"),
        ("# nothing\n---\n", "is empty"),
    ],
)
def test_nothing_is_written_if_any_job_is_invalid(client: Client, apply: Apply, text: str, message: str) -> None:
    good = "{name: good, schedule: '@hourly', executor: shell, executor_config: {command: x}}\n---\n"
    for prefix in ("", good) if "is empty" not in message and "line 2" not in message else ("",):
        result = apply(prefix + text)
        assert (result.code, result.out) == (2, "")
        assert mentions(result.err, message.replace("line 1", "line 3" if prefix else "line 1"))
    assert names(client) == []


def test_every_problem_is_reported_at_once(client: Client, apply: Apply) -> None:
    result = apply("[{name: a, schedule: x, retries: -1, executor: shell},\n{name: b, retries: many},\n5,\n{kind: x}]")
    for problem in ("line 1: a: retries", "line 2: b: retries", "line 3: not a job", "line 4: kind"):
        assert problem in result.err


@pytest.mark.parametrize(
    ("text", "command"),
    [
        ("# m h dom mon dow command\nMAILTO=ops\n*/5 * * * * /opt/x.sh", "dkron import crontab"),
        ("@daily /opt/x.sh", "dkron import crontab"),
        ("[Unit]\nDescription=x\n[Timer]\nOnCalendar=daily", "dkron import systemd"),
        (
            "apiVersion: batch/v1\nkind: CronJob\nmetadata: {name: a}",
            "Kubernetes…dkron import",
        ),
        (
            "name: app\nservices: {web: {image: nginx}}",
            "Docker Compose…docker",
        ),
        ("server: true\nhttp-addr: :8080", "dkron agent --config"),
        ("BEGIN:VCALENDAR\nEND:VCALENDAR", "dkron calendar set NAME --icalendar"),
    ],
)
def test_files_of_other_programs(dkron: Dkron, server: FakeServer, apply: Apply, text: str, command: str) -> None:
    result = apply(text)
    assert (result.code, server.requests) == (2, [])
    assert mentions(result.err, command)


@pytest.mark.parametrize("content", [None, b"\xff\xfe"])
def test_files_that_cannot_be_read(dkron: Dkron, server: FakeServer, tmp_path: Path, content: bytes | None) -> None:
    if content is not None:
        (tmp_path / "x.yml").write_bytes(content)
    result = dkron("job", "apply", str(tmp_path / "x.yml"))
    assert (result.code, server.requests) == (2, [])
    assert "x.yml" in result.err


def row(name: str, action: str, **more: Any) -> dict[str, Any]:
    change = {"field": "schedule", "old": None, "new": "@daily"}
    return {"kind": "job", "name": name, "action": action, "changes": [change], **more}


def test_jobs_that_could_not_be_written(server: FakeServer, apply: Apply) -> None:
    answer = [row("a", "conflict", problem="someone else changed it"), row("b", "created")]
    server.on("POST", "/v1/apply", answer)
    result = apply(JOB)

    assert result.code == 1
    assert result.out.splitlines()[1:] == ["a\tconflict\tschedule", "b\tcreated\tschedule"]
    assert result.err == "dkron: a: someone else changed it\n"


def test_reports_what_was_done_when_the_store_fails(server: FakeServer, apply: Apply) -> None:
    failed = {"problem": "the store is unavailable"}
    answer = [row("a", "created"), row("b", "failed", **failed), row("c", "failed", **failed)]
    server.on("POST", "/v1/apply", answer)
    result = apply(JOB)

    assert result.code == 4
    assert [line.split("\t")[0] for line in result.out.splitlines()] == ["name", "a"]
    assert mentions(result.err, "the store is unavailable…2 jobs…apply again")


def test_warnings(client: Client, apply: Apply) -> None:
    jobs = [
        JOB.replace("a,", f"j{index},", 1).replace("date", f"date, mem_limit: {512 + index % 25}B")
        for index in range(26)
    ]
    result = apply(f"[{', '.join(jobs)}]")
    assert result.code == 0
    lines = result.err.splitlines()
    assert lines[0].startswith("dkron: warning: j0, j25: executor_config.mem_limit: 512B")
    assert len(lines) == 21
    assert mentions(lines[-1], "5 more…--format json")


def test_numbers_arrive_as_written(server: FakeServer, apply: Apply) -> None:
    sent: list[Any] = []
    server.on("POST", "/v1/apply", lambda request: sent.append(request.body) or [])
    apply("{name: a, tags: {version: 1.10, part: .5}, retry: {factor: 1.5}}")
    (job,) = sent[0]["jobs"]
    assert job == {
        "name": "a",
        "schedule": "@manually",
        "tags": {"version": 1.1, "part": ".5"},
        "retry": {"factor": 1.5},
    }


CHANGED = (
    "{name: a, schedule: '@every 20s', timezone: Europe/Berlin, executor: shell,"
    ' executor_config: {command: "date\\n-u\\n"}, disabled: false}'
)


@pytest.mark.slow
def test_dry_run_shows_the_difference_and_writes_nothing(
    client: Client, apply: Apply, monkeypatch: pytest.MonkeyPatch
) -> None:
    add(client, "a", metadata={"team": "x"})
    monkeypatch.setenv("COLUMNS", "80")
    result = apply(f"{CHANGED}\n---\n{JOB.replace('a,', 'b,')}", "--dry-run", "--format", "pretty")

    assert (result.code, names(client)) == (0, ["a"])
    test_formats.check("apply-dry-run.pretty", result.out)


@pytest.mark.slow
def test_dry_run_in_colours(client: Client, apply: Apply, monkeypatch: pytest.MonkeyPatch) -> None:
    add(client, "a")
    monkeypatch.setenv("FORCE_COLOR", "1")
    out = apply(CHANGED, "--dry-run", "--format", "pretty").out
    assert "\x1b[31m      - @every 10s\x1b[0m" in out
    assert "\x1b[32m      + @every 20s\x1b[0m" in out


@pytest.mark.slow
def test_dry_run_as_objects(client: Client, apply: Apply) -> None:
    add(client, "a")
    (found,) = json.loads(apply(CHANGED, "--dry-run", "--format", "json").out)
    assert found["action"] == "changed"
    assert {"field": "schedule", "old": "@every 10s", "new": "@every 20s"} in found["changes"]
    assert len(found["fires"]["old"]) == len(found["fires"]["new"]) == 3


def test_dry_run_of_a_disabled_job(client: Client, apply: Apply) -> None:
    add(client, "a")
    (found,) = json.loads(apply(JOB[:-1] + ", disabled: true}", "--dry-run", "--format", "json").out)
    assert found["fires"].keys() == {"old"}


def test_settings_keep_numbers_as_written(client: Client, apply: Apply) -> None:
    assert apply("{kind: settings, env: {VERSION: 1.10}}").code == 0
    assert client.settings()["env"] == {"VERSION": "1.10"}


def test_a_calendar_without_effect(client: Client, apply: Apply) -> None:
    event = "BEGIN:VEVENT\\nUID:a\\nDTSTART;VALUE=DATE:20200101\\nEND:VEVENT"
    result = apply(f'{{kind: calendar, name: old, icalendar: "BEGIN:VCALENDAR\\n{event}\\nEND:VCALENDAR"}}')
    assert result.code == 0
    assert mentions(result.err, "warning: calendar/old: icalendar:…ended")


@pytest.mark.slow
def test_a_job_and_the_calendar_that_it_names(client: Client, apply: Apply) -> None:
    text = f"{JOB[:-1]}, calendars: [new], notify: [ops]}}\n---\n{{kind: calendar, name: new, days: [12-24]}}\n"
    text += "---\n{kind: channel, name: ops, mail: ops@example.com}\n"
    assert apply(text, "--dry-run").out.splitlines()[1:] == [
        *("calendar/new\tcreated\tdays", "channel/ops\tcreated\tmail.to"),
        "a\tcreated\tschedule,calendars,executor,executor_config.command,notify.to",
    ]
    assert names(client) == []
    assert apply(text).code == 0
    assert (names(client), client.job("a")["calendars"]) == (["a"], ["new"])
    assert [line.split("\t")[1] for line in apply(text).out.splitlines()[1:]] == ["unchanged"] * 3


TEXTS = (
    *("on", "No", "null", "~", "true", "1.10", "0815", "0x1F", "1e3", ".5", "12:30", "2026-12-24", "", "=", "<<", "*a"),
    *(
        "a: b",
        "a #b",
        "# c",
        "- d",
        "'",
        '"',
        "{e}",
        "[f",
        "|",
        ">",
        "%g",
        "@h",
        "`i`",
        "!j",
        "&k",
        "\\n",
        "é€😀",
        "\u2028",
    ),
    *(
        "\u2028",
        " x ",
        "two\nlines",
        "ends\n",
        "\nbegins",
        "tab\t",
        "\ttab\n",
        "a\n\n b\n",
        "a \nb",
        "trailing \n",
        "x" * 300,
    ),
)


@pytest.mark.slow
def test_jobs_read_back_as_they_were_shown(client: Client, dkron: Dkron, tmp_path: Path) -> None:
    random = Random(1)

    def some(least: int = 0) -> dict[str, str]:
        return {random.choice(TEXTS) or "x": random.choice(TEXTS) for _ in range(random.randint(least, 3))}

    def text() -> str:
        return random.choice(TEXTS)

    jobs = [
        {
            "name": f"j{number}",
            "schedule": random.choice(["@daily", "*/5 * * * *", "@every 90m", "RRULE:FREQ=DAILY", "0 2 * * 1-5"]),
            "timezone": random.choice(["", "Europe/Berlin"]),
            "displayname": text(),
            "owner": text(),
            "metadata": some(),
            "retry": {"factor": random.choice([1, 1.5, 2.25]), "initial": random.choice(["1s", "1m30s", "500ms"])},
            "blackouts": random.choice([[], [{"start": "2027-01-01T00:00:00Z", "end": "2027-01-02T00:00:00.5Z"}]]),
            "parameters": [{"name": "P", "default": text(), "description": text()}][: random.randint(0, 1)],
            "schedules": [{"schedule": "@hourly", "env": {"A": text(), "B": text()}}][: random.randint(0, 1)],
            "retention": random.choice([{}, {"count": 5, "age": "none"}, {"size": "1.5GB", "failed_age": "30d"}]),
            "executor": "shell",
            "executor_config": {"command": f"echo {shlex.quote(text())}", "env": json.dumps({"A": text()})},
        }
        for number in range(200)
    ]
    client.apply(jobs)
    for form in ("yaml", "json"):
        (tmp_path / f"jobs.{form}").write_text(dkron("job", "list", "--format", form).out)
        rows = json.loads(dkron("apply", str(tmp_path / f"jobs.{form}"), "--format", "json").out)
        assert len(rows) == len(jobs)
        assert [row for row in rows if row["action"] != "unchanged"] == []


def test_strict_writes_no_other_document_either(client: Client, apply: Apply) -> None:
    text = "- {kind: group, name: db, max: 1}\n- " + JOB.replace("date", "date, mem_limit: 512B")
    result = apply(text, "--strict")
    assert (result.code, result.err) == (2, Mentions("jobs.yml … 512B … intended: [executor_config.mem_limit]"))
    result = apply(text.replace("name: a", "name: a, intended: [executor_config.mem_limit]"), "--strict")
    assert (result.code, result.err, result.out.count("created")) == (0, "", 2)


def test_the_placement_stays_out_of_the_table(client: Client, apply: Apply) -> None:
    result = apply(JOB.replace("name: a", "name: a, tags: {role: db}, intended: [no_node]"))
    assert result.out.startswith("name\taction\tfields\n")
    assert result.err == Mentions("a: on none … role=db")


def test_a_dry_run_shows_the_runs_that_pruning_removes(
    client: Client, dkron: Dkron, apply: Apply, tmp_path: Path
) -> None:
    (tmp_path / "a.yml").write_text(JOB.replace("@every 10s", "@daily"))
    assert dkron("apply", "-f", str(tmp_path / "a.yml"), "--set", "shop").code == 0
    assert apply("jobs: []", "--set", "shop", "--prune").code == 2
    (row,) = json.loads(apply("jobs: []", "--set", "shop", "--prune", "--force", "--dry-run", "--format", "json").out)
    assert (row["action"], row["runs"]["name"], client.job("a")["disabled"]) == ("pruned", "a", False)


@pytest.mark.parametrize("options", [["--prune"], ["--set", ""], ["--set", "A b"], ["--set", "a", "--delete"]])
def test_wrong_options_for_sets(client: Client, apply: Apply, options: list[str]) -> None:
    assert (apply(JOB, *options).code, names(client)) == (2, [])
