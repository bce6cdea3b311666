"""`dkron activity --export`: acts with their old and new values, for spreadsheets and other programs."""

from __future__ import annotations

import csv
import io
import json
import re
from typing import TYPE_CHECKING, Any, Final

from dkronpy.cli.base.output import cell

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

KEYS: Final = ("at", "by", "action", "kind", "name", "run_id", "execution", "detail", "from", "allowed", "count")
VALUE_KEYS: Final = (*KEYS, "field", "old", "new", "cut", "id")
"""The keys of the rows that `by_field` yields."""
_FORMULA: Final = re.compile(r"(?:^|(?<=;))(?=[\s\"]*[=+\-@＝＋－＠])")
"""Where a spreadsheet could see a formula begin. In many languages, it also begins a cell after a semicolon."""


def by_field(acts: Iterable[Mapping[str, Any]]) -> Iterator[Mapping[str, Any]]:
    """Yield a row for each field that an act has changed, or one for an act without values."""
    for act in acts:
        changes: Mapping[str, Any] = act.get("changes") or {"": {}}
        for field, values in changes.items():
            yield {**act, "field": field, **values}


def json_line(act: Mapping[str, Any]) -> str:
    return json.dumps(act, ensure_ascii=False) + "\n"


def csv_lines(acts: Iterable[Mapping[str, Any]]) -> Iterator[str]:
    """Yield a header, and the rows of `by_field`."""
    yield _csv_line(VALUE_KEYS)
    for row in by_field(acts):
        yield _csv_line(_FORMULA.sub("'", cell(row.get(key))) for key in VALUE_KEYS)


def _csv_line(cells: Iterable[str]) -> str:
    line = io.StringIO()
    csv.writer(line).writerow(cells)
    return line.getvalue()
