"""Writes the generated parts of the manual from the descriptions in the code.

python .ci/reference [--check] [PAGE ...]

A part stands between `<!-- generated: MODULE ARGUMENTS -->` and `<!-- end -->`. MODULE is a file of this folder, and
its function `render` takes the arguments and returns Markdown."""

import argparse
import re
import sys
from importlib import import_module
from pathlib import Path

from markup import ROOT

DOCS = ROOT / "docs"
GENERATED = re.compile(r"^<!-- generated: (.+?) -->\n.*?^<!-- end -->$", re.DOTALL | re.MULTILINE)


def render_part(match: re.Match[str]) -> str:
    module, *arguments = match[1].split()
    text = import_module(module).render(*arguments)
    return f"<!-- generated: {match[1]} -->\n\n{text.strip()}\n\n<!-- end -->"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("pages", nargs="*", type=Path, metavar="PAGE", help="default: all pages")
    parser.add_argument("--check", action="store_true", help="write nothing, and fail if a page is out of date")
    options = parser.parse_args()
    sys.path.append(str(Path(__file__).parents[1]))  # Some modules read descriptions with the scripts in .ci.
    for page in options.pages or sorted(DOCS.rglob("*.md")):
        old = page.read_text()
        new = GENERATED.sub(render_part, old)
        if new == old:
            continue
        if options.check:
            raise SystemExit(f"{page} is out of date: run .ci/generate")
        page.write_text(new)


if __name__ == "__main__":
    main()
