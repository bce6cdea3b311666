"""A pytest plugin that leaves out test files which have passed before, unless something that they depend on has changed
(see `./test`).

`--passed FILE` keeps a digest of what each test file depended on when all its tests passed. A test file depends on
every file of the project except the tests that it doesn't import. Only those in `COMPONENTS` depend on less.
"""

from __future__ import annotations

import ast
import hashlib
import json
import subprocess
import sys
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path, PurePosixPath
from typing import Any

import pytest

COMPONENTS = {
    "tests/integration/executors/": ("dkronpy/executors/", "dkronpy/runner/"),
    "tests/integration/gossip/": (),
    "tests/integration/history/": ("dkronpy/history/", "docs/history.md"),
    "tests/integration/runner/": ("dkronpy/executors/", "dkronpy/runner/"),
    "tests/integration/store/": ("dkronpy/store/",),
    "tests/model/": (),
}
"""Folders whose tests start no agent, and what they use without importing it. They depend on that, on `_SURROUNDINGS`,
on their folder, and on the modules that all this imports."""
_SURROUNDINGS = ("pyproject.toml", "requirements", "tests/data/", "tests/setup", "tests/support/")

ONLY_FULL = "runs only with ./test --full"
"""The only reason for skipping a test that doesn't keep its file from having passed."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--passed", type=Path, metavar="FILE", help="leave out the test files that have passed unchanged")


def pytest_configure(config: pytest.Config) -> None:
    if worker := getattr(config, "workerinput", None):  # of xdist
        config.option.ignore = worker.get("ignore", config.option.ignore)
    elif file := config.getoption("passed"):
        config.pluginmanager.register(Reuse(config, file))


class Project:
    """The files that git knows or would add, by their paths from the root."""

    def __init__(self, root: Path) -> None:
        listed = subprocess.check_output(["git", "ls-files", "-coz", "--exclude-standard"], cwd=root, text=True)
        self._contents = {name: (root / name).read_bytes() for name in listed.split("\0") if (root / name).is_file()}
        self._digests = {name: hashlib.sha256(content).hexdigest() for name, content in self._contents.items()}
        self.tests = {name for name in self._contents if PurePosixPath(name).match("test_*.py")}
        self._imports = cache(self._read_imports)

    def digest(self, test: str) -> str:
        """Return the digest of everything that a test file depends on."""
        files = sorted((name, self._digests[name]) for name in self.dependencies(test))
        return hashlib.sha256(json.dumps([sys.version, files]).encode()).hexdigest()

    def dependencies(self, test: str) -> set[str]:
        others = self._contents.keys() - self.tests
        for folder, used in COMPONENTS.items():
            if test.startswith(folder):
                code = [name for name in others if name.startswith((folder, "tests/conftest.py", *used))]
                return self._imported([test, *code]) | {name for name in others if name.startswith(_SURROUNDINGS)}
        return self._imported([test]) | others

    def _imported(self, files: Iterable[str]) -> set[str]:
        """Return these files and those that they import, directly or not."""
        reached = wave = set(files)
        while wave := {module for name in wave for module in self._imports(name)} - reached:
            reached = reached | wave
        return reached

    def _read_imports(self, name: str) -> set[str]:
        """Return the files of a module's imports, wherever they stand in it, and those of their packages."""
        files = set()
        for module in _modules(self._contents[name]) if name.endswith(".py") else ():
            path = PurePosixPath(module.replace(".", "/"))
            files |= {f"{part}{end}" for part in (path, *path.parents) for end in (".py", "/__init__.py")}
        return files & self._contents.keys()


def _modules(source: bytes) -> Iterator[str]:
    """Yield the imported names that may be modules."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


class Reuse:
    """Leaves out the test files that are unchanged, and notes which of the others pass. It takes the digests before the
    first test, so that an edit during the run doesn't count as tested."""

    def __init__(self, config: pytest.Config, file: Path) -> None:
        project = Project(config.rootpath)
        self._file = file
        self._digests = {test: project.digest(test) for test in project.tests}
        before = json.loads(file.read_text()) if file.exists() else {}
        self._reused = {test for test, digest in self._digests.items() if before.get(test) == digest}
        self._passed: dict[str, bool] = {}
        config.option.ignore = [*(config.option.ignore or ()), *(str(config.rootpath / test) for test in self._reused)]

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        node.workerinput["ignore"] = node.config.option.ignore

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        test = report.nodeid.partition("::")[0]
        fine = report.passed or (report.skipped and ONLY_FULL in report.longreprtext)
        self._passed[test] = fine and self._passed.get(test, True)

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self._reused:
            session.exitstatus = pytest.ExitCode.OK
        elif session.exitstatus in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED) and not session.shouldfail:
            # Otherwise it was cut short, perhaps in the middle of a file.
            tests = self._reused | {test for test, passed in self._passed.items() if passed}
            self._file.write_text(json.dumps({test: self._digests[test] for test in sorted(tests)}, indent=0))

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        if self._reused:
            terminalreporter.line(
                f"{len(self._reused)} of {len(self._digests)} test files were left out: they have passed, and nothing "
                f"that they depend on has changed. To run them, delete {self._file}."
            )
