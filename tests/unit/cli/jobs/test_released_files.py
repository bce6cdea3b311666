"""The job files of the last release still apply: those in its manual, and its recorded jobs."""

import json
import re
import subprocess
import textwrap

import pytest

from dkronpy.core.values.placeholders import find_secret_names
from dkronpy.executors.found import installed
from tests.support.programs import ROOT
from tests.support.released.releases import LAST_RELEASE_COMMIT, RELEASES
from tests.support.storage.memory_history import MemoryHistory
from tests.unit.cli.jobs import test_apply

client = test_apply.client
apply = test_apply.apply

_YAML_BLOCK = re.compile(r"^ *```yaml[^\n]*\n(.*?)^ *```", re.MULTILINE | re.DOTALL)
_FIRST_LINES = ("name:", "kind:", "defaults:", "- ", "executor:")
"""How job files begin. Other blocks are settings, or files of other programs."""
_PREPARED = """\
- {kind: channel, name: ops, webhook: "http://127.0.0.1:1/hook"}
- {kind: channel, name: pager, webhook: "http://127.0.0.1:1/hook"}
- {kind: group, name: database, max: 1}
- {kind: group, name: db, max: 1}
- {kind: role, name: finance, level: viewer}
"""


def git(*arguments: str) -> str:
    """Return nothing in a shallow clone, so that the pages are skipped."""
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=False).stdout


PAGES = git("grep", "-l", "```yaml", LAST_RELEASE_COMMIT, "--", "README.md", "docs", ":!docs/develop").split()
"""The files in `docs/develop` need the plug-ins of their page."""


def read_files(page: str) -> list[str]:
    blocks = map(textwrap.dedent, _YAML_BLOCK.findall(git("show", page)))
    return [block for block in blocks if block.startswith(_FIRST_LINES)]


@pytest.fixture(autouse=True)
def prepared(client, apply, monkeypatch) -> None:
    """Have what a real server has, and what the pages create with commands."""
    installed()
    monkeypatch.setattr(MemoryHistory, "keeps_files", True)
    assert apply(_PREPARED).code == 0


@pytest.mark.parametrize("page", [*filter(read_files, PAGES)], ids=lambda page: page.partition(":")[2])
def test_the_files_of_the_manual_apply(client, apply, tmp_path, page: str) -> None:
    for number, text in enumerate(read_files(page)):
        for secret in {*find_secret_names(text), *re.findall(r"\{secret: ([\w-]+)\}", text)}:
            client.put_secret(secret, "a-long-value")
        for script in re.findall(r"script_file: (\S+)", text):
            (tmp_path / script).write_text("date\n")
        result = apply(f"name: example-{number}\n{text}" if text.startswith("executor:") else text)
        assert result.code == 0, f"{text}\n{result.err}"


def test_the_recorded_jobs_apply(client, apply) -> None:
    answers = json.loads((RELEASES[-1] / "answers.json").read_text())
    others = [
        {"kind": "settings", **answers["/settings"]},
        *({"kind": "calendar", **one} for one in answers["/calendars"]),
    ]
    # Files have chains with `steps`, and not as the jobs that the API shows.
    jobs = [job for job in answers["/jobs"] if not job.get("chain")]
    result = apply(json.dumps(others + jobs))
    assert result.code == 0, result.err
    assert {job["name"] for job in client.jobs()} == {job["name"] for job in jobs}
