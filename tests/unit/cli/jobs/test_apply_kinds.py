"""`dkron apply` of groups, calendars and settings."""

import json
from pathlib import Path
from typing import Any

import pytest

from tests.support.outside.fake_api import FakeServer, Request, problem
from tests.unit.cli.conftest import Dkron, mentions

FILE = """\
kind: group
name: database
max: 3
---
{kind: calendar, name: company, timezone: Europe/Berlin, days: [12-24], holidays: [DE-BY]}
---
{kind: settings, env: {A: "1"}}
---
{name: backup, schedule: "@daily", executor: shell, executor_config: {command: date}, calendars: [company]}
"""
GROUP = {"name": "database", "max": 1, "description": "", "defined": True, "source": "", "running": [], "waiting": []}
CALENDAR = {
    "name": "company",
    "description": "",
    "timezone": "Europe/Berlin",
    "all_jobs": False,
    "days": ["12-24"],
    "holidays": ["DE-BY"],
    "holiday_days": ["2026-01-01"],
    "icalendar": "",
    "blackouts": [],
}


@pytest.fixture(autouse=True)
def answers(server: FakeServer) -> None:
    def echo(request: Request) -> Any:
        return request.body

    def applied(request: Request) -> Any:
        changes = [{"field": "schedule", "old": None, "new": "@daily"}]
        return [
            {"kind": "job", "name": job["name"], "action": "created", "changes": changes}
            for job in request.body["jobs"]
        ]

    for path in ("groups/database", "calendars/company", "settings"):
        server.on("PUT", f"/v1/{path}", echo)
    server.on("POST", "/v1/apply", applied)
    server.on("GET", "/v1/groups/database", {**GROUP, "defined": False})
    server.on("GET", "/v1/settings", {"env": {}, "updated_at": None, "updated_by": ""})


def apply(dkron: Dkron, tmp_path: Path, text: str, *options: str) -> Any:
    (tmp_path / "all.yml").write_text(text)
    return dkron("apply", str(tmp_path / "all.yml"), *options)


def test_jobs_are_written_last(dkron: Dkron, server: FakeServer, tmp_path: Path) -> None:
    result = apply(dkron, tmp_path, FILE)
    assert (result.code, result.err) == (0, "")
    assert result.out == (
        "name\taction\tfields\n"
        "group/database\tcreated\tmax\n"
        "calendar/company\tcreated\ttimezone,days,holidays\n"
        "settings/cluster\tchanged\tenv.A\n"
        "backup\tcreated\tschedule\n"
    )
    bodies = {request.path.removeprefix("/v1/"): request.body for request in server.seen("PUT")}
    assert bodies == {
        "groups/database": {"max": 3, "description": ""},
        "calendars/company": {"timezone": "Europe/Berlin", "days": ["12-24"], "holidays": ["DE-BY"]},
        "settings": {"env": {"A": "1"}},
    }
    writes = [(request.method, request.path) for request in server.requests if request.method != "GET"]
    assert writes == [
        ("POST", "/v1/apply"),
        *(("PUT", f"/v1/{path}") for path in ("groups/database", "calendars/company", "settings")),
        ("POST", "/v1/apply"),
    ]
    checked, written = (request.body for request in server.seen("POST"))
    pending = {"calendars": {"company": bodies["calendars/company"]}, "groups": ["database"], "variables": ["A"]}
    assert checked == {**written, "dry_run": True, **pending}


def test_a_group_that_no_job_uses_yet(dkron: Dkron, server: FakeServer, tmp_path: Path) -> None:
    server.on("GET", "/v1/groups/database", problem(404, "there is no concurrency group 'database'"))
    result = apply(dkron, tmp_path, "{kind: group, name: database, max: 3}")
    assert (result.code, result.out) == (0, "name\taction\tfields\ngroup/database\tcreated\tmax\n")


def test_unchanged_objects_are_not_written(dkron: Dkron, server: FakeServer, tmp_path: Path) -> None:
    server.on("GET", "/v1/groups/database", GROUP)
    server.on("GET", "/v1/calendars/company", CALENDAR)
    server.on("GET", "/v1/settings", {"env": {"A": "1"}})
    text = FILE.partition("{name: backup")[0].rstrip("-\n")
    rows = json.loads(apply(dkron, tmp_path, text, "--format", "json", "--dry-run").out)
    assert [(row["kind"], row["name"], row["action"]) for row in rows] == [
        ("group", "database", "changed"),
        ("calendar", "company", "unchanged"),
        ("settings", "cluster", "unchanged"),
    ]
    assert rows[0]["changes"] == [{"field": "max", "old": 1, "new": 3}]
    assert not server.seen("PUT")


ROLE = {
    "name": "team-a", "level": "editor", "description": "", "jobs": ["team-a-*"], "owners": [], "metadata": {},
    "output": None, "executors": [], "users": ["team-a"], "tags": {}, "groups": [], "built_in": False,
    "updated_at": "2026-11-21T10:00:00Z", "updated_by": "ops",
}  # fmt: skip


def test_roles(dkron: Dkron, server: FakeServer, tmp_path: Path) -> None:
    server.on("PUT", "/v1/roles/team-a", ROLE)
    text = "{kind: role, name: team-a, level: editor, jobs: ['team-a-*'], users: [team-a]}"
    assert apply(dkron, tmp_path, text).out == "name\taction\tfields\nrole/team-a\tcreated\tlevel,jobs,users\n"
    (put,) = server.seen("PUT")
    assert put.body == {"level": "editor", "jobs": ["team-a-*"], "users": ["team-a"]}
    server.on("GET", "/v1/roles/team-a", ROLE)
    assert "\tunchanged\t" in apply(dkron, tmp_path, text).out
    assert "\tunchanged\t" in apply(dkron, tmp_path, json.dumps({"kind": "role", **ROLE})).out
    assert "role/team-a: job: unknown field" in apply(dkron, tmp_path, text.replace("jobs", "job")).err
    assert "role/team-a: level: is missing" in apply(dkron, tmp_path, "{kind: role, name: team-a}").err


@pytest.mark.parametrize("kind", ["group", "calendar"])
def test_what_show_prints_can_be_applied(dkron: Dkron, server: FakeServer, tmp_path: Path, kind: str) -> None:
    server.on("GET", "/v1/groups/database", GROUP)
    server.on("GET", "/v1/calendars/company", CALENDAR)
    shown = json.loads(dkron(kind, "show", {"group": "database", "calendar": "company"}[kind], "--format", "json").out)
    shown = shown[0] if isinstance(shown, list) else shown
    assert "\tunchanged\t" in apply(dkron, tmp_path, json.dumps({"kind": kind, **shown})).out


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("{kind: group, name: a}", "line 1: group/a: max: is missing"),
        ("{kind: group, name: a, max: 0}", "group/a: max: …at least 1"),
        ("{kind: group, max: 1}", "group: name: …string"),
        ("{kind: group, name: a/b, max: 1}", "can't name a group"),
        ("{kind: group, name: a, max: 1, mx: 2}", "group/a: mx: unknown…max?"),
        ("{kind: calendar, name: a, days: [2026-13-01]}", "calendar/a: days"),
        ("{kind: calendar, name: a, holidays: [XX]}", "calendar/a: holidays"),
        ("{kind: calendar, name: A, days: []}", "illegal character 'A'"),
        ("{kind: calendar, name: a, timezone: Mars/Base}", "calendar/a: timezone"),
        ("{kind: settings, env: {1A: x}}", "settings/cluster: env"),
        ("{kind: settings, name: x, env: {}}", "settings/x: name:…remove"),
        ("[{kind: group, name: a, max: 1}, {kind: group, name: a, max: 2}]", "group/a: is also in"),
        ("{kind: queue, name: a}", "kind: unknown kind 'queue'"),
    ],
)
def test_nothing_is_written_if_anything_is_invalid(
    dkron: Dkron, server: FakeServer, tmp_path: Path, text: str, said: str
) -> None:
    server.on("GET", "/v1/groups/a", {**GROUP, "name": "a"})
    result = apply(dkron, tmp_path, f"{text}\n---\n{FILE}")
    assert (result.code, result.out) == (2, "")
    assert mentions(result.err, said)
    assert not server.seen("PUT")


def test_a_rejected_change_is_reported(dkron: Dkron, server: FakeServer, tmp_path: Path) -> None:
    server.on("PUT", "/v1/groups/database", problem(400, "the group is wrong", max="is too large"))
    result = apply(dkron, tmp_path, "{kind: group, name: database, max: 3}", "--format", "pretty")
    assert (result.code, result.err) == (1, "dkron: group/database: max: is too large\n")
    assert result.out.startswith("refused   group/database")
