"""`dkron import crontab` against a server that keeps the jobs."""

import copy
import io
import json
import os
import pty
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from dkronpy.api.jobs.dialects import Dialect
from dkronpy.features.migration.sources.cron import files
from tests.support.outside.fake_api import FakeServer, Request
from tests.support.valid_job import valid_job
from tests.unit.cli.conftest import Dkron, mentions


@pytest.fixture
def jobs(server: FakeServer) -> dict[str, Any]:
    """The server's jobs."""
    kept: dict[str, Any] = {}

    def restore(request: Request) -> list[Any]:
        kept.update({job["name"]: valid_job(job, Dialect.BACKUP).to_document() for job in request.body})
        return []

    server.on("GET", "/v1/jobs", lambda request: [] if "counterpart" in request.query else [*kept.values()])
    server.on("GET", "/v1", {"agent": {"timezone": "America/New_York"}})
    server.on("GET", "/v1/calendars", [])
    server.on("POST", "/v1/restore", restore)
    return kept


def tab(path: Path, *commands: str) -> str:
    path.write_text("".join(f"30 2 * * * {command}\n" for command in commands))
    return str(path)


@pytest.mark.usefixtures("jobs")
def test_differences_are_named_without_a_terminal(dkron: Dkron, tmp_path: Path) -> None:
    (tmp_path / "tab").write_text("MAILTO=ops@example.com\n@reboot up\n0 2 * * * df\n")
    command = ("import", "crontab", str(tmp_path / "tab"), "--user", "alice", "--dry-run")
    rows = json.loads(dkron(*command, "--format", "json").out)
    result = dkron(*command)
    assert [line.split("\t")[0] for line in result.out.splitlines()] == ["name", "up", "df"]
    assert [change for row in rows for change in row["changes"] if change["text"] not in result.err] == []
    assert mentions(result.err, "up: @reboot")
    assert result.err.count("ops@example.com") == 1


@pytest.mark.usefixtures("jobs")
def test_a_new_shadow_of_a_line_that_was_cut_over_runs_nowhere(dkron: Dkron, tmp_path: Path) -> None:
    (tmp_path / "tab").write_text("# dkronpy took job x at 2026-11-02T12:00:20Z: 30 2 * * * x\n30 2 * * * y\n")
    command = ("import", "crontab", str(tmp_path / "tab"), "--user", "alice", "--dry-run")
    warnings = dkron(*command, "--shadow").err
    assert mentions(warnings, "x: …nothing runs it…dkron cut-over x…dkron give-back x")
    assert warnings.count("nothing runs it") == 1
    assert "nothing runs it" not in dkron(*command).err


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
        "x-b\tunchanged\t0\t30 2 * * *",
        "x-c\tunchanged\t0\t30 2 * * *",
        "x-d\tcreated\t0\t30 2 * * *",
        "x-a\tgone\t0\t",
    ]
    assert told.code == 0
    assert told.err.splitlines()[-1] == "  dkron job delete x-a"
    assert len(jobs) == 4


def test_a_prefix_for_another_machine(dkron: Dkron, jobs: dict[str, Any], tmp_path: Path) -> None:
    options = ("--user", "alice", "--tag")
    dkron("import", "crontab", tab(tmp_path / "tab", "x"), *options, "node=db1")
    command = ("import", "crontab", tab(tmp_path / "tab", "x", "y"), *options, "node=db2")
    assert "another machine, use --prefix" in dkron(*command, "--dry-run").err
    assert mentions(dkron(*command).err, "--prefix…twice")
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
    assert mentions(told.err, f"{source}…differs in schedule")
    assert mentions(told.err, "alone…--prefix")
    jobs["x"]["executor"] = "external"  # recorded
    assert mentions(dkron("import", "crontab", path, "--user", "alice").err, "x: exists…differs in schedule")


def test_importing_again_only_changes_a_job_with_replace(dkron: Dkron, jobs: dict[str, Any], tmp_path: Path) -> None:
    (tmp_path / "etc/cron.d").mkdir(parents=True)
    (tmp_path / "etc/timezone").write_text("Asia/Tokyo\n")
    command = ("import", "crontab", tab(tmp_path / "etc/cron.d/a", "nobody [ -x x ] && x", "nobody y"))
    dkron(*command)
    current = copy.deepcopy(jobs["x"])
    jobs["x"] |= {"timezone": "", "metadata": {"imported_from": f"{command[2]}, line 7"}}
    jobs["x"]["executor_config"]["command"] = "cd ~nobody || exit 1\n[ -x x ] && x"  # as an earlier release wrote it
    jobs["y"]["tags"] = {"node": "db1"}
    x, y = json.loads(dkron(*command, "--format", "json").out)
    assert (x["name"], x["action"], y["action"]) == ("x", "kept", "kept")
    assert mentions(y["problem"], "differs in tags…--replace")
    assert dkron(*command, "--replace").code == 0
    assert (jobs["x"], current["timezone"]) == (current, "Asia/Tokyo")


def test_a_dry_run_shows_the_commands_and_the_fires_there(
    dkron: Dkron, jobs: dict[str, Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("time.time_ns", lambda: 1_796_126_400 * 10**9)  # 2026-12-01T12:00:00Z
    told = dkron("import", "crontab", tab(tmp_path / "tab", "root a | b", "root c"), "--dry-run", "--format", "pretty")
    assert mentions(told.out, "created   a\n    cd ~root …\n    a | b\n")
    assert mentions(told.out, "! all jobs:…any one node")
    # The cron here is in Berlin, and the server in New York.
    assert "next fires, in cron: 2026-12-01T20:30:00-05:00" in told.out
    assert "next fires, here:   2026-12-02T02:30:00-05:00" in told.out
    assert "its lines name users" in told.err
    assert mentions(told.err, "as root…run-jobs-as-other-users")
    assert jobs == {}


def test_a_crontab_that_may_name_users(dkron: Dkron, jobs: dict[str, Any], tmp_path: Path) -> None:
    path = tab(tmp_path / "tab", "elsewhere /srv/a")
    told = dkron("import", "crontab", path)
    assert told.code == 2
    assert mentions(told.err, "--system…--no-system")
    dkron("import", "crontab", path, "--no-system")
    dkron("import", "crontab", path, "--system", "--prefix", "other-")
    assert [*jobs] == ["elsewhere", "other-a"]


def test_jobs_can_keep_crons_mail(dkron: Dkron, server: FakeServer, jobs: dict[str, Any], tmp_path: Path) -> None:
    server.on("POST", "/v1/notifications/preview", {"recipients": []})
    (tmp_path / "tab").write_text('@daily a\nMAILTO=ops@example.com\n@daily b\n@daily -n c\nMAILTO=""\n@daily d\n')
    command = ("import", "crontab", str(tmp_path / "tab"), "--user", "alice", "--format", "pretty")
    assert "--keep-mail" in dkron(*command).out
    assert dkron(*command, "--keep-mail", "--replace").code == 0
    assert dkron(*command, "--replace").code == 0
    assert [name for name, job in jobs.items() if (job["notify"] or {}).get("output")] == ["a", "b"]
    assert (jobs["b"]["notify"]["to"], jobs["b"]["owner_email"]) == (["owner"], "ops@example.com")


# ---- Kinds of cron.

DUMP = "cd /srv && dump > $(date +%F).sql"


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The files of this machine, which has no cron."""
    monkeypatch.setattr(files, "_ROOT", tmp_path, raising=False)
    for folder in ("etc/crontabs", "usr/sbin"):
        (tmp_path / folder).mkdir(parents=True)
    return tmp_path


@pytest.mark.parametrize(("file", "options"), [("etc/crontabs/root", ()), ("tab", ("--cron", "busybox"))])
def test_busybox_passes_percent_signs_on(
    dkron: Dkron, jobs: dict[str, Any], root: Path, file: str, options: tuple[str, ...]
) -> None:
    path = tab(root / file, DUMP)
    assert dkron("import", "crontab", path, *options).code == 0
    assert [job["executor_config"]["command"] for job in jobs.values()] == [DUMP]
    assert dkron("import", "crontab", path, "--record", *options).out.endswith(f" dump -- /bin/sh -c '{DUMP}'\n")


def test_the_machines_crond_reads_what_crontab_prints(
    dkron: Dkron, jobs: dict[str, Any], root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (root / "usr/sbin/crond").symlink_to("/bin/busybox")
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(f"30 2 * * * {DUMP}\n".encode())))
    told = dkron("import", "crontab", "-")
    assert (told.code, jobs["dump"]["executor_config"]["command"]) == (0, DUMP)
    assert "Assuming busybox: give --cron" in told.err


def test_an_unknown_cron_cuts_and_breaks_nothing(dkron: Dkron, jobs: dict[str, Any], root: Path) -> None:
    path = tab(root / "tab", DUMP, "mail ops%hello", r"a; b +\%F # nightly")
    told = dkron("import", "crontab", path)
    assert (told.code, [*jobs]) == (1, ["mail", "a"])
    assert mentions(told.err, "line 1:…BusyBox…%")
    assert mentions(told.err, "--cron busybox…--cron vixie")
    told = dkron("import", "crontab", path, "--record")
    dump, mail, other = told.out.splitlines()
    assert (told.code, dump) == (0, f"30 2 * * * {DUMP}")
    assert mail.endswith(" mail -- mail ops%hello")
    assert other.endswith(r" a -- /bin/sh -c 'a; b +\%F' # nightly")
    assert "line 1 stays" in told.err


@pytest.mark.usefixtures("jobs")
def test_an_ordinary_crontab_needs_no_word_on_its_cron(dkron: Dkron, root: Path) -> None:
    told = dkron("import", "crontab", tab(root / "tab", r"/opt/a $(date +\%F)", "/opt/b # 100%"))
    assert (told.code, "--cron" in told.err) == (0, False)


@pytest.mark.slow
def test_a_terminal_is_asked_although_the_crontab_is_piped() -> None:
    ours, theirs = pty.openpty()
    try:
        os.write(ours, b"what\nb\n")
        start = 'exec setsid --wait sh -c \'exec "$@" 2<>"$0"\' "$@"'  # opening it makes it the session's terminal
        command = [os.ttyname(theirs), sys.executable, "-m", "dkronpy", "import", "crontab", "--record", "-"]
        text = f"30 2 * * * {DUMP}\n"
        printed = subprocess.check_output(["sh", "-c", start, "sh", *command], input=text, text=True, timeout=60)
        assert printed.endswith(f"-c '{DUMP}'\n")
        assert b"Which cron reads it" in os.read(ours, 4096)
    finally:
        os.close(ours)
        os.close(theirs)


# ---- Names, and odd lines.


def test_the_user_chooses_names(dkron: Dkron, jobs: dict[str, Any], tmp_path: Path) -> None:
    path = tab(tmp_path / "tab", "a", "b")
    for _ in range(2):
        assert dkron("import", "crontab", path, "--name", "2=a", "--prefix", "db-").code == 0
    assert {name: job["metadata"]["imported_command"] for name, job in jobs.items()} == {"db-a-2": "a", "db-a": "b"}
    assert dkron("import", "crontab", path, "--name", "2=other", "--record").out.endswith(" other -- b\n")
    told = dkron("import", "crontab", path, "--name", "3=c", "--record")
    assert (told.code, told.out) == (2, Path(path).read_text())  # it may be piped into crontab
    assert mentions(told.err, "no job…line 3")
    assert "write it like 3=backup" in dkron("import", "crontab", path, "--name", "a=c").err


@pytest.mark.parametrize(
    "comment", [b"# Gr\xf6\xdfe", b"# \0", b"# a\rb", b"#!/usr/bin/crontab", b"\xef\xbb\xbf" * 2 + b"#"]
)
def test_a_comment_refuses_no_crontab(dkron: Dkron, jobs: dict[str, Any], tmp_path: Path, comment: bytes) -> None:
    (tmp_path / "tab").write_bytes(comment + b"\n30 2 * * * a\n30 3 * * * b # gro\xdf\n")
    assert dkron("import", "crontab", str(tmp_path / "tab")).code == 0
    assert [job["executor_config"]["command"] for job in jobs.values()] == ["a", "b # gro?"]


@pytest.mark.parametrize(
    "line",
    [b"0 0 5 * * * root /opt/c", b"0 5 * * * /opt/c now", b"0 5 * * * root", b"0 5 * * * root /opt/\xe4", b"my.name=1"],
)
def test_a_bad_line_changes_no_other(dkron: Dkron, jobs: dict[str, Any], tmp_path: Path, line: bytes) -> None:
    (tmp_path / "tab").write_bytes(line + b"\n30 2 * * * root /opt/a\n30 3 * * * nobody /opt/b\n")
    dkron("import", "crontab", str(tmp_path / "tab"))
    assert {name: job["executor_config"]["su"] for name, job in jobs.items()} == {"a": "root", "b": "nobody"}


def test_a_bad_line_does_not_turn_users_into_programs(dkron: Dkron, jobs: dict[str, Any], tmp_path: Path) -> None:
    told = dkron("import", "crontab", tab(tmp_path / "tab", "elsewhere /srv/a", "elsewhere /srv/b", "/srv/c"))
    assert (told.code, jobs) == (2, {})
    assert "give --system" in told.err


def test_a_line_with_a_user_does_not_refuse_a_users_crontab(dkron: Dkron, jobs: dict[str, Any], tmp_path: Path) -> None:
    dkron("import", "crontab", tab(tmp_path / "tab", "/srv/a", "/srv/b", "root /srv/c"))
    assert [*jobs][:2] == ["a", "b"]
