"""Formats audit events, with their old and new values, as CSV or JSON lines for `dkron activity --export`."""

from __future__ import annotations

import csv
import io
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from dkronpy.cli.base.output import format_cell

EVENT_KEYS: Final = ("at", "by", "action", "kind", "name", "run_id", "execution", "detail", "from", "allowed", "count")
VALUE_KEYS: Final = (*EVENT_KEYS, "field", "old", "new", "cut", "id")
"""The keys of the rows that `split_by_field` yields."""
_FORMULA_START_PATTERN: Final = re.compile(r"(?:^|(?<=;))(?=[\s\"]*[=+\-@＝＋－＠])")
"""Matches where a spreadsheet could see the start of a formula. In many locales, a semicolon also starts a new cell."""


def split_by_field(events: Iterable[Mapping[str, Any]]) -> Iterator[Mapping[str, Any]]:
    """Yield a row for each field that an event changed. An event without changed fields yields one row."""
    for event in events:
        changes: Mapping[str, Any] = event.get("changes") or {"": {}}
        for field, values in changes.items():
            yield {**event, "field": field, **values}


def format_json_line(event: Mapping[str, Any]) -> str:
    return json.dumps(event, ensure_ascii=False) + "\n"


def format_csv_lines(events: Iterable[Mapping[str, Any]]) -> Iterator[str]:
    """Yield a header, and the rows of `split_by_field`."""
    yield _format_csv_line(VALUE_KEYS)
    for row in split_by_field(events):
        # The values come from users. An apostrophe keeps a spreadsheet from running them as formulas.
        yield _format_csv_line(_FORMULA_START_PATTERN.sub("'", format_cell(row.get(key))) for key in VALUE_KEYS)


def _format_csv_line(cells: Iterable[str]) -> str:
    line = io.StringIO()
    csv.writer(line).writerow(cells)
    return line.getvalue()
