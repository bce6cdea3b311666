"""`dkron import crontab` against a server that keeps the jobs."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from dkronpy.api.definitions import checked_job
from dkronpy.cli import import_schedulers
from tests.support.fake_api import FakeServer, Request
from tests.unit.cli.conftest import Dkron


@pytest.fixture
def jobs(server: FakeServer) -> dict[str, Any]:
    """The server's jobs."""
    kept: dict[str, Any] = {}

    def restore(request: Request) -> list[Any]:
        kept.update({job["name"]: checked_job(job, now=0).document() for job in request.body})
        return []

    server.on("GET", "/v1/jobs", lambda request: [] if "counterpart" in request.query else [*kept.values()])
    server.on("GET", "/v1", {"agent": {"timezone": "America/New_York"}})
    server.on("GET", "/v1/calendars", [])
    server.on("POST", "/v1/restore", restore)
    return kept


def tab(path: Path, *commands: str) -> str:
    path.write_text("".join(f"30 2 * * * {command}\n" for command in commands))
    return str(path)


def test_a_line_that_was_taken_is_not_gone(
    dkron: Dkron, server: FakeServer, jobs: dict[str, Any], tmp_path: Path
) -> None:
    path = tmp_path / "tab"
    dkron("import", "crontab", tab(path, "x", "y"), "--user", "alice")
    server.on("GET", "/v1/jobs", lambda request: [jobs["x"]] if "counterpart" in request.query else [*jobs.values()])
    told = dkron("import", "crontab", tab(path, "y"), "--user", "alice")
    assert told.out.splitlines()[1:] == ["y\tunchanged\t0\t30 2 * * *"]
    assert "dkron job delete" not in told.err


def test_a_changed_crontab(dkron: Dkron, jobs: dict[str, Any], tmp_path: Path) -> None:
    path = tmp_path / "tab"
    assert dkron("import", "crontab", tab(path, "x a", "x b", "x c"), "--user", "alice").code == 0
    told = dkron("import", "crontab", tab(path, "x b", "x c", "x d"), "--user", "alice")
    assert told.out.splitlines()[1:] == [
        "x-2\tunchanged\t0\t30 2 * * *",
        "x-3\tunchanged\t0\t30 2 * * *",
        "x-4\tcreated\t0\t30 2 * * *",
        "x\tgone\t0\t",
    ]
    assert told.code == 0
    assert told.err.splitlines()[-1] == "  dkron job delete x"
    assert len(jobs) == 4


def test_a_prefix_for_another_machine(dkron: Dkron, jobs: dict[str, Any], tmp_path: Path) -> None:
    options = ("--user", "alice", "--tag")
    dkron("import", "crontab", tab(tmp_path / "tab", "x"), *options, "node=db1")
    command = ("import", "crontab", tab(tmp_path / "tab", "x", "y"), *options, "node=db2")
    assert "another machine, use --prefix" in dkron(*command, "--dry-run").err
    assert "import only these again, with --prefix, or the others run twice" in dkron(*command).err
    assert [*jobs] == ["x", "y"]


@pytest.mark.parametrize(
    ("metadata", "source"),
    [({}, "was not imported"), ({"imported_from": "/a/x.timer"}, "was imported from /a/x.timer")],
)
def test_another_job_may_have_the_name(
    dkron: Dkron, jobs: dict[str, Any], tmp_path: Path, metadata: dict[str, str], source: str
) -> None:
    path = tab(tmp_path / "tab", "x a")
    dkron("import", "crontab", path, "--user", "alice")
    jobs["x"] |= {"metadata": metadata, "schedule": "@daily"}
    told = dkron("import", "crontab", path, "--user", "alice")
    assert f"the job with this name here {source} and differs in schedule" in told.err
    assert "import this one alone with --prefix" in told.err
    jobs["x"]["executor"] = "external"  # recorded
    assert "x: exists here and differs in schedule" in dkron("import", "crontab", path, "--user", "alice").err


def test_a_job_that_0_1_imported_is_unchanged(dkron: Dkron, jobs: dict[str, Any], tmp_path: Path) -> None:
    path = tab(tmp_path / "tab", "x a", "x b")
    dkron("import", "crontab", path, "--user", "alice")
    config = jobs["x"]["executor_config"]
    config["env"] = config["env"].replace(":/usr/sbin:/sbin:/usr/local/bin:/usr/local/sbin", "")
    jobs["x"]["metadata"] = {"imported_from": f"{path}, line 7"}
    jobs["x-2"]["tags"] = {"node": "db1"}
    found = json.loads(dkron("import", "crontab", path, "--user", "alice", "--format", "json").out)
    assert {job["name"]: job["action"] for job in found} == {"x": "unchanged", "x-2": "kept"}
    assert found[-1]["problem"] == "exists here and differs in tags: --replace changes it"


def test_a_dry_run_shows_the_commands_and_the_fires_there(dkron: Dkron, jobs: dict[str, Any], tmp_path: Path) -> None:
    told = dkron("import", "crontab", tab(tmp_path / "tab", "root a | b", "root c"), "--dry-run", "--format", "pretty")
    assert "created   a\n    cd ~root || exit 1\n    a | b\n" in told.out
    assert "! all jobs: it ran on one machine, but without tags" in told.out
    assert "next fires, in cron: 2026-" in told.out  # the cron here is in Berlin, the server in New York
    assert "T02:30:00-05:00" in told.out
    assert "its lines name users" in told.err
    assert "jobs run as root, which fails unless the agents of their nodes run as root" in told.err
    assert jobs == {}


def test_a_crontab_that_may_name_users(dkron: Dkron, jobs: dict[str, Any], tmp_path: Path) -> None:
    path = tab(tmp_path / "tab", "elsewhere /srv/a")
    told = dkron("import", "crontab", path)
    assert told.code == 2
    assert "give --system if the file has a column with users, or --no-system" in told.err
    dkron("import", "crontab", path, "--no-system")
    dkron("import", "crontab", path, "--system", "--prefix", "other-")
    assert [*jobs] == ["elsewhere", "other-a"]


def test_variables_that_only_cron_sets(
    dkron: Dkron, jobs: dict[str, Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    environment = tmp_path / "environment"
    monkeypatch.setattr(import_schedulers, "_ENVIRONMENT", environment)
    path = tab(tmp_path / "tab", "x")
    assert "cron also sets" not in dkron("import", "crontab", path).err
    environment.write_text('PATH="/bin"\n# A=1\nexport LANG=C\nhttp_proxy=http://proxy\n')
    assert f"cron also sets LANG, http_proxy from {environment}: " in dkron("import", "crontab", path).err
