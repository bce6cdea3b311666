"""Which tests `./test` leaves out because they have passed before, and the times that it keeps."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.forked import ROOT
from tests.support.reuse import COMPONENTS, Project

STORE, CLUSTER = "tests/integration/store/test_store.py", "tests/cluster/test_cluster.py"
FILES = {
    "pytest.ini": "",
    ".gitignore": "__pycache__/\n.pytest_cache/\npassed\ntimes\n",
    "requirements.txt": "",
    "dkronpy/__init__.py": "",
    "dkronpy/api.py": "",
    "dkronpy/store/etcd.py": "def connect():\n    from dkronpy import tls",
    "dkronpy/tls.py": "",
    STORE: "def test_it(): pass",
    CLUSTER: "def test_it(): pass",
}


@pytest.fixture
def root(tmp_path: Path) -> Path:
    subprocess.run(["git", "init", "-q", tmp_path], check=True)
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    return tmp_path


def run(root: Path, code: int = 0) -> set[str]:
    """Run the project's tests, and return the files of those that ran."""
    environment = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONPATH": str(ROOT)}
    plugins = ["-p", "tests.support.reuse", "--passed=passed", "-p", "tests.support.timings", "--timings=times"]
    done = subprocess.run([sys.executable, "-m", "pytest", *plugins], cwd=root, env=environment, check=False)
    assert done.returncode == code
    return set(re.findall(r"^[\d.]+\t[\d.]+\t(\S+)::", (root / "times").read_text(), re.MULTILINE))


@pytest.mark.parametrize(
    ("changed", "affected"),
    [
        ("dkronpy/api.py", {CLUSTER}),
        ("dkronpy/new.py", {CLUSTER}),
        ("dkronpy/store/etcd.py", {CLUSTER, STORE}),
        ("dkronpy/tls.py", {CLUSTER, STORE}),
        ("dkronpy/__init__.py", {CLUSTER, STORE}),
        ("requirements.txt", {CLUSTER, STORE}),
        (STORE, {STORE}),
    ],
)
def test_what_a_change_affects(root: Path, changed: str, affected: set[str]) -> None:
    before = Project(root)
    (root / changed).write_text("changed = True")
    after = Project(root)
    assert {test for test in after.tests if before.digest(test) != after.digest(test)} == affected


def test_files_that_have_passed_run_again_after_a_change(root: Path) -> None:
    assert run(root) == {STORE, CLUSTER}
    assert run(root) == set()
    (root / "dkronpy/api.py").write_text("changed = True")
    assert run(root) == {CLUSTER}


@pytest.mark.parametrize(("body", "code"), [("assert False", 1), ("import pytest; pytest.skip('needs etcd')", 0)])
def test_a_file_runs_again_until_all_its_tests_have_passed(root: Path, body: str, code: int) -> None:
    (root / STORE).write_text(f"def test_one(): {body}\ndef test_another(): pass")
    assert run(root, code) == {STORE, CLUSTER}
    assert run(root, code) == {STORE}


def test_the_tests_of_components_start_no_agent() -> None:
    """They would then depend on modules that they don't import."""
    starting = re.compile(r'support\.cluster import|support\.processes import .*\bAgent\b|"-m", "dkronpy"')
    files = [file for folder in COMPONENTS for file in (ROOT / folder).rglob("*.py")]
    assert [file for file in files if starting.search(file.read_text())] == []
