"""Features keep to their folders. The rules for imports within the package are in `pyproject.toml`."""

import re

import pytest

from dkronpy.features import FEATURE_NAMES
from tests.support.features.removable import REMOVABLE
from tests.support.programs import ROOT


def test_the_list_names_every_feature() -> None:
    assert sorted([*FEATURE_NAMES, "documents"]) == sorted(
        file.parent.name for file in ROOT.glob("dkronpy/features/*/__init__.py")
    )


@pytest.mark.parametrize("name", REMOVABLE)
def test_a_feature_can_be_deleted_with_the_folders_of_its_name(name: str) -> None:
    imported = re.compile(rf"(?:from|import) (?:dkronpy\.features|tests[\w.]*)(?:\.| import .*\b){name}\b")
    files = [file.relative_to(ROOT) for top in ("dkronpy", "tests", "bench") for file in ROOT.glob(f"{top}/**/*.py")]
    others = [file for file in files if name not in file.parts]
    assert [str(file) for file in others if imported.search((ROOT / file).read_text())] == []
