"""The manual agrees with the code, and has every page that the product names."""

import re
import shlex
import subprocess
import sys
from itertools import takewhile

import pytest

from dkronpy.cli.commands import build_parser, find_positional_words
from tests.docs.page import ROOT
from tests.docs.test_pages import PAGES, anchors
from tests.support.features.removable import needs_all_features, uses_deleted_feature


@needs_all_features
def test_the_generated_parts_are_up_to_date():
    subprocess.run([sys.executable, ROOT / ".ci/reference", "--check"], check=True)


def test_the_pages_that_the_code_names_exist():
    command = ["git", "grep", "-IhoP", r"(?<![\w/])docs/[\w/-]+(\.md(#[\w-]+)?)?", "--", ":!tests/data"]
    missing = []
    for name in set(subprocess.check_output(command, cwd=ROOT, text=True).split()):
        path, _, anchor = name.partition("#")
        if not any(ROOT.glob(f"{path}*")) or (anchor and anchor not in anchors(ROOT / path)):
            missing.append(name)
    assert missing == []


def _commands_that_no_page_runs():
    """Yield the arguments of `dkron` in blocks that are run by hand, and in the examples of the command reference."""
    blocks = re.findall(r"(?s)```text\n(.*?)```", (ROOT / "docs/reference/commands.md").read_text())
    for page in PAGES:
        blocks += re.findall(r"(?s)<!-- by hand.*?```\w+\n(.*?)```", page.read_text())
    for line in re.findall(r"(?m)(?:^|\| |^sudo )dkron (.*)", "".join(blocks).replace("\\\n", "")):
        words = shlex.split(re.sub(r"\$\(.*?\)", "value", line), comments=True)
        if not uses_deleted_feature(f"dkron {line}"):
            yield list(takewhile(lambda word: word not in ("|", "<", ">", ">>", "2>", "&", "&&"), words))


@pytest.mark.parametrize("arguments", list(_commands_that_no_page_runs()), ids=" ".join)
def test_commands_that_cannot_run_here_are_valid(arguments):
    assert build_parser(*find_positional_words(arguments)).parse_args(arguments).run


def test_the_navigation_has_every_page():
    docs = ROOT / "docs"
    pages = sorted(str(page.relative_to(docs)) for page in docs.rglob("*.md"))
    assert sorted(re.findall(r'"(\S+\.md)"', (ROOT / "zensical.toml").read_text())) == pages
