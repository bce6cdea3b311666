"""Implements `dkron watch`, a live full-screen view of the nodes, and of running, upcoming and failed jobs."""

import sys
import time
from argparse import Namespace
from collections.abc import Sequence
from datetime import UTC, datetime
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Final, NoReturn

from dkronpy.cli.runs.executions import describe_cause
from dkronpy.client import Unavailable, Unreachable
from dkronpy.console.context import CommandContext
from dkronpy.console.output import Column, Output, sanitize, state_style
from dkronpy.console.parser import CommandParser, add_flag
from dkronpy.console.terminal import format_elapsed, format_relative, measure_width, shorten_text
from dkronpy.util.plain_text import join_names

if TYPE_CHECKING:
    from dkronpy.client import Member

_TABLE_OVERHEAD_LINES: Final = 3
"""The lines that a table needs in addition to its rows: title, header and a blank line."""
_HEADLINE_GAP: Final = "  "
_MIN_COLUMN_CHARS: Final = 8


def add_commands(commands: CommandParser) -> None:
    watch = commands.add_command("watch", watch_cluster, "show nodes, running jobs and upcoming runs live")
    watch.details = (
        "Runs until Ctrl-C, and reconnects if the server restarts. Without a terminal, prints once and exits."
    )
    watch.examples = ["dkron watch", "dkron watch --once"]
    watch.add_argument(
        "--interval", type=float, default=1.0, metavar="SECONDS", help="the refresh interval (default: 1)"
    )
    add_flag(watch, "--once", "print once and exit")


def watch_cluster(context: CommandContext, arguments: Namespace) -> None:
    if context.output.format.is_structured:
        context.output.print_data({"overview": context.client.overview(), "members": context.client.members()})
        return
    if arguments.once or not sys.stdout.isatty():
        for line in _render_screen(context, context.now):
            context.output.print_line(line)
        return
    _redraw_forever(context, max(arguments.interval, 0.1))


def _redraw_forever(context: CommandContext, interval: float) -> NoReturn:
    """Redraw the screen again and again, on the terminal's alternate screen."""
    context.output.write("\x1b[?1049h\x1b[?25l")  # enter the alternate screen, and hide the cursor
    try:
        while True:
            try:
                lines = _render_screen(context, datetime.now(UTC))
            except (Unreachable, Unavailable) as error:
                lines = [context.output.apply_style(f"{sanitize(str(error))}; retrying …", "red")]
            # Overwrite the screen from its top (H), and erase the rest of each line (K) and of the screen (J).
            shown = "\n".join(f"{line}\x1b[K" for line in lines[: context.output.terminal.size[1]])
            context.output.write(f"\x1b[H{shown}\x1b[J")
            context.output.flush()
            time.sleep(interval)
    finally:
        context.output.write("\x1b[?25h\x1b[?1049l")


def _render_screen(context: CommandContext, now: datetime) -> list[str]:
    """Return the lines of the whole screen; they fit on it unless there are too many nodes."""
    overview = context.client.overview()
    members = context.client.members()
    height = context.output.terminal.size[1]
    nodes = [_format_node_row(member, overview["leader"]) for member in members]
    # The nodes get up to a third of the screen. The other three tables share the rest.
    remaining = max(height - 2 - len(nodes[: height // 3]) - 4 * _TABLE_OVERHEAD_LINES, 6)
    running = [_format_run_row(run, now) for run in overview["runs"]]
    upcoming = [(format_relative(fire["time"], now), fire["job"]) for fire in overview["upcoming"]]
    failed = [_format_problem_row(run, now) for run in overview["problems"]]
    heights = _allocate_lines(remaining, (len(running), len(upcoming), len(failed)))
    return [
        _render_headline(context.output, overview, now),
        *_render_table(context.output, "Nodes", "NAME STATUS ROLE DRAINED", nodes[: max(height // 3, 1)]),
        *_render_table(context.output, "Running", "JOB NODE STATE FOR", running[: heights[0]]),
        *_render_table(context.output, "Next", "WHEN JOB", upcoming[: heights[1]]),
        *_render_table(context.output, "Problems, last 24 hours", "WHEN JOB STATE CAUSE", failed[: heights[2]]),
    ]


def _allocate_lines(remaining: int, row_counts: Sequence[int]) -> list[int]:
    """Divide the lines among the tables, one at a time, until each table has as many as it needs."""
    heights = [0] * len(row_counts)
    while remaining > 0 and sum(heights) < sum(row_counts):
        for index, rows_needed in enumerate(row_counts):
            if remaining > 0 and heights[index] < rows_needed:
                heights[index] += 1
                remaining -= 1
    return heights


def _render_headline(output: Output, overview: dict[str, Any], now: datetime) -> str:
    jobs = overview["jobs"]
    in_flight = overview["in_flight"]
    day = overview["day"]
    pause = overview["pause"]
    failures = day["failed"] + day["missed"]
    parts = [
        (f"{now.astimezone():%H:%M:%S}", ""),
        (f"leader {overview['leader']}", "") if overview["leader"] else ("no leader", "red"),
        ("; ".join(map(str, overview["issues"])), "red"),
        (join_names([alarm["name"] for alarm in overview.get("alarms", ())]), "red"),
        (": ".join(filter(None, ("paused", pause.get("reason")))) if pause["paused"] else "", "yellow"),
        (f"{jobs['total']} jobs", ""),
        (f"{jobs['shadow']} in shadow" if jobs.get("shadow") else "", ""),
        (f"{jobs['failing']} failing" if jobs["failing"] else "", "red"),
        (f"{in_flight['running'] + in_flight['dispatched']} running, {in_flight['queued']} waiting", ""),
        (f"last 24 hours: {day['success']} ok", ""),
        (f"{failures} failed or missed" if failures else "", "red"),
    ]
    line = ""
    remaining = output.terminal.size[0]
    for text, style in ((sanitize(text), style) for text, style in parts if text):
        if measure_width(text) > remaining:
            return line + (output.apply_style(shorten_text(text, remaining), style) if remaining > 1 else "")
        line += output.apply_style(text, style) + _HEADLINE_GAP
        remaining -= measure_width(text) + len(_HEADLINE_GAP)
    return line.rstrip()


def _format_node_row(member: Member, leader: str | None) -> tuple[str, ...]:
    role = "server" if member["Tags"].get("dkron_server") == "true" else "agent"
    if member["Name"] == leader:
        role = "leader"
    return member["Name"], member["statusText"], role, "drained" if member.get("drained") else ""


def _format_run_row(run: dict[str, Any], now: datetime) -> tuple[str, ...]:
    return run["job_name"], run["node_name"], run["state"], format_elapsed(run["started_at"], None, now)


def _format_problem_row(run: dict[str, Any], now: datetime) -> tuple[str, ...]:
    why = describe_cause(run) or (f"exit code {run['exit_code']}" if run["exit_code"] else "")
    return format_relative(run["finished_at"] or run["fire_time"], now), run["job_name"], run["state"], why


def _render_table(output: Output, title: str, headers: str, rows: Sequence[Sequence[str]]) -> list[str]:
    """Return a blank line, the title and the lines of a table. `headers` are separated by spaces."""
    columns: list[Column] = []
    for number, name in enumerate(headers.split()):
        style = state_style if name in ("STATE", "STATUS") else ""
        columns.append(Column(name, itemgetter(number), min_width=_MIN_COLUMN_CHARS, style=style))
    return ["", output.apply_style(title, "bold"), *(output.render_table(rows, columns) if rows else ["none"])]
