"""`dkron replay` on backups."""

import json
from pathlib import Path

import pytest
import yaml

from dkronpy.core.model.job import Job
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.planner.timing import fires
from dkronpy.core.schedule import parse
from dkronpy.core.values.units import SECOND
from dkronpy.features.replay.outcomes import OUTCOME_RUNS, describe_outcome
from dkronpy.features.replay.scenarios import ReplayScenario
from dkronpy.storage.backup.file import BackupWriter
from tests.simulation.world import World
from tests.support.features.recorded import backup_of
from tests.support.released.releases import RELEASES
from tests.unit.cli.conftest import Dkron, mentions

PERIOD = ("--from", "2027-01-15T08:00:00Z", "--to", "2027-01-15T08:01:30Z")


@pytest.fixture
def backup(tmp_path: Path) -> str:
    world = World(0, faults=False)
    world.fail_rate = 0
    world.take_lead()
    # only nodes of this release run it
    shell = {"executor": "shell", "executor_config": {"command": "true"}}
    world.put(Job("tick", schedule="*/10 * * * * *", **shell))
    world.put(Job("nowhere", schedule="0 * * * * *", tags={"node": "none"}, **shell))
    world.advance(100 * SECOND)
    with BackupWriter(tmp_path / "backup") as writer:
        for line in backup_of(world):
            writer.write(line)
        writer.finish()
    return f"--backup={tmp_path / 'backup'}"


@pytest.fixture
def halved(backup: str, monkeypatch: pytest.MonkeyPatch) -> str:
    """Return the backup, and let this release fire every five seconds."""
    monkeypatch.setattr(fires, "parse", lambda *_, **__: parse("*/5 * * * * *", "UTC"))
    return backup


def test_without_differences_it_says_what_was_checked_and_what_was_not(dkron: Dkron, backup: str) -> None:
    result = dkron("replay", *PERIOD, backup, "--format=pretty")
    assert result.code == 0
    assert "2027-01-15 09:00:00 to 2027-01-15 09:01:30, 2 jobs:" in result.out
    assert mentions(result.out, "9 decisions…none")
    assert mentions(result.out, "1 decision of nowhere:…which nodes")


def test_a_job_that_needs_this_release_finds_a_node() -> None:
    job = Job("home", schedule="* * * * * *", executor="shell", executor_config={"command": "pwd", "cwd": "~"})
    run = ReplayScenario(job, 10 * SECOND).decide(Execution("home", 10 * SECOND, fire=10 * SECOND))
    assert describe_outcome(run) == OUTCOME_RUNS


def test_a_period_without_decisions_proves_nothing(dkron: Dkron, backup: str) -> None:
    assert "this proves nothing" in dkron("replay", "--from=2020-01-01", "--to=2020-01-02", backup).err


def test_differences_in_every_format(dkron: Dkron, halved: str) -> None:
    results = {
        form: dkron("replay", "tick", *PERIOD, halved, f"--format={form}")
        for form in ("json", "yaml", "tabular", "pretty")
    }
    assert {result.code for result in results.values()} == {1}
    data = json.loads(results["json"].out)
    assert yaml.safe_load(results["yaml"].out) == data
    last = {"at": "2027-01-15T08:01:25Z", "job": "tick", "about": "fire", "recorded": "no fire", "replayed": "fires"}
    assert data["differences"][-1] == last
    header, *rows = results["tabular"].out.splitlines()
    assert (header, rows[-1], len(rows)) == ("\t".join(last), "\t".join(last.values()), len(data["differences"]))
    assert f"and {len(rows) - 5} more of these jobs" in results["pretty"].out


@pytest.mark.parametrize(
    ("words", "code", "message"),
    [
        (("--to=2027-01-01",), 2, "--from must be before --to"),
        (("--timezone=Berlin",), 2, "Europe/Berlin"),
        (("--backup=missing",), 2, "can't read missing"),
        (("other",), 3, "has no job 'other'"),
    ],
)
def test_mistakes(dkron: Dkron, backup: str, words: tuple[str, ...], code: int, message: str) -> None:
    result = dkron("replay", *PERIOD, backup, *words)
    assert (result.code, result.out) == (code, "")
    assert message in result.err


@pytest.mark.slow
@pytest.mark.parametrize("release", RELEASES, ids=lambda path: path.name)
def test_this_release_decides_as_earlier_ones_did(dkron: Dkron, release: Path) -> None:
    period = ("--from=2020-01-01", "--to=2030-01-01", "--timezone=UTC")
    data = json.loads(dkron("replay", *period, f"--backup={release / 'backup.file'}", "--format=json").out)
    assert (data["recorded_by"], data["differences"]) == (release.name, [])
    assert data["checked"] > 10
    assert data["violations"] == []
