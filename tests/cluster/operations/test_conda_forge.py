"""dkronpy works on conda-forge's Python, installed from its wheel, for a user who is not root.

That Python lacks functions that Debian's has. Nothing of the checkout's package is within reach of these tests.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.conftest import FULL
from tests.docs.page import ROOT, Block, Reader, typed
from tests.support.machine import MEMORY
from tests.support.programs import SYSTEM
from tests.support.sandbox import ORDINARY_USER
from tests.support.waiting import WaitTimeout

pytestmark = pytest.mark.needs("conda-python")

DESCRIBE = Block(
    0,
    "python",
    text="""
import json, os, sys, dkronpy
with open("python.json", "w") as file:
    json.dump({"user": os.getuid(), "version": sys.version, "package": dkronpy.__file__}, file)
""",
)
"""Notes what Python finds in the reader's folder and environment."""

DESCRIBE_AGENT = Block(0, "sh", text="cat /proc/$!/cmdline > agent.cmdline; cat /proc/$!/status > agent.status\n")


@contextmanager
def _public_folder() -> Iterator[Path]:
    """Yield a temporary folder that other users can enter, unlike those of pytest."""
    with tempfile.TemporaryDirectory(dir=MEMORY or "/tmp") as name:
        Path(name).chmod(0o755)
        yield Path(name)


@pytest.fixture(scope="module")
def venv() -> Iterator[Path]:
    """An environment with the wheel of this checkout. Its dependencies are those that the setup has installed."""
    with _public_folder() as folder:
        _run(sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", folder)
        (wheel,) = folder.glob("*.whl")
        _run("conda-python", "-I", "-m", "venv", "--system-site-packages", "--without-pip", folder / "venv")
        _run(folder / "venv/bin/python", "-I", "-m", "pip", "install", "--no-deps", "--no-index", wheel)
        yield folder / "venv"


@pytest.fixture
def reader(venv: Path) -> Iterator[Reader]:
    """An ordinary user whose folder holds only `dkron`, which the pages expect there."""
    path = f"{venv}/bin:{SYSTEM.resolve()}/bin:/usr/local/bin:/usr/bin:/bin"
    with _public_folder() as home:
        reader = Reader(home, {"PATH": path, "SSL_CERT_FILE": os.devnull}, ordinary_user=True)
        (reader.folder / "dkron").symlink_to(venv / "bin/dkron")
        yield reader


@pytest.mark.parametrize(
    "page", ["README.md", pytest.param("docs/start/tutorial.md", marks=[pytest.mark.needs("etcd"), pytest.mark.full])]
)
def test_commands_run_as_typed(page, reader, venv):
    start, *others = typed(ROOT / page)
    reader.type([start, DESCRIBE_AGENT, DESCRIBE, *others], within=500)

    _assert_installation(reader, venv)
    python, script, *_ = (reader.folder / "agent.cmdline").read_text().split("\0")
    assert (Path(python), (reader.folder / script).resolve()) == (venv / "bin/python", venv / "bin/dkron")
    assert f"\nUid:\t{ORDINARY_USER}\t{ORDINARY_USER}\t" in (reader.folder / "agent.status").read_text()


@pytest.mark.full
@pytest.mark.timeout(1000)
def test_the_tests_of_the_runner_pass(reader, venv):
    for folder in ("tests/support", "tests/integration/runner"):
        shutil.copytree(ROOT / folder, reader.folder / folder, ignore=shutil.ignore_patterns("__pycache__"))
    for file in ("tests/conftest.py", "pyproject.toml"):
        shutil.copy(ROOT / file, reader.folder / file)
    plugins = "--disable-plugin-autoload -p asyncio -p timeout -p tests.support.second_try"  # others are slow to load
    options = f"{plugins} -q --tb=short --basetemp ~/tmp --second-try=timeouts"
    # What this Python lacks concerns the start and the end of processes.
    paths = "tests/integration/runner" if FULL else "tests/integration/runner/{system,test_shell.py,test_scripts.py}"
    # The file of timeouts exists only if they were the only failures.
    tests = Block(0, "sh", text=f"python3 -m pytest {options} {paths} || test -f timeouts\n")
    within = 900
    reader.type([DESCRIBE, tests], within)

    _assert_installation(reader, venv)
    if (reader.folder / "timeouts").exists():
        raise WaitTimeout(within, f"the tests of the runner pass without a timeout:\n{reader.output()}")


def _assert_installation(reader: Reader, venv: Path) -> None:
    found = json.loads((reader.folder / "python.json").read_text())
    assert found["user"] == ORDINARY_USER != 0
    assert "conda-forge" in found["version"]
    assert Path(found["package"]).is_relative_to(venv)


def _run(*command: str | Path) -> None:
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, umask=0o022, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
