"""An agent refuses to start on a system that lacks something, and names the fix."""

import sqlite3
import subprocess
import sys

import pytest

from dkronpy.cli.cluster import agent_requirements
from dkronpy.cli.cluster.agent_requirements import check_requirements
from dkronpy.cluster.config import load
from dkronpy.console.context import CommandError


def check(*options: str) -> None:
    check_requirements(load(list(options), {}).settings)


def test_a_python_without_ctypes(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setitem(sys.modules, "ctypes", None)
    with pytest.raises(CommandError, match=r"has no module ctypes .*built with libffi"):
        check()


def test_a_python_without_zstd(tmp_path):
    program = "import sys; sys.modules['_zstd'] = None; from dkronpy.cli.main import main; sys.exit(main())"
    for command in (["agent", "--server"], ["backup", "file"]):
        ended = subprocess.run(
            [sys.executable, "-c", program, *command], cwd=tmp_path, capture_output=True, text=True, check=False
        )
        (line,) = ended.stderr.splitlines()
        assert (ended.returncode, "built with libzstd" in line) == (1, True)


def test_a_system_without_all_of_proc(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(agent_requirements, "_PROC_FILES", ("/proc/missing",))
    with pytest.raises(CommandError, match="can't read /proc/missing: mount all of /proc"):
        check()


def test_only_a_server_needs_a_recent_sqlite(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(sqlite3, "sqlite_version_info", (3, 22, 0))
    check()
    with pytest.raises(CommandError, match=r"a server needs SQLite 3\.25 or newer"):
        check("--server")
