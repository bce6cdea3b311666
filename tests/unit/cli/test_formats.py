"""The output of commands in the four formats, compared with golden files.

`DKRONPY_GOLDEN=write` rewrites them; review the changes.
"""

import json
import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
import yaml

from dkronpy.console.terminal import measure_width
from tests.support.outside.fake_api import Answer, FakeServer, make_execution, make_job, make_trigger
from tests.unit.cli.conftest import Dkron, mentions

GOLDEN = Path(__file__).parent / "golden"

JOBS = [
    make_job(
        "backup",
        displayname="Back up the database",
        schedule="0 30 2 * * *",
        timezone="Europe/Berlin",
        owner="Platform Team",
        owner_email="platform@example.com",
        success_count=41,
        error_count=1,
        last_success="2026-11-21T01:30:12.123456789Z",
        last_error="2026-10-02T00:30:12Z",
        tags={"role": "db:1"},
        metadata={"team": "db"},
        retries=2,
        dependent_jobs=["report"],
        processors={"log": {"forward": "true"}},
        concurrency="forbid",
        executor_config={"command": "set -e\npg_dump shop > /backup/shop.sql\n", "shell": "true"},
        status="success",
        next="2026-11-22T01:30:00Z",
        updated_at="2026-11-21T11:30:00Z",
    ),
    make_job(
        "report",
        schedule="",
        parent_job="backup",
        status="failed",
        error_count=3,
        last_error="2026-11-21T11:58:00Z",
        next=None,
    ),
    make_job("tick", running=2, next="2026-11-21T12:00:04Z", ephemeral=True, starts_at="2026-11-01T00:00:00Z"),
    make_job("überprüfung", disabled=True, schedule="@at 2030-01-01T00:00:00Z", next=None, owner="a\x1b[31mb\tc\u202e"),
]
EXECUTIONS = [
    make_execution(
        "tick",
        1795262404000000000,
        state="running",
        started_at="2026-11-21T11:59:00Z",
        finished_at=None,
        exit_code=None,
    ),
    make_execution("backup", 1795225800000000000, trigger="manual", env={"A": "1"}),
    make_execution(
        "backup",
        1795139400000000000,
        state="failed",
        exit_code=137,
        error="killed for memory",
        attempt=2,
        delay_seconds=None,
    ),
    make_execution(
        "backup",
        1795053000000000000,
        attempt=0,
        node_name="",
        state="skipped",
        reason="no_target",
        exit_code=None,
        count=12,
        started_at=None,
        finished_at=None,
        last_fire_time="2026-11-21T01:30:00Z",
        delay_seconds=None,
    ),
]
FIRES = [
    {"time": "2027-03-27T01:30:00Z", "local": "2027-03-27T02:30:00+01:00", "dst": None},
    {"time": "2027-03-28T01:00:00Z", "local": "2027-03-28T03:00:00+02:00", "dst": "after_gap"},
    {"time": "2027-03-29T00:30:00Z", "local": "2027-03-29T02:30:00+02:00", "dst": "clock_changed"},
]
MEMBERS = [
    {
        "id": name,
        "Name": name,
        "Addr": address,
        "Port": 8946,
        "Status": status,
        "statusText": text,
        "Tags": {"dkron_server": server, "dkron_version": "0.1.0", "role": "db", "rack": "7"},
    }
    for name, address, server, status, text in (
        ("n1", "10.0.0.1", "true", 1, "alive"),
        ("n2", "10.0.0.2", "true", 4, "failed"),
        ("n3", "10.0.0.3", "false", 1, "alive"),
    )
]
EXPLANATION = {
    "job": "backup",
    "at": "2026-11-20T01:30:00Z",
    "verdict": "skipped",
    "explanation": "Fri 20 Nov, 02:30 CET: it did not run, because no live node had the job's tags (role=db).",
    "fire_time": "2026-11-20T01:30:00Z",
    "next": "2026-11-21T01:30:00Z",
    "definition": {"name": "backup", "schedule": "0 30 2 * * *", "timezone": "Europe/Berlin"},
    "definition_since": "2026-11-01T10:00:00Z",
    "definition_by": "deploy",
    "executions": [EXECUTIONS[3]],
    "before": [
        {"at": "2026-11-19T01:30:00Z", "verdict": "ran", "state": "success", "explanation": "it succeeded on n1"},
        {"at": "2026-11-18T01:30:00Z", "verdict": "ran", "state": "failed", "explanation": "it failed on n1"},
    ],
    "after": [
        {"at": "2026-11-21T01:30:00Z", "verdict": "will_run", "state": None, "explanation": "it will run on n1"},
    ],
}
TRIGGERS = [
    make_trigger(
        "deploy",
        1795312800000612345,
        trigger_type="deploy",
        trigger_description="release 1.2",
        triggered_by="ann",
        env={"V": "1.2"},
    ),
    make_trigger("backup", 1795312800000012345, at="2026-11-21T12:30:00Z"),
]
RUN = {"job": "check", "group": 1795226400000000000, "finished_at": "2026-11-21T02:00:09Z"}


def node(name: str, parents: list[dict[str, Any]], children: list[str], **fields: Any) -> dict[str, Any]:
    """Return a job of the graph."""
    of_parents = {"require": "all", "window": "24h"} if parents else {"require": None, "window": None}
    more = {"status": "success", "disabled": False, "running": 0, **of_parents, **fields}
    return {"name": name, **more, "parents": parents, "children": children}


def parent(name: str, on: str = "success", met: Sequence[object] = (), *, exists: bool = True) -> dict[str, Any]:
    return {"job": name, "on": on, "exists": exists, "met": list(met)}


GRAPH = [
    node("alarm", [parent("check", "failure"), parent("load", "failure")], [], require="any", status=""),
    node("archive", [parent("report")], [], disabled=True),
    node("check", [], ["alarm", "report"]),
    node("load", [], ["alarm", "report"], running=2),
    node("report", [parent("load"), parent("check", "completion", [RUN])], ["archive"], status="failed"),
    node("stray", [parent("gone", exists=False)], []),
]
SILENCE: dict[str, Any] = {
    "id": "4f0c9a1e",
    "jobs": ["db-*"],
    "nodes": [],
    "channels": [],
    "until": "2026-11-21T14:00:00Z",
    "until_success": False,
    "windows": [],
    "reason": "moving the database",
    "taken": False,
    "created_at": "2026-11-21T12:00:00Z",
    "created_by": "ann",
    "active": True,
    "active_until": "2026-11-21T14:00:00Z",
    "next_window_at": None,
}
TAKEN = SILENCE | {"id": "77aa01bc", "jobs": ["backup"], "taken": True, "until_success": True, "reason": ""}
WINDOW = SILENCE | {
    "id": "0d15ea5e",
    "jobs": [],
    "nodes": ["n2"],
    "windows": [{"schedule": "0 4 * * *", "duration": "20m"}],
    "reason": "reboots",
    "active": False,
    "next_window_at": "2026-11-22T03:00:00Z",
    **dict.fromkeys(("until", "active_until")),
}
COMMANDS = {
    "job-list": ("job", "list"),
    "job-show": ("job", "show", "backup"),
    "job-next": ("job", "next", "backup", "--count", "3"),
    "job-explain": ("job", "explain", "backup", "--at", "2026-11-20T02:30"),
    "job-graph": ("job", "graph"),
    "execution-list": ("execution", "list"),
    "execution-show": ("execution", "show", "backup", "1795139400000000000-2-n1"),
    "trigger-list": ("trigger", "list"),
    "members": ("members",),
    "status": ("status",),
}


@pytest.fixture(autouse=True)
def answers(server: FakeServer) -> None:
    server.on("GET", "/v1/jobs", JOBS)
    server.on("GET", "/v1/jobs/backup", JOBS[0])
    server.on("GET", "/v1/jobs/backup/next", {"fires": FIRES})
    server.on("GET", "/v1/jobs/backup/explain", EXPLANATION)
    server.on("GET", "/v1/graph", {"jobs": GRAPH})
    server.on("GET", "/v1/executions", EXECUTIONS)
    server.on("GET", "/v1/triggers", TRIGGERS)
    server.on("GET", "/v1/jobs/backup/executions/1795139400000000000-2-n1", EXECUTIONS[2])
    server.on("GET", "/v1/members", MEMBERS)
    server.on("GET", "/v1/silences", [SILENCE, TAKEN, WINDOW])
    expires = "the RPC certificate /etc/dkron/n1.pem expires on 2026-12-01 00:00 UTC: renew it"
    server.on("GET", "/health", {"status": "healthy", "leader_name": "n1", "warnings": [expires]})
    server.on("GET", "/v1/pause", {"paused": True, "since": "2026-11-21T11:00:00Z", "reason": "moving", "by": "ops"})


def check(name: str, found: str) -> None:
    path = GOLDEN / f"{name}.txt"
    if os.environ.get("DKRONPY_GOLDEN") == "write":
        path.write_text(found)
    assert found == path.read_text()


@pytest.mark.parametrize("name", COMMANDS)
@pytest.mark.parametrize("width", [80, 200])
def test_pretty(dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch, name: str, width: int) -> None:
    monkeypatch.setenv("COLUMNS", str(width))
    result = dkron(*COMMANDS[name], "--format", "pretty")
    found = result.out.replace(server.url, "http://server")

    assert (result.code, result.err) == (0, "")
    assert "\x1b" not in found
    assert all(len(line) <= width for line in found.splitlines())
    check(f"{name}.pretty-{width}", found)


@pytest.mark.parametrize("name", COMMANDS)
def test_tabular(dkron: Dkron, server: FakeServer, name: str) -> None:
    result = dkron(*COMMANDS[name])  # the default without a terminal

    assert (result.code, result.err) == (0, "")
    check(f"{name}.tabular", result.out.replace(server.url, "http://server"))


@pytest.mark.parametrize("name", ["job-list", "job-show", "execution-list", "execution-show", "members"])
def test_json_and_yaml_contain_the_servers_objects(dkron: Dkron, name: str) -> None:
    said = {
        "job-list": JOBS,
        "job-show": JOBS[0],
        "execution-list": EXECUTIONS,
        "execution-show": EXECUTIONS[2],
        "members": MEMBERS,
    }

    as_json, as_yaml = (dkron("--format", form, *COMMANDS[name]).out for form in ("json", "yaml"))
    assert json.loads(as_json) == said[name]
    assert yaml.safe_load(as_yaml) == said[name]


@pytest.mark.parametrize("form", ["json", "yaml"])
def test_a_structured_job(dkron: Dkron, form: str) -> None:
    check(f"job-show.{form}", dkron("job", "show", "backup", "--format", form).out)


def test_colours_only_on_terminals(dkron: Dkron, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setenv("COLUMNS", "80")
    coloured = dkron("job", "list", "--format", "pretty").out
    monkeypatch.setenv("NO_COLOR", "1")
    bare = dkron("job", "list", "--format", "pretty").out

    assert "\x1b[32msuccess" in coloured
    assert "\x1b[3" not in bare


def test_empty_lists(dkron: Dkron, server: FakeServer) -> None:
    server.on("GET", "/v1/jobs", Answer([]))

    assert mentions(dkron("job", "list", "--format", "pretty").out, "No jobs…dkron apply FILE")
    assert dkron("job", "list", "-q", "x", "--format", "pretty").out == "No jobs match.\n"
    assert dkron("job", "list", "--format", "json").out == "[]\n"
    assert dkron("job", "list").out.count("\n") == 1


def test_ids_are_never_shortened(dkron: Dkron, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "40")
    out = dkron("execution", "list", "--format", "pretty").out

    assert all(execution["id"] in out for execution in EXECUTIONS)


def test_wide_characters_and_narrow_terminals(
    dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    jobs = [make_job("a", schedule="0 0 1 1 *", status="success"), make_job("備份資料庫", schedule="每天" * 20)]
    server.on("GET", "/v1/jobs", jobs)
    for width in (30, 40, 60):
        monkeypatch.setenv("COLUMNS", str(width))
        lines = dkron("job", "list", "--format", "pretty").out.splitlines()
        assert max(map(measure_width, lines)) <= width
        assert "備份資料庫" in lines[2]
    starts = {
        measure_width(line[: line.index(state)])
        for line, state in zip(lines, ("STATE", "success", "never"), strict=True)
    }
    assert len(starts) == 1


def test_fields_wrap_at_words(dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch) -> None:
    server.on("GET", "/v1/jobs/backup/explain", {**EXPLANATION, "explanation": "one two three four five six seven"})
    monkeypatch.setenv("COLUMNS", "34")
    out = dkron("job", "explain", "backup", "--format", "pretty").out
    assert "Because      one two three four\n             five six seven\n" in out


def test_job_show_has_all_that_a_job_says(dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch) -> None:
    says: dict[str, Any] = {
        "displayname": "@Backup",
        "timezone": "@Zone",
        "schedule": "@daily",
        "schedules": [{"schedule": "@hourly", "timezone": "@Berlin", "env": {"@DAY": "1"}}],
        "spread": "@5m",
        "hash": "@dsari",
        "hash_id": "@old",
        "calendars": ["@holidays"],
        "blackouts": [{"start": "@Monday", "end": "@Tuesday"}],
        "owner": "@Ops",
        "owner_email": "@ops",
        "notify": {"to": ["@chat"], "on": ["@failure"], "every": "@2d"},
        "tags": {"@role": "db"},
        "metadata": {"@team": "db"},
        "executor": "@shell",
        "executor_config": {"@command": "@date"},
        "processors": {"@log": {"@forward": "true"}},
        "parameters": [
            {"name": "@DATE", "type": "@string", "default": "@now", "choices": ["@a"], "description": "@when"}
        ],
        "depends_on": {"parents": [{"job": "@dump", "on": "@any"}], "require": "all", "window": "@3h"},
        "dependent_jobs": ["@report"],
        "concurrency": "@forbid",
        "concurrency_groups": ["@db"],
        "priority": 71,
        "queue_limit": 72,
        "wait_for_target": "@6m",
        "catchup": {"window": "@7m", "policy": "@latest"},
        "retries": 73,
        "retry": {"initial": "@1s", "factor": 74.0, "maximum": "@8m", "on": "@other"},
        "grace": "@9m",
        "expected": "@10m",
        "retention": {"count": 75, "age": "@30d"},
        "source": "@directory",
    }
    server.on("GET", "/v1/jobs/backup", make_job("backup", **says))
    monkeypatch.setenv("COLUMNS", "200")
    shown = dkron("job", "show", "backup", "--format", "pretty").out
    missing = [mark for mark in re.findall(r"@\w+|7[1-5]", json.dumps(says)) if mark not in shown]
    assert missing == []


def test_job_list_shortens_schedules_first(dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch) -> None:
    schedule = "*/5 8-18 * * MON-FRI, RRULE:FREQ=MONTHLY;BYDAY=-1FR;BYHOUR=18"
    server.on("GET", "/v1/jobs", [make_job("nightly-backup", schedule=schedule, last_success="2026-11-21T11:58:00Z")])
    monkeypatch.setenv("COLUMNS", "60")
    head, row = dkron("job", "list", "--format", "pretty").out.splitlines()
    assert head.split() == ["NAME", "STATE", "SCHEDULE", "NEXT", "LAST"]
    assert row.startswith("nightly-backup  never ran  */5 8-18 *")
    assert row.endswith("…  in 10s  2m ago")


def test_execution_list_shortens_causes(dkron: Dkron, server: FakeServer, monkeypatch: pytest.MonkeyPatch) -> None:
    why = "run 1795262400000000000 is in flight"
    server.on("GET", "/v1/executions", [make_execution("backup", 1, state="skipped", reason="overlap", error=why)])
    monkeypatch.setenv("COLUMNS", "100")
    head, row = dkron("execution", "list", "--format", "pretty").out.splitlines()
    assert "CAUSE" in head
    assert re.search(r"overlap: run \S*…", row)
