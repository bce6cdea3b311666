"""The layout stays small enough to take in at a glance. The import rules are in `pyproject.toml`."""

from __future__ import annotations

import re
from collections import Counter

from tests.support.programs import ROOT


def test_there_are_at_most_twelve_packages() -> None:
    packages = [file.parent.name for file in ROOT.glob("dkronpy/*/__init__.py")]
    assert len(packages) <= 12


def test_no_folder_has_more_than_twenty_modules() -> None:
    files = [*ROOT.glob("dkronpy/**/*.py"), *ROOT.glob("tests/**/*.py")]
    sizes = Counter(file.parent for file in files if file.name != "__init__.py")
    assert {folder: size for folder, size in sizes.items() if size > 20} == {}


def test_each_package_says_what_it_is() -> None:
    """A folder without `__init__.py` would also escape the import rules."""
    files = {file.with_name("__init__.py") for file in ROOT.glob("dkronpy/**/*.py")}
    assert [file for file in files if not file.exists() or not file.read_text().startswith('"""')] == []


def test_the_files_in_the_description_of_a_package_exist() -> None:
    for file in ROOT.glob("dkronpy/**/__init__.py"):
        places = (file.parent, file.parent.parent, ROOT / "dkronpy")
        for name in re.findall(r"`(\w[\w/]*(?:\.py|/))`", file.read_text()):
            assert any((place / name).exists() for place in places) or any(file.parent.rglob(name)), f"{file}: {name}"


def test_class_names_are_unique() -> None:
    """The client's types are exempt, because they are named after the records that they show."""
    files = [file for file in ROOT.glob("dkronpy/**/*.py") if file.parent.name != "client"]
    counts = Counter(name for file in files for name in re.findall(r"^class (\w+)", file.read_text(), re.MULTILINE))
    assert [name for name, count in counts.items() if count > 1] == []
