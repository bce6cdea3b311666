"""An import says where a rule fires at other times than in dsari."""

from pathlib import Path

import pytest

from dkronpy.features.migration.sources.dsari.importer import read_dsari
from tests.unit.features.dsari.test_rules import DIFFERENCES, loaded


@pytest.mark.parametrize(("rule", "timezone", "words"), DIFFERENCES)
def test_what_differs_is_said(tmp_path: Path, rule: str, timezone: str, words: str) -> None:
    loaded(tmp_path, rule, timezone)
    (job,) = read_dsari(tmp_path, {}).jobs
    assert any(words in change.text for change in job.changes)
