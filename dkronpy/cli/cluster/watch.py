"""`dkron watch`: a live full-screen view of nodes, running jobs and upcoming fires."""

from __future__ import annotations

import sys
import time
from datetime import UTC, datetime
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Final, NoReturn

from dkronpy.cli.base.context import Exit
from dkronpy.cli.base.output import Column, plain, state_style
from dkronpy.cli.base.parser import add_command
from dkronpy.cli.base.terminal import shortened, show_elapsed, show_relative, width
from dkronpy.cli.runs.executions import cause
from dkronpy.client import Unavailable, Unreachable

if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Sequence

    from dkronpy.cli.base.context import Context
    from dkronpy.cli.base.output import Output
    from dkronpy.cli.base.parser import Subcommands
    from dkronpy.client import Member

_LINES: Final = 3
"""The lines that a table needs in addition to its rows: title, header and a blank line."""
_GAP: Final = "  "
"""Between the parts of the first line."""
_LEAST: Final = 8
"""Columns are not shortened below this."""


def add_commands(commands: Subcommands) -> None:
    watch = add_command(
        commands,
        "watch",
        watch_cluster,
        "show nodes, running jobs and upcoming fires live",
        more="Runs until Ctrl-C, and reconnects if the server restarts. Without a terminal, prints once and exits.",
        examples=["dkron watch", "dkron watch --once"],
    )
    watch.add_argument(
        "--interval", type=float, default=1.0, metavar="SECONDS", help="the refresh interval (default: 1)"
    )
    watch.add_argument("--once", action="store_true", help="print once and exit")


def watch_cluster(context: Context, arguments: Namespace) -> Exit:
    if context.output.form.structured:
        context.output.data({"overview": context.client.overview(), "members": context.client.members()})
        return Exit.OK
    if arguments.once or not sys.stdout.isatty():
        for line in _screen(context, context.now):
            context.output.line(line)
        return Exit.OK
    _live(context, max(arguments.interval, 0.1))


def _live(context: Context, interval: float) -> NoReturn:
    """Redraw the screen again and again, on the terminal's alternate screen."""
    context.output.write("\x1b[?1049h\x1b[?25l")
    try:
        while True:
            try:
                lines = _screen(context, datetime.now(UTC))
            except (Unreachable, Unavailable) as error:
                lines = [context.output.styled(f"{plain(str(error))}; retrying …", "red")]
            shown = "\n".join(f"{line}\x1b[K" for line in lines[: context.output.terminal.size[1]])
            context.output.write(f"\x1b[H{shown}\x1b[J")
            context.output.flush()
            time.sleep(interval)
    finally:
        context.output.write("\x1b[?25h\x1b[?1049l")


def _screen(context: Context, now: datetime) -> list[str]:
    """Return the lines of the whole screen; they fit on it unless there are too many nodes."""
    overview, members = context.client.overview(), context.client.members()
    height = context.output.terminal.size[1]
    nodes = [_node(member, overview["leader"]) for member in members]
    left = max(height - 2 - len(nodes[: height // 3]) - 4 * _LINES, 6)
    running = [_run(run, now) for run in overview["runs"]]
    coming = [(show_relative(fire["time"], now), fire["job"]) for fire in overview["upcoming"]]
    failed = [_problem(run, now) for run in overview["problems"]]
    rooms = _share(left, (len(running), len(coming), len(failed)))
    return [
        _headline(context.output, overview, now),
        *_table(context.output, "Nodes", "NAME STATUS ROLE DRAINED", nodes[: max(height // 3, 1)]),
        *_table(context.output, "Running", "JOB NODE STATE FOR", running[: rooms[0]]),
        *_table(context.output, "Next", "WHEN JOB", coming[: rooms[1]]),
        *_table(context.output, "Problems, last 24 hours", "WHEN JOB STATE CAUSE", failed[: rooms[2]]),
    ]


def _share(left: int, wanted: Sequence[int]) -> list[int]:
    """Divide the lines among the tables, one at a time, until each table has as many as it needs."""
    rooms = [0] * len(wanted)
    while left > 0 and any(room < want for room, want in zip(rooms, wanted, strict=True)):
        for index, want in enumerate(wanted):
            if left > 0 and rooms[index] < want:
                rooms[index] += 1
                left -= 1
    return rooms


def _headline(output: Output, overview: dict[str, Any], now: datetime) -> str:
    jobs, flight, day, pause = overview["jobs"], overview["in_flight"], overview["day"], overview["pause"]
    failures = day["failed"] + day["missed"]
    parts = [
        (f"{now.astimezone():%H:%M:%S}", ""),
        (f"leader {overview['leader']}", "") if overview["leader"] else ("no leader", "red"),
        ("; ".join(map(str, overview["issues"])), "red"),
        (", ".join(alarm["name"] for alarm in overview.get("alarms", ())), "red"),
        (": ".join(filter(None, ("paused", pause.get("reason")))) if pause["paused"] else "", "yellow"),
        (f"{jobs['total']} jobs", ""),
        (f"{jobs['shadow']} in shadow" if jobs.get("shadow") else "", ""),
        (f"{jobs['failing']} failing" if jobs["failing"] else "", "red"),
        (f"{flight['running'] + flight['dispatched']} running, {flight['queued']} waiting", ""),
        (f"last 24 hours: {day['success']} ok", ""),
        (f"{failures} failed or missed" if failures else "", "red"),
    ]
    line, left = "", output.terminal.size[0]
    for text, style in ((plain(text), style) for text, style in parts if text):
        if width(text) > left:
            return line + (output.styled(shortened(text, left), style) if left > 1 else "")
        line += output.styled(text, style) + _GAP
        left -= width(text) + len(_GAP)
    return line.rstrip()


def _node(member: Member, leader: str | None) -> tuple[str, ...]:
    server = member["Tags"].get("dkron_server") == "true"
    role = "leader" if member["Name"] == leader else "server" if server else "agent"
    return member["Name"], member["statusText"], role, "drained" if member.get("drained") else ""


def _run(run: dict[str, Any], now: datetime) -> tuple[str, ...]:
    return run["job_name"], run["node_name"], run["state"], show_elapsed(run["started_at"], None, now)


def _problem(run: dict[str, Any], now: datetime) -> tuple[str, ...]:
    why = cause(run) or (f"exit code {run['exit_code']}" if run["exit_code"] else "")
    return show_relative(run["finished_at"] or run["fire_time"], now), run["job_name"], run["state"], why


def _table(output: Output, title: str, head: str, rows: Sequence[Sequence[str]]) -> list[str]:
    """Return the lines of a table after a blank one."""
    columns = [
        Column(name, itemgetter(number), least=_LEAST, style=state_style if name in ("STATE", "STATUS") else "")
        for number, name in enumerate(head.split())
    ]
    return ["", output.styled(title, "bold"), *(output.table(rows, columns) if rows else ["none"])]
