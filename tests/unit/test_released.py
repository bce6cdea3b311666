"""Everything that earlier releases offered still exists. `tests/support/released/offered.py` says what that
includes."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest

from tests.support.programs import ROOT
from tests.support.released.offered import gone, offered
from tests.support.released.releases import RELEASES


def test_nothing_offered_by_a_release_has_gone():
    now = offered()
    missing = [
        f"{release.name}: {item}"
        for release in RELEASES
        for item in gone((release / "offered.txt").read_text().splitlines(), now)
    ]
    assert not missing, "\n".join(missing)


@pytest.mark.parametrize(
    ("now", "kept"),
    [
        ("run(job, env=, at=, *, wait=, quiet=)", True),
        ("run(job=, env=, wait=)", True),
        ("run(job, at=, env=, *, wait=)", False),
        ("run(job, *, env=, wait=)", False),
        ("run(name, env=, *, wait=)", False),
        ("run(job, env, *, wait=)", False),
        ("run(job, env=)", False),
        ("run(job, env=, *, wait=, node)", False),
        ("async run(job, env=, *, wait=)", False),
    ],
)
def test_a_signature_may_only_change_so_that_old_calls_still_work(now, kept):
    then = ["run(job, env=, *, wait=)"]
    assert gone(then, {now}) == ([] if kept else then)


def test_old_modules_are_attributes_of_the_client_without_an_import():
    names = ["errors.NotFound", "pieces.Chunk", "certificates.Certificates", "waiting.Waiting", "shapes.Job"]
    program = f"from dkronpy import client; {', '.join(f'client.{name}' for name in names)}"
    done = subprocess.run([sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")


def test_each_release_in_the_changelog_is_recorded():
    versions = re.findall(r"^## (\d[\d.]+)$", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
    assert sorted(versions) == [release.name for release in RELEASES], "see docs/develop/contributing.md"
