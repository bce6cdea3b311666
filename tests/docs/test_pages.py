"""Every command of the README and the manual runs as typed, from the top of its page to the end."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.docs.page import ROOT, Block, Reader, read, typed
from tests.support.features.removable import needs_all_features, uses_deleted_feature

LINK = re.compile(r"\]\(([^)\s]+)\)|src(?:set)?=\"([^\"]+)\"")
PAGES = [*sorted(ROOT.glob("*.md")), *sorted((ROOT / "docs").rglob("*.md"))]


def _with_needs(page: Path) -> object:
    """Return the page as a parameter, marked with the programs and rights that it needs."""
    text = page.read_text()
    programs = " ".join(re.findall(r"<!-- needs: (.*) -->", text)).split()
    root = pytest.mark.skipif("<!-- as root -->" in text and os.geteuid() != 0, reason="its reader is root")
    marks = [pytest.mark.needs(*programs), root, *([needs_all_features] if uses_deleted_feature(text) else [])]
    return pytest.param(page, marks=marks, id=str(page.relative_to(ROOT)))


@pytest.mark.timeout(600)
@pytest.mark.parametrize("page", [_with_needs(page) for page in PAGES])
def test_commands_run_as_typed(page: Path, tmp_path: Path) -> None:
    if blocks := typed(page):
        Reader.in_checkout(tmp_path).type(blocks, within=500)


def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub gives the headings of a page."""
    text = re.sub(r"```.*?```", "", page.read_text(), flags=re.DOTALL)
    headings = re.findall(r"^#+ (.*)", text, flags=re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_lead_somewhere(page: Path) -> None:
    broken = []
    for link in LINK.findall(page.read_text()):
        path, _, anchor = "".join(link).partition("#")
        target = (page.parent / path).resolve() if path else page
        if "://" not in path and (not target.exists() or (anchor and anchor not in anchors(target))):
            broken.append("".join(link))
    assert broken == []


def test_the_description_for_package_indexes_needs_no_checkout() -> None:
    command = [sys.executable, "-m", "hatchling", "metadata", "readme"]
    text = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout
    assert "pip install dkronpy" in text
    assert "./" not in text
    assert [link for link in map("".join, LINK.findall(text)) if "://" not in link] == []


@pytest.mark.parametrize("page", ["contributing.md", "extending.md", "architecture.md"])
def test_the_way_through_the_code_exists(page: str) -> None:
    named = re.findall(r"`([\w.-]+/[\w./-]+\.py|[a-z]+/)`", (ROOT / "docs/develop" / page).read_text())
    gone = [name for name in named if not any((folder / name).exists() for folder in (ROOT, ROOT / "dkronpy"))]
    assert gone == []


def test_a_page_is_read_by_its_conventions() -> None:
    page = """
<!-- setup
dkron agent --server &
-->
- An item:

  ```sh
  dkron job list
  ```

```yaml title="job.yml"
name: hello
```
<!-- by hand: it starts a container -->
```sh
docker compose up
```
"""
    assert list(read(page)) == [
        Block(2, "sh", text="\ndkron agent --server &\n\n"),
        Block(7, "sh", text="dkron job list\n"),
        Block(11, "yaml", "job.yml", "name: hello\n"),
    ]


@pytest.mark.parametrize("page", ["```\ndkron job list\n```", "Text:\n\n    dkron job list"])
def test_commands_that_no_test_would_run_are_rejected(page: str) -> None:
    with pytest.raises(ValueError, match="```sh"):
        list(read(page))
