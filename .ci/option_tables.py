"""Writes the tables of executors' options in docs/, from the descriptions in the code.

python .ci/option_tables.py

A table stands between `<!-- options of NAME -->` and `<!-- end -->`."""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

from dkronpy.core.options.executors import BUILT_IN_EXECUTORS
from dkronpy.core.options.options import PluginDescription, PluginOption
from dkronpy.executors import ExecutorOptions, found
from dkronpy.plugins.options import described

PAGES = [Path(__file__).parent.parent / "docs" / name for name in ("executors.md", "jobs.md")]
MARKS = re.compile(r"(<!-- options of (\S+) -->\n).*?(<!-- end -->)", re.DOTALL)
COMMON = PluginDescription("all", options=described(ExecutorOptions))
"""The options that the tables of single executors leave out."""


def page(path: Path) -> str:
    """Return a page with its tables up to date."""
    known = {description.name: description for description in (COMMON, *found.documented())}

    def replace_table(match: re.Match[str]) -> str:
        if (description := known.get(match[2])) is None:
            return match[0]
        left_out = () if match[2] in (COMMON.name, *BUILT_IN_EXECUTORS) else COMMON.options
        options = [option for option in description.options if option not in left_out]
        return f"{match[1]}{_format_table(options)}{match[3]}"

    return MARKS.sub(replace_table, path.read_text())


def _format_table(options: Iterable[PluginOption]) -> str:
    """Return a Markdown table."""
    rows = [
        f"| `{option.name}` | {_format_type(option)} | {_format_default(option)} | {_format_cell(option)} |\n"
        for option in options
    ]
    return "".join(["\n| option | type | default | meaning |\n|---|---|---|---|\n", *rows, "\n"])


def _format_type(option: PluginOption) -> str:
    return " or ".join(f"`{choice}`" for choice in option.choices) or option.type


def _format_default(option: PluginOption) -> str:
    return "required" if option.required else option.default and f"`{option.default}`"


def _format_cell(option: PluginOption) -> str:
    return option.description.replace("|", "\\|")


if __name__ == "__main__":
    for path in PAGES:
        path.write_text(page(path))
