"""Prints what has changed, or would change. A row is the report on one object."""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from dkronpy.cli.jobs.details import describe_placement
from dkronpy.cli.jobs.schedules import describe_fire
from dkronpy.console.context import CommandContext
from dkronpy.console.output import Listing, OutputFormat, sanitize, state_style
from dkronpy.util.plain_text import join_names

_DIFF_STYLES: Final = {"-": "red", "+": "green", " ": "dim", "@": "cyan"}
_MAX_PRINTED_WARNINGS: Final = 20
_MAX_NAMES_PER_LINE: Final = 50


def print_changes(
    context: CommandContext, rows: Sequence[Mapping[str, Any]], *, detailed: bool, with_new_jobs: bool = True
) -> None:
    """Print what happened to each object, or what would happen. Without `with_new_jobs`, these get no details."""
    output = context.output
    if output.format.is_structured:
        output.print_data(rows)
    elif output.format is OutputFormat.TABULAR:
        shown = ({**row, "name": _format_label(row), "fields": ",".join(_list_fields(row))} for row in rows)
        output.print_rows(shown, Listing(keys="name action fields"), "")
        _note_placements(context, rows)
    else:
        for row in rows:
            line = f"{row['action']:9} {_format_label(row)}"
            if row["action"] in ("changed", "renamed") and not detailed:
                parts = (f"was {each['old']}" if each["field"] == "name" else each["field"] for each in row["changes"])
                line += f" ({', '.join(parts)})"
            if where := describe_placement(row.get("placement")):
                line = f"{line:40}  {where}"
            output.print_line(sanitize(line), state_style(row["action"]))
            if detailed and (with_new_jobs or (row["kind"], row["action"]) != ("job", "created")):
                for text, style in format_diff(row):
                    output.print_line(text, style)
    for labels, note in _group((row, note) for row in rows for note in row.get("notes", ())):
        context.warn(f"{labels}: {note}")
    for row in rows:
        if "problem" in row:
            context.warn(f"{_format_label(row)}: {row['problem']}")
    warnings = _group((row, f"{each['field']}: {each['message']}") for row in rows for each in row.get("warnings", ()))
    for labels, warning in warnings[:_MAX_PRINTED_WARNINGS]:
        context.warn(f"warning: {labels}: {warning}")
    if len(warnings) > _MAX_PRINTED_WARNINGS:
        context.note(f"dkron: {len(warnings) - _MAX_PRINTED_WARNINGS} more warnings: --format json shows all")


def _group(texts: Iterable[tuple[Mapping[str, Any], str]]) -> list[tuple[str, str]]:
    """Return each text once, after the names of the rows that have it."""
    labels: dict[str, list[str]] = {}
    for row, text in texts:
        labels.setdefault(text, []).append(_format_label(row))
    return [(join_names(names, _MAX_NAMES_PER_LINE), text) for text, names in labels.items()]


def _note_placements(context: CommandContext, rows: Sequence[Mapping[str, Any]]) -> None:
    """Say on standard error where the jobs run, unless that is the only node. A further column would break scripts."""
    placed = (row for row in sorted(rows, key=lambda row: row["action"] == "unchanged") if row.get("placement"))
    shown = (row for row in placed if (row["placement"]["nodes"], row["placement"]["total"]) != (1, 1))
    for labels, where in _group((row, describe_placement(row["placement"])) for row in shown):
        context.warn(f"{labels}: {where}")


def _format_label(row: Mapping[str, Any]) -> str:
    """Return the name, with the kind unless it is a job: `group/database`."""
    return row["name"] if row["kind"] == "job" else f"{row['kind']}/{row['name']}"


def _list_fields(row: Mapping[str, Any]) -> list[str]:
    return [change["field"] for change in row["changes"]]


def _diff_lines(old: object, new: object) -> list[str]:
    """Return the lines of two values, each after a sign. Of two texts, only the surroundings of changes remain."""
    from difflib import unified_diff

    before = _lines_of(old)
    after = _lines_of(new)
    if before == after or len(before) < 2 or len(after) < 2:
        return [*(f"-{line}" for line in before), *(f"+{line}" for line in after)]
    _, _, *lines = unified_diff(before, after, lineterm="")
    return [re.sub(r"^@@ \S+ \+(\d+).*", r"@line \1", line) for line in lines]


def _lines_of(value: object) -> list[str]:
    if value in (None, ""):
        return []
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
    return text.removesuffix("\n").expandtabs(4).split("\n")


def format_diff(row: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield (line, style) pairs that show the old and new values of an object, and the next times that a job is due."""
    for change in row["changes"]:
        yield f"    {sanitize(change['field'])}:", ""
        for line in _diff_lines(change["old"], change["new"]):
            yield f"      {line[0]} {sanitize(line[1:])}".rstrip(), _DIFF_STYLES[line[0]]
    fires = row.get("fires", {})
    before, after = ([describe_fire(fire) for fire in fires.get(key, ())] for key in ("old", "new"))
    if before or after:
        yield "    next fires:", ""
    if before == after:
        yield from ((f"        {fire}", "dim") for fire in after)
    else:
        yield from ((f"      - {fire}", "red") for fire in before)
        yield from ((f"      + {fire}", "green") for fire in after)
