"""`dkron config`."""

import json
from pathlib import Path

import pytest

from dkronpy.util.files.documents import read_documents
from tests.unit.cli.conftest import Dkron

CONFIG = """
jobs:
  Nightly Report: {command: [report, "a b"], schedule: H H * * *, concurrency_groups: [db]}
  long: {command: sleep 300, tiemout: 5}
concurrency_groups: {db: {max: 2}}
"""


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    (tmp_path / "dsari.yaml").write_text(CONFIG)
    return tmp_path


def test_check(dkron: Dkron, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    told = dkron("config", "check", str(directory))
    assert (told.code, told.out) == (0, "files: 1, jobs: 2, concurrency groups: 1\n")
    assert "dsari.yaml: jobs.long.tiemout: is an unknown key" in told.err
    assert json.loads(dkron("config", "check", str(directory), "--format", "json").out)["jobs"] == 2
    told = dkron("config", "check", str(directory), "--strict")
    assert (told.code, told.out) == (2, "")
    monkeypatch.setenv("DSARI_HOME", str(directory))
    (directory / "etc").mkdir()
    (directory / "etc/dsari.json").write_text('{"jobs": {"a": {}, "b": {"command": "b", "schedule": "x"}}}')
    told = dkron("config", "check")
    assert (told.code, told.out) == (2, "")
    assert "dsari.json: jobs.a.command: is missing" in told.err


def test_a_job_may_have_a_script_instead_of_a_command(dkron: Dkron, tmp_path: Path) -> None:
    (tmp_path / "dsari.yaml").write_text("jobs: {a: {dkron: {script: date}}}")
    assert dkron("config", "check", str(tmp_path), "--strict").code == 0


def test_dump(dkron: Dkron, directory: Path) -> None:
    jobs = json.loads(dkron("config", "dump", str(directory), "--format", "json").out)
    assert [job["name"] for job in jobs] == ["nightly-report", "long"]
    assert jobs[0]["executor_config"]["command"] == "report 'a b'"
    (nightly, _) = read_documents(dkron("config", "dump", str(directory)).out, "dump")
    assert nightly.value["concurrency"] == "queue_newest"
    assert "tiemout: 5" in dkron("config", "dump", "--raw", str(directory)).out
    told = dkron("config", "dump", str(directory / "nowhere"))
    assert (told.code, told.out) == (2, "")
    assert "is invalid" in told.err
