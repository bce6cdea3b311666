"""`dkron activity`: who did or tried what."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from dkronpy.cli.base.context import Exit
from dkronpy.cli.base.output import Column, Format, Listing, cell, plain, state_style
from dkronpy.cli.base.parser import add_command, count, when
from dkronpy.cli.base.terminal import show_time
from dkronpy.cli.cluster.activity_export import KEYS, VALUE_KEYS, by_field, csv_lines, json_line
from dkronpy.cli.runs.logs import looks
from dkronpy.core.model.auth.activity import Action, ObjectKind
from dkronpy.core.values.times import rfc3339
from dkronpy.core.values.units import SECOND

if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Iterator, Mapping

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import Act

_FILTERS: Final = ("since", "until", "by", "from", "action", "kind", "name")
_LIMIT: Final = 100
_OVERLAP: Final = 10 * SECOND
"""How far back (ns) `--follow` asks again, because the servers' clocks differ."""


def add_commands(commands: Subcommands) -> None:
    command = add_command(
        commands,
        "activity",
        list_activity,
        "show who did or tried what, newest first",
        more="Runs, links, pings and backfills have the name of their job.",
        examples=[
            "dkron activity --since 1d --by anna",
            "dkron activity --refused",
            "dkron activity --kind role --values",
            "dkron activity --since 90d --export csv > audit.csv",
            "dkron activity --follow --format json",
        ],
    )
    command.add_argument(
        "--since", metavar="TIME", type=when, help="only since this time: RFC 3339, local time, or 2h for two hours ago"
    )
    command.add_argument("--until", metavar="TIME", type=when, help="only until this time")
    command.add_argument("--by", metavar="WHO", help="only what this token or node did")
    command.add_argument("--from", metavar="ADDR", help="only from this address")
    for option, choices, about in (
        ("--action", Action, "only this action"),
        ("--kind", ObjectKind, "only this kind of object"),
    ):
        names = [str(choice) for choice in choices]
        command.add_argument(
            option, metavar=option[2:].upper(), choices=names, help=f"{about}, one of: {', '.join(names)}"
        )
    command.add_argument("--name", metavar="NAME", help="only objects with this name")
    command.add_argument("--refused", action="store_true", help="only what was refused")
    way = command.add_mutually_exclusive_group()
    way.add_argument("--values", action="store_true", help="show each old and new value on a line, also those of jobs")
    way.add_argument(
        "--export",
        choices=["csv", "jsonl"],
        help="write all acts with their old and new values, as CSV or as one line of JSON each",
    )
    way.add_argument(
        "-f",
        "--follow",
        action="store_true",
        help="show the newest last, and new ones as they come; as JSON, each is one line",
    )
    command.add_argument(
        "--limit", metavar="N", type=count, help=f"how many; 0 means all (default: {_LIMIT}, or all with --export)"
    )


_ACT = (
    Column("TIME", lambda act: show_time(act["at"]), whole=True),
    Column("WHO", lambda act: act["by"], least=10),
    Column("FROM", lambda act: act.get("from", ""), rank=3),
    Column("ACTION", lambda act: act["action"] + _times(act), style=state_style, whole=True),
    Column("WHAT", lambda act: f"{act['kind']} {act['name']}".rstrip(), least=12),
)
_LISTING = Listing(
    (
        *_ACT,
        Column("DETAIL", lambda act: _summary(act), rank=1, least=10),
        Column("RUN", lambda act: act["execution"] or act["run_id"], rank=2),
    ),
    KEYS,
)
_VALUES = Listing(
    (
        *_ACT,
        Column("FIELD", lambda row: row["field"], whole=True),
        Column("OLD", lambda row: cell(row.get("old"))),
        Column("NEW", lambda row: cell(row.get("new"))),
        Column("DETAIL", lambda row: "" if row["field"] else row["detail"], rank=2, least=12),
        Column("CUT", lambda row: "yes" if row.get("cut") else "", rank=1),
    ),
    VALUE_KEYS,
)


def _summary(act: Mapping[str, Any]) -> str:
    """Return an act's detail and its values on one line. The detail of a change only repeats their names."""
    parts = [f"{field}: {_change(act, **values)}" for field, values in act.get("changes", {}).items()]
    if act["detail"] and not (parts and (act["action"] == Action.CHANGED or act["kind"] == ObjectKind.TOKEN)):
        parts.insert(0, act["detail"])
    return "; ".join(parts) + (" (cut)" if act.get("cut") else "")


def _change(act: Mapping[str, Any], old: object, new: object) -> str:
    if act["action"] == Action.CHANGED:
        return f"{cell(old) or 'none'} → {cell(new) or 'none'}"
    return cell(old if new is None else new)


def _times(act: Mapping[str, Any]) -> str:
    return f" ({act['count']} times)" if act.get("count", 1) > 1 else ""


def list_activity(context: Context, arguments: Namespace) -> Exit:
    query = {name: value for name in _FILTERS if (value := getattr(arguments, name))}
    if arguments.refused:
        query["allowed"] = "false"
    if arguments.values or arguments.export:
        query["job_values"] = "true"
    limit = arguments.limit if arguments.limit is not None else 0 if arguments.export else _LIMIT
    if arguments.follow:
        _follow(context, query, limit)
        return Exit.OK
    acts, output = context.client.activity(query, limit=limit), context.output
    if "job_values" in query:
        acts = _warning_of_old_server(context, acts)
    if arguments.export:
        for line in csv_lines(acts) if arguments.export == "csv" else map(json_line, acts):
            output.write_utf8(line)
    elif arguments.values and not output.form.structured:
        output.rows(by_field(acts), _VALUES, "No activity.")
    else:
        output.rows(acts, _LISTING, "No activity.")
    return Exit.OK


def _warning_of_old_server(context: Context, acts: Iterator[Act]) -> Iterator[Act]:
    for index, act in enumerate(acts):
        if not index and "changes" not in act:
            context.note("dkron: this server's release shows no old and new values: upgrade it, or ask another one")
        yield act


def _follow(context: Context, query: dict[str, str], limit: int) -> None:
    """Print acts as they come, until interrupted."""
    if context.output.form is Format.TABULAR:
        context.output.line("\t".join(_LISTING.keys))
    shown = set[str]()

    def show(acts: list[Act]) -> None:
        for act in reversed(acts):
            if act["id"] not in shown:
                _print(context, act)
        context.output.flush()
        if acts:
            shown.clear()
            shown.update(act["id"] for act in acts)
            query["since"] = rfc3339(int(acts[0]["id"][:20]) - _OVERLAP)

    show(list(context.client.activity(query, limit=limit)))
    query.setdefault("since", context.now.isoformat())
    for acts in looks(lambda: list(context.client.activity(query))):
        show(acts)


def _print(context: Context, act: Mapping[str, Any]) -> None:
    """Print one act on a line of its own."""
    output = context.output
    match output.form:
        case Format.PRETTY:
            texts = [column.text(act) for column in _LISTING.columns]
            output.line("  ".join(plain(text) for text in texts if text))
        case Format.TABULAR:
            output.line("\t".join(cell(act.get(key)) for key in _LISTING.keys))
        case Format.JSON:
            output.write_utf8(json_line(act))
        case Format.YAML:
            output.data([act])
