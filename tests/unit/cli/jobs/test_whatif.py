"""`dkron whatif`, and the runs that `dkron apply --dry-run` shows, against the real API."""

import json
from pathlib import Path

import pytest

from dkronpy.client import Client
from dkronpy.features.whatif.commands import whatif_report
from tests.support.agents.api_node import NODE
from tests.unit.cli import test_formats
from tests.unit.cli.conftest import Dkron, mentions
from tests.unit.cli.jobs import test_apply
from tests.unit.cli.jobs.test_apply import add

client = test_apply.client
FILE = """\
{name: backup, schedule: "0 3 * * MON-FRI", executor: shell, executor_config: {command: date}}
---
{name: new_report, schedule: "0 3 * * SUN", executor: shell, executor_config: {command: date}}
---
{kind: group, name: database, max: 2}
"""


@pytest.fixture
def file(tmp_path: Path) -> str:
    (tmp_path / "jobs.yml").write_text(FILE)
    return str(tmp_path / "jobs.yml")


@pytest.fixture
def jobs(client: Client) -> None:
    add(client, "backup", schedule="0 2 * * *")
    add(client, "sync", schedule="0 3 * * *", timezone="Europe/Berlin")
    add(client, "verify", schedule="", parent_job="backup")


def changes(dkron: Dkron, *argv: str) -> dict[str, dict[str, int]]:
    result = dkron("whatif", *argv, "--format", "json")
    assert (result.code, result.err) == (0, "")
    rows = json.loads(result.out)["jobs"]
    return {job["name"]: {effect: runs for effect, runs in job["effects"].items() if runs} for job in rows}


@pytest.mark.usefixtures("jobs")
def test_a_file_in_each_format(dkron: Dkron, file: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "100")
    forms = ("--format=pretty", "--format=tabular", "--markdown")
    test_formats.check("whatif", "".join(f"--- {form}\n{dkron('whatif', file, form).out}" for form in forms))


@pytest.mark.usefixtures("jobs")
def test_questions_without_a_file(dkron: Dkron, client: Client) -> None:
    client.put_calendar("freeze", {"all_jobs": True, "days": ["2030-01-01"]})
    day = ("--on", "sunday")
    assert changes(dkron, "--timezone", "Europe/Helsinki", *day) == {"backup": {"moved": 1}}
    assert changes(dkron, "--job", "sync", "--timezone", "UTC", *day) == {"sync": {"moved": 1}}
    assert changes(dkron, "--job", "verify", "--schedule", "@hourly", *day) == {"verify": {"added": 24}}
    assert changes(dkron, "--delete", "sync", *day) == {"sync": {"removed": 1}}
    assert changes(dkron, "--away", NODE, *day) == {"backup": {"no_node": 1}, "sync": {"no_node": 1}}
    assert changes(dkron, "--delete", "calendar/freeze", "--on", "2030-01-01")["sync"] == {"added": 1}


def test_changes_to_a_shadow(dkron: Dkron, client: Client) -> None:
    add(client, "backup", schedule="0 2 * * *", shadow=True)
    question = ("whatif", "--job", "backup", "--schedule", "0 3 * * *", "--on", "sunday")
    for form in ("--format=pretty", "--markdown"):
        out = " ".join(dkron(*question, form).out.split())
        assert "no run changes" not in out
        assert mentions(out, "1 shadow would change…backup…1 moves 1h later")
    assert mentions(dkron(*question).err, "shadow backup: 1 moves 1h later")


@pytest.mark.usefixtures("jobs")
def test_a_dry_run_sums_up_the_runs_without_a_terminal(dkron: Dkron, file: str) -> None:
    result = dkron("apply", file, "--dry-run")
    assert result.out.startswith("name\taction\tfields\n")
    assert mentions(result.err, "the runs of 2 jobs change")


@pytest.mark.usefixtures("jobs")
def test_long_tables_are_cut(dkron: Dkron, file: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(whatif_report, "MAX_ROWS", 1)
    out = dkron("whatif", file, "--markdown").out
    assert ("| backup |" in out, "report" in out, "And 1 more" in out) == (True, False, True)


@pytest.mark.parametrize(
    ("argv", "words"),
    [
        ((), "name a change"),
        (("--job", "backup"), "add --schedule or --timezone"),
        (("--schedule", "@daily"), "add --job"),
        (("--job", "backup", "--schedule", "61 * * * *"), "--job: backup: schedule: "),
        (("--away", "none"), "--away: …no node 'none'"),
        (("--timezone", "Berlin"), "--timezone: unknown time zone"),
        (("--delete", "none"), "--delete: …no job 'none'"),
        (("--delete", "sync", "--on", "someday"), "is not a day"),
        (("--delete", "sync", "--on", "2020-01-01"), "has passed"),
        (("--delete", "sync", "--on", "sun", "--to", "+1d"), "names the whole period"),
        (("--delete", "sync", "--to", "2020-01-01"), "--to: must be after"),
    ],
)
@pytest.mark.usefixtures("jobs")
def test_mistakes(dkron: Dkron, argv: tuple[str, ...], words: str) -> None:
    result = dkron("whatif", *argv)
    assert (result.code, result.out) == (2, "")
    assert mentions(result.err, words)


@pytest.mark.usefixtures("jobs")
def test_a_dry_run_adds_the_runs_to_its_rows(dkron: Dkron, file: str) -> None:
    rows = json.loads(dkron("apply", file, "--dry-run", "--format", "json").out)
    whole = json.loads(dkron("whatif", file, "--format", "json").out)
    assert [row.get("runs") for row in rows] == [None, *whole["jobs"]]
