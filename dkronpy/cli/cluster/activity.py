"""Implements `dkron activity`, which prints the audit log: who changed, or tried to change, what and when."""

import csv
import io
import json
from argparse import Namespace
from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Final

from dkronpy.cli.runs.logs import poll
from dkronpy.console.context import CommandContext
from dkronpy.console.output import Column, Listing, OutputFormat, format_cell, sanitize, state_style
from dkronpy.console.parser import CommandParser, add_count, add_flag, add_time
from dkronpy.console.terminal import format_time
from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.util.spreadsheets import escape_formulas

if TYPE_CHECKING:
    from dkronpy.client import Act

_FILTER_OPTIONS: Final = ("since", "until", "by", "from", "action", "kind", "name")
_DEFAULT_EVENT_LIMIT: Final = 100
_FOLLOW_OVERLAP_NS: Final = 10 * SECOND
"""Each request of `--follow` overlaps the previous one by this much, because the servers' clocks differ."""


def add_commands(commands: CommandParser) -> None:
    command = commands.add_command("activity", list_activity, "show the audit log, newest first")
    command.details = (
        "To find runs, links, pings or backfills, pass their job's name to --name. A CSV export has one row for each "
        "changed value, and puts ' before anything that a spreadsheet could read as a formula."
    )
    command.examples = [
        "dkron activity --since 1d --by anna",
        "dkron activity --refused",
        "dkron activity --kind role --values",
        "dkron activity --since 90d --export csv > audit.csv",
        "dkron activity --follow --format json",
    ]
    add_time(command, "--since", "only since this time: RFC 3339, local time, or 2h for two hours ago")
    add_time(command, "--until", "only until this time")
    command.add_argument("--by", metavar="WHO", help="only what this token or node did")
    command.add_argument("--from", metavar="ADDR", help="only from this address")
    for option, choices, about in (
        ("--action", AuditAction, "only this action"),
        ("--kind", ObjectKind, "only this kind of object"),
    ):
        names = [str(choice) for choice in choices]
        summary = f"{about}, one of: {', '.join(names)}"
        command.add_argument(option, metavar=option[2:].upper(), choices=names, help=summary)
    command.add_argument("--name", metavar="NAME", help="only objects with this name")
    add_flag(command, "--refused", "only denied requests")
    mode = command.add_mutually_exclusive_group()
    add_flag(mode, "--values", "show the old and new value of each changed field")
    mode.add_argument(
        "--export",
        choices=["csv", "jsonl"],
        help="export all events with their old and new values, as CSV or JSON Lines",
    )
    mode.add_argument(
        "-f",
        "--follow",
        action="store_true",
        help="keep printing new events, oldest first; JSON has one event per line",
    )
    add_count(command, "--limit", "N", f"how many; 0 means all (default: {_DEFAULT_EVENT_LIMIT}, or all with --export)")


_EVENT_KEYS: Final = "at by action kind name run_id execution detail from allowed count"
_EVENT_COLUMNS = (
    Column("TIME", lambda event: format_time(event["at"]), keep_whole=True),
    Column("WHO", "by", min_width=10),
    Column("FROM", lambda event: event.get("from", ""), drop_rank=3),
    Column("ACTION", lambda event: event["action"] + _format_repetitions(event), style=state_style, keep_whole=True),
    Column("WHAT", lambda event: f"{event['kind']} {event['name']}".rstrip(), min_width=12),
)
_LISTING = Listing(
    *_EVENT_COLUMNS,
    Column("DETAIL", lambda event: _summarize_event(event), drop_rank=1, min_width=10),
    Column("RUN", lambda event: event["execution"] or event["run_id"], drop_rank=2),
    keys=_EVENT_KEYS,
)
_VALUES_LISTING = Listing(
    *_EVENT_COLUMNS,
    Column("FIELD", "field", keep_whole=True),
    Column("OLD", lambda row: format_cell(row.get("old"))),
    Column("NEW", lambda row: format_cell(row.get("new"))),
    Column("DETAIL", lambda row: "" if row["field"] else row["detail"], drop_rank=2, min_width=12),
    Column("CUT", lambda row: "yes" if row.get("cut") else "", drop_rank=1),
    keys=f"{_EVENT_KEYS} field old new cut id",
)


def _summarize_event(event: Mapping[str, Any]) -> str:
    """Return an audit event's detail text and its changed values on one line."""
    parts = [f"{field}: {_format_change(event, **values)}" for field, values in event.get("changes", {}).items()]
    # For changes and for tokens, the detail text would only repeat what the values show.
    is_redundant = parts and (event["action"] == AuditAction.CHANGED or event["kind"] == ObjectKind.TOKEN)
    if event["detail"] and not is_redundant:
        parts.insert(0, event["detail"])
    return "; ".join(parts) + (" (cut)" if event.get("cut") else "")


def _format_change(event: Mapping[str, Any], old: object, new: object) -> str:
    if event["action"] == AuditAction.CHANGED:
        return f"{format_cell(old) or 'none'} → {format_cell(new) or 'none'}"
    return format_cell(old if new is None else new)


def _format_repetitions(event: Mapping[str, Any]) -> str:
    return f" ({event['count']} times)" if event.get("count", 1) > 1 else ""


def list_activity(context: CommandContext, arguments: Namespace) -> None:
    query = {name: value for name in _FILTER_OPTIONS if (value := getattr(arguments, name))}
    if arguments.refused:
        query["allowed"] = "false"
    if arguments.values or arguments.export:
        query["job_values"] = "true"
    limit = arguments.limit
    if limit is None:
        limit = 0 if arguments.export else _DEFAULT_EVENT_LIMIT
    if arguments.follow:
        _follow(context, query, limit)
        return
    events = context.client.activity(query, limit=limit)
    output = context.output
    if arguments.export:
        for line in _format_csv_lines(events) if arguments.export == "csv" else map(_format_json_line, events):
            output.write_utf8(line)
    elif arguments.values and not output.format.is_structured:
        output.print_rows(_split_by_field(events), _VALUES_LISTING, "No activity.")
    else:
        output.print_rows(events, _LISTING, "No activity.")


def _follow(context: CommandContext, query: dict[str, str], limit: int) -> None:
    """Print new audit events as they are recorded, until interrupted."""
    if context.output.format is OutputFormat.TABULAR:
        context.output.print_line("\t".join(_LISTING.keys))
    printed_ids = set[str]()

    def show(events: list[Act]) -> None:
        for event in reversed(events):
            if event["id"] not in printed_ids:
                _print_event(context, event)
        context.output.flush()
        if events:
            printed_ids.clear()
            printed_ids.update(event["id"] for event in events)
            # The first 20 digits of an event's id are its time in nanoseconds.
            query["since"] = format_rfc3339(int(events[0]["id"][:20]) - _FOLLOW_OVERLAP_NS)

    show(list(context.client.activity(query, limit=limit)))
    query.setdefault("since", context.now.isoformat())
    for events in poll(lambda: list(context.client.activity(query))):
        show(events)


def _print_event(context: CommandContext, event: Mapping[str, Any]) -> None:
    output = context.output
    match output.format:
        case OutputFormat.PRETTY:
            texts = [column.get_text(event) for column in _LISTING.columns]
            output.print_line("  ".join(sanitize(text) for text in texts if text))
        case OutputFormat.TABULAR:
            output.print_line("\t".join(format_cell(event.get(key)) for key in _LISTING.keys))
        case OutputFormat.JSON:
            output.write_utf8(_format_json_line(event))
        case OutputFormat.YAML:
            output.print_data([event])


# ---- The old and new values of events, for --values and --export.


def _split_by_field(events: Iterable[Mapping[str, Any]]) -> Iterator[Mapping[str, Any]]:
    """Yield a row for each field that an event changed. An event without changed fields yields one row."""
    for event in events:
        changes: Mapping[str, Any] = event.get("changes") or {"": {}}
        for field, values in changes.items():
            yield {**event, "field": field, **values}


def _format_json_line(event: Mapping[str, Any]) -> str:
    return json.dumps(event, ensure_ascii=False) + "\n"


def _format_csv_lines(events: Iterable[Mapping[str, Any]]) -> Iterator[str]:
    """Yield a header, and the rows of `_split_by_field`."""
    yield _format_csv_line(_VALUES_LISTING.keys)
    for row in _split_by_field(events):
        yield _format_csv_line(escape_formulas(format_cell(row.get(key))) for key in _VALUES_LISTING.keys)


def _format_csv_line(cells: Iterable[str]) -> str:
    line = io.StringIO()
    csv.writer(line).writerow(cells)
    return line.getvalue()
